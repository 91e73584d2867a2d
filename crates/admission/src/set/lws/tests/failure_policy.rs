use super::*;

#[test]
fn invalid_rules_are_reported_at_their_field() {
    let evicted = json!([{"type": "DisruptionTarget"}]);
    for (rule, expected) in [
        (json!({}), ": Required value"),
        (
            json!({"containerNames": ["c", "Log"]}),
            ".containerNames[1]: Invalid value",
        ),
        (
            json!({"containerNames": ["c"], "onPodConditions": evicted}),
            ".onPodConditions: Forbidden",
        ),
        (
            json!({"action": "Ignore", "onPodConditions": evicted}),
            ".action: Invalid value",
        ),
        (
            json!({"onPodConditions": [{"type": "a b"}]}),
            ".onPodConditions[0].type: Invalid value",
        ),
    ] {
        let errors = create(&spec(json!({"failurePolicy": {"rules": [rule]}})));
        assert_eq!(errors, [format!("spec.failurePolicy.rules[0]{expected}")]);
    }
}

#[test]
fn unknown_container_only_warns() {
    let rule = json!({"action": "Ignore", "containerNames": ["c", "istio-proxy"]});
    let object = spec(json!({"failurePolicy": {"rules": [rule]}}));
    let result = validate(&object, None, &Capabilities::default());
    assert!(result.is_empty());
    assert_eq!(result.warnings().len(), 1);
    assert!(result.warnings()[0].starts_with("spec.failurePolicy.rules[0].containerNames[1]"));
}

#[test]
fn deadline_only_warns_if_the_restart_policy_never_recreates_groups() {
    let object = spec(json!({
        "failurePolicy": {"startupDeadlineSeconds": 5},
        "leaderWorkerTemplate": {"restartPolicy": "None"},
    }));
    let result = validate(&object, None, &Capabilities::default());
    assert!(result.is_empty(), "{result}");
    assert_eq!(
        result.warnings().concat(),
        "spec.failurePolicy.startupDeadlineSeconds has no effect with restartPolicy None"
    );
}

#[test]
fn ordinal_node_loss_without_force_deletion_warns() {
    for (identity, force, expected) in [
        ("Ordinal", None, 1),
        ("Ordinal", Some(0), 0),
        ("Hash", None, 0),
    ] {
        let policy = json!({"afterSeconds": 30, "forceDeleteAfterSeconds": force});
        let object =
            spec(json!({"groupIdentity": identity, "failurePolicy": {"nodeLost": policy}}));
        let result = validate(&object, None, &Capabilities::default());
        assert_eq!(result.warnings().len(), expected, "{identity} {force:?}");
        let names_the_field = |warning: &String| warning.contains("omit afterSeconds");
        assert!(result.warnings().iter().all(names_the_field));
    }
}

#[test]
fn progress_deadline_below_the_startup_deadline_warns() {
    for (progress, expected) in [(None, 0), (Some(59), 1), (Some(60), 0)] {
        let policy = json!({"startupDeadlineSeconds": 60});
        let object = spec(json!({"failurePolicy": policy, "progressDeadlineSeconds": progress}));
        let result = validate(&object, None, &Capabilities::default());
        assert_eq!(result.warnings().len(), expected, "{progress:?}");
    }
}

#[test]
fn startup_probe_that_outlasts_the_startup_deadline_warns() {
    for (probe, deadline, expected) in [
        (
            json!({"periodSeconds": 2, "failureThreshold": 30}),
            Some(60),
            0,
        ),
        (
            json!({"periodSeconds": 2, "failureThreshold": 31}),
            Some(60),
            1,
        ),
        (json!({"failureThreshold": 7}), Some(60), 1),
        (
            json!({"failureThreshold": 7, "periodSeconds": 0}),
            Some(60),
            1,
        ),
        (json!({"initialDelaySeconds": 30}), Some(60), 0),
        (json!({"initialDelaySeconds": 31}), Some(60), 1),
        (json!({"periodSeconds": i64::MAX}), Some(60), 1),
        (json!({"failureThreshold": 1000}), None, 0),
        (Value::Null, Some(1), 0),
    ] {
        for (template, list) in [
            ("leaderTemplate", "containers"),
            ("workerTemplate", "containers"),
            ("workerTemplate", "initContainers"),
        ] {
            let pod = json!({"spec": {list: [{"name": "slow", "startupProbe": probe}]}});
            let object = spec(json!({
                "failurePolicy": {"startupDeadlineSeconds": deadline},
                "leaderWorkerTemplate": {template: pod},
            }));
            let result = validate(&object, None, &Capabilities::default());
            assert_eq!(result.warnings().len(), expected, "{probe} {template}");
            let path = format!("spec.leaderWorkerTemplate.{template}.spec.{list}[0].startupProbe");
            assert!(result.warnings().iter().all(|it| it.starts_with(&path)));
        }
    }
}

#[test]
fn readiness_probe_that_starts_after_the_startup_deadline_warns() {
    for (delay, expected) in [(59, 0), (60, 1)] {
        let container = json!({"name": "c", "readinessProbe": {"initialDelaySeconds": delay}});
        let object = spec(json!({
            "failurePolicy": {"startupDeadlineSeconds": 60},
            "leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [container]}}},
        }));
        let result = validate(&object, None, &Capabilities::default());
        assert_eq!(result.warnings().len(), expected, "{delay}");
    }
}

#[test]
fn empty_policies_stay_empty_and_cause_no_error_or_warning() {
    for restart_policy in ["None", "RecreateGroupOnPodRestart"] {
        for policy in ["failurePolicy", "disruptionPolicy", "capacityPolicy"] {
            let template = json!({"restartPolicy": restart_policy});
            let object = spec(json!({policy: {}, "leaderWorkerTemplate": template}));
            assert_eq!(object["spec"][policy], json!({}));
            let result = validate(&object, None, &Capabilities::default());
            assert!(
                result.is_empty() && result.warnings().is_empty(),
                "{policy}"
            );
        }
    }
}
