//! Removal of the scheduling gate from leaders.
//!
//! [`pods_from`] parses the pod lists.
//!
//! The decision `admit` removes the gate, `keep` keeps it because the leader has no slot, and
//! `defer` keeps it until other groups are gone.

use std::sync::Arc;

use lws_api::leaderworkerset::GroupReplacementPolicy;
use lws_api::leaderworkerset::GroupReplacementPolicy::{Immediate, PostTermination};
use lws_api::names::{annotation, label};
use lws_cache::Cache;
use lws_fixtures::{CacheExt, NOW};
use lws_policies::hash_leaders::LeaderState;
use proptest::prelude::*;

use super::reconcile::running;
use super::*;
use crate::hash::replacement::{ReplacementInput, start_decisions, unreplaced_groups};
use crate::start::Start::{self, Now, Wait};
use crate::start::WaitReason::{OldGroupTerminating, Reclaimed, RestartBackoff, Surplus};
use crate::tests::fixture;

/// Returns the decisions by leader name, for `maxSurge: 1` and `maxUnavailable: 2`.
fn decide_by_name(
    pods: &[Arc<Pod>],
    revision: &str,
    replicas: usize,
    policy: GroupReplacementPolicy,
) -> Vec<(String, Start)> {
    let mut cache = Cache::default();
    cache.relist(pods);
    let stuck = pods
        .iter()
        .filter(|pod| cache.stuck_at(pod).is_some_and(|at| at <= NOW));
    let input = ReplacementInput {
        pods,
        revision,
        replicas,
        max_groups: replicas + 1,
        min_ready: replicas.saturating_sub(2),
        stuck: stuck.map(|pod| pod.key()).collect(),
        policy,
        reclaimed: [].into(),
        unreplaced: &[],
    };
    let mut decisions: Vec<_> = start_decisions(&input, |_| false)
        .into_iter()
        .map(|(leader, decision)| (leader.key().name.to_string(), decision))
        .collect();
    decisions.sort_by(|a, b| a.0.cmp(&b.0));
    decisions
}

/// Returns the [`Start`] of each gated leader, in name order.
fn decisions(pods: &[Arc<Pod>], replicas: usize, policy: GroupReplacementPolicy) -> String {
    decide_by_name(pods, REVISION, replicas, policy)
        .into_iter()
        .map(|(_, decision)| match decision {
            Now => "admit",
            Wait(Surplus) => "keep",
            Wait(OldGroupTerminating { .. }) => "defer",
            Wait(RestartBackoff) => "backoff",
            Wait(other) => panic!("{other:?}"),
        })
        .collect::<Vec<_>>()
        .join(" ")
}

fn gated_leader() -> Arc<Pod> {
    gated("g1", 10)
}

#[test]
fn leaders_wait_for_a_slot_and_for_terminating_groups() {
    // Pods | replicas | decisions with `PostTermination` | decisions with `Immediate`
    for row in [
        "3 ready, 1 terminating, 1 gated          | 4 | defer       | admit",
        "2 ready, 1 terminating, 2 gated          | 4 | admit defer | admit admit",
        "2 ready, 2 terminating, 2 gated          | 4 | defer defer | admit admit",
        "3 ready, 1 leaderless-worker, 1 gated    | 4 | defer       | admit",
        "3 ready, 1 gated                         | 4 | admit       | admit",
        "1 leaderless-worker, 2 gated             | 9 | admit defer | admit admit",
        "2 leaderless-worker, 2 gated             | 9 | defer defer | admit admit",
        "3 ready, 1 exhausted, 1 gated            | 4 | keep        | keep",
        "3 ready, 1 exhausted, 2 gated            | 5 | admit keep  | admit keep",
        "1 exhausted, 1 gated                     | 4 | defer       | defer",
        "4 ready, 1 gated                         | 4 | keep        | keep",
        "2 ready, 1 gated-outdated                | 4 | keep        | keep",
        "4 gated                                  | 4 | admit admit admit admit | admit admit admit admit",
        "4 ready, 1 gated-in-other-replicaset     | 4 | admit       | admit",
        "3 ready, 1 exhausted, 1 gated, 1 gated-in-other-replicaset | 4 | keep admit  | keep admit",
        // No other leader waits for the replacement of a rejected one.
        "1 ready, 1 rejected, 1 gated             | 4 | backoff     | backoff",
        "2 ready, 1 rejected, 2 gated             | 4 | admit backoff | admit backoff",
        "3 ready, 1 rejected, 1 gated, 1 gated-in-other-replicaset | 4 | backoff admit | backoff admit",
        "2 ready, 1 rejected, 1 terminating, 2 gated | 4 | defer backoff | admit backoff",
        // A new leader can appear before the one that it replaces starts terminating.
        "4 ready, 2 gated-in-other-replicaset     | 4 | admit defer | admit admit",
    ] {
        let columns: Vec<&str> = row.split('|').map(str::trim).collect();
        let (pods, replicas) = (pods_from(columns[0]), columns[1].parse().unwrap());
        let actual = [PostTermination, Immediate].map(|policy| decisions(&pods, replicas, policy));
        assert_eq!(actual, [columns[2], columns[3]], "{row}");
    }
}

/// Returns the input for a set that was scaled down to one group.
fn one_replica<'a>(pods: &'a [Arc<Pod>], unreplaced: &'a [String]) -> ReplacementInput<'a> {
    ReplacementInput {
        pods,
        revision: REVISION,
        replicas: 1,
        max_groups: 1,
        min_ready: 0,
        stuck: [].into(),
        policy: PostTermination,
        reclaimed: [].into(),
        unreplaced,
    }
}

#[test]
fn replacement_waits_only_for_the_group_that_it_replaces() {
    let leaving = || vec![terminating("a"), hash_worker("b").terminating().shared()];
    let scaled_down = [leaving(), vec![ready("c")]].concat();
    let unreplaced = unreplaced_groups(&one_replica(&scaled_down, &[]), 1);
    assert_eq!(unreplaced, ["a", "b"]);

    for (rest, expected) in [
        (
            vec![terminating("c"), gated_leader()],
            Wait(OldGroupTerminating { groups: 1 }),
        ),
        (vec![gated_leader()], Now),
    ] {
        let pods = [leaving(), rest].concat();
        let input = one_replica(&pods, &unreplaced);
        assert_eq!(start_decisions(&input, |_| false)[0].1, expected);
        assert_eq!(unreplaced_groups(&input, 1), unreplaced);
    }
    assert!(unreplaced_groups(&one_replica(&[ready("c")], &unreplaced), 1).is_empty());
}

#[test]
fn group_whose_slot_is_vacant_gets_a_replacement() {
    let failed = hash_leader("a")
        .terminating()
        .metadata(serde_json::json!({"finalizers": ["foregroundDeletion"]}))
        .shared();
    for (pods, start_decisions, expected) in [
        (vec![terminating("a")], 1, ""),
        (vec![terminating("a"), ready("b")], 2, ""),
        (vec![exhausted("a", 0), ready("b")], 1, ""),
        (vec![failed, terminating("b"), terminating("c")], 1, "b c"),
    ] {
        let keys = unreplaced_groups(&one_replica(&pods, &[]), start_decisions);
        assert_eq!(keys.join(" "), expected, "{pods:?}");
    }
}

#[test]
fn surge_slot_counts_as_vacant_only_during_a_rollout() {
    // The revision of one leader, and the replicas of an old ReplicaSet.
    for (revision, old_replicas, expected) in [(REVISION, 0, "d"), ("r0", 0, ""), (REVISION, 1, "")]
    {
        let lws = lws_fixtures::demo().hash_identity().max_surge(1).build();
        let first = hash_leader("a").revision(revision).shared();
        let mut snapshot = running(lws, vec![first, admitted("b"), terminating("d")]);
        let old = lws_fixtures::replica_set("demo", "rs0").revision("r0");
        let old = old.uid("rs0").replicas(old_replicas).shared();
        snapshot.replica_sets.insert("rs0".into(), old);
        let result = fixture::reconcile(&snapshot);
        fixture::store_status(&mut snapshot, &result);
        let unreplaced = snapshot.lws.status.unreplaced_groups.join(" ");
        assert_eq!(unreplaced, expected, "{revision} {old_replicas}");
    }
}

#[test]
fn workers_count_with_the_group_of_their_leader() {
    let pods = [
        terminating("d"),
        hash_worker("d").shared(),
        gated_leader(),
        gated("g2", 20),
    ];
    assert_eq!(decisions(&pods, 4, PostTermination), "admit defer");
    let pods = [
        admitted("a"),
        hash_worker("a").terminating().shared(),
        gated_leader(),
    ];
    assert_eq!(decisions(&pods, 4, PostTermination), "admit");
}

#[test]
fn replacement_waits_for_containers_but_not_for_stuck_pods() {
    let exited = |pod: Arc<Pod>, finalizer: &str| {
        let mut pod = Pod::clone(&pod);
        pod.awaits_only_finalizers = true;
        pod.meta.finalizers = [finalizer].into_iter().collect();
        Arc::new(pod)
    };
    let (other, foreground) = ("example.com/job", "foregroundDeletion");
    let leader = |finalizer| exited(terminating("d"), finalizer);
    let worker = || hash_worker("d").terminating().shared();
    let deadline = NOW - jiff::SignedDuration::from_secs(60);
    let hung = hash_worker("d").terminating_at(deadline).shared();
    let exhausted = pods_from("1 exhausted").remove(0);
    for (mut pods, expected) in [
        (vec![leader(other)], "admit"),
        (vec![leader(foreground), hung], "admit"),
        (vec![leader(foreground), exited(worker(), other)], "admit"),
        (vec![leader(other), worker()], "defer"),
        (vec![leader(foreground)], "defer"),
        (vec![exited(exhausted, other)], "defer"),
    ] {
        pods.push(gated_leader());
        assert_eq!(decisions(&pods, 4, PostTermination), expected, "{pods:?}");
    }
}

#[test]
fn leader_removed_from_its_replica_set_is_replaced() {
    let detached = hash_leader("c")
        .orphaned()
        .without_label(label::POD_TEMPLATE_HASH);
    let decision = |third: Arc<Pod>| {
        let pods = [admitted("a"), admitted("b"), third, gated_leader()];
        let input = ReplacementInput {
            pods: &pods,
            revision: REVISION,
            replicas: 3,
            max_groups: 3,
            min_ready: 2,
            stuck: [].into(),
            policy: PostTermination,
            reclaimed: [].into(),
            unreplaced: &[],
        };
        start_decisions(&input, |_| false).remove(0).1
    };
    assert_eq!(decision(detached.shared()), Now);
    assert_eq!(decision(admitted("c")), Wait(Surplus));
}

#[test]
fn each_reclaimed_group_blocks_one_leader() {
    let (live, leaving) = (admitted("reclaimed"), terminating("reclaimed"));
    let held_by_finalizer = hash_leader("reclaimed")
        .terminating()
        .phase("Failed")
        .metadata(serde_json::json!({"finalizers": ["example.com/job"]}))
        .shared();
    let gated = [gated("first", 1), gated("second", 2)];
    for (policy, reclaimed_leader, expected) in [
        (PostTermination, Some(&live), [Now, Now]),
        (PostTermination, Some(&leaving), [Now, Wait(Reclaimed)]),
        (
            PostTermination,
            Some(&held_by_finalizer),
            [Now, Wait(Reclaimed)],
        ),
        (PostTermination, None, [Now, Wait(Reclaimed)]),
        (Immediate, Some(&live), [Now, Now]),
        (Immediate, Some(&leaving), [Now, Wait(Reclaimed)]),
        (Immediate, None, [Now, Wait(Reclaimed)]),
    ] {
        let pods: Vec<_> = gated.iter().chain(reclaimed_leader).cloned().collect();
        let input = ReplacementInput {
            pods: &pods,
            revision: REVISION,
            replicas: 4,
            max_groups: 4,
            min_ready: 3,
            stuck: [].into(),
            policy,
            reclaimed: [("reclaimed", REVISION)].into(),
            unreplaced: &[],
        };
        let decisions: Vec<_> = start_decisions(&input, |_| false)
            .into_iter()
            .map(|(_, it)| it)
            .collect();
        assert_eq!(decisions, expected, "{policy:?} {reclaimed_leader:?}");
    }
}

#[test]
fn failed_old_group_is_replaced_while_the_rollout_is_stuck() {
    let old = |pod| {
        let pod = labeled(pod, label::POD_TEMPLATE_HASH, "rs0");
        labeled(pod, label::REVISION, "r0")
    };
    for (is_new_ready, decision) in [(false, Now), (true, Wait(Surplus))] {
        let new = if is_new_ready { ready } else { admitted };
        let pods = [
            old(admitted("a")),
            old(admitted("b")),
            new("n"),
            old(gated_leader()),
        ];
        let input = ReplacementInput {
            pods: &pods,
            revision: REVISION,
            replicas: 4,
            max_groups: 4,
            min_ready: 3,
            stuck: [].into(),
            policy: PostTermination,
            reclaimed: [].into(),
            unreplaced: &[],
        };
        assert_eq!(
            start_decisions(&input, |_| false)[0].1,
            decision,
            "new group ready: {is_new_ready}"
        );
    }
}

#[test]
fn reclaim_delays_only_a_leader_of_its_revision() {
    let pods = [
        gated("new", 1),
        labeled(gated("old", 2), label::REVISION, "r0"),
    ];
    for (revision, new, old) in [
        (REVISION, Wait(Reclaimed), Now),
        ("r0", Now, Wait(Reclaimed)),
    ] {
        let input = ReplacementInput {
            max_groups: 2,
            min_ready: 1,
            stuck: [].into(),
            reclaimed: [("reclaimed", revision)].into(),
            ..one_replica(&pods, &[])
        };
        assert_eq!(
            start_decisions(&input, |_| false),
            [(&pods[0], new), (&pods[1], old)]
        );
    }
}

#[test]
fn gated_leader_reports_the_number_of_terminating_groups_it_waits_for() {
    let pods = [
        terminating("c"),
        hash_worker("d").terminating().shared(),
        gated_leader(),
    ];
    let decision = decide_by_name(&pods, REVISION, 4, PostTermination);
    assert_eq!(
        decision,
        [("g1".to_owned(), Wait(OldGroupTerminating { groups: 2 }))]
    );
}

#[test]
fn all_leaders_stay_gated_without_a_deployment() {
    let keep = [("g1".to_owned(), Wait(Surplus))];
    assert_eq!(decide_by_name(&[gated_leader()], "", 4, Immediate), keep);
    let unlabeled = labeled(gated_leader(), label::REVISION, "");
    assert_eq!(decide_by_name(&[unlabeled], "", 4, Immediate), keep);
}

#[test]
fn leaders_of_the_same_age_are_admitted_in_name_order() {
    let pods = [gated("b", 10), gated("a", 10), terminating("d")];
    assert_eq!(decisions(&pods, 4, PostTermination), "admit defer");
}

#[test]
fn pod_without_an_index_is_grouped_by_leader_name() {
    let without_index = |leader: &str| {
        hash_worker("w")
            .without_label(label::GROUP_INDEX)
            .annotation(annotation::LEADER_NAME, leader)
            .shared()
    };
    let pods = |leader: &str| vec![admitted("a"), without_index(leader), gated_leader()];
    assert_eq!(decisions(&pods("a"), 4, PostTermination), "admit");
    assert_eq!(decisions(&pods("gone"), 4, PostTermination), "defer");
}

fn any_pods() -> impl Strategy<Value = Vec<Arc<Pod>>> {
    // The pod state and its ReplicaSet, as matched below, and its creation time.
    let one = (0..6_u8, 0..3_u8, 0..4_i64);
    proptest::collection::vec(one, 0..14).prop_map(|list| {
        let pods = list.into_iter().enumerate();
        pods.map(|(number, (state, replica_set, second))| {
            let name = format!("p{number}");
            let pod = match state {
                0 | 1 => gated(&name, second),
                2 => terminating(&name),
                3 => return exhausted(&name, second),
                4 => return hash_worker(&name).terminating().shared(),
                _ => admitted(&name),
            };
            match replica_set {
                0 if state != 2 => labeled(pod, label::POD_TEMPLATE_HASH, "rs2"),
                1 if state != 2 => labeled(pod, label::REVISION, "r0"),
                _ => pod,
            }
        })
        .collect()
    })
}

proptest! {
    #[test]
    fn never_admits_more_leaders_than_fit(pods in any_pods(), replicas in 0..6_usize, immediate: bool) {
        let policy = if immediate { Immediate } else { PostTermination };
        let by_name = decide_by_name(&pods, REVISION, replicas, policy);
        let gated = pods.iter().filter(|pod| pod.is_leader() && LeaderState::from_pod(pod) == LeaderState::Gated);
        prop_assert_eq!(by_name.len(), gated.count(), "each gated leader gets a decision");
        let is_admitted = |pod: &Pod| by_name.iter().any(|(name, decision)| **name == *pod.key().name && *decision == Now);
        for replica_set in ["rs1", "rs2"] {
            let siblings = || pods.iter().filter(|pod| pod.is_leader() && pod.meta.label(label::POD_TEMPLATE_HASH) == replica_set && pod.meta.label(label::REVISION) == REVISION);
            let occupied = siblings().filter(|pod| matches!(LeaderState::from_pod(pod), LeaderState::Admitted | LeaderState::Exhausted)).count();
            let ungated = siblings().filter(|pod| is_admitted(pod)).count();
            prop_assert!(ungated == 0 || occupied + ungated <= replicas, "{} has {} and gets {}", replica_set, occupied, ungated);
        }
        let blocking = pods.iter().filter(|pod| !pod.is_leader() || !LeaderState::from_pod(pod).is_live()).count();
        let admitted = by_name.iter().filter(|(_, decision)| *decision == Now).count();
        if policy == PostTermination {
            prop_assert!(admitted + blocking.min(by_name.len()) <= by_name.len(), "each blocking group blocks one leader");
        }
    }
}
