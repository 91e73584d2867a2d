//! Drains under `waitForReplacementSeconds`, which starts a surge group before an eviction.
//!
//! The seed also selects the kind of set and its group identity. See the [notation](super#notation)
//! for the script actions.

use std::collections::BTreeMap;

use lws_api::names::ds_label;
use lws_model::state::replacements::{self, Cause};

use super::experiment::{Experiment, Incident, Outcome, WAIT};
use super::prelude::*;
use crate::actors::eviction::EVICTION;
use crate::actors::kubelet::UNREADY_LABEL;
use crate::apiserver::Commit;
use crate::invariants::objects::{eviction_surge, starts_deletion};
use crate::invariants::updated::{IMAGE, count_complete_groups};

const SIZE: i64 = 2;
/// Enough capacity for all pods on any one node.
const AMPLE: NodeCapacity = [30; 3];
/// Long enough to replace and evict all groups, one after another.
const LONG_WAIT: i64 = 600;
/// The eviction-request annotation must expire, after twice this time, before a run counts as
/// converged.
const SHORT_WAIT: i64 = 60;

pub fn scenarios() -> Vec<Scenario> {
    vec![
        scripted("single_group", |set| set.drained(1, 0)),
        scripted("three_groups_one_at_a_time", |set| set.drained(3, 1)),
        scripted("two_groups_at_once", |set| set.drained(3, 2)),
        scripted("stale_pod_cache", |set| {
            set.drained(2, 1).then([Wait(4), StallWatch(Kind::Pod, 30)])
        }),
        scripted("manager_crash", |set| {
            // The webhook fails open, so another replica has to serve it meanwhile.
            set.drained(2, 1)
                .with(|setup| (setup.processes, setup.election) = (2, true))
                .then([Wait(7), CrashManager])
        }),
        scripted("rollout_while_only_the_surge_group_serves", |set| {
            let update = if set.is_disaggregated {
                images("v2")
            } else {
                image("v2")
            };
            set.drained(1, 1)
                .then([Wait(15), update])
                .check(all_updated)
        }),
        scripted("drain_while_probes_fail", |set| {
            set.with_failing_probes(Drain("node-a"))
        }),
        scripted("rollout_while_probes_fail", |set| {
            let update = if set.is_disaggregated {
                images("v2")
            } else {
                image("v2")
            };
            set.with_failing_probes(update).check(all_updated)
        }),
        scripted(
            "bad_rollout_while_the_surge_group_loads",
            Set::with_bad_rollout,
        ),
        scripted("cancelled_drain", |set| {
            set.running(spec(1, SHORT_WAIT), AMPLE)
                .then([DisruptPod(0, 1, PodFault::RequestEviction)])
                .check(max_eviction_surge(1))
                .check(only_the_original_pods_remain)
        }),
        scripted("full_cluster", |set| {
            set.drained_without_capacity(1)
                .then([Settle, SetCapacity(AMPLE)])
                .check(eviction_follows_the_wait)
        }),
        scripted("full_cluster_with_a_closed_budget", |set| {
            set.drained_without_capacity(0)
                .then([Wait(SHORT_WAIT as u64 + 10), SetCapacity(AMPLE)])
                .check(each_role_keeps_serving(1))
        }),
    ]
}

/// Any 4 successive seeds cover every [`Set`].
fn scripted(name: &str, script: impl Fn(Set) -> Case + Sync + 'static) -> Scenario {
    Scenario::seeded(name, [4, 60], move |seed| {
        let set = Set {
            is_disaggregated: seed % 2 == 1,
            identity: if seed % 4 < 2 { "Ordinal" } else { "Hash" },
        };
        script(set).seed(seed)
    })
}

fn spec(groups: i64, wait: i64) -> LwsSpec {
    LwsSpec::new(groups, SIZE)
        .with(json!({"disruptionPolicy": {"waitForReplacementSeconds": wait}}))
}

/// A LeaderWorkerSet, or a DisaggregatedSet with two equal roles.
#[derive(Clone, Copy)]
struct Set {
    is_disaggregated: bool,
    identity: &'static str,
}

impl Set {
    fn running(self, spec: LwsSpec, capacity: NodeCapacity) -> Case {
        let spec = spec.with(json!({"groupIdentity": self.identity}));
        let case = if self.is_disaggregated {
            let mut manifest = DsSpec::new([]).manifest();
            let roles = ["a", "b"].map(|name| json!({"name": name, "spec": spec.0}));
            manifest["spec"]["roles"] = json!(roles);
            Case::ds_with_real_children(manifest)
        } else {
            Case::lws(spec)
        };
        case.with(|setup| (setup.pdbs, setup.node_capacity) = (true, Some(capacity)))
            .termination_seconds(10)
            .then([Settle])
    }

    /// Drains the node that has all groups. The budget would let one go without a replacement.
    fn drained(self, groups: i64, max_surge: i64) -> Case {
        let spec = spec(groups, LONG_WAIT).limits(max_surge, i64::from(max_surge == 0));
        self.running(spec, [AMPLE[0], 0, 0])
            .then([SetCapacity(AMPLE), Drain("node-a")])
            .check(each_role_keeps_serving(groups))
            .check(max_eviction_surge(max_surge.max(1)))
    }

    /// Takes `action` on a full cluster, while the only leader of each role fails its probe for 15
    /// seconds. Capacity is added afterwards.
    fn with_failing_probes(self, action: UserAction) -> Case {
        let roles: usize = if self.is_disaggregated { 2 } else { 1 };
        self.running(spec(1, LONG_WAIT).limits(1, 0), [roles as i64 * SIZE, 0, 0])
            .then([Wait(60)])
            .then((0..roles).map(|group| DisruptPod(group, 0, PodFault::StayUnready)))
            .then([Wait(5), action, Wait(10)])
            .then((0..roles).map(|group| DisruptPod(group, 0, PodFault::SidecarUp)))
            .then([Wait(5), SetCapacity(AMPLE)])
            .check(no_pod_is_deleted_while_its_probe_fails)
    }

    /// Drains the only group, with free capacity for one more, and applies a bad image while the
    /// surge group loads.
    fn with_bad_rollout(self) -> Case {
        let is_hash = self.identity == "Hash";
        // An Ordinal index needs nodes to return to.
        let returns = if is_hash { None } else { Some(0) };
        let experiment = Experiment {
            replicas: vec![1; 1 + usize::from(self.is_disaggregated)],
            is_hash,
            limits: (1, 0),
            free_pods: SIZE,
            policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
            events: vec![
                (1, Incident::Drain(0, returns)),
                (100, Incident::Rollout(BROKEN)),
            ],
            ..Experiment::default()
        };
        experiment.with_policies().check(move |world: &World| {
            let outcome = Outcome::of(world, &experiment);
            equal("seconds down", outcome.down_seconds, 0)?;
            equal("waiting drains", outcome.waiting_drains.len(), 0)?;
            let has_begun =
                commits(world, Kind::Pod).any(|it| str_at(&it.object, IMAGE) == Some(BROKEN));
            equal("the rollout has begun", has_begun, true)
        })
    }

    /// Drains a node that has one pod, while the other nodes are full.
    fn drained_without_capacity(self, max_unavailable: i64) -> Case {
        let pods = if self.is_disaggregated {
            2 * SIZE
        } else {
            SIZE
        };
        let budget = json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}});
        self.running(spec(1, SHORT_WAIT).with(budget), [1, pods - 1, 0])
            .then([Drain("node-a")])
    }
}

fn first_mark(world: &World) -> Result<&Commit, &'static str> {
    commits(world, Kind::Pod)
        .find(|commit| !annotation(&commit.object, annotations::EVICTION_REQUESTED).is_empty())
        .ok_or("no leader was marked")
}

/// Checks the number of groups whose pods all serve, after each write since the first eviction
/// request.
fn each_role_keeps_serving(groups: i64) -> impl Check {
    move |world: &World| {
        let start = first_mark(world)?.version;
        let mut pods: BTreeMap<&Key, &Value> = BTreeMap::new();
        for commit in commits(world, Kind::Pod) {
            match commit.change {
                Change::Deleted => pods.remove(&commit.key),
                _ => pods.insert(&commit.key, &*commit.object),
            };
            let role = label(&commit.object, ds_label::ROLE);
            let peers = pods.values().copied();
            let peers = peers.filter(|pod| label(pod, ds_label::ROLE) == role);
            let (serving, version) = (count_complete_groups(peers, is_serving), commit.version);
            if version >= start && serving < groups {
                return Err(format!("only {serving} groups serve at version {version}"));
            }
        }
        Ok(())
    }
}

/// Checks the highest number of surge groups that the evictions of one set waited for at once. An
/// Ordinal set also keeps a surge group for each evicted index that has yet to return.
fn max_eviction_surge(expected: i64) -> impl Check {
    move |world: &World| {
        let counts = world.store.log().iter().map(|commit| {
            let entries =
                replacements::parse(annotation(&commit.object, annotations::REPLACEMENTS));
            let returning = entries.iter().filter(|it| it.cause != Cause::Eviction);
            let awaited =
                entries.iter().filter(|it| it.replacement.is_some()).count() - returning.count();
            match commit.key.kind {
                Kind::StatefulSet => awaited as i64,
                _ => eviction_surge(&commit.object),
            }
        });
        equal("most surge groups", counts.max(), Some(expected))
    }
}

fn no_pod_is_deleted_while_its_probe_fails(world: &World) -> Result<(), String> {
    commits(world, Kind::Pod)
        .filter(|commit| !label(&commit.object, UNREADY_LABEL).is_empty())
        .try_for_each(|commit| {
            ensure(
                !starts_deletion(commit),
                format!("{} was deleted", commit.key),
            )
        })
}

fn only_the_original_pods_remain(world: &World) -> Result<(), String> {
    let originals = world.store.list_at(Kind::Pod, first_mark(world)?.version);
    let expected: Vec<_> = originals.values().map(|pod| uid(pod)).collect();
    let actual: Vec<_> = objects(world, Kind::Pod).map(uid).collect();
    equal("pods", actual, expected)
}

/// Checks that the drain's first retry after the wait passes.
fn eviction_follows_the_wait(world: &World) -> Result<(), String> {
    let eviction = commits(world, Kind::Pod)
        .find(|commit| commit.by == EVICTION)
        .ok_or("no pod was evicted")?;
    let waited = eviction.at.duration_since(first_mark(world)?.at).as_secs();
    ensure(
        (SHORT_WAIT..SHORT_WAIT + 10).contains(&waited),
        format!("the eviction waited for {waited} s"),
    )
}
