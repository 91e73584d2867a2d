//! Validates volume claim templates and their retention policy.

use super::subject::{Field, Subject};
use crate::admission::findings::Findings;
use crate::admission::json::Json;
use crate::leaderworkerset::claims::normalized;

const TEMPLATES: &str = "leaderWorkerTemplate.volumeClaimTemplates";
const POLICY: &str = "leaderWorkerTemplate.persistentVolumeClaimRetentionPolicy";

pub(super) fn check(new: &Subject<'_>, old: Option<&Subject<'_>>, findings: &mut Findings) {
    for name in ["whenDeleted", "whenScaled"] {
        let field = new.field(POLICY).member(name);
        let is_stored = old.is_some_and(|old| old.field(POLICY).json.at(name) == field.json);
        if !is_stored && !matches!(field.json.text(), "" | "Retain" | "Delete") {
            findings.push(field.unsupported(r#"supported values: "Retain", "Delete""#));
        }
    }
    let templates =
        |subject: &Subject<'_>| normalized(subject.field(TEMPLATES).json.items().map(Json::value));
    match old {
        // A stored template from which no claim can be created may be corrected.
        Some(old) if templates(old) != templates(new) && missing_fields(old).is_empty() => findings
            .push(new.field(TEMPLATES).forbidden(
                "field is immutable, as in a StatefulSet; to resize volumes, edit the existing \
             PersistentVolumeClaims instead; for other changes, create a new LeaderWorkerSet",
            )),
        Some(_) => {}
        None => warn_of_unused_fields(new, findings),
    }
}

/// Denies templates from which Kubernetes cannot create a claim.
pub(super) fn check_required(subject: &Subject<'_>, findings: &mut Findings) {
    // With Hash identity, any template is denied already.
    if !subject.is_hash() {
        for field in missing_fields(subject) {
            findings.push(field.required("a PersistentVolumeClaim cannot be created without it"));
        }
    }
}

fn missing_fields<'a>(subject: &Subject<'a>) -> Vec<Field<'a>> {
    let mut missing = Vec::new();
    for template in subject.field(TEMPLATES).elements() {
        let spec = template.member("spec");
        let name = template.member("metadata").member("name");
        let modes = spec.member("accessModes");
        let storage = spec
            .member("resources")
            .member("requests")
            .member("storage");
        let has_modes = modes.json.items().next().is_some();
        missing.extend(name.json.text().is_empty().then_some(name));
        missing.extend((!has_modes).then_some(modes));
        missing.extend((!storage.json.is_present()).then_some(storage));
    }
    missing
}

/// Warns that `Delete` also applies to the rollouts of the DisaggregatedSet role at `role_path`.
/// Claims are named after their revision, so keeping them would leak volumes on every rollout.
pub(in crate::admission) fn warn_of_claim_deletion(
    subject: &Subject<'_>,
    role_path: &str,
    findings: &mut Findings,
) {
    let has_claims = subject.field(TEMPLATES).json.items().next().is_some();
    for name in ["whenDeleted", "whenScaled"] {
        let Field { json, path } = subject.field(POLICY).member(name);
        if has_claims && json.text() == "Delete" {
            findings.warn(format!(
                "{role_path}.{path}: with Delete, every rollout deletes the PersistentVolumeClaims \
                 of the old revision"
            ));
        }
    }
}

/// Warns instead of denying, because exported manifests often contain these fields.
fn warn_of_unused_fields(subject: &Subject<'_>, findings: &mut Findings) {
    for template in subject.field(TEMPLATES).elements() {
        let path = &template.path;
        let namespace = template.json.at("metadata").at("namespace").text();
        if !namespace.is_empty() && namespace != subject.metadata.at("namespace").text() {
            findings.warn(format!(
                "{path}.metadata.namespace has no effect: claims are created next to their pods"
            ));
        }
        if template.json.at("status").members().next().is_some() {
            findings.warn(format!("{path}.status has no effect: Kubernetes sets it"));
        }
    }
}
