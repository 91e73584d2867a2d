//! Predicts the outcome of a drain, a rollout, a crash and a lost node. The inputs are the
//! replicas, the rollout limits, the policies and the free capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;

use lws_api::leaderworkerset::{GroupIdentity, GroupReplacementPolicy};
use serde::Serialize;

use super::capacity::{Capacities, CapacityWithoutNodes, Reserved};
use super::cluster::ClusterIndex;
use super::requests::{failed_stop_seconds, grace_seconds, planned_stop_seconds};
use super::set::{Manager, Set, Unit};
use super::verdict::{Capacity, MissingCapacity};
use lws_core::controllers::disaggregatedset::planner::{
    Outage, ReplicaCounts, RoleState, SliceRollout,
};
use lws_core::controllers::leaderworkerset::limits::RolloutLimits;
use lws_core::model::Kind;
use lws_core::policies::disruption::budget_spec::min_available;

/// The seconds after which Kubernetes evicts the pods of a lost node by default.
const EVICTION_SECONDS: i64 = 300;
/// The seconds after which Kubernetes marks an unreachable node as not ready: the default of
/// kube-controller-manager's `--node-monitor-grace-period`.
const NODE_MONITOR_SECONDS: i64 = 50;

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
    /// The ready groups keep serving, and the drain waits until the unready groups serve again.
    WaitsForGroups,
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

    /// If the pods have no probe, replaces `Degraded` and better outcomes with `Unprobed`. Without
    /// a probe, a new group counts as ready before it can serve.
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
            affected.push(AffectedUnit::new(set, unit, capacity, exposure));
        }
        let has_probes = set.units.iter().all(Unit::has_probe);
        Self {
            drain: drain(&affected),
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
                drain_of_set(set, &alone, drained),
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
        outcomes.insert(*index, drain_of_set(set, &capacity, drained));
    }

    let others = snapshot.other_evicted_pods(sets, drained);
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
    capacity: &CapacityWithoutNodes,
    drained: &BTreeSet<&str>,
) -> PredictedOutcome {
    let stopped = set.units_stopped_without(drained);
    let mut affected = Vec::new();
    for (index, unit) in set.units.iter().enumerate() {
        if stopped.contains(&index) {
            affected.push(AffectedUnit::new(
                set,
                unit,
                capacity,
                Exposure::SharedNodes,
            ));
        } else if unit.groups.iter().any(|group| group.is_on(drained)) {
            affected.push(AffectedUnit::new(set, unit, capacity, Exposure::Redundant));
        }
    }
    drain(&affected)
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
    if set.stalls_under_kueue() {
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

/// How a role's groups are exposed to the loss of a node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exposure {
    /// The model keeps serving without the node.
    Redundant,
    /// The groups do not run yet, and may be scheduled on one node.
    Unscheduled,
    /// The model stops without the drained or lost nodes, which may run several groups.
    SharedNodes,
    /// The model depends on a single group of the role.
    OneGroup,
}

/// A role or sub-role that is affected by a drain, a crash or a lost node.
struct AffectedUnit<'a> {
    set: &'a Set<'a>,
    unit: &'a Unit<'a>,
    capacity: &'a CapacityWithoutNodes,
    exposure: Exposure,
    load_seconds: Option<i64>,
    /// `waitForReplacementSeconds`, if that field takes effect.
    wait_seconds: Option<i64>,
}

impl<'a> AffectedUnit<'a> {
    fn new(
        set: &'a Set<'a>,
        unit: &'a Unit<'a>,
        capacity: &'a CapacityWithoutNodes,
        exposure: Exposure,
    ) -> Self {
        Self {
            set,
            unit,
            capacity,
            exposure,
            load_seconds: unit.load_seconds(),
            wait_seconds: unit.wait_seconds().filter(|_| set.controller.runs_lws()),
        }
    }

    fn depends_on_node(&self) -> bool {
        matches!(self.exposure, Exposure::SharedNodes | Exposure::OneGroup)
    }

    fn drain(&self, assumed: bool) -> PredictedOutcome {
        let role_groups = self.unit.role_replicas.saturating_mul(self.set.slices);
        let policy = self.unit.spec.disruption_policy.as_ref();
        let kept = policy.and_then(|it| min_available(it, u32::try_from(role_groups).ok()?));
        let kept = u64::from(kept.unwrap_or(0));
        let Some(evictable) = role_groups.checked_sub(kept) else {
            return PredictedOutcome::Blocked;
        };
        if kept > 0 && self.set.unready_groups(self.unit) >= evictable.max(1) {
            return PredictedOutcome::WaitsForGroups;
        }
        let may_evict_all = evictable >= self.unit.replicas * self.set.slices;
        let stops_model = may_evict_all && self.depends_on_node();
        // A rollout of a single group can stop the other group at any time, so the groups on the
        // drained nodes may soon be the only ones.
        // Test: `drain_beside_the_surge_group_of_a_rollout_can_stop_the_model`.
        if self.set.has_active_rollout() && role_groups == 1 && may_evict_all && !stops_model {
            return PredictedOutcome::MayBeDown;
        }
        if self.wait_seconds.is_some() && self.has_uncertain_replacement(assumed) {
            return if stops_model {
                PredictedOutcome::MayBeDown
            } else {
                PredictedOutcome::Degraded
            };
        }
        if let Some(wait_seconds) = self.wait_seconds
            && self.capacity.surge_group.fits(assumed)
        {
            return match self.load_seconds {
                _ if evictable == 0 => PredictedOutcome::Serves,
                None if stops_model => PredictedOutcome::ServesIfLoadedInTime { wait_seconds },
                Some(load) if load <= wait_seconds => PredictedOutcome::Serves,
                Some(load) if stops_model => PredictedOutcome::LoadsTooLong {
                    seconds: load - wait_seconds,
                    wait_seconds,
                },
                None | Some(_) => PredictedOutcome::Degraded,
            };
        }
        if evictable == 0 && self.wait_seconds.is_none() {
            PredictedOutcome::Blocked
        } else if stops_model {
            self.replaced_after(self.delay(planned_stop_seconds(self.unit)), assumed)
        } else if may_evict_all && self.exposure == Exposure::Unscheduled {
            PredictedOutcome::MayShareNode
        } else if may_evict_all {
            PredictedOutcome::Unprotected
        } else if evictable == 0
            || (self.depends_on_node() && !self.capacity.replacement.fits(assumed))
        {
            PredictedOutcome::WaitsForCapacity
        } else {
            PredictedOutcome::Degraded
        }
    }

    /// Returns whether the load time and the free capacity are not enough to tell if a replacement
    /// is available before the wait of an eviction ends.
    // Tests: `drain_gets_a_surge_group_unless_a_rollout_is_active`,
    // `drain_of_a_surge_group_waits_for_its_index`.
    fn has_uncertain_replacement(&self, assumed: bool) -> bool {
        // An active rollout can outlast the wait, and an earlier replacement may never load.
        if self.set.has_active_rollout() || self.set.is_replacing_group() {
            return true;
        }
        // A stopped rollout may release the nodes of its broken groups.
        let fits = self.unit.has_uniform_groups() && self.capacity.surge_group.fits(assumed);
        // A surge group is replaced by its index, whose volume may be tied to a drained node.
        (self.set.is_rolling_out() && !fits)
            || (self.set.has_surge_eviction() && self.needs_local_volume())
    }

    fn crash(&self) -> PredictedOutcome {
        if self.exposure != Exposure::OneGroup {
            PredictedOutcome::Degraded
        } else if self.unit.spec.leader_worker_template.recreates_groups() {
            self.down_after(self.delay(failed_stop_seconds(self.unit)))
        } else {
            // The kubelet restarts the container in place, without any controller.
            PredictedOutcome::Down {
                seconds: self.load_seconds,
            }
        }
    }

    fn lost_node(&self, assumed: bool) -> PredictedOutcome {
        match self.exposure {
            Exposure::Redundant => return PredictedOutcome::Degraded,
            Exposure::Unscheduled => return PredictedOutcome::MayShareNode,
            Exposure::SharedNodes | Exposure::OneGroup => {}
        }
        let spec = &self.unit.spec;
        let (policy, template) = (spec.failure_policy.as_ref(), &spec.leader_worker_template);
        let delay = policy.and_then(|it| it.node_lost_after_seconds(template));
        let delay = NODE_MONITOR_SECONDS + delay.map_or(EVICTION_SECONDS, i64::from);
        // A replacement that reuses the old pod names can start only after the old pods are gone.
        // Upstream also lets a group with new names wait for the pods on the lost node.
        let ignores_old_pods = spec.group_identity() == GroupIdentity::Hash
            && (template.recreates_groups() || self.unit.workers() == 0)
            && !(self.set.controller == Manager::Upstream && waits_for_old_pods(self.unit));
        if ignores_old_pods {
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
        match (self.wait_seconds, delay) {
            (Some(_), Some(delay)) if self.capacity.surge_group.fits(assumed) => {
                self.down_after(NODE_MONITOR_SECONDS + i64::from(delay))
            }
            _ if self.needs_local_volume() => PredictedOutcome::DownUntilVolumeReturns,
            (Some(_), Some(_)) => PredictedOutcome::DownUntilCapacity,
            _ => PredictedOutcome::DownUntilNodeReturns,
        }
    }

    fn needs_local_volume(&self) -> bool {
        let lack = MissingCapacity::LocalVolume;
        self.capacity.replacement == Capacity::No { lack }
    }

    /// Returns `stop_seconds` if a recreated group must wait for the old pods to stop, and
    /// otherwise 0.
    fn delay(&self, stop_seconds: i64) -> i64 {
        if waits_for_old_pods(self.unit) || !self.capacity.surge_group.fits(false) {
            stop_seconds
        } else {
            0
        }
    }

    /// Returns the outage if the pods of a removed node are recreated after `delay` seconds.
    fn replaced_after(&self, delay: i64, assumed: bool) -> PredictedOutcome {
        if self.needs_local_volume() {
            PredictedOutcome::DownUntilVolumeReturns
        } else if !self.capacity.replacement.fits(assumed) {
            PredictedOutcome::DownUntilCapacity
        } else if !self.capacity.may_stay_in_domain {
            self.down_after(delay)
        } else if let Some(deadline) = self.unit.spec.scheduling_deadline() {
            // If the group lands in its old domain, lws moves it after `schedulingDeadlineSeconds`.
            self.down_after(delay.saturating_add_unsigned(deadline.as_secs()))
        } else {
            PredictedOutcome::MayStayDown
        }
    }

    /// Returns the outage if a replacement begins to load after `delay` seconds.
    fn down_after(&self, delay: i64) -> PredictedOutcome {
        if self.set.controller == Manager::Stopped {
            return PredictedOutcome::DownUntilManagerRuns;
        }
        PredictedOutcome::Down {
            seconds: self.load_seconds.map(|load| load.saturating_add(delay)),
        }
    }
}
