//! A group is written as the number of its pods that are bound, starting with the leader. Its other
//! pods are unschedulable. All of that happened at second [`START`]. The deadline is 60 seconds. An
//! expected value lists the leaders of the reclaimed groups.

mod non_serving;
mod quota;

use lws_api::capacity::MAX_RECLAIMED_GROUPS;
use lws_api::names::{annotation, ds_label};
use lws_cache::{Cache, Triggers};
use lws_fixtures::{
    Builder, CacheExt, StepExt, at, controller_revision, key, leader, leader_sts, lws, node, secs,
    worker, worker_sts,
};
use lws_model::{Lws, Pod};
use lws_plan::Plan;
use lws_resources::revision::revision_data;
use serde_json::{Value, json};

use super::*;

const START: i64 = 1000;
const OVERDUE: i64 = START + 60;
const GPU: &str = "nvidia.com/gpu";

/// Starts a set of groups of 3 pods with one GPU each.
fn set(name: &str) -> Builder<Lws> {
    let policy = json!({"capacityPolicy": {"schedulingDeadlineSeconds": 60}});
    requesting(lws(name).size(3).spec(policy), json!({GPU: 1}))
}

fn requesting(set: Builder<Lws>, limits: Value) -> Builder<Lws> {
    let containers = json!([{"name": "c", "resources": {"limits": limits}}]);
    let template = json!({"workerTemplate": {"spec": {"containers": containers}}});
    set.spec(json!({"leaderWorkerTemplate": template}))
}

fn role(set: Builder<Lws>) -> Builder<Lws> {
    set.label(ds_label::NAME, "ds")
        .controlled_by("DisaggregatedSet", "ds", "ds-uid")
}

fn member(set: &str, group: usize, index: u32) -> Builder<Pod> {
    let pod = match index {
        0 => leader(set, group).controlled_by("StatefulSet", set, "leaders"),
        _ => worker(set, group, index),
    };
    pod.revision("r").size(3)
}

fn bound(pod: Builder<Pod>, second: i64) -> Builder<Pod> {
    let time = at(second).to_string();
    pod.on_node("n")
        .condition(json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": time}))
}

fn unschedulable(pod: Builder<Pod>) -> Builder<Pod> {
    unschedulable_since(pod, START)
}

fn unschedulable_since(pod: Builder<Pod>, second: i64) -> Builder<Pod> {
    pod.condition(
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/6 nodes are available: 6 Too many pods.", "lastTransitionTime": at(second).to_string()}),
    )
}

#[derive(Default)]
struct Namespace {
    cache: Cache,
    sets: Vec<String>,
}

impl Namespace {
    fn of(set: Builder<Lws>, groups: &[u32]) -> Self {
        Self::default().and(set, groups)
    }

    fn and(mut self, set: Builder<Lws>, groups: &[u32]) -> Self {
        let set = set.replicas(u32::try_from(groups.len()).unwrap()).build();
        let (name, size) = (set.key().name.to_string(), set.spec.size().unsigned_abs());
        self.cache.put(
            controller_revision(&name, 1)
                .of_lws(&name)
                .revision("r")
                .controlled_by("LeaderWorkerSet", &name, set.meta.uid.as_str())
                .patch(json!({"data": revision_data(&set.spec)})),
        );
        self.cache.put(set);
        if self.cache.node("n").is_none() {
            self.cache.put(node("n"));
        }
        for (group, bound_pods) in groups.iter().enumerate() {
            self.cache.put(worker_sts(&name, group));
            for index in 0..size {
                let pod = member(&name, group, index).size(size);
                self.cache.put(if index < *bound_pods {
                    bound(pod, START)
                } else {
                    unschedulable(pod)
                });
            }
        }
        self.sets.push(name);
        self
    }

    /// Changes the stored LeaderWorkerSet, and returns the keys that this enqueues.
    fn edit(&mut self, set: &str, change: impl FnOnce(&mut Lws)) -> Triggers {
        let mut stored = Lws::clone(self.cache.lws(&key(set)).unwrap());
        change(&mut stored);
        self.cache.put(stored)
    }

    fn plan(&self, second: i64) -> Plan {
        let snapshot = crate::observe(&key("").namespace, &self.cache).unwrap_or_default();
        crate::plan(&snapshot, at(second))
    }

    /// Stores the planned statuses, and returns the keys that the last of them enqueues.
    fn store(&mut self, second: i64) -> Triggers {
        let mut triggers = Triggers::default();
        for step in self.plan(second).steps {
            let mut stored = Value::Null;
            json_patch::merge(&mut stored, &step.body()["status"]["reclaims"]);
            let status = serde_json::from_value(stored).unwrap();
            triggers = self.edit(&step.intent.target().key.name, |lws| {
                lws.status.reclaims = status
            });
        }
        triggers
    }

    /// Stores the planned statuses, and returns the groups in `status.reclaims`.
    fn reconcile(&mut self, second: i64) -> Vec<String> {
        self.store(second);
        let mut listed = Vec::new();
        for set in &self.sets {
            let groups = self.status(set).unwrap_or_default().groups;
            listed.extend(groups.iter().map(|entry| format!("{set}-{}", entry.group)));
        }
        listed
    }

    fn status(&self, set: &str) -> Option<ReclaimStatus> {
        self.cache.lws(&key(set)).unwrap().status.reclaims.clone()
    }

    fn remove_group(&mut self, set: &str, group: usize) {
        for index in 0..3 {
            self.cache.delete(member(set, group, index));
        }
    }
}

#[test]
fn highest_partially_scheduled_index_is_reclaimed_if_another_can_be_completed() {
    for (groups, expected) in [
        (vec![2, 2, 1, 1], vec!["a-3"]),
        // A scale-down would remove the higher index anyway.
        (vec![1, 2], vec!["a-1"]),
        (vec![1, 1, 1], vec!["a-2"]),
        (vec![3, 2, 2, 0], vec!["a-2"]),
        (vec![1, 1], vec![]),
        (vec![3, 2], vec![]),
        (vec![2, 0], vec![]),
    ] {
        let mut namespace = Namespace::of(set("a"), &groups);
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{groups:?}");
    }
}

#[test]
fn set_without_a_policy_takes_part_only_during_a_rollout_with_max_unavailable_0() {
    let turned_off = json!({"schedulingDeadlineSeconds": 0});
    for (policy, max_unavailable, is_updating, expected) in [
        (&Value::Null, 0, true, vec!["a-1"]),
        (&Value::Null, 0, false, vec![]),
        (&Value::Null, 1, true, vec![]),
        (&turned_off, 0, true, vec![]),
    ] {
        let start = is_updating.then(|| at(START).to_string());
        let set = set("a")
            .spec(json!({"capacityPolicy": policy}))
            .max_surge(1)
            .max_unavailable(max_unavailable)
            .status(json!({"record": {"phase": "Updating", "updateStartTime": start}}));
        assert_eq!(
            Namespace::of(set, &[1, 2]).reconcile(START + 300),
            expected,
            "{policy} {max_unavailable} {is_updating}"
        );
    }
}

#[test]
fn ready_leader_of_a_revision_that_has_served_is_reclaimed_only_under_a_policy() {
    for (policy, available, expected) in [
        (json!({}), "r", vec!["a-1"]),
        (Value::Null, "r", vec![]),
        (Value::Null, "other", vec!["a-1"]),
    ] {
        let set = set("a")
            .spec(json!({"capacityPolicy": policy}))
            .max_surge(1)
            .max_unavailable(0)
            .status(
                json!({"record": {"phase": "Updating", "updateStartTime": at(START).to_string()}}),
            );
        let set = set.status(json!({"everAvailableRevisions": [available]}));
        let mut namespace = Namespace::of(set, &[1, 2]);
        namespace.cache.put(member("a", 1, 0).on_node("n").ready());
        assert_eq!(
            namespace.reconcile(START + 300),
            expected,
            "{policy} {available}"
        );
    }
}

#[test]
fn another_group_is_reclaimed_in_place_of_a_frozen_one() {
    let mut namespace = Namespace::of(set("a"), &[2, 1, 1]);
    let frozen = bound(member("a", 2, 0), START).annotation(annotation::FREEZE, "true");
    assert!(!namespace.cache.put(frozen).capacity.is_empty());
    assert_eq!(namespace.reconcile(START + 300), ["a-1"]);
}

#[test]
fn group_that_occupies_least_is_reclaimed_with_hash_identity() {
    let mut namespace = Namespace::of(set("a").hash_identity(), &[1, 2]);
    // The leaders of such a set are named after their ReplicaSet.
    for (group, bound_pods) in [(0, 1), (1, 2)] {
        namespace.remove_group("a", group);
        let (name, hostname) = (format!("a-rs-{group}"), format!("a-{group}"));
        for index in 0..3 {
            let pod = member("a", group, index).hash_identity();
            let pod = if index == 0 {
                let owned = pod.controlled_by("ReplicaSet", "a-rs", "leaders");
                owned.name(&name).hostname(&hostname)
            } else {
                pod.annotation(annotation::LEADER_NAME, &name)
            };
            namespace.cache.put(if index < bound_pods {
                bound(pod, START)
            } else {
                unschedulable(pod)
            });
        }
    }
    assert_eq!(namespace.reconcile(OVERDUE), ["a-0"]);
}

#[test]
fn reclaim_must_be_able_to_complete_another_group() {
    // The small group occupies least, but the large one lacks more than that.
    let mut namespace = Namespace::of(set("small").size(2), &[1]).and(set("large").size(8), &[4]);
    assert_eq!(namespace.reconcile(OVERDUE), ["large-0"]);
}

#[test]
fn groups_compete_only_if_both_opted_in_and_want_the_same_resource() {
    let plain = |name| requesting(set(name), json!({"cpu": 1}));
    let without_policy = set("b").spec(json!({"capacityPolicy": null}));
    let with_two = requesting(set("b"), json!({"example.com/nic": 1, GPU: 1}));
    for (a, b, competes) in [
        (set("a"), set("b"), true),
        (set("a"), with_two, true),
        (role(plain("a")), role(plain("b")), true),
        (plain("a"), plain("b"), false),
        (set("a"), plain("b"), false),
        (
            set("a"),
            requesting(set("b"), json!({"amd.com/gpu": 1})),
            false,
        ),
        (set("a"), without_policy, false),
        (set("a"), set("b").spec(json!({"scheduling": {}})), false),
        (set("a"), set("b").terminating(), false),
    ] {
        for (own, other, least) in [(1, 2, "a-0"), (2, 1, "b-0")] {
            let mut namespace = Namespace::of(a.clone(), &[own]).and(b.clone(), &[other]);
            let expected = if competes { vec![least] } else { vec![] };
            assert_eq!(namespace.reconcile(OVERDUE), expected, "{a:?} {b:?}");
        }
    }
}

#[test]
fn gated_preempting_failed_and_gang_scheduled_groups_do_not_compete() {
    let first = || bound(member("a", 1, 0), START);
    let last = || unschedulable(member("a", 1, 2));
    for pod in [
        last().scheduling_gates(&["kueue.x-k8s.io/admission"]),
        last().status(json!({"nominatedNodeName": "n"})),
        last().in_pod_group("gang"),
        last().annotation(annotation::VOLCANO_GROUP_NAME, "gang"),
        last().terminating(),
        last().phase("Failed"),
        first().terminating(),
        first().exhausted(),
        first().annotation(annotation::GROUP_RECREATE_PENDING, "now"),
        first().orphaned(),
        first().revision("missing"),
    ] {
        let mut namespace = Namespace::of(set("a"), &[2, 1]);
        namespace.cache.put(pod.clone());
        assert!(namespace.reconcile(OVERDUE).is_empty(), "{pod:?}");
    }
}

#[test]
fn deadline_starts_with_the_first_binding_and_waits_for_the_scheduler() {
    let mut namespace = Namespace::of(set("a"), &[2, 1]);
    assert_eq!(namespace.plan(START + 5).requeue_after, Some(secs(55)));
    assert!(namespace.reconcile(OVERDUE - 1).is_empty());
    namespace.cache.put(bound(member("a", 1, 0), START + 30));
    assert!(namespace.reconcile(OVERDUE + 29).is_empty());
    namespace.cache.put(bound(member("a", 1, 1), OVERDUE + 25));
    assert!(namespace.reconcile(OVERDUE + 39).is_empty());
    assert_eq!(namespace.reconcile(OVERDUE + 40), ["a-1"]);
}

#[test]
fn deadline_includes_the_time_without_a_node_during_a_round() {
    let mut namespace = Namespace::of(set("a"), &[2, 1, 1]);
    namespace.cache.put(bound(member("a", 2, 0), START + 40));
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
    namespace.remove_group("a", 1);
    assert_eq!(namespace.reconcile(OVERDUE + 1), ["a-1"]);
    assert_eq!(namespace.reconcile(OVERDUE + 16), ["a-1", "a-2"]);
}

#[test]
fn group_leaves_a_rack_only_if_its_affinity_is_to_its_own_pods() {
    let of_set = |name| json!({"matchLabels": {label::NAME: name}});
    for (selector, keys, groups, reclaims) in [
        (of_set("a"), vec![label::GROUP_KEY], vec![1, 3], true),
        (of_set("a"), vec![label::GROUP_INDEX], vec![1, 3], true),
        (of_set("a"), vec![], vec![1], true),
        (of_set("a"), vec![], vec![1, 3], false),
        (of_set("cache"), vec![], vec![1], false),
    ] {
        let term =
            json!({"topologyKey": "rack", "labelSelector": selector, "matchLabelKeys": keys});
        let affinity =
            json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        let template = json!({"workerTemplate": {"spec": {"affinity": affinity}}});
        let mut namespace = Namespace::of(
            set("a").spec(json!({"leaderWorkerTemplate": template})),
            &groups,
        );
        namespace.cache.put(node("n").label("rack", "r1"));
        assert_eq!(
            namespace.reconcile(OVERDUE) == ["a-0"],
            reclaims,
            "{term} {groups:?}"
        );
        let avoided = namespace.status("a").unwrap_or_default().avoided_domains;
        assert_eq!(avoided == ["r1"], reclaims, "{term} {groups:?}");
    }
}

#[test]
fn group_leaves_a_rack_only_if_its_compute_domain_is_its_own() {
    let keys = [label::COMPUTE_DOMAIN];
    let term = json!({"topologyKey": "rack", "labelSelector": {}, "matchLabelKeys": keys});
    let affinity =
        json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    let template = json!({"workerTemplate": {"spec": {"affinity": affinity}}});
    let tied = || set("a").spec(json!({"leaderWorkerTemplate": template}));
    let own = tied().annotation(annotation::AUTO_COMPUTE_DOMAIN, "enabled");
    let of_slice = role(tied());
    for (set, reclaims) in [(own, true), (of_slice, false)] {
        let mut namespace = Namespace::of(set, &[1, 3]);
        namespace.cache.put(node("n").label("rack", "r1"));
        assert_eq!(namespace.reconcile(OVERDUE) == ["a-0"], reclaims);
        let avoided = namespace.status("a").unwrap_or_default().avoided_domains;
        assert_eq!(avoided == ["r1"], reclaims);
    }
}

#[test]
fn role_without_a_scheduled_group_is_reclaimed_last() {
    for (prefill, decode, expected) in [
        (vec![3, 2], vec![1], "prefill-1"),
        (vec![3, 2], vec![1, 1], "prefill-1"),
        (vec![2, 2], vec![1], "prefill-1"),
        (vec![2, 2], vec![1, 1], "decode-1"),
        (vec![2], vec![1], "decode-0"),
        (vec![3, 2], vec![3, 1], "decode-1"),
    ] {
        let mut namespace =
            Namespace::of(role(set("prefill")), &prefill).and(role(set("decode")), &decode);
        assert_eq!(namespace.reconcile(OVERDUE), [expected]);
    }
}

#[test]
fn groups_are_reclaimed_one_at_a_time_and_ungated_together() {
    let mut namespace = Namespace::of(set("a"), &[2, 1]).and(set("b"), &[2, 1]);
    assert_eq!(namespace.reconcile(OVERDUE), ["b-1"]);
    assert_eq!(namespace.reconcile(OVERDUE + 1), ["b-1"]);
    let leaving = bound(member("b", 1, 0), START).terminating();
    namespace.cache.put(leaving);
    assert_eq!(namespace.reconcile(OVERDUE + 100), ["b-1"]);

    namespace.remove_group("b", 1);
    namespace.cache.put(bound(member("a", 0, 2), OVERDUE + 101));
    assert_eq!(namespace.reconcile(OVERDUE + 101), ["b-1"]);
    assert_eq!(namespace.reconcile(OVERDUE + 115), ["b-1"]);
    assert_eq!(namespace.reconcile(OVERDUE + 116), ["a-1", "b-1"]);

    namespace.remove_group("a", 1);
    namespace.cache.put(bound(member("b", 0, 2), OVERDUE + 117));
    assert!(namespace.reconcile(OVERDUE + 117).is_empty());
    // The status stays until the replacements are scheduled, but causes no backoff.
    for name in ["a", "b"] {
        assert_eq!(namespace.status(name).unwrap().unsuccessful_rounds, 0);
    }
}

#[test]
fn short_deadline_ends_the_wait_for_the_scheduler_only_once_it_has_bound_a_pod() {
    let policy = json!({"capacityPolicy": {"schedulingDeadlineSeconds": 2}});
    let short = |name| set(name).spec(policy.clone());
    let vacated = OVERDUE + 1;
    for (placed, wait) in [
        (None, 15),
        // This pod completes its group.
        (Some(member("a", 0, 2)), 2),
        // This pod leaves its group partially scheduled.
        (Some(member("a", 1, 1)), 2),
    ] {
        let mut namespace = Namespace::of(short("a"), &[2, 1]).and(short("b"), &[2, 1]);
        assert_eq!(namespace.reconcile(OVERDUE), ["b-1"]);
        namespace.remove_group("b", 1);
        if let Some(pod) = placed.clone() {
            namespace.cache.put(bound(pod, vacated));
        }
        for second in [vacated, vacated + wait - 1] {
            assert_eq!(namespace.reconcile(second), ["b-1"], "{placed:?}");
        }
        assert_eq!(namespace.reconcile(vacated + wait).len(), 2, "{placed:?}");
    }
}

/// Reclaims `a-1` for `a-0`, but binds `a-2`, a leader that has no workers yet, to the freed node.
fn with_starting_leader() -> Namespace {
    let mut namespace = Namespace::of(set("a"), &[2, 1, 0]);
    namespace.remove_group("a", 2);
    let waiting = member("a", 2, 0).created_at(at(START));
    namespace.cache.put(unschedulable(waiting.clone()));
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
    namespace.remove_group("a", 1);
    namespace.cache.put(bound(waiting, OVERDUE + 1));
    assert_eq!(namespace.reconcile(OVERDUE + 1), ["a-1"]);
    namespace
}

#[test]
fn leader_that_takes_the_freed_nodes_is_reclaimed_in_the_same_round() {
    let mut namespace = with_starting_leader();
    assert_eq!(namespace.reconcile(OVERDUE + 200), ["a-1"]);
    for index in [1, 2] {
        let worker = unschedulable_since(member("a", 2, index), OVERDUE + 201);
        namespace.cache.put(worker);
    }
    assert_eq!(namespace.reconcile(OVERDUE + 201), ["a-1", "a-2"]);
}

type Change = fn(&mut Namespace);

#[test]
fn round_waits_for_a_starting_leader_only_while_that_can_help() {
    let changes: [(Change, i64); 3] = [
        // The starting leader never becomes ready.
        (|_| {}, 600),
        // No group needs the starting leader's node.
        (|it| it.remove_group("a", 0), 20),
        // The starting leader got its node before the reclaim.
        (
            |it| drop(it.cache.put(bound(member("a", 2, 0), OVERDUE - 1))),
            20,
        ),
    ];
    for (change, seconds) in changes {
        let mut namespace = with_starting_leader();
        change(&mut namespace);
        assert!(namespace.reconcile(OVERDUE + seconds).is_empty());
    }
}

#[test]
fn reclaim_is_withdrawn_if_the_group_is_scheduled_first() {
    let mut namespace = Namespace::of(set("a"), &[2, 2]);
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
    namespace.cache.put(bound(member("a", 1, 2), OVERDUE));
    assert!(namespace.reconcile(OVERDUE).is_empty());
    assert_eq!(namespace.status("a").unwrap().unsuccessful_rounds, 0);

    namespace.cache.put(bound(member("a", 0, 2), OVERDUE));
    assert!(namespace.reconcile(OVERDUE).is_empty());
    assert_eq!(namespace.status("a"), None);
}

#[test]
fn replacement_is_ungated_if_the_reclaim_is_stuck_or_pointless() {
    let changes: [(Change, i64); 4] = [
        // The leader is never deleted.
        (|_| {}, 600),
        (
            |it| drop(it.cache.put(bound(member("b", 0, 0), START).terminating())),
            600,
        ),
        (
            |it| drop(it.edit("b", |b| b.spec.capacity_policy = None)),
            1,
        ),
        (
            |it| {
                it.remove_group("b", 0);
                it.remove_group("a", 0);
            },
            1,
        ),
    ];
    for (change, seconds) in changes {
        let mut namespace = Namespace::of(set("a"), &[2]).and(set("b"), &[1]);
        assert_eq!(namespace.reconcile(OVERDUE), ["b-0"]);
        change(&mut namespace);
        let listed = namespace.reconcile(OVERDUE + seconds);
        assert!(!listed.contains(&"b-0".to_owned()), "{listed:?}");
    }
}

#[test]
fn rounds_that_help_nobody_back_off_exponentially() {
    let mut namespace = Namespace::of(set("a"), &[2, 1]);
    let mut now = OVERDUE;
    for delay in [120, 240, 480, 960, 1920, 3600, 3600] {
        assert_eq!(namespace.reconcile(now), ["a-1"]);
        namespace.remove_group("a", 1);
        namespace.reconcile(now);
        assert!(namespace.reconcile(now + 15).is_empty());
        // The replacement takes the node back.
        namespace.cache.put(bound(member("a", 1, 0), now + 15));
        for index in [1, 2] {
            namespace.cache.put(unschedulable(member("a", 1, index)));
        }
        now += 15 + delay;
        assert!(namespace.reconcile(now - 1).is_empty(), "{delay}");
    }
    for (group, index) in [(0, 2), (1, 1), (1, 2)] {
        namespace.cache.put(bound(member("a", group, index), now));
    }
    namespace.reconcile(now);
    assert_eq!(namespace.status("a"), None);
}

#[test]
fn backoff_is_kept_until_the_replacement_of_a_surge_group_is_scheduled() {
    let backoff = json!({"unsuccessfulRounds": 1, "roundEndTime": at(OVERDUE).to_string()});
    let mut namespace = Namespace::of(set("a").status(json!({"reclaims": backoff})), &[3]);
    namespace.cache.put(leader_sts("a").replicas(2));
    namespace.reconcile(OVERDUE);
    assert!(namespace.status("a").is_some());

    namespace.cache.put(member("a", 1, 0).gated());
    namespace.reconcile(OVERDUE);
    assert!(namespace.status("a").is_some());

    namespace.cache.put(worker_sts("a", 1));
    for index in 0..3 {
        namespace.cache.put(bound(member("a", 1, index), OVERDUE));
    }
    namespace.reconcile(OVERDUE);
    assert_eq!(namespace.status("a"), None);
}

#[test]
fn exclusive_group_is_reclaimed_without_a_competitor_and_tries_each_domain() {
    let mut namespace = Namespace::of(set("a"), &[1]);
    let mut now = OVERDUE;
    for (rack, avoided) in [
        ("r1", vec!["r1"]),
        ("r2", vec!["r1", "r2"]),
        ("r1", vec!["r1"]),
    ] {
        namespace.cache.put(node("n").label("rack", rack));
        let first = member("a", 0, 0).annotation(annotation::EXCLUSIVE_TOPOLOGY, "rack");
        namespace.cache.put(bound(first, START));
        namespace.cache.put(unschedulable(member("a", 0, 1)));
        assert_eq!(namespace.reconcile(now), ["a-0"]);
        namespace.remove_group("a", 0);
        assert!(namespace.reconcile(now).is_empty());
        assert_eq!(namespace.status("a").unwrap().avoided_domains, avoided);
        now += 3600;
    }
}

#[test]
fn exclusive_group_waits_for_its_backoff_and_causes_no_other_reclaim() {
    let backoff = json!({"unsuccessfulRounds": 1, "roundEndTime": at(OVERDUE).to_string()});
    let mut namespace =
        Namespace::of(set("a").status(json!({"reclaims": backoff})), &[2]).and(set("b"), &[1]);
    namespace.cache.put(node("n").label("rack", "r1"));
    let first = member("a", 0, 0).annotation(annotation::EXCLUSIVE_TOPOLOGY, "rack");
    namespace.cache.put(bound(first, START));
    assert!(namespace.reconcile(OVERDUE + 119).is_empty());
    assert_eq!(namespace.reconcile(OVERDUE + 120), ["a-0"]);
}

#[test]
fn no_group_is_reclaimed_if_the_status_list_is_full() {
    let finished = |index: usize| {
        let (group, time) = (format!("gone-{index}"), at(0).to_string());
        json!({"group": group, "leaderUID": group, "time": time})
    };
    for (recorded, expected) in [
        (MAX_RECLAIMED_GROUPS - 1, true),
        (MAX_RECLAIMED_GROUPS, false),
    ] {
        let groups: Vec<Value> = (0..recorded).map(finished).collect();
        let status = json!({"reclaims": {"groups": groups}});
        let listed = Namespace::of(set("a").status(status), &[2, 1]).reconcile(OVERDUE);
        assert_eq!(listed.contains(&"a-1".to_owned()), expected, "{recorded}");
    }
}

#[test]
fn changes_of_one_set_enqueue_the_namespace_and_no_other_set() {
    let mut namespace = Namespace::of(set("a"), &[2]).and(set("b"), &[1]);
    for triggers in [
        namespace.cache.put(bound(member("a", 0, 2), START)),
        namespace.edit("a", |a| a.spec.capacity_policy = None),
    ] {
        assert_eq!(triggers.lws, [key("a")].into());
        assert_eq!(triggers.capacity, [key("")].into());
    }
}

#[test]
fn recorded_reclaim_enqueues_its_group() {
    let mut namespace = Namespace::of(set("a"), &[2, 1]);
    let triggers = namespace.store(OVERDUE);
    assert_eq!(triggers.groups, [key("a-1")].into());
}

/// The set `bad` is scheduled, and the set `good` lacks one node. They are revisions of one role.
#[test]
fn choice_waits_for_a_deadline_that_is_about_to_end() {
    let mut namespace = Namespace::of(set("a"), &[2, 1, 1]);
    namespace.cache.put(bound(member("a", 2, 0), START + 5));
    assert!(namespace.reconcile(OVERDUE).is_empty());
    assert_eq!(namespace.reconcile(OVERDUE + 5), ["a-2"]);
}

#[test]
fn binding_in_the_future_delays_no_reclaim() {
    let mut namespace = Namespace::of(set("a"), &[2, 1]);
    namespace
        .cache
        .put(bound(member("a", 0, 1), OVERDUE + 9000));
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
}

#[test]
fn group_has_not_left_while_one_of_its_workers_takes_a_node() {
    let has_left = |it: &Namespace| it.status("a").unwrap().groups[0].vacated_time.is_some();
    let mut namespace = Namespace::of(set("a"), &[2, 1]);
    namespace.reconcile(OVERDUE);
    namespace.remove_group("a", 1);
    namespace.reconcile(OVERDUE + 1);
    assert!(has_left(&namespace));

    namespace.cache.put(bound(member("a", 1, 1), OVERDUE + 2));
    namespace.reconcile(OVERDUE + 2);
    assert!(!has_left(&namespace));
}

#[test]
fn group_has_left_once_its_replacement_is_admitted() {
    let replacement = || member("a", 1, 0).uid("replacement");
    for (leader, expected) in [
        (replacement().gated(), ReclaimStage::Leaving),
        (bound(replacement(), OVERDUE + 1), ReclaimStage::Vacated),
    ] {
        let mut namespace = Namespace::of(set("a"), &[2, 1]);
        assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
        namespace.remove_group("a", 1);
        namespace.cache.put(leader);
        namespace.cache.put(bound(member("a", 1, 1), OVERDUE + 1));
        let snapshot = crate::observe(&key("").namespace, &namespace.cache).unwrap();
        let stages = Vec::from_iter(snapshot.pending_sets[0].stages.values().copied());
        assert_eq!(stages, [expected]);
    }
}

#[test]
fn claim_templates_of_any_name_are_one_resource() {
    let claiming = |name| {
        let claims = json!([{"name": "c", "resourceClaimTemplateName": name}]);
        let template = json!({"workerTemplate": {"spec": {"resourceClaims": claims}}});
        requesting(set(name), json!({})).spec(json!({"leaderWorkerTemplate": template}))
    };
    let mut namespace = Namespace::of(claiming("a"), &[2]).and(claiming("b"), &[1]);
    assert_eq!(namespace.reconcile(OVERDUE), ["b-0"]);
}

#[test]
fn group_on_a_wanted_node_is_reclaimed_although_its_workers_select_others() {
    let selecting = |name, pool| {
        let spec = json!({"nodeSelector": {"pool": pool}});
        set(name).spec(json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": spec}}}))
    };
    for (held, expected) in [("gpu", vec!["bad-0"]), ("cpu", vec![])] {
        let mut namespace =
            Namespace::of(selecting("bad", "mistyped"), &[2]).and(selecting("good", "gpu"), &[1]);
        namespace.cache.put(node("n").label("pool", held));
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{held}");
    }
}

#[test]
fn partially_scheduled_surge_group_is_reclaimed_without_a_known_competitor() {
    for (eviction_surge, groups, expected) in [
        (1, [3, 1], vec!["a-1"]),
        (1, [3, 0], vec![]),
        // The evicted index has returned, or the added one is the surge of a rollout.
        (1, [1, 3], vec![]),
        (0, [3, 1], vec![]),
    ] {
        let mut namespace = Namespace::of(set("a"), &groups);
        namespace.edit("a", |lws| lws.spec.replicas = Some(1));
        let workload =
            leader_sts("a").annotation(annotation::SURGE_EVICTION_REPLICAS, eviction_surge);
        namespace.cache.put(workload.uid("leaders").replicas(2));
        assert!(namespace.reconcile(OVERDUE - 1).is_empty());
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{groups:?}");

        // The replacement waits while the scheduler offers the nodes to others.
        namespace.remove_group("a", 1);
        assert_eq!(namespace.reconcile(OVERDUE + 1), expected, "{groups:?}");
        assert_eq!(namespace.reconcile(OVERDUE + 15), expected, "{groups:?}");
        assert!(namespace.reconcile(OVERDUE + 16).is_empty());
    }
}
