//! Stories that once ended worse with the policies. The seed selects the variant of each.

use super::story::Incident::*;
use super::story::{Placement, Story, WAIT};
use crate::scenarios::prelude::{BROKEN, json};

/// A name, and the story for a seed.
type Example = (&'static str, fn(u64) -> Story);

/// Any 4 successive seeds cover both identities, for a LeaderWorkerSet and a DisaggregatedSet.
fn any_set(seed: u64) -> Story {
    Story {
        is_hash: seed % 2 == 1,
        replicas: if seed % 4 < 2 { vec![2] } else { vec![2, 1] },
        ..Story::default()
    }
}

/// Any 2 successive seeds cover a LeaderWorkerSet and a DisaggregatedSet with Ordinal identity.
fn ordinal_set(seed: u64) -> Story {
    any_set(2 * seed)
}

pub fn all() -> Vec<Example> {
    vec![
        ("pending_spare_leaves_the_own_budget_open", |seed| Story {
            has_own_budget: true,
            events: vec![(1, Drain(0, Some(0)))],
            ..any_set(seed)
        }),
        ("spare_leaves_the_quota_to_evicted_groups", |seed| Story {
            has_quota: true,
            pods_per_node: 4,
            events: vec![(1, Drain(0, None))],
            ..any_set(seed)
        }),
        ("spare_leaves_the_quota_to_a_crashed_group", |seed| Story {
            has_quota: true,
            policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
            events: vec![(1, Drain(0, None)), (10, Crash(1, 1))],
            ..any_set(seed)
        }),
        ("ordinal_spare_ends_if_the_node_never_returns", |seed| {
            Story {
                spare_pods: 2,
                events: vec![(1, Drain(0, None))],
                ..ordinal_set(seed)
            }
        }),
        ("ordinal_spare_ends_after_two_drains_at_once", |seed| {
            Story {
                spare_pods: 2,
                events: vec![(1, Drain(0, None)), (0, Drain(2, None))],
                ..ordinal_set(seed)
            }
        }),
        ("cancelled_drain_beside_a_hung_group", |seed| Story {
            spare_pods: 2,
            policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
            events: vec![(0, Hang(3)), (10, CancelledDrain(0))],
            ..ordinal_set(seed)
        }),
        ("group_that_never_starts_blocks_no_drain", |seed| Story {
            events: vec![(1, Rollout(BROKEN)), (30, Drain(2, Some(0)))],
            ..any_set(seed)
        }),
        ("exclusive_slice_leaves_a_drained_rack", |seed| Story {
            is_hash: seed % 2 == 1,
            replicas: vec![2, 1],
            slices: 2,
            size: 1,
            placement: Placement::ExclusiveSlice,
            spare_pods: 3,
            policies: json!({"disruptionPolicy": {}}),
            events: (0..3).map(|node| (0, Drain(node, None))).collect(),
            ..Story::default()
        }),
        ("ordinal_group_outlasts_a_short_outage", |seed| Story {
            spare_pods: 2,
            events: vec![(1, Outage(1, 45))],
            ..ordinal_set(seed)
        }),
        ("group_stays_on_a_lost_node_of_a_full_cluster", |_| Story {
            is_hash: true,
            replicas: vec![1],
            size: 3,
            policies: json!({"failurePolicy": {}}),
            events: vec![(1, Scale(2)), (30, Outage(2, 45))],
            ..Story::default()
        }),
        ("group_stays_on_a_lost_node_beside_a_pending_role", |seed| {
            Story {
                is_hash: true,
                replicas: if seed % 2 == 0 { vec![2, 1] } else { vec![3] },
                limits: (1, 0),
                pods_per_node: 2,
                spare_pods: 1,
                policies: json!({"failurePolicy": {}}),
                events: vec![
                    (100, Rollout(BROKEN)),
                    (100, Drain(1, None)),
                    (10, Outage(2, 45)),
                ],
                ..Story::default()
            }
        }),
        ("surge_leader_in_a_small_rack_stops_no_rollout", |seed| {
            Story {
                is_hash: seed % 2 == 1,
                replicas: vec![3],
                limits: (1, 1),
                placement: Placement::RackAffinity,
                spare_pods: 1,
                policies: json!({}),
                events: vec![(1, Rollout("v2"))],
                ..Story::default()
            }
        }),
    ]
}
