//! Invariants of gang scheduling.

mod commits;
mod convergence;
mod read;

use std::collections::{BTreeMap, BTreeSet};

pub use commits::check_commit;
pub use convergence::check_converged;

/// History of the gangs of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// PodGroups whose pods were given places together, by UID.
    pub placed: BTreeSet<String>,
    /// Names of the PodGroups that somebody else ended, by UID.
    pub ended_by_others: BTreeMap<String, String>,
    /// Names of all PodGroups that ever were.
    pub names: BTreeSet<String>,
    /// The version that made a pod, by its UID.
    pub born: BTreeMap<String, u64>,
    /// The leader that names a PodGroup, by the name.
    pub leaders: BTreeMap<String, String>,
}
