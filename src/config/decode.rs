//! Decodes the configuration file. Unknown, duplicate and mistyped fields are errors.

use serde_json::Value;

use super::{Configuration, GROUP, KIND};

/// An error in decoding the configuration.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// Invalid YAML or a duplicate key.
    #[error("could not parse the configuration: {0}")]
    Yaml(String),
    /// No apiVersion or kind.
    #[error("Object '{0}' is missing")]
    Missing(&'static str),
    /// An unsupported kind or version.
    #[error("no kind \"{kind}\" is registered for version \"{version}\"")]
    OtherObject {
        /// The `kind` in the file.
        kind: String,
        /// The `apiVersion` in the file.
        version: String,
    },
    /// A section that is a list.
    #[error("strict decoding error: {0}: expected object, got list")]
    List(String),
    /// The first field that is unknown or has an invalid value, with its path.
    #[error("strict decoding error: {0}")]
    Field(serde_path_to_error::Error<serde_json::Error>),
}

/// Decodes YAML, using defaults for absent fields.
pub(super) fn decode(text: &str) -> Result<Configuration, DecodeError> {
    let options = serde_saphyr::options! { with_snippet: false };
    let mut document: Value =
        serde_saphyr::from_str_with_options(text, options).map_err(yaml_error)?;
    check_kind_and_version(&document)?;
    drop_nulls(&mut document);
    // Reject lists explicitly, because serde would read `webhook: [1]` as a struct with port 1.
    if let Some(sections) = document.as_object()
        && let Some((name, _)) = sections.iter().find(|(_, section)| section.is_array())
    {
        return Err(DecodeError::List(name.clone()));
    }
    serde_path_to_error::deserialize(document).map_err(DecodeError::Field)
}

/// Converts a YAML error. For a duplicate key, appends "key already set", as Go's decoder words it.
fn yaml_error(error: serde_saphyr::Error) -> DecodeError {
    let message = error.to_string();
    DecodeError::Yaml(if message.contains("duplicate mapping key") {
        format!("{message}: key already set")
    } else {
        message
    })
}

fn check_kind_and_version(document: &Value) -> Result<(), DecodeError> {
    let required = |name: &'static str, name_in_error| match document.get(name) {
        Some(Value::String(text)) if !text.is_empty() => Ok(text.as_str()),
        Some(_) | None => Err(DecodeError::Missing(name_in_error)),
    };
    let kind = required("kind", "Kind")?;
    let version = required("apiVersion", "apiVersion")?;
    if kind == KIND && matches!(version.strip_prefix(GROUP), Some("/v1" | "/v1alpha1")) {
        return Ok(());
    }
    Err(DecodeError::OtherObject {
        kind: kind.to_owned(),
        version: version.to_owned(),
    })
}

/// Removes explicit nulls, so that they get defaults like absent fields.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            for field in fields.values_mut() {
                drop_nulls(field);
            }
        }
        Value::Array(items) => items.retain(|item| !item.is_null()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
