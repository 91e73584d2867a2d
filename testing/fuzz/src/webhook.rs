//! Calls the admission code as the webhook server does.

use anyhow::{Context, Result, ensure};
use json_patch::Patch;
use lws_admission::pod;
use lws_api::names::label;
use lws_model::{Capabilities, DomainSupport, SchedulerProvider, ServedKinds, decode};
use serde_json::{Value, json};

/// The namespace of all requests.
pub(crate) const NAMESPACE: &str = "default";

/// The size limit of a patch: 1 MiB of additions, the list items that they move, and JSON paths.
const MAX_PATCH_BYTES: usize = 8 << 20;

/// Returns the configurations without a gang scheduler and with each provider.
pub(crate) fn capability_sets() -> [Capabilities; 3] {
    let with = |provider, workload| Capabilities {
        workload_aware_scheduling: true,
        scheduler_provider: Some(provider),
        served: ServedKinds {
            workload,
            pod_group: true,
        },
        compute_domains: DomainSupport::Served,
        ..Capabilities::default()
    };
    [
        Capabilities::default(),
        with(SchedulerProvider::Kubernetes, true),
        with(SchedulerProvider::Volcano, false),
    ]
}

/// Returns the mutated pod or the denial. Checks that the mutation is idempotent.
pub(crate) fn admit(
    pod: &Value,
    capabilities: &Capabilities,
) -> Result<Result<Value, pod::Denial>> {
    let mutate = |pod| {
        let request = pod::PodRequest {
            pod,
            namespace: NAMESPACE,
            random: 7,
            needs_readiness_gate: false,
            avoided_nodes: &Default::default(),
        };
        pod::mutate(&request, capabilities)
    };
    let admitted = match mutate(pod) {
        Ok(patch) => patched(pod, patch)?,
        Err(denial) => return Ok(Err(denial)),
    };
    let again = mutate(&admitted);
    // A pod named `*-0` without a worker index label becomes a leader, so a second admission treats
    // it differently. The controllers create no such pod.
    let is_leader = |pod: &Value| {
        let labels = pod.pointer("/metadata/labels");
        labels.and_then(|labels| labels.get(label::WORKER_INDEX)) == Some(&json!("0"))
    };
    ensure!(
        again == Ok(None) || is_leader(pod) != is_leader(&admitted),
        "an admitted pod is changed again: {again:?}"
    );
    Ok(Ok(admitted))
}

fn patched(object: &Value, patch: Option<Patch>) -> Result<Value> {
    let mut object = object.clone();
    if let Some(patch) = patch {
        let bytes = serde_json::to_vec(&patch)?.len();
        ensure!(bytes <= MAX_PATCH_BYTES, "the patch has {bytes} bytes");
        json_patch::patch(&mut object, &patch).context("the patch does not apply")?;
    }
    Ok(object)
}

/// Parses JSON as the manager does, which truncates deep nesting.
pub(crate) fn parse(bytes: &[u8]) -> Option<Value> {
    decode::parse(std::str::from_utf8(bytes).ok()?).ok()
}
