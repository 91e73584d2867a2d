//! Rollout strategies, timing fields and pauses.

use serde_json::{Value, json};

use super::{CONFIGURATION, create, ds_with, error_list, message, role, rollout, spec, update};

#[test]
fn sub_role_limits_are_validated_together_with_inherited_values() {
    let external =
        |unavailable: &str| json!({"scaling": {"mode": "External"}, "maxUnavailable": unavailable});
    for (surge, unavailable, mut sub_role, denied) in [
        (0, json!(1), json!({"replicas": 4, "maxSurge": 1}), None),
        (
            0,
            json!(1),
            json!({"replicas": 4, "maxUnavailable": 0}),
            Some("maxUnavailable"),
        ),
        (
            0,
            json!(1),
            json!({"replicas": 0, "maxUnavailable": 0}),
            None,
        ),
        (
            1,
            json!(0),
            json!({"replicas": 3, "maxUnavailable": "50%"}),
            None,
        ),
        (0, json!("25%"), json!({"replicas": 2}), None),
        (1, json!(0), json!({"maxSurge": 0}), Some("maxUnavailable")),
        (0, json!(1), json!({"maxSurge": -1}), Some("maxSurge")),
        (0, json!(1), external("10%"), None),
        (0, json!(1), external("0%"), Some("maxUnavailable")),
    ] {
        sub_role["name"] = json!("long");
        let mut patch = rollout(1, json!(surge), unavailable);
        patch["subRoles"] = json!([sub_role, {"name": "short", "replicas": 2}]);
        let errors = error_list(&role(patch));
        let paths: Vec<_> = errors.iter().map(|error| error.path.clone()).collect();
        let expected = denied.map(|field| format!("spec.roles[0].subRoles[0].{field}"));
        assert_eq!(paths, Vec::from_iter(expected), "{sub_role}");
    }
}

#[test]
fn denies_unknown_rollout_type() {
    let with = |kind: Value| spec(json!({"rolloutStrategy": {"type": kind}}));
    assert_eq!(
        message(&with(json!("OnDelete"))),
        "spec.roles[0].spec.rolloutStrategy.type: Unsupported value: \"OnDelete\": supported values: \"RollingUpdate\""
    );
    for kind in [json!("RollingUpdate"), json!(""), json!(null)] {
        assert!(create(&with(kind)).is_empty());
    }
}

#[test]
fn denies_nonzero_partition() {
    let with = |partition: Value| {
        spec(
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition, "maxUnavailable": 1}}}),
        )
    };
    assert_eq!(
        message(&with(json!(1))),
        format!(
            "{CONFIGURATION}.partition: Forbidden: a DisaggregatedSet manages the rollout of its roles"
        )
    );
    for partition in [json!(0), json!(null)] {
        assert!(create(&with(partition)).is_empty());
    }
}

#[test]
fn validates_rollout_limits() {
    let surge = format!("{CONFIGURATION}.maxSurge: Invalid value");
    let unavailable = format!("{CONFIGURATION}.maxUnavailable: Invalid value");
    for (replicas, with_surge, with_unavailable, expected) in [
        (2, json!(0), json!(0), vec![&unavailable]),
        (2, json!("0%"), json!("0%"), vec![&unavailable]),
        (2, json!(0), json!("25%"), vec![]),
        (4, json!(0), json!("25%"), vec![]),
        (0, json!(0), json!(0), vec![]),
        (0, json!(0), json!("abc"), vec![&unavailable]),
        (2, json!(0), json!(1), vec![]),
        (2, json!(1), json!("110%"), vec![&unavailable]),
        (2, json!("abc"), json!(-1), vec![&unavailable, &surge]),
        (2, json!("1"), json!(1), vec![&surge]),
        (2, json!(2_147_483_648_u64), json!(1), vec![&surge]),
        (2, json!("100%"), json!(0), vec![]),
    ] {
        let patch = rollout(replicas, with_surge, with_unavailable);
        let expected: Vec<String> = expected.into_iter().cloned().collect();
        assert_eq!(create(&role(patch.clone())), expected, "{patch}");
    }
    let both_zero = format!("{unavailable}: 0: must not be 0 when `maxSurge` is 0");
    let malformed = format!(r#"{surge}: "1": must be an integer or a percentage such as "25%""#);
    let too_high = format!(r#"{unavailable}: "110%": must not be greater than 100%"#);
    let negative = format!("{unavailable}: -1: must not be negative");
    for (surge, unavailable, expected) in [
        (json!(0), json!(0), both_zero),
        (json!("1"), json!(1), malformed),
        (json!(1), json!("110%"), too_high),
        (json!(1), json!(-1), negative),
    ] {
        assert_eq!(message(&role(rollout(2, surge, unavailable))), expected);
    }
}

#[test]
fn external_role_denies_only_literal_zero_limits() {
    let external = |surge: Value, unavailable: Value| {
        let mut role = rollout(1, surge, unavailable);
        role["scaling"] = json!({"mode": "External"});
        create(&super::role(role))
    };
    assert!(external(json!(0), json!("25%")).is_empty());
    assert_eq!(external(json!(0), json!(0)).len(), 1);
    assert_eq!(external(json!("0%"), json!(0)).len(), 1);
}

#[test]
fn progress_deadline_below_the_startup_deadline_of_a_role_warns() {
    for (shared, own, expected) in [(59, None, 1), (59, Some(60), 0), (60, Some(59), 1)] {
        let policy = json!({"startupDeadlineSeconds": 60});
        let mut object =
            role(json!({"spec": {"failurePolicy": policy, "progressDeadlineSeconds": own}}));
        object["spec"]["progressDeadlineSeconds"] = json!(shared);
        assert_eq!(error_list(&object).warnings().len(), expected, "{own:?}");
    }
}

#[test]
fn reports_invalid_timing_fields_at_the_level_that_sets_them() {
    let ready = |seconds: i32| json!({"minReadySeconds": seconds});
    let deadline = |seconds: i32| json!({"progressDeadlineSeconds": seconds});
    let history = json!({"revisionHistoryLimit": -1});
    for (shared, own, path) in [
        (ready(30), deadline(31), None),
        (ready(-1), json!({}), Some("minReadySeconds")),
        (deadline(0), json!({}), Some("progressDeadlineSeconds")),
        (
            ready(30),
            deadline(30),
            Some("roles[0].spec.progressDeadlineSeconds"),
        ),
        (
            deadline(30),
            ready(30),
            Some("roles[0].spec.minReadySeconds"),
        ),
        (
            json!({}),
            history,
            Some("roles[0].spec.revisionHistoryLimit"),
        ),
    ] {
        let object = ds_with(json!({"spec": shared}), json!({"spec": own}));
        let expected = path.map(|path| format!("spec.{path}: Invalid value"));
        assert_eq!(create(&object), Vec::from_iter(expected));
    }
}

#[test]
fn max_concurrent_slice_updates_must_be_a_positive_number_or_percentage() {
    let errors = |value: &Value| {
        let spec = json!({"spec": {"maxConcurrentSliceUpdates": value}});
        create(&ds_with(spec, json!({})))
    };
    for valid in [json!(1), json!(200), json!("1%"), json!("100%")] {
        assert!(errors(&valid).is_empty(), "{valid}");
    }
    for invalid in [json!(0), json!(-1), json!("0%"), json!("101%"), json!("1")] {
        let expected = ["spec.maxConcurrentSliceUpdates: Invalid value"];
        assert_eq!(errors(&invalid), expected, "{invalid}");
    }
}

#[test]
fn paused_annotation_must_be_true_or_false_unless_it_is_stored() {
    let paused = |value: &str| {
        let annotations = json!({lws_api::names::ds_annotation::PAUSED: value});
        ds_with(json!({"metadata": {"annotations": annotations}}), json!({}))
    };
    assert!(update(&paused("false"), &paused("true")).is_empty());
    assert_eq!(update(&paused("false"), &paused("yes")).len(), 1);
    assert!(update(&paused("yes"), &paused("yes")).is_empty());
}

#[test]
fn role_cannot_be_paused() {
    use lws_api::names::{annotation, ds_annotation};

    for key in [annotation::PAUSED, ds_annotation::PAUSED] {
        let paused = role(json!({"metadata": {"annotations": {key: "true"}}}));
        let expected = format!("spec.roles[0].metadata.annotations[{key}]: Forbidden");
        assert_eq!(create(&paused), [expected]);
    }
}
