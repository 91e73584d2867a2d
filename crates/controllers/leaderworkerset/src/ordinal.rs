//! Reconciles a LeaderWorkerSet with `groupIdentity: Ordinal`, whose leaders run in a StatefulSet.
//!
//! `groups` reads the state of the groups, [`rollout`] chooses the next step from it, `verdict`
//! derives the StatefulSet for that step, and `status` reports the result.

mod events;
pub(crate) mod groups;
pub mod rollout;
pub(super) mod status;
mod surge;
pub(super) mod verdict;
