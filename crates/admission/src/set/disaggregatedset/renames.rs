//! Checks updates that rename, split or merge roles. Such an update can lose serving groups, or the
//! replica count that an autoscaler has set.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::disaggregatedset::{DisaggregatedSetSpec, Role};
use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_model::ErrorList;
use lws_model::rename::{RoleContent, has_scaler, previous_names};

use super::role::{RoleView, static_replicas};

pub(super) fn check(
    spec: &DisaggregatedSetSpec,
    old: &DisaggregatedSetSpec,
    roles: &[RoleView<'_>],
    errors: &mut ErrorList,
) {
    warn_of_split_or_merge(spec, old, errors);
    let (before, after) = (RoleContent::of_roles(old), RoleContent::of_roles(spec));
    let old_role = |name: &str| old.roles.iter().find(|role| role.name == name);
    let had_scaler = |name: &str| has_scaler(old, name);
    let is_scaled = |name: &str| had_scaler(name) || has_scaler(spec, name);
    for view in roles {
        let name = view.role.name.as_str();
        let previous = previous_names(name, &before, &after, is_scaled);
        if let [previous] = previous.as_slice()
            && let Some(previous) = old_role(previous)
        {
            check_sub_roles(view, previous, errors);
            if had_scaler(&previous.name) && !has_scaler(spec, name) {
                errors.warn(format!(
                    "role {name}: is no longer scaled externally, and changes to {} replicas",
                    view.replicas()
                ));
            }
        }
        if has_scaler(spec, name) {
            check_unambiguous(&view.path, &previous, had_scaler, errors);
        }
        // Warn if this role takes over the containers of an autoscaled role, as when two roles swap
        // names. The autoscaled replica count stays with the name.
        for (other, content) in &before {
            if had_scaler(other)
                && after.get(name) == Some(content)
                && after.get(other) != Some(content)
                && before.get(name).is_some_and(|own| own != content)
            {
                errors.warn(format!(
                    "role {name}: takes over the containers of role {other} but not its replica \
                     count, which stays with the name"
                ));
            }
        }
    }
}

/// Warns if a rollout removes and adds different numbers of roles or sub-roles. The rollout treats
/// each added role as the replacement of one removed role, so the roles left over can lose
/// availability.
fn warn_of_split_or_merge(
    spec: &DisaggregatedSetSpec,
    old: &DisaggregatedSetSpec,
    errors: &mut ErrorList,
) {
    let (before, after) = (role_and_sub_role_names(old), role_and_sub_role_names(spec));
    let removed = before.difference(&after).count();
    let added = after.difference(&before).count();
    if removed > 0 && added > 0 && removed != added && templates(spec) != templates(old) {
        errors.warn(format!(
            "spec.roles: removing {removed} and adding {added} roles or sub-roles in one rollout \
             can reduce availability, even with maxUnavailable 0; \
             check for an outage with kubectl lws preview"
        ));
    }
}

/// Returns `(role, sub-role)` for each sub-role, and `(role, "")` for each role without sub-roles.
fn role_and_sub_role_names(spec: &DisaggregatedSetSpec) -> BTreeSet<(&str, &str)> {
    let mut names = BTreeSet::new();
    for role in &spec.roles {
        if !role.has_sub_roles() {
            names.insert((&*role.name, ""));
        }
        names.extend(role.sub_roles().iter().map(|it| (&*role.name, &*it.name)));
    }
    names
}

fn templates(spec: &DisaggregatedSetSpec) -> BTreeMap<&str, &LeaderWorkerTemplate> {
    spec.roles
        .iter()
        .filter_map(|role| Some((&*role.name, &role.spec.as_ref()?.leader_worker_template)))
        .collect()
}

fn check_sub_roles(view: &RoleView<'_>, old: &Role, errors: &mut ErrorList) {
    let (before, after) = (sub_role_names(old), sub_role_names(view.role));
    let had_scaler = |name: &str| {
        let mut sub_roles = old.sub_roles().iter();
        sub_roles.any(|sub_role| sub_role.name == name && static_replicas(sub_role).is_none())
    };
    for (path, sub_role) in view.sub_roles() {
        if static_replicas(sub_role).is_none() {
            let previous = previous_names(&sub_role.name, &before, &after, had_scaler);
            check_unambiguous(&path, &previous, had_scaler, errors);
        }
    }
}

/// Denies a new autoscaled role or sub-role if it could be a rename of several autoscaled
/// `previous` ones. It would be unclear which replica count it inherits.
fn check_unambiguous(
    path: &str,
    previous: &[&str],
    had_scaler: impl Fn(&str) -> bool,
    errors: &mut ErrorList,
) {
    if previous.len() > 1 && previous.iter().all(|name| had_scaler(name)) {
        let detail = format!(
            "is ambiguous: it could take over the replica count of {}; rename or remove them in \
             separate updates",
            previous.join(" or ")
        );
        errors.forbidden(format!("{path}.name"), detail);
    }
}

fn sub_role_names(role: &Role) -> BTreeMap<&str, ()> {
    let sub_roles = role.sub_roles().iter();
    sub_roles.map(|sub_role| (&*sub_role.name, ())).collect()
}
