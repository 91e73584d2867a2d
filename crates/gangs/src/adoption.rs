//! Adopts or deletes the Workloads and PodGroups that a restore from backup or an orphaning
//! deletion left without an owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::label;
use lws_model::{CompactMap, Kind, Lws, Meta, Pod, PodGroup, Workload, state};
use lws_plan::Step;
use lws_plan::ownership::{
    adopt, adopt_or_delete, controller_reference, delete_orphan, is_named_after,
};

use super::native::names::split_random_suffix;
use super::native::workload;
use super::snapshot::GangSnapshot;
use super::volcano::names as volcano;

/// Leader pods by group index.
type LeadersByIndex<'a> = BTreeMap<&'a str, &'a Pod>;

impl GangSnapshot {
    /// Returns the steps that adopt or delete orphaned PodGroups, and delete duplicate Workloads.
    /// If the LeaderWorkerSet has no Workload, `native::plan` adopts the orphaned Workload instead.
    pub fn resolve_orphans(&self, lws: &Lws, leaders: &LeadersByIndex<'_>) -> Vec<Step> {
        let mut steps = Vec::new();
        for group in &self.orphaned_volcano_groups {
            steps.extend(volcano_group(lws, leaders, &group.meta));
        }
        for group in self.pod_groups.values() {
            steps.extend(pod_group(lws, group));
        }
        if !self.workloads.is_empty() {
            for duplicate in self.adoptable_workloads(lws) {
                steps.push(delete_orphan(Kind::Workload, &duplicate.meta));
            }
        }
        steps
    }

    /// Returns the ownerless Workloads that were created for a LeaderWorkerSet of this name.
    pub(super) fn adoptable_workloads(&self, lws: &Lws) -> impl Iterator<Item = &Arc<Workload>> {
        self.orphaned_workloads.iter().filter(|orphan| {
            orphan.meta.is_adoptable()
                && workload::has_controller_ref(orphan, lws)
                && is_named_after(lws, &orphan.key().name)
        })
    }

    /// Returns the Workload name that existing leaders use, without its random suffix. Returns
    /// `None` if an orphaned Workload already has that name.
    ///
    /// A new name would derive from the LeaderWorkerSet's UID, which a restore from backup changes.
    /// The name is part of the pod template, so reusing the old name avoids replacing all groups.
    pub(super) fn inherited_workload_name<'a>(
        &self,
        lws: &Lws,
        leader_annotations: Option<&'a CompactMap>,
    ) -> Option<&'a str> {
        let (name, _) =
            split_random_suffix(state::workload_name(leader_annotations?).unwrap_or_default());
        let is_taken = self
            .orphaned_workloads
            .iter()
            .any(|orphan| &*orphan.key().name == name);
        if is_taken || !is_named_after(lws, name) {
            return None;
        }
        Some(name)
    }
}

/// Returns the step that adopts an orphaned `scheduling.k8s.io` PodGroup of `lws`. If no pod uses
/// the PodGroup, the regular cleanup deletes it later.
fn pod_group(lws: &Lws, group: &PodGroup) -> Option<Step> {
    let meta = &group.meta;
    let is_adoptable = meta.controller_ref.is_none()
        && !meta.is_terminating()
        && group
            .owners
            .unpack()
            .iter()
            .all(|owner| owner.kind == Kind::Workload.name())
        && meta.label(label::NAME) == &*lws.key().name
        && !meta.label(label::SCHEDULING_LEVEL).is_empty()
        && is_named_after(lws, &meta.key.name);
    if !is_adoptable {
        return None;
    }
    let mut owners = group.owners.unpack();
    owners.push(controller_reference(Kind::LeaderWorkerSet, &lws.meta));
    Some(adopt(Kind::PodGroup, meta, owners))
}

/// Adopts a Volcano PodGroup for its leader, or deletes it if that leader is gone.
fn volcano_group(lws: &Lws, leaders: &LeadersByIndex<'_>, meta: &Meta) -> Option<Step> {
    let index = meta.label(label::GROUP_INDEX);
    if *meta.key.name != volcano::name(&lws.key().name, index, meta.label(label::REVISION)) {
        return None;
    }
    let leader = leaders
        .get(index)
        .copied()
        .filter(|leader| *meta.key.name == volcano::name_for(leader));
    adopt_or_delete(Kind::VolcanoPodGroup, meta, leader)
}
