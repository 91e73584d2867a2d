//! Finds the node that makes a group fail, although no pod may point to it.
//!
//! A broken GPU often shows only as a leader that exits, or as a start that hangs. So **a failure
//! counts against every node of its group, and new pods avoid a node after `afterFailures` of
//! them**. They most avoid the nodes with the most failures. Each start then leaves out a node that
//! was in all the earlier failures, until the group works. See `docs/design/capacity.md`.
//!
//! # Reading order
//!
//! 1. `ranking` has the rule: which nodes are avoided, and in which order.
//! 2. `preferences` turns the suspects into the node affinity of a new pod.
//! 3. `explanation` describes them for events and for the plugin.
//!
//! These only read the [`FailureLog`](crate::model::state::failure_log::FailureLog). Other layers
//! maintain it:
//!
//! | Module | Task |
//! |---|---|
//! | `controllers::group::blame` | Adds crashes and missed deadlines |
//! | `cache::failed_starts` | Adds a kubelet's rejections and Kueue's timeouts |
//! | `controllers::capacity::failure_expiry` | Removes failures, and reports the suspects |

mod explanation;
mod preferences;
mod ranking;

pub use self::explanation::explain_avoided_nodes;
pub use self::preferences::AvoidedNodes;
pub(crate) use self::ranking::{NodeRanking, has_expired};

#[cfg(test)]
mod tests;
