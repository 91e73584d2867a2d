//! Decodes stored objects one at a time, so that one bad object cannot fail a list, a watch or a
//! write.
//!
//! The API server stores values that the Rust types reject. Examples are timestamps after
//! 9999-12-30, integers beyond 32 bits in custom resources, and JSON nested thousands of levels
//! deep. This module clamps or drops those values and decodes the rest, so the object is never
//! mistaken for a deleted one. If an object would need too much memory, its largest fields are
//! dropped.
//!
//! [`kube::core::DeserializeGuard`] is not enough. It still fails on bad metadata, and on deep
//! nesting anywhere in the object.

mod oversized;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::object::HasSpec;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use serde_path_to_error::Segment;

use crate::unsupported::Unsupported;

/// The limit on the [estimated](lws_api::json_size::JsonSize) memory of a decoded object. Larger
/// objects lose fields. That never happens to a set that the webhook admitted, or to the
/// LeaderWorkerSets created from it, because the webhook's limit is lower.
const MAX_OBJECT_BYTES: usize = 16 << 20;
/// If `serde_json` cannot parse an object, values that are nested deeper than this are dropped.
/// Real objects need about 20 levels.
const MAX_DEPTH: usize = 32;
/// How many invalid values of an object are dropped one by one. Each requires decoding the object
/// again. So beyond this limit, a whole second-level field is dropped at once, such as
/// `status.conditions`.
const PRECISE_ATTEMPTS: usize = 8;
/// The maximum number of attempts to decode one object. It is high enough to drop every
/// second-level field, such as `status.conditions`, one per attempt.
const MAX_ATTEMPTS: usize = 128;
/// The maximum length of an error message, which can quote an arbitrarily long value.
const MAX_ERROR_LEN: usize = 256;
/// Map keys with this prefix are dropped. `serde_json` would parse the string value of such a key
/// as JSON, with a fresh recursion limit, so nested strings could overflow the stack.
const RESERVED_KEY: &str = "$serde_json::";

/// An object of type `K` whose decoding drops invalid values instead of failing. Use it as
/// `Api<Lenient<K>>`.
///
/// `Lenient<K, Unsupported>` also finds the unknown fields in the spec of a custom resource.
#[derive(Clone, Debug)]
pub struct Lenient<K, U = ()> {
    /// The object, which is incomplete unless `errors` is empty.
    pub object: K,
    /// The values that were clamped or dropped.
    pub errors: DecodeErrors,
    /// The fields of the stored spec that decoding dropped, and that `object` therefore lacks.
    pub unsupported: U,
}

/// The first decoding error below each top-level field of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DecodeErrors(BTreeMap<String, String>);

impl DecodeErrors {
    /// Returns whether the object was decoded without loss.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the decoding error in the spec. If there is one, the caller must neither act on the
    /// spec nor write it back.
    pub fn in_spec(&self) -> Option<&str> {
        self.0.get("spec").map(String::as_str)
    }

    fn add(&mut self, section: &str, error: fmt::Arguments<'_>) {
        let message = || error.to_string().chars().take(MAX_ERROR_LEN).collect();
        self.0.entry(section.to_owned()).or_insert_with(message);
    }
}

impl fmt::Display for DecodeErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.values().map(String::as_str)).join("; "))
    }
}

impl<'de, K: DeserializeOwned> Deserialize<'de> for Lenient<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        let mut errors = DecodeErrors::default();
        let json = oversized::shrink(raw.get(), MAX_OBJECT_BYTES, &mut errors)
            .map_err(D::Error::custom)?;
        let object = match decode_exactly(&json) {
            Some(object) => object,
            None => {
                let mut stored = parse_object(&json, &mut errors).map_err(D::Error::custom)?;
                decode_pruning(&mut stored, &mut errors).map_err(D::Error::custom)?
            }
        };
        Ok(Self {
            object,
            errors,
            unsupported: (),
        })
    }
}

impl<'de, K> Deserialize<'de> for Lenient<K, Unsupported>
where
    K: DeserializeOwned + HasSpec<Spec: Serialize>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        let mut errors = DecodeErrors::default();
        let json = oversized::shrink(raw.get(), MAX_OBJECT_BYTES, &mut errors)
            .map_err(D::Error::custom)?;
        let mut stored = parse_object(&json, &mut errors).map_err(D::Error::custom)?;
        let object: K = decode_pruning(&mut stored, &mut errors).map_err(D::Error::custom)?;
        let unsupported = match errors.in_spec() {
            Some(error) => Unsupported::undecodable(error),
            None => Unsupported::find(stored.get("spec").unwrap_or(&Value::Null), object.spec()),
        };
        Ok(Self {
            object,
            errors,
            unsupported,
        })
    }
}

/// Implements the items of [`Resource`] that name the kind, for a wrapper of that kind. kube's
/// derive macro does not support generic types.
#[macro_export]
macro_rules! same_kind_as {
    ($kind:ident) => {
        type DynamicType = $kind::DynamicType;
        type Scope = $kind::Scope;

        fn kind(dynamic: &$kind::DynamicType) -> std::borrow::Cow<'_, str> {
            $kind::kind(dynamic)
        }

        fn group(dynamic: &$kind::DynamicType) -> std::borrow::Cow<'_, str> {
            $kind::group(dynamic)
        }

        fn version(dynamic: &$kind::DynamicType) -> std::borrow::Cow<'_, str> {
            $kind::version(dynamic)
        }

        fn plural(dynamic: &$kind::DynamicType) -> std::borrow::Cow<'_, str> {
            $kind::plural(dynamic)
        }

        fn metadata_api() -> bool {
            $kind::metadata_api()
        }
    };
}

impl<K: Resource, U> Resource for Lenient<K, U> {
    same_kind_as!(K);

    fn meta(&self) -> &ObjectMeta {
        self.object.meta()
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.object.meta_mut()
    }
}

/// Parses an object as untyped JSON. Drops what `Value` cannot hold, and clamps the timestamps in
/// its metadata and status.
///
/// # Errors
/// If `json` is not well-formed.
pub fn parse(json: &str) -> serde_json::Result<Value> {
    parse_object(json, &mut DecodeErrors::default())
}

/// Like [`parse`], but drops the largest fields of an object that would need more than about
/// `max_bytes` of memory.
///
/// # Errors
/// If `json` is not well-formed.
pub fn parse_within(json: &str, max_bytes: usize) -> serde_json::Result<Value> {
    let json = oversized::shrink(json, max_bytes, &mut DecodeErrors::default())?;
    parse(&json)
}

fn parse_object(json: &str, errors: &mut DecodeErrors) -> serde_json::Result<Value> {
    let mut object = match decode_exactly(json) {
        Some(object) => object,
        None => parse_truncating(serde_json::from_str(json)?, "", 0, errors),
    };
    for section in ["metadata", "status"] {
        if let Some(value) = object.get_mut(section) {
            clamp_timestamps(value, section, section, errors);
        }
    }
    Ok(object)
}

/// Decodes `json` without loss. Returns `None` if decoding fails, or if `json` may contain a key
/// that starts with [`RESERVED_KEY`].
fn decode_exactly<K: DeserializeOwned>(json: &str) -> Option<K> {
    // Give up if a Unicode escape could spell a part of `RESERVED_KEY`, because a text search would
    // miss it. The escapes that Go writes for `&`, `<` and `>` are harmless.
    let mut escapes = json
        .split('\\')
        .skip(1)
        .filter_map(|rest| rest.strip_prefix("u00"));
    if json.contains(RESERVED_KEY)
        || escapes.any(|hex| !matches!(hex.get(..2), Some("26" | "3c" | "3e")))
    {
        return None;
    }
    serde_json::from_str(json).ok()
}

/// Parses JSON one nesting level at a time, so that an error drops only the invalid value.
fn parse_truncating(
    raw: &RawValue,
    section: &str,
    depth: usize,
    errors: &mut DecodeErrors,
) -> Value {
    let json = raw.get();
    let parsed = match json.chars().next() {
        Some('{' | '[') if depth >= MAX_DEPTH => {
            errors.add(section, format_args!("{section}: nested too deeply"));
            Ok(json!({}))
        }
        Some('{') => serde_json::from_str(json).map(|fields: BTreeMap<String, &RawValue>| {
            let fields = fields.into_iter().filter_map(|(name, field)| {
                let section = if depth == 0 { name.as_str() } else { section };
                if name.starts_with(RESERVED_KEY) {
                    errors.add(section, format_args!("{section}: reserved key {name:?}"));
                    return None;
                }
                let field = parse_truncating(field, section, depth + 1, errors);
                Some((name, field))
            });
            Value::Object(fields.collect())
        }),
        Some('[') => serde_json::from_str(json).map(|items: Vec<&RawValue>| {
            items
                .into_iter()
                .map(|item| parse_truncating(item, section, depth + 1, errors))
                .collect()
        }),
        _ => serde_json::from_str(json),
    };
    parsed.unwrap_or_else(|error| {
        errors.add(section, format_args!("{section}: {error}"));
        Value::Null
    })
}

/// Replaces out-of-range timestamps with valid ones. They are not dropped, because a
/// `deletionTimestamp` matters whatever its value.
fn clamp_timestamps(value: &mut Value, section: &str, name: &str, errors: &mut DecodeErrors) {
    let is_timestamp = || {
        ["time", "Time", "Timestamp", "At"]
            .iter()
            .any(|end| name.ends_with(end))
    };
    match value {
        Value::String(time) if is_timestamp() && time.parse::<Timestamp>().is_err() => {
            errors.add(
                section,
                format_args!("{section}: {name} {time:?} is out of range"),
            );
            let year = if time.starts_with('-') { 1970 } else { 9999 };
            *time = format!("{year}-01-01T00:00:00Z");
        }
        Value::Array(items) => {
            for item in items {
                clamp_timestamps(item, section, name, errors);
            }
        }
        Value::Object(fields) if !matches!(name, "labels" | "annotations" | "fieldsV1") => {
            for (name, field) in fields {
                clamp_timestamps(field, section, name, errors);
            }
        }
        _ => {}
    }
}

/// Decodes `stored` as `K`, after removing each value that `K` rejects.
pub fn decode_pruning<K: DeserializeOwned>(
    stored: &mut Value,
    errors: &mut DecodeErrors,
) -> serde_json::Result<K> {
    let mut attempts = 0;
    loop {
        let error = match serde_path_to_error::deserialize(&*stored) {
            Ok(object) => return Ok(object),
            Err(error) => error,
        };
        attempts += 1;
        let depth = if attempts > PRECISE_ATTEMPTS {
            2
        } else {
            usize::MAX
        };
        let path: Vec<_> = error.path().iter().take(depth).collect();
        let Some((Segment::Map { key }, path)) = path.split_first() else {
            // The Rust type of a custom resource requires a spec, but the installed CRD may not. If
            // the spec is missing, retry with an empty one.
            if let Some(fields) = stored.as_object_mut()
                && !fields.contains_key("spec")
            {
                errors.add("spec", format_args!("{error}"));
                fields.insert("spec".to_owned(), json!({}));
                continue;
            }
            return Err(error.into_inner());
        };
        if attempts >= MAX_ATTEMPTS {
            return Err(error.into_inner());
        }
        let Some(section) = stored.get_mut(key) else {
            return Err(error.into_inner());
        };
        errors.add(key, format_args!("{error}"));
        if !remove(section, path) {
            *section = json!({});
        }
    }
}

/// Removes the deepest value on `path` that exists, and returns whether there was one.
fn remove(parent: &mut Value, path: &[&Segment]) -> bool {
    match (parent, path.split_first()) {
        (Value::Object(fields), Some((Segment::Map { key }, rest))) => {
            fields.get_mut(key).is_some_and(|field| remove(field, rest))
                || fields.remove(key).is_some()
        }
        (Value::Array(items), Some((Segment::Seq { index }, rest))) if *index < items.len() => {
            if !items.get_mut(*index).is_some_and(|item| remove(item, rest)) {
                items.remove(*index);
            }
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
