//! Runs a rollout planner step by step, without a cluster. There is always enough capacity, and no
//! group fails.
//!
//! Tests compare the steps with the simulator and the forecast, and `cargo xtask docs` draws them.

pub mod ordinal;
pub mod slice;
