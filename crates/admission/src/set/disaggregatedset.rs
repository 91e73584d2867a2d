//! Validation of DisaggregatedSets.
//!
//! Some rules are stricter than those of the upstream Go controller. They do not apply to roles
//! that an update leaves unchanged, so that every stored object stays editable.

mod names;
mod placement;
mod queues;
mod renames;
mod role;
mod rollout;
mod sub_roles;
mod warnings;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::disaggregatedset::{DisaggregatedSetSpec, MAX_ROLES, MAX_SUB_ROLES};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation::OVERRIDES;
use lws_api::names::ds_label;
use lws_model::json::raw;
use lws_model::{Capabilities, ErrorList};
use serde_json::Value;

use self::names::ScalerNames;
use self::role::RoleView;
use super::lws::rollout::CONFIGURATION_PATH;
use super::lws::{LwsView, RoleContext};
use super::{compute_domain, disabled, lws, misspelled_keys, pause};
use crate::object::{SubmittedMetadata, decode, decode_stored, is_terminating};

/// Validates a DisaggregatedSet on create (`old` is `None`) or update.
///
/// A terminating object is always allowed, and an unchanged spec is not validated, even if it
/// cannot be decoded.
pub fn validate(new: &Value, old: Option<&Value>, capabilities: &Capabilities) -> ErrorList {
    let mut errors = ErrorList::default();
    if is_terminating(new) {
        return errors;
    }
    warnings::check_annotations(new, old, &mut errors);
    misspelled_keys::check(new, old, &mut errors);
    pause::check_ds(new, old, &mut errors);
    queues::check(new, old, capabilities, &mut errors);
    let support = capabilities.compute_domains;
    compute_domain::check_ds(new, old, MAX_ROLES, support, &mut errors);
    if old.is_some_and(|old| raw(old, "/spec") == raw(new, "/spec")) {
        return errors;
    }
    let (name, spec): (_, DisaggregatedSetSpec) =
        match (decode(new, "metadata"), decode(new, "spec")) {
            (Ok(SubmittedMetadata { name, .. }), Ok(spec)) => (name, spec),
            (Err(error), _) | (_, Err(error)) => return error.into(),
        };
    check_list_lengths(&spec, &mut errors);
    if !errors.is_empty() {
        return errors;
    }
    disabled::check(new, old, capabilities.disabled, &mut errors);
    if old.is_none() {
        names::check_ds_name(&name, &mut errors);
    }
    let old_spec: Option<DisaggregatedSetSpec> = old.and_then(|old| decode_stored(old, "spec"));
    let stored_bytes = old_spec.as_ref().map(DisaggregatedSetSpec::unpacked_bytes);
    lws::check_template_size(
        "spec.roles",
        spec.unpacked_bytes(),
        stored_bytes,
        &mut errors,
    );
    let old_role = |name: &str| {
        let mut roles = old_spec.as_ref()?.roles.iter().enumerate();
        let (index, role) = roles.find(|(_, role)| role.name == name)?;
        RoleView::new(old?, index, role)
    };
    let mut scalers = ScalerNames::new(&name);
    let mut roles = Vec::new();
    for (index, role) in spec.roles.iter().enumerate() {
        let Some(view) = RoleView::new(new, index, role) else {
            errors.required(
                format!("spec.roles[{index}].spec"),
                "a role must have a LeaderWorkerSet spec",
            );
            continue;
        };
        check_role(
            &view,
            old_role(&role.name).as_ref(),
            spec.slices(),
            capabilities,
            &mut errors,
        );
        sub_roles::check(&view, &mut errors);
        scalers.check(&view, &mut errors);
        roles.push(view);
    }
    rollout::check_timings(&spec, &roles, &mut errors);
    rollout::check_strategy(&spec, &mut errors);
    check_slices(&spec, &roles, &mut errors);
    for view in &roles {
        names::check_length(&name, spec.slices(), view, &mut errors);
        warnings::check_role(&name, view, &mut errors);
    }
    errors.ratchet(&spec, old_spec.as_ref(), placement::check_key);
    placement::check(&spec, old_spec.as_ref(), &roles, &mut errors);
    if let Some(old_spec) = &old_spec {
        renames::check(&spec, old_spec, &roles, &mut errors);
    }
    errors
}

/// Enforces the list limits of the CRD schema again, to bound the work for a request that bypassed
/// that schema. The `validator` crate is not used, because it would copy the whole list into its
/// error.
fn check_list_lengths(spec: &DisaggregatedSetSpec, errors: &mut ErrorList) {
    errors.limit_items("spec.roles", spec.roles.len(), MAX_ROLES);
    for (index, role) in spec.roles.iter().enumerate() {
        let path = format!("spec.roles[{index}].subRoles");
        errors.limit_items(&path, role.sub_roles().len(), MAX_SUB_ROLES);
    }
}

fn check_role(
    view: &RoleView<'_>,
    old: Option<&RoleView<'_>>,
    slices: i32,
    capabilities: &Capabilities,
    errors: &mut ErrorList,
) {
    let is_only_scaled = old.is_some_and(|old| view.is_only_scaled(old));
    let is_changed = match old {
        Some(old) if !view.has_scaling_of(old) => true,
        // Scaling to 0 does not count as a change, so that an invalid role can always be stopped.
        Some(_) if is_only_scaled && view.replicas() == 0 => false,
        Some(old) if is_only_scaled => view.replicas() != old.replicas(),
        Some(_) | None => true,
    };
    check_strategy(view, errors);
    rollout::check(view, is_changed, errors);
    for path in view.label_paths(ds_label::SUBROLE) {
        errors.forbidden(path, "is set by the controller on pods");
    }
    let metadata = child_metadata(view);
    errors.ratchet(
        &metadata,
        old.map(child_metadata).as_ref(),
        |metadata, errors| {
            let path = view.field_path("metadata");
            lws::check_labels(&format!("{path}.labels"), &metadata.labels, errors);
            let path = format!("{path}.annotations");
            lws::check_annotations(&path, &metadata.annotations, errors);
            pause::check_role(&path, &metadata.annotations, errors);
            if metadata.annotation(OVERRIDES).is_some() {
                errors.forbidden(
                    format!("{path}[{OVERRIDES}]"),
                    "set it on the DisaggregatedSet",
                );
            }
        },
    );
    if !is_changed {
        return;
    }
    let context = RoleContext {
        is_only_scaled,
        is_static: !view.role.has_sub_roles() && !view.is_external(),
        slices,
        had_scheduling: old.is_some_and(|old| old.spec.scheduling.is_some()),
        capabilities,
    };
    // If only the labels or annotations change, deny only the errors that this change adds.
    let relabeled = old.filter(|old| view.differs_only_in_metadata(old));
    errors.ratchet(view, relabeled, |role, errors| {
        let child = LwsView {
            metadata: &child_metadata(role),
            spec: LeaderWorkerSetSpec {
                replicas: Some(role.replicas()),
                ..role.spec.clone()
            },
            raw_spec: role.raw_spec,
        };
        errors.append_nested(&view.path, lws::validate_role(&child, context));
    });
    errors.append_nested(
        &view.path,
        lws::tpu::check(view.spec, old.map(|old| old.spec)),
    );
}

/// Returns the labels, annotations and controller reference of the role's LeaderWorkerSets. Their
/// names are generated later, so the name is empty.
fn child_metadata(view: &RoleView<'_>) -> SubmittedMetadata {
    let metadata = view.role.unpack_metadata();
    SubmittedMetadata {
        labels: metadata.labels.unwrap_or_default(),
        annotations: metadata.annotations.unwrap_or_default(),
        owner_references: vec![OwnerReference {
            controller: Some(true),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn check_strategy(view: &RoleView<'_>, errors: &mut ErrorList) {
    let type_ = raw(view.raw_spec, "/rolloutStrategy/type")
        .as_str()
        .unwrap_or_default();
    if !matches!(type_, "" | "RollingUpdate") {
        let path = view.field_path("spec.rolloutStrategy.type");
        errors.unsupported(path, type_, &["RollingUpdate"]);
    }
    if view.spec.partition() != 0 {
        let path = view.field_path(&format!("{CONFIGURATION_PATH}.partition"));
        errors.forbidden(path, "a DisaggregatedSet manages the rollout of its roles");
    }
}

/// Denies several slices if a DisaggregatedSetRoleScaler sets the replicas of any role or sub-role.
fn check_slices(spec: &DisaggregatedSetSpec, roles: &[RoleView<'_>], errors: &mut ErrorList) {
    if spec.slices() > 1 && roles.iter().any(RoleView::has_scaler) {
        errors.forbidden(
            "spec.slices",
            "spec.slices > 1 is not supported while a role has scaling.mode External; set slices \
             to 1 or make the role Static",
        );
    }
}

#[cfg(test)]
mod tests;
