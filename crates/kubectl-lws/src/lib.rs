//! The `kubectl lws` plugin.
//!
//! Each command fetches objects and passes them to pure functions, which are tested without a
//! cluster. Validation and rollout planning come from the manager's crates, so the plugin and the
//! controller agree. A command imports shared modules, and never another command.

mod admission;
mod cli;
mod cluster;
mod completion;
mod doctor;
mod dropped_fields;
mod duration;
#[cfg(test)]
mod examples;
#[cfg(test)]
mod fixtures;
mod forecast;
mod freeze;
mod kubeconfig;
mod login;
mod logs;
mod manager;
mod manifest;
mod max_unavailable;
mod members;
mod names;
mod objects;
mod output;
mod pause;
mod prediction;
mod preview;
mod recover;
mod request_timeout;
mod rollout;
pub mod schema;
mod status;
mod update;
mod validate;
mod version;
mod warnings;
mod watch;

pub use cli::run;
pub use cluster::Kind;
