//! LeaderWorkerSet invariants that are checked after every write.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::{BUDGET_FINALIZER, annotation as names, env as variables, label as labels};
use lws_core::plan::Reason;
use serde_json::Value;

use super::failure_policy::{has_action, is_overdue, policy};
use super::updated::{awaits_restart, is_restarted};
use super::{History, Invariant, ObjectRecord, Violation, claims, placement, violated};
use crate::actors::kubelet::{CONTAINERS, is_condition_true};
use crate::actors::{annotation, controller, is_ready, label, number, restarts, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating, str_at};

/// The manager's state behind a write. It is empty for writes by other actors.
#[derive(Clone, Debug, Default)]
pub struct WriteContext {
    /// The reason of the step.
    pub reason: Option<Reason>,
    /// The UID that a deletion was planned for.
    pub planned_uid: Option<String>,
    /// The revision of the leader StatefulSet in the snapshot.
    pub observed_revision: Option<String>,
    /// The version of the pod watch when the snapshot was taken.
    pub pod_watch_version: u64,
    /// The snapshot, if a DisaggregatedSet was reconciled.
    pub ds_snapshot: Option<Arc<lws_core::controllers::disaggregatedset::Snapshot>>,
}

/// Records a write in the history and checks it.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    // Check before recording, or a write that takes ownership would justify itself.
    ownership(history, commit, context)?;
    record(history, commit);
    match commit.key.kind {
        Kind::LeaderWorkerSet => set(history, commit, context)?,
        Kind::StatefulSet => {
            record_stale_plan(store, history, commit, context);
            stateful_set(store, history, commit, context)?;
        }
        Kind::Deployment => deployment(commit, context)?,
        Kind::Pod => pod(store, history, commit, context)?,
        Kind::ControllerRevision => revision(commit, context)?,
        Kind::PersistentVolumeClaim => claims::check_deletion(store, commit)?,
        _ => {}
    }
    Ok(())
}

fn record(history: &mut History, commit: &Commit) {
    let object = &commit.object;
    let owner = controller(object).and_then(|o| o["uid"].as_str());
    let known = history
        .known
        .entry(uid(object).to_owned())
        .or_insert_with(|| ObjectRecord {
            kind: commit.key.kind,
            name: commit.key.name.to_string(),
            controller: None,
        });
    if let Some(owner) = owner {
        known.controller = Some(owner.to_owned());
    }
    if commit.key.kind == Kind::LeaderWorkerSet {
        let partition = number(
            object,
            "/spec/rolloutStrategy/rollingUpdateConfiguration/partition",
        );
        history.user_partition = history.user_partition.max(partition);
    }
    if commit.key.kind == Kind::Pod {
        record_pod(history, commit);
    }
}

/// Records deletions and restarts of a pod as failures of its group.
fn record_pod(history: &mut History, commit: &Commit) {
    let pod = &commit.object;
    // A gated leader's Ready condition includes its workers, so use container readiness.
    let is_gated = pod["spec"]["readinessGates"].is_array();
    let is_ready = is_ready(pod) || (is_gated && is_condition_true(pod, CONTAINERS));
    if is_ready && label(pod, labels::WORKER_INDEX) == "0" {
        history.ready_leaders.insert(uid(pod).to_owned());
    }
    let Some(before) = &commit.before else { return };
    // A restart before adoption counts as a failure of the adopting group.
    let leader = history.leader_of(pod);
    if restarts(pod) > 0 && leader != history.leader_of(before) {
        history
            .failures
            .entry(leader.unwrap_or_default())
            .or_default();
    }
    let terminates =
        !is_terminating(before) && (is_terminating(pod) || commit.change == Change::Deleted);
    if terminates {
        *history
            .pod_deletions
            .entry(commit.key.name.to_string())
            .or_default() += 1;
        // After a relist, the manager may see the deletion without having seen the orphaning.
        let former = history.former_leader_of(before);
        if let Some(leader) = former.filter(|_| controller(before).is_none()) {
            history.failures.entry(leader).or_default();
        }
    }
    let fails = terminates || restarts(pod) > restarts(before);
    let by_manager = commit.by.starts_with("lws");
    if let Some(leader) = history.leader_of(before).filter(|_| fails && !by_manager) {
        *history.failures.entry(leader).or_default() += 1;
    }
}

/// Exempts a worker StatefulSet from the name conflict check if the pod cache was stale.
fn record_stale_plan(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) {
    let names = format!("{}-", commit.key.name);
    let is_unobserved =
        |other: &Commit| other.key.kind == Kind::Pod && other.key.name.starts_with(&names);
    let by_manager = context.reason == Some(Reason::WorkerStsMissing) && commit.before.is_none();
    if by_manager && store.since(context.pod_watch_version).any(is_unobserved) {
        history
            .planned_from_stale_cache
            .insert(uid(&commit.object).to_owned());
    }
}

/// Checks that the manager writes only to owned or adoptable objects, with the planned UID.
fn ownership(
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    if !commit.by.starts_with("lws") || commit.key.kind == Kind::Lease {
        return Ok(());
    }
    history.writes += 1;
    let Some(before) = &commit.before else {
        return Ok(());
    };
    if let Some(planned_uid) = context.planned_uid.as_deref().filter(|d| *d != uid(before)) {
        return Err(violated(
            Invariant::Preconditions,
            format!(
                "{} was deleted as {planned_uid}, but is {}",
                commit.key,
                uid(before)
            ),
        ));
    }
    let runs_leaders = matches!(commit.key.kind, Kind::StatefulSet | Kind::Deployment);
    let set = label(before, labels::NAME);
    let is_named_after_set = !set.is_empty() && commit.key.name.contains(set);
    let is_orphan = (runs_leaders || is_named_after_set) && controller(before).is_none();
    if !is_orphan && !history.is_managed(uid(before)) {
        return Err(violated(
            Invariant::Ownership,
            format!("{} is not owned by the controller", commit.key),
        ));
    }
    Ok(())
}

fn set(history: &mut History, commit: &Commit, _: &WriteContext) -> Result<(), Violation> {
    let (Some(before), new) = (&commit.before, &commit.object) else {
        return Ok(());
    };
    let by_manager = commit.by.starts_with("lws");
    if by_manager && before["spec"] != new["spec"] {
        return Err(violated(
            Invariant::SpecUnchanged,
            "the manager changed the spec",
        ));
    }
    if by_manager {
        let strip = |object: &Value| {
            let mut all = object["metadata"]["annotations"].clone();
            if let Some(all) = all.as_object_mut() {
                all.remove(names::GROUP_RESTART_COUNTS);
                all.remove(names::GROUP_RESTART_CHARGED_LEADERS);
            }
            (
                if all.as_object().is_some_and(|a| a.is_empty()) {
                    Value::Null
                } else {
                    all
                },
                object["metadata"]["labels"].clone(),
            )
        };
        if strip(before) != strip(new) {
            return Err(violated(
                Invariant::SpecUnchanged,
                "the manager changed user labels or annotations",
            ));
        }
    }
    if annotation(before, names::GROUP_RESTART_COUNTS)
        != annotation(new, names::GROUP_RESTART_COUNTS)
        && !by_manager
    {
        history.recreations.clear();
    }
    if by_manager {
        counts(history, before, new)?;
    }
    status(before, new)
}

/// Checks that restart counts never decrease. Recovery, scale-down and rollouts may remove a count,
/// which resets the group's budget.
fn counts(history: &mut History, before: &Value, new: &Value) -> Result<(), Violation> {
    let read = |lws: &Value| -> BTreeMap<String, u32> {
        serde_json::from_str(annotation(lws, names::GROUP_RESTART_COUNTS)).unwrap_or_default()
    };
    let now = read(new);
    let before = read(before);
    for (key, count) in before.clone() {
        // With Hash identity, a replacement group of the same revision inherits the count.
        let revision = |key: &str| {
            key.rsplit_once('/')
                .map(|(revision, _)| revision.to_owned())
        };
        let successor = now.iter().find(|(successor, taken)| {
            **taken == count
                && !before.contains_key(*successor)
                && revision(successor) == revision(&key)
        });
        match now.get(&key) {
            None if successor.is_some() => {
                let successor = successor.map_or("", |(successor, _)| successor);
                history.inherit(&key, successor);
            }
            Some(now) if *now < count => {
                let message = format!("the count of {key} fell from {count} to {now}");
                return Err(violated(Invariant::RestartBudget, message));
            }
            Some(_) => {}
            None => history
                .recreations
                .retain(|(_, revision, group), _| format!("{revision}/{group}") != key),
        }
    }
    Ok(())
}

/// Checks `observedGeneration`, mutually exclusive conditions and transition times.
fn status(before: &Value, new: &Value) -> Result<(), Violation> {
    let observed = |o: &Value| number(o, "/status/observedGeneration");
    if observed(new) > number(new, "/metadata/generation") || observed(new) < observed(before) {
        return Err(violated(
            Invariant::AccurateStatus,
            "observedGeneration is wrong",
        ));
    }
    let conditions = |o: &Value| {
        o.pointer("/status/conditions")
            .and_then(Value::as_array)
            .cloned()
            .unwrap_or_default()
    };
    let new = conditions(new);
    let holds = |kind: &str| {
        new.iter()
            .any(|c| c["type"] == kind && c["status"] == "True")
    };
    if holds("Available") && (holds("Progressing") || holds("UpdateInProgress")) {
        return Err(violated(
            Invariant::AccurateStatus,
            "conditions that exclude each other are True",
        ));
    }
    for old in conditions(before) {
        let Some(now) = new.iter().find(|c| c["type"] == old["type"]) else {
            continue;
        };
        let flipped = now["status"] != old["status"];
        let moved = now["lastTransitionTime"] != old["lastTransitionTime"];
        if moved && !flipped {
            return Err(violated(
                Invariant::AccurateStatus,
                format!(
                    "lastTransitionTime of {} moved without a change",
                    old["type"]
                ),
            ));
        }
    }
    Ok(())
}

fn stateful_set(
    store: &Store,
    history: &History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    if !commit.by.starts_with("lws") {
        return Ok(());
    }
    match &commit.before {
        None if context.reason == Some(Reason::WorkerStsMissing) => {
            worker_sts(store, history, commit)
        }
        Some(before) if context.reason == Some(Reason::LeaderWorkloadDiffers) => {
            same_template(before, &commit.object)?;
            partition(history, before, &commit.object, context)
        }
        None | Some(_) => Ok(()),
    }
}

/// Checks the owner, revision, timing and placement of a new worker StatefulSet.
fn worker_sts(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let set = &commit.object;
    let Some(owner) = controller(set).and_then(|o| o["uid"].as_str()) else {
        return Err(violated(
            Invariant::GroupShape,
            format!("{} has no controller", commit.key),
        ));
    };
    let has_same_owner = |o: &Value| controller(o).is_some_and(|c| c["uid"] == owner);
    let of_leader = store
        .list(Kind::StatefulSet)
        .filter(|(_, other)| has_same_owner(other))
        .count();
    if of_leader > 1 {
        return Err(violated(
            Invariant::GroupShape,
            format!("leader {owner} has two worker StatefulSets"),
        ));
    }
    let Some((_, leader)) = store.list(Kind::Pod).find(|(_, pod)| uid(pod) == owner) else {
        return Ok(());
    };
    let is_of_a_group = controller(leader)
        .and_then(|o| history.known.get(o["uid"].as_str()?)?.controller.clone())
        .is_some_and(|above| {
            history
                .known
                .get(&above)
                .is_some_and(|k| k.kind == Kind::Pod)
        });
    if label(leader, labels::WORKER_INDEX) != "0" || is_of_a_group {
        return Err(violated(
            Invariant::NoExtraObjects,
            format!("{} is for a worker", commit.key),
        ));
    }
    if label(leader, labels::REVISION) != label(set, labels::REVISION) {
        return Err(violated(
            Invariant::RevisionConsistency,
            format!("{} has another revision than its leader", commit.key),
        ));
    }
    let lws = store
        .list(Kind::LeaderWorkerSet)
        .find(|(key, _)| *key.name == *label(set, labels::NAME));
    let waits = lws.is_some_and(|(_, l)| str_at(l, "/spec/startupPolicy") == Some("LeaderReady"));
    if waits && !history.ready_leaders.contains(owner) {
        return Err(violated(
            Invariant::WorkerStartup,
            format!("{} was created before its leader was ready", commit.key),
        ));
    }
    placement::follows(store, set, leader)
}

fn deployment(commit: &Commit, context: &WriteContext) -> Result<(), Violation> {
    match &commit.before {
        Some(before) if context.reason == Some(Reason::LeaderWorkloadDiffers) => {
            same_template(before, &commit.object)
        }
        None | Some(_) => Ok(()),
    }
}

/// Checks that a new leader template has a new revision. Otherwise old leaders would count as
/// updated.
fn same_template(before: &Value, new: &Value) -> Result<(), Violation> {
    let same = label(before, labels::REVISION) == label(new, labels::REVISION);
    if same && before["spec"]["template"] != new["spec"]["template"] {
        return Err(violated(
            Invariant::RevisionConsistency,
            "leaders have another template under the same revision",
        ));
    }
    Ok(())
}

/// Checks that the partition does not rise. A manager whose snapshot still had the previous
/// revision is starting a rollout, so it may raise the partition.
fn partition(
    history: &History,
    before: &Value,
    new: &Value,
    context: &WriteContext,
) -> Result<(), Violation> {
    let of = |o: &Value| number(o, "/spec/updateStrategy/rollingUpdate/partition");
    let revision = label(new, labels::REVISION);
    let same = label(before, labels::REVISION) == revision
        && context.observed_revision.as_deref() == Some(revision);
    // `OnDelete` has no partition, and a restart is a new rollout under the same revision.
    let may_rise = before["spec"]["updateStrategy"]["type"] == "OnDelete"
        || is_restarted(&new["spec"]["template"]);
    if same && !may_rise && of(new) > of(before) && of(new) > history.user_partition {
        return Err(violated(
            Invariant::PartitionNeverRises,
            format!("the partition rose from {} to {}", of(before), of(new)),
        ));
    }
    Ok(())
}

fn pod(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let pod = &commit.object;
    if commit.change == Change::Added {
        contract(store, history, pod)?;
        return group_shape(store, history, commit);
    }
    if !commit.by.starts_with("lws") || context.planned_uid.is_none() {
        return Ok(());
    }
    if matches!(
        context.reason,
        Some(Reason::GroupFailed | Reason::BudgetExhausted)
    ) {
        return recreation(store, history, pod, commit, context);
    }
    // The manager never scales down by deleting pods. Kubernetes selects those.
    let is_terminal = matches!(str_at(pod, "/status/phase"), Some("Failed" | "Succeeded"));
    match context.reason {
        Some(Reason::LeaderTerminated) if is_terminal => Ok(()),
        Some(Reason::OrphanObsolete)
            if controller(pod).is_none() && label(pod, labels::WORKER_INDEX) != "0" =>
        {
            Ok(())
        }
        Some(Reason::GroupCrashed)
            if policy(store, commit)["terminationGracePeriodSeconds"].is_number()
                && history
                    .leader_of(pod)
                    .is_some_and(|leader| history.failures.contains_key(&leader)) =>
        {
            Ok(())
        }
        Some(Reason::GroupSplit) => Ok(()),
        Some(Reason::NodeLost)
            if has_lost_node(store, |member| {
                history.former_leader_of(member).as_deref() == Some(uid(pod))
                    || uid(member) == uid(pod)
            }) =>
        {
            Ok(())
        }
        Some(Reason::PodUnreachable)
            if commit.before.as_deref().is_some_and(is_terminating)
                && has_lost_node(store, |other| uid(other) == uid(pod)) =>
        {
            Ok(())
        }
        Some(Reason::GroupBlocksRollout)
            if context.observed_revision.as_deref() != Some(label(pod, labels::REVISION))
                || awaits_restart(store, pod) =>
        {
            Ok(())
        }
        reason => Err(violated(
            Invariant::JustifiedPodDeletion,
            format!(
                "{} was deleted without justification: {reason:?}",
                commit.key
            ),
        )),
    }
}

/// Returns whether a selected pod was ever on a node that has been unreachable.
fn has_lost_node(store: &Store, is_selected: impl Fn(&Value) -> bool) -> bool {
    let commits = |kind| {
        store
            .log()
            .iter()
            .filter(move |commit| commit.key.kind == kind)
    };
    commits(Kind::Node)
        .filter(|node| node.object["status"]["conditions"][0]["status"] == "Unknown")
        .any(|node| {
            commits(Kind::Pod).any(|pod| {
                pod.object["spec"]["nodeName"] == *node.key.name && is_selected(&pod.object)
            })
        })
}

/// Checks a new pod's labels and environment variables, also against its leader.
fn contract(store: &Store, history: &History, pod: &Value) -> Result<(), Violation> {
    let Some(leader) = history.leader_of(pod) else {
        return Ok(());
    };
    let bare = [
        labels::NAME,
        labels::GROUP_INDEX,
        labels::WORKER_INDEX,
        labels::REVISION,
    ]
    .into_iter()
    .find(|name| label(pod, name).is_empty());
    let broken = |what: &str| {
        let name = str_at(pod, "/metadata/name").unwrap_or_default();
        Err(violated(
            Invariant::PodContract,
            format!("pod {name} has {what}"),
        ))
    };
    if let Some(name) = bare {
        return broken(&format!("no label {name}"));
    }
    let size = variable(pod, variables::GROUP_SIZE);
    if size.is_none() || size != Some(annotation(pod, names::SIZE)) {
        return broken("another size than its variable");
    }
    if variable(pod, variables::WORKER_INDEX) != Some(label(pod, labels::WORKER_INDEX)) {
        return broken("another index than its variable");
    }
    let address = variable(pod, variables::LEADER_ADDRESS);
    let of_leader = store
        .list(Kind::Pod)
        .find(|(_, other)| uid(other) == leader);
    let agrees = of_leader.is_none_or(|(_, l)| variable(l, variables::LEADER_ADDRESS) == address);
    if address.is_none() || !agrees {
        return broken("another leader address than its leader");
    }
    Ok(())
}

fn variable<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let variables = pod.pointer("/spec/containers/0/env")?.as_array()?;
    variables.iter().find(|v| v["name"] == name)?["value"].as_str()
}

/// Checks that a group has at most `size` live pods.
fn group_shape(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let pod = &commit.object;
    let Some(leader) = history.leader_of(pod) else {
        return Ok(());
    };
    let size: usize = annotation(pod, names::SIZE).parse().unwrap_or(1);
    let live = store
        .list(Kind::Pod)
        .filter(|(_, other)| {
            !is_terminating(other) && history.leader_of(other).as_deref() == Some(&leader)
        })
        .count();
    if live > size {
        return Err(violated(
            Invariant::GroupShape,
            format!("group of {} has {live} pods", commit.key),
        ));
    }
    Ok(())
}

/// Checks that deleting a leader follows a failure and respects the restart budget and backoff.
fn recreation(
    store: &Store,
    history: &mut History,
    leader: &Value,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let id = uid(leader).to_owned();
    let fresh = commit.before.as_deref().is_some_and(|b| !is_terminating(b));
    if !history.deleted_leaders.insert(id.clone()) {
        // A manager that never received the response repeats the deletion.
        if history.may_repeat {
            return Ok(());
        }
        return Err(violated(
            Invariant::RecreateOnlyAfterFailure,
            format!("{} was deleted twice", commit.key),
        ));
    }
    if !history.failures.contains_key(&id) && !is_overdue(store, commit) {
        return Err(violated(
            Invariant::RecreateOnlyAfterFailure,
            format!(
                "{} ({id}) was deleted without a failure in its group",
                commit.key
            ),
        ));
    }
    if fresh
        && context.reason == Some(Reason::BudgetExhausted)
        && !history.may_repeat
        && !is_retained(leader)
    {
        let message = format!("{} is exhausted but not retained", commit.key);
        return Err(violated(Invariant::RestartBudget, message));
    }
    if !fresh
        || context.reason != Some(Reason::GroupFailed)
        || has_action(store, commit, "RecreateGroupAndIgnoreMaxRestarts")
    {
        return Ok(());
    }
    let set = label(leader, labels::NAME);
    let found = store
        .list(Kind::LeaderWorkerSet)
        .find(|(key, _)| *key.name == *set);
    let Some((_, lws)) = found else {
        return Ok(());
    };
    let slot = (
        uid(lws).to_owned(),
        label(leader, labels::REVISION).to_owned(),
        label(leader, labels::GROUP_INDEX).to_owned(),
    );
    let count = history.recreations.entry(slot).or_default();
    let before = *count;
    *count += 1;
    let template = &lws["spec"]["leaderWorkerTemplate"];
    if template["maxGroupRestarts"]
        .as_i64()
        .is_some_and(|max| i64::from(before) >= max)
    {
        return Err(violated(
            Invariant::RestartBudget,
            format!("{} was recreated {} times", commit.key, before + 1),
        ));
    }
    if history.clock_stepped {
        return Ok(());
    }
    backoff(template, before, leader, commit)
}

/// Returns whether a leader is marked as exhausted and has the finalizer that blocks its
/// recreation.
fn is_retained(leader: &Value) -> bool {
    let finalizers = leader["metadata"]["finalizers"].as_array();
    let is_held = finalizers.is_some_and(|all| all.iter().any(|one| one == BUDGET_FINALIZER));
    is_held && annotation(leader, names::RESTART_BUDGET_EXHAUSTED) == "true"
}

fn backoff(
    template: &Value,
    before: u32,
    leader: &Value,
    commit: &Commit,
) -> Result<(), Violation> {
    let backoff = &template["restartBackoff"];
    if !backoff.is_object() {
        return Ok(());
    }
    let base = backoff["baseSeconds"].as_i64().unwrap_or(10);
    let cap = backoff["capSeconds"].as_i64().unwrap_or(300);
    let min = (base << before.min(20)).min(cap);
    let created: jiff::Timestamp = str_at(leader, "/metadata/creationTimestamp")
        .unwrap_or_default()
        .parse()
        .unwrap_or_default();
    let lived = commit.at.duration_since(created).as_secs();
    if lived < min {
        return Err(violated(
            Invariant::RestartBackoff,
            format!(
                "{} was recreated after {lived} s instead of {min} s",
                commit.key
            ),
        ));
    }
    Ok(())
}

/// Checks that the manager modifies ControllerRevisions only to adopt or renumber them.
fn revision(commit: &Commit, context: &WriteContext) -> Result<(), Violation> {
    let is_edit = context
        .reason
        .is_some_and(|reason| !matches!(reason, Reason::OrphanAdopted | Reason::RevisionDiffers));
    if commit.change == Change::Modified && is_edit && context.planned_uid.is_none() {
        return Err(violated(
            Invariant::RevisionConsistency,
            format!("{} was modified", commit.key),
        ));
    }
    Ok(())
}
