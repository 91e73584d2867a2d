//! Types, names and schemas of the LeaderWorkerSet and DisaggregatedSet APIs.

#![deny(missing_docs)]
#![allow(
    clippy::duplicated_attributes,
    reason = "false positive for printer columns of the same type"
)]

pub mod capacity;
pub mod crd;
pub mod disaggregatedset;
pub mod dry_run;
pub mod extensions;
pub mod failure;
pub mod json_size;
pub mod leaderworkerset;
pub mod messages;
pub mod names;
pub mod packed;
pub mod placement;
pub mod progress;
pub mod record;
pub mod rolescaler;
pub mod rollout_state;
pub mod rollout_strategy;
pub mod scheduling;
mod schema;
pub mod template;
