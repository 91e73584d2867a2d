//! Normalizes templates, so that different serializations of the same template compare equal.
//!
//! Typed clients add empty fields, omit zero values and reformat quantities. The API server stores
//! all of these alike, so they must not start a rollout. Empty and zero values are kept where they
//! differ from an absent field, as with `emptyDir: {}` and `runAsUser: 0`.

use lws_model::Quantity;
use serde_json::{Map, Value};

/// Returns a copy without null fields, which Kubernetes treats as absent.
pub fn without_nulls(value: &Value) -> Value {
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
pub fn normalize(data: &Value) -> Value {
    normalize_in(data, "", TemplatePosition::Other)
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
    /// A `flexVolume` volume.
    FlexVolume,
    /// A map from resource names to quantities, or a single quantity.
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
            | (Self::FlexVolume, "options")
            | (
                _,
                "labels" | "annotations" | "matchLabels" | "nodeSelector" | "volumeAttributes"
                | "userAnnotations",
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
            (_, "flexVolume") => Self::FlexVolume,
            (_, _) => Self::Other,
        }
    }

    /// Returns whether a field is equivalent to its absence. `parent` is the name of the field that
    /// contains it.
    fn equals_absent(self, parent: &str, name: &str, value: &Value) -> bool {
        let is_empty = value.as_object().is_some_and(Map::is_empty);
        let is_map = matches!(self.child(name), Self::StringMap | Self::Quantity);
        if value.is_null() || value.as_array().is_some_and(Vec::is_empty) {
            return true;
        }
        // In a map with user-defined keys, keep every entry. A label with an empty value is still a
        // label.
        if self == Self::StringMap {
            return false;
        }
        if is_map && is_empty {
            return true;
        }
        if default_of(parent, name).is_some_and(|default| value == default) {
            return true;
        }
        if is_pointer(parent, name) {
            return false;
        }
        // Treat an empty string like an absent field, because a Go client omits it.
        if value == "" {
            return true;
        }
        // The API server cannot tell the zero value of these fields from an absent one.
        match name {
            "metadata" | "spec" | "status" => self == Self::Template && is_empty,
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

/// Returns whether a field is a pointer in the Go types, so that its zero value differs from an
/// absent field. For example, an empty `storageClassName` opts out of the default class.
///
/// Only the fields that [`TemplatePosition::equals_absent`] would otherwise drop are listed.
fn is_pointer(parent: &str, name: &str) -> bool {
    match parent {
        "azureDisk" => matches!(name, "cachingMode" | "fsType" | "kind"),
        "clusterTrustBundle" => matches!(name, "name" | "signerName"),
        "containers" | "initContainers" | "ephemeralContainers" => name == "restartPolicy",
        "csi" => matches!(name, "fsType" | "readOnly"),
        "dataSource" | "dataSourceRef" => matches!(name, "apiGroup" | "namespace"),
        "grpc" => name == "mode",
        "httpGet" => name == "protocol",
        "options" => name == "value",
        _ => POINTER_STRINGS.contains(&name),
    }
}

/// The string fields that are pointers in every Go type that has them.
const POINTER_STRINGS: &[&str] = &[
    "fsGroupChangePolicy",
    "gmsaCredentialSpec",
    "gmsaCredentialSpecName",
    "hostnameOverride",
    "initiatorName",
    "localhostProfile",
    "mountMode",
    "mountPropagation",
    "nodeAffinityPolicy",
    "nodeTaintsPolicy",
    "podGroupName",
    "podNetwork",
    "preemptionPolicy",
    "procMount",
    "recursiveReadOnly",
    "resourceClaimName",
    "resourceClaimTemplateName",
    "runAsUserName",
    "runtimeClassName",
    "seLinuxChangePolicy",
    "stopSignal",
    "storageClassName",
    "supplementalGroupsPolicy",
    "volumeAttributesClassName",
    "volumeMode",
];

/// Returns the value that the API server gives an absent string field of a pod.
pub(super) fn default_of(parent: &str, name: &str) -> Option<&'static str> {
    match (parent, name) {
        ("azureDisk", "cachingMode") => Some("ReadWrite"),
        ("azureDisk", "kind") => Some("Shared"),
        ("ports", "protocol") => Some("TCP"),
        ("iscsi", "iscsiInterface") => Some("default"),
        ("rbd", "keyring") => Some("/etc/ceph/keyring"),
        ("rbd", "pool") => Some("rbd"),
        ("rbd", "user") => Some("admin"),
        ("scaleIO", "fsType") => Some("xfs"),
        ("scaleIO", "storageMode") => Some("ThinProvisioned"),
        _ => None,
    }
}

/// Normalizes `value`, which belongs to the field with the name `parent`.
fn normalize_in(value: &Value, parent: &str, position: TemplatePosition) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name, normalize_in(field, name, position.child(name))))
            .filter(|(name, field)| !position.equals_absent(parent, name, field))
            .map(|(name, field)| (name.clone(), field))
            .collect(),
        // Normalize each item by the rules for the field that contains the list.
        Value::Array(items) => items
            .iter()
            .map(|item| normalize_in(item, parent, position))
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
    use serde_json::json;

    use super::*;

    fn worker(template: Value) -> Value {
        normalize(&json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}}))
    }

    /// Calls `check` for every optional field below the Go struct `name`, with the names of its
    /// struct and itself, its Go type, and a function that places that struct in a template.
    fn visit(name: &str, place: &dyn Fn(Value) -> Value, check: &mut Check<'_>) {
        for line in include_str!("go_fields.txt").lines() {
            let columns: Vec<_> = line.split(' ').collect();
            if columns[0] != name {
                continue;
            }
            let (field, go_type) = (columns[1], columns[2]);
            if columns.len() == 3 {
                check(name, field, go_type, place);
            }
            let place_inner = |inner: Value| {
                let is_list = go_type.starts_with("[]");
                place(json!({field: if is_list { json!([inner]) } else { inner }}))
            };
            let inner = go_type.trim_start_matches(['*', '[', ']']);
            visit(inner, &place_inner, check);
        }
    }

    type Check<'a> = dyn FnMut(&str, &str, &str, &dyn Fn(Value) -> Value) + 'a;

    #[test]
    fn zero_value_equals_absence_unless_the_go_field_is_a_pointer() {
        let mut exceptions = std::collections::BTreeSet::new();
        let mut check = |name: &str, field: &str, go_type: &str, place: &dyn Fn(Value) -> Value| {
            let zero = match go_type.trim_start_matches('*') {
                "string" => json!(""),
                "bool" => json!(false),
                "int" => json!(0),
                "Quantity" => json!("0"),
                list if list.starts_with("[]") => json!([]),
                _ => json!({}),
            };
            let is_equal = normalize(&place(json!({field: zero}))) == normalize(&place(json!({})));
            if is_equal == go_type.starts_with('*') {
                exceptions.insert(format!("{name}.{field}"));
            }
        };
        let pod = |template| json!({"workerTemplate": template});
        visit("PodTemplateSpec", &pod, &mut check);
        let claim = |claim| json!({"volumeClaimTemplates": [claim]});
        visit("PersistentVolumeClaim", &claim, &mut check);
        // These are pointers, but their zero value is the default or has no effect.
        assert_eq!(
            Vec::from_iter(exceptions),
            [
                "AzureDiskVolumeSource.readOnly",
                "HostPathVolumeSource.type",
                "PodSpec.resources",
                "PodSpec.securityContext",
            ]
        );
    }

    #[test]
    fn equivalent_serializations_are_equal() {
        for (one, other) in [
            (
                json!({"spec": {"containers": [{"ports": [{"protocol": ""}]}]}}),
                json!({"spec": {"containers": [{"ports": [{"protocol": "TCP"}]}]}}),
            ),
            (
                json!({"spec": {"volumes": [{"azureDisk": {}}]}}),
                json!({"spec": {"volumes": [{"azureDisk": {"cachingMode": "ReadWrite", "kind": "Shared"}}]}}),
            ),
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
