//! Decides how the restart counts of a LeaderWorkerSet (LWS) follow its groups.

use std::sync::Arc;

use super::context::LwsContext;
use super::hash::restart_counts::{inherit, prune};
use crate::model::Pod;
use crate::model::state::RestartCounts;

/// The change of the restart counts, with log messages about invalid ones.
#[derive(Default)]
pub(super) struct CountsVerdict {
    pub change: CountsChange,
    /// The counts must be checked before a Hash leader starts. The cached LWS may lack a count that
    /// the group controller has just stored, and the group would then start with a count of 0.
    pub precedes_starts: bool,
    pub warnings: Vec<String>,
}

#[derive(Default)]
pub(super) enum CountsChange {
    #[default]
    None,
    /// The counts of removed groups are dropped, so that a later scale-up starts at 0.
    Prune(RestartCounts),
    /// A new Hash group takes over the count of a deleted one.
    Inherit(RestartCounts),
}

impl CountsVerdict {
    /// Prunes the counts for a leader StatefulSet with these `replicas`.
    pub fn for_ordinal(context: &LwsContext<'_>, replicas: u32) -> Self {
        let mut counts = match RestartCounts::read(&context.lws.meta) {
            Ok(counts) => counts,
            Err(error) => return Self::invalid(error.to_string()),
        };
        let warnings = counts.invalid_keys().map(invalid_key).collect();
        let change = if counts.keep_groups_below(replicas.max(context.limits.desired_replicas)) {
            CountsChange::Prune(counts)
        } else {
            CountsChange::None
        };
        Self {
            change,
            precedes_starts: false,
            warnings,
        }
    }

    /// Prunes the counts, and transfers those of deleted groups to the `starting` leaders.
    pub fn for_hash(context: &LwsContext<'_>, starting: &[&Arc<Pod>]) -> Self {
        let (lws, leaders) = (context.lws, &context.snapshot.leaders);
        let mut counts = match RestartCounts::read(&lws.meta) {
            Ok(counts) => counts,
            Err(error) => return Self::invalid(error.to_string()),
        };
        let warnings = counts.keys_without_revision().map(invalid_key).collect();
        let template = &lws.spec.leader_worker_template;
        let is_counting =
            template.max_group_restarts.is_some() || template.restart_backoff.is_some();
        let is_pruned = prune(&mut counts, leaders, &context.revision.key, context.limits);
        let mut is_inherited = false;
        if is_counting {
            for leader in starting {
                is_inherited |= inherit(&mut counts, leaders, leader);
            }
        }
        let change = if is_inherited {
            CountsChange::Inherit(counts)
        } else if is_pruned {
            CountsChange::Prune(counts)
        } else {
            CountsChange::None
        };
        Self {
            change,
            precedes_starts: is_counting && !starting.is_empty(),
            warnings,
        }
    }

    /// An invalid annotation is only logged, so that it blocks no rollout.
    fn invalid(error: String) -> Self {
        Self {
            warnings: vec![error],
            ..Self::default()
        }
    }
}

fn invalid_key(key: &str) -> String {
    format!("invalid group restart count key {key:?}")
}
