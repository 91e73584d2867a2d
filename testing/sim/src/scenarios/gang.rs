//! LeaderWorkerSets with native gang scheduling.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::generators;
use super::prelude::*;
use crate::actors::scheduler::{min_count, node_name, pod_group_name};

pub fn scenarios() -> Vec<Scenario> {
    let random = Scenario::random("random", [100, 10_000], generators::gang);
    [
        capacity(),
        changes(),
        external_edits(),
        deletion(),
        vec![random],
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn scheduled(scheduling: Value) -> LwsSpec {
    LwsSpec::default().with(json!({"scheduling": scheduling}))
}

fn gang_per_group() -> LwsSpec {
    scheduled(json!({}))
}

/// Returns a spec in which all pods of the LeaderWorkerSet form one gang.
fn single_gang() -> LwsSpec {
    scheduled(json!({"schedulingPolicy": {"gang": {}}}))
}

fn capacity() -> Vec<Scenario> {
    // `capacity` is the number of pods that each of the three nodes can hold.
    let on_nodes = |capacity: NodeCapacity, spec| {
        Case::running(spec).with(|setup| setup.gangs.get_or_insert_default().capacity = capacity)
    };
    let worker_gang = scheduled(json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}))
        .with(json!({"replicas": 1, "startupPolicy": "LeaderReady"}));
    let rack = json!({"replica": {"schedulingConstraints": {"topology": [{"key": "rack"}]}}});
    vec![
        on_nodes([2, 2, 1], gang_per_group())
            .then([SetCapacity([2, 2, 2])])
            .check(bound_before_capacity_change(3))
            .check(serving_pods(6))
            .named("second_group_waits_for_capacity"),
        on_nodes([2, 2, 1], single_gang())
            .then([scale(1)])
            .check(serving_pods(3))
            .check(min_counts(&[3]))
            .named("gang_of_all_groups_fits_after_scale_down"),
        on_nodes([1, 1, 0], worker_gang)
            .then([SetCapacity([1, 1, 1])])
            .check(bound_before_capacity_change(1))
            .check(serving_pods(3))
            .named("leader_starts_before_worker_gang"),
        on_nodes([3, 2, 2], scheduled(rack))
            .then([SetCapacity([3, 2, 3])])
            .check(bound_before_capacity_change(3))
            .check(serving_pods(6))
            .named("each_group_needs_one_rack"),
        on_nodes([2, 2, 2], gang_per_group().limits(1, 1))
            .then([image("v2")])
            .check(all_updated)
            .check(serving_pods(6))
            .named("rollout_without_capacity_for_surge"),
    ]
}

fn changes() -> Vec<Scenario> {
    vec![
        Case::running(single_gang().max_restarts(0))
            .then([force_delete_pod("demo-1-1"), Settle, delete_pod("demo-0")])
            .check(serving_pods(3))
            .named("gang_of_all_groups_excludes_exhausted_group"),
        Case::running(gang_per_group().template(json!({"size": 2})))
            .then([resize(3)])
            .check(min_counts(&[3, 3]))
            .check(serving_pods(6))
            .named("min_count_follows_size"),
        Case::running(gang_per_group())
            .termination_seconds(20)
            .then([force_delete_pod("demo-0")])
            .check(deletions_per_group([1, 0]))
            .check(|world| equal("PodGroups created", world.gang_history.names.len(), 3))
            .check(min_counts(&[3, 3]))
            .named("recreated_group_gets_a_new_pod_group"),
        Case::running(gang_per_group())
            .then([scale(1), Settle, scale(0), Settle, scale(2)])
            .check(min_counts(&[3, 3]))
            .named("pod_groups_follow_scaling"),
        Case::running(single_gang())
            .then([scale(0), Settle, scale(3)])
            .check(min_counts(&[9]))
            .check(serving_pods(9))
            .named("gang_of_all_groups_scales_to_zero_and_back"),
        Case::running(single_gang().limits(1, 1))
            .then([resize(2), Settle, resize(4)])
            .check(min_counts(&[8]))
            .check(serving_pods(8))
            .named("gang_of_all_groups_is_resized"),
        Case::lws(gang_per_group())
            .with(|setup| setup.processes = 2)
            .then([CrashManager, Settle, image("v2"), Wait(1), CrashManager])
            .check(all_updated)
            .check(serving_pods(6))
            .named("manager_crashes_while_creating_groups"),
    ]
}

fn external_edits() -> Vec<Scenario> {
    let pod_group = || key(Kind::PodGroup, &format!("{}-lws", workload().name));
    let foreign_workload = json!({"spec": {
        "controllerRef": {"apiGroup": "batch", "kind": "Job", "name": "job"},
        "podGroupTemplates": [{"name": "foreign", "schedulingPolicy": {"basic": {}}}],
    }});
    let foreign_pod_group = json!({"metadata": {"labels": {labels::NAME: "demo"}}, "spec": {
        "workloadRef": {"workloadName": &*workload().name, "templateName": "lws"},
        "schedulingPolicy": {"gang": {"minCount": 6}},
    }});
    let wrong_count = json!({"spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}});
    vec![
        Case::lws(gang_per_group())
            .blocked_by(workload(), foreign_workload, 300)
            .check(waited_for_foreign(Kind::Workload))
            .named("foreign_workload"),
        Case::lws(single_gang())
            .blocked_by(pod_group(), foreign_pod_group, 300)
            .check(waited_for_foreign(Kind::PodGroup))
            .named("foreign_pod_group"),
        Case::running(gang_per_group())
            .then([delete(workload())])
            .check(no_pod_deleted)
            .check(serving_pods(6))
            .named("deleted_workload_is_recreated"),
        Case::running(single_gang())
            .then([Patch(pod_group(), wrong_count)])
            .check(min_counts(&[6]))
            .named("edited_min_count_is_reverted"),
        Case::running(single_gang())
            .then([delete(pod_group()), Settle, scale(0), Settle, scale(2)])
            .named("terminating_pod_group_is_awaited"),
    ]
}

fn deletion() -> Vec<Scenario> {
    let running = || Case::running(gang_per_group());
    vec![
        running()
            .then([delete(demo())])
            .check(only_nodes_remain)
            .named("background_deletion"),
        running()
            .termination_seconds(20)
            .then([Delete(demo(), Cascade::Foreground, None)])
            .check(only_nodes_remain)
            .named("foreground_deletion"),
        running()
            .termination_seconds(20)
            .then([delete(demo()), Create(demo(), gang_per_group().manifest())])
            .check(serving_pods(6))
            .check(|world| {
                let old = objects(world, Kind::Pod)
                    .filter_map(pod_group_name)
                    .filter(|name| name.starts_with(&*workload().name));
                equal("pods in old PodGroups", old.count(), 0)
            })
            .named("lws_recreated_while_old_pods_terminate"),
        running()
            .then_delete_namespace()
            .check(only_nodes_remain)
            .named("namespace_deletion"),
        running()
            .then([delete_pod("demo-0"), Settle, scale(1)])
            .check(|world| {
                let groups = objects(world, Kind::PodGroup)
                    .map(|group| (label(group, labels::GROUP_INDEX), is_terminating(group)));
                equal("PodGroups", Vec::from_iter(groups), [("0", false)])
            })
            .named("scale_down_after_recreation"),
    ]
}

/// Returns the key of the first Workload of `demo`. Its suffix is the FNV-1a hash of the UID, in
/// the form in which Go prints it.
fn workload() -> Key {
    let printed = "(types.UID)uid-LeaderWorkerSet-demo-1";
    let hash = printed.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    let digits = hash.to_string();
    // Kubernetes encodes decimal digits as these characters in generated names.
    let letter = |digit: u8| char::from(b"456789bcdf"[usize::from(digit - b'0')]);
    let suffix: String = digits.bytes().map(letter).collect();
    key(Kind::Workload, &format!("demo-{suffix}"))
}

fn min_counts(expected: &'static [i64]) -> impl Check {
    move |world: &World| {
        let counts: Vec<_> = objects(world, Kind::PodGroup)
            .filter_map(min_count)
            .collect();
        equal("minCount of each PodGroup", counts, expected)
    }
}

fn bound_before_capacity_change(expected: usize) -> impl Check {
    move |world: &World| {
        let change = commits(world, Kind::Node).last().ok_or("no node exists")?;
        let bindings = commits(world, Kind::Pod).filter(|commit| {
            commit.version < change.version
                && commit.before.as_deref().and_then(node_name).is_none()
                && node_name(&commit.object).is_some()
        });
        equal("pods bound initially", bindings.count(), expected)
    }
}

/// Checks that the first object of a kind was not changed, and that no pod preceded its deletion.
fn waited_for_foreign(kind: Kind) -> impl Check {
    move |world: &World| {
        let first = commits(world, kind).next().ok_or("no foreign object")?;
        let first_pod = commits(world, Kind::Pod).next().ok_or("no pod")?;
        for commit in commits(world, kind).filter(|c| uid(&c.object) == uid(&first.object)) {
            ensure(!is_by_manager(commit), "the foreign object was changed")?;
            ensure(
                commit.version < first_pod.version,
                "a pod was created too early",
            )?;
        }
        serving_pods(6)(world)
    }
}
