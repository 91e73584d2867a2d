//! LeaderWorkerSets with Hash identity.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::annotation::RESTARTED_AT;

use super::generators;
use super::prelude::*;
use crate::actors::deployment::resolve;
use crate::actors::scheduler::node_name;
use crate::invariants::updated::IMAGE;

pub fn scenarios() -> Vec<Scenario> {
    [lifecycle(), rollouts(), failures(), random()]
        .into_iter()
        .flatten()
        .collect()
}

fn spec(replicas: i64, size: i64) -> LwsSpec {
    LwsSpec::new(replicas, size).hash()
}

fn running(replicas: i64, size: i64) -> Case {
    Case::running(spec(replicas, size))
}

fn deployment() -> Key {
    key(Kind::Deployment, "demo")
}

fn lifecycle() -> Vec<Scenario> {
    let labels = json!({"app": "foreign"});
    let foreign = json!({"metadata": {"labels": labels}, "spec": {
        "replicas": 0,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {}},
    }});
    vec![
        running(2, 3)
            .then([Delete(deployment(), Cascade::Orphan, None)])
            .check(deleted_leaders(0))
            .named("deployment_deleted_with_orphaning"),
        running(2, 3)
            .then([Delete(deployment(), Cascade::Foreground, None)])
            .check(deleted_leaders(2))
            .named("deployment_deleted"),
        running(2, 2)
            .then([SetLoad(3), Settle, SetLoad(1)])
            .check(scaled_through(&[2, 3, 1]))
            .named("autoscaler_follows_load"),
        running(2, 2)
            .then(
                [4, 1, 3, 0, 2]
                    .map(|replicas| [scale(replicas), Wait(3)])
                    .concat(),
            )
            .named("rapid_scaling"),
        running(2, 3)
            .then([resize(1), Settle, resize(2)])
            .named("resize_to_one_and_back"),
        running(2, 3)
            .then([scale(0), Settle, scale(3), Settle])
            .then([Delete(demo(), Cascade::Foreground, None)])
            .check(count(Kind::Pod, 0))
            .named("scale_to_zero_and_back_then_delete"),
        Case::lws(spec(2, 3))
            .blocked_by(deployment(), foreign, 60)
            .named("foreign_deployment"),
        Case::running(spec(2, 3).max_restarts(0))
            .then_delete_namespace()
            .check(only_nodes_remain)
            .named("namespace_deletion_exhausts_groups"),
    ]
}

fn rollouts() -> Vec<Scenario> {
    let surging = |replicas, size| Case::running(spec(replicas, size).limits(1, 0));
    let pause = |paused: bool| Patch(deployment(), json!({"spec": {"paused": paused}}));
    let restart =
        json!({"spec": {"template": {"metadata": {"annotations": {RESTARTED_AT: "now"}}}}});
    vec![
        surging(4, 2)
            .then([image("v2")])
            .check(rolled_out(4, 0))
            .named("surge_keeps_all_groups_serving"),
        surging(20, 1)
            .then([image("v2")])
            .check(rolled_out(20, 0))
            .named("surge_with_twenty_groups"),
        running(3, 3)
            .then([image("v2")])
            .check(rolled_out(3, 1))
            .named("rollout_without_surge"),
        surging(2, 2)
            .then([place_exclusively(true)])
            .check(deleted_leaders(2))
            .check(leaders_where(2, |pod| {
                annotation(pod, annotations::EXCLUSIVE_TOPOLOGY) == "rack"
            }))
            .named("enabling_exclusive_placement_rolls_out"),
        surging(2, 2)
            .then([Patch(deployment(), restart)])
            .check(deleted_leaders(2))
            .named("deployment_restart_rolls_out"),
        surging(2, 2)
            .then([
                place_exclusively(true),
                image("v2"),
                place_exclusively(false),
            ])
            .check(all_updated)
            .named("placement_toggled_during_rollout"),
        running(3, 2)
            .then([image(BROKEN), Wait(300), image("v2")])
            .check(keeps_serving(3, 2))
            .check(all_updated)
            .named("broken_image_is_repaired"),
        running(3, 2)
            .then([image(BROKEN), Wait(300), DisruptPod(0, 1, PodFault::Delete)])
            .then([Wait(300), image("v2")])
            .check(|world| {
                let served: BTreeSet<_> = commits(world, Kind::Pod)
                    .map(|commit| &*commit.object)
                    .filter(|pod| {
                        is_leader(pod) && is_ready(pod) && str_at(pod, IMAGE) == Some("v1")
                    })
                    .map(uid)
                    .collect();
                equal("old groups that served", served.len(), 4)
            })
            .named("old_group_recovers_during_stalled_rollout"),
        Case::running(spec(3, 2).limits(1, 1))
            .then([image("v3"), Wait(2), image("v2"), Wait(2)])
            .then([image("v3"), Wait(1), image("v2")])
            .check(all_updated)
            .named("alternating_images"),
        running(3, 2)
            .termination_seconds(20)
            .then([image("v2")])
            .check(rolled_out(3, 1))
            .check(max_scheduled_groups(3))
            .named("replacement_waits_for_termination"),
        running(2, 2)
            .then([pause(true), image("v2"), Wait(300), pause(false)])
            .check(rolled_out(2, 1))
            .check(no_pod_changes_while_paused)
            .named("paused_deployment"),
    ]
}

/// Checks that no pod was created, changed or deleted while the leader Deployment was paused.
fn no_pod_changes_while_paused(world: &World) -> Result<(), String> {
    let mut is_paused = false;
    for commit in world.store.log() {
        match commit.key.kind {
            Kind::Deployment => is_paused = commit.object["spec"]["paused"] == true,
            Kind::Pod => ensure(!is_paused, format!("{:?} changed while paused", commit.key))?,
            _ => {}
        }
    }
    Ok(())
}

fn failures() -> Vec<Scenario> {
    let evict = |group| DisruptPod(group, 0, PodFault::Event(Event::Evict));
    let lose_worker = || DisruptPod(0, 1, PodFault::Delete);
    let fail =
        |times| Case::running(spec(1, 3).max_restarts(1)).repeat(times, &[lose_worker(), Settle]);
    vec![
        running(3, 2)
            .then([DisruptPod(1, 1, PodFault::StayUnready), Wait(200), scale(2)])
            .check(deleted_leaders(1))
            .check(|world| {
                let deletion = commits(world, Kind::Pod)
                    .find(|commit| is_leader(&commit.object) && is_terminating(&commit.object));
                let before = deletion.and_then(|commit| commit.before.as_deref());
                equal(
                    "removed leader was ready",
                    before.map(is_ready),
                    Some(false),
                )
            })
            .named("scale_down_removes_the_broken_group"),
        running(2, 3)
            .then([evict(0)])
            .check(deleted_leaders(1))
            .named("leader_evicted"),
        Case::running(spec(2, 1).template(json!({"restartPolicy": "None"})))
            .then([evict(0), evict(1)])
            .check(deleted_leaders(2))
            .named("single_pod_groups_evicted"),
        running(2, 3)
            .then([lose_worker()])
            .check(deleted_leaders(1))
            .named("worker_deleted"),
        running(2, 3)
            .then([DisruptPod(1, 2, PodFault::ForceDelete)])
            .check(deleted_leaders(1))
            .named("worker_force_deleted"),
        running(2, 3)
            .then([StallWatch(Kind::ReplicaSet, 120)])
            .then([Delete(deployment(), Cascade::Orphan, None)])
            .then([Wait(5), lose_worker()])
            .check(deleted_leaders(1))
            .named("worker_fails_before_adoption_is_observed"),
        fail(3)
            .check(deleted_leaders(2))
            .check(leaders_where(1, |pod| {
                is_terminating(pod) && is_exhausted(pod)
            }))
            .named("replacement_inherits_restart_count"),
        fail(2)
            .then([DisruptPod(0, 0, PodFault::Recover)])
            .check(deleted_leaders(2))
            .check(leaders_where(0, is_terminating))
            .named("exhausted_group_is_recovered"),
    ]
}

fn random() -> Vec<Scenario> {
    vec![
        Scenario::random("random", [160, 10_000], |rng| generators::lws(true, rng)),
        Scenario::random("random_autoscaled", [40, 1_000], |rng| {
            generators::autoscaled(true, rng)
        }),
        Scenario::random("random_rollout", [100, 1_000], |rng| {
            let spec = generators::lws_spec(true, rng);
            let replicas = number(&spec.0, "/replicas");
            let limits = &spec.0["rolloutStrategy"]["rollingUpdateConfiguration"];
            let min = replicas - resolve(&limits["maxUnavailable"], replicas, false);
            generators::rollout(spec, 30, rng)
                .check(keeps_serving(replicas as usize, min as usize))
                .check(move |world| at_most("deletions", world.group_deletions(), replicas as u64))
        }),
    ]
}

fn deleted_leaders(expected: usize) -> impl Check {
    move |world: &World| equal("deleted leaders", world.deleted_leaders().len(), expected)
}

fn leaders_where(expected: usize, predicate: fn(&Value) -> bool) -> impl Check {
    move |world: &World| {
        let matching = objects(world, Kind::Pod).filter(|pod| is_leader(pod) && predicate(pod));
        equal("matching leaders", matching.count(), expected)
    }
}

/// Checks that a rollout replaced each group once and respected `maxUnavailable`.
fn rolled_out(replicas: usize, max_unavailable: usize) -> impl Check {
    move |world: &World| {
        deleted_leaders(replicas)(world)?;
        all_updated(world)?;
        keeps_serving(replicas, replicas - max_unavailable)(world)
    }
}

/// Checks that at most `max` groups ever had a pod on a node at the same time.
fn max_scheduled_groups(max: usize) -> impl Check {
    move |world: &World| {
        let mut bound = BTreeMap::new();
        commits(world, Kind::Pod).try_for_each(|commit| {
            let pod = &commit.object;
            if commit.change == Change::Deleted {
                bound.remove(uid(pod));
            } else if node_name(pod).is_some() {
                bound.insert(uid(pod), label(pod, labels::GROUP_INDEX));
            }
            at_most(
                "scheduled groups",
                BTreeSet::from_iter(bound.values()).len(),
                max,
            )
        })
    }
}
