//! Checks that decoding and encoding a custom resource preserves every field of its spec that the
//! CRD declares, and that a second round trip changes nothing.

use std::fmt::Debug;
use std::sync::LazyLock;

use anyhow::{Result, bail, ensure};
use lws_api::crd;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Fields that must be preserved verbatim.
const RAW: [&str; 3] = ["leaderTemplate", "workerTemplate", "volumeClaimTemplates"];

/// Decodes the input as each custom resource.
pub(crate) fn run(bytes: &[u8]) -> Result<()> {
    let Ok(object) = serde_json::from_slice::<Value>(bytes) else {
        return Ok(());
    };
    let [leader_worker_sets, disaggregated_sets, scalers] = &*SCHEMAS;
    check::<LeaderWorkerSet>(&object, leader_worker_sets)?;
    check::<DisaggregatedSet>(&object, disaggregated_sets)?;
    check::<DisaggregatedSetRoleScaler>(&object, scalers)
}

fn check<T: DeserializeOwned + Serialize + PartialEq + Debug>(
    object: &Value,
    schema: &Value,
) -> Result<()> {
    let Ok(decoded) = T::deserialize(object) else {
        return Ok(());
    };
    let encoded = serde_json::to_value(&decoded)?;
    let [input, kept] = [object, &encoded].map(|object| object.get("spec").unwrap_or(&Value::Null));
    if let Some(path) = lost_field(input, kept, schema) {
        bail!("spec.{path} is lost: {input} is written as {kept}");
    }
    let again = T::deserialize(&encoded)?;
    ensure!(again == decoded, "{decoded:?} is read again as {again:?}");
    Ok(())
}

/// Returns the path of a declared field that changed. An empty string equals an absent field.
fn lost_field(input: &Value, encoded: &Value, schema: &Value) -> Option<String> {
    match input {
        Value::Object(fields) => fields.iter().find_map(|(name, field)| {
            let kept = encoded.get(name).unwrap_or(&Value::Null);
            let properties = schema.get("properties").and_then(|known| known.get(name));
            let schema = properties.or_else(|| schema.get("additionalProperties"))?;
            let below = if RAW.contains(&name.as_str()) {
                (field != kept).then(String::new)
            } else {
                lost_field(field, kept, schema)
            };
            below.map(|path| format!("{name}.{path}"))
        }),
        Value::Array(items) => {
            let schema = schema.get("items")?;
            let mut items = items.iter().enumerate();
            items.find_map(|(index, item)| {
                let kept = encoded.get(index).unwrap_or(&Value::Null);
                lost_field(item, kept, schema).map(|path| format!("{index}.{path}"))
            })
        }
        Value::Null => None,
        Value::String(text) if text.is_empty() => None,
        // The schema does not know this enum value.
        Value::String(_)
            if schema
                .get("enum")
                .and_then(Value::as_array)
                .is_some_and(|known| !known.contains(input)) =>
        {
            None
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            (input != encoded).then(String::new)
        }
    }
}

/// The spec schemas, in the order of the CRDs.
static SCHEMAS: LazyLock<[Value; 3]> = LazyLock::new(|| {
    let crds = crd::all().unwrap_or_default();
    let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
    std::array::from_fn(|index| {
        let schema = crds.get(index).and_then(|crd| crd.definition.pointer(spec));
        schema.cloned().unwrap_or_default()
    })
});
