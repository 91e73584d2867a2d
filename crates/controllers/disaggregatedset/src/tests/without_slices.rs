//! The children of upstream v0.9, which had no slices.

use lws_api::names::{ds_annotation, ds_label};
use lws_fixtures::{annotated, format_steps, owner, step_reasons};
use lws_model::Ds;
use lws_plan::Reason;
use serde_json::json;

use super::fixture::{lws, nginx, patched, snapshot, with_template};
use super::reconcile::{HASH, planned};
use crate::children::DsChild;
use crate::revision::original_role;

const REVISION: &str = "59e828fe";

/// Builds the children as that release does, which overwrites the `app` label of a role.
fn children(ds: &Ds) -> Vec<DsChild> {
    let mut children = Vec::new();
    for role in &ds.spec.roles {
        let labels = json!({
            "app": format!("nginx-disagg-{}", role.name),
            ds_label::NAME: "nginx-disagg",
            ds_label::REVISION: REVISION,
            ds_label::ROLE: role.name,
        });
        let owner = owner("DisaggregatedSet", "nginx-disagg", "nginx-disagg-uid");
        let mut spec = json!(role.spec);
        spec["leaderWorkerTemplate"]["workerTemplate"]["metadata"] = json!({"labels": labels});
        let metadata = json!({"labels": labels, "ownerReferences": owner});
        let name = format!("nginx-disagg-{REVISION}-{}", role.name);
        let object = lws(&name, json!({"metadata": metadata, "spec": spec}));
        children.push(DsChild::from_lws(&object).expect("a slice"));
    }
    children
}

/// Returns the children of the default `nginx` set after their adoption.
fn adopted() -> Vec<DsChild> {
    let adopt = |child: &DsChild| patched(child, annotated(ds_annotation::CONTENT_HASH, HASH));
    let children = children(&nginx(json!({}), json!({})));
    children.iter().map(adopt).collect()
}

fn creations(ds: Ds, children: Vec<DsChild>) -> Vec<String> {
    let mut steps = format_steps(&planned(&snapshot(ds, children)).plan.steps);
    steps.retain(|step| step.starts_with("create LeaderWorkerSet"));
    steps
}

#[test]
fn children_without_slices_are_adopted_as_slice_0() {
    let own_app = json!({"workerTemplate": {"metadata": {"labels": {"app": "mine"}}}});
    for mut ds in [nginx(json!({}), json!({})), with_template(own_app)] {
        // That release wrote no hash version.
        ds.meta.annotations = Default::default();
        let children = children(&ds);
        assert!(children.iter().all(|child| child.slice == 0));
        let observed = snapshot(ds, children);
        assert_eq!(observed.target.revision, REVISION);
        let steps = planned(&observed).plan.steps;
        assert_eq!(step_reasons(&steps), [Reason::ChildAdopted; 2]);
    }
}

#[test]
fn only_further_slices_get_new_children() {
    let mut ds = nginx(json!({}), json!({}));
    assert_eq!(creations(ds.clone(), adopted()), Vec::<String>::new());
    ds.spec.slices = Some(2);
    let expected = ["prefill", "decode"]
        .map(|role| format!("create LeaderWorkerSet nginx-disagg-1-{REVISION}-{role}"));
    assert_eq!(creations(ds, adopted()), expected);
}

#[test]
fn generated_app_label_is_not_taken_for_that_of_the_role() {
    let role = original_role(&nginx(json!({}), json!({})), &adopted()[0]).expect("a role");
    assert!(!json!(role).to_string().contains("nginx-disagg-prefill"));
}

#[test]
fn orphans_without_slices_are_adopted() {
    let mut observed = snapshot(nginx(json!({}), json!({})), vec![]);
    let no_owner = json!({"metadata": {"ownerReferences": null}});
    observed.orphans = vec![patched(&adopted()[0], no_owner).lws];
    let steps = planned(&observed).plan.steps;
    assert_eq!(step_reasons(&steps), [Reason::OrphanAdopted]);
}
