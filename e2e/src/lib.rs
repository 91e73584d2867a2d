//! The harness for tests on a real control plane.
//!
//! [`on_shared_cluster`] and [`on_own_cluster`] run a test in a new namespace and pass it a
//! [`TestContext`]. Watches copy every change in the namespace into a [`NamespaceState`], so a test
//! can wait for a state and then check the history that led to it. KWOK makes pods ready, unless
//! the test acts as the kubelet (see [`LwsBuilder::manual_readiness`] and
//! [`TestContext::make_ready`]). KWOK is Kubernetes WithOut Kubelet, a simulator of nodes.
//!
//! A failing test prints its error, the objects, their history and the end of the manager's log.
//! A test also fails if RBAC denied any request of the manager.
//!
//! # Fixtures and terms
//!
//! - `LwsBuilder::new("demo", 2, 3)` is a LeaderWorkerSet with 2 groups of 3 pods. Group 0 has the
//!   leader `demo-0` and the workers `demo-0-1` and `demo-0-2`. Each pod has one container, `c`.
//! - `DsBuilder::new("llm", &[("prefill", 2)])` is a DisaggregatedSet whose role `prefill` has 2
//!   groups of one pod. Its *children* are the LeaderWorkerSets that run its roles.
//! - The cluster has the fake nodes `fake-0` to `fake-2`, labeled `rack=rack-0` and so on. KWOK
//!   manages every node with the label `type=kwok`.
//! - The *history* lists all observed changes. `since` is an index into it.
//! - A namespace is in *steady state* once no object has changed for 2 seconds.
//! - To *drive* a rollout is to mark its new groups ready, one at a time.
//! - A *foreign* object is one that the controller does not own.
//! - `docs/reference/glossary.md` defines the terms of the API, such as set, group, role,
//!   slice, Ordinal, Hash and exhausted group.

mod admission_policy;
mod argo_cd;
mod background;
mod builders;
mod cluster;
mod context;
pub mod fixtures;
mod foreign_webhook;
mod karpenter;
mod kserve;
mod kueue;
mod object;
mod scrape;
mod state;
mod tls;
mod volcano;
mod xtask;

pub use argo_cd::{Application, ArgoCd};
pub use background::BackgroundCommand;
pub use builders::{DsBuilder, LwsBuilder, default_pod, standalone_pod, unrelated_workload};
pub use cluster::{
    build_manager, build_plugin, client_config, plugin_command, stored_max_unavailable,
};
pub use context::gpus::{GPU, GpuSource, Shape};
pub use context::{
    CommandOutput, Denial, RESERVED_TAINT, TestContext, on_cluster, on_new_installation,
    on_own_cluster, on_own_cluster_in, on_own_cluster_with, on_shared_cluster,
    on_upgradable_cluster, run_exclusively, wait_for,
};
pub use foreign_webhook::ForeignWebhook;
pub use karpenter::{GPUS_PER_NODE, Karpenter, NODE_PURPOSE, NodePool};
pub use kserve::KServe;
pub use kueue::{Kueue, QUEUE, TOPOLOGY_QUEUE, URGENT, is_admitted};
pub use lws_testenv::{Request, TestEnv};
pub use object::{Kind, Object};
pub use scrape::{Scraper, documented_metrics, scrape};
pub use state::{Change, NamespaceState, RoleCounts, Verb};
pub use tls::{connect_insecure, served_certificate};
pub use volcano::{Volcano, VolcanoPool};
pub use xtask::build_xtask;
