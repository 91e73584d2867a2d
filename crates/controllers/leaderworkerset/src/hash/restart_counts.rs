//! Carries restart counts across the recreation of groups, for `groupIdentity: Hash`.
//!
//! A recreated group gets a new index. It inherits the count of a deleted group, or it would never
//! reach `maxGroupRestarts`.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label;
use lws_model::Pod;
use lws_model::state::RestartCounts;
use lws_policies::hash_leaders::{LeaderCounts, LeaderState, in_revision};

use crate::limits::RolloutLimits;

/// Gives `leader` the highest restart count that a deleted group of its revision left behind.
/// Returns whether any count changed.
pub(crate) fn inherit(counts: &mut RestartCounts, leaders: &[Arc<Pod>], leader: &Pod) -> bool {
    let revision = leader.meta.label(label::REVISION);
    counts.inherit(
        revision,
        leader.meta.label(label::GROUP_INDEX),
        &counts_in_use(leaders),
    )
}

/// Drops the restart counts that no replacement group can inherit. Returns whether any were
/// dropped.
pub(crate) fn prune(
    counts: &mut RestartCounts,
    leaders: &[Arc<Pod>],
    revision: &str,
    limits: RolloutLimits,
) -> bool {
    let keep = open_slots(
        LeaderCounts::from_leaders(in_revision(leaders, revision)),
        limits,
    );
    counts.keep_highest(revision, &counts_in_use(leaders), keep)
}

/// Counts how many more groups of the revision can still start, and thus inherit a restart count.
fn open_slots(leader_counts: LeaderCounts, limits: RolloutLimits) -> usize {
    let number = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
    let (desired, max_groups) = (
        number(limits.desired_replicas),
        number(limits.max_replicas()),
    );
    // Gated leaders can be surge groups, which inherit restart counts too. Leave out one for each
    // group that exceeded its restart limit, because the replacement of that group cannot start.
    let pending = leader_counts.gated.saturating_sub(leader_counts.exhausted);
    let limit = desired.max(max_groups.min(leader_counts.occupied().saturating_add(pending)));
    limit.saturating_sub(leader_counts.occupied())
}

/// Returns the keys of the restart counts that belong to existing groups.
fn counts_in_use(leaders: &[Arc<Pod>]) -> BTreeSet<String> {
    leaders
        .iter()
        .filter(|leader| LeaderState::from_pod(leader).owns_restart_count())
        .map(|leader| key(leader))
        .collect()
}

fn key(leader: &Pod) -> String {
    RestartCounts::key(
        leader.meta.label(label::REVISION),
        leader.meta.label(label::GROUP_INDEX),
    )
}
