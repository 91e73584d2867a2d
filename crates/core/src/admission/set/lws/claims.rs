//! Validates volume claim templates and their retention policy.

use lws_api::template::ClaimTemplate;

use super::metadata::check_labels;
use super::view::LwsView;
use crate::model::ErrorList;
use crate::model::json::raw;
use crate::resources::claims::normalized;

const TEMPLATES_PATH: &str = "spec.leaderWorkerTemplate.volumeClaimTemplates";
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
    let [current, previous] = [new, old].map(|lws| {
        let labels: Vec<_> = claims(lws).map(|(_, claim)| claim.labels()).collect();
        let templates = normalized(claims(lws).map(|(_, claim)| claim.to_value()));
        (labels, templates)
    });
    // Claim templates are immutable, unless the stored ones lack required fields and must be
    // corrected.
    if current != previous && missing_fields(old).is_empty() {
        errors.forbidden(
            TEMPLATES_PATH,
            "field is immutable, as in a StatefulSet; to resize volumes, edit the existing \
             PersistentVolumeClaims instead; for other changes, create a new LeaderWorkerSet",
        );
    }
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
