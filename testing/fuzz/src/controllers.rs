//! Runs the controllers on arbitrary objects in the simulator's API server.
//!
//! Each StatefulSet gets only its first pod, and writes are limited by a quota, so few objects
//! exist. If a controller's work grows with a number in the spec instead, such as `replicas`, it
//! exceeds the fuzzer's time or memory limit.

use anyhow::{Result, ensure};
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::scheduling::v1beta1 as scheduling;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_admission::pod::Denial;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::FIELD_MANAGER;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_model::Capabilities;
use lws_model::decode::Lenient;
use lws_plan::executor::Request;
use lws_plan::outcome::Failure;
use lws_runtime::{Controller, Runtime};
use lws_sim::actors::{Write, stateful_set};
use lws_sim::apiserver::{Key, Kind, Store, api};
use lws_sim::{direct, replica};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::webhook::{admit, capability_sets, parse};

/// The number of rounds, each of which reconciles every object once. It is enough for a
/// DisaggregatedSet to get the workers of its first group.
const ROUNDS: usize = 5;
/// The objects that the controllers can create in one round.
const CREATES_PER_ROUND: usize = 8;
/// The JSON bytes after which writes are rejected. The API server keeps every version in memory.
const STORAGE_BYTES: usize = 512 * 1024;
/// The limit on the API operations of one reconcile, in addition to those for existing objects. It
/// allows for the LeaderWorkerSets that one reconcile creates, their dry runs, and a
/// DisaggregatedSetRoleScaler for each of 32 sub-roles of 10 roles.
const MAX_STEPS: usize = 512;

/// Reconciles an array of stored objects of any kind.
pub(crate) fn stored(bytes: &[u8]) -> Result<()> {
    let Some(Value::Array(objects)) = parse(bytes) else {
        return Ok(());
    };
    capability_sets()
        .into_iter()
        .try_for_each(|capabilities| run(&objects, capabilities, false))
}

/// Stores `objects` without admission and reconciles them. If they `passed_admission`, no reconcile
/// may report an error and pods must be admitted.
pub(crate) fn run(
    objects: &[Value],
    capabilities: Capabilities,
    passed_admission: bool,
) -> Result<()> {
    let mut store = Store::new(direct::NOW);
    store.set_admission(capabilities);
    for object in objects {
        if let Ok(key) = Key::try_from(object)
            && fits_list_limits(object)
            && let Some((object, _)) = decode(key.kind, object)
        {
            store.restore(key, object);
        }
    }
    let mut harness = Harness {
        store,
        passed_admission,
        stored_bytes: 0,
        creates: 0,
        new_workloads: Vec::new(),
    };
    let mut runtime = direct::runtime();
    runtime.cache_mut().set_capabilities(capabilities);
    let mut version = 0;
    for _ in 0..ROUNDS {
        if version == harness.store.version() {
            break;
        }
        for commit in harness.store.since(version) {
            if let Some((object, _)) = decode(commit.key.kind, &commit.object) {
                let is_deleted = harness.store.get(&commit.key).is_none();
                replica::apply_event(runtime.cache_mut(), commit.key.kind, &object, is_deleted);
            }
        }
        version = harness.store.version();
        harness.reconcile_all(&runtime)?;
        for key in std::mem::take(&mut harness.new_workloads) {
            harness.start_first_pod(&key)?;
        }
    }
    Ok(())
}

struct Harness {
    store: Store,
    passed_admission: bool,
    stored_bytes: usize,
    /// The objects created in this round.
    creates: usize,
    /// The StatefulSets among them.
    new_workloads: Vec<Key>,
}

impl Harness {
    fn reconcile_all(&mut self, runtime: &Runtime) -> Result<()> {
        self.creates = 0;
        let keys = runtime.cache().all_keys();
        let max_steps = MAX_STEPS + 2 * self.store.all().count();
        // Children come first, so that their parents do not exhaust the quota.
        for (controller, keys) in [
            (Controller::Group, keys.groups),
            (Controller::LeaderWorkerSet, keys.lws),
            (Controller::DisaggregatedSet, keys.ds),
            (Controller::Capacity, keys.capacity),
            (Controller::ComputeDomain, keys.domains),
        ] {
            for key in keys {
                let Some(reconcile) =
                    direct::reconcile(runtime, controller, &key, |request| self.send(&request))
                else {
                    continue;
                };
                let plan = reconcile.planned().plan();
                ensure!(
                    plan.steps.len() <= max_steps,
                    "{key}: the plan has {} steps",
                    plan.steps.len()
                );
                ensure!(
                    !self.passed_admission || plan.errors.is_empty(),
                    "{key}: {:?}",
                    plan.errors
                );
            }
        }
        Ok(())
    }

    fn send(&mut self, request: &Request) -> Result<Value, Failure> {
        let key = Key::from(request.target());
        let is_create = matches!(request, Request::Create { .. });
        if self.stored_bytes > STORAGE_BYTES || (is_create && self.creates >= CREATES_PER_ROUND) {
            return Err(api::rejected("exceeded quota".to_owned()));
        }
        self.creates += usize::from(is_create);
        let body = match request {
            Request::Create { body, .. } => Some(&**body),
            Request::Apply { body, .. } => Some(body),
            _ => None,
        };
        if body.is_some_and(|body| !matches!(decode(key.kind, body), Some((_, true)))) {
            return Err(api::rejected(
                "the object does not match its schema".to_owned(),
            ));
        }
        let response = api::perform(&mut self.store, FIELD_MANAGER, request)?;
        self.stored_bytes += self
            .store
            .get(&key)
            .map_or(0, |object| object.to_string().len());
        if is_create && key.kind == Kind::StatefulSet {
            self.new_workloads.push(key);
        }
        Ok(Value::clone(&response))
    }

    /// Runs the StatefulSet controller until it creates a pod, after a revision and some claims.
    fn start_first_pod(&mut self, sts: &Key) -> Result<()> {
        const ACTOR: &str = "statefulset-controller";
        for _ in 0..CREATES_PER_ROUND {
            let Some(Write::Create(key, body)) = stateful_set::next(&self.store, sts, true) else {
                break;
            };
            if key.kind != Kind::Pod {
                self.store.create(ACTOR, key, body).ok();
                continue;
            }
            match admit(&body, &self.store.admission())? {
                Ok(pod) => {
                    self.store.create(ACTOR, key.clone(), pod).ok();
                    let running = json!({"status": {"phase": "Running"}});
                    self.store.patch_status("kubelet", &key, &running).ok();
                }
                // Only pod admission enforces the size limit, because it depends on the final pod.
                Err(Denial::TooLarge { .. }) => {}
                Err(denial) => ensure!(
                    !self.passed_admission,
                    "a pod of an accepted resource is denied: {denial}"
                ),
            }
            break;
        }
        Ok(())
    }
}

/// Checks the CRD's `maxItems` of roles and sub-roles, which the API server always enforces.
fn fits_list_limits(object: &Value) -> bool {
    let length = |list: Option<&Value>| list.and_then(Value::as_array).map_or(0, Vec::len);
    let roles = object.pointer("/spec/roles").and_then(Value::as_array);
    roles.is_none_or(|roles| {
        roles.len() <= 10 && roles.iter().all(|role| length(role.get("subRoles")) <= 32)
    })
}

/// Returns the fields of `object` that match the schema of `kind`, and whether all did.
fn decode(kind: Kind, object: &Value) -> Option<(Value, bool)> {
    #[derive(Deserialize, Serialize)]
    struct MetadataOnly {
        metadata: ObjectMeta,
    }

    fn decode_as<K: DeserializeOwned + Serialize>(object: &Value) -> Option<(Value, bool)> {
        let decoded: Lenient<K> = serde_json::from_str(&object.to_string()).ok()?;
        Some((
            serde_json::to_value(decoded.object).ok()?,
            decoded.errors.is_empty(),
        ))
    }

    match kind {
        Kind::LeaderWorkerSet => decode_as::<LeaderWorkerSet>(object),
        Kind::DisaggregatedSet => decode_as::<DisaggregatedSet>(object),
        Kind::RoleScaler => decode_as::<DisaggregatedSetRoleScaler>(object),
        Kind::StatefulSet => decode_as::<apps::StatefulSet>(object),
        Kind::Deployment => decode_as::<apps::Deployment>(object),
        Kind::ReplicaSet => decode_as::<apps::ReplicaSet>(object),
        Kind::ControllerRevision => decode_as::<apps::ControllerRevision>(object),
        Kind::Service => decode_as::<core::Service>(object),
        Kind::Pod => decode_as::<core::Pod>(object),
        Kind::Workload => decode_as::<scheduling::Workload>(object),
        Kind::PodGroup => decode_as::<scheduling::PodGroup>(object),
        _ => decode_as::<MetadataOnly>(object),
    }
}
