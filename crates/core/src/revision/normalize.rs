//! Normalizes templates, so that different serializations of the same template compare equal.
//!
//! Typed clients add empty fields, omit zero values and reformat quantities. The API server stores
//! all of these alike, so they must not start a rollout. Empty and zero values are kept where they
//! differ from an absent field, as with `emptyDir: {}` and `runAsUser: 0`.

use serde_json::{Map, Value};

use crate::model::Quantity;

/// Returns a copy without null fields, which Kubernetes treats as absent.
pub(crate) fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(name, field)| (name.clone(), without_nulls(field)))
            .collect(),
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Normalizes the pod and claim templates in a LeaderWorkerSet spec or in a part of one.
///
/// For example, the containers `{name: a, resources: {}, tty: false, env: []}` and `{name: a}`
/// become equal, and so do the limits `1Gi` and `1024Mi`. The result is only for comparisons, and
/// need not be a valid template.
pub(crate) fn normalize(data: &Value) -> Value {
    normalize_in(data, TemplatePosition::Other)
}

/// The position of a value in a template, which determines how it is normalized.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TemplatePosition {
    /// A pod template or a claim template.
    Template,
    /// Spec of a pod or of a claim.
    TemplateSpec,
    /// A container, an init container or an ephemeral container.
    Container,
    /// Requests and limits of a container, a pod or a claim.
    Resources,
    /// A `resourceFieldRef`.
    ResourceReference,
    /// An `emptyDir` volume.
    EmptyDir,
    /// A `csi` volume.
    Csi,
    /// Quantities by resource, or one quantity.
    Quantity,
    /// A map with user-defined keys, such as labels.
    StringMap,
    /// Anything else.
    Other,
}

impl TemplatePosition {
    fn child(self, name: &str) -> Self {
        match (self, name) {
            (Self::StringMap, _)
            | (
                _,
                "labels" | "annotations" | "matchLabels" | "nodeSelector" | "volumeAttributes"
                | "options",
            ) => Self::StringMap,
            (Self::Quantity, _)
            | (Self::Resources, "requests" | "limits")
            | (Self::TemplateSpec, "overhead")
            | (Self::EmptyDir, "sizeLimit")
            | (Self::ResourceReference, "divisor") => Self::Quantity,
            (Self::TemplateSpec | Self::Container, "resources") => Self::Resources,
            (Self::Template, "spec") => Self::TemplateSpec,
            (
                _,
                "leaderTemplate"
                | "workerTemplate"
                | "volumeClaimTemplates"
                | "volumeClaimTemplate",
            ) => Self::Template,
            (_, "containers" | "initContainers" | "ephemeralContainers") => Self::Container,
            (_, "resourceFieldRef") => Self::ResourceReference,
            (_, "emptyDir") => Self::EmptyDir,
            (_, "csi") => Self::Csi,
            (_, _) => Self::Other,
        }
    }

    /// Returns whether a field is equivalent to its absence.
    fn equals_absent(self, name: &str, value: &Value) -> bool {
        let is_empty = value.as_object().is_some_and(Map::is_empty);
        let is_map = matches!(self.child(name), Self::StringMap | Self::Quantity);
        if value.is_null() || value.as_array().is_some_and(Vec::is_empty) {
            return true;
        }
        // The keys are the user's, and a label with an empty value is still a label.
        if self == Self::StringMap {
            return false;
        }
        if is_map && is_empty {
            return true;
        }
        match name {
            // These are pointers in the Go types, so a zero value is stored. An empty
            // `storageClassName`, for example, opts out of the default class.
            "storageClassName" | "volumeAttributesClassName" | "hostnameOverride" => false,
            "fsType" | "readOnly" if self == Self::Csi => false,
            _ if value == "" => true,
            // The rest are not pointers, so the API server cannot tell a zero value from an absent
            // one.
            "metadata" | "status" => self == Self::Template && is_empty,
            "resources" => matches!(self, Self::TemplateSpec | Self::Container) && is_empty,
            "securityContext" => self == Self::TemplateSpec && is_empty,
            "divisor" => self == Self::ResourceReference && value == "0",
            "hostNetwork" | "hostPID" | "hostIPC" | "readOnly" | "stdin" | "stdinOnce" | "tty"
            | "chapAuthDiscovery" | "chapAuthSession" | "sslEnabled" => {
                value == &Value::Bool(false)
            }
            "initialDelaySeconds"
            | "timeoutSeconds"
            | "periodSeconds"
            | "successThreshold"
            | "failureThreshold"
            | "partition"
            | "hostPort" => value == 0,
            _ => false,
        }
    }
}

fn normalize_in(value: &Value, position: TemplatePosition) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name, normalize_in(field, position.child(name))))
            .filter(|(name, field)| !position.equals_absent(name, field))
            .map(|(name, field)| (name.clone(), field))
            .collect(),
        // Items share the position of their list.
        Value::Array(items) => items
            .iter()
            .map(|item| normalize_in(item, position))
            .collect(),
        Value::String(_) | Value::Number(_) if position == TemplatePosition::Quantity => {
            Quantity::parse(value)
                .map_or_else(|| value.clone(), |parsed| parsed.storage_key().into())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn worker(template: Value) -> Value {
        normalize(&json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}}))
    }

    #[test]
    fn equivalent_serializations_are_equal() {
        for (one, other) in [
            (json!({}), json!({"metadata": {"creationTimestamp": null}})),
            (
                json!({"spec": {"containers": [{"name": "c"}]}}),
                json!({"metadata": {}, "spec": {"containers": [{"name": "c", "resources": {}}]}}),
            ),
            (
                json!({"spec": {"initContainers": [{"name": "c"}]}}),
                json!({"spec": {"initContainers": [{"name": "c", "resources": {}}]}}),
            ),
            (
                json!({"spec": {"a": 1}}),
                json!({"spec": {"a": 1, "b": null, "tolerations": [], "hostNetwork": false}}),
            ),
            (
                json!({"spec": {"volumes": [{"ephemeral": {"volumeClaimTemplate": {"spec": {}}}}]}}),
                json!({"spec": {"volumes": [{"ephemeral": {"volumeClaimTemplate": {"metadata": {}, "spec": {"resources": {}}}}}]}}),
            ),
            (
                json!({"spec": {"containers": [{"resources": {"limits": {"cpu": "1500m", "memory": "1Gi"}}}]}}),
                json!({"spec": {"containers": [{"resources": {"limits": {"cpu": 1.5, "memory": "1024Mi"}}}]}}),
            ),
            (
                json!({"spec": {"containers": [{"env": [{"valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}]}]}}),
                json!({"spec": {"containers": [{"env": [{"valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "0"}}}]}]}}),
            ),
            (
                json!({"spec": {"containers": [{"env": [{"name": "HTTP_PROXY"}], "startupProbe": {}}], "volumes": [{"emptyDir": {}}]}}),
                json!({"metadata": {"annotations": {}}, "spec": {
                    "nodeSelector": {}, "priorityClassName": "",
                    "containers": [{"env": [{"name": "HTTP_PROXY", "value": ""}], "startupProbe": {"initialDelaySeconds": 0}, "resources": {"limits": {}}}],
                    "volumes": [{"emptyDir": {"medium": ""}}],
                }}),
            ),
        ] {
            assert_eq!(worker(one.clone()), worker(other.clone()), "{one} {other}");
        }
        let claim = |claim: Value| {
            normalize(&json!({"spec": {"leaderWorkerTemplate": {"volumeClaimTemplates": [claim]}}}))
        };
        let stored = json!({"metadata": {"name": "d", "creationTimestamp": null}, "spec": {"resources": {}}, "status": {}});
        assert_eq!(
            claim(json!({"metadata": {"name": "d"}, "spec": {}})),
            claim(stored)
        );
    }

    #[test]
    fn significant_differences_are_preserved() {
        for (one, other) in [
            (
                json!({"spec": {"volumes": [{"name": "v", "emptyDir": {}}]}}),
                json!({"spec": {"volumes": [{"name": "v"}]}}),
            ),
            (
                json!({"spec": {"affinity": {"namespaceSelector": {}}}}),
                json!({"spec": {"affinity": {}}}),
            ),
            (
                json!({"spec": {"automountServiceAccountToken": false}}),
                json!({"spec": {}}),
            ),
            (json!({"spec": {"metadata": {}}}), json!({"spec": {}})),
            (
                json!({"spec": {"containers": [{"name": "a"}]}}),
                json!({"spec": {"containers": [{"name": "b"}]}}),
            ),
            (
                json!({"spec": {"containers": [{"image": "1"}]}}),
                json!({"spec": {"containers": [{"image": "1.0"}]}}),
            ),
            (json!({"spec": {"hostNetwork": true}}), json!({"spec": {}})),
            (
                json!({"spec": {"nodeSelector": {"gpu": ""}}}),
                json!({"spec": {}}),
            ),
            (
                json!({"spec": {"securityContext": {"runAsUser": 0}}}),
                json!({"spec": {"securityContext": {}}}),
            ),
            (
                json!({"spec": {"volumes": [{"ephemeral": {"volumeClaimTemplate": {"spec": {"storageClassName": ""}}}}]}}),
                json!({"spec": {"volumes": [{"ephemeral": {"volumeClaimTemplate": {"spec": {}}}}]}}),
            ),
            (
                json!({"spec": {"containers": [{"resources": {"limits": {"memory": "1Gi"}}}]}}),
                json!({"spec": {"containers": [{"resources": {"limits": {"memory": "1073741824"}}}]}}),
            ),
            (
                json!({"spec": {"volumes": [{"csi": {"driver": "d", "readOnly": false}}]}}),
                json!({"spec": {"volumes": [{"csi": {"driver": "d"}}]}}),
            ),
            (
                json!({"metadata": {"labels": {"limits": "1.0"}}}),
                json!({"metadata": {"labels": {"limits": "1"}}}),
            ),
        ] {
            assert_ne!(worker(one.clone()), worker(other.clone()), "{one} {other}");
        }
    }
}
