//! Builds large clusters by copying the objects of a small simulated one.

use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::api::core::v1::Service;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_cache::{Cache, Change, Object, Triggers};
use lws_model::decode::Lenient;
use lws_model::identity::sha256_hex;
use lws_model::{ObjectKey, wire};
use lws_plan::executor::Request;
use lws_runtime::{Controller, ReconcileOutcome, Runtime};
use lws_sim::{Cluster, Kind, direct};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Returns the vLLM example with one group of `size` pods.
pub fn vllm(size: u32) -> Value {
    let example = include_str!("../../../../examples/vllm/gpu.yaml");
    let mut lws: Value = serde_saphyr::from_str(example.split("\n---").next().unwrap()).unwrap();
    lws["spec"]["replicas"] = json!(1);
    lws["spec"]["leaderWorkerTemplate"]["size"] = json!(size);
    lws
}

/// Returns a cluster in which `manifest` has converged.
pub fn converged(manifest: &Value) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.apply(manifest).unwrap();
    assert!(cluster.run(1_000_000), "the cluster did not converge");
    cluster
}

/// Runs one reconcile in which every request succeeds. Also returns the number of requests.
pub fn reconcile(
    runtime: &Runtime,
    controller: Controller,
    key: &ObjectKey,
) -> (ReconcileOutcome, usize) {
    let mut requests = 0;
    let reconcile = direct::reconcile(runtime, controller, key, |request| {
        requests += 1;
        Ok(match request {
            Request::Apply { body, .. } | Request::Patch { body, .. } => body,
            _ => json!({}),
        })
    });
    (
        direct::finish(reconcile.expect("the object is cached")),
        requests,
    )
}

/// A large cluster whose objects are generated on demand, so that they occupy no memory.
pub struct ScaledCluster<'a> {
    /// A cluster whose LeaderWorkerSets have Ordinal identity and at most one group.
    pub original: &'a Cluster,
    /// The number of copies of the cluster, in the namespaces `tenant-0`, `tenant-1` and so on.
    pub namespaces: u32,
    /// The number of copies of each group within a namespace.
    pub groups: u32,
}

type CacheUpdate = Box<dyn FnOnce(&mut Cache) -> Triggers>;

impl ScaledCluster<'_> {
    /// Lists all kinds into the cache, and returns the time spent decoding and indexing.
    ///
    /// No list is applied before all are complete, as if the watches had expired together.
    pub fn list_into(&self, runtime: &mut Runtime) -> Duration {
        let cache = runtime.cache();
        let lists = [
            self.list::<DisaggregatedSet, _>(
                Kind::DisaggregatedSet,
                cache,
                Cache::apply_disaggregated_sets,
            ),
            self.list::<LeaderWorkerSet, _>(
                Kind::LeaderWorkerSet,
                cache,
                Cache::apply_leader_worker_sets,
            ),
            self.list::<ControllerRevision, _>(
                Kind::ControllerRevision,
                cache,
                Cache::apply_revisions,
            ),
            self.list::<Service, _>(Kind::Service, cache, Cache::apply_services),
            self.list::<wire::WireStatefulSet, _>(
                Kind::StatefulSet,
                cache,
                Cache::apply_stateful_sets,
            ),
            self.list::<wire::WirePod, _>(Kind::Pod, cache, Cache::apply_pods),
        ];
        let decoding: Duration = lists.iter().map(|(time, _)| time).sum();
        let start = Instant::now();
        for (_, update) in lists {
            runtime.apply_list(None, Duration::ZERO, update);
        }
        decoding + start.elapsed()
    }

    fn list<K: DeserializeOwned, T: Object + From<K> + 'static>(
        &self,
        kind: Kind,
        cache: &Cache,
        apply: fn(&mut Cache, Change<T>) -> Triggers,
    ) -> (Duration, CacheUpdate) {
        // The manager does not watch the revisions of StatefulSets.
        let watched = self.original.list(kind).filter(|object| {
            object["metadata"]["labels"]["controller.kubernetes.io/hash"].is_null()
        });
        let templates: Vec<_> = watched.map(|object| Template::new(object, self)).collect();
        let (mut objects, mut elapsed) = (Vec::new(), Duration::ZERO);
        for namespace in 0..self.namespaces {
            for group in 0..self.groups {
                for template in templates.iter().filter(|it| it.lws.is_some() || group == 0) {
                    let json = template.render(namespace, group);
                    let start = Instant::now();
                    let decoded: Lenient<K> = serde_json::from_str(&json).unwrap();
                    assert!(decoded.errors.is_empty(), "{}", decoded.errors);
                    objects.push(T::from(decoded.object).share(cache));
                    elapsed += start.elapsed();
                }
            }
        }
        (
            elapsed,
            Box::new(move |cache| apply(cache, Change::Relisted(objects))),
        )
    }
}

/// The JSON of an object from which copies are derived.
struct Template {
    json: String,
    /// The name of the LeaderWorkerSet, if the object is part of a group.
    lws: Option<String>,
    /// The UIDs of the workers, if the object is a leader pod.
    worker_uids: Vec<String>,
}

impl Template {
    fn new(object: &Value, cluster: &ScaledCluster<'_>) -> Self {
        let metadata = &object["metadata"];
        let labels = &metadata["labels"];
        let lws = labels
            .get(label::GROUP_INDEX)
            .and(labels[label::NAME].as_str());
        let workers = cluster.original.list(Kind::Pod).filter(|pod| {
            labels[label::WORKER_INDEX] == "0"
                && pod["metadata"]["ownerReferences"][0]["name"] == metadata["name"]
        });
        let mut copy = object.clone();
        if lws.is_none() {
            multiply_replicas(&mut copy, cluster.groups.into());
        }
        // On a real API server, managed fields are about as large as the rest of the object.
        copy["metadata"]["managedFields"] = json!([{"manager": "other", "fieldsV1": object}]);
        Self {
            json: copy.to_string(),
            lws: lws.map(str::to_owned),
            worker_uids: workers
                .map(|pod| pod["metadata"]["uid"].as_str().unwrap().to_owned())
                .collect(),
        }
    }

    fn render(&self, namespace: u32, group: u32) -> String {
        let json = self
            .rename(&self.json, group)
            .replace("\"default\"", &format!("\"tenant-{namespace}\""))
            .replace(".default\"", &format!(".tenant-{namespace}\""))
            .replace(
                "/group-index\":\"0\"",
                &format!("/group-index\":\"{group}\""),
            );

        // UIDs are unique across namespaces, and as long as real ones.
        let unique = |uid: &str| sha256_hex(&format!("{namespace}/{uid}"))[..36].to_owned();
        let mut parts = json.split("\"uid-");
        let mut json = parts.next().unwrap().to_owned();
        for part in parts {
            let (uid, rest) = part.split_once('"').unwrap();
            json += &format!("\"{}\"{rest}", unique(&format!("uid-{uid}")));
        }
        if self.worker_uids.is_empty() {
            return json;
        }

        // The leader is annotated with a hash of its workers' UIDs. If that were stale, the
        // controller would recreate the group.
        let digest = |mut uids: Vec<String>| {
            uids.sort();
            sha256_hex(&uids.join(","))
        };
        let uids = self
            .worker_uids
            .iter()
            .map(|uid| unique(&self.rename(uid, group)));
        json.replace(&digest(self.worker_uids.clone()), &digest(uids.collect()))
    }

    /// Replaces the name of group 0 with that of `group`.
    fn rename(&self, json: &str, group: u32) -> String {
        let Some(lws) = &self.lws else {
            return json.to_owned();
        };
        ['"', '-', '.'].iter().fold(json.to_owned(), |json, end| {
            json.replace(&format!("{lws}-0{end}"), &format!("{lws}-{group}{end}"))
        })
    }
}

/// Multiplies the replica counts in the spec, status and annotations of an object.
fn multiply_replicas(value: &mut Value, factor: u64) {
    for item in value.as_array_mut().into_iter().flatten() {
        multiply_replicas(item, factor);
    }
    for (name, field) in value.as_object_mut().into_iter().flatten() {
        let is_count = name.to_lowercase().ends_with("replicas");
        match field {
            Value::Number(count) if is_count => *count = (count.as_u64().unwrap() * factor).into(),
            Value::String(count) if is_count => {
                *count = (count.parse::<u64>().unwrap() * factor).to_string()
            }
            _ => multiply_replicas(field, factor),
        }
    }
}
