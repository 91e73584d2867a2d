//! Well-known labels, annotations, environment variables, gates and finalizers.
//!
//! `docs/reference/names.md` lists them for users.

/// API group of LeaderWorkerSet.
pub const GROUP: &str = "leaderworkerset.x-k8s.io";
/// API group of DisaggregatedSet and its role scaler.
pub const DS_GROUP: &str = "disaggregatedset.x-k8s.io";
/// Field manager of the controllers.
pub const FIELD_MANAGER: &str = "lws";
/// Reason of the event that a manager emits on its own pod while a watch keeps failing.
pub const WATCH_FAILED: &str = "WatchFailed";
/// Reason of the event that follows [`WATCH_FAILED`] once the watch works again.
pub const WATCH_RECOVERED: &str = "WatchRecovered";
/// Field manager of merge patches to StatefulSets.
///
/// It differs from [`FIELD_MANAGER`] so that a patch is not mistaken for the object's creation, as
/// both leave an `Update` entry in `managedFields`. lws converts a creation's entry to `Apply`,
/// which would overwrite the record of its last server-side apply.
pub const PATCH_FIELD_MANAGER: &str = "lws-patch";
/// Reporting controller of events about a LeaderWorkerSet.
pub const REPORTING_CONTROLLER: &str = "leaderworkerset";
/// Reporting controller of events about a DisaggregatedSet.
pub const DS_REPORTING_CONTROLLER: &str = "disaggregatedset";

/// Labels of the objects that belong to a LeaderWorkerSet.
pub mod label {
    /// Name of the LeaderWorkerSet, on everything that belongs to it.
    pub const NAME: &str = "leaderworkerset.sigs.k8s.io/name";
    /// Index of a pod in its group: `0` for the leader, and 1 … size−1 for the workers.
    pub const WORKER_INDEX: &str = "leaderworkerset.sigs.k8s.io/worker-index";
    /// The decimal index of an Ordinal group, or the [`GROUP_KEY`] of a Hash group.
    pub const GROUP_INDEX: &str = "leaderworkerset.sigs.k8s.io/group-index";
    /// 40 hex characters that identify the group.
    pub const GROUP_KEY: &str = "leaderworkerset.sigs.k8s.io/group-key";
    /// Hash of the ControllerRevision that the object was created from.
    pub const REVISION: &str = "leaderworkerset.sigs.k8s.io/template-revision-hash";
    /// `leader` or `worker`, on StatefulSets and Deployments but not on their pods.
    pub const ROLE: &str = "leaderworkerset.sigs.k8s.io/role";
    /// On a `scheduling.k8s.io` PodGroup: whether it covers the whole LeaderWorkerSet (`lws`), one
    /// group (`replica`), or only the leader or the workers of one group (`role`).
    pub const SCHEDULING_LEVEL: &str = "leaderworkerset.sigs.k8s.io/scheduling-level";
    /// Index of the subgroup of a pod.
    pub const SUBGROUP_INDEX: &str = "leaderworkerset.sigs.k8s.io/subgroup-index";
    /// 40 hex characters that identify the subgroup of a pod.
    pub const SUBGROUP_KEY: &str = "leaderworkerset.sigs.k8s.io/subgroup-key";
    /// Name of the ComputeDomain that a pod refers to. An extension.
    pub const COMPUTE_DOMAIN: &str = "leaderworkerset.sigs.k8s.io/compute-domain";
    /// UID of the set that a ComputeDomain was created for, in place of an owner reference.
    pub const COMPUTE_DOMAIN_OWNER: &str = "leaderworkerset.sigs.k8s.io/compute-domain-owner-uid";
    /// Identifies the ReplicaSet of a Deployment's pod. Set by Kubernetes.
    pub const POD_TEMPLATE_HASH: &str = "pod-template-hash";
    /// Identifies the StatefulSet revision of a pod. Set by Kubernetes.
    pub const CONTROLLER_REVISION_HASH: &str = "controller-revision-hash";
}

/// Annotations of a LeaderWorkerSet and the objects that belong to it.
pub mod annotation {
    /// Topology key. Each group gets its own topology domain.
    pub const EXCLUSIVE_TOPOLOGY: &str = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    /// Topology key. Each subgroup gets its own topology domain.
    pub const SUBGROUP_EXCLUSIVE_TOPOLOGY: &str =
        "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology";
    /// `true` on a ControllerRevision that stores the set's exclusive placement settings, if it has
    /// any. Without this annotation, missing settings may just not have been recorded.
    pub const PLACEMENT_RECORDED: &str = "leaderworkerset.sigs.k8s.io/placement-recorded";
    /// If present, `RecreateGroupOnPodRestart` behaves like `RecreateGroupAfterStart`.
    pub const RECREATE_AFTER_START: &str =
        "leaderworkerset.sigs.k8s.io/experimental-recreate-group-after-start";
    /// Number of pods in the group, including the leader.
    pub const SIZE: &str = "leaderworkerset.sigs.k8s.io/size";
    /// On the leaders' StatefulSet or Deployment: the set's `spec.replicas` as last applied. Used
    /// to detect scaling during a rollout.
    pub const REPLICAS: &str = "leaderworkerset.sigs.k8s.io/replicas";
    /// On the leader StatefulSet or Deployment, while old groups exist: the number of groups before
    /// the rollout.
    pub const ROLLOUT_BASELINE: &str = "leaderworkerset.sigs.k8s.io/rollout-baseline-replicas";
    /// `true`, set by the user on a LeaderWorkerSet: its rollout replaces no further group. An
    /// extension.
    pub const PAUSED: &str = "leaderworkerset.sigs.k8s.io/paused";
    /// A part of a spec as YAML, set by the user on a LeaderWorkerSet or DisaggregatedSet.
    /// Admission merges it into the spec. An extension.
    pub const OVERRIDES: &str = "leaderworkerset.sigs.k8s.io/overrides";
    /// `true` on the leaders' StatefulSet or Deployment while the rollout is stopped because it
    /// missed `progressDeadlineSeconds`. An extension.
    pub const ROLLOUT_STALLED: &str = "leaderworkerset.sigs.k8s.io/rollout-stalled";
    /// On the leader Deployment, if the set is scaled up while its rollout is paused or stalled:
    /// the maximum replicas of the ReplicaSets that have no ready group. An extension.
    pub const ROLLOUT_UNREADY_LIMIT: &str = "leaderworkerset.sigs.k8s.io/rollout-unready-limit";
    /// On the leader StatefulSet or Deployment: the number of extra (surge) groups that stand in
    /// for groups that are to be evicted. An extension.
    pub const SURGE_EVICTION_REPLICAS: &str = "leaderworkerset.sigs.k8s.io/surge-eviction-replicas";
    /// On the leader StatefulSet or Deployment: a JSON list of the groups that are leaving or have
    /// yet to return, each with the group that serves in its place. An extension.
    pub const REPLACEMENTS: &str = "leaderworkerset.sigs.k8s.io/replacements";
    /// On the leaders' StatefulSet or Deployment: a value that changes whenever lws rewrites the
    /// pod template without a new revision, for example to undo a manual edit.
    pub const TEMPLATE_RESTORED: &str = "leaderworkerset.sigs.k8s.io/template-restored";
    /// A time, on a StatefulSet or Deployment whose pods cannot be created. Each change makes its
    /// controller try again.
    pub const CREATE_RETRY: &str = "leaderworkerset.sigs.k8s.io/create-retry";
    /// `true`, set by the user on a LeaderWorkerSet or DisaggregatedSet: new pod templates roll out
    /// without a dry-run pod creation.
    pub const SKIP_DRY_RUN: &str = "leaderworkerset.sigs.k8s.io/skip-template-dry-run";
    /// Time of the last `kubectl rollout restart`, on pod templates.
    pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
    /// On a set: its resourceVersion just before the last `kubectl lws rollout undo`. The webhook
    /// recognizes the undo by this value, and lets it restore an earlier [`RESTARTED_AT`] time. An
    /// extension.
    pub const UNDONE_VERSION: &str = "leaderworkerset.sigs.k8s.io/undone-version";
    /// Name of the leader pod, on workers.
    pub const LEADER_NAME: &str = "leaderworkerset.sigs.k8s.io/leader-name";
    /// `<hostname>.<subdomain>.<namespace>` of the leader, on workers.
    pub const LEADER_ADDRESS: &str = "leaderworkerset.sigs.k8s.io/leader-address";
    /// On a pod: `Hash` if that is the `groupIdentity` of its set.
    ///
    /// On a set: the `groupIdentity` that the [`OVERRIDES`] annotation originally chose. The set
    /// keeps that value although the override was later changed or removed.
    pub const GROUP_IDENTITY: &str = "leaderworkerset.sigs.k8s.io/group-identity";
    /// `UniquePerReplica`, on the leaders of a set with that `subdomainPolicy`. Unlike the other
    /// keys, this one is in camel case.
    pub const SUBDOMAIN_POLICY: &str = "leaderworkerset.sigs.k8s.io/subdomainPolicy";
    /// Number of pods in a subgroup.
    pub const SUBGROUP_SIZE: &str = "leaderworkerset.sigs.k8s.io/subgroup-size";
    /// `LeaderWorker` or `LeaderExcluded`.
    pub const SUBGROUP_POLICY_TYPE: &str = "leaderworkerset.sigs.k8s.io/subgroup-policy-type";
    /// `true` on workers whose leader requests TPUs.
    pub const LEADER_REQUESTS_TPUS: &str = "leaderworkerset.sigs.k8s.io/leader-requests-tpus";
    /// On a leader: `Parallel` if that is its `podTerminationPolicy`, which then applies even after
    /// the set is deleted.
    ///
    /// On a set: the policy that the [`OVERRIDES`] annotation originally chose. The set keeps that
    /// policy although the override was later changed or removed.
    pub const POD_TERMINATION_POLICY: &str = "leaderworkerset.sigs.k8s.io/pod-termination-policy";
    /// JSON map from `<revision>/<group index>` to restart count, on the LeaderWorkerSet.
    pub const GROUP_RESTART_COUNTS: &str = "leaderworkerset.sigs.k8s.io/group-restart-counts";
    /// JSON map from each key of [`GROUP_RESTART_COUNTS`] to a digest of a leader's UID. It
    /// identifies the leader whose restart was counted last, so that a retry does not count that
    /// restart twice.
    pub const GROUP_RESTART_CHARGED_LEADERS: &str =
        "leaderworkerset.sigs.k8s.io/group-restart-charged-leaders";
    /// Digest of the UIDs of a group's workers, on its leader.
    pub const WORKER_UIDS: &str = "leaderworkerset.sigs.k8s.io/worker-uids";
    /// On a leader: its UID at the time that [`WORKER_UIDS`] was written.
    pub const WORKER_UIDS_LEADER: &str = "leaderworkerset.sigs.k8s.io/worker-uids-leader";
    /// `true` on the leader of an exhausted group: one that exceeded its restart limit,
    /// `maxGroupRestarts`, or matched a `FailGroup` rule.
    pub const RESTART_BUDGET_EXHAUSTED: &str =
        "leaderworkerset.sigs.k8s.io/group-restart-budget-exhausted";
    /// `true`, set by the user on a leader: recreates a group that was stopped by
    /// `maxGroupRestarts` or a `FailGroup` rule.
    pub const RECOVER: &str = "leaderworkerset.sigs.k8s.io/recover";
    /// `true`, set by the user on a leader: keeps its group as it is, for inspection.
    pub const FREEZE: &str = "leaderworkerset.sigs.k8s.io/freeze";
    /// On the leader of a failed group that waits for its `restartBackoff`: the time at which lws
    /// decided to recreate the group.
    pub const GROUP_RECREATE_PENDING: &str = "leaderworkerset.sigs.k8s.io/group-recreate-pending";
    /// Cause and action of a failure under a `failurePolicy`, on the leader. An extension.
    pub const GROUP_FAILURE: &str = "leaderworkerset.sigs.k8s.io/group-failure";
    /// On a leader: its own UID, which records that its group has been ready. Written only if the
    /// set has a deadline in `failurePolicy`, `avoidNodes` or a `disruptionPolicy`. An extension.
    pub const GROUP_WAS_READY: &str = "leaderworkerset.sigs.k8s.io/group-was-ready";
    /// On a leader: since when its group is unready, and whether its recreation is delayed. An
    /// extension.
    pub const GROUP_UNREADY: &str = "leaderworkerset.sigs.k8s.io/group-unready";
    /// On a leader: the time of an eviction request that waits until a replacement for the group is
    /// ready. An extension.
    pub const EVICTION_REQUESTED: &str = "leaderworkerset.sigs.k8s.io/eviction-requested";
    /// On a pod: the container restarts that matched an `Ignore` rule of the `failurePolicy`. An
    /// extension.
    pub const IGNORED_RESTARTS: &str = "leaderworkerset.sigs.k8s.io/ignored-restarts";
    /// `enabled`, set by the user on a LeaderWorkerSet or role: each group gets a ComputeDomain.
    pub const AUTO_COMPUTE_DOMAIN: &str = "leaderworkerset.sigs.k8s.io/auto-compute-domain";
    /// Comma-separated names, set by the user on a pod template: the containers that join the
    /// ComputeDomain, in place of those that request GPUs.
    pub const COMPUTE_DOMAIN_CONTAINERS: &str =
        "leaderworkerset.sigs.k8s.io/compute-domain-containers";
    /// On the leader template: the name prefix of the groups' ComputeDomains.
    pub const COMPUTE_DOMAIN_PREFIX: &str = "leaderworkerset.sigs.k8s.io/compute-domain-prefix";
    /// Name of the group's own ComputeDomain, on its pods and the template of its workers.
    pub const COMPUTE_DOMAIN_NAME: &str = "leaderworkerset.sigs.k8s.io/compute-domain-name";
    /// On a pod: whether its `scheduling.k8s.io` PodGroup covers the whole set, one group or part
    /// of a group. The values are those of [`super::label::SCHEDULING_LEVEL`].
    pub const WORKLOAD_AWARE_SCHEDULING: &str =
        "leaderworkerset.sigs.k8s.io/workload-aware-scheduling";
    /// Name of the `scheduling.k8s.io` Workload for gang scheduling.
    pub const WORKLOAD_NAME: &str = "leaderworkerset.sigs.k8s.io/workload-name";
    /// Name of a pod's Volcano PodGroup.
    pub const VOLCANO_GROUP_NAME: &str = "scheduling.k8s.io/group-name";
    /// Name of the Volcano queue, on a set, a role or a pod template.
    pub const VOLCANO_QUEUE_NAME: &str = "scheduling.volcano.sh/queue-name";
    /// The highest tier of Volcano's network topology that a group may span.
    pub const VOLCANO_HIGHEST_TIER: &str = "volcano.sh/network-topology-highest-tier";
    /// Another name of [`VOLCANO_HIGHEST_TIER`], which Volcano itself does not read.
    pub const VOLCANO_HIGHEST_TIER_ALLOWED: &str =
        "volcano.sh/network-topology-highest-tier-allowed";
    /// Whether [`VOLCANO_HIGHEST_TIER`] is required (`hard`, the default) or preferred (`soft`).
    pub const VOLCANO_TOPOLOGY_MODE: &str = "volcano.sh/network-topology-mode";
    /// Prefix of the annotations that are copied to Volcano PodGroups.
    pub const VOLCANO_PREFIX: &str = "volcano.sh/";
    /// On a PersistentVolumeClaim: the UID of the LeaderWorkerSet that deletes it on scale-down.
    pub const DELETE_WHEN_SCALED: &str = "leaderworkerset.sigs.k8s.io/delete-when-scaled";
    /// On a PersistentVolumeClaim: the UID of the DisaggregatedSet that deletes the claim once two
    /// later revisions have been rolled out.
    pub const DELETE_WHEN_REPLACED: &str = "leaderworkerset.sigs.k8s.io/delete-when-replaced";
    /// On a PersistentVolumeClaim: `true` once it has received the labels of its claim template.
    pub const TEMPLATE_LABELED: &str = "leaderworkerset.sigs.k8s.io/template-labeled";
    /// The user's description of a change, on a LeaderWorkerSet or DisaggregatedSet. Copied to its
    /// current ControllerRevision.
    pub const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";
    /// The manifest stored by client-side apply. Never copied to child objects.
    pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    /// On a LeaderWorkerSet whose owner provides the gang scheduling Workload: the name of the
    /// PodGroup template to use from that Workload.
    pub const GROUP_TEMPLATE_NAME: &str = "scheduling.k8s.io/group-template-name";
    /// Name of the parent CompositePodGroup of the LeaderWorkerSet's PodGroups.
    pub const PARENT_COMPOSITE_POD_GROUP: &str = "scheduling.k8s.io/parent-compositepodgroup";
    /// Name of the parent Workload, which contains the PodGroup template named by
    /// [`GROUP_TEMPLATE_NAME`]. Only Kubernetes reads this annotation.
    pub const PARENT_WORKLOAD_NAME: &str = "scheduling.k8s.io/workload-name";
    /// The annotations by which an object delegates its scheduling to a parent Workload.
    pub const DELEGATION: [&str; 3] = [
        GROUP_TEMPLATE_NAME,
        PARENT_COMPOSITE_POD_GROUP,
        PARENT_WORKLOAD_NAME,
    ];
    /// Deletion cost that ReplicaSets read.
    pub const POD_DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
}

/// Environment variables injected into the containers of a LeaderWorkerSet.
pub mod env {
    /// Address of the leader.
    pub const LEADER_ADDRESS: &str = "LWS_LEADER_ADDRESS";
    /// Number of pods in the group.
    pub const GROUP_SIZE: &str = "LWS_GROUP_SIZE";
    /// Index of the pod in its group. The leader is 0.
    pub const WORKER_INDEX: &str = "LWS_WORKER_INDEX";
    /// Hostnames in a TPU slice, comma-separated. A TPU slice is a set of interconnected TPU hosts,
    /// unrelated to the slices of a DisaggregatedSet.
    pub const TPU_WORKER_HOSTNAMES: &str = "TPU_WORKER_HOSTNAMES";
    /// Position of a container in its TPU slice.
    pub const TPU_WORKER_ID: &str = "TPU_WORKER_ID";
    /// Name of the TPU slice.
    pub const TPU_NAME: &str = "TPU_NAME";
    /// `host:port` of all members of a TPU slice, comma-separated.
    pub const TPU_PROCESS_ADDRESSES: &str = "TPU_PROCESS_ADDRESSES";
    /// Port of a TPU container.
    pub const TPU_PROCESS_PORT: &str = "TPU_PROCESS_PORT";
}

/// Labels of the objects that belong to a DisaggregatedSet.
pub mod ds_label {
    /// Name of the DisaggregatedSet.
    pub const NAME: &str = "disaggregatedset.x-k8s.io/name";
    /// Name of the role.
    pub const ROLE: &str = "disaggregatedset.x-k8s.io/role";
    /// Index of the slice, decimal from `0`.
    pub const SLICE: &str = "disaggregatedset.x-k8s.io/slice";
    /// Revision, 8 hex digits.
    pub const REVISION: &str = "disaggregatedset.x-k8s.io/revision";
    /// Name of the sub-role, on the pods of an assigned group and on its scaler.
    pub const SUBROLE: &str = "disaggregatedset.x-k8s.io/subrole";
    /// The labels that the controller adds to child LeaderWorkerSets and their pods.
    pub const INJECTED: [&str; 4] = [NAME, ROLE, SLICE, REVISION];
}

/// Annotations of a DisaggregatedSet and its child LeaderWorkerSets.
pub mod ds_annotation {
    /// On a LeaderWorkerSet of a DisaggregatedSet: the desired replicas of its role before a
    /// rollout began to replace this LeaderWorkerSet.
    pub const INITIAL_REPLICAS: &str = "disaggregatedset.x-k8s.io/initial-replicas";
    /// On a DisaggregatedSet: a JSON map from each `role` or `role/subRole` to its last
    /// `maxUnavailable`. It helps to recognize a role that was renamed.
    pub const MAX_UNAVAILABLE: &str = "disaggregatedset.x-k8s.io/max-unavailable";
    /// `true`, set by the user on a DisaggregatedSet: no further group is replaced. An extension.
    pub const PAUSED: &str = "disaggregatedset.x-k8s.io/paused";
    /// On a child LeaderWorkerSet: the hash of the role templates of its revision.
    pub const CONTENT_HASH: &str = "disaggregatedset.x-k8s.io/content-hash";
    /// On a LeaderWorkerSet that lws copied from another slice while a rollout was paused or
    /// stalled: the creation time of the original. Revisions are ordered by this time, so the copy
    /// does not make an old revision look new.
    pub const ORIGINAL_CREATED: &str = "disaggregatedset.x-k8s.io/original-created";
    /// Version of the algorithm that computes a DisaggregatedSet's revision hashes.
    pub const REVISION_HASH_VERSION: &str = "disaggregatedset.x-k8s.io/revision-hash-version";
    /// `enabled`, set by the user on a DisaggregatedSet: each revision of each slice gets a
    /// ComputeDomain. `disabled` on a role keeps that role's pods out of the domain.
    pub const AUTO_COMPUTE_DOMAIN: &str = "disaggregatedset.x-k8s.io/auto-compute-domain";
    /// `true` on a DisaggregatedSet once an update has enabled [`AUTO_COMPUTE_DOMAIN`]. It
    /// distinguishes that request from an annotation that predates the feature, which must not
    /// start a rollout. An extension.
    pub const COMPUTE_DOMAIN_REQUESTED: &str = "disaggregatedset.x-k8s.io/compute-domain-requested";
    /// On a child LeaderWorkerSet: the number of groups currently allocated to each sub-role.
    pub const SUBROLE_REPLICAS: &str = "disaggregatedset.x-k8s.io/subrole-replicas";
    /// On a LeaderWorkerSet of a DisaggregatedSet: the desired replicas of each sub-role before a
    /// rollout began to replace this LeaderWorkerSet.
    pub const INITIAL_SUBROLE_REPLICAS: &str = "disaggregatedset.x-k8s.io/initial-subrole-replicas";
    /// On a child LeaderWorkerSet: the target sub-role counts of a scale-down in progress.
    pub const SUBROLE_PLAN: &str = "disaggregatedset.x-k8s.io/subrole-plan";
    /// On a leader with `groupIdentity: Hash`: its pod deletion cost before a sub-role scale-down
    /// lowered it, so that the cost can be restored. `none` stands for no cost, and `gated` for the
    /// cost that a leader has while the [`super::REPLACEMENT_GATE`] blocks it.
    pub const ORIGINAL_DELETION_COST: &str = "disaggregatedset.x-k8s.io/original-deletion-cost";
    /// `true` on a child LeaderWorkerSet whose revision is the baseline of a canary. Upstream's
    /// controller writes it.
    pub const CANARY_STABLE: &str = "disaggregatedset.x-k8s.io/canary-stable";
    /// On a child with [`CANARY_STABLE`]: the replicas that the canary divides between the
    /// revisions. Upstream's controller writes it.
    pub const CANARY_ADMITTED_REPLICAS: &str = "disaggregatedset.x-k8s.io/canary-admitted-replicas";
    /// Older key of [`SUBROLE_PLAN`]: read, never written.
    pub const SUBROLE_SCALE_PLAN: &str = "disaggregatedset.x-k8s.io/subrole-scale-plan";
}

/// Environment variables injected into the containers of a DisaggregatedSet.
pub mod ds_env {
    /// Name of the DisaggregatedSet.
    pub const NAME: &str = "DISAGGREGATEDSET_NAME";
    /// Name of the role.
    pub const ROLE: &str = "DISAGGREGATEDSET_ROLE";
    /// Index of the slice.
    pub const SLICE: &str = "DISAGGREGATEDSET_SLICE";
    /// Revision of the role templates, 8 hex digits.
    pub const REVISION: &str = "DISAGGREGATEDSET_REVISION";
    /// All variables, in injection order.
    pub const ALL: [&str; 4] = [NAME, ROLE, SLICE, REVISION];
}

/// Finalizer that keeps the pods of an exhausted group (one that is no longer recreated) for
/// inspection.
pub const EXHAUSTED_FINALIZER: &str = "leaderworkerset.sigs.k8s.io/group-restart-budget-cleanup";
/// Scheduling gate that blocks a leader until the group it replaces is deleted.
pub const REPLACEMENT_GATE: &str = "leaderworkerset.sigs.k8s.io/group-replacement";
/// Readiness gate that keeps a pod unready until the rest of its group is ready.
pub const GROUP_READY: &str = "leaderworkerset.sigs.k8s.io/group-ready";
/// Finalizer that keeps a set until it owns no PersistentVolumeClaim that it must retain.
pub const CLAIMS_FINALIZER: &str = "leaderworkerset.sigs.k8s.io/retain-claims";
/// Finalizer that keeps a deleted ComputeDomain, and so reserves its name, while pods still use it.
pub const COMPUTE_DOMAIN_FINALIZER: &str = "leaderworkerset.sigs.k8s.io/compute-domain-protection";
/// Name of the resource claim through which a pod joins a ComputeDomain.
pub const COMPUTE_DOMAIN_CLAIM: &str = "lws-compute-domain-channel";
/// Extended resource of NVIDIA GPUs.
pub const GPU_RESOURCE: &str = "nvidia.com/gpu";
/// Extended resource of TPU pods.
pub const TPU_RESOURCE: &str = "google.com/tpu";

/// Values of the label [`label::ROLE`].
pub mod role {
    /// On the leader workload, which creates the leader pods: a StatefulSet with
    /// `groupIdentity: Ordinal`, and a Deployment with `groupIdentity: Hash`.
    pub const LEADER: &str = "leader";
    /// On the StatefulSet that creates the workers of one group.
    pub const WORKER: &str = "worker";
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kueue and users' launch scripts depend on these exact names.
    #[test]
    fn names_used_by_integrations_are_stable() {
        for (name, expected) in [
            (label::NAME, "name"),
            (label::WORKER_INDEX, "worker-index"),
            (label::GROUP_INDEX, "group-index"),
            (label::GROUP_KEY, "group-key"),
            (label::REVISION, "template-revision-hash"),
            (label::SUBGROUP_INDEX, "subgroup-index"),
            (label::SUBGROUP_KEY, "subgroup-key"),
            (annotation::SIZE, "size"),
            (annotation::LEADER_NAME, "leader-name"),
            (annotation::SUBGROUP_SIZE, "subgroup-size"),
            (annotation::EXCLUSIVE_TOPOLOGY, "exclusive-topology"),
            (
                annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
                "subgroup-exclusive-topology",
            ),
        ] {
            assert_eq!(name, format!("leaderworkerset.sigs.k8s.io/{expected}"));
        }
        let variables = [env::LEADER_ADDRESS, env::GROUP_SIZE, env::WORKER_INDEX];
        assert_eq!(
            variables,
            ["LWS_LEADER_ADDRESS", "LWS_GROUP_SIZE", "LWS_WORKER_INDEX"]
        );
    }
}
