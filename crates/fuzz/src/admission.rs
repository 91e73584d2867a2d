//! Fuzzes the admission of pods and sets, and checks that the controllers can run what it accepts.

use anyhow::{Context, Result, ensure};
use json_patch::Patch;
use lws_api::names::label;
use lws_core::admission::{disaggregatedset, lws, pod};
use lws_core::model::{Environment, ErrorList, FieldError, SchedulerProvider, ServedKinds, decode};
use serde_json::{Value, json};

use crate::controllers;

/// The namespace of all requests.
const NAMESPACE: &str = "default";

/// The budget for a patch: 1 MiB of additions, the shifted parts of the input, and JSON paths.
const MAX_PATCH_BYTES: usize = 8 << 20;

type Validator = fn(&Value, Option<&Value>, &Environment) -> ErrorList;

/// Returns the configurations without a gang scheduler and with each provider.
pub(crate) fn environments() -> [Environment; 3] {
    let with = |provider, workload| Environment {
        workload_aware_scheduling: true,
        scheduler_provider: Some(provider),
        served: ServedKinds {
            workload,
            pod_group: true,
        },
    };
    [
        Environment::default(),
        with(SchedulerProvider::Kubernetes, true),
        with(SchedulerProvider::Volcano, false),
    ]
}

/// Admits a pod.
pub(crate) fn pod(bytes: &[u8]) -> Result<()> {
    let Some(pod) = object(bytes) else {
        return Ok(());
    };
    for environment in environments() {
        if let Ok(admitted) = admit(&pod, &environment)? {
            keeps_containers(&pod, &admitted)?;
        }
    }
    Ok(())
}

/// Returns the mutated pod or the denial. Checks that the mutation is idempotent.
pub(crate) fn admit(pod: &Value, environment: &Environment) -> Result<Result<Value, pod::Denial>> {
    let mutate = |pod| {
        let request = pod::Request {
            pod,
            namespace: NAMESPACE,
            random: 7,
        };
        pod::mutate(&request, environment)
    };
    let admitted = match mutate(pod) {
        Ok(patch) => patched(pod, patch)?,
        Err(denial) => return Ok(Err(denial)),
    };
    let again = mutate(&admitted);
    // A pod named `*-0` without a worker index becomes a leader. The controllers create none.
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

/// Checks that admission changes only the environment variables of containers.
fn keeps_containers(pod: &Value, admitted: &Value) -> Result<()> {
    for list in ["/spec/containers", "/spec/initContainers"] {
        let without_env = |pod: &Value| {
            let mut containers = pod.pointer(list).cloned().unwrap_or_default();
            for container in containers.as_array_mut().into_iter().flatten() {
                container.as_object_mut().map(|fields| fields.remove("env"));
            }
            containers
        };
        ensure!(
            without_env(pod) == without_env(admitted),
            "{list} of the pod changed"
        );
    }
    Ok(())
}

/// Admits a LeaderWorkerSet, or an update given as `[new, old]`.
pub(crate) fn leader_worker_set(bytes: &[u8]) -> Result<()> {
    let Some((sent, old)) = request(bytes) else {
        return Ok(());
    };
    let set = patched(&sent, lws::mutate(&sent))?;
    let again = lws::mutate(&set);
    ensure!(again.is_none(), "a complete set is changed: {again:?}");
    check(&set, old.as_ref(), lws::validate)
}

/// Admits a DisaggregatedSet, or an update given as `[new, old]`.
pub(crate) fn disaggregated_set(bytes: &[u8]) -> Result<()> {
    let Some((set, old)) = request(bytes) else {
        return Ok(());
    };
    check(&set, old.as_ref(), disaggregatedset::validate)
}

/// Validates a set and reconciles it. Even an invalid set can be stored while the webhook is absent.
fn check(set: &Value, old: Option<&Value>, validate: Validator) -> Result<()> {
    let set = &with_identity(set);
    for environment in environments() {
        let errors = validate(set, old, &environment);
        let unchanged = validate(set, Some(set), &environment);
        let is_in_metadata = |error: &FieldError| error.path.starts_with("metadata");
        ensure!(
            unchanged.iter().all(is_in_metadata),
            "an update that changes nothing is denied: {unchanged}"
        );
        let is_accepted = old.is_none() && errors.is_empty();
        controllers::run(std::slice::from_ref(set), environment, is_accepted)
            .with_context(|| format!("accepted: {is_accepted}, {environment:?}"))?;
    }
    Ok(())
}

/// Sets the name and namespace, which the API server guarantees.
fn with_identity(set: &Value) -> Value {
    let mut set = set.clone();
    let name = set.pointer("/metadata/name").and_then(Value::as_str);
    let name = name.filter(|name| !name.is_empty()).unwrap_or("x");
    let metadata = json!({"metadata": {"name": name, "namespace": NAMESPACE}});
    json_patch::merge(&mut set, &metadata);
    set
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

fn object(bytes: &[u8]) -> Option<Value> {
    parse(bytes).filter(Value::is_object)
}

/// Returns the new object and, for an update, the old one.
fn request(bytes: &[u8]) -> Option<(Value, Option<Value>)> {
    let sent = parse(bytes)?;
    match sent {
        Value::Array(objects) => {
            let mut objects = objects.into_iter();
            Some((objects.next().filter(Value::is_object)?, objects.next()))
        }
        Value::Object(_) => Some((sent, None)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
