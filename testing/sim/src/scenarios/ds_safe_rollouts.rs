//! `minReadySeconds`, the progress deadline and the revision history of DisaggregatedSets.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeMap;

use lws_api::names::ds_label;

use super::prelude::*;
use crate::actors::kubelet::{UNSTABLE, UNSTABLE_WORKERS, is_condition_true};
use crate::invariants::updated::IMAGE;

pub fn scenarios() -> Vec<Scenario> {
    let two_roles = DsSpec::uniform(&[2, 3], (0, 1));
    let one_role = DsSpec::uniform(&[2], (0, 1));
    let surging = DsSpec::uniform(&[2, 2], (1, 0));
    let slices = DsSpec {
        slices: 2,
        ..one_role.clone()
    };
    let mut sub_roles = one_role.clone();
    // The sub-roles `l` and `s` serve long and short prompts.
    sub_roles.roles[0].sub_roles = vec![("l", 2), ("s", 2)];
    let with_workers = |identity| {
        let mut manifest = with_deadline(&one_role);
        let role = &mut manifest["spec"]["roles"][0]["spec"];
        role["groupIdentity"] = json!(identity);
        role["leaderWorkerTemplate"]["size"] = json!(2);
        manifest
    };
    let failed_rollouts = [
        ("roles", with_deadline(&two_roles), UNSTABLE, 1),
        ("surge", with_deadline(&surging), UNSTABLE, 0),
        ("slices", with_deadline(&slices), UNSTABLE, 1),
        ("sub_roles", with_deadline(&sub_roles), UNSTABLE, 2),
        ("workers", with_workers("Ordinal"), UNSTABLE_WORKERS, 1),
        ("hash", with_workers("Hash"), UNSTABLE_WORKERS, 1),
    ];
    let mut scenarios = vec![
        slow_rollout("roles", &two_roles),
        slow_rollout("sub_roles", &sub_roles),
        Scenario::random("history_under_faults", [12, 300], move |_| {
            let mut manifest = one_role.manifest();
            manifest["spec"]["revisionHistoryLimit"] = json!(1);
            Case::ds(manifest)
                .then([UntilAvailable, images("v2"), Wait(5), images("v3"), Settle])
                .then([images("v4"), Settle, EditDs(DsEdit::Undo)])
                .faults(Faults::control_plane(), 1500)
                .check(history(&["v4", "v3"]))
        }),
    ];
    for (name, manifest, image, max_lost) in failed_rollouts {
        scenarios.push(fails_after_ready(name, manifest.clone(), image, max_lost));
        scenarios.push(old_groups_recover(name, manifest, image, max_lost));
    }
    scenarios.extend(super::ds_stopped::scenarios());
    scenarios
}

fn with_deadline(spec: &DsSpec) -> Value {
    let mut manifest = spec.manifest();
    manifest["spec"]["minReadySeconds"] = json!(30);
    manifest["spec"]["progressDeadlineSeconds"] = json!(60);
    manifest
}

fn running(manifest: Value) -> Case {
    Case::ds_with_real_children(manifest).then([Settle])
}

/// Rolls out an image that fails 20 seconds after it is ready, and undoes that. Each role may lose
/// `max_lost` of its original groups per slice.
fn fails_after_ready(name: &str, manifest: Value, image: &'static str, max_lost: i64) -> Scenario {
    Scenario::random(&format!("fails_after_ready_{name}"), [3, 40], move |rng| {
        // A longer watch delay would hide the failure until the group appears to be available.
        let stall = StallWatch(rng.choose(&[Kind::Pod, Kind::LeaderWorkerSet]), 5);
        running(manifest.clone())
            .then([images(image), Wait(rng.u64(..30)), stall])
            .then([Wait(rng.u64(..30))])
            .repeat(2, &[CrashManager, Wait(50)])
            .then([EditDs(DsEdit::Undo)])
            .check(|world| ensure(was_stalled(world), "the deadline did not pass"))
            .check(loses_at_most(max_lost))
            .check(history(&["v1"]))
    })
}

/// Deletes one leader after another while a rollout is stalled. Each role's original child may be
/// scaled down by `max_lost` groups.
fn old_groups_recover(name: &str, manifest: Value, image: &'static str, max_lost: i64) -> Scenario {
    let case = running(manifest)
        .then([images(image), Wait(10)])
        .repeat(6, &[DisruptPod(0, 0, PodFault::Delete), Wait(10)])
        .then([EditDs(DsEdit::Undo)])
        .check(move |world| {
            let mut largest = BTreeMap::new();
            commits(world, Kind::LeaderWorkerSet).try_for_each(|commit| {
                let (name, child) = (&commit.key.name, &commit.object);
                let template = &child["spec"]["leaderWorkerTemplate"]["workerTemplate"];
                let replicas = number(child, "/spec/replicas");
                let largest = largest.entry(name).or_insert(0);
                *largest = replicas.max(*largest);
                if str_at(template, IMAGE) != Some("v1") {
                    return Ok(());
                }
                at_most(name, *largest - replicas, max_lost)
            })
        });
    Scenario::random(&format!("old_groups_recover_{name}"), [2, 10], move |_| {
        case.clone()
    })
}

/// Rolls out a working image, which takes longer than the deadline but keeps making progress.
fn slow_rollout(name: &str, spec: &DsSpec) -> Scenario {
    let case = running(with_deadline(spec))
        .then([images("v2"), Wait(15), CrashManager])
        .check(|world| ensure(!was_stalled(world), "the rollout stalled"))
        .check(history(&["v2"]));
    Scenario::random(&format!("slow_rollout_{name}"), [2, 20], move |_| {
        case.clone()
    })
}

fn was_stalled(world: &World) -> bool {
    commits(world, Kind::DisaggregatedSet)
        .any(|commit| is_condition_true(&commit.object, "Stalled"))
}

/// Checks that at most `max` groups with the original image were deleted from each child.
fn loses_at_most(max: i64) -> impl Check {
    move |world: &World| {
        let mut lost = BTreeMap::new();
        for commit in commits(world, Kind::Pod).filter(|commit| commit.change == Change::Deleted) {
            let pod = &commit.object;
            if is_leader(pod) && str_at(pod, IMAGE) == Some("v1") {
                *lost.entry(label(pod, labels::NAME)).or_insert(0) += 1;
            }
        }
        lost.iter()
            .try_for_each(|(child, groups)| at_most(child, *groups, max))
    }
}

/// Checks the images in the DisaggregatedSet's ControllerRevisions, oldest first.
fn history(expected: &'static [&str]) -> impl Check {
    move |world: &World| {
        let mut revisions: Vec<_> = objects(world, Kind::ControllerRevision)
            .filter(|revision| label(revision, ds_label::NAME) == ds_user::NAME)
            .collect();
        revisions.sort_by_key(|revision| number(revision, "/revision"));
        let path = format!("/data/spec/roles/0/spec/leaderWorkerTemplate/workerTemplate{IMAGE}");
        let images = revisions
            .into_iter()
            .filter_map(|revision| str_at(revision, &path));
        equal("history", Vec::from_iter(images), expected)
    }
}
