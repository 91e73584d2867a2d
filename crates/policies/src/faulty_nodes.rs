//! Finds the faulty node that makes a group fail, even if no pod status names that node.
//!
//! A broken GPU often shows only as a leader that exits, or as a start that hangs. So **a failure
//! counts against every node of its group, and new pods avoid a node after `afterFailures`
//! failures**. The more failures a node has, the more strongly pods avoid it. Each retry thus omits
//! a node that was part of all earlier failures, until the group starts. See
//! `docs/design/capacity.md`.
//!
//! Pods do not prefer the nodes on which their set has served. The scheduler already prefers nodes
//! that have the image, and a further preference would draw groups into racks that are too small.
//! Checking for that would let one tenant's template stall every namespace.
//!
//! # Reading order
//!
//! 1. `ranking` decides which nodes are avoided, and in which order.
//! 2. `preferences` turns the avoided nodes into the node affinity of a new pod.
//! 3. `explanation` describes the avoided nodes for events and for the plugin.
//!
//! These modules only read the [`FailureLog`](lws_model::state::failure_log::FailureLog). Other
//! modules maintain it:
//!
//! | Module | Task |
//! |---|---|
//! | `controllers::group::blame` | Adds crashes and missed deadlines |
//! | `cache::failed_starts` | Adds a kubelet's rejections and Kueue's timeouts |
//! | `controllers::capacity::failure_expiry` | Removes failures, and reports the avoided nodes |

mod explanation;
mod preferences;
mod ranking;

pub use self::explanation::explain_avoided_nodes;
pub use self::preferences::AvoidedNodes;
pub use self::ranking::{NodeRanking, has_expired};

#[cfg(test)]
mod tests;
