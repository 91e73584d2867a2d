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

/// The version of the file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    V1,
    V1Alpha1,
}

/// Decodes YAML, using defaults for absent fields.
pub(super) fn decode(text: &str) -> Result<(Configuration, Version), DecodeError> {
    let options = serde_saphyr::options! { with_snippet: false };
    let mut given: Value =
        serde_saphyr::from_str_with_options(text, options).map_err(yaml_error)?;
    let version = version(&given)?;
    drop_nulls(&mut given);
    // serde accepts a list for a struct, and would read `webhook: [1]` as port 1.
    let mut sections = given.as_object().into_iter().flatten();
    if let Some((name, _)) = sections.find(|(_, section)| section.is_array()) {
        return Err(DecodeError::List(name.clone()));
    }
    let configuration = serde_path_to_error::deserialize(given).map_err(DecodeError::Field)?;
    Ok((configuration, version))
}

fn yaml_error(error: serde_saphyr::Error) -> DecodeError {
    let message = error.to_string();
    DecodeError::Yaml(if message.contains("duplicate mapping key") {
        format!("{message}: key already set")
    } else {
        message
    })
}

fn version(given: &Value) -> Result<Version, DecodeError> {
    let text = |name: &'static str, missing| match given.get(name) {
        Some(Value::String(text)) if !text.is_empty() => Ok(text.as_str()),
        Some(_) | None => Err(DecodeError::Missing(missing)),
    };
    let kind = text("kind", "Kind")?;
    let version = text("apiVersion", "apiVersion")?;
    let known = match version
        .strip_prefix(GROUP)
        .and_then(|rest| rest.strip_prefix('/'))
    {
        Some("v1") => Some(Version::V1),
        Some("v1alpha1") => Some(Version::V1Alpha1),
        Some(_) | None => None,
    };
    known
        .filter(|_| kind == KIND)
        .ok_or_else(|| DecodeError::OtherObject {
            kind: kind.to_owned(),
            version: version.to_owned(),
        })
}

/// Removes explicit nulls, so that they get defaults like absent fields.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.retain(|item| !item.is_null()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
