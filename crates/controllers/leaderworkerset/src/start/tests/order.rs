//! The order of starts in a rollout.

use lws_api::names::{annotation, ds_annotation, ds_label};
use lws_fixtures::{NOW, controller_revision, deletes_only_if_unchanged, disaggregated_set};
use lws_plan::denial::ApiDenial;

use super::*;
use crate::LeaderDenial;

fn both_identities(set: Builder<Lws>) -> [Builder<Lws>; 2] {
    [set.clone(), set.hash_identity()]
}

#[test]
fn new_groups_take_the_freed_capacity_and_then_start_one_at_a_time() {
    for (surge, unavailable, groups, expected) in [
        (1, 1, "O O O g g", "3"),
        (2, 2, "O O g g g g", "2 3"),
        (2, 2, "O O uuu g g g", "3"),
        (2, 2, "O O bbb bbb g g", "4"),
        (2, 2, "O O bbb bbu g g", ""),
        (3, 1, "O O O bbb g g g", "4"),
        (1, 1, "O O O g s", ""),
        (1, 1, "O O O g bb", ""),
        (1, 1, "O O O g bbu", ""),
        (1, 1, "O O O g ppp", ""),
        // A queue may never admit a surge group.
        (1, 1, "O O O g qqq", "3"),
        // A node autoscaler must see all of these.
        (2, 0, "O O O O g g", "4 5"),
        (1, 1, "uuu g g g", "1 2 3"),
    ] {
        for set in both_identities(set("a", surge, unavailable)) {
            assert_eq!(
                started(&cluster(set.clone(), groups)),
                expected,
                "{groups} {set:?}"
            );
        }
    }
}

#[test]
fn leader_with_a_foreign_gate_neither_waits_for_the_order_nor_takes_freed_capacity() {
    for (groups, expected) in [("O O O G bbu", "3"), ("O O O G g", "3 4")] {
        for set in both_identities(set("a", 1, 1)) {
            let cache = cluster(set.clone(), groups);
            assert_eq!(started(&cache), expected, "{groups} {set:?}");
        }
    }
}

/// The worked example of `docs/design/capacity.md`.
#[test]
fn hash_leader_waits_for_a_terminating_group_and_then_for_the_order() {
    let (terminating, order) = ("for 1 terminating group", "until an earlier new group");
    for (groups, expected, wait) in [
        ("O O O T g g", "4", Some(terminating)),
        ("O O O bbu g", "", Some(order)),
        ("O O O bbb g", "4", None),
        ("O O T bbb uuu g", "", Some(terminating)),
        ("O O bbb bbb g", "4", None),
    ] {
        let plan = planned(&cluster(set("a", 1, 1).hash_identity(), groups), 5);
        assert_eq!(written(&plan, Reason::GateRemoved), expected, "{groups}");
        if let Some(wait) = wait {
            let is_reported = plan.events.iter().any(|event| event.note.contains(wait));
            assert!(is_reported, "{groups}: {:?}", plan.events);
        }
    }
}

#[test]
fn large_set_starts_in_batches_so_that_its_status_stays_current() {
    for (running, expected) in [(0, 10), (10, 10), (20, 5)] {
        let groups = "bbb ".repeat(running) + &"g ".repeat(25 - running);
        for set in both_identities(set("a", 0, 1).replicas(25)) {
            let started = started(&cluster(set, &groups));
            assert_eq!(started.split(' ').count(), expected, "{started}");
        }
    }
}

#[test]
fn corrected_template_starts_behind_a_full_batch_of_old_leaders() {
    let groups = "o ".repeat(11) + "g";
    for set in both_identities(set("a", 0, 1).replicas(12)) {
        let started = started(&cluster(set, &groups));
        assert!(started.split(' ').any(|index| index == "11"), "{started}");
    }
}

#[test]
fn old_group_recovers_behind_a_full_batch_of_new_leaders() {
    let groups = "o ".to_owned() + &"g ".repeat(11);
    for set in both_identities(set("a", 0, 1).replicas(12)) {
        let started = started(&cluster(set, &groups));
        assert!(started.split(' ').any(|index| index == "0"), "{started}");
    }
}

#[test]
fn failed_group_recovers_ahead_of_the_new_groups_that_wait() {
    for (groups, expected) in [
        ("o O O uuu g", "0"),
        // The capacity of the failed group is not free for the next new one.
        ("_ O O uuu g", ""),
        // A new group has served, or the rollout could not have removed two old ones.
        ("O O - g uuu", "3"),
    ] {
        for set in both_identities(set("a", 1, 1)) {
            assert_eq!(
                started(&cluster(set.clone(), groups)),
                expected,
                "{groups} {set:?}"
            );
        }
    }
}

#[test]
fn index_that_was_updated_first_recovers_first() {
    assert_eq!(started(&cluster(set("a", 1, 1), "O O g g uuu")), "3");
}

#[test]
fn scale_up_does_not_wait_for_a_rollout_that_has_reached_its_partition() {
    for (partition, expected) in [(2, "4 5"), (1, "4")] {
        let set = set("a", 1, 1).replicas(6).partition(partition);
        let mut cache = cluster(set, "O O bbb bbb g g g");
        let workload = leader_sts("a").revision("new").replicas(7);
        cache.put(workload.annotation(annotation::ROLLOUT_BASELINE, 4));
        assert_eq!(started(&cache), expected, "{partition}");
    }
}

#[test]
fn hash_groups_that_are_added_with_a_new_template_start_one_at_a_time() {
    for (groups, expected) in [
        ("O O O O g g g", "4"),
        ("O O O g g g g", "3"),
        ("O O O uuu g g g", ""),
        ("O O O bbb g g g", "4"),
    ] {
        let mut cache = cluster(set("a", 1, 1).replicas(6).hash_identity(), groups);
        let workload = deployment("a").revision("new").replicas(6);
        cache.put(workload.annotation(annotation::ROLLOUT_BASELINE, 4));
        assert_eq!(started(&cache), expected, "{groups}");
    }
}

#[test]
fn group_waits_neither_for_one_in_an_exclusive_domain_nor_for_volcano() {
    for key in [
        annotation::EXCLUSIVE_TOPOLOGY,
        annotation::VOLCANO_GROUP_NAME,
    ] {
        let mut cache = cluster(set("a", 1, 1), "O O O g bbu");
        cache.put(owned_leader("a", 4).on_node("node").annotation(key, "x"));
        assert_eq!(started(&cache), "3", "{key}");
    }
}

/// Volcano reserves capacity for the gated group, so it would never admit the earlier group.
#[test]
fn group_does_not_wait_for_a_leader_that_volcano_has_not_admitted() {
    let not_admitted = "pod group is not ready, 1 Pending, 1 minAvailable";
    let no_node = "0/8 nodes are unavailable: 8 Insufficient nvidia.com/gpu.";
    for (startup, topology, message, expected) in [
        ("LeaderReady", "", not_admitted, "3"),
        ("LeaderCreated", "rack", not_admitted, "3"),
        // The gang is only the leader, so two leaders could take each other's capacity.
        ("LeaderReady", "", no_node, ""),
        // The workers are about to be created, and may need the rest of a quota.
        ("LeaderCreated", "", not_admitted, ""),
    ] {
        let set = set("a", 1, 1).spec(json!({"startupPolicy": startup}));
        let mut cache = cluster(set, "O O O g u");
        let leader = owned_leader("a", 4)
            .annotation(annotation::VOLCANO_GROUP_NAME, "a-4")
            .annotation(annotation::EXCLUSIVE_TOPOLOGY, topology);
        cache.put(leader.condition(json!({
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": message, "lastTransitionTime": NOW,
        })));
        assert_eq!(started(&cache), expected, "{startup} {topology} {message}");
    }
}

#[test]
fn no_group_waits_for_one_whose_bound_pods_keep_it_from_free_capacity() {
    for (surge, groups, expected) in [
        (1, "O O O g baa", "3"),
        (1, "O O O g bxx", "3"),
        (1, "O O O g bbt", "3"),
        (2, "O O O g baa baa", "3"),
        // The others still keep their order.
        (2, "O O O g g baa", "3"),
        (2, "O O O g bbu baa", ""),
        // Nothing ties this group down, so the next one would fare no better.
        (1, "O O O g xxx", ""),
    ] {
        for set in both_identities(set("a", surge, 1)) {
            let cache = cluster(set.clone(), groups);
            assert_eq!(started(&cache), expected, "{groups} {set:?}");
        }
    }
}

#[test]
fn freed_capacity_of_a_role_does_not_wait_for_a_group_that_cannot_use_it() {
    for (groups, expected) in [("baa g", "1"), ("vvv g", "1"), ("buu g", "")] {
        let cache = slice([(4, 3, groups), (4, 3, "uuu g")], |b| b);
        assert_eq!(started(&cache), expected, "{groups}");
    }
}

#[test]
fn surge_groups_of_an_eviction_delay_no_recovery() {
    let mut cache = cluster(set("a", 1, 1), "g bbu bbb bbb bbb");
    assert_eq!(started(&cache), "");
    let workload = leader_sts("a").revision("new").replicas(5);
    cache.put(workload.annotation(annotation::SURGE_EVICTION_REPLICAS, 1));
    assert_eq!(started(&cache), "0");
}

#[test]
fn surge_indexes_keep_their_order_after_the_last_old_group() {
    assert_eq!(started(&cluster(set("a", 3, 1), "g g bbb bbb bbb")), "1");
}

#[test]
fn freed_capacity_does_not_wait_for_a_group_that_lacks_a_volume() {
    for (groups, expected) in [
        ("O O O g vvv g", "3"),
        ("O O g vvv bbb g", "2"),
        ("O O O g bbb vvv", ""),
        ("O O O - vvv g", ""),
    ] {
        assert_eq!(
            started(&cluster(set("a", 2, 1), groups)),
            expected,
            "{groups}"
        );
    }
}

#[test]
fn group_does_not_wait_for_the_gang_that_it_completes() {
    for (gang, expected) in [("all", "3"), ("own", "")] {
        let mut cache = cluster(set("a", 1, 1), "O O O g uuu");
        cache.put(owned_leader("a", 4).in_pod_group("all"));
        cache.put(
            owned_leader("a", 3)
                .gated()
                .annotation(annotation::VOLCANO_GROUP_NAME, gang),
        );
        assert_eq!(started(&cache), expected, "{gang}");
    }
}

#[test]
fn loading_leader_delays_the_next_group_only_on_a_full_cluster() {
    let requesting = |resource: &str| json!({"spec": {"containers": [{"name": "c", "resources": {"limits": {resource: 1}}}]}});
    let gpu = "nvidia.com/gpu";
    for (bound_at, resource, expected) in [(2, gpu, "3"), (3, gpu, ""), (0, "cpu", "")] {
        let templates =
            json!({"leaderTemplate": requesting(resource), "workerTemplate": requesting(gpu)});
        let set = with_condition(set("a", 1, 1), "UpdateInProgress")
            .spec(json!({"startupPolicy": "LeaderReady", "leaderWorkerTemplate": templates}));
        let mut cache = cluster(set, "O O O g b");
        let bound =
            json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": at(bound_at)});
        cache.put(owned_leader("a", 4).on_node("node").condition(bound));
        assert_eq!(started(&cache), expected, "{bound_at} {resource}");
    }
}

/// A role with its full size, its remaining old groups and its new groups.
type Role = (u32, u32, &'static str);

/// Builds a slice with the roles `a` and `b`, whose new children have those names.
fn slice(roles: [Role; 2], edit_b: fn(Builder<Lws>) -> Builder<Lws>) -> Cache {
    let mut cache = Cache::default();
    promote(&mut cache, "v2", 2);
    for (role, (size, old, groups)) in ["a", "b"].into_iter().zip(roles) {
        let child = |name: &str, revision: &str| {
            set(name, 1, 1)
                .labels(json!({ds_label::NAME: "ds", ds_label::ROLE: role, ds_label::REVISION: revision}))
                .annotation(ds_annotation::INITIAL_REPLICAS, size)
                .controlled_by("DisaggregatedSet", "ds", "ds-uid")
        };
        cache.put(child(&format!("old-{role}"), "v1").replicas(old));
        let new = child(role, "v2").replicas(i64::try_from(groups.split(' ').count()).unwrap());
        add(
            &mut cache,
            if role == "b" { edit_b(new) } else { new },
            groups,
        );
    }
    cache
}

fn promote(cache: &mut Cache, hash: &str, number: i64) {
    cache.put(
        controller_revision(hash, number)
            .label(ds_label::NAME, "ds")
            .annotation(ds_annotation::CONTENT_HASH, hash)
            .controlled_by("DisaggregatedSet", "ds", "ds-uid"),
    );
}

#[test]
fn role_does_not_take_the_capacity_that_another_frees() {
    for (a, b, expected) in [
        ((4, 4, "g g"), (4, 4, "g g"), "0"),
        ((4, 3, "bbb g"), (4, 3, "bbu g"), ""),
        ((4, 3, "bbb g"), (4, 3, "bbb g"), "1"),
        ((8, 7, "bbb g"), (2, 1, "uuu"), ""),
        // The last old group of the small role stays until the large one is nearly done.
        ((2, 1, "bbb g"), (4, 2, "bbb bbb uuu"), ""),
        ((2, 1, "bbb g"), (4, 1, "bbb bbb bbb uuu"), "1"),
        // The role has freed this capacity itself.
        ((4, 2, "bbb g g"), (4, 3, "uuu g"), "1"),
    ] {
        assert_eq!(started(&slice([a, b], |b| b)), expected, "{a:?} {b:?}");
    }
}

#[test]
fn role_waits_neither_for_one_that_is_ready_nor_for_another_slice() {
    let roles = [(2, 1, "bbb g"), (8, 7, "bbb")];
    assert_eq!(started(&slice(roles, |b| b)), "");
    assert_eq!(
        started(&slice(roles, |b| b.status(json!({"readyReplicas": 1})))),
        "1"
    );
    assert_eq!(started(&slice(roles, |b| b.label(ds_label::SLICE, 1))), "1");
}

#[test]
fn role_leaves_the_capacity_of_one_that_has_yet_to_be_scaled_up() {
    // The role `b` has no new group. In the last row, it has not freed any capacity either.
    for (old, expected) in [(2, ""), (3, "1")] {
        let cache = slice([(5, 4, "bbb g"), (3, old, "g")], |b| b.replicas(0));
        assert_eq!(started(&cache), expected, "{old}");
    }
}

#[test]
fn limits_of_sub_roles_override_those_of_their_child() {
    for (unavailable, expected) in [(json!(0), "1"), (json!("25%"), ""), (json!(null), "")] {
        let mut cache = slice([(4, 3, "uuu g"), (4, 3, "uuu g")], |b| b);
        let role = json!({"name": "a", "subRoles": [{"name": "x", "maxUnavailable": unavailable}]});
        cache.put(disaggregated_set("ds").spec(json!({"roles": [role]})));
        assert_eq!(started(&cache), expected, "{unavailable}");
    }
}

#[test]
fn groups_of_an_old_child_recover_in_any_order() {
    let mut cache = slice([(4, 3, "uuu g"), (4, 3, "uuu g")], |b| b);
    assert_eq!(started(&cache), "");
    promote(&mut cache, "v1", 3);
    assert_eq!(started(&cache), "1");
}

fn over_quota(set: Builder<Lws>) -> Builder<Lws> {
    with_condition(set, "QuotaExceeded")
}

fn deleted(cache: &Cache) -> String {
    written(&planned(cache, 0), Reason::Removal("quota_needed"))
}

fn denial(cache: &Cache, leader: Builder<Pod>) -> Option<&'static str> {
    LeaderDenial::of(cache.lws(&key("a")).unwrap(), cache, NOW).message_for(&leader.json())
}

#[test]
fn waiting_leaders_give_up_the_quota_that_a_group_ahead_needs() {
    for (groups, expected) in [
        ("O O O bb g g", "4 5"),
        ("_ O O uuu g g", "4 5"),
        // The quota rejects only a leader that would wait too.
        ("O O O uuu g -", ""),
    ] {
        for set in both_identities(set("a", 2, 1)) {
            assert_eq!(deleted(&cluster(set.clone(), groups)), "", "{groups}");
            let cache = cluster(over_quota(set), groups);
            assert_eq!(deleted(&cache), expected, "{groups}");
            let is_denied = denial(&cache, owned_leader("a", 5)).is_some();
            assert_eq!(is_denied, !expected.is_empty(), "{groups}");
        }
    }
    for other in ["bb", "-"] {
        let cache = slice([(4, 3, "bbb g"), (4, 3, other)], over_quota);
        assert_eq!(deleted(&cache), "1", "{other}");
    }
}

#[test]
fn leader_is_deleted_for_quota_only_if_it_is_ours_unchanged_and_without_workers() {
    let cache = || cluster(over_quota(set("a", 1, 1)), "O O O bb g");
    assert!(deletes_only_if_unchanged(&planned(&cache(), 0).steps[0]));
    let changes: [fn(&mut Cache); 3] = [
        |it| drop(it.put(owned_leader("a", 4).gated().controller_uid("other"))),
        |it| drop(it.put(owned_leader("a", 4).gated().revision("old"))),
        |it| drop(it.put(worker_sts("a", 4))),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut changed = cache();
        change(&mut changed);
        assert_eq!(deleted(&changed), "", "{index}");
    }
}

#[test]
fn only_a_new_leader_that_would_wait_and_is_retried_is_denied() {
    let cache = cluster(over_quota(set("a", 1, 1)), "O O O bb -");
    let message = denial(&cache, owned_leader("a", 4)).unwrap();
    assert!(ApiDenial::from_message(message).exceeds_quota());
    assert_eq!(denial(&cache, owned_leader("a", 0).revision("old")), None);
    assert_eq!(denial(&cache, owned_leader("a", 4).orphaned()), None);
    let next = cluster(over_quota(set("a", 1, 1)), "O O O bbb -");
    assert_eq!(denial(&next, owned_leader("a", 4)), None);
}
