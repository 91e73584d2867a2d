//! Chooses the advice for each bad outcome.
//!
//! All [changes](Change) that the annotation `overrides` can make become one new value of it.

use serde::Serialize;
use serde_json::Value;

use super::annotation::{Change, with_changes};
use super::capacity::Capacities;
use super::outcome::{Outcome, Outcomes};
use super::requests;
use super::set::{Set, Unit};
use super::verdict::Capacity;

/// Something that improves an outcome.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "remedy", rename_all = "camelCase")]
pub enum Remedy {
    /// Add a readiness probe that passes once the model is loaded.
    AddReadinessProbe,
    /// Add or replace the annotation `overrides`.
    Annotate {
        /// When this value is the right one.
        when: CapacityCondition,
        /// The changes that it makes, apart from deadlines.
        changes: Vec<Change>,
        /// The value, as YAML with one key per line. It includes the keys of the current one.
        overrides: String,
    },
    /// Make a change in the spec, because it does not suit every role.
    Edit(Change),
    /// Add nodes or quota.
    AddCapacity,
    /// Instead of adding room, set `maxSurge: 0` and `maxUnavailable: 1`, which can stop the model.
    RollInPlace {
        /// The value of the annotation that does so, if the set has one.
        overrides: Option<String>,
    },
    /// Use Hash identity or force deletion.
    LeaveLostNodes,
    /// Keep the groups of a role on different nodes.
    SpreadGroups,
    /// Run a second group of each role.
    AddGroup,
    /// Add a `preStop` hook that sleeps, and a grace period that covers it.
    AddPreStopHook {
        /// The JSON patch of the set.
        patch: Vec<Value>,
    },
}

/// The case for which an annotation is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum CapacityCondition {
    /// It fits the estimated room.
    Now,
    /// The room is unknown, and the user knows that there is some.
    WithCapacity,
    /// The room is unknown, and the user knows that there is none.
    WithoutCapacity,
}

pub(super) fn choose(set: &Set<'_>, capacities: &Capacities, outcomes: &Outcomes) -> Vec<Remedy> {
    let mut all = Vec::new();
    if !set.units.iter().all(Unit::has_probe) {
        all.push(Remedy::AddReadinessProbe);
    }
    let split = |assumed: bool| -> (Vec<Change>, Vec<Change>) {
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

fn annotate(set: &Set<'_>, when: CapacityCondition, changes: &[Change]) -> Option<Remedy> {
    (!changes.is_empty()).then(|| Remedy::Annotate {
        when,
        changes: changes.to_vec(),
        overrides: with_changes(set, changes),
    })
}

/// Lists the changes that help if the room that is unknown is as `assumed`. A set without policies
/// gets all that fit its room, and any other those against its bad outcomes.
fn needed_changes(
    set: &Set<'_>,
    capacities: &Capacities,
    outcomes: &Outcomes,
    assumed: bool,
) -> Vec<Change> {
    let (drain, rollout) = (
        outcomes.drain.given(assumed),
        outcomes.rollout.given(assumed),
    );
    let lacks_policies = !set.all_units().any(has_policy);
    let has_capacity =
        capacities.each_unit.fits(assumed) && !set.units.iter().any(|it| it.is_queued);
    let mut changes = Vec::new();
    if lacks_policies {
        changes.push(Change::AddPolicies);
    } else if *drain == Outcome::Unprotected {
        changes.push(Change::LimitEvictions);
    } else if *drain == Outcome::Blocked {
        changes.push(Change::AllowEviction);
    }

    let surge_group_helps = if lacks_policies {
        has_capacity
    } else {
        let can_stop = matches!(drain, Outcome::Down { .. } | Outcome::Blocked)
            || *outcomes.lost_node.given(assumed) == Outcome::DownUntilNodeReturns;
        can_stop
            && capacities
                .without_node
                .iter()
                .all(|it| it.surge_group.fits(assumed))
    };
    let lacks_wait = |unit: &Unit<'_>| unit.can_move() && unit.wait_seconds().is_none();
    if (surge_group_helps && set.units.iter().any(lacks_wait))
        || matches!(drain, Outcome::LoadsTooLong { .. })
    {
        changes.push(Change::wait(set));
    }

    let needs_limits = lacks_policies || matches!(rollout, Outcome::Down { .. });
    if set.stalls_under_kueue() {
        changes.push(Change::RollInPlace);
    } else if needs_limits && has_capacity {
        changes.push(Change::Surge);
    }
    let has_capacity_for_all = has_capacity && capacities.each_unit_at_once == Capacity::Yes;
    if (needs_limits || *rollout == Outcome::MayStall)
        && set.updating_slices > 1
        && !has_capacity_for_all
    {
        changes.push(Change::UpdateOneSlice);
    }
    changes
}

fn has_policy(unit: &Unit<'_>) -> bool {
    let spec = &unit.spec;
    spec.failure_policy.is_some()
        || spec.disruption_policy.is_some()
        || spec.capacity_policy.is_some()
}

/// Lists the other remedies, with repetitions. `annotated` are the changes that are advised if the
/// room that is unknown is missing.
fn beyond_policies(
    set: &Set<'_>,
    capacities: &Capacities,
    outcomes: &Outcomes,
    annotated: &[Change],
) -> Vec<Remedy> {
    let lacks_surge_capacity = capacities
        .without_node
        .iter()
        .any(|it| !it.surge_group.fits(true));
    let is_queued = set.units.iter().any(|unit| unit.is_queued);
    let mut remedies = Vec::new();
    for assumed in [true, false] {
        match outcomes.drain.given(assumed) {
            Outcome::WaitsForCapacity | Outcome::DownUntilCapacity => {
                remedies.push(Remedy::AddCapacity)
            }
            Outcome::Down { .. } if lacks_surge_capacity => remedies.push(Remedy::AddCapacity),
            _ => {}
        }
    }
    for assumed in [true, false] {
        match outcomes.rollout.given(assumed) {
            Outcome::WaitsForCapacity => {
                let changes = [annotated, &[Change::RollInPlace]].concat();
                let overrides = (set.overrides.is_some()
                    && Change::RollInPlace.suits_all_roles(set))
                .then(|| with_changes(set, &changes));
                remedies.extend([Remedy::AddCapacity, Remedy::RollInPlace { overrides }]);
            }
            Outcome::Down { .. } if set.slices > 1 => {}
            Outcome::Down { .. } if is_queued => remedies.push(Remedy::AddGroup),
            Outcome::Down { .. } if !capacities.each_unit.fits(true) => {
                remedies.push(Remedy::AddCapacity)
            }
            _ => {}
        }
    }
    // A spare also takes the place of a group on a lost node.
    let gets_surge_groups = annotated.contains(&Change::wait(set));
    for assumed in [true, false] {
        match outcomes.lost_node.given(assumed) {
            Outcome::DownUntilNodeReturns if !gets_surge_groups => {
                remedies.push(Remedy::LeaveLostNodes)
            }
            Outcome::DownUntilCapacity => remedies.push(Remedy::AddCapacity),
            _ => {}
        }
    }
    if outcomes.crash != Outcome::Degraded {
        remedies.push(Remedy::AddGroup);
    } else if outcomes.lost_node != Outcome::Degraded {
        remedies.push(Remedy::SpreadGroups);
    }
    remedies
}
