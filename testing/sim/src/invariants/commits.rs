//! LeaderWorkerSet invariants that are checked after every write.
//!
//! A [`Commit`] is a write that the API server has stored. `docs/reference/glossary.md` defines
//! Hash identity, the restart limit and exhausted groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::{
    EXHAUSTED_FINALIZER, annotation as annotations, env as variables, label as labels,
};
use lws_plan::Reason;
use serde_json::Value;

use super::convergence::USER_PARTITION;
use super::failure_policy::{failed_unready_deadline, has_action, is_overdue, policy};
use super::objects::{
    controller_uid, elements, group_size, has_replacement_gate, is_by_manager, is_exhausted,
    lws_of, starts_deletion,
};
use super::status::check_status_update;
use super::updated::{awaits_restart, is_restarted, was_edited};
use super::{History, Invariant, ObjectRecord, Violation, claims};
use crate::actors::kubelet::{CONTAINERS_READY, REJECTION, is_condition_true};
use crate::actors::scheduler::{is_gated, is_live, node_name};
use crate::actors::{annotation, controller, is_leader, is_ready, label, number, restarts, uid};
use crate::apiserver::{Change, Commit, Key, Kind, Store, is_terminating, str_at};

/// The manager's state when it planned a write. It is empty for writes by other clients.
#[derive(Clone, Debug, Default)]
pub struct WriteContext {
    /// The reason that the manager gave for the write.
    pub reason: Option<Reason>,
    /// The UID that a deletion was planned for.
    pub planned_uid: Option<String>,
    /// The revision of the leader StatefulSet in the snapshot.
    pub observed_revision: Option<String>,
    /// The version of the pod watch when the snapshot was taken.
    pub pod_watch_version: u64,
    /// The version of the API server at that time.
    pub store_version: u64,
    /// The snapshot, if a DisaggregatedSet was reconciled.
    pub ds_snapshot: Option<Arc<lws_disaggregatedset::DsSnapshot>>,
}

/// Records a write in the history and checks it.
pub fn check_commit(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    // Check before recording, or a write that takes ownership would justify itself.
    check_ownership(history, commit, context)?;
    record(history, commit);
    match commit.key.kind {
        Kind::LeaderWorkerSet => check_lws(history, commit)?,
        Kind::StatefulSet | Kind::Deployment => match (&commit.before, context.reason) {
            (None, Some(Reason::WorkerStsMissing)) => {
                record_stale_plan(store, history, commit, context);
                check_worker_sts(store, history, commit)?;
            }
            (Some(before), Some(Reason::LeaderWorkloadDiffers)) => {
                check_leader_template(store, before, &commit.object)?;
                check_partition(store, history, before, &commit.object, context)?;
            }
            _ => {}
        },
        Kind::Pod => check_pod(store, history, commit, context)?,
        Kind::ControllerRevision => check_revision(commit, context)?,
        Kind::PersistentVolumeClaim => claims::check_deletion(store, commit)?,
        _ => {}
    }
    Ok(())
}

fn record(history: &mut History, commit: &Commit) {
    let object = &commit.object;
    let owner = controller_uid(object);
    let known = history
        .objects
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
        let partition = number(object, USER_PARTITION);
        history.user_partition = history.user_partition.max(partition);
    }
    if commit.key.kind == Kind::Pod {
        record_pod(history, commit);
    }
}

/// Records deletions and restarts of a pod as failures of its group.
fn record_pod(history: &mut History, commit: &Commit) {
    let pod = &commit.object;
    // With a readiness gate, a leader's Ready condition includes its workers, so use container
    // readiness.
    let is_gated = pod["spec"]["readinessGates"].is_array();
    let is_ready = is_ready(pod) || (is_gated && is_condition_true(pod, CONTAINERS_READY));
    if is_ready && is_leader(pod) {
        history.ready_leaders.insert(uid(pod).to_owned());
    }
    let Some(before) = &commit.before else { return };
    // A container restart before the pod was adopted counts as a failure of the group that adopts
    // it.
    let leader = history.leader_of(pod);
    if restarts(pod) > 0 && leader != history.leader_of(before) {
        history
            .failures
            .entry(leader.unwrap_or_default())
            .or_default();
    }
    let terminates = starts_deletion(commit);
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
    let by_manager = is_by_manager(commit);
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
    let prefix = format!("{}-", commit.key.name);
    let is_unobserved =
        |other: &Commit| other.key.kind == Kind::Pod && other.key.name.starts_with(&prefix);
    if store.since(context.pod_watch_version).any(is_unobserved) {
        history
            .planned_from_stale_cache
            .insert(uid(&commit.object).to_owned());
    }
}

/// Checks that the manager writes only to owned or adoptable objects, with the planned UID.
fn check_ownership(
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    if !is_by_manager(commit) || commit.key.kind == Kind::Lease {
        return Ok(());
    }
    history.writes += 1;
    let Some(before) = &commit.before else {
        return Ok(());
    };
    if let Some(planned_uid) = &context.planned_uid
        && planned_uid != uid(before)
    {
        return Invariant::Preconditions.fail(format!(
            "{} should have had UID {planned_uid} when it was deleted, but had {}",
            commit.key,
            uid(before)
        ));
    }
    let is_workload = matches!(commit.key.kind, Kind::StatefulSet | Kind::Deployment);
    let lws_name = label(before, labels::NAME);
    let is_named_after_lws = !lws_name.is_empty() && commit.key.name.contains(lws_name);
    let is_orphan = (is_workload || is_named_after_lws) && controller(before).is_none();
    if !is_orphan && !history.is_managed(uid(before)) {
        return Invariant::Ownership.fail(format!("{} is not owned by the controller", commit.key));
    }
    Ok(())
}

/// Checks a write to the LeaderWorkerSet itself.
fn check_lws(history: &mut History, commit: &Commit) -> Result<(), Violation> {
    let (Some(before), new) = (&commit.before, &commit.object) else {
        return Ok(());
    };
    let counts = annotations::GROUP_RESTART_COUNTS;
    let user_annotations = |lws: &Value| {
        let all = lws["metadata"]["annotations"].as_object();
        let mut all = all.cloned().unwrap_or_default();
        all.remove(counts);
        all.remove(annotations::GROUP_RESTART_CHARGED_LEADERS);
        all
    };
    if is_by_manager(commit) {
        if before["spec"] != new["spec"]
            || before["metadata"]["labels"] != new["metadata"]["labels"]
            || user_annotations(before) != user_annotations(new)
        {
            return Invariant::SpecUnchanged.fail("the manager changed the spec or user metadata");
        }
        check_restart_counts(history, before, new)?;
    } else if annotation(before, counts) != annotation(new, counts) {
        history.recreations.clear();
    }
    check_status_update(before, new)
}

/// Checks that restart counts never decrease. Recovery, scale-down and rollouts may remove a count,
/// which resets the group's restart limit.
fn check_restart_counts(
    history: &mut History,
    before: &Value,
    new: &Value,
) -> Result<(), Violation> {
    let read = |lws: &Value| -> BTreeMap<String, u32> {
        serde_json::from_str(annotation(lws, annotations::GROUP_RESTART_COUNTS)).unwrap_or_default()
    };
    let now = read(new);
    let before = read(before);
    for (key, count) in before.clone() {
        // With Hash identity, a replacement group of the same revision inherits the count.
        let revision = |key: &str| {
            key.rsplit_once('/')
                .map(|(revision, _)| revision.to_owned())
        };
        let replacement = now.iter().find(|(replacement, inherited)| {
            **inherited == count
                && !before.contains_key(*replacement)
                && revision(replacement) == revision(&key)
        });
        match (now.get(&key), replacement) {
            (Some(now), _) if *now < count => {
                let message = format!("the count of {key} fell from {count} to {now}");
                return Invariant::RestartLimit.fail(message);
            }
            (Some(_), _) => {}
            (None, Some((replacement, _))) => history.move_recreation_count(&key, replacement),
            (None, None) => history
                .recreations
                .retain(|(_, revision, group), _| format!("{revision}/{group}") != key),
        }
    }
    Ok(())
}

/// Checks the owner, revision, timing and placement of a new worker StatefulSet.
fn check_worker_sts(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let sts = &commit.object;
    let Some(owner) = controller_uid(sts) else {
        return Invariant::GroupShape.fail(format!("{} has no controller", commit.key));
    };
    let owned = store
        .list(Kind::StatefulSet)
        .filter(|(_, other)| controller_uid(other) == Some(owner))
        .count();
    if owned > 1 {
        return Invariant::GroupShape.fail(format!("leader {owner} has two worker StatefulSets"));
    }
    let Some((_, leader)) = store.list(Kind::Pod).find(|(_, pod)| uid(pod) == owner) else {
        return Ok(());
    };
    let is_worker = controller_uid(leader)
        .and_then(|workload| history.objects.get(workload)?.controller.as_deref())
        .is_some_and(|owner| history.is_pod(owner));
    if !is_leader(leader) || is_worker {
        return Invariant::NoExtraObjects.fail(format!("{} is owned by a worker pod", commit.key));
    }
    if label(leader, labels::REVISION) != label(sts, labels::REVISION) {
        return Invariant::RevisionConsistency.fail(format!(
            "{} has another revision than its leader",
            commit.key
        ));
    }
    let lws = store
        .list(Kind::LeaderWorkerSet)
        .find(|(key, _)| *key.name == *label(sts, labels::NAME));
    let waits_for_leader =
        lws.is_some_and(|(_, lws)| lws["spec"]["startupPolicy"] == "LeaderReady");
    if waits_for_leader && !history.ready_leaders.contains(owner) {
        return Invariant::WorkerStartup.fail(format!(
            "{} was created before its leader was ready",
            commit.key
        ));
    }
    check_exclusive_placement(store, sts, leader)
}

/// Checks that the leader is bound and that the workers select its topology domain.
fn check_exclusive_placement(store: &Store, sts: &Value, leader: &Value) -> Result<(), Violation> {
    let template = &sts["spec"]["template"];
    let Some(topology) =
        template["metadata"]["annotations"][annotations::EXCLUSIVE_TOPOLOGY].as_str()
    else {
        return Ok(());
    };
    let node = node_name(leader).and_then(|node| store.get(&Key::new(Kind::Node, "", node)));
    let domain = node.map(|node| label(node, topology));
    let selected = template["spec"]["nodeSelector"][topology].as_str();
    if domain.is_some() && selected == domain {
        Ok(())
    } else {
        let message = format!("workers select {selected:?}, their leader is in {domain:?}");
        Invariant::WorkerStartup.fail(message)
    }
}

/// Checks that a new leader template has a new revision. Otherwise old leaders would count as
/// updated. The exceptions are a restoration, which another writer must have caused, and a webhook
/// that changes a Deployment after ours, whose rollout then keeps the budget.
fn check_leader_template(store: &Store, before: &Value, new: &Value) -> Result<(), Violation> {
    let same = label(before, labels::REVISION) == label(new, labels::REVISION);
    let is_changed = before["spec"]["template"] != new["spec"]["template"];
    let is_imposed = new["kind"] == "Deployment"
        && store
            .foreign_webhook()
            .is_some_and(|webhook| webhook.has_last_word());
    if same && is_changed && !is_imposed && !is_justified_restoration(store, before, new) {
        return Invariant::RevisionConsistency
            .fail("leaders have another template under the same revision");
    }
    Ok(())
}

/// Returns whether the manager submits the template again because of another client or webhook.
fn is_justified_restoration(store: &Store, before: &Value, new: &Value) -> bool {
    let key = annotations::TEMPLATE_RESTORED;
    annotation(before, key) != annotation(new, key)
        && (store.foreign_webhook().is_some() || was_edited(store, label(new, labels::NAME)))
}

/// Checks that the partition does not increase. A manager whose snapshot still had the previous
/// revision is starting a rollout, so it may increase the partition.
fn check_partition(
    store: &Store,
    history: &History,
    before: &Value,
    new: &Value,
    context: &WriteContext,
) -> Result<(), Violation> {
    let partition_of = |sts: &Value| number(sts, "/spec/updateStrategy/rollingUpdate/partition");
    let revision = label(new, labels::REVISION);
    let same = label(before, labels::REVISION) == revision
        && context.observed_revision.as_deref() == Some(revision);
    // `OnDelete` has no partition, and a restart is a new rollout under the same revision.
    // A stopped rollout raises the partition to add old groups.
    let is_stopped = [annotations::PAUSED, annotations::ROLLOUT_STALLED]
        .into_iter()
        .any(|key| annotation(new, key) == "true");
    let may_rise = before["spec"]["updateStrategy"]["type"] == "OnDelete"
        || is_stopped
        || is_restarted(&new["spec"]["template"]);
    let (from, to) = (partition_of(before), partition_of(new));
    if same
        && !may_rise
        && to > from
        && to > history.user_partition
        && !is_justified_restoration(store, before, new)
        && !was_edited(store, label(new, labels::NAME))
    {
        return Invariant::PartitionNeverRises.fail(format!("partition {from} rose to {to}"));
    }
    Ok(())
}

/// Checks a new pod, or that the manager's reason for deleting a pod is true.
fn check_pod(
    store: &Store,
    history: &mut History,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let pod = &commit.object;
    if commit.change == Change::Added {
        check_pod_contract(store, history, pod)?;
        return check_group_shape(store, history, commit);
    }
    if !is_by_manager(commit) || context.planned_uid.is_none() {
        return Ok(());
    }
    if matches!(
        context.reason,
        Some(Reason::GroupFailed | Reason::LimitReached)
    ) {
        return check_recreation(store, history, pod, commit, context);
    }
    if context.reason == Some(Reason::GroupCrashed) {
        return check_worker_deletion(store, history, commit);
    }
    // The manager never scales down by deleting pods. Kubernetes selects those.
    match context.reason {
        Some(Reason::Removal("leader_terminated")) if !is_live(pod) => Ok(()),
        Some(Reason::OrphanObsolete) if controller(pod).is_none() && !is_leader(pod) => Ok(()),
        Some(Reason::Removal("quota_needed")) if has_replacement_gate(pod) => Ok(()),
        Some(Reason::Removal("group_scaled_down")) if is_above_replicas(store, pod) => Ok(()),
        Some(Reason::Removal("group_split")) => Ok(()),
        Some(Reason::Removal("worker_sts_held_by_finalizer"))
            if commit.before.as_deref().is_some_and(is_terminating) =>
        {
            Ok(())
        }
        // `capacity::check_commit` has verified the reason.
        Some(Reason::GroupReclaimed) => Ok(()),
        Some(Reason::Removal("node_lost")) if has_group_lost_node(store, history, uid(pod)) => {
            Ok(())
        }
        Some(Reason::Removal("pod_unreachable"))
            if commit.before.as_deref().is_some_and(is_terminating)
                && has_lost_node(store, |other| uid(other) == uid(pod)) =>
        {
            Ok(())
        }
        Some(Reason::GroupBlocksRollout)
            if context.observed_revision.as_deref() != Some(label(pod, labels::REVISION))
                || awaits_restart(store, pod)
                || was_edited(store, label(pod, labels::NAME)) =>
        {
            Ok(())
        }
        reason => Invariant::JustifiedPodDeletion.fail(format!(
            "{} was deleted without justification: {reason:?}",
            commit.key
        )),
    }
}

/// Returns whether the StatefulSet of a leader has been scaled to below its index.
fn is_above_replicas(store: &Store, leader: &Value) -> bool {
    let index = label(leader, labels::GROUP_INDEX).parse::<i64>();
    store.list(Kind::StatefulSet).any(|(_, sts)| {
        controller_uid(leader) == Some(uid(sts))
            && index
                .as_ref()
                .is_ok_and(|index| *index >= number(sts, "/spec/replicas"))
    })
}

/// Checks a worker that is deleted with `crashGracePeriodSeconds`, ahead of its leader.
fn check_worker_deletion(
    store: &Store,
    history: &mut History,
    commit: &Commit,
) -> Result<(), Violation> {
    let policy = policy(store, commit);
    let is_enabled = policy.is_object() && policy["crashGracePeriodSeconds"] != 0;
    let leader = history.leader_of(&commit.object).unwrap_or_default();
    // A manager whose clock is ahead of the kubelet's ends a deadline early.
    let seems_overdue = history.clock_jumped
        && store
            .list(Kind::Pod)
            .any(|(_, pod)| uid(pod) == leader && failed_unready_deadline(pod));
    let has_failed = history.failures.contains_key(&leader)
        || is_overdue(store, commit)
        || seems_overdue
        || has_group_lost_node(store, history, &leader);
    if !is_enabled || !has_failed {
        let message = format!(
            "{} was deleted with the grace period of a crash",
            commit.key
        );
        return Invariant::RecreateOnlyAfterFailure.fail(message);
    }
    // The deletion may remove the only unready pod, and the leader's deletion is still justified.
    history.failures.entry(leader).or_default();
    Ok(())
}

/// Returns whether a pod of the group whose leader has this UID was on a lost node.
fn has_group_lost_node(store: &Store, history: &History, leader: &str) -> bool {
    has_lost_node(store, |member| {
        uid(member) == leader || history.former_leader_of(member).as_deref() == Some(leader)
    })
}

/// Returns whether a selected pod was ever on a node that has been unready or deleted.
fn has_lost_node(store: &Store, is_selected: impl Fn(&Value) -> bool) -> bool {
    let commits = |kind| {
        store
            .log()
            .iter()
            .filter(move |commit| commit.key.kind == kind)
    };
    commits(Kind::Node)
        .filter(|node| {
            let ready = &node.object["status"]["conditions"][0]["status"];
            ready == "Unknown" || ready == "False" || node.change == Change::Deleted
        })
        .any(|node| {
            commits(Kind::Pod).any(|pod| {
                pod.object["spec"]["nodeName"] == *node.key.name && is_selected(&pod.object)
            })
        })
}

/// Checks a new pod's labels and environment variables, also against its leader.
fn check_pod_contract(store: &Store, history: &History, pod: &Value) -> Result<(), Violation> {
    let Some(leader) = history.leader_of(pod) else {
        return Ok(());
    };
    let missing_label = [
        labels::NAME,
        labels::GROUP_INDEX,
        labels::WORKER_INDEX,
        labels::REVISION,
    ]
    .into_iter()
    .find(|name| label(pod, name).is_empty());
    let fail = |what: &str| {
        let name = str_at(pod, "/metadata/name").unwrap_or_default();
        Invariant::PodContract.fail(format!("pod {name} has {what}"))
    };
    if let Some(name) = missing_label {
        return fail(&format!("no label {name}"));
    }
    let size = env_var(pod, variables::GROUP_SIZE);
    if size.is_none() || size != Some(annotation(pod, annotations::SIZE)) {
        return fail("an LWS_GROUP_SIZE that differs from its annotation");
    }
    if env_var(pod, variables::WORKER_INDEX) != Some(label(pod, labels::WORKER_INDEX)) {
        return fail("an LWS_WORKER_INDEX that differs from its label");
    }
    let address = env_var(pod, variables::LEADER_ADDRESS);
    let leader_pod = store
        .list(Kind::Pod)
        .find(|(_, other)| uid(other) == leader);
    let agrees =
        leader_pod.is_none_or(|(_, pod)| env_var(pod, variables::LEADER_ADDRESS) == address);
    if address.is_none() || !agrees {
        return fail("an LWS_LEADER_ADDRESS that differs from its leader's");
    }
    Ok(())
}

fn env_var<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let variables = pod.pointer("/spec/containers/0/env")?.as_array()?;
    variables.iter().find(|v| v["name"] == name)?["value"].as_str()
}

/// Checks that a group has at most `size` pods that are not terminating.
fn check_group_shape(store: &Store, history: &History, commit: &Commit) -> Result<(), Violation> {
    let pod = &commit.object;
    let Some(leader) = history.leader_of(pod) else {
        return Ok(());
    };
    let live = store
        .list(Kind::Pod)
        .filter(|(_, other)| {
            !is_terminating(other) && history.leader_of(other).as_deref() == Some(&leader)
        })
        .count();
    if live as i64 > group_size(pod) {
        return Invariant::GroupShape.fail(format!("group of {} has {live} pods", commit.key));
    }
    Ok(())
}

/// Checks that deleting a leader follows a failure and respects the restart limit and backoff.
fn check_recreation(
    store: &Store,
    history: &mut History,
    leader: &Value,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let id = uid(leader).to_owned();
    let was_live = commit.before.as_deref().map(is_terminating) == Some(false);
    if !history.deleted_leaders.insert(id.clone()) {
        // A manager that never received the response repeats the deletion.
        if history.writes_may_repeat {
            return Ok(());
        }
        return Invariant::RecreateOnlyAfterFailure
            .fail(format!("{} was deleted twice", commit.key));
    }
    // An interrupted recreation after a lost node is resumed, and counts as no restart.
    if annotation(leader, annotations::GROUP_FAILURE).contains("NodeLost")
        && context.reason == Some(Reason::GroupFailed)
        && has_group_lost_node(store, history, &id)
    {
        return Ok(());
    }
    // Such a leader has waited out the backoff of its predecessor, which counts as no restart.
    if is_gated(leader) && follows_failed_pod(store, commit, REJECTION) {
        let lws = lws_of(store, commit).unwrap_or(&Value::Null);
        return check_backoff(&lws["spec"]["leaderWorkerTemplate"], 0, leader, commit);
    }
    // A manager whose clock is ahead of the kubelet's ends a deadline early.
    let seems_overdue = history.clock_jumped && failed_unready_deadline(leader);
    // The replacement of an evicted Ordinal leader takes over its failure.
    let has_failed = history.failures.contains_key(&id)
        || !is_live(leader)
        || follows_failed_pod(store, commit, "Evicted");
    if !has_failed && !is_overdue(store, commit) && !seems_overdue {
        return Invariant::RecreateOnlyAfterFailure.fail(format!(
            "{} ({id}) was deleted without a failure in its group",
            commit.key
        ));
    }
    if was_live
        && context.reason == Some(Reason::LimitReached)
        && !history.writes_may_repeat
        && !is_kept_as_exhausted(leader)
    {
        let message = format!(
            "{} exceeded maxGroupRestarts but lacks the finalizer or annotation",
            commit.key
        );
        return Invariant::RestartLimit.fail(message);
    }
    if !was_live
        || context.reason != Some(Reason::GroupFailed)
        || has_action(store, commit, "RecreateGroupAndIgnoreMaxRestarts")
    {
        return Ok(());
    }
    let Some(lws) = lws_of(store, commit) else {
        return Ok(());
    };
    let group = (
        uid(lws).to_owned(),
        label(leader, labels::REVISION).to_owned(),
        label(leader, labels::GROUP_INDEX).to_owned(),
    );
    let count = history.recreations.entry(group).or_default();
    let previous = *count;
    *count += 1;
    let template = &lws["spec"]["leaderWorkerTemplate"];
    if template["maxGroupRestarts"]
        .as_i64()
        .is_some_and(|max| i64::from(previous) >= max)
    {
        return Invariant::RestartLimit.fail(format!(
            "{} was recreated {} times",
            commit.key,
            previous + 1
        ));
    }
    if history.clock_jumped {
        return Ok(());
    }
    check_backoff(template, previous, leader, commit)
}

/// Returns whether the kubelet failed the previous pod with this name for `reason`.
fn follows_failed_pod(store: &Store, pod: &Commit, reason: &str) -> bool {
    let mut commits = store.log().iter().rev();
    commits
        .find(|other| other.key == pod.key && uid(&other.object) != uid(&pod.object))
        .is_some_and(|previous| previous.object["status"]["reason"] == reason)
}

/// Returns whether a leader is marked as exhausted and has the finalizer that blocks its
/// recreation.
fn is_kept_as_exhausted(leader: &Value) -> bool {
    elements(&leader["metadata"]["finalizers"]).any(|name| name == EXHAUSTED_FINALIZER)
        && is_exhausted(leader)
}

/// Checks that a leader is as old as `restartBackoff` requires, with the API's defaults.
fn check_backoff(
    template: &Value,
    restarts: u32,
    leader: &Value,
    commit: &Commit,
) -> Result<(), Violation> {
    let backoff = &template["restartBackoff"];
    if !backoff.is_object() {
        return Ok(());
    }
    let base = backoff["baseSeconds"].as_i64().unwrap_or(10);
    let cap = backoff["capSeconds"].as_i64().unwrap_or(300);
    let min = (base << restarts.min(20)).min(cap);
    let created: jiff::Timestamp = str_at(leader, "/metadata/creationTimestamp")
        .unwrap_or_default()
        .parse()
        .unwrap_or_default();
    let age = commit.at.duration_since(created).as_secs();
    if age < min {
        return Invariant::RestartBackoff.fail(format!(
            "{} was recreated after {age} s instead of {min} s",
            commit.key
        ));
    }
    Ok(())
}

/// Checks that the manager modifies ControllerRevisions only to adopt or renumber them.
fn check_revision(commit: &Commit, context: &WriteContext) -> Result<(), Violation> {
    let is_edit = context
        .reason
        .is_some_and(|reason| !matches!(reason, Reason::OrphanAdopted | Reason::RevisionDiffers));
    if commit.change == Change::Modified && is_edit && context.planned_uid.is_none() {
        return Invariant::RevisionConsistency.fail(format!("{} was modified", commit.key));
    }
    Ok(())
}
