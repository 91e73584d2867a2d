//! Experiments that once ended worse with the policies than without. The seed selects the variant
//! of each.

use crate::scenarios::experiment::Incident::*;
use crate::scenarios::experiment::{
    Experiment, FOREVER, PROGRESS_DEADLINE, Placement, UNSCHEDULABLE, WAIT,
};
use crate::scenarios::prelude::{BROKEN, MISTYPED, json};

/// A name, and a function that returns the experiment for a seed.
type Example = (&'static str, fn(u64) -> Experiment);

/// Any 4 successive seeds cover both identities, for a LeaderWorkerSet and a DisaggregatedSet.
fn any_set(seed: u64) -> Experiment {
    Experiment {
        is_hash: seed % 2 == 1,
        replicas: if seed % 4 < 2 { vec![2] } else { vec![2, 1] },
        ..Experiment::default()
    }
}

/// Any 2 successive seeds cover a LeaderWorkerSet and a DisaggregatedSet with Ordinal identity.
fn ordinal_set(seed: u64) -> Experiment {
    any_set(2 * seed)
}

/// Any 4 successive seeds cover the README's policies in the same shapes as [`any_set`]. The
/// LeaderWorkerSet or the first role has this many `groups`.
fn readme_set(seed: u64, groups: i64) -> Experiment {
    let mut experiment = Experiment::readme().without_min_ready();
    experiment.is_hash = seed % 2 == 1;
    experiment.replicas = vec![groups];
    if seed % 4 >= 2 {
        experiment.replicas.push(1);
        // A DisaggregatedSet that waits is reconciled every second, so its times are shortened.
        experiment.policies["disruptionPolicy"]["waitForReplacementSeconds"] = json!(WAIT);
        experiment.policies["progressDeadlineSeconds"] = json!(PROGRESS_DEADLINE);
    }
    experiment
}

pub fn all() -> Vec<Example> {
    vec![
        ("corrected_image_starts_on_the_only_nodes", |seed| {
            Experiment {
                first_image: MISTYPED,
                events: vec![(1, Rollout("v2"))],
                ..readme_set(seed, 1)
            }
        }),
        ("corrected_image_starts_beside_a_pending_group", |seed| {
            Experiment {
                first_image: MISTYPED,
                events: vec![(1, Scale(2)), (10, Rollout("v2"))],
                ..readme_set(seed, 1)
            }
        }),
        ("corrected_selector_gets_the_nodes_of_old_leaders", |seed| {
            Experiment {
                first_image: UNSCHEDULABLE,
                events: vec![(1, Rollout("v2"))],
                ..readme_set(seed, 2)
            }
        }),
        ("stalled_surge_is_reclaimed_for_the_drained_group", |seed| {
            let experiment = readme_set(seed, 1);
            let deadline = experiment.policies["progressDeadlineSeconds"].as_u64();
            Experiment {
                free_pods: 2 * experiment.replicas.len() as i64,
                events: vec![
                    (1, Rollout(BROKEN)),
                    (deadline.unwrap() + 60, Drain(0, None)),
                ],
                ..experiment
            }
        }),
        (
            "mistyped_surge_is_reclaimed_for_the_group_of_a_lost_node",
            |seed| {
                let experiment = readme_set(2 * seed + 1, 1);
                Experiment {
                    free_pods: 2 * experiment.replicas.len() as i64,
                    events: vec![(1, Rollout(MISTYPED)), (60, Outage(0, FOREVER))],
                    ..experiment
                }
            },
        ),
        (
            "mistyped_surge_releases_capacity_that_appears_later",
            |seed| Experiment {
                neighbor_size: 2,
                events: vec![
                    (1, Outage(0, FOREVER)),
                    (30, Rollout(MISTYPED)),
                    (100, NeighborCrash),
                ],
                ..readme_set(2 * seed + 1, 1)
            },
        ),
        ("pending_surge_group_ends_with_its_drain", |seed| {
            Experiment {
                neighbor_size: 2,
                events: vec![(1, CancelledDrain(0)), (10, NeighborCrash)],
                ..readme_set(seed, 1)
            }
        }),
        (
            "partially_scheduled_surge_group_is_reclaimed_for_a_smaller_neighbor",
            |seed| Experiment {
                is_hash: seed % 2 == 1,
                replicas: vec![1],
                neighbor_size: 1,
                policies: json!({
                    "disruptionPolicy": {"waitForReplacementSeconds": 3600},
                    "capacityPolicy": {"schedulingDeadlineSeconds": 100},
                }),
                events: vec![(1, Drain(0, Some(0))), (10, NeighborCrash)],
                ..Experiment::default()
            },
        ),
        (
            "group_that_never_loads_is_reclaimed_after_the_deadline",
            |seed| Experiment {
                first_image: BROKEN,
                policies: json!({"capacityPolicy": {}, "progressDeadlineSeconds": PROGRESS_DEADLINE}),
                events: vec![(1, Rollout("v2"))],
                ..readme_set(seed, 1)
            },
        ),
        ("failed_start_is_retried_on_the_same_nodes", |seed| {
            Experiment {
                free_pods: 4,
                events: vec![(1, Crash(0, 1)), (100, FailedStart)],
                ..any_set(seed)
            }
        }),
        (
            "drain_gives_no_nodes_to_the_scale_up_of_another_role",
            |_| Experiment {
                replicas: vec![1, 1],
                slices: 2,
                limits: (1, 0),
                free_pods: 2,
                termination_seconds: 0,
                policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
                events: vec![
                    (30, Drain(3, Some(0))),
                    (0, Drain(6, Some(0))),
                    (10, Crash(0, 1)),
                    (1, Scale(3)),
                ],
                ..Experiment::default()
            },
        ),
        ("deadline_does_not_stop_a_rollout_that_advances", |seed| {
            Experiment {
                is_hash: seed % 2 == 1,
                replicas: vec![3],
                limits: (1, 1),
                policies: json!({"progressDeadlineSeconds": PROGRESS_DEADLINE}),
                events: vec![(1, Rollout("v2"))],
                ..Experiment::default()
            }
        }),
        ("young_group_is_recreated_at_once", |seed| Experiment {
            events: vec![(1, Crash(0, 1))],
            ..any_set(seed)
        }),
        ("group_stays_on_the_only_node_of_its_pool", |_| Experiment {
            is_hash: true,
            replicas: vec![1],
            pods_per_node: 2,
            termination_seconds: 20,
            events: vec![(1, Outage(0, 45))],
            ..Experiment::default()
        }),
        ("pending_surge_group_leaves_the_own_budget_open", |seed| {
            Experiment {
                has_own_budget: true,
                events: vec![(1, Drain(0, Some(0)))],
                ..any_set(seed)
            }
        }),
        ("drain_that_a_pending_index_holds_up_is_reported", |seed| {
            Experiment {
                has_own_budget: true,
                pods_per_node: 2,
                free_pods: 2,
                events: vec![(1, Drain(0, Some(290))), (10, Deletion(1))],
                ..ordinal_set(seed)
            }
        }),
        ("surge_group_leaves_the_quota_to_evicted_groups", |seed| {
            Experiment {
                has_quota: true,
                pods_per_node: 4,
                events: vec![(1, Drain(0, None))],
                ..any_set(seed)
            }
        }),
        ("surge_group_leaves_the_quota_to_a_crashed_group", |seed| {
            Experiment {
                has_quota: true,
                policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
                events: vec![(1, Drain(0, None)), (10, Crash(1, 1))],
                ..any_set(seed)
            }
        }),
        (
            "ordinal_surge_group_serves_if_the_node_never_returns",
            |seed| Experiment {
                free_pods: 2,
                events: vec![(1, Drain(0, None))],
                ..ordinal_set(seed)
            },
        ),
        (
            "ordinal_surge_group_serves_after_two_drains_at_once",
            |seed| Experiment {
                free_pods: 2,
                events: vec![(1, Drain(0, None)), (0, Drain(2, None))],
                ..ordinal_set(seed)
            },
        ),
        ("cancelled_drain_beside_a_hung_group", |seed| Experiment {
            free_pods: 2,
            policies: json!({"disruptionPolicy": {"waitForReplacementSeconds": WAIT}}),
            events: vec![(0, Hang(3)), (10, CancelledDrain(0))],
            ..ordinal_set(seed)
        }),
        ("group_that_never_starts_blocks_no_drain", |seed| {
            Experiment {
                events: vec![(1, Rollout(BROKEN)), (30, Drain(2, Some(0)))],
                ..any_set(seed)
            }
        }),
        ("exclusive_slice_leaves_a_drained_rack", |seed| Experiment {
            is_hash: seed % 2 == 1,
            replicas: vec![2, 1],
            slices: 2,
            size: 1,
            placement: Placement::ExclusiveSlice,
            free_pods: 3,
            policies: json!({"disruptionPolicy": {}}),
            events: (0..3).map(|node| (0, Drain(node, None))).collect(),
            ..Experiment::default()
        }),
        ("first_crash_after_adding_the_policy_stays_warm", |seed| {
            Experiment {
                free_pods: 2,
                policies: json!({"capacityPolicy": {}}),
                events: vec![(100, AddPolicies), (10, Crash(0, 1))],
                ..any_set(seed)
            }
        }),
        ("ordinal_group_outlasts_a_short_outage", |seed| Experiment {
            free_pods: 2,
            events: vec![(1, Outage(1, 45))],
            ..ordinal_set(seed)
        }),
        ("group_stays_on_a_lost_node_of_a_full_cluster", |_| {
            Experiment {
                is_hash: true,
                replicas: vec![1],
                size: 3,
                policies: json!({"failurePolicy": {}}),
                events: vec![(1, Scale(2)), (30, Outage(2, 45))],
                ..Experiment::default()
            }
        }),
        ("group_stays_on_a_lost_node_beside_a_pending_role", |seed| {
            Experiment {
                is_hash: true,
                replicas: if seed % 2 == 0 { vec![2, 1] } else { vec![3] },
                limits: (1, 0),
                pods_per_node: 2,
                free_pods: 1,
                policies: json!({"failurePolicy": {}}),
                events: vec![
                    (100, Rollout(BROKEN)),
                    (100, Drain(1, None)),
                    (10, Outage(2, 45)),
                ],
                ..Experiment::default()
            }
        }),
        ("surge_leader_in_a_small_rack_stops_no_rollout", |seed| {
            Experiment {
                is_hash: seed % 2 == 1,
                replicas: vec![3],
                limits: (1, 1),
                placement: Placement::RackAffinity,
                free_pods: 1,
                policies: json!({}),
                events: vec![(1, Rollout("v2"))],
                ..Experiment::default()
            }
        }),
    ]
}
