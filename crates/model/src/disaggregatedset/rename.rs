//! Infers whether a role or sub-role of a DisaggregatedSet was renamed, by matching added names
//! with removed names. The spec does not record renames.

use std::collections::BTreeMap;

use lws_api::disaggregatedset::{DisaggregatedSetSpec, Role, ScalingMode};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use serde_json::Value;

/// Returns the names that the role or sub-role `name` may have had before an update. If `name` is
/// not new, that is `name` itself.
///
/// `before` and `after` map each name to the content by which it is recognized: a [`RoleContent`],
/// or `()` for sub-roles. `is_scaled` says whether a name has a DisaggregatedSetRoleScaler.
///
/// A rename usually keeps the scaling mode, so an added name is first compared with the removed
/// names that had a scaler. But if the update adds more names with scalers than it removes, some
/// roles had no scaler before. Those are recognized by their content.
pub fn previous_names<'a, T: PartialEq>(
    name: &str,
    before: &BTreeMap<&'a str, T>,
    after: &BTreeMap<&str, T>,
    is_scaled: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    if let Some((name, _)) = before.get_key_value(name) {
        return vec![*name];
    }
    let Some(content) = after.get(name) else {
        return Vec::new();
    };
    let (removed, added) = (difference(before, after), difference(after, before));
    let (mut scaled_removed, mut scaled_added) = (removed.clone(), added.clone());
    scaled_removed.retain(|(name, _)| is_scaled(name));
    scaled_added.retain(|(name, _)| is_scaled(name));
    let same = names_with(content, &removed);
    let had_no_scaler = scaled_added.len() > scaled_removed.len()
        && names_with(content, &scaled_removed).is_empty()
        // If more roles with this content were added than removed, one of them may be a renamed and
        // edited role that had a scaler.
        && same.len() >= names_with(content, &added).len();
    if had_no_scaler {
        return same;
    }
    let among_scaled = candidates(content, &scaled_removed, &scaled_added);
    if !among_scaled.is_empty() {
        return among_scaled;
    }
    candidates(content, &removed, &added)
}

/// Returns the possible previous names of a role with `content`: the `removed` names with the same
/// content. If there are none, returns the `removed` names whose content matches no `added` name.
fn candidates<'a, T: PartialEq>(
    content: &T,
    removed: &[(&'a str, &T)],
    added: &[(&str, &T)],
) -> Vec<&'a str> {
    let same = names_with(content, removed);
    if !same.is_empty() {
        return same;
    }
    removed
        .iter()
        .filter(|(_, old)| names_with(*old, removed).len() > names_with(*old, added).len())
        .map(|(name, _)| *name)
        .collect()
}

fn names_with<'a, T: PartialEq>(content: &T, entries: &[(&'a str, &T)]) -> Vec<&'a str> {
    entries
        .iter()
        .filter(|(_, other)| *other == content)
        .map(|(name, _)| *name)
        .collect()
}

/// Returns the entries of `all` whose name is not in `except`.
fn difference<'a, 'm, T>(
    all: &'m BTreeMap<&'a str, T>,
    except: &BTreeMap<&str, T>,
) -> Vec<(&'a str, &'m T)> {
    all.iter()
        .filter(|(name, _)| !except.contains_key(**name))
        .map(|(name, content)| (*name, content))
        .collect()
}

/// Returns whether the role `name`, or one of its sub-roles, has `scaling.mode: External`.
pub fn has_scaler(ds: &DisaggregatedSetSpec, name: &str) -> bool {
    let is_scaled = |role: &Role| {
        if !role.has_sub_roles() {
            return role.scaling_mode() == ScalingMode::External;
        }
        role.sub_roles()
            .iter()
            .any(|sub_role| sub_role.scaling_mode() == ScalingMode::External)
    };
    ds.roles
        .iter()
        .any(|role| role.name == name && is_scaled(role))
}

/// The group size and the containers of a role, by which a renamed role is recognized. A role and
/// its LeaderWorkerSets have the same content.
#[derive(Debug, PartialEq)]
pub struct RoleContent {
    size: i32,
    values: Vec<Value>,
}

impl RoleContent {
    /// Reads the content from the templates of `spec`.
    pub fn new(spec: &LeaderWorkerSetSpec) -> Self {
        let group = &spec.leader_worker_template;
        let templates = [group.leader_template(), &group.worker_template];
        let mut values = Vec::new();
        for container in templates.into_iter().flat_map(|pod| pod.containers()) {
            for field in ["image", "command", "args", "env", "resources"] {
                values.extend(container.get(field).cloned());
            }
        }
        let size = spec.size();
        Self { size, values }
    }

    /// Maps each role's name to the group size and containers by which a renamed role is
    /// recognized.
    pub fn of_roles(ds: &DisaggregatedSetSpec) -> BTreeMap<&str, Option<Self>> {
        ds.roles
            .iter()
            .map(|role| (role.name.as_str(), role.spec.as_ref().map(Self::new)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::rename::*;

    /// Parses entries such as `a=1`: the name `a` with the content `1`.
    fn entries(text: &str) -> BTreeMap<&str, &str> {
        text.split(' ')
            .filter_map(|entry| entry.split_once('='))
            .collect()
    }

    #[test]
    fn finds_the_previous_names() {
        // Upper-case names have a scaler.
        for (before, after, expected) in [
            ("X=1 A=1", "X=2", "X"),
            ("a=1", "a=1 X=1", ""),
            ("a=1", "X=2", "a"),
            ("A=1 b=1", "X=1 y=1", "A"),
            ("A=1 b=1", "X=2 y=1", "A"),
            ("A=1 b=2", "X=2 y=3", "A"),
            ("A=1 B=2", "X=2 Y=1", "B"),
            ("A=1 B=2", "X=3 Y=1", "B"),
            ("A=1 b=2", "X=2 Y=1", "b"),
            ("A=1 b=2", "X=2 Y=3", "b"),
            ("A=1 b=2", "X=3 Y=2", "A"),
            ("A=1 b=2", "X=2 Y=2", "A"),
            ("A=1 b=1", "X=1 Y=2", "A"),
            ("A=1 B=2 c=3", "X=3 Y=4 Z=5", "c"),
            ("A=1", "X=2 Y=1", ""),
            ("A=1", "X=2 y=1", "A"),
            ("A=1 B=1", "X=1 Y=1", "AB"),
            ("A=1 B=2", "X=3 Y=4", "AB"),
        ] {
            let is_scaled = |name: &str| name.chars().all(char::is_uppercase);
            let found = previous_names("X", &entries(before), &entries(after), is_scaled);
            assert_eq!(found.concat(), expected, "{before} -> {after}");
        }
    }
}
