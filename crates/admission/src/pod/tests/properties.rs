//! Property tests with arbitrary JSON.

use lws_model::{Capabilities, SchedulerProvider};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::{Map, Value, json};

use super::{PREFIX, PodRequest, mutate};

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        Just(Value::from("0")),
        ".{0,8}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 24, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::from),
            btree_map("[a-z/~]{0,4}", inner, 0..4)
                .prop_map(|entries| Value::Object(Map::from_iter(entries))),
        ]
    })
}

fn field_value() -> impl Strategy<Value = Value> {
    prop_oneof![
        3 => prop_oneof!["-?[0-9]{1,19}", "demo-0(-[0-9]{1,10})?", Just("Hash".to_owned()), Just("role".to_owned())].prop_map(Value::from),
        1 => any_json(),
    ]
}

/// Generates an object with any subset of these fields and arbitrary values.
fn fields(names: &'static [&'static str], prefix: &'static str) -> impl Strategy<Value = Value> {
    vec(proptest::option::of(field_value()), names.len()).prop_map(move |values| {
        let present = names
            .iter()
            .zip(values)
            .filter_map(|(name, value)| Some((format!("{prefix}{name}"), value?)));
        Value::Object(present.collect())
    })
}

const LABELS: &[&str] = &[
    "name",
    "worker-index",
    "group-index",
    "group-key",
    "subgroup-index",
];
const ANNOTATIONS: &[&str] = &[
    "size",
    "group-identity",
    "subdomainPolicy",
    "exclusive-topology",
    "subgroup-size",
    "subgroup-policy-type",
    "subgroup-exclusive-topology",
    "leader-name",
    "leader-address",
    "leader-requests-tpus",
    "workload-aware-scheduling",
    "workload-name",
];

fn any_pod() -> impl Strategy<Value = Value> {
    let containers = prop_oneof![
        any_json(),
        vec(any_json(), 0..3).prop_map(|env| {
            json!([{"env": env, "resources": {"limits": {"google.com/tpu": "1"}}}, {"env": [{"name": "A"}, {"name": "A"}]}])
        }),
    ];
    let affinity = prop_oneof![
        any_json(),
        any_json().prop_map(|terms| json!({"podAffinity": terms}))
    ];
    let parts = (
        fields(LABELS, PREFIX),
        fields(ANNOTATIONS, PREFIX),
        field_value(),
        containers,
        affinity,
        any_json(),
    );
    parts.prop_map(|(labels, annotations, name, containers, affinity, gates)| {
        json!({
            "metadata": {"name": name, "labels": labels, "annotations": annotations},
            "spec": {"containers": containers, "affinity": affinity, "schedulingGates": gates, "hostname": name},
        })
    })
}

fn any_capabilities() -> impl Strategy<Value = Capabilities> {
    let provider = prop_oneof![
        Just(None),
        Just(Some(SchedulerProvider::Kubernetes)),
        Just(Some(SchedulerProvider::Volcano)),
    ];
    provider.prop_map(|scheduler_provider| Capabilities {
        scheduler_provider,
        ..Capabilities::default()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn arbitrary_json_is_admitted_unchanged(pod in any_json(), capabilities in any_capabilities(), random in any::<u128>()) {
        let request = PodRequest {
            pod: &pod, namespace: "default", random, needs_readiness_gate: false,
            avoided_nodes: &Default::default(),
        };
        prop_assert_eq!(mutate(&request, &capabilities), Ok(None));
    }

    #[test]
    fn any_pod_is_denied_or_gets_a_valid_patch(
        pod in any_pod(),
        capabilities in any_capabilities(),
        random in any::<u128>(),
    ) {
        let request = PodRequest {
            pod: &pod, namespace: "default", random, needs_readiness_gate: false,
            avoided_nodes: &Default::default(),
        };
        if let Ok(Some(patch)) = mutate(&request, &capabilities) {
            let mut patched = pod.clone();
            json_patch::patch(&mut patched, &patch).unwrap();
            prop_assert_ne!(patched, pod);
        }
    }
}
