//! Invariants of DisaggregatedSets, stated as the promises of `docs/tasks/prefill-decode.md`.
//!
//! [`check_decision`] checks every plan against its snapshot, [`check_commit`] every stored write,
//! and [`check_converged`] the final state. None of them calls the planner or predicts its next
//! step: any step that keeps the promises is accepted.

mod commits;
mod convergence;
mod decisions;
mod history;
pub mod properties;
mod read;
pub mod rollout_step;
mod stopped;

pub use commits::check_commit;
pub use convergence::check_converged;
pub use decisions::check_decision;
pub use history::{History, ReplicaCounts, revision_data};
