//! Drops fields from the text of an object that would need too much memory once it is decoded.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use lws_api::json_size::JsonSize;
use serde_json::value::{RawValue, to_raw_value};

use super::DecodeErrors;

type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// Drops fields from `json` until its [estimated](JsonSize) memory is at most about `max_bytes`.
///
/// `managedFields[].fieldsV1` is dropped first. This is not reported as an error, because those
/// fields only show which client edited a template. Then whole second-level fields are dropped,
/// such as `spec.template`, the largest first. The fields that identify an object are small, so
/// they remain.
pub(super) fn shrink<'a>(
    json: &'a str,
    max_bytes: usize,
    errors: &mut DecodeErrors,
) -> serde_json::Result<Cow<'a, str>> {
    if !JsonSize::exceeds(json.as_bytes(), max_bytes) {
        return Ok(json.into());
    }
    let mut sections: Fields<'_> = serde_json::from_str(json)?;
    let metadata = sections.get("metadata").copied();
    let metadata = metadata.and_then(without_field_sets);
    if let Some(metadata) = &metadata {
        sections.insert("metadata".to_owned(), metadata);
    }

    let mut parts = second_level(&sections);
    parts.sort_by_key(|part| Reverse(part.bytes));
    let mut total: usize = parts.iter().map(|part| part.bytes).sum();
    let mut shrunk: BTreeMap<&str, Section<'_>> = BTreeMap::new();
    for part in parts {
        let section = shrunk
            .entry(part.section)
            .or_insert(Section::Object(Fields::new()));
        if total > max_bytes {
            total -= part.bytes;
            let name = part.name.map(|name| format!(".{name}")).unwrap_or_default();
            let section = part.section;
            errors.add(section, format_args!("{section}{name}: too large"));
        } else if let (Section::Object(fields), Some(name)) = (&mut *section, part.name) {
            fields.insert(name, part.value);
        } else {
            *section = Section::Other(part.value);
        }
    }
    Ok(serde_json::to_string(&shrunk)?.into())
}

/// What remains of a top-level field, such as `spec`, after the oversized parts are dropped.
#[derive(serde::Serialize)]
#[serde(untagged)]
enum Section<'a> {
    Object(Fields<'a>),
    Other(&'a RawValue),
}

/// A piece of an object that can be dropped: a second-level field, or a top-level field without
/// subfields.
struct Part<'a> {
    section: &'a str,
    name: Option<String>,
    value: &'a RawValue,
    bytes: usize,
}

fn second_level<'a>(sections: &'a Fields<'_>) -> Vec<Part<'a>> {
    let mut parts = Vec::new();
    for (section, value) in sections {
        let part = |name: Option<String>, value: &'a RawValue| Part {
            bytes: JsonSize::of_field(name.as_deref().unwrap_or_default(), value.get()),
            section,
            name,
            value,
        };
        let fields: Fields<'a> = serde_json::from_str(value.get()).unwrap_or_default();
        if fields.is_empty() {
            parts.push(part(None, value));
        }
        for (name, value) in fields {
            parts.push(part(Some(name), value));
        }
    }
    parts
}

/// Returns the metadata without `managedFields[].fieldsV1`, or `None` if it has no such entries.
fn without_field_sets(metadata: &RawValue) -> Option<Box<RawValue>> {
    let mut fields: Fields<'_> = serde_json::from_str(metadata.get()).ok()?;
    let stored: Vec<&RawValue> = serde_json::from_str(fields.get("managedFields")?.get()).ok()?;
    let mut entries = Vec::new();
    for entry in stored {
        let mut entry: Fields<'_> = serde_json::from_str(entry.get()).ok()?;
        entry.remove("fieldsV1");
        entries.push(to_raw_value(&entry).ok()?);
    }
    let entries = to_raw_value(&entries).ok()?;
    fields.insert("managedFields".to_owned(), &entries);
    to_raw_value(&fields).ok()
}
