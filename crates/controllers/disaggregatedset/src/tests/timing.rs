//! `minReadySeconds` and `progressDeadlineSeconds`.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::ds_annotation;
use lws_fixtures::{StepExt, at};
use lws_model::{Ds, Phase, Placement, Timers};
use lws_plan::outcome::Outcome;
use lws_plan::{Reason, Step};
use lws_policies::capacity::{CapacityDemand, Pool};
use lws_status::conditions::find_true;
use serde_json::{Value, json};

use super::fixture::{built_child, labeled_group, nginx, patched, snapshot};
use super::reconcile::{HASH, Ready, planned, rolling};
use crate::readiness::ChildGroup;
use crate::timing::awaits_min_ready;
use crate::{DsSnapshot, plan, plan_status};

/// The groups in the status of a child.
#[derive(Clone, Copy)]
struct Reported {
    ready: i32,
    available: i32,
}

/// Starts the status of a child whose ready groups are all available.
fn with_ready(groups: i32) -> Reported {
    Reported {
        ready: groups,
        available: groups,
    }
}

impl Reported {
    fn available(self, available: i32) -> Self {
        Self { available, ..self }
    }
}

/// Builds a snapshot with the children of prefill and decode.
fn reporting(ds: &Ds, counts: [Reported; 2]) -> DsSnapshot {
    let children = ["prefill", "decode"].into_iter().zip(counts).map(
        |(role, Reported { ready, available })| {
            let child = built_child(ds, 0, HASH, role);
            let status = json!({
                "replicas": child.replicas(), "updatedReplicas": child.replicas(),
                "readyReplicas": ready, "availableReplicas": available,
            });
            patched(&child, json!({"status": status}))
        },
    );
    snapshot(ds.clone(), children.collect())
}

/// Updates the status of `ds`, and returns the reasons of the resulting events.
fn reconcile(ds: &mut Ds, counts: [Reported; 2], second: i64) -> Vec<&'static str> {
    let (observed, now) = (reporting(ds, counts), at(second));
    let mut events = Vec::new();
    for step in plan_status(&observed, &plan(&observed, now), &Outcome::default(), now).steps {
        let mut status = json!(ds.status);
        json_patch::merge(&mut status, &step.body()["status"]);
        ds.status = serde_json::from_value(status).unwrap();
        events.extend(step.on_success.iter().map(|event| event.reason));
    }
    events
}

fn has_condition(ds: &Ds, condition: &str) -> bool {
    find_true(&ds.status.conditions, condition).is_some()
}

#[test]
fn retirement_waits_for_min_ready_seconds() {
    for (ds_seconds, role_value, wait) in [
        (Some(30), None, 30),
        (None, Some(20), 20),
        (Some(30), Some(5), 5),
    ] {
        let mut ds = nginx(json!({}), json!({"minReadySeconds": role_value}));
        ds.spec.min_ready_seconds = ds_seconds;
        let mut observed = rolling(&ds, [Ready { old: 0, new: 1 }, Ready { old: 1, new: 1 }]);
        for observation in observed.observations.values_mut().flatten() {
            for group in &mut observation.groups {
                let pod = Arc::make_mut(&mut group.group.leader);
                (pod.phase, pod.ready, pod.ready_transition) = (Phase::Running, true, Some(at(0)));
            }
        }
        for (second, expected) in [(wait - 1, false), (wait, true)] {
            let planned = plan(&observed, at(second));
            let rolls = planned
                .plan
                .steps
                .iter()
                .any(|step| step.reason == Reason::ChildRolled);
            assert_eq!(
                rolls, expected,
                "{ds_seconds:?} {role_value:?} after {second}s"
            );
            assert!(planned.blocked.is_empty());
        }
    }
}

#[test]
fn retirement_exceeds_max_unavailable_once_pods_are_unschedulable_for_a_minute() {
    let ds = nginx(json!({"replicas": 3}), json!({"replicas": 3}));
    let mut observed = rolling(&ds, [Ready { old: 2, new: 2 }, Ready { old: 2, new: 2 }]);
    let mut cache = lws_cache::Cache::default();
    lws_fixtures::CacheExt::put(&mut cache, lws_fixtures::node("in-pool"));
    let pool = Pool::of(&observed.children.list[0].lws, &cache);
    for (name, observation) in &mut observed.observations {
        let observation = observation.as_mut().unwrap();
        if name.contains(HASH) {
            observation.unschedulable_since = Some(at(0));
            observation.demand = CapacityDemand::for_pool(pool.clone());
            for group in &mut observation.groups {
                group.group.is_ready = false;
            }
        } else {
            super::deletions::move_to(observation, "in-pool");
        }
    }
    for (second, stuck_at, expected) in [
        (59, None, false),
        (60, None, true),
        // A terminating pod delays the retirement until it is stuck.
        (60, Some(61), false),
        (61, Some(61), true),
    ] {
        for observation in observed.observations.values_mut().flatten() {
            observation.terminating_until = stuck_at.map(at);
        }
        let retires = retires_at(&observed, second);
        assert_eq!(retires, expected, "after {second}s, {stuck_at:?}");
    }
}

/// Builds a rollout of one prefill group whose replacement has been queued since second 0, while
/// the new decode group is ready.
fn with_queued_prefill(decode: Value) -> DsSnapshot {
    let ds = nginx(json!({}), decode);
    let mut observed = rolling(&ds, [Ready { old: 1, new: 1 }, Ready { old: 1, new: 1 }]);
    let group = prefill_group(&mut observed, true);
    (group.group.is_ready, group.placement) = (false, Placement::Queued);
    group.group.leader = lws_fixtures::pod("new").created_at(at(0)).shared();
    observed
}

fn prefill_group(observed: &mut DsSnapshot, is_new: bool) -> &mut ChildGroup {
    let mut all = observed.observations.iter_mut();
    let found = all.find(|(name, _)| name.ends_with("prefill") && name.contains(HASH) == is_new);
    &mut found.unwrap().1.as_mut().unwrap().groups[0]
}

fn retires_at(observed: &DsSnapshot, second: i64) -> bool {
    let steps = plan(observed, at(second)).plan.steps;
    steps.iter().any(|step| step.reason == Reason::ChildRolled)
}

#[test]
fn only_group_of_a_role_stops_once_its_replacement_has_been_queued_for_a_minute() {
    let observed = with_queued_prefill(json!({}));
    assert!(!retires_at(&observed, 59));
    assert!(retires_at(&observed, 60));
}

#[test]
fn group_that_another_role_needs_stays_until_it_has_been_unready_for_a_minute() {
    let limits = json!({"rollingUpdateConfiguration": {"maxSurge": 1, "maxUnavailable": 0}});
    let mut observed = with_queued_prefill(json!({"replicas": 1, "rolloutStrategy": limits}));
    assert!(!retires_at(&observed, 600));
    let written = plan_status(&observed, &planned(&observed), &Outcome::default(), at(600)).steps;
    let status = written.last().unwrap().body().to_string();
    assert!(status.contains("maxUnavailable of decode to 1"), "{status}");

    let unready = json!({"type": "Ready", "status": "False", "lastTransitionTime": at(600)});
    let leader = lws_fixtures::pod("old").created_at(at(0));
    let group = prefill_group(&mut observed, false);
    (group.group.is_ready, group.group.leader) = (false, leader.condition(unready).shared());
    assert!(!retires_at(&observed, 659));
    assert!(retires_at(&observed, 660));
}

/// The role `prefill` stands for a router: it is scheduled, but is not ready without `decode`.
#[test]
fn capacity_is_freed_although_a_role_on_other_nodes_waits_for_the_unscheduled_one() {
    for (decode_nodes, ready_decode_groups, releases_capacity) in [
        (json!({"pool": "gpu"}), 0, true),
        (json!({"pool": "gpu"}), 1, false),
        (Value::Null, 0, false),
    ] {
        let ds = nginx(json!({"replicas": 4}), json!({"replicas": 4}));
        let mut observed = rolling(&ds, [Ready { old: 2, new: 2 }, Ready { old: 2, new: 2 }]);
        for child in &mut observed.children.list {
            let observation = observed.observations.get_mut(child.name()).unwrap();
            let observation = observation.as_mut().unwrap();
            if child.revision() != HASH {
                let annotations = json!({ds_annotation::INITIAL_REPLICAS: "2"});
                *child = patched(child, json!({"metadata": {"annotations": annotations}}));
            } else if child.role() == "prefill" {
                for group in &mut observation.groups {
                    group.group.is_ready = false;
                }
            } else {
                let template = json!({"workerTemplate": {"spec": {"nodeSelector": decode_nodes}}});
                *child = patched(child, json!({"spec": {"leaderWorkerTemplate": template}}));
                observation.unschedulable_since = Some(at(0));
                observation.is_unscheduled_role = ready_decode_groups == 0;
                for group in observation.groups.iter_mut().skip(ready_decode_groups) {
                    (group.group.is_ready, group.placement) = (false, Placement::Unschedulable);
                }
            }
            observation.pool = lws_policies::capacity::Pool::of(&child.lws, &Default::default());
        }
        let retires = retires_at(&observed, 60);
        assert_eq!(
            retires, releases_capacity,
            "{decode_nodes} {ready_decode_groups}"
        );
    }
}

#[test]
fn status_names_the_new_groups_that_old_ones_wait_for() {
    let ds = nginx(json!({}), json!({}));
    let mut observed = rolling(&ds, [Ready { old: 1, new: 0 }, Ready { old: 1, new: 1 }]);
    for (name, observation) in &mut observed.observations {
        for group in &mut observation.as_mut().unwrap().groups {
            group.group.is_ready = !name.contains(HASH);
        }
    }
    let written = plan_status(&observed, &planned(&observed), &Outcome::default(), at(0)).steps;
    let is_named = |step: &Step| step.body().to_string().contains("; not ready: x-0");
    assert!(written.iter().any(is_named), "{written:?}");
}

#[test]
fn status_names_an_old_group_that_is_not_ready() {
    let ds = nginx(json!({}), json!({}));
    let mut observed = rolling(&ds, [Ready { old: 1, new: 1 }, Ready { old: 1, new: 1 }]);
    for (name, observation) in &mut observed.observations {
        for group in &mut observation.as_mut().unwrap().groups {
            group.group.is_ready = name.contains(HASH);
        }
    }
    let written = plan_status(&observed, &planned(&observed), &Outcome::default(), at(0)).steps;
    let is_named = |step: &Step| step.body().to_string().contains("; not ready: x-0");
    assert!(written.iter().any(is_named), "{written:?}");
}

#[test]
fn children_get_only_min_ready_seconds_and_no_rollout() {
    let before = reporting(&nginx(json!({}), json!({})), [with_ready(1), with_ready(2)]);
    let role_value =
        json!({"minReadySeconds": 0, "progressDeadlineSeconds": 9, "revisionHistoryLimit": 1});
    let mut ds = nginx(json!({}), role_value);
    ds.spec.min_ready_seconds = Some(30);
    let steps = planned(&snapshot(ds, before.children.list)).plan.steps;
    let patches: Vec<Value> = steps
        .iter()
        .map(|step| step.body()["spec"].clone())
        .collect();
    assert_eq!(
        patches,
        [0, 30].map(|seconds| json!({"minReadySeconds": seconds}))
    );
}

#[test]
fn crash_loop_exceeds_the_deadline_until_groups_are_available() {
    let mut ds = nginx(json!({}), json!({}));
    (ds.spec.min_ready_seconds, ds.spec.progress_deadline_seconds) = (Some(30), Some(60));
    for (second, ready) in [(0, 2), (20, 0), (59, 2)] {
        assert!(
            reconcile(
                &mut ds,
                [
                    with_ready(1),
                    Reported {
                        ready,
                        available: 0
                    }
                ],
                second
            )
            .is_empty()
        );
        assert!(has_condition(&ds, "Progressing") && !has_condition(&ds, "Available"));
    }
    let not_yet_available = [with_ready(1), with_ready(2).available(0)];
    let (observed, now) = (reporting(&ds, not_yet_available), at(45));
    let requeue =
        plan_status(&observed, &plan(&observed, now), &Outcome::default(), now).requeue_after;
    assert_eq!(requeue, Some(Duration::from_secs(15)));
    assert_eq!(
        reconcile(&mut ds, not_yet_available, 60),
        ["ProgressDeadlineExceeded"]
    );
    assert!(reconcile(&mut ds, [with_ready(1), with_ready(0)], 79).is_empty());
    assert!(
        has_condition(&ds, "Stalled")
            && !has_condition(&ds, "Progressing")
            && !has_condition(&ds, "Reconciling")
    );

    reconcile(&mut ds, [with_ready(1), with_ready(2)], 200);
    assert!(has_condition(&ds, "Available") && !has_condition(&ds, "Stalled"));
    for second in [300, 900] {
        reconcile(&mut ds, [with_ready(0), with_ready(0)], second);
        assert!(
            !has_condition(&ds, "Stalled"),
            "a failure after the rollout has no deadline"
        );
    }
}

#[test]
fn progress_deadline_is_that_of_the_roles_that_the_rollout_waits_for() {
    for (ds_seconds, [prefill, decode], expected) in [
        (Some(60), [0, 2], Some(60)),
        (Some(60), [1, 0], Some(600)),
        (Some(60), [0, 0], Some(600)),
        (None, [1, 0], Some(600)),
        (None, [0, 2], None),
    ] {
        let mut ds = nginx(json!({}), json!({"progressDeadlineSeconds": 600}));
        ds.spec.progress_deadline_seconds = ds_seconds;
        let stalls_at = [0, 59, 60, 599, 600].into_iter().find(|second| {
            reconcile(&mut ds, [with_ready(prefill), with_ready(decode)], *second);
            has_condition(&ds, "Stalled")
        });
        assert_eq!(stalls_at, expected, "{ds_seconds:?} {prefill} {decode}");
    }
}

#[test]
fn only_ready_groups_of_the_target_wait_for_min_ready_seconds() {
    let mut ds = nginx(json!({}), json!({}));
    ds.spec.min_ready_seconds = Some(30);
    let observed = rolling(&ds, [Ready { old: 1, new: 1 }, Ready { old: 1, new: 1 }]);
    for (revision, is_ready, expected) in [
        (HASH, true, true),
        (HASH, false, false),
        ("old", true, false),
    ] {
        let child = built_child(&ds, 0, revision, "decode");
        let mut group = labeled_group("x", 0, &[""]);
        group.group.is_ready = is_ready;
        assert_eq!(
            awaits_min_ready(&observed, &child, &group, &Timers::new(at(0))),
            expected,
            "{revision} {is_ready}"
        );
    }
}
