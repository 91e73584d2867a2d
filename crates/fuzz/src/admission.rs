//! Admission of pods and sets, as the webhooks do it: decode, default, validate, mutate. What it lets in must be of use to the controllers.

use anyhow::{Context, Result, ensure};
use json_patch::Patch;
use lws_api::names::label;
use lws_core::admission::{
    Environment, SchedulerProvider, ServedKinds, disaggregatedset, lws, pod,
};
use lws_core::model::{ErrorList, FieldError};
use serde_json::{Value, json};

use crate::controllers::Cluster;

/// Namespace of all requests.
pub(crate) const NAMESPACE: &str = "default";

type Rules = fn(&Value, Option<&Value>, &Environment) -> ErrorList;

/// Without a gang scheduler, and with each of them.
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

/// A pod; anything but an object is refused before it is judged.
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

/// The pod as it is stored, or why it is refused. To admit it again, with the same luck, changes nothing.
pub(crate) fn admit(pod: &Value, environment: &Environment) -> Result<Result<Value, pod::Denial>> {
    let ask = |pod| {
        let request = pod::Request {
            pod,
            namespace: NAMESPACE,
            random: 7,
        };
        pod::mutate(&request, environment)
    };
    let admitted = match ask(pod) {
        Ok(patch) => patched(pod, patch)?,
        Err(denial) => return Ok(Err(denial)),
    };
    let again = ask(&admitted);
    // A pod without an index whose name ends in -0 becomes a leader (PA-4); no workload of ours makes one.
    let leads = |pod: &Value| {
        let labels = pod.pointer("/metadata/labels");
        labels.and_then(|labels| labels.get(label::WORKER_INDEX)) == Some(&json!("0"))
    };
    ensure!(
        again == Ok(None) || leads(pod) != leads(&admitted),
        "an admitted pod is changed again: {again:?}"
    );
    Ok(Ok(admitted))
}

/// Admission adds variables to containers, and nothing else.
fn keeps_containers(pod: &Value, admitted: &Value) -> Result<()> {
    for list in ["/spec/containers", "/spec/initContainers"] {
        let without_env = |pod: &Value| {
            let mut containers = pod.pointer(list).cloned().unwrap_or_default();
            for container in containers.as_array_mut().into_iter().flatten() {
                container
                    .as_object_mut()
                    .map(|members| members.remove("env"));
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

/// A LeaderWorkerSet, or an array of one and what it was before.
pub(crate) fn leader_worker_set(bytes: &[u8]) -> Result<()> {
    let Some((sent, old)) = request(bytes) else {
        return Ok(());
    };
    let set = patched(&sent, lws::mutate(&sent))?;
    let again = lws::mutate(&set);
    ensure!(again.is_none(), "a complete set is changed: {again:?}");
    judge(&set, old.as_ref(), lws::validate)
}

/// A DisaggregatedSet, or an array of one and what it was before.
pub(crate) fn disaggregated_set(bytes: &[u8]) -> Result<()> {
    let Some((set, old)) = request(bytes) else {
        return Ok(());
    };
    judge(&set, old.as_ref(), disaggregatedset::validate)
}

/// Validates a set, and shows it to the controllers: one that is refused may be stored all the same, where the webhook is missing.
fn judge(set: &Value, old: Option<&Value>, rules: Rules) -> Result<()> {
    let set = &placed(set);
    for environment in environments() {
        let findings = rules(set, old, &environment);
        let unchanged = rules(set, Some(set), &environment);
        let is_of_metadata = |finding: &FieldError| finding.path.starts_with("metadata");
        ensure!(
            unchanged.iter().all(is_of_metadata),
            "an update that changes nothing is refused: {unchanged}"
        );
        let is_sound = old.is_none() && findings.is_empty();
        let mut cluster = Cluster::new(environment);
        if cluster.create(set.clone()) {
            let outcome = cluster.run(is_sound);
            outcome.with_context(|| format!("accepted: {is_sound}, {environment:?}"))?;
        }
    }
    Ok(())
}

/// The set under a name and in a namespace, which the API server makes sure of.
fn placed(set: &Value) -> Value {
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
        json_patch::patch(&mut object, &patch).context("the patch does not apply")?;
    }
    Ok(object)
}

fn object(bytes: &[u8]) -> Option<Value> {
    serde_json::from_slice(bytes).ok().filter(Value::is_object)
}

/// The object, and the old one of an update.
fn request(bytes: &[u8]) -> Option<(Value, Option<Value>)> {
    let sent: Value = serde_json::from_slice(bytes).ok()?;
    match sent {
        Value::Array(objects) => {
            let mut objects = objects.into_iter();
            Some((objects.next().filter(Value::is_object)?, objects.next()))
        }
        Value::Object(_) => Some((sent, None)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
