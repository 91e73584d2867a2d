//! The annotations that request [ComputeDomains](crate::model::ComputeDomain), and those that tell
//! a pod which one it joins.

use lws_api::names::{annotation, ds_annotation};

use super::{Annotated, Annotation};

/// The limit on a name, which is also used as a label value.
pub(crate) const MAX_NAME_LENGTH: usize = 63;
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
/// [valid](is_valid_name).
pub fn name(pod: &impl Annotated) -> Option<&str> {
    pod.get_annotation(annotation::COMPUTE_DOMAIN_NAME)
        .filter(|name| is_valid_name(name))
}

/// Returns whether `name` is a valid label value in lower case. Names are read from tenants'
/// objects, and end up in labels and selectors.
pub fn is_valid_name(name: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.len() <= MAX_NAME_LENGTH
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && name
            .chars()
            .all(|c| is_alphanumeric(c) || c == '-' || c == '.')
}

/// Encodes [`name`].
pub fn encode_name(name: &str) -> Annotation {
    (annotation::COMPUTE_DOMAIN_NAME, name.to_owned())
}
