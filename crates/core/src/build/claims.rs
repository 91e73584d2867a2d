//! Volume claim templates of leader and worker StatefulSets.

use lws_api::leaderworkerset::LeaderWorkerTemplate;
use serde_json::{Map, Value, json};

use super::without_nulls;

/// Adds the claim templates of the set, if it has any, to the spec of a StatefulSet.
pub(super) fn add_claims(
    spec: &mut Map<String, Value>,
    template: &LeaderWorkerTemplate,
    namespace: &str,
) {
    let claims = template.claim_templates();
    if !claims.is_empty() {
        let claims = claims
            .iter()
            .map(|claim| claim_template(claim.as_value(), namespace));
        spec.insert("volumeClaimTemplates".into(), claims.collect());
        spec.insert(
            "persistentVolumeClaimRetentionPolicy".into(),
            retain_always(),
        );
    }
}

/// Returns the retention policy of every StatefulSet.
///
/// A worker StatefulSet is deleted whenever its group is recreated, so it must not own claims.
/// The set controller enforces the user's policy instead.
pub(crate) fn retain_always() -> Value {
    json!({"whenDeleted": "Retain", "whenScaled": "Retain"})
}

/// Converts a claim template of a set into that of a StatefulSet.
pub(crate) fn claim_template(claim: &Value, namespace: &str) -> Value {
    without_nulls(&json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": claim.pointer("/metadata/name"),
            "namespace": namespace,
            "labels": claim.pointer("/metadata/labels"),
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
        let mut spec = Map::new();
        add_claims(&mut spec, &serde_json::from_value(template).unwrap(), "ns");
        Value::Object(spec)
    }

    #[test]
    fn passes_on_all_claim_fields_but_not_the_retention_policy() {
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
        assert_eq!(added(spec("Delete")), spec("Retain"));
    }

    #[test]
    fn adds_nothing_without_claim_templates() {
        assert_eq!(added(json!({"volumeClaimTemplates": []})), json!({}));
    }
}
