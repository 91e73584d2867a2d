//! Restores the old template while a failing rollout is in the way of the revision that serves.
//!
//! That removes the new groups, so a scale-up, a restart or a spare gets their nodes and their
//! indexes. Afterwards the rollout begins again, and its surge shows whether the fault has ended.

use std::sync::Arc;

use jiff::Timestamp;

use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::leaderworkerset::template::template_check::with_template_of;

/// Returns the snapshot with the template of the [stable revision](crate::room::StableRevision),
/// while that revision needs a group or a spare.
pub(crate) fn decide(context: &LwsContext<'_>, now: Timestamp) -> Option<LwsSnapshot> {
    let snapshot = context.snapshot;
    let stable = snapshot.stable.as_ref()?;
    // One failed pull must not undo a scale-up, whereas a drain has no time to lose.
    let is_needed =
        (stable.lacks_groups && stable.due_at <= now) || snapshot.moves.needs_spare(now);
    let has_ended = stable.ends_at.is_some_and(|time| time <= now);
    if stable.target != context.revision.key || !is_needed || has_ended {
        return None;
    }
    let mut reverted = with_template_of(snapshot, &stable.revision)?;
    Arc::make_mut(&mut reverted.lws).spec.rollout_strategy =
        context.lws.spec.rollout_strategy.clone();
    Some(reverted)
}

/// Returns the context for the result of [`decide`], or `None` if the revision cannot be
/// reproduced.
pub(crate) fn context(reverted: &LwsSnapshot) -> Option<LwsContext<'_>> {
    let key = &reverted.stable.as_ref()?.revision;
    LwsContext::new(reverted)
        .ok()
        .filter(|it| it.revision.key == *key)
}
