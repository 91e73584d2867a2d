use futures::{FutureExt, stream};
use kube::core::Status;
use lws_api::names::annotation::PAUSED;

use super::*;
use crate::fixtures::{condition, from_json, merged};

/// Returns a LeaderWorkerSet with four ready, updated groups, changed by a merge patch.
fn lws(patch: Value) -> LeaderWorkerSet {
    let object = json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet",
        "metadata": {"name": "llm", "namespace": "demo", "generation": 2, "uid": "u", "resourceVersion": "7"},
        "spec": {"replicas": 4, "leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}},
        "status": {
            "observedGeneration": 2, "replicas": 4, "readyReplicas": 4, "updatedReplicas": 4,
            "conditions": [condition("Available", "True"), condition("UpdateInProgress", "False")],
        },
    });
    from_json(merged(object, patch))
}

fn partition(value: i32) -> Value {
    json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": value}}})
}

fn done(message: &str) -> Progress {
    Progress::Done(message.to_owned())
}

fn waiting(message: &str) -> Progress {
    Progress::Waiting(message.to_owned())
}

#[test]
fn rollout_that_waits_for_a_surge_eviction_says_so() {
    let wait = json!({
        "type": RECONCILING, "status": "True", "reason": WAITING_FOR_SURGE_EVICTION, "message": "It waits",
        "observedGeneration": 2, "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let object = lws(json!({"status": {"updatedReplicas": 0, "conditions": [wait]}}));
    assert_eq!(progress(&object), waiting("llm: It waits"));
}

#[test]
fn stuck_rollout_names_its_cause() {
    for (kind, status, reason, cause) in [
        (AVAILABLE, "False", "Unschedulable", ". Why"),
        (PODS_FAILING, "True", "CrashLoop", ". Why"),
        (RECONCILING, "True", PODS_WAITING, ". Why"),
        (AVAILABLE, "False", "RollingOut", ""),
    ] {
        let found = merged(
            condition(kind, status),
            json!({"reason": reason, "message": "Why"}),
        );
        let object = lws(json!({"status": {"readyReplicas": 3, "conditions": [found]}}));
        let expected = format!("3 of 4 groups of llm are ready{cause}");
        assert_eq!(progress(&object), waiting(&expected));

        let role = json!({"name": "a", "desiredReplicas": 1, "replicas": 1, "readyReplicas": 0, "updatedReplicas": 1});
        let object: DisaggregatedSet =
            from_json(json!({"metadata": {"name": "llm"}, "spec": {"roles": []},
            "status": {"roleStatuses": [role], "conditions": [found]}}));
        let expected = format!("llm: a: 1 updated and 0 ready of 1{cause}");
        assert_eq!(ds_progress(&object), waiting(&expected));
    }
}

#[test]
fn reports_lws_progress() {
    for (patch, expected) in [
        (json!({}), done("llm is rolled out: 4 groups are ready")),
        (
            json!({"spec": {"minReadySeconds": 30}, "status": {"availableReplicas": 3}}),
            waiting("3 of 4 groups of llm have been ready for 30s"),
        ),
        (
            json!({"metadata": {"generation": 3}}),
            waiting("Waiting for the controller to observe the update of llm"),
        ),
        (
            json!({"status": {"updatedReplicas": 1, "readyReplicas": 3}}),
            waiting("1 of 4 groups of llm are updated, 3 of 4 are ready"),
        ),
        (
            json!({"metadata": {"annotations": {PAUSED: "true"}}, "status": {"updatedReplicas": 1}}),
            waiting("1 of 4 groups of llm are updated, 4 of 4 are ready; the rollout is paused"),
        ),
        (
            json!({"status": {"readyReplicas": 3}}),
            waiting("3 of 4 groups of llm are ready"),
        ),
        (
            json!({"status": {"replicas": 5, "updatedReplicas": 1}}),
            waiting("0 of 4 groups of llm are updated, 4 of 4 are ready"),
        ),
        (
            json!({"spec": {"replicas": 3}, "status": {"updatedReplicas": 2}}),
            waiting("1 of 3 groups of llm are updated, 3 of 3 are ready"),
        ),
        (
            json!({"status": {"replicas": 5, "updatedReplicas": 5}}),
            waiting("llm: 1 group is pending removal"),
        ),
        (
            json!({"status": {"replicas": 5, "updatedReplicas": 2}, "spec": partition(3)}),
            done("llm is rolled out down to partition 3: 4 groups are ready"),
        ),
        (
            json!({"status": {"updatedReplicas": 1}, "spec": partition(3)}),
            done("llm is rolled out down to partition 3: 4 groups are ready"),
        ),
        (
            json!({"spec": {"replicas": 0}, "status": {"replicas": 0, "readyReplicas": 0, "updatedReplicas": 0}}),
            done("llm is rolled out: 0 groups are ready"),
        ),
    ] {
        assert_eq!(progress(&lws(patch.clone())), expected, "{patch}");
    }
}

#[test]
fn reports_ds_progress_per_role() {
    let object = |ready: i32, updated: i32| -> DisaggregatedSet {
        let role = json!({"name": "a", "desiredReplicas": 2, "replicas": 2, "readyReplicas": ready, "updatedReplicas": updated});
        from_json(json!({"metadata": {"name": "llm"}, "spec": {"roles": []},
            "status": {"roleStatuses": [role], "conditions": [condition("Available", "True")]}}))
    };
    assert_eq!(
        ds_progress(&object(2, 2)),
        done("llm is rolled out: a: 2 updated and 2 ready of 2")
    );
    assert_eq!(
        ds_progress(&object(1, 2)),
        waiting("llm: a: 2 updated and 1 ready of 2")
    );
    let mut scaling_down = object(2, 2);
    let role = json!({"name": "a", "desiredReplicas": 3, "replicas": 4, "readyReplicas": 4, "updatedReplicas": 4});
    scaling_down.status = from_json(json!({"roleStatuses": [role]}));
    assert_eq!(
        ds_progress(&scaling_down),
        waiting("llm: a: 3 updated and 3 ready of 3, 1 pending removal")
    );
    let mut not_yet_available = object(2, 2);
    not_yet_available.spec = from_json(json!({"minReadySeconds": 30, "roles": [{"name": "a"}]}));
    not_yet_available
        .status
        .as_mut()
        .unwrap()
        .conditions
        .clear();
    assert_eq!(
        ds_progress(&not_yet_available),
        waiting("llm: a: 2 updated and 2 ready of 2, 0 available")
    );
}

#[test]
fn status_retries_only_transient_watch_errors() {
    let api_error = |code| {
        let status = Status::failure("denied", "Test").with_code(code);
        Err(watcher::Error::WatchStartFailed(kube::Error::Api(
            status.boxed(),
        )))
    };
    let follow = |first: watcher::Result<Option<LeaderWorkerSet>>| {
        let changes = stream::iter([first, Ok(Some(lws(json!({}))))]);
        let name = ObjectName::new(Kind::LeaderWorkerSet, "llm");
        let observe = |set: &LeaderWorkerSet| Observation::of_lws(set, "lws/llm");
        let last = observe(&lws(json!({"status": {"readyReplicas": 0}})));
        let result = follow_changes(changes, &name, last, observe).now_or_never();
        result.unwrap().map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(follow(Err(watcher::Error::NoResourceVersion)), Ok(()));
    assert_eq!(follow(api_error(503)), Ok(()));
    for code in [401, 403] {
        let denied = "cannot watch LeaderWorkerSet llm: denied".to_owned();
        assert_eq!(follow(api_error(code)), Err(denied), "{code}");
    }
    let gone = "LeaderWorkerSet llm was deleted".to_owned();
    assert_eq!(follow(Ok(None)), Err(gone));
}

#[test]
fn restart_annotates_every_template() {
    let now = Timestamp::from_millisecond(900).unwrap();
    let template = json!({"metadata": {"annotations": {RESTARTED_AT: "1970-01-01T00:00:00Z"}}});
    assert_eq!(
        restart(&lws(json!({})), now)["spec"]["leaderWorkerTemplate"],
        json!({"workerTemplate": template})
    );
    let both = lws(
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": {"spec": {"containers": []}}}}}),
    );
    assert_eq!(
        restart(&both, now)["spec"]["leaderWorkerTemplate"],
        json!({"workerTemplate": template, "leaderTemplate": template})
    );
    let roles = json!({"metadata": {"resourceVersion": "9"}, "spec": {"roles": [{"name": "a", "spec": {"leaderWorkerTemplate": {"workerTemplate": {"metadata": {"labels": {"x": "y"}}}}}}]}});
    let patch = restart_roles(roles, now);
    assert_eq!(patch["metadata"]["resourceVersion"], "9");
    let metadata =
        &patch["spec"]["roles"][0]["spec"]["leaderWorkerTemplate"]["workerTemplate"]["metadata"];
    assert_eq!(metadata["annotations"], template["metadata"]["annotations"]);
    assert_eq!(metadata["labels"], json!({"x": "y"}));
}

#[test]
fn restart_keeps_the_fields_of_a_role_that_the_plugin_does_not_know() {
    let roles = json!([{"name": "a", "future": 1, "spec": {"future": 2}}]);
    let object = json!({
        "apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet",
        "metadata": {"name": "llm"}, "spec": {"roles": roles},
    });
    let stored = serde_json::from_str(&object.to_string()).unwrap();
    let patch = restart_ds(stored, Timestamp::UNIX_EPOCH).unwrap();
    assert_eq!(patch["spec"]["roles"], roles);
}

#[test]
fn parses_timeouts() {
    assert_eq!(duration::parse_timeout("90s"), Ok(Duration::from_secs(90)));
    assert_eq!(duration::parse_timeout("10m"), Ok(Duration::from_secs(600)));
    assert_eq!(duration::parse_timeout("0"), Ok(Duration::MAX));
    assert_eq!(duration::parse_timeout("0s"), Ok(Duration::MAX));
    assert!(duration::parse_timeout("-1s").is_err() && duration::parse_timeout("soon").is_err());
}

#[test]
fn status_fails_only_if_the_current_generation_is_stalled() {
    for (generation, fails) in [(1, false), (2, true)] {
        let mut stalled = condition("Stalled", "True");
        stalled["observedGeneration"] = generation.into();
        let progress = progress(&lws(json!({"status": {"conditions": [stalled]}})));
        assert_eq!(matches!(progress, Progress::Stalled(_)), fails);
    }
}

#[test]
fn rollout_that_waits_for_capacity_prints_the_command_that_raises_max_unavailable() {
    let limits = json!({"maxSurge": 1, "maxUnavailable": 0});
    let spec = json!({"rolloutStrategy": {"rollingUpdateConfiguration": limits}});
    let status = |state: &str, message: &str| {
        let advice = merged(
            condition("Progressing", "True"),
            json!({"message": message}),
        );
        json!({"observedGeneration": 2, "state": state, "conditions": [advice]})
    };
    let advice = "Add capacity, or set maxSurge to 0 and maxUnavailable to at least 1";
    let set = lws(json!({"spec": spec, "status": status("Unschedulable", advice)}));
    let command = Observation::of_lws(&set, "lws/llm -n demo").command;
    assert!(
        command.contains("\n  kubectl patch lws/llm -n demo --type=json -p '[{"),
        "{command}"
    );

    let expected = r#"  kubectl patch dset/pd --type=json -p '[{"op":"replace","path":"/spec/roles/0/spec/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable","value":1}]'"#;
    for (state, has_command) in [
        ("Unschedulable", true),
        ("NotServing", true),
        ("RollingOut", false),
    ] {
        let set = from_json(json!({
            "metadata": {"name": "pd", "generation": 2},
            "spec": {"roles": [{"name": "decode", "spec": spec}]},
            "status": status(state, "Raise maxUnavailable of decode to 1, which"),
        }));
        let command = Observation::of_ds(&set, "dset/pd").command;
        assert_eq!(
            command.lines().nth(1),
            has_command.then_some(expected),
            "{state}"
        );
        let patch = max_unavailable::patch(Kind::DisaggregatedSet, &set, Timestamp::now());
        assert!(
            patch.is_some(),
            "`status` prints the command in every state"
        );
    }
}
