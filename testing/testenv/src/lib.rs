//! A real Kubernetes control plane on one machine, for tests, benchmarks and the demo.
//!
//! - [`Cluster`] runs etcd, kube-apiserver, kube-controller-manager, kube-scheduler and the nodes
//!   as local processes. [`Tools`] downloads or builds their binaries once. Each cluster has its
//!   own directory, so several can run together.
//! - [`Installation`] installs the CRDs, RBAC and webhook configurations of `manifests.yaml`.
//! - [`Manager`] runs `lws-manager` as a local process.
//! - [`TestEnv`] combines all three, and [`AuditLog`] lists the requests that clients sent.
//! - [`Vllm`] runs the vLLM examples with the real engine on the real node.
//! - [`ImageTools`] builds the Dockerfile and serves the image to the real node.
//!
//! *Fake* nodes are simulated by KWOK (Kubernetes WithOut Kubelet) and run no containers. The
//! optional *real* node has a kubelet and runs them.
//!
//! A local cluster listens on loopback only and ignores `$KUBECONFIG`. Processes are stopped by
//! their recorded PID and start time, never by name. Only a local cluster needs Linux.
#![deny(missing_docs)]

mod audit;
mod cache;
mod cluster;
mod control_plane;
mod env;
mod files;
mod image_tools;
mod installation;
mod interrupt;
mod kubernetes;
mod kwok;
mod layout;
mod manager;
mod network;
mod node;
mod pki;
mod ports;
mod process;
mod progress;
mod release;
mod state;
mod target;
mod tools;
mod vllm;
mod workspace;

pub use audit::{AuditLog, Request};
pub use cache::Cache;
pub use cluster::{Cluster, Health, Options, TemporaryCluster};
pub use control_plane::Component;
pub use env::TestEnv;
pub use image_tools::ImageTools;
pub use installation::{
    Certificates, Installation, InstallationOptions, MANAGER_USER, MINIMAL_VARIABLE,
};
pub use interrupt::Interrupt;
pub use kubernetes::Kubernetes;
pub use kwok::{BLOCK_DELETION, DELETE_AFTER, MANUAL_STATUS, START_AFTER};
pub use manager::{Manager, ManagerOptions};
pub use network::{in_network_namespace, require_network_namespace};
pub use node::{Image, Packages, Wheels, can_run_containers, prepare_real_node};
pub use ports::free_port;
pub use process::ResourceUsage;
pub use progress::Progress;
pub use release::{ReleaseBuild, sbom};
pub use target::Target;
pub use tools::{Tool, Tools, run_logged};
pub use vllm::{PrefillDecode, PromptTokens, Recovery, Stream, Traffic, Vllm};
pub use workspace::{
    build_binaries, cargo, clear_package_env, name_in_checkout, target_directory, workspace_root,
};
