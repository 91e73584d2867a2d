//! Reports an active canary, and cleans up after one.
//!
//! lws does not start or advance a canary. While `percent` is below 100, a slice keeps the groups
//! that it has of each revision, so that taking over from upstream promotes nothing.

use std::collections::BTreeSet;

use lws_api::names::ds_annotation::{CANARY_ADMITTED_REPLICAS, CANARY_STABLE};
use lws_api::rollout_strategy::CanaryStatus;
use lws_plan::metadata_patch::MetadataPatch;
use serde_json::Value;

use super::children::DsChild;
use super::snapshot::DsSnapshot;

/// Returns `status.canary`, which is present while a slice has a baseline.
pub(super) fn status(snapshot: &DsSnapshot) -> Option<CanaryStatus> {
    let canary = snapshot.ds.spec.active_canary()?;
    let revisions: BTreeSet<&str> = snapshot.canary_baselines().into_values().collect();
    if revisions.is_empty() {
        return None;
    }
    Some(CanaryStatus {
        percent: canary.percent(),
        dimension: canary.dimension.unwrap_or_default(),
        target_revision: snapshot.target.revision.clone(),
        baseline_revisions: revisions.into_iter().map(str::to_owned).collect(),
        settled: false,
    })
}

/// Returns the patch that removes upstream's annotations from a former baseline, once a rollback to
/// it has finished. After a switch back, upstream would scale the next canary to the stale count.
pub(super) fn unmark(snapshot: &DsSnapshot, child: &DsChild) -> Option<Value> {
    let keys = [CANARY_STABLE, CANARY_ADMITTED_REPLICAS];
    let mut slice = snapshot.children.in_slice(child.slice);
    if keys.iter().all(|key| child.annotation(key).is_none())
        || slice.any(|it| !snapshot.is_target(it))
    {
        return None;
    }
    Some(MetadataPatch::Annotations(keys.map(|key| (key, None)).into()).body())
}
