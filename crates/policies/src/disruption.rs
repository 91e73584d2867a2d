//! Handles node drains and other evictions under a `disruptionPolicy`. See
//! `docs/design/evictions.md`.
//!
//! # Reading order
//!
//! 1. [`budget`] reconciles the PodDisruptionBudget of a set or role. `budget_spec` builds it.
//! 2. [`eviction`] decides the eviction of a pod, so that the budget counts whole `groups`.
//! 3. [`surge_evictions`] makes an eviction wait for a surge group. The LeaderWorkerSet controller
//!    adds that group in its module `eviction_surge`.
//! 4. `stranded` lets groups that are tied to one topology domain leave it together.

pub mod budget;
pub mod budget_spec;
pub mod eviction;
pub mod groups;
pub(crate) mod stranded;
pub mod surge_evictions;
