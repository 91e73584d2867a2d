//! DisaggregatedSet invariants that are checked after every [`Commit`].

use lws_api::names::{ds_annotation as annotations, ds_label as labels};
use lws_disaggregatedset::DsSnapshot;
use lws_disaggregatedset::children::DsChild;
use lws_disaggregatedset::revision::upstream_hash;
use lws_plan::Reason;
use serde_json::Value;

use super::history::History;
use super::read;
use crate::actors::kubelet::is_condition_true;
use crate::actors::scheduler::is_live;
use crate::actors::{annotation, child_lws, controller, is_ready, label, number, restarts, uid};
use crate::apiserver::{Change, Commit, Key, Kind, Store, finalizers, is_terminating, str_at};
use crate::invariants::objects::{controller_uid, is_by_manager, is_serving, starts_deletion};
use crate::invariants::status::check_status_update;
use crate::invariants::{Invariant, Violation, WriteContext};

/// Annotations of children that the controller writes.
const MANAGED_ANNOTATIONS: [&str; 6] = [
    annotations::INITIAL_REPLICAS,
    annotations::CONTENT_HASH,
    annotations::SUBROLE_REPLICAS,
    annotations::INITIAL_SUBROLE_REPLICAS,
    annotations::SUBROLE_PLAN,
    annotations::SUBROLE_SCALE_PLAN,
];

/// Records a write in the history and checks it. `strict_limits` also checks `maxUnavailable`
/// against the stored pods, which is valid only if nothing else removes ready groups.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
    strict_limits: bool,
) -> Result<(), Violation> {
    let by_manager = is_by_manager(commit);
    if commit.key.kind == Kind::DisaggregatedSet {
        check_ds(history, commit, by_manager)?;
    }
    if commit.key.kind == Kind::PersistentVolumeClaim {
        crate::invariants::claims::check_deletion(store, commit)?;
    }
    if matches!(
        context.reason,
        Some(Reason::Removal("quota_needed") | Reason::GroupReclaimed)
    ) && commit.key.kind == Kind::Pod
    {
        history.displaced.insert(uid(&commit.object).to_owned());
    }
    check_leader_stops_first(store, history, commit)?;
    let Some(snapshot) = context.ds_snapshot.as_deref().filter(|_| by_manager) else {
        record(history, commit);
        return Ok(());
    };
    let is_adoption = commit.before.as_ref().is_some_and(|before| {
        controller(before).is_none()
            && controller(&commit.object).is_some()
            && label(before, labels::NAME) == &*snapshot.ds.key().name
            && before["spec"] == commit.object["spec"]
    });
    if is_adoption {
        return Ok(());
    }
    check_ownership(snapshot, commit, context)?;
    match (commit.key.kind, &commit.before) {
        (Kind::LeaderWorkerSet, None) => check_creation(store, history, commit, snapshot)?,
        (Kind::LeaderWorkerSet, Some(before))
            if commit.change == Change::Deleted || starts_deletion(commit) =>
        {
            check_deletion(history, before, context, snapshot)?;
        }
        (Kind::LeaderWorkerSet, Some(before)) => {
            let is_stopped =
                read::may_stop(snapshot) && context.reason != Some(Reason::ChildRolled);
            if is_stopped {
                let child = uid(before).to_owned();
                history.scaled_while_stopped.insert(child);
            }
            check_update(history, commit, before, snapshot, is_stopped)?;
            if strict_limits && history.was_available {
                check_ready_groups(store, snapshot)?;
            }
        }
        (Kind::RoleScaler, Some(before)) if before["spec"] != commit.object["spec"] => {
            return Invariant::RoleReplicas.fail("a scaler's replicas were overwritten");
        }
        _ => {}
    }
    Ok(())
}

/// Checks that no worker stops while its leader exists and may still be serving requests. Runs with
/// pod failures or manual edits are exempt, and so is an incomplete group that is displaced.
fn check_leader_stops_first(
    store: &Store,
    history: &History,
    commit: &Commit,
) -> Result<(), Violation> {
    let pod = &commit.object;
    let is_collected =
        commit.key.kind == Kind::Pod && commit.by == "garbage-collector" && is_terminating(pod);
    if !is_collected || history.disrupted {
        return Ok(());
    }
    let owner = |object: &Value, kind| {
        let reference = controller(object)?;
        store
            .list(kind)
            .find(|(_, owner)| reference["uid"] == uid(owner))
    };
    // The containers of such a leader have exited, and only another program keeps the object.
    let is_held_by_finalizer = |leader: &Value| {
        leader["metadata"]["deletionGracePeriodSeconds"] == 0
            && finalizers(leader)
                .iter()
                .any(|name| *name != "foregroundDeletion")
    };
    // A leader that is a minute past its grace period serves no request any more.
    let is_overdue = |leader: &Value| {
        let deadline = leader["metadata"]["deletionTimestamp"].as_str();
        let deadline = deadline.and_then(|text| text.parse::<jiff::Timestamp>().ok());
        deadline.is_some_and(|time| commit.at.duration_since(time).as_secs() >= 60)
    };
    match owner(pod, Kind::StatefulSet).and_then(|(_, workers)| owner(workers, Kind::Pod)) {
        Some((_, leader)) if is_held_by_finalizer(leader) || is_overdue(leader) => Ok(()),
        Some((_, leader)) if history.displaced.contains(uid(leader)) => Ok(()),
        Some((leader, _)) => {
            Invariant::LeaderStopsFirst.fail(format!("{} stops while {leader} exists", commit.key))
        }
        None => Ok(()),
    }
}

/// Records disruptions by other clients, which relax some checks.
fn record(history: &mut History, commit: &Commit) {
    let is_child = commit.key.kind == Kind::LeaderWorkerSet;
    // `chaos` is the author of injected faults.
    let by_user = matches!(commit.by, "user" | "chaos");
    let is_descendant = is_child || matches!(commit.key.kind, Kind::Pod | Kind::StatefulSet);
    if by_user && is_descendant {
        history.disrupted = true;
    }
    // Only while no manager runs is a worker evicted before its leader.
    if commit.by == "eviction" && label(&commit.object, lws_api::names::label::WORKER_INDEX) != "0"
    {
        history.disrupted = true;
    }
    if by_user && is_child {
        history.tampered.insert(uid(&commit.object).to_owned());
    }
    if let Some(before) = &commit.before
        && commit.key.kind == Kind::Pod
        && commit.by == "kubelet"
    {
        let pod = &commit.object;
        let has_failed = !is_live(pod) || restarts(pod) > restarts(before);
        history.disrupted |= has_failed || (is_ready(before) && !is_ready(pod));
    }
}

/// Checks a write to the DisaggregatedSet itself.
fn check_ds(history: &mut History, commit: &Commit, by_manager: bool) -> Result<(), Violation> {
    let new = &commit.object;
    history.record(new);
    history.was_available |= is_condition_true(new, "Available");
    let Some(old) = &commit.before else {
        return Ok(());
    };
    if by_manager
        && (old["spec"] != new["spec"] || old["metadata"]["labels"] != new["metadata"]["labels"])
    {
        return Invariant::SpecUnchanged.fail("the manager changed the spec or labels");
    }
    check_status_update(old, new)
}

/// Checks that the manager writes only to owned objects, with the planned UID.
fn check_ownership(
    snapshot: &DsSnapshot,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let object = commit.before.as_ref().unwrap_or(&commit.object);
    let ds_uid = snapshot.ds.meta.uid.as_str();
    if let Some(planned_uid) = &context.planned_uid
        && planned_uid != uid(object)
    {
        return Invariant::Preconditions.fail(format!(
            "{} was deleted, but its UID is not {planned_uid}",
            commit.key
        ));
    }
    let is_owned = match commit.key.kind {
        Kind::DisaggregatedSet => uid(object) == ds_uid,
        Kind::Pod => child_lws::is_descendant(object),
        Kind::Service => {
            let is_of_child =
                |child: &DsChild| controller_uid(object) == Some(child.lws.meta.uid.as_str());
            controller_uid(object) == Some(ds_uid) || snapshot.children.list.iter().any(is_of_child)
        }
        Kind::PersistentVolumeClaim if controller(object).is_none() => {
            child_lws::is_descendant(object)
        }
        _ => controller_uid(object) == Some(ds_uid),
    };
    if is_owned {
        Ok(())
    } else {
        Invariant::Ownership.fail(format!("{} is not owned by the controller", commit.key))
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
    snapshot: &DsSnapshot,
) -> Result<(), Violation> {
    let (child, ds) = (&commit.object, &snapshot.ds);
    let [slice_label, role] = [labels::SLICE, labels::ROLE].map(|name| label(child, name));
    let name = format!("{}-{slice_label}-{}-{role}", ds.key().name, revision(child));
    let slices = u32::try_from(ds.spec.slices()).unwrap_or_default();
    // A stopped rollout copies the children of an old revision from another slice.
    let is_copy = read::may_stop(snapshot)
        && snapshot.children.list.iter().any(|other| {
            read::is_old(snapshot, other)
                && (other.revision(), other.role()) == (revision(child), role)
        });
    let is_role = is_copy || ds.spec.roles.iter().any(|desired| desired.name == role);
    if *commit.key.name != *name || !is_role || slice(child) >= slices {
        return Invariant::ChildCreation.fail(format!("{} should be {name}", commit.key));
    }
    let is_same = |other: &Value| {
        [labels::ROLE, labels::SLICE, labels::REVISION]
            .iter()
            .all(|name| label(other, name) == label(child, name))
            && controller_uid(other) == controller_uid(child)
    };
    let duplicates = store
        .list(Kind::LeaderWorkerSet)
        .filter(|(_, other)| is_same(other));
    if duplicates.count() > 1 {
        return Invariant::ChildCreation.fail(format!("{} is a duplicate", commit.key));
    }
    if is_copy {
        return Ok(());
    }
    check_revision(history, child, snapshot)
}

/// Checks that a new child has the target revision, which is a hash of the spec or an existing
/// revision, and that hashes and templates correspond one to one.
fn check_revision(
    history: &mut History,
    child: &Value,
    snapshot: &DsSnapshot,
) -> Result<(), Violation> {
    let (name, role) = (revision(child), label(child, labels::ROLE));
    let (ds_uid, target) = (snapshot.ds.meta.uid.as_str().to_owned(), &snapshot.target);
    let id = (ds_uid.clone(), snapshot.ds.meta.generation);
    let revision_data = history.revision_data.get(&id).cloned().unwrap_or_default();
    history
        .created_from
        .insert(uid(child).to_owned(), revision_data.clone());
    let mut existing = snapshot.children.list.iter();
    let is_known = existing.any(|child| child.revision() == name)
        || name == target.hash
        || upstream_hash(&snapshot.ds).as_deref() == Some(name);
    if name != target.revision || !is_known {
        return Invariant::ChildCreation.fail(format!("{name} is not the target revision"));
    }
    let expected: Vec<(String, Value)> = serde_json::from_str(&revision_data).unwrap_or_default();
    let template = expected.into_iter().find(|(desired, _)| desired == role);
    let template_key = (ds_uid.clone(), name.to_owned(), role.to_owned());
    let template = template.map_or(Value::Null, |(_, template)| template);
    let first = history.templates.entry(template_key);
    if *first.or_insert_with(|| template.clone()) != template {
        return Invariant::ChildCreation.fail(format!("{name} has two templates of {role}"));
    }
    let hash = history
        .hashes
        .entry((ds_uid.clone(), revision_data.clone()));
    let hash = hash.or_insert_with(|| target.hash.clone()).clone();
    let templates_with_hash = history
        .hashes
        .iter()
        .filter(|((owner, _), other)| *owner == ds_uid && **other == hash)
        .count();
    if hash != target.hash || templates_with_hash > 1 {
        let message = format!("{} and {hash} both identify {revision_data}", target.hash);
        return Invariant::ChildCreation.fail(message);
    }
    Ok(())
}

/// Checks that a deleted child was retired or belonged to a removed slice.
fn check_deletion(
    history: &History,
    before: &Value,
    context: &WriteContext,
    snapshot: &DsSnapshot,
) -> Result<(), Violation> {
    let name = str_at(before, "/metadata/name").unwrap_or_default();
    match context.reason {
        Some(Reason::RevisionRetired) => {
            let is_tampered = history.tampered.contains(uid(before));
            let groups = number(before, "/spec/replicas");
            if revision(before) == snapshot.target.revision || (groups > 0 && !is_tampered) {
                return Invariant::RetireBeforeDelete
                    .fail(format!("{name} is deleted with {groups} groups"));
            }
        }
        Some(Reason::SliceRemoved) => {
            let slices = u32::try_from(snapshot.ds.spec.slices()).unwrap_or_default();
            if slice(before) < slices {
                return Invariant::SliceIsolation
                    .fail(format!("{name} is deleted although its slice is desired"));
            }
        }
        reason => {
            return Invariant::RetireBeforeDelete
                .fail(format!("{name} is deleted because of {reason:?}"));
        }
    }
    Ok(())
}

/// Checks an update of a child: its fields, its precondition and the direction of scaling. A
/// rollout that `is_stopped` scales any revision, and `stopped` checks how.
fn check_update(
    history: &History,
    commit: &Commit,
    before: &Value,
    snapshot: &DsSnapshot,
    is_stopped: bool,
) -> Result<(), Violation> {
    let (key, child) = (&commit.key, &*commit.object);
    if immutable_fields(before) != immutable_fields(child) {
        return Invariant::ChildTemplateUnchanged
            .fail(format!("an immutable field of {key} changed"));
    }
    let [from, to] = [before, child].map(|lws| number(lws, "/spec/replicas"));
    let is_old = revision(child) != snapshot.target.revision;
    let is_rolling = read::is_rolling(snapshot, slice(child));
    let is_immediate = snapshot.ds.spec.scale_down_policy()
        == lws_api::disaggregatedset::ScaleDownPolicy::Immediate;
    let was_observed = snapshot.children.list.iter().any(|cached| {
        *cached.lws.meta.resource_version
            == *str_at(before, "/metadata/resourceVersion").unwrap_or_default()
    });
    if !was_observed {
        let message = format!("{key} was patched from a stale snapshot");
        return Invariant::Preconditions.fail(message);
    }
    if is_stopped {
        return check_sub_role_sum(key, child);
    }
    // Added groups can be withdrawn on a full cluster. `properties` checks how far.
    let mut observations = snapshot.observations.values().flatten();
    let lacks_capacity = observations.any(|observed| observed.unschedulable_since.is_some());
    let is_excused = is_immediate || lacks_capacity;
    let may_shrink = is_old || !is_rolling || is_excused || has_sub_roles(child);
    if (to > from && is_old) || (to < from && !may_shrink) {
        return Invariant::RolesAdvanceTogether.fail(format!("{key} changed from {from} to {to}"));
    }
    check_initial_replicas(history, key, before, child, snapshot)?;
    check_sub_role_sum(key, child)
}

fn has_sub_roles(child: &Value) -> bool {
    !annotation(child, annotations::SUBROLE_REPLICAS).is_empty()
}

/// Returns a child without the fields that may change.
fn immutable_fields(child: &Value) -> Value {
    let mut stripped = child.clone();
    if let Some(spec) = stripped["spec"].as_object_mut() {
        spec.remove("replicas");
        spec.remove("rolloutStrategy");
        spec.retain(|name, _| !lws_api::extensions::EXTENSIONS.contains(&name.as_str()));
    }
    if let Some(fields) = stripped.as_object_mut() {
        fields.remove("status");
    }
    if let Some(meta) = stripped["metadata"].as_object_mut() {
        for name in ["resourceVersion", "generation", "managedFields"] {
            meta.remove(name);
        }
        if let Some(all) = meta.get_mut("annotations").and_then(Value::as_object_mut) {
            all.retain(|name, _| !MANAGED_ANNOTATIONS.contains(&name.as_str()));
        }
    }
    stripped
}

/// Checks that an old child's `initial-replicas` annotation is unchanged and was once the role's
/// desired size.
fn check_initial_replicas(
    history: &History,
    key: &Key,
    before: &Value,
    child: &Value,
    snapshot: &DsSnapshot,
) -> Result<(), Violation> {
    let size = |child: &Value| {
        let value = annotation(child, annotations::INITIAL_REPLICAS);
        value.parse::<u32>().ok().map(i64::from)
    };
    let is_old = revision(child) != snapshot.target.revision;
    let role = label(child, labels::ROLE);
    if is_old && size(before).is_some() && size(before) != size(child) && !has_sub_roles(child) {
        return Invariant::InitialReplicas.fail(format!(
            "the initial size of {key} changed from {:?} to {:?}",
            size(before),
            size(child)
        ));
    }
    let is_scaled = history.roles_with_scaler_or_sub_roles.contains(role);
    let ds_uid = snapshot.ds.meta.uid.as_str().to_owned();
    let revision_data = history
        .created_from
        .get(uid(child))
        .cloned()
        .unwrap_or_default();
    let known = history.sizes.get(&(ds_uid, revision_data, role.to_owned()));
    let is_known = known.is_none_or(|known| size(child).is_none_or(|size| known.contains(&size)));
    let follows_spec = !history.tampered.contains(uid(child))
        && !history.scaled_while_stopped.contains(uid(child))
        && !is_scaled
        && !has_sub_roles(child);
    if is_old && follows_spec && !history.disrupted && !is_known {
        return Invariant::InitialReplicas.fail(format!(
            "{key} never had a desired size of {:?} groups",
            size(child)
        ));
    }
    Ok(())
}

/// Checks that the sub-role counts add up to the replicas.
fn check_sub_role_sum(key: &Key, child: &Value) -> Result<(), Violation> {
    let value = annotation(child, annotations::SUBROLE_REPLICAS);
    let Ok(counts) = serde_json::from_str::<std::collections::BTreeMap<String, i64>>(value) else {
        return Ok(());
    };
    let groups = number(child, "/spec/replicas");
    if counts.values().sum::<i64>() != groups {
        return Invariant::RoleReplicas
            .fail(format!("{key} has {groups} groups, divided as {value}"));
    }
    Ok(())
}

/// Checks `maxUnavailable` against the stored pods instead of the snapshot.
fn check_ready_groups(store: &Store, snapshot: &DsSnapshot) -> Result<(), Violation> {
    for role in &snapshot.ds.spec.roles {
        let desired = read::desired(snapshot, role).unwrap_or(0);
        let (_, unavailable) = read::limits(role, desired);
        for slice in 0..snapshot.ds.spec.slices() {
            let slice = slice.to_string();
            let children = store.list(Kind::LeaderWorkerSet).filter(|(_, child)| {
                label(child, labels::ROLE) == role.name && label(child, labels::SLICE) == slice
            });
            let ready: usize = children
                .map(|(key, child)| {
                    let groups = number(child, "/spec/replicas");
                    let leaders = child_lws::leaders(store, key);
                    leaders
                        .filter(|(ordinal, _, pod)| *ordinal < groups && is_serving(pod))
                        .count()
                })
                .sum();
            if i64::try_from(ready).unwrap_or(0) < desired - unavailable {
                return Invariant::RoleLimits.fail(format!(
                    "{}, slice {slice}: {ready} of {desired} ready, maxUnavailable {unavailable}",
                    role.name
                ));
            }
        }
    }
    Ok(())
}
