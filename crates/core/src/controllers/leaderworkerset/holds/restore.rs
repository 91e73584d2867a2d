//! Restores a placeholder that has given way to the successor of another hold, once that successor
//! is bound to the shared node.

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;

use super::review::HoldVerdict;
use crate::controllers::leaderworkerset::builder::LwsPlanBuilder;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::node_hold::{HeldRank, NewPlaceholder, ObservedHold, is_live};
use crate::controllers::stored_revisions::{by_key, restore};
use crate::model::Pod;
use crate::plan::OnError;

/// The time after the binding of a neighbor in which a missing placeholder is created. Nothing
/// records why it is missing, so this also bounds the attempts for one that was refused.
const RESTORE_WITHIN: SignedDuration = SignedDuration::from_secs(10);

/// Appends the creation of the placeholders that can return.
pub(crate) fn emit(
    snapshot: &LwsSnapshot,
    verdicts: &[(&ObservedHold, HoldVerdict<'_>)],
    builder: &mut LwsPlanBuilder<'_>,
    now: Timestamp,
) {
    if snapshot.holds.over_quota_since.is_some() {
        return;
    }
    let mut restored = Vec::new();
    for &(hold, verdict) in verdicts {
        // While the old leader runs, the placeholders are still being created.
        if matches!(verdict, HoldVerdict::End(_) | HoldVerdict::Claim(_))
            || hold.predecessor().is_some_and(is_live)
            || !hold.awaits_predecessor(now)
        {
            continue;
        }
        let size = hold.successor.as_deref().and_then(Pod::group_size);
        let ranks = hold.ranks.iter().zip(&hold.record.nodes);
        for (index, (rank, node)) in (0..size.unwrap_or(u32::MAX)).zip(ranks) {
            if let Some(replaced) = &rank.predecessor
                && can_return(hold, rank, now)
                && let Some(spec) = spec_of(snapshot, hold, replaced)
            {
                let new = NewPlaceholder::new(&snapshot.lws, &hold.id, index, node, &spec);
                restored.push(new.create(&snapshot.lws));
            }
        }
    }
    if restored.is_empty() {
        return;
    }
    let batch = builder.new_batch();
    for step in restored {
        builder.push(step.in_batch(batch).on_error(OnError::TolerateAndSkipBatch));
    }
}

/// Returns whether nothing reserves the node of a rank, and its neighbors have just been placed.
fn can_return(hold: &ObservedHold, rank: &HeldRank, now: Timestamp) -> bool {
    let is_recent =
        |bound: Timestamp| bound >= hold.since() && now.duration_since(bound) < RESTORE_WITHIN;
    rank.is_usable
        && rank.placeholder.is_none()
        && rank.successor.is_none()
        && !rank.would_overbook()
        && rank.last_binding.is_some_and(is_recent)
}

/// Returns the spec from which a replaced pod was created, possibly by another revision's set.
fn spec_of(
    snapshot: &LwsSnapshot,
    hold: &ObservedHold,
    replaced: &Pod,
) -> Option<LeaderWorkerSetSpec> {
    let (lws, revisions) = match &hold.record.source {
        None => (&snapshot.lws, &snapshot.revisions),
        Some(name) => {
            let mut others = snapshot.holds.other_revisions.iter();
            let source = others.find(|other| *other.lws.key().name == **name)?;
            (&source.lws, &source.revisions)
        }
    };
    let key = replaced.meta.label(label::REVISION);
    restore(lws, by_key(revisions, &lws.meta.uid, key)?).ok()
}
