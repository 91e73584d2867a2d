//! Pod and claim templates as raw JSON, which preserves fields from newer Kubernetes versions.
//!
//! Templates are untrusted input. The accessors treat a field of an unexpected type as absent.

use std::borrow::Cow;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// `format` of the placeholder that CRD generation replaces with the PodTemplateSpec schema.
pub const POD_TEMPLATE_FORMAT: &str = "lws-pod-template";
/// `format` of the placeholder that CRD generation replaces with the PersistentVolumeClaim schema.
pub const CLAIM_TEMPLATE_FORMAT: &str = "lws-claim-template";

/// A PodTemplateSpec as shared raw JSON, cheap to clone.
///
/// ```
/// use lws_api::template::PodTemplate;
/// use serde_json::json;
///
/// let template = PodTemplate::new(json!({"spec": {"containers": 7, "futureField": true}}));
/// assert_eq!(template.spec_field("futureField"), Some(&json!(true)));
/// assert_eq!(template.containers().count(), 0);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodTemplate(Arc<Value>);

impl Default for PodTemplate {
    fn default() -> Self {
        Self::new(Value::Object(Map::new()))
    }
}

impl PodTemplate {
    /// Wraps a PodTemplateSpec without validating it.
    pub fn new(value: Value) -> Self {
        Self(Arc::new(value))
    }

    /// Returns the raw JSON.
    pub fn as_value(&self) -> &Value {
        &self.0
    }

    /// Returns the pod labels in key order.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        strings(self.0.pointer("/metadata/labels"))
    }

    /// Returns the value of a pod label.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.0.pointer("/metadata/labels")?.get(key)?.as_str()
    }

    /// Returns the pod annotations in key order.
    pub fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        strings(self.0.pointer("/metadata/annotations"))
    }

    /// Returns the value of a pod annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.0.pointer("/metadata/annotations")?.get(key)?.as_str()
    }

    /// Returns a top-level field of the pod spec.
    pub fn spec_field(&self, name: &str) -> Option<&Value> {
        self.0.get("spec")?.get(name)
    }

    /// Returns the containers, excluding init containers.
    pub fn containers(&self) -> impl Iterator<Item = ContainerRef<'_>> {
        self.spec_list("containers").map(ContainerRef)
    }

    /// Returns the init containers.
    pub fn init_containers(&self) -> impl Iterator<Item = ContainerRef<'_>> {
        self.spec_list("initContainers").map(ContainerRef)
    }

    /// Returns `spec.priorityClassName` unless it is empty.
    pub fn priority_class_name(&self) -> Option<&str> {
        self.spec_field("priorityClassName")?
            .as_str()
            .filter(|name| !name.is_empty())
    }

    /// Returns whether `spec.schedulingGroup` is set.
    pub fn has_scheduling_group(&self) -> bool {
        self.spec_field("schedulingGroup")
            .is_some_and(|group| !group.is_null())
    }

    /// Returns whether `spec.readinessGates` has a gate for this condition type.
    pub fn has_readiness_gate(&self, condition_type: &str) -> bool {
        self.spec_list("readinessGates")
            .filter_map(|gate| gate.get("conditionType"))
            .any(|found| found == condition_type)
    }

    /// Returns `spec.resourceClaims`.
    pub fn resource_claims(&self) -> impl Iterator<Item = &Value> {
        self.spec_list("resourceClaims")
    }

    fn spec_list(&self, name: &str) -> impl Iterator<Item = &Value> {
        self.spec_field(name)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    }
}

/// A borrowed container of a [`PodTemplate`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ContainerRef<'a>(&'a Value);

impl<'a> ContainerRef<'a> {
    /// Wraps a container of a template or pod.
    pub fn new(container: &'a Value) -> Self {
        Self(container)
    }

    /// Returns the name, or an empty string.
    pub fn name(self) -> &'a str {
        self.0
            .get("name")
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns the raw JSON.
    pub fn as_value(self) -> &'a Value {
        self.0
    }

    /// Returns `resources.requests[resource]`.
    pub fn request(self, resource: &str) -> Option<&'a Value> {
        self.0.pointer("/resources/requests")?.get(resource)
    }

    /// Returns `resources.limits[resource]`.
    pub fn limit(self, resource: &str) -> Option<&'a Value> {
        self.0.pointer("/resources/limits")?.get(resource)
    }
}

/// A PersistentVolumeClaim template as shared raw JSON, cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClaimTemplate(Arc<Value>);

impl Default for ClaimTemplate {
    fn default() -> Self {
        Self::new(Value::Object(Map::new()))
    }
}

impl ClaimTemplate {
    /// Wraps a PersistentVolumeClaim without validating it.
    pub fn new(value: Value) -> Self {
        Self(Arc::new(value))
    }

    /// Returns the raw JSON.
    pub fn as_value(&self) -> &Value {
        &self.0
    }

    /// Returns `metadata.name`, or an empty string.
    pub fn name(&self) -> &str {
        self.0
            .pointer("/metadata/name")
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns the labels in key order.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        strings(self.0.pointer("/metadata/labels"))
    }
}

fn strings(map: Option<&Value>) -> impl Iterator<Item = (&str, &str)> {
    map.and_then(Value::as_object)
        .into_iter()
        .flatten()
        .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
}

impl JsonSchema for PodTemplate {
    fn schema_name() -> Cow<'static, str> {
        "PodTemplateSpec".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "format": POD_TEMPLATE_FORMAT})
    }
}

impl JsonSchema for ClaimTemplate {
    fn schema_name() -> Cow<'static, str> {
        "PersistentVolumeClaim".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "format": CLAIM_TEMPLATE_FORMAT})
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn accessors_return_template_fields() {
        let template = PodTemplate::new(json!({
            "metadata": {"labels": {"a": "1", "odd": 3}, "annotations": {"b": "2"}},
            "spec": {
                "containers": [{"name": "main", "resources": {"limits": {"cpu": "1"}}}],
                "initContainers": [{"name": "first"}],
                "resourceClaims": [{"name": "gpu"}],
                "schedulingGroup": {},
                "priorityClassName": "",
            },
        }));
        assert_eq!(template.labels().collect::<Vec<_>>(), [("a", "1")]);
        assert_eq!(template.annotation("b"), Some("2"));
        assert_eq!(
            template
                .containers()
                .map(ContainerRef::name)
                .collect::<Vec<_>>(),
            ["main"]
        );
        assert_eq!(
            template
                .init_containers()
                .map(ContainerRef::name)
                .collect::<Vec<_>>(),
            ["first"]
        );
        assert_eq!(
            template.containers().next().unwrap().limit("cpu"),
            Some(&json!("1"))
        );
        assert_eq!(template.resource_claims().count(), 1);
        assert!(template.has_scheduling_group());
        assert_eq!(template.priority_class_name(), None);
    }

    #[test]
    fn malformed_templates_read_as_empty() {
        for value in [
            json!(null),
            json!(7),
            json!({"metadata": [], "spec": "x"}),
            json!({"spec": {"containers": {"a": 1}}}),
        ] {
            let template = PodTemplate::new(value);
            assert_eq!(
                template.labels().count()
                    + template.annotations().count()
                    + template.containers().count(),
                0
            );
            assert!(!template.has_scheduling_group());
        }
    }

    #[test]
    fn claim_name_defaults_to_empty() {
        let claim = ClaimTemplate::new(json!({"metadata": {"name": "data"}}));
        assert_eq!(claim.name(), "data");
        assert_eq!(ClaimTemplate::default().name(), "");
    }
}
