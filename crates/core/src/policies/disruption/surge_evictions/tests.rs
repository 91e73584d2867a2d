//! When an eviction waits for a replacement, and for how long.

use lws_api::names::{annotation, ds_annotation};
use serde_json::{Value, json};

use super::SurgeEvictionStage::{Replaced, TimedOut, Unmarked, Waiting};
use super::*;
use crate::controllers::leaderworkerset::tests::fixture::key_of;
use crate::policies::disruption::eviction::{EvictionDecision, EvictionRequest, decide};
use crate::testing::{
    Builder, CacheExt, NOW, annotated, at, demo, deployment, disaggregated_set, key, leader,
    leader_sts, lws, parse_conditions, worker, worker_sts,
};

/// Starts a set with groups of one pod, whose evictions wait for 100 seconds.
pub(crate) fn with_surge_eviction(replicas: u32) -> Builder<Lws> {
    let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 100}});
    demo().size(1).replicas(replicas).spec(policy)
}

/// Caches `set` with a leader for each word of `groups`, oldest first. A word is a state,
/// optionally with the second of an eviction request: `ready@-30` was requested 30 seconds ago. An
/// `unready` leader has been unready for long, and a `loading` one was created 99 seconds ago.
pub(crate) fn cluster(set: &Lws, eviction_surge: u32, groups: &str) -> Cache {
    let mut cache = Cache::default();
    cache.put(set.clone());
    let eviction_surge = annotated(
        annotation::SURGE_EVICTION_REPLICAS,
        &eviction_surge.to_string(),
    );
    match set.spec.group_identity() {
        GroupIdentity::Ordinal => cache.put(leader_sts("demo").patch(eviction_surge)),
        GroupIdentity::Hash => cache.put(deployment("demo").patch(eviction_surge)),
    };
    for (index, word) in (0_i64..).zip(groups.split_whitespace()) {
        let (state, mark) = word.split_once('@').unwrap_or((word, ""));
        let mut pod = leader("demo", index).size(1).created_at(at(index - 900));
        if let Ok(second) = mark.parse() {
            pod = pod.annotation(annotation::EVICTION_REQUESTED, at(second));
        }
        let pod = match state {
            "pending" => pod,
            "gated" => pod.gated(),
            "unschedulable" => pod.condition(scheduled("False", "Unschedulable", -100)),
            "just-unschedulable" => pod.condition(scheduled("False", "Unschedulable", -99)),
            "loading" => pod.on_node("n").created_at(at(-99)),
            "loading-long" => pod.on_node("n").created_at(at(-500)),
            "placed-late" => pod.on_node("n").condition(scheduled("True", "", 1)),
            "ready" => pod.on_node("n").ready_since(at(-600)),
            "busy" => pod.on_node("n").newly_unready(),
            "just-ready" => pod.on_node("n").ready_since(NOW),
            "evicted" => pod.on_node("n").ready_since(at(-600)).terminating(),
            state => pod.on_node("n").in_state(state),
        };
        cache.put(pod.revision(&key_of(set)));
    }
    cache
}

fn scheduled(status: &str, reason: &str, since: i64) -> Value {
    let since = at(since).to_string();
    json!({"type": "PodScheduled", "status": status, "reason": reason, "lastTransitionTime": since})
}

/// Returns the merge patch that gives an object a condition that is True.
pub(crate) fn reporting(kind: &str) -> Value {
    json!({"status": {"conditions": parse_conditions(&format!("{kind}=True"))}})
}

fn stage_of_first(set: &Lws, cache: &Cache) -> Option<SurgeEvictionStage> {
    SurgeEvictions::observe(set, cache).stage(cache.pod(&key("demo-0")).unwrap(), NOW)
}

#[test]
fn group_waits_until_it_has_its_own_surge_group_or_the_wait_is_over() {
    let waiting = |seconds| Some(Waiting(SignedDuration::from_secs(seconds)));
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
        // The last group is being scaled down.
        (0, "ready@0 ready ready", waiting(100)),
        // The serving group with the oldest valid eviction request gets the surge group.
        (1, "ready@-1 ready@0 ready", Some(Replaced)),
        (1, "ready@0 ready@-1 ready", waiting(100)),
        (1, "ready@0 evicted@-1 ready", waiting(100)),
        (1, "ready@0 ready@-200 ready", Some(Replaced)),
        (2, "ready@0 ready@-1 ready ready", Some(Replaced)),
        (2, "ready@0 evicted@-1 ready ready", Some(Replaced)),
    ] {
        for identity in ["Ordinal", "Hash"] {
            let spec = json!({"groupIdentity": identity, "minReadySeconds": 10});
            let set = with_surge_eviction(2).spec(spec).build();
            let stage = stage_of_first(&set, &cluster(&set, eviction_surge, groups));
            assert_eq!(stage, expected, "{identity} {eviction_surge}: {groups}");
        }
    }
}

#[test]
fn newly_unready_group_waits_for_a_surge_group_like_a_ready_one() {
    for (eviction_surge, groups, expected) in [
        (0, "busy", Unmarked),
        (1, "busy@-99 loading", Waiting(SignedDuration::from_secs(1))),
        (1, "busy@-100 loading", TimedOut),
        (1, "busy@0 ready", Replaced),
    ] {
        for set in [
            with_surge_eviction(1).build(),
            with_surge_eviction(1).hash_identity().build(),
        ] {
            let cache = cluster(&set, eviction_surge, groups);
            assert_eq!(stage_of_first(&set, &cache), Some(expected), "{groups}");
            let first = cache.pod(&key("demo-0")).unwrap();
            assert_eq!(
                SurgeEvictions::observe(&set, &cache).stage(first, at(120)),
                None
            );
        }
    }
}

#[test]
fn annotation_of_a_short_wait_lasts_until_the_next_retry() {
    let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 1}});
    let set = with_surge_eviction(1).spec(policy).build();
    let stage = stage_of_first(&set, &cluster(&set, 1, "ready@-10"));
    assert_eq!(stage, Some(TimedOut));
}

#[test]
fn no_group_waits_without_the_field_or_in_a_set_that_needs_user_action() {
    let rolling = || with_surge_eviction(1).patch(reporting(UPDATE_IN_PROGRESS));
    for (set, waits) in [
        (demo().spec(json!({"disruptionPolicy": {}})), false),
        (
            with_surge_eviction(1).annotation(annotation::PAUSED, true),
            true,
        ),
        (with_surge_eviction(1).partition(1), true),
        (with_surge_eviction(1).patch(reporting(STALLED)), false),
        (rolling(), true),
        (rolling().annotation(annotation::PAUSED, true), false),
        (rolling().partition(1), false),
    ] {
        let built = set.clone().build();
        let stage = stage_of_first(&built, &cluster(&built, 0, "ready"));
        assert_eq!(stage.is_some(), waits, "{set:?}");
    }
    // The workload shows a rollout before the status does.
    let set = with_surge_eviction(1).partition(1).build();
    let mut cache = cluster(&set, 0, "ready");
    cache.put(leader_sts("demo").annotation(annotation::ROLLOUT_BASELINE, 1));
    assert_eq!(stage_of_first(&set, &cache), None);
}

#[test]
fn pause_does_not_end_a_wait_that_has_begun() {
    let rolling = || with_surge_eviction(2).patch(reporting(UPDATE_IN_PROGRESS));
    let waiting = Some(Waiting(SignedDuration::from_secs(70)));
    for set in [
        rolling().annotation(annotation::PAUSED, true),
        rolling().partition(1),
    ] {
        let set = set.build();
        for (groups, expected) in [("ready@-30 ready", waiting), ("ready ready@-30", None)] {
            let stage = stage_of_first(&set, &cluster(&set, 0, groups));
            assert_eq!(stage, expected, "{groups}");
        }
    }
}

#[test]
fn no_group_waits_in_a_stopped_rollout_of_its_disaggregated_set() {
    let child = |set: Builder<Lws>, revision: &str| {
        set.labels(json!({ds_label::NAME: "ds", ds_label::REVISION: revision}))
            .controlled_by("DisaggregatedSet", "ds", "ds-uid")
    };
    let paused = || annotated(ds_annotation::PAUSED, "true");
    for (ds, revision, replicas, waits) in [
        (json!({}), "b", 1, true),
        (reporting(STALLED), "b", 1, false),
        (paused(), "b", 1, false),
        (paused(), "b", 0, true),
        (paused(), "a", 1, true),
    ] {
        let set = child(with_surge_eviction(1), "a").build();
        let mut cache = cluster(&set, 0, "ready");
        cache.put(disaggregated_set("ds").patch(ds.clone()));
        cache.put(child(lws("peer").replicas(replicas), revision));
        let stage = stage_of_first(&set, &cache);
        assert_eq!(stage.is_some(), waits, "{ds} {revision} {replicas}");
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
        let cache = cluster(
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
