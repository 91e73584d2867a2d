//! Records each role's `maxUnavailable` in an annotation on the DisaggregatedSet. If a role is
//! removed from the spec, its scale-down still respects the recorded value.

use std::collections::{BTreeMap, BTreeSet};

use lws_model::{Ds, state};

use super::children::{DsChild, DsChildren};
use super::sub_roles;
use super::targets::{RoleLimits, RoleTarget, ScalingUnit};

/// The effective `maxUnavailable` by `role` or `role/subRole`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaxUnavailable(BTreeMap<String, u64>);

impl MaxUnavailable {
    /// Reads the `max-unavailable` annotation of `ds`.
    pub fn recorded(ds: &Ds) -> Self {
        Self(state::max_unavailable(&ds.meta))
    }

    /// Collects `maxUnavailable` of each role and sub-role in the spec.
    fn from_roles(roles: &[RoleTarget]) -> Self {
        Self(
            roles
                .iter()
                .flat_map(|role| &role.units)
                .map(|unit| (unit.key.to_string(), unit.limits.max_unavailable))
                .collect(),
        )
    }

    /// Returns the rollout limits of a removed role or sub-role.
    pub fn limits(&self, key: &ScalingUnit) -> RoleLimits {
        let recorded = self.0.get(&key.to_string()).copied();
        recorded.map_or(RoleLimits::DEFAULT, |unavailable| RoleLimits {
            max_surge: 0,
            max_unavailable: unavailable,
        })
    }

    /// Returns the annotation's next value, if it differs from the stored one.
    pub fn update(
        ds: &Ds,
        roles: &[RoleTarget],
        children: &DsChildren,
    ) -> Option<state::Annotation> {
        let in_use: BTreeSet<String> = children.list.iter().flat_map(keys).collect();
        let Self(mut next) = Self::recorded(ds);
        next.retain(|key, _| in_use.contains(key));
        next.extend(Self::from_roles(roles).0);
        let entry = state::encode_max_unavailable(&next);
        if state::is_stored(&ds.meta, &entry) {
            return None;
        }
        Some(entry)
    }
}

/// Returns the keys of `child` in the `max-unavailable` annotation: `role/subRole` for each
/// sub-role, or else `role`.
fn keys(child: &DsChild) -> Vec<String> {
    let role = child.role();
    match sub_roles::recorded_replicas(child) {
        Some(counts) => counts
            .iter()
            .map(|(name, _)| format!("{role}/{name}"))
            .collect(),
        None => vec![role.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::ds_annotation;
    use lws_fixtures::annotated;
    use serde_json::json;

    use super::*;
    use crate::targets::{desired_roles, targets};
    use crate::tests::fixture::{child, ds_with, owned};

    #[test]
    fn recorded_max_unavailable_stays_while_a_child_has_the_role() {
        let counts = annotated(ds_annotation::SUBROLE_REPLICAS, r#"{"x":1}"#);
        let children = owned(vec![
            child("pd", 0, "old", "a", json!({})),
            child("pd", 0, "old", "b", counts),
        ]);
        for (stored, expected) in [
            (r#"{"a":0,"b/x":2,"c":1}"#, None),
            (r#"{"a":3,"b/y":2,"c":5,"d":1}"#, Some(r#"{"a":3,"c":1}"#)),
            (r#"{"a":-1,"b/x":2}"#, Some(r#"{"b/x":2,"c":1}"#)),
            ("[", Some(r#"{"c":1}"#)),
        ] {
            let patch = annotated(ds_annotation::MAX_UNAVAILABLE, stored);
            let ds = ds_with("pd", json!({"roles": [{"name": "c"}]}), patch);
            let roles = targets(&ds.spec, &desired_roles(&ds.spec, |_| None)).unwrap();
            let next = MaxUnavailable::update(&ds, &roles, &children).map(|(_, value)| value);
            assert_eq!(next.as_deref(), expected, "{stored}");
        }
    }
}
