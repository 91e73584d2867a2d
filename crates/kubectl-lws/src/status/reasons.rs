//! Explains why a LeaderWorkerSet, group or pod is not ready.
//!
//! Each object reports only its direct cause. For example, a group reports that its workers wait
//! for the leader, and the leader pod reports why it is unschedulable.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, Pod, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::ResourceExt;
use lws_api::leaderworkerset::{GroupIdentity, StartupPolicy, SubdomainPolicy};
use lws_api::names::{EXHAUSTED_FINALIZER, GROUP_READY, REPLACEMENT_GATE, annotation, label};
use lws_core::controllers::awaited_domain::BLOCKED_REASONS;
use lws_core::disruption::budget::{BUDGET_MANAGED, DISRUPTION_PROTECTED};
use lws_core::disruption::eviction::EVICTION_REFUSED;
use lws_core::faulty_nodes::explain_suspects;
use lws_core::model;
use lws_core::model::state::{compute_domain, yields};
use lws_core::model::{Cause, Lws, Meta, SCHEDULER_REPORT, state, wire};
use lws_core::plan::denial::{ApiDenial, WebhookFailure};
use lws_core::plan::scheduling_gate::{DEFERRED, WAITING};
use lws_core::resources::service::explain_unusable;
use lws_core::status::conditions::{
    NODE_LOST, PODS_STUCK, PROGRESSING, RECREATION_DELAYED, REPLICA_FAILURE, STALLED,
    UNSCHEDULABLE, find, find_true,
};
use lws_core::status::progress::DEADLINE_EXCEEDED;
use lws_core::status::template_check::TEMPLATE_REJECTED;

use super::reason::Reason;
use super::snapshot::{Snapshot, condition, events_for, is_leader, is_ready, node_name, warnings};
use crate::objects::{is_controlled_by, label_value, last_observed};
use crate::output::shortened;
use crate::rollout::pause::describe_stop;

/// Prefix of Kueue's scheduling gates.
const KUEUE_GATES: &str = "kueue.x-k8s.io/";
/// The condition that reports whether the gang scheduling objects exist.
const WORKLOAD_SCHEDULING: &str = "WorkloadSchedulingCreated";
/// The age up to which a refused eviction is shown. The manager updates a repeated event every 5
/// minutes.
const RECENT_REFUSAL: SignedDuration = SignedDuration::from_mins(6);

/// Returns the problems that affect the whole LeaderWorkerSet.
pub fn lws(snapshot: &Snapshot) -> Vec<Reason> {
    let name = snapshot.lws.name_any();
    let mut reasons: Vec<Reason> = Vec::new();
    if snapshot.lws.metadata.deletion_timestamp.is_some() {
        reasons.push("the LeaderWorkerSet is being deleted".into());
    }
    reasons.extend(kept_by_finalizer("LeaderWorkerSet", &snapshot.lws.metadata));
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
        reasons.extend(kept_by_finalizer(kind, meta));
    }
    match workload {
        Some((kind, meta)) if !is_controlled_by(meta, &snapshot.lws.metadata) => {
            reasons.push(name_conflict(kind, meta).into())
        }
        Some((_, meta)) if has_missing_leaders(snapshot) => {
            reasons.extend(create_failure(snapshot, meta))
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
    // Failed creations are reported with the object that is missing.
    if let Some(condition) = find_true(snapshot.conditions(), REPLICA_FAILURE)
        && condition.reason == "FailedUpdate"
    {
        reasons.push(Reason::of_condition(condition));
    }
    // A missing claim is reported with its pods.
    let lacks_claim = |pod| matches!(cause(pod), Some((Cause::Claim(_), _)));
    if let Some(condition) = find_true(snapshot.conditions(), PROGRESSING)
        && condition.reason == UNSCHEDULABLE
        && !snapshot.pods.iter().any(lacks_claim)
    {
        reasons.push(without_scheduler_report(&condition.message).into());
    }
    let mut others = Vec::from_iter(yielding(snapshot));
    others.extend(service_conflict(snapshot));
    others.extend(groups_without_domain(snapshot));
    if let Some(status) = &snapshot.lws.status {
        others.extend(explain_suspects(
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

/// Returns the error for which the API server has rejected the dry run of the template.
fn rejected_template(snapshot: &Snapshot) -> Option<Reason> {
    let stalled = find_true(snapshot.conditions(), STALLED)?;
    (stalled.reason == TEMPLATE_REJECTED).then(|| Reason::of_condition(stalled))
}

/// Shortens the message of a condition by the scheduler's own, which is shown with the pods.
pub fn without_scheduler_report(message: &str) -> String {
    match message.split_once(SCHEDULER_REPORT) {
        Some((advice, _)) => advice.trim_end_matches(". ").to_owned(),
        None => message.to_owned(),
    }
}

/// Explains which groups have yielded their nodes, or why none does for now.
fn yielding(snapshot: &Snapshot) -> Option<String> {
    let lws = Lws::from(snapshot.lws.clone());
    let yielded: Vec<_> = yields::in_round(&lws, snapshot.now)
        .map(|yielded| yielded.group.as_str())
        .collect();
    if !yielded.is_empty() {
        return Some(format!(
            "group(s) {} yielded their nodes; their replacements are gated until no other group can yield",
            yielded.join(", ")
        ));
    }
    let end = yields::backoff_end(&lws, snapshot.now)?;
    Some(format!(
        "yielding completed no group in the last {} round(s); no group yields for {}s",
        yields::read(&lws)?.unsuccessful_rounds,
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
        "{groups} group(s) have no ComputeDomain, which needs the feature gate AutoComputeDomain, \
         a container with GPUs, and a rollout since both"
    ))
}

/// Explains why workers cannot use a Service of another tool that has the name of the set.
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
    let service = model::Service::from(service.clone());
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

/// Explains why a group is exhausted or is missing pods.
pub fn group(snapshot: &Snapshot, index: &str, pods: &[&Pod], size: usize) -> Vec<Reason> {
    let mut reasons = Vec::new();
    reasons.extend(lingering_worker_sts(snapshot, index));
    let Some(leader) = pods.iter().find(|pod| is_leader(pod)) else {
        reasons.push("no leader pod".into());
        return reasons;
    };
    let meta = Meta::filtered(&leader.metadata);
    if state::is_exhausted(&meta) {
        let name = snapshot.lws.name_any();
        let namespace = snapshot.lws.namespace().unwrap_or_default();
        // The command is short and has a line of its own, so that it can be copied.
        let index = shortened(index);
        return vec![
            "restart limit exhausted; pods are kept for inspection".into(),
            format!("to recreate it: kubectl lws recover {name} {index} -n {namespace}").into(),
        ];
    }
    if state::is_recreate_pending(&meta) {
        reasons.push("failed; will be recreated after the restart backoff".into());
    }
    if state::UnreadyRecord::read(&meta).is_some_and(|record| record.is_delayed)
        && !meta.is_terminating()
    {
        let field = if state::was_ready(&meta) {
            "unreadyDeadlineSeconds"
        } else {
            "startupDeadlineSeconds"
        };
        reasons.push(format!("exceeded {field}; waits in a queue to be recreated").into());
    }
    if pods.len() < size {
        reasons.push(missing_workers(snapshot, leader));
    }
    reasons
}

/// Names the finalizers that keep the deleted worker StatefulSet of a group.
fn lingering_worker_sts(snapshot: &Snapshot, index: &str) -> Option<Reason> {
    let name = snapshot.lws.name_any();
    snapshot
        .stateful_sets
        .iter()
        .map(|sts| &sts.metadata)
        .filter(|meta| label_value(meta, label::NAME) == name)
        .filter(|meta| label_value(meta, label::GROUP_INDEX) == index)
        .find_map(|meta| kept_by_finalizer("StatefulSet", meta))
}

/// Names the finalizers of a terminating object, if only those of other programs remain.
fn kept_by_finalizer(kind: &str, meta: &ObjectMeta) -> Option<Reason> {
    if !Meta::filtered(meta).stalls_collection() {
        return None;
    }
    let name = meta.name.as_deref()?;
    let finalizers = meta.finalizers.as_ref()?.join(", ");
    Some(format!("{kind} {name} is terminating, and kept by the finalizer {finalizers}").into())
}

/// Returns whether another group will take this leader's index. A Hash key is never reused.
fn will_be_recreated(snapshot: &Snapshot, leader: &Pod) -> bool {
    let lws = &snapshot.lws;
    let index = label_value(&leader.metadata, label::GROUP_INDEX).parse::<i32>();
    lws.metadata.deletion_timestamp.is_none()
        && lws.spec.group_identity() == GroupIdentity::Ordinal
        && index.is_ok_and(|index| index < lws.spec.replicas())
}

/// Explains why a group has fewer pods than its size.
fn missing_workers(snapshot: &Snapshot, leader: &Pod) -> Reason {
    let name = leader.name_any();
    if leader.metadata.deletion_timestamp.is_some() {
        let outcome = if will_be_recreated(snapshot, leader) {
            "will be recreated"
        } else {
            "is being removed"
        };
        return format!("the leader is terminating; the group {outcome}").into();
    }
    match worker_sts(snapshot, leader) {
        Some(workers) if is_controlled_by(&workers.metadata, &leader.metadata) => {
            create_failure(snapshot, &workers.metadata)
                .unwrap_or_else(|| "workers are being created".into())
        }
        Some(workers) if belongs_to_previous_leader(&workers.metadata, &name) => {
            "the previous group's workers are still terminating".into()
        }
        Some(workers) => name_conflict("StatefulSet", &workers.metadata).into(),
        None => no_worker_sts(snapshot, leader),
    }
}

/// Finds the worker StatefulSet, which is named after the leader's hostname. Pre-releases of
/// kubernetes-sigs/lws used the pod name, so that name takes precedence if this leader controls it.
fn worker_sts<'a>(snapshot: &'a Snapshot, leader: &Pod) -> Option<&'a StatefulSet> {
    let name = leader.name_any();
    let hostname = leader
        .spec
        .as_ref()
        .and_then(|spec| spec.hostname.as_ref())
        .filter(|hostname| !hostname.is_empty());
    let named_after_pod = snapshot
        .stateful_set(&name)
        .filter(|object| is_controlled_by(&object.metadata, &leader.metadata));
    named_after_pod.or_else(|| snapshot.stateful_set(hostname.unwrap_or(&name)))
}

fn belongs_to_previous_leader(meta: &ObjectMeta, leader: &str) -> bool {
    meta.deletion_timestamp.is_some()
        || meta
            .owner_references
            .iter()
            .flatten()
            .any(|owner| owner.kind == "Pod" && owner.name == leader)
}

/// Explains why the controller has not created the worker StatefulSet.
fn no_worker_sts(snapshot: &Snapshot, leader: &Pod) -> Reason {
    if let Some(topology) = state::exclusive_topology(leader.annotations()) {
        let Some(node) = node_name(leader) else {
            return "workers are waiting for the leader to be scheduled (exclusive placement)"
                .into();
        };
        let found = snapshot.node(node);
        if found.is_some_and(|found| !found.labels().contains_key(topology)) {
            return format!(
                "workers are waiting for the leader's node {node} to have the label {topology}"
            )
            .into();
        }
    }
    if waits_for_leader(snapshot, leader) {
        return "workers are waiting for the leader to be ready (startupPolicy LeaderReady)".into();
    }
    let messages = warnings(&snapshot.events, &snapshot.lws.metadata);
    let failure = messages.get("FailedCreate").copied();
    match failure.or_else(|| pod_group_failure(snapshot)) {
        Some(message) => Reason::of_denial("workers cannot be created", message),
        None => "workers are not created yet".into(),
    }
}

/// Returns whether `startupPolicy: LeaderReady` is blocking the workers.
///
/// Unlike [`model::GroupView::waits_for_leader`], this reads the statuses of the containers, as the
/// reasons of the leader pod do, and counts a terminating leader without the gate as unready.
fn waits_for_leader(snapshot: &Snapshot, leader: &Pod) -> bool {
    let spec = &snapshot.lws.spec;
    if spec.startup_policy() != StartupPolicy::LeaderReady {
        return false;
    }
    // A readiness gate can keep the leader unready until its workers are ready. The controller
    // then waits only for the leader's containers.
    if has_group_ready_gate(leader) || spec.group_identity() == GroupIdentity::Hash {
        return !leader.status.as_ref().is_some_and(are_containers_ready);
    }
    !is_ready(leader)
}

/// Returns whether a readiness gate keeps the pod unready until its whole group is ready.
fn has_group_ready_gate(pod: &Pod) -> bool {
    let gates = pod
        .spec
        .as_ref()
        .and_then(|spec| spec.readiness_gates.as_deref());
    gates
        .unwrap_or_default()
        .iter()
        .any(|gate| gate.condition_type == GROUP_READY)
}

/// Explains why a pod is not ready. The checks follow the stages of its startup, so that the
/// earliest stage that failed is reported, and not its consequences.
pub fn pod(snapshot: &Snapshot, pod: &Pod) -> Option<Reason> {
    let status = pod.status.clone().unwrap_or_default();
    if pod.metadata.deletion_timestamp.is_some() {
        return Some(terminating(snapshot, pod).into());
    }
    // The status of a pod on a lost node is out of date.
    if let Some(text) = gated(snapshot, pod).or_else(|| node_problem(snapshot, pod)) {
        return Some(text.into());
    }
    // Only the pod's events tell a missing sandbox from an image pull.
    if let Some((cause, description)) = cause(pod)
        && cause != Cause::NoSandbox
    {
        // The scheduler's own message also has the counts, and the nodes that the pod cannot use.
        let text = match (&cause, condition(&status, "PodScheduled")) {
            (Cause::Unschedulable(_), Some(found)) => {
                format!(
                    "not scheduled: {}",
                    found.message.as_deref().unwrap_or_default()
                )
            }
            _ => description,
        };
        return Some(Reason::of_pod(cause, text));
    }
    let text = unscheduled(pod, &status)
        .or_else(|| exited_container(&status))
        .or_else(|| unready(pod, &status))
        .unwrap_or_else(|| not_started(snapshot, pod));
    Some(text.into())
}

/// Returns the cause that the manager would find for `pod`, with its description.
fn cause(pod: &Pod) -> Option<(Cause, String)> {
    let pod = as_cached(pod)?;
    let cause = Cause::of(&pod)?;
    let description = cause.describe(&pod);
    Some((cause, description))
}

/// Converts a pod to the form in which the manager caches it.
pub fn as_cached(pod: &Pod) -> Option<model::Pod> {
    let decoded: wire::WirePod = serde_json::from_str(&serde_json::to_string(pod).ok()?).ok()?;
    Some(decoded.into())
}

/// Names a device of `pod` that its kubelet reports as Unhealthy, even if the pod works.
fn unhealthy_device(pod: &Pod) -> Option<String> {
    let mut containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    containers.find(|it| it.allocated_resources_status.is_some())?;
    let pod = as_cached(pod)?;
    Some(format!(
        "device {} of pod {} on node {} is reported as Unhealthy. lws deletes no pod for that",
        pod.unhealthy_device.as_ref()?,
        pod.key().name,
        pod.node
    ))
}

fn terminating(snapshot: &Snapshot, pod: &Pod) -> String {
    if pod
        .finalizers()
        .iter()
        .any(|finalizer| finalizer == EXHAUSTED_FINALIZER)
    {
        // The finalizer keeps the pods of a group that exceeded `maxGroupRestarts`.
        return "kept for inspection".to_owned();
    }
    if pod.metadata.deletion_grace_period_seconds == Some(0) && !pod.finalizers().is_empty() {
        return format!(
            "terminating, and kept by the finalizer {}",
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

fn gated(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let gates = pod.spec.as_ref()?.scheduling_gates.as_ref()?;
    let names: Vec<&str> = gates.iter().map(|gate| gate.name.as_str()).collect();
    let first = *names.first()?;
    Some(match first {
        _ if names.contains(&REPLACEMENT_GATE) => match wait_reason(snapshot, pod) {
            Some(reason) => format!("gated: {reason}"),
            None => "gated: the controller has reported no reason yet".to_owned(),
        },
        gate if gate.starts_with(KUEUE_GATES) => {
            format!("gated: waiting for Kueue to admit its group ({gate})")
        }
        _ => format!("gated by {}", names.join(", ")),
    })
}

/// Returns the latest reason that the controller has reported for the gate of a leader.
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

/// Explains why no scheduler has reported on a pod that has no node and no scheduling gate.
fn unscheduled(pod: &Pod, status: &PodStatus) -> Option<String> {
    if node_name(pod).is_some() || status.phase.as_deref() == Some("Failed") {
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

/// Returns the message of an event that reports why a PodGroup cannot be created.
fn pod_group_failure(snapshot: &Snapshot) -> Option<&str> {
    let messages = warnings(&snapshot.events, &snapshot.lws.metadata);
    ["PodGroupCreateFailed", "APINotAvailable"]
        .into_iter()
        .find_map(|reason| messages.get(reason).copied())
}

fn are_containers_ready(status: &PodStatus) -> bool {
    condition(status, "ContainersReady").is_some_and(|found| found.status == "True")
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

fn unready(pod: &Pod, status: &PodStatus) -> Option<String> {
    if status.phase.as_deref() == Some("Failed") {
        let details: Vec<&str> = [status.reason.as_deref(), status.message.as_deref()]
            .into_iter()
            .flatten()
            .collect();
        return Some(format!("failed: {}", details.join(": ")));
    }
    let is_group_unready = match condition(status, GROUP_READY) {
        Some(group_ready) => group_ready.status != "True",
        // A readiness gate without its condition counts as false.
        None => has_group_ready_gate(pod),
    };
    if is_group_unready && are_containers_ready(status) {
        return Some("waiting for the rest of the group to be ready".to_owned());
    }
    if are_containers_ready(status) {
        return Some("containers are ready, but the pod's Ready condition is not True".to_owned());
    }
    let unready = status
        .container_statuses
        .iter()
        .flatten()
        .find(|container| !container.ready)?;
    let is_running = unready
        .state
        .as_ref()
        .is_some_and(|state| state.running.is_some());
    if !is_running {
        return None;
    }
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
