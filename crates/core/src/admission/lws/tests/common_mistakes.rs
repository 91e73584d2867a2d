//! Common mistakes in manifests.

use serde_json::{Value, json};

use super::{create, lws, rollout, spec, template, update, validate};
use crate::model::Environment;

#[test]
fn denies_out_of_range_replicas() {
    let set = |replicas: i64, size: i64| {
        spec(json!({"replicas": replicas, "leaderWorkerTemplate": {"size": size}}))
    };
    for (replicas, size, denied_at) in [
        (-1, 1, Some("spec.replicas")),
        (1_000_001, 1, Some("spec.replicas")),
        (1_000_000, 2148, Some("spec.replicas")),
        (1_000_000, 2147, None),
        (1, 0, Some("spec.leaderWorkerTemplate.size")),
        (0, 2, None),
    ] {
        let expected: Vec<_> = denied_at
            .into_iter()
            .map(|path| format!("{path}: Invalid value"))
            .collect();
        assert_eq!(create(&set(replicas, size)), expected, "{replicas} {size}");
    }
}

#[test]
fn explains_invalid_rollout_budgets() {
    for (replicas, unavailable, surge, part) in [
        (
            2,
            json!(0),
            json!(0),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (
            2,
            json!("0%"),
            json!("0%"),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (
            2,
            json!("10%"),
            json!(0),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (2, json!(0), json!("10%"), None),
        (0, json!(0), json!(0), None),
        (2, json!("150%"), json!(0), Some("100%")),
        (2, json!(-1), json!(1), Some("negative")),
        (2, json!("abc"), json!(1), Some("percentage")),
        (2, json!(5), json!(0), None),
    ] {
        let mut object = rollout(json!({"maxUnavailable": unavailable, "maxSurge": surge}));
        object["spec"]["replicas"] = replicas.into();
        let errors = validate(&object, None, &Environment::default());
        let message = errors.to_string();
        assert_eq!(errors.is_empty(), part.is_none(), "{object}: {message}");
        if let Some(part) = part {
            let path = "spec.rolloutStrategy.rollingUpdateConfiguration.maxUnavailable";
            assert!(
                message.contains(part) && message.contains(path),
                "{object}: {message}"
            );
        }
    }
}

#[test]
fn denies_incomplete_or_changed_subgroup_policy() {
    let none = template(json!({"size": 4}));
    let set = |policy: Value| {
        let mut object = none.clone();
        object["spec"]["leaderWorkerTemplate"]["subGroupPolicy"] = policy;
        object
    };
    let size = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize";
    let (required, invalid) = (
        format!("{size}: Required value"),
        format!("{size}: Invalid value"),
    );
    let valid = set(json!({"subGroupSize": 2}));
    for (object, expected) in [
        (set(json!({})), vec![&required]),
        (set(json!({"type": "LeaderWorker"})), vec![&required]),
        (set(json!({"subGroupSize": 0})), vec![&invalid]),
        (set(json!({"subGroupSize": -2})), vec![&invalid]),
        (set(json!({"subGroupSize": 3})), vec![]),
        (set(json!({"subGroupSize": 5})), vec![&invalid, &invalid]),
        (
            set(json!({"subGroupSize": 4, "subGroupPolicyType": "LeaderExcluded"})),
            vec![&invalid],
        ),
        (valid.clone(), vec![]),
    ] {
        assert_eq!(
            create(&object),
            expected.into_iter().cloned().collect::<Vec<_>>(),
            "{object}"
        );
    }
    for (old, new) in [
        (&none, &valid),
        (&valid, &set(json!({"subGroupSize": 4}))),
        (&valid, &none),
    ] {
        assert_eq!(update(old, new), [invalid.as_str()], "{old} to {new}");
    }
    let key = "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology";
    let annotated = lws(json!({"metadata": {"annotations": {key: "rack"}}}));
    assert_eq!(
        create(&annotated),
        [format!("metadata.annotations.{key}: Invalid value")]
    );
}

#[test]
fn long_name_causes_a_warning_and_then_a_denial() {
    let named = |name: String| {
        let mut object = template(json!({"size": 2}));
        object["metadata"]["name"] = name.into();
        validate(&object, None, &Environment::default())
    };
    let fits = named("n".repeat(50));
    assert!(fits.is_empty() && fits.warnings().is_empty());
    let warned = named("n".repeat(52));
    assert!(warned.is_empty() && warned.warnings().len() == 1);
    for name in [
        "n".repeat(53),
        "n".repeat(64),
        "1demo".to_owned(),
        "de.mo".to_owned(),
    ] {
        assert!(
            named(name.clone())
                .to_string()
                .starts_with("metadata.name: Invalid value"),
            "{name}"
        );
    }
}
