//! The actions that scenarios are scripted with, and a builder for LeaderWorkerSet manifests.

use std::collections::VecDeque;
use std::time::Duration;

use lws_api::names::annotation as names;
use serde_json::{Value, json};

use super::ds_user::DsEdit;
use super::external_edits::ChildEdit;
pub use super::key;
use super::kubelet::{Event, UNREADY_LABEL};
use crate::apiserver::foreign_webhook::ForeignWebhook;
use crate::apiserver::{Cascade, Key, Kind, Store};
use crate::random::Rng;

/// A release of lws whose stored format differs from the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// 0.9.0.
    First,
    /// 1.0.0-lws.1.
    Second,
}

/// The work that the upgrade of a node pool has yet to begin.
#[derive(Clone, Debug, Default)]
pub struct PoolUpgrade {
    /// The nodes to drain, in order.
    pub old_nodes: VecDeque<&'static str>,
    /// The Nodes to add, one for each deleted node. If there are fewer, the last nodes get none.
    pub successors: VecDeque<(Key, Value)>,
    /// The most nodes that drain or boot at once.
    pub at_once: usize,
    /// Whether a node that has only terminating pods, or none, is drained before its turn.
    pub takes_empty_nodes_first: bool,
    /// The time from the deletion of a node until its successor accepts pods.
    pub boot: Duration,
    /// A check that a node must pass before its drain. Nodes that fail it keep their turn.
    pub may_drain: Option<fn(&Store, &str) -> bool>,
}

/// The number of pods that each of the three nodes can hold.
pub type NodeCapacity = [i64; 3];

/// A builder for the `spec` of a LeaderWorkerSet. The default has two groups of three pods.
#[derive(Clone, Debug)]
pub struct LwsSpec(pub Value);

impl Default for LwsSpec {
    fn default() -> Self {
        Self::new(2, 3)
    }
}

impl LwsSpec {
    /// Creates a spec with the image `v1`, `maxSurge: 0` and `maxUnavailable: 1`.
    pub fn new(replicas: i64, size: i64) -> Self {
        Self(json!({"replicas": replicas, "rolloutStrategy": {"type": "RollingUpdate"}}))
            .template(json!({"size": size}))
            .image("v1")
            .limits(0, 1)
            .partition(0)
    }

    /// Merges fields into the spec.
    pub fn with(mut self, fields: Value) -> Self {
        json_patch::merge(&mut self.0, &fields);
        self
    }

    /// Merges fields into `leaderWorkerTemplate`.
    pub fn template(self, fields: Value) -> Self {
        self.with(json!({"leaderWorkerTemplate": fields}))
    }

    /// Sets the image of all containers.
    pub fn image(self, image: &str) -> Self {
        let containers = json!([{"name": "main", "image": image}]);
        self.template(json!({"workerTemplate": {"spec": {"containers": containers}}}))
    }

    /// Sets `maxSurge` and `maxUnavailable`, each a number or a percentage.
    pub fn limits(self, surge: impl Into<Value>, unavailable: impl Into<Value>) -> Self {
        self.rolling_update(json!({"maxSurge": surge.into(), "maxUnavailable": unavailable.into()}))
    }

    /// Sets the rollout partition.
    pub fn partition(self, partition: i64) -> Self {
        self.rolling_update(json!({"partition": partition}))
    }

    fn rolling_update(self, fields: Value) -> Self {
        self.with(json!({"rolloutStrategy": {"rollingUpdateConfiguration": fields}}))
    }

    /// Sets `maxGroupRestarts`.
    pub fn max_restarts(self, restarts: u32) -> Self {
        self.template(json!({"maxGroupRestarts": restarts}))
    }

    /// Sets `restartBackoff`, in seconds.
    pub fn backoff(self, base: u32, cap: u32) -> Self {
        self.template(json!({"restartBackoff": {"baseSeconds": base, "capSeconds": cap}}))
    }

    /// Sets `groupIdentity: Hash`.
    pub fn hash(self) -> Self {
        self.with(json!({"groupIdentity": "Hash"}))
    }

    /// Builds the manifest of the LeaderWorkerSet `demo`.
    pub fn manifest(&self) -> Value {
        json!({
            "apiVersion": "leaderworkerset.x-k8s.io/v1",
            "kind": "LeaderWorkerSet",
            "metadata": {"name": "demo", "labels": {"team": "a"}},
            "spec": self.0,
        })
    }
}

/// One step of a scenario's script. Durations are in seconds.
#[derive(Clone, Debug)]
pub enum UserAction {
    /// Creates the LeaderWorkerSet `demo`, which must be valid.
    Apply(LwsSpec),
    /// Merge-patches the spec of `demo`.
    Edit(Value),
    /// Patches an object, bypassing admission.
    Patch(Key, Value),
    /// Patches an object through the admission webhooks.
    AdmittedPatch(Key, Value),
    /// Reads a set and writes it back, as a [client with upstream's types](crate::go_client) does.
    WriteBack(Key),
    /// Edits the children through the admission webhooks, which may deny some of the edits.
    EditChildren(ChildEdit),
    /// Installs, replaces or removes another mutating webhook.
    SetWebhook(Option<ForeignWebhook>),
    /// Deletes an object, optionally overriding its grace period.
    Delete(Key, Cascade, Option<i64>),
    /// Creates an object.
    Create(Key, Value),
    /// Edits the DisaggregatedSet or one of its scalers.
    EditDs(DsEdit),
    /// Waits until the DisaggregatedSet controller has observed this many successive combinations
    /// of its LeaderWorkerSets' replica counts.
    UntilRolloutStep(usize),
    /// Waits until fault injection has ended and the cluster has converged, then checks it.
    Settle,
    /// Ends the run, whether or not the cluster has converged.
    Stop,
    /// Waits until the stored objects meet a condition.
    Until(fn(&Store) -> bool),
    /// Waits until the pool upgrade has replaced every node, or a drain has timed out.
    UntilPoolUpgraded,
    /// Waits until the DisaggregatedSet or LeaderWorkerSet reports Available, even under faults.
    UntilAvailable,
    /// Waits like [`Self::UntilAvailable`], until the set also reports DisruptionProtected.
    UntilProtected,
    /// Starts `kubectl drain` for the node with this name. Requires `Setup::node_capacity`.
    Drain(&'static str),
    /// Makes a node schedulable again this long after its drain has ended. The script continues.
    UncordonAfterDrain(&'static str, u64),
    /// Interrupts the drain of a node, and uncordons it.
    CancelDrain(&'static str),
    /// Makes a node unreachable for a while.
    LoseNode(&'static str, u64),
    /// Deletes a Node for good, as a cloud does once its machine is gone.
    DeleteNode(&'static str),
    /// Drains these nodes, this many at once. Each is replaced within this many seconds.
    UpgradeNodes(Vec<&'static str>, usize, u64),
    /// Starts to replace nodes with new ones of other names. The script continues.
    UpgradePool(PoolUpgrade),
    /// Applies an action to the first of these nodes that has a pod of the first role, if any does.
    OnUsedNode(Vec<&'static str>, fn(&'static str) -> UserAction),
    /// Applies an action to the first of these nodes that has a matching pod, if any does.
    OnNodeOf(
        Vec<&'static str>,
        fn(&Value) -> bool,
        fn(&'static str) -> UserAction,
    ),
    /// Makes every later start of an image fail, or with `None` succeed again.
    SetImageFault(&'static str, Option<super::kubelet::ImageFault>),
    /// Makes the pods that now run on a node ignore SIGKILL. The node stays Ready.
    HangInDriver(&'static str),
    /// Breaks a GPU of a node for good.
    BreakGpu(&'static str, super::kubelet::GpuFault),
    /// Binds the pending pods to these nodes, which has an entry for each pod: group by group, the
    /// leader first. The layout is then the same for every seed.
    BindInOrder(Vec<&'static str>),
    /// Makes the node autoscaler replace the node with this name. Requires `Setup::node_capacity`.
    Drift(&'static str),
    /// Stops all managers, and with them the webhooks, for a while.
    StopAllManagers(u64),
    /// Lets time pass.
    Wait(u64),
    /// Stalls the manager's watch of a kind.
    StallWatch(Kind, u64),
    /// Applies a kubelet event to a pod.
    Pod(Key, Event),
    /// Disrupts the pod selected by its group (0 has the oldest leader) and its worker index.
    DisruptPod(usize, usize, PodFault),
    /// Restarts a container like [`Self::DisruptPod`], but counts only the groups of `demo` that
    /// serve, and wraps around.
    CrashServingGroup(usize, usize),
    /// Restarts the container of the youngest leader, if it is still loading.
    CrashLoadingLeader,
    /// Disrupts the pod with the lowest worker index on a node.
    DisruptPodOn(&'static str, PodFault),
    /// Kills the `lws-manager` replica that runs the controllers.
    CrashManager,
    /// Rewrites all objects as this release would have stored them, and restarts the manager.
    UpgradeFrom(Release),
    /// Shuts the active manager down gracefully. Requires leader election.
    StopManager,
    /// Changes the capacity of the nodes.
    SetCapacity(NodeCapacity),
    /// Changes the number of pods that the ResourceQuota admits.
    SetQuota(usize),
    /// Enables the autoscaler and sets the number of groups that the load needs.
    SetLoad(i64),
    /// Rejects all pod creations for a while.
    RejectPods(u64),
    /// Fails all of the manager's requests for a while.
    FailRequests(u64),
}

/// Returns the action that cordons or uncordons a node.
pub fn set_cordon(name: &str, is_cordoned: bool) -> UserAction {
    let patch = json!({"spec": {"unschedulable": is_cordoned.then_some(true)}});
    UserAction::Patch(Key::new(Kind::Node, "", name), patch)
}

/// A disruption of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodFault {
    /// Deletes the pod with its grace period.
    Delete,
    /// Deletes the pod immediately.
    ForceDelete,
    /// Applies a kubelet event.
    Event(Event),
    /// Applies a kubelet's failure event, unless the pod has not started or is terminating.
    IfRunning(Event),
    /// Sends one request to the Eviction API.
    RequestEviction,
    /// Makes the pod's node unreachable for this many seconds.
    NodeOutage(u64),
    /// Makes the kubelet of the pod's node report for this many seconds that it is shutting down.
    NodeShutdown(u64),
    /// Deletes the pod's Node, which registers again after this many seconds.
    NodeDeletion(u64),
    /// Makes the pod permanently unready.
    StayUnready,
    /// Makes the pod's container `log` unready until [`Self::SidecarUp`].
    SidecarDown,
    /// Lets the pod become ready again.
    SidecarUp,
    /// Sets the annotation that restarts a group that has exceeded `maxGroupRestarts`.
    Recover,
}

/// Returns the key of the LeaderWorkerSet that scenarios use.
pub fn demo() -> Key {
    key(Kind::LeaderWorkerSet, "demo")
}

/// Changes the image of all containers.
pub fn image(image: &str) -> UserAction {
    UserAction::Edit(LwsSpec(json!({})).image(image).0)
}

/// Changes the image of all roles of the DisaggregatedSet.
pub fn images(image: &'static str) -> UserAction {
    UserAction::EditDs(DsEdit::Images(image))
}

/// Changes the number of groups.
pub fn scale(replicas: i64) -> UserAction {
    UserAction::Edit(json!({"replicas": replicas}))
}

/// Changes the number of pods per group.
pub fn resize(size: i64) -> UserAction {
    UserAction::Edit(json!({"leaderWorkerTemplate": {"size": size}}))
}

/// Deletes an object with background propagation.
pub fn delete(key: Key) -> UserAction {
    UserAction::Delete(key, Cascade::Background, None)
}

/// Deletes a pod with its grace period.
pub fn delete_pod(name: &str) -> UserAction {
    delete(key(Kind::Pod, name))
}

/// Deletes a pod immediately.
pub fn force_delete_pod(name: &str) -> UserAction {
    UserAction::Delete(key(Kind::Pod, name), Cascade::Background, Some(0))
}

/// Replaces the finalizers of an object.
pub fn set_finalizers(key: Key, finalizers: &[&str]) -> UserAction {
    UserAction::Patch(key, json!({"metadata": {"finalizers": finalizers}}))
}

/// Makes a pod unready until [`allow_ready`].
pub fn keep_unready(name: &str) -> [UserAction; 2] {
    [
        UserAction::Patch(
            key(Kind::Pod, name),
            json!({"metadata": {"labels": {UNREADY_LABEL: "yes"}}}),
        ),
        UserAction::Pod(key(Kind::Pod, name), Event::Flap),
    ]
}

/// Lets a pod become ready again.
pub fn allow_ready(name: &str) -> UserAction {
    UserAction::Patch(
        key(Kind::Pod, name),
        json!({"metadata": {"labels": {UNREADY_LABEL: null}}}),
    )
}

/// Sets or removes the exclusive-topology annotation.
pub fn place_exclusively(enabled: bool) -> UserAction {
    let annotations = json!({names::EXCLUSIVE_TOPOLOGY: enabled.then_some("rack")});
    UserAction::Patch(demo(), json!({"metadata": {"annotations": annotations}}))
}

/// Returns a random edit of a LeaderWorkerSet with `groupIdentity: Ordinal`.
pub fn random_ordinal_edit(rng: &mut Rng) -> UserAction {
    let patch = LwsSpec(json!({}));
    match rng.u64(..6) {
        0 | 1 => scale(rng.i64(0..=3)),
        2 => image(rng.choose(&["v1", "v2", "v3"])),
        3 => resize(rng.i64(1..=3)),
        4 => UserAction::Edit(patch.limits(rng.i64(0..=2), rng.i64(1..=2)).0),
        _ => UserAction::Edit(patch.partition(rng.i64(0..=2)).0),
    }
}

/// Returns a random edit of a LeaderWorkerSet with `groupIdentity: Hash`.
pub fn random_hash_edit(rng: &mut Rng) -> UserAction {
    match rng.u64(..9) {
        0 | 1 => scale(rng.i64(0..=3)),
        2 | 3 => image(rng.choose(&["v1", "v2", "v3"])),
        4 => resize(rng.i64(1..=3)),
        5 => {
            let (unavailable, surge) = rng.choose(&[
                (json!(1), json!(0)),
                (json!(0), json!(1)),
                (json!(1), json!(1)),
                (json!(2), json!(0)),
                (json!("25%"), json!("25%")),
                (json!(0), json!("50%")),
                (json!("50%"), json!(0)),
            ]);
            UserAction::Edit(LwsSpec(json!({})).limits(surge, unavailable).0)
        }
        6 => {
            let policy = rng.choose(&["Immediate", "PostTermination"]);
            UserAction::Edit(json!({"groupReplacementPolicy": policy}))
        }
        7 => {
            let exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
            UserAction::Edit(json!({"placementPolicy": rng.random_bool(0.5).then_some(exclusive)}))
        }
        _ => place_exclusively(rng.random_bool(0.5)),
    }
}
