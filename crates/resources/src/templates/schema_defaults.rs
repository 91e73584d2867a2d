//! The defaults and quantity fields of a DisaggregatedSet role's spec, read from the CRD schema.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use lws_model::Quantity;
use serde_json::{Map, Value};

/// The JSON pointer to a role's spec in the DisaggregatedSet CRD.
const ROLE_SPEC: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/roles/items/properties/spec";
/// The prefix of the pattern that marks a quantity in Kubernetes schemas.
const QUANTITY_PATTERN: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)";

static ROLE_DEFAULTS: LazyLock<SchemaDefaults> = LazyLock::new(|| {
    // This cannot fail: the schemas are compiled in, and a test checks that they parse.
    let crds = lws_api::crd::all().unwrap_or_default();
    let schema = crds
        .iter()
        .find_map(|crd| crd.definition.pointer(ROLE_SPEC))
        .map(SchemaDefaults::from_schema);
    schema.flatten().unwrap_or_default()
});

/// The defaults and quantity fields in one node of the CRD schema. Subtrees that have neither are
/// omitted.
#[derive(Debug, Default, PartialEq)]
pub(super) struct SchemaDefaults {
    default: Option<Value>,
    is_quantity: bool,
    fields: BTreeMap<String, SchemaDefaults>,
    /// The schema of a list's items, or of a map's values.
    elements: Option<Box<SchemaDefaults>>,
}

impl SchemaDefaults {
    /// Returns the defaults and quantity fields of a role's spec.
    pub(super) fn for_role() -> &'static Self {
        &ROLE_DEFAULTS
    }

    fn from_schema(schema: &Value) -> Option<Self> {
        let below = |keyword| {
            schema
                .get(keyword)
                .and_then(Self::from_schema)
                .map(Box::new)
        };
        let fields = schema.get("properties").and_then(Value::as_object);
        let pattern = schema.get("pattern").and_then(Value::as_str);
        let defaults = Self {
            default: schema.get("default").cloned(),
            is_quantity: pattern.is_some_and(|pattern| pattern.starts_with(QUANTITY_PATTERN)),
            fields: fields
                .into_iter()
                .flatten()
                .filter_map(|(name, schema)| Some((name.clone(), Self::from_schema(schema)?)))
                .collect(),
            elements: below("items").or_else(|| below("additionalProperties")),
        };
        if defaults == Self::default() {
            return None;
        }
        Some(defaults)
    }

    /// Adds the absent fields that have a default, as the API server does.
    pub(super) fn apply(&self, value: &mut Value) {
        if let Some(fields) = value.as_object_mut() {
            for (name, defaults) in &self.fields {
                if let Some(default) = &defaults.default {
                    fields.entry(name).or_insert_with(|| default.clone());
                }
                if let Some(field) = fields.get_mut(name) {
                    defaults.apply(field);
                }
            }
        }
        // Add defaults to the items of a list. The values of a map are skipped, because none of
        // them has defaults in the schema.
        if let (Some(items), Some(defaults)) = (value.as_array_mut(), &self.elements) {
            for item in items {
                defaults.apply(item);
            }
        }
    }

    /// Removes the fields that equal their default, and converts quantities to decimals.
    pub(super) fn reduce(&self, value: &mut Value) {
        if self.is_quantity
            && let Some(quantity) = Quantity::parse(value)
        {
            *value = Value::String(quantity.into_decimal());
        }
        match value {
            Value::Object(fields) => self.reduce_fields(fields),
            Value::Array(items) => {
                for item in items {
                    self.reduce_element(item);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn reduce_fields(&self, fields: &mut Map<String, Value>) {
        fields.retain(|name, field| {
            let Some(defaults) = self.fields.get(name) else {
                self.reduce_element(field);
                return true;
            };
            defaults.reduce(field);
            defaults.default.as_ref() != Some(field)
        });
    }

    fn reduce_element(&self, element: &mut Value) {
        if let Some(defaults) = &self.elements {
            defaults.reduce(element);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_the_role_schema() {
        let defaults = SchemaDefaults::for_role();
        assert_eq!(
            defaults.fields["groupIdentity"].default,
            Some(json!("Ordinal"))
        );
        let template = &defaults.fields["leaderWorkerTemplate"];
        assert_eq!(template.fields["size"].default, Some(json!(1)));
        assert_eq!(defaults.fields["replicas"].default, Some(json!(1)));
    }

    #[test]
    fn removes_nested_defaults_and_converts_quantities() {
        let mut spec = json!({
            "groupIdentity": "Ordinal",
            "startupPolicy": "LeaderReady",
            "leaderWorkerTemplate": {"size": 1, "workerTemplate": {"spec": {"containers": [{
                "name": "c",
                "ports": [{"containerPort": 1, "protocol": "TCP"}, {"containerPort": 2, "protocol": "UDP"}],
                "resources": {"limits": {"cpu": "1000m", "example.com/gpu": 2}},
            }]}}},
        });
        SchemaDefaults::for_role().reduce(&mut spec);
        assert_eq!(
            spec,
            json!({
                "startupPolicy": "LeaderReady",
                "leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [{
                    "name": "c",
                    "ports": [{"containerPort": 1}, {"containerPort": 2, "protocol": "UDP"}],
                    "resources": {"limits": {"cpu": "1", "example.com/gpu": "2"}},
                }]}}},
            })
        );
    }
}
