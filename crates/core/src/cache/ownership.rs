//! Indexes the objects whose owner references the controllers maintain: claims and orphans.

use std::sync::Arc;

use super::change::{Change, Move, Object, moves};
use super::index::Edit;
use super::{Cache, Wakes, file, replace};
use crate::model::{Kind, Meta, ObjectKey, StatefulSet, VolumeClaim};

impl Cache {
    /// Returns the claims labeled with the name of a LeaderWorkerSet.
    pub fn claims_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<VolumeClaim>> + use<'a> {
        self.claims_of
            .at(set)
            .filter_map(|key| self.claims.get(key))
    }

    /// Returns the claims that have the name label of the DisaggregatedSet `ds`.
    pub fn disaggregated_claims<'a>(
        &'a self,
        ds: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<VolumeClaim>> + use<'a> {
        self.disaggregated_claims
            .at(ds)
            .filter_map(|key| self.claims.get(key))
    }

    /// Triggers the children that have claims, because they follow the policy of their role.
    pub(super) fn trigger_claim_owners(&self, triggers: &mut Wakes) {
        let changed = triggers.renewed_disaggregated_sets.iter();
        let children = changed.flat_map(|ds| self.children_of(ds));
        let with_claims = children.filter(|lws| self.claims_of(lws.key()).next().is_some());
        triggers
            .sets
            .extend(with_claims.map(|lws| lws.key().clone()));
    }

    /// Returns whether deleting the StatefulSet could delete a claim.
    pub fn endangers_claims(&self, set: &StatefulSet) -> bool {
        let mut owned = self
            .claims_by
            .at(&set.meta.uid)
            .filter_map(|key| self.claims.get(key));
        set.may_delete_claims
            || owned.any(|claim| claim.origin().is_some() && !claim.meta.is_terminating())
    }

    /// Returns the keys of the objects that have a LeaderWorkerSet's name label and no controller.
    ///
    /// Pods, Services, ControllerRevisions and Workloads are indexed.
    pub fn orphans_of<'a>(
        &'a self,
        set: &ObjectKey,
        kind: Kind,
    ) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.orphans.at(&(set.clone(), kind))
    }

    /// Applies a change of PersistentVolumeClaims.
    pub fn apply_claims(&mut self, change: Change<VolumeClaim>) -> Wakes {
        self.note_newest(Kind::PersistentVolumeClaim, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.claims, change) {
            replace(&mut self.claims, &step);
            file(&mut self.claims_of, &step, Meta::set_key);
            file(
                &mut self.disaggregated_claims,
                &step,
                Meta::disaggregated_set_key,
            );
            for (object, edit) in step.edits() {
                let meta = object.meta();
                if let Some(owner) = &meta.owner {
                    self.claims_by.edit(edit, &owner.uid, &meta.key);
                }
                wakes.sets.extend(meta.set_key());
                let lws = meta.set_key().and_then(|key| self.set(&key));
                let labeled = lws.map_or(meta, |lws| &lws.meta);
                wakes
                    .disaggregated_sets
                    .extend(labeled.disaggregated_set_key());
            }
        }
        wakes
    }

    pub(super) fn index_orphan<T: Object>(
        &mut self,
        kind: Kind,
        step: &Move<T>,
        wakes: &mut Wakes,
    ) {
        if let (Some(old), Some(new)) = (&step.old, &step.new) {
            let (old, new) = (old.meta(), new.meta());
            if old.owner == new.owner
                && old.has_owners == new.has_owners
                && old.labels == new.labels
            {
                return;
            }
        }
        for (object, edit) in step.edits() {
            let meta = object.meta();
            if meta.owner.is_none()
                && let Some(set) = meta.set_key()
            {
                self.orphans.edit(edit, &(set.clone(), kind), &meta.key);
                if edit == Edit::Add && self.leader_worker_sets.contains_key(&set) {
                    wakes.sets.insert(set);
                }
            }
        }
    }
}
