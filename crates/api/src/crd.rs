//! Generates the published CRDs from the Rust types.
//!
//! The schemas that kube derives accept `null` where Kubernetes would apply a default, and do not
//! describe pod templates. [`all`] corrects them and embeds the Kubernetes schemas from `schema/`.
//! `cargo xtask crds` writes the result to files.

use kube::CustomResourceExt;
use kube::core::Rule;
use serde_json::{Map, Value, json};

use crate::disaggregatedset::DisaggregatedSet;
use crate::leaderworkerset::{LeaderWorkerSet, LeaderWorkerTemplate};
use crate::rolescaler::DisaggregatedSetRoleScaler;
use crate::schema::rules;
use crate::template::{CLAIM_TEMPLATE_FORMAT, POD_TEMPLATE_FORMAT};

const POD_TEMPLATE_SCHEMA: &str = include_str!("../schema/pod-template.json");
const CLAIM_TEMPLATE_SCHEMA: &str = include_str!("../schema/claim-template.json");

/// The annotations that keep Argo CD and Flux from deleting a CRD, and with it every set.
const NEVER_PRUNE: [(&str, &str); 2] = [
    (
        "argocd.argoproj.io/sync-options",
        "Prune=false,Delete=false",
    ),
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
];

/// One published CRD.
#[derive(Clone, Debug, PartialEq)]
pub struct PublishedCrd {
    /// File name, `<group>_<plural>.yaml`.
    pub file: String,
    /// The CustomResourceDefinition as JSON with sorted keys, so that its serialization is stable.
    pub definition: Value,
}

/// Returns the CRDs in installation order.
///
/// ```
/// let crds = lws_api::crd::all()?;
/// assert_eq!(crds[0].definition["spec"]["names"]["kind"], "LeaderWorkerSet");
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// # Errors
/// Fails if an embedded schema is not valid JSON.
pub fn all() -> Result<Vec<PublishedCrd>, serde_json::Error> {
    let embedded = EmbeddedSchemas::read()?;
    let lws = Root {
        rules: rules::leader_worker_set(),
        defaults_status: true,
        ..Root::default()
    };
    let disaggregated_set = Root {
        required: &["spec"],
        defaults_status: true,
        ..Root::default()
    };
    Ok(vec![
        generate::<LeaderWorkerSet>(&embedded, lws)?,
        generate::<DisaggregatedSet>(&embedded, disaggregated_set)?,
        generate::<DisaggregatedSetRoleScaler>(&embedded, Root::default())?,
    ])
}

/// Settings of the root schema that cannot be derived from the types.
#[derive(Default)]
struct Root {
    required: &'static [&'static str],
    rules: Vec<Rule>,
    /// Whether `status.observedGeneration` defaults to 0.
    defaults_status: bool,
}

/// The OpenAPI schemas of the Kubernetes types that the CRDs embed.
struct EmbeddedSchemas {
    pod_template: Value,
    claim_template: Value,
}

impl EmbeddedSchemas {
    fn read() -> Result<Self, serde_json::Error> {
        Ok(Self {
            pod_template: serde_json::from_str(POD_TEMPLATE_SCHEMA)?,
            claim_template: serde_json::from_str(CLAIM_TEMPLATE_SCHEMA)?,
        })
    }

    /// Returns the full Kubernetes schema to embed, if `schema` is the placeholder for a pod or
    /// claim template (see [`crate::template`]).
    fn for_placeholder(&self, schema: &Map<String, Value>) -> Option<&Value> {
        match schema.get("format")?.as_str()? {
            POD_TEMPLATE_FORMAT => Some(&self.pod_template),
            CLAIM_TEMPLATE_FORMAT => Some(&self.claim_template),
            _ => None,
        }
    }
}

fn generate<K: CustomResourceExt>(
    embedded: &EmbeddedSchemas,
    root: Root,
) -> Result<PublishedCrd, serde_json::Error> {
    let mut crd = K::crd();
    let annotations = NEVER_PRUNE.map(|(key, value)| (key.to_owned(), value.to_owned()));
    crd.metadata.annotations = Some(annotations.into());
    let file = format!("{}_{}.yaml", crd.spec.group, crd.spec.names.plural);
    let mut definition = serde_json::to_value(crd)?;
    if let Some(schema) = definition.pointer_mut("/spec/versions/0/schema/openAPIV3Schema") {
        normalize(schema, embedded);
        complete_root(schema, root);
    }
    definition.sort_all_objects();
    Ok(PublishedCrd { file, definition })
}

/// Adds required fields, type and object metadata, and CEL rules to the root schema.
fn complete_root(schema: &mut Value, root: Root) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    schema.remove("title");
    schema.remove("required");
    if !root.required.is_empty() {
        schema.insert("required".into(), json!(root.required));
    }
    if !root.rules.is_empty() {
        schema.insert("x-kubernetes-validations".into(), json!(root.rules));
    }
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };
    properties.insert(
        "apiVersion".into(),
        json!({"type": "string", "description": "Group and version of the schema of this object."}),
    );
    properties.insert(
        "kind".into(),
        json!({"type": "string", "description": "Kind of this object."}),
    );
    properties.insert("metadata".into(), json!({"type": "object"}));
    if root.defaults_status
        && let Some(status) = properties.get_mut("status")
    {
        default_observed_generation(status);
    }
}

/// Defaults `status.observedGeneration` to 0. Without the field, kstatus (Helm, Flux) treats the
/// object as ready until the controller first writes its status.
fn default_observed_generation(status: &mut Value) {
    for (pointer, default) in [
        ("", json!({"observedGeneration": 0})),
        ("/properties/observedGeneration", json!(0)),
    ] {
        if let Some(Value::Object(schema)) = status.pointer_mut(pointer) {
            schema.insert("default".into(), default);
        }
    }
}

/// Recursively rewrites a derived schema to follow Kubernetes conventions.
fn normalize(schema: &mut Value, embedded: &EmbeddedSchemas) {
    let Some(object) = schema.as_object_mut() else {
        return;
    };
    if let Some(replacement) = embedded.for_placeholder(object) {
        *schema = replace_placeholder(object, replacement);
        return;
    }
    normalize_keywords(object);
    for keyword in ["items", "additionalProperties"] {
        if let Some(inner) = object.get_mut(keyword) {
            normalize(inner, embedded);
        }
    }
    if let Some(Value::Object(properties)) = object.get_mut("properties") {
        for inner in properties.values_mut() {
            normalize(inner, embedded);
        }
    }
}

/// Returns `replacement` with the description of the placeholder that it replaces.
fn replace_placeholder(placeholder: &Map<String, Value>, replacement: &Value) -> Value {
    let mut schema = replacement.clone();
    if let (Some(schema), Some(description)) =
        (schema.as_object_mut(), placeholder.get("description"))
    {
        schema.insert("description".into(), description.clone());
    }
    schema
}

/// Corrects the keywords of one schema node.
fn normalize_keywords(schema: &mut Map<String, Value>) {
    // Remove `nullable`, so that an explicit null gets the field's default. The API server does not
    // default a null in a nullable field.
    schema.remove("nullable");
    // Remove the derived default of `leaderWorkerTemplate`, so that the API server rejects a spec
    // without this required field.
    if schema.get("default") == Some(&json!(LeaderWorkerTemplate::default())) {
        schema.remove("default");
    }
    if schema.get("x-kubernetes-int-or-string") == Some(&Value::Bool(true)) {
        schema.insert(
            "anyOf".into(),
            json!([{"type": "integer"}, {"type": "string"}]),
        );
    }
    // Add a maximum, because the API server does not enforce the `int32` format and clients cannot
    // decode a larger value.
    if schema.get("format").is_some_and(|format| format == "int32") {
        schema.entry("maximum").or_insert(i32::MAX.into());
    }
    // Convert `minimum` and `maximum` back to integers. The CRD type of k8s-openapi stores them as
    // floats, so 1 would be published as 1.0.
    for bound in ["minimum", "maximum"] {
        if let Some(whole) = schema
            .get(bound)
            .and_then(Value::as_f64)
            .and_then(whole_number)
        {
            schema.insert(bound.into(), whole);
        }
    }
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }
}

fn whole_number(bound: f64) -> Option<Value> {
    format!("{bound:.0}").parse::<i64>().ok().map(Value::from)
}

#[cfg(test)]
mod tests;
