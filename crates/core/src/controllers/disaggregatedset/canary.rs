//! Finds the slices in which an active canary stops the rollout.
//!
//! lws does not start or advance a canary. While `percent` is below 100, a slice keeps the groups
//! that it has of each revision, so that taking over from upstream promotes nothing.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::ds_annotation::{CANARY_ADMITTED_REPLICAS, CANARY_STABLE};
use lws_api::rollout_strategy::CanaryStatus;
use serde_json::Value;

use super::children::DsChild;
use super::snapshot::DsSnapshot;
use crate::model::state;
use crate::plan::metadata_patch::MetadataPatch;

/// Returns the *baseline* of each slice that has one: the old revision that the canary keeps.
///
/// The baseline is the revision that upstream has marked, or else the oldest one with replicas. If
/// that is the target revision, the user has rolled back, and the slice has an ordinary rollout.
pub(super) fn baselines(snapshot: &DsSnapshot) -> BTreeMap<u32, &str> {
    if snapshot.ds.spec.active_canary().is_none() {
        return BTreeMap::new();
    }
    let is_marked = |child: &DsChild| state::is_canary_baseline(&child.lws.meta);
    let mut candidates: Vec<&DsChild> = snapshot
        .children
        .list
        .iter()
        .filter(|child| child.slice < snapshot.slices() && !child.is_terminating())
        .filter(|child| is_marked(child) || child.replicas() > 0)
        .collect();
    // Among equals, prefer an old revision, so that a doubt never promotes the canary.
    candidates.sort_by_key(|child| {
        let created = if is_marked(child) {
            None
        } else {
            state::original_created(&child.lws.meta)
        };
        (!is_marked(child), created, snapshot.is_target(child))
    });
    let mut by_slice = BTreeMap::new();
    for child in candidates {
        by_slice.entry(child.slice).or_insert(child.revision());
    }
    by_slice.retain(|_, revision| *revision != snapshot.target.revision);
    by_slice
}

/// Returns `status.canary`, which is present while a slice has a [baseline](baselines).
pub(super) fn status(snapshot: &DsSnapshot) -> Option<CanaryStatus> {
    let canary = snapshot.ds.spec.active_canary()?;
    let revisions: BTreeSet<&str> = baselines(snapshot).into_values().collect();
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
