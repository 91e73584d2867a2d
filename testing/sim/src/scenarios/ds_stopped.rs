//! Rollouts of DisaggregatedSets that are paused, past their deadline or limited to some slices.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{ds_annotation, ds_label};

use super::ds::first_child;
use super::prelude::*;
use crate::actors::kubelet::is_condition_true;
use crate::invariants::updated::IMAGE;

pub fn scenarios() -> Vec<Scenario> {
    let three_slices = DsSpec {
        slices: 3,
        ..DsSpec::uniform(&[1, 1], (0, 1))
    };
    let mut manifest = three_slices.manifest();
    manifest["spec"]["rolloutStrategy"] = json!({"maxConcurrentSlices": 1});
    let one_at_a_time = || Case::ds(manifest.clone()).then([Settle]);
    let stalled = || one_at_a_time().then([EditDs(DsEdit::Image(0, BROKEN)), Settle]);
    let waiting_child = first_child(&three_slices).name.replacen("-0-", "-1-", 1);

    let mut sub_roles = DsSpec::uniform(&[1, 1], (0, 1));
    sub_roles.roles[0].sub_roles = vec![("l", 1), ("s", 1)];
    vec![
        one_at_a_time()
            .then([images("v2"), Wait(1), CrashManager])
            .check(updates_one_slice_at_a_time)
            .named("slices_update_one_at_a_time"),
        stalled()
            .then([delete_pod(&format!("{waiting_child}-0")), Settle])
            .then([EditDs(DsEdit::Replicas(1, 2))])
            .check(updates_one_slice_at_a_time)
            .check(serving_in_slices("v1", &[("1", 2), ("2", 2)]))
            .named("waiting_slices_recover_but_defer_scaling"),
        stalled()
            .then([patch_spec(
                json!({"scalingPolicy": {"scaleUpDuringRollout": "Immediate"}}),
            )])
            .then([EditDs(DsEdit::Replicas(1, 2))])
            .check(updates_one_slice_at_a_time)
            .check(serving_in_slices("v1", &[("1", 3), ("2", 3)]))
            .named("waiting_slices_scale_up_if_that_is_immediate"),
        Case::ds(three_slices.manifest())
            .then([Settle, canary(25), images("v2"), Settle, CrashManager])
            .then([EditDs(DsEdit::Replicas(1, 2)), EditDs(DsEdit::Slices(4))])
            .check(serving_in_slices(
                "v1",
                &[("0", 2), ("1", 2), ("2", 2), ("3", 2)],
            ))
            .named("canary_stops_the_rollout"),
        Case::ds(three_slices.manifest())
            .then([Settle, canary(25), images("v2"), Settle, canary(100)])
            .check(serving_in_slices("v2", &[("0", 2), ("1", 2), ("2", 2)]))
            .named("rollout_finishes_once_the_canary_ends"),
        stalled()
            .then([EditDs(DsEdit::Undo)])
            .check(restarts_only_the_first_slice)
            .named("undo_restarts_no_waiting_slice"),
        autoscaled_past_the_deadline().named("autoscaler_in_a_stalled_rollout"),
        broken_router(0).named("stalled_rollout_gives_scaled_up_engines_to_the_old_revision"),
        broken_router(1).named("stalled_rollout_returns_retired_engines_to_the_old_revision"),
        Case::ds(sub_roles.manifest())
            .then([Settle, pause(true), images("v2")])
            .then([EditDs(DsEdit::Slices(2)), Settle])
            .then([EditDs(DsEdit::Replicas(0, 2))])
            .check(serving_in_slices("v1", &[("0", 4), ("1", 4)]))
            .named("paused_set_adds_slices_and_groups_of_the_old_revision"),
        one_at_a_time()
            .then([pause(true), images("v2"), Wait(10)])
            .then([EditDs(DsEdit::Slices(5)), Settle, pause(false)])
            .check(updates_one_slice_at_a_time)
            .named("slices_that_were_added_during_a_pause_update_one_at_a_time"),
        Scenario::random("paused_halfway", [4, 60], paused_halfway),
        Scenario::random("random_pauses", [12, 600], random_pauses),
    ]
}

fn pause(is_paused: bool) -> UserAction {
    let annotations = json!({ds_annotation::PAUSED: is_paused.to_string()});
    Patch(
        ds_user::key(),
        json!({"metadata": {"annotations": annotations}}),
    )
}

fn canary(percent: u32) -> UserAction {
    patch_spec(json!({"rolloutStrategy": {"canary": {"percent": percent}}}))
}

fn patch_spec(spec: Value) -> UserAction {
    Patch(ds_user::key(), json!({"spec": spec}))
}

/// Scales from 4 to 2 and back, before and after the deadline of a broken rollout.
fn autoscaled_past_the_deadline() -> Case {
    let mut spec = DsSpec::uniform(&[1], (0, 1));
    spec.roles[0].external = true;
    let mut manifest = spec.manifest();
    manifest["spec"]["progressDeadlineSeconds"] = json!(60);
    let scale = |replicas| EditDs(DsEdit::Scale(0, replicas));
    Case::ds(manifest)
        .then([Settle, scale(4), Settle, images(BROKEN), Wait(5)])
        .repeat(4, &[scale(2), Wait(20), scale(4), Wait(20)])
        .check(serving_in_slices("v1", &[("0", 3)]))
        .check(|world| {
            let mut sets = objects(world, Kind::DisaggregatedSet);
            let is_stalled = sets.any(|ds| is_condition_true(ds, "Stalled"));
            ensure(is_stalled, "scaling postponed the deadline")
        })
}

/// Rolls out a broken router next to these `engines`, and asks for one engine before the deadline.
fn broken_router(engines: i64) -> Case {
    let mut spec = DsSpec::new([Role::new("a", 1, (1, 0)), Role::new("b", 1, (0, 1))]);
    spec.roles[1].external = true;
    let mut manifest = spec.manifest();
    manifest["spec"]["progressDeadlineSeconds"] = json!(60);
    Case::ds(manifest)
        .then([Settle, EditDs(DsEdit::Scale(1, engines)), Settle])
        .then([EditDs(DsEdit::Image(0, BROKEN)), Wait(10)])
        .then([EditDs(DsEdit::Scale(1, 1)), Wait(100)])
        .check(|world| {
            let mut sets = objects(world, Kind::DisaggregatedSet);
            ensure(
                sets.any(|ds| is_condition_true(ds, "Stalled")),
                "not stalled",
            )
        })
        .check(serving_in_slices("v1", &[("0", 2)]))
}

/// Pauses 4 and 8 groups at a random step, restarts the manager, scales up and resumes.
fn paused_halfway(rng: &mut Rng) -> Case {
    Case::ds(DsSpec::uniform(&[4, 8], (0, 1)).manifest())
        .with_ds(|ds| ds.lockstep = true)
        .then([Settle, images("v2")])
        .then([UntilRolloutStep(rng.choose(&[6, 7, 8, 9, 10, 11]))])
        .then([pause(true), Settle, CrashManager, Settle])
        .then([EditDs(DsEdit::Replicas(1, 10)), Settle, pause(false)])
        .check(|world| {
            let is_scaled = commits(world, Kind::DisaggregatedSet).any(|commit| {
                is_condition_true(&commit.object, "Paused")
                    && number(&commit.object, "/status/readyReplicas") == 14
                    && number(&commit.object, "/status/updatedReplicas") < 12
            });
            ensure(is_scaled, "the paused set never had 14 ready groups")
        })
        .check(serving_in_slices("v2", &[("0", 14)]))
}

/// Pauses, resumes and scales a rollout at random. It must finish once it is resumed.
fn random_pauses(rng: &mut Rng) -> Case {
    let limits = rng.choose(&[(0, 1), (1, 0), (1, 1)]);
    let mut manifest = DsSpec::uniform(&[2, 3], limits).manifest();
    manifest["spec"]["slices"] = json!(2);
    manifest["spec"]["rolloutStrategy"] = json!({"maxConcurrentSlices": rng.i64(1..=2)});
    let mut case = Case::ds(manifest).then([Settle, images("v2")]);
    for _ in 0..6 {
        let action = match rng.u64(..6) {
            0..=1 => pause(rng.random_bool(0.7)),
            2..=3 => EditDs(DsEdit::Replicas(rng.u64(..2), rng.i64(1..=4))),
            4 => EditDs(DsEdit::Slices(rng.i64(1..=3))),
            _ => CrashManager,
        };
        case = case.then([action, Wait(rng.u64(..2))]);
    }
    case.then([pause(false)])
}

/// Checks the number of serving pods with `image` in each slice that has any.
fn serving_in_slices(
    image: &'static str,
    expected: &'static [(&'static str, usize)],
) -> impl Check {
    move |world: &World| {
        let mut serving = BTreeMap::new();
        for pod in objects(world, Kind::Pod) {
            // A slice serves only with both roles, so the pods of an unfinished one do not count.
            if is_serving(pod) && str_at(pod, IMAGE) == Some(image) && !is_broken(world, pod) {
                *serving
                    .entry(label(pod, ds_label::SLICE))
                    .or_insert(0_usize) += 1;
            }
        }
        equal("serving pods", Vec::from_iter(serving), expected)
    }
}

/// Returns whether another pod of the same slice and revision never becomes ready.
fn is_broken(world: &World, pod: &Value) -> bool {
    objects(world, Kind::Pod).any(|other| {
        str_at(other, IMAGE) == Some(BROKEN)
            && [ds_label::SLICE, ds_label::REVISION]
                .iter()
                .all(|key| label(other, key) == label(pod, key))
    })
}

/// Checks that at most one slice at a time has children of two revisions.
fn updates_one_slice_at_a_time(world: &World) -> Result<(), String> {
    let mut children = BTreeMap::new();
    for commit in commits(world, Kind::LeaderWorkerSet) {
        let child = &commit.object;
        if commit.change == Change::Deleted || is_terminating(child) {
            children.remove(uid(child));
        } else {
            let labels = [ds_label::SLICE, ds_label::REVISION].map(|key| label(child, key));
            children.insert(uid(child), labels);
        }
        let revisions: BTreeSet<_> = children.values().collect();
        let slices: BTreeSet<_> = children.values().map(|[slice, _]| slice).collect();
        at_most("updating slices", revisions.len() - slices.len(), 1)?;
    }
    Ok(())
}

fn restarts_only_the_first_slice(world: &World) -> Result<(), String> {
    for commit in commits(world, Kind::Pod) {
        let is_stopped = commit.change == Change::Deleted || is_terminating(&commit.object);
        let is_first = label(&commit.object, ds_label::SLICE) == "0";
        ensure(is_first || !is_stopped, format!("{} stopped", commit.key))?;
    }
    Ok(())
}
