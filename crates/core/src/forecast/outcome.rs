//! Predicts the outcome of a drain, a rollout, a crash and a lost node. The inputs are the
//! replicas, the rollout limits, the policies and the free capacity.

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

/// The predicted effect of a drain, a rollout, a crash or a lost node. The variants are ordered
/// from best to worst. All outage durations are estimates.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(
    tag = "outcome",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub enum PredictedOutcome {
    /// Serving is not affected: each group keeps serving until its replacement is ready.
    Serves,
    /// Each group keeps serving until its replacement is ready, if the model loads within
    /// `waitForReplacementSeconds`. The actual load time is unknown.
    ServesIfLoadedInTime {
        /// The value of `waitForReplacementSeconds`.
        wait_seconds: i64,
    },
    /// The model serves with fewer groups.
    Degraded,
    /// `partition` keeps the rollout from updating all groups.
    Paused,
    /// The old groups keep serving, but the drain or rollout cannot finish until capacity is added.
    WaitsForCapacity,
    /// The old groups keep serving, but the rollout may stall: slices that update at once can split
    /// the free capacity so that none of them has enough.
    MayStall,
    /// The old groups keep serving, but the set's limits prevent the drain or rollout from ever
    /// finishing.
    Blocked,
    /// The model survives one drain, but nothing prevents further drains from stopping all groups.
    Unprotected,
    /// The pods have no readiness probe, so an old group stops while its replacement is still
    /// loading the model.
    Unprobed,
    /// The model loads too slowly: `waitForReplacementSeconds` expires and the old group is
    /// evicted. The model is then down until the replacement is ready.
    LoadsTooLong {
        /// The length of the outage in seconds.
        seconds: i64,
        /// The value of `waitForReplacementSeconds`.
        wait_seconds: i64,
    },
    /// The model is down until a replacement has loaded it.
    Down {
        /// The length of the outage in seconds, if the model's load time is known.
        seconds: Option<i64>,
    },
    /// The model is down until the node returns or another node is added.
    DownUntilCapacity,
    /// The model is down until the node returns or its Node object is deleted. Free capacity does
    /// not help.
    DownUntilNodeReturns,
    /// The outcome depends on free capacity, which could not be estimated.
    DependsOnCapacity {
        /// The outcome if the cluster has free capacity.
        with_capacity: Box<PredictedOutcome>,
        /// The outcome if the cluster lacks capacity.
        without_capacity: Box<PredictedOutcome>,
    },
}

impl PredictedOutcome {
    /// Resolves `DependsOnCapacity` to one of its outcomes. `assumed` says whether to assume that
    /// the cluster has free capacity.
    pub(super) fn given(&self, assumed: bool) -> &Self {
        match self {
            Self::DependsOnCapacity { with_capacity, .. } if assumed => with_capacity,
            Self::DependsOnCapacity {
                without_capacity, ..
            } => without_capacity,
            certain => certain,
        }
    }

    /// Calls `decide` twice: assuming that unknown capacity is free, and assuming that it is not.
    /// Returns `DependsOnCapacity` if the results differ.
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

    /// Replaces an outcome in which the model keeps serving with `Unprobed` if the pods have no
    /// probe. Without a probe, a new group counts as ready before it can serve.
    fn unless_unprobed(self, has_probe: bool) -> Self {
        if !has_probe && self <= Self::Degraded {
            Self::Unprobed
        } else {
            self
        }
    }
}

/// The predicted outcomes of a drain, a rollout, a crash and a lost node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PredictedOutcomes {
    /// The outcome of draining one node, which stays cordoned.
    pub drain: PredictedOutcome,
    /// The outcome of a rollout to a valid template that has the same resource requests.
    pub rollout: PredictedOutcome,
    /// The outcome of a crash of one pod.
    pub crash: PredictedOutcome,
    /// The outcome if one node becomes unreachable.
    pub lost_node: PredictedOutcome,
}

impl PredictedOutcomes {
    pub(super) fn predict(set: &Set<'_>, capacities: &Capacities) -> Self {
        let critical_nodes = set.critical_nodes();
        let units = zip(&set.units, &capacities.without_node);
        let affected =
            units.map(|(unit, capacity)| AffectedUnit::new(set, unit, capacity, &critical_nodes));
        let affected = Vec::from_iter(affected);
        let has_probes = set.units.iter().all(Unit::has_probe);
        Self {
            drain: PredictedOutcome::for_any_capacity(|assumed| {
                worst(
                    affected
                        .iter()
                        .map(|it| it.drain(assumed).unless_unprobed(it.unit.has_probe())),
                )
            }),
            rollout: PredictedOutcome::for_any_capacity(|assumed| {
                rollout(set, capacities, assumed).unless_unprobed(has_probes)
            }),
            crash: worst(affected.iter().map(AffectedUnit::crash)),
            lost_node: PredictedOutcome::for_any_capacity(|assumed| {
                worst(affected.iter().map(|it| it.lost_node(assumed)))
            }),
        }
    }
}

fn worst(outcomes: impl Iterator<Item = PredictedOutcome>) -> PredictedOutcome {
    outcomes.max().unwrap_or(PredictedOutcome::Serves)
}

fn rollout(set: &Set<'_>, capacities: &Capacities, assumed: bool) -> PredictedOutcome {
    if set.has_partition {
        return PredictedOutcome::Paused;
    }
    if set.stalls_under_kueue() {
        return PredictedOutcome::Blocked;
    }
    let previous = set.previous();
    let old = previous.as_ref().unwrap_or(set);
    let stopped = if set.updating_slices < set.slices.min(old.slices) {
        PredictedOutcome::Degraded
    } else {
        PredictedOutcome::Down {
            seconds: set.load_seconds(),
        }
    };
    let keeps_its_groups = |unit: &Unit<'_>| unit.limits.max_unavailable == 0 || unit.replicas == 1;
    let has_capacity = capacities.rollout_at_once.fits(assumed);
    match outage(old, set) {
        Outage::AtOnce => stopped,
        Outage::WithoutCapacity if !has_capacity => stopped,
        _ if !set.units.iter().any(Unit::needs_added_group) => PredictedOutcome::Degraded,
        _ if has_capacity && set.units.iter().all(keeps_its_groups) => PredictedOutcome::Serves,
        _ if has_capacity => PredictedOutcome::Degraded,
        _ if capacities.rollout.fits(assumed) => PredictedOutcome::MayStall,
        _ => PredictedOutcome::WaitsForCapacity,
    }
}

/// Returns whether the limits let a rollout from `old` to `new` take a whole slice out of service:
/// never, only without free capacity, or at once.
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

/// A role or sub-role that is affected by a drain, a crash or a lost node.
struct AffectedUnit<'a> {
    set: &'a Set<'a>,
    unit: &'a Unit<'a>,
    capacity: &'a CapacityWithoutNode,
    /// Whether losing a single node of this role would stop the model.
    depends_on_one_node: bool,
    load_seconds: Option<i64>,
}

impl<'a> AffectedUnit<'a> {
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

    fn drain(&self, assumed: bool) -> PredictedOutcome {
        let role_groups = self.unit.role_replicas.saturating_mul(self.set.slices);
        let kept = self
            .unit
            .spec
            .disruption_policy
            .as_ref()
            .and_then(|policy| min_available(policy, u32::try_from(role_groups).ok()?));
        let Some(evictable) = role_groups.checked_sub(kept.unwrap_or(0).into()) else {
            return PredictedOutcome::Blocked;
        };
        let may_evict_all = evictable >= self.unit.replicas * self.set.slices;
        let stops_model = may_evict_all && self.depends_on_one_node;
        let wait = self.unit.wait_seconds();
        if let Some(wait_seconds) = wait
            && self.capacity.surge_group.fits(assumed)
        {
            return match self.load_seconds {
                _ if evictable == 0 => PredictedOutcome::Serves,
                None => PredictedOutcome::ServesIfLoadedInTime { wait_seconds },
                Some(load) if load <= wait_seconds => PredictedOutcome::Serves,
                Some(load) if stops_model => PredictedOutcome::LoadsTooLong {
                    seconds: load - wait_seconds,
                    wait_seconds,
                },
                Some(_) => PredictedOutcome::Degraded,
            };
        }
        if evictable == 0 && wait.is_none() {
            PredictedOutcome::Blocked
        } else if stops_model {
            self.replaced_after(0, assumed)
        } else if may_evict_all {
            PredictedOutcome::Unprotected
        } else if evictable == 0
            || (self.depends_on_one_node && !self.capacity.replacement.fits(assumed))
        {
            PredictedOutcome::WaitsForCapacity
        } else {
            PredictedOutcome::Degraded
        }
    }

    fn crash(&self) -> PredictedOutcome {
        if self.set.has_one_group_of(self.unit) {
            self.down_after(0)
        } else {
            PredictedOutcome::Degraded
        }
    }

    fn lost_node(&self, assumed: bool) -> PredictedOutcome {
        if !self.depends_on_one_node {
            return PredictedOutcome::Degraded;
        }
        let spec = &self.unit.spec;
        let (policy, template) = (spec.failure_policy.as_ref(), &spec.leader_worker_template);
        let delay = policy.and_then(|it| it.node_lost_after_seconds(template));
        let delay = delay.map_or(EVICTION_SECONDS, i64::from);
        // A replacement that reuses the old pod names can start only after the old pods are gone.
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

    /// Returns the outcome of a lost node if its pods cannot be deleted, so that no replacement can
    /// reuse their names. Only a surge group (an extra group with new pod names) can then restore
    /// service.
    fn lost_index(&self, assumed: bool) -> PredictedOutcome {
        let spec = &self.unit.spec;
        let policy = spec.failure_policy.clone().unwrap_or_default();
        let delay = policy.node_lost_after_seconds(&spec.leader_worker_template);
        match (self.unit.wait_seconds(), delay) {
            (Some(_), Some(delay)) if self.capacity.surge_group.fits(assumed) => {
                self.down_after(delay.into())
            }
            (Some(_), Some(_)) => PredictedOutcome::DownUntilCapacity,
            _ => PredictedOutcome::DownUntilNodeReturns,
        }
    }

    /// Returns the outage if the pods of a removed node are recreated after `delay` seconds.
    fn replaced_after(&self, delay: i64, assumed: bool) -> PredictedOutcome {
        if self.capacity.replacement.fits(assumed) {
            self.down_after(delay)
        } else {
            PredictedOutcome::DownUntilCapacity
        }
    }

    /// Returns the outage if a replacement begins to load after `delay` seconds.
    fn down_after(&self, delay: i64) -> PredictedOutcome {
        PredictedOutcome::Down {
            seconds: self.load_seconds.map(|load| load.saturating_add(delay)),
        }
    }
}
