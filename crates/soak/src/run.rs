//! One run: sets are made, users and faults come and go, and what is left is judged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use fastrand::Rng;
use futures::stream::{self, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{Api, DeleteParams, ListParams, PostParams, Preconditions};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_testenv::{
    Cluster, Component, Installation, InstallationOptions, Interrupt, Options, Progress,
    TemporaryCluster,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::faults::Faults;
use crate::keeper::Keeper;
use crate::manifest::{self, NAMESPACE};
use crate::proxy::{self, Proxy};
use crate::report::Report;
use crate::schedule::{Strike, schedule};
use crate::stock::Stock;
use crate::users::{Sizes, Users};

/// Between two looks at everything.
const LOOK: Duration = Duration::from_secs(1);
/// Between two lines that tell how it goes.
const TELL: Duration = Duration::from_secs(60);
/// How long the API server is gone at least.
const DOWN: Duration = Duration::from_secs(2);
/// The manager is silent when it has asked for nothing but its Lease and watches for so long.
const SILENCE: Duration = Duration::from_secs(20);
/// Until all is ready and silent, at the start and after the last fault; there may be a rollout of everything to do.
const SETTLE_LIMIT: Duration = Duration::from_secs(900);
/// Until everything is gone after the sets were deleted.
const GONE_LIMIT: Duration = Duration::from_secs(600);
/// Sets that are created at a time.
const AT_ONCE: usize = 8;

/// What is run.
pub struct Plan {
    /// The manager's binary.
    pub manager: PathBuf,
    /// For how long users work.
    pub time: Duration,
    /// Numbers of sets.
    pub sizes: Sizes,
    /// Seed of operations and faults.
    pub seed: u64,
    /// Where progress is told.
    pub progress: Progress,
    /// Ends everything early.
    pub interrupt: Interrupt,
}

struct Soak<'a> {
    runtime: &'a Runtime,
    plan: &'a Plan,
    client: Client,
    proxy: Proxy,
    users: Users,
    // Ends before the cluster does.
    keeper: Keeper,
    cluster: TemporaryCluster,
    /// When it was last told how it goes.
    told: Instant,
}

/// Runs it all. An error means that it could not be judged.
pub fn run(runtime: &Runtime, plan: &Plan) -> Result<Report> {
    let mut soak = Soak::start(runtime, plan)?;
    plan.progress.step("creating sets");
    runtime.block_on(soak.create())?;
    soak.settle()?.context("the sets do not get ready at all")?;
    let untouched = soak.untouched()?;

    plan.progress.step("users and faults begin");
    let mut random = Rng::with_seed(plan.seed);
    let strikes = schedule(plan.time, &mut random);
    let start = Instant::now();
    soak.proxy.faults().switch(true);
    let work = soak.users.clone().work(random, plan.sizes, plan.time);
    let work = runtime.spawn(work);
    for (at, strike) in &strikes {
        soak.pass_until(start + *at)?;
        soak.strike(*strike)?;
    }
    soak.pass_until(start + plan.time)?;
    runtime.block_on(work)?;
    soak.proxy.faults().switch(false);

    plan.progress
        .step("users and faults are gone; all must get ready and silent");
    let settled = soak.settle()?;
    let mut violations = soak.judge(settled, &untouched)?;
    let size = soak.size()?;
    plan.progress.step("deleting sets");
    violations.extend(soak.delete()?);
    violations.extend(soak.keeper.faults()?);
    Ok(soak.report(size, settled, &strikes, violations))
}

impl<'a> Soak<'a> {
    fn start(runtime: &'a Runtime, plan: &'a Plan) -> Result<Self> {
        let mut options = Options::new(&format!("soak-{}", std::process::id()));
        // A kubelet tells that its node is well as soon as the API server is back, KWOK within ten minutes; until then all pods there would be evicted.
        options.flags.insert(
            Component::ControllerManager,
            vec!["--node-monitor-grace-period=1h".into()],
        );
        options.progress = plan.progress;
        options.interrupt = plan.interrupt.clone();
        let cluster = Cluster::temporary(&options)?;
        cluster.kubectl(&["create", "namespace", NAMESPACE])?;
        let installation = Installation::install(&cluster, &InstallationOptions::default())?;
        let client = runtime.block_on(proxy::client(cluster.kubeconfig()))?;
        let faults = Faults::new(plan.seed);
        let proxy = runtime.block_on(async {
            let behind = proxy::client(&cluster.manager_kubeconfig("behind-the-proxy")?).await?;
            Proxy::start(behind, faults).await
        })?;
        let address = proxy.address();
        Ok(Self {
            runtime,
            plan,
            users: Users::new(client.clone()),
            client,
            keeper: Keeper::start(installation, &plan.manager, &address, &plan.interrupt)?,
            proxy,
            cluster,
            told: Instant::now(),
        })
    }

    async fn create(&self) -> Result<()> {
        let Sizes { sets, roles } = self.plan.sizes;
        let sets = (0..sets).map(manifest::set);
        create::<LeaderWorkerSet>(&self.client, sets).await?;
        let roles = (0..roles).map(manifest::roles);
        create::<DisaggregatedSet>(&self.client, roles).await
    }

    /// One second of looking after the manager.
    fn look(&mut self) -> Result<()> {
        if self.plan.interrupt.is_set() {
            bail!("interrupted");
        }
        thread::sleep(LOOK);
        if self.told.elapsed() >= TELL {
            self.told = Instant::now();
            self.tell();
        }
        self.keeper.look()
    }

    fn tell(&self) {
        let operations: u64 = self.users.journal().done().values().sum();
        let faults: u64 = self.proxy.faults().met().values().sum();
        let recreated = self.proxy.traffic().recreated();
        self.plan.progress.step(&format!(
            "so far {operations} operations, {faults} faults, {recreated} groups recreated"
        ));
    }

    fn pass_until(&mut self, end: Instant) -> Result<()> {
        while Instant::now() < end {
            self.look()?;
        }
        Ok(())
    }

    fn strike(&mut self, strike: Strike) -> Result<()> {
        match strike {
            Strike::Manager => self.keeper.kill(),
            Strike::ApiServer => {
                let cluster = &self.cluster;
                cluster.kill_component(Component::ApiServer)?;
                // What KWOK had begun fails meanwhile. A new one looks at every pod.
                cluster.kill_component(Component::Kwok)?;
                thread::sleep(DOWN);
                cluster.start_component(Component::ApiServer)?;
                cluster.start_component(Component::Kwok)?;
                self.runtime.block_on(end_interrupted(&self.client))
            }
        }
    }

    /// Waits until all sets are ready and the manager is silent; how long that took, or `None` if it was too long.
    fn settle(&mut self) -> Result<Option<Duration>> {
        let start = Instant::now();
        while start.elapsed() < SETTLE_LIMIT {
            self.look()?;
            let is_silent = self.proxy.traffic().is_silent_for(SILENCE);
            if is_silent && self.stock()?.not_ready().is_none() {
                return Ok(Some(start.elapsed()));
            }
        }
        Ok(None)
    }

    fn stock(&self) -> Result<Stock> {
        self.runtime.block_on(Stock::take(&self.client))
    }

    /// Pods of sets that no user touches, with their UIDs.
    fn untouched(&self) -> Result<BTreeMap<String, String>> {
        let stock = self.stock()?;
        let pods = stock.pods().into_iter();
        let pods = pods.filter(|(name, _)| manifest::is_pod_of_untouched(name));
        Ok(pods
            .map(|(name, uid)| (name.to_owned(), uid.to_owned()))
            .collect())
    }

    /// What does not hold after a run.
    fn judge(
        &self,
        settled: Option<Duration>,
        untouched: &BTreeMap<String, String>,
    ) -> Result<Vec<String>> {
        let stock = self.stock()?;
        let mut violations = Vec::new();
        if settled.is_none() {
            let set = stock.not_ready();
            violations.push(match set {
                Some(set) => format!("{set} is not ready {SETTLE_LIMIT:?} after the last fault"),
                None => format!("the manager is not silent {SETTLE_LIMIT:?} after the last fault"),
            });
        }
        violations.extend(stock.differences());
        violations.extend(replaced(untouched, &self.untouched()?));
        let traffic = self.proxy.traffic();
        let journal = self.users.journal();
        violations.extend(ended_without_cause(traffic.ended(), journal.failures()));
        let forbidden = traffic.forbidden();
        violations.extend(forbidden.map(|right| format!("config/rbac does not allow {right}")));
        let memory = self.keeper.memory();
        if memory.grows() {
            let [first, _, last] = memory.thirds();
            violations.push(format!("memory grew from {first:.1} to {last:.1} MiB"));
        }
        Ok(violations)
    }

    fn size(&self) -> Result<String> {
        let Sizes { sets, roles } = self.plan.sizes;
        let stock = self.stock()?;
        let (pods, all) = (stock.pods().len(), stock.count());
        Ok(format!(
            "{sets} LeaderWorkerSets, {roles} DisaggregatedSets; {pods} pods, {all} objects at the end"
        ))
    }

    /// Deletes all sets. Nothing may be left of them.
    fn delete(&mut self) -> Result<Option<String>> {
        self.runtime.block_on(async {
            delete_all::<DisaggregatedSet>(&self.client).await?;
            delete_all::<LeaderWorkerSet>(&self.client).await
        })?;
        let start = Instant::now();
        while start.elapsed() < GONE_LIMIT {
            self.look()?;
            if self.stock()?.count() == 0 {
                return Ok(None);
            }
        }
        let left = self.stock()?.count();
        Ok(Some(format!(
            "{left} objects are left {GONE_LIMIT:?} after all sets were deleted"
        )))
    }

    fn report(
        &self,
        size: String,
        settled: Option<Duration>,
        strikes: &[(Duration, Strike)],
        violations: Vec<String>,
    ) -> Report {
        let (journal, traffic) = (self.users.journal(), self.proxy.traffic());
        let listed = |counts: &BTreeMap<&'static str, u64>| {
            counts.iter().map(|(name, count)| (*name, *count)).collect()
        };
        let servers = strikes
            .iter()
            .filter(|(_, strike)| *strike == Strike::ApiServer);
        let servers = u64::try_from(servers.count()).unwrap_or_default();
        Report {
            time: self.plan.time,
            seed: self.plan.seed,
            size,
            operations: listed(journal.done()),
            not_done: listed(journal.not_done()),
            faults: listed(self.proxy.faults().met()),
            restarts: vec![
                ("manager killed", self.keeper.killed().into()),
                ("manager without its Lease", self.keeper.lost().into()),
                ("API server killed", servers),
            ],
            requests: traffic.requests(),
            recreated: traffic.recreated(),
            settled,
            memory: self.keeper.memory(),
            violations,
        }
    }
}

/// Groups of which the manager ended more instances than failed.
fn ended_without_cause(
    ended: &BTreeMap<String, BTreeSet<String>>,
    failures: &BTreeMap<String, usize>,
) -> Vec<String> {
    let groups = ended.iter().map(|(leader, instances)| {
        let failed = failures.get(leader).copied().unwrap_or_default();
        (leader, instances.len(), failed)
    });
    groups
        .filter(|(_, ended, failed)| ended > failed)
        .map(|(leader, ended, failed)| {
            format!("the group of {leader} was recreated {ended} times for {failed} failures")
        })
        .collect()
}

/// Pods that are not what they were.
fn replaced(before: &BTreeMap<String, String>, now: &BTreeMap<String, String>) -> Vec<String> {
    let pods = before
        .iter()
        .filter(|(name, uid)| now.get(*name) != Some(uid));
    pods.map(|(name, _)| format!("{name} of a set that nobody touched was replaced"))
        .collect()
}

async fn create<K>(client: &Client, documents: impl Iterator<Item = Value>) -> Result<()>
where
    K: kube::Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(client.clone(), NAMESPACE);
    stream::iter(documents)
        .map(|document| async {
            let object = serde_json::from_value(document)?;
            api.create(&PostParams::default(), &object).await?;
            anyhow::Ok(())
        })
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await
}

/// What a kubelet does when the API server was killed between marking a pod as gone and removing it: it asks again.
async fn end_interrupted(client: &Client) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
    for pod in pods.list(&ListParams::default()).await? {
        let meta = pod.metadata;
        let is_interrupted = meta.deletion_grace_period_seconds == Some(0)
            && meta.finalizers.is_none_or(|of| of.is_empty());
        if let (true, Some(name), Some(uid)) = (is_interrupted, meta.name, meta.uid) {
            let this = Preconditions {
                uid: Some(uid),
                resource_version: None,
            };
            let at_once = DeleteParams::default().grace_period(0).preconditions(this);
            match pods.delete(&name, &at_once).await {
                Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                answer => drop(answer?),
            }
        }
    }
    Ok(())
}

async fn delete_all<K>(client: &Client) -> Result<()>
where
    K: kube::Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(client.clone(), NAMESPACE);
    api.delete_collection(&DeleteParams::background(), &ListParams::default())
        .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_may_end_as_often_as_it_failed() {
        let instances = |uids: &[&str]| uids.iter().map(|uid| (*uid).to_owned()).collect();
        let ended = BTreeMap::from([
            ("set-1-0".to_owned(), instances(&["a", "b"])),
            ("set-1-1".to_owned(), instances(&["c"])),
        ]);
        let enough = BTreeMap::from([("set-1-0".to_owned(), 2), ("set-1-1".to_owned(), 3)]);
        assert!(ended_without_cause(&ended, &enough).is_empty());
        let fewer = BTreeMap::from([("set-1-0".to_owned(), 1)]);
        assert_eq!(ended_without_cause(&ended, &fewer).len(), 2);
    }

    #[test]
    fn replaced_and_missing_pods_are_told() {
        let pods = |pods: &[(&str, &str)]| {
            let pods = pods.iter();
            pods.map(|(name, uid)| ((*name).to_owned(), (*uid).to_owned()))
                .collect::<BTreeMap<_, _>>()
        };
        let before = pods(&[("a", "1"), ("b", "2"), ("c", "3")]);
        assert_eq!(replaced(&before, &pods(&[("a", "1"), ("b", "9")])).len(), 2);
        assert!(replaced(&before, &before).is_empty());
    }
}
