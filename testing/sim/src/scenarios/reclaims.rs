//! Partially scheduled groups on nodes that cannot hold all groups, with
//! `schedulingDeadlineSeconds`.
//!
//! Every run also checks the properties in [`crate::invariants::capacity`]. See the
//! [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::crashes;
use super::prelude::*;
use crate::actors::scheduler::is_gated;
use crate::invariants::capacity::serving_groups;
use crate::invariants::objects::starts_deletion;

const AMPLE: NodeCapacity = [9; 3];

pub fn scenarios() -> Vec<Scenario> {
    let mut all = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        let spec = |replicas, size| {
            with_deadline(LwsSpec::new(replicas, size)).with(json!({"groupIdentity": identity}))
        };
        let name = |name: &str| format!("{}_{name}", identity.to_lowercase());
        let exclusive =
            json!({"placementPolicy": {"type": "ExclusiveTopology", "topology": "rack"}});
        let unlimited = json!({"capacityPolicy": null});
        let [two_sets, one_without_policy] =
            [spec(1, 2), spec(1, 2).with(unlimited.clone())].map(|other| {
                // With LeaderReady, both leaders usually take a node before any worker exists.
                let ready = json!({"startupPolicy": "LeaderReady"});
                blocked(spec(1, 2).with(ready.clone()), other.with(ready))
            });
        all.extend([
            on_nodes([2, 2, 2], spec(4, 3).max_restarts(0))
                .then([Settle, SetCapacity([4, 4, 4])])
                .check(serving(4))
                .check(no_failure_recorded)
                .named(&name("groups_that_fit_serve")),
            on_nodes(
                [2, 2, 2],
                spec(4, 3).with(json!({"startupPolicy": "LeaderReady"})),
            )
            .check(serving(2))
            .named(&name("leader_ready")),
            on_nodes(
                [1, 1, 1],
                spec(6, 3).with(json!({"startupPolicy": "LeaderReady"})),
            )
            .check(serving(1))
            .named(&name("waiting_leaders_take_the_freed_capacity")),
            on_nodes(AMPLE, spec(4, 3))
                .check(no_pod_deleted)
                .named(&name("enough_capacity")),
            on_nodes([2, 2, 2], spec(4, 3).with(unlimited.clone()))
                .check(no_pod_deleted)
                .named(&name("without_policy")),
            two_sets.check(serving(1)).named(&name("two_sets")),
            one_without_policy
                .check(no_pod_deleted)
                .named(&name("other_set_has_no_policy")),
            on_nodes([1, 1, 1], spec(2, 3))
                .then([Wait(10), StallWatch(Kind::Pod, 200), SetCapacity(AMPLE)])
                .check(no_pod_deleted)
                .named(&name("capacity_appears_while_the_pod_watch_stalls")),
            on_nodes([2, 2, 2], spec(4, 3))
                .termination_seconds(20)
                .then([Wait(35), Edit(unlimited)])
                .check(nothing_is_gated)
                .named(&name("policy_is_removed_during_a_reclaim")),
            blocked(spec(1, 3), spec(1, 3))
                .with(|setup| setup.node_capacity = Some([2, 2, 0]))
                .termination_seconds(20)
                .then([Wait(35), delete(demo())])
                .check(serving(1))
                .named(&name("competitor_is_deleted_during_a_reclaim")),
            on_nodes([2, 0, 0], spec(1, 3).with(exclusive.clone()))
                .then([Wait(10), SetCapacity([2, 2, 3])])
                .check(serving(1))
                .check(|world| at_most("reclaims", reclaim_times(world).len(), 2))
                .named(&name("exclusive_group_finds_the_rack_that_fits")),
            on_nodes([2, 2, 2], spec(1, 3).with(exclusive))
                .check(retries_back_off)
                .named(&name("no_rack_fits")),
            crashes::case_at_every_request(
                &name("crashes"),
                // The seed of a crash scenario is fixed, and these groups always block each other.
                on_nodes(
                    [0, 0, 0],
                    spec(2, 2).with(json!({"startupPolicy": "LeaderReady"})),
                )
                .then([Settle, SetCapacity([1, 1, 0])])
                .check(serving(1))
                .check(|world| at_most("reclaims", reclaim_times(world).len(), 2)),
            ),
            Scenario::random(&name("random"), [30, 2_000], move |rng| {
                random(identity, rng)
            }),
        ]);
    }
    all.push(
        disaggregated()
            .check(serving(2))
            .check(nothing_is_gated)
            .named("ds_groups_that_fit_serve"),
    );
    all.push(Scenario::random("ds_random", [10, 500], |rng| {
        let capacity = [(); 3].map(|()| rng.i64(1..=3));
        // A DisaggregatedSet run ends after 150 quiet seconds, sooner than a clock jump wears off.
        let faults = Faults {
            clock: 0.0,
            ..Faults::control_plane()
        };
        disaggregated()
            .with(|setup| setup.node_capacity = Some(capacity))
            .faults(faults, 2500)
    }));
    all
}

fn with_deadline(spec: LwsSpec) -> LwsSpec {
    let containers =
        json!([{"name": "main", "image": "v1", "resources": {"limits": {"example.com/gpu": "1"}}}]);
    let policy = json!({"schedulingDeadlineSeconds": 30, "avoidNodes": {"afterFailures": 0}});
    spec.template(json!({"workerTemplate": {"spec": {"containers": containers}}}))
        .with(json!({"capacityPolicy": policy}))
}

/// `capacity` is the number of pods that each of the three nodes can hold.
fn on_nodes(capacity: NodeCapacity, spec: LwsSpec) -> Case {
    Case::lws(spec).with(|setup| setup.node_capacity = Some(capacity))
}

/// Creates `demo` and a second set, `other`, on nodes that hold two pods.
fn blocked(first: LwsSpec, second: LwsSpec) -> Case {
    let mut manifest = second.manifest();
    manifest["metadata"]["name"] = json!("other");
    on_nodes([1, 1, 0], first).then([Create(key(Kind::LeaderWorkerSet, "other"), manifest)])
}

/// Creates two Hash roles of 2 groups of 3 pods, on nodes that hold six.
fn disaggregated() -> Case {
    let mut manifest = DsSpec::uniform(&[2, 2], (1, 0)).manifest();
    for role in manifest["spec"]["roles"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        let spec = LwsSpec(role["spec"].take())
            .hash()
            .template(json!({"size": 3}));
        role["spec"] = with_deadline(spec).0;
    }
    Case::ds_with_real_children(manifest).with(|setup| setup.node_capacity = Some([2, 2, 2]))
}

fn random(identity: &str, rng: &mut Rng) -> Case {
    let spec = with_deadline(LwsSpec::new(rng.i64(2..=5), rng.i64(2..=3))).with(json!({
        "groupIdentity": identity,
        "startupPolicy": rng.choose(&["LeaderCreated", "LeaderReady"]),
    }));
    let faults = Faults {
        pod_failure: rng.choose(&[0.0, 0.01]),
        ..Faults::control_plane()
    };
    on_nodes([(); 3].map(|()| rng.i64(0..=3)), spec)
        .termination_seconds(rng.choose(&[0, 20]))
        .faults(faults, 2500)
        .then([Wait(rng.u64(..120)), scale(rng.i64(2..=5))])
        .check(nothing_is_gated)
}

pub(super) fn serving(groups: usize) -> impl Check {
    move |world: &World| equal("serving groups", serving_groups(&world.store), groups)
}

fn nothing_is_gated(world: &World) -> Result<(), String> {
    let gated = objects(world, Kind::Pod).filter(|pod| is_gated(pod));
    equal("gated pods", gated.count(), 0)
}

fn no_failure_recorded(world: &World) -> Result<(), String> {
    commits(world, Kind::LeaderWorkerSet).try_for_each(|commit| {
        let counts = annotation(&commit.object, annotations::GROUP_RESTART_COUNTS);
        let failures = &commit.object["status"]["recentFailures"];
        ensure(
            counts.is_empty() && failures.is_null(),
            "a failure was recorded",
        )
    })
}

/// Returns the seconds at which the manager deleted a leader.
fn reclaim_times(world: &World) -> Vec<i64> {
    commits(world, Kind::Pod)
        .filter(|commit| is_by_manager(commit) && starts_deletion(commit))
        .map(|commit| commit.at.as_second())
        .collect()
}

fn retries_back_off(world: &World) -> Result<(), String> {
    let times = reclaim_times(world);
    ensure(times.len() >= 5, format!("too few reclaims: {times:?}"))?;
    times.windows(2).zip(1_u32..).try_for_each(|(pair, round)| {
        let delay = (30_i64 << round).min(3600);
        ensure(
            pair[1] - pair[0] >= delay - 1,
            format!("too soon: {times:?}"),
        )
    })
}
