//! What revision data means, apart from how it was serialised (ORD-37).
//!
//! Programs with typed objects write members that nobody set, leave out members that were set to nothing, and spell quantities in their own way. Two
//! revisions that differ in nothing else are the same, as they are to the StatefulSet controller, which compares what is stored of a template. Empty objects are kept in general: many of them carry meaning (`emptyDir: {}`). So do zeros and
//! `false` where their absence has another one (`runAsUser: 0`).

use serde_json::{Map, Value};

use crate::quantity::as_stored;

/// A form of `data` that is equal for all spellings of the same.
pub(crate) fn meaning(data: &Value) -> Value {
    simplified(data, Place::Other)
}

/// Where a value stands, as far as it matters for how it may be spelt.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// A pod template or a claim template.
    Template,
    /// Spec of a pod or of a claim.
    TemplateSpec,
    /// A container.
    Container,
    /// Requests and limits of a container, a pod or a claim.
    Resources,
    /// Reference to a resource of a container.
    ResourceReference,
    /// A volume in memory or on the node's disk.
    EmptyDir,
    /// A volume of a driver.
    Csi,
    /// Quantities by resource, or one quantity.
    Quantity,
    /// Texts under names of the user's, such as labels.
    Texts,
    /// Anything else.
    Other,
}

impl Place {
    fn of_member(self, name: &str) -> Self {
        match (self, name) {
            (Self::Texts, _)
            | (
                _,
                "labels" | "annotations" | "matchLabels" | "nodeSelector" | "volumeAttributes"
                | "options",
            ) => Self::Texts,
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

    /// Whether a member says the same as its absence.
    fn is_idle(self, name: &str, value: &Value) -> bool {
        let is_empty = value.as_object().is_some_and(Map::is_empty);
        let is_map = matches!(self.of_member(name), Self::Texts | Self::Quantity);
        match name {
            _ if value.is_null() || value.as_array().is_some_and(Vec::is_empty) => true,
            _ if self == Self::Texts => false,
            _ if is_map && is_empty => true,
            "storageClassName" | "volumeAttributesClassName" | "hostnameOverride" => false,
            "fsType" | "readOnly" if self == Self::Csi => false,
            _ if value == "" => true,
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

fn simplified(value: &Value, place: Place) -> Value {
    match value {
        Value::Object(members) => members
            .iter()
            .map(|(name, member)| (name, simplified(member, place.of_member(name))))
            .filter(|(name, member)| !place.is_idle(name, member))
            .map(|(name, member)| (name.clone(), member))
            .collect(),
        // Items of a list stand where the list stands.
        Value::Array(items) => items.iter().map(|item| simplified(item, place)).collect(),
        Value::String(_) | Value::Number(_) if place == Place::Quantity => {
            as_stored(value).map_or_else(|| value.clone(), Value::String)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn worker(template: Value) -> Value {
        meaning(&json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}}))
    }

    #[test]
    fn ord_37_spellings_of_the_same() {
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
            meaning(&json!({"spec": {"leaderWorkerTemplate": {"volumeClaimTemplates": [claim]}}}))
        };
        let stored = json!({"metadata": {"name": "d", "creationTimestamp": null}, "spec": {"resources": {}}, "status": {}});
        assert_eq!(
            claim(json!({"metadata": {"name": "d"}, "spec": {}})),
            claim(stored)
        );
    }

    #[test]
    fn ord_37_differences_that_carry_meaning() {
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
