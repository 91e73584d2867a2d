//! The benchmark cases and their limits. The crate's documentation defines the measurements.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::ValueEnum;
use jiff::Timestamp;
use lws_testenv::{
    Certificates, Cluster, Component, MANAGER_USER, Manager, ManagerOptions, Options, Request,
    TestEnv,
};

use crate::lag::status_lags;
use crate::objects::{FIRST_LWS, NAMESPACE, PodMetadata, Shape};
use crate::recorder::{ADMIN, Recorder, Recording, is_counted};
use crate::report::{Limit, Measurement, Unit, median, table};
use crate::{forecast, full_cluster, isolation, node_upgrade, recovery, scaling};

/// The number of workers that the `recreate` case deletes to measure the median latency.
const DELETIONS: u32 = 11;
/// The manager's requests for a new group: 3 writes (remove the leader's scheduling gate, create
/// the worker StatefulSet, record the workers' UIDs) and 2 status updates (when the group
/// appears and when it becomes ready).
const REQUESTS_PER_CREATED_GROUP: u32 = 3 + 2;
/// The manager's requests for a group that a rollout replaces: those for a new group, a partition
/// update with its event and its check of the spec, 2 events around the new leader's wait for the
/// old workers to terminate, an event for the new workers, and a status update when the old group
/// stops.
const REQUESTS_PER_REPLACED_GROUP: u32 = REQUESTS_PER_CREATED_GROUP + 3 + 2 + 1 + 1;
/// The manager's requests per LeaderWorkerSet: 4 writes (ControllerRevisions, Service, leader
/// StatefulSet), 4 dry runs or LISTs of events, 4 events, and 3 status updates for conditions.
const REQUESTS_PER_SET: u32 = 4 + 4 + 4 + 3;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Case {
    /// Create 200 groups of 4 pods.
    #[value(name = "groups-200")]
    Groups200,
    /// Leave 200 groups unchanged for a minute.
    SteadyState,
    /// Delete single workers of 200 groups.
    Recreate,
    /// Roll out a new image to 200 groups with maxUnavailable 10%.
    Rollout,
    /// Create 50 LeaderWorkerSets with 4 groups of 4 pods.
    #[value(name = "sets-50")]
    Sets50,
    /// Create 500 groups of 8 pods.
    #[value(name = "groups-500")]
    Groups500,
    /// Create 1,000 groups of 8 pods.
    #[value(name = "groups-1000")]
    Groups1000,
    /// Start the manager while 1,000 groups exist.
    ColdStart,
    /// Replace a group among 5,000 nodes, with and without another tenant's expensive templates.
    Isolation,
    /// Run `kubectl lws forecast -A` for 500 LeaderWorkerSets among 5,000 nodes.
    Forecast,
    /// Run each plugin command and manager operation on a cluster, and on one ten times as large.
    Scaling,
    /// Start groups on a full cluster, with and without capacityPolicy.
    FullCluster,
    /// Drain the nodes of all groups, with and without waitForReplacementSeconds.
    NodeUpgrade,
    /// Kill a real vLLM worker, with and without failurePolicy. Needs root; runs only if named.
    VllmRecovery,
}

impl Case {
    /// Returns the name used on the command line.
    pub fn name(self) -> String {
        let value = self.to_possible_value().expect("no case is skipped");
        value.get_name().to_owned()
    }

    /// Returns the numbers of LeaderWorkerSets, groups per LeaderWorkerSet and pods per group.
    fn size(self) -> (u32, u32, u32) {
        match self {
            Self::Groups200 | Self::SteadyState | Self::Recreate | Self::Rollout => (1, 200, 4),
            Self::Sets50 => (50, 4, 4),
            Self::Groups500 => (1, 500, 8),
            Self::Groups1000 | Self::ColdStart => (1, 1000, 8),
            Self::FullCluster => (1, 4, 3),
            Self::NodeUpgrade => (1, 3, 3),
            Self::Isolation => (2, 1, 2),
            Self::Forecast => (500, 1, 2),
            Self::Scaling => (20, 1, 2),
            Self::VllmRecovery => (1, 1, 2),
        }
    }

    /// Sets the case name of each result, and its workload description unless it has one.
    fn label(self, mut results: Vec<Measurement>, workload: &str) -> Vec<Measurement> {
        for result in &mut results {
            result.case = self.name();
            if result.workload.is_empty() {
                workload.clone_into(&mut result.workload);
            }
        }
        results
    }

    fn needs_baseline(self) -> bool {
        matches!(
            self,
            Self::Groups200 | Self::Rollout | Self::Sets50 | Self::Groups500
        )
    }
}

pub struct Benchmark {
    pub cases: Vec<Case>,
    /// Whether to use a tenth of the groups.
    pub small: bool,
    pub cluster: Options,
    pub manager: ManagerOptions,
    /// The binary of the kubectl plugin, if a case needs it.
    pub plugin: Option<PathBuf>,
}

/// Recordings of the same workload as plain StatefulSets, without the manager.
struct Baseline {
    create: Recording,
    /// The creation of pods with [`PodMetadata::Full`].
    create_with_metadata: Recording,
    /// An image update of the StatefulSet that corresponds to the leaders.
    leader_rollout: Option<Recording>,
}

impl Benchmark {
    /// Runs the selected cases once. Cases of the same size share a cluster.
    pub fn run(&self) -> Result<Vec<Measurement>> {
        let mut selected = Case::value_variants().to_vec();
        selected.retain(|case| self.cases.contains(case));
        let mut results = Vec::new();
        for cases in selected.chunk_by(|a, b| a.size() == b.size()) {
            if let [case @ Case::VllmRecovery] = cases {
                let measurements = recovery::measure(&self.cluster, &self.manager)?;
                results.extend(case.label(measurements, "1 group of 2"));
                continue;
            }
            if let [case @ Case::Isolation] = cases {
                let measurements = isolation::measure(&self.cluster, &self.manager)?;
                results.extend(case.label(measurements, isolation::WORKLOAD));
                continue;
            }
            if let [case @ Case::Forecast] = cases {
                let (sets, nodes) = if self.small { (50, 500) } else { (500, 5_000) };
                let measurements = forecast::measure(
                    &self.cluster,
                    &self.manager,
                    self.plugin.as_deref().context("no plugin")?,
                    sets,
                    nodes,
                )?;
                results.extend(case.label(measurements, &format!("{sets} sets, {nodes} nodes")));
                continue;
            }
            if let [case @ Case::Scaling] = cases {
                let plugin = self.plugin.as_deref().context("no plugin")?;
                let measurements =
                    scaling::measure(&self.cluster, &self.manager, plugin, self.small)?;
                results.extend(case.label(measurements, ""));
                continue;
            }
            if let [case @ Case::FullCluster] = cases {
                let measurements = full_cluster::measure(&self.start()?, self.cluster.progress)?;
                results.extend(case.label(measurements, full_cluster::WORKLOAD));
                continue;
            }
            if let [case @ Case::NodeUpgrade] = cases {
                let measurements = node_upgrade::measure(&self.start()?, self.cluster.progress)?;
                results.extend(case.label(measurements, node_upgrade::WORKLOAD));
                continue;
            }
            let fixture = self.set_up(cases)?;
            for case in cases {
                self.cluster.progress.report(&case.name());
                let measurements = case.label(fixture.measure(*case)?, &fixture.shape.to_string());
                // Print them now, so that an error in a later case does not lose them.
                eprintln!("{}", table(&measurements));
                results.extend(measurements);
            }
        }
        Ok(results)
    }

    fn set_up(&self, cases: &[Case]) -> Result<Fixture> {
        let (sets, groups, size) = match cases[0].size() {
            (1, groups, size) if self.small => (1, groups / 10, size),
            (sets, groups, size) if self.small => (sets / 10, groups, size),
            full => full,
        };
        let shape = Shape { sets, groups, size };
        let baseline = cases
            .iter()
            .any(|case| case.needs_baseline())
            .then(|| self.baseline(shape, cases.contains(&Case::Rollout)))
            .transpose()?;

        self.cluster.progress.report(&format!("{shape}: manager"));
        let env = self.start()?;
        let creation = Recorder::Managed(&env).create(&shape.leader_worker_sets())?;
        Ok(Fixture {
            env,
            shape,
            baseline,
            creation,
        })
    }

    /// Starts a cluster and the manager.
    fn start(&self) -> Result<TestEnv> {
        let env = TestEnv::temporary(&self.cluster, Certificates::Files, self.manager.clone())?;
        // A binary passed with --manager may need more permissions than config/rbac grants.
        let (role, user) = (
            "--clusterrole=cluster-admin",
            format!("--user={MANAGER_USER}"),
        );
        env.target()
            .kubectl(&["create", "clusterrolebinding", "bench", role, &user])?;
        env.start_manager()?;
        Ok(env)
    }

    fn baseline(&self, shape: Shape, with_rollout: bool) -> Result<Baseline> {
        self.cluster.progress.report(&format!("{shape}: baseline"));
        let cluster = Cluster::temporary(&self.cluster)?;
        let recorder = Recorder::Baseline(&cluster);
        let create = recorder.create(&shape.baseline(PodMetadata::Minimal))?;
        let leader_rollout = with_rollout.then(|| recorder.update_image()).transpose()?;
        drop(cluster);
        let cluster = Cluster::temporary(&self.cluster)?;
        let objects = shape.baseline(PodMetadata::Full);
        Ok(Baseline {
            create,
            create_with_metadata: Recorder::Baseline(&cluster).create(&objects)?,
            leader_rollout,
        })
    }
}

/// A cluster whose LeaderWorkerSets are ready.
struct Fixture {
    env: TestEnv,
    shape: Shape,
    baseline: Option<Baseline>,
    creation: Recording,
}

impl Fixture {
    fn measure(&self, case: Case) -> Result<Vec<Measurement>> {
        Ok(match case {
            Case::Groups200 => [self.creation(40.0)?, self.status_lag()?].concat(),
            Case::Sets50 => self.creation(40.0)?,
            Case::Groups500 => self.creation(60.0)?,
            Case::Groups1000 => self.creation(80.0)?,
            Case::FullCluster
            | Case::NodeUpgrade
            | Case::Isolation
            | Case::Forecast
            | Case::Scaling
            | Case::VllmRecovery => unreachable!("this case starts its own cluster"),
            Case::SteadyState => vec![self.steady_state()?],
            Case::Recreate => vec![self.recreate()?],
            Case::Rollout => self.rollout()?,
            Case::ColdStart => vec![self.cold_start()?],
        })
    }

    fn recorder(&self) -> Recorder<'_> {
        Recorder::Managed(&self.env)
    }

    /// Returns the limit on requests for creating or replacing all groups.
    fn request_limit(&self, per_group: u32) -> Limit {
        let Shape { sets, groups, .. } = self.shape;
        Limit::AtMost((sets * (REQUESTS_PER_SET + groups * per_group)).into())
    }

    /// Reports the creation of the workload, with a limit on the manager's peak memory.
    fn creation(&self, max_rss_mib: f64) -> Result<Vec<Measurement>> {
        let creation = &self.creation;
        let wall = Measurement::seconds("wall time", creation.seconds);
        let cluster_cpu = Measurement::seconds("control plane CPU", creation.cluster_cpu_seconds);
        // Small sets share the writes for each set among fewer pods.
        let max_ratio = if self.shape.sets > 1 { 1.3 } else { 1.25 };
        let mut results = match &self.baseline {
            None => vec![wall, cluster_cpu],
            Some(baseline) => vec![
                wall.baseline(baseline.create.seconds)
                    .limit(Limit::TimesBaseline(max_ratio)),
                Measurement::seconds("wall time vs. baseline with metadata", creation.seconds)
                    .baseline(baseline.create_with_metadata.seconds),
                cluster_cpu.baseline(baseline.create.cluster_cpu_seconds),
            ],
        };
        let rss = self.env.with_manager(Manager::resource_usage)?.peak_rss_mib;
        results.extend([
            count_requests("requests", &creation.requests)
                .limit(self.request_limit(REQUESTS_PER_CREATED_GROUP)),
            self.pod_patches(),
            Measurement::seconds("manager CPU", creation.manager_cpu_seconds),
            Measurement::new("peak RSS", Unit::MiB, rss).limit(Limit::AtMost(max_rss_mib)),
        ]);
        Ok(results)
    }

    /// Counts the manager's pod patches, including rejected ones. A group needs two, and the limit
    /// leaves 10% for conflicts.
    fn pod_patches(&self) -> Measurement {
        let patches = self.creation.requests.iter().filter(|request| {
            is_counted(request) && request.verb == "patch" && request.resource == "pods"
        });
        let needed = 2 * self.shape.sets * self.shape.groups;
        Measurement::count("pod patches", patches.count())
            .limit(Limit::AtMost((needed + needed / 10).into()))
    }

    fn status_lag(&self) -> Result<Vec<Measurement>> {
        let creation = &self.creation;
        let lags = status_lags(self.shape, &creation.requests, &creation.ready_counts)
            .context("a pod or status update is missing from the recording")?;
        let max = lags.iter().copied().fold(f64::NAN, f64::max);
        Ok(vec![
            Measurement::seconds("status lag, median", median(lags)),
            Measurement::seconds("status lag, maximum", max).limit(Limit::AtMost(2.0)),
        ])
    }

    fn steady_state(&self) -> Result<Measurement> {
        let (position, start) = (self.env.audit_log().position()?, Instant::now());
        let requests = self.recorder().follow(position, "60 s elapse", |_| {
            start.elapsed() >= Duration::from_secs(60)
        })?;
        Ok(count_requests("requests in 60 s", &requests).limit(Limit::Exactly(0.0)))
    }

    /// Measures the time between the API server receiving a worker's forced deletion and receiving
    /// the deletion of its leader.
    fn recreate(&self) -> Result<Measurement> {
        let (recorder, mut latencies) = (self.recorder(), Vec::new());
        for group in 0..DELETIONS {
            let (leader, worker) = (
                format!("{FIRST_LWS}-{group}"),
                format!("{FIRST_LWS}-{group}-1"),
            );
            let position = self.env.audit_log().position()?;
            recorder.kubectl(&["delete", "pod", &worker, "--force", "--wait=false"])?;
            let deleted_at = |user: &str, name: &str| {
                recorder.wait_for_request(position, |request| {
                    is_pod_write(request, "delete") && request.user == user && request.name == name
                })
            };
            let start = deleted_at(ADMIN, &worker)?;
            let latency = deleted_at(MANAGER_USER, &leader)?.duration_since(start);
            latencies.push(latency.as_millis_f64());
            recorder.wait_for_idle(position)?;
        }
        let name = "worker DELETE → leader DELETE, median";
        Ok(
            Measurement::new(name, Unit::Milliseconds, median(latencies))
                .limit(Limit::AtMost(50.0)),
        )
    }

    fn rollout(&self) -> Result<Vec<Measurement>> {
        let baseline = self.baseline.as_ref().context("no baseline")?;
        let leader_rollout = baseline.leader_rollout.as_ref().context("no baseline")?;
        let rollout = self.recorder().update_image()?;
        // Deletions would overcount, because the manager and the StatefulSet controller can both
        // delete the same leader. The manager creates pods only in dry runs.
        let new_leaders = rollout.requests.iter().filter(|request| {
            let is_leader = matches!(request.name.rsplit_once('-'), Some((FIRST_LWS, _)));
            is_leader && is_pod_write(request, "create") && request.user != MANAGER_USER
        });
        let log = self.env.log_of(Component::ControllerManager);
        let name_conflicts = log.matches("object is being deleted").count();
        Ok(vec![
            Measurement::seconds("wall time vs. baseline creation", rollout.seconds)
                .baseline(baseline.create.seconds)
                .limit(Limit::TimesBaseline(4.0)),
            Measurement::seconds("wall time vs. rollout of leaders only", rollout.seconds)
                .baseline(leader_rollout.seconds),
            count_requests("requests", &rollout.requests)
                .limit(self.request_limit(REQUESTS_PER_REPLACED_GROUP)),
            Measurement::seconds("manager CPU", rollout.manager_cpu_seconds),
            Measurement::count("replaced leaders", new_leaders.count())
                .limit(Limit::Exactly(self.shape.groups.into())),
            Measurement::count("\"object is being deleted\" errors", name_conflicts)
                .limit(Limit::Exactly(0.0)),
        ])
    }

    fn cold_start(&self) -> Result<Measurement> {
        self.env.terminate_manager()?;
        // Give the next manager something to write. The scale subresource bypasses the webhooks.
        let replicas = format!("--replicas={}", self.shape.groups + 1);
        self.recorder()
            .kubectl(&["scale", "lws", FIRST_LWS, &replicas])?;
        let (position, start) = (self.env.audit_log().position()?, Timestamp::now());
        self.env.respawn_manager()?;
        let first_write = self.recorder().wait_for_request(position, |request| {
            is_counted(request) && request.is_successful_write() && request.namespace == NAMESPACE
        })?;
        let seconds = first_write.duration_since(start).as_secs_f64();
        Ok(Measurement::seconds("process start → first write", seconds).limit(Limit::AtMost(3.0)))
    }
}

fn is_pod_write(request: &Request, verb: &str) -> bool {
    request.verb == verb && request.resource == "pods" && request.is_successful_write()
}

fn count_requests(name: &'static str, requests: &[Request]) -> Measurement {
    let mut result = Measurement::count(name, 0);
    for request in requests.iter().filter(|request| is_counted(request)) {
        let key = format!("{} {}", request.verb, request.resource);
        *result.breakdown.entry(key).or_default() += 1;
        result.value += 1.0;
    }
    result
}
