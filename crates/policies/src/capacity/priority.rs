//! Decides which of two revisions gets the capacity that both need.
//!
//! Callers describe each revision with a [`RevisionRecord`], and ask [`priority`]. They decide only
//! which groups the answer affects, and when. See `docs/design/rollouts.md`.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::record::RolloutPhase;
use lws_model::{Lws, Revision, was_rolled_back};
use lws_resources::stored_revisions::by_key;

/// What the status records about one revision. The default is a revision without groups so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevisionRecord {
    /// Whether a group of the revision has ever been available.
    pub has_served: bool,
    /// The time since which its groups have been failing to start.
    pub failing_since: Option<Timestamp>,
    /// When the user first applied its template.
    pub applied_at: Option<Timestamp>,
    /// Whether the set's rollout has exceeded `progressDeadlineSeconds`.
    pub is_stalled: bool,
}

impl RevisionRecord {
    /// Reads the revision `key` of a LeaderWorkerSet, which has these ControllerRevisions.
    pub fn of<'a>(
        lws: &Lws,
        key: &str,
        revisions: impl IntoIterator<Item = &'a Arc<Revision>>,
    ) -> Self {
        let stored = by_key(revisions, &lws.meta.uid, key);
        Self {
            has_served: lws.was_ever_available(key),
            failing_since: lws.failing_since(key),
            applied_at: stored.and_then(|it| it.meta.creation_timestamp),
            is_stalled: lws.status.record.phase == RolloutPhase::DeadlineExceeded,
        }
    }

    /// Reads the revision of `role`, the child of a DisaggregatedSet. The revision is also failing
    /// if one of `other_roles` is, because roles need each other to serve.
    pub fn of_role<'a>(role: &'a Lws, other_roles: impl IntoIterator<Item = &'a Lws>) -> Self {
        let roles = other_roles.into_iter().chain([role]);
        Self {
            has_served: role.was_role_ever_available(),
            failing_since: roles.filter_map(Lws::role_failing_since).min(),
            applied_at: role.meta.creation_timestamp,
            is_stalled: false,
        }
    }
}

/// Which revision gets the capacity, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// The new revision, because the old one has never served.
    OldNeverServed,
    /// The new revision, because the old one is failing and the model is down. Limits protect only
    /// what serves, so the old revision releases its capacity even beyond `maxUnavailable`.
    Outage,
    /// The new revision, because it may be the fix: the user applied it after the old one began to
    /// fail, or rolled back to it. The fix may not work, so it never costs a ready group.
    Fix,
    /// Neither revision, because the fix is failing too. Each keeps what it has.
    FailedFix,
    /// The old revision, because it has served and the new one is not expected to: it has never
    /// served, and is failing or stalled. The old revision also gets the groups that the set adds.
    Fallback,
    /// The old revision, because it has served. It gives up groups as `maxUnavailable` allows.
    Old,
}

impl Priority {
    /// Returns whether the old revision gets the capacity.
    pub fn is_old(self) -> bool {
        matches!(self, Self::Fallback | Self::Old)
    }
}

/// Returns which revision gets the capacity. `is_down` tells whether [no copy of the model
/// serves](super::is_down).
// Test: `priority_follows_the_records_of_both_revisions`.
pub fn priority(old: RevisionRecord, new: RevisionRecord, is_down: bool) -> Priority {
    let is_failing = new.failing_since.is_some();
    // A template that was applied before the failure may have the same problem.
    let is_fix = old.failing_since.is_some()
        && (old.failing_since <= new.applied_at || was_rolled_back(old.applied_at, new.applied_at));
    if !old.has_served {
        Priority::OldNeverServed
    } else if old.failing_since.is_some() && is_down && !is_failing {
        Priority::Outage
    } else if is_fix && !is_failing {
        Priority::Fix
    } else if is_fix {
        Priority::FailedFix
    } else if !new.has_served && (is_failing || new.is_stalled) {
        Priority::Fallback
    } else {
        Priority::Old
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Option<Timestamp> {
        Timestamp::from_second(second).ok()
    }

    #[test]
    fn priority_follows_the_records_of_both_revisions() {
        use Priority::{FailedFix, Fallback, Fix, Old, OldNeverServed, Outage};

        let applied = |second| RevisionRecord {
            applied_at: at(second),
            ..RevisionRecord::default()
        };
        let served = |record| RevisionRecord {
            has_served: true,
            ..record
        };
        let failing = |record| RevisionRecord {
            failing_since: at(30),
            ..record
        };
        let stalled = |record| RevisionRecord {
            is_stalled: true,
            ..record
        };
        let (rollback, early, late) = (applied(5), applied(20), applied(30));
        let (unproven, healthy) = (applied(10), served(applied(10)));
        let broken = failing(healthy);
        // The columns are: old, new, the result while the model serves, and while it is down.
        let rows = [
            (unproven, late, OldNeverServed, OldNeverServed),
            (
                failing(unproven),
                failing(late),
                OldNeverServed,
                OldNeverServed,
            ),
            (healthy, late, Old, Old),
            (healthy, served(rollback), Old, Old),
            (healthy, failing(late), Fallback, Fallback),
            (healthy, stalled(late), Fallback, Fallback),
            (healthy, failing(served(late)), Old, Old),
            (healthy, stalled(served(late)), Old, Old),
            (broken, early, Old, Outage),
            (broken, stalled(early), Fallback, Outage),
            (broken, failing(early), Fallback, Fallback),
            (broken, late, Fix, Outage),
            (broken, stalled(late), Fix, Outage),
            (broken, failing(late), FailedFix, FailedFix),
            (broken, rollback, Fix, Outage),
            (broken, failing(rollback), FailedFix, FailedFix),
            (broken, RevisionRecord::default(), Old, Outage),
        ];
        for (old, new, while_serving, while_down) in rows {
            let found = [false, true].map(|is_down| priority(old, new, is_down));
            assert_eq!(found, [while_serving, while_down], "{old:?} {new:?}");
        }
    }
}
