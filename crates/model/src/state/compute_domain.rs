//! The annotations that request [ComputeDomains](crate::ComputeDomain), and those that tell
//! a pod which ComputeDomain to join.

use lws_api::names::{annotation, ds_annotation};

use super::{Annotated, Annotation};

/// The maximum length of a ComputeDomain's name, which is also used as a label value.
pub(crate) const MAX_NAME_LENGTH: usize = 63;
/// The value of an `auto-compute-domain` annotation that requests ComputeDomains.
pub const ENABLED: &str = "enabled";
/// The value of an `auto-compute-domain` annotation that requests no ComputeDomain. On a role, it
/// [overrides the DisaggregatedSet's annotation](opts_out). Elsewhere it is the same as no
/// annotation.
pub const DISABLED: &str = "disabled";

/// Returns whether a LeaderWorkerSet or role requests a ComputeDomain for each group. The
/// annotation is also copied to the leaders' StatefulSet or Deployment, and stored in the revision.
pub fn is_per_group(object: &impl Annotated) -> bool {
    object.get_annotation(annotation::AUTO_COMPUTE_DOMAIN) == Some(ENABLED)
}

/// Returns whether a DisaggregatedSet requests a ComputeDomain for each slice and revision. For a
/// role, returns whether the role joins that ComputeDomain.
pub fn is_per_slice(object: &impl Annotated) -> bool {
    object.get_annotation(ds_annotation::AUTO_COMPUTE_DOMAIN) == Some(ENABLED)
}

/// Returns whether a role opts out of the ComputeDomain of its slice.
pub fn opts_out(role: &impl Annotated) -> bool {
    role.get_annotation(ds_annotation::AUTO_COMPUTE_DOMAIN) == Some(DISABLED)
}

/// Returns whether an annotation is `auto-compute-domain: disabled`. Adding it starts no rollout,
/// because a role without it joins no ComputeDomain either.
pub fn is_disabled(key: &str, value: &str) -> bool {
    let keys = [
        annotation::AUTO_COMPUTE_DOMAIN,
        ds_annotation::AUTO_COMPUTE_DOMAIN,
    ];
    value == DISABLED && keys.contains(&key)
}

/// Returns whether the user enabled `auto-compute-domain` on the DisaggregatedSet while lws
/// supported ComputeDomains. An annotation that was set before then had no effect, so enabling the
/// feature in lws must not restart the set's pods for it.
pub fn is_requested(ds: &impl Annotated) -> bool {
    ds.get_annotation(ds_annotation::COMPUTE_DOMAIN_REQUESTED) == Some("true")
}

/// Encodes the annotation which records that an update has enabled ComputeDomains.
pub fn encode_requested() -> Annotation {
    (ds_annotation::COMPUTE_DOMAIN_REQUESTED, "true".to_owned())
}

/// Returns the prefix from which the pod webhook builds the ComputeDomain name of a new leader.
pub fn prefix(leader: &impl Annotated) -> Option<&str> {
    leader
        .get_annotation(annotation::COMPUTE_DOMAIN_PREFIX)
        .filter(|prefix| !prefix.is_empty())
}

/// Encodes the name prefix of a set's ComputeDomains as an annotation.
pub fn encode_prefix(prefix: &str) -> Annotation {
    (annotation::COMPUTE_DOMAIN_PREFIX, prefix.to_owned())
}

/// Returns the name of the group's own ComputeDomain, from a pod or a worker template. Returns
/// `None` if the name is missing or [invalid](is_valid_name).
pub fn name(pod: &impl Annotated) -> Option<&str> {
    pod.get_annotation(annotation::COMPUTE_DOMAIN_NAME)
        .filter(|name| is_valid_name(name))
}

/// Returns whether `name` is a valid label value in lower case. ComputeDomain names need this check
/// because lws reads them from annotations that users can edit, and puts them into labels and
/// selectors.
pub fn is_valid_name(name: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.len() <= MAX_NAME_LENGTH
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && name
            .chars()
            .all(|c| is_alphanumeric(c) || c == '-' || c == '.')
}

/// Encodes the name of a group's ComputeDomain as an annotation.
pub fn encode_name(name: &str) -> Annotation {
    (annotation::COMPUTE_DOMAIN_NAME, name.to_owned())
}
