//! Validates the annotations that pause a LeaderWorkerSet or a DisaggregatedSet.

use std::collections::BTreeMap;

use lws_api::names::{annotation, ds_annotation, ds_label};
use lws_model::ErrorList;
use lws_model::json::raw;
use serde_json::Value;

/// Validates the `paused` annotations of a LeaderWorkerSet, if the request adds or changes them.
pub(super) fn check_lws(new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    let key = annotation::PAUSED;
    check(key, ds_annotation::PAUSED, new, old, errors);
    let is_child = raw(new, "/metadata/labels").get(ds_label::NAME).is_some();
    if is_child && changed(key, new, old).is_some() {
        errors.warn(format!(
            "annotation {key} does not stop the rollout of a DisaggregatedSet; set {} on the \
             DisaggregatedSet",
            ds_annotation::PAUSED
        ));
    }
}

/// Validates the `paused` annotations of a DisaggregatedSet, if the request adds or changes them.
pub(super) fn check_ds(new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    check(ds_annotation::PAUSED, annotation::PAUSED, new, old, errors);
}

/// Denies a `paused` annotation on a role, because only a whole set can be paused. `path` is the
/// field path of the role's `annotations`.
pub(super) fn check_role(
    path: &str,
    annotations: &BTreeMap<String, String>,
    errors: &mut ErrorList,
) {
    for key in [annotation::PAUSED, ds_annotation::PAUSED] {
        if annotations.contains_key(key) {
            let detail = format!(
                "a role cannot be paused; set {} on the DisaggregatedSet",
                ds_annotation::PAUSED
            );
            errors.forbidden(format!("{path}[{key}]"), detail);
        }
    }
}

/// Requires the annotation `key` to be `true` or `false`. `other` is the `paused` key of the other
/// kind of set. Using that key only causes a warning, because tools copy annotations between
/// objects.
fn check(key: &str, other: &str, new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    if let Some(value) = changed(key, new, old)
        && !matches!(value.as_str(), Some("true" | "false"))
    {
        let path = format!("metadata.annotations[{key}]");
        errors.invalid(path, value, "must be \"true\" or \"false\"");
    }
    if changed(other, new, old).is_some() {
        errors.warn(format!(
            "annotation {other} is ignored on this kind; use {key}"
        ));
    }
}

/// Returns the value of the annotation `key` if the request adds or changes it.
fn changed<'a>(key: &str, new: &'a Value, old: Option<&Value>) -> Option<&'a Value> {
    let stored = old.and_then(|old| raw(old, "/metadata/annotations").get(key));
    raw(new, "/metadata/annotations")
        .get(key)
        .filter(|value| stored != Some(*value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn annotation_that_pauses_nothing_gets_one_warning() {
        for (key, labels, on_lws, on_ds) in [
            (annotation::PAUSED, json!({}), 0, 1),
            (ds_annotation::PAUSED, json!({}), 1, 0),
            (annotation::PAUSED, json!({ds_label::NAME: "llm"}), 1, 1),
        ] {
            let object = json!({"metadata": {"labels": labels, "annotations": {key: "true"}}});
            for (old, expected) in [(None, [on_lws, on_ds]), (Some(&object), [0, 0])] {
                let (mut lws, mut ds) = (ErrorList::default(), ErrorList::default());
                check_lws(&object, old, &mut lws);
                check_ds(&object, old, &mut ds);
                assert!(lws.is_empty() && ds.is_empty());
                assert_eq!([lws.warnings().len(), ds.warnings().len()], expected);
            }
        }
    }
}
