//! Desired replicas and rollout limits. A pair such as `(1, 0)` is `(maxSurge, maxUnavailable)`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;

fn spec(roles: Value) -> DisaggregatedSetSpec {
    serde_json::from_value(json!({ "roles": roles })).unwrap()
}

fn pair(limits: RoleLimits) -> (u64, u64) {
    (limits.max_surge, limits.max_unavailable)
}

/// Resolves the desired replicas of a role and its units with these scaler values.
fn resolve(role: Value, scalers: &[(&str, i32)]) -> (Option<u64>, Vec<(String, Option<u64>)>) {
    let scalers: BTreeMap<&str, i32> = scalers.iter().copied().collect();
    let spec = spec(json!([role]));
    let mut desired = desired_roles(&spec, |unit| scalers.get(&*unit.to_string()).copied());
    let role = desired.remove(0);
    let units = role.units.iter();
    let units = units.map(|unit| (unit.key.to_string(), unit.replicas));
    (role.replicas, units.collect())
}

#[test]
fn replicas_come_from_the_spec_or_the_scaler() {
    let external = json!({"name": "r", "scaling": {"mode": "External"}, "spec": {"replicas": 3}});
    for (role, scalers, expected) in [
        (json!({"name": "r", "spec": {}}), vec![], Some(1)),
        (
            json!({"name": "r", "spec": {"replicas": 4}}),
            vec![],
            Some(4),
        ),
        (external.clone(), vec![("r", 0)], Some(0)),
        (external.clone(), vec![("r", 7)], Some(7)),
        (external.clone(), vec![], None),
        (external, vec![("r", -1)], None),
        (json!({"name": "r", "spec": {"replicas": -1}}), vec![], None),
    ] {
        assert_eq!(
            resolve(role.clone(), &scalers),
            (expected, vec![("r".to_owned(), expected)]),
            "{role}"
        );
    }
}

#[test]
fn role_replicas_are_the_sum_of_its_sub_roles() {
    let role = json!({"name": "m", "spec": {"replicas": 9}, "subRoles": [
        {"name": "r", "scaling": {"mode": "External"}}, {"name": "default"}, {"name": "paused", "replicas": 0},
    ]});
    let units = |scaled| {
        vec![
            ("m/r".to_owned(), scaled),
            ("m/default".to_owned(), Some(1)),
            ("m/paused".to_owned(), Some(0)),
        ]
    };
    assert_eq!(
        resolve(role.clone(), &[("m/r", 7)]),
        (Some(8), units(Some(7)))
    );
    assert_eq!(resolve(role.clone(), &[("m", 7)]), (None, units(None)));
    let max = u64::from(i32::MAX.unsigned_abs());
    assert_eq!(
        resolve(role, &[("m/r", i32::MAX)]),
        (None, units(Some(max)))
    );
}

#[test]
fn no_role_gets_desired_replicas_while_one_lacks_its_scaler() {
    let spec = spec(json!([
        {"name": "a", "spec": {"replicas": 2}},
        {"name": "b", "scaling": {"mode": "External"}, "spec": {}},
    ]));
    let without_scaler = desired_roles(&spec, |_| None);
    assert_eq!(unresolved(&without_scaler), ["b".into()]);
    assert_eq!(targets(&spec, &without_scaler), None);
    let known = desired_roles(&spec, |_| Some(3));
    assert_eq!(unresolved(&known), []);
    let targets = targets(&spec, &known).unwrap();
    let replicas: Vec<u64> = targets.iter().map(|role| role.replicas).collect();
    assert_eq!(replicas, [2, 3]);
}

#[test]
fn lists_external_roles_and_sub_roles() {
    let spec = spec(json!([
        {"name": "a", "spec": {}},
        {"name": "b", "scaling": {"mode": "External"}, "spec": {}},
        {"name": "c", "spec": {}, "subRoles": [{"name": "x"}, {"name": "y", "scaling": {"mode": "External"}}]},
    ]));
    let keys: Vec<String> = external_units(&spec)
        .iter()
        .map(ScalingUnit::to_string)
        .collect();
    assert_eq!(keys, ["b", "c/y"]);
}

#[test]
fn limits_are_rounded_and_never_both_zero() {
    let both = |surge: Value, unavailable: Value| json!({"maxSurge": surge, "maxUnavailable": unavailable});
    for (limits, desired, expected) in [
        (Value::Null, 4, (0, 1)),
        (json!({}), 4, (0, 1)),
        (both(json!(1), json!(0)), 4, (1, 0)),
        (both(json!("25%"), json!("25%")), 4, (1, 1)),
        (both(json!("25%"), json!("25%")), 2, (1, 0)),
        (both(json!("25%"), json!("25%")), 10, (3, 2)),
        (both(json!("0%"), json!("10%")), 5, (0, 1)),
        (both(json!("50%"), json!(0)), 0, (0, 1)),
        (both(json!("many"), json!(-3)), 4, (0, 1)),
    ] {
        let spec = json!({"rolloutStrategy": {"rollingUpdateConfiguration": limits}});
        let spec: LeaderWorkerSetSpec = serde_json::from_value(spec).unwrap();
        let actual = RoleLimits::resolve(Some(&spec), desired);
        assert_eq!(pair(actual), expected, "{limits} of {desired}");
    }
    let actual = RoleLimits::resolve(None, 4);
    assert_eq!(pair(actual), (0, 1));
}

#[test]
fn inherited_percentages_refer_to_the_sub_role_size() {
    let spec = spec(
        json!([{"name": "m", "subRoles": [{"name": "x", "replicas": 10}, {"name": "y", "replicas": 2}],
        "spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": "25%", "maxUnavailable": "25%"}}}}]),
    );
    let targets = targets(&spec, &desired_roles(&spec, |_| None)).unwrap();
    let limits: Vec<(u64, u64)> = targets[0]
        .units
        .iter()
        .map(|unit| pair(unit.limits))
        .collect();
    assert_eq!(limits, [(3, 2), (1, 0)]);
}

#[test]
fn sub_role_inherits_each_limit_separately() {
    for (surge, unavailable, sub_role, expected) in [
        (0, json!(1), json!({"replicas": 4, "maxSurge": 1}), (1, 1)),
        (1, json!(1), json!({"replicas": 4, "maxSurge": 0}), (0, 1)),
        (
            1,
            json!(0),
            json!({"replicas": 3, "maxUnavailable": "50%"}),
            (1, 1),
        ),
        (0, json!("25%"), json!({"replicas": 2}), (0, 1)),
    ] {
        let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
        let spec = spec(json!([{
            "name": "m",
            "subRoles": [{"name": "other"}, sub_role],
            "spec": {"rolloutStrategy": {"rollingUpdateConfiguration": limits}},
        }]));
        let actual = targets(&spec, &desired_roles(&spec, |_| None)).unwrap()[0].units[1].limits;
        assert_eq!(pair(actual), expected, "{sub_role}");
    }
}
