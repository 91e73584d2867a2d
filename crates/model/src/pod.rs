//! Pods.

pub(super) mod accelerators;
pub(super) mod blocked_container;
pub(super) mod cause;
pub(super) mod conditions;
pub(super) mod decode;
pub(super) mod partial_readiness;
pub(super) mod restart;
pub(super) mod scheduler_report;

use lws_api::names::{EXHAUSTED_FINALIZER, REPLACEMENT_GATE, annotation, label};

use self::restart::Restart;
use super::{
    AwaitedClaim, BlockedContainer, ContainerFault, FOREGROUND_FINALIZER, Meta, ObjectKey,
    PartialReadiness, PodConditions, SchedulerReport, state,
};

const OVERDUE_AFTER: jiff::SignedDuration = jiff::SignedDuration::from_mins(1);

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
    pub fn hostname_or_name(&self) -> &str {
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
    pub fn report(&self) -> Option<&SchedulerReport> {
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
        self.lacks_container() || (self.is_leader() && self.blocked_container.is_some())
    }

    /// Returns whether a container cannot be pulled or created, as opposed to crashing.
    pub fn lacks_container(&self) -> bool {
        let fault = self.blocked_container.as_ref().map(|it| &it.fault);
        fault.is_some_and(|it| !matches!(it, ContainerFault::Crash(_)))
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
