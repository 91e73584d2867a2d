//! Admits the annotations that request [ComputeDomains](ComputeDomain).
//!
//! A stored set may already have invalid values, so an update is denied only for errors that it
//! adds. The same functions check a LeaderWorkerSet and a DisaggregatedSet role, because their JSON
//! has the same layout.

use std::collections::BTreeSet;

use json_patch::jsonptr::PointerBuf;
use json_patch::{AddOperation, PatchOperation};
use lws_api::names::{COMPUTE_DOMAIN_CLAIM, GPU_RESOURCE, annotation, ds_annotation};
use lws_api::template::ContainerRef;
use lws_model::json::{list_at, raw};
use lws_model::state::Annotated;
use lws_model::state::compute_domain::{
    DISABLED, ENABLED, encode_requested, is_per_group, is_per_slice, is_requested, opts_out,
};
use lws_model::{ComputeDomain, DomainSupport, ErrorList, Kind};
use lws_resources::compute_domain::{
    channel_containers, listed_containers, long_running_containers,
};
use serde_json::Value;

const PER_GROUP: &str = annotation::AUTO_COMPUTE_DOMAIN;
const PER_SLICE: &str = ds_annotation::AUTO_COMPUTE_DOMAIN;
/// The number of GPUs per node in an NVL72 rack. It is assumed, because admission does not see the
/// nodes.
const GPUS_PER_NODE: u64 = 4;

/// Returns the operation that adds the `compute-domain-requested` annotation, if this update
/// enables `auto-compute-domain` on a DisaggregatedSet.
pub fn add_requested_annotation(new: &Value, old: &Value) -> Option<PatchOperation> {
    if !is_per_slice(new) || is_per_slice(old) || is_requested(new) {
        return None;
    }
    let (key, value) = encode_requested();
    Some(PatchOperation::Add(AddOperation {
        path: PointerBuf::from_tokens(["metadata", "annotations", key]),
        value: value.into(),
    }))
}

/// Validates the ComputeDomain annotations of a LeaderWorkerSet. Skips a child of a
/// DisaggregatedSet: it was validated as a role, and the controller must be able to create it from
/// any stored role.
pub(super) fn check_lws(
    new: &Value,
    old: Option<&Value>,
    support: DomainSupport,
    errors: &mut ErrorList,
) {
    let is_child = list_at(new, "/metadata/ownerReferences")
        .iter()
        .any(|owner| raw(owner, "/kind") == Kind::DisaggregatedSet.name());
    if is_child {
        return;
    }
    errors.ratchet(new, old, |lws, errors| {
        check_switch("", lws, PER_GROUP, support, errors);
        check_templates("", lws, is_per_group(lws), is_per_group(lws), errors);
    });
    if new.get_annotation(PER_SLICE).is_some() {
        errors.warn(format!(
            "annotation {PER_SLICE} is ignored on a LeaderWorkerSet; use {PER_GROUP}"
        ));
    }
    if is_per_group(new) && old.is_some_and(is_per_group) {
        warn_if_disabled(PER_GROUP, support, errors);
    }
}

/// Validates the ComputeDomain annotations of a DisaggregatedSet and of its first `max_roles`
/// roles.
pub(super) fn check_ds(
    new: &Value,
    old: Option<&Value>,
    max_roles: usize,
    support: DomainSupport,
    errors: &mut ErrorList,
) {
    errors.ratchet(new, old, |ds, errors| {
        check_switch("", ds, PER_SLICE, support, errors);
        for (index, role) in list_at(ds, "/spec/roles")
            .iter()
            .take(max_roles)
            .enumerate()
        {
            check_role(&format!("spec.roles[{index}]."), ds, role, support, errors);
        }
    });
    let Some(old) = old else {
        return;
    };
    if is_per_slice(new) && is_per_slice(old) {
        warn_if_disabled(PER_SLICE, support, errors);
    }
    let has_group_domains = |ds: &Value| list_at(ds, "/spec/roles").iter().any(is_per_group);
    if has_group_domains(new) && has_group_domains(old) {
        warn_if_disabled(PER_GROUP, support, errors);
    }
}

fn check_role(at: &str, ds: &Value, role: &Value, support: DomainSupport, errors: &mut ErrorList) {
    check_switch(at, role, PER_GROUP, support, errors);
    check_value(at, role, PER_SLICE, errors);
    if is_per_slice(role) && !is_per_slice(ds) {
        let detail = "must be enabled on the DisaggregatedSet; a role can only opt out";
        errors.forbidden(path(at, PER_SLICE), detail);
    }
    let shares_slice_domain = is_per_slice(ds) && !opts_out(role);
    if shares_slice_domain && is_per_group(role) {
        let detail = format!(
            "a pod can join only one ComputeDomain; set {PER_SLICE} to {DISABLED} on this role"
        );
        errors.forbidden(path(at, PER_GROUP), detail);
    }
    // Reserve the name of the ComputeDomain claim even in a role without a ComputeDomain. The
    // controller would mistake a user's claim of that name for one that lws added.
    let has_domain = shares_slice_domain || is_per_group(role);
    check_templates(at, role, has_domain, true, errors);
}

/// Validates the `auto-compute-domain` annotation `key`, and denies `enabled` if the installation
/// cannot create ComputeDomains. `at` is the prefix of the object's field paths.
fn check_switch(
    at: &str,
    object: &Value,
    key: &str,
    support: DomainSupport,
    errors: &mut ErrorList,
) {
    check_value(at, object, key, errors);
    if object.get_annotation(key) != Some(ENABLED) {
        return;
    }
    let detail = match support {
        DomainSupport::Served => return,
        DomainSupport::Disabled => "requires the feature gate AutoComputeDomain".to_owned(),
        DomainSupport::Unserved => format!(
            "requires the ComputeDomain API {} of NVIDIA's DRA driver, which is not served",
            Kind::ComputeDomain.api_version()
        ),
    };
    errors.forbidden(path(at, key), detail);
}

fn check_value(at: &str, object: &Value, key: &str, errors: &mut ErrorList) {
    if let Some(value) = object.get_annotation(key)
        && value != ENABLED
        && value != DISABLED
    {
        errors.unsupported(path(at, key), value, &[ENABLED, DISABLED]);
    }
}

fn check_templates(
    at: &str,
    object: &Value,
    has_domain: bool,
    reserves_claim: bool,
    errors: &mut ErrorList,
) {
    let mut has_channel = false;
    for field in ["leaderTemplate", "workerTemplate"] {
        let template = raw(object, &format!("/spec/leaderWorkerTemplate/{field}"));
        let at = &format!("{at}spec.leaderWorkerTemplate.{field}.");
        check_template_annotations(at, template, has_domain, errors);
        let claims = list_at(template, "/spec/resourceClaims");
        if reserves_claim && claims.iter().any(ComputeDomain::is_channel) {
            let detail = format!("the name {COMPUTE_DOMAIN_CLAIM} is reserved for the controller");
            errors.forbidden(format!("{at}spec.resourceClaims"), detail);
        }
        if has_domain && !channel_containers(template).is_empty() {
            has_channel = true;
            warn_if_smaller_than_node(at, template, errors);
        }
    }
    if has_domain && !has_channel {
        errors.warn(format!(
            "{at}spec.leaderWorkerTemplate: no container requests {GPU_RESOURCE}, so none joins a \
             ComputeDomain; list the containers in the annotation {} of the pod template",
            annotation::COMPUTE_DOMAIN_CONTAINERS
        ));
    }
}

fn warn_if_smaller_than_node(at: &str, template: &Value, errors: &mut ErrorList) {
    let gpus = long_running_containers(template)
        .filter_map(|container| {
            container
                .limit(GPU_RESOURCE)
                .or(container.request(GPU_RESOURCE))
        })
        .filter_map(|amount| amount.as_u64().or_else(|| amount.as_str()?.parse().ok()))
        .fold(0, u64::saturating_add);
    if (1..GPUS_PER_NODE).contains(&gpus) {
        errors.warn(format!(
            "{at}spec: a node has one ComputeDomain channel, so it runs only one of these pods \
             with {gpus} {GPU_RESOURCE}; give each pod all GPUs of a node, or set \
             auto-compute-domain to {DISABLED}"
        ));
    }
}

fn check_template_annotations(
    at: &str,
    template: &Value,
    has_domain: bool,
    errors: &mut ErrorList,
) {
    for key in [
        annotation::COMPUTE_DOMAIN_PREFIX,
        annotation::COMPUTE_DOMAIN_NAME,
    ] {
        if template.get_annotation(key).is_some() {
            let detail = "is set by the controller; remove it from the template";
            errors.forbidden(path(at, key), detail);
        }
    }
    for key in [PER_GROUP, PER_SLICE] {
        if template.get_annotation(key).is_some() {
            errors.warn(format!("{} is ignored on a pod template", path(at, key)));
        }
    }
    let Some(listed) = listed_containers(template) else {
        return;
    };
    let path = path(at, annotation::COMPUTE_DOMAIN_CONTAINERS);
    if !has_domain {
        errors.warn(format!("{path} has no effect without a ComputeDomain"));
    }
    let mut unlisted: BTreeSet<&str> = long_running_containers(template)
        .map(ContainerRef::name)
        .collect();
    if let Some(name) = listed.into_iter().find(|name| !unlisted.remove(*name)) {
        let detail = "must list containers or sidecars of the template, each at most once";
        errors.invalid(path, name, detail);
    }
}

/// If the feature gate `AutoComputeDomain` is off, warns that the annotation `key` has no effect.
fn warn_if_disabled(key: &str, support: DomainSupport, errors: &mut ErrorList) {
    if support == DomainSupport::Disabled {
        errors.warn(format!(
            "annotation {key} creates no ComputeDomains without the feature gate AutoComputeDomain"
        ));
    }
}

fn path(at: &str, annotation: &str) -> String {
    format!("{at}metadata.annotations[{annotation}]")
}

#[cfg(test)]
mod tests;
