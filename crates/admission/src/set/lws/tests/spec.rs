//! Validation on create.

use lws_fixtures::merged;
use lws_model::Capabilities;
use serde_json::{Value, json};

use super::{create, lws, rollout, spec, template, update, validate};

const TEMPLATE: &str = "spec.leaderWorkerTemplate";
const UNAVAILABLE: &str =
    "spec.rolloutStrategy.rollingUpdateConfiguration.maxUnavailable: Invalid value";
const SURGE: &str = "spec.rolloutStrategy.rollingUpdateConfiguration.maxSurge: Invalid value";
const SUBGROUP: &str = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize: Invalid value";

fn subgroups(size: i64, policy: Value) -> Value {
    template(json!({"size": size, "subGroupPolicy": policy}))
}

#[test]
fn validates_replicas_and_size() {
    let sized = |replicas: i64, size: i64| {
        spec(json!({"replicas": replicas, "leaderWorkerTemplate": {"size": size}}))
    };
    for (replicas, size, expected) in [
        (-1, 1, vec!["spec.replicas: Invalid value"]),
        (1_000_001, 1, vec!["spec.replicas: Invalid value"]),
        (2, -1, vec!["spec.leaderWorkerTemplate.size: Invalid value"]),
        (1, 0, vec!["spec.leaderWorkerTemplate.size: Invalid value"]),
        (100_000, 1_000_000, vec!["spec.replicas: Invalid value"]),
        (1_000_000, 2148, vec!["spec.replicas: Invalid value"]),
        (1_000_000, 2147, vec![]),
        (0, 2, vec![]),
        (
            i32::MAX.into(),
            i32::MAX.into(),
            vec!["spec.replicas: Invalid value"; 2],
        ),
        (i64::MAX, 1, vec!["spec.replicas: Invalid value"]),
    ] {
        assert_eq!(
            create(&sized(replicas, size)),
            expected,
            "{replicas} * {size}"
        );
    }
    let object = sized(1_000_000, 2148);
    let message = validate(&object, None, &Capabilities::default()).to_string();
    assert!(
        message.contains("2148000000") && message.contains("2147483647"),
        "{message}"
    );
}

#[test]
fn validates_the_rollout_limits() {
    for (unavailable, surge, expected) in [
        (json!("200%"), json!(0), vec![UNAVAILABLE]),
        (json!(-1), json!(0), vec![UNAVAILABLE]),
        (json!(1), json!("200%"), vec![SURGE]),
        (json!(1), json!(-1), vec![SURGE]),
        (json!(1), json!(2_147_483_648_u64), vec![SURGE]),
        (json!("5"), json!(1), vec![UNAVAILABLE, UNAVAILABLE]),
        (json!(1), json!("abc"), vec![SURGE, SURGE]),
        (json!(0), json!(0), vec![UNAVAILABLE]),
        (json!("0%"), json!("0%"), vec![UNAVAILABLE]),
        (json!(0), json!(1), vec![]),
        (json!(0), json!("10%"), vec![]),
        (json!("25%"), json!(0), vec![]),
        (json!("100%"), json!(0), vec![]),
        (json!("101%"), json!(0), vec![UNAVAILABLE]),
        (json!(10), json!(0), vec![]),
        (json!(1), json!(10), vec![]),
    ] {
        let object = rollout(json!({"maxUnavailable": unavailable, "maxSurge": surge}));
        assert_eq!(create(&object), expected, "{unavailable} {surge}");
    }
    assert_eq!(
        create(&rollout(json!({"partition": -1}))),
        ["spec.rolloutStrategy.rollingUpdateConfiguration.partition: Invalid value"]
    );
    assert!(create(&rollout(json!({"partition": 5}))).is_empty());
    for limit in [json!("25%"), json!(0)] {
        let mut scaled_to_zero = rollout(json!({"maxUnavailable": limit, "maxSurge": limit}));
        scaled_to_zero["spec"]["replicas"] = 0.into();
        assert!(create(&scaled_to_zero).is_empty(), "{limit}");
    }
    let blocked = rollout(json!({"maxUnavailable": 0, "maxSurge": 0}));
    let message = validate(&blocked, None, &Capabilities::default()).to_string();
    assert!(message.ends_with("must not be 0 when `maxSurge` is 0"));
}

#[test]
fn validates_the_subgroup_size() {
    let required = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize: Required value";
    let excluded =
        |size: i64| json!({"subGroupSize": size, "subGroupPolicyType": "LeaderExcluded"});
    for (size, policy, expected) in [
        (2, json!({"subGroupSize": -1}), vec![SUBGROUP]),
        (2, json!({"subGroupSize": 3}), vec![SUBGROUP, SUBGROUP]),
        (2, json!({"subGroupSize": 0}), vec![SUBGROUP]),
        (
            2,
            json!({"subGroupPolicyType": "LeaderWorker"}),
            vec![required],
        ),
        (4, excluded(2), vec![SUBGROUP]),
        (5, excluded(2), vec![]),
        (5, json!({"subGroupSize": 2}), vec![]),
        (1, json!({"subGroupSize": 5}), vec![SUBGROUP]),
    ] {
        assert_eq!(
            create(&subgroups(size, policy.clone())),
            expected,
            "{size} {policy}"
        );
    }
    let mut empty = template(json!({"size": 2}));
    empty["spec"]["leaderWorkerTemplate"]["subGroupPolicy"] = json!({});
    assert_eq!(create(&empty), [required]);
}

#[test]
fn subgroup_topology_requires_a_subgroup_policy() {
    let key = "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology";
    let annotated = |policy: Value| {
        let policy = json!({"leaderWorkerTemplate": {"size": 4, "subGroupPolicy": policy}});
        lws(json!({"metadata": {"annotations": {key: ""}}, "spec": policy}))
    };
    assert_eq!(
        create(&annotated(Value::Null)),
        [format!("metadata.annotations.{key}: Invalid value")]
    );
    assert!(create(&annotated(json!({"subGroupSize": 2}))).is_empty());
}

#[test]
fn validates_restart_limit_and_backoff() {
    let invalid = |field: &str| format!("{TEMPLATE}.{field}: Invalid value");
    let (restarts, backoff) = (invalid("maxGroupRestarts"), invalid("restartBackoff"));
    let base = invalid("restartBackoff.baseSeconds");
    let cap = invalid("restartBackoff.capSeconds");
    let with_backoff = |backoff: Value| json!({"restartBackoff": backoff});
    for (fields, expected) in [
        (
            json!({"maxGroupRestarts": 3, "restartPolicy": "RecreateGroupOnPodRestart"}),
            vec![],
        ),
        (
            json!({"maxGroupRestarts": 0, "restartPolicy": "RecreateGroupAfterStart"}),
            vec![],
        ),
        (
            json!({"maxGroupRestarts": 1, "restartPolicy": "None"}),
            vec![&restarts],
        ),
        (
            json!({"maxGroupRestarts": 1, "restartPolicy": "Default"}),
            vec![&restarts],
        ),
        (
            json!({"restartBackoff": {"baseSeconds": 10, "capSeconds": 300}, "restartPolicy": "None"}),
            vec![&backoff],
        ),
        (
            with_backoff(json!({"baseSeconds": 0, "capSeconds": 300})),
            vec![&base],
        ),
        (
            with_backoff(json!({"baseSeconds": 10, "capSeconds": -1})),
            vec![&cap, &cap],
        ),
        (
            with_backoff(json!({"baseSeconds": 600, "capSeconds": 300})),
            vec![&base],
        ),
        (with_backoff(json!({"capSeconds": 5})), vec![&cap]),
        (with_backoff(json!({"baseSeconds": 600})), vec![&base]),
        (with_backoff(json!({"baseSeconds": 20})), vec![]),
        (with_backoff(json!({"capSeconds": 60})), vec![]),
        (with_backoff(json!({})), vec![]),
    ] {
        assert_eq!(
            create(&template(fields.clone())),
            expected.into_iter().cloned().collect::<Vec<_>>(),
            "{fields}"
        );
    }
}

#[test]
fn explains_invalid_restart_settings() {
    let message = |fields: Value| {
        let object = template(fields);
        validate(&object, None, &Capabilities::default()).to_string()
    };
    let recreates = "only supported when restartPolicy recreates the group";
    for (fields, expected) in [
        (
            json!({"maxGroupRestarts": 1, "restartPolicy": "None"}),
            format!("1: maxGroupRestarts is {recreates}"),
        ),
        (
            json!({"restartBackoff": {}, "restartPolicy": "None"}),
            format!(": restartBackoff is {recreates}"),
        ),
        (
            json!({"restartBackoff": {"baseSeconds": 0}}),
            "0: must be greater than 0".to_owned(),
        ),
        (
            json!({"restartBackoff": {"capSeconds": 5}}),
            "5: baseSeconds must not be greater than capSeconds".to_owned(),
        ),
    ] {
        let actual = message(fields.clone());
        assert!(actual.ends_with(&expected), "{fields}: {actual}");
    }
}

#[test]
fn validates_identity_and_its_policies() {
    let hash = |rest: Value| spec(merged(rest, json!({"groupIdentity": "Hash"})));
    let named = |length: usize, size: i64| {
        let mut object = hash(json!({"leaderWorkerTemplate": {"size": size}}));
        object["metadata"]["name"] = "n".repeat(length).into();
        object
    };
    let identity = "spec.groupIdentity: Invalid value";
    let partition = json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 1}}});
    let claims =
        json!({"leaderWorkerTemplate": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}});
    for (case, object, expected) in [
        (
            "Immediate",
            spec(json!({"groupReplacementPolicy": "Immediate"})),
            vec!["spec.groupReplacementPolicy: Invalid value"],
        ),
        (
            "Immediate Hash",
            hash(json!({"groupReplacementPolicy": "Immediate"})),
            vec![],
        ),
        ("Hash partition", hash(partition), vec![identity]),
        ("Hash claims", hash(claims), vec![identity]),
        (
            "settings that Hash supports",
            hash(
                json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}, "leaderWorkerTemplate": {"maxGroupRestarts": 1, "size": 4, "subGroupPolicy": {"subGroupSize": 2}}}),
            ),
            vec![],
        ),
        ("name", named(44, 2), vec!["metadata.name: Invalid value"]),
        ("name fits", named(43, 2), vec![]),
        ("name size 1", named(54, 1), vec![]),
        (
            "name size 1 long",
            named(55, 1),
            vec!["metadata.name: Invalid value"],
        ),
        (
            "termination",
            spec(json!({"podTerminationPolicy": "Other"})),
            vec!["spec.podTerminationPolicy: Unsupported value"],
        ),
        (
            "termination Parallel",
            spec(json!({"podTerminationPolicy": "Parallel"})),
            vec![],
        ),
    ] {
        assert_eq!(create(&object), expected, "{case}");
    }
}

#[test]
fn reports_undecodable_values_at_their_field_path() {
    for (object, path) in [
        (spec(json!(7)), "spec"),
        (
            template(json!({"size": "2"})),
            "spec.leaderWorkerTemplate.size",
        ),
        (
            lws(json!({"metadata": {"finalizers": ["a", 1]}})),
            "metadata.finalizers[1]",
        ),
    ] {
        assert_eq!(create(&object), [format!("{path}: Invalid value")]);
    }
}

#[test]
fn validates_rollout_timing_and_history() {
    let deadline = Some("progressDeadlineSeconds");
    for (fields, invalid) in [
        (
            json!({"minReadySeconds": 0, "revisionHistoryLimit": 0}),
            None,
        ),
        (
            json!({"minReadySeconds": 30, "progressDeadlineSeconds": 31}),
            None,
        ),
        (
            json!({"minReadySeconds": 30, "progressDeadlineSeconds": 30}),
            deadline,
        ),
        (json!({"progressDeadlineSeconds": 0}), deadline),
        (json!({"minReadySeconds": -1}), Some("minReadySeconds")),
        (
            json!({"revisionHistoryLimit": -1}),
            Some("revisionHistoryLimit"),
        ),
    ] {
        let expected = invalid.map(|field| format!("spec.{field}: Invalid value"));
        assert_eq!(create(&spec(fields)), Vec::from_iter(expected));
    }
}

fn out_of_bounds() -> Value {
    spec(json!({
        "replicas": -1,
        "minReadySeconds": -2,
        "revisionHistoryLimit": -3,
        "progressDeadlineSeconds": 0,
        "disruptionPolicy": {"waitForReplacementSeconds": 0, "maxUnavailable": -1},
        "capacityPolicy": {
            "schedulingDeadlineSeconds": -1,
            "avoidNodes": {"afterFailures": -1, "forSeconds": 0},
        },
        "leaderWorkerTemplate": {"size": 0, "restartBackoff": {"baseSeconds": 0, "capSeconds": 0}},
    }))
}

#[test]
fn several_denials_are_listed_in_the_order_of_the_rules() {
    let errors = validate(&out_of_bounds(), None, &Capabilities::default());
    let actual: Vec<_> = errors
        .iter()
        .map(|error| error.to_string().replace(": Invalid value", ""))
        .collect();
    assert_eq!(
        actual,
        [
            "spec.replicas: -1: must be between 0 and 1000000",
            "spec.leaderWorkerTemplate.size: 0: must be at least 1",
            "spec.minReadySeconds: -2: must not be negative",
            "spec.revisionHistoryLimit: -3: must not be negative",
            "spec.progressDeadlineSeconds: 0: must be greater than minReadySeconds (0)",
            "spec.disruptionPolicy.waitForReplacementSeconds: 0: must be at least 1",
            "spec.disruptionPolicy.maxUnavailable: -1: must not be negative",
            "spec.capacityPolicy.schedulingDeadlineSeconds: -1: must not be negative",
            "spec.capacityPolicy.avoidNodes.afterFailures: -1: must be between 0 and 10",
            "spec.capacityPolicy.avoidNodes.forSeconds: 0: must be at least 1",
            "spec.leaderWorkerTemplate.restartBackoff.baseSeconds: 0: must be greater than 0",
            "spec.leaderWorkerTemplate.restartBackoff.capSeconds: 0: must be greater than 0",
        ]
    );
}

#[test]
fn bounds_do_not_apply_to_an_unchanged_spec_or_a_terminating_set() {
    let stored = out_of_bounds();
    for patch in [
        json!({"metadata": {"labels": {"a": "b"}}}),
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"replicas": -2}}),
    ] {
        let errors = update(&stored, &merged(stored.clone(), patch));
        assert!(errors.is_empty(), "{errors:?}");
    }
}
