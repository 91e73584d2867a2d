//! Invariants of gang scheduling.

mod commits;
mod convergence;
pub mod read;

use std::collections::{BTreeMap, BTreeSet};

pub use commits::check_commit;
pub use convergence::check_converged;

/// History of the gangs of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// UIDs of the PodGroups that were scheduled as a gang.
    pub scheduled: BTreeSet<String>,
    /// Names of the PodGroups that a client other than the manager deleted, by UID.
    pub deleted_externally: BTreeMap<String, String>,
    /// Names of all PodGroups ever created.
    pub names: BTreeSet<String>,
    /// The store version at each pod's creation, by UID.
    pub created_at: BTreeMap<String, u64>,
    /// The UID of each PodGroup's leader, by PodGroup name.
    pub leaders: BTreeMap<String, String>,
}
