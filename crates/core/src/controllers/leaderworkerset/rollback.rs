//! Keeps an unready group of a restored revision from blocking a rollback.
//!
//! A rollout waits for unready updated groups before it replaces further old ones, because the new
//! revision may be broken. After a failed rollout is undone, the old groups are the broken ones.
//! They would stay for as long as a restored group is unready, and that group may be waiting for
//! their resources. So they do not wait if only the restored revision has ready groups. It needs at
//! least one: otherwise it may be the broken revision, and the old groups may only be restarting.

use lws_api::names::label;

use super::revision;
use super::snapshot::Snapshot;

/// Returns whether old leaders exist and all of them have a revision that was created after the
/// current one. A restored revision keeps its creation time, unlike its number.
pub(super) fn is_rollback(snapshot: &Snapshot, revision_key: &str) -> bool {
    let created = |key: &str| {
        // The revisions of StatefulSets have the same key, but are created with each group.
        let found = revision::by_key(&snapshot.revisions, &snapshot.lws.meta.uid, key)?;
        found.meta.creation_timestamp
    };
    let Some(restored) = created(revision_key) else {
        return false;
    };
    let mut old = (snapshot.leaders.iter())
        .filter(|leader| !leader.meta.is_terminating() || leader.is_exhausted())
        .map(|leader| leader.meta.label(label::REVISION))
        .filter(|key| *key != revision_key)
        .peekable();
    old.peek().is_some() && old.all(|key| created(key) > Some(restored))
}
