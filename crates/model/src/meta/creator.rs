//! Decides whether lws or another tool created an object that has no owner reference.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::names::{FIELD_MANAGER, annotation};

use super::cached_keys::is_cached_key;
use crate::is_tool_key;

/// The prefix of the labels that Velero adds to the objects that it restores.
const RESTORE_PREFIX: &str = "velero.io/";

/// The program that created an object, as far as its metadata shows.
///
/// A Helm chart can create a Service, PodDisruptionBudget or DisaggregatedSetRoleScaler with the
/// name and labels that lws would use. lws must not adopt that object, or it would be deleted with
/// the set. The result is unreliable for workloads, because the labels that they inherit from the
/// set can look like another tool's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Creator {
    /// lws or the upstream controller created the object: `managedFields` has the field manager
    /// that both use.
    Controller,
    /// Another tool created the object: a deployment tool tracks it, or it has a label that lws
    /// never sets.
    OtherTool,
    /// The metadata shows no creator, for example after a restore from a backup without
    /// `managedFields`.
    #[default]
    Unknown,
}

impl Creator {
    pub(crate) fn of(meta: &ObjectMeta) -> Self {
        let mut managers = meta.managed_fields.iter().flatten();
        if managers
            .clone()
            .any(|it| it.manager.as_deref() == Some(FIELD_MANAGER))
        {
            return Self::Controller;
        }
        let is_applied = managers.any(|it| it.operation.as_deref() == Some("Apply"));
        let mut labels = meta.labels.iter().flatten();
        let is_labeled =
            labels.any(|(key, _)| !is_cached_key(key) && !key.starts_with(RESTORE_PREFIX));
        let mut annotations = meta.annotations.iter().flatten();
        let is_tracked =
            annotations.any(|(key, value)| is_tool_key(key) && !is_applied_backup(key, value));
        if is_applied || is_labeled || is_tracked {
            Self::OtherTool
        } else {
            Self::Unknown
        }
    }
}

/// Returns whether an annotation shows that the object was restored by applying the output of
/// `kubectl get`. Unlike a normal manifest, that output has a `creationTimestamp`.
fn is_applied_backup(key: &str, value: &str) -> bool {
    key == annotation::LAST_APPLIED && value.contains(r#""creationTimestamp":""#)
}

#[cfg(test)]
mod tests {
    use lws_api::names::label;
    use serde_json::json;

    use super::Creator::{Controller, OtherTool, Unknown};
    use super::*;

    #[test]
    fn restored_object_is_not_taken_for_that_of_another_tool() {
        let by = |manager, operation| json!([{"manager": manager, "operation": operation}]);
        let applied = |time: Option<&str>| {
            let manifest = json!({"metadata": {"creationTimestamp": time}});
            json!({"annotations": {annotation::LAST_APPLIED: manifest.to_string()}})
        };
        for (metadata, expected) in [
            (
                json!({"managedFields": by("lws", "Update"), "labels": {"team": "a"}}),
                Controller,
            ),
            (
                json!({"managedFields": by("kubectl-create", "Update")}),
                Unknown,
            ),
            (
                json!({"labels": {label::NAME: "a", "velero.io/backup-name": "b"}}),
                Unknown,
            ),
            (applied(Some("2026-01-01T00:00:00Z")), Unknown),
            (applied(None), OtherTool),
            (json!({"managedFields": by("kubectl", "Apply")}), OtherTool),
            (json!({"labels": {label::NAME: "a", "app": "b"}}), OtherTool),
            (
                json!({"annotations": {"argocd.argoproj.io/tracking-id": "a"}}),
                OtherTool,
            ),
        ] {
            let meta = serde_json::from_value(metadata.clone()).unwrap();
            assert_eq!(Creator::of(&meta), expected, "{metadata}");
        }
    }
}
