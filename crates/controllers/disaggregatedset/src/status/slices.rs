//! Counts the slices of a DisaggregatedSet by the progress of their update.

use std::collections::{BTreeMap, BTreeSet};

use lws_model::state;

use crate::children::DsChild;
use crate::snapshot::DsSnapshot;

/// `status.updatedSlices` and `status.updatingSlices`.
#[derive(Debug, Default)]
pub(super) struct SliceCounts {
    pub updated: i32,
    pub updating: i32,
}

/// Counts the slices, whether or not their groups are ready.
///
/// Upstream's canary leaves LeaderWorkerSets without groups in a slice. While the canary is active,
/// they do not make the slice count as updating.
pub(super) fn count(snapshot: &DsSnapshot) -> SliceCounts {
    let has_canary = snapshot.ds.spec.active_canary().is_some();
    let is_unused = |it: &DsChild| has_canary && it.replicas() == 0 && it.lws.status.replicas == 0;
    let mut slices: BTreeMap<u32, Vec<&DsChild>> = BTreeMap::new();
    for child in &snapshot.children.list {
        if child.slice < snapshot.slices() && !child.is_terminating() {
            slices.entry(child.slice).or_default().push(child);
        }
    }
    let mut counts = SliceCounts::default();
    for children in slices.into_values() {
        let (target, mut old): (Vec<_>, Vec<_>) =
            children.into_iter().partition(|it| snapshot.is_target(it));
        old.retain(|it| !(is_unused(it) && state::is_canary_baseline(&it.lws.meta)));
        let old: BTreeSet<&str> = old.into_iter().map(DsChild::revision).collect();
        let mut roles = snapshot.ds.spec.roles.iter();
        if old.is_empty() {
            let has_all_roles = roles.all(|role| target.iter().any(|it| it.role() == role.name));
            counts.updated += i32::from(has_all_roles);
        } else if old.len() > 1 || target.iter().any(|it| !is_unused(it)) {
            counts.updating += 1;
        }
    }
    counts
}
