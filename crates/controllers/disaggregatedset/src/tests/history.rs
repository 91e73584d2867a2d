//! The revision history and undo.

use std::sync::Arc;

use lws_api::names::{annotation, ds_annotation};
use lws_api::packed::Packed;
use lws_fixtures::{StepExt, format_steps};
use lws_model::{Ds, Kind};
use lws_plan::{Reason, Step};
use lws_resources::templates::ds_hash::hash;
use serde_json::{Value, json};

use super::deletions::unknown;
use super::fixture::{
    built_child, nginx, patched, snapshot, stored_revision, upstream_child, with_template,
};
use super::reconcile::planned;
use crate::DsSnapshot;
use crate::children::DsChild;
use crate::revision::history::{DsHistoryEntry, list};
use crate::revision::{TargetRevision, undo_patch};

/// Builds one version of a DisaggregatedSet. Versions differ in their group size.
fn version(size: i32) -> Ds {
    with_template(json!({"size": size}))
}

fn children(ds: &Ds) -> Vec<DsChild> {
    let roles = ds.spec.roles.iter();
    roles
        .map(|role| built_child(ds, 0, &hash(&ds.spec.roles), &role.name))
        .collect()
}

/// Builds a snapshot in which `versions` were recorded in this order.
fn recorded(ds: Ds, children: Vec<DsChild>, versions: &[Ds]) -> DsSnapshot {
    let mut revisions = Vec::new();
    for version in versions {
        let entry = list(version, &Default::default(), &revisions)
            .pop()
            .unwrap();
        revisions.push(stored_revision(version, &entry));
    }
    DsSnapshot {
        revisions,
        ..snapshot(ds, children)
    }
}

fn entries(observed: &DsSnapshot) -> Vec<DsHistoryEntry> {
    list(&observed.ds, &observed.children, &observed.revisions)
}

fn writes(observed: &DsSnapshot) -> Vec<Step> {
    let mut steps = planned(observed).plan.steps;
    steps.retain(|step| step.intent.target().kind == Kind::ControllerRevision);
    steps
}

/// Formats the expected write to the ControllerRevision of `version(size)`.
fn write(verb: &str, size: i32) -> String {
    format!(
        "{verb} ControllerRevision nginx-disagg-{}",
        hash(&version(size).spec.roles)
    )
}

/// Returns the DisaggregatedSet after an undo to its first revision.
fn undone(observed: &DsSnapshot) -> Ds {
    let mut patch = undo_patch(&observed.ds, &observed.children, &entries(observed)[0]).unwrap();
    let mut ds = Ds::clone(&observed.ds);
    ds.spec.roles = serde_json::from_value(patch["spec"]["roles"].take()).unwrap();
    ds
}

#[test]
fn new_and_restored_revisions_get_the_next_number() {
    for (size, verb) in [(3, "create"), (1, "patch")] {
        let steps = writes(&recorded(
            version(size),
            children(&version(2)),
            &[1, 2].map(version),
        ));
        assert_eq!(format_steps(&steps), [write(verb, size)]);
        assert_eq!(steps[0].body()["revision"], 3);
    }
}

/// Records whether the set was available `age` generations ago.
fn with_available(mut ds: Ds, status: &str, age: i64) -> Ds {
    ds.status.record.available = status == "True";
    ds.status.observed_generation = ds.meta.generation - age;
    ds
}

#[test]
fn keeps_all_revisions_until_a_rollout_completes() {
    for (status, age) in [("False", 0), ("True", 1)] {
        let ds = with_available(version(3), status, age);
        let observed = recorded(ds, children(&version(2)), &[1, 2, 3].map(version));
        assert!(writes(&observed).is_empty(), "{status} {age}");
    }
}

#[test]
fn prunes_the_oldest_unused_revisions() {
    for (limit, role_limit, pruned) in [
        (None, None, vec![2, 3]),
        (Some(1), None, vec![2]),
        (None, Some(1), vec![2]),
        (Some(2), Some(0), vec![]),
    ] {
        let mut ds = with_available(version(4), "True", 0);
        ds.spec.revision_history_limit = limit;
        ds.spec.roles[0]
            .spec
            .as_mut()
            .unwrap()
            .revision_history_limit = role_limit;
        let observed = recorded(ds, children(&version(1)), &[1, 2, 3, 4].map(version));
        let expected: Vec<_> = pruned.iter().map(|size| write("delete", *size)).collect();
        assert_eq!(
            format_steps(&writes(&observed)),
            expected,
            "{limit:?} {role_limit:?}"
        );
    }
}

#[test]
fn keeps_the_revision_that_an_undo_returns_to() {
    let mut ds = with_available(version(3), "True", 0);
    ds.spec.revision_history_limit = Some(1);
    let name = |size| TargetRevision::resolve(&version(size), &Default::default()).revision;
    ds.status.record.finished_revisions = [3, 1].map(name).into();
    let observed = recorded(ds, children(&version(3)), &[1, 2, 3].map(version));
    assert_eq!(format_steps(&writes(&observed)), [write("delete", 2)]);
}

#[test]
fn keeps_a_revision_whose_children_have_no_content_hash() {
    let old = ["prefill", "decode"].map(|role| upstream_child(&version(1), 0, "old", role));
    let observed = snapshot(with_available(version(2), "True", 0), old.to_vec());
    assert_eq!(observed.revisions.len(), 2);
    assert!(writes(&observed).is_empty());
}

#[test]
fn adopts_orphans_and_ignores_revisions_with_another_owner() {
    for (has_owners, expected) in [(false, vec![Reason::OrphanAdopted; 2]), (true, vec![])] {
        let mut observed = recorded(version(2), vec![], &[1, 2].map(version));
        for revision in &mut observed.revisions {
            let meta = &mut Arc::make_mut(revision).meta;
            (meta.controller_ref, meta.has_owners) = (None, has_owners);
        }
        let reasons: Vec<_> = writes(&observed).iter().map(|step| step.reason).collect();
        assert_eq!(reasons, expected);
        assert_eq!(entries(&observed).len(), 1);
    }
}

#[test]
fn undo_returns_to_children_that_have_no_stored_revision() {
    let labels = json!({"metadata": {"labels": {"app": "mine"}}});
    let exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
    for patch in [
        json!({}),
        json!({"metadata": {"annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}}),
        json!({"spec": {"placementPolicy": exclusive, "groupIdentity": "Hash"}}),
        json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": labels}}}),
        json!({"spec": {"disruptionPolicy": {"maxUnavailable": 1}}}),
        json!({"name": "renamed"}),
        labels,
    ] {
        let mut old = version(1);
        let mut role = json!(old.spec.roles[0]);
        json_patch::merge(&mut role, &patch);
        old.spec.roles[0] = serde_json::from_value(role).unwrap();
        old.spec.placement_policy = serde_json::from_value(exclusive.clone()).unwrap();
        for build in [built_child, upstream_child] {
            let mut all = children(&version(2));
            for slice in 0..2 {
                all.extend(
                    old.spec
                        .roles
                        .iter()
                        .map(|role| build(&old, slice, "old", &role.name)),
                );
            }
            let observed = recorded(version(2), all, &[]);
            assert_eq!(writes(&observed).len(), 2, "{patch}");
            let ds = undone(&observed);
            assert_eq!(hash(&ds.spec.roles), hash(&old.spec.roles), "{patch}");
            assert_eq!(
                TargetRevision::resolve(&ds, &observed.children).revision,
                "old",
                "{patch}"
            );
        }
    }
}

#[test]
fn undo_keeps_the_fields_that_need_no_rollout() {
    let live = |size: i32| {
        let template = json!({"size": size, "maxGroupRestarts": 2});
        let fields = json!({"replicas": 9, "minReadySeconds": 5, "leaderWorkerTemplate": template});
        let mut ds = nginx(fields, json!({"disruptionPolicy": {"maxUnavailable": 1}}));
        ds.spec.roles[1].sub_roles = serde_json::from_value(json!([{"name": "long"}])).unwrap();
        ds.spec.roles.reverse();
        ds
    };
    assert_eq!(
        undone(&recorded(live(2), vec![], &[version(1)])).spec,
        live(1).spec
    );
}

#[test]
fn undo_drops_policies_that_the_old_template_cannot_have() {
    let old = [with_template(json!({"restartPolicy": "None"}))];
    let fields = json!({
        "groupIdentity": "Hash", "groupReplacementPolicy": "Immediate",
        "leaderWorkerTemplate": {"maxGroupRestarts": 2},
    });
    assert_eq!(
        undone(&recorded(nginx(fields, json!({})), vec![], &old)).spec,
        old[0].spec
    );
}

#[test]
fn undo_restores_a_removed_role_at_its_last_size() {
    for (key, value, pointer) in [
        (ds_annotation::INITIAL_REPLICAS, "7", "/spec/replicas"),
        (
            ds_annotation::INITIAL_SUBROLE_REPLICAS,
            r#"{"long":7}"#,
            "/subRoles/0/replicas",
        ),
    ] {
        let (mut ds, mut old) = (version(1), children(&version(1)));
        ds.spec.roles.pop();
        old[1] = patched(&old[1], json!({"metadata": {"annotations": {key: value}}}));
        let ds = undone(&recorded(ds, old, &[version(1)]));
        assert_eq!(json!(ds.spec.roles[1]).pointer(pointer), Some(&json!(7)));
        let mut sub_roles = ds.spec.roles[1].sub_roles.iter().flatten();
        assert!(sub_roles.all(|sub_role| sub_role.name == "long"));
    }
}

#[test]
fn undo_rejects_invalid_data() {
    let mut observed = recorded(version(2), vec![], &[version(1)]);
    Arc::make_mut(&mut observed.revisions[0]).data = Packed::new(&Value::Null);
    let error = undo_patch(&observed.ds, &observed.children, &entries(&observed)[0]).unwrap_err();
    assert_eq!(error.to_string(), "revision 1 does not contain valid roles");
}

#[test]
fn history_is_unchanged_while_a_rollout_setting_is_unknown() {
    let mut ds = version(2);
    ds.unsupported = unknown("rolloutStrategy", "type");
    let observed = recorded(ds, children(&version(2)), &[version(1)]);
    assert_eq!(writes(&observed), []);
}

#[test]
fn history_is_unchanged_until_its_orphans_are_adopted() {
    let mut observed = recorded(version(2), vec![], &[version(1)]);
    let meta = &mut Arc::make_mut(&mut observed.revisions[0]).meta;
    (meta.controller_ref, meta.has_owners) = (None, false);
    let reasons: Vec<_> = writes(&observed).iter().map(|step| step.reason).collect();
    assert_eq!(reasons, [Reason::OrphanAdopted]);
}
