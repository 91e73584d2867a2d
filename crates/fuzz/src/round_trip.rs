//! What is read into a type of ours and written again: every member of the spec that the CRD knows stays, templates stay to the letter, and a second
//! time changes nothing.

use std::fmt::Debug;
use std::sync::OnceLock;

use anyhow::{Result, bail, ensure};
use lws_api::crd;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Kept as they are, whatever is in them (API-1).
const RAW: [&str; 3] = ["leaderTemplate", "workerTemplate", "volumeClaimTemplates"];

/// An object of one of our kinds; it need not say which.
pub(crate) fn run(bytes: &[u8]) -> Result<()> {
    let Ok(object) = serde_json::from_slice::<Value>(bytes) else {
        return Ok(());
    };
    let [sets, disaggregated_sets, scalers] = schemas();
    check::<LeaderWorkerSet>(&object, sets)?;
    check::<DisaggregatedSet>(&object, disaggregated_sets)?;
    check::<DisaggregatedSetRoleScaler>(&object, scalers)
}

fn check<T: DeserializeOwned + Serialize + PartialEq + Debug>(
    object: &Value,
    schema: &Value,
) -> Result<()> {
    let Ok(read) = T::deserialize(object) else {
        return Ok(());
    };
    let written = serde_json::to_value(&read)?;
    let [given, kept] = [object, &written].map(|object| object.get("spec").unwrap_or(&Value::Null));
    if let Some(path) = lost(given, kept, schema) {
        bail!("spec.{path} is lost: {given} is written as {kept}");
    }
    let again = T::deserialize(&written)?;
    ensure!(again == read, "{read:?} is read again as {again:?}");
    Ok(())
}

/// Path of a member that is known to the schema and is not written as it was read. An empty text is as good as none.
fn lost(given: &Value, written: &Value, schema: &Value) -> Option<String> {
    match given {
        Value::Object(members) => members.iter().find_map(|(name, member)| {
            let kept = written.get(name).unwrap_or(&Value::Null);
            let properties = schema.get("properties").and_then(|known| known.get(name));
            let schema = properties.or_else(|| schema.get("additionalProperties"))?;
            let below = if RAW.contains(&name.as_str()) {
                (member != kept).then(String::new)
            } else {
                lost(member, kept, schema)
            };
            below.map(|path| format!("{name}.{path}"))
        }),
        Value::Array(items) => {
            let schema = schema.get("items")?;
            let mut items = items.iter().enumerate();
            items.find_map(|(index, item)| {
                let kept = written.get(index).unwrap_or(&Value::Null);
                lost(item, kept, schema).map(|path| format!("{index}.{path}"))
            })
        }
        Value::Null => None,
        Value::String(text) if text.is_empty() => None,
        // The schema does not know this enum value.
        Value::String(_)
            if schema
                .get("enum")
                .and_then(Value::as_array)
                .is_some_and(|known| !known.contains(given)) =>
        {
            None
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            (given != written).then(String::new)
        }
    }
}

/// Schemas of the specs, in the order of the CRDs.
fn schemas() -> &'static [Value; 3] {
    static SCHEMAS: OnceLock<[Value; 3]> = OnceLock::new();
    SCHEMAS.get_or_init(|| {
        let mut published = crd::all().unwrap_or_default().into_iter();
        [(); 3].map(|()| {
            let definition = published
                .next()
                .map(|crd| crd.definition)
                .unwrap_or_default();
            let schema =
                definition.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec");
            schema.cloned().unwrap_or_default()
        })
    })
}
