//! A PersistentVolumeClaim is deleted only when the retention policy of its set says so.
//!
//! Uses only the history of the set as the user sees it.

use lws_api::names::label as labels;

use super::{Invariant, Violation, violated};
use crate::actors::{label, number, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating};

pub(super) fn check_deletion(store: &Store, commit: &Commit) -> Result<(), Violation> {
    let is_automatic = commit.by.starts_with("lws") || commit.by == "garbage-collector";
    let was_live = commit
        .before
        .as_ref()
        .is_some_and(|claim| !is_terminating(claim));
    let is_deleted = commit.change == Change::Deleted || is_terminating(&commit.object);
    if !(is_automatic && was_live && is_deleted) {
        return Ok(());
    }
    let claim = &commit.object;
    let group = match label(claim, labels::GROUP_INDEX) {
        "" => commit.key.name.rsplit('-').next().unwrap_or_default(),
        index => index,
    };
    let group: i64 = group.parse().unwrap_or_default();
    let (mut exists, mut is_allowed, mut desired_by) = (false, false, None);
    for entry in store.log().iter() {
        exists |= uid(&entry.object) == uid(claim);
        if entry.key.kind != Kind::LeaderWorkerSet || &*entry.key.name != label(claim, labels::NAME)
        {
            continue;
        }
        let set = &entry.object;
        let policy = &set["spec"]["leaderWorkerTemplate"]["persistentVolumeClaimRetentionPolicy"];
        let is_desired = group < number(set, "/spec/replicas");
        if is_desired {
            desired_by = Some(uid(set));
        }
        let is_deleted = entry.change == Change::Deleted || is_terminating(set);
        let is_scaled_down = !is_desired && desired_by == Some(uid(set));
        // A deletion that was due at some time in the claim's life may still be in flight.
        is_allowed = (is_allowed && exists)
            || (is_deleted && policy["whenDeleted"] == "Delete")
            || (is_scaled_down && policy["whenScaled"] == "Delete");
    }
    if is_allowed {
        return Ok(());
    }
    Err(violated(
        Invariant::ClaimRetention,
        format!("{} was deleted against the policy of its set", commit.key),
    ))
}
