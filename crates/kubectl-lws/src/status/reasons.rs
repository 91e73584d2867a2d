//! Explains why a LeaderWorkerSet, group or pod is not ready.
//!
//! Each object reports only its direct cause. For example, a group reports that its workers wait
//! for the leader, and the leader pod reports why it is unschedulable.
//!
//! The causes come from the conditions of the set, and from the model that the controllers use.
//! This module adds only what the manager does not report for each group or pod, or cannot report
//! while it is down.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, Pod, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::ResourceExt;
use lws_api::leaderworkerset::{GroupIdentity, SubdomainPolicy};
use lws_api::names::{EXHAUSTED_FINALIZER, annotation, label};
use lws_leaderworkerset::awaited_domain::BLOCKED_REASONS;
use lws_model::state::{compute_domain, reclaims};
use lws_model::{Cause, GroupView, Kind, Lws, Meta, Phase, SCHEDULER_REPORT, state};
use lws_plan::denial::{ApiDenial, WebhookFailure};
use lws_plan::ownership::{ExpectedController, Ownership, classify};
use lws_plan::scheduling_gate::{DEFERRED, WAITING};
use lws_policies::disruption::budget::{BUDGET_MANAGED, DISRUPTION_PROTECTED};
use lws_policies::disruption::eviction::EVICTION_REFUSED;
use lws_policies::faulty_nodes::explain_avoided_nodes;
use lws_resources::service::explain_unusable;
use lws_resources::worker_sts::worker_sts_name;
use lws_status::conditions::{
    NODE_LOST, PODS_STUCK, PROGRESSING, QUOTA_EXCEEDED, RECREATION_DELAYED, REPLICA_FAILURE,
    STALLED, UNSCHEDULABLE, UPDATE_IN_PROGRESS, find, find_true,
};
use lws_status::progress::DEADLINE_EXCEEDED;
use lws_status::template_check::TEMPLATE_REJECTED;

use super::reason::Reason;
use super::snapshot::{Snapshot, condition, events_for, is_leader, node_name, warnings};
use crate::objects::{as_cached, is_controlled_by, label_value, last_observed};
use crate::output::shortened;
use crate::pause::describe_stop;

/// The condition that reports whether the gang scheduling objects exist.
const WORKLOAD_SCHEDULING: &str = "WorkloadSchedulingCreated";
/// How long a refused eviction is shown. This exceeds the 5 minutes after which the manager updates
/// a repeated event.
const RECENT_REFUSAL: SignedDuration = SignedDuration::from_mins(6);

/// Returns the problems that affect the whole LeaderWorkerSet.
pub fn lws(snapshot: &Snapshot) -> Vec<Reason> {
    let name = snapshot.lws.name_any();
    let mut reasons: Vec<Reason> = Vec::new();
    if snapshot.lws.metadata.deletion_timestamp.is_some() {
        reasons.push("the LeaderWorkerSet is being deleted".into());
    }
    reasons.extend(held_by_finalizer("LeaderWorkerSet", &snapshot.lws.metadata));
    reasons.extend(rejected_template(snapshot));
    for kind in [NODE_LOST, PODS_STUCK, RECREATION_DELAYED] {
        reasons.extend(find_true(snapshot.conditions(), kind).map(Reason::of_condition));
    }
    let workload = match snapshot.lws.spec.group_identity() {
        GroupIdentity::Ordinal => snapshot
            .stateful_set(&name)
            .map(|found| ("StatefulSet", &found.metadata)),
        GroupIdentity::Hash => snapshot
            .deployment
            .as_ref()
            .map(|found| ("Deployment", &found.metadata)),
    };
    if let Some((kind, meta)) = workload {
        reasons.extend(held_by_finalizer(kind, meta));
    }
    match workload {
        Some((kind, meta)) if !is_controlled_by(meta, &snapshot.lws.metadata) => {
            reasons.push(name_conflict(kind, meta).into())
        }
        Some((_, meta)) if has_missing_leaders(snapshot) => {
            // A Deployment has no such event, because its ReplicaSet creates the pods.
            let reported = find_true(snapshot.conditions(), REPLICA_FAILURE)
                .filter(|it| it.reason == "FailedCreate")
                .map(|it| describe_create_failure(&it.message));
            reasons.extend(create_failure(snapshot, meta).or(reported));
        }
        Some(_) => {}
        None if rejected_template(snapshot).is_some() => {}
        None => reasons.push(no_workload(snapshot)),
    }
    if let Some(condition) = snapshot
        .conditions()
        .iter()
        .find(|condition| condition.reason == DEADLINE_EXCEEDED)
    {
        reasons.push(without_scheduler_report(&condition.message).into());
    }
    let workload = workload.map(|(_, meta)| Meta::filtered(meta));
    reasons.extend(describe_stop(&snapshot.lws, workload.as_ref()).map(Reason::from));
    // Report `ReplicaFailure` here only for a failed update. A failed creation is reported where
    // the missing workload or pod is explained.
    if let Some(condition) = find_true(snapshot.conditions(), REPLICA_FAILURE)
        && condition.reason == "FailedUpdate"
    {
        reasons.push(Reason::of_condition(condition));
    }
    // A rollout's surge group is not missing from `spec.replicas`, so only this condition shows it.
    if let Some(condition) = find_true(snapshot.conditions(), QUOTA_EXCEEDED)
        && find_true(snapshot.conditions(), UPDATE_IN_PROGRESS).is_some()
    {
        reasons.push(Reason::of_condition(condition));
    }
    // Report that pods are unschedulable, unless one waits for a missing claim. That pod's own row
    // already shows the cause.
    let lacks_claim = |pod| as_cached(pod).is_some_and(|it| it.awaited_claim.is_some());
    if let Some(condition) = find_true(snapshot.conditions(), PROGRESSING)
        && condition.reason == UNSCHEDULABLE
        && !snapshot.pods.iter().any(lacks_claim)
    {
        reasons.push(without_scheduler_report(&condition.message).into());
    }
    let mut others = Vec::from_iter(reclaiming(snapshot));
    others.extend(service_conflict(snapshot));
    others.extend(groups_without_domain(snapshot));
    if let Some(status) = &snapshot.lws.status {
        others.extend(explain_avoided_nodes(
            &status.avoided_nodes,
            &status.node_failures,
        ));
    }
    others.extend(snapshot.pods.iter().filter_map(unhealthy_device));
    others.extend(ignored_disruption_policy(snapshot.conditions()));
    others.extend(refused_eviction(
        &snapshot.events,
        &snapshot.lws.metadata,
        snapshot.now,
    ));
    reasons.extend(others.into_iter().map(Reason::from));
    reasons
}

/// Returns the API server's error if it rejected the template in the controller's dry run.
fn rejected_template(snapshot: &Snapshot) -> Option<Reason> {
    let stalled = find_true(snapshot.conditions(), STALLED)?;
    (stalled.reason == TEMPLATE_REJECTED).then(|| Reason::of_condition(stalled))
}

/// Removes the scheduler's report from the message of a condition, because each pod already shows
/// it.
pub fn without_scheduler_report(message: &str) -> String {
    match message.split_once(SCHEDULER_REPORT) {
        Some((advice, _)) => advice.trim_end_matches(". ").to_owned(),
        None => message.to_owned(),
    }
}

/// Names the groups that lws has just deleted to free their nodes or quota for other groups. If lws
/// has suspended such deletions because they did not help, explains that instead.
fn reclaiming(snapshot: &Snapshot) -> Option<String> {
    let lws = Lws::from(snapshot.lws.clone());
    let reclaimed: Vec<_> = reclaims::in_round(&lws, snapshot.now)
        .map(|reclaimed| reclaimed.group.as_str())
        .collect();
    if !reclaimed.is_empty() {
        return Some(format!(
            "lws deleted group(s) {} to reclaim their capacity; their replacements stay gated \
             until no other group can be reclaimed",
            reclaimed.join(", ")
        ));
    }
    let end = reclaims::backoff_end(&lws, snapshot.now)?;
    Some(format!(
        "the last {} attempt(s) to reclaim capacity got no group fully scheduled; lws reclaims no \
         capacity for the next {}s",
        reclaims::read(&lws)?.unsuccessful_rounds,
        end.duration_since(snapshot.now).as_secs()
    ))
}

/// Explains that groups run without the ComputeDomain that their set requests.
fn groups_without_domain(snapshot: &Snapshot) -> Option<String> {
    if !compute_domain::is_per_group(snapshot.lws.annotations()) {
        return None;
    }
    let leaders = snapshot.pods.iter().filter(|pod| is_leader(pod));
    let groups = leaders
        .filter(|leader| compute_domain::name(leader.annotations()).is_none())
        .count();
    if groups == 0 {
        return None;
    }
    Some(format!(
        "{groups} group(s) have no ComputeDomain; a group gets one only if it has a container \
         with GPUs and was created while the feature gate AutoComputeDomain was enabled"
    ))
}

/// Explains why the pods cannot use an existing Service that has the set's name but another owner.
fn service_conflict(snapshot: &Snapshot) -> Option<String> {
    if snapshot.lws.spec.subdomain_policy() != SubdomainPolicy::Shared {
        return None;
    }
    let name = snapshot.lws.name_any();
    let service = snapshot
        .services
        .iter()
        .find(|service| service.metadata.name.as_ref() == Some(&name))?;
    if is_controlled_by(&service.metadata, &snapshot.lws.metadata) {
        return None;
    }
    let service = lws_model::Service::from(service.clone());
    explain_unusable(&service, &Lws::from(snapshot.lws.clone()), None)
}

/// Reports that a PodDisruptionBudget has recently refused to evict a pod of `set`.
pub fn refused_eviction(events: &[Event], set: &ObjectMeta, now: Timestamp) -> Option<String> {
    let event = events_for(events, set)
        .into_iter()
        .rfind(|event| event.reason.as_deref() == Some(EVICTION_REFUSED))?;
    let age = now.duration_since(last_observed(event)?);
    if age > RECENT_REFUSAL {
        return None;
    }
    Some(format!(
        "an eviction was refused {}s ago: {}",
        age.as_secs().max(0),
        event.message.as_ref()?
    ))
}

/// Explains why `disruptionPolicy` is not enforced as specified.
pub fn ignored_disruption_policy(conditions: &[Condition]) -> Option<String> {
    let condition = find(conditions, DISRUPTION_PROTECTED)?;
    if condition.reason == BUDGET_MANAGED {
        return None;
    }
    Some(condition.message.clone())
}

/// Explains why the StatefulSet or Deployment of the leaders is missing. The controller creates the
/// gang scheduling objects first, so their failure takes precedence.
fn no_workload(snapshot: &Snapshot) -> Reason {
    let scheduling =
        find(snapshot.conditions(), WORKLOAD_SCHEDULING).filter(|it| it.status == "False");
    let messages = warnings(&snapshot.events, &snapshot.lws.metadata);
    if let Some(condition) = scheduling {
        format!(
            "leaders are waiting for gang scheduling ({}): {}",
            condition.reason, condition.message
        )
        .into()
    } else if let Some(message) = messages.get("FailedCreate") {
        Reason::of_denial("the leader workload cannot be created", message)
    } else {
        "the leader workload is not created yet; check the manager with `kubectl lws doctor`".into()
    }
}

fn has_missing_leaders(snapshot: &Snapshot) -> bool {
    let leaders = snapshot.pods.iter().filter(|pod| is_leader(pod)).count();
    leaders < usize::try_from(snapshot.lws.spec.replicas()).unwrap_or_default()
}

/// Explains why a group is missing pods, or why lws has stopped recreating it.
pub fn group(snapshot: &Snapshot, index: &str, pods: &[&Pod], size: usize) -> Vec<Reason> {
    let mut reasons = Vec::new();
    reasons.extend(worker_sts_held_by_finalizer(snapshot, index));
    let Some(leader) = pods
        .iter()
        .find(|pod| is_leader(pod))
        .and_then(|pod| as_cached(pod))
    else {
        reasons.push("no leader pod".into());
        return reasons;
    };
    let meta = &leader.meta;
    // A command is short and has a line of its own, so that it can be copied.
    let command = |verb: &str| {
        let (name, flags) = (snapshot.lws.name_any(), &snapshot.cluster_flags);
        let namespace = snapshot.lws.namespace().unwrap_or_default();
        format!(
            "kubectl lws {verb} {name} {} -n {namespace}{flags}",
            shortened(index)
        )
    };
    if leader.is_exhausted() {
        return vec![
            "restart limit exhausted; pods are kept for inspection".into(),
            format!("to recreate it: {}", command("recover")).into(),
        ];
    }
    if state::is_frozen(meta) && !meta.is_terminating() {
        reasons.push("frozen; it is not recreated if it fails or hangs".into());
        reasons.push(format!("to end that: {}", command("unfreeze")).into());
    } else if leader.is_recreate_pending() {
        reasons.push("failed; will be recreated after the restart backoff".into());
    }
    if state::UnreadyRecord::read(meta).is_some_and(|record| record.is_delayed)
        && !meta.is_terminating()
    {
        let field = if state::was_ready(meta) {
            "unreadyDeadlineSeconds"
        } else {
            "startupDeadlineSeconds"
        };
        reasons.push(format!("exceeded {field}; waits in a queue to be recreated").into());
    }
    if pods.len() < size {
        reasons.push(missing_workers(snapshot, &leader));
    }
    reasons
}

/// Names the finalizers that block the deletion of a group's worker StatefulSet.
fn worker_sts_held_by_finalizer(snapshot: &Snapshot, index: &str) -> Option<Reason> {
    let name = snapshot.lws.name_any();
    snapshot
        .stateful_sets
        .iter()
        .map(|sts| &sts.metadata)
        .filter(|meta| label_value(meta, label::NAME) == name)
        .filter(|meta| label_value(meta, label::GROUP_INDEX) == index)
        .find_map(|meta| held_by_finalizer("StatefulSet", meta))
}

/// Names the finalizers of a terminating object, if it is held only by other programs' finalizers.
fn held_by_finalizer(kind: &str, meta: &ObjectMeta) -> Option<Reason> {
    if !Meta::filtered(meta).stalls_collection() {
        return None;
    }
    let name = meta.name.as_deref()?;
    let finalizers = meta.finalizers.as_ref()?.join(", ");
    Some(format!("{kind} {name} is terminating, and held by the finalizer {finalizers}").into())
}

/// Explains why a group has fewer pods than its size.
fn missing_workers(snapshot: &Snapshot, leader: &lws_model::Pod) -> Reason {
    let lws = &snapshot.lws;
    if leader.meta.is_terminating() {
        // Say "will be recreated" only with `groupIdentity: Ordinal`. With `Hash`, a replacement
        // gets a new key, and so appears as another group.
        let is_desired = |index| i64::from(index) < i64::from(lws.spec.replicas());
        let is_recreated = lws.metadata.deletion_timestamp.is_none()
            && lws.spec.group_identity() == GroupIdentity::Ordinal
            && leader.meta.group_index().is_some_and(is_desired);
        let outcome = if is_recreated {
            "will be recreated"
        } else {
            "is being removed"
        };
        return format!("the leader is terminating; the group {outcome}").into();
    }
    let owner = ExpectedController::of(Kind::Pod, &leader.meta);
    let ownership = |sts: &StatefulSet| classify(&Meta::filtered(&sts.metadata), &owner);
    // Also look under the leader pod's name, which pre-releases of kubernetes-sigs/lws used for the
    // StatefulSet.
    let named_after_pod = snapshot.stateful_set(&leader.key().name);
    let workers = named_after_pod
        .filter(|sts| ownership(sts) == Ownership::Owned)
        .or_else(|| snapshot.stateful_set(worker_sts_name(leader)));
    let Some(workers) = workers else {
        return no_worker_sts(snapshot, leader);
    };
    match ownership(workers) {
        Ownership::Owned => create_failure(snapshot, &workers.metadata)
            .unwrap_or_else(|| "workers are being created".into()),
        Ownership::Leftover => "the previous group's workers are still terminating".into(),
        Ownership::Foreign => name_conflict("StatefulSet", &workers.metadata).into(),
    }
}

/// Explains why the controller has not created the worker StatefulSet.
fn no_worker_sts(snapshot: &Snapshot, leader: &lws_model::Pod) -> Reason {
    if let Some(topology) = state::exclusive_topology(&leader.meta.annotations) {
        let node = &leader.node;
        if !leader.is_bound() {
            return "workers are waiting for the leader to be scheduled (exclusive placement)"
                .into();
        }
        let found = snapshot.node(node);
        if found.is_some_and(|found| !found.labels().contains_key(topology)) {
            return format!(
                "workers are waiting for the leader's node {node} to have the label {topology}"
            )
            .into();
        }
    }
    if GroupView::of_leader(leader).waits_for_leader(snapshot.lws.spec.startup_policy()) {
        return "workers are waiting for the leader to be ready (startupPolicy LeaderReady)".into();
    }
    let messages = warnings(&snapshot.events, &snapshot.lws.metadata);
    let failures = ["FailedCreate", "PodGroupCreateFailed", "APINotAvailable"];
    match failures.iter().find_map(|reason| messages.get(reason)) {
        Some(message) => Reason::of_denial("workers cannot be created", message),
        None => "workers are not created yet".into(),
    }
}

/// Explains why a pod is not ready. The checks follow the stages of its startup, so that the
/// earliest stage that failed is reported, and not its consequences.
pub fn pod(snapshot: &Snapshot, pod: &Pod) -> Option<Reason> {
    let cached = as_cached(pod)?;
    let status = pod.status.clone().unwrap_or_default();
    if cached.meta.is_terminating() {
        return Some(terminating(snapshot, pod, &cached).into());
    }
    if cached.is_gated() {
        let reason =
            wait_reason(snapshot, pod).unwrap_or("the controller has reported no reason yet");
        return Some(format!("gated: {reason}").into());
    }
    // Check the node first, because the status of a pod on a lost node is out of date.
    if let Some(text) = node_problem(snapshot, pod) {
        return Some(text.into());
    }
    // Do not report a missing pod sandbox yet. In the pod's status it looks like an image pull, so
    // the checks below use the pod's events.
    if let Some(cause) = Cause::of(&cached)
        && cause != Cause::NoSandbox
    {
        // For an unschedulable pod, show the scheduler's full message, which includes the node
        // counts.
        let text = match (&cause, condition(&status, "PodScheduled")) {
            (Cause::Unschedulable(_), Some(found)) => {
                format!(
                    "not scheduled: {}",
                    found.message.as_deref().unwrap_or_default()
                )
            }
            _ => cause.describe(&cached),
        };
        return Some(Reason::of_pod(cause, text));
    }
    let text = unscheduled(pod, &cached)
        .or_else(|| exited_container(&status))
        .or_else(|| unready(&cached, &status))
        .unwrap_or_else(|| not_started(snapshot, pod));
    Some(text.into())
}

/// Names a device of `pod` that its kubelet reports as Unhealthy, even if the pod works.
fn unhealthy_device(pod: &Pod) -> Option<String> {
    let mut containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    containers.find(|it| it.allocated_resources_status.is_some())?;
    let pod = as_cached(pod)?;
    Some(format!(
        "device {} of pod {} on node {} is reported as Unhealthy. lws does not delete pods for \
         this reason",
        pod.unhealthy_device.as_ref()?,
        pod.key().name,
        pod.node
    ))
}

fn terminating(snapshot: &Snapshot, pod: &Pod, cached: &lws_model::Pod) -> String {
    if pod.finalizers().iter().any(|it| it == EXHAUSTED_FINALIZER) {
        // The finalizer keeps the pods of a group that exceeded `maxGroupRestarts`.
        return "kept for inspection".to_owned();
    }
    if cached.awaits_only_finalizers && !pod.finalizers().is_empty() {
        return format!(
            "terminating, and held by the finalizer {}",
            pod.finalizers().join(", ")
        );
    }
    match node_problem(snapshot, pod) {
        Some(node) => {
            format!("stuck terminating because {node}; see docs/troubleshooting/stuck.md")
        }
        None => "terminating".to_owned(),
    }
}

/// Returns the message of the latest event that explains why a leader still has its scheduling
/// gate.
fn wait_reason<'a>(snapshot: &'a Snapshot, leader: &Pod) -> Option<&'a str> {
    let explains_wait = |event: &&Event| {
        let reason = event.reason.as_deref().unwrap_or_default();
        let related = event.related.as_ref();
        ([WAITING, DEFERRED].contains(&reason) || BLOCKED_REASONS.contains(&reason))
            && related.is_some_and(|pod| pod.uid == leader.metadata.uid)
    };
    let events = events_for(&snapshot.events, &snapshot.lws.metadata);
    events.into_iter().rfind(explains_wait)?.message.as_deref()
}

/// Returns advice for a pod that has no scheduling gate and no node, and that no scheduler has
/// considered yet.
fn unscheduled(pod: &Pod, cached: &lws_model::Pod) -> Option<String> {
    if cached.is_bound() || cached.phase == Phase::Failed {
        return None;
    }
    let spec = pod.spec.as_ref()?;
    let scheduler = spec
        .scheduler_name
        .as_deref()
        .unwrap_or("default-scheduler");
    let advice = match pod.annotations().get(annotation::VOLCANO_GROUP_NAME) {
        Some(group) => format!("it is running, and that PodGroup {group} and its queue exist"),
        None => "it is running".to_owned(),
    };
    Some(format!(
        "not scheduled: the scheduler {scheduler} has not considered the pod; check that {advice}"
    ))
}

/// Describes the first container that has failed.
fn exited_container(status: &PodStatus) -> Option<String> {
    let init = status.init_container_statuses.iter().flatten();
    let mut containers = init.chain(status.container_statuses.iter().flatten());
    containers.find_map(|container| {
        let exit = container.state.as_ref()?.terminated.as_ref();
        let exit = exit.filter(|exit| exit.exit_code != 0)?;
        let (name, reason) = (&container.name, exit.reason.as_deref().unwrap_or_default());
        Some(format!(
            "container {name} exited with code {} ({reason})",
            exit.exit_code
        ))
    })
}

fn node_problem(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let name = node_name(pod)?;
    let Some(node) = snapshot.node(name) else {
        // An empty list means that the user cannot list nodes.
        if snapshot.nodes.is_empty() {
            return None;
        }
        return Some(format!("node {name} no longer exists"));
    };
    let conditions = node.status.as_ref()?.conditions.as_ref()?;
    let ready = conditions
        .iter()
        .find(|condition| condition.type_ == "Ready")?;
    if ready.status == "True" {
        return None;
    }
    Some(format!("node {name} is not ready"))
}

fn unready(pod: &lws_model::Pod, status: &PodStatus) -> Option<String> {
    if pod.phase == Phase::Failed {
        let details = [&status.reason, &status.message].map(Option::as_deref);
        let details = Vec::from_iter(details.into_iter().flatten());
        return Some(format!("failed: {}", details.join(": ")));
    }
    if pod.containers_ready && pod.has_group_gate && pod.group_ready != Some(true) {
        return Some("waiting for the rest of the group to be ready".to_owned());
    }
    if pod.containers_ready {
        return Some("containers are ready, but the pod's Ready condition is not True".to_owned());
    }
    let mut containers = status.container_statuses.iter().flatten();
    let unready = containers.find(|container| !container.ready)?;
    unready.state.as_ref()?.running.as_ref()?;
    Some(format!(
        "container {} is running but not ready",
        unready.name
    ))
}

fn not_started(snapshot: &Snapshot, pod: &Pod) -> String {
    match warnings(&snapshot.events, &pod.metadata).last_key_value() {
        Some((reason, message)) => format!("{reason}: {message}"),
        None => "containers are being created".to_owned(),
    }
}

/// Returns the latest `FailedCreate` message of a workload.
fn create_failure(snapshot: &Snapshot, workload: &ObjectMeta) -> Option<Reason> {
    warnings(&snapshot.events, workload)
        .get("FailedCreate")
        .copied()
        .map(describe_create_failure)
}

fn describe_create_failure(message: &str) -> Reason {
    let what = if let Some(WebhookFailure::CallFailed(_)) = WebhookFailure::from_message(message) {
        "a webhook is failing (run `kubectl lws doctor`)"
    } else if ApiDenial::from_message(message).exceeds_quota() {
        "resource quota exceeded"
    } else {
        "pods cannot be created"
    };
    Reason::of_denial(what, message)
}

fn name_conflict(kind: &str, meta: &ObjectMeta) -> String {
    let name = meta.name.as_deref().unwrap_or_default();
    let owners = meta.owner_references.as_deref().unwrap_or_default();
    let ownership = match owners.iter().find(|owner| owner.controller == Some(true)) {
        Some(owner) => format!("belongs to {} {}", owner.kind, owner.name),
        None => "has no controller".to_owned(),
    };
    format!("{kind} {name} already exists and {ownership}; delete it or rename the LeaderWorkerSet")
}
