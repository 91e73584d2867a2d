//! Rollouts, step by step.
//!
//! Groups are written as one letter each, index 0 first: `O` old and ready, `o` old and unready,
//! `N` new and ready, `n` new and unready, `-` missing. Each step lists the StatefulSet's
//! `(replicas, partition)`, the groups, and the expected next `(replicas, partition)`.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// The replicas and rolling update configuration of an LWS.
struct Table {
    replicas: i32,
    unavailable: Value,
    surge: Value,
    partition: i32,
}

fn table(replicas: i32, unavailable: i32, surge: i32) -> Table {
    Table {
        replicas,
        unavailable: json!(unavailable),
        surge: json!(surge),
        partition: 0,
    }
}

impl Table {
    fn percent(replicas: i32, unavailable: &str, surge: &str) -> Self {
        Self {
            replicas,
            unavailable: json!(unavailable),
            surge: json!(surge),
            partition: 0,
        }
    }

    fn partition(self, partition: i32) -> Self {
        Self { partition, ..self }
    }

    fn budget(&self) -> Budget {
        let spec = json!({"replicas": self.replicas, "rolloutStrategy": {"rollingUpdateConfiguration":
            {"partition": self.partition, "maxUnavailable": self.unavailable, "maxSurge": self.surge}}});
        Budget::of(&serde_json::from_value(spec).unwrap()).unwrap()
    }

    /// Checks the step that creates the StatefulSet.
    fn first(&self, (replicas, partition): (u32, u32)) -> &Self {
        assert_eq!(
            parameters(self.budget(), None, false, &GroupStates::new()),
            Parameters {
                partition,
                replicas,
                ..Parameters::default()
            }
        );
        self
    }

    /// Checks a step with an unchanged spec.
    fn row(&self, input: (u32, u32), groups: &str, output: (u32, u32)) -> &Self {
        self.scaled(input, groups, self.budget().desired_replicas, output)
    }

    /// Checks the step after `spec.replicas` changed from `annotated`.
    fn scaled(&self, input: (u32, u32), groups: &str, annotated: u32, output: (u32, u32)) -> &Self {
        self.check(input, groups, annotated, false, output)
    }

    /// Checks the step after a template change.
    fn updated(&self, input: (u32, u32), groups: &str, output: (u32, u32)) -> &Self {
        self.check(input, groups, input.0, true, output)
    }

    fn check(
        &self,
        input: (u32, u32),
        groups: &str,
        annotated: u32,
        changed: bool,
        output: (u32, u32),
    ) -> &Self {
        assert!(
            groups.is_empty() || u32::try_from(groups.len()) == Ok(input.0),
            "{input:?} {groups}: expected one letter per replica"
        );
        let current = Current {
            replicas: input.0,
            partition: input.1,
            desired_replicas: annotated,
            ..Current::default()
        };
        let result = parameters(self.budget(), Some(current), changed, &states(groups));
        assert_eq!(
            (result.replicas, result.partition),
            output,
            "{:?} {input:?} {groups} changed={changed}",
            self.budget()
        );
        self
    }
}

fn states(groups: &str) -> GroupStates {
    let states = groups.chars().zip(0..).filter(|(code, _)| *code != '-');
    states
        .map(|(code, index)| {
            (
                index,
                GroupState {
                    is_ready: code.is_uppercase(),
                    is_updated: code.eq_ignore_ascii_case(&'n'),
                },
            )
        })
        .collect()
}

#[test]
fn replaces_one_group_at_a_time() {
    table(4, 1, 0)
        .first((4, 0))
        .updated((4, 0), "OOOO", (4, 4))
        .row((4, 4), "OOOO", (4, 3))
        .row((4, 3), "OOOn", (4, 3))
        .row((4, 3), "OOO-", (4, 3))
        .row((4, 3), "OOON", (4, 2))
        .row((4, 2), "OOnN", (4, 2))
        .row((4, 2), "ONON", (4, 1))
        .row((4, 2), "ONOn", (4, 1))
        .row((4, 2), "OOnn", (4, 2))
        .row((4, 2), "OONN", (4, 1))
        .row((4, 1), "ONNN", (4, 0))
        .row((4, 0), "nNNN", (4, 0));
}

#[test]
fn replaces_two_groups_at_a_time() {
    table(4, 2, 0)
        .updated((4, 0), "OOOO", (4, 4))
        .row((4, 4), "OOOO", (4, 2))
        .row((4, 2), "OOnN", (4, 1))
        .row((4, 2), "OONn", (4, 1))
        .row((4, 1), "OnNN", (4, 0));
}

#[test]
fn large_max_unavailable_releases_all_groups() {
    table(4, 10, 0)
        .updated((4, 0), "OOOO", (4, 4))
        .row((4, 4), "OOOO", (4, 0));
}

#[test]
fn ready_surge_group_releases_another_old_group() {
    table(4, 1, 1)
        .updated((4, 0), "OOOO", (5, 4))
        .row((5, 4), "OOOO-", (5, 3))
        .row((5, 4), "OOOOn", (5, 3))
        .row((5, 3), "OOOnN", (5, 2))
        .row((5, 2), "OOnNN", (5, 1))
        .row((5, 1), "OnNNN", (5, 0))
        .row((5, 0), "nnNNN", (5, 0))
        .row((5, 0), "nNNNN", (4, 0))
        .row((4, 0), "nNNN", (4, 0));
}

#[test]
fn zero_max_unavailable_waits_for_the_surge_group() {
    table(4, 0, 1)
        .updated((4, 0), "OOOO", (5, 4))
        .row((5, 4), "OOOOn", (5, 4))
        .row((5, 4), "OOOON", (5, 3))
        .row((5, 3), "OOOnN", (5, 3))
        .row((5, 3), "OOONN", (5, 2))
        .row((5, 2), "OONNN", (5, 1))
        .row((5, 1), "ONNNN", (5, 0))
        .row((5, 0), "nNNNN", (5, 0))
        .row((5, 0), "NNNNN", (4, 0));
}

#[test]
fn surge_is_removed_once_max_unavailable_covers_the_rest() {
    table(4, 2, 2)
        .updated((4, 0), "OOOO", (6, 4))
        .row((6, 4), "OOOO--", (6, 2))
        .row((6, 2), "OOnnnn", (6, 2))
        .row((6, 2), "OOnnNn", (6, 1))
        .row((6, 2), "OOnnNN", (6, 0))
        .row((6, 2), "OONNnn", (4, 0))
        .row((4, 2), "OONN", (4, 0))
        .row((6, 0), "nnnnNN", (6, 0))
        .row((6, 0), "nnNNNN", (4, 0));
}

#[test]
fn surge_is_capped_at_replicas() {
    assert_eq!(table(2, 1, 4).budget().max_surge, 2);
    table(2, 1, 4)
        .updated((2, 0), "OO", (3, 2))
        .row((3, 2), "OO-", (3, 1))
        .row((3, 1), "OnN", (3, 0))
        .row((3, 0), "nNN", (2, 0));
}

#[test]
fn unready_group_below_the_partition_counts_as_unavailable() {
    table(4, 2, 0)
        .updated((4, 0), "OoOO", (4, 4))
        .row((4, 4), "OoOO", (4, 3))
        .row((4, 3), "OoON", (4, 1))
        .row((4, 2), "OoNN", (4, 0));
}

#[test]
fn unready_groups_are_replaced_gradually() {
    table(2, 1, 0)
        .row((2, 2), "oo", (2, 1))
        .row((2, 1), "oN", (2, 0));
    table(4, 1, 0)
        .row((4, 4), "oooo", (4, 3))
        .row((4, 3), "ooon", (4, 3))
        .row((4, 3), "oooN", (4, 2));
}

#[test]
fn partition_passes_no_ready_group_at_the_floor() {
    table(4, 1, 0)
        .row((4, 4), "OOOo", (4, 3))
        .row((4, 4), "OOoo", (4, 3))
        .row((4, 4), "oOOO", (4, 4))
        .row((4, 4), "OoOO", (4, 4));
}

#[test]
fn without_a_recorded_baseline_added_groups_count_as_unavailable() {
    let rows = table(6, 1, 0);
    rows.updated((4, 0), "OOOO", (6, 4));
    for groups in ["OOOO--", "OOOOnn", "OOOOnN", "OOOONn"] {
        rows.row((6, 4), groups, (6, 4));
    }
    rows.row((6, 4), "OOOONN", (6, 3));
    table(6, 3, 0)
        .updated((4, 0), "OOOO", (6, 4))
        .row((6, 4), "OOOO--", (6, 3));
    table(4, 1, 2)
        .updated((2, 0), "OO", (4, 2))
        .row((4, 2), "OO--", (6, 2))
        .row((6, 2), "OOnn--", (6, 2))
        .row((6, 2), "OONNNN", (5, 0));
    table(3, 0, 1).updated((2, 0), "OO", (3, 2));
}

#[test]
fn scaling_during_a_rollout_releases_no_extra_group() {
    table(6, 1, 0)
        .scaled((4, 2), "OOnN", 4, (6, 2))
        .row((6, 2), "OOnN--", (6, 2))
        .row((6, 2), "OONNnn", (6, 2))
        .row((6, 2), "OONNNN", (6, 1));
    table(3, 1, 0)
        .scaled((6, 5), "OOOOOn", 6, (3, 3))
        .row((3, 3), "OOO", (3, 2));
    table(6, 1, 2)
        .scaled((6, 3), "OOOnnn", 4, (8, 3))
        .row((8, 3), "OOOnnnNN", (8, 3));
    table(2, 1, 2)
        .scaled((8, 3), "OOOnnnNN", 6, (3, 3))
        .row((3, 3), "OOn", (3, 1))
        .row((3, 1), "OnN", (3, 0))
        .row((3, 0), "nNN", (2, 0));
    table(3, 1, 2)
        .updated((6, 0), "OOOOOO", (5, 3))
        .row((5, 3), "OOOOO", (5, 2))
        .row((5, 3), "OOOnn", (5, 2));
}

#[test]
fn second_template_change_resets_the_partition() {
    table(4, 1, 2)
        .updated((4, 0), "OOOO", (6, 4))
        .row((6, 4), "OOOO--", (6, 3))
        .row((6, 3), "OOOnNN", (6, 1))
        .updated((6, 1), "OOOOOO", (6, 4))
        .row((6, 4), "OOOOOO", (6, 3));
}

#[test]
fn rollout_stops_at_the_user_partition() {
    table(6, 1, 0)
        .partition(4)
        .first((6, 4))
        .row((6, 4), "NNNNNN", (6, 4))
        .updated((6, 4), "OOOOOO", (6, 6))
        .row((6, 6), "OOOOOO", (6, 5))
        .row((6, 5), "OOOOON", (6, 4))
        .row((6, 4), "OOOONN", (6, 4));
    table(6, 1, 0)
        .partition(2)
        .row((6, 4), "OOOONN", (6, 3))
        .row((6, 3), "OOONNN", (6, 2))
        .row((6, 2), "OONNNN", (6, 2));
    table(6, 1, 0)
        .row((6, 2), "OONNNN", (6, 1))
        .row((6, 1), "ONNNNN", (6, 0));
}

#[test]
fn surge_stays_while_the_user_partition_holds_old_groups() {
    table(3, 1, 1)
        .partition(2)
        .first((3, 2))
        .row((3, 2), "---", (3, 2))
        .row((4, 2), "NNnn", (3, 2))
        .updated((3, 2), "OOO", (4, 3))
        .row((4, 3), "OOO-", (4, 2))
        .row((4, 2), "OONN", (4, 2));
    table(3, 1, 1)
        .row((4, 2), "OONN", (4, 0))
        .row((4, 0), "nNNN", (3, 0));
}

#[test]
fn percentages_round_unavailable_down_and_surge_up() {
    let rows = Table::percent(10, "25%", "25%");
    assert_eq!(
        (rows.budget().max_unavailable, rows.budget().max_surge),
        (2, 3)
    );
    rows.updated((10, 0), "OOOOOOOOOO", (13, 10))
        .row((13, 10), "OOOOOOOOOO---", (13, 8))
        .row((13, 8), "OOOOOOOOnnNNN", (13, 5));
}

#[test]
fn single_replica_surges_only_with_zero_max_unavailable() {
    table(1, 0, 1)
        .updated((1, 0), "O", (2, 1))
        .row((2, 1), "O-", (2, 1))
        .row((2, 1), "ON", (2, 0))
        .row((2, 0), "nN", (2, 0))
        .row((2, 0), "NN", (1, 0));
    for surge in [1, 0] {
        table(1, 1, surge)
            .updated((1, 0), "O", (1, 1))
            .row((1, 1), "O", (1, 0));
    }
}

#[test]
fn scales_without_a_rollout_including_to_and_from_zero() {
    let zero = Table::percent(0, "1%", "50%");
    zero.first((0, 0))
        .updated((0, 0), "", (0, 0))
        .scaled((2, 0), "NN", 2, (0, 0));
    table(3, 1, 0).scaled((0, 0), "", 0, (3, 0));
    table(3, 1, 1).scaled((5, 0), "NNNNN", 5, (3, 0));
    table(3, 1, 2)
        .scaled((5, 0), "nnnNN", 5, (5, 0))
        .scaled((5, 0), "NNnnn", 5, (3, 0));
    table(3, 0, 1).scaled((2, 0), "NN", 2, (3, 0));
}

#[test]
fn surge_shrinks_with_the_remaining_groups() {
    for (replicas, surge, unavailable, unready, want) in [
        (1, 1, 0, 1, 2),
        (4, 2, 1, 2, 5),
        (2, 2, 1, 2, 3),
        (1, 1, 0, 0, 1),
        (1, 1, 1, 1, 1),
        (3, 0, 0, 1, 3),
        (4, 2, 2, 2, 4),
        (4, 2, 1, 3, 6),
    ] {
        assert_eq!(
            table(replicas, unavailable, surge)
                .budget()
                .replicas_for(unready),
            want,
            "replicas={replicas} surge={surge} unavailable={unavailable} unready={unready}"
        );
    }
}

#[test]
fn limits_that_round_to_zero_allow_one_unavailable_group() {
    Table::percent(2, "25%", "0%")
        .updated((2, 0), "OO", (2, 2))
        .row((2, 2), "OO", (2, 1))
        .row((2, 1), "ON", (2, 0))
        .row((2, 0), "NN", (2, 0));
}

#[test]
fn partition_reaches_an_unready_group_only_with_spare_capacity() {
    table(2, 1, 0)
        .row((2, 2), "Oo", (2, 1))
        .row((2, 2), "oO", (2, 2));
    table(2, 2, 0).row((2, 2), "oO", (2, 0));
    table(2, 1, 1)
        .row((3, 2), "oOn", (3, 2))
        .row((3, 2), "oON", (3, 0));
}

#[test]
fn missing_and_old_groups_count_as_unready() {
    for (wanted, groups, expected) in [
        (4, "NNNN", 0),
        (4, "NonO", 3),
        (4, "NN--", 2),
        (4, "NN", 2),
        (2, "NNoo", 0),
        (0, "oo", 0),
    ] {
        assert_eq!(
            unready(wanted, &states(groups)),
            expected,
            "{wanted} {groups}"
        );
    }
}

#[test]
fn stateful_set_max_unavailable_includes_the_surge() {
    for (rows, expected) in [
        (table(4, 1, 0), 1),
        (table(4, 2, 1), 3),
        (table(4, 0, 2), 2),
        (table(0, 0, 0), 1),
        (table(4, 0, 0), 1),
        (
            Table {
                surge: json!("50%"),
                ..table(2, 1, 0)
            },
            2,
        ),
        (table(2, 1, 4), 3),
        (table(4, i32::MAX, 4), 2_147_483_647),
    ] {
        assert_eq!(
            rows.budget().replaced_at_once(),
            expected,
            "{:?}",
            rows.budget()
        );
    }
}

#[test]
fn invalid_percentage_is_an_error() {
    for text in ["", "%", "5", "five%", "5 %", "99999999999%"] {
        let spec = json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": text}}});
        let error = Budget::of(&serde_json::from_value(spec).unwrap()).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("maxSurge: invalid value {text:?}: neither a number nor a percentage")
        );
    }
}

#[test]
fn extreme_values_are_clamped() {
    let absurd = Table {
        partition: i32::MIN,
        ..table(-5, -1, i32::MAX)
    }
    .budget();
    assert_eq!(
        absurd,
        Budget {
            desired_replicas: 0,
            user_partition: 0,
            max_unavailable: 0,
            unavailable_percent: None,
            max_surge: 0
        }
    );
    let huge = table(i32::MAX, 0, i32::MAX);
    huge.updated((5, 0), "OOOOO", (2_147_483_647, 5));
    huge.check((2_147_483_647, 7), "", 1, false, (2_147_483_647, 7));
}

fn below(replicas: u32, groups: &str) -> GroupStates {
    let mut states = states(groups);
    states.retain(|index, _| *index < replicas);
    states
}

/// Returns the next step for `groups`, and the groups that they release.
fn next(table: &Table, partition: u32, baseline: u32, groups: &str) -> (Parameters, Vec<u32>) {
    let (budget, states) = (table.budget(), states(groups));
    let current = Current {
        replicas: u32::try_from(groups.len()).unwrap(),
        partition,
        desired_replicas: budget.desired_replicas,
        baseline: Some(baseline),
        ..Current::default()
    };
    let next = parameters(budget, Some(current), false, &states);
    (next, replaceable(budget, next, &states))
}

#[test]
fn added_groups_use_no_budget() {
    for (table, baseline, floor, groups, released) in [
        (table(2, 1, 0), 1, 0, "On", vec![0]),
        (table(8, 1, 0), 4, 3, "OOOOnnnn", vec![3]),
        (table(8, 1, 0), 4, 3, "OOOO----", vec![3]),
        (table(8, 1, 0), 4, 3, "OOOOnNnn", vec![3, 2]),
        (Table::percent(8, "25%", "0%"), 4, 3, "OOOOnnnn", vec![3]),
        (Table::percent(4, "25%", "0%"), 2, 1, "OOnn", vec![1]),
        (table(8, 0, 1), 4, 4, "OOOOnnnnn", vec![]),
        (table(8, 0, 1), 4, 4, "OOOOnnnnN", vec![3]),
    ] {
        assert_eq!(table.budget().floor(Some(baseline)), floor, "{groups}");
        assert_eq!(
            next(&table, baseline, baseline, groups).1,
            released,
            "{groups}"
        );
    }
}

#[test]
fn baseline_is_recorded_raised_and_removed() {
    let changed = |baseline, desired_replicas, groups: &str| {
        let replicas = u32::try_from(groups.len()).unwrap();
        let current = Current {
            replicas,
            desired_replicas,
            baseline,
            ..Current::default()
        };
        parameters(
            table(4, 1, 1).budget(),
            Some(current),
            true,
            &states(groups),
        )
        .baseline
    };
    assert_eq!(changed(None, 2, "Oo"), Some(2));
    assert_eq!(changed(Some(2), 4, "Oooo"), Some(2));
    assert_eq!(changed(Some(2), 4, "OoOO"), Some(3));
    assert_eq!(changed(Some(2), 4, "OOOOO"), Some(4));
    assert_eq!(next(&table(4, 1, 0), 0, 2, "nnNN").0.baseline, None);
}

#[test]
fn groups_added_while_paused_are_not_all_replaced_at_once() {
    assert_eq!(next(&table(6, 1, 0), 6, 2, "OOOOOO").1, [5]);
    let canary = table(6, 1, 0).partition(2);
    assert_eq!(next(&canary, 2, 3, "OONNNN").0.baseline, Some(6));
}

#[test]
fn unready_old_groups_are_replaced_out_of_order() {
    for (table, groups, on_delete, released) in [
        (table(3, 1, 0), "oOO", true, vec![0]),
        (table(3, 1, 0), "-OO", true, vec![]),
        (table(3, 1, 0), "nOO", false, vec![]),
        (table(3, 1, 0), "NOO", false, vec![2]),
        (table(3, 1, 0), "ooO", true, vec![1]),
        (table(3, 1, 0), "o-O", true, vec![]),
        (table(3, 0, 1), "oOOn", false, vec![]),
        (table(3, 0, 1), "oOON", true, vec![0]),
        (table(3, 1, 0).partition(1), "oOO", false, vec![]),
        (table(3, 1, 0).partition(1), "OoO", true, vec![1]),
        (table(3, 1, 0).partition(1), "-oO", false, vec![]),
    ] {
        let (next, indexes) = next(&table, 3, 3, groups);
        assert_eq!((next.on_delete, indexes), (on_delete, released), "{groups}");
    }
}

#[test]
fn surge_is_added_only_to_replace_old_groups() {
    for groups in ["---", "nnn", "NNn", "OnN"] {
        table(3, 1, 2).partition(1).row((3, 1), groups, (3, 1));
    }
}

#[test]
fn surge_groups_that_the_floor_needs_stay() {
    table(3, 0, 1).updated((4, 2), "OOoO", (4, 4));
    table(4, 1, 2).row((6, 0), "nnNNnN", (6, 0));
}

#[test]
fn pending_surge_group_does_not_block_the_rollout() {
    table(4, 1, 1).row((5, 3), "OOONn", (5, 2));
}

proptest! {
    #[test]
    fn no_step_takes_ready_groups_below_the_floor(
        unavailable in 0..4i32, surge in 2..5i32, baseline in 0..8u32, groups in "[OoNn-]{5,7}",
    ) {
        let table = table(5, unavailable, surge);
        let (next, _) = next(&table, 7, baseline, &groups);
        let ready: Vec<_> = states(&groups).into_iter().filter(|(_, it)| it.is_ready).collect();
        let left = ready.iter().filter(|(index, group)| {
            *index < next.replicas && (group.is_updated || *index < next.partition)
        });
        let floor = baseline.min(5).saturating_sub(unavailable.unsigned_abs());
        prop_assert!(left.count() >= ready.len().min(usize::try_from(floor).unwrap()));
    }

    #[test]
    fn partition_never_rises_within_a_rollout(
        wanted in 1..8i32, unavailable in 0..4i32, surge in 0..4i32, cur in 0..8u32, groups in "[OoNn-]{12}",
    ) {
        let budget = table(wanted, unavailable, surge).budget();
        let current = Current { replicas: budget.burst_replicas(), partition: cur, desired_replicas: budget.desired_replicas, ..Current::default() };
        let groups = below(current.replicas, &groups);
        prop_assert!(parameters(budget, Some(current), false, &groups).partition <= cur);
    }

    #[test]
    fn steps_fit_into_int32_for_any_input(
        numbers in any::<[i32; 4]>(), current in any::<[u32; 3]>(), changed: bool, groups in "[OoNn-]{0,12}",
    ) {
        let [replicas, unavailable, surge, partition] = numbers;
        let budget = table(replicas, unavailable, surge).partition(partition).budget();
        let [replicas, partition, desired_replicas] = current;
        let result = parameters(budget, Some(Current { replicas, partition, desired_replicas, ..Current::default() }), changed, &states(&groups));
        prop_assert!(i32::try_from(result.partition).is_ok() && i32::try_from(result.replicas).is_ok());
    }
}
