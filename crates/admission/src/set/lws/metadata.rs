//! Validates object metadata, including the length of the names derived from it.

use std::collections::BTreeMap;

use lws_model::ErrorList;
use serde_json::Value;

use super::identity::{MAX_LABEL_LENGTH, REVISION_SUFFIX_LENGTH};
use super::rollout::max_surge;
use super::view::LwsView;
use crate::formats::{is_dns1035_label, is_dns1123_subdomain, is_label_value, is_qualified_name};
use crate::object::{SubmittedMetadata, decode};

const NAME_PATH: &str = "metadata.name";
/// The number of characters by which a StatefulSet's revision hash is sometimes shorter than its
/// maximum.
const SHORT_HASH_MARGIN: usize = 2;
/// The Kubernetes limit for the total size of annotation keys and values.
const MAX_ANNOTATION_BYTES: usize = 256 * 1024;

pub(crate) const DNS_LABEL: &str = "must be a DNS-1035 label: at most 63 lower-case \
    letters, digits and dashes, starting with a letter and ending with a letter or digit";

/// Validates the metadata of a LeaderWorkerSet. Its name is also the name of a Service, so the
/// format is stricter than the one that the API server requires.
pub(super) fn check(metadata: &SubmittedMetadata, errors: &mut ErrorList) {
    let (name, prefix) = (&metadata.name, &metadata.generate_name);
    let is_valid_prefix =
        prefix.len() <= MAX_LABEL_LENGTH && is_dns1035_label(prefix.trim_end_matches('-'));
    if !prefix.is_empty() && !is_valid_prefix {
        errors.invalid("metadata.generateName", prefix, DNS_LABEL);
    }
    if name.is_empty() && prefix.is_empty() {
        errors.required(NAME_PATH, "name or generateName is required");
    } else if !name.is_empty() && !is_dns1035_label(name) {
        errors.invalid(NAME_PATH, name, DNS_LABEL);
    }
    if metadata.namespace.is_empty() {
        errors.required("metadata.namespace", "a LeaderWorkerSet is namespaced");
    }
    check_common(metadata, errors);
}

/// Validates the metadata of any custom resource as the API server does.
pub fn validate_metadata(object: &Value) -> ErrorList {
    let metadata: SubmittedMetadata = match decode(object, "metadata") {
        Ok(metadata) => metadata,
        Err(error) => return error.into(),
    };
    let mut errors = ErrorList::default();
    let name = match metadata.name.as_str() {
        "" => metadata.generate_name.trim_end_matches('-'),
        name => name,
    };
    if !is_dns1123_subdomain(name) {
        errors.invalid(NAME_PATH, name, "must be a lowercase RFC 1123 subdomain");
    }
    check_common(&metadata, &mut errors);
    errors
}

fn check_common(metadata: &SubmittedMetadata, errors: &mut ErrorList) {
    check_labels("metadata.labels", &metadata.labels, errors);
    check_annotations("metadata.annotations", &metadata.annotations, errors);
    check_owners(metadata, errors);
    for (index, finalizer) in metadata.finalizers.iter().enumerate() {
        if !is_qualified_name(finalizer) {
            let path = format!("metadata.finalizers[{index}]");
            errors.invalid(path, finalizer, "must be a qualified name");
        }
    }
}

pub(crate) fn check_labels(path: &str, labels: &BTreeMap<String, String>, errors: &mut ErrorList) {
    for (key, value) in labels {
        if !is_qualified_name(key) {
            errors.invalid(path, key, "key must be a qualified name");
        }
        if !is_label_value(value) {
            let detail =
                format!("value of {key} must be at most 63 letters, digits, '-', '_' and '.'");
            errors.invalid(path, value, detail);
        }
    }
}

pub(crate) fn check_annotations(
    path: &str,
    annotations: &BTreeMap<String, String>,
    errors: &mut ErrorList,
) {
    let mut bytes = 0;
    for (key, value) in annotations {
        if !is_qualified_name(&key.to_lowercase()) {
            errors.invalid(path, key, "key must be a qualified name");
        }
        bytes += key.len() + value.len();
    }
    if bytes > MAX_ANNOTATION_BYTES {
        let detail = format!("must have at most {MAX_ANNOTATION_BYTES} bytes in total");
        errors.invalid(path, bytes, detail);
    }
}

fn check_owners(metadata: &SubmittedMetadata, errors: &mut ErrorList) {
    let (path, owners) = ("metadata.ownerReferences", &metadata.owner_references);
    for (index, owner) in owners.iter().enumerate() {
        for (field, value) in [
            ("apiVersion", &owner.api_version),
            ("kind", &owner.kind),
            ("name", &owner.name),
            ("uid", &owner.uid),
        ] {
            if value.is_empty() {
                errors.required(format!("{path}[{index}].{field}"), "must not be empty");
            }
        }
    }
    if metadata.controllers().count() > 1 {
        errors.invalid(path, owners, "only one owner can be the controller");
    }
}

/// Denies a name so long that even group 0 could not create its pods. Allows [`SHORT_HASH_MARGIN`]
/// more characters with only a warning, because the revision hash appended to the name can be
/// shorter than its maximum.
pub(super) fn check_name_length(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let (name, max) = (&lws.metadata.name, max_name_length(lws, 0));
    if !lws.is_hash() && name.len() > max + SHORT_HASH_MARGIN && is_dns1035_label(name) {
        let detail = format!(
            "is too long for StatefulSets to create the pods; use at most {max} characters"
        );
        errors.invalid(NAME_PATH, name, detail);
    }
}

/// Warns of a name that is too long for the highest group index, including surge groups.
pub(super) fn warn_of_long_name(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let groups = i64::from(lws.spec.replicas()) + max_surge(&lws.spec);
    let max = max_name_length(lws, (groups - 1).max(0));
    let length = lws.metadata.name.len();
    if !lws.is_hash() && length > max {
        errors.warn(format!(
            "metadata.name is {length} characters long: StatefulSets cannot create the pods of \
             this set; the maximum length for its size and replicas is {max}"
        ));
    }
}

/// Returns the longest name for which `<StatefulSet name>-<hash>` still fits in a pod label.
fn max_name_length(lws: &LwsView<'_>, group_index: i64) -> usize {
    let worker_suffix = match lws.spec.size() {
        1 => 0,
        _ => format!("-{group_index}").len(),
    };
    MAX_LABEL_LENGTH - REVISION_SUFFIX_LENGTH - worker_suffix
}
