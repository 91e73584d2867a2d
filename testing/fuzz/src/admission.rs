//! Fuzzes the admission of pods, LeaderWorkerSets and DisaggregatedSets, and checks that the
//! controllers can run what it accepts.

use anyhow::{Context, Result, ensure};
use kubectl_lws::{Kind, schema};
use lws_admission::set;
use lws_api::extensions::specs;
use lws_api::names::annotation;
use lws_model::{Capabilities, FieldError};
use serde_json::{Value, json};

use crate::controllers;
use crate::webhook::{NAMESPACE, admit, capability_sets, parse};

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
    admit_set(Kind::LeaderWorkerSet, bytes)
}

/// Admits a DisaggregatedSet, or an update given as `[new, old]`.
pub(crate) fn disaggregated_set(bytes: &[u8]) -> Result<()> {
    admit_set(Kind::DisaggregatedSet, bytes)
}

fn admit_set(kind: Kind, bytes: &[u8]) -> Result<()> {
    let Some((sent, old)) = request(bytes) else {
        return Ok(());
    };
    let resource = mutate(kind, &sent, old.as_ref())?.unwrap_or(sent);
    check(kind, &resource, old.as_ref())
}

/// Adds the text of the annotation `overrides` to a set of each kind, and removes it again. Neither
/// update may change a pod template, a size or a number of replicas.
pub(crate) fn overrides(bytes: &[u8]) -> Result<()> {
    let Ok(text) = str::from_utf8(bytes) else {
        return Ok(());
    };
    let pod = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    let lws = json!({"leaderWorkerTemplate": {"size": 2, "workerTemplate": pod}});
    let ds = json!({"roles": [{"name": "a", "spec": lws}]});
    for (kind, spec) in [(Kind::LeaderWorkerSet, lws), (Kind::DisaggregatedSet, ds)] {
        let plain = with_name(&json!({"metadata": {"uid": "u"}, "spec": spec}));
        let plain = mutate(kind, &plain, None)?.context("the plain set is denied")?;
        let annotated = |set: &Value, text: Option<&str>| {
            let mut set = set.clone();
            let annotations = json!({annotation::OVERRIDES: text});
            json_patch::merge(&mut set, &json!({"metadata": {"annotations": annotations}}));
            set
        };
        let Some(added) = mutate(kind, &annotated(&plain, Some(text)), Some(&plain))? else {
            continue;
        };
        let violations = schema::structural_errors(kind, &added)?;
        ensure!(
            violations.is_none(),
            "the schema rejects it: {violations:?}"
        );
        ensure!(pods_of(&added) == pods_of(&plain), "it changes the pods");
        set::validate(
            kind.into(),
            &added,
            Some(&plain),
            "",
            &Capabilities::default(),
        );

        let removed = mutate(kind, &annotated(&added, None), Some(&added))?;
        let mut removed = removed.context("its removal is denied")?;
        // An emptied `scalingPolicy` keeps its defaults, which equal its absence.
        let defaults = decoded(kind, &json!({"spec": {"scalingPolicy": {}}}))?;
        if removed.pointer("/spec/scalingPolicy") == defaults.pointer("/spec/scalingPolicy") {
            json_patch::merge(&mut removed, &json!({"spec": {"scalingPolicy": null}}));
        }
        ensure!(
            removed.get("spec") == plain.get("spec"),
            "it leaves {removed}"
        );
    }
    Ok(())
}

/// Returns the fields of a set and its roles that decide which pods run.
fn pods_of(set: &Value) -> Vec<Option<&Value>> {
    const FIELDS: [&str; 8] = [
        "/replicas",
        "/slices",
        "/groupIdentity",
        "/podTerminationPolicy",
        "/placementPolicy",
        "/leaderWorkerTemplate/size",
        "/leaderWorkerTemplate/leaderTemplate",
        "/leaderWorkerTemplate/workerTemplate",
    ];
    specs(set.get("spec").unwrap_or(&Value::Null))
        .flat_map(|(_, spec)| FIELDS.map(|field| spec.pointer(field)))
        .collect()
}

/// Returns the mutated set with its defaults, or `None` if it is denied. Checks that a reinvocation
/// of the webhook changes nothing.
fn mutate(kind: Kind, sent: &Value, old: Option<&Value>) -> Result<Option<Value>> {
    let run = |set: &Value| match set::mutate(kind.into(), set, old, "") {
        Ok(mutated) => decoded(kind, &mutated.object).map(Some),
        Err(_) => Ok(None),
    };
    let Some(mutated) = run(&decoded(kind, sent)?)? else {
        return Ok(None);
    };
    let again = run(&mutated)?;
    ensure!(
        again.as_ref() == Some(&mutated),
        "the mutation is not idempotent"
    );
    Ok(again)
}

/// Applies the defaults and the schema of the CRD, validates the resource and reconciles it. Even
/// an invalid one can be stored, while the webhook is absent or under another version of the CRD.
fn check(kind: Kind, resource: &Value, old: Option<&Value>) -> Result<()> {
    let resource = &decoded(kind, &with_name(resource))?;
    let matches_schema = schema::structural_errors(kind, resource)?.is_none();
    for capabilities in capability_sets() {
        let errors = set::validate(kind.into(), resource, old, "", &capabilities);
        let unchanged = set::validate(kind.into(), resource, Some(resource), "", &capabilities);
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
