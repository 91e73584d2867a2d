//! Invariants of DisaggregatedSets.

mod budget;
mod commits;
mod convergence;
mod decisions;
mod history;
mod read;

pub use commits::check_commit;
pub use convergence::check_converged;
pub use decisions::check_decision;
pub use history::{History, ReplicaCounts};
