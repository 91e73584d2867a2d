//! The settings that a pod gets from its template. They describe the group as it was created, even
//! after the LeaderWorkerSet has changed or been deleted.

use lws_api::leaderworkerset::SubGroupPolicyType;
use lws_api::names::annotation;

use super::{Annotated, Annotation};
use crate::model::{Level, Meta};

/// Returns the number of pods in the pod's group, including the leader.
pub fn group_size(pod: &Meta) -> Option<u32> {
    raw_group_size(pod)?.parse().ok()
}

/// Returns the text of [`group_size`], which need not be a number.
pub fn raw_group_size(pod: &impl Annotated) -> Option<&str> {
    pod.get_annotation(annotation::SIZE)
}

/// Encodes [`group_size`].
pub fn encode_group_size(size: u32) -> Annotation {
    (annotation::SIZE, size.to_string())
}

/// Returns whether the pod's group has `groupIdentity: Hash`.
pub fn has_hash_identity(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::GROUP_IDENTITY) == Some("Hash")
}

/// Encodes [`has_hash_identity`].
pub fn encode_hash_identity() -> Annotation {
    (annotation::GROUP_IDENTITY, "Hash".to_owned())
}

/// Returns whether the leader's group has a headless Service of its own, as with
/// `subdomainPolicy: UniquePerReplica`.
pub fn has_own_service(leader: &impl Annotated) -> bool {
    leader.get_annotation(annotation::SUBDOMAIN_POLICY) == Some("UniquePerReplica")
}

/// Encodes [`has_own_service`].
pub fn encode_own_service() -> Annotation {
    (annotation::SUBDOMAIN_POLICY, "UniquePerReplica".to_owned())
}

/// Returns whether a leader or its template has `podTerminationPolicy: Parallel`.
pub fn has_parallel_termination(leader: &impl Annotated) -> bool {
    leader.get_annotation(annotation::POD_TERMINATION_POLICY) == Some("Parallel")
}

/// Encodes [`has_parallel_termination`].
pub fn encode_parallel_termination() -> Annotation {
    (annotation::POD_TERMINATION_POLICY, "Parallel".to_owned())
}

/// Returns the name of the leader pod of a worker or its template. It is never empty.
pub fn leader_name(worker: &impl Annotated) -> Option<&str> {
    non_empty(raw_leader_name(worker))
}

/// Returns the text of [`leader_name`], even if it is empty.
pub fn raw_leader_name(worker: &impl Annotated) -> Option<&str> {
    worker.get_annotation(annotation::LEADER_NAME)
}

/// Encodes [`leader_name`].
pub fn encode_leader_name(name: &str) -> Annotation {
    (annotation::LEADER_NAME, name.to_owned())
}

/// Returns the DNS name of the leader of a worker or its template, as
/// `<hostname>.<subdomain>.<namespace>`. A user may have emptied it.
pub fn leader_address(worker: &impl Annotated) -> Option<&str> {
    worker.get_annotation(annotation::LEADER_ADDRESS)
}

/// Encodes [`leader_address`].
pub fn encode_leader_address(address: String) -> Annotation {
    (annotation::LEADER_ADDRESS, address)
}

/// Returns whether a worker's leader is a TPU host.
pub fn leader_requests_tpus(worker: &impl Annotated) -> bool {
    worker.get_annotation(annotation::LEADER_REQUESTS_TPUS) == Some("true")
}

/// Encodes [`leader_requests_tpus`].
pub fn encode_leader_requests_tpus() -> Annotation {
    (annotation::LEADER_REQUESTS_TPUS, "true".to_owned())
}

/// Returns the topology key by which the pod's group gets a domain to itself. It is never empty.
pub fn exclusive_topology(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::EXCLUSIVE_TOPOLOGY))
}

/// Encodes [`exclusive_topology`].
pub fn encode_exclusive_topology(key: &str) -> Annotation {
    (annotation::EXCLUSIVE_TOPOLOGY, key.to_owned())
}

/// Returns the topology key by which the pod's subgroup gets a domain to itself. It is never empty.
pub fn subgroup_topology(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY))
}

/// Encodes [`subgroup_topology`].
pub fn encode_subgroup_topology(key: &str) -> Annotation {
    (annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY, key.to_owned())
}

/// Returns whether the pod's group is divided into subgroups. Any size counts, so that the webhook
/// can deny an invalid one.
pub fn has_subgroups(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::SUBGROUP_SIZE).is_some()
}

/// Encodes [`has_subgroups`] as the number of pods in a subgroup.
pub fn encode_subgroup_size(size: i32) -> Annotation {
    (annotation::SUBGROUP_SIZE, size.to_string())
}

/// Returns whether the leader of the pod's group belongs to no subgroup.
pub fn is_leader_excluded(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::SUBGROUP_POLICY_TYPE) == Some("LeaderExcluded")
}

/// Encodes [`is_leader_excluded`] as the name of the policy.
pub fn encode_subgroup_policy(policy: SubGroupPolicyType) -> Annotation {
    let name = match policy {
        SubGroupPolicyType::LeaderWorker => "LeaderWorker",
        SubGroupPolicyType::LeaderExcluded => "LeaderExcluded",
    };
    (annotation::SUBGROUP_POLICY_TYPE, name.to_owned())
}

/// Returns the level at which the pod requests workload-aware scheduling, or `None` if it does not.
/// The error is a stored value that names no level.
pub fn scheduling_level(pod: &impl Annotated) -> Option<Result<Level, &str>> {
    let value = non_empty(pod.get_annotation(annotation::WORKLOAD_AWARE_SCHEDULING))?;
    Some(Level::from_annotation(value).ok_or(value))
}

/// Encodes [`scheduling_level`].
pub fn encode_scheduling_level(level: Level) -> Annotation {
    (
        annotation::WORKLOAD_AWARE_SCHEDULING,
        level.as_str().to_owned(),
    )
}

/// Returns the name of the Workload of a pod or its template, optionally with the random suffix
/// that is unique to one leader pod. It is never empty.
pub fn workload_name(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::WORKLOAD_NAME))
}

/// Encodes [`workload_name`].
pub fn encode_workload_name(name: &str) -> Annotation {
    (annotation::WORKLOAD_NAME, name.to_owned())
}

fn non_empty(value: Option<&str>) -> Option<&str> {
    value.filter(|value| !value.is_empty())
}
