//! Rollouts that are paused, past their deadline, limited to some slices or waiting for a surge
//! eviction.

use std::sync::Arc;

use lws_api::names::ds_annotation;
use lws_fixtures::evictions::{cluster, with_surge_eviction};
use lws_fixtures::{StepExt, at, format_steps, leader};
use lws_model::Ds;
use lws_plan::outcome::Outcome;
use lws_policies::disruption::surge_evictions::SurgeEvictions;
use serde_json::{Value, json};

use super::fixture::{
    built_child, current_observation, ds_with, labeled_group, nginx, patched, snapshot,
};
use super::reconcile::{Ready, planned, rolling, status_steps};
use crate::revision::{history, undo_patch};
use crate::{DsSnapshot, plan, plan_status};

/// Builds the `nginx` fixture with a merge patch.
fn nginx_with(patch: Value) -> Ds {
    ds_with(
        "nginx-disagg",
        json!(nginx(json!({}), json!({})).spec),
        patch,
    )
}

fn paused(spec: Value) -> Ds {
    nginx_with(json!({"metadata": {"annotations": {ds_annotation::PAUSED: "true"}}, "spec": spec}))
}

/// Builds a rollout whose next step would retire the old groups.
fn surged(ds: &Ds) -> DsSnapshot {
    rolling(ds, [Ready { old: 1, new: 1 }, Ready { old: 2, new: 1 }])
}

#[test]
fn pause_is_reported_and_stops_the_steps_and_the_deadline() {
    let observed = surged(&paused(json!({"progressDeadlineSeconds": 60})));
    let planned = planned(&observed);
    assert_eq!(planned.plan.steps, []);
    assert!(planned.blocked.is_empty());
    let status = status_steps(&observed)[0].body()["status"].clone();
    assert_eq!(status["rolloutProgress"], Value::Null);
    let conditions = status["conditions"].as_array().unwrap();
    for kind in ["Paused", "Progressing", "Reconciling"] {
        let found = conditions.iter().find(|found| found["type"] == kind);
        assert_eq!(found.unwrap()["reason"], "RolloutPaused", "{kind}");
    }
}

#[test]
fn slice_that_is_added_during_a_pause_gets_the_old_revision() {
    let steps = planned(&surged(&paused(json!({"slices": 2})))).plan.steps;
    assert_eq!(
        format_steps(&steps),
        [
            "create LeaderWorkerSet nginx-disagg-1-old-prefill",
            "create LeaderWorkerSet nginx-disagg-1-old-decode",
        ]
    );
    let spec = &steps[1].body()["spec"];
    assert_eq!(spec["replicas"], 2);
    let labels = &spec["leaderWorkerTemplate"]["workerTemplate"]["metadata"]["labels"];
    assert_eq!(labels["app"], "nginx-disagg-1-decode");
}

#[test]
fn copy_has_the_age_of_its_original_and_no_other_content_hash() {
    let mut observed = surged(&paused(json!({"slices": 2})));
    let from_upstream = json!({"metadata": {
        "creationTimestamp": at(0).to_string(),
        "annotations": {ds_annotation::CONTENT_HASH: null},
    }});
    for child in &mut observed.children.list {
        if child.revision() == "old" {
            *child = patched(child, from_upstream.clone());
        } else {
            let newer = json!({"metadata": {"creationTimestamp": at(10).to_string()}});
            *child = patched(child, newer);
        }
    }
    let steps = planned(&observed).plan.steps;
    let annotations = &steps[0].body()["metadata"]["annotations"];
    assert_eq!(
        annotations[ds_annotation::ORIGINAL_CREATED],
        at(0).to_string()
    );
    assert_eq!(annotations.get(ds_annotation::CONTENT_HASH), None);
}

#[test]
fn waiting_slice_is_scaled_only_if_its_groups_keep_their_size() {
    let old = nginx(json!({}), json!({}));
    let renamed = json!({"workerTemplate": {"spec": {"hostname": "new"}}});
    let larger = json!({"workerTemplate": {"spec": {"resources": {"requests": {"cpu": "1"}}}}});
    for (template, policy, is_scaled) in [
        (renamed.clone(), "Immediate", true),
        (renamed, "Deferred", false),
        (json!({"size": 2}), "Immediate", false),
        (larger, "Immediate", false),
    ] {
        let decode = json!({"replicas": 4, "leaderWorkerTemplate": template});
        let limit = json!({"spec": {
            "slices": 2,
            "rolloutStrategy": {"maxConcurrentSlices": 1},
            "scalingPolicy": {"scaleUpDuringRollout": policy},
        }});
        let ds = ds_with("nginx-disagg", json!(nginx(json!({}), decode).spec), limit);
        let children = [(0, "prefill"), (0, "decode"), (1, "prefill"), (1, "decode")]
            .map(|(slice, role)| built_child(&old, slice, "old", role));
        let mut observed = snapshot(ds, children.to_vec());
        for child in children {
            let groups = (0..child.replicas()).map(|ordinal| labeled_group("x", ordinal, &[""]));
            let observation = current_observation(child.replicas(), groups.collect());
            observed
                .observations
                .insert(child.name().clone(), Ok(observation));
        }
        let plan = planned(&observed).plan;
        let steps = format_steps(&plan.steps);
        let patches = steps.iter().any(|step| step.contains("-1-old-decode"));
        assert_eq!(patches, is_scaled, "{template}");
        let mut events = plan.steps.iter().flat_map(|step| &step.on_success);
        let note = "-1-old-decode, because its rollout is waiting";
        assert_eq!(events.any(|it| it.note.ends_with(note)), is_scaled);
    }
}

#[test]
fn no_slice_begins_during_a_surge_eviction_unless_nothing_serves() {
    let old = nginx(json!({}), json!({}));
    let new = nginx(json!({}), json!({"leaderWorkerTemplate": {"size": 2}}));
    for (groups, decodes_unready_for, waits) in [
        ("ready@0 loading", None, true),
        ("ready@0 pending", None, false),
        ("ready@0 loading", Some(5), true),
        ("ready@0 loading", Some(600), false),
    ] {
        let ready_decodes = if decodes_unready_for.is_some() { 0 } else { 2 };
        let patch = json!({"spec": {"slices": 2, "progressDeadlineSeconds": 60}});
        let mut children = Vec::new();
        for slice in 0..2 {
            for (role, ready) in [("prefill", 1), ("decode", ready_decodes)] {
                let status = json!({"status": {"readyReplicas": ready}});
                children.push(patched(&built_child(&old, slice, "old", role), status));
            }
        }
        let mut observed = snapshot(ds_with("nginx-disagg", json!(new.spec), patch), children);
        let set = with_surge_eviction(1).build();
        observed.surge_evictions = vec![SurgeEvictions::observe(&set, &cluster(&set, 1, groups))];
        for child in &observed.children.list {
            if let (Some(seconds), "decode") = (decodes_unready_for, child.role()) {
                let pod = leader("x", 0).created_at(at(-900));
                let mut group = labeled_group("x", 0, &[""]);
                group.group.leader = pod.unready_since(at(-seconds)).build().into();
                group.group.is_ready = false;
                let observation = Ok(current_observation(2, vec![group]));
                observed
                    .observations
                    .insert(child.name().clone(), observation);
            }
        }

        let steps = format_steps(&planned(&observed).plan.steps);
        let begins = steps
            .iter()
            .any(|it| it.starts_with("create LeaderWorkerSet"));
        assert_eq!(begins, !waits, "{groups}, {decodes_unready_for:?}");
        let status = status_steps(&observed)[0].body()["status"].clone();
        assert_eq!(status["rolloutProgress"].is_null(), waits);
        let conditions = status["conditions"].as_array().unwrap();
        let reconciling = conditions.iter().find(|it| it["type"] == "Reconciling");
        assert_eq!(
            reconciling.unwrap()["reason"] == "WaitingForSurgeEviction",
            waits
        );
    }
}

#[test]
fn undo_resumes() {
    let observed = surged(&paused(json!({})));
    let entries = history::list(&observed.ds, &observed.children, &observed.revisions);
    let patch = undo_patch(&observed.ds, &observed.children, &entries[0]).unwrap();
    let annotations = &patch["metadata"]["annotations"];
    assert_eq!(annotations.get(ds_annotation::PAUSED), Some(&Value::Null));
}

#[test]
fn missed_deadline_keeps_the_old_groups_until_the_new_ones_are_ready() {
    for (is_ready, second, expected) in [(false, 59, true), (false, 60, false), (true, 60, true)] {
        let mut observed = surged(&nginx_with(
            json!({"spec": {"progressDeadlineSeconds": 60}}),
        ));
        for (name, observation) in &mut observed.observations {
            for group in &mut observation.as_mut().unwrap().groups {
                group.group.is_ready = is_ready || name.contains("-old-");
            }
        }
        let written = plan_status(
            &observed,
            &plan(&observed, at(0)),
            &Outcome::default(),
            at(0),
        )
        .steps;
        let progress = written[0].body()["status"]["rolloutProgress"].clone();
        let mut stored = json!({});
        json_patch::merge(&mut stored, &progress);
        Arc::make_mut(&mut observed.ds).status.rollout_progress =
            serde_json::from_value(stored).unwrap();
        let steps = plan(&observed, at(second)).plan.steps;
        let retires = format_steps(&steps)
            .iter()
            .any(|step| step.contains("-old-"));
        assert_eq!(retires, expected, "{is_ready} after {second}s");
    }
}

#[test]
fn missed_deadline_outlasts_a_scale_down_to_0() {
    let none = || json!({"replicas": 0});
    let deadline = json!({"spec": {"progressDeadlineSeconds": 60}});
    let ds = ds_with("nginx-disagg", json!(nginx(none(), none()).spec), deadline);
    let mut observed = rolling(&ds, [Ready { old: 0, new: 0 }, Ready { old: 0, new: 0 }]);
    let progress = json!({
        "target": observed.target.revision,
        "replicas": 3,
        "lastProgressTime": at(0).to_string(),
    });
    Arc::make_mut(&mut observed.ds).status.rollout_progress =
        serde_json::from_value(progress).unwrap();
    let written = plan_status(
        &observed,
        &plan(&observed, at(60)),
        &Outcome::default(),
        at(60),
    )
    .steps;
    let status = written[0].body()["status"].clone();
    assert_eq!(
        status["rolloutProgress"]["lastProgressTime"],
        at(0).to_string()
    );
}
