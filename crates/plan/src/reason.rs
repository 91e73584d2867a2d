//! The reasons for which the controllers write.

/// The reason for a write. Its snake_case name appears in logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Reason {
    /// No ControllerRevision stores the template.
    RevisionMissing,
    /// The number or change cause of the current ControllerRevision is out of date.
    RevisionDiffers,
    /// A rollout has completed, so older ControllerRevisions are deleted.
    RevisionObsolete,
    /// The StatefulSet or Deployment of the leader pods does not exist.
    LeaderWorkloadMissing,
    /// The StatefulSet or Deployment of the leader pods differs from the desired state.
    LeaderWorkloadDiffers,
    /// The cached copy of an owner or scaler is confirmed with the API server, before a write that
    /// depends on it, such as an adoption or a scale-down.
    OwnerCheck,
    /// An object that has lost its owner reference is adopted.
    OrphanAdopted,
    /// An object that has lost its owner reference cannot be reused, and is deleted.
    OrphanObsolete,
    /// A duplicate StatefulSet or Deployment is deleted. It comes from kubernetes-sigs/lws v0.10,
    /// and runs the set's pods a second time.
    WorkloadDuplicated,
    /// A worker StatefulSet is repaired: its retention policy would delete volume claims, or it has
    /// inherited the tracking labels or annotations of a tool such as Argo CD.
    WorkerStsDiffers,
    /// The metadata of a PersistentVolumeClaim does not match the retention policy.
    ClaimDiffers,
    /// The group of a PersistentVolumeClaim was scaled down under `whenScaled: Delete`.
    ClaimScaledDown,
    /// A finished rollout has replaced the revision that used a PersistentVolumeClaim, and both
    /// `whenDeleted` and `whenScaled` are `Delete`.
    ClaimReplaced,
    /// A PersistentVolumeClaim was created after its set was deleted under `whenDeleted: Delete`.
    ClaimLeftOver,
    /// A new template is checked with a dry-run pod creation before it is rolled out.
    TemplateChanged,
    /// A headless Service does not exist.
    ServiceMissing,
    /// The selector or `publishNotReadyAddresses` of a headless Service was edited.
    ServiceDiffers,
    /// The ownership of a headless Service passes from a LeaderWorkerSet to its DisaggregatedSet,
    /// or back.
    ServiceTransferred,
    /// The LeaderWorkerSet that used a headless Service is gone, and so are its pods.
    ServiceUnused,
    /// A disruption policy has no PodDisruptionBudget.
    PdbMissing,
    /// A PodDisruptionBudget does not match the disruption policy and the groups.
    PdbDiffers,
    /// A PodDisruptionBudget of lws is no longer needed, for example because the user's own budgets
    /// select all its pods.
    PdbObsolete,
    /// No eviction waits for a replacement any more, so the extra (surge) group that was added for
    /// it is about to be removed.
    SurgeUnneeded,
    /// A group has no worker StatefulSet.
    WorkerStsMissing,
    /// All workers of a group exist, and their UIDs are recorded on the leader.
    WorkersRecorded,
    /// A group is ready for the first time, which is recorded on its leader.
    StartupCompleted,
    /// The leader's `group-unready` annotation, which says since when its group has been unready,
    /// is out of date.
    UnreadyRecordDiffers,
    /// A container restart matches an `Ignore` rule.
    RestartIgnored,
    /// The cause of a failure and the action of the failure policy are annotated on the leader.
    FailureRecorded,
    /// The workers of a failed group are deleted with the short grace period
    /// `failurePolicy.crashGracePeriodSeconds`.
    GroupCrashed,
    /// A group is removed for a reason that no other write shares. `controllers/removal.rs` gives
    /// the name, so that a new reason needs no change here.
    Removal(&'static str),
    /// A pod of the group failed.
    GroupFailed,
    /// The leader is stuck terminating, so its workers are deleted.
    LeaderStuck,
    /// The group may not restart again, because of `maxGroupRestarts` or a `FailGroup` rule.
    #[strum(serialize = "budget_exhausted")]
    LimitReached,
    /// The group failed and is recreated after the restart backoff.
    BackoffStarted,
    /// A kubelet has rejected a pod of a group that is in its restart backoff, so the group's
    /// workers are deleted.
    PodRejected,
    /// Pods are deleted concurrently under `podTerminationPolicy: Parallel`.
    ParallelTermination,
    /// The leader's containers have exited but its pod object remains, so its workers are deleted.
    #[strum(serialize = "leader_stopped")]
    LeaderExited,
    /// A deleted owner is kept by another program's finalizer, so Kubernetes does not delete its
    /// dependents. lws deletes them itself.
    OwnerHeldByFinalizer,
    /// lws removes its finalizer from the pods of a group that was not allowed to restart again.
    #[strum(serialize = "group_released")]
    GroupFinalized,
    /// The restart counts of deleted groups or revisions are removed.
    CountsObsolete,
    /// With `groupIdentity: Hash`, a replacement group inherits the restart count of a deleted
    /// group.
    CountInherited,
    /// The scheduling gate of a leader is removed.
    GateRemoved,
    /// A group failure is recorded in `status.nodeFailures`, so that new pods can avoid its nodes.
    NodeBlamed,
    /// `status.nodeFailures` or `status.avoidedNodes` is out of date.
    NodeFailuresDiffer,
    /// `status.reclaims`, the list of groups that are deleted to free their capacity, is out of
    /// date.
    ReclaimsDiffer,
    /// The `group-ready` pod condition is out of date, because the readiness of the workers has
    /// changed.
    GroupReadyDiffers,
    /// The cache shows an unready pod, which is confirmed with the API server before lws acts on
    /// it.
    WorkersUnready,
    /// The stored status is out of date.
    StatusDiffers,
    /// A role has no LeaderWorkerSet for a slice and revision.
    ChildMissing,
    /// A child LeaderWorkerSet differs from its role in fields that are updated in place.
    ChildDiffers,
    /// A DisaggregatedSet rollout scales a child LeaderWorkerSet.
    ChildRolled,
    /// A child LeaderWorkerSet belongs to a slice that was removed by lowering `slices`.
    SliceRemoved,
    /// An old revision of a DisaggregatedSet has no groups left.
    #[strum(serialize = "revision_drained")]
    RevisionRetired,
    /// An existing child LeaderWorkerSet is adopted for its role.
    ChildAdopted,
    /// An annotation that the controller maintains on the DisaggregatedSet is missing or outdated.
    AnnotationsOutdated,
    /// An externally scaled role has no DisaggregatedSetRoleScaler.
    ScalerMissing,
    /// The role of a scaler is no longer scaled externally.
    ScalerObsolete,
    /// A group is assigned to another sub-role.
    GroupReassigned,
    /// A gang-scheduled LeaderWorkerSet has no Workload.
    WorkloadMissing,
    /// The `minCount` values of a Workload are out of date.
    WorkloadDiffers,
    /// Pods that are scheduled together have no PodGroup.
    PodGroupMissing,
    /// The mutable fields of a PodGroup are out of date.
    PodGroupDiffers,
    /// Nothing needs the PodGroup any more.
    PodGroupObsolete,
    /// A group or slice has no ComputeDomain.
    ComputeDomainMissing,
    /// Nothing refers to a ComputeDomain any more.
    ComputeDomainUnused,
    /// The finalizer of a deleted ComputeDomain is removed, because no pod runs in the domain any
    /// more.
    #[strum(serialize = "compute_domain_released")]
    ComputeDomainFinalized,
    /// The controller of a StatefulSet is asked to retry the creation of a pod.
    CreateRetried,
    /// A group is deleted to free its nodes or quota, typically because it is only partially
    /// scheduled.
    GroupReclaimed,
    /// lws deletes an old group itself, because the StatefulSet would never update it and the
    /// rollout would hang.
    GroupBlocksRollout,
    /// lws scales down a ReplicaSet that has no ready group, because the set was scaled while its
    /// rollout was paused or stalled.
    ReplicaSetUnready,
}

impl Reason {
    /// Returns the value for logs and metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Removal(name) => name,
            reason => reason.into(),
        }
    }
}
