//! The invariants that are checked for every plan, after every write and on convergence.
//!
//! The checks deliberately recompute what the controllers compute. The checks of a
//! LeaderWorkerSet's plans share some arithmetic with the product, such as the rollout limits. The
//! availability checks count pods instead.
//!
//! A plan is the list of writes that one reconcile derives from its snapshot of the cache. A
//! cluster has converged when faults have ended and no more writes occur. The glossary in
//! `docs/reference/glossary.md` defines the API's terms, and `docs/design/disaggregatedset.md`
//! those of DisaggregatedSet rollouts: child, target and retirement.

pub(crate) mod capacity;
mod claims;
mod commits;
pub mod compute_domains;
mod convergence;
mod decisions;
pub(crate) mod disruption;
pub mod ds;
pub(crate) mod failure_policy;
pub mod gang;
pub(crate) mod last_group;
pub(crate) mod loads;
pub(crate) mod objects;
pub(crate) mod ready_leaders;
pub(crate) mod repeated_deletions;
pub(crate) mod starts;
mod status;
pub(crate) mod updated;

use std::collections::{BTreeMap, BTreeSet};

pub use commits::{WriteContext, check_commit};
pub use convergence::{check_converged, check_deletions};
pub use decisions::check_decision;
use serde_json::Value;

use crate::actors::{is_leader, uid};
use crate::apiserver::Kind;

/// A property that must hold in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter)]
pub enum Invariant {
    /// The manager changes only objects that it owns or adopts, and creates or nominates no pod.
    Ownership,
    /// A write affects only the UID and resourceVersion that the reconcile read.
    Preconditions,
    /// The manager never changes a user's spec, labels or annotations.
    SpecUnchanged,
    /// Only the holder of the Lease writes.
    SingleWriter,
    /// No child is created for a terminating owner.
    NoCreateWhileTerminating,
    /// Conditions and counts agree with the observed state.
    AccurateStatus,
    /// Only groups that match the spec are reported as updated.
    UpdatedReplicas,
    /// Once faults end, the desired groups become ready and writes stop.
    Converges,
    /// No surplus StatefulSets, leaders or revisions remain.
    NoExtraObjects,
    /// Deleting a resource or a namespace finishes and leaves nothing behind.
    DeletionCompletes,
    /// A PersistentVolumeClaim is deleted only as the retention policy specifies.
    ClaimRetention,
    /// A leader has at most one worker StatefulSet, and its group at most `size` pods.
    GroupShape,
    /// Pods have the documented labels and environment variables.
    PodContract,
    /// Workers follow the startup policy and their leader's topology domain.
    WorkerStartup,
    /// Workers are not created while old pods still have their names.
    NoNameConflicts,
    /// A Hash leader is marked ready only if its workers are available.
    GroupReadiness,
    /// A replacement group is scheduled only when the replacement policy allows it.
    ReplacementGate,
    /// A group is recreated after a failure that the active manager observed.
    FailedGroupRecreated,
    /// A group is recreated only after its own failure, and only once.
    RecreateOnlyAfterFailure,
    /// The reason that the manager gives for deleting a pod is true.
    JustifiedPodDeletion,
    /// `RecreateGroupAfterStart` does not recreate a group with a pending pod.
    PendingGroupKept,
    /// Recreations are counted and stop at `maxGroupRestarts`.
    RestartLimit,
    /// Recreations wait for `restartBackoff`, and unready groups are queued for recreation.
    RestartBackoff,
    /// A revision identifies one template, and workers have their leader's revision.
    RevisionConsistency,
    /// The partition never increases during a rollout, unless that is paused or stalled.
    PartitionNeverRises,
    /// A rollout keeps the ready groups that `maxUnavailable` requires, and all while it is paused.
    MaxUnavailable,
    /// A rollout removes an old group whose leader is Ready only within `maxUnavailable`.
    ReadyLeadersKept,
    /// A rollout or a scale-down stops the last serving group only to free capacity that is needed.
    LastGroupKept,
    /// A group that is loading is not deleted to free its capacity.
    LoadKept,
    /// An old group gives up its capacity only if a group of the new revision can fit.
    CapacityCompletesGroup,
    /// A rollout stays within `maxSurge` and keeps surge groups while it needs them. Surge
    /// evictions have the same limit, but may add one group even if `maxSurge` is 0.
    MaxSurge,
    /// Every group at or above the user's partition is eventually updated.
    RolloutCompletes,
    /// With `schedulingDeadlineSeconds`, as many groups serve as the nodes can hold.
    GroupsThatFitServe,
    /// lws deletes the replacements of a group repeatedly only after the backoff between reclaims.
    /// A new failure, eviction or change of the spec is exempt.
    NoRepeatedDeletion,
    /// A rollout with surge lets at most `maxUnavailable` new groups wait for nodes.
    StartLimit,
    /// The replacement of a group that served is not gated or denied in favor of a new group.
    RecoveryFirst,
    /// Evictions and preemptions keep the whole groups that `disruptionPolicy` requires.
    DisruptionBudget,
    /// A drain ends unless `disruptionPolicy` needs the groups that remain on the node.
    DrainsEnd,
    /// Every pod joins its own group's PodGroup, which exists and has the right size.
    GangMembership,
    /// The Workload and the PodGroups match `spec.scheduling`.
    SchedulingObjects,
    /// A PodGroup is deleted exactly when no pod needs it.
    PodGroupLifetime,
    /// A ComputeDomain exists before its leader is admitted, and exactly as long as it is claimed.
    ComputeDomainLifetime,
    /// A new child is unique, has the target revision, and starts empty in a rollout.
    ChildCreation,
    /// The template of a child LeaderWorkerSet is never edited.
    ChildTemplateUnchanged,
    /// A DisaggregatedSet rollout exceeds `maxSurge` or `maxUnavailable` only with an event.
    RoleLimits,
    /// Old revisions shrink one at a time and in proportion while the target grows.
    RolesAdvanceTogether,
    /// An old revision keeps all of its roles or none.
    WholeRevisions,
    /// A revision is deleted only after it is retired.
    RetireBeforeDelete,
    /// Roles and sub-roles get the replicas that their spec or scaler specifies.
    RoleReplicas,
    /// A slice's steps affect only its children, and only removed slices are deleted.
    SliceIsolation,
    /// The `initial-replicas` annotation of an old revision never changes.
    InitialReplicas,
    /// When a rollout or scale-down removes a group, the workers outlive their leader.
    LeaderStopsFirst,
}

impl Invariant {
    /// Returns a violation of this invariant as an error.
    pub(crate) fn fail<T>(self, message: impl Into<String>) -> Result<T, Violation> {
        Err(Violation {
            invariant: self,
            message: message.into(),
        })
    }
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated invariant.
    pub invariant: Invariant,
    /// A description of the offending state.
    pub message: String,
}

/// The record of an object, which outlives its deletion.
#[derive(Clone, Debug)]
pub struct ObjectRecord {
    /// Kind.
    pub kind: Kind,
    /// Name.
    pub name: String,
    /// UID of the most recent controller.
    pub controller: Option<String>,
}

/// The facts about earlier writes that the LeaderWorkerSet invariants need.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Every object by UID.
    pub objects: BTreeMap<String, ObjectRecord>,
    /// Number of pod deletions and restarts in each group, by leader UID.
    pub failures: BTreeMap<String, u32>,
    /// UIDs of the leaders that must be recreated, each with the indexes of the managers that had
    /// the failed pod in their cache.
    pub required_recreations: BTreeMap<String, BTreeSet<usize>>,
    /// Leaders that a manager deleted.
    pub deleted_leaders: BTreeSet<String>,
    /// A write may be repeated, because of a lost response, a crash or two active managers.
    pub writes_may_repeat: bool,
    /// The manager's clock has jumped, so backoff durations cannot be checked.
    pub clock_jumped: bool,
    /// A manager has started from stale lists.
    pub started_stale: bool,
    /// Leaders that were ready at some time.
    pub ready_leaders: BTreeSet<String>,
    /// Recreations by LeaderWorkerSet, revision and group index, since the last recovery.
    pub recreations: BTreeMap<(String, String, String), u32>,
    /// Highest partition that the user specified.
    pub user_partition: i64,
    /// Number of writes by managers.
    pub writes: u64,
    /// Number of deletions, by pod name.
    pub pod_deletions: BTreeMap<String, u32>,
    /// UIDs of the worker StatefulSets that were created before a pod with a conflicting name had
    /// reached the manager's cache.
    pub planned_from_stale_cache: BTreeSet<String>,
    /// Times of the StatefulSet controller's failed creates in the last minute, by pod name.
    pub failed_creates: BTreeMap<String, Vec<u64>>,
}

impl History {
    /// Returns the UID of a pod's leader by following controller references. A leader is its own.
    pub fn leader_of(&self, pod: &Value) -> Option<String> {
        self.leader_via(objects::controller_uid(pod)?, pod)
    }

    /// Returns the leader that a pod had before it was orphaned.
    fn former_leader_of(&self, pod: &Value) -> Option<String> {
        let object = self.objects.get(uid(pod))?;
        self.leader_via(object.controller.as_ref()?, pod)
    }

    /// Returns the leader of a pod that the StatefulSet or ReplicaSet `workload_uid` controls.
    fn leader_via(&self, workload_uid: &str, pod: &Value) -> Option<String> {
        match &self.objects.get(workload_uid)?.controller {
            Some(owner) if self.is_pod(owner) => Some(owner.clone()),
            _ => is_leader(pod).then(|| uid(pod).to_owned()),
        }
    }

    fn is_pod(&self, uid: &str) -> bool {
        self.objects.get(uid).map(|record| record.kind) == Some(Kind::Pod)
    }

    /// Moves a recreation count to the Hash group that replaces another. The keys have the form
    /// `revision/group`.
    fn move_recreation_count(&mut self, from: &str, to: &str) {
        let found = self
            .recreations
            .keys()
            .find(|(_, revision, group)| format!("{revision}/{group}") == from)
            .cloned();
        if let (Some(old), Some((revision, group))) = (found, to.rsplit_once('/')) {
            let count = self.recreations.remove(&old).unwrap_or_default();
            let new = (old.0, revision.to_owned(), group.to_owned());
            self.recreations.insert(new, count);
        }
    }

    /// Returns whether an object's controller references lead to a LeaderWorkerSet.
    pub fn is_managed(&self, uid: &str) -> bool {
        let mut uid = uid.to_owned();
        // The longest chain is worker, StatefulSet, leader, ReplicaSet, Deployment and LWS.
        for _ in 0..6 {
            match self.objects.get(&uid) {
                Some(object) if object.kind == Kind::LeaderWorkerSet => return true,
                Some(ObjectRecord {
                    controller: Some(owner),
                    ..
                }) => uid.clone_from(owner),
                // A leader StatefulSet or Deployment that was restored from a backup has pods
                // before its LeaderWorkerSet adopts it.
                Some(object) if matches!(object.kind, Kind::StatefulSet | Kind::Deployment) => {
                    return self
                        .objects
                        .values()
                        .any(|lws| lws.kind == Kind::LeaderWorkerSet && lws.name == object.name);
                }
                Some(_) | None => return false,
            }
        }
        false
    }
}
