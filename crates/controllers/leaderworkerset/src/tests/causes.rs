//! The cause that `Available` reports, from the pods in the cache to the status, for both
//! identities.
//!
//! The fixture is [`demo`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods.

use std::sync::Arc;

use lws_api::names::GROUP_READY;
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, at, decode, demo, key, leader, node, parse_conditions, worker, worker_sts,
};
use lws_model::{Deployment, Kind, Pod};
use lws_resources::leader_deployment::{DeploymentParameters, leader_deployment};
use lws_resources::leader_template::LeaderTemplate;
use lws_resources::service::shared_service;
use lws_status::conditions::find;
use serde_json::{Value, json};

use super::fixture::{
    as_stored, key_of, leader_sts, reconcile_at, revision, store_status, stored_service,
};
use crate::{CreateFailure, LwsSnapshot, observe};

const NO_GPUS: &str = "0/3 nodes are available: 3 Insufficient nvidia.com/gpu.";

struct Set {
    cache: Cache,
    is_hash: bool,
    revision: String,
}

/// Runs `test` with an Ordinal and a Hash set that have no pods and these stored `conditions`.
fn for_both_identities(conditions: &str, test: impl Fn(&mut Set)) {
    for identity in ["Ordinal", "Hash"] {
        let lws = demo().spec(json!({"groupIdentity": identity}));
        let mut conditions = parse_conditions(conditions);
        for condition in &mut conditions {
            condition.last_transition_time.0 = at(0);
        }
        let lws = lws.status(json!({"conditions": conditions})).build();
        let mut set = Set {
            cache: Cache::default(),
            is_hash: identity == "Hash",
            revision: key_of(&lws),
        };
        if set.is_hash {
            let template = LeaderTemplate::new(&lws, &set.revision);
            let object = leader_deployment(&template, DeploymentParameters::new(2));
            set.cache.put(decode::<Deployment>(as_stored(object)));
        } else {
            set.cache.put(leader_sts(&lws, &set.revision, (2, 0)));
        }
        set.cache.put(stored_service(shared_service(&lws)));
        set.cache.put(&revision(&lws, &set.revision, 1));
        set.cache.put(lws);
        test(&mut set);
    }
}

impl Set {
    /// Returns the pod `index` of `group`, which was created at second 0.
    fn pod(&self, group: u32, index: u32) -> Builder<Pod> {
        let pod = match index {
            0 => leader("demo", group),
            _ => worker("demo", group, index),
        };
        let pod = pod.revision(&self.revision).size(3).created_at(at(0));
        if self.is_hash {
            pod.hash_identity()
        } else {
            pod
        }
    }

    /// Stores `pod` with the worker StatefulSet of its group.
    fn put(&mut self, pod: Builder<Pod>) {
        let pod = pod.build();
        let group = pod.meta.group_index().unwrap();
        let workers = worker_sts("demo", group).in_group(group).replicas(2);
        self.cache.put(workers.revision(&self.revision));
        self.cache.put(pod);
    }

    /// Reconciles at `second` after `change`, and stores the status. Returns `Available` as
    /// `Reason: message`, or `None` if nothing is written.
    fn report_with(&mut self, second: i64, change: impl Fn(&mut LwsSnapshot)) -> Option<String> {
        let mut snapshot = observe(&key("demo"), &self.cache).unwrap();
        change(&mut snapshot);
        let result = reconcile_at(&snapshot, second, |_| None);
        let before = snapshot.lws.status.clone();
        store_status(&mut snapshot, &result);
        self.cache.put(&snapshot.lws);
        let status = &snapshot.lws.status;
        if *status == before {
            return None;
        }
        let available = find(&status.conditions, "Available").unwrap();
        assert_eq!(available.reason, status.state);
        Some(format!("{}: {}", available.reason, available.message))
    }

    fn report(&mut self) -> Option<String> {
        self.report_with(60, |_| {})
    }

    #[track_caller]
    fn assert_reports(&mut self, state: &str, text: &str) {
        let report = self.report().unwrap();
        let matches = report.starts_with(&format!("{state}: ")) && report.contains(text);
        assert!(matches, "hash: {}, {report}", self.is_hash);
    }
}

fn pending(pod: Builder<Pod>, message: &str) -> Builder<Pod> {
    pod.condition(
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": message, "lastTransitionTime": at(0)}),
    )
}

fn waiting(reason: &str, message: &str) -> Value {
    json!({"state": {"waiting": {"reason": reason, "message": message}}})
}

/// Gives `pod` the container `c` with this `status` in `list`.
fn with_container(pod: Builder<Pod>, list: &str, mut status: Value) -> Builder<Pod> {
    status["name"] = json!("c");
    status["restartCount"] = json!(i32::from(status.get("lastState").is_some()));
    pod.status(json!({list: [status]}))
}

fn without_image(pod: Builder<Pod>) -> Builder<Pod> {
    with_container(
        pod,
        "containerStatuses",
        waiting("ErrImagePull", "not found"),
    )
}

fn crashed_twice(snapshot: &mut LwsSnapshot) {
    let crash = |second| {
        json!({"revision": key_of(&snapshot.lws), "pod": "demo-0", "container": "c",
            "reason": "Error", "time": at(second)})
    };
    snapshot.failures = serde_json::from_value(json!([crash(20), crash(30)])).unwrap();
}

#[test]
fn reason_tells_the_causes_apart_at_the_first_start_and_in_an_outage() {
    for stored in [
        "",
        "Available=False",
        "Available=False UpdateInProgress=True",
    ] {
        for_both_identities(stored, |set| {
            set.put(pending(set.pod(0, 0), NO_GPUS));
            set.assert_reports("Unschedulable", "Insufficient nvidia.com/gpu");
            set.put(without_image(set.pod(0, 0)));
            set.assert_reports("ImagePullError", "not found");
            set.put(set.pod(0, 0).unready());
            let report = set.report_with(60, crashed_twice).unwrap();
            assert!(report.starts_with("CrashLoop: "), "{report}");

            // The last report of a lost kubelet is out of date.
            let lws = &mut (**set.cache.lws(&key("demo")).unwrap()).clone();
            lws.status.recent_failures.clear();
            set.cache.put(lws.clone());
            set.cache.put(node("lost").ready_status("Unknown", at(0)));
            set.put(without_image(set.pod(0, 0)).on_node("lost"));
            set.assert_reports("NodeLost", "not ready: lost");

            let lws = set.cache.lws(&key("demo")).unwrap();
            assert_eq!(lws.status.record.has_been_available(), !stored.is_empty());
        });
    }
}

#[test]
fn nodes_that_come_and_go_cause_no_write_but_another_shortage_does() {
    for_both_identities("Available=False", |set| {
        for (reasons, is_news) in [
            ("2 Insufficient cpu, 3 Insufficient nvidia.com/gpu", true),
            ("10 Insufficient nvidia.com/gpu, 9 Insufficient cpu", false),
            (
                "1 node(s) had untolerated taint(s), 1 node(s) were unschedulable, \
                 2 Insufficient cpu, 3 Insufficient nvidia.com/gpu. preemption: not eligible",
                false,
            ),
            ("3 Insufficient memory", true),
        ] {
            let message = format!("0/{} nodes are available: {reasons}.", reasons.len());
            set.put(pending(set.pod(0, 0), &message));
            assert_eq!(set.report().is_some(), is_news, "{message}");
        }
    });
}

#[test]
fn rejected_pods_cause_no_write_until_the_reason_changes() {
    for_both_identities("Available=False", |set| {
        for (attempt, quota, is_news) in [(1, "a", true), (2, "a", false), (3, "b", true)] {
            let message = format!(
                "Error creating: pods \"demo-{attempt}\" is forbidden: exceeded quota: {quota}, \
                 requested: cpu=4, used: cpu={attempt}, limited: cpu=4"
            );
            let failure = CreateFailure::new(Kind::Pod, message);
            let report = set.report_with(60, |it| it.create_failure = Some(failure.clone()));
            let expected = format!(
                "ReplicaFailure: No group is serving. A pod cannot be created: exceeded quota: \
                 {quota}, limited: cpu=4"
            );
            assert_eq!(report, is_news.then_some(expected));
        }
    });
}

#[test]
fn container_is_named_once_for_all_attempts_to_start_it() {
    let exit = |reason: &str, code: i32| json!({"terminated": {"reason": reason, "exitCode": code, "message": "why"}});
    let backing_off = |last: Value, delay: &str| {
        let mut status = waiting("CrashLoopBackOff", delay);
        status["lastState"] = last;
        status
    };
    let (not_started, crashed) = (exit("StartError", 128), exit("OOMKilled", 137));
    let faults = [
        (
            ("ContainerError", "cannot start (StartError): why"),
            vec![
                json!({"state": not_started}),
                waiting("RunContainerError", "container 1f3a"),
                backing_off(not_started.clone(), "10s"),
            ],
        ),
        (
            ("CrashLoop", "keeps crashing (OOMKilled, exit code 137)"),
            vec![
                backing_off(crashed.clone(), "10s"),
                json!({"state": crashed, "lastState": crashed}),
                backing_off(crashed.clone(), "20s"),
            ],
        ),
        (
            ("ImagePullError", "is waiting (ErrImagePull): not found"),
            vec![
                waiting("ErrImagePull", "not found"),
                waiting("ImagePullBackOff", ""),
            ],
        ),
        (
            ("ContainerError", "cannot start (CreateContainerError): 1"),
            vec![
                waiting("CreateContainerError", "1"),
                waiting("CreateContainerError", "2"),
            ],
        ),
        (
            (
                "ContainerError",
                "is waiting (CreateContainerConfigError): a",
            ),
            vec![waiting("CreateContainerConfigError", "a")],
        ),
        (
            (
                "ContainerError",
                "is waiting (CreateContainerConfigError): b",
            ),
            vec![waiting("CreateContainerConfigError", "b")],
        ),
    ];
    for list in ["initContainerStatuses", "containerStatuses"] {
        for_both_identities("Available=False", |set| {
            for ((state, text), attempts) in &faults {
                set.put(with_container(set.pod(0, 1), list, attempts[0].clone()));
                set.assert_reports(state, &format!("Container c of pod demo-0-1 {text}"));
                for attempt in attempts {
                    set.put(with_container(set.pod(0, 1), list, attempt.clone()));
                    assert_eq!(set.report(), None, "{attempt}");
                }
            }
        });
    }
}

#[test]
fn corrected_template_gives_the_state_of_the_new_revision() {
    for is_pending in [false, true] {
        for_both_identities("", |set| {
            let old = set.pod(0, 0).revision("old");
            set.put(if is_pending {
                pending(old, NO_GPUS)
            } else {
                without_image(old)
            });
            set.put(set.pod(1, 0).unready());
            let report = set.report().unwrap();
            assert!(
                ["RollingOut", "Starting"]
                    .iter()
                    .any(|it| report.starts_with(it)),
                "{report}"
            );
            set.put(without_image(set.pod(1, 0)));
            set.assert_reports("ImagePullError", "pod demo-1 ");
        });
    }
}

#[test]
fn old_group_that_the_rollout_keeps_is_still_reported() {
    for_both_identities("Available=False", |set| {
        set.put(without_image(set.pod(0, 0).revision("old")));
        let paused = demo().annotation(lws_api::names::annotation::PAUSED, "true");
        let annotations = paused.build().meta.annotations;
        let pause = |it: &mut LwsSnapshot| {
            Arc::make_mut(&mut it.lws).meta.annotations = annotations.clone();
        };
        let report = set.report_with(60, pause).unwrap();
        assert!(report.starts_with("ImagePullError: "), "{report}");
    });
}

#[test]
fn stalled_set_that_stops_serving_says_so() {
    for_both_identities("Available=False", |set| {
        set.put(set.pod(0, 0).revision("old").unready());
        set.put(without_image(set.pod(1, 0)));
        let deadline = |it: &mut LwsSnapshot| {
            Arc::make_mut(&mut it.lws).spec.progress_deadline_seconds = Some(10);
        };
        set.report_with(60, deadline);
        let report = set.report_with(80, deadline).unwrap();
        let expected = "NotServing: No group is serving. The rollout has exceeded its progress \
                        deadline. Container c of pod demo-1 is waiting (ErrImagePull): not found";
        assert_eq!(report, expected);
    });
}

#[test]
fn exhausted_group_is_reported_with_its_last_failure() {
    for_both_identities("", |set| {
        set.put(set.pod(0, 0).unready().exhausted());
        let failed = |it: &mut LwsSnapshot| {
            let failure = json!({"group": "0", "pod": "demo-0", "reason": "OOMKilled"});
            it.failures = serde_json::from_value(json!([failure])).unwrap();
        };
        let report = set.report_with(60, failed).unwrap();
        let expected = "restart budget. Pod demo-0 failed (OOMKilled)";
        assert!(report.contains(expected), "{report}");
    });
}

#[test]
fn crash_loop_ends_when_the_only_unready_group_waits_for_nodes() {
    for_both_identities("Available=False", |set| {
        // Group 0 was pending before the crashes, and has taken the nodes of group 1.
        set.put(set.pod(0, 0).size(1).ready());
        set.put(pending(set.pod(1, 0), NO_GPUS).created_at(at(31)));
        let has_leaders = |it: &mut LwsSnapshot| {
            crashed_twice(it);
            it.shortfall.lacks_leaders = false;
        };
        let report = set.report_with(60, has_leaders).unwrap();
        assert!(report.starts_with("Unschedulable: "), "{report}");
    });
}

#[test]
fn missing_claim_or_template_is_named_after_an_ordinary_wait() {
    for (field, kind) in [
        ("resourceClaimTemplateName", "ResourceClaimTemplate"),
        ("resourceClaimName", "ResourceClaim"),
    ] {
        for_both_identities("", |set| {
            let claims = json!({"resourceClaims": [{"name": "c", field: "gpus"}]});
            let pod = set.pod(0, 1).spec(claims);
            set.put(pod.clone());
            let snapshot = observe(&key("demo"), &set.cache).unwrap();
            let delay = reconcile_at(&snapshot, 4, |_| None)
                .status_plan
                .requeue_after;
            assert_eq!(delay.map(|it| it.as_secs()), Some(6));
            assert!(set.report_with(4, |_| {}).unwrap().starts_with("Starting"));
            set.assert_reports("Unschedulable", &format!("{kind} gpus exists"));
            set.put(pod.on_node("n"));
            set.assert_reports("Starting", "");
        });
    }
}

#[test]
fn gang_is_reported_by_the_pod_that_fits_no_node() {
    for_both_identities("", |set| {
        set.put(pending(set.pod(0, 0), "parent pod group is unschedulable"));
        set.put(pending(set.pod(0, 2), NO_GPUS));
        set.assert_reports("Unschedulable", "pod demo-0-2: Insufficient nvidia.com/gpu");
    });
}

#[test]
fn leader_behind_its_readiness_gate_tells_its_workers_how_to_reach_it() {
    for_both_identities("Available=False", |set| {
        let is_up = json!({"type": "ContainersReady", "status": "True"});
        let gates = json!({"readinessGates": [{"conditionType": GROUP_READY}]});
        set.put(set.pod(0, 0).spec(gates).condition(is_up.clone()));
        set.put(set.pod(0, 1).condition(is_up.clone()));
        set.put(set.pod(0, 2).unready());
        set.assert_reports("NotServing", "must use LWS_LEADER_ADDRESS");
        set.put(set.pod(0, 2).condition(is_up));
        assert!(!set.report().unwrap().contains("LWS_LEADER_ADDRESS"));
    });
}

#[test]
fn gate_of_another_program_is_named_instead_of_the_workers() {
    for_both_identities("Available=False", |set| {
        let is_up = json!({"type": "ContainersReady", "status": "True"});
        let gates = json!({"readinessGates": [{"conditionType": GROUP_READY}]});
        set.put(set.pod(0, 0).spec(gates).condition(is_up));
        let queue = json!({"schedulingGates": [{"name": "example.com/queue"}]});
        set.put(set.pod(0, 1).spec(queue));
        set.assert_reports("NotServing", "the scheduling gate example.com/queue");
    });
}

#[test]
fn running_init_container_is_named_unless_it_is_a_sidecar() {
    for_both_identities("", |set| {
        let containers = json!([{"name": "log", "restartPolicy": "Always"}, {"name": "download"}]);
        let statuses = ["log", "download"]
            .map(|name| json!({"name": name, "restartCount": 0, "state": {"running": {}}}));
        let pod = set
            .pod(0, 1)
            .on_node("n")
            .spec(json!({"initContainers": containers}));
        set.put(pod.status(json!({"initContainerStatuses": statuses})));
        set.assert_reports("Starting", "Init container download of pod demo-0-1");
    });
}
