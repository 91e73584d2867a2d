//! Numbers and prunes the ControllerRevisions of LeaderWorkerSets and DisaggregatedSets, as a
//! Deployment does with its ReplicaSets.

use std::cmp::Reverse;
use std::sync::Arc;

use lws_api::names::annotation::CHANGE_CAUSE;
use lws_api::names::ds_label;
use lws_api::record::StatusRecord;
use lws_model::{Kind, Meta, Revision, Uid};
use lws_plan::{Intent, OnError, Reason, Step};
use serde_json::json;

/// Builds the patch that gives `current` the highest revision number, as needed after a rollback,
/// and the `change-cause` annotation of `owner`. Returns `None` if `current` already has both, or
/// if `owner` does not control it.
pub fn promote(revisions: &[Arc<Revision>], current: &Revision, owner: &Meta) -> Option<Step> {
    let number = controlled_by(revisions, &owner.uid)
        .filter(|other| other.meta.key != current.meta.key)
        .map(|other| other.number.saturating_add(1))
        .fold(current.number, i64::max);
    let cause = owner
        .annotations
        .get(CHANGE_CAUSE)
        .or(current.change_cause());
    if !current.meta.is_controlled_by(&owner.uid) {
        return None;
    }
    if number == current.number && cause == current.change_cause() {
        return None;
    }
    let body = json!({"revision": number, "metadata": {"annotations": {CHANGE_CAUSE: cause}}});
    let intent = Intent::patch_unchanged(Kind::ControllerRevision, &current.meta, body);
    Some(Step::new(Reason::RevisionDiffers, intent).on_error(OnError::Continue))
}

/// Returns the unused revisions that `owner` controls, except for `limit` of them, oldest first.
/// The revisions that an undo can return to are kept first, and then the newest.
pub fn obsolete<'a>(
    revisions: &'a [Arc<Revision>],
    owner: &Uid,
    limit: Option<i32>,
    record: &StatusRecord,
    in_use: impl Fn(&Revision) -> bool,
) -> Vec<&'a Revision> {
    let mut unused: Vec<_> = controlled_by(revisions, owner)
        .filter(|revision| !in_use(revision))
        .collect();
    let has_finished = |revision: &Revision| {
        let key = match revision.key() {
            "" => revision.meta.label(ds_label::REVISION),
            key => key,
        };
        record.finished_revisions.iter().any(|it| it == key)
    };
    unused.sort_by_key(|revision| Reverse((has_finished(revision), revision.number)));
    let kept = usize::try_from(limit.unwrap_or(0)).unwrap_or(0);
    unused.into_iter().skip(kept).rev().collect()
}

/// Builds the step that deletes `revision`. The deletion fails if the revision has changed since it
/// was read.
pub fn delete(revision: &Revision) -> Step {
    let intent = Intent::delete_unchanged(Kind::ControllerRevision, &revision.meta);
    Step::new(Reason::RevisionObsolete, intent)
}

fn controlled_by<'a>(
    revisions: &'a [Arc<Revision>],
    owner: &Uid,
) -> impl Iterator<Item = &'a Revision> {
    revisions
        .iter()
        .map(Arc::as_ref)
        .filter(move |revision| revision.meta.is_controlled_by(owner))
}
