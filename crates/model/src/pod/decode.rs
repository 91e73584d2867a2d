//! Extracts the cached fields from a pod of the API server.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use lws_api::names::{COMPUTE_DOMAIN_CLAIM, GROUP_READY, REPLACEMENT_GATE, TPU_RESOURCE};
use serde_json::value::RawValue;

use super::conditions::{DISRUPTION_TARGET, TERMINATION_TARGET};
use super::restart::{is_sidecar, restarts};
use super::{Phase, Pod, accelerators};
use crate::state::compute_domain::is_valid_name;
use crate::text::truncate;
use crate::{
    AwaitedClaim, BlockedContainer, Meta, PartialReadiness, PodConditions, SchedulerReport, state,
    wire,
};

const DEFAULT_GRACE_PERIOD_SECONDS: u32 = 30;
/// The message of a failed pod is truncated to this many characters, to bound the cache's memory.
/// The cause is at its start.
const MAX_FAILURE_MESSAGE_CHARS: usize = 256;
/// The size limit, in bytes, for the cached terms of a pod's preferred node affinity.
const MAX_NODE_PREFERENCES_BYTES: usize = 4096;

impl From<wire::WirePod> for Pod {
    fn from(pod: wire::WirePod) -> Self {
        let spec = pod.spec.unwrap_or_default();
        let status = pod.status.unwrap_or_default();
        let reported = |kind: &str| status.conditions.iter().flatten().find(|c| c.type_ == kind);
        let condition = |kind: &str| reported(kind).filter(|c| c.status == "True");
        let mut conditions = status.conditions.iter().flatten();
        let unscheduled = conditions.find(|c| c.type_ == "PodScheduled" && c.status == "False");
        let failure = unscheduled.filter(|c| c.reason.as_deref() != Some("SchedulingGated"));
        let conditions = PodConditions::new(status.conditions.as_deref().unwrap_or_default());
        let removal = condition(DISRUPTION_TARGET).or(condition(TERMINATION_TARGET));
        let disruption = removal.and_then(|c| c.reason.clone());
        // The channel of a ComputeDomain is no scarce device.
        let mut device_claims = spec.resource_claims.iter().flatten();
        let claims_devices = device_claims.any(|it| it.name != COMPUTE_DOMAIN_CLAIM);
        let phase = phase(status.phase.as_deref());
        Self {
            restarts: restarts(&spec, &status, phase),
            blocked_container: BlockedContainer::first(&status),
            running_init_container: running_init_container(&spec, &status),
            unhealthy_device: unhealthy_device(&status),
            awaited_claim: AwaitedClaim::of(&spec, &status, failure.is_some()),
            partial_readiness: PartialReadiness::new(&spec, &status),
            is_rejected: removal.is_none() && is_rejected(&status),
            failure_message: failure_message(&status),
            has_group_gate: spec
                .readiness_gates
                .iter()
                .flatten()
                .any(|gate| gate.condition_type == GROUP_READY),
            claims: claims(&pod.metadata.meta, &spec),
            compute_domain: compute_domain(&pod.metadata.meta, &spec),
            awaits_only_finalizers: pod.metadata.object_meta.deletion_grace_period_seconds
                == Some(0),
            meta: pod.metadata.meta,
            requests_tpus: requests_tpus(&spec),
            accelerators: accelerators::count(&spec),
            node_preferences: node_preferences(&spec),
            hostname: spec.hostname.unwrap_or_default().into(),
            subdomain: spec.subdomain.unwrap_or_default().into(),
            nominated_node: match spec.node_name.as_deref() {
                None | Some("") => status
                    .nominated_node_name
                    .as_deref()
                    .unwrap_or_default()
                    .into(),
                Some(_) => Box::default(),
            },
            node: spec.node_name.unwrap_or_default().into(),
            gates: spec
                .scheduling_gates
                .into_iter()
                .flatten()
                .map(|gate| gate.name.into())
                .collect(),
            scheduling_group: spec
                .scheduling_group
                .and_then(|group| group.pod_group_name)
                .unwrap_or_default()
                .into(),
            phase,
            ready: condition("Ready").is_some(),
            ready_transition: reported("Ready")
                .and_then(|c| Some(c.last_transition_time.as_ref()?.0)),
            containers_ready: condition("ContainersReady").is_some(),
            unschedulable_since: unscheduled
                .filter(|c| c.reason.as_deref() == Some("Unschedulable"))
                .and_then(|c| Some(c.last_transition_time.as_ref()?.0)),
            scheduling_failed: failure.is_some(),
            scheduler_report: failure
                .and_then(|c| c.message.as_deref())
                .map(|message| Box::new(SchedulerReport::parse(message, claims_devices))),
            group_ready: reported(GROUP_READY).map(|c| c.status == "True"),
            conditions,
            priority: spec.priority.unwrap_or_default(),
            grace_period_seconds: spec
                .termination_grace_period_seconds
                .map_or(DEFAULT_GRACE_PERIOD_SECONDS, |seconds| {
                    seconds.max(0).try_into().unwrap_or(u32::MAX)
                }),
            reason: status
                .reason
                .clone()
                .filter(|r| !r.is_empty())
                .or(disruption)
                .unwrap_or_default()
                .into(),
        }
    }
}

fn running_init_container(spec: &wire::PodSpec, status: &wire::PodStatus) -> Option<Box<str>> {
    let all = status.init_container_statuses.iter().flatten();
    let mut running = all.filter(|it| it.state.as_ref().is_some_and(|it| it.running.is_some()));
    let container = running.find(|it| !is_sidecar(spec, &it.name))?;
    Some(container.name.as_str().into())
}

fn unhealthy_device(status: &wire::PodStatus) -> Option<Box<str>> {
    let containers = [&status.init_container_statuses, &status.container_statuses];
    let containers = containers.into_iter().flatten().flatten();
    let resources = containers.flat_map(|it| it.allocated_resources_status.iter().flatten());
    let mut devices = resources.flat_map(|it| it.resources.iter().flatten());
    let device = devices.find(|it| it.health.as_deref() == Some("Unhealthy"))?;
    Some(truncate(&device.resource_id).into())
}

fn claims(meta: &Meta, spec: &wire::PodSpec) -> Box<[Box<str>]> {
    if !meta.is_terminating() {
        return Box::default();
    }
    let mut names = Vec::new();
    for volume in spec.volumes.iter().flatten() {
        if let Some(source) = &volume.persistent_volume_claim {
            names.push(source.claim_name.as_str().into());
        } else if volume.ephemeral.is_some() {
            // Kubernetes names the claim of an ephemeral volume after the pod and the volume.
            names.push(format!("{}-{}", meta.key.name, volume.name).into());
        }
    }
    names.into()
}

fn compute_domain(meta: &Meta, spec: &wire::PodSpec) -> Box<str> {
    let mut claims = spec.resource_claims.iter().flatten();
    claims
        .find(|claim| claim.name == COMPUTE_DOMAIN_CLAIM)
        .and_then(|channel| channel.resource_claim_template_name.as_deref())
        .filter(|name| is_valid_name(name))
        .or_else(|| state::compute_domain::name(meta))
        .unwrap_or_default()
        .into()
}

fn node_preferences(spec: &wire::PodSpec) -> Option<Box<str>> {
    let mut gates = spec.scheduling_gates.iter().flatten();
    if !gates.any(|gate| gate.name == REPLACEMENT_GATE) {
        return None;
    }
    let affinity = spec.affinity.as_ref();
    let terms = affinity.and_then(|it| it.node_affinity.as_ref()?.preferred.as_ref());
    let terms: Vec<&RawValue> = serde_json::from_str(terms.map_or("[]", |it| it.get())).ok()?;
    let (mut kept, mut bytes_left) = (Vec::new(), MAX_NODE_PREFERENCES_BYTES);
    for term in terms {
        if let Some(rest) = bytes_left.checked_sub(term.get().len()) {
            kept.push(term.get());
            bytes_left = rest;
        }
    }
    Some(format!("[{}]", kept.join(",")).into())
}

fn phase(text: Option<&str>) -> Phase {
    match text {
        None | Some("" | "Pending") => Phase::Pending,
        Some("Running") => Phase::Running,
        Some("Succeeded") => Phase::Succeeded,
        Some("Failed") => Phase::Failed,
        Some(_) => Phase::Unknown,
    }
}

fn failure_message(status: &wire::PodStatus) -> Box<str> {
    match (phase(status.phase.as_deref()), &status.message) {
        (Phase::Failed, Some(text)) => text
            .trim()
            .chars()
            .take(MAX_FAILURE_MESSAGE_CHARS)
            .collect(),
        _ => Box::default(),
    }
}

/// Returns whether the kubelet refused to run the pod. Rejections have no fixed list of reasons, so
/// a failed pod counts as rejected unless its reason is known to mean something else.
fn is_rejected(status: &wire::PodStatus) -> bool {
    if phase(status.phase.as_deref()) != Phase::Failed {
        return false;
    }
    match status.reason.as_deref() {
        // A deleted pod fails without a reason when its containers exit. That is not a rejection.
        None | Some("") => false,
        // These reasons are not rejections, because the kubelet gives them only to pods that it has
        // admitted.
        Some("DeadlineExceeded" | "NodeLost" | "Preempting" | "Terminated") => false,
        // A node under pressure uses this reason both to evict running pods and to reject new ones.
        // A rejected pod has no container statuses.
        Some("Evicted") => status.container_statuses.iter().flatten().next().is_none(),
        Some(_) => true,
    }
}

fn requests_tpus(spec: &wire::PodSpec) -> bool {
    let has_tpus = |list: Option<&BTreeMap<String, Quantity>>| {
        list.and_then(|l| l.get(TPU_RESOURCE))
            .is_some_and(|amount| is_positive(&amount.0))
    };
    let containers = spec.containers.iter().chain(&spec.init_containers);
    containers
        .flatten()
        .filter_map(|c| c.resources.as_ref())
        .any(|r| has_tpus(r.limits.as_ref()) || has_tpus(r.requests.as_ref()))
}

/// Returns whether a resource quantity has a non-zero digit before its suffix or exponent.
pub fn is_positive(quantity: &str) -> bool {
    let mut number = quantity
        .chars()
        .take_while(|c| c.is_ascii_digit() || matches!(c, '+' | '-' | '.'));
    number.any(|c| matches!(c, '1'..='9'))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{decode, pod_with_status as pod};
    use crate::wire::WirePod;

    #[test]
    fn group_ready_is_unknown_until_it_is_written() {
        let with = |conditions: Value| pod(json!({"conditions": conditions})).group_ready;
        let written = |status: &str| json!([{"type": GROUP_READY, "status": status}]);
        assert_eq!(with(json!([{"type": "Ready", "status": "True"}])), None);
        assert_eq!(with(written("True")), Some(true));
        assert_eq!(with(written("False")), Some(false));
    }

    #[test]
    fn status_reason_takes_precedence_over_disruption_target() {
        let disrupted = json!([{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]);
        for (reason, expected) in [
            (None, "PreemptionByScheduler"),
            (Some("Evicted"), "Evicted"),
        ] {
            let pod = pod(json!({"reason": reason, "conditions": disrupted}));
            assert_eq!(&*pod.reason, expected);
        }
    }

    #[test]
    fn recognizes_non_zero_quantities() {
        for (amount, positive) in [
            ("4", true),
            ("+1k", true),
            ("10", true),
            ("0.5", true),
            ("", false),
            ("0", false),
            ("0.0", false),
            ("0e3", false),
            ("-0Mi", false),
        ] {
            assert_eq!(is_positive(amount), positive, "{amount}");
        }
    }

    #[test]
    fn detects_tpus_in_containers_and_init_containers() {
        let resources = |kind: &str| json!({"name": "c", "resources": {kind: {TPU_RESOURCE: "1"}}});
        for (spec, has_tpus) in [
            (json!({"containers": [resources("limits")]}), true),
            (
                json!({"containers": [{"name": "a"}, resources("requests")]}),
                true,
            ),
            (
                json!({"containers": [], "initContainers": [resources("limits")]}),
                true,
            ),
            (
                json!({"containers": [{"name": "a", "resources": {"limits": {"cpu": "1"}}}]}),
                false,
            ),
            (
                json!({"containers": [], "ephemeralContainers": [resources("limits")]}),
                false,
            ),
        ] {
            let pod: Pod = decode::<WirePod, _>(json!({"spec": spec}));
            assert_eq!(pod.requests_tpus, has_tpus, "{spec}");
        }
    }
}
