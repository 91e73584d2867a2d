//! Builds cached objects and plans a group from them.
//!
//! Planned writes are copied back into the objects, so that a test can inspect them and plan again.
//! The writes never fail. Conflicts, stale caches and the Kubernetes controllers are tested in the
//! simulator (`testing/sim`).

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{EXHAUSTED_FINALIZER, annotation, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, Cached, controller_revision, format_step, key, leader, leader_sts, lws, worker,
    worker_sts,
};
use lws_model::unsupported::Unsupported;
use lws_model::{Kind, Pod};
use lws_plan::{Intent, Propagation, Reason, Step};
use serde_json::{Value, json};

use crate::{GroupPlan, GroupSnapshot, observe, plan};

/// The Unix time of second 0.
const START: i64 = 1_800_000_000;
/// The default value of the revision label.
pub const REVISION: &str = "r";
/// The writes that count a restart of group 0 and recreate it.
pub const COUNT_AND_DELETE: [&str; 2] = ["patch LeaderWorkerSet x", "delete Pod x-0"];

pub fn time(second: i64) -> Timestamp {
    Timestamp::from_second(START + second).unwrap()
}

/// The LeaderWorkerSet `ns/x`, with leaders `x-<i>` and workers `x-<i>-<j>`.
#[derive(Clone, Default)]
pub struct Fixture {
    objects: BTreeMap<(Kind, String), Value>,
    pub cache: Cache,
    /// The clock, in seconds since the start of the test.
    pub now_seconds: i64,
    last_resource_version: u64,
    pods_created: u64,
}

/// Builds the default LeaderWorkerSet with group 0 running.
pub fn running_group() -> Fixture {
    Fixture::running(json!({}))
}

/// The plan of one reconcile.
pub struct Reconciled {
    pub plan: GroupPlan,
}

impl Reconciled {
    pub fn steps(&self) -> &[Step] {
        &self.plan.plan.steps
    }

    /// Returns the events as `<reason>: <note>`, assuming that all steps succeed.
    pub fn events(&self) -> Vec<String> {
        let on_success = self.steps().iter().flat_map(|step| &step.on_success);
        let events = self.plan.plan.events.iter().chain(on_success);
        events
            .map(|event| format!("{}: {}", event.reason, event.note))
            .collect()
    }

    pub fn errors(&self) -> Vec<&str> {
        self.plan
            .plan
            .errors
            .iter()
            .map(|error| error.message.as_str())
            .collect()
    }

    /// Returns the writes as `<verb> <kind> <name>`, except for the patch that annotates the leader
    /// with its worker UIDs. The verb `condition` sets a pod condition, and `verify` reads an
    /// object.
    pub fn writes(&self) -> Vec<String> {
        let steps = self.steps().iter();
        steps
            .filter(|step| step.reason != Reason::WorkersRecorded)
            .map(format_step)
            .collect()
    }

    /// Returns, for each step, whether it is a patch with a resourceVersion precondition.
    pub fn version_checks(&self) -> Vec<bool> {
        let is_checked = |step: &Step| match &step.intent {
            Intent::Patch { precondition, .. } => precondition.resource_version.is_some(),
            _ => false,
        };
        self.steps().iter().map(is_checked).collect()
    }

    /// Returns the UID precondition of the first step, if it is a foreground deletion.
    pub fn foreground_deletion(&self) -> Option<&str> {
        match &self.steps()[0].intent {
            Intent::Delete {
                precondition,
                propagation,
                ..
            } if *propagation == Propagation::Foreground => Some(precondition.uid.as_str()),
            _ => None,
        }
    }

    pub fn requeue_seconds(&self) -> Option<u64> {
        self.plan.plan.requeue_after.map(|wait| wait.as_secs())
    }
}

impl Fixture {
    /// Builds a LeaderWorkerSet without groups. `spec` is merged over 2 replicas of size 3.
    pub fn new(spec: Value) -> Self {
        let mut fixture = Self {
            now_seconds: -100,
            ..Self::default()
        };
        let template = json!({
            "size": 3, "restartPolicy": "RecreateGroupOnPodRestart",
            "workerTemplate": {"spec": {"containers": [{"name": "c", "image": "i"}]}},
        });
        let defaults = json!({"replicas": 2, "leaderWorkerTemplate": template});
        fixture.add(lws("x").uid("set").spec(defaults).spec(spec));
        fixture.add_revision(REVISION, 1);
        fixture.set_leader_sts(2, REVISION);
        fixture.now_seconds = 0;
        fixture
    }

    /// Builds a LeaderWorkerSet with group 0 running.
    pub fn running(spec: Value) -> Self {
        let mut fixture = Self::new(spec);
        fixture.add_group(0);
        fixture
    }

    /// Stores the live template as the revision `revision`.
    pub fn add_revision(&mut self, revision: &str, number: i64) {
        let spec = self.object(Kind::LeaderWorkerSet, "x").unwrap()["spec"].clone();
        let spec = serde_json::from_value(spec).unwrap();
        let data = lws_resources::revision::revision_data(&spec);
        self.add(
            controller_revision(&format!("x-{revision}-{number}"), number)
                .uid(&format!("revision-{revision}"))
                .of_lws("x")
                .revision(revision)
                .controlled_by("LeaderWorkerSet", "x", "set")
                .patch(json!({"data": data})),
        );
    }

    pub fn set_leader_sts(&mut self, replicas: i32, revision: &str) {
        self.add(
            leader_sts("x")
                .uid("leaders")
                .controller_uid("set")
                .revision(revision)
                .label(label::ROLE, "leader")
                .replicas(replicas)
                .selector(json!({label::NAME: "x", label::WORKER_INDEX: "0"})),
        );
    }

    pub fn set_partition(&mut self, partition: u32) {
        let spec = json!({"updateStrategy": {"rollingUpdate": {"partition": partition}}});
        self.edit(Kind::StatefulSet, "x", json!({"spec": spec}));
    }

    /// Adds or replaces a running leader of the default revision and size.
    pub fn add_leader(&mut self, index: u32) {
        self.add_leader_with(index, REVISION, 3);
    }

    /// Adds a running worker of the default revision and size.
    pub fn add_worker(&mut self, index: u32, ordinal: u32) {
        self.add_worker_with(index, ordinal, REVISION, 3);
    }

    /// Adds or replaces a running leader.
    pub fn add_leader_with(&mut self, index: u32, revision: &str, size: u32) {
        let leader = leader("x", index).controlled_by("StatefulSet", "x", "leaders");
        self.add_running(leader.revision(revision).size(size), index);
    }

    /// Adds the worker StatefulSet of the current leader.
    pub fn add_worker_sts(&mut self, index: u32) {
        let leader = self.uid(Kind::Pod, &format!("x-{index}"));
        self.add(
            worker_sts("x", index)
                .uid(&format!("workers of {leader}"))
                .controller_uid(&leader)
                .in_group(index)
                .replicas(2)
                .selector(json!({})),
        );
    }

    /// Adds a running worker to the group's current StatefulSet.
    pub fn add_worker_with(&mut self, index: u32, ordinal: u32, revision: &str, size: u32) {
        let leader = format!("x-{index}");
        let worker = worker("x", index, ordinal)
            .controller_uid(&self.uid(Kind::StatefulSet, &leader))
            .annotation(annotation::LEADER_NAME, &leader);
        self.add_running(worker.revision(revision).size(size), index);
    }

    /// Adds a ready pod of a group. The n-th pod of a test gets the UID `<name>#<n>`.
    fn add_running(&mut self, pod: Builder<Pod>, group: u32) {
        self.pods_created += 1;
        let name = pod.clone().build().meta.key.name;
        self.add(
            pod.uid(&format!("{name}#{}", self.pods_created))
                .label(label::GROUP_KEY, format!("key-{group}"))
                .hostname(&name)
                .subdomain("x")
                .on_node("n")
                .ready(),
        );
    }

    /// Adds a running group of 3 pods.
    pub fn add_group(&mut self, index: u32) {
        self.add_group_with(index, REVISION, 3);
    }

    pub fn add_group_with(&mut self, index: u32, revision: &str, size: u32) {
        self.add_leader_with(index, revision, size);
        if size > 1 {
            self.add_worker_sts(index);
        }
        for ordinal in 1..size {
            self.add_worker_with(index, ordinal, revision, size);
        }
    }

    /// Removes a group in the order of a foreground deletion.
    pub fn remove_group(&mut self, index: u32) {
        let leader = format!("x-{index}");
        for name in self.names(Kind::Pod) {
            if name.starts_with(&format!("{leader}-")) {
                self.remove(Kind::Pod, &name);
            }
        }
        self.remove(Kind::StatefulSet, &leader);
        self.remove(Kind::Pod, &leader);
    }

    pub fn names(&self, kind: Kind) -> Vec<String> {
        self.objects
            .keys()
            .filter(|(k, _)| *k == kind)
            .map(|(_, name)| name.clone())
            .collect()
    }

    pub fn object(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.objects.get(&(kind, name.to_owned()))
    }

    pub fn pod(&self, name: &str) -> &Value {
        self.object(Kind::Pod, name).unwrap()
    }

    pub fn uid(&self, kind: Kind, name: &str) -> String {
        self.object(kind, name).unwrap()["metadata"]["uid"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    pub fn restart_counts(&self) -> Value {
        self.object(Kind::LeaderWorkerSet, "x").unwrap()["metadata"]["annotations"]
            [annotation::GROUP_RESTART_COUNTS]
            .clone()
    }

    pub fn set_restart_counts(&mut self, counts: &str) {
        self.annotate_lws(annotation::GROUP_RESTART_COUNTS, counts);
    }

    /// Returns whether the pod has the finalizer of a group that exceeded `maxGroupRestarts`.
    pub fn is_retained(&self, pod: &str) -> bool {
        let finalizers = self.pod(pod)["metadata"]["finalizers"].as_array();
        finalizers.is_some_and(|list| list.contains(&json!(EXHAUSTED_FINALIZER)))
    }

    pub fn is_terminating(&self, kind: Kind, name: &str) -> bool {
        !self.object(kind, name).unwrap()["metadata"]["deletionTimestamp"].is_null()
    }

    /// Adds or replaces an object.
    pub fn add<T: Cached>(&mut self, object: Builder<T>) {
        self.put(T::KIND.unwrap(), object.json());
    }

    /// Adds or replaces an object that is given as JSON.
    pub fn put(&mut self, kind: Kind, mut object: Value) {
        self.last_resource_version += 1;
        object["metadata"]["namespace"] = json!("ns");
        object["metadata"]["resourceVersion"] = json!(self.last_resource_version.to_string());
        if object["metadata"]["creationTimestamp"].is_null() {
            object["metadata"]["creationTimestamp"] = json!(time(self.now_seconds).to_string());
        }
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        self.objects.insert((kind, name), object.clone());
        lws_fixtures::put_json(&mut self.cache, kind, object);
    }

    /// Merges `patch` into an object.
    pub fn edit(&mut self, kind: Kind, name: &str, patch: Value) {
        let mut object = self.object(kind, name).unwrap().clone();
        json_patch::merge(&mut object, &patch);
        self.put(kind, object);
    }

    pub fn edit_pod(&mut self, name: &str, patch: Value) {
        self.edit(Kind::Pod, name, patch);
    }

    pub fn set_phase(&mut self, pod: &str, phase: &str) {
        self.edit_pod(pod, json!({"status": {"phase": phase}}));
    }

    /// Merges `patch` into the live spec without creating a revision.
    pub fn edit_spec(&mut self, patch: Value) {
        self.edit(Kind::LeaderWorkerSet, "x", json!({"spec": patch}));
    }

    /// Marks an object as terminating.
    pub fn terminate(&mut self, kind: Kind, name: &str) {
        let at = time(self.now_seconds + 30).to_string();
        self.edit(kind, name, json!({"metadata": {"deletionTimestamp": at}}));
    }

    pub fn remove(&mut self, kind: Kind, name: &str) {
        if let Some(object) = self.objects.remove(&(kind, name.to_owned())) {
            lws_fixtures::delete_json(&mut self.cache, kind, object);
        }
    }

    /// Records a restart of the pod's container.
    pub fn restart(&mut self, name: &str) {
        self.edit_pod(
            name,
            json!({"status": {"containerStatuses": [restarted("c", 1)]}}),
        );
    }

    pub fn snapshot(&self, leader: &str) -> GroupSnapshot {
        observe(&key(leader), &self.cache).unwrap()
    }

    /// Plans group 0 as if decoding had dropped these parts of the spec.
    pub fn plan_with(&self, unsupported: Unsupported) -> Reconciled {
        let mut snapshot = self.snapshot("x-0");
        Arc::make_mut(snapshot.lws.as_mut().unwrap()).unsupported = unsupported;
        let plan = plan(&snapshot, time(self.now_seconds));
        Reconciled { plan }
    }

    /// Gives the worker StatefulSet of group 0 a policy that deletes its claims with it.
    pub fn endanger_claims(&mut self) {
        let spec = json!({
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
        });
        self.edit(Kind::StatefulSet, "x-0", json!({"spec": spec}));
    }

    /// Gives the StatefulSet `x-0` the labels and selector by which its set recognizes it.
    pub fn label_worker_sts(&mut self) {
        let labels = json!({label::NAME: "x", label::GROUP_INDEX: "0", label::GROUP_KEY: "key-0"});
        let patch =
            json!({"metadata": {"labels": labels}, "spec": {"selector": {"matchLabels": labels}}});
        self.edit(Kind::StatefulSet, "x-0", patch);
    }

    /// Adds a copy of the pod `original` under another name, with a merge patch applied.
    pub fn copy_pod(&mut self, original: &str, name: &str, patch: Value) {
        let mut pod = self.pod(original).clone();
        json_patch::merge(
            &mut pod,
            &json!({"metadata": {"name": name, "uid": name}, "spec": {"hostname": name}}),
        );
        json_patch::merge(&mut pod, &patch);
        self.put(Kind::Pod, pod);
    }

    /// Plans the group of `leader` and records the planned writes.
    pub fn reconcile(&mut self, leader: &str) -> Reconciled {
        let now = time(self.now_seconds);
        let plan = plan(&self.snapshot(leader), now);
        for step in &plan.plan.steps {
            self.record(&step.intent);
        }
        plan.record_outcome(&mut self.cache, &key(leader), true, now);
        Reconciled { plan }
    }

    /// Plans the group of `leader` as if its first write had a conflict.
    pub fn conflict(&mut self, leader: &str) {
        let now = time(self.now_seconds);
        let plan = plan(&self.snapshot(leader), now);
        plan.record_outcome(&mut self.cache, &key(leader), false, now);
    }

    fn record(&mut self, intent: &Intent) {
        let (kind, name) = (intent.target().kind, &*intent.target().key.name);
        let (uid, patch) = match intent {
            Intent::Create { body, .. } => {
                assert_eq!(self.object(kind, name), None, "{name} already exists");
                let mut object = (**body).clone();
                object["metadata"]["uid"] =
                    json!(format!("created#{}", self.last_resource_version));
                return self.put(kind, object);
            }
            Intent::Patch {
                precondition, body, ..
            } => (&precondition.uid, body.clone()),
            Intent::SetCondition {
                precondition,
                condition,
                ..
            } => {
                let stored = self.pod(name)["status"]["conditions"]
                    .as_array()
                    .into_iter()
                    .flatten();
                let others = stored.filter(|other| other["type"] != condition["type"]);
                let conditions: Vec<_> = others.chain([condition]).collect();
                (
                    &precondition.uid,
                    json!({"status": {"conditions": conditions}}),
                )
            }
            Intent::Delete { precondition, .. } => {
                let now = time(self.now_seconds).to_string();
                (
                    &precondition.uid,
                    json!({"metadata": {"deletionTimestamp": now}}),
                )
            }
            // Checks change nothing, and the disruption budget refuses every eviction.
            Intent::Verify { .. } | Intent::Evict { .. } => return,
            other => panic!("unexpected write: {other:?}"),
        };
        assert_eq!(uid.as_str(), self.uid(kind, name), "UID precondition");
        self.edit(kind, name, patch);
    }

    /// Reconciles the group of `leader` and asserts its writes.
    #[track_caller]
    pub fn assert_writes<const N: usize>(&mut self, leader: &str, expected: [impl ToString; N]) {
        let expected = expected.map(|write| write.to_string());
        assert_eq!(self.reconcile(leader).writes(), expected);
    }

    pub fn set_owners(&mut self, kind: Kind, name: &str, owners: &Value) {
        self.edit(kind, name, json!({"metadata": {"ownerReferences": owners}}));
    }

    pub fn label(&mut self, pod: &str, key: &str, value: &str) {
        self.edit_pod(pod, json!({"metadata": {"labels": {key: value}}}));
    }

    pub fn annotate_lws(&mut self, key: &str, value: &str) {
        let patch = json!({"metadata": {"annotations": {key: value}}});
        self.edit(Kind::LeaderWorkerSet, "x", patch);
    }

    pub fn annotate(&mut self, pod: &str, key: &str, value: &str) {
        self.edit_pod(pod, json!({"metadata": {"annotations": {key: value}}}));
    }
}

/// Asserts that a reconcile has no writes, events or errors.
#[track_caller]
pub fn assert_no_op(result: &Reconciled) {
    assert_eq!(
        (result.writes(), result.events(), result.errors()),
        (vec![], vec![], vec![])
    );
}

/// Asserts that a reconcile only requeues after `seconds`.
#[track_caller]
pub fn assert_waits(result: &Reconciled, seconds: u64) {
    assert_no_op(result);
    assert_eq!(result.requeue_seconds(), Some(seconds));
}

/// Asserts that a reconcile has no writes and this error.
#[track_caller]
pub fn assert_blocked(result: &Reconciled, error: &str) {
    assert_eq!((result.writes(), result.errors()), (vec![], vec![error]));
}

/// Builds the status of a container that restarted `count` times, last with exit code 137.
pub fn restarted(name: &str, count: i32) -> Value {
    json!({"name": name, "restartCount": count, "image": "i", "imageID": "i", "ready": true,
        "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled", "finishedAt": time(0).to_string()}}})
}

/// Describes a spec whose `restartPolicy` this version does not know.
pub fn unknown_restart_policy() -> Unsupported {
    let stored = json!({"leaderWorkerTemplate": {"restartPolicy": "Future"}});
    Unsupported::find(&stored, &json!({"leaderWorkerTemplate": {}}))
}
