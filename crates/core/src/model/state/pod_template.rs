//! The settings that a pod gets from its template. They describe the group as it was created, even
//! after the LeaderWorkerSet has changed or been deleted.

use lws_api::names::annotation;

use super::Annotation;
use crate::model::{CompactMap, Meta};

/// Returns the number of pods in the pod's group, including the leader.
pub fn group_size(pod: &Meta) -> Option<u32> {
    pod.annotation(annotation::SIZE).parse().ok()
}

/// Encodes [`group_size`].
pub fn encode_group_size(size: u32) -> Annotation {
    (annotation::SIZE, size.to_string())
}

/// Returns whether the pod's group has `groupIdentity: Hash`.
pub fn has_hash_identity(pod: &Meta) -> bool {
    pod.annotation(annotation::GROUP_IDENTITY) == "Hash"
}

/// Encodes [`has_hash_identity`].
pub fn encode_hash_identity() -> Annotation {
    (annotation::GROUP_IDENTITY, "Hash".to_owned())
}

/// Returns whether the leader's group has a headless Service of its own, as with
/// `subdomainPolicy: UniquePerReplica`.
pub fn has_own_service(leader: &Meta) -> bool {
    leader.annotation(annotation::SUBDOMAIN_POLICY) == "UniquePerReplica"
}

/// Encodes [`has_own_service`].
pub fn encode_own_service() -> Annotation {
    (annotation::SUBDOMAIN_POLICY, "UniquePerReplica".to_owned())
}

/// Returns whether the annotations of a leader or its template have
/// `podTerminationPolicy: Parallel`.
pub fn has_parallel_termination(annotations: &CompactMap) -> bool {
    annotations.get_or_empty(annotation::POD_TERMINATION_POLICY) == "Parallel"
}

/// Encodes [`has_parallel_termination`].
pub fn encode_parallel_termination() -> Annotation {
    (annotation::POD_TERMINATION_POLICY, "Parallel".to_owned())
}

/// Returns the name of the leader pod from the annotations of a worker or its template.
pub fn leader_name(annotations: &CompactMap) -> Option<&str> {
    annotations
        .get(annotation::LEADER_NAME)
        .filter(|name| !name.is_empty())
}

/// Encodes [`leader_name`].
pub fn encode_leader_name(name: &str) -> Annotation {
    (annotation::LEADER_NAME, name.to_owned())
}
