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
    /// The leader workload does not exist.
    LeaderWorkloadMissing,
    /// The leader workload differs from the desired state.
    LeaderWorkloadDiffers,
    /// The cached owner or scaler is checked against the API server before a write that depends on
    /// it, such as an adoption or a scale-down.
    OwnerCheck,
    /// An orphaned child is adopted.
    OrphanAdopted,
    /// An orphaned child cannot be reused and is deleted.
    OrphanObsolete,
    /// A workload that upstream v0.10 added or left behind runs the set's pods a second time.
    WorkloadDuplicated,
    /// A worker StatefulSet has a retention policy that deletes claims, or labels or annotations of
    /// a deployment tool that were copied from the LeaderWorkerSet.
    WorkerStsDiffers,
    /// The metadata of a PersistentVolumeClaim does not match the retention policy.
    ClaimDiffers,
    /// The group of a PersistentVolumeClaim was scaled down under `whenScaled: Delete`.
    ClaimScaledDown,
    /// A finished rollout has replaced the revision of a PersistentVolumeClaim, and both retention
    /// rules are `Delete`.
    ClaimReplaced,
    /// A new template is checked with a dry-run pod creation before it is rolled out.
    TemplateChanged,
    /// A headless Service does not exist.
    ServiceMissing,
    /// The selector or `publishNotReadyAddresses` of a headless Service was edited.
    ServiceDiffers,
    /// A headless Service passes from a child to its DisaggregatedSet, or back.
    ServiceTransferred,
    /// The child of a headless Service is gone, and so are its pods.
    ServiceUnused,
    /// A disruption policy has no PodDisruptionBudget.
    PdbMissing,
    /// A PodDisruptionBudget does not match the disruption policy and the groups.
    PdbDiffers,
    /// A PodDisruptionBudget is not needed, or users' budgets select all its pods.
    PdbObsolete,
    /// A spare group is about to be scaled down, because no eviction waits for it any more.
    SurgeUnneeded,
    /// A group has no worker StatefulSet.
    WorkerStsMissing,
    /// All workers of a group exist, and their UIDs are recorded on the leader.
    WorkersRecorded,
    /// A group whose failure policy has deadlines is ready for the first time.
    StartupCompleted,
    /// The leader's record of the unreadiness of its group is out of date.
    UnreadyRecordDiffers,
    /// A container restart matches an `Ignore` rule.
    RestartIgnored,
    /// The cause of a failure and the action of the failure policy are annotated on the leader.
    FailureRecorded,
    /// The workers of a failed group get the grace period of the failure policy.
    GroupCrashed,
    /// A pod of the group failed.
    GroupFailed,
    /// A leader with `groupIdentity: Hash` is in a terminal phase, and its ReplicaSet does not
    /// delete such pods.
    LeaderTerminated,
    /// The node of a pod of the group is not ready.
    NodeLost,
    /// The leader is stuck terminating, so its workers are deleted.
    LeaderStuck,
    /// The pod is stuck terminating on an unreachable or deleted node, and is force-deleted.
    PodUnreachable,
    /// The group has exhausted `maxGroupRestarts`.
    #[strum(serialize = "budget_exhausted")]
    LimitReached,
    /// The group failed and is recreated after the restart backoff.
    BackoffStarted,
    /// A kubelet has rejected a pod of a group in backoff, whose workers are therefore deleted.
    PodRejected,
    /// Pods are deleted concurrently under `podTerminationPolicy: Parallel`.
    ParallelTermination,
    /// The leader's containers have exited, but its object stays.
    #[strum(serialize = "leader_stopped")]
    LeaderExited,
    /// A finalizer of another program keeps a deleted object, whose pods must stop all the same.
    OwnerHeldByFinalizer,
    /// An exited leader waits only for a StatefulSet that a finalizer of another program keeps.
    WorkerStsHeldByFinalizer,
    /// The finalizer that kept the pods after `maxGroupRestarts` was exceeded is removed.
    #[strum(serialize = "group_released")]
    GroupFinalized,
    /// The restart counts of deleted groups or revisions are removed.
    CountsObsolete,
    /// With `groupIdentity: Hash`, a replacement group inherits the restart count of a deleted
    /// group.
    CountInherited,
    /// The scheduling gate of a leader is removed.
    GateRemoved,
    /// A crash counts against the node on which it began.
    NodeBlamed,
    /// The stored failures of nodes, or the list of avoided nodes, are out of date.
    NodeFailuresDiffer,
    /// `status.reclaims` is out of date.
    ReclaimsDiffer,
    /// The workers of a group became ready, or no longer are.
    GroupReadyDiffers,
    /// The workers of a ready group appear unready, which is checked against the API server.
    WorkersUnready,
    /// The stored status is out of date.
    StatusDiffers,
    /// A role has no LeaderWorkerSet for a slice and revision.
    ChildMissing,
    /// A child LeaderWorkerSet differs from its role in fields that are updated in place.
    ChildDiffers,
    /// A DisaggregatedSet rollout scales a child LeaderWorkerSet.
    ChildRolled,
    /// The slice of a child LeaderWorkerSet was scaled down.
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
    /// No pod runs in a deleted ComputeDomain, whose finalizer is removed.
    #[strum(serialize = "compute_domain_released")]
    ComputeDomainFinalized,
    /// The workers of a group do not join the PodGroup of their leader.
    GroupSplit,
    /// A gated leader counts against a ResourceQuota that earlier groups of its rollout need.
    QuotaNeeded,
    /// A scaled-down group is removed, because its StatefulSet waits to create a pod first.
    GroupScaledDown,
    /// The controller of a StatefulSet is asked to retry the creation of a pod.
    CreateRetried,
    /// A partial group gives up its nodes.
    GroupReclaimed,
    /// A rollout replaces an old group that the StatefulSet controller would not reach.
    GroupBlocksRollout,
    /// A stopped rollout is scaled, and a ReplicaSet without a ready group gives up replicas.
    ReplicaSetUnready,
}

impl Reason {
    /// Returns the value for logs and metric labels.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
