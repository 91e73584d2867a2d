//! Pod and claim templates as raw JSON, which preserves fields from newer Kubernetes versions.
//!
//! Templates are untrusted input. The accessors treat a field of an unexpected type as absent.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::packed::Packed;

/// `format` of the placeholder that CRD generation replaces with the PodTemplateSpec schema.
pub const POD_TEMPLATE_FORMAT: &str = "lws-pod-template";
/// `format` of the placeholder that CRD generation replaces with the PersistentVolumeClaim schema.
pub const CLAIM_TEMPLATE_FORMAT: &str = "lws-claim-template";

/// A PodTemplateSpec as [packed](Packed) JSON. Each accessor scans it, so call them outside loops.
///
/// ```
/// use lws_api::template::PodTemplate;
/// use serde_json::json;
///
/// let template = PodTemplate::new(json!({"spec": {"containers": 7, "futureField": true}}));
/// assert_eq!(template.spec_field("futureField"), Some(json!(true)));
/// assert_eq!(template.containers().len(), 0);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodTemplate(#[serde(deserialize_with = "Packed::transcode")] Packed);

impl Default for PodTemplate {
    fn default() -> Self {
        Self::new(Value::Object(Map::new()))
    }
}

impl PodTemplate {
    /// Wraps a PodTemplateSpec without validating it.
    pub fn new(value: Value) -> Self {
        Self(Packed::new(&value))
    }

    /// Decodes the whole template.
    pub fn to_value(&self) -> Value {
        self.0.unpack()
    }

    /// Returns the estimated memory of [`Self::to_value`], in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.0.unpacked_bytes()
    }

    /// Returns the pod labels.
    pub fn labels(&self) -> BTreeMap<String, String> {
        strings(&self.0, "/metadata/labels")
    }

    /// Returns the pod annotations.
    pub fn annotations(&self) -> BTreeMap<String, String> {
        strings(&self.0, "/metadata/annotations")
    }

    /// Returns a top-level field of the pod spec.
    pub fn spec_field(&self, name: &str) -> Option<Value> {
        self.0.get(&format!("/spec/{name}"))
    }

    /// Returns the containers, excluding init containers.
    pub fn containers(&self) -> Vec<Value> {
        self.spec_list("containers")
    }

    /// Returns the init containers.
    pub fn init_containers(&self) -> Vec<Value> {
        self.spec_list("initContainers")
    }

    /// Returns `spec.priorityClassName` unless it is empty.
    pub fn priority_class_name(&self) -> Option<&str> {
        self.0
            .get::<&str>("/spec/priorityClassName")
            .filter(|name| !name.is_empty())
    }

    /// Returns whether `spec.schedulingGroup` is set.
    pub fn has_scheduling_group(&self) -> bool {
        self.spec_field("schedulingGroup")
            .is_some_and(|group| !group.is_null())
    }

    /// Returns `spec.resourceClaims`.
    pub fn resource_claims(&self) -> Vec<Value> {
        self.spec_list("resourceClaims")
    }

    fn spec_list(&self, name: &str) -> Vec<Value> {
        self.0.get(&format!("/spec/{name}")).unwrap_or_default()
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

    /// Returns `resources.requests[resource]`.
    pub fn request(self, resource: &str) -> Option<&'a Value> {
        self.0.pointer("/resources/requests")?.get(resource)
    }

    /// Returns `resources.limits[resource]`.
    pub fn limit(self, resource: &str) -> Option<&'a Value> {
        self.0.pointer("/resources/limits")?.get(resource)
    }
}

/// A PersistentVolumeClaim template as [packed](Packed) JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct ClaimTemplate {
    json: Packed,
    /// The claim name, decoded once because it is compared with every claim of the set.
    #[serde(skip)]
    name: Box<str>,
}

impl From<Packed> for ClaimTemplate {
    fn from(json: Packed) -> Self {
        let name = json.get("/metadata/name").unwrap_or_default();
        Self { json, name }
    }
}

impl<'de> Deserialize<'de> for ClaimTemplate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Packed::transcode(deserializer).map(Self::from)
    }
}

impl ClaimTemplate {
    /// Wraps a PersistentVolumeClaim without validating it.
    pub fn new(value: Value) -> Self {
        Packed::new(&value).into()
    }

    /// Decodes the whole template.
    pub fn to_value(&self) -> Value {
        self.json.unpack()
    }

    /// Returns the estimated memory of [`Self::to_value`], in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.json.unpacked_bytes()
    }

    /// Returns `metadata.name`, or an empty string.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the labels.
    pub fn labels(&self) -> BTreeMap<String, String> {
        strings(&self.json, "/metadata/labels")
    }
}

/// Returns the entries of the map at `pointer` whose values are strings.
fn strings(template: &Packed, pointer: &str) -> BTreeMap<String, String> {
    let fields: BTreeMap<String, &RawValue> = template.get(pointer).unwrap_or_default();
    fields
        .into_iter()
        .filter_map(|(key, value)| Some((key, serde_json::from_str(value.get()).ok()?)))
        .collect()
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
        assert_eq!(json!(template.labels()), json!({"a": "1"}));
        assert_eq!(json!(template.annotations()), json!({"b": "2"}));
        let containers = template.containers();
        assert_eq!(ContainerRef::new(&containers[0]).name(), "main");
        assert_eq!(
            ContainerRef::new(&containers[0]).limit("cpu"),
            Some(&json!("1"))
        );
        assert_eq!(template.init_containers(), [json!({"name": "first"})]);
        assert_eq!(template.resource_claims().len(), 1);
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
                template.labels().len()
                    + template.annotations().len()
                    + template.containers().len(),
                0
            );
            assert!(!template.has_scheduling_group());
        }
    }

    #[test]
    fn claim_name_defaults_to_empty() {
        let claim = ClaimTemplate::new(json!({"metadata": {"name": "data"}}));
        assert_eq!(claim.name(), "data");
        assert_eq!(ClaimTemplate::new(json!({})).name(), "");
    }
}
