//! Infers which removed role or sub-role of a DisaggregatedSet an added one replaces. The spec does
//! not record renames.

use std::collections::BTreeMap;

use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use serde_json::Value;

/// Returns the names in `before` that `name` in `after` may have had, which is `name` itself if it
/// is not new. The values tell entries apart: a [`RoleContent`], or `()` for sub-roles.
///
/// A new name replaces the removed ones with its content. If there are none, it replaces those
/// whose content has not moved to another new name. Names that `had_scaler` take precedence,
/// because only a name with a scaler needs a predecessor.
pub(crate) fn previous_names<'a, T: PartialEq>(
    name: &str,
    before: &BTreeMap<&'a str, T>,
    after: &BTreeMap<&str, T>,
    had_scaler: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    if let Some((name, _)) = before.get_key_value(name) {
        return vec![*name];
    }
    let (removed, added) = (difference(before, after), difference(after, before));
    let count = |entries: &[(&str, &T)], content: &T| {
        entries
            .iter()
            .filter(|(_, other)| *other == content)
            .count()
    };
    let is_same = |content: &T| after.get(name) == Some(content);
    let is_left_over = |content: &T| count(&removed, content) > count(&added, content);
    let matches: [&dyn Fn(&T) -> bool; 2] = [&is_same, &is_left_over];
    for needs_scaler in [true, false] {
        for is_match in matches {
            let found: Vec<_> = removed
                .iter()
                .filter(|(old, content)| (!needs_scaler || had_scaler(old)) && is_match(content))
                .map(|(old, _)| *old)
                .collect();
            if !found.is_empty() {
                return found;
            }
        }
    }
    Vec::new()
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

/// The size and the containers of a role, by which it is recognized under another name. A role and
/// its LeaderWorkerSets have the same content.
#[derive(Debug, PartialEq)]
pub(crate) struct RoleContent {
    size: i32,
    values: Vec<Value>,
}

impl RoleContent {
    pub(crate) fn new(spec: &LeaderWorkerSetSpec) -> Self {
        let group = &spec.leader_worker_template;
        let templates = [group.leader_template(), &group.worker_template];
        let mut values = Vec::new();
        for container in templates.into_iter().flat_map(|pod| pod.containers()) {
            for field in ["image", "command", "args", "resources"] {
                values.extend(container.get(field).cloned());
            }
            let env = container.get("env").and_then(Value::as_array);
            values.extend(
                env.into_iter()
                    .flatten()
                    .filter(|entry| !is_injected(entry))
                    .cloned(),
            );
        }
        let size = spec.size();
        Self { size, values }
    }

    /// Returns the content of each role by its name.
    pub(crate) fn of_roles(ds: &DisaggregatedSetSpec) -> BTreeMap<&str, Option<Self>> {
        ds.roles
            .iter()
            .map(|role| (role.name.as_str(), role.spec.as_ref().map(Self::new)))
            .collect()
    }
}

fn is_injected(variable: &Value) -> bool {
    let name = variable.get("name").and_then(Value::as_str);
    name.is_some_and(|name| name.starts_with("DISAGGREGATEDSET_"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            ("A=1", "X=2 Y=1", ""),
            ("A=1 B=1", "X=1 Y=1", "AB"),
            ("A=1 B=2", "X=3 Y=4", "AB"),
        ] {
            let had_scaler = |name: &str| name.chars().all(char::is_uppercase);
            let found = previous_names("X", &entries(before), &entries(after), had_scaler);
            assert_eq!(found.concat(), expected, "{before} -> {after}");
        }
    }
}
