//! Groups keep serving through preemptions, drains and stopped rollouts. These tests form the suite
//! `disruption`, and each runs many scenarios at once.

mod budgets;
mod evictions;
mod moves;
mod pause;
mod racks;
mod rollbacks;
mod shared_cause;
mod slices;
