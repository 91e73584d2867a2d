//! Identifies the revisions of a DisaggregatedSet and keeps their history.
//!
//! A *revision* is one version of all role fields that need a rollout to change. [`TargetRevision`]
//! names the revision to roll out. The [`history`] records earlier revisions, and [`undo_patch`]
//! restores one.

mod adoption;
pub mod history;
mod slice_domains;
mod target;
mod undo;

pub use lws_resources::templates::upstream_hash::upstream_hash;

pub(super) use self::adoption::original_role;
pub use self::slice_domains::without_ineffective_request;
pub use self::target::TargetRevision;
pub(super) use self::target::needs_hash_version;
pub use self::undo::{UndoError, undo_patch};
