//! Tests of the parts of the simulator, one module for each subject.

mod apply;
mod autoscaler;
mod conformance_view;
mod deployment;
mod ds_convergence;
mod ds_properties;
mod gang_api;
mod gang_invariants;
mod go_client;
mod leader_election;
mod namespace;
mod placement;
mod random;
mod scheduler;
mod trade_off_limits;
