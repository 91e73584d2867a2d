//! The parts of a status that LeaderWorkerSets and DisaggregatedSets have in common. They include
//! the conditions, the one-word state, the progress deadline, the revision history and the dry run
//! of a new template.
//!
//! Counting groups depends on the kind of set and on its identity, so each controller does that
//! itself.

#![deny(missing_docs)]

pub mod conditions;
pub mod history;
pub mod message;
pub mod patch;
pub mod progress;
pub mod record;
pub mod state;
pub mod template_check;
pub mod unsupported;
