//! Generates random spec changes and pod failures.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use fastrand::Rng;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, EvictParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use lws_api::names::{annotation, ds_label, label};
use lws_e2e::Kind;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::objects::{self, Counts, GROUPS, NAMESPACE, REPLACEMENT_WAIT_SECONDS, ROLES};

const INTERVAL: Duration = Duration::from_millis(200);
const EVICTION_RETRY_SECONDS: u64 = 5;
/// The bound on pending operations, which accumulate while the API server is down.
const MAX_IN_FLIGHT: usize = 50;
const IMAGE: &str = "spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";

/// An operation on the named object, on the LeaderWorkerSet with the given index, or on a random
/// pod that matches a label selector.
#[derive(Debug, strum::IntoStaticStr)]
enum Operation {
    DeleteWorker(String),
    EvictWorker(String),
    RestartWorker(String),
    DeleteLeader(String),
    ScaleLws(String),
    UpdateLws(String),
    DeleteOrCreateLws(i64),
    ScaleRole(String),
    UpdateDs(String),
}

impl Operation {
    fn random(rng: &mut Rng, counts: Counts) -> Self {
        let index = random_index(rng, counts.lws);
        let lws = objects::lws_name(index);
        let ds = objects::ds_name(random_index(rng, counts.ds));
        let selector = match rng.u8(..10) {
            0 => format!("{}={ds}", ds_label::NAME),
            _ => format!("{}={lws}", label::NAME),
        };
        let leaders = format!("{selector},{}=0", label::WORKER_INDEX);
        let workers = format!("{selector},{}!=0", label::WORKER_INDEX);
        // The width of a range is the operation's probability in percent.
        match rng.u8(..100) {
            0..30 => Self::DeleteWorker(workers),
            30..35 => Self::EvictWorker(workers),
            35..45 => Self::RestartWorker(workers),
            45..60 => Self::DeleteLeader(leaders),
            60..82 => Self::ScaleLws(lws),
            82..90 => Self::UpdateLws(lws),
            90..94 => Self::DeleteOrCreateLws(index),
            94..98 => Self::ScaleRole(ds),
            _ => Self::UpdateDs(ds),
        }
    }

    /// Sends the requests. If the operation can fail a group, `failed_group` is set to the name of
    /// its leader, even if an error follows.
    async fn execute(
        &self,
        client: Client,
        mut rng: Rng,
        failed_group: &mut Option<String>,
    ) -> Result<()> {
        let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
        let [lws, ds] =
            [Kind::Lws, Kind::DisaggregatedSet].map(|kind| kind.api(client.clone(), NAMESPACE));
        let params = PatchParams::default();
        let image = json!(format!("example.com/engine:{}", rng.u32(..1000)));
        match self {
            Self::DeleteWorker(selector) | Self::DeleteLeader(selector) => {
                let name = random_pod(&pods, selector, &mut rng, failed_group).await?;
                pods.delete(&name, &DeleteParams::default()).await?;
            }
            Self::EvictWorker(selector) => {
                let name = random_pod(&pods, selector, &mut rng, failed_group).await?;
                // Some drains outlast the wait for a replacement, and others give up during it.
                let retries = rng.u64(..2 * REPLACEMENT_WAIT_SECONDS / EVICTION_RETRY_SECONDS);
                evict(&pods, &name, retries).await?;
            }
            Self::RestartWorker(selector) => {
                let name = random_pod(&pods, selector, &mut rng, failed_group).await?;
                let patch = replace(["/status/containerStatuses/0/restartCount"], json!(1))?;
                pods.patch_status(&name, &params, &patch).await?;
            }
            Self::ScaleLws(name) => {
                let patch = replace(["/spec/replicas"], json!(GROUPS + rng.i64(-2..=2)))?;
                lws.patch(name, &params, &patch).await?;
            }
            Self::UpdateLws(name) => {
                let patch = replace([format!("/{IMAGE}")], image)?;
                lws.patch(name, &params, &patch).await?;
            }
            Self::DeleteOrCreateLws(index) => {
                let name = objects::lws_name(*index);
                if lws.get_opt(&name).await?.is_some() {
                    lws.delete(&name, &DeleteParams::background()).await?;
                } else {
                    let object = serde_json::from_value(objects::lws(*index))?;
                    lws.create(&PostParams::default(), &object).await?;
                }
            }
            Self::ScaleRole(name) => {
                let path = format!("/spec/roles/{}/spec/replicas", rng.usize(..ROLES.len()));
                let patch = replace([path], json!(rng.u8(1..=3)))?;
                ds.patch(name, &params, &patch).await?;
            }
            Self::UpdateDs(name) => {
                let paths = (0..ROLES.len()).map(|role| format!("/spec/roles/{role}/{IMAGE}"));
                ds.patch(name, &params, &replace(paths, image)?).await?;
            }
        }
        Ok(())
    }
}

/// Returns the name of a pod that matches `selector`. For a worker, also stores the name of its
/// leader in `leader`.
async fn random_pod(
    pods: &Api<Pod>,
    selector: &str,
    rng: &mut Rng,
    leader: &mut Option<String>,
) -> Result<String> {
    let params = ListParams::default().labels(selector).match_any();
    let found = pods.list_metadata(&params).await?;
    let pod = rng.choice(found.items).context("no pod matches")?;
    *leader = pod.annotations().get(annotation::LEADER_NAME).cloned();
    Ok(pod.name_any())
}

/// Evicts a pod, and retries after a 429 as a drain does. Returns the last response.
async fn evict(pods: &Api<Pod>, name: &str, retries: u64) -> kube::Result<()> {
    let uid = pods.get(name).await?.uid();
    let params = EvictParams::default();
    let mut response = pods.evict(name, &params).await;
    for _ in 0..retries {
        if !matches!(&response, Err(kube::Error::Api(status)) if status.code == 429) {
            break;
        }
        sleep(Duration::from_secs(EVICTION_RETRY_SECONDS)).await;
        if pods.get_opt(name).await?.is_none_or(|pod| pod.uid() != uid) {
            break;
        }
        response = pods.evict(name, &params).await;
    }
    response.map(drop)
}

/// Picks the index of an object that users may change.
fn random_index(rng: &mut Rng, count: i64) -> i64 {
    let index = rng.i64(1..count);
    index - i64::from(objects::is_untouched(index))
}

/// Returns a JSON patch that replaces the value at each path.
fn replace(paths: impl IntoIterator<Item = impl AsRef<str>>, value: Value) -> Result<Patch<()>> {
    let operations = paths
        .into_iter()
        .map(|path| json!({"op": "replace", "path": path.as_ref(), "value": value}));
    Ok(Patch::Json(serde_json::from_value(operations.collect())?))
}

/// The results of the operations so far.
#[derive(Default)]
pub struct OperationStats {
    /// Counts by operation.
    pub succeeded: BTreeMap<&'static str, u64>,
    /// Counts by type of error.
    pub failed: BTreeMap<&'static str, u64>,
    /// An upper bound on the failures of each group, by leader name.
    pub group_failures: BTreeMap<String, usize>,
}

impl OperationStats {
    fn record(&mut self, operation: &Operation, failed_group: Option<String>, result: Result<()>) {
        let is_eviction = matches!(operation, Operation::EvictWorker(_));
        // After a server error or a lost response, the operation may still have been applied.
        let (counts, key, possibly_applied) = match result.map_err(anyhow::Error::downcast) {
            Ok(()) => (&mut self.succeeded, operation.into(), true),
            // Expected under a `disruptionPolicy`: the webhook evicts the leader instead, or the
            // eviction waits for the budget or a surge group. Neither is a failure of the group.
            Err(Ok(kube::Error::Api(status))) if is_eviction && status.code == 429 => {
                (&mut self.succeeded, "EvictWorker (429)", false)
            }
            Err(Ok(kube::Error::Api(status))) => (&mut self.failed, "rejected", status.code >= 500),
            Err(Ok(_)) => (&mut self.failed, "no response", true),
            Err(Err(_)) => (&mut self.failed, "no matching pod", false),
        };
        *counts.entry(key).or_default() += 1;
        if let Some(leader) = failed_group.filter(|_| possibly_applied) {
            *self.group_failures.entry(leader).or_default() += 1;
        }
    }
}

/// Simulated users, who send a random [`Operation`] every [`INTERVAL`].
#[derive(Clone)]
pub struct Users {
    client: Client,
    stats: Arc<Mutex<OperationStats>>,
}

impl Users {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            stats: Arc::default(),
        }
    }

    pub fn stats(&self) -> MutexGuard<'_, OperationStats> {
        self.stats.lock()
    }

    /// Starts operations for `duration`, then waits for the pending ones.
    pub async fn run(self, mut rng: Rng, counts: Counts, duration: Duration) {
        let deadline = Instant::now() + duration;
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut tasks = JoinSet::new();
        while ticks.tick().await < deadline {
            if tasks.len() >= MAX_IN_FLIGHT {
                tasks.join_next().await;
            }
            let operation = Operation::random(&mut rng, counts);
            let (users, rng) = (self.clone(), rng.fork());
            tasks.spawn(async move {
                let mut group = None;
                let result = operation.execute(users.client, rng, &mut group).await;
                users.stats.lock().record(&operation, group, result);
            });
        }
        tasks.join_all().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generates_every_operation_but_none_for_objects_that_must_stay_unchanged() {
        let (mut rng, mut stats) = (Rng::with_seed(1), OperationStats::default());
        for _ in 0..1000 {
            let operation = Operation::random(&mut rng, Counts { lws: 10, ds: 2 });
            for name in ["lws-0", "lws-5", "ds-0", "(0)", "(5)"] {
                assert!(!format!("{operation:?}").contains(name), "{operation:?}");
            }
            stats.record(&operation, None, Ok(()));
        }
        assert_eq!(stats.succeeded.len(), 9);
    }

    #[test]
    fn rejected_operation_is_not_a_group_failure() {
        let mut stats = OperationStats::default();
        let mut record = |result: kube::Result<()>| {
            let deletion = Operation::DeleteWorker(String::new());
            stats.record(
                &deletion,
                Some("lws-1-0".into()),
                result.map_err(Into::into),
            );
            stats.group_failures.get("lws-1-0").copied()
        };
        let not_found = kube::core::Status::failure("not found", "NotFound");
        assert_eq!(record(Err(kube::Error::Api(not_found.into()))), None);
        assert_eq!(record(Ok(())), Some(1));
        let reset = kube::Error::Service("connection reset".into());
        assert_eq!(record(Err(reset)), Some(2));
    }

    #[test]
    fn status_429_is_expected_only_for_evictions() {
        let mut stats = OperationStats::default();
        for operation in [Operation::EvictWorker, Operation::DeleteWorker] {
            let status = kube::core::Status::failure("retry", "TooManyRequests").with_code(429);
            let error = kube::Error::Api(status.into());
            stats.record(&operation(String::new()), None, Err(error.into()));
        }
        assert_eq!(stats.succeeded, BTreeMap::from([("EvictWorker (429)", 1)]));
        assert_eq!(stats.failed, BTreeMap::from([("rejected", 1)]));
    }
}
