mod layout;
mod replacements;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, Pod};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{GroupIdentity, StartupPolicy};
use lws_api::names::{EXHAUSTED_FINALIZER, REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::reason::Reason;
use super::render::{self, View};
use super::report::{Report, ds_summary, report, summary};
use super::roles::DsReport;
use super::snapshot::Snapshot;
use crate::fixtures::{condition, from_json, merged};
use crate::output::{Colors, DEFAULT_WIDTH};

fn view(is_wide: bool) -> View {
    View {
        is_wide,
        width: DEFAULT_WIDTH,
        is_terminal: false,
        colors: Colors::default(),
    }
}

fn tree(report: &Report, is_wide: bool) -> String {
    render::trees(std::slice::from_ref(report), view(is_wide))
}

fn owner(kind: &str, name: &str) -> Value {
    json!([{"apiVersion": "v1", "kind": kind, "name": name, "uid": format!("{name}-uid"), "controller": true}])
}

/// Returns a ready pod with the given group and worker index, changed by a merge patch.
fn pod(name: &str, group: &str, index: &str, patch: Value) -> Pod {
    let labels = json!({label::NAME: "llm", label::GROUP_INDEX: group, label::WORKER_INDEX: index, label::REVISION: "r1"});
    let object = json!({
        "metadata": {"name": name, "uid": format!("{name}-uid"), "labels": labels, "annotations": {annotation::SIZE: "2"}, "creationTimestamp": "1970-01-01T00:00:00Z"},
        "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "vllm:1"}]},
        "status": {"phase": "Running", "conditions": [condition("Ready", "True")]},
    });
    from_json(merged(object, patch))
}

fn leader(patch: Value) -> Pod {
    pod("llm-0", "0", "0", patch)
}

fn worker(patch: Value) -> Pod {
    pod("llm-0-1", "0", "1", patch)
}

fn stateful_set(name: &str, owner: Value) -> StatefulSet {
    let object = json!({"metadata": {"name": name, "uid": format!("{name}-sts-uid"), "ownerReferences": owner, "labels": {label::REVISION: "r1"}},
        "spec": {"replicas": 1, "serviceName": "llm", "selector": {}, "template": {}}});
    from_json(object)
}

/// Returns a LeaderWorkerSet with one ready group of two pods.
fn healthy() -> Snapshot {
    let object = json!({
        "metadata": {"namespace": "demo", "name": "llm", "uid": "llm-uid"},
        "spec": {"replicas": 1, "leaderWorkerTemplate": {"size": 2, "workerTemplate": {"spec": {"containers": []}}}},
        "status": {"replicas": 1, "readyReplicas": 1, "updatedReplicas": 1, "state": "Available"},
    });
    Snapshot {
        cluster_flags: String::new(),
        lws: from_json(object),
        pods: vec![leader(json!({})), worker(json!({}))],
        stateful_sets: vec![
            stateful_set("llm", owner("LeaderWorkerSet", "llm")),
            stateful_set("llm-0", owner("Pod", "llm-0")),
        ],
        deployment: None,
        revisions: vec![from_json(
            json!({"metadata": {"labels": {label::REVISION: "r1"}, "creationTimestamp": "1970-01-01T00:00:10Z"}, "revision": 1}),
        )],
        services: Vec::new(),
        events: Vec::new(),
        nodes: vec![from_json(
            json!({"metadata": {"name": "n1"}, "status": {"conditions": [condition("Ready", "True")]}}),
        )],
        now: Timestamp::from_second(100).unwrap(),
    }
}

fn unready() -> Value {
    json!({"status": {"conditions": [condition("Ready", "False")]}})
}

/// Joins the reasons from all levels of a report.
fn reasons(report: &Report) -> String {
    let mut all = report.reasons.clone();
    for group in &report.groups {
        all.extend(group.reasons.clone());
        all.extend(group.pods.iter().filter_map(|pod| pod.reason.clone()));
    }
    texts(&all).join("\n")
}

fn texts(reasons: &[Reason]) -> Vec<String> {
    reasons.iter().map(|it| it.text.clone()).collect()
}

#[track_caller]
fn assert_reason(snapshot: &Snapshot, expected: &str) {
    let actual = reasons(&report(snapshot));
    assert!(actual.contains(expected), "no {expected:?} in {actual:?}");
}

fn failed_create(uid: &str, message: &str) -> Event {
    from_json(json!({
        "metadata": {}, "type": "Warning", "reason": "FailedCreate", "message": message,
        "involvedObject": {"uid": uid},
    }))
}

#[test]
fn status_and_rollout_status_agree_about_a_sidecar_that_is_down() {
    let container = |name: &str, ready: bool| {
        json!({
            "name": name, "ready": ready, "state": {"running": {}},
            "image": "", "imageID": "", "restartCount": 0,
        })
    };
    let containers = [container("engine", true), container("logs", false)];
    for (ignored, expected) in [("logs", true), ("other", false)] {
        let mut snapshot = healthy();
        let rule = json!({"action": "Ignore", "containerNames": [ignored]});
        snapshot.lws.spec.failure_policy = Some(from_json(json!({"rules": [rule]})));
        snapshot.pods[1] = worker(merged(
            unready(),
            json!({"status": {"containerStatuses": containers}}),
        ));
        let pods = Vec::from_iter(snapshot.pods.iter().filter_map(crate::objects::as_cached));
        let ready = crate::rollout::verify::ready_groups(&snapshot.lws.clone().into(), &pods);
        let shown = tree(&report(&snapshot), false);
        assert_eq!(
            [ready == 1, !shown.contains("NotReady")],
            [expected; 2],
            "{shown}"
        );
        assert_reason(&snapshot, "container logs");
    }
}

#[test]
fn explains_the_waits_for_a_compute_domain() {
    let mut snapshot = healthy();
    let request = [(
        annotation::AUTO_COMPUTE_DOMAIN.to_owned(),
        "enabled".to_owned(),
    )];
    snapshot.lws.metadata.annotations = Some(request.into());
    assert_reason(&snapshot, "1 group(s) have no ComputeDomain");

    let pending = |spec: Value| {
        leader(json!({"spec": spec, "status": {"phase": "Pending", "conditions": null}}))
    };
    let name = lws_api::names::COMPUTE_DOMAIN_CLAIM;
    let claims = json!([{"name": name, "resourceClaimTemplateName": "d"}]);
    snapshot.pods = vec![pending(json!({"nodeName": null, "resourceClaims": claims}))];
    assert_reason(&snapshot, "ResourceClaimTemplate of ComputeDomain d");
}

#[test]
fn renders_a_healthy_lws() {
    let snapshot = healthy();
    let report = report(&snapshot);
    assert_eq!(reasons(&report), "");
    let expected = "LeaderWorkerSet demo/llm: 1 of 1 groups ready, 1 up to date (Available)
NAME            READY   STATUS    REVISION   RESTARTS   NODE
└─ group 0      2/2     Ready     r1         0
   ├─ llm-0     yes     Running   r1         0          n1
   └─ llm-0-1   yes     Running   r1         0          n1
Revision r1, created 90s ago: vllm:1
";
    assert_eq!(tree(&report, false), expected);
}

#[test]
fn lists_both_kinds_of_set_with_their_state() {
    let roles = [("prefill", 1, 0), ("decode", 2, 2)].map(|(name, desired, ready)| json!({"name": name, "desiredReplicas": desired, "readyReplicas": ready}));
    let status = json!({"roleStatuses": roles, "state": "NotServing"});
    let ds = json!({"metadata": {"namespace": "demo", "name": "pd"}, "spec": {}, "status": status});
    let sets = [
        summary(&healthy().lws, None, healthy().now),
        ds_summary(&from_json(ds)),
    ];
    let expected = "NAMESPACE   NAME      READY   DESIRED   UP-TO-DATE   IDENTITY   STATUS
demo        llm       1       1         1            Ordinal    Available
demo        dset/pd   2       3         0            -          NotServing
";
    assert_eq!(render::list(&sets, true, view(false)), expected);
}

#[test]
fn names_a_missing_claim_a_start_error_and_a_leader_that_waits_for_its_workers() {
    let claiming = |claim: Value| json!({"spec": {"nodeName": null, "resourceClaims": [claim]}, "status": {"conditions": []}});
    let exit = json!({"exitCode": 128, "reason": "StartError", "message": "no such file"});
    let sidecar = json!({"name": "proxy", "state": {"terminated": exit}});
    let gates = json!([{"conditionType": lws_api::names::GROUP_READY}]);
    for (patch, expected) in [
        (
            claiming(json!({"name": "c", "resourceClaimTemplateName": "gpus"})),
            "ResourceClaimTemplate gpus exists",
        ),
        (
            claiming(json!({"name": "c", "resourceClaimName": "gpus"})),
            "ResourceClaim gpus exists",
        ),
        (
            json!({"status": {"conditions": [], "initContainerStatuses": [sidecar]}}),
            "proxy of pod llm-0 cannot start (StartError): no such file",
        ),
        (
            json!({"spec": {"readinessGates": gates},
                "status": {"conditions": [condition("ContainersReady", "True")]}}),
            "must use LWS_LEADER_ADDRESS",
        ),
    ] {
        let mut snapshot = healthy();
        snapshot.pods[0] = leader(patch);
        assert_reason(&snapshot, expected);
    }
}

#[test]
fn explains_a_rejected_template() {
    let message = "Dry run of revision r2 failed: spec.containers[0].name: Invalid value";
    let detail = json!({"reason": "TemplateRejected", "message": message});
    let stalled = merged(condition("Stalled", "True"), detail);
    let mut snapshot = healthy();
    snapshot.lws.status = from_json(json!({"conditions": [stalled]}));
    assert_eq!(texts(&report(&snapshot).reasons), [message]);
    // The report must not blame the manager for the missing workload.
    snapshot.stateful_sets.clear();
    assert_eq!(texts(&report(&snapshot).reasons), [message]);
}

#[test]
fn explains_partially_scheduled_groups_and_reclaims() {
    let with_status = |status: Value| {
        let mut snapshot = healthy();
        snapshot.lws.spec.capacity_policy = from_json(json!({"schedulingDeadlineSeconds": 60}));
        snapshot.lws.status = from_json(status);
        snapshot
    };
    let time = "1970-01-01T00:01:00Z";
    let reclaimed = with_status(json!({"reclaims": {"groups": [{"group": "0", "time": time}]}}));
    assert_reason(&reclaimed, "deleted group(s) 0 to reclaim their capacity");
    let backoff = json!({"reclaims": {"unsuccessfulRounds": 1, "roundEndTime": time}});
    assert_reason(&with_status(backoff), "no capacity for the next 80s");
    let partial = json!({"type": "Progressing", "status": "True", "reason": "GroupUnschedulable",
        "message": "1 of them occupy capacity", "lastTransitionTime": time});
    assert_reason(
        &with_status(json!({"conditions": [partial]})),
        "1 of them occupy capacity",
    );
}

#[test]
fn explains_why_a_pod_is_not_ready() {
    let waiting = |reason: &str, message: &str| {
        let status = json!({"name": "c", "image": "registry/engine:1", "imageID": "", "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": reason, "message": message}}, "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}});
        json!({"status": {"conditions": [], "containerStatuses": [status]}})
    };
    let gate = |name: &str| json!({"status": {"conditions": []}, "spec": {"schedulingGates": [{"name": name}]}});
    for (patch, expected) in [
        (
            json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes are available: 3 Insufficient nvidia.com/gpu."}]}}),
            "not scheduled: 0/3 nodes are available: 3 Insufficient nvidia.com/gpu.",
        ),
        (
            gate(REPLACEMENT_GATE),
            "gated: the controller has reported no reason yet",
        ),
        (
            gate("kueue.x-k8s.io/admission"),
            "remove the scheduling gate kueue.x-k8s.io/admission. If that is a queue, check its quota",
        ),
        (gate("example.com/a"), "the scheduling gate example.com/a"),
        (
            json!({
                "metadata": {"annotations": {annotation::VOLCANO_GROUP_NAME: "llm-0-r1"}},
                "spec": {"nodeName": null, "schedulerName": "volcano"},
                "status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "SchedulingGated", "message": "blocked by gates"}]},
            }),
            "the scheduler volcano has not considered the pod; check that it is running, and that PodGroup llm-0-r1 and its queue exist",
        ),
        (
            json!({"spec": {"nodeName": null}, "status": {"conditions": []}}),
            "the scheduler default-scheduler has not considered the pod",
        ),
        (
            json!({"status": {"conditions": [condition("ContainersReady", "True")]}}),
            "containers are ready, but the pod's Ready condition is not True",
        ),
        (
            waiting("ImagePullBackOff", "not found"),
            "Container c of pod llm-0-1 is waiting (ImagePullBackOff): not found",
        ),
        (
            waiting("CrashLoopBackOff", "back-off 5m"),
            "Container c of pod llm-0-1 keeps crashing (OOMKilled, exit code 137)",
        ),
        (
            waiting("CreateContainerConfigError", "no secret"),
            "Container c of pod llm-0-1 is waiting (CreateContainerConfigError): no secret",
        ),
        (
            merged(unready(), json!({"spec": {"nodeName": "n9"}})),
            "node n9 no longer exists",
        ),
        (
            json!({"metadata": {"deletionTimestamp": "1970-01-01T00:00:00Z"}}),
            "terminating",
        ),
        (
            json!({"metadata": {"deletionTimestamp": "1970-01-01T00:00:00Z", "finalizers": [EXHAUSTED_FINALIZER]}}),
            "kept for inspection",
        ),
        (
            json!({"metadata": {
                "deletionTimestamp": "1970-01-01T00:00:00Z",
                "deletionGracePeriodSeconds": 0,
                "finalizers": ["example.com/job"],
            }}),
            "held by the finalizer example.com/job",
        ),
        (
            json!({"status": {"phase": "Failed", "reason": "Evicted", "message": "low on memory", "conditions": []}}),
            "failed: Evicted: low on memory",
        ),
    ] {
        let mut snapshot = healthy();
        snapshot.pods[1] = worker(patch.clone());
        assert_reason(&snapshot, expected);
        assert_eq!(report(&snapshot).groups[0].ready, 1, "{patch}");
    }
}

#[test]
fn explains_why_workers_are_missing() {
    let without_workers = || {
        let mut snapshot = healthy();
        snapshot.pods.truncate(1);
        snapshot.stateful_sets.truncate(1);
        snapshot
    };
    assert_reason(&without_workers(), "workers are not created yet");

    let mut snapshot = without_workers();
    snapshot.lws.spec.startup_policy = from_json(json!("LeaderReady"));
    snapshot.pods[0] = leader(unready());
    assert_reason(
        &snapshot,
        "waiting for the leader to be ready (startupPolicy LeaderReady)",
    );

    let mut snapshot = without_workers();
    let exclusive = json!({"metadata": {"annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}});
    snapshot.pods[0] = leader(exclusive);
    assert_reason(&snapshot, "the leader's node n1 to have the label rack");
    snapshot.pods[0].spec.as_mut().unwrap().node_name = None;
    assert_reason(&snapshot, "waiting for the leader to be scheduled");

    let mut snapshot = without_workers();
    snapshot
        .stateful_sets
        .push(stateful_set("llm-0", owner("LeaderWorkerSet", "other")));
    assert_reason(
        &snapshot,
        "StatefulSet llm-0 already exists and belongs to LeaderWorkerSet other",
    );

    let mut snapshot = healthy();
    snapshot.pods.truncate(1);
    let message = "create Pod llm-0-1 failed error: failed calling webhook \"mpod.kb.io\": connection refused";
    snapshot.events = vec![failed_create("llm-0-sts-uid", message)];
    assert_reason(
        &snapshot,
        "a webhook is failing (run `kubectl lws doctor`): create Pod",
    );
}

#[test]
fn finds_the_worker_stateful_set_with_hash_identity() {
    let mut snapshot = healthy();
    snapshot.lws.spec.group_identity = Some(GroupIdentity::Hash);
    snapshot.lws.spec.startup_policy = Some(StartupPolicy::LeaderReady);
    let leader = |containers: &str| {
        let conditions = [
            condition("Ready", "False"),
            condition("ContainersReady", containers),
        ];
        let gates = json!([{"conditionType": lws_api::names::GROUP_READY}]);
        let spec = json!({"hostname": "llm-key", "readinessGates": gates});
        let patch = json!({"spec": spec, "status": {"conditions": conditions}});
        pod("llm-pod", "key", "0", patch)
    };
    // Takes the leader's ContainersReady status, and the name and owner of each StatefulSet.
    let mut messages = |containers: &str, sets: &[(&str, &str)]| {
        snapshot.pods = vec![leader(containers)];
        let sets = sets.iter();
        let sets = sets.map(|(name, pod)| stateful_set(name, owner("Pod", pod)));
        snapshot.stateful_sets = sets.collect();
        texts(&report(&snapshot).groups[0].reasons).join("\n")
    };
    let created = "workers are being created";
    assert_eq!(messages("True", &[("llm-key", "llm-pod")]), created);
    assert_eq!(
        messages("True", &[("llm-pod", "other"), ("llm-key", "llm-pod")]),
        created
    );
    assert_eq!(
        messages("True", &[("llm-pod", "llm-pod")]),
        created,
        "the StatefulSet is named after the pod instead of its hostname"
    );
    assert_eq!(messages("True", &[]), "workers are not created yet");
    assert!(messages("False", &[]).contains("startupPolicy LeaderReady"));
}

#[test]
fn names_the_finalizer_that_keeps_a_worker_stateful_set() {
    let mut snapshot = healthy();
    snapshot.stateful_sets[1].metadata = from_json(json!({
        "name": "llm-0", "labels": {label::NAME: "llm", label::GROUP_INDEX: "0"},
        "deletionTimestamp": "1970-01-01T00:00:00Z", "finalizers": ["example.com/hold"],
    }));
    for pods in [vec![leader(unready())], vec![]] {
        snapshot.pods = pods;
        assert_reason(
            &snapshot,
            "StatefulSet llm-0 is terminating, and held by the finalizer example.com/hold",
        );
    }
}

#[test]
fn group_that_was_scaled_away_is_not_said_to_be_recreated() {
    let mut snapshot = healthy();
    let terminating = json!({"metadata": {"deletionTimestamp": "1970-01-01T00:00:00Z"}});
    snapshot.pods = vec![leader(terminating)];
    assert_reason(&snapshot, "the group will be recreated");
    snapshot.lws.spec.replicas = Some(0);
    assert_reason(&snapshot, "the group is being removed");
}

#[test]
fn explains_why_leaders_are_missing() {
    let mut snapshot = healthy();
    snapshot.pods.clear();
    snapshot.stateful_sets = vec![stateful_set("llm", Value::Null)];
    let conflict = report(&snapshot);
    assert!(reasons(&conflict).contains("StatefulSet llm already exists and has no controller"));
    assert!(reasons(&conflict).contains("no leader pod"));
    snapshot.stateful_sets.clear();
    assert_reason(&snapshot, "check the manager");
    let rejection = "statefulsets.apps \"llm\" is forbidden: exceeded quota: q";
    snapshot.events = vec![failed_create("llm-uid", rejection)];
    assert_reason(&snapshot, "workload cannot be created: statefulsets.apps");
    let condition = json!({
        "type": "WorkloadSchedulingCreated", "status": "False", "reason": "PodGroupConflict",
        "message": "PodGroup llm belongs to another owner", "lastTransitionTime": "2026-01-01T00:00:00Z"
    });
    snapshot.lws.status = Some(from_json(json!({"conditions": [condition]})));
    assert_reason(&snapshot, "(PodGroupConflict): PodGroup llm belongs");

    let mut snapshot = healthy();
    snapshot.pods.clear();
    let message = "create Pod llm-0 failed error: pods \"llm-0\" is forbidden: exceeded quota: q";
    snapshot.events = vec![failed_create("llm-sts-uid", message)];
    assert_reason(&snapshot, "resource quota exceeded: create Pod");
}

#[test]
fn compatible_unowned_service_is_not_a_conflict() {
    for (address, expected) in [
        ("None", ""),
        (
            "10.0.0.1",
            "Service llm, which the set does not control, is not headless, so workers may be \
             unable to resolve LWS_LEADER_ADDRESS",
        ),
    ] {
        let mut snapshot = healthy();
        let spec = json!({"clusterIP": address, "selector": {label::NAME: "llm"},
            "publishNotReadyAddresses": true});
        snapshot.services = vec![from_json(
            json!({"metadata": {"name": "llm"}, "spec": spec}),
        )];
        let messages = reasons(&report(&snapshot));
        assert_eq!(messages.split(';').next(), Some(expected), "{address}");
    }
}

#[test]
fn shows_recent_failures_without_control_characters() {
    let mut snapshot = healthy();
    let failure =
        json!({"pod": "llm-0-1", "reason": "Completed", "exitCode": 0, "message": "a\n\u{1b}b"});
    snapshot.lws.status = from_json(json!({"recentFailures": [failure]}));
    let text = tree(&report(&snapshot), false);
    let end = "Recent failures:\n- llm-0-1: Completed, exit code 0\n  a  b\n";
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn lists_evictions_apart_from_failures() {
    let mut snapshot = healthy();
    let time = "1970-01-01T00:01:00Z";
    snapshot.lws.status = from_json(json!({"recentFailures": [
        {"time": time, "pod": "llm-0", "node": "n1", "reason": "EvictionByEvictionAPI"},
        {"time": time, "pod": "llm-0-1", "container": "c", "node": "n2", "reason": "OOMKilled", "exitCode": 137},
    ]}));
    let text = tree(&report(&snapshot), false);
    let end = "
Recent failures:
- 40s ago: llm-0-1/c on node n2: OOMKilled, exit code 137

Recent evictions:
- 40s ago: llm-0 on node n1
";
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn explains_that_an_unready_group_waits_in_a_queue() {
    let mut snapshot = healthy();
    let record = "llm-0-uid,2026-01-01T00:00:00Z,delayed";
    let delayed = json!({"metadata": {"annotations": {annotation::GROUP_UNREADY: record}}});
    snapshot.pods[0] = leader(merged(delayed, unready()));
    let text = tree(&report(&snapshot), true);
    assert!(text.contains("waits in a queue"), "{text}");
}

#[test]
fn shows_restart_limit_and_backoff() {
    let mut snapshot = healthy();
    let group = &mut snapshot.lws.spec.leader_worker_template;
    group.max_group_restarts = Some(3);
    group.restart_backoff = from_json(json!({"baseSeconds": 100, "capSeconds": 300}));
    // Group 0 was recreated once at revision r1.
    snapshot.lws.metadata.annotations =
        from_json(json!({annotation::GROUP_RESTART_COUNTS: "{\"r1/0\":1}"}));
    let pending = json!({"metadata": {"annotations": {annotation::GROUP_RECREATE_PENDING: "2026-01-01T00:00:00Z"}}});
    snapshot.pods[0] = leader(merged(pending, unready()));
    let waiting = report(&snapshot);
    let group = &waiting.groups[0];
    assert_eq!(
        (group.restarts, group.budget_left, group.backoff_seconds),
        (1, Some(2), Some(100))
    );
    let text = tree(&waiting, true);
    assert!(
        text.contains("BackOff 100s") && text.contains("1, 2 left") && text.contains("100s\n"),
        "{text}"
    );

    let exhausted =
        json!({"metadata": {"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"}}});
    snapshot.pods[0] = leader(merged(exhausted, unready()));
    assert_reason(&snapshot, "kubectl lws recover llm 0 -n demo");
    snapshot.cluster_flags = " --context=eu".to_owned();
    assert_reason(&snapshot, "-n demo --context=eu");
}

#[test]
fn shows_a_frozen_group_whether_or_not_it_is_ready() {
    let frozen = json!({"metadata": {"annotations": {annotation::FREEZE: "true"}}});
    let pending = json!({"metadata": {"annotations": {annotation::GROUP_RECREATE_PENDING: "now"}}});
    for state in [json!({}), merged(pending, unready())] {
        let mut snapshot = healthy();
        snapshot.pods[0] = leader(merged(frozen.clone(), state));
        assert_reason(&snapshot, "kubectl lws unfreeze llm 0 -n demo");
        let text = tree(&report(&snapshot), true);
        assert!(
            text.contains("Frozen") && !text.contains("will be recreated"),
            "{text}"
        );
    }
}

#[test]
fn revision_keeps_its_age_when_a_group_is_recreated() {
    let mut snapshot = healthy();
    let before = report(&snapshot).revisions;
    let mut of_workers = snapshot.revisions[0].clone();
    of_workers.metadata.creation_timestamp = from_json(json!("1970-01-01T00:00:50Z"));
    snapshot.revisions.insert(0, of_workers);
    assert_eq!(report(&snapshot).revisions, before);
}

#[test]
fn shows_the_quota_that_blocks_a_rollout() {
    let condition = |kind| json!({"type": kind, "status": "True", "reason": "r", "message": kind, "lastTransitionTime": "1970-01-01T00:00:00Z"});
    let mut snapshot = healthy();
    snapshot.lws.status =
        from_json(json!({"conditions": (["QuotaExceeded", "UpdateInProgress"].map(condition))}));
    assert_reason(&snapshot, "QuotaExceeded");
}

#[test]
fn shows_old_revisions_and_missing_groups() {
    let mut snapshot = healthy();
    snapshot.stateful_sets[0].spec.replicas = Some(2);
    snapshot.pods[0] = leader(json!({"metadata": {"labels": {label::REVISION: "r0"}}}));
    let report = report(&snapshot);
    let indices: Vec<&str> = report
        .groups
        .iter()
        .map(|group| group.index.as_str())
        .collect();
    assert_eq!(indices, ["0", "1"]);
    assert!(!report.groups[0].is_updated && report.groups[1].leader.is_none());
    let text = tree(&report, false);
    let end = "Revision r1, created 90s ago: vllm:1\nRevision r0 (old): vllm:1\n";
    assert!(text.ends_with(end), "{text}");
    assert_eq!(text.matches("r0 (old)").count(), 2, "{text}");
}

#[test]
fn explains_a_blocked_ds_rollout() {
    let object = |true_conditions: &str| -> DisaggregatedSet {
        from_json(json!({
            "metadata": {"namespace": "demo", "name": "llm", "uid": "llm-uid"}, "spec": {"roles": []},
            "status": {"state": "RollingOut", "roleStatuses": [{"name": "decode", "desiredReplicas": 2, "readyReplicas": 1}], "conditions": [condition(true_conditions, "True")]},
        }))
    };
    let event = |reason: &str, time: &str| -> Event {
        from_json(
            json!({"metadata": {}, "type": "Normal", "reason": reason, "message": format!("{reason} message"), "eventTime": time,
            "involvedObject": {"uid": "llm-uid"}}),
        )
    };
    let started = event("RollingUpdateStarted", "2026-01-01T00:00:00.000000Z");
    let blocked = event("RevisionDrainBlocked", "2026-01-01T00:00:01.000000Z");
    let failed = event("GroupFailed", "2026-01-01T00:00:02.000000Z");
    let events = [blocked, started, failed];
    let (sets, now) = (vec![report(&healthy())], Timestamp::UNIX_EPOCH);
    let roles = DsReport::new(&object("Progressing"), &events, sets, now);
    let text = roles.render(view(false));
    assert!(
        text.starts_with("DisaggregatedSet demo/llm: decode 1 of 2 ready (RollingOut)\n! RevisionDrainBlocked message\n\nLeaderWorkerSet demo/llm: "),
        "{text}"
    );
    for (true_conditions, events) in [("Available", &events[..]), ("Progressing", &events[1..])] {
        assert_eq!(
            DsReport::new(&object(true_conditions), events, Vec::new(), now).reason,
            None,
            "{true_conditions}"
        );
    }
}

#[test]
fn shows_the_latest_reported_reason_for_the_gate_of_a_leader() {
    let mut snapshot = healthy();
    let gates = json!({"spec": {"schedulingGates": [{"name": REPLACEMENT_GATE}]}});
    snapshot.pods = vec![leader(merged(unready(), gates))];
    let own = snapshot.pods[0].metadata.uid.clone().unwrap();
    for (second, reason, uid, expected) in [
        (0, "GroupReplacementDeferred", &*own, "gated: message 0"),
        (1, "GroupWaiting", &own, "gated: message 1"),
        (2, "GroupWaiting", "other", "gated: message 1"),
        (3, "GroupsProgressing", &own, "gated: message 1"),
        (4, "ComputeDomainUnavailable", &own, "gated: message 4"),
    ] {
        snapshot.events.push(from_json(json!({
            "metadata": {}, "involvedObject": {"uid": "llm-uid"}, "related": {"uid": uid},
            "reason": reason, "message": format!("message {second}"),
            "eventTime": format!("1970-01-01T00:00:0{second}.000000Z"),
        })));
        assert_reason(&snapshot, expected);
    }
}

#[test]
fn explains_avoided_nodes_of_both_kinds_of_set() {
    let failure = |pod: &str, minute: u8| {
        json!({"node": "n1", "pod": pod, "reason": "Error",
            "time": format!("1970-01-01T00:0{minute}:00Z")})
    };
    let failures = json!({"a": failure("llm-0-1", 1), "b": failure("llm-0", 0)});
    let status = json!({"avoidedNodes": ["n1"], "nodeFailures": failures});
    let expected =
        "new pods avoid node n1, where 2 failure(s) began, the last in pod llm-0-1 (Error)";
    let mut snapshot = healthy();
    snapshot.lws.status = from_json(status.clone());
    assert_reason(&snapshot, expected);

    let ds: DisaggregatedSet =
        from_json(json!({"metadata": {"name": "llm"}, "spec": {"roles": []}, "status": status}));
    let text = DsReport::new(&ds, &[], Vec::new(), snapshot.now).render(view(false));
    assert!(text.contains(expected), "{text}");
}

#[test]
fn names_a_running_init_container() {
    let container = json!({"name": "download", "image": "", "imageID": "", "ready": false,
        "restartCount": 0, "state": {"running": {}}});
    let mut snapshot = healthy();
    let status = json!({"phase": "Pending", "initContainerStatuses": [container]});
    snapshot.pods[0].status = from_json(status);
    assert_reason(&snapshot, "Init container download");
}

#[test]
fn names_an_unhealthy_device_of_a_ready_pod() {
    let device = json!({"resourceID": "GPU-1", "health": "Unhealthy"});
    let container = json!({"name": "c", "image": "", "imageID": "", "ready": true, "restartCount": 0,
        "allocatedResourcesStatus": [{"name": "nvidia.com/gpu", "resources": [device]}]});
    let mut snapshot = healthy();
    let status = snapshot.pods[0].status.as_mut().unwrap();
    status.container_statuses = from_json(json!([container]));
    assert_reason(&snapshot, "device GPU-1 of pod");
}

#[test]
fn shows_a_surge_eviction_in_both_kinds_of_set_but_not_as_a_problem() {
    let detail = json!({"reason": "WaitingForReplacement", "message": "group llm-0"});
    let surge_eviction = merged(condition("SurgeEviction", "True"), detail);
    let mut snapshot = healthy();
    snapshot.lws.status =
        from_json(json!({"conditions": [surge_eviction], "state": "SurgeEviction"}));
    let report = report(&snapshot);
    assert_eq!(reasons(&report), "");

    let ds: DisaggregatedSet =
        from_json(json!({"metadata": {"name": "llm"}, "spec": {"roles": []}}));
    for text in [
        tree(&report, false),
        DsReport::new(&ds, &[], vec![report], snapshot.now).render(view(false)),
    ] {
        let expected = "(SurgeEviction)\nWaitingForReplacement: group llm-0\n";
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn groups_without_pods_are_summarized() {
    let mut snapshot = healthy();
    snapshot.lws.spec.replicas = Some(1_000_000);
    snapshot.stateful_sets[0].spec.replicas = Some(1_000_000);
    snapshot.pods.push(pod("llm-500", "500", "0", json!({})));
    let report = report(&snapshot);
    // The two groups with pods and the first ten without are listed.
    assert_eq!(
        (report.groups.len(), report.omitted_groups),
        (12, Some(999_988))
    );
    assert_eq!(report.groups[11].index, "500");
}

#[test]
fn explains_that_a_pod_group_was_rejected() {
    let mut snapshot = healthy();
    let gates = json!({"spec": {"schedulingGates": [{"name": REPLACEMENT_GATE}]}});
    snapshot.pods = vec![leader(merged(unready(), gates))];
    snapshot.stateful_sets.truncate(1);
    assert_reason(
        &snapshot,
        "gated: the controller has reported no reason yet",
    );
    snapshot.events = vec![from_json(json!({
        "metadata": {}, "involvedObject": {"uid": "llm-uid"}, "type": "Warning",
        "reason": "PodGroupCreateFailed", "message": "unable to find queue",
    }))];
    assert_reason(&snapshot, "workers cannot be created: unable to find queue");
}

#[test]
fn reports_an_update_that_did_not_take_effect() {
    let mut snapshot = healthy();
    let message = "a mutating webhook or policy changed spec.replicas from 3 to 2";
    let failure = json!({"reason": "FailedUpdate", "message": message, "lastTransitionTime": "1970-01-01T00:00:00Z"});
    let failure = merged(json!({"type": "ReplicaFailure", "status": "True"}), failure);
    snapshot.lws.status = Some(from_json(json!({"conditions": [failure]})));
    assert_reason(&snapshot, message);
}

#[test]
fn reports_a_leader_that_cannot_be_created_although_no_event_tells() {
    let mut snapshot = healthy();
    snapshot.pods.clear();
    let message = "serviceaccount missing not found";
    let failure = json!({"reason": "FailedCreate", "message": message, "lastTransitionTime": "1970-01-01T00:00:00Z"});
    let failure = merged(json!({"type": "ReplicaFailure", "status": "True"}), failure);
    snapshot.lws.status = Some(from_json(json!({"conditions": [failure]})));
    assert_reason(&snapshot, &format!("pods cannot be created: {message}"));
}
