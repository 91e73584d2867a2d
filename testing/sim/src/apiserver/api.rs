//! Request handling: the real admission code, followed by the store.

use std::sync::Arc;

use lws_admission::pod;
use lws_admission::set::{self, disaggregatedset, lws};
use lws_admission::workload::template_edit::ObjectUpdate;
use lws_api::names::{annotation, label};
use lws_model::ErrorList;
use lws_plan::executor::Request;
use lws_plan::outcome::{ErrorKind, Failure};
use lws_plan::{Propagation, Subresource};
use serde_json::{Value, json};

use crate::apiserver;
use crate::apiserver::{Cascade, Deletion, Key, Kind, Response, Store};

/// Serves a request from the manager.
pub fn perform(store: &mut Store, by: &'static str, request: &Request) -> Response {
    let object = dispatch(store, by, request)?;
    Ok(if request.reads_metadata_only() {
        Arc::new(json!({"metadata": object["metadata"]}))
    } else {
        object
    })
}

fn dispatch(store: &mut Store, by: &'static str, request: &Request) -> Response {
    let key = Key::from(request.target());
    let admission = template_admission(store, by, key.kind);
    match request {
        Request::Create { body, .. } => create(store, by, key, (**body).clone()),
        Request::DryRun { body, .. } => dry_run(store, &key, (**body).clone()),
        // The simulated quota is no object, and only the pods of sets have claims.
        Request::ListQuotas { .. }
        | Request::ListDomainPods {
            is_labeled: false, ..
        } => Ok(Arc::new(json!({"items": []}))),
        Request::ListDomainPods { .. } => {
            let mut pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
            let first = pods.find(|pod| {
                pod["metadata"]["namespace"] == *key.namespace
                    && pod["metadata"]["labels"][label::COMPUTE_DOMAIN] == *key.name
            });
            Ok(Arc::new(json!({"items": Vec::from_iter(first)})))
        }
        Request::Evict { .. } => Err(rejected(
            "evictions need the webhook of a manager".to_owned(),
        )),
        Request::Read { .. } => store.read(&key),
        Request::Apply { body, .. } => store.admit_apply(by, &key, body, admission),
        Request::Patch {
            subresource: Subresource::Status,
            body,
            ..
        } => store.patch_status(by, &key, body),
        Request::Patch { body, .. } => store.admit_patch(by, &key, body, admission),
        Request::MergeStatus { body, .. } => merge_status(store, by, &key, body),
        Request::Delete {
            uid,
            resource_version,
            propagation,
            grace_period_seconds,
            ..
        } => {
            let deletion = Deletion {
                uid: Some(uid.as_str().to_owned()),
                version: resource_version.as_deref().map(str::to_owned),
                cascade: (*propagation).into(),
                grace: grace_period_seconds.map(i64::from),
            };
            store.delete(by, &key, &deletion)
        }
    }
}

impl From<Propagation> for Cascade {
    fn from(propagation: Propagation) -> Self {
        match propagation {
            Propagation::Background => Self::Background,
            Propagation::Foreground => Self::Foreground,
        }
    }
}

/// Applies a strategic merge patch to a status, merging conditions by type.
fn merge_status(store: &mut Store, by: &'static str, key: &Key, body: &Value) -> Response {
    const CONDITIONS: &str = "/status/conditions";
    let list = |object: &Value| {
        object
            .pointer(CONDITIONS)
            .and_then(Value::as_array)
            .cloned()
    };
    let sent = list(body).unwrap_or_default();
    let mut merged = store
        .get(key)
        .and_then(|live| list(live))
        .unwrap_or_default();
    merged.retain(|old| sent.iter().all(|new| new["type"] != old["type"]));
    merged.extend(sent);
    let mut body = body.clone();
    if let Some(conditions) = body.pointer_mut(CONDITIONS) {
        *conditions = merged.into();
    }
    store.patch_status(by, key, &body)
}

/// Admits and creates an object.
pub fn create(store: &mut Store, by: &'static str, key: Key, mut body: Value) -> Response {
    let meta = apiserver::metadata(&mut body);
    meta.insert("namespace".into(), key.namespace.as_ref().into());
    meta.insert("name".into(), key.name.as_ref().into());
    merge_overrides(key.kind, &mut body, None, by)?;
    match key.kind {
        Kind::LeaderWorkerSet => {
            lws::default(&mut body);
            require_valid(lws::validate(&body, None, &store.admission()))?;
        }
        Kind::DisaggregatedSet => {
            require_valid(disaggregatedset::validate(&body, None, &store.admission()))?
        }
        Kind::Pod => admit_pod(store, &key.namespace, &mut body)?,
        _ => {}
    }
    if let Some(webhook) = store.foreign_webhook() {
        webhook.mutate(key.kind, &mut body, None, store.version());
    }
    store.create(by, key, body)
}

/// Runs the whole mutating webhook on a set that has the annotation `overrides`, or had a retention
/// policy.
fn merge_overrides(
    kind: Kind,
    new: &mut Value,
    old: Option<&Value>,
    by: &str,
) -> Result<(), Failure> {
    let kind = match kind {
        Kind::LeaderWorkerSet => lws_model::Kind::LeaderWorkerSet,
        Kind::DisaggregatedSet => lws_model::Kind::DisaggregatedSet,
        _ => return Ok(()),
    };
    let had_policy = old.is_some_and(|it| it["spec"].to_string().contains("whenDeleted"));
    if had_policy || new["metadata"]["annotations"][annotation::OVERRIDES].is_string() {
        let mutated = set::mutate(kind, new, old, apiserver::apply::manager(by));
        *new = mutated
            .map_err(|errors| rejected(errors.to_string()))?
            .object;
    }
    Ok(())
}

/// Runs pod admission without storing anything.
fn dry_run(store: &Store, key: &Key, mut body: Value) -> Response {
    if key.kind == Kind::Pod {
        admit_pod(store, &key.namespace, &mut body)?;
    }
    Ok(Arc::new(body))
}

fn admit_pod(store: &Store, namespace: &str, pod: &mut Value) -> Result<(), Failure> {
    if apiserver::str_at(pod, "/spec/containers/0/image") == Some("") {
        return Err(rejected(
            r#"Pod "" is invalid: spec.containers[0].image: Required value"#.to_owned(),
        ));
    }
    let lws = pod::led_lws(pod, namespace)
        .and_then(|lws| store.get(&Key::new(Kind::LeaderWorkerSet, namespace, &lws.name)));
    let request = pod::PodRequest {
        pod,
        namespace,
        random: store.version().into(),
        needs_readiness_gate: lws.is_some_and(|lws| {
            !lws["spec"]["disruptionPolicy"].is_null()
                && lws["status"]["servesWithUnreadyWorkers"] != true
        }),
        avoided_nodes: &store.avoided_nodes,
    };
    let patch =
        pod::mutate(&request, &store.admission()).map_err(|denial| rejected(denial.to_string()))?;
    match patch {
        Some(patch) => json_patch::patch(pod, &patch).map_err(|error| rejected(error.to_string())),
        None => Ok(()),
    }
}

/// Creates an object from `generateName`. As in Kubernetes, admission sees no name.
pub fn generate(store: &mut Store, by: &'static str, key: &Key, mut body: Value) -> Response {
    apiserver::metadata(&mut body).insert("generateName".into(), key.name.as_ref().into());
    if key.kind == Kind::Pod {
        admit_pod(store, &key.namespace, &mut body)?;
    }
    store.generate(by, key.kind, &key.namespace, body)
}

/// Admits and applies a merge patch.
pub fn patch(store: &mut Store, by: &'static str, key: &Key, body: &Value) -> Response {
    let capabilities = store.admission();
    let admit_templates = template_admission(store, by, key.kind);
    store.admit_patch(by, key, body, |new, old| {
        admit_templates(new, old)?;
        merge_overrides(key.kind, new, Some(old), by)?;
        if key.kind == Kind::LeaderWorkerSet {
            lws::default(new);
            require_valid(lws::validate(new, Some(old), &capabilities))?;
        }
        if key.kind == Kind::DisaggregatedSet {
            require_valid(disaggregatedset::validate(new, Some(old), &capabilities))?;
        }
        Ok(())
    })
}

/// Returns the admission of an update as far as it concerns pod templates: our mutation and that of
/// the foreign webhook in their order, the reinvocations, and then our validation.
fn template_admission(
    store: &Store,
    by: &'static str,
    kind: Kind,
) -> impl Fn(&mut Value, &Value) -> Result<(), Failure> + use<> {
    let (foreign, version) = (store.foreign_webhook(), store.version());
    move |new: &mut Value, old: &Value| {
        for is_reinvocation in [false, true] {
            let foreign = foreign.filter(|webhook| webhook.is_reinvoked || !is_reinvocation);
            if let Some(webhook) = foreign.filter(|webhook| !webhook.runs_after_ours) {
                webhook.mutate(kind, new, Some(old), version);
            }
            let operations = match kind {
                Kind::LeaderWorkerSet | Kind::DisaggregatedSet => update(new, old, by).mutate_set(),
                Kind::StatefulSet | Kind::Deployment => {
                    update(new, old, by).mutate_workload().unwrap_or_default().0
                }
                _ => Vec::new(),
            };
            json_patch::patch(new, &operations).map_err(|error| rejected(error.to_string()))?;
            if let Some(webhook) = foreign.filter(|webhook| webhook.runs_after_ours) {
                webhook.mutate(kind, new, Some(old), version);
            }
        }
        let verdict = match kind {
            Kind::LeaderWorkerSet => update(new, old, by).validate_lws(),
            Kind::StatefulSet | Kind::Deployment => update(new, old, by).validate_workload(),
            _ => Ok(()),
        };
        verdict.map_err(rejected)
    }
}

fn update<'a>(new: &'a Value, old: &'a Value, by: &'a str) -> ObjectUpdate<'a> {
    ObjectUpdate {
        new,
        old,
        field_manager: apiserver::apply::manager(by),
    }
}

/// Converts the first validation error, if any, into a rejection.
fn require_valid(errors: ErrorList) -> Result<(), Failure> {
    match errors.iter().next() {
        Some(error) => Err(rejected(format!("{}: {}", error.path, error.detail))),
        None => Ok(()),
    }
}

/// Returns the error for a request that admission or validation denies.
pub fn rejected(message: String) -> Failure {
    apiserver::fail(ErrorKind::Rejected, message)
}
