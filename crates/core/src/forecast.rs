//! Predicts what a drain, a rollout, a crash or a lost node would cost a set whose groups serve.
//!
//! `set` reduces both kinds of set to a list of units. `needs` says what a group of each unit asks
//! of nodes, and `capacity` estimates whether the nodes and the `quota` have that to spare.
//! `outcome` derives the predictions from the limits, the policies and that room, `requests` looks
//! at the hooks, and `remedy` chooses the advice, most of which goes into one `annotation`.
//!
//! `max_unavailable` has the remedy for a rollout that is already waiting for capacity. [`restart`]
//! decides whether a manifest starts a rollout.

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
    Change, OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY, WAIT_SECONDS,
};
use self::capacity::Capacities;
pub use self::max_unavailable::raise_max_unavailable;
pub use self::needs::Cluster;
pub use self::outcome::{Outcome, Outcomes};
pub use self::remedy::{CapacityCondition, Remedy};
pub use self::requests::{RunningRequests, SLEEP_SECONDS};
use self::set::Set;
pub use self::set::Subject;
pub use self::verdict::{Capacity, Shortfall, UnknownReason};

/// The predicted cost of each event for a set, and the advice that lowers it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// The cost of each event, for the role that it hits hardest.
    #[serde(flatten)]
    pub outcomes: Outcomes,
    /// The effect of a stop on the requests that a group is running.
    pub requests: RunningRequests,
    /// Whether one more group of each role and sub-role fits, in one slice at a time.
    pub capacity: Capacity,
    /// The same for all slices that a rollout updates at once, if those are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity_in_updating_slices: Option<Capacity>,
    /// The seconds that the slowest role has needed to load the model, if that is known.
    pub load_seconds: Option<i64>,
    /// The set has the annotation `overrides`, which wins over the fields in its spec.
    pub has_overrides: bool,
    /// The advice, most urgent first.
    pub remedies: Vec<Remedy>,
}

impl Forecast {
    /// Returns whether a rollout is known to keep serving and to end, at the latest once the
    /// advised annotation is on the set.
    pub fn rolls_safely_once_annotated(&self) -> bool {
        let adds_surge = |remedy: &Remedy| {
            matches!(remedy, Remedy::Annotate { when: CapacityCondition::Now, changes, .. }
                if changes.contains(&Change::Surge))
        };
        match self.outcomes.rollout {
            Outcome::Serves | Outcome::Degraded => true,
            Outcome::Unprobed => false,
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
    let outcomes = Outcomes::predict(&set, &capacities);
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
