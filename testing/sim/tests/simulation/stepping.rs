//! The steps of the rollout planners, and the outages that the forecast must predict from them.

use std::collections::BTreeSet;

use lws_disaggregatedset::planner::{Outage, ReplicaCounts, RoleState, SliceRollout};
use lws_forecast::{Cluster, PredictedOutcome, Subject, forecast};
use lws_model::Kind;
use lws_sim::stepping::ordinal::{self, InitialState, Step, limits};
use lws_sim::stepping::slice;
use serde_json::{Value, json};

/// Pairs of `maxSurge` and `maxUnavailable`.
const LIMITS: [(u32, u32); 5] = [(0, 1), (1, 0), (1, 1), (0, 2), (2, 2)];

/// Returns the StatefulSet's `(replicas, partition)` at each step.
fn writes(steps: &[Step]) -> Vec<(u32, u32)> {
    let written = steps.iter().map(|step| step.parameters);
    written.map(|it| (it.replicas, it.partition)).collect()
}

fn replaced_groups(steps: &[Step]) -> BTreeSet<u32> {
    steps
        .iter()
        .flat_map(|step| step.replaced.clone())
        .collect()
}

fn min_ready(steps: &[Step]) -> Option<u32> {
    steps.iter().map(|step| step.ready).min()
}

/// `e2e/tests/**/rollout.rs` observes the first three sequences on a real control plane.
#[test]
fn ordinal_steps_match_a_real_control_plane() {
    for (replicas, surge, unavailable, sequence, lowest) in [
        (4, 2, 2, vec![(6, 4), (6, 2), (6, 1), (6, 0), (4, 0)], 2),
        (1, 1, 0, vec![(2, 1), (2, 0), (1, 0)], 1),
        (4, 0, 1, vec![(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)], 3),
        (4, 0, 2, vec![(4, 4), (4, 2), (4, 1), (4, 0)], 2),
        (
            4,
            1,
            1,
            vec![(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 0)],
            3,
        ),
        (2, 0, 1, vec![(2, 2), (2, 1), (2, 0)], 1),
    ] {
        let limits = limits(replicas, surge, unavailable);
        let steps = ordinal::simulate(limits, InitialState::outdated(replicas));
        assert_eq!(writes(&steps), sequence, "{limits:?}");
        assert_eq!(min_ready(&steps), Some(lowest), "{limits:?}");
        assert_eq!(replaced_groups(&steps), (0..replicas).collect());
    }
}

#[test]
fn ordinal_rollout_stops_at_the_partition_of_the_spec() {
    let mut canary = limits(4, 0, 1);
    canary.user_partition = 2;
    let steps = ordinal::simulate(canary, InitialState::outdated(4));
    assert_eq!(writes(&steps), [(4, 4), (4, 3), (4, 2)]);
    assert_eq!(replaced_groups(&steps), [2, 3].into());
}

#[test]
fn unready_groups_do_not_block_an_ordinal_rollout() {
    for (surge, unavailable, sequence) in [
        (1, 0, vec![(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 0)]),
        (0, 1, vec![(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)]),
    ] {
        let mut start = InitialState::outdated(4);
        for group in start.groups.values_mut() {
            group.is_ready = false;
        }
        let steps = ordinal::simulate(limits(4, surge, unavailable), start);
        assert_eq!(writes(&steps), sequence, "surge {surge}");
    }
}

#[test]
fn ordinal_rollout_that_scales_up_adds_the_desired_group_before_the_surge() {
    let steps = ordinal::simulate(limits(3, 1, 0), InitialState::outdated(2));
    assert_eq!(writes(&steps), [(3, 2), (4, 2), (4, 1), (4, 0), (3, 0)]);
    assert_eq!(min_ready(&steps), Some(2));
    let waiting = Vec::from_iter(steps.iter().map(|step| step.waiting.as_slice()));
    assert_eq!(waiting, [&[2][..], &[2, 3], &[1, 2], &[0, 1], &[]]);
}

/// Returns the spec of a LeaderWorkerSet or role whose pods have a readiness probe.
fn spec(replicas: u32, (surge, unavailable): (u32, u32)) -> Value {
    let pod = json!({"spec": {"containers": [{"name": "c", "readinessProbe": {}}]}});
    let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
    json!({
        "replicas": replicas,
        "leaderWorkerTemplate": {"workerTemplate": pod},
        "rolloutStrategy": {"rollingUpdateConfiguration": limits},
    })
}

/// Returns whether the forecast predicts an outage for the rollout from the spec `old` to `new`:
/// with free capacity, and without.
fn predicted_outage(kind: Kind, old: Value, new: Value) -> [bool; 2] {
    let [old, new] = [old, new].map(|spec| json!({"metadata": {"name": "llm"}, "spec": spec}));
    let subject = Subject {
        kind,
        object: &new,
        is_applied: false,
        rolls_from: Some(&old),
    };
    let is_down = |outcome: &PredictedOutcome| matches!(outcome, PredictedOutcome::Down { .. });
    let forecast = forecast(&[subject], &Cluster::default(), &[]).remove(0);
    match forecast.unwrap().outcomes.rollout {
        PredictedOutcome::DependsOnCapacity {
            with_capacity,
            without_capacity,
        } => [is_down(&with_capacity), is_down(&without_capacity)],
        certain => [is_down(&certain); 2],
    }
}

#[test]
fn ordinal_rollouts_keep_their_limits_and_the_forecast_predicts_each_outage() {
    for (before, after) in (1..12).flat_map(|before| (1..12).map(move |after| (before, after))) {
        for (surge, unavailable) in LIMITS.into_iter().chain([(4, 0), (0, 4), (4, 3)]) {
            let case = format!("{before} to {after}, surge {surge}, unavailable {unavailable}");
            let limits = limits(after, surge, unavailable);
            let steps = ordinal::simulate(limits, InitialState::outdated(before));
            let floor = before.min(after).saturating_sub(unavailable);
            assert!(min_ready(&steps) >= Some(floor), "{case}");
            assert_eq!(writes(&steps).last(), Some(&(after, 0)), "{case}");

            let [old, new] = [before, after].map(|it| spec(it, (surge, unavailable)));
            let predicted = predicted_outage(Kind::LeaderWorkerSet, old, new);
            // With free capacity, the last serving group stays unless `maxUnavailable` covers all.
            let mut with_capacity = limits;
            with_capacity.min_serving = u32::from(after > unavailable);
            let kept = ordinal::simulate(with_capacity, InitialState::outdated(before));
            let is_down = [kept, steps].map(|it| min_ready(&it) == Some(0));
            assert_eq!(predicted, is_down, "{case}");
        }
    }
}

/// Returns the rollout of roles from the sizes `before` to `after`. A size of 0 is an absent role.
fn slice_rollout(before: &[u32], after: &[u32], limits: &[(u32, u32)]) -> SliceRollout {
    let roles = after
        .iter()
        .zip(limits)
        .map(|(&desired, &(surge, unavailable))| RoleState {
            desired: desired.into(),
            max_surge: if desired > 0 { surge.into() } else { 0 },
            max_unavailable: unavailable.into(),
            ..RoleState::default()
        });
    let old = before
        .iter()
        .map(|&size| ReplicaCounts::all_ready(size.into()));
    SliceRollout {
        roles: roles.collect(),
        old: vec![old.collect()],
        ..SliceRollout::default()
    }
}

#[test]
fn slice_rollouts_take_the_expected_steps_and_keep_groups_serving() {
    for (sizes, limits, count, min_serving) in [
        ([1, 1], (0, 1), 2, [0, 0]),
        ([1, 1], (1, 0), 2, [1, 1]),
        ([1, 2], (0, 1), 5, [1, 1]),
        ([1, 2], (1, 0), 4, [1, 2]),
        ([3, 7], (0, 1), 14, [2, 6]),
        ([3, 7], (1, 0), 14, [3, 7]),
        ([8, 4], (2, 2), 4, [6, 2]),
        ([6, 14], (0, 1), 28, [5, 13]),
    ] {
        let steps = slice::simulate(slice_rollout(&sizes, &sizes, &[limits; 2]));
        let lowest = |role: usize| steps.iter().map(|step| step.serving[role]).min().unwrap();
        assert_eq!(
            (steps.len(), [0, 1].map(lowest)),
            (count, min_serving),
            "{sizes:?} {limits:?}"
        );
        assert_eq!(steps.last().unwrap().target, sizes.map(u64::from));
    }
}

/// The roles `a`, `b` and `c` are scaled, added, removed and renamed, with the limits of `a`
/// differing from those of the others.
#[test]
fn forecast_predicts_each_outage_of_a_slice_rollout() {
    let mut sizes = Vec::new();
    for a in [1, 2, 4] {
        for b in [0, 1, 2, 3] {
            sizes.extend([0, 1, 2].map(|c| [a, b, c]));
        }
    }
    let pairs = sizes
        .iter()
        .flat_map(|before| sizes.iter().map(move |after| (before, after)));
    let mut missed = Vec::new();
    for (before, after) in pairs {
        for (of_a, of_others) in [(0, 0), (0, 1), (1, 0), (2, 2), (3, 0), (3, 3), (4, 1)] {
            let limits = [LIMITS[of_a], LIMITS[of_others], LIMITS[of_others]];
            let ds = |sizes: &[u32; 3]| {
                let roles = (0..3).filter(|role| sizes[*role] > 0).map(|role| {
                    let name = ["a", "b", "c"][role];
                    json!({"name": name, "spec": spec(sizes[role], limits[role])})
                });
                json!({"roles": Vec::from_iter(roles)})
            };
            let rollout = slice_rollout(before, after, &limits);
            let outage = Outage::of_slice(&rollout);
            let steps = slice::simulate(rollout);
            let stops = steps
                .iter()
                .any(|step| step.serving.iter().all(|it| *it == 0));
            let expected = [
                stops || outage == Outage::AtOnce,
                stops || outage != Outage::Never,
            ];
            let predicted = predicted_outage(Kind::DisaggregatedSet, ds(before), ds(after));
            if predicted != expected {
                missed.push(format!(
                    "{before:?} to {after:?} with {limits:?}: {predicted:?}"
                ));
            }
        }
    }
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}
