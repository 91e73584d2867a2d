//! Predicts how a node drain, a rollout, a pod crash or a lost node would affect a serving set.
//!
//! - `set` converts either kind of set to a list of units, one for each role or sub-role.
//! - `needs` computes what one group of each unit requires from nodes.
//! - `capacity` and `quota` estimate whether an additional group fits.
//! - `outcome` makes the predictions from the rollout limits, the policies and that estimate.
//! - `requests` checks the `preStop` hooks.
//! - `remedy` chooses the advice, and `annotation` writes it as an `overrides` annotation.
//!
//! `max_unavailable` builds the patch for a rollout that is already waiting for capacity.
//! [`restart`] decides whether a manifest starts a rollout.

mod annotation;
mod capacity;
mod max_unavailable;
mod needs;
mod outcome;
mod quota;
mod remedy;
mod requests;
pub mod restart;
mod set;
mod verdict;

use serde::Serialize;

pub use self::annotation::{
    OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY, PolicyChange, WAIT_SECONDS,
};
use self::capacity::Capacities;
pub use self::max_unavailable::raise_max_unavailable;
pub use self::needs::Cluster;
pub use self::outcome::{PredictedOutcome, PredictedOutcomes};
pub use self::remedy::{CapacityCondition, Remedy};
pub use self::requests::{RunningRequests, SLEEP_SECONDS};
use self::set::Set;
pub use self::set::Subject;
pub use self::verdict::{Capacity, MissingCapacity, UnknownReason};

/// The predicted effect of a drain, a rollout, a crash and a lost node on a set, with advice.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// The predicted outcome of each event. With several roles, each outcome is that of the role
    /// that is affected most.
    #[serde(flatten)]
    pub outcomes: PredictedOutcomes,
    /// The settings that decide whether in-flight requests can finish when a group stops.
    pub requests: RunningRequests,
    /// Whether one more group of each role and sub-role fits, in one slice at a time.
    pub capacity: Capacity,
    /// Whether one more group of each role fits in all slices that a rollout updates at once.
    /// `None` if a rollout updates one slice at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity_in_updating_slices: Option<Capacity>,
    /// The seconds that the slowest role has needed to load the model, if that is known.
    pub load_seconds: Option<i64>,
    /// Whether the set has the `overrides` annotation, which takes precedence over its spec.
    pub has_overrides: bool,
    /// The advice, most urgent first.
    pub remedies: Vec<Remedy>,
}

impl Forecast {
    /// Returns whether a rollout is predicted to finish without an outage, either with the current
    /// settings or after the advised `overrides` annotation is applied.
    pub fn rolls_safely_once_annotated(&self) -> bool {
        let adds_surge = |remedy: &Remedy| {
            matches!(remedy, Remedy::Annotate { when: CapacityCondition::Now, changes, .. }
                if changes.contains(&PolicyChange::Surge))
        };
        match self.outcomes.rollout {
            PredictedOutcome::Serves | PredictedOutcome::Degraded => true,
            PredictedOutcome::Unprobed => false,
            _ => self.remedies.iter().any(adds_surge),
        }
    }
}

/// Makes the forecast for a set. `cluster` is `None` if its nodes or pods could not be listed.
///
/// Returns `None` for a set that is malformed, has no groups or more than 10,000, or is the child
/// of a DisaggregatedSet.
pub fn forecast(subject: Subject<'_>, cluster: Option<&Cluster>) -> Option<Forecast> {
    let set = Set::read(subject)?;
    let capacities = Capacities::estimate(&set, cluster);
    let outcomes = PredictedOutcomes::predict(&set, &capacities);
    Some(Forecast {
        remedies: remedy::choose(&set, &capacities, &outcomes),
        outcomes,
        requests: RunningRequests::of(&set),
        capacity: capacities.each_unit,
        capacity_in_updating_slices: (set.updating_slices > 1)
            .then_some(capacities.each_unit_at_once),
        load_seconds: set.load_seconds(),
        has_overrides: set.overrides.is_some(),
    })
}

#[cfg(test)]
mod tests;
