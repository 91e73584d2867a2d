//! The annotations that request [ComputeDomains](crate::model::ComputeDomain), and those that tell
//! a pod which one it joins.

use lws_api::names::{annotation, ds_annotation};

use super::{Annotated, Annotation};
use crate::model::ComputeDomain;

/// The value of either `auto-compute-domain` annotation that opts in.
pub const ENABLED: &str = "enabled";
/// The value that equals a missing annotation, except on a role that [opts out](opts_out).
pub const DISABLED: &str = "disabled";

/// Returns whether a LeaderWorkerSet or role requests a domain for each group. The leader workload
/// inherits the annotation, and a revision records it.
pub fn is_per_group(object: &impl Annotated) -> bool {
    object.get_annotation(annotation::AUTO_COMPUTE_DOMAIN) == Some(ENABLED)
}

/// Returns whether a DisaggregatedSet requests a domain for each slice and revision, or one of its
/// roles is marked as sharing that domain.
pub fn is_per_slice(object: &impl Annotated) -> bool {
    object.get_annotation(ds_annotation::AUTO_COMPUTE_DOMAIN) == Some(ENABLED)
}

/// Returns whether a role stays out of the domain of its slice.
pub fn opts_out(role: &impl Annotated) -> bool {
    role.get_annotation(ds_annotation::AUTO_COMPUTE_DOMAIN) == Some(DISABLED)
}

/// Returns whether an annotation of a role equals a missing one in a revision, where the roles that
/// share the domain of their slice are marked.
pub fn is_disabled(key: &str, value: &str) -> bool {
    let keys = [
        annotation::AUTO_COMPUTE_DOMAIN,
        ds_annotation::AUTO_COMPUTE_DOMAIN,
    ];
    value == DISABLED && keys.contains(&key)
}

/// Returns whether an update of a DisaggregatedSet has opted in while the annotation had an effect.
/// An older annotation must not start a rollout by itself.
pub fn is_requested(ds: &impl Annotated) -> bool {
    ds.get_annotation(ds_annotation::COMPUTE_DOMAIN_REQUESTED) == Some("true")
}

/// Encodes [`is_requested`].
pub fn encode_requested() -> Annotation {
    (ds_annotation::COMPUTE_DOMAIN_REQUESTED, "true".to_owned())
}

/// Returns the start of the domain names of the leaders that are created from a template.
pub fn prefix(leader: &impl Annotated) -> Option<&str> {
    leader
        .get_annotation(annotation::COMPUTE_DOMAIN_PREFIX)
        .filter(|prefix| !prefix.is_empty())
}

/// Encodes [`prefix`].
pub fn encode_prefix(prefix: &str) -> Annotation {
    (annotation::COMPUTE_DOMAIN_PREFIX, prefix.to_owned())
}

/// Returns the name of the group's own domain, from a pod or the template of its workers. It is
/// [valid](ComputeDomain::is_valid_name).
pub fn name(pod: &impl Annotated) -> Option<&str> {
    pod.get_annotation(annotation::COMPUTE_DOMAIN_NAME)
        .filter(|name| ComputeDomain::is_valid_name(name))
}

/// Encodes [`name`].
pub fn encode_name(name: &str) -> Annotation {
    (annotation::COMPUTE_DOMAIN_NAME, name.to_owned())
}
