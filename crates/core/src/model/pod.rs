//! Pods.

pub(super) mod accelerators;
pub(super) mod blocked_container;
pub(super) mod cause;
pub(super) mod conditions;
pub(super) mod partial_readiness;
pub(super) mod scheduler_report;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use lws_api::names::{
    COMPUTE_DOMAIN_CLAIM, EXHAUSTED_FINALIZER, GROUP_READY, REPLACEMENT_GATE, TPU_RESOURCE,
    annotation, label,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use self::conditions::{DISRUPTION_TARGET, TERMINATION_TARGET};
use super::state::compute_domain::is_valid_name;
use super::state::recent_failures::truncate;
use super::{
    AwaitedClaim, BlockedContainer, ContainerFault, FOREGROUND_FINALIZER, Meta, ObjectKey,
    PartialReadiness, PodConditions, SchedulerReport, state, wire,
};

const DEFAULT_GRACE_PERIOD_SECONDS: u32 = 30;
const OVERDUE_AFTER: jiff::SignedDuration = jiff::SignedDuration::from_mins(1);
/// The message of a failed pod is truncated to this many characters, to bound the cache's memory.
/// The cause is at its start.
const MAX_FAILURE_MESSAGE_CHARS: usize = 256;
/// The size limit, in bytes, for the cached terms of a pod's preferred node affinity.
const MAX_NODE_PREFERENCES_BYTES: usize = 4096;

/// The stage of a pod's lifecycle, from `status.phase`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Phase {
    /// Not all containers have started, or the phase is not set yet.
    #[default]
    Pending,
    /// At least one container runs.
    Running,
    /// All containers exited successfully.
    Succeeded,
    /// All containers exited, and at least one failed.
    Failed,
    /// The node is unreachable, or the phase is not recognized.
    Unknown,
}

/// A restarted container and its last termination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    /// The name of the container in the pod's spec.
    pub container: Box<str>,
    /// Whether the container is an init container or a sidecar.
    pub init: bool,
    /// Whether this is an init container or sidecar that failed before the pod's regular containers
    /// started. This field is not serialized.
    #[serde(skip)]
    pub is_init_retry: bool,
    /// The number of restarts since the pod was created (`restartCount`).
    pub count: i32,
    /// `lastState.terminated.exitCode`, or `None` if the kubelet reports no last termination.
    pub exit_code: Option<i32>,
    /// `lastState.terminated.reason`, such as `OOMKilled`.
    pub reason: Box<str>,
    /// The last characters of `lastState.terminated.message`.
    pub message: Box<str>,
    /// `lastState.terminated.finishedAt`, from the node's clock.
    pub finished: Option<jiff::Timestamp>,
}

/// The cached fields of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// `spec.hostname`, empty if absent.
    pub hostname: Box<str>,
    /// `spec.subdomain`, empty if absent.
    pub subdomain: Box<str>,
    /// `spec.nodeName`, empty while unscheduled.
    pub node: Box<str>,
    /// `status.nominatedNodeName` while the pod is unscheduled, otherwise empty. The scheduler
    /// tries this node first, and reserves the pod's resources there against pods of equal or lower
    /// priority.
    pub nominated_node: Box<str>,
    /// Names of `spec.schedulingGates`.
    pub gates: Box<[Box<str>]>,
    /// The terms of the preferred node affinity as a JSON list, up to 4 KiB. They can change only
    /// while the pod has a scheduling gate. So to save memory, this is `None` unless the pod has
    /// [the gate of lws](Self::is_gated).
    pub node_preferences: Option<Box<str>>,
    /// `spec.schedulingGroup.podGroupName`, empty if absent.
    pub scheduling_group: Box<str>,
    /// The name of the ComputeDomain that the pod claims, or else the name in its
    /// `compute-domain-name` annotation. Empty if there is neither.
    pub compute_domain: Box<str>,
    /// Whether `spec.readinessGates` lists `group-ready`, which keeps the pod unready until the
    /// rest of its group is ready.
    pub has_group_gate: bool,
    /// The names of the pod's PersistentVolumeClaims. To save memory, they are cached only for a
    /// terminating pod.
    pub claims: Box<[Box<str>]>,
    /// Whether `deletionGracePeriodSeconds` is 0. The deletion then waits only for finalizers, and
    /// no longer for the kubelet.
    pub awaits_only_finalizers: bool,
    /// Whether a container or init container requests TPUs.
    pub requests_tpus: bool,
    /// The number of GPUs, TPUs and similar devices that the pod gets from device plugins.
    pub accelerators: u32,
    /// `status.phase`, which is `Pending` until the kubelet reports one.
    pub phase: Phase,
    /// Whether the condition `Ready` is True.
    pub ready: bool,
    /// The time at which condition `Ready` last changed its status.
    pub ready_transition: Option<jiff::Timestamp>,
    /// Whether the condition `ContainersReady` is True.
    pub containers_ready: bool,
    /// The names of the ready and the unready containers, if the pod has both.
    pub partial_readiness: Option<Box<PartialReadiness>>,
    /// The transition time of `PodScheduled`, if it is False with the reason `Unschedulable`.
    pub unschedulable_since: Option<jiff::Timestamp>,
    /// Whether the condition `PodScheduled` is False for a reason other than a scheduling gate.
    pub scheduling_failed: bool,
    /// The parsed message of the `PodScheduled` condition, if scheduling has failed.
    pub scheduler_report: Option<Box<SchedulerReport>>,
    /// The missing ResourceClaim that keeps the scheduler from trying the pod.
    pub awaited_claim: Option<Box<AwaitedClaim>>,
    /// The status of the `group-ready` condition, or `None` if it was never set. A pod with that
    /// readiness gate can be Ready only while this is `Some(true)`.
    pub group_ready: Option<bool>,
    /// The status of every condition, for the rules of a failure policy.
    pub conditions: PodConditions,
    /// `spec.terminationGracePeriodSeconds`, 30 if absent.
    pub grace_period_seconds: u32,
    /// `spec.priority`, 0 if absent.
    pub priority: i32,
    /// The init containers and containers that have restarted.
    pub restarts: Box<[Restart]>,
    /// The first container that the kubelet fails to start, if there is one.
    pub blocked_container: Option<Box<BlockedContainer>>,
    /// The name of the init container that the pod waits for. Sidecars do not count.
    pub running_init_container: Option<Box<str>>,
    /// The ID of the first device that `allocatedResourcesStatus` reports as Unhealthy (KEP-4680).
    pub unhealthy_device: Option<Box<str>>,
    /// `status.reason`, or the reason for which the cluster or Kueue removes the pod. Empty if
    /// there is none.
    pub reason: Box<str>,
    /// The first characters of `status.message`, in which the kubelet says why the pod failed.
    /// Empty unless the phase is `Failed`.
    pub failure_message: Box<str>,
    /// Whether the kubelet refused to run the pod, for example with the reason
    /// `UnexpectedAdmissionError` or `OutOfcpu`. After a restart, a kubelet can also reject a pod
    /// that was running.
    pub is_rejected: bool,
}

impl Pod {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Returns `spec.hostname`, or else the pod's name. A leader's worker StatefulSet is named
    /// after this value.
    pub(crate) fn hostname_or_name(&self) -> &str {
        if self.hostname.is_empty() {
            &self.key().name
        } else {
            &self.hostname
        }
    }

    /// Returns whether the `worker-index` label is `0`.
    pub fn is_leader(&self) -> bool {
        self.meta.label(label::WORKER_INDEX) == "0"
    }

    /// Returns the number of pods in this pod's group, as of the pod's creation. The size in the
    /// current spec may differ.
    pub fn group_size(&self) -> Option<u32> {
        state::group_size(&self.meta)
    }

    /// Returns whether the pod's group has `groupIdentity: Hash`.
    pub fn is_hash(&self) -> bool {
        state::has_hash_identity(&self.meta)
    }

    /// Returns whether the pod has the `group-replacement` scheduling gate. lws uses the gate to
    /// delay a new leader, for example until the pods of the old group have exited. A leader is
    /// *admitted* once the gate is removed.
    pub fn is_gated(&self) -> bool {
        self.gates
            .iter()
            .any(|gate| gate.as_ref() == REPLACEMENT_GATE)
    }

    /// Returns whether the pod has a scheduling gate that lws does not manage, such as Kueue's.
    pub fn has_foreign_gate(&self) -> bool {
        self.foreign_gate().is_some()
    }

    /// Returns the first scheduling gate that lws does not manage.
    pub fn foreign_gate(&self) -> Option<&str> {
        self.gates
            .iter()
            .map(AsRef::as_ref)
            .find(|gate| *gate != REPLACEMENT_GATE)
    }

    /// Returns the name of the pod's Volcano PodGroup, or an empty string.
    pub fn volcano_group(&self) -> &str {
        self.meta.annotation(annotation::VOLCANO_GROUP_NAME)
    }

    /// Returns the name of the pod's native or Volcano PodGroup.
    pub fn gang(&self) -> Option<&str> {
        [&self.scheduling_group, self.volcano_group()]
            .into_iter()
            .find(|name| !name.is_empty())
    }

    /// Returns whether this leader's group is *exhausted*: it failed after using all its
    /// `maxGroupRestarts`, or it matched a `FailGroup` rule.
    ///
    /// lws deletes the pods of an exhausted group, but holds the pod objects with a finalizer. They
    /// use no resources, and they block a replacement until lws removes the finalizer.
    pub fn is_exhausted(&self) -> bool {
        state::is_exhausted(&self.meta)
    }

    /// Returns whether this leader's group has failed, and will be recreated when its restart
    /// backoff ends.
    pub fn is_recreate_pending(&self) -> bool {
        state::is_recreate_pending(&self.meta)
    }

    /// Returns whether this leader's annotations record that its group has failed. The group is
    /// then about to be recreated, or may not restart again.
    pub fn has_failed_group(&self) -> bool {
        self.is_recreate_pending() || self.is_exhausted() || state::has_failure(&self.meta)
    }

    /// Returns whether the pod is assigned to a node.
    pub fn is_bound(&self) -> bool {
        !self.node.is_empty()
    }

    /// Returns the time at which the pod was bound to its node. A pod that is created with
    /// `nodeName` bypasses the scheduler, so its creation time is returned.
    pub(crate) fn bound_at(&self) -> Option<jiff::Timestamp> {
        let scheduled = self.conditions.scheduled_at();
        scheduled.or(self.meta.creation_timestamp)
    }

    /// Returns whether the scheduler has tried and failed to place this pod.
    pub fn is_unschedulable(&self) -> bool {
        self.phase == Phase::Pending && self.scheduling_failed && !self.meta.is_terminating()
    }

    /// Returns whether the pod waits for Kubernetes to create a ResourceClaim from one of the
    /// user's ResourceClaimTemplates. This is briefly true of every new pod with a claim template,
    /// and stays true if a quota rejects the claim.
    pub fn lacks_claim(&self) -> bool {
        matches!(
            self.awaited_claim.as_deref(),
            Some(AwaitedClaim::Template(_))
        ) && !self.meta.is_terminating()
    }

    /// Returns whether Volcano has seen the pod but has not looked for a node, typically because
    /// its queue has not admitted the PodGroup. Only the message of the `PodScheduled` condition
    /// shows this.
    pub fn is_held_by_volcano(&self) -> bool {
        self.report().is_some_and(|it| it.is_not_admitted)
    }

    /// Returns the parsed message of the `PodScheduled` condition, if the pod is unschedulable.
    pub(crate) fn report(&self) -> Option<&SchedulerReport> {
        if !self.is_unschedulable() {
            return None;
        }
        self.scheduler_report.as_deref()
    }

    /// Returns whether this is a leader whose containers are ready, but whose `group-ready`
    /// readiness gate still waits for the workers.
    pub fn awaits_workers(&self) -> bool {
        self.has_group_gate
            && self.containers_ready
            && self.group_ready != Some(true)
            && self.is_leader()
    }

    /// Returns whether the pod's status shows a [problem](super::Cause) that keeps it from running,
    /// such as a missing image or another program's scheduling gate. A lack of nodes does not
    /// count.
    pub fn is_blocked(&self) -> bool {
        let has_cause = self.has_foreign_gate()
            || self.awaited_claim.is_some()
            || self.blocked_container.is_some()
            || self.running_init_container.is_some()
            || self.lacks_sandbox()
            || self.awaits_workers();
        has_cause && !self.meta.is_terminating() && !self.is_terminal()
    }

    /// Returns whether a container cannot be pulled or started, or a leader's container keeps
    /// crashing. Crashes of a worker do not count, because a worker may crash just because its
    /// leader is still loading.
    pub fn cannot_start(&self) -> bool {
        let fault = self.blocked_container.as_ref().map(|it| &it.fault);
        fault.is_some_and(|it| self.is_leader() || !matches!(it, ContainerFault::Crash(_)))
    }

    /// Returns whether the pod is `Running` and `Ready`.
    pub fn is_running_and_ready(&self) -> bool {
        self.phase == Phase::Running && self.ready
    }

    /// Returns whether the pod is ready, regardless of the rest of its group. For a pod with the
    /// `group-ready` readiness gate, this reads `ContainersReady` instead of `Ready`.
    pub fn is_ready_without_group(&self) -> bool {
        if self.has_group_gate {
            self.containers_ready
        } else {
            self.ready
        }
    }

    /// Returns whether the pod is `Running` and ready, [regardless of the rest of its
    /// group](Self::is_ready_without_group).
    pub fn is_running_and_ready_without_group(&self) -> bool {
        self.phase == Phase::Running && self.is_ready_without_group()
    }

    /// Returns whether the phase is `Failed` or `Succeeded`, as after a node-pressure eviction.
    pub fn is_terminal(&self) -> bool {
        matches!(self.phase, Phase::Failed | Phase::Succeeded)
    }

    /// Returns the earliest time at which an eviction or preemption may have stopped a container of
    /// the pod.
    ///
    /// That is normally the time of the `DisruptionTarget` condition. But the kubelet adds the
    /// condition only after the containers have exited. So if the kubelet stopped the pod, the
    /// result is one grace period earlier.
    pub fn earliest_disruption(&self) -> Option<jiff::Timestamp> {
        let reported = self.conditions.disrupted_at()?;
        if !matches!(
            &*self.reason,
            "Evicted" | "Preempting" | "Terminated" | "TerminationByKubelet"
        ) {
            return Some(reported);
        }
        reported.checked_sub(self.grace_period()).ok()
    }

    /// Returns whether the pod is terminating, and its deletion no longer waits for its containers
    /// to stop.
    pub fn has_exited(&self) -> bool {
        self.meta.is_terminating() && (self.awaits_only_finalizers || self.is_terminal())
    }

    /// Returns whether the pod [has exited](Self::has_exited), but another program's finalizer
    /// still holds the object.
    ///
    /// Waiting for this pod to disappear could deadlock. For example, a batch scheduler keeps its
    /// finalizer on each pod of a job until all of them have ended.
    pub fn is_held_by_finalizer(&self) -> bool {
        self.has_exited() && self.foreign_finalizer().is_some()
    }

    /// Returns the first finalizer that belongs to neither lws nor the garbage collector.
    pub fn foreign_finalizer(&self) -> Option<&str> {
        let known = [EXHAUSTED_FINALIZER, FOREGROUND_FINALIZER, "orphan"];
        self.meta
            .finalizers
            .iter()
            .find(|name| !known.contains(name))
    }

    /// Returns whether this is an exited leader whose foreground deletion waits only for its
    /// dependents.
    pub fn awaits_only_dependents(&self) -> bool {
        self.is_leader()
            && self.awaits_only_finalizers
            && self.meta.has_finalizer(FOREGROUND_FINALIZER)
            && !self.is_held_by_finalizer()
    }

    /// Returns `terminationGracePeriodSeconds`.
    pub fn grace_period(&self) -> jiff::SignedDuration {
        jiff::SignedDuration::from_secs(self.grace_period_seconds.into())
    }

    /// Returns the time at which the pod's deletion was requested: `deletionTimestamp` minus the
    /// grace period in the pod's spec.
    pub fn deleted_at(&self) -> Option<jiff::Timestamp> {
        let deadline = self.meta.deletion_timestamp?;
        Some(
            deadline
                .checked_sub(self.grace_period())
                .unwrap_or(deadline),
        )
    }

    /// Returns the time at which a terminating pod becomes *overdue*: one minute after its grace
    /// period ends.
    pub fn overdue_at(&self) -> Option<jiff::Timestamp> {
        let deadline = self.meta.deletion_timestamp?;
        deadline.checked_add(OVERDUE_AFTER).ok()
    }

    /// Returns whether the pod has a node, but the kubelet has not yet reported its sandbox as
    /// ready. The kubelet may report that only after it has pulled the images.
    pub fn lacks_sandbox(&self) -> bool {
        self.phase == Phase::Pending
            && self.is_bound()
            && self.conditions.has("PodReadyToStartContainers", "False")
    }

    /// Returns whether a container or init container of a pending or running pod has restarted.
    pub fn has_restarted(&self) -> bool {
        !self.restarts.is_empty() && matches!(self.phase, Phase::Pending | Phase::Running)
    }
}

impl From<wire::WirePod> for Pod {
    fn from(pod: wire::WirePod) -> Self {
        let spec = pod.spec.unwrap_or_default();
        let status = pod.status.unwrap_or_default();
        let reported = |kind: &str| status.conditions.iter().flatten().find(|c| c.type_ == kind);
        let condition = |kind: &str| reported(kind).filter(|c| c.status == "True");
        let mut conditions = status.conditions.iter().flatten();
        let unscheduled = conditions.find(|c| c.type_ == "PodScheduled" && c.status == "False");
        let failure = unscheduled.filter(|c| c.reason.as_deref() != Some("SchedulingGated"));
        let conditions = PodConditions::new(status.conditions.as_deref().unwrap_or_default());
        let removal = condition(DISRUPTION_TARGET).or(condition(TERMINATION_TARGET));
        let disruption = removal.and_then(|c| c.reason.clone());
        // The channel of a ComputeDomain is no scarce device.
        let mut device_claims = spec.resource_claims.iter().flatten();
        let claims_devices = device_claims.any(|it| it.name != COMPUTE_DOMAIN_CLAIM);
        Self {
            restarts: restarts(&spec, &status),
            blocked_container: BlockedContainer::first(&status),
            running_init_container: running_init_container(&spec, &status),
            unhealthy_device: unhealthy_device(&status),
            awaited_claim: AwaitedClaim::of(&spec, &status, failure.is_some()),
            partial_readiness: PartialReadiness::new(&spec, &status),
            is_rejected: removal.is_none() && is_rejected(&status),
            failure_message: failure_message(&status),
            has_group_gate: spec
                .readiness_gates
                .iter()
                .flatten()
                .any(|gate| gate.condition_type == GROUP_READY),
            claims: claims(&pod.metadata.meta, &spec),
            compute_domain: compute_domain(&pod.metadata.meta, &spec),
            awaits_only_finalizers: pod.metadata.object_meta.deletion_grace_period_seconds
                == Some(0),
            meta: pod.metadata.meta,
            requests_tpus: requests_tpus(&spec),
            accelerators: accelerators::count(&spec),
            node_preferences: node_preferences(&spec),
            hostname: spec.hostname.unwrap_or_default().into(),
            subdomain: spec.subdomain.unwrap_or_default().into(),
            nominated_node: match spec.node_name.as_deref() {
                None | Some("") => status
                    .nominated_node_name
                    .as_deref()
                    .unwrap_or_default()
                    .into(),
                Some(_) => Box::default(),
            },
            node: spec.node_name.unwrap_or_default().into(),
            gates: spec
                .scheduling_gates
                .into_iter()
                .flatten()
                .map(|gate| gate.name.into())
                .collect(),
            scheduling_group: spec
                .scheduling_group
                .and_then(|group| group.pod_group_name)
                .unwrap_or_default()
                .into(),
            phase: phase(status.phase.as_deref()),
            ready: condition("Ready").is_some(),
            ready_transition: reported("Ready")
                .and_then(|c| Some(c.last_transition_time.as_ref()?.0)),
            containers_ready: condition("ContainersReady").is_some(),
            unschedulable_since: unscheduled
                .filter(|c| c.reason.as_deref() == Some("Unschedulable"))
                .and_then(|c| Some(c.last_transition_time.as_ref()?.0)),
            scheduling_failed: failure.is_some(),
            scheduler_report: failure
                .and_then(|c| c.message.as_deref())
                .map(|message| Box::new(SchedulerReport::parse(message, claims_devices))),
            group_ready: reported(GROUP_READY).map(|c| c.status == "True"),
            conditions,
            priority: spec.priority.unwrap_or_default(),
            grace_period_seconds: spec
                .termination_grace_period_seconds
                .map_or(DEFAULT_GRACE_PERIOD_SECONDS, |seconds| {
                    seconds.max(0).try_into().unwrap_or(u32::MAX)
                }),
            reason: status
                .reason
                .clone()
                .filter(|r| !r.is_empty())
                .or(disruption)
                .unwrap_or_default()
                .into(),
        }
    }
}

fn is_sidecar(spec: &wire::PodSpec, container: &str) -> bool {
    spec.init_containers.iter().flatten().any(|declared| {
        declared.name.as_deref() == Some(container)
            && declared.restart_policy.as_deref() == Some("Always")
    })
}

fn running_init_container(spec: &wire::PodSpec, status: &wire::PodStatus) -> Option<Box<str>> {
    let all = status.init_container_statuses.iter().flatten();
    let mut running = all.filter(|it| it.state.as_ref().is_some_and(|it| it.running.is_some()));
    let container = running.find(|it| !is_sidecar(spec, &it.name))?;
    Some(container.name.as_str().into())
}

fn unhealthy_device(status: &wire::PodStatus) -> Option<Box<str>> {
    let containers = [&status.init_container_statuses, &status.container_statuses];
    let containers = containers.into_iter().flatten().flatten();
    let resources = containers.flat_map(|it| it.allocated_resources_status.iter().flatten());
    let mut devices = resources.flat_map(|it| it.resources.iter().flatten());
    let device = devices.find(|it| it.health.as_deref() == Some("Unhealthy"))?;
    Some(truncate(&device.resource_id).into())
}

fn claims(meta: &Meta, spec: &wire::PodSpec) -> Box<[Box<str>]> {
    if !meta.is_terminating() {
        return Box::default();
    }
    let mut names = Vec::new();
    for volume in spec.volumes.iter().flatten() {
        if let Some(source) = &volume.persistent_volume_claim {
            names.push(source.claim_name.as_str().into());
        } else if volume.ephemeral.is_some() {
            // Kubernetes names the claim of an ephemeral volume after the pod and the volume.
            names.push(format!("{}-{}", meta.key.name, volume.name).into());
        }
    }
    names.into()
}

fn compute_domain(meta: &Meta, spec: &wire::PodSpec) -> Box<str> {
    let mut claims = spec.resource_claims.iter().flatten();
    claims
        .find(|claim| claim.name == COMPUTE_DOMAIN_CLAIM)
        .and_then(|channel| channel.resource_claim_template_name.as_deref())
        .filter(|name| is_valid_name(name))
        .or_else(|| state::compute_domain::name(meta))
        .unwrap_or_default()
        .into()
}

fn node_preferences(spec: &wire::PodSpec) -> Option<Box<str>> {
    let mut gates = spec.scheduling_gates.iter().flatten();
    if !gates.any(|gate| gate.name == REPLACEMENT_GATE) {
        return None;
    }
    let affinity = spec.affinity.as_ref();
    let terms = affinity.and_then(|it| it.node_affinity.as_ref()?.preferred.as_ref());
    let terms: Vec<&RawValue> = serde_json::from_str(terms.map_or("[]", |it| it.get())).ok()?;
    let (mut kept, mut bytes_left) = (Vec::new(), MAX_NODE_PREFERENCES_BYTES);
    for term in terms {
        if let Some(rest) = bytes_left.checked_sub(term.get().len()) {
            kept.push(term.get());
            bytes_left = rest;
        }
    }
    Some(format!("[{}]", kept.join(",")).into())
}

fn phase(text: Option<&str>) -> Phase {
    match text {
        None | Some("" | "Pending") => Phase::Pending,
        Some("Running") => Phase::Running,
        Some("Succeeded") => Phase::Succeeded,
        Some("Failed") => Phase::Failed,
        Some(_) => Phase::Unknown,
    }
}

fn failure_message(status: &wire::PodStatus) -> Box<str> {
    match (phase(status.phase.as_deref()), &status.message) {
        (Phase::Failed, Some(text)) => text
            .trim()
            .chars()
            .take(MAX_FAILURE_MESSAGE_CHARS)
            .collect(),
        _ => Box::default(),
    }
}

/// Returns whether the kubelet refused to run the pod. Rejections have no fixed list of reasons, so
/// a failed pod counts as rejected unless its reason is known to mean something else.
fn is_rejected(status: &wire::PodStatus) -> bool {
    if phase(status.phase.as_deref()) != Phase::Failed {
        return false;
    }
    match status.reason.as_deref() {
        // A deleted pod fails without a reason when its containers exit. That is not a rejection.
        None | Some("") => false,
        // These reasons are not rejections, because the kubelet gives them only to pods that it has
        // admitted.
        Some("DeadlineExceeded" | "NodeLost" | "Preempting" | "Terminated") => false,
        // A node under pressure uses this reason both to evict running pods and to reject new ones.
        // A rejected pod has no container statuses.
        Some("Evicted") => status.container_statuses.iter().flatten().next().is_none(),
        Some(_) => true,
    }
}

fn restarts(spec: &wire::PodSpec, status: &wire::PodStatus) -> Box<[Restart]> {
    let init = status.init_container_statuses.iter().flatten();
    let regular = status.container_statuses.iter().flatten();
    let mut restarts: Box<[Restart]> = init
        .map(|container| (container, true))
        .chain(regular.map(|container| (container, false)))
        .filter(|(container, _)| container.restart_count > 0)
        .map(|(container, is_init)| restart(container, is_init))
        .collect();
    for restart in restarts.iter_mut().filter(|restart| restart.init) {
        restart.is_init_retry = precedes_containers(spec, status, restart);
    }
    restarts
}

/// Returns whether the init container of `restart` failed before the regular containers started.
/// Only a sidecar can fail later.
fn precedes_containers(spec: &wire::PodSpec, status: &wire::PodStatus, restart: &Restart) -> bool {
    if !is_sidecar(spec, &restart.container) || phase(status.phase.as_deref()) == Phase::Pending {
        return true;
    }
    let first_start = status
        .container_statuses
        .iter()
        .flatten()
        .filter_map(|container| container.state.as_ref()?.running.as_ref())
        .filter_map(|running| Some(running.started_at.as_ref()?.0))
        .min();
    match (restart.finished, first_start) {
        (Some(failed), Some(started)) => failed < started,
        (None, _) | (_, None) => false,
    }
}

fn restart(container: &wire::ContainerStatus, init: bool) -> Restart {
    let terminated = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    Restart {
        container: container.name.as_str().into(),
        init,
        is_init_retry: false,
        count: container.restart_count,
        exit_code: terminated.map(|state| state.exit_code),
        reason: terminated
            .and_then(|state| state.reason.as_deref())
            .unwrap_or_default()
            .into(),
        message: terminated
            .and_then(|state| state.message.as_deref())
            .map_or("", truncate)
            .into(),
        finished: terminated
            .and_then(|state| state.finished_at.as_ref())
            .map(|time| time.0),
    }
}

fn requests_tpus(spec: &wire::PodSpec) -> bool {
    let has_tpus = |list: Option<&BTreeMap<String, Quantity>>| {
        list.and_then(|l| l.get(TPU_RESOURCE))
            .is_some_and(|amount| is_positive(&amount.0))
    };
    let containers = spec.containers.iter().chain(&spec.init_containers);
    containers
        .flatten()
        .filter_map(|c| c.resources.as_ref())
        .any(|r| has_tpus(r.limits.as_ref()) || has_tpus(r.requests.as_ref()))
}

/// Returns whether a resource quantity has a non-zero digit before its suffix or exponent.
pub(crate) fn is_positive(quantity: &str) -> bool {
    let mut number = quantity
        .chars()
        .take_while(|c| c.is_ascii_digit() || matches!(c, '+' | '-' | '.'));
    number.any(|c| matches!(c, '1'..='9'))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{self, decode};

    fn pod(status: Value) -> Pod {
        testing::pod("x-0").status(status).build()
    }

    #[test]
    fn restarts_count_only_in_pending_or_running_pods() {
        let containers = |count: i32| json!([{"name": "c", "restartCount": count}]);
        for (phase, count, restarted) in [
            ("Running", 0, false),
            ("Running", 1, true),
            ("Pending", 1, true),
            ("Failed", 3, false),
            ("Succeeded", 1, false),
        ] {
            let normal = pod(json!({"phase": phase, "containerStatuses": containers(count)}));
            assert_eq!(normal.has_restarted(), restarted, "{phase} {count}");
            let init = pod(json!({"phase": phase, "initContainerStatuses": containers(count)}));
            assert_eq!(init.has_restarted(), restarted, "init {phase} {count}");
            let ephemeral =
                pod(json!({"phase": phase, "ephemeralContainerStatuses": containers(count)}));
            assert!(!ephemeral.has_restarted(), "ephemeral {phase} {count}");
        }
    }

    #[test]
    fn group_ready_is_unknown_until_it_is_written() {
        let with = |conditions: Value| pod(json!({"conditions": conditions})).group_ready;
        let written = |status: &str| json!([{"type": GROUP_READY, "status": status}]);
        assert_eq!(with(json!([{"type": "Ready", "status": "True"}])), None);
        assert_eq!(with(written("True")), Some(true));
        assert_eq!(with(written("False")), Some(false));
    }

    #[test]
    fn keeps_every_restarted_container() {
        let terminated = |name: &str, at: &str, code: i32| {
            json!({"name": name, "restartCount": 1, "lastState": {"terminated":
                {"exitCode": code, "reason": "OOMKilled", "finishedAt": at}}})
        };
        let statuses = [
            terminated("a", "2026-01-01T00:00:01Z", 1),
            terminated("b", "2026-01-01T00:00:09Z", 137),
            terminated("c", "2026-01-01T00:00:05Z", 2),
        ];
        let restarts = pod(json!({"phase": "Running", "containerStatuses": statuses})).restarts;
        assert_eq!(restarts.len(), 3);
        let restart = &restarts[1];
        assert_eq!(
            (
                restart.container.as_ref(),
                restart.exit_code,
                restart.reason.as_ref()
            ),
            ("b", Some(137), "OOMKilled")
        );
    }

    #[test]
    fn status_reason_takes_precedence_over_disruption_target() {
        let disrupted = json!([{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]);
        for (reason, expected) in [
            (None, "PreemptionByScheduler"),
            (Some("Evicted"), "Evicted"),
        ] {
            let pod = pod(json!({"reason": reason, "conditions": disrupted}));
            assert_eq!(&*pod.reason, expected);
        }
    }

    #[test]
    fn recognizes_non_zero_quantities() {
        for (amount, positive) in [
            ("4", true),
            ("+1k", true),
            ("10", true),
            ("0.5", true),
            ("", false),
            ("0", false),
            ("0.0", false),
            ("0e3", false),
            ("-0Mi", false),
        ] {
            assert_eq!(is_positive(amount), positive, "{amount}");
        }
    }

    #[test]
    fn detects_tpus_in_containers_and_init_containers() {
        let resources = |kind: &str| json!({"name": "c", "resources": {kind: {TPU_RESOURCE: "1"}}});
        for (spec, has_tpus) in [
            (json!({"containers": [resources("limits")]}), true),
            (
                json!({"containers": [{"name": "a"}, resources("requests")]}),
                true,
            ),
            (
                json!({"containers": [], "initContainers": [resources("limits")]}),
                true,
            ),
            (
                json!({"containers": [{"name": "a", "resources": {"limits": {"cpu": "1"}}}]}),
                false,
            ),
            (
                json!({"containers": [], "ephemeralContainers": [resources("limits")]}),
                false,
            ),
        ] {
            let pod: Pod = decode(json!({"spec": spec}));
            assert_eq!(pod.requests_tpus, has_tpus, "{spec}");
        }
    }
}
