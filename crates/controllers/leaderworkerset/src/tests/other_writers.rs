//! A leader workload that mutating webhooks and other clients have changed.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::{annotation, label};
use lws_api::packed::Packed;
use lws_fixtures::{NOW, default_lws, demo_with, failure};
use lws_plan::executor::{Executor, Request};
use lws_plan::outcome::ErrorKind;
use serde_json::{Value, json};

use super::fixture::{
    Reconciled, Replicas, change_leader_sts, converged, reconcile, reconcile_at, reconcile_with,
    running, two_ready_groups,
};
use super::rollouts::{applied, set_entry};
use crate::{LwsSnapshot, MutatedField, plan, plan_status};

const IMAGE: &str = "/spec/template/spec/containers/0/image";

/// Returns two ready groups whose stored leader template was changed by `change`.
fn with_template(change: impl FnOnce(&mut Value)) -> LwsSnapshot {
    let mut snapshot = two_ready_groups(default_lws());
    change_leader_sts(&mut snapshot, |sts| {
        let mut template = sts.leader_template.as_ref().unwrap().unpack();
        change(&mut template);
        sts.leader_template = Some(Packed::new(&template));
    });
    snapshot
}

/// Returns a snapshot in which a webhook has pinned the image and injected a sidecar.
fn pinned() -> LwsSnapshot {
    with_template(|template| {
        let containers = template["spec"]["containers"].as_array_mut().unwrap();
        containers[0]["image"] = json!("pinned");
        containers.insert(0, json!({"name": "sidecar", "image": "proxy"}));
    })
}

/// Makes another client the owner of `fields` in the container that the controller manages.
fn edited(mut snapshot: LwsSnapshot, fields: Value) -> LwsSnapshot {
    let unedited = reconcile(&two_ready_groups(default_lws())).body("StatefulSet");
    let name = &unedited["spec"]["template"]["spec"]["containers"][0]["name"];
    let item = format!("k:{}", json!({"name": name}));
    let fields = json!({"f:spec": {"f:containers": {item: fields}}});
    change_leader_sts(&mut snapshot, |sts| {
        sts.edited_fields = Box::new([Packed::new(&fields)]);
    });
    snapshot
}

/// Returns whether the write asks for a template change, and checks that it then exposes no group.
fn restores(result: &Reconciled) -> bool {
    let annotations = &result.body("StatefulSet")["metadata"]["annotations"];
    let restores = annotations.get(annotation::TEMPLATE_RESTORED).is_some();
    assert_eq!(result.written_sts().1, if restores { 2 } else { 0 });
    restores
}

fn written_image(result: &Reconciled) -> Value {
    result.body("StatefulSet").pointer(IMAGE).unwrap().clone()
}

#[test]
fn scaling_sends_the_stored_values_but_not_the_injected_fields() {
    let mut snapshot = pinned();
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(3);
    let result = reconcile(&snapshot);
    assert_eq!(result.written_sts(), (3, 0));
    assert!(!restores(&result));
    assert_eq!(written_image(&result), "pinned");
    assert!(!result.body("StatefulSet").to_string().contains("sidecar"));
}

#[test]
fn only_values_that_another_client_has_overridden_are_reverted() {
    let variable = json!({"f:env": {".": {}, r#"k:{"name":"RELOADED"}"#: {"f:value": {}}}});
    for (fields, reverts) in [(json!({"f:image": {}}), true), (variable, false)] {
        let result = reconcile(&edited(pinned(), fields));
        assert_eq!(restores(&result), reverts);
        assert_eq!(written_image(&result) != "pinned", reverts);
    }
}

#[test]
fn port_that_another_client_has_added_is_not_an_override() {
    let (http, debug) = (json!({"containerPort": 80}), json!({"containerPort": 81}));
    let container = json!({"name": "c", "image": "v1", "ports": [http]});
    let template = json!({"spec": {"containers": [container]}});
    let group = json!({"leaderTemplate": template, "workerTemplate": template});
    let lws = demo_with(json!({"spec": {"replicas": 2, "leaderWorkerTemplate": group}}));
    let port = json!({"f:ports": {r#"k:{"containerPort":81,"protocol":"TCP"}"#: {".": {}}}});
    let fields = json!({"f:spec": {"f:containers": {r#"k:{"name":"c"}"#: port}}});
    for (ports, reverts) in [(json!([debug, http]), false), (json!([debug]), true)] {
        let mut snapshot = two_ready_groups(lws.clone());
        change_leader_sts(&mut snapshot, |sts| {
            let mut stored = sts.leader_template.as_ref().unwrap().unpack();
            stored["spec"]["containers"][0]["ports"] = ports.clone();
            sts.leader_template = Some(Packed::new(&stored));
            sts.edited_fields = Box::new([Packed::new(&fields)]);
        });
        assert_eq!(restores(&reconcile(&snapshot)), reverts, "{ports}");
    }
}

/// Returns two ready groups with the pod spec `old`, of a set that now has the pod spec `new`.
fn changing(old: Value, new: Value) -> LwsSnapshot {
    let [old, new] = [old, new].map(|spec| {
        let group = json!({"leaderTemplate": {"spec": spec}, "workerTemplate": {"spec": spec}});
        demo_with(json!({"spec": {"replicas": 2, "leaderWorkerTemplate": group}}))
    });
    let mut snapshot = two_ready_groups(old);
    snapshot.lws = Arc::new(new);
    snapshot
}

fn written_pod_spec(snapshot: &LwsSnapshot) -> Value {
    reconcile(snapshot).body("StatefulSet")["spec"]["template"]["spec"].take()
}

#[test]
fn pull_policy_is_written_if_a_new_image_has_another_default() {
    let spec = |image: &str| {
        let containers = json!([{"name": "c", "image": image}]);
        let volumes = json!([{"name": "v", "image": {"reference": image}}]);
        json!({"containers": containers, "initContainers": containers, "volumes": volumes})
    };
    for (old, new, expected) in [
        ("x:1", "x:latest", Some("Always")),
        ("x:1", "registry:5000/x", Some("Always")),
        ("x:1", "x:latest@sha256:a", Some("Always")),
        ("x:latest", "x:1", Some("IfNotPresent")),
        ("x", "x@sha256:a", Some("IfNotPresent")),
        // The stored policy stays, so a rollback finds it unchanged.
        ("x:1", "x:2", None),
        ("x:latest", "y", None),
        ("x:1", "x:1", None),
    ] {
        let written = written_pod_spec(&changing(spec(old), spec(new)));
        let policies = [
            &written["containers"][0]["imagePullPolicy"],
            &written["initContainers"][0]["imagePullPolicy"],
            &written["volumes"][0]["image"]["pullPolicy"],
        ];
        assert_eq!(policies.map(Value::as_str), [expected; 3], "{old} {new}");
    }
}

#[test]
fn pull_policy_of_the_user_or_of_another_client_is_not_defaulted() {
    let spec = |image: &str, policy: Option<&str>| json!({"containers": [{"name": "c", "image": image, "imagePullPolicy": policy}]});
    let policy = |it: &LwsSnapshot| written_pod_spec(it)["containers"][0]["imagePullPolicy"].take();
    let explicit = changing(spec("x:1", None), spec("x:latest", Some("Never")));
    assert_eq!(policy(&explicit), "Never");

    let mut patched = changing(spec("x:1", Some("Never")), spec("x:latest", None));
    let container = json!({r#"k:{"name":"c"}"#: {"f:imagePullPolicy": {}}});
    let fields = json!({"f:spec": {"f:containers": container}});
    change_leader_sts(&mut patched, |sts| {
        sts.edited_fields = Box::new([Packed::new(&fields)]);
    });
    assert_eq!(policy(&patched), Value::Null);
}

#[test]
fn service_account_is_written_under_both_of_its_names() {
    let names = ["serviceAccountName", "serviceAccount"];
    let plain = json!({"containers": [{"name": "c", "image": "x:1"}]});
    for name in names {
        let mut spec = plain.clone();
        spec[name] = json!("model");
        for (old, new, expected) in [
            (&plain, &spec, Some("model")),
            (&spec, &spec, Some("model")),
            (&spec, &plain, None),
        ] {
            let written = written_pod_spec(&changing(old.clone(), new.clone()));
            assert_eq!(
                names.map(|it| written[it].as_str()),
                [expected; 2],
                "{old} {new}"
            );
        }
    }
}

#[test]
fn volume_without_a_source_is_written_with_its_default() {
    let spec = |volume: &Value| json!({"containers": [{"name": "c"}], "volumes": [volume]});
    let host_path = json!({"name": "v", "hostPath": {"path": "/models"}});
    let (bare, empty_dir) = (json!({"name": "v"}), json!({"name": "v", "emptyDir": {}}));
    for (old, new, expected) in [
        (&host_path, &bare, &empty_dir),
        (&bare, &host_path, &host_path),
    ] {
        let written = written_pod_spec(&changing(spec(old), spec(new)));
        assert_eq!(&written["volumes"][0], expected);
    }
}

#[test]
fn template_of_another_revision_is_not_relabeled_but_replaced() {
    let result = reconcile(&with_template(|template| {
        template["metadata"]["labels"][label::REVISION] = json!("old");
        template["spec"]["containers"][0]["image"] = json!("old");
    }));
    assert!(restores(&result));
    assert_ne!(written_image(&result), "old");
}

#[test]
fn changed_annotation_of_the_controller_is_restored() {
    let result = reconcile(&with_template(|template| {
        template["metadata"]["annotations"][annotation::SIZE] = json!("99");
    }));
    assert!(restores(&result));
    assert_ne!(result.leader_annotations()[annotation::SIZE], "99");
}

/// Reconciles while a webhook changes every write of the leader StatefulSet with `mutate`, and
/// records the result in the snapshot.
fn reconcile_mutated(snapshot: &mut LwsSnapshot, mutate: impl Fn(&mut Value)) -> Reconciled {
    let plan = plan(snapshot, NOW);
    let mut executor = Executor::new(plan.plan.steps.clone());
    while let Some(request) = executor.next_request() {
        let mut response = json!({});
        if let Request::Apply { body, .. } = request {
            response = body;
            response["metadata"]["generation"] = json!(1);
            mutate(&mut response);
        }
        executor.handle_response(Ok(response));
    }
    let outcome = executor.finish();
    let status_plan = plan_status(snapshot, &plan, &outcome, NOW);
    snapshot.applied = status_plan.applied.clone();
    snapshot.settled_templates = status_plan.settled_templates;
    let hash = snapshot.applied.as_ref().unwrap().metadata_hash;
    change_leader_sts(snapshot, |sts| sts.metadata_hash = hash);
    Reconciled {
        plan,
        outcome,
        status_plan,
    }
}

#[test]
fn missing_field_is_restored_once_even_if_a_webhook_removes_it_again() {
    let remove = |template: &mut Value| {
        let container = template["spec"]["containers"][0].as_object_mut().unwrap();
        container.remove("image").unwrap();
    };
    let mut snapshot = with_template(remove);
    let first = reconcile_mutated(&mut snapshot, |sts| remove(&mut sts["spec"]["template"]));
    assert!(restores(&first));
    // A conflict in between drops the record of the last apply.
    snapshot.applied = None;
    assert!(!restores(&reconcile(&snapshot)));
}

#[test]
fn denied_write_is_retried_with_the_template_once_per_generation() {
    for (kind, is_retried) in [(ErrorKind::Rejected, true), (ErrorKind::Unknown, false)] {
        let mut snapshot = pinned();
        // The first error, which the status keeps, must not hide a later denial.
        for kind in [ErrorKind::Unknown, kind] {
            let fails = |request: &Request| match request {
                Request::Apply { .. } => Some(failure(kind, "no")),
                _ => None,
            };
            snapshot.reported_write = reconcile_with(&snapshot, fails).status_plan.reported_write;
        }
        let retry = reconcile(&snapshot);
        assert_eq!(restores(&retry), is_retried);
        assert_eq!(written_image(&retry), "pinned");

        let mut corrected = snapshot.clone();
        Arc::make_mut(&mut corrected.lws).meta.generation += 1;
        assert!(!restores(&reconcile(&corrected)));

        let done = format!("{}/1", snapshot.lws.meta.generation);
        change_leader_sts(&mut snapshot, |sts| {
            let annotations = &mut sts.meta.annotations;
            set_entry(annotations, annotation::TEMPLATE_RESTORED, &done);
        });
        let later = reconcile(&snapshot);
        assert_eq!(later.written_sts(), (2, 0));
        let annotations = &later.body("StatefulSet")["metadata"]["annotations"];
        assert_eq!(annotations[annotation::TEMPLATE_RESTORED], done);
    }
}

#[test]
fn write_without_effect_is_reported_and_repeated_after_a_delay() {
    let mut snapshot = two_ready_groups(default_lws());
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(3);
    let first = reconcile_mutated(&mut snapshot, |sts| sts["spec"]["replicas"] = json!(2));
    let waiting = reconcile_at(&snapshot, 10, |_| None);
    for result in [&first, &waiting] {
        let conditions = result.conditions();
        let failure = conditions.iter().find(|c| c.type_ == "ReplicaFailure");
        let message = &failure.unwrap().message;
        assert!(message.ends_with("spec.replicas from 3 to 2"), "{message}");
    }
    assert_eq!(waiting.writes_to("StatefulSet"), [""; 0]);
    let delay = waiting.plan.plan.requeue_after;
    assert_eq!(delay, Some(Duration::from_secs(20)));

    let retry = reconcile_at(&snapshot, 30, |_| None);
    assert_eq!(retry.written_sts(), (3, 0));
    assert_eq!(retry.condition("ReplicaFailure"), None);
}

fn with_mutated_field(mut snapshot: LwsSnapshot, field: &'static str) -> LwsSnapshot {
    snapshot.applied.as_mut().unwrap().mutated_field = Some(MutatedField {
        field,
        message: String::new(),
        at: NOW,
    });
    snapshot
}

#[test]
fn forced_strategy_costs_no_requests_while_the_set_is_available() {
    let steady = applied(converged(two_ready_groups(default_lws())));
    for (field, writes) in [("/spec/updateStrategy/type", 0), ("/spec/replicas", 1)] {
        let result = reconcile_at(&with_mutated_field(steady.clone(), field), 60, |_| None);
        assert_eq!(result.writes_to("StatefulSet").len(), writes, "{field}");
    }
}

#[test]
fn leader_is_not_deleted_if_a_mutated_write_would_bring_it_back_outdated() {
    let strategy = "/spec/updateStrategy/type";
    let partition = "/spec/updateStrategy/rollingUpdate/partition";
    for (field, on_delete, deletions) in [
        (partition, false, 0),
        (strategy, false, 0),
        ("/spec/replicas", true, 0),
        (strategy, true, 1),
    ] {
        let mut snapshot = running(default_lws(), Replicas(2).partition(1), "oo");
        change_leader_sts(&mut snapshot, |sts| sts.on_delete = on_delete);
        let result = reconcile(&with_mutated_field(applied(snapshot), field));
        assert_eq!(result.writes_to("Pod").len(), deletions, "{field}");
    }
}
