//! Predicts how a node drain, a rollout, a pod crash or a lost node would affect serving sets.
//!
//! - `cluster` indexes the nodes and pods, once for all sets.
//! - `set` converts either kind of set to a list of units, one for each role or sub-role.
//! - `needs` computes what one group of each unit requires from nodes, in the amounts that
//!   `resources` reads.
//! - `capacity` and `quota` estimate whether an additional group fits, beside the `competitors`.
//! - `budgets` finds the evictions that the user's PodDisruptionBudgets refuse.
//! - `outcome` makes the predictions from the rollout limits, the policies and that estimate.
//! - `requests` checks the `preStop` hooks, and `note` lists what qualifies the predictions.
//! - `remedy` chooses the advice. `annotation` writes the advice as an `overrides` annotation, and
//!   `patch` as a patch for kustomize.
//!
//! `max_unavailable` builds the patch for a rollout that is already waiting for capacity.
//!
//! A `preStop` sleep is advised as a patch, and no API field makes the pod webhook add it. Such a
//! field would need special cases for probes, sidecars, routers, urgent evictions and every
//! recovery.

mod annotation;
mod budgets;
mod capacity;
mod cluster;
mod competitors;
mod max_unavailable;
mod needs;
mod note;
mod object;
mod outcome;
mod patch;
mod quota;
mod remedy;
mod requests;
mod resources;
pub mod restart;
mod set;
mod verdict;

use std::collections::BTreeSet;
use std::iter::zip;

use serde::Serialize;
use serde_json::Value;

pub use self::annotation::{
    OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY, PolicyChange, WAIT_SECONDS,
};
use self::capacity::Capacities;
use self::cluster::ClusterIndex;
pub use self::cluster::{Cluster, RequestsByPriority};
pub use self::max_unavailable::raise_max_unavailable;
pub use self::note::Note;
pub use self::outcome::{PredictedOutcome, PredictedOutcomes};
pub use self::patch::{PatchTarget, hook_patch, policy_patch};
pub use self::remedy::{CapacityCondition, Remedy};
pub use self::requests::{RunningRequests, SLEEP_SECONDS};
use self::set::Set;
pub use self::set::{Manager, NoForecast, Subject};
pub use self::verdict::{Capacity, MissingCapacity, UnknownReason};

/// The predicted effect of a drain, a rollout, a crash and a lost node on a set, with advice.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// The predicted outcome of each event. With several roles, each outcome is that of the role
    /// that is affected most.
    #[serde(flatten)]
    pub outcomes: PredictedOutcomes,
    /// The outcomes under a running lws, after the first advised `overrides` annotation is applied.
    pub with_policies: PredictedOutcomes,
    /// The settings that decide whether in-flight requests can finish when a group stops.
    pub requests: RunningRequests,
    /// Whether one more group of each role and sub-role fits, in one slice at a time.
    pub capacity: Capacity,
    /// Whether one more group of each role fits in all slices that a rollout updates at once.
    /// `None` if a rollout updates one slice at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity_in_updating_slices: Option<Capacity>,
    /// The desired groups of all roles and slices.
    pub groups: u64,
    /// The number of roles and sub-roles that are not scaled to 0. It is 1 for a LeaderWorkerSet.
    pub roles: usize,
    /// The seconds that the slowest role has needed to load the model, if that is known.
    pub load_seconds: Option<i64>,
    /// Whether the set has the `overrides` annotation, which takes precedence over its spec.
    pub has_overrides: bool,
    /// The facts that explain or qualify the outcomes.
    pub notes: Vec<Note>,
    /// The advice, most urgent first.
    pub remedies: Vec<Remedy>,
}

/// Makes the forecast for each of the `subjects`, in the same order.
///
/// If `drained` is empty, the outcome of a drain is that of the set's worst node, and each set is
/// judged as if it had the free capacity to itself. Otherwise, it is the outcome of draining the
/// named nodes together, and the sets on those nodes share the free capacity.
pub fn forecast(
    subjects: &[Subject<'_>],
    cluster: &Cluster,
    drained: &[String],
) -> Vec<Result<Forecast, NoForecast>> {
    let snapshot = ClusterIndex::new(cluster);
    let drained = BTreeSet::from_iter(drained.iter().map(String::as_str));
    let predict = |&subject| predict(subject, &snapshot, &drained);
    let mut predictions = Vec::from_iter(subjects.iter().map(predict));
    if !drained.is_empty() {
        let affected = Vec::from_iter(predictions.iter_mut().flatten());
        predict_drain(affected, &snapshot, &drained);
    }
    let forecasts = predictions.into_iter();
    forecasts.map(|result| Ok(result?.forecast)).collect()
}

/// A set's forecast, with the inputs that `predict_drain` needs to recompute the drain.
struct Prediction<'a> {
    forecast: Forecast,
    set: Set<'a>,
    /// The set's object under lws, with the first advised `overrides` annotation.
    advised: Value,
}

fn predict<'a>(
    subject: Subject<'a>,
    snapshot: &'a ClusterIndex<'a>,
    drained: &BTreeSet<&str>,
) -> Result<Prediction<'a>, NoForecast> {
    let pods = snapshot.pods_of(subject);
    if !drained.is_empty()
        && !pods
            .iter()
            .any(|pod| drained.contains(object::node_of(pod)))
    {
        return Err(NoForecast::NotOnDrainedNodes);
    }
    let controller = snapshot.cluster.controller;
    let set = Set::read(subject, pods, &snapshot.services, controller)?;
    let capacities = Capacities::estimate(&set, snapshot);
    let outcomes = PredictedOutcomes::predict(&set, &capacities);

    // Choose the policies for the set as lws would run it. Upstream stores an `overrides`
    // annotation without applying it, and the advice must not repeat that annotation.
    // Test: `annotation_that_upstream_ignores_is_not_advised_again`.
    let admitted = annotation::admitted(subject, None);
    let under_lws = set.under_lws(&admitted)?;
    let mut remedies = remedy::policies(&under_lws, &capacities);

    let overrides = remedies.iter().find_map(Remedy::overrides);
    let advised = annotation::admitted(subject, overrides);
    let advised_set = set.under_lws(&advised)?;
    let with_policies = PredictedOutcomes::predict(&advised_set, &capacities);
    remedies.extend(remedy::others(&advised_set, &capacities, &with_policies));
    if controller == Manager::Stopped {
        // The webhooks deny every change of the set until the manager runs again.
        remedies.clear();
    }

    let at_once = capacities.each_unit_in(set.updating_slices);
    let forecast = Forecast {
        notes: note::list(&set, &admitted, &capacities, &outcomes, &remedies),
        outcomes,
        with_policies,
        requests: RunningRequests::of(&set),
        capacity: capacities.each_unit_in(1),
        capacity_in_updating_slices: (set.updating_slices > 1).then_some(at_once),
        groups: set.desired_groups(),
        roles: set.units.len(),
        load_seconds: set.load_seconds(),
        has_overrides: set.overrides.is_some(),
        remedies,
    };
    drop(capacities);
    Ok(Prediction {
        forecast,
        set,
        advised,
    })
}

/// Replaces the outcome of a drain in each forecast with the outcome of draining these nodes.
fn predict_drain(
    mut affected: Vec<&mut Prediction<'_>>,
    snapshot: &ClusterIndex<'_>,
    drained: &BTreeSet<&str>,
) {
    let sets = Vec::from_iter(affected.iter().map(|it| it.set.clone()));
    let outcomes = outcome::drain_of_nodes(&sets, snapshot, drained);
    // `predict` has already read each advised object, so no set is left out.
    let advised = affected.iter().flat_map(|it| it.set.under_lws(&it.advised));
    let with_policies = outcome::drain_of_nodes(&Vec::from_iter(advised), snapshot, drained);
    for (it, (outcome, with_policies)) in zip(&mut affected, zip(outcomes, with_policies)) {
        it.forecast.outcomes.drain = outcome;
        it.forecast.with_policies.drain = with_policies;
    }
}

#[cfg(test)]
mod tests;
