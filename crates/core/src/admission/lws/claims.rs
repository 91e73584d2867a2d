//! Validates volume claim templates and their retention policy.

use super::subject::Subject;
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
        Some(old) if templates(old) != templates(new) => {
            findings.push(new.field(TEMPLATES).forbidden(
                "field is immutable, as in a StatefulSet; to resize volumes, edit the existing \
             PersistentVolumeClaims instead; for other changes, create a new LeaderWorkerSet",
            ))
        }
        Some(_) => {}
        None => warn_of_unused_fields(new, findings),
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
