//! Validates volume claim templates and their retention policy.

use std::sync::Arc;

use lws_api::template::ClaimTemplate;
use lws_model::json::{list_at, raw, str_at};
use lws_model::{ErrorList, FieldError, StatefulSet};
use lws_resources::claims::normalized;
use serde_json::{Value, json};

use super::metadata::check_labels;
use super::view::LwsView;

const TEMPLATES_PATH: &str = "spec.leaderWorkerTemplate.volumeClaimTemplates";
const IMMUTABLE: &str = "the number, order, names, accessModes, storageClassName, volumeMode and \
    resources of the templates are immutable; to resize volumes, edit the existing \
    PersistentVolumeClaims instead; for other changes, create a new LeaderWorkerSet";
const POLICY_PATH: &str = "spec.leaderWorkerTemplate.persistentVolumeClaimRetentionPolicy";

pub(super) fn check(new: &LwsView<'_>, old: Option<&LwsView<'_>>, errors: &mut ErrorList) {
    errors.ratchet(new, old, |lws, errors| {
        for (path, value) in retention_policy(lws) {
            if !matches!(value, "" | "Retain" | "Delete") {
                errors.unsupported(path, value, &["Retain", "Delete"]);
            }
        }
    });
    let Some(old) = old else {
        return warn_of_unused_fields(new, errors);
    };
    let [current, previous] =
        [new, old].map(|lws| immutable_fields(claims(lws).map(|(_, claim)| claim.to_value())));
    // Allow any change if the stored templates lack required fields, because they must be
    // corrected.
    if current != previous && missing_fields(old).is_empty() {
        errors.forbidden(TEMPLATES_PATH, IMMUTABLE);
    }
}

/// Removes the error about changed claim templates if the update of `lws` gives them the immutable
/// fields of its leader StatefulSet. That repairs a set that was edited under upstream v1.0.0,
/// which had no such check.
pub fn allow_stored_claim_templates(
    lws: &Value,
    leader_sts: impl FnOnce() -> Option<Arc<StatefulSet>>,
    errors: &mut ErrorList,
) {
    let is_about_change = |error: &FieldError| error.detail == IMMUTABLE;
    let templates = list_at(lws, "/spec/leaderWorkerTemplate/volumeClaimTemplates");
    if errors.iter().any(is_about_change)
        && let Some(sts) = leader_sts()
        && sts
            .meta
            .is_controlled_by(&str_at(lws, "/metadata/uid").into())
        && immutable_fields(sts.unpack_claim_templates()) == immutable_fields(templates.to_vec())
    {
        errors.retain(|error| !is_about_change(error));
    }
}

/// Reduces claim templates to the fields that cannot change, in a form that can be compared.
fn immutable_fields(templates: impl IntoIterator<Item = Value>) -> Value {
    normalized(templates.into_iter().map(|template| {
        let field = |name: &str| raw(&template, "/spec").get(name);
        json!({
            "metadata": {"name": raw(&template, "/metadata/name")},
            "spec": {
                "accessModes": field("accessModes"),
                "resources": field("resources"),
                "storageClassName": field("storageClassName"),
                "volumeMode": field("volumeMode"),
            },
        })
    }))
}

/// Denies templates from which Kubernetes cannot create a claim.
pub(super) fn check_required(lws: &LwsView<'_>, errors: &mut ErrorList) {
    // With `groupIdentity: Hash`, `identity::check` already denies every claim template.
    if !lws.is_hash() {
        for path in missing_fields(lws) {
            errors.required(path, "a PersistentVolumeClaim cannot be created without it");
        }
        for (path, claim) in claims(lws) {
            let path = format!("{path}.metadata.labels");
            check_labels(&path, &claim.labels(), errors);
        }
    }
}

fn missing_fields(lws: &LwsView<'_>) -> Vec<String> {
    let mut missing = Vec::new();
    for (path, claim) in claims(lws) {
        let value = claim.to_value();
        let lacks = |pointer| raw(&value, pointer).is_null();
        for (field, is_missing) in [
            ("metadata.name", claim.name().is_empty()),
            ("spec.accessModes", lacks("/spec/accessModes/0")),
            (
                "spec.resources.requests.storage",
                lacks("/spec/resources/requests/storage"),
            ),
        ] {
            if is_missing {
                missing.push(format!("{path}.{field}"));
            }
        }
    }
    missing
}

/// Warns if a claim template has a `status` or another namespace. These are not denied, because
/// exported manifests often contain them.
fn warn_of_unused_fields(lws: &LwsView<'_>, errors: &mut ErrorList) {
    for (path, claim) in claims(lws) {
        let claim = claim.to_value();
        let namespace = raw(&claim, "/metadata/namespace").as_str();
        if namespace.is_some_and(|name| !name.is_empty() && name != lws.metadata.namespace) {
            errors.warn(format!(
                "{path}.metadata.namespace has no effect: claims are created next to their pods"
            ));
        }
        let status = raw(&claim, "/status").as_object();
        if status.is_some_and(|status| !status.is_empty()) {
            errors.warn(format!("{path}.status has no effect: Kubernetes sets it"));
        }
    }
}

/// Iterates over the claim templates with their paths.
fn claims<'a>(lws: &'a LwsView<'_>) -> impl Iterator<Item = (String, &'a ClaimTemplate)> {
    let claims = lws.template().claim_templates().iter().enumerate();
    claims.map(|(index, claim)| (format!("{TEMPLATES_PATH}[{index}]"), claim))
}

/// Iterates over the paths and values of the retention policy's fields.
fn retention_policy<'a>(lws: &'a LwsView<'_>) -> impl Iterator<Item = (String, &'a str)> {
    lws.template()
        .persistent_volume_claim_retention_policy
        .iter()
        .flat_map(|policy| {
            [
                ("whenDeleted", &policy.when_deleted),
                ("whenScaled", &policy.when_scaled),
            ]
        })
        .filter_map(|(name, value)| Some((format!("{POLICY_PATH}.{name}"), value.as_deref()?)))
}
