//! Says whether a rollout is running, held or stopped.
//!
//! The controller of a set stores the facts in `status.record`. Other code reads the state from
//! [`StatusRecord::rollout`] or from the cache, instead of comparing revisions.

use crate::record::{RolloutPhase, StatusRecord};

/// The state of the rollout of a set, or of one slice of a DisaggregatedSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutState {
    /// No old group remains to be replaced.
    Idle,
    /// The rollout has not begun, because a group is being replaced for an eviction.
    Waiting,
    /// Old groups are being replaced.
    Running,
    /// The user keeps old groups with a pause, a `partition` or a canary. That can last for days.
    Held,
    /// The rollout cannot finish without the user, as the `Stalled` condition explains.
    Stopped,
}

impl RolloutState {
    /// Returns the state of a set with this `record`, or of a part of that set.
    // Test: `state_follows_the_record`.
    pub fn new(has_old_groups: bool, record: &StatusRecord) -> Self {
        if record.phase == RolloutPhase::Waiting {
            Self::Waiting
        } else if !has_old_groups {
            Self::Idle
        } else if record.held {
            Self::Held
        } else if record.phase.is_stalled() {
            Self::Stopped
        } else {
            Self::Running
        }
    }

    /// Returns whether the rollout has begun and not finished, so that revisions may compete for
    /// nodes.
    pub fn has_begun(self) -> bool {
        matches!(self, Self::Running | Self::Held | Self::Stopped)
    }

    /// Returns whether the rollout replaces groups, or is about to. Otherwise, the set is at rest.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Waiting | Self::Running)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn state_follows_the_record() {
        use RolloutState::{Held, Idle, Running, Stopped, Waiting};

        for (case, phase, is_updating, held, expected) in [
            ("no status", RolloutPhase::Unknown, false, false, Idle),
            ("complete", RolloutPhase::Idle, false, false, Idle),
            ("eviction", RolloutPhase::Waiting, false, false, Waiting),
            ("rollout", RolloutPhase::Updating, true, false, Running),
            ("pause", RolloutPhase::Updating, true, true, Held),
            ("partition", RolloutPhase::Idle, false, true, Held),
            (
                "paused and rejected",
                RolloutPhase::Rejected,
                true,
                true,
                Held,
            ),
            ("rejected", RolloutPhase::Rejected, true, false, Stopped),
            (
                "deadline",
                RolloutPhase::DeadlineExceeded,
                true,
                false,
                Stopped,
            ),
            (
                "first start",
                RolloutPhase::DeadlineExceeded,
                false,
                false,
                Idle,
            ),
            ("restart limit", RolloutPhase::Exhausted, false, false, Idle),
        ] {
            let record = StatusRecord {
                phase,
                held,
                update_start_time: is_updating.then(|| Time(Default::default())),
                ..StatusRecord::default()
            };
            assert_eq!(record.rollout(), expected, "{case}");
        }
    }
}
