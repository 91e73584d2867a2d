//! Gang scheduling invariants that are checked after every write.
//!
//! A [`Commit`] is a write that the API server has stored. A leader is ungated when the controller
//! removes its scheduling gate. The scheduling [`Level`] is the scope of one PodGroup.

use lws_api::names::label as labels;
use lws_plan::Reason;
use serde_json::Value;

use super::History;
use super::read::{Level, level, worker_pod_group_name};
use crate::actors::scheduler::{is_live, members, min_count, node_name, pod_group_name};
use crate::actors::{controller, is_leader, label, uid};
use crate::apiserver::{Change, Commit, Key, Kind, Store, is_terminating};
use crate::invariants;
use crate::invariants::objects::{group_size, is_by_manager, lws_of, starts_deletion};
use crate::invariants::{Invariant, Violation, WriteContext};

/// Records a write in the history and checks it. `lws_history` must already include the write.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    lws_history: &invariants::History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    record(history, commit);
    let by_manager = is_by_manager(commit);
    match commit.key.kind {
        Kind::LeaderWorkerSet => check_level_unchanged(commit),
        Kind::Pod if commit.change == Change::Added => {
            check_membership(store, history, lws_history, commit)
        }
        Kind::Pod if context.reason == Some(Reason::GateRemoved) => {
            check_ungating(store, history, commit)
        }
        Kind::Pod => check_pod_group_exists(store, history, commit),
        Kind::PodGroup if by_manager && context.planned_uid.is_some() => {
            check_unreferenced(store, history, commit, context.pod_watch_version)
        }
        Kind::PodGroup if by_manager => check_min_count(store, commit),
        _ => Ok(()),
    }
}

fn record(history: &mut History, commit: &Commit) {
    let id = uid(&commit.object);
    match commit.key.kind {
        Kind::Pod if commit.change == Change::Added => {
            history.created_at.insert(id.to_owned(), commit.version);
        }
        Kind::PodGroup => {
            history.names.insert(commit.key.name.to_string());
            if starts_deletion(commit) && !is_by_manager(commit) {
                let name = commit.key.name.to_string();
                history.deleted_externally.insert(id.to_owned(), name);
            }
        }
        _ => {}
    }
}

/// Checks that the scheduling level of a non-terminating LeaderWorkerSet never changes.
fn check_level_unchanged(commit: &Commit) -> Result<(), Violation> {
    let before = commit.before.as_deref();
    let changes = |before: &&Value| level(before) != level(&commit.object);
    match before.filter(|before| !is_terminating(before) && changes(before)) {
        Some(_) => {
            Invariant::SchedulingObjects.fail("the scheduling level of the LeaderWorkerSet changed")
        }
        None => Ok(()),
    }
}

/// Checks that a new pod references its own group's PodGroup, which no other group uses.
fn check_membership(
    store: &Store,
    history: &mut History,
    lws_history: &invariants::History,
    commit: &Commit,
) -> Result<(), Violation> {
    let pod = &commit.object;
    let requested = lws_of(store, commit).and_then(level);
    let Some(level) = requested.filter(|_| controller(pod).is_some()) else {
        return Ok(());
    };
    let Some(group) = pod_group_name(pod) else {
        return Invariant::GangMembership.fail(format!("{} references no PodGroup", commit.key));
    };
    if level == Level::Lws {
        return Ok(());
    }
    if is_leader(pod) {
        let first = history
            .leaders
            .insert(group.to_owned(), uid(pod).to_owned());
        return match first {
            Some(other) => Invariant::GangMembership
                .fail(format!("{} shares its PodGroup with {other}", commit.key)),
            None => Ok(()),
        };
    }
    let leader = lws_history.leader_of(pod);
    let mut pods = store.list(Kind::Pod).map(|(_, pod)| pod);
    let leader = pods.find(|other| leader.as_deref() == Some(uid(other)));
    let expected = leader.map(|leader| match level {
        Level::Role => worker_pod_group_name(leader),
        Level::Lws | Level::Group => pod_group_name(leader).map(str::to_owned),
    });
    match expected {
        Some(expected) if expected.as_deref() != Some(group) => Invariant::GangMembership.fail(
            format!("{} joins {group} instead of {expected:?}", commit.key),
        ),
        Some(_) | None => Ok(()),
    }
}

/// Checks that a leader is ungated only after its PodGroups exist and the old pods of its group are
/// deleted.
fn check_ungating(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let leader = &commit.object;
    let requested = lws_of(store, commit).and_then(level);
    let mut groups = Vec::from_iter(pod_group_name(leader).map(str::to_owned));
    if requested == Some(Level::Role) && group_size(leader) > 1 {
        groups.extend(worker_pod_group_name(leader));
    }
    if let Some(missing) = groups.iter().find(|name| !history.names.contains(*name)) {
        return Invariant::GangMembership
            .fail(format!("{} is ungated before {missing} exists", commit.key));
    }
    let created_at = |pod: &Value| history.created_at.get(uid(pod)).copied().unwrap_or(0);
    let is_same_group = |pod: &Value| {
        let same = |name| label(pod, name) == label(leader, name);
        same(labels::NAME) && same(labels::GROUP_INDEX)
    };
    // If the whole LeaderWorkerSet is one gang, an orphan shares the leader's PodGroup and is
    // adopted.
    let is_adoptable = |pod: &Value| {
        let orphaned = |c: &Commit| uid(&c.object) == uid(pod) && controller(&c.object).is_none();
        pod_group_name(pod) == pod_group_name(leader) && store.log().iter().any(orphaned)
    };
    let older = store.list(Kind::Pod).find(|(key, pod)| {
        key.namespace == commit.key.namespace
            && is_same_group(pod)
            && created_at(pod) < created_at(leader)
            && !is_adoptable(pod)
    });
    match older {
        Some((key, _)) => {
            Invariant::ReplacementGate.fail(format!("{} is ungated while {key} exists", commit.key))
        }
        None => Ok(()),
    }
}

/// Checks that a bound pod's PodGroup exists, unless another client deleted it.
fn check_pod_group_exists(
    store: &Store,
    history: &History,
    commit: &Commit,
) -> Result<(), Violation> {
    let pod = &commit.object;
    let is_running = commit.change == Change::Modified && node_name(pod).is_some() && is_live(pod);
    let Some(group) = pod_group_name(pod).filter(|_| is_running && !is_terminating(pod)) else {
        return Ok(());
    };
    let key = Key::new(Kind::PodGroup, &commit.key.namespace, group);
    let is_exempt = history
        .deleted_externally
        .values()
        .any(|name| name == group);
    match store.get(&key) {
        Some(_) => Ok(()),
        None if is_exempt => Ok(()),
        None => Invariant::GangMembership.fail(format!("{} runs without its PodGroup", commit.key)),
    }
}

/// Checks that no pod in the manager's cache references a PodGroup that it deletes.
fn check_unreferenced(
    store: &Store,
    history: &History,
    commit: &Commit,
    pod_watch_version: u64,
) -> Result<(), Violation> {
    let (namespace, name) = (&commit.key.namespace, &commit.key.name);
    let is_cached = |pod: &Value| {
        history
            .created_at
            .get(uid(pod))
            .is_some_and(|created_at| *created_at <= pod_watch_version)
    };
    match members(store, namespace, name).find(|(_, pod)| is_cached(pod)) {
        Some((pod, _)) => Invariant::PodGroupLifetime.fail(format!(
            "{} is deleted while {pod} references it",
            commit.key
        )),
        None => Ok(()),
    }
}

/// Checks that `minCount` matches the size of the PodGroup's own group.
fn check_min_count(store: &Store, commit: &Commit) -> Result<(), Violation> {
    let (group, name) = (&commit.object, Some(&*commit.key.name));
    let leaders = store.list(Kind::Pod).map(|(_, pod)| pod);
    let mut leaders = leaders.filter(|pod| is_leader(pod));
    let role = label(group, labels::ROLE);
    let leader = leaders.find(|leader| match role {
        "worker" => worker_pod_group_name(leader).as_deref() == name,
        _ => pod_group_name(leader) == name,
    });
    let is_lws_level = label(group, labels::SCHEDULING_LEVEL) == "lws";
    let (Some(leader), Some(actual)) = (leader.filter(|_| !is_lws_level), min_count(group)) else {
        return Ok(());
    };
    let expected = match role {
        "leader" => 1,
        "worker" => group_size(leader) - 1,
        _ => group_size(leader),
    };
    if actual == expected {
        Ok(())
    } else {
        Invariant::GangMembership.fail(format!(
            "{} has minCount {actual}, expected {expected}",
            commit.key
        ))
    }
}
