//! A soak test: random user operations and injected faults on a local cluster.
//!
//! [`users`] change objects and fail pods. A [`proxy`] between the manager and the API server
//! injects [`faults`] and records the [`traffic`], and both processes are killed on a schedule.
//! Afterwards the cluster must converge and pass the [`checks`], and the manager's [`memory`] must
//! not have grown. `cargo xtask soak --cluster` runs this binary.

mod checks;
mod faults;
mod memory;
mod objects;
mod proxy;
mod schedule;
mod traffic;
mod users;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use fastrand::Rng;
use kube::Client;
use kube::api::{DeleteParams, Preconditions};
use lws_e2e::{Kind, NamespaceState};
use lws_testenv::{
    Certificates, Component, Interrupt, Manager, ManagerOptions, Options, Progress, ReleaseBuild,
    TestEnv,
};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::faults::Faults;
use crate::memory::MemorySamples;
use crate::objects::{Counts, NAMESPACE};
use crate::proxy::Proxy;
use crate::schedule::{ProcessKill, schedule};
use crate::users::Users;

const TICK: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
const MIN_API_SERVER_DOWNTIME: Duration = Duration::from_secs(2);
/// The manager is idle once it has sent only watches and Lease renewals for this long.
const IDLE_PERIOD: Duration = Duration::from_secs(20);
/// The time allowed to converge, which may include a rollout of every LeaderWorkerSet.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(900);
const LIST_ATTEMPTS: u32 = 60;
const DELETION_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs random user operations and injects faults on a local cluster.
#[derive(Parser)]
struct Arguments {
    /// Test this binary instead of a release build.
    #[arg(long, value_name = "PATH")]
    manager: Option<PathBuf>,
    /// Duration of the operations and faults.
    #[arg(long)]
    minutes: u64,
    /// Number of LeaderWorkerSets. There are a tenth as many DisaggregatedSets, and at least 2.
    #[arg(long, value_parser = clap::value_parser!(i64).range(2..))]
    sets: i64,
    /// Seed for the operations and faults.
    #[arg(long)]
    seed: u64,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let duration = Duration::from_secs(60 * arguments.minutes);
    let counts = Counts {
        lws: arguments.sets,
        ds: (arguments.sets / 10).max(2),
    };
    let mut soak = Soak::start(&arguments)?;

    progress("creating objects");
    soak.env.target().create(&counts.objects())?;
    soak.wait_for_convergence()?
        .context("the cluster did not converge even without faults")?;
    let before = soak.list(&checks::KINDS)?;
    let differences = checks::differences(&before);
    ensure!(
        differences.is_empty(),
        "the checks fail even without faults: {differences:#?}"
    );

    progress("running user operations and injecting faults");
    soak.run_load(Rng::with_seed(arguments.seed), counts, duration)?;

    progress("waiting for convergence");
    let converged_after = soak.wait_for_convergence()?;
    let after = soak.list(&checks::KINDS)?;
    if converged_after.is_none() {
        soak.report_timeout(&after)?;
    }
    soak.check(&before, &after);

    progress("deleting objects");
    if let Err(error) = soak.delete_all() {
        soak.violations.push(format!("{error:#}"));
    }
    soak.check_logs();

    println!("\nseed {}, {} min", arguments.seed, arguments.minutes);
    let (Counts { lws, ds }, pods) = (counts, after.all(Kind::Pod).count());
    println!("{lws} LeaderWorkerSets, {ds} DisaggregatedSets, {pods} pods at the end");
    if let Some(time) = converged_after {
        println!("converged after:    {time:.0?}");
    }
    soak.print_report();
    ensure!(soak.violations.is_empty(), "the soak test failed");
    Ok(())
}

fn progress(message: &str) {
    Progress::Lines.report(message);
}

struct Soak {
    env: TestEnv,
    client: Client,
    proxy: Proxy,
    users: Users,
    runtime: Runtime,
    manager_started: Instant,
    /// The memory samples of each manager process. The last entry is for the running process.
    memory: Vec<MemorySamples>,
    restarts: BTreeMap<&'static str, u64>,
    violations: Vec<String>,
    last_progress: Instant,
}

impl Soak {
    fn start(arguments: &Arguments) -> Result<Self> {
        let mut manager = ManagerOptions::new(&match &arguments.manager {
            Some(path) => path.canonicalize().context("invalid --manager")?,
            None => ReleaseBuild::host()?.build_manager()?,
        });
        // Keep the Lease across API server restarts, so that one process runs long enough to
        // reveal a leak.
        manager.config =
            json!({"leaderElection": {"leaseDuration": "40s", "renewDeadline": "35s"}});
        // After an API server restart, KWOK (the fake kubelet) can take 10 minutes to report its
        // nodes as ready. With the default grace period, their pods would be evicted.
        let grace_period = vec!["--node-monitor-grace-period=1h".into()];
        let cluster = Options {
            flags: [(Component::ControllerManager, grace_period)].into(),
            progress: Progress::Lines,
            interrupt: Interrupt::on_signal()?,
            ..Options::new(&format!("soak-{}", std::process::id()))
        };
        let mut env = TestEnv::temporary(&cluster, Certificates::Files, manager)?;
        env.target().kubectl(&["create", "namespace", NAMESPACE])?;

        let runtime = Runtime::new()?;
        let client = runtime.block_on(proxy::client(env.target().kubeconfig()))?;
        let credentials = env.installation().manager_kubeconfig("proxy")?;
        let upstream = runtime.block_on(proxy::client(&credentials))?;
        let proxy = runtime.block_on(Proxy::start(upstream, Faults::new(arguments.seed)))?;
        let kubeconfig = env.target().dir().join("proxy.json");
        fs::write(&kubeconfig, proxy.kubeconfig().to_string())?;
        env.manager_options.kubeconfig = Some(kubeconfig);
        env.start_manager()?;
        Ok(Self {
            env,
            users: Users::new(client.clone()),
            client,
            proxy,
            runtime,
            manager_started: Instant::now(),
            memory: vec![MemorySamples::default()],
            restarts: BTreeMap::new(),
            violations: Vec::new(),
            last_progress: Instant::now(),
        })
    }

    /// Runs user operations for `duration`, while injecting faults and killing processes.
    fn run_load(&mut self, mut rng: Rng, counts: Counts, duration: Duration) -> Result<()> {
        let (kills, start) = (schedule(duration, &mut rng), Instant::now());
        self.proxy.faults().enabled = true;
        let users = self
            .runtime
            .spawn(self.users.clone().run(rng, counts, duration));
        for (offset, kill) in kills {
            while start.elapsed() < offset {
                self.tick()?;
            }
            match kill {
                ProcessKill::Manager => {
                    self.env.kill_manager()?;
                    self.respawn_manager("manager killed")?;
                }
                ProcessKill::ApiServer => self.restart_api_server()?,
            }
        }
        while start.elapsed() < duration {
            self.tick()?;
        }
        self.runtime.block_on(users)?;
        self.proxy.faults().enabled = false;
        Ok(())
    }

    /// Sleeps for [`TICK`], then samples the manager's memory. If the manager or the scheduler has
    /// exited, restarts it as a kubelet would.
    fn tick(&mut self) -> Result<()> {
        self.env.cluster().interrupt().check()?;
        thread::sleep(TICK);
        if self.last_progress.elapsed() >= PROGRESS_INTERVAL {
            self.last_progress = Instant::now();
            let operations: u64 = self.users.stats().succeeded.values().sum();
            let faults: u64 = self.proxy.faults().injected.values().sum();
            progress(&format!("{operations} operations, {faults} faults"));
        }
        // kube-scheduler exits with "cache is corrupted" if the API server was killed between
        // storing a binding and confirming it, and the pod was then assigned to another node.
        let cluster = self.env.cluster();
        if !cluster.is_component_running(Component::Scheduler)? {
            *self.restarts.entry("scheduler exited").or_default() += 1;
            cluster.start_component(Component::Scheduler)?;
        }
        if let Err(exit) = self.env.with_manager(Manager::check_running) {
            if exit.to_string().contains("leader election lost") {
                return self.respawn_manager("manager lost its Lease");
            }
            self.violations.push(exit.to_string());
            return self.respawn_manager("manager crashed");
        }
        let usage = self.env.with_manager(Manager::resource_usage);
        if let (Ok(usage), Some(samples)) = (usage, self.memory.last_mut()) {
            samples.push(self.manager_started.elapsed(), usage.rss_mib);
        }
        Ok(())
    }

    fn respawn_manager(&mut self, reason: &'static str) -> Result<()> {
        *self.restarts.entry(reason).or_default() += 1;
        self.manager_started = Instant::now();
        self.memory.push(MemorySamples::default());
        self.env.respawn_manager()
    }

    fn restart_api_server(&mut self) -> Result<()> {
        *self.restarts.entry("API server killed").or_default() += 1;
        // KWOK does not retry requests that fail during the outage, but it resyncs when it starts.
        let cluster = self.env.cluster();
        cluster.kill_component(Component::ApiServer)?;
        cluster.kill_component(Component::Kwok)?;
        thread::sleep(MIN_API_SERVER_DOWNTIME);
        cluster.start_component(Component::ApiServer)?;
        cluster.start_component(Component::Kwok)?;

        // The API server may have died between zeroing a pod's grace period and removing the pod.
        // A kubelet would repeat that DELETE, but KWOK does not.
        let api = Kind::Pod.api(self.client.clone(), NAMESPACE);
        for pod in self.list(&[Kind::Pod])?.all(Kind::Pod) {
            let metadata = &pod["metadata"];
            if metadata["deletionGracePeriodSeconds"] != 0 || metadata["finalizers"].is_array() {
                continue;
            }
            let uid = Preconditions {
                uid: Some(pod.uid().to_owned()),
                resource_version: None,
            };
            let params = DeleteParams::default().grace_period(0).preconditions(uid);
            match self.runtime.block_on(api.delete(pod.name(), &params)) {
                Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                response => drop(response?),
            }
        }
        Ok(())
    }

    /// Waits until all LeaderWorkerSets and DisaggregatedSets are available and the manager is
    /// idle. Returns the elapsed time, or `None` on timeout.
    fn wait_for_convergence(&mut self) -> Result<Option<Duration>> {
        let start = Instant::now();
        while start.elapsed() < CONVERGENCE_TIMEOUT {
            self.tick()?;
            let is_idle = self.proxy.traffic().is_idle_for(IDLE_PERIOD);
            if is_idle && checks::first_unavailable(&self.list(&checks::KINDS)?).is_none() {
                return Ok(Some(start.elapsed()));
            }
        }
        Ok(None)
    }

    /// Records a failure to converge, with the evidence that distinguishes a stalled manager from
    /// a stalled control plane. The cluster's data is deleted on exit, but its logs are kept.
    fn report_timeout(&mut self, state: &NamespaceState) -> Result<()> {
        let problem = checks::first_unavailable(state)
            .map_or("the manager is not idle".into(), |set| {
                format!("{} is unavailable (status: {})", set.name(), set["status"])
            });
        let cluster = self.env.cluster();
        let path = cluster.log(Component::Etcd).with_file_name("objects.txt");
        fs::write(&path, state.describe())?;
        self.violations.push(format!(
            "{problem} {CONVERGENCE_TIMEOUT:?} after the last fault; control plane: {:?}; pods: \
             {:?}; see {}",
            cluster.health(),
            checks::pod_stages(state),
            path.display()
        ));
        Ok(())
    }

    /// Lists objects with retries. A restarted API server returns 429 until its caches fill.
    fn list(&self, kinds: &[Kind]) -> Result<NamespaceState> {
        let attempt = || {
            self.runtime
                .block_on(NamespaceState::list(&self.client, NAMESPACE, kinds))
        };
        for _ in 1..LIST_ATTEMPTS {
            match attempt() {
                Ok(state) => return Ok(state),
                Err(_) => thread::sleep(TICK),
            }
        }
        attempt()
    }

    fn check(&mut self, before: &NamespaceState, after: &NamespaceState) {
        self.violations.extend(checks::differences(after));
        self.violations.extend(checks::replaced_pods(before, after));
        self.violations.extend(checks::unnecessary_recreations(
            &self.proxy.traffic().deleted_pods,
            &self.users.stats().group_failures,
        ));
        let memory = self.longest_memory_series();
        if memory.is_growing() {
            self.violations.push(format!("memory grew: {memory}"));
        }
    }

    /// Deletes the LeaderWorkerSets and DisaggregatedSets, and checks that nothing remains.
    fn delete_all(&mut self) -> Result<()> {
        let kinds = "disaggregatedsets,leaderworkersets";
        self.env
            .target()
            .kubectl(&["delete", kinds, "--all", "--wait=false", "-n", NAMESPACE])?;
        let start = Instant::now();
        while start.elapsed() < DELETION_TIMEOUT {
            self.tick()?;
            let state = self.list(&checks::KINDS)?;
            if checks::objects(&state).next().is_none() {
                return Ok(());
            }
        }
        bail!("objects remain {DELETION_TIMEOUT:?} after deletion")
    }

    fn check_logs(&mut self) {
        if let Err(error) = self.env.check_rbac(0) {
            self.violations.push(format!("{error:#}"));
        }
        let log = self.env.manager_log();
        let panics = log.lines().filter(|line| line.contains("panicked at"));
        self.violations.extend(panics.map(str::to_owned));
    }

    fn longest_memory_series(&self) -> &MemorySamples {
        let longest = self.memory.iter().max_by_key(|samples| samples.age());
        longest.expect("a manager was started")
    }

    fn print_report(&self) {
        let (stats, traffic) = (self.users.stats(), self.proxy.traffic());
        println!("operations:         {:?}", stats.succeeded);
        println!("failed operations:  {:?}", stats.failed);
        println!("faults:             {:?}", self.proxy.faults().injected);
        println!("restarts:           {:?}", self.restarts);
        println!("manager requests:   {}", traffic.requests);
        let recreated = traffic.deleted_pods.values().flatten().count();
        println!("recreated groups:   {recreated}");
        println!("manager RSS:        {}", self.longest_memory_series());
        println!("violations:         {}", self.violations.len());
        for violation in self.violations.iter().take(50) {
            println!("  {violation}");
        }
    }
}
