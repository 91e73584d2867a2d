//! PersistentVolumeClaim retention, restores from a backup, orphaning deletions, and the finalizers
//! of other programs.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeSet;

use super::crashes;
use super::prelude::*;
use crate::actors::batch_scheduler::JOB_FINALIZER;
use crate::invariants::objects::starts_deletion;
use crate::world::Setup;

const SEEDS: [u64; 2] = [12, 100];

pub fn scenarios() -> Vec<Scenario> {
    let retain = |storage| with_claims("Retain", "Retain", storage);
    let mut all = vec![
        Case::running(retain("1Gi"))
            .then([Patch(demo(), json!({"spec": retain("2Gi").0})), scale(3)])
            .check(count(Kind::Pod, 6))
            .named("scaling_after_unvalidated_claim_template_change"),
    ];
    all.push(
        Case::running(with_claims("Delete", "Delete", "1Gi").limits(1, 0))
            .then([image("v2"), Settle, scale(0)])
            .check(count(Kind::PersistentVolumeClaim, 0))
            .named("claims_of_a_surge_group_go_with_its_index"),
    );
    for when_deleted in ["Retain", "Delete"] {
        for when_scaled in ["Retain", "Delete"] {
            all.extend(retention(when_deleted, when_scaled));
            all.push(ds_retention(when_deleted, when_scaled));
        }
    }
    all.extend(ds_retention_edits());
    all.extend(ds_claims_after_a_rollout());
    for (name, case) in variants() {
        all.extend([reapplied(name, case.clone()), restored(name, case)]);
    }
    all.extend(job_finalizers());
    all
}

/// Removes groups in every way while a finalizer keeps each pod until its whole group has exited.
fn job_finalizers() -> Vec<Scenario> {
    let held_by_finalizer =
        json!({"size": 2, "workerTemplate": {"metadata": {"finalizers": [JOB_FINALIZER]}}});
    let mut all = Vec::new();
    for (identity, spec) in [
        ("ordinal", LwsSpec::new(2, 2)),
        ("hash", LwsSpec::new(2, 2).hash()),
    ] {
        let running =
            Case::running(spec.template(held_by_finalizer.clone())).termination_seconds(5);
        for (name, action, pods) in [
            ("scale_down", scale(1), 2),
            ("rollout", image("v2"), 4),
            ("deleted_leader", DisruptPod(0, 0, PodFault::Delete), 4),
            ("deleted_worker", DisruptPod(0, 1, PodFault::Delete), 4),
            ("deletion", delete(demo()), 0),
        ] {
            let case = running.clone().then([action]).check(serving_pods(pods));
            let name = format!("job_finalizer_{identity}_{name}");
            all.push(case.check(count(Kind::Pod, pods)).named(&name));
        }
    }
    let mut ds = DsSpec::uniform(&[2], (0, 1)).manifest();
    json_patch::merge(
        &mut ds["spec"]["roles"][0]["spec"]["leaderWorkerTemplate"],
        &held_by_finalizer,
    );
    all.push(
        Case::ds_with_real_children(ds)
            .then([Settle, images("v2")])
            .check(count(Kind::Pod, 4))
            .check(all_updated)
            .named("job_finalizer_ds_rollout"),
    );
    all
}

fn with_claims(when_deleted: &str, when_scaled: &str, storage: &str) -> LwsSpec {
    let spec =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": storage}}});
    let policy = json!({"whenDeleted": when_deleted, "whenScaled": when_scaled});
    LwsSpec::new(2, 2).template(json!({
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": spec}],
        "persistentVolumeClaimRetentionPolicy": policy,
    }))
}

fn retention(when_deleted: &str, when_scaled: &str) -> [Scenario; 3] {
    let name = |prefix| format!("{prefix}_{when_deleted}_{when_scaled}").to_lowercase();
    let running = Case::running(with_claims(when_deleted, when_scaled, "1Gi"));
    let after_scaling = if when_scaled == "Delete" { 2 } else { 4 };
    let after_deletion = if when_deleted == "Delete" {
        0
    } else {
        after_scaling
    };
    // Upstream lets the worker StatefulSet own its claims. Restore that state
    // and fail the group, which deletes the StatefulSet.
    let upstream_policy =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
    let claim = key(Kind::PersistentVolumeClaim, "data-demo-0-1");
    let from_upstream = running
        .clone()
        .then([
            FailRequests(30),
            Patch(key(Kind::StatefulSet, "demo-0"), upstream_policy),
            Patch(claim, json!({"metadata": {"ownerReferences": null}})),
        ])
        .then([Wait(5), delete_pod("demo-0-1"), Settle, image("v2"), Settle])
        .then([scale(1), Settle, delete(demo())])
        .check(first_claims_remain(after_deletion));
    [
        running
            .clone()
            .then([delete_pod("demo-0-1"), Settle, scale(1)])
            .check(first_claims_remain(after_scaling))
            .named(&name("scale_down")),
        Scenario::random(&name("claims_from_upstream"), SEEDS, move |_| {
            from_upstream.clone()
        }),
        Scenario::random(&name("faults"), SEEDS, move |rng| {
            running.clone().faults(Faults::random_subset(rng), 800)
        }),
    ]
}

/// Builds a DisaggregatedSet with one role of two groups, which have four claims per slice.
fn ds_with_claims(when_deleted: &str, when_scaled: &str, slices: i64) -> Value {
    let mut ds = DsSpec::uniform(&[2], (1, 0)).manifest();
    ds["spec"]["slices"] = json!(slices);
    ds["spec"]["roles"][0]["spec"]["leaderWorkerTemplate"] =
        with_claims(when_deleted, when_scaled, "1Gi").0["leaderWorkerTemplate"].take();
    ds
}

/// Starts a DisaggregatedSet and rolls out a second revision.
fn updated_ds(manifest: Value) -> Case {
    Case::ds_with_real_children(manifest)
        .with(|setup| setup.claims = true)
        .then([Settle, images("v2"), Settle])
}

fn ds_retention(when_deleted: &str, when_scaled: &str) -> Scenario {
    let remaining = match (when_deleted, when_scaled) {
        ("Delete", _) => 0,
        // In the first slice: both groups of the old revision and one of the new.
        (_, "Delete") => 6,
        _ => 16,
    };
    updated_ds(ds_with_claims(when_deleted, when_scaled, 2))
        .then([
            EditDs(DsEdit::Slices(1)),
            Settle,
            EditDs(DsEdit::AllReplicas(1)),
            Settle,
        ])
        .then([delete(ds_user::key())])
        .check(count(Kind::PersistentVolumeClaim, remaining))
        .named(&format!("ds_claims_{when_deleted}_{when_scaled}").to_lowercase())
}

fn ds_retention_edits() -> [Scenario; 12] {
    let updated = || updated_ds(ds_with_claims("Delete", "Retain", 1));
    let claims = |expected| count(Kind::PersistentVolumeClaim, expected);
    let retain = json!({"spec": ds_with_claims("Retain", "Retain", 1)["spec"]});
    let mut renamed = retain.clone();
    renamed["spec"]["roles"][0]["name"] = json!("c");
    let lws_retain = json!({"spec": with_claims("Retain", "Retain", "1Gi").0});
    [
        updated()
            .then([images("v3"), Settle, images("v4")])
            .check(claims(8))
            .check(running_pods_keep_their_claims)
            .named("rollouts_keep_only_the_claims_of_the_previous_revision"),
        updated()
            .then([
                StopAllManagers(60),
                AdmittedPatch(ds_user::key(), retain.clone()),
                delete(ds_user::key()),
            ])
            .check(claims(8))
            .check(count(Kind::DisaggregatedSet, 0))
            .named("deletion_right_after_a_change_to_retain"),
        Case::running(with_claims("Delete", "Retain", "1Gi"))
            .then([
                StopAllManagers(60),
                AdmittedPatch(demo(), lws_retain),
                delete(demo()),
            ])
            .check(claims(4))
            .check(count(Kind::LeaderWorkerSet, 0))
            .named("deletion_of_a_leader_worker_set_right_after_a_change_to_retain"),
        updated()
            .then([images("v1")])
            .check(claims(8))
            .named("ds_claims_are_reused_by_a_rollback"),
        updated()
            .then([
                Patch(ds_user::key(), retain),
                Settle,
                delete(ds_user::key()),
            ])
            .check(claims(12))
            .named("ds_claims_of_old_revisions_follow_a_change_to_retain"),
        updated()
            .then([Delete(ds_user::key(), Cascade::Orphan, None), Wait(60)])
            .then([Create(
                ds_user::key(),
                ds_with_claims("Delete", "Retain", 1),
            )])
            .check(claims(8))
            .named("ds_claims_survive_adoption_with_a_rollout"),
        updated()
            .then([EditDs(DsEdit::Rename(0, "c"))])
            .check(claims(12))
            .named("ds_claims_survive_a_role_rename"),
        updated()
            .then([images(BROKEN), Wait(60), images("v2")])
            .check(claims(4))
            .named("undo_deletes_the_claims_of_the_bad_revision"),
        updated()
            .then([
                EditDs(DsEdit::AllReplicas(0)),
                Settle,
                images("v3"),
                Settle,
                images("v4"),
            ])
            .check(claims(4))
            .named("updates_at_0_replicas_keep_the_claims_that_served_last"),
        updated()
            .then([images(BROKEN), Wait(300), Stop])
            .check(|world: &World| {
                let claims = objects(world, Kind::PersistentVolumeClaim);
                let revisions = claims.map(|it| label(it, lws_api::names::label::NAME));
                equal(
                    "revisions with claims",
                    BTreeSet::from_iter(revisions).len(),
                    2,
                )
            })
            .named("rollout_needs_the_claims_of_only_two_revisions"),
        updated()
            .then([
                EditDs(DsEdit::Rename(0, "c")),
                Settle,
                Patch(ds_user::key(), renamed),
            ])
            .then([Settle, delete(ds_user::key())])
            .check(claims(16))
            .named("claims_of_a_renamed_role_follow_a_change_to_retain"),
        Case::ds_with_real_children(ds_with_claims("Delete", "Retain", 1))
            .with(|setup| setup.claims = true)
            .then([Settle, images(BROKEN), Wait(60), images("v3")])
            .check(claims(8))
            .named("fix_deletes_the_claims_of_a_revision_that_never_served"),
    ]
}

/// Rolls out roles whose rules are both `Delete`. An invariant checks the time of each deletion.
fn ds_claims_after_a_rollout() -> Vec<Scenario> {
    let deleting = |slices| ds_with_claims("Delete", "Delete", slices);
    let running = |manifest| {
        Case::ds_with_real_children(manifest)
            .with(|setup| setup.claims = true)
            .termination_seconds(5)
            .then([Settle])
    };
    let apply = |manifest: Value| Patch(ds_user::key(), json!({"spec": manifest["spec"]}));
    let claims = |expected| count(Kind::PersistentVolumeClaim, expected);
    let failed_rollout = || running(deleting(1)).then([images(BROKEN), Wait(120)]);
    let one_revision = |case: Case| case.check(claims(4)).check(running_pods_keep_their_claims);
    let mut one_group = deleting(1);
    one_group["spec"]["roles"][0]["spec"]["replicas"] = json!(1);
    vec![
        one_revision(running(deleting(1)).then([images("v2"), Settle, images("v3")]))
            .named("ds_claims_are_deleted_after_each_rollout"),
        running(deleting(2))
            .then([images("v2")])
            .check(claims(8))
            .check(running_pods_keep_their_claims)
            .named("ds_claims_are_deleted_in_each_slice"),
        failed_rollout()
            .then([Stop])
            .check(|world| equal("deletions", deleted_claims(world).count(), 0))
            .named("ds_claims_are_kept_during_a_rollout"),
        one_revision(failed_rollout().then([images("v1")]))
            .named("ds_claims_of_a_rolled_back_revision_are_deleted"),
        one_revision(failed_rollout().then([images("v2")]))
            .named("ds_claims_of_a_failed_revision_are_deleted_after_its_fix"),
        Scenario::seeded(
            "claims_of_an_abandoned_revision_are_deleted_during_the_rollout",
            [6, 24],
            move |seed| {
                // The first revision keeps its four claims, and each surge group has two.
                let (when_deleted, when_scaled, expected) = [
                    ("Delete", "Retain", 6),
                    ("Delete", "Delete", 6),
                    ("Retain", "Delete", 8),
                ][seed as usize % 3];
                let manifest = ds_with_claims(when_deleted, when_scaled, 1);
                let mut third = manifest.clone();
                let pod = &mut third["spec"]["roles"][0]["spec"]["leaderWorkerTemplate"]["workerTemplate"];
                pod["spec"]["containers"][0] = json!({"name": "other", "image": BROKEN});
                running(manifest)
                    .then([images(BROKEN), Wait(120), apply(third), Wait(120), Stop])
                    .check(claims(expected))
                    .check(running_pods_keep_their_claims)
                    .seed(seed)
            },
        ),
        Scenario::random("ds_claims_with_a_rollback_at_any_time", SEEDS, move |rng| {
            running(deleting(1))
                .then([images("v2"), Wait(rng.u64(..30)), images("v1")])
                .check(running_pods_keep_their_claims)
        }),
        crashes::case_at_every_request(
            "ds_claims_with_crashes",
            running(one_group)
                .then([images("v2")])
                .check(claims(2))
                .check(running_pods_keep_their_claims),
        ),
        running(ds_with_claims("Delete", "Retain", 1))
            .then([apply(deleting(1)), Settle, images("v2")])
            .check(claims(4))
            .named("ds_claims_that_a_rollout_has_kept_go_with_the_next"),
    ]
}

fn deleted_claims(world: &World) -> impl Iterator<Item = &Value> {
    commits(world, Kind::PersistentVolumeClaim)
        .filter(|commit| starts_deletion(commit))
        .map(|commit| &*commit.object)
}

/// Checks that each pod has its claim, and that no such claim was deleted since its child exists.
fn running_pods_keep_their_claims(world: &World) -> Result<(), String> {
    for (pod, _) in world.store.list(Kind::Pod) {
        let claim = key(Kind::PersistentVolumeClaim, &format!("data-{}", pod.name));
        let exists = world
            .store
            .get(&claim)
            .is_some_and(|it| !is_terminating(it));
        ensure(exists, format!("{pod} has no claim"))?;
    }
    for child in objects(world, Kind::LeaderWorkerSet) {
        let log = world.store.log();
        let is_deleted = log
            .iter()
            .skip_while(|commit| uid(&commit.object) != uid(child))
            .filter(|commit| {
                commit.key.kind == Kind::PersistentVolumeClaim && starts_deletion(commit)
            })
            .any(|commit| child["metadata"]["name"] == label(&commit.object, labels::NAME));
        ensure(!is_deleted, "a claim of the target was deleted")?;
    }
    Ok(())
}

/// Checks that exactly the first `count` claims remain, in the order of groups and workers.
fn first_claims_remain(count: usize) -> impl Check {
    move |world: &World| {
        let all = ["0", "0-1", "1", "1-1"].map(|pod| format!("data-demo-{pod}"));
        let claims = world.store.list(Kind::PersistentVolumeClaim);
        let names: Vec<_> = claims.map(|(key, _)| &*key.name).collect();
        equal("claims", names, &all[..count])
    }
}

/// Returns one case for each combination of dependent objects. Each has four pods.
fn variants() -> [(&'static str, Case); 8] {
    let base = || LwsSpec::new(2, 2);
    let unique = || base().with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    let gang = json!({"schedulingPolicy": {"gang": {}}});
    let scheduled = |value: Value| Case::running(base().with(json!({"scheduling": value})));
    let mut ds = DsSpec::uniform(&[1, 3], (1, 0));
    ds.roles[0].external = true;
    ds.roles[1].sub_roles = vec![("x", 1), ("y", 2)];
    let ds = Case::ds_with_real_children(ds.manifest());
    [
        (
            "claims",
            Case::running(with_claims("Delete", "Delete", "1Gi")),
        ),
        ("subdomains", Case::running(unique().max_restarts(0))),
        ("hash", Case::running(base().hash())),
        ("hash_subdomains", Case::running(unique().hash())),
        ("gang_per_group", scheduled(json!({}))),
        (
            "worker_gang",
            scheduled(json!({"replica": {"worker": gang}})),
        ),
        ("gang_of_all_groups", scheduled(gang)),
        ("ds", ds.then([Settle])),
    ]
}

/// Returns the key of the LeaderWorkerSet or DisaggregatedSet that the user created.
fn root(setup: &Setup) -> Key {
    setup.ds.map_or_else(demo, |_| ds_user::key())
}

/// Deletes the resource with orphaning and applies it again, which must delete no other object.
fn reapplied(name: &str, case: Case) -> Scenario {
    let (root, create) = (root(&case.setup), case.setup.user_actions[0].clone());
    let case = case
        .then([
            Delete(root.clone(), Cascade::Orphan, None),
            Wait(60),
            create,
        ])
        .check(|world| converged(world, "v1"))
        .check(move |world| {
            world
                .store
                .log()
                .iter()
                .filter(|commit| commit.change == Change::Deleted)
                .try_for_each(|commit| equal("deleted object", &commit.key, &root))
        });
    Scenario::random(&format!("reapply_{name}"), SEEDS, move |_| case.clone())
}

/// Deletes everything, restores it without owner references, and rolls out a new image.
fn restored(name: &str, case: Case) -> Scenario {
    Scenario::random(&format!("restore_{name}"), SEEDS, move |rng| {
        let mut backup = World::new(case.setup.clone());
        backup.run().expect("the original converges");
        let update = case.setup.ds.map_or(image("v2"), |_| images("v2"));
        case.clone()
            .then([delete(root(&case.setup)), Settle])
            .then(restore(&backup, rng))
            .then([Settle, update])
            .check(|world| converged(world, "v2"))
    })
}

/// Checks that four pods are ready with `image`, and that only the root has no controller.
fn converged(world: &World, image: &str) -> Result<(), String> {
    for (key, object) in world
        .store
        .all()
        .filter(|(key, _)| &*key.namespace == "default")
    {
        // Kubernetes never deletes the ControllerRevisions of a StatefulSet that does not exist.
        let is_history = object.pointer("/data/spec/template").is_some();
        if controller(object).is_none() && *key != root(world.setup()) && !is_history {
            return Err(format!("{key} has no controller"));
        }
        let is_serving = is_ready(object) && object["spec"]["containers"][0]["image"] == image;
        if key.kind == Kind::Pod && !is_serving {
            return Err(format!("{key} is not ready with {image}"));
        }
    }
    count(Kind::Pod, 4)(world)
}

/// Returns the actions that recreate the objects of `backup`, in a random order of kinds.
fn restore(backup: &World, rng: &mut Rng) -> Vec<UserAction> {
    let namespaced = backup
        .store
        .all()
        .filter(|(key, _)| &*key.namespace == "default");
    let mut kinds = Vec::from_iter(namespaced.map(|(key, _)| key.kind).collect::<BTreeSet<_>>());
    kinds.sort_by_cached_key(|_| rng.next_u64());
    let keeps_nodes = backup.setup().gangs.is_none() && rng.random_bool(0.5);
    let mut user_actions = Vec::new();
    for kind in kinds {
        for (key, object) in backup.store.list(kind) {
            let mut object = (**object).clone();
            let metadata = json!({"uid": null, "ownerReferences": null, "managedFields": null});
            json_patch::merge(&mut object, &json!({"metadata": metadata, "status": null}));
            if kind == Kind::Pod && !keeps_nodes {
                json_patch::merge(&mut object, &json!({"spec": {"nodeName": null}}));
            }
            user_actions.push(Create(key.clone(), object));
        }
        user_actions.push(Wait(rng.u64(..3)));
    }
    user_actions
}
