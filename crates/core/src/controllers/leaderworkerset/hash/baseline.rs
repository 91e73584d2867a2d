//! Keeps a scale-up or failed groups from blocking a rollout with `groupIdentity: Hash`.
//!
//! A Deployment subtracts `maxUnavailable` from its new replica count. On a full cluster the added
//! groups stay pending, so it would never delete the old groups whose resources they need. The
//! controller therefore records the *baseline*, the number of groups before the rollout, and raises
//! `maxUnavailable` by the number of groups that were added since. A [`rollback`] can raise it too.

use lws_api::names::label;
use serde_json::{Value, json};

use crate::controllers::leaderworkerset::leader_workload::{LeaderWorkload, record_baseline};
use crate::controllers::leaderworkerset::rollout::RolloutLimits;
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::controllers::leaderworkerset::{revision, rollback};
use crate::model::{GroupView, Pod};

/// Returns the number of groups before the rollout; `None` without a rollout.
pub(crate) fn baseline(
    snapshot: &Snapshot,
    limits: RolloutLimits,
    revision: &revision::CurrentRevision,
) -> Option<u32> {
    let deployment = snapshot.deployment.as_deref()?;
    let (workload, status) = (LeaderWorkload::from(deployment), deployment.status);
    let live = || {
        snapshot
            .leaders
            .iter()
            .filter(|leader| !leader.meta.is_terminating())
    };
    let is_old = |leader: &Pod| leader.meta.label(label::REVISION) != revision.key;
    // The pod cache can lag behind the Deployment.
    let may_have_old =
        status.observed_generation < deployment.meta.generation || status.updated < status.replicas;
    let is_rolling = revision.template_changed
        || live().any(|leader| is_old(leader))
        || (workload.baseline().is_some() && may_have_old);
    let recorded = workload.baseline().or(workload.desired_replicas());
    // A Deployment that is scaled during a rollout adds old groups too.
    let ready = live()
        .filter(|leader| GroupView::of_leader(leader).has_ready_leader())
        .filter(|leader| revision.template_changed || is_old(leader));
    is_rolling.then(|| {
        let ready = u32::try_from(ready.count()).unwrap_or(u32::MAX);
        limits.raise_baseline(recorded.unwrap_or(limits.desired_replicas), ready)
    })
}

/// Returns the number of available groups of a restored revision, if it has any and no other
/// revision has a ready group. `unconfirmed` of the ready groups are not available yet.
///
/// With a floor above that number, the Deployment would keep failed groups. See [`rollback`].
pub(super) fn restored_groups(
    snapshot: &Snapshot,
    revision_key: &str,
    unconfirmed: usize,
) -> Option<u32> {
    let ready = snapshot
        .leaders
        .iter()
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment());
    let is_restored = rollback::is_rollback(snapshot, revision_key)
        && (ready.clone()).all(|leader| leader.meta.label(label::REVISION) == revision_key);
    let available = ready.count().saturating_sub(unconfirmed);
    u32::try_from(available)
        .ok()
        .filter(|count| is_restored && *count > 0)
}

/// Records the baseline in the desired Deployment, and lets the groups above `floor` be unavailable.
pub(super) fn apply_baseline(
    deployment: &mut Value,
    limits: RolloutLimits,
    baseline: Option<u32>,
    floor: u32,
) {
    record_baseline(deployment, baseline);
    let has_grown = baseline.is_some_and(|groups| groups < limits.desired_replicas);
    if has_grown || floor < limits.floor(baseline) {
        let unavailable = limits.desired_replicas.saturating_sub(floor);
        let strategy = json!({"rollingUpdate": {"maxUnavailable": unavailable}});
        json_patch::merge(deployment, &json!({"spec": {"strategy": strategy}}));
    }
}
