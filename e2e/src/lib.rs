//! What the tests on a real control plane are written with.
//!
//! A test runs in a namespace of its own ([`TestContext`]), on the cluster that all share or on one of its own
//! ([`on_shared_cluster`], [`on_own_cluster`]). Everything in the namespace is watched into a [`NamespaceState`], which keeps the whole
//! history, so that a test can wait for a state and can judge afterwards what happened on the way. The test plays
//! the kubelet where it matters ([`TestContext::make_ready`], [`TestContext::restart`], …); other pods are run by KWOK.
//!
//! When a test fails, the namespace, its history and the end of the manager's log are printed.

mod act;
mod audit;
mod cluster;
mod context;
mod golden;
mod health;
mod kubelet;
mod kueue;
mod manifest;
mod object;
mod plugin;
mod roles;
mod rollout;
mod scrape;
mod state;
mod tls;

pub use act::Denial;
pub use audit::{AuditLog, Request};
pub use cluster::{TestEnv, build_manager, build_plugin, stored_max_unavailable};
pub use context::{
    RESERVED, TestContext, on_new_installation, on_own_cluster, on_own_cluster_in,
    on_shared_cluster, run_exclusively, wait_for,
};
pub use kueue::{Kueue, QUEUE, TOPOLOGY_QUEUE, is_admitted};
pub use manifest::LwsBuilder;
pub use object::{Kind, Object};
pub use plugin::CommandOutput;
pub use roles::{DsBuilder, RoleCounts};
pub use rollout::GroupStep;
pub use scrape::{Scraper, scrape};
pub use state::{Change, NamespaceState, Verb};
pub use tls::{connect_to_anyone, served_certificate};
