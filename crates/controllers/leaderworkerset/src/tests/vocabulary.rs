//! Checks that all controllers agree on the meaning of a glossary term, such as "serving".

use std::sync::Arc;

use lws_api::names::{annotation, ds_label};
use lws_cache::Cache;
use lws_disaggregatedset::readiness;
use lws_fixtures::*;
use lws_model::{Lws, Pod, Timers};
use lws_policies::capacity::cannot_serve;
use lws_policies::disruption::groups::is_evictable;
use serde_json::json;

use crate::ordinal;
use crate::tests::fixture::{reconcile, revision, without_children};

/// Caches `set` with its leader StatefulSet and `leaders`, which have the revision `v1`.
fn add(cache: &mut Cache, set: &Lws, leaders: impl IntoIterator<Item = Builder<Pod>>) {
    let name = &*set.key().name;
    cache.put(set.clone());
    cache.put(
        leader_sts(name)
            .replicas(set.spec.replicas())
            .observed_generation(9),
    );
    for leader in leaders {
        cache.put(
            leader
                .revision("v1")
                .controlled_by("StatefulSet", name, &format!("{name}-sts")),
        );
    }
}

/// The manager's metrics have a test of the same name.
#[test]
fn group_is_partially_scheduled_if_a_quota_rejects_its_worker() {
    for (conditions, expected) in [("QuotaExceeded=True", true), ("", false)] {
        let set = demo()
            .status(json!({"conditions": parse_conditions(conditions)}))
            .build();
        let mut cache = Cache::default();
        add(&mut cache, &set, [leader("demo", 0).size(3).on_node("a")]);
        cache.put(worker_sts("demo", 0));
        let members = cache.group(cache.pod(&key("demo-0")).unwrap());
        let pending = crate::observe(set.key(), &cache).unwrap().pending;
        let answers = [
            members.is_partially_scheduled(&set),
            pending.iter().any(|group| group.is_reclaimable),
            readiness::observe(&set, &cache).unwrap().groups[0].is_partially_scheduled,
        ];
        assert_eq!(answers, [expected; 3], "{conditions}");
    }
}

/// For the manager's metrics, see `accelerators_are_idle_while_their_group_does_not_serve`.
#[test]
fn failed_group_whose_containers_are_ready_again_does_not_serve() {
    for (recreate_pending, expected) in [("true", false), ("", true)] {
        let set = demo()
            .size(1)
            .replicas(1)
            .observed_generation(9)
            .spec(json!({"disruptionPolicy": {}}))
            .build();
        let pod = leader("demo", 0).size(1).on_node("a").ready();
        let pod = pod.annotation(annotation::GROUP_RECREATE_PENDING, recreate_pending);
        let mut cache = Cache::default();
        add(&mut cache, &set, [pod.clone()]);
        let snapshot = crate::observe(set.key(), &cache).unwrap();
        let groups = ordinal::groups::groups(&snapshot, "v1", |_| false, &Timers::new(NOW));
        let role = readiness::observe(&set, &cache).unwrap();
        let answers = [
            is_evictable(&set, &pod.build(), &cache),
            reconcile(&snapshot).status()["everAvailableRevisions"] == json!(["v1"]),
            ordinal::groups::states(&groups, 1)[&0].is_ready,
            role.committed(|_| false) == 1,
            role.unready() == 0,
        ];
        assert_eq!(answers, [expected; 5]);
    }
}

#[test]
fn role_is_unscheduled_only_without_a_scheduled_group_and_a_queue_causes_no_reclaim() {
    let role = |name: &str| {
        let set = lws(name).label(ds_label::NAME, "llm").controlled_by(
            "DisaggregatedSet",
            "llm",
            "llm-uid",
        );
        set.spec(json!({"startupPolicy": "LeaderReady", "capacityPolicy": {}}))
            .build()
    };
    let decode = |index| leader("decode", index).size(2).phase("Pending");
    let unschedulable = decode(0).condition(json!({
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "lastTransitionTime": NOW.to_string(),
    }));
    let queued = decode(0).scheduling_gates(&["kueue.x-k8s.io/admission"]);
    for (leaders, is_unscheduled_role, reclaims) in [
        (vec![unschedulable.clone()], true, true),
        (vec![unschedulable, decode(1).on_node("b")], false, false),
        (vec![queued], true, false),
    ] {
        let mut cache = Cache::default();
        add(
            &mut cache,
            &role("prefill"),
            [leader("prefill", 0).size(1).on_node("a")],
        );
        add(&mut cache, &role("decode"), leaders);
        let planned = readiness::observe(&role("decode"), &cache).unwrap();
        assert_eq!(planned.is_unscheduled_role, is_unscheduled_role);
        let loading = cache.group(cache.pod(&key("prefill-0")).unwrap());
        assert_eq!(cannot_serve(&loading, &role("prefill"), &cache), reclaims);
        // The capacity controller does not look at a set that is only queued.
        let competing = lws_capacity::observe(&key("decode").namespace, &cache).unwrap_or_default();
        let has_precedence = competing
            .pending_sets
            .iter()
            .any(|it| it.is_unscheduled_role);
        assert_eq!(has_precedence, reclaims);
    }
}

/// Revisions 1, 2 and 3 each have an unready group with a Ready leader, and the user rolls back to
/// revision 2. For the order of slices, see
/// `return_to_an_earlier_bad_revision_is_no_rollback_for_slices_that_never_left_the_good_one`.
#[test]
fn only_a_revision_that_is_newer_than_the_target_is_rolled_back() {
    let mut set = without_children(default_lws());
    for number in 1..=3 {
        let mut stored = revision(&set.lws, &number.to_string(), number);
        Arc::make_mut(&mut stored).meta.creation_timestamp = Some(at(number));
        set.revisions.push(stored);
        let pod = leader("demo", number).size(3).revision(&number.to_string());
        set.leaders.push(pod.ready().shared());
    }
    let groups = ordinal::groups::states(
        &ordinal::groups::groups(&set, "2", |_| false, &Timers::new(NOW)),
        4,
    );
    assert_eq!(
        [1, 3].map(|index| groups[&index].may_be_serving),
        [true, false]
    );
    // A Hash rollout reads this directly.
    let rollback = set.rollback("2");
    assert!(!rollback.is_rollback);
    assert_eq!(Vec::from_iter(rollback.rolled_back), ["3"]);
}
