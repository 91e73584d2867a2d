//! Fuzzes the admission of pods, LeaderWorkerSets and DisaggregatedSets, and checks that the
//! controllers can run what it accepts.

use anyhow::{Context, Result, ensure};
use kubectl_lws::{Kind, schema};
use lws_api::names::annotation;
use lws_core::admission::{disaggregatedset, lws};
use lws_core::model::{Capabilities, ErrorList, FieldError};
use serde_json::{Value, json};

use crate::controllers;
use crate::webhook::{NAMESPACE, admit, capability_sets, parse, patched};

type Validator = fn(&Value, Option<&Value>, &Capabilities) -> ErrorList;

/// Admits a pod.
pub(crate) fn pod(bytes: &[u8]) -> Result<()> {
    let Some(pod) = object(bytes) else {
        return Ok(());
    };
    for capabilities in capability_sets() {
        if let Ok(admitted) = admit(&pod, &capabilities)? {
            keeps_containers(&pod, &admitted)?;
        }
    }
    Ok(())
}

/// Checks that admission changes only the environment variables of containers, and their resource
/// claims if the pod joins a ComputeDomain.
fn keeps_containers(pod: &Value, admitted: &Value) -> Result<()> {
    let joins_domain = admitted
        .pointer("/metadata/annotations")
        .is_some_and(|annotations| annotations.get(annotation::COMPUTE_DOMAIN_NAME).is_some());
    for list in ["/spec/containers", "/spec/initContainers"] {
        let unmanaged = |pod: &Value| {
            let mut containers = pod.pointer(list).cloned().unwrap_or_default();
            for container in containers.as_array_mut().into_iter().flatten() {
                container.as_object_mut().map(|fields| fields.remove("env"));
                if joins_domain {
                    json_patch::merge(container, &json!({"resources": {"claims": null}}));
                }
            }
            containers
        };
        ensure!(
            unmanaged(pod) == unmanaged(admitted),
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
    let sent = decoded(Kind::LeaderWorkerSet, &sent)?;
    let resource = patched(&sent, lws::mutate(&sent))?;
    let again = lws::mutate(&resource);
    ensure!(again.is_none(), "defaulting is not idempotent: {again:?}");
    check(Kind::LeaderWorkerSet, &resource, old.as_ref())
}

/// Admits a DisaggregatedSet, or an update given as `[new, old]`.
pub(crate) fn disaggregated_set(bytes: &[u8]) -> Result<()> {
    let Some((resource, old)) = request(bytes) else {
        return Ok(());
    };
    check(Kind::DisaggregatedSet, &resource, old.as_ref())
}

/// Applies the defaults and the schema of the CRD, validates the resource and reconciles it. Even
/// an invalid one can be stored, while the webhook is absent or under another version of the CRD.
fn check(kind: Kind, resource: &Value, old: Option<&Value>) -> Result<()> {
    let validate: Validator = match kind {
        Kind::LeaderWorkerSet => lws::validate,
        Kind::DisaggregatedSet => disaggregatedset::validate,
    };
    let resource = &decoded(kind, &with_name(resource))?;
    let matches_schema = schema::structural_errors(kind, resource)?.is_none();
    for capabilities in capability_sets() {
        let errors = validate(resource, old, &capabilities);
        let unchanged = validate(resource, Some(resource), &capabilities);
        let is_in_metadata = |error: &FieldError| error.path.starts_with("metadata");
        ensure!(
            unchanged.iter().all(is_in_metadata),
            "an update that changes nothing is denied: {unchanged}"
        );
        let is_accepted = old.is_none() && errors.is_empty() && matches_schema;
        controllers::run(std::slice::from_ref(resource), capabilities, is_accepted)
            .with_context(|| format!("accepted: {is_accepted}, {capabilities:?}"))?;
    }
    Ok(())
}

/// Returns the resource as the API server passes it to a webhook: pruned and with its defaults.
fn decoded(kind: Kind, resource: &Value) -> Result<Value> {
    schema::defaulted(kind, &schema::pruned(kind, resource)?)
}

/// Sets the name and namespace, which the API server guarantees.
fn with_name(resource: &Value) -> Value {
    let mut resource = resource.clone();
    let name = resource.pointer("/metadata/name").and_then(Value::as_str);
    let name = name.filter(|name| !name.is_empty()).unwrap_or("x");
    let metadata = json!({"metadata": {"name": name, "namespace": NAMESPACE}});
    json_patch::merge(&mut resource, &metadata);
    resource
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
