//! The writes and events of one reconcile.

use std::sync::Arc;

use lws_api::names::{ds_annotation, ds_label};
use lws_cache::Cache;
use lws_fixtures::{
    CacheExt, NOW, StepExt, annotated, deletes_only_if_unchanged, format_steps, terminating,
};
use lws_model::Ds;
use lws_plan::executor::Executor;
use lws_plan::outcome::{ErrorKind, Failure, Outcome, StepResult};
use lws_plan::{Intent, OnError, Reason, Step};
use serde_json::{Value, json};

use super::fixture::{
    built_child, child, current_observation, ds, ds_with, labeled_group, lws, nginx, patched,
    patched_scaler, scaler, snapshot, upstream_child, with_template,
};
use crate::children::DsChild;
use crate::{DsPlan, DsSnapshot, observe, plan, plan_status};

/// The content hash of the unmodified `nginx` fixture, which the tests also use as the name of
/// existing children. A new revision is named `69150551`.
pub(super) const HASH: &str = "907fa611";

/// Plans a reconcile without the checks of the cache, which [`super::stale_spec`] covers.
pub(super) fn planned(observed: &DsSnapshot) -> DsPlan {
    let mut planned = plan(observed, NOW);
    let steps = &mut planned.plan.steps;
    steps.retain(|step| step.reason != Reason::OwnerCheck);
    for step in steps {
        assert_failure_is_classified(step);
    }
    planned
}

/// Asserts that a creation or patch has a purpose if the status is written after its failure.
/// Without one, the failure would be missing from the `ReplicaFailure` condition.
fn assert_failure_is_classified(step: &Step) {
    let is_reported = matches!(step.intent, Intent::Create { .. } | Intent::Patch { .. });
    if is_reported && !matches!(step.on_error, OnError::Stop | OnError::Tolerate) {
        assert!(step.purpose.is_some(), "{step:?}");
    }
}

/// Plans all steps of a reconcile.
pub(super) fn checked_steps(observed: &DsSnapshot) -> Vec<Step> {
    plan(observed, NOW).plan.steps
}

/// Plans the status writes of a reconcile in which no request fails.
pub(super) fn status_steps(observed: &DsSnapshot) -> Vec<Step> {
    plan_status(observed, &planned(observed), &Outcome::default(), NOW).steps
}

pub(super) fn reasons(plan: &DsPlan) -> Vec<&'static str> {
    plan.plan.events.iter().map(|event| event.reason).collect()
}

pub(super) fn children_at(ds: &Ds, revision: &str) -> Vec<DsChild> {
    ["prefill", "decode"]
        .map(|role| built_child(ds, 0, revision, role))
        .to_vec()
}

#[test]
fn creates_children_in_spec_order() {
    let plan = planned(&snapshot(nginx(json!({}), json!({})), vec![]));
    let steps = &plan.plan.steps;
    assert_eq!(
        format_steps(steps),
        [
            "create LeaderWorkerSet nginx-disagg-0-69150551-prefill",
            "create LeaderWorkerSet nginx-disagg-0-69150551-decode",
        ]
    );
    assert_eq!(steps[1].body()["spec"]["replicas"], 2);
    assert_eq!(
        steps[1].body()["metadata"]["annotations"][ds_annotation::CONTENT_HASH],
        HASH
    );
    assert_eq!(
        steps[1].body()["metadata"]["annotations"][ds_annotation::INITIAL_REPLICAS],
        "2"
    );
    assert!(
        steps.iter().all(|step| step.on_error == OnError::Continue),
        "a failed role must not block the others"
    );
    assert!(
        reasons(&plan).is_empty() && steps.iter().all(|step| step.on_success.is_empty()),
        "creating a child emits no event"
    );
}

#[test]
fn hash_version_is_recorded_before_the_first_child() {
    let mut ds = nginx(json!({}), json!({}));
    ds.meta.annotations = Default::default();
    let observed = snapshot(ds, vec![]);
    let plan = planned(&observed);
    assert_eq!(
        format_steps(&plan.plan.steps)[0],
        "patch DisaggregatedSet nginx-disagg"
    );
    assert_eq!(plan.plan.steps[0].on_error, OnError::Stop);
    let mut outcome = Outcome::default();
    outcome.results.push(StepResult::Performed(
        json!({"metadata": {"resourceVersion": "77"}}),
    ));
    let status = plan_status(&observed, &plan, &outcome, NOW).steps;
    let Intent::Patch { precondition, .. } = &status[0].intent else {
        panic!("expected a status patch")
    };
    assert_eq!(
        precondition.resource_version.as_deref(),
        Some("77"),
        "the status patch uses the version from the annotation patch"
    );
}

#[test]
fn terminating_ds_causes_no_writes() {
    let spec = json!({"roles": [{"name": "a", "spec": {}}]});
    let observed = snapshot(ds_with("pd", spec, terminating()), vec![]);
    let plan = planned(&observed);
    assert_eq!(plan, DsPlan::default());
    assert!(status_steps(&observed).is_empty());
}

#[test]
fn replicas_and_baseline_share_one_patch() {
    let ds = nginx(json!({"replicas": 5}), json!({}));
    let children = children_at(&nginx(json!({}), json!({})), HASH);
    let plan = planned(&snapshot(ds, children));
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["patch LeaderWorkerSet nginx-disagg-0-907fa611-prefill"]
    );
    let expected = json!({"metadata": {"annotations": {ds_annotation::INITIAL_REPLICAS: "5"}}, "spec": {"replicas": 5}});
    assert_eq!(plan.plan.steps[0].body(), expected);
}

#[test]
fn steady_state_causes_no_requests() {
    let ds = nginx(json!({}), json!({}));
    let ready = |child: DsChild, n: i32| {
        patched(
            &child,
            json!({"status": {"replicas": n, "readyReplicas": n, "updatedReplicas": n}}),
        )
    };
    let children: Vec<DsChild> = children_at(&ds, HASH)
        .into_iter()
        .zip([1, 2])
        .map(|(child, n)| ready(child, n))
        .collect();
    let observed = snapshot(ds, children.clone());
    let first = planned(&observed);
    assert!(checked_steps(&observed).is_empty() && first.plan.requeue_after.is_none());
    let written = status_steps(&observed);
    let status = written[0].body()["status"].clone();
    let reported = ds_with(
        "nginx-disagg",
        json!(observed.ds.spec),
        json!({"status": status}),
    );
    let observed = snapshot(reported, children);
    assert!(status_steps(&observed).is_empty());
}

#[test]
fn adoption_precedes_all_other_writes() {
    let ds = nginx(json!({"replicas": 9}), json!({}));
    let old = nginx(json!({}), json!({}));
    let children = ["prefill", "decode"]
        .map(|role| upstream_child(&old, 0, "69150551", role))
        .to_vec();
    let plan = planned(&snapshot(ds, children));
    assert_eq!(
        format_steps(&plan.plan.steps),
        [
            "patch LeaderWorkerSet nginx-disagg-0-69150551-prefill",
            "patch LeaderWorkerSet nginx-disagg-0-69150551-decode",
        ]
    );
    assert_eq!(
        plan.plan.steps[0].body(),
        annotated(ds_annotation::CONTENT_HASH, HASH)
    );
    assert_eq!(plan.status_input, None);
}

#[test]
fn interrupted_adoption_resumes() {
    let ds = nginx(json!({}), json!({}));
    let children = ["prefill", "decode"].map(|role| upstream_child(&ds, 0, "69150551", role));
    let with_hash = annotated(ds_annotation::CONTENT_HASH, HASH);
    let half = vec![
        patched(&children[0], with_hash.clone()),
        children[1].clone(),
    ];
    let plan = planned(&snapshot(ds.clone(), half));
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["patch LeaderWorkerSet nginx-disagg-0-69150551-decode"]
    );
    assert_eq!(plan.plan.steps[0].body(), with_hash);
    let whole = children.map(|child| patched(&child, with_hash.clone()));
    let observed = snapshot(ds, whole.to_vec());
    assert!(!observed.target.needs_adoption && observed.target.revision == "69150551");
}

#[test]
fn removed_slices_are_deleted_in_all_revisions() {
    let ds = nginx(json!({}), json!({}));
    let mut children = children_at(&ds, HASH);
    children.push(built_child(&ds, 1, HASH, "decode"));
    children.push(child("nginx-disagg", 2, "old", "x", json!({})));
    children.push(child("nginx-disagg", 3, "old", "y", terminating()));
    let plan = planned(&snapshot(ds, children));
    assert_eq!(
        format_steps(&plan.plan.steps),
        [
            "delete LeaderWorkerSet nginx-disagg-1-907fa611-decode",
            "delete LeaderWorkerSet nginx-disagg-2-old-x"
        ]
    );
    assert_eq!(plan.plan.steps[0].on_success[0].reason, "LWSDeleted");
}

#[test]
fn template_and_placement_of_existing_children_are_not_patched() {
    let mut ds = nginx(json!({}), json!({}));
    let mut children = children_at(&ds, HASH);
    let edited = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"schedulerName": "mine"}}}}});
    children[0] = patched(&children[0], edited);
    let placement = json!({"type": "ExclusiveSlice", "topology": "rack"});
    ds.spec.placement_policy = serde_json::from_value(placement).expect("a placement");
    assert!(planned(&snapshot(ds, children)).plan.steps.is_empty());
}

#[test]
fn children_without_a_slice_are_ignored_and_reported_once() {
    let name = "nginx-disagg-69150551-decode";
    let list = |name: Option<&str>| Vec::from_iter(name.map(Arc::<str>::from));
    for (reported, found, event, is_recorded) in [
        (None, None, None, false),
        (None, Some(name), Some("LegacyChildIgnored"), true),
        (Some(name), Some(name), None, false),
        (Some("other"), Some(name), Some("LegacyChildIgnored"), true),
        (Some(name), None, None, true),
    ] {
        let mut observed = snapshot(nginx(json!({}), json!({})), vec![]);
        observed.reported_children = list(reported);
        observed.children.without_slice = list(found);
        let plan = planned(&observed);
        assert_eq!(reasons(&plan), event.as_slice());
        let mut events = plan.plan.events.iter();
        assert!(events.all(|event| event.note.contains(name)));
        assert_eq!(plan.ignored_children, is_recorded.then_some(list(found)));
        assert_eq!(plan.plan.steps.len(), 2, "slice 0 is still created");
    }
}

#[test]
fn ignored_children_stay_unreported_while_the_spec_is_undecodable() {
    let mut ds = nginx(json!({}), json!({}));
    ds.unsupported = lws_model::unsupported::Unsupported::undecodable("invalid type");
    let mut observed = snapshot(ds, vec![]);
    observed.children.without_slice = vec!["nginx-disagg-69150551-decode".into()];
    let plan = planned(&observed);
    assert!(plan.plan.events.is_empty());
    assert_eq!(plan.ignored_children, None);
}

#[test]
fn name_conflict_is_reported_and_other_roles_continue() {
    let ds = nginx(json!({}), json!({}));
    let mut observed = snapshot(ds, vec![]);
    let name = "nginx-disagg-0-69150551-prefill";
    observed
        .name_conflicts
        .insert(name.into(), lws(name, json!({})));
    let plan = planned(&observed);
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["create LeaderWorkerSet nginx-disagg-0-69150551-decode"]
    );
    assert_eq!(reasons(&plan), ["LWSConflict"]);
    assert_eq!(
        plan.plan.errors[0].retry_after.map(|wait| wait.as_secs()),
        Some(30)
    );
    assert!(plan.status_input.is_some(), "the status is written");
}

#[test]
fn restart_and_replacement_settings_are_patched_in_place() {
    let patches = |ds: &Ds, running: &Ds| -> Vec<Value> {
        let revision = snapshot(ds.clone(), vec![]).target.hash;
        let plan = planned(&snapshot(ds.clone(), children_at(running, &revision))).plan;
        plan.steps.iter().map(Step::body).collect()
    };
    let with = with_template(json!({"maxGroupRestarts": 3, "restartBackoff": {"baseSeconds": 5}}));
    let without = with_template(json!({}));
    let never_recreates = with_template(json!({"restartPolicy": "None"}));
    assert_eq!(snapshot(with.clone(), vec![]).target.hash, HASH);
    let backoff = json!({"baseSeconds": 5, "capSeconds": 300});
    let added = json!({"maxGroupRestarts": 3, "restartBackoff": backoff});
    let removed = json!({"maxGroupRestarts": null, "restartBackoff": null});
    for (ds, running, expected) in [
        (&with, &without, Some(added)),
        (&without, &with, Some(removed)),
        (&with, &with, None),
        // Admission rejects restart settings with restartPolicy None.
        (&with, &never_recreates, None),
    ] {
        let expected = expected.map(|fields| json!({"spec": {"leaderWorkerTemplate": fields}}));
        assert_eq!(patches(ds, running), expected.as_slice());
    }
    let immediate = json!({"groupIdentity": "Hash", "groupReplacementPolicy": "Immediate"});
    let running = nginx(json!({"groupIdentity": "Hash"}), json!({}));
    let sets_policy = |patch: &Value| patch["spec"]["groupReplacementPolicy"] == "Immediate";
    let bodies = patches(&nginx(immediate, json!({})), &running);
    assert!(bodies.iter().any(sets_policy));
    let policy = json!({"failurePolicy": {"startupDeadlineSeconds": 60}});
    let with_deadline = nginx(policy, json!({}));
    assert_eq!(
        patches(&without, &with_deadline),
        [json!({"spec": {"failurePolicy": null}})]
    );
    assert!(
        patches(&with_deadline, &never_recreates).is_empty(),
        "a deadline has no effect with restartPolicy None"
    );
}

#[test]
fn capacity_policy_is_patched_in_place() {
    let policy = json!({"capacityPolicy": {}});
    let with = nginx(policy.clone(), json!({}));
    let without = nginx(json!({}), json!({}));
    for (ds, running, expected) in [
        (&with, &without, policy),
        (&without, &with, json!({"capacityPolicy": null})),
    ] {
        let plan = planned(&snapshot(ds.clone(), children_at(running, HASH))).plan;
        let patches: Vec<Value> = plan.steps.iter().map(Step::body).collect();
        assert_eq!(patches, [json!({"spec": expected})]);
    }
}

#[test]
fn disruption_policy_is_added_and_removed_in_place() {
    let policy = json!({"maxUnavailable": 1});
    let with = |policy: &Value| {
        let fields = json!({"leaderWorkerTemplate": {"size": 2}, "disruptionPolicy": policy});
        nginx(fields, json!({}))
    };
    for (old, new) in [(&Value::Null, &policy), (&policy, &Value::Null)] {
        let revision = snapshot(with(old), vec![]).target.hash;
        let observed = snapshot(with(new), children_at(&with(old), &revision));
        assert_eq!(observed.target.revision, revision);
        let is_patched = planned(&observed).plan.steps.iter().any(|step| {
            matches!(step.intent, Intent::Patch { .. })
                && step.body()["spec"].get("disruptionPolicy") == Some(new)
        });
        assert!(is_patched, "{old} to {new}");
    }
}

/// The ready groups of a role in the old and in the target revision.
pub(super) struct Ready {
    pub old: i32,
    pub new: i32,
}

/// Builds a rollout of prefill and decode.
pub(super) fn rolling(ds: &Ds, sizes: [Ready; 2]) -> DsSnapshot {
    let mut children = Vec::new();
    for (role, Ready { old, new }) in ["prefill", "decode"].into_iter().zip(sizes) {
        let sized = |revision: &str, groups: i32| {
            let child = built_child(ds, 0, revision, role);
            patched(
                &child,
                json!({"spec": {"replicas": groups}, "metadata": {"annotations": {ds_annotation::CONTENT_HASH: revision}}}),
            )
        };
        children.extend([sized("old", old), sized(HASH, new)]);
    }
    let mut observed = snapshot(ds.clone(), children.clone());
    for child in children {
        let groups = (0..child.replicas())
            .map(|ordinal| labeled_group("x", ordinal, &[""]))
            .collect();
        let observation = current_observation(child.replicas(), groups);
        observed
            .observations
            .insert(child.name().clone(), Ok(observation));
    }
    observed
}

#[test]
fn stale_cache_blocks_the_rollout() {
    let ds = nginx(json!({}), json!({}));
    let mut observed = rolling(&ds, [Ready { old: 1, new: 0 }, Ready { old: 2, new: 0 }]);
    let is_changed = |observed: &DsSnapshot| {
        let steps = planned(observed).plan.steps;
        steps.iter().any(|step| step.reason == Reason::ChildRolled)
    };
    assert!(is_changed(&observed));
    for observation in observed.observations.values_mut().flatten().take(1) {
        observation.is_stale = true;
    }
    assert!(!is_changed(&observed));
    assert_eq!(reasons(&planned(&observed)), ["RevisionDrainBlocked"]);
}

#[test]
fn rollout_starts_with_children_of_zero_replicas() {
    let ds = nginx(json!({}), json!({}));
    let old = ["prefill", "decode"].map(|role| {
        let child = built_child(&ds, 0, "old", role);
        patched(&child, json!({"spec": {"startupPolicy": "LeaderReady"}}))
    });
    let plan = planned(&snapshot(ds, old.to_vec()));
    assert_eq!(reasons(&plan), ["RollingUpdateStarted"]);
    let created: Vec<_> = plan
        .plan
        .steps
        .iter()
        .filter(|step| step.reason == Reason::ChildMissing)
        .map(|step| step.body()["spec"]["replicas"].take())
        .collect();
    assert_eq!(created, [0, 0]);
    assert_eq!(plan.plan.requeue_after.map(|wait| wait.as_secs()), Some(1));
}

#[test]
fn rejected_template_is_neither_polled_nor_announced_again() {
    let invalid = r#"Pod "x" is invalid: no such volume"#;
    for (message, reworded, is_retried) in [("denied", invalid, true), (invalid, "denied", false)] {
        let old = children_at(&with_template(json!({"size": 2})), "old");
        let mut observed = snapshot(nginx(json!({}), json!({})), old);
        let first = planned(&observed);
        let mut executor = Executor::new(first.plan.steps.clone());
        executor.next_request();
        executor.handle_response(Err(Failure {
            kind: ErrorKind::Rejected,
            message: message.into(),
            retry_after: None,
        }));
        let written = plan_status(&observed, &first, executor.outcome(), NOW).steps;
        let mut stored = json!({});
        json_patch::merge(&mut stored, &written[0].body()["status"]);
        let status = &mut Arc::make_mut(&mut observed.ds).status;
        *status = serde_json::from_value(stored).expect("a status");
        for condition in &mut status.conditions {
            condition.message = reworded.to_owned();
        }
        let plan = planned(&observed);
        assert_eq!(
            plan.plan.steps.first().map(|step| step.reason),
            is_retried.then_some(Reason::TemplateChanged)
        );
        assert_eq!((reasons(&plan), plan.plan.requeue_after), (vec![], None));
    }
}

#[test]
fn rollout_step_requires_the_current_spec_and_emits_scaling_events() {
    let ds = nginx(json!({"replicas": 2}), json!({"replicas": 2}));
    let plan = plan(
        &rolling(&ds, [Ready { old: 2, new: 0 }, Ready { old: 2, new: 0 }]),
        NOW,
    );
    assert_eq!(
        format_steps(&plan.plan.steps),
        [
            "patch DisaggregatedSet nginx-disagg",
            "patch LeaderWorkerSet nginx-disagg-0-old-prefill",
            "patch LeaderWorkerSet nginx-disagg-0-old-decode"
        ]
    );
    assert_eq!(plan.plan.steps[0].reason, Reason::OwnerCheck);
    assert_eq!(plan.plan.steps[0].on_error, OnError::Stop);
    assert_eq!(plan.plan.steps[2].body()["spec"]["replicas"], 1);
    assert_eq!(plan.plan.steps[1].on_success[0].reason, "ScalingDown");
    assert_eq!(plan.plan.steps[1].on_error, OnError::SkipBatch);
}

#[test]
fn error_in_reading_the_groups_blocks_the_rollout() {
    let ds = nginx(json!({}), json!({}));
    let mut observed = rolling(&ds, [Ready { old: 1, new: 0 }, Ready { old: 2, new: 0 }]);
    for observation in observed.observations.values_mut() {
        *observation = Err("leader pod ns/x has no valid size annotation".to_owned());
    }
    let plan = planned(&observed);
    assert!(plan.plan.steps.is_empty());
    assert_eq!(reasons(&plan), ["RevisionDrainBlocked"]);
    assert_eq!(
        plan.plan.errors[0].message,
        "leader pod ns/x has no valid size annotation"
    );
}

#[test]
fn completion_deletes_all_old_children_if_unchanged() {
    let ds = nginx(json!({}), json!({}));
    let plan = planned(&rolling(
        &ds,
        [Ready { old: 0, new: 1 }, Ready { old: 0, new: 2 }],
    ));
    assert_eq!(reasons(&plan), ["RollingUpdateCompleted"]);
    assert_eq!(
        format_steps(&plan.plan.steps),
        [
            "delete LeaderWorkerSet nginx-disagg-0-old-prefill",
            "delete LeaderWorkerSet nginx-disagg-0-old-decode"
        ]
    );
    for step in plan.plan.steps {
        let Intent::Delete { precondition, .. } = step.intent else {
            panic!("{step:?}");
        };
        assert_eq!(precondition.resource_version.as_deref(), Some("1"));
    }
}

#[test]
fn scaling_replaces_percentages_with_integers() {
    let limits = json!({"rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": {"maxSurge": "25%", "maxUnavailable": "0%"}}});
    let ds = nginx(
        json!({"replicas": 3, "rolloutStrategy": limits["rolloutStrategy"]}),
        json!({}),
    );
    let mut children = children_at(&nginx(json!({}), json!({})), HASH);
    children[0] = patched(&children[0], json!({"spec": limits}));
    let plan = planned(&snapshot(ds, children));
    assert_eq!(
        plan.plan.steps[0].body()["spec"],
        json!({"replicas": 3, "rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 1, "maxUnavailable": 0}}})
    );
}

#[test]
fn retiring_a_removed_role_replaces_its_percentages() {
    let four = json!({"replicas": 4});
    let mut ds = nginx(four.clone(), four);
    let mut observed = rolling(&ds, [Ready { old: 4, new: 0 }, Ready { old: 2, new: 2 }]);
    let percent = json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 0, "maxUnavailable": "25%"}}}});
    observed.children.list[0] = patched(&observed.children.list[0], percent);
    observed.children.list.remove(1);
    ds.spec.roles.remove(0);
    observed.ds = Arc::new(ds);
    let steps = planned(&observed).plan.steps;
    let retired = observed.children.list[0].name();
    let step = steps
        .iter()
        .find(|step| step.intent.target().key.name == *retired)
        .expect("prefill is retired");
    let spec = &step.body()["spec"];
    assert_eq!(spec["replicas"], 1, "25% of this rounds down to 0");
    assert_eq!(
        spec["rolloutStrategy"]["rollingUpdateConfiguration"],
        json!({"maxSurge": 0, "maxUnavailable": 1})
    );
}

pub(super) fn external() -> Ds {
    ds(
        "pd",
        json!({"roles": [{"name": "a", "scaling": {"mode": "External"}, "spec": {"leaderWorkerTemplate": {"workerTemplate": {}}}}]}),
    )
}

#[test]
fn scaler_is_created_before_children_and_status() {
    let plan = planned(&snapshot(external(), vec![]));
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["create DisaggregatedSetRoleScaler pd-a"]
    );
    assert_eq!(plan.plan.steps[0].on_success[0].reason, "ScalerCreated");
    assert_eq!(plan.plan.requeue_after, None, "the scaler is watched");
    assert_eq!(plan.plan.steps[0].body()["spec"]["replicas"], 1);
    let status = status_steps(&snapshot(external(), vec![]));
    assert!(status.is_empty(), "no status before the scaler was seen");
}

#[test]
fn scaler_with_another_owner_blocks_all_children() {
    let mut observed = snapshot(external(), vec![]);
    let no_owner = json!({"metadata": {"ownerReferences": null}});
    let foreign = patched_scaler("pd", "a", "", no_owner);
    observed.scalers_by_name.insert("pd-a".into(), foreign);
    let plan = planned(&observed);
    assert!(plan.plan.steps.is_empty());
    assert_eq!(reasons(&plan), ["ScalerConflict"]);
    assert!(plan.plan.events[0].note.contains("pd-a already exists"));
    assert_eq!(plan.plan.requeue_after.map(|wait| wait.as_secs()), Some(1));
    assert!(plan.status_input.is_some());
}

#[test]
fn obsolete_scaler_with_a_needed_name_is_deleted_without_a_conflict() {
    let mut observed = snapshot(external(), vec![]);
    let other_role = json!({"metadata": {"labels": {ds_label::ROLE: "removed"}}});
    let obsolete = patched_scaler("pd", "a", "", other_role);
    observed.scalers = vec![obsolete.clone()];
    observed.scalers_by_name.insert("pd-a".into(), obsolete);
    let plan = planned(&observed);
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["delete DisaggregatedSetRoleScaler pd-a"]
    );
    assert_eq!((reasons(&plan), plan.plan.requeue_after), (vec![], None));
}

#[test]
fn scaler_sets_the_replicas_and_receives_a_status() {
    let mut observed = snapshot(external(), vec![]);
    observed.scalers = vec![scaler("pd", "a", "", 4)];
    let plan = planned(&observed);
    assert_eq!(plan.plan.steps[0].body()["spec"]["replicas"], 4);
    let written = status_steps(&observed);
    assert_eq!(
        format_steps(&written),
        [
            "patch DisaggregatedSetRoleScaler pd-a",
            "patch DisaggregatedSet pd"
        ]
    );
}

#[test]
fn scaler_of_a_static_role_is_deleted() {
    let ds = ds(
        "pd",
        json!({"roles": [{"name": "a", "spec": {"replicas": 2, "leaderWorkerTemplate": {"workerTemplate": {}}}}]}),
    );
    let mut observed = snapshot(ds, vec![]);
    observed.scalers = vec![scaler("pd", "a", "", 4)];
    let plan = planned(&observed);
    assert_eq!(
        format_steps(&plan.plan.steps)[0],
        "delete DisaggregatedSetRoleScaler pd-a"
    );
    assert_eq!(plan.plan.steps[0].on_success[0].reason, "ScalerDeleted");
    assert_eq!(plan.plan.steps[1].body()["spec"]["replicas"], 2);
}

#[test]
fn failed_write_skips_only_the_rest_of_its_slice() {
    let mut ds = nginx(json!({}), json!({}));
    ds.spec.slices = Some(2);
    let plan = planned(&snapshot(ds, vec![]));
    let batches: Vec<_> = plan.plan.steps.iter().map(|step| step.batch).collect();
    assert_eq!(batches, [1, 1, 2, 2]);
    let mut steps = plan.plan.steps;
    for step in &mut steps {
        step.on_error = OnError::SkipBatch;
    }
    let mut executor = Executor::new(steps);
    let mut requested = Vec::new();
    while let Some(request) = executor.next_request() {
        requested.push(request.target().key.name.to_string());
        let rejected = Failure {
            kind: ErrorKind::Rejected,
            message: "quota".into(),
            retry_after: None,
        };
        executor.handle_response(Err(rejected));
    }
    assert_eq!(
        requested,
        [
            "nginx-disagg-0-69150551-prefill",
            "nginx-disagg-1-69150551-prefill"
        ]
    );
    let outcome = executor.finish();
    assert_eq!(outcome.events[0].reason, "LWSCreateFailed");
    assert!(!outcome.aborted, "the status is written");
}

#[test]
fn snapshot_contains_children_scalers_and_name_conflicts() {
    let ds = external();
    let key = ds.key().clone();
    let mut cache = Cache::default();
    assert_eq!(observe(&key, &cache), None);
    let revision = snapshot(ds.clone(), vec![]).target.revision;
    let larger = json!({"spec": {"leaderWorkerTemplate": {"size": 2}}});
    let owned = child("pd", 0, "old", "a", larger);
    let foreign = lws(&format!("pd-0-{revision}-a"), json!({}));
    let triggers = cache.put(ds);
    assert!(triggers.ds.contains(&key) && triggers.ds_spec_changed.contains(&key));
    let triggers = cache.put(&owned.lws);
    assert!(triggers.ds.contains(&key));
    cache.put(&foreign);
    let triggers = cache.put(&scaler("pd", "a", "", 1));
    assert!(triggers.ds.contains(&key));
    let observed = observe(&key, &cache).expect("a snapshot");
    assert_eq!(observed.children.list, [owned]);
    assert_eq!(observed.name_conflicts.len(), 1);
    assert_eq!(
        (observed.scalers.len(), observed.scalers_by_name.len()),
        (1, 1)
    );

    let unlabeled = json!({"metadata": {"labels": {ds_label::NAME: null}}});
    let unlabeled = child("pd", 0, &revision, "a", unlabeled).lws;
    cache.put(&unlabeled);
    let observed = observe(&key, &cache).expect("a snapshot");
    assert_eq!(observed.name_conflicts.len(), 1);
    let plan = planned(&observed);
    assert!(
        reasons(&plan).contains(&"LWSConflict"),
        "{:?}",
        reasons(&plan)
    );
    assert!(plan.plan.errors[0].message.contains("labels"));
    assert!(cache.all_keys().ds.contains(&key));

    for (slice, conflicts) in [("0", 0), ("1", 1)] {
        let label = json!({"metadata": {"labels": {ds_label::SLICE: slice}}});
        let relabeled = patched(&built_child(&observed.ds, 0, &revision, "a"), label).lws;
        cache.put(&relabeled);
        let observed = observe(&key, &cache).expect("a snapshot");
        assert_eq!(observed.name_conflicts.len(), conflicts, "slice {slice}");
    }
}

#[test]
fn snapshot_contains_groups_only_during_a_rollout_or_the_removal_of_a_slice() {
    // The set has one slice.
    for (children, observed_children) in [
        (vec![(0, "new")], 0),
        (vec![(0, "new"), (0, "old")], 2),
        (vec![(0, "new"), (1, "new")], 2),
    ] {
        let ds = external();
        let key = ds.key().clone();
        let mut cache = Cache::default();
        cache.put(ds);
        for (slice, revision) in &children {
            cache.put(&child("pd", *slice, revision, "a", json!({})).lws);
        }
        let observed = observe(&key, &cache).expect("a snapshot");
        assert_eq!(
            observed.observations.len(),
            observed_children,
            "{children:?}"
        );
    }
}

#[test]
fn children_and_scalers_that_were_orphaned_since_they_were_cached_are_not_deleted() {
    let old_template = json!({"spec": {"leaderWorkerTemplate": {"size": 2}}});
    let of_removed_slice = child("pd", 2, "old", "a", old_template);
    let mut observed = snapshot(external(), vec![of_removed_slice]);
    observed.scalers = vec![scaler("pd", "removed", "", 1)];
    let mut deletions = planned(&observed).plan.steps;
    deletions.retain(deletes_only_if_unchanged);
    assert_eq!(
        format_steps(&deletions),
        [
            "delete LeaderWorkerSet pd-2-old-a",
            "delete DisaggregatedSetRoleScaler pd-removed"
        ]
    );
}

#[test]
fn orphan_is_adopted_only_if_its_name_matches_its_labels() {
    for (revision, expected) in [(HASH, true), ("other", false)] {
        let mut observed = snapshot(nginx(json!({}), json!({})), vec![]);
        let built = built_child(&observed.ds, 0, HASH, "decode");
        let metadata = json!({"ownerReferences": null, "labels": {ds_label::REVISION: revision}});
        observed.orphans = vec![patched(&built, json!({"metadata": metadata})).lws];
        let steps = planned(&observed).plan.steps;
        let adopts = steps
            .iter()
            .any(|step| step.reason == Reason::OrphanAdopted);
        assert_eq!(adopts, expected, "{revision}");
    }
}
