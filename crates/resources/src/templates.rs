//! Hashing and comparison of templates, shared by LeaderWorkerSets and DisaggregatedSets.
//!
//! [`normalize`] decides whether two templates are equivalent, and its rules may grow. The hashes
//! are stored in objects and must never change, so they do not use it. Equivalent templates can
//! therefore have different hashes, so both controllers compare the templates before they start a
//! rollout.

pub mod ds_hash;
pub mod fnv;
pub mod go_json;
mod normalize;
mod schema_defaults;
pub mod upstream_hash;

pub use normalize::{normalize, without_nulls};
