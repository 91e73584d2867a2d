//! Hashing and comparison of templates, shared by LeaderWorkerSets and DisaggregatedSets.
//!
//! [`normalize`] decides whether two templates are equivalent and may learn new equivalences. The
//! hashes are part of object names and must never change, so they do not depend on it.

pub(crate) mod ds_hash;
pub(crate) mod fnv;
mod normalize;
mod schema_defaults;

pub(crate) use normalize::{normalize, without_nulls};

/// The field that marks a revision in which `disruptionPolicy` adds a readiness gate to the
/// leaders. The limits of the policy are not part of a revision.
pub(crate) const LEADER_GATE: &str = "leaderReadinessGate";
