//! The parts of a status that LeaderWorkerSets and DisaggregatedSets have in common. They include
//! the conditions, the one-word state, the progress deadline, the revision history and the dry run
//! of a new template.

pub mod conditions;
pub mod history;
pub mod message;
pub(crate) mod patch;
pub mod progress;
pub(crate) mod record;
pub(crate) mod state;
pub mod template_check;
mod unsupported;
