//! Creates, adopts, renumbers and prunes the ControllerRevisions.

use std::collections::BTreeSet;

use lws_api::names::annotation::CHANGE_CAUSE;
use lws_model::{Kind, Meta, Revision, state};
use lws_plan::batch::BATCH_SIZE;
use lws_plan::ownership::{adopt, check_owner, controller_reference};
use lws_plan::{OnError, Purpose, Reason, Step};
use lws_resources::ds_revision::{self, DsRevision};
use lws_status::history::{delete, obsolete, promote};

use super::builder::{DsWrites, create_owned};
use crate::events;
use crate::revision::history::{DsHistoryEntry, entries};

impl<'a> DsWrites<'a> {
    /// Adds the writes that bring the ControllerRevisions up to date. If one fails, the others
    /// continue.
    pub fn record_history(&mut self) {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        // Record nothing while the spec has an unknown field or enum value. The ControllerRevision
        // would lack it, so an undo could not restore it.
        // Test: `history_is_unchanged_while_a_rollout_setting_is_unknown`.
        if ds.unsupported.blocks_rollout() {
            return;
        }
        // Adopt orphaned ControllerRevisions first, because the next revision number depends on
        // them.
        // Test: `history_is_unchanged_until_its_orphans_are_adopted`.
        let orphans = self.orphaned_revisions();
        if !orphans.is_empty() {
            self.adopt_history(&orphans);
            return;
        }
        let entries = entries(
            ds,
            &snapshot.children,
            &snapshot.target,
            &snapshot.revisions,
        );
        let missing: Vec<&DsHistoryEntry> = entries
            .iter()
            .filter(|entry| self.needs_creation(entry))
            .take(BATCH_SIZE)
            .collect();
        for entry in &missing {
            self.push_creation(history_step(self.create_revision(entry)));
        }

        // Nothing is renumbered or pruned until the current revision is stored.
        let Some(current) = entries.last().and_then(|entry| entry.object.as_ref()) else {
            return;
        };
        let mut writes_left = BATCH_SIZE.saturating_sub(missing.len());
        if writes_left > 0
            && let Some(renumbering) = promote(&snapshot.revisions, current, &ds.meta)
        {
            self.push_change(history_step(renumbering));
            writes_left -= 1;
        }
        for revision in self
            .obsolete_revisions(&entries)
            .into_iter()
            .take(writes_left)
        {
            self.push_change(history_step(delete(revision)));
        }
    }

    /// Returns the unused ControllerRevisions beyond `revisionHistoryLimit`.
    fn obsolete_revisions(&self, entries: &[DsHistoryEntry]) -> Vec<&'a Revision> {
        let ds = self.ds();
        // Prune nothing until the rollout has completed, because an undo may need the last good
        // revision.
        // Test: `keeps_all_revisions_until_a_rollout_completes`.
        let is_complete =
            ds.status.record.available && ds.status.observed_generation == ds.meta.generation;
        if !is_complete {
            return Vec::new();
        }
        let in_use: BTreeSet<_> = entries
            .iter()
            .filter(|entry| entry.is_in_use)
            .filter_map(|entry| Some(&entry.object.as_ref()?.meta.key))
            .collect();
        obsolete(
            &self.snapshot.revisions,
            &ds.meta.uid,
            ds.spec.effective_history_limit(),
            &ds.status.record,
            |revision| in_use.contains(&revision.meta.key),
        )
    }

    /// Returns the ControllerRevisions that have no owner and whose names match their hashes.
    fn orphaned_revisions(&self) -> Vec<&'a Meta> {
        let ds = self.ds();
        self.snapshot
            .revisions
            .iter()
            .map(|revision| &revision.meta)
            .filter(|meta| meta.is_adoptable())
            .filter(|meta| {
                let hash = state::content_hash(meta).unwrap_or_default();
                *meta.key.name == ds_revision::name(ds, hash)
            })
            .collect()
    }

    fn adopt_history(&mut self, orphans: &[&Meta]) {
        let ds = self.ds();
        let owner = controller_reference(Kind::DisaggregatedSet, &ds.meta);
        self.push_guarded(check_owner(Kind::DisaggregatedSet, &ds.meta));
        for orphan in orphans.iter().take(BATCH_SIZE) {
            let step = adopt(Kind::ControllerRevision, orphan, vec![owner.clone()]);
            self.push_guarded(history_step(step));
        }
    }

    fn needs_creation(&self, entry: &DsHistoryEntry) -> bool {
        if entry.object.is_some() {
            return false;
        }
        // Do not create the ControllerRevision while its name is in use. A deleted DisaggregatedSet
        // of the same name may have left one that is not garbage collected yet.
        let name = ds_revision::name(self.ds(), &entry.hash);
        let revisions = &self.snapshot.revisions;
        !revisions.iter().any(|other| *other.meta.key.name == name)
    }

    fn create_revision(&self, entry: &DsHistoryEntry) -> Step {
        let ds = self.ds();
        let name = ds_revision::name(ds, &entry.hash);
        let change_cause = if entry.is_current {
            ds.meta.annotations.get(CHANGE_CAUSE)
        } else {
            None
        };
        let revision = DsRevision {
            revision: &entry.revision,
            hash: &entry.hash,
            number: entry.number,
            change_cause,
            data: &entry.data.unpack(),
        };
        let foreign = format!("ControllerRevision {name} already exists and has another owner");
        let body = revision.build(ds);
        let intent = create_owned(ds, Kind::ControllerRevision, &name, body, foreign);
        let failed = events::revision_not_created(ds, &name);
        Step::new(Reason::RevisionMissing, intent).event_on_failure(failed)
    }
}

fn history_step(step: Step) -> Step {
    step.purpose(Purpose::DsHistory).on_error(OnError::Continue)
}
