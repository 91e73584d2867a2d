//! Assigns the groups of one child LeaderWorkerSet to the sub-roles of its role.
//!
//! A *sub-role* is a pool of groups within a role. Sub-roles share a pod template and differ only
//! in a pod label, so a group can move between them without a restart. Annotations on the child
//! record the replicas of each sub-role.
//!
//! [`SubRoleState`] reads the labels and annotations, and [`sync()`] chooses their next change.

mod assignment;
mod counts;
mod saved_cost;
mod state;
mod sync;
pub(super) mod writes;

pub use counts::{SubRoleCounts, SubRoleCountsError, assign_sticky, distribute};
pub use state::{LabeledGroup, SubRoleState, recorded_baseline, recorded_replicas};
pub use sync::{ChildPatch, SyncRequest, SyncResult, SyncStep, sync};
