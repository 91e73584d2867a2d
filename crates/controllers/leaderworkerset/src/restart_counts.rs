//! Updates the per-group restart counts of a LeaderWorkerSet (LWS) as groups are removed or
//! replaced.

use std::sync::Arc;

use lws_model::Pod;
use lws_model::state::RestartCounts;

use super::context::LwsContext;
use super::hash::restart_counts::{inherit, prune};

/// The change of the restart counts, with log messages about invalid ones.
#[derive(Default)]
pub(super) struct CountsVerdict {
    pub change: CountsChange,
    /// Whether to verify that the cached LWS is current before a leader's scheduling gate is
    /// removed. A stale LWS may lack a restart count, and the replacement group would then count
    /// its restarts from 0.
    pub precedes_starts: bool,
    pub warnings: Vec<String>,
}

#[derive(Default)]
pub(super) enum CountsChange {
    #[default]
    None,
    /// Drop the restart counts of removed groups, so that the groups of a later scale-up start at
    /// 0.
    Prune(RestartCounts),
    /// Transfer the restart count of a deleted Hash group to its replacement.
    Inherit(RestartCounts),
}

impl CountsVerdict {
    /// Drops the restart counts of indexes beyond both the StatefulSet's `replicas` and
    /// `spec.replicas`.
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

    /// Drops unneeded restart counts, and transfers those of deleted groups to the `starting`
    /// leaders.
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

    /// Returns a verdict that only logs `error`, so that an invalid restart count annotation does
    /// not block a rollout.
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
