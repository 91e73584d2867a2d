//! Node drains and other evictions under a `disruptionPolicy`. See `docs/design/evictions.md`.
//!
//! # Reading order
//!
//! 1. [`budget`] keeps the PodDisruptionBudget of a set or role, which `budget_spec` builds.
//! 2. [`eviction`] answers the eviction of a pod, so that the budget counts whole `groups`.
//! 3. [`surge_evictions`] makes an eviction wait for a spare group. The module `eviction_surge` of
//!    the LeaderWorkerSet controller adds that group to its workload.
//! 4. `stranded` lets groups that are tied to one topology domain leave it together.

pub mod budget;
pub(crate) mod budget_spec;
pub mod eviction;
pub(crate) mod groups;
pub(crate) mod stranded;
pub mod surge_evictions;
