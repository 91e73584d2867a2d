//! Builds the status report of a LeaderWorkerSet. Its types define the JSON and YAML output.

use std::collections::BTreeMap;

use jiff::Timestamp;
use json_patch::Patch;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::ResourceExt;
use lws_api::disaggregatedset::{DisaggregatedSet, ReplicaStatus};
use lws_api::failure::RecentFailure;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};
use lws_api::names::label;
use lws_group::remaining_backoff;
use lws_model::state::RestartCounts;
use lws_model::state::replacements::Cause;
use lws_model::{IgnoredContainers, Meta, state};
use serde::Serialize;

use super::reason::Reason;
use super::reasons;
use super::replacements::{self, Replacement};
use super::snapshot::{Snapshot, is_leader, is_ready, node_name};
use crate::cluster::Kind;
use crate::max_unavailable;
use crate::objects::label_value;
use crate::output::shortened;

/// The maximum number of groups without pods that a report lists.
const MAX_EMPTY_GROUPS: usize = 10;

/// The group counts and the state of a LeaderWorkerSet or DisaggregatedSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    /// The value of `spec.groupIdentity`: `Ordinal` or `Hash`. A DisaggregatedSet has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The value of `status.state`, or `Unknown` if it is not set.
    pub state: String,
    pub desired: i32,
    pub ready: i32,
    /// Groups that have been ready for `minReadySeconds`, if that is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available: Option<i32>,
    pub updated: i32,
    /// Types of the conditions that are true.
    pub conditions: Vec<String>,
    /// The reason and message of a LeaderWorkerSet's `SurgeEviction` condition, which is set while
    /// lws starts a replacement for a group before evicting it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surge_eviction: Option<String>,
    /// The waiting evictions of a LeaderWorkerSet, and its groups that wait to return.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
}

/// A LeaderWorkerSet with its groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    #[serde(flatten)]
    pub summary: Summary,
    /// The desired revision hash.
    pub revision: String,
    /// The partition in the set's spec. It differs from the leader StatefulSet's partition, which
    /// the controller changes during every rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// Problems that affect the whole LeaderWorkerSet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Reason>,
    /// The JSON patch that raises `maxUnavailable`, if the rollout waits for capacity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unavailable_patch: Option<Patch>,
    pub groups: Vec<Group>,
    /// The number of desired groups that have no pods and are omitted from `groups`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted_groups: Option<usize>,
    /// The revisions that have pods, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RunningRevision>,
    /// The latest failures and evictions of groups, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recent_failures: Vec<RecentFailure>,
    /// The time of the report, from which the text output computes the ages of failures.
    #[serde(skip)]
    pub now: Timestamp,
}

/// A revision that has pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunningRevision {
    pub revision: String,
    /// The distinct images of the pods, without those of init containers.
    pub images: Vec<String>,
    /// The age of the ControllerRevision, if it could be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<i64>,
}

/// The status of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// The group index, or the generated key that replaces it with `groupIdentity: Hash`.
    pub index: String,
    /// Name of the leader pod, if it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    pub revision: String,
    pub is_updated: bool,
    /// Number of ready pods.
    pub ready: usize,
    /// Desired number of pods.
    pub size: usize,
    /// Number of times that the group was recreated after a failure at this revision.
    pub restarts: i32,
    /// Remaining recreations under `maxGroupRestarts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget_left: Option<i32>,
    /// Set while lws starts a replacement for a group before evicting it. Says whether this group
    /// is the one to be evicted, the replacement, or one that returns afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surge_eviction_role: Option<SurgeEvictionRole>,
    /// Whether the group waits for its turn or waits to return, while another group serves.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_waiting: bool,
    /// Whether lws has stopped recreating the group, because of `maxGroupRestarts` or a `FailGroup`
    /// rule.
    pub is_exhausted: bool,
    /// Whether the user has frozen the group, so that lws does not recreate it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_frozen: bool,
    /// Seconds until the group is recreated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_seconds: Option<u64>,
    /// Problems that are not specific to one pod.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Reason>,
    /// The pods in worker index order, starting with the leader.
    pub pods: Vec<Member>,
}

impl Group {
    /// Returns the group's name in the text output.
    pub fn title(&self) -> String {
        format!("group {}", shortened(&self.index))
    }
}

/// The role of a group in a surge eviction, which starts a replacement before it evicts a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum SurgeEvictionRole {
    /// An eviction of the group has been requested.
    Leaving,
    /// The group was added to serve in place of a group that is being evicted.
    Surge,
    /// The Ordinal group was evicted or has failed, and takes over again once it is available.
    Returning,
}

/// The status of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    pub name: String,
    /// The pod phase, or `Terminating`.
    pub phase: String,
    pub is_ready: bool,
    pub node: String,
    pub revision: String,
    /// Total container restarts.
    pub restarts: i32,
    pub age_seconds: i64,
    /// The reason why the pod is not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
}

/// Summarizes a LeaderWorkerSet. `workloads` includes its leader StatefulSet or Deployment, if that
/// was read.
pub fn summary<'a>(
    object: &LeaderWorkerSet,
    workloads: impl IntoIterator<Item = &'a ObjectMeta>,
    now: Timestamp,
) -> Summary {
    let status = object.status.clone().unwrap_or_default();
    // Without `minReadySeconds`, omit the available count, because it equals the ready count.
    let available = if object.spec.min_ready_seconds.is_some() {
        Some(status.available_replicas)
    } else {
        None
    };
    Summary {
        kind: Kind::LeaderWorkerSet,
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        identity: Some(format!("{:?}", object.spec.group_identity())),
        state: state_word(&status.state),
        desired: object.spec.replicas(),
        ready: status.ready_replicas,
        available,
        updated: status.updated_replicas,
        conditions: true_conditions(&status.conditions),
        surge_eviction: replacements::condition(object).map(|condition| {
            let message = reasons::without_scheduler_report(&condition.message);
            format!("{}: {message}", condition.reason)
        }),
        replacements: replacements::read(object, workloads, now),
    }
}

pub fn ds_summary(object: &DisaggregatedSet) -> Summary {
    let status = object.status.clone().unwrap_or_default();
    // Add up the roles, because upstream's controller writes no totals.
    let sum = |count: fn(&ReplicaStatus) -> i32| {
        let counts = status.role_statuses.iter().map(|role| count(&role.total));
        counts.fold(0, i32::saturating_add)
    };
    Summary {
        kind: Kind::DisaggregatedSet,
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        identity: None,
        state: state_word(&status.state),
        desired: sum(|role| role.desired_replicas.unwrap_or(0)),
        ready: sum(|role| role.ready_replicas),
        available: None,
        updated: sum(|role| role.updated_replicas),
        conditions: true_conditions(&status.conditions),
        surge_eviction: None,
        replacements: Vec::new(),
    }
}

/// Returns `status.state`, or `Unknown` if no manager of this version has written the status.
fn state_word(stored: &str) -> String {
    match stored {
        "" => "Unknown".to_owned(),
        word => word.to_owned(),
    }
}

fn true_conditions(conditions: &[Condition]) -> Vec<String> {
    let are_true = conditions.iter().filter(|it| it.status == "True");
    are_true.map(|it| it.type_.clone()).collect()
}

/// Builds the tree of groups and pods.
pub fn report(snapshot: &Snapshot) -> Report {
    let leader_sts = snapshot.leader_sts();
    let leader_workload = match snapshot.lws.spec.group_identity() {
        GroupIdentity::Ordinal => leader_sts.map(|sts| &sts.metadata),
        GroupIdentity::Hash => snapshot.deployment.as_ref().map(|found| &found.metadata),
    };
    let revision = leader_workload
        .map(|meta| label_value(meta, label::REVISION))
        .unwrap_or_default();
    let counts = RestartCounts::read(&Meta::filtered(&snapshot.lws.metadata)).unwrap_or_default();
    let (pods, omitted) = pods_by_group(snapshot);
    let summary = summary(&snapshot.lws, leader_workload, snapshot.now);
    let replacements = &summary.replacements;
    let groups = pods
        .into_iter()
        .map(|((_, index), pods)| group(snapshot, &index, pods, revision, &counts, replacements))
        .collect();
    Report {
        summary,
        revision: revision.to_owned(),
        partition: leader_sts.map(|_| snapshot.lws.spec.partition()),
        reasons: reasons::lws(snapshot),
        max_unavailable_patch: max_unavailable::patch(
            Kind::LeaderWorkerSet,
            &snapshot.lws,
            snapshot.now,
        ),
        groups,
        omitted_groups: if omitted > 0 { Some(omitted) } else { None },
        recent_failures: match &snapshot.lws.status {
            Some(status) => status.recent_failures.clone(),
            None => Vec::new(),
        },
        revisions: running_revisions(snapshot),
        now: snapshot.now,
    }
}

fn running_revisions(snapshot: &Snapshot) -> Vec<RunningRevision> {
    let mut images: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for pod in &snapshot.pods {
        let revision = label_value(&pod.metadata, label::REVISION);
        let known = images.entry(revision).or_default();
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        for image in containers.filter_map(|container| container.image.as_ref()) {
            if !known.contains(image) {
                known.push(image.clone());
            }
        }
    }
    images.remove("");
    let age_seconds = |revision: &str| {
        // The StatefulSets have later ControllerRevisions with the same label.
        let stored = snapshot.revisions.iter();
        let stored = stored.filter(|it| label_value(&it.metadata, label::REVISION) == revision);
        let created = stored.filter_map(ResourceExt::creation_timestamp).min()?;
        Some(snapshot.now.duration_since(created.0).as_secs())
    };
    let revisions = images.into_iter().map(|(key, images)| RunningRevision {
        revision: key.to_owned(),
        images,
        age_seconds: age_seconds(key),
    });
    let mut revisions = Vec::from_iter(revisions);
    revisions.sort_by_key(|it| it.age_seconds.unwrap_or(i64::MAX));
    revisions
}

/// Returns the role that the `replacements` give to the group of `leader`.
fn surge_eviction_role(
    replacements: &[Replacement],
    leader: &str,
    is_regular: bool,
) -> Option<SurgeEvictionRole> {
    let mut entries = replacements.iter();
    match replacements.iter().find(|it| it.group == leader) {
        Some(entry) if entry.cause == Cause::Eviction => Some(SurgeEvictionRole::Leaving),
        Some(_) => Some(SurgeEvictionRole::Returning),
        None => (!is_regular && entries.any(|it| it.replacement.as_deref() == Some(leader)))
            .then_some(SurgeEvictionRole::Surge),
    }
}

/// Pods by their `group-index` label. The key starts with its numeric value to sort the groups.
type PodsByGroup<'a> = BTreeMap<(usize, String), Vec<&'a Pod>>;

/// Returns the groups that have pods plus up to [`MAX_EMPTY_GROUPS`] that have none, and the number
/// of groups that this omits.
fn pods_by_group(snapshot: &Snapshot) -> (PodsByGroup<'_>, usize) {
    let mut groups = PodsByGroup::new();
    for pod in &snapshot.pods {
        let index = label_value(&pod.metadata, label::GROUP_INDEX);
        if !index.is_empty() {
            let key = (index.parse().unwrap_or(usize::MAX), index.to_owned());
            groups.entry(key).or_default().push(pod);
        }
    }
    // With `groupIdentity: Hash`, a group is identified only when its leader pod is created, so
    // groups without pods cannot be listed.
    if snapshot.lws.spec.group_identity() == GroupIdentity::Hash {
        return (groups, 0);
    }
    // Prefer the leader StatefulSet's `replicas`, which includes groups that a rollout or an
    // eviction adds temporarily.
    let replicas = snapshot
        .leader_sts()
        .and_then(|sts| sts.spec.replicas)
        .unwrap_or(snapshot.lws.spec.replicas());
    let desired = usize::try_from(replicas).unwrap_or_default();
    let empty: Vec<_> = (0..desired)
        .map(|index| (index, index.to_string()))
        .filter(|key| !groups.contains_key(key))
        .take(MAX_EMPTY_GROUPS)
        .collect();
    groups.extend(empty.into_iter().map(|key| (key, Vec::new())));
    let listed = groups.keys().filter(|(index, _)| *index < desired).count();
    (groups, desired.saturating_sub(listed))
}

fn group(
    snapshot: &Snapshot,
    index: &str,
    mut pods: Vec<&Pod>,
    desired_revision: &str,
    counts: &RestartCounts,
    replacements: &[Replacement],
) -> Group {
    let leader = pods.iter().copied().find(|pod| is_leader(pod));
    let meta = leader.map(|leader| Meta::filtered(&leader.metadata));
    let revision = meta.as_ref().map_or("", |meta| meta.label(label::REVISION));
    let spec = &snapshot.lws.spec.leader_worker_template;
    // A group of an old revision may have another size than the spec.
    let size = match meta.as_ref().and_then(state::group_size) {
        Some(size) => usize::try_from(size).unwrap_or_default(),
        None => usize::try_from(spec.size()).unwrap_or_default(),
    };
    let restarts = counts.get(revision, index);
    pods.sort_by_key(|pod| {
        label_value(&pod.metadata, label::WORKER_INDEX)
            .parse::<u64>()
            .unwrap_or(u64::MAX)
    });
    // Count the ready pods directly, because a group without a leader has no `GroupView`.
    let ignored = IgnoredContainers::of(snapshot.lws.spec.failure_policy.as_ref());
    let cached = pods.iter().filter_map(|pod| crate::objects::as_cached(pod));
    let ready = cached.filter(|pod| ignored.is_up(pod)).count();
    // An Ordinal group can have an entry before its leader exists.
    let name = leader.map_or_else(
        || format!("{}-{index}", snapshot.lws.name_any()),
        ResourceExt::name_any,
    );
    let is_regular = snapshot.lws.spec.group_identity() == GroupIdentity::Ordinal
        && index
            .parse()
            .is_ok_and(|it: i32| it < snapshot.lws.spec.replicas());
    let is_waiting = replacements
        .iter()
        .any(|it| it.waiting_group() == Some(&name));
    // The entry of a waiting group already explains its scheduling gate and its missing workers.
    let is_gated = leader
        .and_then(crate::objects::as_cached)
        .is_some_and(|it| it.is_gated());
    let is_explained = is_waiting && is_gated;
    let is_frozen = meta
        .as_ref()
        .is_some_and(|it| state::is_frozen(it) && !it.is_terminating());
    Group {
        index: index.to_owned(),
        leader: leader.map(ResourceExt::name_any),
        revision: revision.to_owned(),
        is_updated: !revision.is_empty() && revision == desired_revision,
        ready,
        size,
        restarts,
        budget_left: spec
            .max_group_restarts
            .map(|limit| limit.saturating_sub(restarts).max(0)),
        surge_eviction_role: surge_eviction_role(replacements, &name, is_regular),
        is_waiting,
        is_exhausted: meta.as_ref().is_some_and(state::is_exhausted),
        is_frozen,
        backoff_seconds: leader
            .filter(|_| !is_frozen)
            .and_then(|it| backoff(snapshot, it, restarts)),
        reasons: if is_frozen || (ready < size && !is_explained) {
            reasons::group(snapshot, index, &pods, size)
        } else {
            Vec::new()
        },
        pods: pods
            .into_iter()
            .map(|pod| member(snapshot, pod, is_explained))
            .collect(),
    }
}

/// Returns the remaining backoff in seconds, if a recreation is pending.
fn backoff(snapshot: &Snapshot, leader: &Pod, restarts: i32) -> Option<u64> {
    let template = &snapshot.lws.spec.leader_worker_template;
    let backoff = template.restart_backoff.as_ref()?;
    if !state::is_recreate_pending(&Meta::filtered(&leader.metadata)) {
        return None;
    }
    let created = leader.creation_timestamp().map(|time| time.0);
    let left = remaining_backoff(backoff, restarts, created, snapshot.now)?;
    Some(left.as_secs().max(1))
}

fn member(snapshot: &Snapshot, pod: &Pod, is_explained: bool) -> Member {
    let status = pod.status.clone().unwrap_or_default();
    let containers = status
        .container_statuses
        .iter()
        .chain(&status.init_container_statuses)
        .flatten();
    let created = pod.metadata.creation_timestamp.as_ref();
    let phase = match pod.metadata.deletion_timestamp {
        Some(_) => "Terminating".to_owned(),
        None => status.phase.clone().unwrap_or_else(|| "Pending".to_owned()),
    };
    Member {
        name: pod.name_any(),
        phase,
        is_ready: is_ready(pod),
        node: node_name(pod).unwrap_or_default().to_owned(),
        revision: label_value(&pod.metadata, label::REVISION).to_owned(),
        restarts: containers
            .map(|container| container.restart_count)
            .fold(0, i32::saturating_add),
        age_seconds: created.map_or(0, |created| {
            snapshot.now.duration_since(created.0).as_secs()
        }),
        reason: if is_ready(pod) || is_explained {
            None
        } else {
            reasons::pod(snapshot, pod)
        },
    }
}
