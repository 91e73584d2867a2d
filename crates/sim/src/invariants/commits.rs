//! LeaderWorkerSet invariants that are checked after every write.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::{BUDGET_FINALIZER, annotation as names, env as variables, label as labels};
use lws_core::plan::Why;
use serde_json::Value;

use super::updated::{awaits_restart, is_restarted};
use super::{History, Invariant, Known, Violation, claims, placement, violated};
use crate::actors::kubelet::{CONTAINERS, holds};
use crate::actors::{annotation, controller, is_ready, label, number, restarts, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating, text};

/// The manager's state behind a write. It is empty for writes by other actors.
#[derive(Clone, Debug, Default)]
pub struct WriteContext {
    /// The reason of the step.
    pub why: Option<Why>,
    /// The UID that a deletion was planned for.
    pub decided: Option<String>,
    /// The revision of the leader StatefulSet in the snapshot.
    pub seen_revision: Option<String>,
    /// The version of the pod watch when the snapshot was taken.
    pub pods_seen: u64,
    /// The snapshot, if a DisaggregatedSet was reconciled.
    pub seen_roles: Option<Arc<lws_core::controllers::disaggregatedset::Snapshot>>,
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
    learn(history, commit);
    match commit.key.kind {
        Kind::LeaderWorkerSet => set(history, commit, context)?,
        Kind::StatefulSet => {
            learn_blind_set(store, history, commit, context);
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

fn learn(history: &mut History, commit: &Commit) {
    let object = &commit.object;
    let owner = controller(object).and_then(|o| o["uid"].as_str());
    let known = history
        .known
        .entry(uid(object).to_owned())
        .or_insert_with(|| Known {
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
        learn_pod(history, commit);
    }
}

/// Records deletions and restarts of a pod as failures of its group.
fn learn_pod(history: &mut History, commit: &Commit) {
    let pod = &commit.object;
    // A Hash leader's Ready condition includes its workers, so use container readiness.
    let is_hash = annotation(pod, names::GROUP_IDENTITY) == "Hash";
    let is_ready = is_ready(pod) || (is_hash && holds(pod, CONTAINERS));
    if is_ready && label(pod, labels::WORKER_INDEX) == "0" {
        history.ready_leaders.insert(uid(pod).to_owned());
    }
    let Some(before) = &commit.before else { return };
    // A restart before adoption counts as a failure of the adopting group.
    let leader = history.leader_of(pod);
    if restarts(pod) > 0 && leader != history.leader_of(before) {
        history
            .incidents
            .entry(leader.unwrap_or_default())
            .or_default();
    }
    let ends = !is_terminating(before) && (is_terminating(pod) || commit.change == Change::Deleted);
    if ends {
        *history
            .pod_deletions
            .entry(commit.key.name.to_string())
            .or_default() += 1;
        // After a relist, the manager may see the deletion without having seen the orphaning.
        let former = history.former_leader_of(before);
        if let Some(leader) = former.filter(|_| controller(before).is_none()) {
            history.incidents.entry(leader).or_default();
        }
    }
    let fails = ends || restarts(pod) > restarts(before);
    let is_ours = commit.by.starts_with("lws");
    if let Some(leader) = history.leader_of(before).filter(|_| fails && !is_ours) {
        *history.incidents.entry(leader).or_default() += 1;
    }
}

/// Exempts a worker StatefulSet from the name conflict check if the pod cache was stale.
fn learn_blind_set(store: &Store, history: &mut History, commit: &Commit, context: &WriteContext) {
    let names = format!("{}-", commit.key.name);
    let is_news =
        |other: &Commit| other.key.kind == Kind::Pod && other.key.name.starts_with(&names);
    let is_ours = context.why == Some(Why::WorkerSetMissing) && commit.before.is_none();
    if is_ours && store.since(context.pods_seen).any(is_news) {
        history.blind_sets.insert(uid(&commit.object).to_owned());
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
    if let Some(decided) = context.decided.as_deref().filter(|d| *d != uid(before)) {
        return Err(violated(
            Invariant::Preconditions,
            format!(
                "{} was deleted as {decided}, but is {}",
                commit.key,
                uid(before)
            ),
        ));
    }
    let runs_leaders = matches!(commit.key.kind, Kind::StatefulSet | Kind::Deployment);
    let set = label(before, labels::NAME);
    let is_named_after_set = !set.is_empty() && commit.key.name.contains(set);
    let is_orphan = (runs_leaders || is_named_after_set) && controller(before).is_none();
    if !is_orphan && !history.is_ours(uid(before)) {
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
    let ours = commit.by.starts_with("lws");
    if ours && before["spec"] != new["spec"] {
        return Err(violated(
            Invariant::SpecUnchanged,
            "the manager changed the spec",
        ));
    }
    if ours {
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
        && !ours
    {
        history.recreations.clear();
    }
    if ours {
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
        let heir = now.iter().find(|(heir, taken)| {
            **taken == count && !before.contains_key(*heir) && revision(heir) == revision(&key)
        });
        match now.get(&key) {
            None if heir.is_some() => {
                let heir = heir.map_or("", |(heir, _)| heir);
                history.inherit(&key, heir);
            }
            Some(now) if *now < count => {
                let text = format!("the count of {key} fell from {count} to {now}");
                return Err(violated(Invariant::RestartBudget, text));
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
        None if context.why == Some(Why::WorkerSetMissing) => worker_set(store, history, commit),
        Some(before) if context.why == Some(Why::LeaderSetDiffers) => {
            same_template(before, &commit.object)?;
            partition(history, before, &commit.object, context)
        }
        None | Some(_) => Ok(()),
    }
}

/// Checks the owner, revision, timing and placement of a new worker StatefulSet.
fn worker_set(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let set = &commit.object;
    let Some(owner) = controller(set).and_then(|o| o["uid"].as_str()) else {
        return Err(violated(
            Invariant::GroupShape,
            format!("{} has no controller", commit.key),
        ));
    };
    let mine = |o: &Value| controller(o).is_some_and(|c| c["uid"] == owner);
    let of_leader = store
        .list(Kind::StatefulSet)
        .filter(|(_, other)| mine(other))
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
    let waits = lws.is_some_and(|(_, l)| text(l, "/spec/startupPolicy") == Some("LeaderReady"));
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
        Some(before) if context.why == Some(Why::LeaderSetDiffers) => {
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
        && context.seen_revision.as_deref() == Some(revision);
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
    if !commit.by.starts_with("lws") || context.decided.is_none() {
        return Ok(());
    }
    if matches!(context.why, Some(Why::GroupFailed | Why::BudgetExhausted)) {
        return recreation(store, history, pod, commit, context);
    }
    // The manager never scales down by deleting pods. Kubernetes selects those.
    let is_over = matches!(text(pod, "/status/phase"), Some("Failed" | "Succeeded"));
    match context.why {
        Some(Why::LeaderOver) if is_over => Ok(()),
        Some(Why::OrphanObsolete)
            if controller(pod).is_none() && label(pod, labels::WORKER_INDEX) != "0" =>
        {
            Ok(())
        }
        Some(Why::GroupSplit) => Ok(()),
        Some(Why::GroupInTheWay)
            if context.seen_revision.as_deref() != Some(label(pod, labels::REVISION))
                || awaits_restart(store, pod) =>
        {
            Ok(())
        }
        why => Err(violated(
            Invariant::JustifiedPodDeletion,
            format!("{} was deleted without justification: {why:?}", commit.key),
        )),
    }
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
        let name = text(pod, "/metadata/name").unwrap_or_default();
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
    if !history.incidents.contains_key(&id) {
        return Err(violated(
            Invariant::RecreateOnlyAfterFailure,
            format!(
                "{} ({id}) was deleted without a failure in its group",
                commit.key
            ),
        ));
    }
    if fresh && context.why == Some(Why::BudgetExhausted) && !history.may_repeat && !is_kept(leader)
    {
        let text = format!("{} is exhausted but not retained", commit.key);
        return Err(violated(Invariant::RestartBudget, text));
    }
    if !fresh || context.why != Some(Why::GroupFailed) {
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
fn is_kept(leader: &Value) -> bool {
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
    let least = (base << before.min(20)).min(cap);
    let created: jiff::Timestamp = text(leader, "/metadata/creationTimestamp")
        .unwrap_or_default()
        .parse()
        .unwrap_or_default();
    let lived = commit.at.duration_since(created).as_secs();
    if lived < least {
        return Err(violated(
            Invariant::RestartBackoff,
            format!(
                "{} was recreated after {lived} s instead of {least} s",
                commit.key
            ),
        ));
    }
    Ok(())
}

/// Checks that the manager modifies ControllerRevisions only to adopt them.
fn revision(commit: &Commit, context: &WriteContext) -> Result<(), Violation> {
    let is_edit = context.why.is_some_and(|why| why != Why::OrphanAdopted);
    if commit.change == Change::Modified && is_edit && context.decided.is_none() {
        return Err(violated(
            Invariant::RevisionConsistency,
            format!("{} was modified", commit.key),
        ));
    }
    Ok(())
}
