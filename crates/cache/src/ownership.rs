//! Indexes the objects whose owner references the controllers maintain: PersistentVolumeClaims, and
//! orphans (objects without a controller reference).

use std::sync::Arc;

use lws_model::{Kind, Meta, ObjectKey, StatefulSet, VolumeClaim};

use super::change::{Change, Delta, Object, deltas};
use super::index::Edit;
use super::{Cache, Triggers, controller_uid, replace, update_index};

impl Cache {
    /// Returns the PersistentVolumeClaims labeled with the name of a LeaderWorkerSet.
    pub fn claims_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<VolumeClaim>> + use<'a> {
        self.claims_by_lws.lookup(lws_key, &self.claims)
    }

    /// Returns the PersistentVolumeClaims labeled with the name of a DisaggregatedSet.
    pub fn disaggregated_claims<'a>(
        &'a self,
        ds: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<VolumeClaim>> + use<'a> {
        self.claims_by_ds.lookup(ds, &self.claims)
    }

    /// When the spec of a DisaggregatedSet changes, applies its retention policies to its
    /// LeaderWorkerSets, and enqueues those that have PersistentVolumeClaims.
    pub(super) fn track_role_policies(&mut self, triggers: &mut Triggers) {
        let children = triggers
            .ds_spec_changed
            .iter()
            .flat_map(|ds| self.children_of(ds));
        for lws in Vec::from_iter(children.cloned()) {
            self.track_claim_policy(&lws, false);
            if self.claims_of(lws.key()).next().is_some() {
                triggers.lws.insert(lws.key().clone());
            }
        }
    }

    /// Returns whether deleting the StatefulSet could also delete a PersistentVolumeClaim.
    pub fn endangers_claims(&self, sts: &StatefulSet) -> bool {
        let mut owned = self
            .claims_by_controller
            .lookup(&sts.meta.uid, &self.claims);
        sts.may_delete_claims
            || owned.any(|claim| claim.origin().is_some() && !claim.meta.is_terminating())
    }

    /// Returns the keys of the objects that are labeled with the name of a LeaderWorkerSet and have
    /// no controller.
    ///
    /// Pods, Services, ControllerRevisions and Workloads are indexed.
    pub fn orphans_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
        kind: Kind,
    ) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.orphans.get(&(lws_key.clone(), kind))
    }

    /// Applies a PersistentVolumeClaim watch event or list, and returns the keys to reconcile.
    pub fn apply_claims(&mut self, change: Change<VolumeClaim>) -> Triggers {
        self.record_latest_version(Kind::PersistentVolumeClaim, &change);
        let mut triggers = Triggers::default();
        let is_listed = matches!(change, Change::Relisted(_));
        for delta in deltas(&self.claims, change) {
            replace(&mut self.claims, &delta);
            self.track_new_claim(&delta, is_listed);
            update_index(&mut self.claims_by_lws, &delta, Meta::lws_key);
            update_index(&mut self.claims_by_ds, &delta, Meta::ds_key);
            update_index(&mut self.claims_by_controller, &delta, controller_uid);
            for claim in delta.versions() {
                let meta = &claim.meta;
                triggers.lws.extend(meta.lws_key());
                let lws = meta.lws_key().and_then(|key| self.lws(&key));
                let labeled = lws.map_or(meta, |lws| &lws.meta);
                triggers.ds.extend(labeled.ds_key());
            }
        }
        triggers
    }

    pub(super) fn index_orphan<T: Object>(
        &mut self,
        kind: Kind,
        delta: &Delta<T>,
        triggers: &mut Triggers,
    ) {
        if !delta.changes(|it| (&it.meta().controller_ref, it.meta().has_owners))
            && !delta.changes(|it| &it.meta().labels)
        {
            return;
        }
        for (object, edit) in delta.edits() {
            let meta = object.meta();
            if meta.controller_ref.is_none()
                && let Some(lws_key) = meta.lws_key()
            {
                self.orphans.edit(edit, &(lws_key.clone(), kind), &meta.key);
                if edit == Edit::Add && self.leader_worker_sets.contains_key(&lws_key) {
                    triggers.lws.insert(lws_key);
                }
            }
        }
    }
}
