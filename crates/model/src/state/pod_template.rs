//! The annotations that a pod gets from its template. They describe the group as it was created,
//! even after the LeaderWorkerSet has changed or been deleted.

use lws_api::leaderworkerset::SubGroupPolicyType;
use lws_api::names::annotation;

use super::{Annotated, Annotation};
use crate::{Level, Meta};

/// Returns the number of pods in the pod's group, including the leader.
pub fn group_size(pod: &Meta) -> Option<u32> {
    raw_group_size(pod)?.parse().ok()
}

/// Returns the unparsed `size` annotation, which may not be a number.
pub fn raw_group_size(pod: &impl Annotated) -> Option<&str> {
    pod.get_annotation(annotation::SIZE)
}

/// Encodes the number of pods in a group as an annotation.
pub fn encode_group_size(size: u32) -> Annotation {
    (annotation::SIZE, size.to_string())
}

/// Returns whether the pod's group has `groupIdentity: Hash`.
pub fn has_hash_identity(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::GROUP_IDENTITY) == Some("Hash")
}

/// Encodes `groupIdentity: Hash` as a pod annotation.
pub fn encode_hash_identity() -> Annotation {
    (annotation::GROUP_IDENTITY, "Hash".to_owned())
}

/// Returns whether the leader's group has a headless Service of its own, as with
/// `subdomainPolicy: UniquePerReplica`.
pub fn has_own_service(leader: &impl Annotated) -> bool {
    leader.get_annotation(annotation::SUBDOMAIN_POLICY) == Some("UniquePerReplica")
}

/// Encodes `subdomainPolicy: UniquePerReplica` as a pod annotation.
pub fn encode_own_service() -> Annotation {
    (annotation::SUBDOMAIN_POLICY, "UniquePerReplica".to_owned())
}

/// Returns whether a leader or its template has `podTerminationPolicy: Parallel`.
pub fn has_parallel_termination(leader: &impl Annotated) -> bool {
    leader.get_annotation(annotation::POD_TERMINATION_POLICY) == Some("Parallel")
}

/// Encodes `podTerminationPolicy: Parallel` as a pod annotation.
pub fn encode_parallel_termination() -> Annotation {
    (annotation::POD_TERMINATION_POLICY, "Parallel".to_owned())
}

/// Returns the name of the leader pod, from a worker or its template. An empty annotation counts as
/// missing.
pub fn leader_name(worker: &impl Annotated) -> Option<&str> {
    non_empty(raw_leader_name(worker))
}

/// Returns the `leader-name` annotation, even if it is empty.
pub fn raw_leader_name(worker: &impl Annotated) -> Option<&str> {
    worker.get_annotation(annotation::LEADER_NAME)
}

/// Encodes the leader's name as an annotation for its workers.
pub fn encode_leader_name(name: &str) -> Annotation {
    (annotation::LEADER_NAME, name.to_owned())
}

/// Returns the leader's DNS name, `<hostname>.<subdomain>.<namespace>`, from a worker or its
/// template. It can be empty if a user has edited the annotation.
pub fn leader_address(worker: &impl Annotated) -> Option<&str> {
    worker.get_annotation(annotation::LEADER_ADDRESS)
}

/// Encodes the leader's DNS name as an annotation for its workers.
pub fn encode_leader_address(address: String) -> Annotation {
    (annotation::LEADER_ADDRESS, address)
}

/// Returns whether a worker's leader is a TPU host.
pub fn leader_requests_tpus(worker: &impl Annotated) -> bool {
    worker.get_annotation(annotation::LEADER_REQUESTS_TPUS) == Some("true")
}

/// Encodes the annotation which tells workers that their leader requests TPUs.
pub fn encode_leader_requests_tpus() -> Annotation {
    (annotation::LEADER_REQUESTS_TPUS, "true".to_owned())
}

/// Returns the topology key of exclusive placement, which gives the pod's group a topology domain
/// to itself. An empty annotation counts as missing.
pub fn exclusive_topology(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::EXCLUSIVE_TOPOLOGY))
}

/// Encodes the topology key for the exclusive placement of a group as an annotation.
pub fn encode_exclusive_topology(key: &str) -> Annotation {
    (annotation::EXCLUSIVE_TOPOLOGY, key.to_owned())
}

/// Returns the topology key with which the pod's subgroup gets a topology domain to itself. An
/// empty annotation counts as missing.
pub fn subgroup_topology(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY))
}

/// Encodes the topology key for the exclusive placement of subgroups as an annotation.
pub fn encode_subgroup_topology(key: &str) -> Annotation {
    (annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY, key.to_owned())
}

/// Returns whether the pod's group is divided into subgroups. This is true even for an invalid
/// `subgroup-size`, so that the webhook can deny the pod.
pub fn has_subgroups(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::SUBGROUP_SIZE).is_some()
}

/// Encodes the number of pods in a subgroup as an annotation.
pub fn encode_subgroup_size(size: i32) -> Annotation {
    (annotation::SUBGROUP_SIZE, size.to_string())
}

/// Returns whether the leader of the pod's group belongs to no subgroup.
pub fn is_leader_excluded(pod: &impl Annotated) -> bool {
    pod.get_annotation(annotation::SUBGROUP_POLICY_TYPE) == Some("LeaderExcluded")
}

/// Encodes `subGroupPolicyType` as a pod annotation.
pub fn encode_subgroup_policy(policy: SubGroupPolicyType) -> Annotation {
    let name = match policy {
        SubGroupPolicyType::LeaderWorker => "LeaderWorker",
        SubGroupPolicyType::LeaderExcluded => "LeaderExcluded",
    };
    (annotation::SUBGROUP_POLICY_TYPE, name.to_owned())
}

/// Returns the level of workload-aware (gang) scheduling that the pod requests, or `None` if it
/// requests none. If the annotation names no known level, the error has its value.
pub fn scheduling_level(pod: &impl Annotated) -> Option<Result<Level, &str>> {
    let value = non_empty(pod.get_annotation(annotation::WORKLOAD_AWARE_SCHEDULING))?;
    Some(Level::from_annotation(value).ok_or(value))
}

/// Encodes the level of workload-aware (gang) scheduling as a pod annotation.
pub fn encode_scheduling_level(level: Level) -> Annotation {
    (
        annotation::WORKLOAD_AWARE_SCHEDULING,
        level.as_str().to_owned(),
    )
}

/// Returns the name of the gang scheduling Workload of a pod or template. It may end in a random
/// suffix that is unique to one leader pod. An empty annotation counts as missing.
pub fn workload_name(pod: &impl Annotated) -> Option<&str> {
    non_empty(pod.get_annotation(annotation::WORKLOAD_NAME))
}

/// Encodes the name of the gang scheduling Workload as a pod annotation.
pub fn encode_workload_name(name: &str) -> Annotation {
    (annotation::WORKLOAD_NAME, name.to_owned())
}

fn non_empty(value: Option<&str>) -> Option<&str> {
    value.filter(|value| !value.is_empty())
}
