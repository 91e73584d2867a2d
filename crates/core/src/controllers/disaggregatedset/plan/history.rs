//! Creates, adopts, renumbers and prunes the ControllerRevisions.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *child* and related terms.

use std::collections::BTreeSet;

use lws_api::names::annotation::CHANGE_CAUSE;
use lws_api::names::ds_annotation::CONTENT_HASH;

use super::{PlanBuilder, create_owned};
use crate::controllers::disaggregatedset::events;
use crate::controllers::disaggregatedset::history::{Entry, entries};
use crate::model::Kind;
use crate::plan::batch::BATCH_SIZE;
use crate::plan::conditions::find_true;
use crate::plan::history::{promote, prune};
use crate::plan::ownership::{adopt, check_owner, controller_reference};
use crate::plan::{OnError, Reason, Step};
use crate::resources::ds_revision::{self, DsRevision};

impl PlanBuilder<'_> {
    /// Adds the writes that bring the history up to date. If one fails, the others continue.
    pub(super) fn record_history(&mut self) {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        // The spec has a field or enum value that this version does not know. A ControllerRevision
        // would lack it, so an undo could not restore it.
        if ds.unsupported.blocks_rollout() {
            return;
        }
        // The next number is not known until the orphans are part of the history.
        if self.adopt_history() {
            return;
        }
        let entries = entries(
            ds,
            &snapshot.children,
            &snapshot.target,
            &snapshot.revisions,
        );
        let mut steps: Vec<Step> = entries
            .iter()
            .filter_map(|entry| self.create_revision(entry))
            .collect();
        if let Some(current) = entries.last().and_then(|entry| entry.object.as_ref()) {
            let in_use: BTreeSet<_> = entries
                .iter()
                .filter(|entry| entry.is_in_use)
                .filter_map(|entry| Some(&entry.object.as_ref()?.meta.key))
                .collect();
            steps.extend(promote(&snapshot.revisions, current, &ds.meta));
            // An undo needs the last good revision until a rollout has completed.
            let is_complete = find_true(&ds.status.conditions, "Available")
                .is_some_and(|available| available.observed_generation == Some(ds.meta.generation));
            if is_complete {
                steps.extend(prune(
                    &snapshot.revisions,
                    &ds.meta.uid,
                    ds.spec.effective_history_limit(),
                    |revision| in_use.contains(&revision.meta.key),
                ));
            }
        }
        for step in steps.into_iter().take(BATCH_SIZE) {
            self.push(step.on_error(OnError::Continue));
        }
    }

    /// Adopts the ControllerRevisions that have no owner, and returns whether there are any.
    fn adopt_history(&mut self) -> bool {
        let ds = self.ds();
        let owner = controller_reference(Kind::DisaggregatedSet, &ds.meta);
        let steps: Vec<Step> = (self.snapshot.revisions.iter())
            .map(|revision| &revision.meta)
            .filter(|meta| meta.is_adoptable())
            .filter(|meta| *meta.key.name == ds_revision::name(ds, meta.annotation(CONTENT_HASH)))
            .map(|meta| adopt(Kind::ControllerRevision, meta, vec![owner.clone()]))
            .map(|step| step.on_error(OnError::Continue))
            .take(BATCH_SIZE)
            .collect();
        if steps.is_empty() {
            return false;
        }
        self.push(check_owner(Kind::DisaggregatedSet, &ds.meta));
        self.plan.steps.extend(steps);
        true
    }

    fn create_revision(&self, entry: &Entry) -> Option<Step> {
        let ds = self.ds();
        let name = ds_revision::name(ds, &entry.hash);
        // A deleted DisaggregatedSet of the same name may have left a ControllerRevision, which
        // holds the name until it is garbage collected.
        let mut cached = self.snapshot.revisions.iter();
        if entry.object.is_some() || cached.any(|other| *other.meta.key.name == name) {
            return None;
        }
        let revision = DsRevision {
            revision: &entry.revision,
            hash: &entry.hash,
            number: entry.number,
            change_cause: ds
                .meta
                .annotations
                .get(CHANGE_CAUSE)
                .filter(|_| entry.is_current),
            data: &entry.data,
        };
        let foreign = format!("ControllerRevision {name} already exists and has another owner");
        let body = revision.build(ds);
        let intent = create_owned(ds, Kind::ControllerRevision, &name, body, foreign);
        let failed = events::revision_not_created(ds, &name);
        Some(Step::new(Reason::RevisionMissing, intent).event_on_failure(failed))
    }
}
