//! When an eviction waits for a replacement, and for how long.

mod order;
mod progress;

use lws_api::names::{annotation, ds_label};
use lws_cache::Cache;
use lws_fixtures::evictions::{cluster, scheduled, store, with_surge_eviction};
use lws_fixtures::{
    Builder, CacheExt, NOW, at, demo, disaggregated_set, key, leader, lws, parse_conditions, secs,
    worker, worker_sts,
};
use lws_model::numbers::unsigned;
use lws_model::{IntOrPercent, Lws, Round};
use lws_status::conditions::STALLED;
use serde_json::{Value, json};

use super::SurgeEvictionStage::{Replaced, TimedOut, Unmarked, Waiting};
use super::*;
use crate::disruption::eviction::{EvictionDecision, EvictionRequest, decide};

/// Returns what the controller decides for `set` if it has no rollout.
fn decided(set: &Lws, cache: &Cache, now: Timestamp) -> Replacements {
    decided_in(RolloutRestriction::AtRest, set, cache, now)
}

fn decided_in(phase: RolloutRestriction, set: &Lws, cache: &Cache, now: Timestamp) -> Replacements {
    let observed = SurgeEvictions::observe(set, cache);
    let desired = unsigned(set.spec.replicas());
    let max_surge = IntOrPercent::resolve(&set.spec.max_surge(), desired, Round::Up);
    let rollout = RolloutFacts {
        phase,
        max_surge: max_surge.unwrap().min(desired),
        surge_groups: 0,
    };
    observed.advance(
        set,
        observed.pair(rollout, &Timers::new(now)),
        &Queue::observe(set, cache),
        &Timers::new(now),
    )
}

/// Like [`cluster`], but after the controller has stored its decision.
fn recorded(set: &Lws, eviction_surge: u32, groups: &str) -> Cache {
    let mut cache = cluster(set, eviction_surge, groups);
    let entries = decided(set, &cache, NOW).entries;
    store(&mut cache, set, eviction_surge, &entries);
    cache
}

/// Returns the merge patch that gives an object a condition that is True.
fn reporting(kind: &str) -> Value {
    json!({"status": {"conditions": parse_conditions(&format!("{kind}=True"))}})
}

fn stage_of_first(set: &Lws, cache: &Cache) -> Option<SurgeEvictionStage> {
    SurgeEvictions::observe(set, cache).stage(cache.pod(&key("demo-0")).unwrap(), &Timers::new(NOW))
}

fn waiting(seconds: i64) -> Option<SurgeEvictionStage> {
    Some(Waiting(SignedDuration::from_secs(seconds)))
}

#[test]
fn group_waits_until_its_replacement_is_available_or_the_wait_is_over() {
    for (eviction_surge, groups, expected) in [
        (0, "ready ready", Some(Unmarked)),
        (0, "unready@0 ready", None),
        (0, "ready@-99 ready", waiting(1)),
        (0, "ready@-100 ready", Some(TimedOut)),
        (0, "ready@-199 ready", Some(TimedOut)),
        (0, "ready@-200 ready", Some(Unmarked)),
        // Clock skew can explain only the first of these future request times.
        (0, "ready@5 ready", waiting(105)),
        (0, "ready@3600 ready", Some(Unmarked)),
        (1, "ready@0 ready unready", waiting(100)),
        (1, "ready@0 ready just-ready", waiting(100)),
        (1, "ready@0 ready ready", Some(Replaced)),
        (1, "ready@-100 ready ready", Some(Replaced)),
        (1, "ready@0 ready drained", waiting(100)),
        // The eviction of the replacement was requested later, so the replacement stays.
        (1, "drained@-1 ready drained@0", Some(Replaced)),
        // The serving group with the oldest valid eviction request gets the surge group.
        (1, "ready@-1 ready@0 ready", Some(Replaced)),
        (1, "ready@0 ready@-1 ready", waiting(200)),
        (1, "ready@0 evicted@-1 ready", waiting(100)),
        (1, "ready@0 ready@-200 ready", Some(Replaced)),
        (2, "ready@0 ready@-1 ready ready", Some(Replaced)),
        (2, "ready@0 evicted@-1 ready ready", Some(Replaced)),
        // The surge group replaces the evicted group, and not one that was down before.
        (1, "ready@0 unready ready", Some(Replaced)),
        (1, "ready@0 exhausted ready", Some(Replaced)),
    ] {
        for identity in ["Ordinal", "Hash"] {
            let spec = json!({"groupIdentity": identity, "minReadySeconds": 10});
            let set = with_surge_eviction(2).spec(spec).build();
            let stage = stage_of_first(&set, &recorded(&set, eviction_surge, groups));
            assert_eq!(stage, expected, "{identity} {eviction_surge}: {groups}");
        }
    }
}

#[test]
fn newly_unready_group_waits_for_a_surge_group_like_a_ready_one() {
    for (eviction_surge, groups, expected) in [
        (0, "busy", Some(Unmarked)),
        (1, "busy@-99 pending", waiting(1)),
        (1, "busy@-100 pending", Some(TimedOut)),
        (1, "busy@0 ready", Some(Replaced)),
    ] {
        for set in [
            with_surge_eviction(1).build(),
            with_surge_eviction(1).hash_identity().build(),
        ] {
            let cache = recorded(&set, eviction_surge, groups);
            assert_eq!(stage_of_first(&set, &cache), expected, "{groups}");
            let first = cache.pod(&key("demo-0")).unwrap();
            assert_eq!(
                SurgeEvictions::observe(&set, &cache).stage(first, &Timers::new(at(120))),
                None
            );
        }
    }
}

#[test]
fn evicted_surge_group_is_replaced_by_its_index() {
    for (groups, expected) in [
        ("gated ready@0", waiting(100)),
        ("loading ready@0", waiting(100)),
        ("ready ready@0", Some(Replaced)),
        ("drained ready@0", waiting(100)),
        // The two groups do not both leave.
        ("drained@-1 drained@0", waiting(100)),
    ] {
        let set = with_surge_eviction(1).build();
        let cache = recorded(&set, 1, groups);
        let surge_group = cache.pod(&key("demo-1")).unwrap();
        let stage = SurgeEvictions::observe(&set, &cache).stage(surge_group, &Timers::new(NOW));
        assert_eq!(stage, expected, "{groups}");
        assert_eq!(decided(&set, &cache, NOW).gated, [].into(), "{groups}");
    }
}

#[test]
fn request_after_a_canceled_drain_waits_again() {
    let set = with_surge_eviction(1).build();
    let mut cache = cluster(&set, 0, "ready@-150");
    let pod = || leader("demo", 0).size(1).on_node("n").ready_since(at(-600));
    cache.put(pod().annotation(
        annotation::EVICTION_REQUESTED,
        format!("{},drain", at(-150)),
    ));
    let canceled = decided(&set, &cache, at(-140)).entries;
    store(&mut cache, &set, 0, &canceled);
    assert_eq!(stage_of_first(&set, &cache), Some(Unmarked));

    cache.put(pod().annotation(annotation::EVICTION_REQUESTED, NOW));
    assert_eq!(stage_of_first(&set, &cache), waiting(100));
    let next = decided(&set, &cache, NOW);
    assert_eq!((next.entries[0].progress_time, next.surge_groups), (NOW, 1));
}

#[test]
fn annotation_of_a_short_wait_lasts_until_the_next_retry() {
    let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 1}});
    let set = with_surge_eviction(1).spec(policy).build();
    let stage = stage_of_first(&set, &cluster(&set, 1, "ready@-10"));
    assert_eq!(stage, Some(TimedOut));
}

#[test]
fn group_waits_in_any_state_of_its_set_but_only_with_the_field() {
    let rolling = || with_surge_eviction(1).patch(reporting("UpdateInProgress"));
    for (set, waits) in [
        (demo().spec(json!({"disruptionPolicy": {}})), false),
        (with_surge_eviction(1).patch(reporting(STALLED)), true),
        (rolling(), true),
        (rolling().annotation(annotation::PAUSED, true), true),
        (rolling().partition(1), true),
    ] {
        let built = set.clone().build();
        let stage = stage_of_first(&built, &cluster(&built, 0, "ready"));
        assert_eq!(stage.is_some(), waits, "{set:?}");
    }
}

#[test]
fn role_gets_a_surge_group_unless_its_slice_is_being_replaced() {
    let child = |set: Builder<Lws>, revision: &str, slice: u32| {
        set.labels(json!({ds_label::NAME: "ds", ds_label::REVISION: revision}))
            .label(ds_label::SLICE, slice)
            .controlled_by("DisaggregatedSet", "ds", "ds-uid")
    };
    let paused = || json!({"status": {"record": {"phase": "Updating", "held": true}}});
    for (ds, revision, slice, replicas, is_rolling) in [
        (json!({}), "b", 0, 1, true),
        (json!({}), "b", 1, 1, false),
        (json!({}), "b", 0, 0, false),
        (json!({}), "a", 0, 1, false),
        (reporting(STALLED), "b", 0, 1, false),
        (paused(), "b", 0, 1, false),
    ] {
        let set = child(with_surge_eviction(1), "a", 0).build();
        let mut cache = cluster(&set, 0, "ready@0");
        cache.put(disaggregated_set("ds").patch(ds.clone()));
        cache.put(child(lws("peer").replicas(replicas), revision, slice));
        let actual = SurgeEvictions::observe(&set, &cache).is_parent_rolling;
        assert_eq!(actual, is_rolling, "{ds} {revision} {slice} {replicas}");
    }
}

#[test]
fn rollout_waits_only_for_a_replacement_that_is_under_way() {
    let both = [
        ("ready@-99 loading", Some(101)),
        ("ready@-199 ready", Some(1)),
        ("ready@-200 ready", None),
        ("ready@-99 pending", None),
        ("ready ready", None),
        // Nothing serves.
        ("evicted@-100 loading", None),
        ("unready@-99 loading", None),
        ("busy@-99 loading", Some(101)),
    ];
    let cases = ["Ordinal", "Hash"].map(|identity| both.map(|case| (identity, case)));
    for (identity, (groups, expected)) in cases.into_iter().flatten().chain([
        ("Hash", ("evicted@-99 ready", Some(101))),
        ("Ordinal", ("evicted@-99 ready", Some(200))),
    ]) {
        let set = with_surge_eviction(1)
            .spec(json!({"groupIdentity": identity}))
            .build();
        let observed = SurgeEvictions::observe(&set, &cluster(&set, 1, groups));
        let timers = Timers::new(NOW);
        let waits = observed.delays_rollout(false, &timers);
        assert_eq!(waits, expected.is_some(), "{identity} {groups}");
        if let Some(seconds) = expected {
            let is_in_time = timers.requeue_after().is_some_and(|it| it <= secs(seconds));
            assert!(is_in_time, "{identity} {groups}");
        }
        assert!(!observed.delays_rollout(true, &timers), "{groups}");
    }
    // An index that lacks nodes may never return.
    for (groups, waits) in [("loading ready", true), ("unschedulable ready", false)] {
        let set = with_surge_eviction(1).build();
        let observed = SurgeEvictions::observe(&set, &recorded(&set, 1, groups));
        assert_eq!(
            observed.delays_rollout(false, &Timers::new(NOW)),
            waits,
            "{groups}"
        );
    }
}

#[test]
fn eviction_during_a_rollout_keeps_only_a_scheduled_surge_group() {
    use RolloutRestriction::{Active, Pending};
    for (phase, groups, expected) in [
        (Pending, "ready@0", State::WaitingForRollout),
        (Pending, "ready@0 pending", State::WaitingForRollout),
        (Pending, "ready@0 loading", State::Loading),
        (Active, "ready@0 ready", State::WaitingForRollout),
    ] {
        for set in [
            with_surge_eviction(1),
            with_surge_eviction(1).hash_identity(),
        ] {
            let set = set.build();
            let next = decided_in(phase, &set, &cluster(&set, 1, groups), NOW);
            assert_eq!(next.entries[0].state, expected, "{phase:?} {groups}");
            assert_eq!(next.surge_groups, u32::from(expected == State::Loading));
        }
    }
}

#[test]
fn surge_group_of_a_stopped_rollout_replaces_a_group_only_if_its_revision_serves() {
    let set = with_surge_eviction(1).build();
    for (groups, expected) in [("ready@0 ready", "demo-1"), ("ready@0 loading", "demo-2")] {
        let rollout = RolloutFacts {
            phase: RolloutRestriction::AtRest,
            max_surge: 1,
            surge_groups: 1,
        };
        let observed = SurgeEvictions::observe(&set, &cluster(&set, 1, groups));
        let pairs = observed.pair(rollout, &Timers::new(NOW));
        assert_eq!(pairs[0].entry.replacement.as_deref(), Some(expected));
    }
}

#[test]
fn annotation_records_a_drain_that_the_cache_does_not_show_yet() {
    let cache = cluster(&with_surge_eviction(1).build(), 0, "ready");
    let evict = |is_node_draining| {
        let request = EvictionRequest {
            pod: key("demo-0"),
            is_node_draining,
            ..EvictionRequest::default()
        };
        decide(&request, &cache, NOW)
    };
    assert!(matches!(evict(None), EvictionDecision::ReadNode { .. }));
    for is_draining in [false, true] {
        let EvictionDecision::MarkLeader { patch, .. } = evict(Some(is_draining)) else {
            panic!("the leader is not marked");
        };
        let (key, mark) = state::encode_eviction_request(NOW, is_draining);
        assert_eq!(patch["metadata"]["annotations"][key], *mark);
    }
}

#[test]
fn eviction_of_a_worker_marks_the_leader_and_waits_unless_it_is_urgent_or_a_dry_run() {
    let message = |seconds: u32| {
        format!("waiting at most {seconds}s for a replacement of group demo-0 to become available")
    };
    let marking = |time: &str, refusal| EvictionDecision::MarkLeader {
        leader: key("demo-0"),
        patch: json!({"metadata": {
            "resourceVersion": "1",
            "annotations": {annotation::EVICTION_REQUESTED: time},
        }}),
        refusal,
    };
    let marks = marking("1970-01-01T00:00:00.000Z", Some(message(100)));
    let renews = marking("1969-12-31T23:58:20.000Z", None);
    let refuses = EvictionDecision::Refuse(message(70));
    for (mark, skips_surge_eviction, grace_period_seconds, expected) in [
        ("", false, None, Some(&marks)),
        ("soon", false, None, Some(&marks)),
        ("9999-01-01T00:00:00Z", false, None, Some(&marks)),
        ("", true, None, None),
        ("", false, Some(29), None),
        ("", false, Some(30), Some(&marks)),
        ("1969-12-31T23:59:30Z", false, None, Some(&refuses)),
        ("1969-12-31T23:58:00Z", false, None, None),
        ("1969-12-31T23:57:00Z", false, None, Some(&renews)),
    ] {
        let mut cache = cluster(&with_surge_eviction(1).size(2).build(), 0, "");
        let pod = leader("demo", 0).size(2).ready();
        cache.put(pod.annotation(annotation::EVICTION_REQUESTED, mark));
        cache.put(worker_sts("demo", 0));
        cache.put(worker("demo", 0, 1).ready());
        let request = EvictionRequest {
            pod: key("demo-0-1"),
            skips_surge_eviction,
            grace_period_seconds,
            ..EvictionRequest::default()
        };
        let refusal = match decide(&request, &cache, NOW) {
            EvictionDecision::EvictLeader { .. } => None,
            decision => Some(decision),
        };
        assert_eq!(refusal.as_ref(), expected, "{mark} {request:?}");
    }
}

#[test]
fn refusal_says_that_the_surge_group_has_no_nodes() {
    let request = EvictionRequest {
        pod: key("demo-0"),
        ..EvictionRequest::default()
    };
    for (surge_group, expected) in [
        ("unschedulable", true),
        ("pending", false),
        ("loading", false),
    ] {
        let cache = recorded(
            &with_surge_eviction(1).build(),
            1,
            &format!("ready@0 {surge_group}"),
        );
        let EvictionDecision::Refuse(text) = decide(&request, &cache, NOW) else {
            panic!("the eviction does not wait");
        };
        assert_eq!(
            text.contains("the surge group has no nodes"),
            expected,
            "{text}"
        );
    }
}

#[test]
fn group_with_a_replaced_worker_does_not_wait() {
    for (recorded_index, waits) in [(1, true), (2, false)] {
        let mut pod = leader("demo", 0).size(2).ready();
        let recorded = worker("demo", 0, recorded_index).build();
        for (key, value) in
            state::WorkerRecord::encode(&pod.clone().build().meta, &[&recorded], true)
        {
            pod = pod.annotation(key, value);
        }
        let mut cache = cluster(&with_surge_eviction(1).size(2).build(), 0, "");
        cache.put(pod);
        cache.put(worker_sts("demo", 0));
        cache.put(worker("demo", 0, 1).ready());
        let request = EvictionRequest {
            pod: key("demo-0"),
            ..EvictionRequest::default()
        };
        assert_eq!(
            decide(&request, &cache, NOW) != EvictionDecision::Allow,
            waits
        );
    }
}
