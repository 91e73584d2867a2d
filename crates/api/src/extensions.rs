//! The spec fields that upstream (kubernetes-sigs/lws) v1.0.0 lacks.
//!
//! These fields are lost if a client reads a set into upstream's Go types and writes it back.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Value, json};

use crate::disaggregatedset::{DEFAULT_SUB_ROLE_SCALE_DELAY_SECONDS, ScaleUpPolicy};

/// The *extensions*: optional fields of a LeaderWorkerSet's spec, of a role's spec or of a
/// DisaggregatedSet's spec. Adding, changing or removing one restarts no pod.
pub const EXTENSIONS: &[&str] = &[
    "capacityPolicy",
    "disruptionPolicy",
    "failurePolicy",
    "maxConcurrentSliceUpdates",
    "minReadySeconds",
    "progressDeadlineSeconds",
    "revisionHistoryLimit",
];

/// The name of `spec.placementPolicy` of a LeaderWorkerSet or role, which upstream added after
/// v1.0.0. Unlike the [`EXTENSIONS`], this field changes the pods.
pub const PLACEMENT_POLICY: &str = "placementPolicy";

/// A field of one set that upstream v1.0.0 lacks. It is displayed as its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddedField<'a> {
    /// The role whose spec has the field, or `None` for the spec of the set itself.
    pub role: Option<&'a str>,
    /// One of the [`EXTENSIONS`], [`PLACEMENT_POLICY`], or the path of a field of `scalingPolicy`.
    pub name: &'static str,
}

impl fmt::Display for AddedField<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.role {
            Some(role) => write!(f, "spec.roles[{role}].spec.{}", self.name),
            None => write!(f, "spec.{}", self.name),
        }
    }
}

/// Returns the fields that upstream v1.0.0 lacks in the `spec` of either kind of set.
pub fn added_fields(spec: &Value) -> BTreeSet<AddedField<'_>> {
    let mut fields = BTreeSet::new();
    for (role, spec) in specs(spec) {
        let is_set = |name: &str| spec.get(name).is_some_and(|value| !value.is_null());
        for &name in EXTENSIONS {
            if is_set(name) {
                fields.insert(AddedField { role, name });
            }
        }
        // Skip the top-level spec of a DisaggregatedSet (the one with `roles`), because its
        // `placementPolicy` already exists in upstream v1.0.0.
        if is_set(PLACEMENT_POLICY) && !is_set("roles") {
            let name = PLACEMENT_POLICY;
            fields.insert(AddedField { role, name });
        }
    }
    // The API server defaults these fields in every `scalingPolicy`, so report them only if they
    // differ from the default. A client that drops a default value loses nothing.
    for (name, default) in [
        (
            "scalingPolicy.scaleUpDuringRollout",
            json!(ScaleUpPolicy::default()),
        ),
        (
            "scalingPolicy.subRoleScaleDelaySeconds",
            json!(DEFAULT_SUB_ROLE_SCALE_DELAY_SECONDS),
        ),
    ] {
        let value = name
            .split('.')
            .try_fold(spec, |parent, key| parent.get(key));
        if value.is_some_and(|value| *value != default) {
            fields.insert(AddedField { role: None, name });
        }
    }
    fields
}

/// Iterates over the `spec` of a set, and then over the name and spec of each of its roles.
pub fn specs(spec: &Value) -> impl Iterator<Item = (Option<&str>, &Value)> {
    let roles = spec
        .get("roles")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(|role| Some((Some(role.get("name")?.as_str()?), role.get("spec")?)));
    std::iter::once((None, spec)).chain(roles)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_every_spec_field_that_is_documented_as_an_extension() {
        let mut documented = BTreeSet::new();
        for crd in crate::crd::all().unwrap() {
            let schema = &crd.definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            let fields = &schema["properties"]["spec"]["properties"];
            for (name, field) in fields.as_object().unwrap() {
                let description = field["description"].as_str().unwrap_or_default();
                if description.contains("(alpha extension)") {
                    documented.insert(name.clone());
                }
            }
        }
        assert_eq!(Vec::from_iter(documented), EXTENSIONS);
    }

    #[test]
    fn newer_fields_of_the_scaling_policy_count_unless_they_have_their_default() {
        for (name, default, other) in [
            (
                "scaleUpDuringRollout",
                json!("Deferred"),
                json!("Immediate"),
            ),
            ("subRoleScaleDelaySeconds", json!(2), json!(0)),
        ] {
            let paths = |value: Value| -> Vec<String> {
                let spec = json!({"scalingPolicy": {name: value}});
                added_fields(&spec)
                    .iter()
                    .map(ToString::to_string)
                    .collect()
            };
            assert!(paths(default).is_empty(), "{name}");
            assert_eq!(paths(other), [format!("spec.scalingPolicy.{name}")]);
        }
    }
}
