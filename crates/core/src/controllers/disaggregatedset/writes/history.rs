//! Creates, adopts, renumbers and prunes the ControllerRevisions.

use std::collections::BTreeSet;

use lws_api::names::annotation::CHANGE_CAUSE;

use super::{PlanBuilder, create_owned};
use crate::controllers::disaggregatedset::events;
use crate::controllers::disaggregatedset::history::{Entry, entries};
use crate::model::{Kind, Meta, state};
use crate::plan::batch::BATCH_SIZE;
use crate::plan::ownership::{adopt, check_owner, controller_reference};
use crate::plan::{OnError, Reason, Step};
use crate::resources::ds_revision::{self, DsRevision};
use crate::status::conditions::find_true;
use crate::status::history::{delete, obsolete, promote};

impl<'a> PlanBuilder<'a> {
    /// Adds the writes that bring the history up to date. If one fails, the others continue.
    pub(super) fn record_history(&mut self) {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        // The spec has a field or enum value that this version does not know. A ControllerRevision
        // would lack it, so an undo could not restore it.
        if ds.unsupported.blocks_rollout() {
            return;
        }
        // The next number is not known until the orphans are part of the history.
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
        let creations: Vec<Step> = entries
            .iter()
            .filter_map(|entry| self.create_revision(entry))
            .take(BATCH_SIZE)
            .collect();
        let room = BATCH_SIZE.saturating_sub(creations.len());
        let mut changes = Vec::new();
        if let Some(current) = entries.last().and_then(|entry| entry.object.as_ref()) {
            let in_use: BTreeSet<_> = entries
                .iter()
                .filter(|entry| entry.is_in_use)
                .filter_map(|entry| Some(&entry.object.as_ref()?.meta.key))
                .collect();
            changes.extend(promote(&snapshot.revisions, current, &ds.meta));
            // An undo needs the last good revision until a rollout has completed.
            let is_complete = find_true(&ds.status.conditions, "Available")
                .is_some_and(|available| available.observed_generation == Some(ds.meta.generation));
            if is_complete {
                let revisions = obsolete(
                    &snapshot.revisions,
                    &ds.meta.uid,
                    ds.spec.effective_history_limit(),
                    |revision| in_use.contains(&revision.meta.key),
                );
                changes.extend(revisions.into_iter().map(delete));
            }
        }
        for step in creations {
            self.push_creation(step.on_error(OnError::Continue));
        }
        for step in changes.into_iter().take(room) {
            self.push_change(step.on_error(OnError::Continue));
        }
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
            self.push_guarded(step.on_error(OnError::Continue));
        }
    }

    fn create_revision(&self, entry: &Entry) -> Option<Step> {
        let ds = self.ds();
        let name = ds_revision::name(ds, &entry.hash);
        // A deleted DisaggregatedSet of the same name may have left a ControllerRevision, which
        // holds the name until it is garbage collected.
        let is_name_taken = self
            .snapshot
            .revisions
            .iter()
            .any(|other| *other.meta.key.name == name);
        if entry.object.is_some() || is_name_taken {
            return None;
        }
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
            data: &entry.data,
        };
        let foreign = format!("ControllerRevision {name} already exists and has another owner");
        let body = revision.build(ds);
        let intent = create_owned(ds, Kind::ControllerRevision, &name, body, foreign);
        let failed = events::revision_not_created(ds, &name);
        Some(Step::new(Reason::RevisionMissing, intent).event_on_failure(failed))
    }
}
