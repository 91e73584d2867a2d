//! DisaggregatedSet invariants that are checked after every write.

use lws_api::names::{ds_annotation as annotations, ds_label as labels};
use lws_core::controllers::disaggregatedset::Snapshot;
use lws_core::plan::Reason;
use serde_json::Value;

use super::decisions::is_condition_true;
use super::history::History;
use super::read;
use crate::actors::{annotation, child_lws, controller, is_ready, label, number, uid};
use crate::apiserver::{Change, Commit, Key, Kind, Store, is_terminating, str_at};
use crate::invariants::{Invariant, Violation, WriteContext, violated};

/// Annotations of children that the controller writes.
const WRITTEN: [&str; 6] = [
    annotations::INITIAL_REPLICAS,
    annotations::CONTENT_HASH,
    annotations::SUBROLE_REPLICAS,
    annotations::INITIAL_SUBROLE_REPLICAS,
    annotations::SUBROLE_PLAN,
    annotations::SUBROLE_SCALE_PLAN,
];

/// Records a write in the history and checks it. `strict_budgets` also checks the ready groups,
/// which is valid only if no other actor removes any.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
    strict_budgets: bool,
) -> Result<(), Violation> {
    let by_manager = commit.by.starts_with("lws");
    if commit.key.kind == Kind::DisaggregatedSet {
        set(history, commit, by_manager)?;
    }
    if commit.key.kind == Kind::PersistentVolumeClaim {
        crate::invariants::claims::check_deletion(store, commit)?;
    }
    leader_stops_first(store, history, commit)?;
    let Some(observed) = context.ds_snapshot.as_deref().filter(|_| by_manager) else {
        record(history, commit, by_manager);
        return Ok(());
    };
    let is_adoption = commit.before.as_ref().is_some_and(|before| {
        controller(before).is_none()
            && controller(&commit.object).is_some()
            && label(before, labels::NAME) == &*observed.ds.key().name
            && before["spec"] == commit.object["spec"]
    });
    if is_adoption {
        return Ok(());
    }
    owned(observed, commit, context)?;
    match (commit.key.kind, &commit.before) {
        (Kind::LeaderWorkerSet, None) => check_creation(store, history, commit, observed)?,
        (Kind::LeaderWorkerSet, Some(before))
            if commit.change == Change::Deleted
                || (is_terminating(&commit.object) && !is_terminating(before)) =>
        {
            check_deletion(history, before, context, observed)?;
        }
        (Kind::LeaderWorkerSet, Some(before)) => {
            check_update(history, commit, before, observed)?;
            if strict_budgets && history.was_available {
                check_ready_groups(store, observed)?;
            }
        }
        (Kind::RoleScaler, Some(before)) if before["spec"] != commit.object["spec"] => {
            return Err(violated(
                Invariant::RoleReplicas,
                "a scaler's replicas were overwritten",
            ));
        }
        _ => {}
    }
    Ok(())
}

/// Checks that no worker stops while its leader can still have requests, unless something failed.
fn leader_stops_first(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let pod = &commit.object;
    let is_collected =
        commit.key.kind == Kind::Pod && commit.by == "garbage-collector" && is_terminating(pod);
    if !is_collected || history.disturbed {
        return Ok(());
    }
    let owner = |object: &Value, kind| {
        let reference = controller(object)?;
        store
            .list(kind)
            .find(|(_, owner)| reference["uid"] == uid(owner))
    };
    match owner(pod, Kind::StatefulSet).and_then(|(_, workers)| owner(workers, Kind::Pod)) {
        Some((leader, _)) => Err(violated(
            Invariant::LeaderStopsFirst,
            format!("{} stops while {leader} exists", commit.key),
        )),
        None => Ok(()),
    }
}

/// Records disruptions by other actors, which relax some checks.
fn record(history: &mut History, commit: &Commit, by_manager: bool) {
    let is_child = commit.key.kind == Kind::LeaderWorkerSet;
    let by_user = matches!(commit.by, "user" | "chaos");
    let is_below = matches!(
        commit.key.kind,
        Kind::Pod | Kind::StatefulSet | Kind::LeaderWorkerSet
    );
    if by_user && is_below {
        history.disturbed = true;
    }
    if by_user && is_child && !by_manager {
        history.tampered.insert(uid(&commit.object).to_owned());
    }
    if let Some(before) = &commit.before
        && commit.key.kind == Kind::Pod
        && commit.by == "kubelet"
        && is_ready(before)
        && !is_ready(&commit.object)
    {
        history.disturbed = true;
    }
}

/// Checks a write to the DisaggregatedSet itself.
fn set(history: &mut History, commit: &Commit, by_manager: bool) -> Result<(), Violation> {
    let new = &commit.object;
    history.record(new);
    history.was_available |= is_condition_true(new, "Available");
    let Some(old) = &commit.before else {
        return Ok(());
    };
    if by_manager
        && (old["spec"] != new["spec"] || old["metadata"]["labels"] != new["metadata"]["labels"])
    {
        return Err(violated(
            Invariant::SpecUnchanged,
            "the manager changed the spec or labels",
        ));
    }
    let observed = |set: &Value| number(set, "/status/observedGeneration");
    if observed(new) > number(new, "/metadata/generation") || observed(new) < observed(old) {
        return Err(violated(
            Invariant::AccurateStatus,
            format!(
                "observedGeneration changed from {} to {}",
                observed(old),
                observed(new)
            ),
        ));
    }
    let conditions = |set: &Value| {
        set["status"]["conditions"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    for condition in conditions(new) {
        let before = conditions(old);
        let before = before
            .iter()
            .find(|before| before["type"] == condition["type"]);
        let Some(before) = before else { continue };
        let is_same = before["status"] == condition["status"];
        if is_same != (before["lastTransitionTime"] == condition["lastTransitionTime"]) && is_same {
            return Err(violated(
                Invariant::AccurateStatus,
                format!("{before} becomes {condition}"),
            ));
        }
    }
    if is_condition_true(new, "Available") && is_condition_true(new, "Progressing") {
        return Err(violated(
            Invariant::AccurateStatus,
            "both Available and Progressing",
        ));
    }
    Ok(())
}

/// Checks that the manager writes only to owned objects, with the planned UID.
fn owned(observed: &Snapshot, commit: &Commit, context: &WriteContext) -> Result<(), Violation> {
    let object = commit.before.as_ref().unwrap_or(&commit.object);
    let set = observed.ds.meta.uid.as_str();
    if let Some(planned_uid) = context
        .planned_uid
        .as_deref()
        .filter(|planned_uid| *planned_uid != uid(object))
    {
        return Err(violated(
            Invariant::Preconditions,
            format!("{} was deleted as {planned_uid}", commit.key),
        ));
    }
    let is_owned = match commit.key.kind {
        Kind::DisaggregatedSet => uid(object) == set,
        Kind::Pod => child_lws::is_descendant(object),
        Kind::PersistentVolumeClaim if controller(object).is_none() => {
            child_lws::is_descendant(object)
        }
        _ => controller(object).is_some_and(|owner| owner["uid"] == set),
    };
    if is_owned {
        Ok(())
    } else {
        Err(violated(
            Invariant::Ownership,
            format!("{} is not owned by the controller", commit.key),
        ))
    }
}

fn revision(child: &Value) -> &str {
    label(child, labels::REVISION)
}

fn slice(child: &Value) -> u32 {
    label(child, labels::SLICE).parse().unwrap_or(u32::MAX)
}

/// Checks the name, uniqueness and revision of a new child.
fn check_creation(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    observed: &Snapshot,
) -> Result<(), Violation> {
    let (child, set) = (&commit.object, &observed.ds);
    let part = |name: &str| label(child, name).to_owned();
    let role = part(labels::ROLE);
    let name = format!(
        "{}-{}-{}-{role}",
        set.key().name,
        part(labels::SLICE),
        revision(child)
    );
    let slices = u32::try_from(set.spec.slices()).unwrap_or_default();
    let is_role = set.spec.roles.iter().any(|desired| desired.name == role);
    if *commit.key.name != *name || !is_role || slice(child) >= slices {
        return Err(violated(
            Invariant::ChildCreation,
            format!("{} should be {name}", commit.key),
        ));
    }
    let is_same = |other: &Value| {
        [labels::ROLE, labels::SLICE, labels::REVISION]
            .iter()
            .all(|name| label(other, name) == label(child, name))
            && controller(other).map(|by| &by["uid"]) == controller(child).map(|by| &by["uid"])
    };
    let duplicates = store
        .list(Kind::LeaderWorkerSet)
        .filter(|(_, other)| is_same(other));
    if duplicates.count() > 1 {
        return Err(violated(
            Invariant::ChildCreation,
            format!("{} is a duplicate", commit.key),
        ));
    }
    check_revision(history, child, observed)
}

/// Checks that a new child has the target revision, which is the spec's hash or an existing
/// revision, and that hashes and templates correspond one to one.
fn check_revision(
    history: &mut History,
    child: &Value,
    observed: &Snapshot,
) -> Result<(), Violation> {
    let (name, role) = (revision(child), label(child, labels::ROLE));
    let (set, target) = (observed.ds.meta.uid.as_str().to_owned(), &observed.target);
    let id = (set.clone(), observed.ds.meta.generation);
    let content = history.contents.get(&id).cloned().unwrap_or_default();
    history
        .created_from
        .insert(uid(child).to_owned(), content.clone());
    let mut there = observed.children.list.iter();
    let is_known = name == target.hash || there.any(|child| child.revision() == name);
    if name != target.revision || !is_known {
        return Err(violated(
            Invariant::ChildCreation,
            format!("{name} is not the target revision"),
        ));
    }
    let expected: Vec<(String, Value)> = serde_json::from_str(&content).unwrap_or_default();
    let template = expected.into_iter().find(|(desired, _)| desired == role);
    let of_name = (set.clone(), name.to_owned(), role.to_owned());
    let template = template.map_or(Value::Null, |(_, template)| template);
    let first = history.templates.entry(of_name);
    if *first.or_insert_with(|| template.clone()) != template {
        return Err(violated(
            Invariant::ChildCreation,
            format!("{name} has two templates of {role}"),
        ));
    }
    let hash = history.hashes.entry((set.clone(), content.clone()));
    let hash = hash.or_insert_with(|| target.hash.clone()).clone();
    let of_hash = |((of, _), other): (&(String, String), &String)| *of == set && *other == hash;
    let templates_with_hash = history
        .hashes
        .iter()
        .filter(|entry| of_hash(*entry))
        .count();
    if hash != target.hash || templates_with_hash > 1 {
        let message = format!("{} and {hash} both identify {content}", target.hash);
        return Err(violated(Invariant::ChildCreation, message));
    }
    Ok(())
}

/// Checks that a deleted child was drained or belonged to a removed slice.
fn check_deletion(
    history: &History,
    before: &Value,
    context: &WriteContext,
    observed: &Snapshot,
) -> Result<(), Violation> {
    let name = str_at(before, "/metadata/name").unwrap_or_default();
    match context.reason {
        Some(Reason::RevisionDrained) => {
            let is_tampered = history.tampered.contains(uid(before));
            let groups = number(before, "/spec/replicas");
            if revision(before) == observed.target.revision || (groups > 0 && !is_tampered) {
                return Err(violated(
                    Invariant::DrainBeforeDelete,
                    format!("{name} is deleted with {groups} groups"),
                ));
            }
        }
        Some(Reason::SliceRemoved) => {
            let slices = u32::try_from(observed.ds.spec.slices()).unwrap_or_default();
            if slice(before) < slices {
                return Err(violated(
                    Invariant::SliceIsolation,
                    format!("{name} is deleted with its slice"),
                ));
            }
        }
        reason => {
            return Err(violated(
                Invariant::DrainBeforeDelete,
                format!("{name} is deleted because of {reason:?}"),
            ));
        }
    }
    Ok(())
}

/// Checks an update of a child: its fields, its precondition and the direction of scaling.
fn check_update(
    history: &History,
    commit: &Commit,
    before: &Value,
    observed: &Snapshot,
) -> Result<(), Violation> {
    let (key, child) = (&commit.key, &*commit.object);
    if immutable_fields(before) != immutable_fields(child) {
        return Err(violated(
            Invariant::ChildTemplateUnchanged,
            format!("an immutable field of {key} changed"),
        ));
    }
    let groups = |child: &Value| number(child, "/spec/replicas");
    let is_old = revision(child) != observed.target.revision;
    let rolls = read::is_rolling(observed, slice(child));
    let rises = groups(child) > groups(before);
    let falls = groups(child) < groups(before);
    let is_immediate = observed.ds.spec.scale_down_policy()
        == lws_api::disaggregatedset::ScaleDownPolicy::Immediate;
    // When roles are renamed, the new roles may shrink even with the `Deferred` policy.
    let is_new_role = !observed.children.in_slice(slice(child)).any(|old| {
        old.revision() != observed.target.revision
            && old.role() == label(child, labels::ROLE)
            && old.replicas() > 0
            && !old.is_terminating()
    });
    let was_seen = observed.children.list.iter().any(|observed| {
        *observed.lws.meta.resource_version
            == *str_at(before, "/metadata/resourceVersion").unwrap_or_default()
    });
    if !was_seen {
        let message = format!("{key} was patched from a stale snapshot");
        return Err(violated(Invariant::Preconditions, message));
    }
    if (is_old && rises)
        || (!is_old && rolls && falls && !is_immediate && !is_new_role && !has_sub_roles(child))
    {
        return Err(violated(
            Invariant::RolesAdvanceTogether,
            format!("{key} changed from {} to {}", groups(before), groups(child)),
        ));
    }
    baseline(history, key, before, child, observed)?;
    check_sub_role_sum(key, child)
}

fn has_sub_roles(child: &Value) -> bool {
    !annotation(child, annotations::SUBROLE_REPLICAS).is_empty()
}

/// Returns a child without the fields that may change.
fn immutable_fields(child: &Value) -> Value {
    let mut bare = child.clone();
    if let Some(spec) = bare["spec"].as_object_mut() {
        spec.remove("replicas");
        spec.remove("rolloutStrategy");
        // The limit may change, but adding or removing the policy can change the leaders.
        if let Some(policy) = spec.get_mut("disruptionPolicy") {
            policy.take();
        }
    }
    if let Some(members) = bare.as_object_mut() {
        members.remove("status");
    }
    if let Some(meta) = bare["metadata"].as_object_mut() {
        for name in ["resourceVersion", "generation", "managedFields"] {
            meta.remove(name);
        }
        if let Some(all) = meta.get_mut("annotations").and_then(Value::as_object_mut) {
            all.retain(|name, _| !WRITTEN.contains(&name.as_str()));
        }
    }
    bare
}

/// Checks that an old child's initial size is unchanged and was once the role's desired size.
fn baseline(
    history: &History,
    key: &Key,
    before: &Value,
    child: &Value,
    observed: &Snapshot,
) -> Result<(), Violation> {
    let size = |child: &Value| {
        let message = annotation(child, annotations::INITIAL_REPLICAS);
        message.parse::<u32>().ok().map(i64::from)
    };
    let is_old = revision(child) != observed.target.revision;
    let role = label(child, labels::ROLE);
    if is_old && size(before).is_some() && size(before) != size(child) && !has_sub_roles(child) {
        return Err(violated(
            Invariant::InitialReplicas,
            format!(
                "the baseline of {key} changed from {:?} to {:?}",
                size(before),
                size(child)
            ),
        ));
    }
    let is_scaled = history.scaled.contains(role);
    let of_set = observed.ds.meta.uid.as_str().to_owned();
    let content = history
        .created_from
        .get(uid(child))
        .cloned()
        .unwrap_or_default();
    let known = history.sizes.get(&(of_set, content, role.to_owned()));
    let is_known = known.is_none_or(|known| size(child).is_none_or(|size| known.contains(&size)));
    let is_plain = !history.tampered.contains(uid(child)) && !is_scaled && !has_sub_roles(child);
    if is_old && is_plain && !history.disturbed && !is_known {
        return Err(violated(
            Invariant::InitialReplicas,
            format!("{key} never had a desired size of {:?} groups", size(child)),
        ));
    }
    Ok(())
}

/// Checks that the sub-role counts add up to the replicas.
fn check_sub_role_sum(key: &Key, child: &Value) -> Result<(), Violation> {
    let message = annotation(child, annotations::SUBROLE_REPLICAS);
    let Ok(counts) = serde_json::from_str::<std::collections::BTreeMap<String, i64>>(message)
    else {
        return Ok(());
    };
    let groups = number(child, "/spec/replicas");
    if counts.values().sum::<i64>() != groups {
        return Err(violated(
            Invariant::RoleReplicas,
            format!("{key} has {groups} groups, divided as {message}"),
        ));
    }
    Ok(())
}

/// Checks `maxUnavailable` against the stored pods instead of the snapshot.
fn check_ready_groups(store: &Store, observed: &Snapshot) -> Result<(), Violation> {
    for (role, unavailable) in read::budgets(observed) {
        for slice in 0..observed.ds.spec.slices() {
            let slice = slice.to_string();
            let children = store.list(Kind::LeaderWorkerSet).filter(|(_, child)| {
                label(child, labels::ROLE) == role.name && label(child, labels::SLICE) == slice
            });
            let ready: usize = children
                .map(|(key, child)| {
                    let groups = number(child, "/spec/replicas");
                    let leaders = child_lws::leaders(store, key);
                    leaders
                        .filter(|(ordinal, _, pod)| {
                            *ordinal < groups && is_ready(pod) && !is_terminating(pod)
                        })
                        .count()
                })
                .sum();
            let desired = read::desired(observed, role).unwrap_or(0);
            if i64::try_from(ready).unwrap_or(0) < desired - unavailable {
                return Err(violated(
                    Invariant::RoleBudgets,
                    format!(
                        "{ready} ready groups of {} in slice {slice}, desired {desired}, budget {unavailable}",
                        role.name
                    ),
                ));
            }
        }
    }
    Ok(())
}
