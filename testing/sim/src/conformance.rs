//! Comparison of the simulator with a real control plane.
//!
//! A [`Trace`] is a random list of requests. [`Simulated`] sends them to the simulator, and an
//! end-to-end test sends them to a real cluster. After each request, both wait until no object
//! changes any more. Their responses and normalized objects ([`View`]s) must then be equal.

mod generators;
mod mask;
mod simulated;
mod trace;
mod view;

pub use simulated::{ApiServerBug, Simulated};
pub use trace::{ObjectName, Operation, Precondition, Trace, UNKNOWN_UID, UNKNOWN_VERSION};
pub use view::{Aliases, View, differences};
