//! Generates random spec changes and pod failures.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use kube::Client;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use lws_e2e::Kind;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::objects::{self, Counts, GROUPS, NAMESPACE, ROLES, SIZE};

const INTERVAL: Duration = Duration::from_millis(200);
/// The bound on pending operations, which accumulate while the API server is down.
const MAX_IN_FLIGHT: usize = 50;
const IMAGE: &str = "spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";

/// An operation on the named object, or on the LeaderWorkerSet with the given index.
#[derive(Debug, strum::IntoStaticStr)]
enum Operation {
    DeleteWorker(String),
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
        let leader = format!("{lws}-{}", rng.i64(0..GROUPS));
        let worker = format!("{leader}-{}", rng.i64(1..SIZE));
        let ds = objects::ds_name(random_index(rng, counts.ds));
        // The width of a range is the operation's probability in percent.
        match rng.u8(..100) {
            0..35 => Self::DeleteWorker(worker),
            35..45 => Self::RestartWorker(worker),
            45..60 => Self::DeleteLeader(leader),
            60..82 => Self::ScaleLws(lws),
            82..90 => Self::UpdateLws(lws),
            90..94 => Self::DeleteOrCreateLws(index),
            94..98 => Self::ScaleRole(ds),
            _ => Self::UpdateDs(ds),
        }
    }

    /// Returns the leader that the manager has to delete because of this operation.
    fn failed_group(&self) -> Option<&str> {
        match self {
            Self::DeleteWorker(pod) | Self::RestartWorker(pod) => Some(pod.rsplit_once('-')?.0),
            _ => None,
        }
    }

    async fn execute(&self, client: Client, mut rng: Rng) -> Result<()> {
        let [pods, lws, ds] = [Kind::Pod, Kind::Lws, Kind::DisaggregatedSet]
            .map(|kind| kind.api(client.clone(), NAMESPACE));
        let params = PatchParams::default();
        let image = json!(format!("example.com/engine:{}", rng.u32(..1000)));
        match self {
            Self::DeleteWorker(name) | Self::DeleteLeader(name) => {
                pods.delete(name, &DeleteParams::default()).await?;
            }
            Self::RestartWorker(name) => {
                let patch = replace(["/status/containerStatuses/0/restartCount"], json!(1))?;
                pods.patch_status(name, &params, &patch).await?;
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
pub struct Journal {
    /// Counts by operation.
    pub succeeded: BTreeMap<&'static str, u64>,
    /// Counts by type of error.
    pub failed: BTreeMap<&'static str, u64>,
    /// An upper bound on the failures of each group, by leader name.
    pub group_failures: BTreeMap<String, usize>,
}

impl Journal {
    fn record(&mut self, operation: &Operation, result: Result<()>) {
        // After a server error or a lost response, the operation may still have been applied.
        let (counts, key, possibly_applied) = match result.map_err(anyhow::Error::downcast) {
            Ok(()) => (&mut self.succeeded, operation.into(), true),
            Err(Ok(kube::Error::Api(status))) => (&mut self.failed, "rejected", status.code >= 500),
            Err(_) => (&mut self.failed, "no response", true),
        };
        *counts.entry(key).or_default() += 1;
        if let Some(leader) = operation.failed_group().filter(|_| possibly_applied) {
            *self.group_failures.entry(leader.to_owned()).or_default() += 1;
        }
    }
}

#[derive(Clone)]
pub struct Users {
    client: Client,
    journal: Arc<Mutex<Journal>>,
}

impl Users {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            journal: Arc::default(),
        }
    }

    pub fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock()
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
                let result = operation.execute(users.client, rng).await;
                users.journal.lock().record(&operation, result);
            });
        }
        tasks.join_all().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generates_every_operation_and_skips_untouched_objects() {
        let (mut rng, mut journal) = (Rng::with_seed(1), Journal::default());
        for _ in 0..1000 {
            let operation = Operation::random(&mut rng, Counts { lws: 10, ds: 2 });
            for name in ["lws-0", "lws-5", "ds-0", "(0)", "(5)"] {
                assert!(!format!("{operation:?}").contains(name), "{operation:?}");
            }
            journal.record(&operation, Ok(()));
        }
        assert_eq!(journal.succeeded.len(), 8);
    }

    #[test]
    fn rejected_operation_is_not_a_group_failure() {
        let mut journal = Journal::default();
        let deletion = Operation::DeleteWorker("lws-1-0-1".into());
        let not_found = kube::core::Status::failure("not found", "NotFound");
        journal.record(&deletion, Err(kube::Error::Api(not_found.into()).into()));
        assert!(journal.group_failures.is_empty());
        journal.record(&deletion, Ok(()));
        journal.record(&deletion, Err(anyhow::anyhow!("connection reset")));
        assert_eq!(journal.group_failures["lws-1-0"], 2);
    }
}
