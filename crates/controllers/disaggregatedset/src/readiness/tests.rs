//! Ready and committed group counts for both identities.

use lws_api::names::{annotation, ds_label, label};
use lws_fixtures::{
    Builder, CacheExt, Cached, annotated, controlled_by, lws, parse_leaders, pod, replica_set,
    stateful_set, terminating,
};
use serde_json::{Value, json};

use super::*;

/// A child named `c` and a cache with its workloads and pods.
struct Fixture {
    cache: Cache,
    child: Lws,
}

/// Makes an object part of the child `c`, with a controller whose UID is `<owner>-uid`. As an
/// owner, the leader StatefulSet is called `leaders`, and the worker StatefulSet of `c-0` is called
/// `c-0-set`.
fn owned<T: Cached>(object: Builder<T>, owner: &str) -> Builder<T> {
    object.of_lws("c").generation(3).controlled_by(
        "Owner",
        owner.trim_end_matches("-set"),
        &format!("{owner}-uid"),
    )
}

/// Starts the leader of a group without workers.
fn leader(name: &str, owner: &str) -> Builder<Pod> {
    owned(pod(name), owner)
        .uid(&format!("{name}-uid"))
        .worker_index(0)
        .size(1)
}

/// Returns the merge patch that gives an object another controller.
fn other_owner() -> Value {
    json!({"metadata": controlled_by("Owner", "other", "other-uid")})
}

impl Fixture {
    /// Builds a child and its leader StatefulSet, each with the given replicas.
    fn new(replicas: i32, sts_replicas: i32) -> Self {
        Self::with(replicas, sts_replicas, json!({}), json!({}))
    }

    /// Builds the same objects as `new`, with a merge patch for each.
    fn with(replicas: i32, sts_replicas: i32, child: Value, leader_sts: Value) -> Self {
        let child = owned(lws("c"), "ds")
            .replicas(replicas)
            .observed_generation(3)
            .patch(child)
            .build();
        let mut fixture = Self {
            cache: Cache::default(),
            child,
        };
        fixture.add_sts("c", "c", sts_replicas, leader_sts);
        fixture
    }

    fn add_sts(&mut self, name: &str, owner: &str, replicas: i32, patch: Value) {
        let uid = if name == "c" {
            "leaders-uid".to_owned()
        } else {
            format!("{name}-set-uid")
        };
        self.cache.put(
            owned(stateful_set(name), owner)
                .uid(&uid)
                .replicas(replicas)
                .observed_generation(3)
                .current(replicas)
                .available(replicas)
                .patch(patch),
        );
    }

    fn add_pod(&mut self, name: &str, owner: &str, is_ready: bool, patch: Value) {
        let pod = leader(name, owner).worker_index(u32::from(owner.ends_with("-set")));
        self.cache.put(pod.ready_if(is_ready).patch(patch));
    }

    /// Adds the leaders of a [`parse_leaders`] list, index 0 first.
    fn leaders_of(mut self, owner: &str, states: &str) -> Self {
        let prefix = if owner == "leaders" { "c" } else { owner };
        for (index, state) in parse_leaders(states).enumerate() {
            self.cache
                .put(leader(&format!("{prefix}-{index}"), owner).in_state(state));
        }
        self
    }

    /// Adds leaders to the leader StatefulSet.
    fn leaders(self, states: &str) -> Self {
        self.leaders_of("leaders", states)
    }

    fn observed(&self) -> Observation {
        observe(&self.child, &self.cache).unwrap()
    }

    /// Returns the numbers of ready and of committed groups.
    fn ready_and_committed(&self) -> (u32, u32) {
        let observation = self.observed();
        (observation.ready(), observation.committed(|_| false))
    }
}

#[test]
fn groups_being_scaled_away_are_ready_but_not_committed() {
    for (desired, sts_replicas, leaders, counts) in [
        (4, 4, "4 ready", (4, 4)),
        // Scaled up, but the StatefulSet still has the old replicas.
        (5, 4, "4 ready", (4, 0)),
        // Scaled down, with a surge group.
        (3, 4, "4 ready", (4, 3)),
        // Scaled down, with an unready group and a surge group.
        (3, 4, "1 unready, 3 ready", (3, 2)),
        // Scaled down, and the removed group is terminating.
        (3, 3, "3 ready, 1 terminating-ready", (4, 3)),
        // Scaled down by two, and one of the removed groups is unready.
        (3, 3, "4 ready, 1 unready", (4, 3)),
        // Scaled down by two, and one of the remaining groups is unready.
        (3, 3, "1 ready, 1 unready, 3 ready", (4, 2)),
        (5, 5, "2 ready, 1 unready", (2, 2)),
        (0, 0, "2 terminating-ready", (2, 0)),
    ] {
        let fixture = Fixture::new(desired, sts_replicas).leaders(leaders);
        assert_eq!(
            fixture.ready_and_committed(),
            counts,
            "{desired}: {leaders}"
        );
    }
}

#[test]
fn unready_groups_that_a_scale_down_removes_first_depend_on_the_identity() {
    for (leaders, ordinal, hash) in [
        ("3 ready", 0, 0),
        ("2 ready, 1 unready", 1, 1),
        ("1 unready, 2 ready", 0, 1),
        ("1 unready, 1 ready", 1, 2),
        // The last group is surge.
        ("1 ready, 2 unready, 1 ready", 2, 1),
    ] {
        let fixture = Fixture::new(3, 3).leaders(leaders);
        let observation = fixture.observed();
        let tails = [GroupIdentity::Ordinal, GroupIdentity::Hash]
            .map(|identity| observation.unready_tail(identity));
        assert_eq!(tails, [ordinal, hash], "{leaders}");
    }
}

#[test]
fn evicted_index_is_not_in_the_unready_tail_while_its_surge_group_serves() {
    for (leaders, expected) in [("1 unready, 1 ready", 0), ("2 unready", 1)] {
        let surge_group = annotated(annotation::SURGE_EVICTION_REPLICAS, "1");
        let fixture = Fixture::with(1, 2, json!({}), surge_group).leaders(leaders);
        let tail = fixture.observed().unready_tail(GroupIdentity::Ordinal);
        assert_eq!(tail, expected, "{leaders}");
    }
}

#[test]
fn lack_of_capacity_is_timed_from_the_exceeded_quota() {
    let condition = |kind: &str, message: &str, second: i64| {
        json!({
            "type": kind, "status": "True", "reason": "FailedCreate", "message": message,
            "lastTransitionTime": Timestamp::from_second(second).unwrap().to_string(),
        })
    };
    let failure = condition("ReplicaFailure", "exceeded quota: gpus", 0);
    let quota = condition("QuotaExceeded", "reworded", 60);
    for (conditions, expected) in [
        (json!([failure, quota]), Some(60)),
        (json!([failure]), None),
    ] {
        let status = json!({"status": {"conditions": conditions}});
        let observation = Fixture::with(1, 1, status, json!({})).observed();
        let since = observation.unschedulable_since.map(Timestamp::as_second);
        assert_eq!(since, expected, "{conditions}");
    }
}

#[test]
fn child_is_unscheduled_only_if_all_pods_exist_and_wait() {
    for (replicas, last_pod, expected) in [
        (2, json!({}), true),
        (3, json!({}), false),
        (2, json!({"spec": {"nodeName": "n"}}), false),
        (2, json!({"status": {"phase": "Failed"}}), false),
        (2, annotated(annotation::SIZE, "2"), false),
        (2, terminating(), false),
    ] {
        let mut fixture = Fixture::new(replicas, replicas).leaders("1 unready");
        fixture.add_pod("c-1", "leaders", false, last_pod.clone());
        let observation = fixture.observed();
        assert_eq!(
            observation.is_unscheduled(),
            expected,
            "{replicas}, {last_pod}"
        );
    }
}

#[test]
fn no_group_is_committed_if_child_or_sts_terminates_or_has_a_stale_status() {
    let behind = json!({"status": {"observedGeneration": 2}});
    for (child, leader_sts) in [
        (terminating(), json!({})),
        (behind.clone(), json!({})),
        (json!({}), terminating()),
        (json!({}), behind),
    ] {
        let fixture = Fixture::with(2, 2, child.clone(), leader_sts.clone()).leaders("2 ready");
        assert_eq!(
            fixture.ready_and_committed(),
            (2, 0),
            "{child} {leader_sts}"
        );
    }
}

#[test]
fn cache_is_stale_if_it_has_fewer_ready_groups_than_the_status() {
    for (desired, replicas, ready, leaders, is_stale) in [
        (3, 3, 3, "3 ready", false),
        (3, 3, 3, "", true),
        (3, 3, 3, "2 ready, 1 unready", true),
        // The status lags behind the pods.
        (3, 0, 0, "3 ready", false),
        // Scaled down since the status was written.
        (2, 3, 3, "2 ready", false),
        // Scaled down to zero.
        (0, 3, 3, "", false),
        // Scaled up since the status was written.
        (5, 3, 2, "1 ready", true),
        // The status has a surplus group, which may have been one of the ready ones.
        (3, 4, 3, "2 ready", false),
    ] {
        let status = json!({"status": {"replicas": replicas, "readyReplicas": ready}});
        let fixture = Fixture::with(desired, desired, status, json!({})).leaders(leaders);
        let observation = fixture.observed();
        assert_eq!(observation.is_stale, is_stale, "{desired}: {leaders}");
    }
}

#[test]
fn cache_is_stale_if_groups_are_ready_without_a_leader_stateful_set() {
    let is_stale = |ready: i32| {
        let mut child = Fixture::new(2, 2).child;
        child.status.replicas = 2;
        child.status.ready_replicas = ready;
        observe(&child, &Cache::default()).unwrap().is_stale
    };
    assert_eq!((is_stale(0), is_stale(2)), (false, true));
}

#[test]
fn objects_with_another_owner_do_not_count() {
    let fixture = Fixture::with(2, 2, json!({}), other_owner()).leaders("2 ready");
    assert_eq!(fixture.ready_and_committed(), (0, 0));
    let mut fixture = Fixture::new(2, 2).leaders("1 ready");
    fixture.add_pod("c-1", "leaders", true, other_owner());
    assert_eq!(fixture.ready_and_committed(), (1, 1));
}

#[test]
fn leader_without_a_valid_size_is_an_error() {
    for size in [json!(null), json!("0"), json!("x")] {
        let mut fixture = Fixture::new(1, 1);
        let patch = json!({"metadata": {"annotations": {annotation::SIZE: size}}});
        fixture.add_pod("c-0", "leaders", true, patch);
        let error = observe(&fixture.child, &fixture.cache).unwrap_err();
        assert_eq!(error, "leader pod ns/c-0 has no valid size annotation");
    }
}

/// Builds a group of 3 pods, with a merge patch for its worker StatefulSet.
fn group_of_three(worker_sts: Value, is_last_ready: bool) -> Fixture {
    let mut fixture = Fixture::new(1, 1);
    fixture.add_pod("c-0", "leaders", true, annotated(annotation::SIZE, "3"));
    fixture.add_sts("c-0", "c-0", 2, worker_sts);
    for (name, is_ready) in [("c-0-1", true), ("c-0-2", is_last_ready)] {
        fixture.add_pod(name, "c-0-set", is_ready, json!({}));
    }
    fixture
}

#[test]
fn group_is_ready_only_with_all_workers() {
    let with_unready_worker = group_of_three(json!({}), false);
    assert_eq!(with_unready_worker.ready_and_committed(), (0, 0));
    for (patch, counts) in [
        (json!({}), (1, 1)),
        (json!({"spec": {"replicas": 1}}), (0, 0)),
        // The status of the StatefulSet trails its pods.
        (json!({"status": {"availableReplicas": 1}}), (1, 1)),
        (
            json!({"status": {"currentRevision": "a", "updateRevision": "b"}}),
            (0, 0),
        ),
        (terminating(), (1, 0)),
        (json!({"status": {"observedGeneration": 2}}), (1, 0)),
    ] {
        assert_eq!(
            group_of_three(patch.clone(), true).ready_and_committed(),
            counts,
            "{patch}"
        );
    }
}

#[test]
fn worker_sts_named_after_the_leader_pod_counts() {
    let mut fixture = group_of_three(json!({}), true);
    let mut leader = annotated(annotation::SIZE, "3");
    leader["spec"] = json!({"hostname": "c-c6da7bcc"});
    fixture.add_pod("c-0", "leaders", true, leader);
    assert_eq!(fixture.ready_and_committed(), (1, 1));
}

#[test]
fn group_with_exhausted_restart_limit_is_not_committed() {
    let mut fixture = Fixture::new(1, 1);
    let exhausted = annotated(annotation::RESTART_BUDGET_EXHAUSTED, "true");
    fixture.add_pod("c-0", "leaders", true, exhausted);
    assert_eq!(fixture.ready_and_committed(), (1, 0));
}

#[test]
fn only_pending_pods_rejected_by_the_scheduler_are_unschedulable() {
    let waiting = |reason: &str, phase: &str, patch: Value| {
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": reason, "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let mut pod = json!({"status": {"phase": phase, "conditions": [condition]}});
        json_patch::merge(&mut pod, &patch);
        let mut fixture = Fixture::new(1, 1);
        let leader = leader("c-0", "leaders").in_group(0);
        let leader = leader.controlled_by("StatefulSet", "c", "leaders-uid");
        fixture.cache.put(leader.patch(pod));
        fixture.observed().unschedulable_since.is_some()
    };
    assert!(waiting("Unschedulable", "Pending", json!({})));
    assert!(!waiting("SchedulingGated", "Pending", json!({})));
    assert!(!waiting("Unschedulable", "Running", json!({})));
    assert!(!waiting("Unschedulable", "Pending", terminating()));
}

#[test]
fn sub_role_requires_the_same_label_on_all_pods() {
    let fixture = |leader: &str, workers: [&str; 2]| {
        let mut fixture = group_of_three(json!({}), true);
        for (name, owner, sub_role) in [
            ("c-0", "leaders", leader),
            ("c-0-1", "c-0-set", workers[0]),
            ("c-0-2", "c-0-set", workers[1]),
        ] {
            let index = if name == "c-0" { "0" } else { "1" };
            let patch = json!({"metadata": {
                "annotations": {annotation::SIZE: "3"},
                "labels": {ds_label::SUBROLE: sub_role, label::WORKER_INDEX: index},
            }});
            fixture.add_pod(name, owner, true, patch);
        }
        let observation = fixture.observed();
        observation.groups[0].sub_role().map(str::to_owned)
    };
    assert_eq!(fixture("a", ["a", "a"]).as_deref(), Some("a"));
    assert_eq!(fixture("a", ["a", "b"]), None);
    assert_eq!(fixture("", ["", ""]), None);
}

/// Builds a Hash child with its Deployment and ReplicaSets, given as `(name, replicas)`.
fn hash(replicas: i32, deployment: Value, replica_sets: &[(&str, i32)]) -> Fixture {
    let identity = json!({"spec": {"groupIdentity": "Hash"}});
    let mut fixture = Fixture::with(replicas, replicas, identity, json!({}));
    fixture.cache.put(
        owned(lws_fixtures::deployment("c"), "c")
            .uid("deployment-uid")
            .replicas(replicas)
            .observed_generation(3)
            .patch(deployment),
    );
    for (name, replicas) in replica_sets {
        fixture.add_replica_set(name, *replicas, json!({}));
    }
    fixture
}

impl Fixture {
    fn add_replica_set(&mut self, name: &str, replicas: i32, patch: Value) {
        self.cache.put(
            owned(replica_set("c", name), "deployment")
                .replicas(replicas)
                .observed_generation(3)
                .current(replicas)
                .patch(patch),
        );
    }
}

#[test]
fn hash_groups_above_the_replicas_of_their_replica_set_are_not_committed() {
    for (replicas, replica_sets, counts) in [
        (3, vec![("c-a", 3, "3 ready")], (3, 3)),
        (3, vec![("c-a", 3, "2 ready, 1 unready")], (2, 2)),
        (2, vec![("c-a", 2, "3 ready")], (3, 2)),
        (2, vec![("c-a", 2, "2 ready, 1 unready")], (2, 1)),
        (2, vec![("c-a", 2, "2 ready, 1 terminating-ready")], (3, 2)),
        (2, vec![("c-a", 2, "2 ready, 1 failed")], (2, 2)),
        (2, vec![("c-a", 2, "1 unready, 2 ready")], (2, 1)),
        (
            2,
            vec![("c-a", 2, "1 terminating-ready, 2 ready, 1 unready")],
            (3, 1),
        ),
        (
            3,
            vec![("c-a", 1, "2 ready"), ("c-b", 2, "1 ready, 1 unready")],
            (3, 2),
        ),
        // The ReplicaSet has not been scaled down yet.
        (2, vec![("c-a", 3, "3 ready")], (3, 0)),
    ] {
        let sizes: Vec<_> = replica_sets
            .iter()
            .map(|(replica_set, size, _)| (*replica_set, *size))
            .collect();
        let mut fixture = hash(replicas, json!({}), &sizes);
        for (replica_set, _, states) in &replica_sets {
            fixture = fixture.leaders_of(replica_set, states);
        }
        assert_eq!(fixture.ready_and_committed(), counts, "{replica_sets:?}");
    }
}

#[test]
fn no_group_is_committed_if_the_deployment_terminates_or_has_a_stale_status() {
    let behind = json!({"status": {"observedGeneration": 2}});
    let fewer = json!({"spec": {"replicas": 1}});
    for deployment in [terminating(), behind.clone(), fewer] {
        let fixture = hash(2, deployment.clone(), &[("c-a", 2)]).leaders_of("c-a", "2 ready");
        assert_eq!(fixture.ready_and_committed(), (2, 0), "{deployment}");
    }
    let mut fixture = hash(2, json!({}), &[]);
    fixture.add_replica_set("c-a", 2, behind);
    assert_eq!(
        fixture.leaders_of("c-a", "2 ready").ready_and_committed(),
        (2, 0)
    );
}

#[test]
fn hash_workloads_with_another_owner_do_not_count() {
    let fixture = hash(1, other_owner(), &[("c-a", 1)]).leaders_of("c-a", "1 ready");
    assert_eq!(fixture.ready_and_committed(), (0, 0));
    let mut fixture = hash(1, json!({}), &[("c-a", 1)]);
    fixture.add_replica_set("c-b", 1, other_owner());
    let fixture = fixture
        .leaders_of("c-a", "1 ready")
        .leaders_of("c-b", "1 ready");
    assert_eq!(fixture.ready_and_committed(), (1, 1));
}

#[test]
fn huge_group_size_does_not_cause_unbounded_work() {
    let mut fixture = Fixture::new(1, 1);
    let size = json!({"metadata": {"annotations": {annotation::SIZE: i32::MAX.to_string()}}});
    fixture.add_pod("c-0", "leaders", true, size);
    assert_eq!(fixture.ready_and_committed(), (0, 0));
}

#[test]
fn desired_groups_that_do_not_serve_are_unready() {
    for (leaders, expected) in [
        ("2 ready", 0),
        ("1 ready", 1),
        ("1 ready, 1 unready", 1),
        ("1 ready, 1 terminating-ready", 1),
        ("1 ready, 1 unready, 1 ready", 1),
    ] {
        assert_eq!(
            Fixture::new(2, 2).leaders(leaders).observed().unready(),
            expected,
            "{leaders}"
        );
    }
    let mut fixture = Fixture::new(1, 1);
    let exhausted = annotated(annotation::RESTART_BUDGET_EXHAUSTED, "true");
    fixture.add_pod("c-0", "leaders", true, exhausted);
    assert_eq!(fixture.observed().unready(), 1);
    let without_workload = observe(&fixture.child, &Cache::default()).unwrap();
    assert_eq!(without_workload.unready(), 1);
}

#[test]
fn no_unready_group_is_known_to_be_removed_first_until_the_replicas_are_observed() {
    let observation = Fixture::new(3, 2).leaders("1 ready, 1 unready").observed();
    assert_eq!(observation.unready_tail(GroupIdentity::Ordinal), 0);
}

#[test]
fn only_the_workers_of_the_groups_own_stateful_set_count() {
    for (name, owner, patch, counts) in [
        ("c-0-2", "c-0-set", terminating(), (1, 0)),
        ("c-0-2", "earlier-set", json!({}), (0, 0)),
        // This pod is beyond the group's size.
        ("c-0-3", "c-0-set", terminating(), (1, 1)),
    ] {
        let mut fixture = group_of_three(json!({}), true);
        fixture.add_pod(name, owner, true, patch);
        assert_eq!(fixture.ready_and_committed(), counts, "{name} of {owner}");
    }
    assert_eq!(
        group_of_three(other_owner(), true).ready_and_committed(),
        (0, 0)
    );
}
