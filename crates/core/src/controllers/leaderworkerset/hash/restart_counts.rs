//! Carries restart counts across the recreation of Hash groups.
//!
//! A recreated group gets a new index. It inherits the count of a deleted group, or it would never
//! reach `maxGroupRestarts`.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label;

use super::leaders::{Standing, Tally, of_revision};
use crate::controllers::leaderworkerset::rollout::Budget;
use crate::model::Pod;
use crate::model::restart_counts::RestartCounts;

/// Returns the keys of the counts that belong to existing groups.
pub(super) fn owned(leaders: &[Arc<Pod>]) -> BTreeSet<String> {
    let owners = leaders
        .iter()
        .filter(|leader| Standing::of(leader).owns_count());
    owners.map(|leader| key(leader)).collect()
}

fn key(leader: &Pod) -> String {
    RestartCounts::key(
        leader.meta.label(label::REVISION),
        leader.meta.label(label::GROUP_INDEX),
    )
}

/// Drops the counts that no replacement can inherit. Returns whether any changed.
pub(super) fn prune(
    counts: &mut RestartCounts,
    leaders: &[Arc<Pod>],
    revision: &str,
    budget: Budget,
) -> bool {
    let keep = kept(Tally::of(of_revision(leaders, revision)), budget);
    counts.keep_highest(revision, &owned(leaders), keep)
}

/// Counts the slots that a replacement can still fill.
fn kept(tally: Tally, budget: Budget) -> usize {
    let number = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
    let (wanted, most) = (
        number(budget.desired_replicas),
        number(budget.burst_replicas()),
    );
    // The ReplicaSet creates a gated leader for each exhausted one. Only the rest can be surge.
    let pending = tally.gated.saturating_sub(tally.exhausted);
    let limit = wanted.max(most.min(tally.occupied().saturating_add(pending)));
    limit.saturating_sub(tally.occupied())
}

/// Gives `leader` the highest unowned count of its revision. Returns whether any count changed.
pub(super) fn hand_over(counts: &mut RestartCounts, leaders: &[Arc<Pod>], leader: &Pod) -> bool {
    let revision = leader.meta.label(label::REVISION);
    counts.hand_over(
        revision,
        leader.meta.label(label::GROUP_INDEX),
        &owned(leaders),
    )
}
