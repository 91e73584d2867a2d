//! Generators of the random request sequences (traces) that compare the simulator with a real
//! cluster. They use few object names, so that requests often affect the same object.

use serde_json::{Value, json};

use super::Precondition::{Absent, Matching, Mismatched};
use super::{ObjectName, Operation, Precondition, Trace};
use crate::actors::kubelet::MANUAL_STATUS;
use crate::apiserver::{Cascade, Kind};
use crate::random::Rng;

/// A name, whether `lws-manager` must run, and the function that generates the requests.
type Generator = (&'static str, bool, fn(&mut Rng) -> Vec<Operation>);

/// All generators.
const ALL: [Generator; 6] = [
    ("objects", false, objects),
    ("owners", false, owners),
    ("StatefulSets", false, stateful_set_edits),
    ("pods of StatefulSets", false, stateful_set_pods),
    ("deletion of StatefulSets", false, stateful_set_deletion),
    ("LeaderWorkerSets", true, leader_worker_set),
];

/// Number of requests in a trace of standalone objects.
const LENGTH: usize = 12;

impl Trace {
    /// Generates a trace. Consecutive seeds cycle through all generators.
    pub fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let index = usize::try_from(seed).unwrap_or(0) % ALL.len();
        let (generator, needs_manager, generate) = ALL[index];
        Self {
            seed,
            generator,
            needs_manager,
            operations: generate(&mut rng),
        }
    }
}

fn object_name(kind: Kind, name: &str) -> ObjectName {
    ObjectName {
        kind,
        name: name.to_owned(),
    }
}

/// Returns a patch without preconditions.
fn merge_patch(target: ObjectName, body: Value) -> Operation {
    Operation::Patch(target, Absent, Absent, body)
}

fn precondition(rng: &mut Rng) -> Precondition {
    rng.choose(&[Absent, Absent, Matching, Matching, Mismatched])
}

fn cascade(rng: &mut Rng) -> Option<Cascade> {
    rng.choose(&[
        None,
        Some(Cascade::Background),
        Some(Cascade::Foreground),
        Some(Cascade::Orphan),
    ])
}

fn repeat(rng: &mut Rng, generate: impl Fn(&mut Rng) -> Operation) -> Vec<Operation> {
    (0..LENGTH).map(|_| generate(rng)).collect()
}

/// Exercises names, preconditions, finalizers and apply on standalone objects.
fn objects(rng: &mut Rng) -> Vec<Operation> {
    repeat(rng, |rng| {
        let target = object_name(
            rng.choose(&[Kind::Service, Kind::ControllerRevision, Kind::Pod]),
            rng.choose(&["a", "a", "b"]),
        );
        match rng.u64(..12) {
            0..4 => Operation::Create(target.clone(), create_body(rng, target.kind)),
            4 => Operation::Generate(
                object_name(target.kind, "g-"),
                create_body(rng, target.kind),
            ),
            5 | 6 => Operation::Apply(
                target.clone(),
                apply_precondition(rng),
                apply_body(rng, target.kind),
            ),
            7 | 8 => {
                let body = json!({"metadata": metadata_patch(rng)});
                Operation::Patch(target, precondition(rng), precondition(rng), body)
            }
            9 => {
                let body = match target.kind {
                    Kind::ControllerRevision => json!({"revision": rng.u64(..3)}),
                    Kind::Pod => json!({"spec": {"hostname": "x"}}),
                    _ => json!({"spec": {"publishNotReadyAddresses": rng.random_bool(0.5)}}),
                };
                Operation::Patch(target, precondition(rng), precondition(rng), body)
            }
            _ => Operation::Delete(
                target,
                precondition(rng),
                precondition(rng),
                cascade(rng),
                rng.choose(&[None, None, Some(0)]),
            ),
        }
    })
}

fn apply_precondition(rng: &mut Rng) -> Precondition {
    // The manager always sends a UID, because an apply without one could create the object.
    rng.choose(&[Matching, Matching, Mismatched])
}

fn image(rng: &mut Rng) -> &'static str {
    rng.choose(&["example.com/a:1", "example.com/a:2", "example.com/a:3"])
}

fn labels(rng: &mut Rng) -> Value {
    let mut labels = json!({"app": "x"});
    for name in ["one", "two"] {
        if rng.random_bool(0.4) {
            labels[name] = json!(rng.choose(&["1", "2"]));
        }
    }
    labels
}

fn metadata_patch(rng: &mut Rng) -> Value {
    match rng.u64(..6) {
        0 => json!({"finalizers": ["example.com/hold"]}),
        1 | 2 => json!({"finalizers": null}),
        3 => json!({"labels": {"one": null}}),
        _ => json!({"labels": labels(rng), "annotations": {"note": rng.choose(&["1", "2"])}}),
    }
}

fn create_body(rng: &mut Rng, kind: Kind) -> Value {
    let mut metadata = json!({"labels": labels(rng)});
    if rng.random_bool(0.3) {
        metadata["finalizers"] = json!(["example.com/hold"]);
    }
    match kind {
        Kind::ControllerRevision => {
            json!({"metadata": metadata, "data": {"a": 1}, "revision": rng.u64(..2)})
        }
        Kind::Pod => {
            if rng.random_bool(0.3) {
                metadata["annotations"] = json!({MANUAL_STATUS: "true"});
            }
            json!({"metadata": metadata, "spec": {"containers": [{"name": "c", "image": image(rng)}]}})
        }
        _ => json!({"metadata": metadata, "spec": headless()}),
    }
}

fn headless() -> Value {
    json!({"clusterIP": "None", "selector": {"app": "x"}, "publishNotReadyAddresses": true})
}

fn apply_body(rng: &mut Rng, kind: Kind) -> Value {
    let metadata = json!({"labels": labels(rng)});
    match kind {
        Kind::Service => json!({"metadata": metadata, "spec": headless()}),
        _ => json!({"metadata": metadata}),
    }
}

/// Exercises garbage collection with Services that own each other.
fn owners(rng: &mut Rng) -> Vec<Operation> {
    // With finalizers, the result for a dependent without `blockOwnerDeletion` depends on timing,
    // so all owner references set it.
    let has_finalizer = rng.random_bool(0.4);
    let mut operations: Vec<Operation> = Vec::new();
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        let mut references = Vec::new();
        for owner in ["a", "b", "c"].into_iter().take(index) {
            if rng.random_bool(0.6) {
                references.push(json!({"apiVersion": "v1", "kind": "Service", "name": owner,
                    "blockOwnerDeletion": has_finalizer || rng.random_bool(0.6), "controller": references.is_empty()}));
            }
        }
        let mut body = json!({"metadata": {"ownerReferences": references}, "spec": headless()});
        if has_finalizer && rng.random_bool(0.5) {
            body["metadata"]["finalizers"] = json!(["example.com/hold"]);
        }
        operations.push(Operation::Create(object_name(Kind::Service, name), body));
    }
    operations.extend((0..5).map(|_| {
        let target = object_name(Kind::Service, rng.choose(&["a", "a", "b", "c", "d"]));
        match rng.u64(..5) {
            0 => merge_patch(target, json!({"metadata": {"finalizers": null}})),
            1 => merge_patch(target, json!({"metadata": {"ownerReferences": null}})),
            _ => Operation::Delete(target, Matching, Absent, cascade(rng), None),
        }
    }));
    operations
}

fn stateful_set(rng: &mut Rng) -> Value {
    let mut spec = json!({
        "replicas": 1 + rng.u64(..3),
        "serviceName": "x",
        "podManagementPolicy": rng.choose(&["Parallel", "Parallel", "OrderedReady"]),
        "selector": {"matchLabels": {"app": "x"}},
        "template": {
            "metadata": {"labels": {"app": "x"}},
            "spec": {"containers": [{"name": "c", "image": "example.com/a:1"}]},
        },
    });
    if rng.random_bool(0.4) {
        spec["ordinals"] = json!({"start": 1});
    }
    if rng.random_bool(0.5) {
        let rolling = json!({"partition": rng.u64(..3), "maxUnavailable": max_unavailable(rng)});
        spec["updateStrategy"] = json!({"type": "RollingUpdate", "rollingUpdate": rolling});
    }
    let mut metadata = json!({"labels": {"app": "x"}});
    if rng.random_bool(0.3) {
        metadata["annotations"] = json!({"note": "1"});
    }
    json!({"metadata": metadata, "spec": spec})
}

fn max_unavailable(rng: &mut Rng) -> Value {
    rng.choose(&[json!(1), json!(2), json!("50%")])
}

fn template(image: &str) -> Value {
    json!({"spec": {"template": {"spec": {"containers": [{"name": "c", "image": image}]}}}})
}

/// Generates an edit of the StatefulSet, which may be invalid.
fn edit(rng: &mut Rng) -> Operation {
    let sts = object_name(Kind::StatefulSet, "s");
    let patch = |body| merge_patch(sts.clone(), body);
    match rng.u64(..12) {
        0..4 => patch(template(image(rng))),
        4 => patch(json!({"spec": {"replicas": rng.u64(..5)}})),
        5 => Operation::Scale(sts, rng.i64(0..=4)),
        6 | 7 => patch(
            json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": rng.u64(..4)}}}}),
        ),
        8 => patch(
            json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": max_unavailable(rng)}}}}),
        ),
        9 => patch(json!({"spec": {"ordinals": {"start": rng.u64(..3)}}})),
        10 => patch(
            json!({"metadata": {"annotations": {"note": rng.choose(&["1", "2"])}, "labels": {"one": "1"}}}),
        ),
        _ => patch(rng.choose(&[
            json!({"spec": {"serviceName": "y"}}),
            json!({"spec": {"podManagementPolicy": "Parallel"}}),
            json!({"spec": {"selector": {"matchLabels": {"app": "y"}}}}),
            json!({"spec": {"replicas": -1}}),
            json!({"spec": {"template": {"metadata": {"labels": {"app": "y"}}}}}),
        ])),
    }
}

/// Edits a StatefulSet repeatedly.
fn stateful_set_edits(rng: &mut Rng) -> Vec<Operation> {
    let mut operations = vec![Operation::Create(
        object_name(Kind::StatefulSet, "s"),
        stateful_set(rng),
    )];
    operations.extend((0..8).map(|_| edit(rng)));
    operations
}

/// Deletes, fails and relabels the pods of a StatefulSet, and changes their readiness.
fn stateful_set_pods(rng: &mut Rng) -> Vec<Operation> {
    let mut sts = stateful_set(rng);
    let has_manual_status = rng.random_bool(0.5);
    if has_manual_status {
        sts["spec"]["template"]["metadata"]["annotations"] = json!({MANUAL_STATUS: "true"});
    }
    let mut operations = vec![Operation::Create(object_name(Kind::StatefulSet, "s"), sts)];
    operations.extend((0..9).map(|_| {
        let pod = object_name(Kind::Pod, rng.choose(&["s-0", "s-1", "s-1", "s-2", "s-3"]));
        match rng.u64(..10) {
            0..3 => edit(rng),
            3 | 4 => Operation::PatchStatus(pod, precondition(rng), Absent, ready(true)),
            // The simulated kubelet would make the pod ready again, but KWOK, which runs the nodes
            // of the real cluster, would not. So only pods whose status the test sets become
            // unready.
            5 if has_manual_status => Operation::PatchStatus(pod, Absent, Absent, ready(false)),
            6 => {
                Operation::PatchStatus(pod, Absent, Absent, json!({"status": {"phase": "Failed"}}))
            }
            7 => merge_patch(pod, json!({"metadata": {"labels": {"one": "1"}}})),
            _ => Operation::Delete(
                pod,
                precondition(rng),
                Absent,
                None,
                rng.choose(&[None, Some(0)]),
            ),
        }
    }));
    operations
}

fn ready(is_ready: bool) -> Value {
    let status = if is_ready { "True" } else { "False" };
    json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}})
}

/// Deletes and recreates a StatefulSet, which then finds the pods and revisions of the old one.
fn stateful_set_deletion(rng: &mut Rng) -> Vec<Operation> {
    let sts = object_name(Kind::StatefulSet, "s");
    let mut operations = vec![Operation::Create(sts.clone(), stateful_set(rng))];
    if rng.random_bool(0.5) {
        operations.push(edit(rng));
    }
    for _ in 0..2 {
        // Edits of a terminating StatefulSet race with the garbage collector, so the finalizer is
        // removed before the next edit.
        let has_finalizer = rng.random_bool(0.3);
        let pod = object_name(Kind::Pod, rng.choose(&["s-0", "s-1"]));
        if has_finalizer {
            let add_finalizer = json!({"metadata": {"finalizers": ["example.com/hold"]}});
            let pod = pod.clone();
            operations.push(merge_patch(pod, add_finalizer));
        }
        operations.push(Operation::Delete(
            sts.clone(),
            precondition(rng),
            Absent,
            cascade(rng),
            None,
        ));
        if has_finalizer || rng.random_bool(0.5) {
            let remove_finalizer = json!({"metadata": {"finalizers": null}});
            operations.push(merge_patch(pod, remove_finalizer));
        } else {
            operations.push(Operation::Delete(pod, Absent, Absent, None, None));
        }
        operations.push(Operation::Create(sts.clone(), stateful_set(rng)));
        operations.push(edit(rng));
    }
    operations
}

/// Edits a LeaderWorkerSet and deletes its children while the manager runs.
fn leader_worker_set(rng: &mut Rng) -> Vec<Operation> {
    let lws = object_name(Kind::LeaderWorkerSet, "demo");
    let mut operations = vec![Operation::Create(lws.clone(), lws_manifest(rng))];
    operations.extend((0..5).map(|_| {
        let patch = |body| merge_patch(lws.clone(), json!({"spec": body}));
        match rng.u64(..10) {
            0 | 1 => patch(json!({"leaderWorkerTemplate": {"workerTemplate": pod_template(rng)}})),
            2 => patch(json!({"leaderWorkerTemplate": {"size": 1 + rng.u64(..3)}})),
            3 => Operation::Scale(lws.clone(), rng.i64(0..=3)),
            4 => patch(json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": rng.u64(..3)}}})),
            5 => patch(json!({"networkConfig": {"subdomainPolicy": rng.choose(&["Shared", "UniquePerReplica"])}})),
            6 => delete(rng, Kind::StatefulSet, &["demo", "demo-0", "demo-1"]),
            7 => delete(rng, Kind::Service, &["demo", "demo-0"]),
            _ => delete(rng, Kind::Pod, &["demo-0", "demo-1", "demo-0-1", "demo-1-1", "demo-1-2"]),
        }
    }));
    if rng.random_bool(0.5) {
        operations.push(Operation::Delete(lws, Matching, Absent, cascade(rng), None));
    }
    operations
}

fn delete(rng: &mut Rng, kind: Kind, names: &[&str]) -> Operation {
    let target = object_name(kind, rng.choose(names));
    Operation::Delete(target, Matching, Absent, None, None)
}

fn pod_template(rng: &mut Rng) -> Value {
    json!({"spec": {"containers": [{"name": "c", "image": image(rng)}]}})
}

fn lws_manifest(rng: &mut Rng) -> Value {
    let mut group = json!({
        "size": 1 + rng.u64(..3),
        "restartPolicy": rng.choose(&["RecreateGroupOnPodRestart", "None"]),
        "workerTemplate": pod_template(rng),
    });
    if rng.random_bool(0.3) {
        group["leaderTemplate"] = pod_template(rng);
    }
    let (surge, partition) = (rng.u64(..2), rng.u64(..2));
    // With a partition, a brief initial surge depends on which group becomes ready first.
    let surge = if partition == 0 { surge } else { 0 };
    let rolling = json!({"maxUnavailable": 1, "maxSurge": surge, "partition": partition});
    json!({"spec": {
        "replicas": 1 + rng.u64(..3),
        "startupPolicy": rng.choose(&["LeaderCreated", "LeaderReady"]),
        "leaderWorkerTemplate": group,
        "rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": rolling},
    }})
}
