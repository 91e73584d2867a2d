//! Rollouts that meet unready old groups, in the [notation](super) of the other tests.

use super::*;

/// Returns the groups after enough steps for any small rollout. Every new group becomes ready, and
/// an unready old group never does.
fn run_to_end(limits: RolloutLimits, partition: u32, mut groups: GroupStates) -> GroupStates {
    let done = states("N")[&0];
    let mut current = StsState {
        replicas: u32::try_from(groups.len()).unwrap(),
        partition,
        desired_replicas: limits.desired_replicas,
        ..StsState::default()
    };
    for _ in 0..20 {
        let next = next_step(limits, Some(current), false, &groups);
        let mut replaced = replaceable(limits, next, &groups);
        if groups.values().all(|group| group.is_ready) {
            // Nothing blocks the StatefulSet controller.
            replaced.extend(next.partition..next.replicas);
        }
        groups.retain(|index, _| *index < next.replicas && !replaced.contains(index));
        for index in 0..next.replicas {
            groups.entry(index).or_insert(done);
        }
        current.replicas = next.replicas;
        current.on_delete = next.on_delete;
        current.partition = if next.on_delete {
            next.replicas
        } else {
            next.partition
        };
    }
    groups
}

#[test]
fn unready_group_below_the_partition_counts_as_unavailable() {
    config(4, 2, 0)
        .template_changed((4, 0), "OoOO", (4, 4))
        .step((4, 4), "OoOO", (4, 3))
        .step((4, 3), "OoON", (4, 1))
        .step((4, 2), "OoNN", (4, 0));
}

#[test]
fn unready_groups_are_replaced_gradually() {
    config(2, 1, 0)
        .step((2, 2), "oo", (2, 1))
        .step((2, 1), "oN", (2, 0));
    config(4, 1, 0)
        .step((4, 4), "oooo", (4, 3))
        .step((4, 3), "ooon", (4, 3))
        .step((4, 3), "oooN", (4, 2));
}

#[test]
fn partition_reaches_an_unready_group_only_if_the_floor_allows_it() {
    config(2, 1, 0)
        .step((2, 2), "Oo", (2, 1))
        .step((2, 2), "oO", (2, 2));
    config(2, 2, 0).step((2, 2), "oO", (2, 0));
    config(2, 1, 1)
        .step((3, 2), "oOn", (3, 2))
        .step((3, 2), "oON", (3, 0));
}

#[test]
fn rollback_replaces_a_failed_revision_despite_unready_restored_groups() {
    for (groups, is_rollback, partition) in [
        ("nNNo", true, 0),
        ("nNNo", false, 4),
        ("nNoo", true, 0),
        // The restored revision may be the broken one.
        ("ooon", true, 3),
        // An old revision that serves may only be loading its unready groups.
        ("nNOo", true, 4),
    ] {
        let current = StsState {
            replicas: 4,
            partition: if groups.ends_with('n') { 3 } else { 4 },
            desired_replicas: 4,
            is_rollback,
            ..StsState::default()
        };
        let limits = config(4, 1, 0).limits();
        let next = next_step(limits, Some(current), false, &states(groups));
        assert_eq!(next.partition, partition, "{groups} {is_rollback}");
    }
}

#[test]
fn unready_old_groups_are_replaced_out_of_order() {
    for (case, groups, on_delete, exposed) in [
        (config(3, 1, 0), "oOO", true, vec![0]),
        (config(3, 1, 0), "-OO", true, vec![]),
        (config(3, 1, 0), "nOO", false, vec![]),
        (config(3, 1, 0), "NOO", false, vec![2]),
        (config(3, 1, 0), "ooO", true, vec![1]),
        (config(3, 1, 0), "o-O", true, vec![]),
        (config(3, 0, 1), "oOOn", false, vec![]),
        (config(3, 0, 1), "oOON", true, vec![0]),
        (config(3, 1, 0).partition(1), "oOO", false, vec![]),
        (config(3, 1, 0).partition(1), "OoO", true, vec![1]),
        (config(3, 1, 0).partition(1), "-oO", false, vec![]),
    ] {
        let (next, indexes) = next(&case, 3, 3, groups);
        assert_eq!((next.on_delete, indexes), (on_delete, exposed), "{groups}");
    }
}

#[test]
fn unready_group_is_replaced_before_an_exposed_group_that_the_floor_needs() {
    for (case, partition, baseline, groups) in [
        // The surge group of an interrupted rollout became ready after it was exposed.
        (config(1, 0, 1), 1, 1, "oO"),
        // Group 0 failed after group 2 was exposed.
        (config(3, 1, 0), 2, 3, "oOO"),
    ] {
        let (next, indexes) = next(&case, partition, baseline, groups);
        assert!(next.on_delete, "{groups}");
        assert_eq!(next.partition, partition, "{groups}");
        assert!(indexes.iter().all(|index| *index == 0), "{groups}");
    }
}

#[test]
fn rollout_finishes_from_any_state_although_old_groups_stay_unready() {
    for (unavailable, surge) in [(1, 0), (0, 1), (1, 1), (2, 0), (0, 2)] {
        let limits = config(3, unavailable, surge).limits();
        let mut layouts = vec![String::new()];
        for replicas in 1..=limits.max_replicas() {
            layouts = layouts
                .iter()
                .flat_map(|layout| ["O", "o", "N"].map(|group| format!("{layout}{group}")))
                .collect();
            for groups in &layouts {
                for partition in 0..=replicas {
                    let end = run_to_end(limits, partition, states(groups));
                    assert_eq!(end, states("NNN"), "{limits:?} {partition} {groups}");
                }
            }
        }
    }
}

#[test]
fn unready_updated_group_needs_no_on_delete() {
    let (step, deleted) = next(&config(5, 2, 0).partition(2), 5, 5, "oonOO");
    assert_eq!((step.on_delete, deleted), (false, vec![]));
}

#[test]
fn unready_old_groups_are_replaced_in_place_if_the_surge_lacks_capacity() {
    for (groups, partition, surge_lacks_capacity, expected) in [
        ("oooon", 4, false, (5, vec![])),
        ("oooon", 4, true, (4, vec![3])),
        ("oooo-", 4, true, (4, vec![3])),
        ("OoOOn", 4, true, (4, vec![1])),
        ("OOOOn", 4, true, (5, vec![])),
        // The new revision may be broken, and the old groups only loading.
        ("ooon", 3, false, (4, vec![])),
        ("oooN", 3, false, (4, vec![2])),
        ("OOOn", 3, false, (4, vec![])),
        ("OOON", 3, false, (5, vec![])),
    ] {
        let current = StsState {
            replicas: u32::try_from(groups.len()).unwrap(),
            surge_lacks_capacity,
            ..four_groups(partition)
        };
        let (limits, states) = (config(4, 0, 1).limits(), states(groups));
        let next = next_step(limits, Some(current), false, &states);
        let deleted = replaceable(limits, next, &states);
        assert_eq!((next.replicas, deleted), expected, "{groups}");
    }
}

#[test]
fn only_a_reclaimable_group_is_replaced_below_the_floor() {
    for (groups, reclaimable, expected) in [
        ("ooon", None, vec![]),
        ("ooon", Some(0), vec![0]),
        ("OoOn", Some(1), vec![1]),
    ] {
        let (limits, mut states) = (config(4, 0, 1).limits(), states(groups));
        if let Some(group) = reclaimable.and_then(|index| states.get_mut(&index)) {
            group.must_release_capacity = true;
        }
        let current = StsState {
            replicas: 4,
            ..four_groups(3)
        };
        let next = next_step(limits, Some(current), false, &states);
        assert_eq!(replaceable(limits, next, &states), expected, "{groups}");
    }
}

#[test]
fn rollout_of_broken_groups_begins_without_surge() {
    for (old_groups_cannot_serve, replicas) in [(false, 5), (true, 4)] {
        let current = StsState {
            old_groups_cannot_serve,
            ..four_groups(0)
        };
        let limits = config(4, 0, 1).limits();
        let step = next_step(limits, Some(current), true, &states("oooo"));
        assert_eq!(step.replicas, replicas, "{current:?}");
    }
}

#[test]
fn old_group_with_a_ready_leader_is_replaced_only_within_the_limits() {
    for (max_unavailable, groups, partition, expected) in [
        // The surge group stays although it lacks capacity.
        (0, "ssssn", 4, (5, vec![])),
        (0, "ssssN", 4, (5, vec![3])),
        (0, "sOOON", 4, (5, vec![0])),
        (0, "sssn", 3, (4, vec![])),
        (0, "sssN", 3, (5, vec![])),
        (0, "sossn", 4, (4, vec![1])),
        (1, "ssssn", 4, (5, vec![3])),
        (1, "sssnn", 3, (5, vec![])),
        // The group that is down goes first, and uses up the limit.
        (1, "osssn", 4, (5, vec![0])),
        // An unready group with a Ready leader does not justify deleting a ready group.
        (1, "sOOOn", 4, (5, vec![0])),
        // A group has failed since the last one was exposed.
        (1, "-sssn", 3, (5, vec![])),
    ] {
        let current = StsState {
            replicas: u32::try_from(groups.len()).unwrap(),
            surge_lacks_capacity: groups.len() == 5 && groups.ends_with('n'),
            ..four_groups(partition)
        };
        let (limits, states) = (config(4, max_unavailable, 1).limits(), states(groups));
        let next = next_step(limits, Some(current), false, &states);
        let deleted = replaceable(limits, next, &states);
        assert_eq!((next.replicas, deleted), expected, "{groups}");
    }
}

#[test]
fn rejected_old_leader_is_created_from_the_new_template() {
    for (user_partition, rejects_old_leaders, expected) in
        [(0, false, false), (0, true, true), (1, true, false)]
    {
        let current = StsState {
            rejects_old_leaders,
            ..four_groups(3)
        };
        let limits = config(4, 1, 0).partition(user_partition).limits();
        let next = next_step(limits, Some(current), false, &states("----"));
        assert_eq!(next.on_delete, expected, "{current:?}");
    }
}
