//! A deterministic Kubernetes simulator for testing the lws controllers.
//!
//! A run uses one thread, one seeded random number generator and a virtual clock, so a seed
//! reproduces it exactly. Tests that only need a fake cluster use [`Cluster`].
//!
//! | Module | Purpose |
//! |---|---|
//! | [`go_client`] | encodes objects as the Go types of Kubernetes and upstream do |
//! | [`apiserver`] | stores objects and runs admission |
//! | [`actors`] | models the Kubernetes controllers, the kubelet and users |
//! | [`mutants`] | injects bugs to show that the invariants detect them |
//! | [`replica`] | runs the real controllers as one manager process |
//! | [`invariants`] | checks every plan, every write and the converged state |
//! | [`world`] | interleaves all of the above and injects faults |
//! | [`scenarios`], [`runner`] | define and run the tests |
//! | [`exhaustive`] | explores every interleaving up to a depth |
//! | [`direct`] | runs single reconciles for fuzz targets and benchmarks |
//! | [`stepping`] | runs a rollout planner step by step, without a cluster |
//! | [`conformance`] | compares the simulator with a real control plane |
//!
//! The *manager* is the `lws-manager` process, and a *plan* is the list of writes that one
//! reconcile computes. `docs/reference/glossary.md` defines the terms of the API. See
//! `docs/design/testing.md` for how to add a scenario and replay a failure.

pub mod actors;
pub mod apiserver;
mod cluster;
pub mod conformance;
pub mod direct;
pub mod exhaustive;
pub mod fingerprint;
pub mod go_client;
pub mod invariants;
pub mod level;
pub mod mutants;
pub mod random;
pub mod replica;
pub mod runner;
pub mod scenarios;
pub mod stepping;
pub mod world;

pub use apiserver::Kind;
pub use cluster::Cluster;
