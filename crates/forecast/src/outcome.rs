//! Predicts the outcome of a drain, a rollout, a crash and a lost node. The inputs are the
//! replicas, the rollout limits, the policies and the free capacity.

mod affected;

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;

use lws_api::leaderworkerset::{GroupIdentity, GroupReplacementPolicy};
use lws_disaggregatedset::planner::{Outage, ReplicaCounts, RoleState, SliceRollout};
use lws_leaderworkerset::limits::RolloutLimits;
use lws_model::Kind;
use lws_model::numbers::count;
use serde::Serialize;
use serde_json::Value;

use self::affected::{AffectedUnit, Exposure};
use super::budgets::Budgets;
use super::capacity::{Capacities, CapacityWithoutNodes, Reserved};
use super::cluster::ClusterIndex;
use super::competitors;
use super::object::node_of;
use super::requests::planned_stop_seconds;
use super::set::{Group, Manager, Set, Unit};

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
    /// `partition` or a canary keeps the rollout from updating all groups.
    Paused,
    /// The old groups keep serving, but the drain or rollout cannot finish until capacity is added.
    WaitsForCapacity,
    /// The ready groups keep serving, and the drain waits until the unready groups serve again.
    WaitsForGroups,
    /// The groups keep serving, and the drain waits until a PodDisruptionBudget of the user allows
    /// an eviction.
    WaitsForBudget,
    /// The old groups keep serving, and no rollout can start until the manager runs again.
    WaitsForManager,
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
    /// The scheduler may put all groups on one node. Draining or losing it then stops the model.
    MayShareNode,
    /// The model can be down until a replacement has loaded it. That depends on the timing of a
    /// rollout or another eviction, or on behavior of upstream that is not known.
    MayBeDown,
    /// The set competes with other evicted pods for free capacity that is not enough for all of
    /// them. The model is down if the others get the capacity.
    MayLoseCapacity,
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
    /// The model is down, possibly until the node returns. The new leader can be scheduled in its
    /// old topology domain, which is then too small for the group.
    MayStayDown,
    /// The model is down until the node returns or another node is added.
    DownUntilCapacity,
    /// The model is down until the node returns or its Node object is deleted. Free capacity does
    /// not help.
    DownUntilNodeReturns,
    /// The model is down until the node returns, because a volume is tied to that node.
    DownUntilVolumeReturns,
    /// The model is down until a PersistentVolumeClaim that is being deleted exists again.
    DownUntilClaimExists,
    /// The model is down until the manager runs again.
    DownUntilManagerRuns,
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
    pub fn given(&self, assumed: bool) -> &Self {
        match self {
            Self::DependsOnCapacity { with_capacity, .. } if assumed => with_capacity,
            Self::DependsOnCapacity {
                without_capacity, ..
            } => without_capacity,
            certain => certain,
        }
    }

    /// Returns whether the model certainly stops serving, whatever the free capacity.
    pub fn is_outage(&self) -> bool {
        *self.given(true) > Self::MayLoseCapacity
    }

    /// Returns whether the model certainly keeps serving, whatever the free capacity.
    pub fn keeps_serving(&self) -> bool {
        [self.given(true), self.given(false)]
            .into_iter()
            .all(|it| *it <= Self::Unprotected && !matches!(it, Self::ServesIfLoadedInTime { .. }))
    }

    /// Returns whether the model certainly keeps serving, and the operation certainly ends.
    pub fn is_safe(&self) -> bool {
        [self.given(true), self.given(false)]
            .into_iter()
            .all(|it| matches!(it, Self::Serves | Self::Degraded | Self::Unprotected))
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

    /// If the pods have no probe, replaces the [safe](Self::is_safe) outcomes with `Unprobed`.
    /// Without a probe, a new group counts as ready before it can serve.
    fn unless_unprobed(self, has_probe: bool) -> Self {
        if !has_probe && (self <= Self::Degraded || self == Self::Unprotected) {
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
    /// The outcome of draining the set's worst node, or the named nodes together. The nodes stay
    /// cordoned.
    pub drain: PredictedOutcome,
    /// The outcome of a rollout to a valid template that has the same resource requests.
    pub rollout: PredictedOutcome,
    /// The outcome of a crash of one pod.
    pub crash: PredictedOutcome,
    /// The outcome if one node becomes unreachable.
    pub lost_node: PredictedOutcome,
}

impl PredictedOutcomes {
    pub(crate) fn predict(set: &Set<'_>, capacities: &Capacities<'_>) -> Self {
        let critical = set.units_on_critical_nodes();
        let mut affected = Vec::new();
        let estimates = zip(&capacities.needs, &capacities.without_node);
        for (index, (unit, (needs, capacity))) in zip(&set.units, estimates).enumerate() {
            let exposure = if set.has_one_group_of(index) {
                Exposure::OneGroup
            } else if critical.contains(&index) {
                Exposure::SharedNodes
            } else if needs.may_share_node == Some(true) {
                Exposure::Unscheduled
            } else {
                Exposure::Redundant
            };
            affected.push(AffectedUnit::new(set, unit, needs, capacity, exposure, 1));
        }
        let restarts = zip(&affected, &capacities.after_restart);
        let has_probes = set.units.iter().all(Unit::has_probe);
        Self {
            drain: within_budgets(drain(&affected), set, capacities.snapshot, |_| true),
            rollout: PredictedOutcome::for_any_capacity(|assumed| {
                rollout(set, capacities, assumed).unless_unprobed(has_probes)
            }),
            crash: worst(restarts.map(|(it, capacity)| it.crash(capacity))),
            lost_node: PredictedOutcome::for_any_capacity(|assumed| {
                worst(affected.iter().map(|it| it.lost_node(assumed)))
            }),
        }
    }
}

/// Predicts for each set the outcome of draining the `drained` nodes together.
///
/// The order in which the scheduler places the evicted pods is unknown. The sets that need free
/// capacity to keep serving are placed first here, so an outage is predicted only if it occurs even
/// in that order. If a competing set or pod then does not fit, those sets get `MayLoseCapacity`.
// Test: `neighbor_that_keeps_serving_anyway_can_take_the_free_nodes`.
pub(crate) fn drain_of_nodes(
    sets: &[Set<'_>],
    snapshot: &ClusterIndex<'_>,
    drained: &BTreeSet<&str>,
) -> Vec<PredictedOutcome> {
    let estimates = Vec::from_iter(sets.iter().map(|set| Capacities::estimate(set, snapshot)));
    let mut turns = Vec::new();
    for (index, (set, estimate)) in zip(sets, &estimates).enumerate() {
        let alone = estimate.drain(drained, &mut Reserved::default());
        let needs_capacity = !set.units_stopped_without(drained).is_empty()
            && matches!(
                drain_of_set(set, estimate, &alone, drained),
                PredictedOutcome::Serves | PredictedOutcome::ServesIfLoadedInTime { .. }
            );
        turns.push((needs_capacity, index, set, estimate, alone));
    }
    turns.sort_by_key(|(needs_capacity, ..)| !needs_capacity);

    let mut shared = Reserved::default();
    let (mut outcomes, mut losers) = (BTreeMap::new(), Vec::new());
    for (_, index, set, estimate, alone) in &turns {
        let capacity = estimate.drain(drained, &mut shared);
        let lacks_surge_group = capacity.surge_group != alone.surge_group
            && set.units.iter().any(|it| it.wait_seconds().is_some());
        if lacks_surge_group || capacity.replacement != alone.replacement {
            losers.push(*estimate);
        }
        outcomes.insert(*index, drain_of_set(set, estimate, &capacity, drained));
    }

    let others = competitors::list(snapshot.cluster, sets, drained);
    for (needs_capacity, index, _, estimate, _) in &turns {
        if *needs_capacity
            && let Some(outcome) = outcomes.get_mut(index)
            && !outcome.is_outage()
            && (losers.iter().any(|loser| loser.competes_with(estimate))
                || !estimate.leaves_devices_for(&others, &shared))
        {
            *outcome = PredictedOutcome::MayLoseCapacity;
        }
    }
    outcomes.into_values().collect()
}

fn drain_of_set(
    set: &Set<'_>,
    capacities: &Capacities<'_>,
    capacity: &CapacityWithoutNodes,
    drained: &BTreeSet<&str>,
) -> PredictedOutcome {
    let stopped = set.units_stopped_without(drained);
    let mut affected = Vec::new();
    for (index, (unit, needs)) in zip(&set.units, &capacities.needs).enumerate() {
        let groups = Vec::from_iter(unit.groups.iter().filter(|it| it.is_on(drained)));
        let exposure = if stopped.contains(&index) {
            Exposure::SharedNodes
        } else if groups.is_empty() {
            continue;
        } else {
            Exposure::Redundant
        };
        let evicted = count(groups.iter().filter(|it| it.is_ready())).into();
        affected.push(AffectedUnit::new(
            set, unit, needs, capacity, exposure, evicted,
        ));
    }
    let is_drained = |node: &str| drained.contains(node);
    within_budgets(drain(&affected), set, capacities.snapshot, is_drained)
}

/// Accounts for the user's PodDisruptionBudgets in the `outcome` of a drain. An outage remains if
/// any pod on the drained nodes can be evicted.
fn within_budgets(
    outcome: PredictedOutcome,
    set: &Set<'_>,
    snapshot: &ClusterIndex<'_>,
    is_drained: impl Fn(&str) -> bool,
) -> PredictedOutcome {
    let budgets = Budgets::of(set, snapshot.cluster);
    let groups = set.units.iter().flat_map(|unit| &unit.groups);
    let pods = groups.filter(|it| it.is_ready()).flat_map(Group::pods);
    let (refused, allowed): (Vec<&Value>, Vec<&Value>) = pods
        .filter(|pod| is_drained(node_of(pod)))
        .partition(|pod| budgets.refuse(pod));
    if !refused.is_empty() && (allowed.is_empty() || outcome.keeps_serving()) {
        PredictedOutcome::WaitsForBudget
    } else {
        outcome
    }
}

fn drain(affected: &[AffectedUnit<'_>]) -> PredictedOutcome {
    PredictedOutcome::for_any_capacity(|assumed| {
        let units = affected.iter();
        worst(units.map(|it| it.drain(assumed).unless_unprobed(it.unit.has_probe())))
    })
}

fn worst(outcomes: impl Iterator<Item = PredictedOutcome>) -> PredictedOutcome {
    outcomes.max().unwrap_or(PredictedOutcome::Serves)
}

fn rollout(set: &Set<'_>, capacities: &Capacities<'_>, assumed: bool) -> PredictedOutcome {
    if set.controller == Manager::Stopped {
        return PredictedOutcome::WaitsForManager;
    }
    if set.has_partition {
        return PredictedOutcome::Paused;
    }
    let surges = set.units.iter().any(|it| it.limits.max_unavailable == 0);
    if set.stalls_under_kueue() || (surges && set.names_its_first_group()) {
        return PredictedOutcome::Blocked;
    }
    let needs_group = Vec::from_iter(set.units.iter().map(Unit::needs_added_group));
    let fits_in = |slices| capacities.in_slices(slices, &needs_group).fits(assumed);
    let has_capacity = fits_in(set.updating_slices);
    let previous = set.previous();
    let old = previous.as_ref().unwrap_or(set);
    let keeps_a_slice = set.updating_slices < set.slices.min(old.slices) || set.keeps_one_slice;
    let stopped = if keeps_a_slice {
        PredictedOutcome::Degraded
    } else if capacities
        .needs
        .iter()
        .any(|it| it.terminating_claim.is_some())
    {
        PredictedOutcome::DownUntilClaimExists
    } else if !capacities.after_restart.iter().all(|it| it.fits(assumed)) {
        PredictedOutcome::DownUntilCapacity
    } else {
        PredictedOutcome::Down {
            seconds: rollout_outage_seconds(set, has_capacity),
        }
    };
    // If `maxUnavailable` covers all groups of a role, upstream may stop them all. lws first adds
    // one group, even beyond `maxSurge`.
    let upstream_may_stop = set.controller == Manager::Upstream
        && set.subject.kind == Kind::DisaggregatedSet
        && set
            .units
            .iter()
            .any(|it| it.replicas <= it.limits.max_unavailable);
    let keeps_its_groups = |unit: &Unit<'_>| unit.limits.max_unavailable == 0 || unit.replicas == 1;
    match outage(old, set) {
        Outage::AtOnce => stopped,
        Outage::WithoutCapacity if !has_capacity => stopped,
        _ if upstream_may_stop => PredictedOutcome::MayBeDown,
        _ if !needs_group.contains(&true) => PredictedOutcome::Degraded,
        _ if has_capacity && set.units.iter().all(keeps_its_groups) => PredictedOutcome::Serves,
        _ if has_capacity => PredictedOutcome::Degraded,
        _ if fits_in(1) => PredictedOutcome::MayStall,
        _ => PredictedOutcome::WaitsForCapacity,
    }
}

/// Returns the seconds for which the model is down if a rollout stops all old groups of a role.
fn rollout_outage_seconds(set: &Set<'_>, has_capacity: bool) -> Option<i64> {
    let mut longest = 0;
    for unit in &set.units {
        // The new groups of a DisaggregatedSet have new pod names, so they wait for the old pods
        // only if the cluster lacks capacity.
        let is_in_place = set.subject.kind == Kind::LeaderWorkerSet
            && unit.limits.max_surge == 0
            && waits_for_old_pods(unit);
        let delay = if is_in_place || !has_capacity {
            planned_stop_seconds(unit)
        } else {
            0
        };
        longest = longest.max(unit.load_seconds()?.saturating_add(delay));
    }
    Some(longest)
}

/// Returns whether a recreated group starts only after the pods of the old group are gone.
fn waits_for_old_pods(unit: &Unit<'_>) -> bool {
    unit.spec.group_identity() == GroupIdentity::Ordinal
        || unit.spec.group_replacement_policy() == GroupReplacementPolicy::PostTermination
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
            Some(limits) if limits.floor(None) == 0 => Outage::AtOnce,
            // The last old group stays until an added group serves, unless that lacks capacity.
            // Test: `new_image_with_more_replicas_stops_the_model_only_without_capacity`.
            Some(limits) if limits.floor(old_groups) == 0 => Outage::WithoutCapacity,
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
