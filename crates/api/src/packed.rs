//! Values that are kept as JSON text.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::json_size::JsonSize;

/// A *packed* `T`: its JSON text, which is cheap to clone and is decoded on each use.
///
/// A list or map of tiny items takes 10 to 100 times its size on the wire once it is decoded. Every
/// cached value whose length a tenant chooses is therefore packed.
///
/// ```
/// use lws_api::packed::Packed;
/// use serde_json::json;
///
/// let packed = Packed::new(&json!({"spec": {"hostname": "a"}}));
/// assert_eq!(packed.get("/spec/hostname"), Some("a"));
/// assert_eq!(packed.unpack()["spec"]["hostname"], "a");
/// ```
pub struct Packed<T = Value> {
    /// Compact JSON, as serde_json writes it.
    text: Arc<str>,
    unpacked_bytes: usize,
    content: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned + Default> Packed<T> {
    /// Packs `value`. The keys of its maps must be strings.
    pub fn new(value: &T) -> Self {
        Self::from_text(&serde_json::to_string(value).unwrap_or_else(|_| "null".to_owned()))
    }

    /// Decodes the whole value.
    pub fn unpack(&self) -> T {
        serde_json::from_str(&self.text).unwrap_or_default()
    }
}

impl<T> Packed<T> {
    /// Decodes only the field at a JSON pointer, such as `/metadata/labels`. An empty pointer
    /// selects the whole value. Returns `None` if the field is absent or is not a `V`. Use `String`
    /// as `V` for text that may contain JSON escapes, which a `&str` cannot borrow.
    pub fn get<'a, V: Deserialize<'a>>(&'a self, pointer: &str) -> Option<V> {
        let mut text = &*self.text;
        for name in pointer.split('/').skip(1) {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
            text = fields.get(name).copied()?.get();
        }
        serde_json::from_str(text).ok()
    }

    /// Returns the [estimated](JsonSize) memory of the value as a JSON tree, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.unpacked_bytes
    }

    fn from_text(text: &str) -> Self {
        Self {
            text: text.into(),
            unpacked_bytes: JsonSize::estimate(text.as_bytes()).total,
            content: PhantomData,
        }
    }
}

impl Packed {
    /// Deserializes any value without building its tree, for `#[serde(deserialize_with)]`.
    ///
    /// # Errors
    /// If the input is malformed, or has no equivalent in JSON.
    pub fn transcode<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let source = serde_transcode::Transcoder::new(deserializer);
        let text = serde_json::to_string(&source).map_err(D::Error::custom)?;
        Ok(Self::from_text(&text))
    }
}

impl<T> Packed<Vec<T>> {
    /// Returns whether the list has no items.
    pub fn is_empty(&self) -> bool {
        &*self.text == "[]"
    }
}

impl<T: Serialize + DeserializeOwned + Default> Default for Packed<T> {
    fn default() -> Self {
        Self::new(&T::default())
    }
}

impl<T> Clone for Packed<T> {
    fn clone(&self) -> Self {
        Self {
            text: self.text.clone(),
            unpacked_bytes: self.unpacked_bytes,
            content: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Packed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl<T> PartialEq for Packed<T> {
    fn eq(&self, other: &Self) -> bool {
        // Two different texts can still be equal values, if their keys are in another order. Such
        // texts have the same length, so decode only those.
        self.text == other.text
            || self.text.len() == other.text.len() && self.get::<Value>("") == other.get("")
    }
}

impl<T> Eq for Packed<T> {}

impl<T> Serialize for Packed<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut source = serde_json::Deserializer::from_str(&self.text);
        serde_transcode::transcode(&mut source, serializer)
    }
}

impl<'de, T: Serialize + DeserializeOwned + Default> Deserialize<'de> for Packed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::new(&T::deserialize(deserializer)?))
    }
}

impl<T: JsonSchema> JsonSchema for Packed<T> {
    fn inline_schema() -> bool {
        T::inline_schema()
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        T::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn transcode(text: &str) -> Packed {
        Packed::transcode(&mut serde_json::Deserializer::from_str(text)).unwrap()
    }

    #[test]
    fn equality_ignores_key_order_whitespace_and_escapes() {
        let packed = transcode(r#"{"b": "\u003c", "a": [1, {}]}"#);
        assert_eq!(packed, Packed::new(&json!({"a": [1, {}], "b": "<"})));
        assert_ne!(packed, Packed::new(&json!({"a": [2, {}], "b": "<"})));
    }

    #[test]
    fn serializes_as_the_value() {
        let value = json!({"a": [null, true, -1, 0.5, u64::MAX, "\"\n", [], {}]});
        assert_eq!(json!(Packed::new(&value)), value);
        assert_eq!(transcode(&value.to_string()).unpack(), value);
    }

    #[test]
    fn field_of_another_type_is_absent() {
        let packed = Packed::new(&json!({"a": {"b": 7}}));
        assert_eq!(packed.get("/a/b"), Some(7));
        for pointer in ["/a", "/a/c", "/a/b/c"] {
            assert_eq!(packed.get::<i32>(pointer), None, "{pointer}");
        }
    }
}
