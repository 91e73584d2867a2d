//! Chooses the advice for each bad outcome.
//!
//! All [changes](PolicyChange) that the `overrides` annotation can make are combined into one new
//! value of that annotation.

use serde::Serialize;
use serde_json::Value;

use super::annotation::{PolicyChange, with_changes};
use super::capacity::Capacities;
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
        /// The new value of the annotation, as YAML with one key per line. It includes the keys of
        /// the current annotation.
        overrides: String,
    },
    /// Make a change in the spec. The `overrides` annotation cannot make this change, because the
    /// change is not valid for every role.
    Edit(PolicyChange),
    /// Add nodes or quota.
    AddCapacity,
    /// Instead of adding capacity, set `maxSurge: 0` and `maxUnavailable: 1`. A rollout can then
    /// cause an outage.
    RollInPlace {
        /// The new value of the `overrides` annotation, if the set has that annotation and the
        /// change is valid for every role.
        overrides: Option<String>,
    },
    /// Set `groupIdentity: Hash` or `forceDeleteAfterSeconds`, so that the pods on a lost node can
    /// be replaced.
    LeaveLostNodes,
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

pub(super) fn choose(
    set: &Set<'_>,
    capacities: &Capacities,
    outcomes: &PredictedOutcomes,
) -> Vec<Remedy> {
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
    all.extend(beyond_policies(
        set,
        capacities,
        outcomes,
        &without_capacity,
    ));
    let patch = requests::patch(set);
    if !patch.is_empty() {
        all.push(Remedy::AddPreStopHook { patch });
    }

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
    capacities: &Capacities,
    outcomes: &PredictedOutcomes,
    assumed: bool,
) -> Vec<PolicyChange> {
    let (drain, rollout) = (
        outcomes.drain.given(assumed),
        outcomes.rollout.given(assumed),
    );
    let lacks_policies = !set.all_units().any(has_policy);
    let has_capacity =
        capacities.each_unit.fits(assumed) && !set.units.iter().any(|it| it.is_queued);
    let mut changes = Vec::new();
    if lacks_policies {
        changes.push(PolicyChange::AddPolicies);
    } else if *drain == PredictedOutcome::Unprotected {
        changes.push(PolicyChange::LimitEvictions);
    } else if *drain == PredictedOutcome::Blocked {
        changes.push(PolicyChange::AllowEviction);
    }

    let surge_group_helps = if lacks_policies {
        has_capacity
    } else {
        let can_stop = matches!(
            drain,
            PredictedOutcome::Down { .. } | PredictedOutcome::Blocked
        ) || *outcomes.lost_node.given(assumed)
            == PredictedOutcome::DownUntilNodeReturns;
        can_stop
            && capacities
                .without_node
                .iter()
                .all(|it| it.surge_group.fits(assumed))
    };
    let lacks_wait =
        |unit: &Unit<'_>| unit.supports_surge_eviction() && unit.wait_seconds().is_none();
    if (surge_group_helps && set.units.iter().any(lacks_wait))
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
    let has_capacity_for_all = has_capacity && capacities.each_unit_at_once == Capacity::Yes;
    if (needs_limits || *rollout == PredictedOutcome::MayStall)
        && set.updating_slices > 1
        && !has_capacity_for_all
    {
        changes.push(PolicyChange::UpdateOneSlice);
    }
    changes
}

fn has_policy(unit: &Unit<'_>) -> bool {
    let spec = &unit.spec;
    spec.failure_policy.is_some()
        || spec.disruption_policy.is_some()
        || spec.capacity_policy.is_some()
}

/// Lists the remedies other than policy changes, possibly with duplicates. `annotated` has the
/// changes of the advised `overrides` annotation, assuming a full cluster if its capacity is
/// unknown.
fn beyond_policies(
    set: &Set<'_>,
    capacities: &Capacities,
    outcomes: &PredictedOutcomes,
    annotated: &[PolicyChange],
) -> Vec<Remedy> {
    let lacks_surge_capacity = capacities
        .without_node
        .iter()
        .any(|it| !it.surge_group.fits(true));
    let is_queued = set.units.iter().any(|unit| unit.is_queued);
    let mut remedies = Vec::new();
    for assumed in [true, false] {
        match outcomes.drain.given(assumed) {
            PredictedOutcome::WaitsForCapacity | PredictedOutcome::DownUntilCapacity => {
                remedies.push(Remedy::AddCapacity)
            }
            PredictedOutcome::Down { .. } if lacks_surge_capacity => {
                remedies.push(Remedy::AddCapacity)
            }
            _ => {}
        }
    }
    for assumed in [true, false] {
        match outcomes.rollout.given(assumed) {
            PredictedOutcome::WaitsForCapacity => {
                let changes = [annotated, &[PolicyChange::RollInPlace]].concat();
                let overrides = (set.overrides.is_some()
                    && PolicyChange::RollInPlace.suits_all_roles(set))
                .then(|| with_changes(set, &changes));
                remedies.extend([Remedy::AddCapacity, Remedy::RollInPlace { overrides }]);
            }
            PredictedOutcome::Down { .. } if set.slices > 1 => {}
            PredictedOutcome::Down { .. } if is_queued => remedies.push(Remedy::AddGroup),
            PredictedOutcome::Down { .. } if !capacities.each_unit.fits(true) => {
                remedies.push(Remedy::AddCapacity)
            }
            _ => {}
        }
    }
    // With `waitForReplacementSeconds`, lws also starts an extra group to replace a group on a lost
    // node. If that setting is already advised, lost nodes need no further remedy.
    let gets_surge_groups = annotated.contains(&PolicyChange::wait(set));
    for assumed in [true, false] {
        match outcomes.lost_node.given(assumed) {
            PredictedOutcome::DownUntilNodeReturns if !gets_surge_groups => {
                remedies.push(Remedy::LeaveLostNodes)
            }
            PredictedOutcome::DownUntilCapacity => remedies.push(Remedy::AddCapacity),
            _ => {}
        }
    }
    if outcomes.crash != PredictedOutcome::Degraded {
        remedies.push(Remedy::AddGroup);
    } else if outcomes.lost_node != PredictedOutcome::Degraded {
        remedies.push(Remedy::SpreadGroups);
    }
    remedies
}
