//! Derives the cost of each event from the replicas, the limits, the policies and the room.

use std::collections::BTreeSet;
use std::iter::zip;

use lws_api::leaderworkerset::GroupIdentity;
use serde::Serialize;

use super::capacity::{Capacities, CapacityWithoutNode};
use super::requests::grace_seconds;
use super::set::{Set, Unit};
use crate::controllers::disaggregatedset::planner::{
    Outage, ReplicaCounts, RoleState, SliceRollout,
};
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::model::Kind;
use crate::policies::disruption::budget_spec::min_available;

/// The seconds after which Kubernetes evicts the pods of a lost node by default.
const EVICTION_SECONDS: i64 = 300;

/// The cost of an event, from the best case to the worst. The seconds of an outage are estimates.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(
    tag = "outcome",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub enum Outcome {
    /// Each group serves until its replacement does.
    Serves,
    /// The same, if the model loads in time, which is unknown.
    ServesIfLoadedInTime {
        /// `waitForReplacementSeconds`.
        wait_seconds: i64,
    },
    /// The model serves with fewer groups.
    Degraded,
    /// A partition holds the rollout.
    Paused,
    /// The old groups serve, and the drain or rollout does not end until there is room.
    WaitsForCapacity,
    /// The old groups serve, and the slices may split the room so that none finishes its rollout.
    MayStall,
    /// The old groups serve, and the limits never let the drain or rollout end.
    Blocked,
    /// The model survives one drain, but further ones can stop all its groups.
    Unprotected,
    /// Without a readiness probe, an old group stops while its replacement is still loading.
    Unprobed,
    /// The model is down from the end of the wait until the spare has loaded it.
    LoadsTooLong {
        /// The length of the outage.
        seconds: i64,
        /// `waitForReplacementSeconds`.
        wait_seconds: i64,
    },
    /// The model is down until a replacement has loaded it.
    Down {
        /// The length of the outage, if the time to load is known.
        seconds: Option<i64>,
    },
    /// The model is down until the node returns or another is added.
    DownUntilCapacity,
    /// The model is down until the node returns or its Node is deleted, however much room there is.
    DownUntilNodeReturns,
    /// The room is unknown, and makes a difference.
    DependsOnCapacity {
        /// The outcome if there is room.
        with_capacity: Box<Outcome>,
        /// The outcome if there is none.
        without_capacity: Box<Outcome>,
    },
}

impl Outcome {
    /// Returns the outcome if the room that is unknown is as `assumed`.
    pub(super) fn given(&self, assumed: bool) -> &Self {
        match self {
            Self::DependsOnCapacity { with_capacity, .. } if assumed => with_capacity,
            Self::DependsOnCapacity {
                without_capacity, ..
            } => without_capacity,
            certain => certain,
        }
    }

    /// Calls `decide` with both assumptions about the room that is unknown.
    fn for_any_capacity(decide: impl Fn(bool) -> Self) -> Self {
        let (with_capacity, without_capacity) = (decide(true), decide(false));
        if with_capacity == without_capacity {
            return with_capacity;
        }
        Self::DependsOnCapacity {
            with_capacity: Box::new(with_capacity),
            without_capacity: Box::new(without_capacity),
        }
    }

    /// Takes back a promise that depends on knowing when a new group serves.
    fn unless_unprobed(self, has_probe: bool) -> Self {
        if !has_probe && self <= Self::Degraded {
            Self::Unprobed
        } else {
            self
        }
    }
}

/// The cost of each event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcomes {
    /// A drain of one node, which stays cordoned.
    pub drain: Outcome,
    /// A rollout of a working template with the same requests.
    pub rollout: Outcome,
    /// A crash of one pod.
    pub crash: Outcome,
    /// One node becomes unreachable.
    pub lost_node: Outcome,
}

impl Outcomes {
    pub(super) fn predict(set: &Set<'_>, capacities: &Capacities) -> Self {
        let critical_nodes = set.critical_nodes();
        let units = zip(&set.units, &capacities.without_node);
        let targets =
            units.map(|(unit, capacity)| Target::new(set, unit, capacity, &critical_nodes));
        let targets = Vec::from_iter(targets);
        let has_probes = set.units.iter().all(Unit::has_probe);
        Self {
            drain: Outcome::for_any_capacity(|assumed| {
                worst(
                    targets
                        .iter()
                        .map(|it| it.drain(assumed).unless_unprobed(it.unit.has_probe())),
                )
            }),
            rollout: Outcome::for_any_capacity(|assumed| {
                rollout(set, capacities, assumed).unless_unprobed(has_probes)
            }),
            crash: worst(targets.iter().map(Target::crash)),
            lost_node: Outcome::for_any_capacity(|assumed| {
                worst(targets.iter().map(|it| it.lost_node(assumed)))
            }),
        }
    }
}

fn worst(outcomes: impl Iterator<Item = Outcome>) -> Outcome {
    outcomes.max().unwrap_or(Outcome::Serves)
}

fn rollout(set: &Set<'_>, capacities: &Capacities, assumed: bool) -> Outcome {
    if set.has_partition {
        return Outcome::Paused;
    }
    if set.stalls_under_kueue() {
        return Outcome::Blocked;
    }
    let previous = set.previous();
    let old = previous.as_ref().unwrap_or(set);
    let stopped = if set.updating_slices < set.slices.min(old.slices) {
        Outcome::Degraded
    } else {
        Outcome::Down {
            seconds: set.load_seconds(),
        }
    };
    let keeps_its_groups = |unit: &Unit<'_>| unit.limits.max_unavailable == 0 || unit.replicas == 1;
    let has_capacity = capacities.rollout_at_once.fits(assumed);
    match outage(old, set) {
        Outage::AtOnce => stopped,
        Outage::WithoutCapacity if !has_capacity => stopped,
        _ if !set.units.iter().any(Unit::needs_added_group) => Outcome::Degraded,
        _ if has_capacity && set.units.iter().all(keeps_its_groups) => Outcome::Serves,
        _ if has_capacity => Outcome::Degraded,
        _ if capacities.rollout.fits(assumed) => Outcome::MayStall,
        _ => Outcome::WaitsForCapacity,
    }
}

/// Returns when the limits let a slice stop serving in a rollout from `old` to `new`.
fn outage(old: &Set<'_>, new: &Set<'_>) -> Outage {
    if new.subject.kind == Kind::LeaderWorkerSet {
        let old_groups = u32::try_from(old.replicas_of("")).ok();
        let limits = new
            .units
            .first()
            .and_then(|unit| RolloutLimits::from_spec(&unit.spec).ok());
        return match limits {
            Some(limits) if limits.floor(old_groups) == 0 => Outage::AtOnce,
            Some(_) | None => Outage::Never,
        };
    }
    let removed = old
        .units
        .iter()
        .filter(|unit| new.replicas_of(&unit.name) == 0);
    let units = new.units.iter().chain(removed);
    let roles = units.clone().map(|unit| RoleState {
        desired: new.replicas_of(&unit.name),
        max_surge: unit.limits.max_surge,
        max_unavailable: unit.limits.max_unavailable,
        ..RoleState::default()
    });
    let old_counts = units.map(|unit| ReplicaCounts::all_ready(old.replicas_of(&unit.name)));
    Outage::of_slice(&SliceRollout {
        roles: roles.collect(),
        old: vec![old_counts.collect()],
        ..SliceRollout::default()
    })
}

/// A unit that a drain, a crash or a lost node hits.
struct Target<'a> {
    set: &'a Set<'a>,
    unit: &'a Unit<'a>,
    capacity: &'a CapacityWithoutNode,
    /// The model stops with one of the unit's nodes.
    depends_on_one_node: bool,
    load_seconds: Option<i64>,
}

impl<'a> Target<'a> {
    fn new(
        set: &'a Set<'a>,
        unit: &'a Unit<'a>,
        capacity: &'a CapacityWithoutNode,
        critical_nodes: &BTreeSet<&'a str>,
    ) -> Self {
        let is_critical = |slice: u64| !unit.shared_nodes(slice).is_disjoint(critical_nodes);
        Self {
            set,
            unit,
            capacity,
            depends_on_one_node: set.has_one_group_of(unit) || (0..set.slices).any(is_critical),
            load_seconds: unit.load_seconds(),
        }
    }

    fn drain(&self, assumed: bool) -> Outcome {
        let role_groups = self.unit.role_replicas.saturating_mul(self.set.slices);
        let kept = self
            .unit
            .spec
            .disruption_policy
            .as_ref()
            .and_then(|policy| min_available(policy, u32::try_from(role_groups).ok()?));
        let Some(evictable) = role_groups.checked_sub(kept.unwrap_or(0).into()) else {
            return Outcome::Blocked;
        };
        let may_evict_all = evictable >= self.unit.replicas * self.set.slices;
        let stops_model = may_evict_all && self.depends_on_one_node;
        let wait = self.unit.wait_seconds();
        if let Some(wait_seconds) = wait
            && self.capacity.surge_group.fits(assumed)
        {
            return match self.load_seconds {
                _ if evictable == 0 => Outcome::Serves,
                None => Outcome::ServesIfLoadedInTime { wait_seconds },
                Some(load) if load <= wait_seconds => Outcome::Serves,
                Some(load) if stops_model => Outcome::LoadsTooLong {
                    seconds: load - wait_seconds,
                    wait_seconds,
                },
                Some(_) => Outcome::Degraded,
            };
        }
        if evictable == 0 && wait.is_none() {
            Outcome::Blocked
        } else if stops_model {
            self.replaced_after(0, assumed)
        } else if may_evict_all {
            Outcome::Unprotected
        } else if evictable == 0
            || (self.depends_on_one_node && !self.capacity.replacement.fits(assumed))
        {
            Outcome::WaitsForCapacity
        } else {
            Outcome::Degraded
        }
    }

    fn crash(&self) -> Outcome {
        if self.set.has_one_group_of(self.unit) {
            self.down_after(0)
        } else {
            Outcome::Degraded
        }
    }

    fn lost_node(&self, assumed: bool) -> Outcome {
        if !self.depends_on_one_node {
            return Outcome::Degraded;
        }
        let spec = &self.unit.spec;
        let (policy, template) = (spec.failure_policy.as_ref(), &spec.leader_worker_template);
        let delay = policy.and_then(|it| it.node_lost_after_seconds(template));
        let delay = delay.map_or(EVICTION_SECONDS, i64::from);
        // A replacement with the old names can start only once the old pods are gone.
        let gets_new_names = spec.group_identity() == GroupIdentity::Hash
            && (template.recreates_groups() || self.unit.workers() == 0);
        if gets_new_names {
            self.replaced_after(delay, assumed)
        } else if let Some(seconds) = policy.and_then(|it| it.force_delete_after_seconds()) {
            let until_deleted = grace_seconds(&self.unit.leader).saturating_add(seconds.into());
            self.replaced_after(delay.saturating_add(until_deleted), assumed)
        } else {
            self.lost_index(assumed)
        }
    }

    /// Returns the outage of a group that keeps its names on a lost node, so only a spare can help.
    fn lost_index(&self, assumed: bool) -> Outcome {
        let spec = &self.unit.spec;
        let policy = spec.failure_policy.clone().unwrap_or_default();
        let delay = policy.node_lost_after_seconds(&spec.leader_worker_template);
        match (self.unit.wait_seconds(), delay) {
            (Some(_), Some(delay)) if self.capacity.surge_group.fits(assumed) => {
                self.down_after(delay.into())
            }
            (Some(_), Some(_)) => Outcome::DownUntilCapacity,
            _ => Outcome::DownUntilNodeReturns,
        }
    }

    /// Returns the outage if the pods of a node look for another after `delay` seconds.
    fn replaced_after(&self, delay: i64, assumed: bool) -> Outcome {
        if self.capacity.replacement.fits(assumed) {
            self.down_after(delay)
        } else {
            Outcome::DownUntilCapacity
        }
    }

    /// Returns the outage if a replacement begins to load after `delay` seconds.
    fn down_after(&self, delay: i64) -> Outcome {
        Outcome::Down {
            seconds: self.load_seconds.map(|load| load.saturating_add(delay)),
        }
    }
}
