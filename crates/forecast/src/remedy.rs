//! Chooses the advice for each bad outcome.
//!
//! All [changes](PolicyChange) that the `overrides` annotation can make are combined into one new
//! value of that annotation.

use serde::Serialize;
use serde_json::Value;

use super::annotation::{PolicyChange, changed_fields, with_changes};
use super::capacity::Capacities;
use super::object::node_of;
use super::outcome::{PredictedOutcome, PredictedOutcomes};
use super::requests;
use super::set::{Set, Unit};
use super::verdict::Capacity;

/// An action that the user can take to improve a predicted outcome.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "remedy", rename_all = "camelCase")]
pub enum Remedy {
    /// Add a readiness probe that passes once the model is loaded.
    AddReadinessProbe,
    /// Add or replace the `overrides` annotation.
    Annotate {
        /// The assumption about free capacity under which this advice applies.
        when: CapacityCondition,
        /// The changes that the new annotation makes, apart from adjusted deadlines.
        changes: Vec<PolicyChange>,
        /// The fields that the changes set, including adjusted deadlines, as a partial spec.
        fields: Value,
        /// The new value of the annotation, as YAML with one key per line. It includes the keys of
        /// the current annotation.
        overrides: String,
    },
    /// Make a change in the spec. The `overrides` annotation cannot make this change, because the
    /// change is not valid for every role.
    Edit(PolicyChange),
    /// Add nodes or quota.
    AddCapacity,
    /// Remove the `nodeName` or the host name selector from the templates.
    AllowOtherNodes,
    /// Instead of adding capacity, set `maxSurge: 0` and `maxUnavailable: 1`. A rollout can then
    /// cause an outage.
    RollInPlace {
        /// The new value of the `overrides` annotation, if the set has that annotation and the
        /// change is valid for every role.
        overrides: Option<String>,
    },
    /// Set `groupIdentity: Hash` or `forceDeleteAfterSeconds`, so that the pods on a lost node can
    /// be replaced.
    LeaveLostNodes {
        /// Whether `groupIdentity: Hash` helps. It does not with `restartPolicy: None`.
        #[serde(rename = "hashHelps")]
        hash_helps: bool,
    },
    /// Keep the groups of a role on different nodes.
    SpreadGroups,
    /// Run a second group of each role.
    AddGroup,
    /// Add a `preStop` hook that sleeps, and a grace period that covers it.
    AddPreStopHook {
        /// The JSON patch that adds the hook to the set.
        patch: Vec<Value>,
    },
}

impl Remedy {
    /// Returns the new value of the `overrides` annotation if this remedy is [`Remedy::Annotate`].
    pub fn overrides(&self) -> Option<&str> {
        match self {
            Self::Annotate { overrides, .. } => Some(overrides),
            _ => None,
        }
    }
}

/// The assumption about free capacity under which an advised annotation applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum CapacityCondition {
    /// The advised annotation is right for the cluster as it is, so the user can apply it without
    /// checking capacity.
    Now,
    /// The capacity could not be estimated. The annotation applies if the cluster has free
    /// capacity.
    WithCapacity,
    /// The capacity could not be estimated. The annotation applies if the cluster is full.
    WithoutCapacity,
}

/// Lists the advice on the readiness probe and the policies.
pub(crate) fn policies(set: &Set<'_>, capacities: &Capacities<'_>) -> Vec<Remedy> {
    let outcomes = &PredictedOutcomes::predict(set, capacities);
    let mut all = Vec::new();
    if !set.units.iter().all(Unit::has_probe) {
        all.push(Remedy::AddReadinessProbe);
    }
    let split = |assumed: bool| -> (Vec<PolicyChange>, Vec<PolicyChange>) {
        let changes = needed_changes(set, capacities, outcomes, assumed).into_iter();
        changes.partition(|change| change.suits_all_roles(set))
    };
    let ((with_capacity, edits), (without_capacity, other_edits)) = (split(true), split(false));
    if with_capacity == without_capacity {
        all.extend(annotate(set, CapacityCondition::Now, &with_capacity));
    } else {
        all.extend(annotate(
            set,
            CapacityCondition::WithCapacity,
            &with_capacity,
        ));
        all.extend(annotate(
            set,
            CapacityCondition::WithoutCapacity,
            &without_capacity,
        ));
    }
    all.extend(edits.into_iter().chain(other_edits).map(Remedy::Edit));
    without_duplicates(all)
}

fn without_duplicates(all: Vec<Remedy>) -> Vec<Remedy> {
    let mut distinct = Vec::new();
    for remedy in all {
        if !distinct.contains(&remedy) {
            distinct.push(remedy);
        }
    }
    distinct
}

fn annotate(set: &Set<'_>, when: CapacityCondition, changes: &[PolicyChange]) -> Option<Remedy> {
    (!changes.is_empty()).then(|| Remedy::Annotate {
        when,
        changes: changes.to_vec(),
        fields: changed_fields(set, changes),
        overrides: with_changes(set, changes),
    })
}

/// Lists the changes to advise. `assumed` says whether to assume free capacity where it could not
/// be estimated.
///
/// A set without a failure, disruption or capacity policy gets every recommended setting that its
/// free capacity allows. Any other set gets only the changes that prevent its bad outcomes.
fn needed_changes(
    set: &Set<'_>,
    capacities: &Capacities<'_>,
    outcomes: &PredictedOutcomes,
    assumed: bool,
) -> Vec<PolicyChange> {
    let (drain, rollout) = (
        outcomes.drain.given(assumed),
        outcomes.rollout.given(assumed),
    );
    let lacks_policies = !set.all_units().any(has_policy);
    let mut templates = capacities.needs.iter().flat_map(|group| &group.pods);
    let shares_local_volume = templates.any(|it| it.shares_local_volume);
    let has_capacity = capacities.each_unit_in(1).fits(assumed)
        && !set.units.iter().any(|it| it.is_queued)
        && !shares_local_volume
        && !set.names_its_first_group();
    let mut changes = Vec::new();
    if lacks_policies {
        changes.push(PolicyChange::AddPolicies);
    } else if *drain == PredictedOutcome::Unprotected {
        changes.push(PolicyChange::LimitEvictions);
    } else if *drain == PredictedOutcome::Blocked && should_allow_eviction(set, has_capacity) {
        changes.push(PolicyChange::AllowEviction);
    }

    let surge_group_helps = if lacks_policies {
        has_capacity
    } else {
        let can_stop = matches!(
            drain,
            PredictedOutcome::Down { .. }
                | PredictedOutcome::MayStayDown
                | PredictedOutcome::Blocked
        ) || *outcomes.lost_node.given(assumed)
            == PredictedOutcome::DownUntilNodeReturns;
        can_stop
            && !set.names_its_first_group()
            && capacities
                .without_node
                .iter()
                .all(|it| it.surge_group.fits(assumed))
    };
    let lacks_wait =
        |unit: &Unit<'_>| unit.supports_surge_eviction() && unit.wait_seconds().is_none();
    if (surge_group_helps
        && set.units.iter().any(lacks_wait)
        && !is_ordinal_under_karpenter(set, capacities))
        || matches!(drain, PredictedOutcome::LoadsTooLong { .. })
    {
        changes.push(PolicyChange::wait(set));
    }

    let needs_limits = lacks_policies || matches!(rollout, PredictedOutcome::Down { .. });
    if set.stalls_under_kueue() {
        changes.push(PolicyChange::RollInPlace);
    } else if needs_limits && has_capacity {
        changes.push(PolicyChange::Surge);
    }
    let has_capacity_for_all =
        has_capacity && capacities.each_unit_in(set.updating_slices) == Capacity::Yes;
    if (needs_limits || *rollout == PredictedOutcome::MayStall)
        && set.updating_slices > 1
        && !has_capacity_for_all
    {
        changes.push(PolicyChange::UpdateOneSlice);
    }
    changes
}

/// Returns whether Karpenter manages the nodes of Ordinal groups. Removing a surge group empties
/// nodes, so Karpenter would consolidate the same group again and again.
// Test: `ordinal_set_under_karpenter_is_advised_no_wait`.
pub(crate) fn is_ordinal_under_karpenter(set: &Set<'_>, capacities: &Capacities<'_>) -> bool {
    let mut units = set.units.iter().filter(|it| it.is_ordinal());
    units.any(|it| capacities.snapshot.has_karpenter_node(node_of(&it.leader)))
}

/// Returns whether to loosen a budget that blocks drains. Such a budget also keeps the model
/// serving, so a surge group or another group must be able to serve instead.
// Test: `each_remedy_improves_an_outcome_and_worsens_none`.
fn should_allow_eviction(set: &Set<'_>, has_capacity: bool) -> bool {
    if has_capacity && set.units.iter().all(Unit::supports_surge_eviction) {
        // Adding the wait is enough to end the drain, so that case is not worth an edit by hand.
        return PolicyChange::AllowEviction.suits_all_roles(set)
            || set.units.iter().all(|it| it.wait_seconds().is_some());
    }
    set.units_on_critical_nodes().is_empty()
        && !(0..set.units.len()).any(|index| set.has_one_group_of(index))
}

fn has_policy(unit: &Unit<'_>) -> bool {
    let spec = &unit.spec;
    spec.failure_policy.is_some()
        || spec.disruption_policy.is_some()
        || spec.capacity_policy.is_some()
}

/// Lists the remedies for the bad outcomes that remain once `set` has the advised policies.
///
/// Only a shortage that is certain gets a remedy. Advice for an assumed shortage would undo the
/// annotation that was advised for free capacity.
// Test: `advice_ends_if_the_capacity_is_unknown`.
pub(crate) fn others(
    set: &Set<'_>,
    capacities: &Capacities<'_>,
    outcomes: &PredictedOutcomes,
) -> Vec<Remedy> {
    let lacks_surge_capacity = capacities
        .without_node
        .iter()
        .any(|it| !it.surge_group.fits(true));
    let is_queued = set.units.iter().any(|unit| unit.is_queued);
    let mut remedies = Vec::new();
    match outcomes.drain.given(true) {
        PredictedOutcome::WaitsForCapacity | PredictedOutcome::DownUntilCapacity => {
            remedies.push(Remedy::AddCapacity);
        }
        PredictedOutcome::Down { .. } | PredictedOutcome::Blocked if lacks_surge_capacity => {
            remedies.push(Remedy::AddCapacity);
        }
        _ => {}
    }
    match outcomes.rollout.given(true) {
        // Stopping an old group would not make room for a new one.
        // Test: `rollout_in_place_is_not_advised_for_larger_groups`.
        PredictedOutcome::WaitsForCapacity if set.has_larger_groups() => {
            remedies.push(Remedy::AddCapacity);
        }
        PredictedOutcome::WaitsForCapacity => {
            let change = PolicyChange::RollInPlace;
            let can_annotate = set.overrides.is_some() && change.suits_all_roles(set);
            let overrides = can_annotate.then(|| with_changes(set, &[change]));
            remedies.extend([Remedy::AddCapacity, Remedy::RollInPlace { overrides }]);
        }
        PredictedOutcome::Down { .. } if set.slices > 1 => {}
        PredictedOutcome::Down { .. } if is_queued => remedies.push(Remedy::AddGroup),
        PredictedOutcome::Down { .. } if !capacities.each_unit_in(1).fits(true) => {
            remedies.push(Remedy::AddCapacity);
        }
        _ => {}
    }
    match outcomes.lost_node.given(true) {
        PredictedOutcome::DownUntilNodeReturns => {
            let mut units = set.units.iter();
            let hash_helps = units
                .all(|it| it.spec.leader_worker_template.recreates_groups() || it.workers() == 0);
            remedies.push(Remedy::LeaveLostNodes { hash_helps });
        }
        PredictedOutcome::DownUntilCapacity => remedies.push(Remedy::AddCapacity),
        _ => {}
    }
    if set.slices == 1 && set.units.iter().any(|unit| unit.replicas == 1) {
        remedies.push(Remedy::AddGroup);
    } else if outcomes.crash == PredictedOutcome::Degraded
        && outcomes.lost_node != PredictedOutcome::Degraded
    {
        remedies.push(Remedy::SpreadGroups);
    }
    if set.names_its_first_group() {
        remedies.retain(|it| !matches!(it, Remedy::AddGroup | Remedy::AddCapacity));
    }
    if capacities
        .needs
        .iter()
        .any(|it| it.terminating_claim.is_some())
    {
        // No new pod can start, whatever the capacity and the limits.
        return Vec::new();
    }
    if set.units.iter().any(Unit::selects_one_node) {
        for remedy in remedies.iter_mut().filter(|it| **it == Remedy::AddCapacity) {
            *remedy = Remedy::AllowOtherNodes;
        }
    }
    // Without a probe, the rollout that adds the hook would stop the model.
    // Test: `hook_is_advised_only_after_the_probe`.
    let patch = requests::patch(set);
    if !patch.is_empty() && set.units.iter().all(Unit::has_probe) {
        remedies.push(Remedy::AddPreStopHook { patch });
    }
    without_duplicates(remedies)
}
