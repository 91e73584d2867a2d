use lws_fixtures::manifest;
use lws_model::json::raw;
use lws_model::{Capabilities, Kind};
use lws_resources::templates::normalize;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::set::schema::Violations;
use crate::set::{mutate, validate};

const KINDS: [Kind; 2] = [Kind::LeaderWorkerSet, Kind::DisaggregatedSet];

/// Admits a set with this `leaderWorkerTemplate`, checks it against its CRD, and returns the stored
/// template.
fn stored(kind: Kind, template: &Value, old: Option<&Value>) -> (Value, Value) {
    let spec = json!({"replicas": 1, "leaderWorkerTemplate": template});
    let (spec, path) = match kind {
        Kind::LeaderWorkerSet => (spec, "/spec"),
        _ => (
            json!({"slices": 1, "roles": [{"name": "decode", "spec": spec}]}),
            "/spec/roles/0/spec",
        ),
    };
    let set = mutate(kind, &manifest(kind, spec), old, "kubectl").unwrap();
    let set = set.object;
    let errors = validate(kind, &set, old, "kubectl", &Capabilities::default());
    assert!(errors.is_empty(), "{errors}");
    let crds = lws_api::crd::all().unwrap();
    let is_own = |crd: &&Value| raw(crd, "/spec/names/kind") == kind.name();
    let crd = crds.iter().map(|it| &it.definition).find(is_own).unwrap();
    let found = Violations::find(raw(crd, "/spec/versions/0/schema/openAPIV3Schema"), &set);
    assert!(
        found.errors.is_empty() && found.unknown.is_empty(),
        "{found:?}"
    );
    (raw(&set, path)["leaderWorkerTemplate"].clone(), set)
}

fn with_container(mut container: Value) -> Value {
    container["name"] = json!("c");
    json!({"size": 1, "workerTemplate": {"spec": {"containers": [container]}}})
}

#[test]
fn value_that_only_go_would_decode_gets_the_form_that_go_writes() {
    let limit = |value: Value| json!({"resources": {"limits": {"cpu": value}}});
    for (typed, expected) in [
        (limit(json!(0.5)), limit(json!("500m"))),
        (limit(json!(1.25)), limit(json!("1250m"))),
        (limit(json!(0.0001)), limit(json!("100u"))),
        (limit(json!(2.0)), limit(json!(2))),
        (limit(json!("64Gi ")), limit(json!("64Gi"))),
        (limit(json!("\t1.5Gi\n")), limit(json!("1536Mi"))),
        (limit(json!(8)), limit(json!(8))),
        (limit(json!("1024Mi")), limit(json!("1024Mi"))),
        (json!({"args": ["a ", null]}), json!({"args": ["a ", ""]})),
        (json!({"env": null, "resources": null}), json!({})),
    ] {
        for kind in KINDS {
            let (template, _) = stored(kind, &with_container(typed.clone()), None);
            let expected = with_container(expected.clone());
            assert_eq!(template["workerTemplate"], expected["workerTemplate"]);
        }
    }
}

/// Generates spellings of a quantity, which is given in thousandths.
fn quantity(millis: u32) -> impl Strategy<Value = Value> {
    let number = f64::from(millis) / 1000.0;
    prop::sample::select(vec![
        json!(number),
        json!(number.to_string()),
        json!(format!("{millis}m")),
        json!(format!(" {millis}m")),
        json!(format!("{number} ")),
    ])
}

/// Returns a template with a quantity in every kind of place, and a value in several lists.
fn template(quantities: &[Value], empty: &Value, absent: Option<&str>) -> Value {
    let resources = |index: usize| json!({"requests": {"cpu": quantities[index]}});
    let source = json!({"resource": "limits.cpu", "divisor": quantities[0]});
    let mut pod = json!({"metadata": {"labels": {"a": "b"}}, "spec": {
        "containers": [{
            "name": "c", "command": [empty], "resources": resources(1),
            "env": [{"name": "A", "valueFrom": {"resourceFieldRef": source}}],
        }],
        "initContainers": [{"name": "i", "args": ["a", empty], "resources": resources(2)}],
        "overhead": {"cpu": quantities[3]},
        "resources": resources(4),
        "volumes": [{"name": "v", "emptyDir": {"sizeLimit": quantities[5]}}],
    }});
    if let Some(path) = absent {
        let (parent, name) = path.rsplit_once('/').unwrap();
        pod.pointer_mut(parent).unwrap()[name] = Value::Null;
    }
    let storage = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": quantities[6]}}});
    json!({
        "size": 2, "leaderTemplate": pod, "workerTemplate": pod,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": storage}],
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn other_spellings_are_accepted_and_start_no_rollout(
        (millis, quantities) in (1..99_000_u32)
            .prop_flat_map(|it| (Just(it), prop::collection::vec(quantity(it), 7))),
        empty in prop::sample::select(vec![json!(""), Value::Null]),
        absent in prop::option::of(prop::sample::select(vec![
            "/metadata/creationTimestamp", "/metadata/labels/c", "/spec/nodeSelector",
            "/spec/tolerations", "/spec/containers/0/livenessProbe",
        ])),
    ) {
        let plain = template(&vec![json!(format!("{millis}m")); 7], &json!(""), None);
        let spelled = template(&quantities, &empty, absent);
        for kind in KINDS {
            let (plain, old) = stored(kind, &plain, None);
            let (created, set) = stored(kind, &spelled, None);
            prop_assert_eq!(normalize(&created), normalize(&plain));
            prop_assert_eq!(&stored(kind, &spelled, Some(&old)).0, &created);
            prop_assert_eq!(stored(kind, &spelled, Some(&set)).1, set);
        }
    }
}
