//! LeaderWorkerSets with Ordinal identity.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::{BTreeMap, BTreeSet};

use super::generators;
use super::prelude::*;
use crate::actors::scheduler::node_name;

pub fn scenarios() -> Vec<Scenario> {
    [lifecycle(), rollouts(), failures(), random()]
        .into_iter()
        .flatten()
        .collect()
}

fn spec() -> LwsSpec {
    LwsSpec::default()
}

fn running() -> Case {
    Case::running(spec())
}

fn sts(name: &str) -> Key {
    key(Kind::StatefulSet, name)
}

fn lifecycle() -> Vec<Scenario> {
    vec![
        Scenario::random("creation_needs_few_writes", [20, 20], |_| {
            Case::lws(spec())
                .check(serving_pods(6))
                .check(no_pod_deleted)
                .check(|world| at_most("writes", world.history.writes, 20))
        }),
        running()
            .then([scale(0), Settle, scale(3), Settle])
            .then([Delete(demo(), Cascade::Foreground, None)])
            .check(count(Kind::Pod, 0))
            .named("scale_to_zero_and_back_then_delete"),
        running()
            .then([SetLoad(3), Settle, SetLoad(1)])
            .check(scaled_through(&[2, 3, 1]))
            .named("autoscaler_follows_load"),
        running()
            .then_delete_namespace()
            .check(only_nodes_remain)
            .named("namespace_deletion"),
        Case::running(spec().max_restarts(0))
            .then_delete_namespace()
            .check(only_nodes_remain)
            .named("namespace_deletion_with_exhausted_group"),
        running()
            .then([Delete(sts("demo"), Cascade::Orphan, None)])
            .check(no_pod_deleted)
            .named("leader_statefulset_deleted_with_orphaning"),
        running()
            .then([StallWatch(Kind::LeaderWorkerSet, 30)])
            .then([Delete(demo(), Cascade::Orphan, None)])
            .check(no_pod_deleted)
            .named("lws_deleted_with_orphaning"),
        running()
            .then([
                set_finalizers(demo(), &["example.com/slow-cleanup"]),
                delete(demo()),
            ])
            .then([delete(key(Kind::Service, "demo")), Wait(60)])
            .then([set_finalizers(demo(), &[])])
            .check(count(Kind::Service, 0))
            .named("terminating_lws_gets_no_children"),
        foreign_statefulset("demo").named("foreign_leader_statefulset"),
        foreign_statefulset("demo-0")
            .check(serving_pods(6))
            .named("foreign_worker_statefulset"),
        exclusive()
            .then([delete_pod("demo-1"), Settle, image("v2")])
            .check(one_group_per_node(3))
            .check(all_updated)
            .named("exclusive_placement"),
        exclusive()
            .then([scale(4), Wait(600), scale(2)])
            .check(one_group_per_node(2))
            .named("exclusive_group_waits_for_a_free_rack"),
    ]
}

fn rollouts() -> Vec<Scenario> {
    let rollout = |spec| Case::running(spec).then([image("v2")]);
    vec![
        rollout(LwsSpec::new(3, 3))
            .check(deletions_per_group([1, 1, 1]))
            .named("rollout"),
        rollout(spec().image(BROKEN))
            .check(all_updated)
            .named("rollout_from_unready_groups"),
        rollout(spec().image(BROKEN).limits(1, 1))
            .check(all_updated)
            .named("surge_from_unready_groups"),
        rollout(LwsSpec::new(1, 3).limits(1, 0))
            .check(deletions_per_group([1, 1]))
            .named("surge_with_one_replica"),
        rollout(spec().limits(1, 0))
            .check(deletions_per_group([1, 1, 1]))
            .named("surge_group_is_kept_until_the_end"),
        rollout(spec().limits(1, 1))
            // A third-party scheduling gate keeps the surge group from being scheduled.
            .with(|setup| setup.gated_from = Some(2))
            .check(deletions_per_group([1, 1]))
            .named("surge_group_with_a_scheduling_gate_does_not_block"),
        running()
            .then(keep_unready("demo-0"))
            .then([image("v2"), Wait(300), allow_ready("demo-0")])
            .check(deletions_per_group([1, 1]))
            .named("rollout_with_one_unready_group"),
        rollout(spec())
            .then([image("v1")])
            .named("rollback_during_rollout"),
        rollout(spec())
            .then([image("v3"), scale(3)])
            .named("edit_and_scale_during_rollout"),
        rollout(spec().limits(1, 0))
            .then([Wait(1), SetLoad(4)])
            .check(scaled_through(&[2, 4]))
            .check(all_updated)
            .named("autoscaling_during_rollout"),
        rollout(spec())
            .then([Wait(1), DisruptPod(1, 0, PodFault::NodeOutage(900))])
            .check(all_updated)
            .named("node_outage_during_rollout"),
        running()
            .then([resize(1), Settle, resize(2)])
            .named("resize_to_one_and_back"),
        Case::running(LwsSpec::new(3, 3))
            .termination_seconds(25)
            .then([delete_pod("demo-0"), image("v2"), Settle, image("v1")])
            .named("terminating_pods_hold_their_names"),
        running()
            .termination_seconds(20)
            .then([delete_pod("demo-0"), Settle, image("v2")])
            .check(leader_never_runs_with_old_workers)
            .named("new_leader_waits_for_old_workers"),
    ]
}

fn failures() -> Vec<Scenario> {
    let relabel = |index: &str| {
        let patch = json!({"metadata": {"labels": {labels::WORKER_INDEX: index}}});
        Patch(key(Kind::Pod, "demo-1-1"), patch)
    };
    let exhausted = || Case::running(spec().max_restarts(0)).then([delete_pod("demo-0-1")]);
    vec![
        running()
            .then([force_delete_pod("demo-0-1")])
            .check(deletions_per_group([1, 0]))
            .named("worker_force_deleted"),
        running()
            .termination_seconds(20)
            .then([delete_pod("demo-0")])
            .check(deletions_per_group([1, 0]))
            .named("leader_deleted"),
        running()
            .then([force_delete_pod("demo-0")])
            .check(deletions_per_group([1, 0]))
            .named("leader_force_deleted"),
        running()
            .then([relabel("0"), Wait(60), relabel("1")])
            .check(count(Kind::StatefulSet, 3))
            .check(deletions_per_group([0, 0]))
            .named("worker_labeled_as_leader"),
        // The worker StatefulSet has no pods, so only backoff keeps its recreation from looping.
        Case::running(spec().template(json!({"restartPolicy": "None"})))
            .then([RejectPods(600), delete(sts("demo-0")), Wait(60)])
            .then([StallWatch(Kind::Pod, 300), force_delete_pod("demo-0")])
            .check(|world| {
                let creations = commits(world, Kind::StatefulSet)
                    .filter(|commit| commit.change == Change::Added && commit.key == sts("demo-0"));
                at_most("StatefulSet creations", creations.count(), 12)
            })
            .named("leader_deleted_while_pod_watch_stalls"),
        Case::running(spec().max_restarts(1))
            .repeat(3, &[delete_pod("demo-0-1"), Settle])
            .check(deletions_per_group([2, 0]))
            .named("restart_limit"),
        exhausted()
            .check(leader_is("demo-0", is_terminating))
            .named("exhausted_group_is_retained"),
        exhausted()
            .then([Settle, Delete(sts("demo"), Cascade::Foreground, None)])
            .check(leader_is("demo-1", is_serving))
            .named("exhausted_group_does_not_block_foreground_deletion"),
        Case::running(spec().backoff(20, 80))
            .repeat(3, &[delete_pod("demo-0-1"), Wait(30)])
            .check(|world| equal("deletions of group 1", deletions(world, 1), 0))
            .named("restart_backoff"),
        running()
            .then([DisruptPod(0, 1, PodFault::NodeOutage(60))])
            .check(no_pod_deleted)
            .named("short_node_outage"),
        running()
            .then([DisruptPod(0, 1, PodFault::NodeOutage(900))])
            .check(deletions_per_group([1]))
            .check(|world| at_most("deletions of group 1", deletions(world, 1), 1))
            .named("long_node_outage"),
    ]
}

fn random() -> Vec<Scenario> {
    vec![
        Scenario::random("random", [400, 20_000], |rng| generators::lws(false, rng)),
        Scenario::random("random_autoscaled", [40, 1_000], |rng| {
            generators::autoscaled(false, rng)
        }),
        Scenario::random("failing_pods", [20, 200], |rng| {
            let faults = Faults {
                pod_failure: 0.06,
                lag: 0.01,
                ..Faults::default()
            };
            Case::lws(generators::lws_spec(false, rng)).faults(faults, 1000)
        }),
        Scenario::random("random_rollout", [80, 2_000], |rng| {
            generators::rollout(generators::lws_spec(false, rng), 2, rng).check(|world| {
                // With a stale cache, a manager can end `OnDelete` before the deleted group is
                // back.
                let limit = if world.history.started_stale { 2 } else { 1 };
                (0..4).try_for_each(|group| at_most("deletions", deletions(world, group), limit))
            })
        }),
    ]
}

fn leader_is(name: &'static str, predicate: fn(&Value) -> bool) -> impl Check {
    move |world: &World| {
        let leader = world.store.get(&key(Kind::Pod, name));
        ensure(
            leader.is_some_and(|pod| predicate(pod)),
            format!("unexpected state of {name}: {leader:?}"),
        )
    }
}

/// Occupies a name with a StatefulSet that has matching labels but another owner.
fn foreign_statefulset(name: &str) -> Case {
    let labels = json!({labels::NAME: "demo", labels::WORKER_INDEX: "0"});
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "node-a",
        "uid": "uid-Node-node-a-1", "controller": true});
    let object = json!({
        "metadata": {"labels": labels, "ownerReferences": [owner]},
        "spec": {
            "replicas": 0, "serviceName": "demo", "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": []}},
        },
    });
    Case::lws(spec()).blocked_by(sts(name), object, 120)
}

/// Starts three exclusively placed groups in three racks.
fn exclusive() -> Case {
    let mut manifest = LwsSpec::new(3, 2).manifest();
    manifest["metadata"]["annotations"] = json!({annotations::EXCLUSIVE_TOPOLOGY: "rack"});
    Case::default()
        .with(|setup| setup.racks = true)
        .then([Create(demo(), manifest), Settle])
}

fn one_group_per_node(groups: usize) -> impl Check {
    move |world: &World| {
        let mut nodes: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for pod in objects(world, Kind::Pod) {
            nodes
                .entry(node_name(pod))
                .or_default()
                .insert(label(pod, labels::GROUP_INDEX));
        }
        let counts: Vec<_> = nodes.values().map(BTreeSet::len).collect();
        equal("groups per node", counts, vec![1; groups])
    }
}

/// Checks that no leader of group 0 is on a node while a worker older than itself exists.
fn leader_never_runs_with_old_workers(world: &World) -> Result<(), String> {
    let (mut workers, mut older) = (BTreeSet::new(), BTreeSet::new());
    for commit in commits(world, Kind::Pod).filter(|commit| commit.key.name.starts_with("demo-0")) {
        let pod = &commit.object;
        match (&*commit.key.name, commit.change) {
            ("demo-0", Change::Added) => older.clone_from(&workers),
            ("demo-0", _) if node_name(pod).is_some() && !older.is_disjoint(&workers) => {
                return Err(format!("{} runs with one of {older:?}", uid(pod)));
            }
            ("demo-0", _) => {}
            (_, Change::Deleted) => {
                workers.remove(uid(pod));
            }
            _ => {
                workers.insert(uid(pod));
            }
        }
    }
    Ok(())
}
