//! Defaulting and validation of LeaderWorkerSets.
//!
//! The rules take an `LwsView`, so they also validate the roles of a DisaggregatedSet.

mod capacity_policy;
mod claims;
mod defaults;
mod disruption;
mod failure_policy;
mod identity;
mod kueue;
mod metadata;
mod placement;
mod replicas;
mod restarts;
pub(super) mod rollout;
mod scheduling;
mod subgroups;
mod templates;
pub(super) mod tpu;
mod view;
mod warnings;

pub use claims::allow_stored_claim_templates;
pub use defaults::{default, default_roles};
pub use failure_policy::startup_probe_seconds;
pub(super) use identity::{MAX_LABEL_LENGTH, REVISION_SUFFIX_LENGTH, hash_suffix_length};
use lws_api::names::annotation;
use lws_model::json::raw;
use lws_model::{Capabilities, ErrorList};
pub use metadata::validate_metadata;
pub(super) use metadata::{DNS_LABEL, check_annotations, check_labels};
pub(super) use placement::{
    GROUP_PLACEMENT_PATH, SUBGROUP_PLACEMENT_PATH, check_topology_key,
    warn_of_deprecated_annotations,
};
pub(super) use replicas::MAX_PODS;
use serde_json::Value;
pub use view::{KUEUE_PARENT, KUEUE_QUEUE};
pub(super) use view::{LwsView, TEMPLATE_PATH};

use super::{compute_domain, disabled, misspelled_keys, pause};
use crate::object::{SubmittedMetadata, decode, decode_stored, is_terminating};

/// Annotations that are validated together with the spec.
const SPEC_ANNOTATIONS: [&str; 8] = [
    annotation::EXCLUSIVE_TOPOLOGY,
    annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
    annotation::GROUP_TEMPLATE_NAME,
    annotation::PARENT_COMPOSITE_POD_GROUP,
    annotation::VOLCANO_QUEUE_NAME,
    annotation::VOLCANO_HIGHEST_TIER,
    annotation::VOLCANO_HIGHEST_TIER_ALLOWED,
    annotation::VOLCANO_TOPOLOGY_MODE,
];

fn defaulted(object: &Value) -> Value {
    let mut object = object.clone();
    default(&mut object);
    object
}

/// Validates a defaulted LeaderWorkerSet on create (`old` is `None`) or update.
///
/// A terminating object and an unchanged spec are not validated, so that an invalid or undecodable
/// stored object can still be labeled and deleted.
pub fn validate(new: &Value, old: Option<&Value>, capabilities: &Capabilities) -> ErrorList {
    let mut errors = ErrorList::default();
    if is_terminating(new) {
        return errors;
    }
    let metadata: &SubmittedMetadata = &match decode(new, "metadata") {
        Ok(metadata) => metadata,
        Err(error) => return error.into(),
    };
    metadata::check(metadata, &mut errors);
    misspelled_keys::check(new, old, &mut errors);
    disabled::check(new, old, capabilities.disabled, &mut errors);
    compute_domain::check_lws(new, old, capabilities.compute_domains, &mut errors);

    let old_metadata: SubmittedMetadata = old
        .and_then(|old| decode_stored(old, "metadata"))
        .unwrap_or_default();
    let old_lws = old.map(|old| LwsView {
        metadata: &old_metadata,
        spec: decode_stored(old, "spec").unwrap_or_default(),
        raw_spec: raw(old, "/spec"),
    });
    pause::check_lws(new, old, &mut errors);
    if let Some(old) = &old_lws {
        scheduling::check_owner(metadata, old, &mut errors);
    }
    let is_unchanged = SPEC_ANNOTATIONS
        .iter()
        .all(|key| metadata.annotation(key) == old_metadata.annotation(key))
        && old.is_some_and(|old| defaulted(old).get("spec") == defaulted(new).get("spec"));
    if is_unchanged {
        return errors;
    }
    match decode(new, "spec") {
        Ok(spec) => {
            let lws = LwsView {
                metadata,
                spec,
                raw_spec: raw(new, "/spec"),
            };
            check_spec(&lws, old_lws.as_ref(), capabilities, &mut errors);
        }
        Err(error) => errors.push(error),
    }
    errors
}

fn check_spec(
    new: &LwsView<'_>,
    old: Option<&LwsView<'_>>,
    capabilities: &Capabilities,
    errors: &mut ErrorList,
) {
    replicas::check_replicas(&new.spec, errors);
    replicas::check_size(&new.spec, errors);
    rollout::check(&new.spec, old.map(|old| &old.spec), errors);
    check_template_size(
        "spec.leaderWorkerTemplate",
        new.template().unpacked_bytes(),
        old.map(|old| old.template().unpacked_bytes()),
        errors,
    );
    claims::check(new, old, errors);
    disruption::check(new, Some(new.spec.replicas()), errors);
    failure_policy::check(new, errors);
    capacity_policy::check(new, errors);
    subgroups::check(new, errors);
    if !new.is_role() {
        errors.extend(tpu::check(&new.spec, old.map(|old| &old.spec)));
    }
    restarts::check(new.template(), errors);
    kueue::check_identity(new, errors);
    identity::check(new, errors);
    kueue::check_surge(new, errors);
    errors.ratchet(new, old, check_pods);
    errors.ratchet(new, old, metadata::check_name_length);
    if let Some(old) = old {
        subgroups::check_update(new.template(), old.template(), errors);
        check_network_update(new, errors);
        identity::check_update(&new.spec, &old.spec, errors);
    }
    scheduling::check(new, old, capabilities, errors);
    metadata::warn_of_long_name(new, errors);
}

/// Denies templates whose [estimated memory](lws_api::json_size::JsonSize) exceeds 6 MiB, because a
/// reconcile holds about 15 copies of them. Stored templates stay valid unless they grow.
pub(super) fn check_template_size(
    path: &str,
    bytes: usize,
    stored_bytes: Option<usize>,
    errors: &mut ErrorList,
) {
    const MAX_MIB: usize = 6;
    if bytes > MAX_MIB << 20 && stored_bytes.is_none_or(|stored| bytes > stored) {
        let detail = format!(
            "the templates are too large: parsing them would take more than {MAX_MIB} MiB; use \
             fewer containers, environment variables or other list entries"
        );
        errors.forbidden(path, detail);
    }
}

/// Checks the settings from which pods are built.
fn check_pods(lws: &LwsView<'_>, errors: &mut ErrorList) {
    identity::check_termination(lws, errors);
    placement::check(lws, errors);
    templates::check(lws, errors);
    claims::check_required(lws, errors);
    warnings::check(lws, errors);
}

/// The facts about a DisaggregatedSet role that decide which validation rules apply to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoleContext<'a> {
    /// Whether the update changes only `spec.replicas`, so that the existing LeaderWorkerSets are
    /// kept.
    pub is_only_scaled: bool,
    /// Whether the replicas come from `spec.replicas`, rather than from a
    /// DisaggregatedSetRoleScaler or from sub-roles.
    pub is_static: bool,
    /// The number of slices, each of which has a copy of the role.
    pub slices: i32,
    /// Whether the role had `spec.scheduling` before this request.
    pub had_scheduling: bool,
    pub capabilities: &'a Capabilities,
}

/// Validates the LeaderWorkerSet of a role. Error paths are relative to the role.
pub(super) fn validate_role(lws: &LwsView<'_>, context: RoleContext<'_>) -> ErrorList {
    let mut errors = ErrorList::default();
    let mut groups = None;
    if context.is_static {
        replicas::check_replicas(&lws.spec, &mut errors);
        groups = lws.spec.replicas().checked_mul(context.slices);
    }
    replicas::check_size(&lws.spec, &mut errors);
    disruption::check(lws, groups, &mut errors);
    subgroups::check(lws, &mut errors);
    failure_policy::check(lws, &mut errors);
    capacity_policy::check(lws, &mut errors);
    claims::check(lws, None, &mut errors);
    restarts::check(lws.template(), &mut errors);
    kueue::check_identity(lws, &mut errors);
    identity::check(lws, &mut errors);
    // Any change to a role other than scaling creates a LeaderWorkerSet, which must pass every
    // rule. If the role is only scaled, compare it with itself: `ratchet` then drops all errors as
    // pre-existing, and keeps the warnings.
    let old = if context.is_only_scaled {
        Some(lws)
    } else {
        None
    };
    errors.ratchet(lws, old, check_pods);
    scheduling::check_spec(
        lws,
        None,
        context.had_scheduling,
        context.capabilities,
        &mut errors,
    );
    errors
}

/// Requires the subdomain policy. Defaulting sets it, but a later webhook may remove it again.
fn check_network_update(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let policy = raw(lws.raw_spec, "/networkConfig/subdomainPolicy");
    if lws.spec.network_config.is_some() && policy.is_null() {
        errors.invalid(
            "spec.networkConfig.subdomainPolicy",
            policy,
            "must not be removed",
        );
    }
}

#[cfg(test)]
mod tests;
