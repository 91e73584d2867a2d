//! The I/O layer of `lws-manager`: configuration, watches, writes, leader election and servers.
//!
//! All reconcile decisions are in `crates/`. Start reading at [`manager`], which wires the
//! components together.

pub mod api_writer;
pub mod client;
pub mod config;
pub mod controller;
pub mod discovery;
pub mod events;
pub mod fence;
pub mod flags;
pub mod health;
pub mod identity;
pub mod informer;
pub mod leader_election;
pub mod limiter;
pub mod listen;
pub mod logging;
pub mod manager;
pub mod metrics;
mod pages;
pub mod runtime;
pub mod signals;
mod trimmed;
pub mod version;
pub mod watches;
pub mod webhooks;
