//! The actions that the group controller takes on a group that cannot keep running.

/// An action that recreates a group or stops it for good. The metrics count these actions.
///
/// An action can need several writes. So that it is counted once, only [one
/// step](super::Step::counted_as) carries it: the deletion of the leader, or the patch that starts
/// a backoff.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Intervention {
    /// The recreation of a failed group is delayed by `restartBackoff`.
    Backoff,
    /// The group becomes [exhausted](lws_model::Pod::is_exhausted): it is stopped, and may not
    /// restart again.
    Exhaustion,
    /// The group is recreated. `docs/reference/metrics.md` lists the values of the two labels.
    Recreation {
        /// The kind of recreation.
        reason: &'static str,
        /// What made it necessary.
        cause: &'static str,
    },
}
