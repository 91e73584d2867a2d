//! Volume claim templates of leader and worker StatefulSets.

use k8s_openapi::api::apps::v1::StatefulSetPersistentVolumeClaimRetentionPolicy as StsRetentionPolicy;
use lws_api::leaderworkerset::LeaderWorkerTemplate;
use serde_json::{Value, json};

use super::{set_spec_field, to_json};
use crate::templates::{normalize, without_nulls};

/// Adds the user's claim templates, if there are any, to a serialized StatefulSet.
pub(super) fn add_claims(sts: &mut Value, template: &LeaderWorkerTemplate, namespace: &str) {
    let claims = template.claim_templates();
    if !claims.is_empty() {
        let claims = claims
            .iter()
            .map(|claim| claim_template(&claim.to_value(), namespace));
        set_spec_field(sts, "volumeClaimTemplates", claims.collect());
        set_spec_field(sts, "persistentVolumeClaimRetentionPolicy", retain_always());
    }
}

/// Returns the `persistentVolumeClaimRetentionPolicy` that every StatefulSet gets, which is always
/// `Retain`.
///
/// With `Delete`, a group would lose its volumes whenever it is recreated, because that deletes its
/// worker StatefulSet. The LeaderWorkerSet controller enforces the user's policy instead.
pub fn retain_always() -> Value {
    to_json(StsRetentionPolicy {
        when_deleted: Some("Retain".to_owned()),
        when_scaled: Some("Retain".to_owned()),
    })
}

/// Normalizes volume claim templates for comparison. Labels and API server defaults are ignored,
/// and equivalent values such as `1Gi` and `1024Mi` become equal.
pub fn normalized(templates: impl IntoIterator<Item = Value>) -> Value {
    let defaulted = templates.into_iter().map(|template| {
        let mut claim = json!({"spec": {"volumeMode": "Filesystem"}});
        json_patch::merge(&mut claim, &claim_template(&template, ""));
        claim
    });
    normalize(&json!({"volumeClaimTemplates": defaulted.collect::<Vec<_>>()}))
}

/// Converts a volume claim template of a LeaderWorkerSet into that of a StatefulSet.
///
/// Labels are left out, as in the upstream controller, and lws adds them to the claims instead.
/// Claim templates are immutable, so labels in them would make upstream's updates fail if a user
/// switched back to upstream. Unlike upstream, this keeps annotations, finalizers and the whole
/// spec, because provisioning a volume needs them.
fn claim_template(claim: &Value, namespace: &str) -> Value {
    without_nulls(&json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": claim.pointer("/metadata/name"),
            "namespace": namespace,
            "annotations": claim.pointer("/metadata/annotations"),
            "finalizers": claim.pointer("/metadata/finalizers"),
        },
        "spec": claim.get("spec"),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(template: Value) -> Value {
        let mut sts = json!({"spec": {}});
        add_claims(&mut sts, &serde_json::from_value(template).unwrap(), "ns");
        sts["spec"].take()
    }

    #[test]
    fn passes_on_all_claim_fields_but_not_labels_or_the_retention_policy() {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {
                "name": "data", "namespace": "ns",
                "labels": {"a": "b"}, "annotations": {"c": "d"}, "finalizers": ["e/f"],
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"], "storageClassName": "", "volumeMode": "Block",
                "resources": {"requests": {"storage": "1Gi"}, "limits": {"storage": "2Gi"}},
                "selector": {"matchLabels": {"g": "h"}}, "volumeName": "v",
                "dataSource": {"name": "s"}, "dataSourceRef": {"name": "s"},
                "volumeAttributesClassName": "fast",
            },
        });
        let spec = |policy| {
            json!({
                "volumeClaimTemplates": [claim],
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": policy, "whenScaled": policy},
            })
        };
        let mut expected = spec("Retain");
        let claim = &mut expected["volumeClaimTemplates"][0];
        json_patch::merge(claim, &json!({"metadata": {"labels": null}}));
        assert_eq!(added(spec("Delete")), expected);
    }

    #[test]
    fn adds_nothing_without_claim_templates() {
        assert_eq!(added(json!({"volumeClaimTemplates": []})), json!({}));
    }
}
