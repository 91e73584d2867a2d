//! Drains, a node autoscaler and preemption against 4 groups with a `disruptionPolicy`.
//!
//! Every run checks the invariants `DisruptionBudget` and `DrainsEnd`. The seed also selects the
//! [`Set`]. See the [notation](super#notation) for the script actions.

use std::collections::BTreeMap;

use super::ds::{apply_spec, with_first_role};
use super::prelude::*;
use crate::actors::eviction::EVICTION;
use crate::actors::preemption::PREEMPTION;
use crate::actors::scheduler::pods_on;
use crate::invariants::objects::{group_of, group_size, starts_deletion};

const GROUPS: i64 = 4;
/// Enough capacity for all pods on any one node.
const AMPLE: NodeCapacity = [20; 3];
/// The number of pods that preempt others. It is enough to break every group.
const URGENT_PODS: i64 = GROUPS;

pub fn scenarios() -> Vec<Scenario> {
    let drains = || [Drain("node-a"), Drain("node-b")];
    let drift = || [Drift("node-a"), Drift("node-b")];
    vec![
        scripted("two_drains_at_once", move |set| {
            // The scheduler could otherwise put every pod on the node that is not drained.
            set.running(1)
                .with(|setup| setup.user_actions.insert(0, set_cordon("node-c", true)))
                .then([set_cordon("node-c", false)])
                .then(drains())
                .check(no_replacement_is_deleted)
        }),
        scripted("drains_while_the_manager_is_down", move |set| {
            set.running(1).then([StopAllManagers(60)]).then(drains())
        }),
        scripted(
            "workers_are_replaced_while_the_manager_is_down",
            replaced_workers,
        ),
        scripted("two_drains_that_may_take_two_groups", move |set| {
            set.running(2).then(drains())
        }),
        scripted("drain_waits_until_the_budget_opens", move |set| {
            set.running(0)
                .then([Drain("node-a"), Settle, set.set_max_unavailable(1)])
        }),
        scripted("autoscaler_waits_until_the_budget_opens", move |set| {
            set.running(0)
                .then(drift())
                .then([Settle, set.set_max_unavailable(1)])
        }),
        scripted("preemption_with_other_victims", preemption),
        Scenario::seeded(
            "drained_slice_restarts_in_a_free_rack",
            [8, 120],
            drained_slice,
        ),
        Scenario::seeded("random", [8, 600], random),
    ]
}

/// Runs a script without faults. No disruption may count as a restart.
fn scripted(name: &str, script: impl Fn(Set) -> Case + Sync + 'static) -> Scenario {
    Scenario::seeded(name, [8, 120], move |seed| {
        script(Set::of(seed))
            .check(no_restart_is_counted)
            .seed(seed)
    })
}

/// Replaces a worker of every group during an outage in which pods can be created, and starts a
/// drain just after the manager has returned.
fn replaced_workers(set: Set) -> Case {
    // A DisaggregatedSet has two more groups, which have no workers.
    let deletions = (0..6).map(|group| DisruptPod(group, 1, PodFault::Delete));
    set.running(1)
        .then([StopAllManagers(120), RejectPods(0)])
        .then(deletions)
        .then([Wait(121), Drain("node-a")])
        .check(recreations_keep_the_budget)
}

/// Drains the rack of one of two slices that are each tied to a rack. Each node is a rack.
fn drained_slice(seed: u64) -> Case {
    let set = Set::of(seed);
    let mut manifest = set.ds(1);
    manifest["spec"]["placementPolicy"] = json!({"type": "ExclusiveSlice", "topology": "rack"});
    Case::ds_with_real_children(manifest)
        .with(|setup| (setup.pdbs, setup.node_capacity) = (true, Some([20, 20, 0])))
        .termination_seconds(10)
        .then([Settle, SetCapacity(AMPLE), Drain("node-a")])
        .check(|world| {
            let left = pods_on(&world.store, "node-a").count();
            equal("pods on the drained rack", left, 0)
        })
        .check(serving_pods(
            usize::try_from(GROUPS * set.size + 2).unwrap(),
        ))
        .check(no_replacement_is_deleted)
        .seed(seed)
}

/// Fills the nodes with batch pods, and then adds urgent ones. The set has the lowest priority, so
/// only its budget makes the scheduler choose the batch pods.
fn preemption(set: Set) -> Case {
    let per_node = (set.pods() + URGENT_PODS + 2) / 3;
    let pod = |name: String, priority: i64, policy: &str| {
        let containers = json!([{"name": "main", "image": "v1"}]);
        let spec =
            json!({"priority": priority, "preemptionPolicy": policy, "containers": containers});
        Create(key(Kind::Pod, &name), json!({"spec": spec}))
    };
    let batch = (set.pods()..3 * per_node).map(|n| pod(format!("batch-{n}"), 1, "Never"));
    let urgent = (0..URGENT_PODS).map(|n| pod(format!("urgent-{n}"), 2, "PreemptLowerPriority"));
    set.running(1)
        .with(|setup| setup.node_capacity = Some([per_node; 3]))
        .then(batch)
        .then([Wait(10)])
        .then(urgent)
        .then([Wait(60), SetCapacity(AMPLE)])
        .check(a_group_is_preempted)
}

/// Disrupts two nodes under control plane faults, with or without an absence of the manager.
fn random(seed: u64) -> Case {
    let mut rng = Rng::new(seed.wrapping_mul(7919));
    let mut script = vec![
        Drain("node-a"),
        rng.choose(&[Drain("node-b"), Drift("node-b")]),
    ];
    let absence = StopAllManagers(rng.u64(..60));
    match rng.u64(..3) {
        0 => script.insert(0, absence),
        1 => script.extend([Wait(rng.u64(..40)), absence]),
        _ => {}
    }
    // On top of an absence, rejections would make workloads back off for longer than a run waits.
    let faults = Faults {
        reject_pods: 0.0,
        ..Faults::control_plane()
    };
    Set::of(seed)
        .created(rng.i64(1..=2))
        .then([UntilProtected])
        .then(script)
        .faults(faults, 4_000 + rng.u64(..6_000))
        .seed(seed)
}

/// The set under test. A DisaggregatedSet has 2 slices, each with 2 groups of the role `a`, which
/// has the policy, and one pod of the role `b`.
#[derive(Clone, Copy)]
struct Set {
    is_disaggregated: bool,
    identity: &'static str,
    size: i64,
}

impl Set {
    /// The first 8 seeds cover every combination.
    fn of(seed: u64) -> Self {
        Self {
            is_disaggregated: seed % 2 == 1,
            identity: if seed % 4 < 2 { "Ordinal" } else { "Hash" },
            size: if seed % 8 < 4 { 2 } else { 4 },
        }
    }

    fn running(self, max_unavailable: i64) -> Case {
        self.created(max_unavailable).then([Settle])
    }

    fn created(self, max_unavailable: i64) -> Case {
        let case = if self.is_disaggregated {
            Case::ds_with_real_children(self.ds(max_unavailable))
        } else {
            Case::lws(LwsSpec::new(GROUPS, self.size).with(self.fields(max_unavailable)))
        };
        case.with(|setup| (setup.pdbs, setup.node_capacity) = (true, Some(AMPLE)))
            .termination_seconds(10)
    }

    fn set_max_unavailable(self, groups: i64) -> UserAction {
        if self.is_disaggregated {
            apply_spec(self.ds(groups))
        } else {
            Edit(self.fields(groups))
        }
    }

    fn ds(self, max_unavailable: i64) -> Value {
        let spec = DsSpec {
            slices: 2,
            ..DsSpec::uniform(&[GROUPS / 2, 1], (1, 0))
        };
        with_first_role(&spec, self.fields(max_unavailable))
    }

    /// Returns fields of a LeaderWorkerSet spec. Restarts are counted only if they have a limit.
    fn fields(self, max_unavailable: i64) -> Value {
        json!({
            "groupIdentity": self.identity,
            "disruptionPolicy": {"maxUnavailable": max_unavailable},
            "leaderWorkerTemplate": {"size": self.size, "maxGroupRestarts": 100},
        })
    }

    fn pods(self) -> i64 {
        GROUPS * self.size + if self.is_disaggregated { 2 } else { 0 }
    }
}

/// Checks that each group is replaced once, although `kubectl drain` repeats its evictions by name.
fn no_replacement_is_deleted(world: &World) -> Result<(), String> {
    let first = commits(world, Kind::Pod)
        .find(|commit| commit.by == EVICTION)
        .ok_or("no pod was evicted")?;
    let originals = world.store.list_at(Kind::Pod, first.version);
    for commit in commits(world, Kind::Pod).filter(|commit| starts_deletion(commit)) {
        let original = originals.get(&commit.key);
        ensure(
            original.is_some_and(|pod| uid(pod) == uid(&commit.object)),
            format!("the replacement {} was deleted", commit.key),
        )?;
    }
    Ok(())
}

/// Checks that groups are recreated, and that all but one are whole each time.
fn recreations_keep_the_budget(world: &World) -> Result<(), String> {
    let deletions: Vec<_> = commits(world, Kind::Pod)
        .filter(|commit| {
            (is_by_manager(commit) || commit.by == EVICTION) && starts_deletion(commit)
        })
        .collect();
    for commit in &deletions {
        let pods = world.store.list_at(Kind::Pod, commit.version);
        let mut missing = BTreeMap::new();
        for pod in pods.values() {
            if is_serving(pod) && group_size(pod) > 1 {
                *missing.entry(group_of(pod)).or_insert(group_size(pod)) -= 1;
            }
        }
        let whole = missing.values().filter(|pods| **pods == 0).count() as i64;
        ensure(
            whole >= GROUPS - 1,
            format!("the deletion of {} leaves {whole} whole groups", commit.key),
        )?;
    }
    ensure(!deletions.is_empty(), "no group was recreated")
}

fn no_restart_is_counted(world: &World) -> Result<(), String> {
    commits(world, Kind::LeaderWorkerSet).try_for_each(|commit| {
        let counts = annotation(&commit.object, annotations::GROUP_RESTART_COUNTS);
        equal("restart counts", counts, "")
    })
}

/// Checks that the scheduler used what the budget allows.
fn a_group_is_preempted(world: &World) -> Result<(), String> {
    let is_preempted = commits(world, Kind::Pod)
        .any(|commit| commit.by == PREEMPTION && group_size(&commit.object) > 1);
    ensure(is_preempted, "no pod of a protected group was preempted")
}
