//! Hashing and comparison of templates, shared by LeaderWorkerSets and DisaggregatedSets.
//!
//! [`normalize`] decides whether two templates are equivalent and may learn new equivalences. The
//! hashes are stored in objects and must never change, so they do not depend on it. Equivalent
//! templates can therefore have different hashes, and both controllers compare the templates before
//! they start a rollout.

pub(crate) mod ds_hash;
pub(crate) mod fnv;
mod go_json;
mod normalize;
mod schema_defaults;
pub(crate) mod upstream_hash;

pub(crate) use normalize::{normalize, without_nulls};
