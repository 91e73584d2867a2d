//! Rollouts, scaling, sub-roles and deletion of DisaggregatedSets.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeSet;

use lws_api::names::{ds_annotation, ds_label};
use lws_disaggregatedset::children::DsChildren;
use lws_disaggregatedset::revision::TargetRevision;
use lws_model::Ds;
use serde::Deserialize;

use super::generators;
use super::prelude::*;
use crate::invariants::ds::ReplicaCounts;

pub fn scenarios() -> Vec<Scenario> {
    [rollouts(), scaling(), sub_roles(), lifecycle(), random()]
        .into_iter()
        .flatten()
        .collect()
}

/// Builds roles with these replicas, `maxSurge: 1` and `maxUnavailable: 0`.
fn surging(sizes: &[i64]) -> DsSpec {
    DsSpec::uniform(sizes, (1, 0))
}

fn started(spec: &DsSpec) -> Case {
    Case::ds(spec.manifest()).then([Wait(30)])
}

/// Starts a DisaggregatedSet whose `maxUnavailable` is also checked against the stored pods.
fn strict(sizes: &[i64], limits: (i64, i64)) -> Case {
    started(&DsSpec::uniform(sizes, limits)).with_ds(|ds| ds.strict_limits = true)
}

pub fn overlapping_rollouts() -> Case {
    strict(&[3, 3], (1, 0)).then([images("v2"), Wait(1), images("v3"), Wait(1), images("v4")])
}

fn rollouts() -> Vec<Scenario> {
    vec![
        strict(&[2, 3], (0, 1))
            .then([images("v2"), Wait(2), images("v3")])
            .check(at_every_step(|counts| {
                counts.len() <= 1 || counts.values().filter(|groups| **groups > 0).count() != 1
            }))
            .named("one_role_never_runs_alone"),
        overlapping_rollouts().named("overlapping_rollouts"),
        strict(&[2, 4], (0, 1))
            .then([images("v2")])
            .check(at_every_step(|counts| {
                total(counts, "a") <= 2 && total(counts, "b") <= 4
            }))
            .named("rollout_without_surge"),
        strict(&[2, 2], (1, 0))
            .then([EditDs(DsEdit::Image(0, BROKEN)), Wait(60), Settle])
            .then([images("v3")])
            .named("broken_role_is_repaired"),
        strict(&[2, 2], (1, 1))
            .then([EditDs(DsEdit::Image(1, BROKEN)), Wait(30), images("v2")])
            .named("broken_old_role_does_not_block"),
        strict(&[3, 2], (1, 0))
            .then([images("v2"), Wait(1), images("v1")])
            .check(|world| {
                let all: BTreeSet<_> = world.ds_history.steps.iter().flat_map(revisions).collect();
                at_most("revisions", all.len(), 2)
            })
            .named("rollback_reuses_the_revision"),
        started(&DsSpec::uniform(&[2, 2], (1, 1)))
            .then([EditDs(DsEdit::Add("c", 2)), Wait(2)])
            .then([EditDs(DsEdit::Rename(0, "e")), Wait(2)])
            .then([EditDs(DsEdit::Remove(1)), Wait(2)])
            .named("roles_added_renamed_and_removed"),
    ]
}

fn scaling() -> Vec<Scenario> {
    let mut external = surging(&[2, 2]);
    external.roles[1].external = true;
    let first = revision(&external);
    let scale = |replicas| EditDs(DsEdit::Scale(1, replicas));
    vec![
        started(&surging(&[2, 1]))
            .then([EditDs(DsEdit::Slices(3)), Wait(1), images("v2"), Wait(1)])
            .then([EditDs(DsEdit::Slices(1)), Wait(1)])
            .named("slices_change_during_rollout"),
        started(&surging(&[3, 2]))
            .then([EditDs(DsEdit::External(0, true)), Settle])
            .then([EditDs(DsEdit::External(0, false))])
            .check(|world| equal("steps", steps(world, &["a", "b"]), ["0/0", "3/2"]))
            .named("switching_scaling_mode_keeps_replicas"),
        started(&external)
            .then([scale(4), Settle, images("v2")])
            .then([Wait(2), scale(1), Wait(3), scale(3)])
            .named("autoscaling_during_rollout"),
        started(&external)
            .then([EditDs(DsEdit::Image(1, BROKEN)), Settle])
            .then([scale(0), Settle, images("v3")])
            .check(move |world| {
                let mut steps = world.ds_history.steps.iter();
                let counts = steps
                    .find(|counts| revisions(counts).len() == 3)
                    .ok_or("three revisions never coexisted")?;
                let is_serving =
                    |role: &str| counts.get(&(first.clone(), role.to_owned())) > Some(&0);
                ensure(
                    is_serving("a") && is_serving("b"),
                    format!("retired early: {counts:?}"),
                )
            })
            .named("broken_role_scaled_to_zero"),
        started(&external)
            .then([EditDs(DsEdit::Remove(1))])
            .named("scaler_is_deleted_with_its_role"),
        started(&DsSpec::uniform(&[2, 3], (0, 1)))
            .then([
                EditDs(DsEdit::AllReplicas(0)),
                Settle,
                EditDs(DsEdit::AllReplicas(2)),
            ])
            .named("scale_to_zero_and_back"),
    ]
}

fn sub_roles() -> Vec<Scenario> {
    // Splits the first role into the sub-roles `l` and `s`, for long and short prompts.
    let split = |mut spec: DsSpec, long, short| {
        spec.roles[0].sub_roles = vec![("l", long), ("s", short)];
        spec
    };
    let with_broken_group = |limits| {
        let spec = split(DsSpec::uniform(&[2], limits), 2, 2);
        Case::ds(spec.manifest())
            .then([Settle])
            .then(keep_unready(&format!("{}-0", first_child(&spec).name)))
            .then([Wait(30), images("v2")])
    };
    let hash = |long, short| {
        let fields = json!({"groupIdentity": "Hash", "leaderWorkerTemplate": {"size": 2}});
        with_first_role(&split(surging(&[2]), long, short), fields)
    };
    let with_image =
        |spec, image| apply_spec(with_first_role(&spec, LwsSpec(json!({})).image(image).0));
    vec![
        started(&split(surging(&[2, 2]), 2, 1))
            .then([EditDs(DsEdit::Replicas(0, 1)), Settle, images("v2")])
            .named("sub_roles_shrink_and_roll"),
        with_broken_group((0, 1)).named("sub_roles_roll_out_despite_a_broken_group"),
        with_broken_group((1, 0)).named("sub_roles_surge_despite_a_broken_group"),
        Case::ds_with_real_children(hash(2, 2))
            .then([Settle, apply_spec(hash(1, 2)), Settle])
            .then([
                DisruptPod(0, 0, PodFault::StayUnready),
                apply_spec(hash(2, 1)),
            ])
            .then([Wait(30), images("v2"), Settle])
            .then([EditDs(DsEdit::Replicas(0, 1))])
            .named("hash_sub_roles_shrink_exchange_a_group_and_roll_out"),
        Case::ds(surging(&[2]).manifest())
            .then([Settle, with_image(split(surging(&[2]), 1, 1), "v2")])
            .then([Settle, with_image(surging(&[2]), "v3")])
            .named("sub_roles_change_with_the_template"),
    ]
}

fn lifecycle() -> Vec<Scenario> {
    let (two_roles, one_role) = (surging(&[2, 2]), surging(&[2]));
    let delete_child = || Delete(first_child(&two_roles), Cascade::Foreground, None);
    let two_slices = DsSpec {
        slices: 2,
        ..surging(&[1])
    };
    // Children that the upstream controller created lack this annotation.
    let remove_content_hash =
        json!({"metadata": {"annotations": {ds_annotation::CONTENT_HASH: null}}});
    let no_token = json!({"workerTemplate": {"spec": {"automountServiceAccountToken": false}}});
    let mut foreign = LwsSpec::new(3, 1).image("other").manifest();
    foreign["metadata"] = json!({
        "labels": {ds_label::NAME: "demo", ds_label::ROLE: "a", ds_label::SLICE: "0",
            ds_label::REVISION: revision(&two_roles)},
        "ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "node-a",
            "uid": "uid-Node-node-a-1", "controller": true}],
    });
    vec![
        Case::ds(two_roles.manifest())
            .blocked_by(first_child(&two_roles), foreign, 90)
            .named("foreign_child"),
        started(&two_roles)
            .then([
                delete_child(),
                Settle,
                images("v2"),
                Wait(1),
                delete_child(),
            ])
            .named("child_deleted_before_and_during_rollout"),
        started(&two_roles)
            .then([images("v2"), Wait(1), delete(ds_user::key())])
            .then([Create(ds_user::key(), two_roles.manifest())])
            .check(count(Kind::LeaderWorkerSet, 2))
            .check(serving_pods(4))
            .named("ds_recreated_during_rollout"),
        started(&two_roles)
            .then([set_finalizers(
                ds_user::key(),
                &["example.com/slow-cleanup"],
            )])
            .then([
                delete(ds_user::key()),
                delete(first_child(&two_roles)),
                Wait(30),
            ])
            .then([set_finalizers(ds_user::key(), &[])])
            .named("terminating_ds_gets_no_children"),
        Case::ds_with_real_children(with_first_role(
            &two_slices,
            json!({"leaderWorkerTemplate": {"size": 2}}),
        ))
        .then([Settle, EditDs(DsEdit::Slices(1)), Settle, images("v2")])
        .named("removal_stops_the_leader_first"),
        slow_to_stop("Ordinal", "Sequential")
            .then([EditDs(DsEdit::Slices(1)), Settle, images("v2"), Settle])
            .then([EditDs(DsEdit::Remove(0))])
            .check(count(Kind::Service, 1))
            .named("services_outlive_their_pods"),
        slow_to_stop("Hash", "Parallel")
            .then([EditDs(DsEdit::Slices(1)), Settle, images("v2")])
            .check(count(Kind::Service, 2))
            .named("services_outlive_pods_that_stop_in_parallel"),
        slow_to_stop("Ordinal", "Sequential")
            .then([
                EditDs(DsEdit::Slices(1)),
                Wait(5),
                EditDs(DsEdit::Slices(2)),
            ])
            .check(count(Kind::Service, 4))
            .named("slice_returns_while_its_pods_stop"),
        Case::ds(one_role.manifest())
            .then([Settle, images(BROKEN), Settle])
            .then([Patch(first_child(&one_role), remove_content_hash), Settle])
            .then([apply_spec(with_first_role(
                &one_role,
                json!({"leaderWorkerTemplate": no_token}),
            ))])
            .named("setting_a_field_to_false_rolls_out_children_created_by_upstream"),
    ]
}

/// Starts two slices whose pods take 25 s to stop, and checks that no Service goes before them.
fn slow_to_stop(identity: &str, termination: &str) -> Case {
    let spec = DsSpec {
        slices: 2,
        ..surging(&[1, 1])
    };
    let fields = json!({"groupIdentity": identity, "podTerminationPolicy": termination});
    Case::ds_with_real_children(with_first_role(&spec, fields))
        .termination_seconds(25)
        .then([Settle])
        .check(|world| {
            for commit in commits(world, Kind::Service).filter(|it| it.change == Change::Deleted) {
                let pods = world.store.list_at(Kind::Pod, commit.version);
                let is_selected = |pod: &Value| label(pod, labels::NAME) == &*commit.key.name;
                ensure(
                    !pods.values().any(|pod| is_selected(pod)),
                    format!("{} is deleted before its pods", commit.key),
                )?;
            }
            Ok(())
        })
}

fn random() -> Vec<Scenario> {
    vec![
        Scenario::random("random", [80, 20_000], generators::ds),
        Scenario::random("random_rollout", [100, 2_000], generators::ds_rollout),
        Scenario::random(
            "random_with_real_lws_controllers",
            [24, 200],
            generators::ds_with_real_children,
        ),
    ]
}

/// Returns the manifest with `fields` merged into the spec of the first role.
pub fn with_first_role(spec: &DsSpec, fields: Value) -> Value {
    let mut manifest = spec.manifest();
    json_patch::merge(&mut manifest["spec"]["roles"][0]["spec"], &fields);
    manifest
}

pub fn apply_spec(manifest: Value) -> UserAction {
    Patch(ds_user::key(), json!({"spec": manifest["spec"]}))
}

/// Returns the revision of the initial children.
fn revision(spec: &DsSpec) -> String {
    let mut object = spec.manifest();
    object["metadata"] = json!({"name": ds_user::NAME, "namespace": "default", "uid": "none"});
    let read = lws_api::disaggregatedset::DisaggregatedSet::deserialize(&object);
    read.map(|ds| TargetRevision::resolve(&Ds::from(ds), &DsChildren::default()).revision)
        .unwrap_or_default()
}

/// Returns the key of the initial child of role `a`.
pub fn first_child(spec: &DsSpec) -> Key {
    key(
        Kind::LeaderWorkerSet,
        &format!("demo-0-{}-a", revision(spec)),
    )
}

fn revisions(counts: &ReplicaCounts) -> BTreeSet<&String> {
    counts.keys().map(|(revision, _)| revision).collect()
}

fn total(counts: &ReplicaCounts, role: &str) -> i64 {
    counts
        .iter()
        .filter(|(key, _)| key.1 == role)
        .map(|(_, replicas)| replicas)
        .sum()
}

fn at_every_step(predicate: fn(&ReplicaCounts) -> bool) -> impl Check {
    move |world: &World| {
        let mut steps = world.ds_history.steps.iter();
        steps.try_for_each(|counts| {
            ensure(predicate(counts), format!("unexpected replicas {counts:?}"))
        })
    }
}

/// Formats the observed rollout steps, oldest revision first.
///
/// In `1/2 0/1`, the two roles have 1 and 2 old replicas, and 0 and 1 new replicas.
pub fn steps(world: &World, roles: &[&str]) -> Vec<String> {
    let observed = &world.ds_history.steps;
    let mut known = BTreeSet::new();
    let order: Vec<_> = observed
        .iter()
        .flat_map(revisions)
        .filter(|revision| known.insert(*revision))
        .collect();
    let cell = |counts: &ReplicaCounts, revision: &str| {
        let replicas = |role: &&str| {
            counts
                .get(&(revision.into(), (*role).into()))
                .unwrap_or(&0)
                .to_string()
        };
        Vec::from_iter(roles.iter().map(replicas)).join("/")
    };
    let line =
        |counts| Vec::from_iter(order.iter().map(|revision| cell(counts, revision))).join(" ");
    let mut steps: Vec<_> = observed.iter().map(line).collect();
    steps.dedup();
    steps
}
