//! Rollouts, step by step.
//!
//! Groups are written as one letter each, index 0 first: `O` old and ready, `o` old and unready,
//! `s` old and unready with a Ready leader, `N` new and ready, `n` new and unready, `-` missing.
//! Each step lists the StatefulSet's `(replicas, partition)`, the groups, and the expected next
//! `(replicas, partition)`.
//!
//! `config(4, 1, 0)` is `replicas: 4`, `maxUnavailable: 1` and `maxSurge: 0`.

mod unready_groups;

use lws_fixtures::{GroupLetter, parse_groups};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// The replicas and rolling update configuration of a LeaderWorkerSet.
struct Config {
    replicas: i32,
    unavailable: Value,
    surge: Value,
    partition: i32,
}

fn config(replicas: i32, unavailable: i32, surge: i32) -> Config {
    Config {
        replicas,
        unavailable: json!(unavailable),
        surge: json!(surge),
        partition: 0,
    }
}

impl Config {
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

    fn limits(&self) -> RolloutLimits {
        let spec = json!({"replicas": self.replicas, "rolloutStrategy": {"rollingUpdateConfiguration":
            {"partition": self.partition, "maxUnavailable": self.unavailable, "maxSurge": self.surge}}});
        RolloutLimits::from_spec(&serde_json::from_value(spec).unwrap()).unwrap()
    }

    /// Checks the step that creates the StatefulSet.
    fn created(&self, (replicas, partition): (u32, u32)) -> &Self {
        assert_eq!(
            next_step(self.limits(), None, false, &GroupStates::new()),
            RolloutStep {
                partition,
                replicas,
                ..RolloutStep::default()
            }
        );
        self
    }

    /// Checks a step with an unchanged spec.
    fn step(&self, input: (u32, u32), groups: &str, output: (u32, u32)) -> &Self {
        self.scaled(input, groups, self.limits().desired_replicas, output)
    }

    /// Checks the step after `spec.replicas` changed from `previous_replicas`.
    fn scaled(
        &self,
        input: (u32, u32),
        groups: &str,
        previous_replicas: u32,
        output: (u32, u32),
    ) -> &Self {
        self.check(input, groups, previous_replicas, false, output)
    }

    /// Checks the step after a template change.
    fn template_changed(&self, input: (u32, u32), groups: &str, output: (u32, u32)) -> &Self {
        self.check(input, groups, input.0, true, output)
    }

    fn check(
        &self,
        input: (u32, u32),
        groups: &str,
        previous_replicas: u32,
        changed: bool,
        output: (u32, u32),
    ) -> &Self {
        assert!(
            groups.is_empty() || u32::try_from(groups.len()) == Ok(input.0),
            "{input:?} {groups}: expected one letter per replica"
        );
        let current = StsState {
            replicas: input.0,
            partition: input.1,
            desired_replicas: previous_replicas,
            ..StsState::default()
        };
        let result = next_step(self.limits(), Some(current), changed, &states(groups));
        assert_eq!(
            (result.replicas, result.partition),
            output,
            "{:?} {input:?} {groups} changed={changed}",
            self.limits()
        );
        self
    }
}

fn states(groups: &str) -> GroupStates {
    let state = |group: GroupLetter| GroupState {
        is_ready: group.is_ready,
        is_updated: group.is_updated,
        ..GroupState::default()
    };
    let letters = groups.replace('s', "o");
    let mut states = GroupStates::from_iter(parse_groups(&letters).map(|(i, it)| (i, state(it))));
    for (index, letter) in (0..).zip(groups.chars()) {
        if let Some(state) = states.get_mut(&index) {
            state.may_be_serving = letter == 's';
        }
    }
    states
}

#[test]
fn rollout_keeps_the_replacements_that_its_limits_need() {
    for (groups, eviction_surge, expected) in [
        // Both indexes lack nodes, and surge groups serve in their place.
        ("ooOO", 2, 4),
        ("ooOO", 0, 3),
    ] {
        let current = StsState {
            replicas: 4,
            partition: 0,
            desired_replicas: 2,
            eviction_surge,
            ..StsState::default()
        };
        let limits = config(2, 0, 1).limits();
        let step = next_step(limits, Some(current), true, &states(groups));
        assert_eq!(step.replicas, expected, "{groups} {eviction_surge}");
    }
}

#[test]
fn replaces_one_group_at_a_time() {
    config(4, 1, 0)
        .created((4, 0))
        .template_changed((4, 0), "OOOO", (4, 4))
        .step((4, 4), "OOOO", (4, 3))
        .step((4, 3), "OOOn", (4, 3))
        .step((4, 3), "OOO-", (4, 3))
        .step((4, 3), "OOON", (4, 2))
        .step((4, 2), "OOnN", (4, 2))
        .step((4, 2), "ONON", (4, 1))
        .step((4, 2), "ONOn", (4, 1))
        .step((4, 2), "OOnn", (4, 2))
        .step((4, 2), "OONN", (4, 1))
        .step((4, 1), "ONNN", (4, 0))
        .step((4, 0), "nNNN", (4, 0));
}

#[test]
fn replaces_two_groups_at_a_time() {
    config(4, 2, 0)
        .template_changed((4, 0), "OOOO", (4, 4))
        .step((4, 4), "OOOO", (4, 2))
        .step((4, 2), "OOnN", (4, 1))
        .step((4, 2), "OONn", (4, 1))
        .step((4, 1), "OnNN", (4, 0));
}

#[test]
fn large_max_unavailable_exposes_all_groups() {
    config(4, 10, 0)
        .template_changed((4, 0), "OOOO", (4, 4))
        .step((4, 4), "OOOO", (4, 0));
}

#[test]
fn ready_surge_group_exposes_another_old_group() {
    config(4, 1, 1)
        .template_changed((4, 0), "OOOO", (5, 4))
        .step((5, 4), "OOOO-", (5, 3))
        .step((5, 4), "OOOOn", (5, 3))
        .step((5, 3), "OOOnN", (5, 2))
        .step((5, 2), "OOnNN", (5, 1))
        .step((5, 1), "OnNNN", (5, 0))
        .step((5, 0), "nnNNN", (5, 0))
        .step((5, 0), "nNNNN", (4, 0))
        .step((4, 0), "nNNN", (4, 0));
}

#[test]
fn undo_removes_a_surge_group_instead_of_updating_it_unless_it_serves() {
    config(1, 0, 1)
        .template_changed((2, 1), "no", (1, 1))
        .step((1, 1), "n", (1, 0))
        .template_changed((2, 1), "nO", (2, 2));
}

#[test]
fn zero_max_unavailable_waits_for_the_surge_group() {
    config(4, 0, 1)
        .template_changed((4, 0), "OOOO", (5, 4))
        .step((5, 4), "OOOOn", (5, 4))
        .step((5, 4), "OOOON", (5, 3))
        .step((5, 3), "OOOnN", (5, 3))
        .step((5, 3), "OOONN", (5, 2))
        .step((5, 2), "OONNN", (5, 1))
        .step((5, 1), "ONNNN", (5, 0))
        .step((5, 0), "nNNNN", (5, 0))
        .step((5, 0), "NNNNN", (4, 0));
}

#[test]
fn surge_is_removed_once_max_unavailable_covers_the_rest() {
    config(4, 2, 2)
        .template_changed((4, 0), "OOOO", (6, 4))
        .step((6, 4), "OOOO--", (6, 2))
        .step((6, 2), "OOnnnn", (6, 2))
        .step((6, 2), "OOnnNn", (6, 1))
        .step((6, 2), "OOnnNN", (6, 0))
        .step((6, 2), "OONNnn", (4, 0))
        .step((4, 2), "OONN", (4, 0))
        .step((6, 0), "nnnnNN", (6, 0))
        .step((6, 0), "nnNNNN", (4, 0));
}

#[test]
fn surge_is_capped_at_replicas() {
    assert_eq!(config(2, 1, 4).limits().max_surge, 2);
    config(2, 1, 4)
        .template_changed((2, 0), "OO", (3, 2))
        .step((3, 2), "OO-", (3, 1))
        .step((3, 1), "OnN", (3, 0))
        .step((3, 0), "nNN", (2, 0));
}

#[test]
fn no_ready_group_is_exposed_at_the_floor() {
    config(4, 1, 0)
        .step((4, 4), "OOOo", (4, 3))
        .step((4, 4), "OOoo", (4, 3))
        .step((4, 4), "oOOO", (4, 4))
        .step((4, 4), "OoOO", (4, 4));
}

#[test]
fn without_a_recorded_baseline_added_groups_count_as_unavailable() {
    let case = config(6, 1, 0);
    case.template_changed((4, 0), "OOOO", (6, 4));
    for groups in ["OOOO--", "OOOOnn", "OOOOnN", "OOOONn"] {
        case.step((6, 4), groups, (6, 4));
    }
    case.step((6, 4), "OOOONN", (6, 3));
    config(6, 3, 0)
        .template_changed((4, 0), "OOOO", (6, 4))
        .step((6, 4), "OOOO--", (6, 3));
    config(4, 1, 2)
        .template_changed((2, 0), "OO", (4, 2))
        .step((4, 2), "OO--", (6, 2))
        .step((6, 2), "OOnn--", (6, 2))
        .step((6, 2), "OONNNN", (5, 0));
    config(3, 0, 1).template_changed((2, 0), "OO", (3, 2));
}

#[test]
fn scaling_during_a_rollout_exposes_no_further_old_group() {
    config(6, 1, 0)
        .scaled((4, 2), "OOnN", 4, (6, 2))
        .step((6, 2), "OOnN--", (6, 2))
        .step((6, 2), "OONNnn", (6, 2))
        .step((6, 2), "OONNNN", (6, 1));
    config(3, 1, 0)
        .scaled((6, 5), "OOOOOn", 6, (3, 3))
        .step((3, 3), "OOO", (3, 2));
    config(6, 1, 2)
        .scaled((6, 3), "OOOnnn", 4, (8, 3))
        .step((8, 3), "OOOnnnNN", (8, 3));
    config(2, 1, 2)
        .scaled((8, 3), "OOOnnnNN", 6, (3, 3))
        .step((3, 3), "OOn", (3, 1))
        .step((3, 1), "OnN", (3, 0))
        .step((3, 0), "nNN", (2, 0));
    config(3, 1, 2)
        .template_changed((6, 0), "OOOOOO", (5, 3))
        .step((5, 3), "OOOOO", (5, 2))
        .step((5, 3), "OOOnn", (5, 2));
}

#[test]
fn second_template_change_resets_the_partition() {
    config(4, 1, 2)
        .template_changed((4, 0), "OOOO", (6, 4))
        .step((6, 4), "OOOO--", (6, 3))
        .step((6, 3), "OOOnNN", (6, 1))
        .template_changed((6, 1), "OOOOOO", (6, 4))
        .step((6, 4), "OOOOOO", (6, 3));
}

#[test]
fn rollout_stops_at_the_partition_of_the_spec() {
    config(6, 1, 0)
        .partition(4)
        .created((6, 4))
        .step((6, 4), "NNNNNN", (6, 4))
        .template_changed((6, 4), "OOOOOO", (6, 6))
        .step((6, 6), "OOOOOO", (6, 5))
        .step((6, 5), "OOOOON", (6, 4))
        .step((6, 4), "OOOONN", (6, 4));
    config(6, 1, 0)
        .partition(2)
        .step((6, 4), "OOOONN", (6, 3))
        .step((6, 3), "OOONNN", (6, 2))
        .step((6, 2), "OONNNN", (6, 2));
    config(6, 1, 0)
        .step((6, 2), "OONNNN", (6, 1))
        .step((6, 1), "ONNNNN", (6, 0));
}

#[test]
fn partition_of_the_spec_applies_while_scaling() {
    config(6, 1, 0)
        .partition(4)
        .template_changed((2, 0), "OO", (6, 4))
        .scaled((4, 2), "OONN", 4, (6, 4));
}

#[test]
fn surge_stays_while_the_partition_of_the_spec_keeps_old_groups() {
    config(3, 1, 1)
        .partition(2)
        .created((3, 2))
        .step((3, 2), "---", (3, 2))
        .step((4, 2), "NNnn", (3, 2))
        .template_changed((3, 2), "OOO", (4, 3))
        .step((4, 3), "OOO-", (4, 2))
        .step((4, 2), "OONN", (4, 2));
    config(3, 1, 1)
        .step((4, 2), "OONN", (4, 0))
        .step((4, 0), "nNNN", (3, 0));
}

#[test]
fn percentages_round_unavailable_down_and_surge_up() {
    let case = Config::percent(10, "25%", "25%");
    assert_eq!(
        (case.limits().max_unavailable, case.limits().max_surge),
        (2, 3)
    );
    case.template_changed((10, 0), "OOOOOOOOOO", (13, 10))
        .step((13, 10), "OOOOOOOOOO---", (13, 8))
        .step((13, 8), "OOOOOOOOnnNNN", (13, 5));
}

#[test]
fn single_replica_surges_only_with_zero_max_unavailable() {
    config(1, 0, 1)
        .template_changed((1, 0), "O", (2, 1))
        .step((2, 1), "O-", (2, 1))
        .step((2, 1), "ON", (2, 0))
        .step((2, 0), "nN", (2, 0))
        .step((2, 0), "NN", (1, 0));
    for surge in [1, 0] {
        config(1, 1, surge)
            .template_changed((1, 0), "O", (1, 1))
            .step((1, 1), "O", (1, 0));
    }
}

#[test]
fn scales_without_a_rollout_including_to_and_from_zero() {
    let zero = Config::percent(0, "1%", "50%");
    zero.created((0, 0))
        .template_changed((0, 0), "", (0, 0))
        .scaled((2, 0), "NN", 2, (0, 0));
    config(3, 1, 0).scaled((0, 0), "", 0, (3, 0));
    config(3, 1, 1).scaled((5, 0), "NNNNN", 5, (3, 0));
    config(3, 1, 2)
        .scaled((5, 0), "nnnNN", 5, (5, 0))
        .scaled((5, 0), "NNnnn", 5, (3, 0));
    config(3, 0, 1).scaled((2, 0), "NN", 2, (3, 0));
}

#[test]
fn surge_shrinks_with_the_remaining_groups() {
    for (replicas, surge, unavailable, unready, expected) in [
        (1, 1, 0, 1, 2),
        (4, 2, 1, 2, 5),
        (2, 2, 1, 2, 3),
        (1, 1, 0, 0, 1),
        (1, 1, 1, 1, 1),
        (3, 0, 0, 1, 3),
        (4, 2, 2, 2, 4),
        (4, 2, 1, 3, 6),
    ] {
        let limits = config(replicas, unavailable, surge).limits();
        assert_eq!(limits.replicas_for(unready), expected, "{limits:?}");
    }
}

#[test]
fn limits_that_round_to_zero_allow_one_unavailable_group() {
    Config::percent(2, "25%", "0%")
        .template_changed((2, 0), "OO", (2, 2))
        .step((2, 2), "OO", (2, 1))
        .step((2, 1), "ON", (2, 0))
        .step((2, 0), "NN", (2, 0));
}

#[test]
fn missing_and_old_groups_count_as_unready() {
    for (desired, groups, expected) in [
        (4, "NNNN", 0),
        (4, "NonO", 3),
        (4, "NN--", 2),
        (4, "NN", 2),
        (2, "NNoo", 0),
        (0, "oo", 0),
    ] {
        assert_eq!(unready(desired, &states(groups)), expected, "{groups}");
    }
}

#[test]
fn stateful_set_max_unavailable_includes_the_surge() {
    for (case, expected) in [
        (config(4, 1, 0), 1),
        (config(4, 2, 1), 3),
        (config(4, 0, 2), 2),
        (config(0, 0, 0), 1),
        (config(4, 0, 0), 1),
        (Config::percent(2, "50%", "50%"), 2),
        (config(2, 1, 4), 3),
        (config(4, i32::MAX, 4), 2_147_483_647),
    ] {
        let limits = case.limits();
        assert_eq!(limits.sts_max_unavailable(), expected, "{limits:?}");
    }
}

#[test]
fn invalid_percentage_is_an_error() {
    for text in ["", "%", "5", "five%", "5 %", "99999999999%"] {
        let spec = json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": text}}});
        let error = RolloutLimits::from_spec(&serde_json::from_value(spec).unwrap()).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("maxSurge: invalid value {text:?}: neither a number nor a percentage")
        );
    }
}

#[test]
fn extreme_values_are_clamped() {
    let limits = Config {
        partition: i32::MIN,
        ..config(-5, -1, i32::MAX)
    }
    .limits();
    assert_eq!(
        limits,
        RolloutLimits {
            desired_replicas: 0,
            user_partition: 0,
            max_unavailable: 0,
            min_serving: 0,
            unavailable_percent: None,
            max_surge: 0
        }
    );
    let huge = config(i32::MAX, 0, i32::MAX);
    huge.template_changed((5, 0), "OOOOO", (2_147_483_647, 5));
    huge.check((2_147_483_647, 7), "", 1, false, (2_147_483_647, 7));
}

/// Returns the next step for `groups`, and the groups that may be deleted after it.
fn next(config: &Config, partition: u32, baseline: u32, groups: &str) -> (RolloutStep, Vec<u32>) {
    let (limits, states) = (config.limits(), states(groups));
    let current = StsState {
        replicas: u32::try_from(groups.len()).unwrap(),
        partition,
        desired_replicas: limits.desired_replicas,
        baseline: Some(baseline),
        ..StsState::default()
    };
    let next = next_step(limits, Some(current), false, &states);
    (next, replaceable(limits, next, &states))
}

#[test]
fn added_groups_do_not_count_against_max_unavailable() {
    for (case, baseline, floor, groups, exposed) in [
        (config(2, 1, 0), 1, 0, "On", vec![0]),
        (config(8, 1, 0), 4, 3, "OOOOnnnn", vec![3]),
        (config(8, 1, 0), 4, 3, "OOOO----", vec![3]),
        (config(8, 1, 0), 4, 3, "OOOOnNnn", vec![3, 2]),
        (Config::percent(8, "25%", "0%"), 4, 3, "OOOOnnnn", vec![3]),
        (Config::percent(4, "25%", "0%"), 2, 2, "OOnn", vec![]),
        (Config::percent(4, "25%", "0%"), 2, 2, "OOnN", vec![1]),
        (Config::percent(3, "25%", "0%"), 2, 1, "OOn", vec![1]),
        (config(8, 0, 1), 4, 4, "OOOOnnnnn", vec![]),
        (config(8, 0, 1), 4, 4, "OOOOnnnnN", vec![3]),
    ] {
        assert_eq!(case.limits().floor(Some(baseline)), floor, "{groups}");
        let (_, replaceable) = next(&case, baseline, baseline, groups);
        assert_eq!(replaceable, exposed, "{groups}");
    }
}

#[test]
fn baseline_is_recorded_raised_and_removed() {
    let changed = |baseline, desired_replicas, groups: &str| {
        let replicas = u32::try_from(groups.len()).unwrap();
        let current = StsState {
            replicas,
            desired_replicas,
            baseline,
            ..StsState::default()
        };
        let limits = config(4, 1, 1).limits();
        next_step(limits, Some(current), true, &states(groups)).baseline
    };
    assert_eq!(changed(None, 2, "Oo"), Some(2));
    assert_eq!(changed(Some(2), 4, "Oooo"), Some(2));
    assert_eq!(changed(Some(2), 4, "OoOO"), Some(3));
    assert_eq!(changed(Some(2), 4, "OOOOO"), Some(4));
    assert_eq!(next(&config(4, 1, 0), 0, 2, "nnNN").0.baseline, None);
}

#[test]
fn groups_added_while_paused_are_not_all_replaced_at_once() {
    assert_eq!(next(&config(6, 1, 0), 6, 2, "OOOOOO").1, [5]);
    let canary = config(6, 1, 0).partition(2);
    assert_eq!(next(&canary, 2, 3, "OONNNN").0.baseline, Some(6));
}

#[test]
fn surge_is_added_only_to_replace_old_groups() {
    for groups in ["---", "nnn", "NNn", "OnN"] {
        config(3, 1, 2).partition(1).step((3, 1), groups, (3, 1));
    }
}

#[test]
fn surge_groups_that_the_floor_needs_stay() {
    config(3, 0, 1).template_changed((4, 2), "OOoO", (4, 4));
    config(4, 1, 2).step((6, 0), "nnNNnN", (6, 0));
}

#[test]
fn pending_surge_group_does_not_block_the_rollout() {
    config(4, 1, 1).step((5, 3), "OOONn", (5, 2));
}

proptest! {
    #[test]
    fn no_step_takes_ready_groups_below_the_floor(
        unavailable in 0..4i32, surge in 2..5i32, baseline in 0..8u32, groups in "[OoNn-]{5,7}",
    ) {
        let case = config(5, unavailable, surge);
        let (next, _) = next(&case, 7, baseline, &groups);
        let ready: Vec<_> = states(&groups).into_iter().filter(|(_, group)| group.is_ready).collect();
        let left = ready.iter().filter(|(index, group)| {
            *index < next.replicas && (group.is_updated || *index < next.partition)
        });
        let floor = baseline.min(5).saturating_sub(unavailable.unsigned_abs());
        prop_assert!(left.count() >= ready.len().min(usize::try_from(floor).unwrap()));
    }

    #[test]
    fn partition_never_rises_within_a_rollout(
        desired in 1..8i32, unavailable in 0..4i32, surge in 0..4i32, partition in 0..8u32, groups in "[OoNn-]{12}",
    ) {
        let limits = config(desired, unavailable, surge).limits();
        let current = StsState { replicas: limits.max_replicas(), partition, desired_replicas: limits.desired_replicas, ..StsState::default() };
        let mut groups = states(&groups);
        groups.retain(|index, _| *index < current.replicas);
        prop_assert!(next_step(limits, Some(current), false, &groups).partition <= partition);
    }

    #[test]
    fn steps_fit_into_int32_for_any_input(
        numbers in any::<[i32; 4]>(), current in any::<[u32; 3]>(), changed: bool, groups in "[OoNn-]{0,12}",
    ) {
        let [replicas, unavailable, surge, partition] = numbers;
        let limits = config(replicas, unavailable, surge).partition(partition).limits();
        let [replicas, partition, desired_replicas] = current;
        let result = next_step(limits, Some(StsState { replicas, partition, desired_replicas, ..StsState::default() }), changed, &states(&groups));
        prop_assert!(i32::try_from(result.partition).is_ok() && i32::try_from(result.replicas).is_ok());
    }
}

fn four_groups(partition: u32) -> StsState {
    StsState {
        replicas: 4,
        partition,
        desired_replicas: 4,
        ..StsState::default()
    }
}

#[test]
fn updated_groups_raise_the_baseline_only_at_a_template_change_or_in_a_pause() {
    for (user_partition, partition, groups, template_changed, expected) in [
        (0, 0, "NNNN", true, 4),
        (0, 0, "NNNN", false, 1),
        (2, 2, "OONN", false, 4),
        // The rollout has not reached the user's partition yet.
        (2, 3, "OONN", false, 2),
        (2, 2, "OOON", false, 3),
    ] {
        let limits = config(4, 1, 0).partition(user_partition).limits();
        let current = StsState {
            baseline: Some(1),
            ..four_groups(partition)
        };
        let actual = baseline(limits, current, template_changed, &states(groups));
        assert_eq!(
            actual, expected,
            "{user_partition} {partition} {groups} {template_changed}"
        );
    }
}

#[test]
fn baseline_is_kept_while_missing_groups_would_start_on_the_old_template() {
    assert_eq!(next(&config(4, 1, 0), 4, 4, "----").0.baseline, Some(4));
}

#[test]
fn partition_changes_only_once_the_stateful_set_is_observed() {
    for (partition, is_edited, is_unobserved, expected) in
        [(0, true, false, 3), (0, true, true, 0), (4, false, true, 4)]
    {
        let current = StsState {
            is_edited,
            is_unobserved,
            ..four_groups(partition)
        };
        let step = next_step(
            config(4, 1, 0).limits(),
            Some(current),
            false,
            &states("OOOO"),
        );
        assert_eq!(step.partition, expected, "{current:?}");
    }
}

#[test]
fn restoring_the_replicas_of_the_stateful_set_exposes_no_group() {
    config(4, 2, 0).step((3, 3), "OOO", (4, 3));
}

#[test]
fn scale_down_outside_a_rollout_leaves_no_unready_surge_group() {
    for (baseline, groups, expected) in [(None, "nnnn", 3), (None, "nNNN", 4), (Some(4), "nnnn", 4)]
    {
        let current = StsState {
            baseline,
            ..four_groups(0)
        };
        let step = next_step(
            config(3, 0, 1).limits(),
            Some(current),
            false,
            &states(groups),
        );
        assert_eq!(step.replicas, expected, "{baseline:?} {groups}");
    }
}

#[test]
fn scale_up_adds_desired_groups_before_surge_groups() {
    config(4, 1, 2).scaled((2, 2), "OO", 2, (4, 2));
}

#[test]
fn exhausted_group_keeps_no_higher_index_once_no_old_group_is_left() {
    for (groups, is_exhausted, replicas) in [("nNN", true, 2), ("nNN", false, 3), ("nON", true, 3)]
    {
        let mut states = states(groups);
        states.get_mut(&0).unwrap().is_exhausted = is_exhausted;
        let current = StsState {
            replicas: 3,
            desired_replicas: 2,
            baseline: Some(2),
            ..StsState::default()
        };
        let next = next_step(config(2, 0, 1).limits(), Some(current), false, &states);
        assert_eq!(next.replicas, replicas, "{groups} {is_exhausted}");
    }
}
