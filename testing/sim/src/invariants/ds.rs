//! Invariants of DisaggregatedSets: the properties that `docs/tasks/prefill-decode.md` describes.
//!
//! [`check_decision`] checks every plan against its snapshot, [`check_commit`] every stored write,
//! and [`check_converged`] the final state. None of them calls the planner or predicts its next
//! step: any step that satisfies the properties is accepted.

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
