//! Gang scheduling invariants that are checked after every write.

use lws_api::names::label as labels;
use lws_core::plan::Reason;
use serde_json::Value;

use super::History;
use super::read::{Level, group_of_workers, level, size_of};
use crate::actors::scheduler::{is_live, members, min_count, node_name, pod_group_name};
use crate::actors::{controller, is_leader, label, uid};
use crate::apiserver::{Change, Commit, Key, Kind, Store, is_terminating};
use crate::invariants;
use crate::invariants::{Invariant, Violation, WriteContext, violated};

/// Records a write in the history and checks it. `known` must already include the write.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    known: &invariants::History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    record(history, commit);
    let by_manager = commit.by.starts_with("lws");
    match commit.key.kind {
        Kind::LeaderWorkerSet => check_level_unchanged(commit),
        Kind::Pod if commit.change == Change::Added => {
            check_membership(store, history, known, commit)
        }
        Kind::Pod if context.reason == Some(Reason::GateRemoved) => {
            check_ungating(store, history, commit)
        }
        Kind::Pod => check_pod_group_exists(store, history, commit),
        Kind::PodGroup if by_manager && context.planned_uid.is_some() => {
            let seen = context.pod_watch_version;
            check_unreferenced(store, history, commit, seen)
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
            let before = commit.before.as_ref();
            let terminates = is_terminating(&commit.object) || commit.change == Change::Deleted;
            let was_live = before.is_some_and(|group| !is_terminating(group));
            if was_live && terminates && !commit.by.starts_with("lws") {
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
        Some(_) => Err(violated(
            Invariant::SchedulingObjects,
            "the level of the set changed",
        )),
        None => Ok(()),
    }
}

fn set_of<'a>(store: &'a Store, pod: &Value, namespace: &str) -> Option<&'a Value> {
    let key = Key::new(Kind::LeaderWorkerSet, namespace, label(pod, labels::NAME));
    store.get(&key).map(|lws| &**lws)
}

/// Checks that a new pod references its own group's PodGroup, which no other group uses.
fn check_membership(
    store: &Store,
    history: &mut History,
    known: &invariants::History,
    commit: &Commit,
) -> Result<(), Violation> {
    let pod = &commit.object;
    let requested = set_of(store, pod, &commit.key.namespace).and_then(level);
    let Some(level) = requested.filter(|_| controller(pod).is_some()) else {
        return Ok(());
    };
    let Some(group) = pod_group_name(pod) else {
        return Err(violated(
            Invariant::GangMembership,
            format!("{} references no PodGroup", commit.key),
        ));
    };
    if level == Level::Lws {
        return Ok(());
    }
    if is_leader(pod) {
        let first = history
            .leaders
            .insert(group.to_owned(), uid(pod).to_owned());
        return match first {
            Some(other) => Err(violated(
                Invariant::GangMembership,
                format!("{} shares its PodGroup with {other}", commit.key),
            )),
            None => Ok(()),
        };
    }
    let leader = known.leader_of(pod);
    let mut pods = store.list(Kind::Pod).map(|(_, pod)| pod);
    let leader = pods.find(|other| leader.as_deref() == Some(uid(other)));
    let of_leader = leader.map(|leader| match level {
        Level::Role => group_of_workers(leader),
        Level::Lws | Level::Group => pod_group_name(leader).map(str::to_owned),
    });
    match of_leader {
        Some(of_leader) if of_leader.as_deref() != Some(group) => Err(violated(
            Invariant::GangMembership,
            format!("{} joins {group} instead of {of_leader:?}", commit.key),
        )),
        Some(_) | None => Ok(()),
    }
}

/// Checks that a leader is ungated only after its PodGroups exist and its predecessors are deleted.
fn check_ungating(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let leader = &commit.object;
    let requested = set_of(store, leader, &commit.key.namespace).and_then(level);
    let mut groups: Vec<String> = pod_group_name(leader)
        .map(str::to_owned)
        .into_iter()
        .collect();
    if requested == Some(Level::Role) && size_of(leader) > 1 {
        groups.extend(group_of_workers(leader));
    }
    if let Some(missing) = groups.iter().find(|name| !history.names.contains(*name)) {
        return Err(violated(
            Invariant::GangMembership,
            format!("{} is ungated before {missing} exists", commit.key),
        ));
    }
    let created_at = |pod: &Value| history.created_at.get(uid(pod)).copied().unwrap_or(0);
    let of_index = |pod: &Value| {
        let same = |name| label(pod, name) == label(leader, name);
        same(labels::NAME) && same(labels::GROUP_INDEX)
    };
    // In a gang of the whole set, an orphan shares the leader's PodGroup and is adopted.
    let is_adoptable = |pod: &Value| {
        let orphaned = |c: &Commit| uid(&c.object) == uid(pod) && controller(&c.object).is_none();
        pod_group_name(pod) == pod_group_name(leader) && store.log().iter().any(orphaned)
    };
    let older = store.list(Kind::Pod).find(|(key, pod)| {
        key.namespace == commit.key.namespace
            && of_index(pod)
            && created_at(pod) < created_at(leader)
            && !is_adoptable(pod)
    });
    match older {
        Some((key, _)) => Err(violated(
            Invariant::ReplacementGate,
            format!("{} is ungated while {key} exists", commit.key),
        )),
        None => Ok(()),
    }
}

/// Checks that a bound pod's PodGroup exists, unless another actor deleted it.
fn check_pod_group_exists(
    store: &Store,
    history: &History,
    commit: &Commit,
) -> Result<(), Violation> {
    let pod = &commit.object;
    let current_replicas =
        commit.change == Change::Modified && node_name(pod).is_some() && is_live(pod);
    let Some(group) = pod_group_name(pod).filter(|_| current_replicas && !is_terminating(pod))
    else {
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
        None => Err(violated(
            Invariant::GangMembership,
            format!("{} runs without its PodGroup", commit.key),
        )),
    }
}

/// Checks that no pod in the manager's cache references a PodGroup that it deletes.
fn check_unreferenced(
    store: &Store,
    history: &History,
    commit: &Commit,
    seen: u64,
) -> Result<(), Violation> {
    let (namespace, name) = (&commit.key.namespace, &commit.key.name);
    let is_known = |pod: &Value| {
        history
            .created_at
            .get(uid(pod))
            .is_some_and(|created_at| *created_at <= seen)
    };
    match members(store, namespace, name).find(|(_, pod)| is_known(pod)) {
        Some((pod, _)) => Err(violated(
            Invariant::PodGroupLifetime,
            format!("{} is deleted while {pod} references it", commit.key),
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
        "worker" => group_of_workers(leader).as_deref() == name,
        _ => pod_group_name(leader) == name,
    });
    let is_whole = label(group, labels::SCHEDULING_LEVEL) == "lws";
    let (Some(leader), Some(has)) = (leader.filter(|_| !is_whole), min_count(group)) else {
        return Ok(());
    };
    let expected = match role {
        "leader" => 1,
        "worker" => size_of(leader) - 1,
        _ => size_of(leader),
    };
    if has == expected {
        Ok(())
    } else {
        Err(violated(
            Invariant::GangMembership,
            format!("{} has minCount {has}, expected {expected}", commit.key),
        ))
    }
}
