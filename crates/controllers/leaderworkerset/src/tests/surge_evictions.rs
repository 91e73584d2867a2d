//! The surge groups and the status of a set with `waitForReplacementSeconds`. See [`cluster`] for
//! the notation of groups.

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, ds_label, label};
use lws_cache::Cache;
use lws_fixtures::evictions::{cluster, store, with_surge_eviction};
use lws_fixtures::{
    Builder, CacheExt, NOW, at, demo, leader, leader_sts, lws, node, secs, step_reasons,
};
use lws_model::numbers::unsigned;
use lws_model::state::replacements::{self, Cause, Replacement, State};
use lws_model::{Lws, Timers};
use lws_plan::Reason;
use lws_policies::capacity::Shortages;
use lws_policies::disruption::surge_evictions::{
    Queue, Replacements, RolloutFacts, RolloutRestriction, SurgeEvictions,
};
use lws_resources::leader_deployment::{DeploymentParameters, leader_deployment};
use lws_resources::leader_template::LeaderTemplate;
use lws_status::conditions::{AVAILABLE, SURGE_EVICTION, UPDATE_IN_PROGRESS, find_true};
use serde_json::json;

use super::fixture::{Reconciled, as_stored, change_leader_sts, key_of, reconcile, running};
use crate::eviction_surge::{for_hash, ordinal_replicas};
use crate::limits::RolloutLimits;
use crate::{LwsSnapshot, observe};

/// Returns what the controller decides for `set` if it has no rollout.
fn decided(set: &Lws, cache: &Cache, now: Timestamp) -> Replacements {
    let (observed, timers) = (SurgeEvictions::observe(set, cache), Timers::new(now));
    let rollout = RolloutFacts {
        phase: RolloutRestriction::AtRest,
        max_surge: RolloutLimits::from_spec(&set.spec).unwrap().max_surge,
        surge_groups: 0,
    };
    let pairs = observed.pair(rollout, &timers);
    observed.advance(set, pairs, &Queue::observe(set, cache), &timers)
}

/// Like [`cluster`], but after the controller has stored its decision.
fn recorded(set: &Lws, eviction_surge: u32, groups: &str) -> Cache {
    let mut cache = cluster(set, eviction_surge, groups);
    let entries = decided(set, &cache, NOW).entries;
    store(&mut cache, set, eviction_surge, &entries);
    cache
}

/// Returns how many replicas are added to the leader workload of a set without a rollout.
fn added_at(set: &Lws, cache: &Cache, now: Timestamp) -> u32 {
    let (observed, next) = (
        SurgeEvictions::observe(set, cache),
        decided(set, cache, now),
    );
    match set.spec.group_identity() {
        GroupIdentity::Ordinal => {
            ordinal_replicas(&observed, &next).saturating_sub(observed.desired)
        }
        GroupIdentity::Hash => for_hash(&observed, next.surge_groups, &Timers::new(now)).replicas,
    }
}

fn added(set: Builder<Lws>, eviction_surge: u32, groups: &str) -> u32 {
    let set = set.build();
    added_at(&set, &cluster(&set, eviction_surge, groups), NOW)
}

/// Returns the added replicas of a Hash set, how many may start, and the leaders to delete.
fn hash_surge(set: Builder<Lws>, eviction_surge: u32, groups: &str) -> (u32, u32, String) {
    let set = set.hash_identity().build();
    let cache = cluster(&set, eviction_surge, groups);
    let observed = SurgeEvictions::observe(&set, &cache);
    let next = for_hash(
        &observed,
        decided(&set, &cache, NOW).surge_groups,
        &Timers::new(NOW),
    );
    let unneeded = next.unneeded.iter().map(|pod| &*pod.key().name);
    (next.replicas, next.slots, unneeded.collect())
}

fn reconciled(set: Builder<Lws>, eviction_surge: u32, groups: &str) -> Reconciled {
    reconcile(&surge_eviction(set, eviction_surge, groups))
}

fn surge_eviction(set: Builder<Lws>, eviction_surge: u32, groups: &str) -> LwsSnapshot {
    let set = set.build();
    let cache = cluster(&set, eviction_surge, groups);
    let desired = unsigned(set.spec.replicas());
    let replicas = desired + eviction_surge;
    let mut snapshot = running(set.clone(), (replicas, 0), "");
    snapshot.leaders = cache.leaders_of(set.key()).cloned().collect();
    snapshot.surge_evictions = SurgeEvictions::observe(&set, &cache);
    snapshot.shortages = Shortages::observe(&set, &cache);
    if set.spec.group_identity() == GroupIdentity::Hash {
        let parameters = DeploymentParameters::new(desired);
        let object = leader_deployment(&LeaderTemplate::new(&set, &key_of(&set)), parameters);
        let status = json!({"replicas": replicas, "updatedReplicas": replicas});
        let stored = Builder::from_json(as_stored(object)).replicas(replicas);
        snapshot.deployment = Some(stored.status(status).observed_generation(1).shared());
        snapshot.leader_sts = None;
    }
    snapshot
}

#[test]
fn each_eviction_request_gets_a_surge_group_within_max_surge() {
    for (set, groups, expected) in [
        (with_surge_eviction(2), "ready ready", 0),
        (with_surge_eviction(2), "ready@0 ready@0", 1),
        (with_surge_eviction(2).max_surge(2), "ready@0 ready", 1),
        (with_surge_eviction(2).max_surge(2), "ready@0 ready@0", 2),
        (with_surge_eviction(0), "ready@0", 0),
    ] {
        for set in [set.clone(), set.hash_identity()] {
            assert_eq!(added(set, 0, groups), expected, "{groups}");
        }
    }
}

#[test]
fn unscheduled_surge_group_is_requested_only_while_its_eviction_waits_and_others_are_scheduled() {
    let closed = || with_surge_eviction(2).spec(json!({"disruptionPolicy": {"maxUnavailable": 0}}));
    for (set, groups, expected) in [
        (with_surge_eviction(2), "ready@-99 ready pending", 1),
        (with_surge_eviction(2), "ready@-100 ready pending", 0),
        (with_surge_eviction(2), "ready@-100 ready loading", 1),
        (with_surge_eviction(2), "ready@0 pending pending", 0),
        (with_surge_eviction(2), "ready@0 evicted pending", 0),
        (with_surge_eviction(2), "ready@0 loading pending", 1),
        (with_surge_eviction(2), "ready@0 exhausted pending", 1),
        (with_surge_eviction(2), "ready@-100 exhausted ready", 1),
        (
            with_surge_eviction(2).max_surge(2),
            "ready@-100 ready@0 pending",
            1,
        ),
        (
            with_surge_eviction(2).max_surge(2),
            "ready@-100 ready@0 loading",
            2,
        ),
        // Only a surge group can end this drain.
        (closed(), "ready@-100 ready pending", 1),
        (closed(), "ready@-100 pending pending", 0),
    ] {
        for set in [set.clone(), set.hash_identity()] {
            assert_eq!(added(set.clone(), 1, groups), expected, "{groups} {set:?}");
        }
    }
}

#[test]
fn surge_group_leaves_the_capacity_to_another_role_that_uses_the_same_nodes() {
    let child = |set: Builder<Lws>| {
        set.label(ds_label::NAME, "ds")
            .controlled_by("DisaggregatedSet", "ds", "ds-uid")
    };
    let elsewhere = json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"nodeSelector": {"pool": "gpu"}}}}});
    for (replicas, spec, expected) in [(0, json!({}), 1), (1, json!({}), 0), (1, elsewhere, 1)] {
        let set = child(with_surge_eviction(1)).build();
        let mut cache = cluster(&set, 0, "ready@0");
        cache.put(child(lws("peer").replicas(replicas).spec(spec)));
        assert_eq!(added_at(&set, &cache, NOW), expected, "{replicas}");
    }
}

#[test]
fn hash_replicas_stay_until_the_evicted_leader_is_gone() {
    for (desired, eviction_surge, groups, expected) in [
        (1, 1, "ready@-99 pending", (1, 1, "")),
        (1, 1, "pending ready@-100", (0, 0, "demo-0")),
        (1, 1, "evicted@0 ready gated", (1, 0, "")),
        (1, 1, "ready gated", (0, 0, "")),
        (1, 0, "evicted@0 gated", (0, 0, "")),
        (0, 1, "evicted@0 gated", (0, 0, "")),
        // The gated leader becomes the surge group for the next eviction.
        (2, 1, "evicted@-1 ready@0 ready gated", (1, 1, "")),
        // lws chooses the group to delete only when it removes a surge group, not in a scale-down.
        (1, 1, "ready@-200 ready", (0, 0, "demo-1")),
        (1, 0, "ready ready", (0, 0, "")),
    ] {
        let (replicas, slots, unneeded) =
            hash_surge(with_surge_eviction(desired), eviction_surge, groups);
        let actual = (replicas, slots, unneeded.as_str());
        assert_eq!(actual, expected, "{desired}+{eviction_surge}: {groups}");
    }
}

#[test]
fn group_on_a_cordoned_node_is_removed_instead_of_its_available_surge_group() {
    for (groups, expected) in [
        ("drained@-200 ready", "demo-0"),
        ("ready@-200 ready", "demo-1"),
        ("drained@-200 loading", "demo-1"),
        ("drained@-199 ready", ""),
    ] {
        let (_, _, unneeded) = hash_surge(with_surge_eviction(1), 1, groups);
        assert_eq!(unneeded, expected, "{groups}");
    }
}

#[test]
fn ordinal_surge_group_stays_while_it_serves_or_the_index_may_still_start() {
    // The columns give the added replicas now, and after a whole wait without progress.
    for (desired, eviction_surge, groups, now, later) in [
        (1, 1, "evicted@0 ready", 1, 1),
        (1, 1, "gated ready", 1, 1),
        (1, 1, "pending unready", 1, 1),
        (1, 1, "unschedulable ready", 1, 1),
        (1, 1, "unschedulable busy", 1, 1),
        (1, 1, "unschedulable loading", 1, 1),
        (1, 1, "loading ready", 1, 1),
        // A recreated index that is scheduled does not need the nodes of the surge group.
        (1, 1, "loading loading", 1, 1),
        (1, 1, "unready ready", 1, 1),
        (1, 1, "exhausted ready", 1, 1),
        (1, 1, "exhausted loading", 1, 1),
        (1, 1, "just-ready ready", 1, 0),
        // The evicted leader is stuck by then.
        (1, 1, "evicted@-100 pending", 0, 1),
        (1, 1, "ready ready", 0, 0),
        (1, 1, "ready@-200 ready", 0, 0),
        // A scale-down removes the last group.
        (1, 0, "unready ready", 0, 0),
        (0, 1, "ready", 0, 0),
        // After a scale-down, the lowest index that serves stands in.
        (1, 2, "gated ready ready", 1, 1),
        (2, 2, "loading ready ready ready", 1, 1),
        (2, 2, "loading ready unready ready", 2, 2),
        (2, 2, "loading ready@0 ready ready", 2, 2),
        // The next eviction does not wait for the index.
        (2, 1, "waiting ready@0 ready", 2, 1),
    ] {
        let set = with_surge_eviction(desired)
            .spec(json!({"minReadySeconds": 10}))
            .build();
        let mut cache = cluster(&set, eviction_surge, groups);
        let mut entries = decided(&set, &cache, NOW).entries;
        entries.sort_by_key(|it| it.cause == Cause::Eviction);
        store(&mut cache, &set, eviction_surge, &entries);
        let actual = [NOW, at(100)].map(|time| added_at(&set, &cache, time));
        assert_eq!(actual, [now, later], "{desired}+{eviction_surge}: {groups}");
    }
}

#[test]
fn serving_surge_group_outlasts_the_removal_of_the_policy() {
    let set = || demo().size(1).replicas(1);
    assert_eq!(added(set(), 1, "gated ready"), 1);
    assert_eq!(added(set(), 1, "ready@0 ready"), 0);
    let set = set().build();
    assert_eq!(
        decided(&set, &recorded(&set, 1, "gated ready"), NOW).gated,
        [].into()
    );
}

#[test]
fn index_on_a_cordoned_node_does_not_replace_its_surge_group() {
    let set = with_surge_eviction(1).build();
    for (groups, expected) in [
        ("drained ready", 1),
        ("ready ready", 0),
        ("drained drained", 0),
    ] {
        let mut cache = cluster(&set, 1, groups);
        let entry = Replacement::new("demo-0", Cause::Recreation, at(-50));
        store(&mut cache, &set, 1, &[entry]);
        assert_eq!(added_at(&set, &cache, NOW), expected, "{groups}");
    }
}

#[test]
fn canceled_drain_leaves_its_surge_group_to_another_eviction() {
    let set = with_surge_eviction(2).build();
    let mut cache = cluster(&set, 1, "ready@-50 drained@0 ready");
    let mark = format!("{},drain", at(-50));
    let canceled = leader("demo", 0).size(1).on_node("n").ready_since(at(-600));
    cache.put(canceled.annotation(annotation::EVICTION_REQUESTED, mark));
    let first = decided(&set, &cache, NOW).entries.remove(0);
    assert_eq!((&*first.group, first.state), ("demo-1", State::Available));
}

#[test]
fn index_that_cannot_return_gets_a_surge_group() {
    let pod = || leader("demo", 0).size(1).unready();
    for (case, pod, lost_nodes, second, expected) in [
        (
            "terminating",
            pod().on_node("c").terminating_at(NOW),
            0,
            59,
            0,
        ),
        ("stuck", pod().on_node("c").terminating_at(NOW), 0, 60, 1),
        (
            "exhausted",
            pod().on_node("c").terminating_at(NOW).exhausted(),
            0,
            60,
            0,
        ),
        ("short outage", pod().on_node("a"), 1, 29, 0),
        ("lost node", pod().on_node("a"), 1, 30, 1),
        ("most nodes lost", pod().on_node("a"), 3, 600, 0),
    ] {
        let set = with_surge_eviction(1).build();
        let mut cache = cluster(&set, 0, "");
        for (index, name) in ["a", "b", "c"].into_iter().enumerate().rev() {
            let status = if index < lost_nodes {
                "Unknown"
            } else {
                "True"
            };
            let ready =
                json!({"type": "Ready", "status": status, "lastTransitionTime": NOW.to_string()});
            cache.put(node(name).status(json!({"conditions": [ready]})));
        }
        cache.put(pod);
        assert_eq!(added_at(&set, &cache, at(second)), expected, "{case}");
    }
}

#[test]
fn workload_records_its_surge_group_and_is_reconciled_when_the_wait_ends() {
    for (set, kind, groups) in [
        (with_surge_eviction(1), "StatefulSet", "ready@-99"),
        (
            with_surge_eviction(1).hash_identity(),
            "Deployment",
            "ready@-99",
        ),
    ] {
        let result = reconciled(set, 0, groups);
        let body = result.body(kind);
        assert_eq!(body["spec"]["replicas"], 2, "{kind}");
        let annotations = &body["metadata"]["annotations"];
        assert_eq!(
            annotations[annotation::SURGE_EVICTION_REPLICAS],
            "1",
            "{kind}"
        );
        let entries = replacements::parse(annotations[annotation::REPLACEMENTS].as_str().unwrap());
        assert_eq!((&*entries[0].group, entries[0].since), ("demo-0", at(-99)));
        assert_eq!(result.plan.plan.requeue_after, Some(secs(1)), "{kind}");
    }
}

#[test]
fn set_is_reconciled_when_an_eviction_request_expires() {
    let result = reconciled(with_surge_eviction(1), 1, "ready@-199 ready");
    assert_eq!(result.plan.plan.requeue_after, Some(secs(1)));
}

#[test]
fn ordinal_surge_group_stays_while_the_pod_cache_lacks_it() {
    for (groups, expected) in [("ready", 2), ("ready ready", 1)] {
        let result = reconciled(with_surge_eviction(1), 1, groups);
        assert_eq!(result.body("StatefulSet")["spec"]["replicas"], expected);
    }
}

#[test]
fn surge_group_completes_a_rollout_whose_last_group_lacks_capacity() {
    let one = || with_surge_eviction(1).max_surge(1).max_unavailable(0);
    let without_wait = demo().size(1).replicas(1).max_surge(1).max_unavailable(0);
    let child = one().controlled_by("DisaggregatedSet", "roles", "roles-uid");
    for (set, groups, is_complete) in [
        (one(), "unschedulable ready", true),
        (one(), "loading ready", false),
        (one(), "unschedulable loading", false),
        (without_wait, "unschedulable ready", false),
        (child, "unschedulable ready", false),
        // The limits remove the surge group, so that the other group gets its nodes.
        (one().max_unavailable(1), "unschedulable ready", false),
    ] {
        let set = set.spec(json!({"progressDeadlineSeconds": 60}));
        let mut snapshot = surge_eviction(set, 0, groups);
        change_leader_sts(&mut snapshot, |sts| sts.replicas = 2);
        let mut cache = cluster(&snapshot.lws, 0, groups);
        cache.put(leader_sts("demo").replicas(2));
        snapshot.surge_evictions = SurgeEvictions::observe(&snapshot.lws, &cache);
        let result = reconcile(&snapshot);
        let available = result.condition(AVAILABLE).unwrap_or_default();
        assert_eq!(available.starts_with("True"), is_complete, "{groups}");
        let deadline_start = &result.status()["rolloutProgress"]["lastProgressTime"];
        assert_eq!(deadline_start.is_null(), is_complete, "{groups}");
    }
}

#[test]
fn unneeded_surge_group_gets_its_deletion_cost_before_the_scale_down() {
    let result = reconciled(
        with_surge_eviction(1).hash_identity(),
        1,
        "ready@-200 ready",
    );
    let expected = [Reason::SurgeUnneeded, Reason::LeaderWorkloadDiffers];
    let mut reasons = step_reasons(&result.plan.plan.steps);
    reasons.retain(|reason| expected.contains(reason));
    assert_eq!(reasons, expected);
    let annotations = &result.body("Pod")["metadata"]["annotations"];
    assert_eq!(annotations[annotation::POD_DELETION_COST], "-1");
    assert_eq!(result.body("Deployment")["spec"]["replicas"], 1);
}

#[test]
fn surge_eviction_is_reported_and_the_set_stays_available_while_enough_groups_are() {
    for (groups, type_, reason, is_available) in [
        ("ready@0 unready", "Normal", "WaitingForReplacement", true),
        ("ready@0 ready", "Normal", "ReplacementReady", true),
        ("ready@-100 pending", "Warning", "ReplacementTimedOut", true),
        ("unready ready", "Normal", "FinishingReplacement", true),
        ("unready unready", "Normal", "FinishingReplacement", false),
    ] {
        for set in [
            with_surge_eviction(1),
            with_surge_eviction(1).hash_identity(),
        ] {
            let result = reconciled(set, 1, groups);
            assert_eq!(
                result.condition(SURGE_EVICTION),
                Some(format!("True {reason}"))
            );
            let events = &result.status_plan.steps[0].on_success;
            let event = events.iter().find(|event| event.reason == reason).unwrap();
            assert_eq!(event.type_.as_str(), type_, "{groups}");
            let available = result.condition(AVAILABLE).unwrap_or_default();
            assert_eq!(available.starts_with("True"), is_available, "{groups}");
            for count in [
                "replicas",
                "readyReplicas",
                "availableReplicas",
                "updatedReplicas",
            ] {
                let is_desired = result.status()[count] == 1;
                assert_eq!(is_desired, is_available, "{groups}: {count}");
            }
        }
    }
}

fn message_of_surge_eviction(set: Builder<Lws>, groups: &str) -> String {
    let conditions = reconciled(set, 1, groups).conditions();
    find_true(&conditions, SURGE_EVICTION)
        .unwrap()
        .message
        .clone()
}

#[test]
fn drain_without_capacity_is_reported_with_its_cost() {
    let closed = with_surge_eviction(1).spec(json!({"disruptionPolicy": {"maxUnavailable": 0}}));
    let stops = "the model stops at 1970-01-01T00:01:40Z, when its only group demo-0 is evicted";
    for (set, groups, expected) in [
        (with_surge_eviction(1), "ready@0 unschedulable", stops),
        (
            with_surge_eviction(2),
            "ready@0 ready unschedulable",
            "can be evicted",
        ),
        (closed, "ready@0 unschedulable", "without a time limit"),
        (
            with_surge_eviction(1),
            "ready@0 loading",
            "waits up to 100s",
        ),
    ] {
        for set in [set.clone(), set.hash_identity()] {
            let message = message_of_surge_eviction(set, groups);
            assert!(message.contains(expected), "{groups}: {message}");
        }
    }
}

#[test]
fn eviction_that_waits_beside_a_serving_surge_group_names_the_missing_group() {
    let remedy = "group demo-1 has no nodes";
    for (replicas, groups, state, has_remedy) in [
        (2, "ready@0 returning ready", "Unschedulable", true),
        (2, "ready@-100 returning ready", "Unschedulable", true),
        // The surge group itself is drained.
        (2, "ready returning ready@0", "Unschedulable", true),
        // No eviction waits, or the group is about to return.
        (2, "ready unschedulable ready", "SurgeEviction", true),
        (2, "ready@0 loading ready", "SurgeEviction", false),
        // The evicted group has lost a pod, and its leader has yet to follow.
        (1, "unschedulable@0 ready", "SurgeEviction", false),
        // Only the surge group lacks nodes.
        (2, "ready@0 ready unschedulable", "SurgeEviction", false),
    ] {
        let set = with_surge_eviction(replicas).build();
        let mut snapshot = surge_eviction(with_surge_eviction(replicas), 1, groups);
        let observed = observe(set.key(), &cluster(&set, 1, groups)).unwrap();
        (snapshot.pending, snapshot.blocked_pods) = (observed.pending, observed.blocked_pods);
        let result = reconcile(&snapshot);
        assert_eq!(result.status()["state"], state, "{groups}");
        assert!(result.condition(AVAILABLE).unwrap().starts_with("True"));
        let conditions = result.conditions();
        let message = &find_true(&conditions, SURGE_EVICTION).unwrap().message;
        let names_remedy = message.to_lowercase().contains(remedy) && message.contains("Add nodes");
        assert_eq!(names_remedy, has_remedy, "{groups}: {message}");
    }
}

#[test]
fn end_of_a_surge_eviction_says_what_serves_and_why() {
    let (ordinal, hash) = (
        || with_surge_eviction(1),
        || with_surge_eviction(1).hash_identity(),
    );
    let loads = "No group is serving, because group demo-1 is not ready";
    for (set, groups, expected) in [
        (ordinal(), "unschedulable loading", loads),
        (hash(), "unschedulable loading", loads),
        (hash(), "evicted@-100 loading", "and no group is serving"),
        (
            ordinal(),
            "unschedulable ready",
            "A surge group serves, because group demo-0 has no nodes",
        ),
        (ordinal(), "ready ready", "returning to its desired"),
        (hash(), "unschedulable ready", "returning to its desired"),
    ] {
        let message = message_of_surge_eviction(set, groups);
        assert!(message.contains(expected), "{groups}: {message}");
    }

    let mut snapshot = surge_eviction(with_surge_eviction(1), 1, "unready ready");
    snapshot.surge_evictions.groups[0].cannot_return_at = Some(NOW);
    let conditions = reconcile(&snapshot).conditions();
    let message = &find_true(&conditions, SURGE_EVICTION).unwrap().message;
    assert!(message.contains("stuck or on a lost node"), "{message}");
}

#[test]
fn surge_group_for_an_index_that_cannot_return_is_reported_with_its_cause() {
    let mut snapshot = surge_eviction(with_surge_eviction(2), 1, "unready ready loading");
    snapshot.surge_evictions.groups[0].cannot_return_at = Some(NOW);
    let result = reconcile(&snapshot);
    let events = &result.status_plan.steps[0].on_success;
    let event = events
        .iter()
        .find(|it| it.reason == "FinishingReplacement")
        .unwrap();
    let start = "The set needs a surge group, because group demo-0 has a pod";
    assert!(event.note.starts_with(start), "{event:?}");
}

#[test]
fn new_template_waits_for_a_surge_eviction_without_a_deadline() {
    for (set, kind) in [
        (with_surge_eviction(1), "StatefulSet"),
        (with_surge_eviction(1).hash_identity(), "Deployment"),
    ] {
        let set = set.spec(json!({"progressDeadlineSeconds": 60}));
        let old = key_of(&set.clone().build());
        let edited = |groups: &str| {
            let mut snapshot = surge_eviction(set.clone(), 1, groups);
            snapshot.lws = set.clone().size(2).shared();
            reconcile(&snapshot)
        };

        let waiting = edited("ready@0 loading");
        let body = waiting.body(kind);
        assert_eq!(body["metadata"]["labels"][label::REVISION], old, "{kind}");
        assert_eq!(body["spec"]["replicas"], 2, "{kind}");
        assert_eq!(
            waiting.condition("Reconciling").unwrap(),
            "True WaitingForSurgeEviction"
        );
        let events = &waiting.status_plan.steps[0].on_success;
        assert!(
            events
                .iter()
                .any(|it| it.reason == "WaitingForSurgeEviction"),
            "{events:?}"
        );
        assert!(!waiting.condition(AVAILABLE).unwrap().starts_with("True"));
        assert_eq!(waiting.condition(UPDATE_IN_PROGRESS), None, "{kind}");
        assert!(waiting.status()["rolloutProgress"].is_null(), "{kind}");

        let body = edited("ready@0 pending").body(kind);
        assert_ne!(body["metadata"]["labels"][label::REVISION], old, "{kind}");
    }
}
