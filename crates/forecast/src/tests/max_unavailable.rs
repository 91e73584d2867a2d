//! Tests the patch that raises `maxUnavailable`, and that admission accepts it.

use lws_admission::set::{mutate, validate};
use lws_api::names::annotation::OVERRIDES;
use lws_model::Capabilities;
use lws_status::message::max_unavailable_advice;

use super::*;
use crate::raise_max_unavailable;

const LWS_ADVICE: &str = "Add capacity, or set maxSurge to 0 and maxUnavailable to at least 1";
const LIMITS: &str = "rolloutStrategy/rollingUpdateConfiguration";
/// The seconds since the last progress of the rollout.
const ELAPSED: i64 = 9000;

fn ds_advice(units: &[(&str, u64)]) -> String {
    let changes = units
        .iter()
        .map(|(unit, value)| max_unavailable_advice(unit, *value));
    format!("Raise {}, which", Vec::from_iter(changes).join(" and "))
}

/// Returns the set as it is stored with the annotation `overrides`, if any, and with a condition.
fn stored(fixture: &Fixture, overrides: Option<&str>, reason: &str, message: &str) -> Value {
    let mut object = fixture.object.clone();
    if let Some(overrides) = overrides {
        object["metadata"]["annotations"] = json!({OVERRIDES: overrides});
    }
    let object = mutate(fixture.kind, &object, None, "kubectl")
        .unwrap()
        .object;
    let time = at(0).to_string();
    let condition = json!({
        "type": "Progressing", "status": "True", "reason": reason, "message": message,
        "lastTransitionTime": time,
    });
    let status = json!({
        "observedGeneration": 2,
        "conditions": [condition],
        "rolloutProgress": {"target": "new", "lastProgressTime": time},
    });
    merged(
        object,
        json!({"metadata": {"uid": "uid", "generation": 2}, "status": status}),
    )
}

/// Applies the patch, and returns the spec that admission stores. Admission must not undo or deny
/// any part of the patch.
fn admitted_spec(kind: Kind, old: &Value) -> Value {
    let mut new = old.clone();
    let patch = raise_max_unavailable(kind, old, at(ELAPSED)).unwrap();
    json_patch::patch(&mut new, &patch).unwrap();
    let mutated = mutate(kind, &new, Some(old), "kubectl-patch").unwrap();
    assert_eq!(mutated.warnings, [""; 0], "{patch}");
    let capabilities = Capabilities::default();
    let errors = validate(
        kind,
        &mutated.object,
        Some(old),
        "kubectl-patch",
        &capabilities,
    );
    assert!(errors.is_empty(), "{errors} for {patch}");
    mutated.object["spec"].clone()
}

fn role_limits(spec: &Value) -> [Option<u64>; 2] {
    [0, 1].map(|role| {
        let limit = spec.pointer(&format!("/roles/{role}/spec/{LIMITS}/maxUnavailable"));
        limit.and_then(Value::as_u64)
    })
}

#[test]
fn patch_lets_a_leader_worker_set_roll_in_place() {
    let only_surge = "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 2}}";
    for (fields, overrides) in [
        (SURGE, None),
        (SURGE, Some(OVERRIDES_WITHOUT_CAPACITY)),
        (SURGE, Some(only_surge)),
        ("", Some(OVERRIDES_WITH_CAPACITY)),
        ("groupIdentity: Hash", Some(OVERRIDES_WITH_CAPACITY)),
    ] {
        let old = stored(&Fixture::lws(fields), overrides, "Test", LWS_ADVICE);
        let in_place =
            yaml("rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 0, maxUnavailable: 1}}");
        let expected = merged(old["spec"].clone(), in_place);
        assert_eq!(
            admitted_spec(Kind::LeaderWorkerSet, &old),
            expected,
            "{overrides:?}"
        );
    }
}

#[test]
fn patch_raises_the_limit_of_every_role_that_the_status_names() {
    let (with_limits, without_limits) = (
        Some(OVERRIDES_WITH_CAPACITY),
        Some(OVERRIDES_WITHOUT_CAPACITY),
    );
    for (fields, overrides, advice, expected) in [
        (SURGE, None, &[("a", 1), ("b", 1)][..], [1, 1]),
        (SURGE, None, &[("b", 12)], [0, 12]),
        (SURGE, without_limits, &[("a", 1)], [1, 0]),
        ("", None, &[("a", 2), ("b", 3)], [2, 3]),
        // The annotation has one value for all roles.
        ("", with_limits, &[("b", 1)], [1, 1]),
        ("", with_limits, &[("a", 3), ("b", 2)], [3, 3]),
    ] {
        let old = stored(
            &Fixture::ds(1, [fields; 2]),
            overrides,
            "Test",
            &ds_advice(advice),
        );
        let spec = admitted_spec(Kind::DisaggregatedSet, &old);
        assert_eq!(
            role_limits(&spec),
            expected.map(Some),
            "{advice:?} {overrides:?}"
        );
    }
}

#[test]
fn patch_raises_the_limit_of_a_sub_role_although_the_annotation_cannot_set_it() {
    let mut fixture = Fixture::ds(1, ["", ""]);
    fixture.object["spec"]["roles"][0]["subRoles"] =
        json!([{"name": "x", "maxUnavailable": 0}, {"name": "y"}]);
    let advice = ds_advice(&[("a/x", 1), ("a/y", 2), ("b", 1)]);
    let old = stored(&fixture, Some(SURGE), "Test", &advice);
    let spec = admitted_spec(Kind::DisaggregatedSet, &old);
    let sub_roles = &spec["roles"][0]["subRoles"];
    assert_eq!(
        [0, 1].map(|it| sub_roles[it]["maxUnavailable"].clone()),
        [1, 2]
    );
    assert_eq!(role_limits(&spec), [Some(1); 2]);
}

#[test]
fn patch_extends_a_missed_progress_deadline() {
    let (lws, ds) = (
        Fixture::lws(""),
        Fixture::ds(1, ["", "progressDeadlineSeconds: 5000"]),
    );
    let advice = format!("{LWS_ADVICE}. {}", ds_advice(&[("a", 1)]));
    for (fixture, reason, deadline, of_role) in [
        (&lws, "Test", 4200, None),
        (&lws, "ProgressDeadlineExceeded", 16_800, None),
        (&ds, "Test", 4200, Some(5000)),
        (&ds, "ProgressDeadlineExceeded", 16_800, Some(15_000)),
    ] {
        let old = stored(fixture, Some(OVERRIDES_WITH_CAPACITY), reason, &advice);
        let spec = admitted_spec(fixture.kind, &old);
        assert_eq!(spec["progressDeadlineSeconds"], deadline, "{reason}");
        assert_eq!(
            spec["roles"][1]["spec"]["progressDeadlineSeconds"].as_i64(),
            of_role
        );
    }
}

#[test]
fn no_patch_is_offered_without_current_advice() {
    let child = json!({"metadata": {"ownerReferences": [{"kind": "DisaggregatedSet"}]}});
    let edited = json!({"metadata": {"generation": 3}});
    let other_role = ds_advice(&[("ab", 1)]);
    for (fixture, message, change) in [
        (Fixture::lws(SURGE), "Add capacity", json!({})),
        (Fixture::lws(""), LWS_ADVICE, json!({})),
        (Fixture::lws(SURGE), LWS_ADVICE, child),
        (Fixture::lws(SURGE), LWS_ADVICE, edited),
        (Fixture::ds(1, [SURGE; 2]), &other_role, json!({})),
    ] {
        let set = merged(stored(&fixture, None, "Test", message), change);
        assert_eq!(
            raise_max_unavailable(fixture.kind, &set, at(0)),
            None,
            "{set}"
        );
    }
}
