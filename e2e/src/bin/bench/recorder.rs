//! Performs an operation on a cluster and records its duration, requests and CPU time.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jiff::Timestamp;
use lws_testenv::{Cluster, MANAGER_USER, Manager, Request, ResourceUsage, TestEnv};
use serde_json::{Value, json};

use crate::objects::{FIRST_LWS, NAMESPACE};
use crate::watch::{Watch, Workload};

/// The user name of kubectl.
pub const ADMIN: &str = "admin";
/// The user name of KWOK, which simulates the kubelets.
pub const KWOK: &str = "kwok";

/// The time allowed for all pods to become ready. The upstream Go controller needs more than 500 s
/// for the rollout.
const READY_TIMEOUT: Duration = Duration::from_secs(900);
const TIMEOUT: Duration = Duration::from_secs(120);
/// An operation is complete once the manager has sent no request for this long.
const IDLE_PERIOD: Duration = Duration::from_secs(3);
/// The number of concurrent kubectl processes. Each creates its objects sequentially.
const CREATE_CONCURRENCY: usize = 4;

/// The observations from one operation.
pub struct Recording {
    /// The time from the user's first write until the status write that reported readiness.
    pub seconds: f64,
    /// The requests of all clients until the manager was idle.
    pub requests: Vec<Request>,
    /// Each `readyReplicas` value that a watching client received, with its arrival time.
    pub ready_counts: Vec<(Timestamp, usize)>,
    pub manager_cpu_seconds: f64,
    pub cluster_cpu_seconds: f64,
}

/// The cluster under measurement.
#[derive(Clone, Copy)]
pub enum Recorder<'a> {
    /// A cluster without lws, whose workloads are StatefulSets.
    Baseline(&'a Cluster),
    /// A cluster with a manager, whose workloads are LeaderWorkerSets.
    Managed(&'a TestEnv),
}

impl Recorder<'_> {
    fn cluster(&self) -> &Cluster {
        match self {
            Self::Baseline(cluster) => cluster,
            Self::Managed(env) => env.cluster(),
        }
    }

    fn workload(self) -> Workload {
        match self {
            Self::Baseline(_) => Workload::StatefulSet,
            Self::Managed(_) => Workload::Lws,
        }
    }

    /// Creates the namespace and the objects, and waits until all workloads are ready.
    pub fn create(self, objects: &[Value]) -> Result<Recording> {
        let cluster = self.cluster();
        cluster.kubectl(&["create", "namespace", NAMESPACE])?;
        self.wait_for_idle(cluster.audit_log().position()?)?;
        let workloads = objects.iter().filter(|object| object["kind"] != "Service");
        self.record(workloads.count(), 1, || {
            thread::scope(|scope| {
                let chunks = objects.chunks(objects.len().div_ceil(CREATE_CONCURRENCY));
                let threads: Vec<_> = chunks
                    .map(|chunk| scope.spawn(move || cluster.create(chunk)))
                    .collect();
                threads
                    .into_iter()
                    .try_for_each(|thread| thread.join().expect("thread panicked"))
            })
        })
    }

    /// Changes the image of the first workload and waits for the rollout.
    pub fn update_image(self) -> Result<Recording> {
        let template = match self.workload() {
            Workload::Lws => "leaderWorkerTemplate/workerTemplate",
            Workload::StatefulSet => "template",
        };
        let path = format!("/spec/{template}/spec/containers/0/image");
        let patch = json!([{"op": "replace", "path": path, "value": "nginx:1.28"}]).to_string();
        let resource = self.workload().resource();
        self.record(1, 2, || {
            self.kubectl(&["patch", resource, FIRST_LWS, "--type=json", "-p", &patch])
        })
    }

    /// Runs kubectl in the benchmark's namespace.
    pub fn kubectl(self, arguments: &[&str]) -> Result<()> {
        let arguments = [arguments, &["-n", NAMESPACE]].concat();
        self.cluster().kubectl(&arguments).map(drop)
    }

    /// Runs `operation`, and waits until this many workloads are ready at `generation`.
    fn record(
        self,
        workloads: usize,
        generation: u64,
        operation: impl FnOnce() -> Result<()>,
    ) -> Result<Recording> {
        let cluster = self.cluster();
        let position = cluster.audit_log().position()?;
        let (manager_before, cluster_before) = self.cpu_seconds()?;
        let watch = Watch::start(cluster, self.workload())?;
        operation()?;
        let ready_counts =
            watch.wait_until_ready(workloads, generation, READY_TIMEOUT, cluster.interrupt())?;
        let observed = Timestamp::now();
        let idle_since = cluster.audit_log().position()?;
        self.wait_for_idle(idle_since)?;
        // Sample the CPU before parsing the log, which takes seconds for a large workload.
        let (manager_after, cluster_after) = self.cpu_seconds()?;
        let requests = cluster.audit_log().since(position)?;
        Ok(Recording {
            seconds: wall_seconds(&requests, self.workload(), observed)
                .context("the operation is missing from the audit log")?,
            requests,
            ready_counts,
            manager_cpu_seconds: manager_after - manager_before,
            cluster_cpu_seconds: cluster_after - cluster_before,
        })
    }

    /// Returns the CPU time of the manager and of the control plane.
    fn cpu_seconds(self) -> Result<(f64, f64)> {
        let manager = match self {
            Self::Baseline(_) => 0.0,
            Self::Managed(env) => env.with_manager(Manager::resource_usage)?.cpu_seconds,
        };
        let mut cluster = 0.0;
        for (_, pid, _) in self.cluster().processes()? {
            cluster += ResourceUsage::read(pid)?.cpu_seconds;
        }
        Ok((manager, cluster))
    }

    /// Waits until the manager is idle, and returns all requests after `position` in the audit log.
    pub fn wait_for_idle(self, position: u64) -> Result<Vec<Request>> {
        let mut last_request = Instant::now();
        self.follow(position, "the manager is idle", |batch| {
            if batch.iter().any(is_counted) {
                last_request = Instant::now();
            }
            last_request.elapsed() >= IDLE_PERIOD
        })
    }

    /// Waits for the first matching request after `position`, and returns its arrival time.
    pub fn wait_for_request(
        self,
        position: u64,
        matches: impl Fn(&Request) -> bool,
    ) -> Result<Timestamp> {
        let description = "the expected request arrives";
        let requests = self.follow(position, description, |batch| batch.iter().any(&matches))?;
        Ok(requests
            .into_iter()
            .find(matches)
            .context(description)?
            .received)
    }

    /// Collects the requests after `position` until `is_done` accepts the latest batch.
    pub fn follow(
        self,
        mut position: u64,
        description: &str,
        mut is_done: impl FnMut(&[Request]) -> bool,
    ) -> Result<Vec<Request>> {
        let (cluster, mut requests) = (self.cluster(), Vec::new());
        cluster.interrupt().wait_until(description, TIMEOUT, || {
            if let Self::Managed(env) = self {
                env.with_manager(Manager::check_running)?;
            }
            let start = requests.len();
            requests.extend(cluster.audit_log().read(&mut position)?);
            Ok(is_done(&requests[start..]))
        })?;
        Ok(requests)
    }
}

/// Returns whether this is a request of the manager other than a watch or a Lease renewal.
///
/// It matches the user name, because a binary passed with `--manager` has its own user agent.
pub fn is_counted(request: &Request) -> bool {
    request.user == MANAGER_USER && request.verb != "watch" && request.resource != "leases"
}

/// Returns the time from the user's first write to the last status write before `observed`.
fn wall_seconds(requests: &[Request], workload: Workload, observed: Timestamp) -> Option<f64> {
    let status = format!("{}/status", workload.resource());
    let writes = requests
        .iter()
        .filter(|request| request.namespace == NAMESPACE && request.is_successful_write());
    let first = writes
        .clone()
        .filter(|write| write.user == ADMIN && write.resource == workload.resource())
        .map(|write| write.received)
        .min()?;
    let last = writes
        .filter(|write| write.resource == status && write.received <= observed)
        .map(|write| write.completed)
        .max()?;
    Some(last.duration_since(first).as_secs_f64())
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    pub fn request(user: &str, verb: &str, resource: &str, second: i64) -> Request {
        Request {
            user: user.into(),
            verb: verb.into(),
            resource: resource.into(),
            namespace: NAMESPACE.into(),
            code: 200,
            received: at(second),
            completed: at(second),
            ..Request::default()
        }
    }

    #[test]
    fn wall_time_stops_at_the_last_status_before_readiness_was_observed() {
        let requests = [
            request(ADMIN, "create", "leaderworkersets", 10),
            request(ADMIN, "create", "leaderworkersets", 11),
            request(MANAGER_USER, "patch", "leaderworkersets/status", 15),
            request(KWOK, "patch", "pods/status", 16),
            request(MANAGER_USER, "patch", "leaderworkersets/status", 20),
        ];
        let seconds = [12, 18, 20].map(|second| wall_seconds(&requests, Workload::Lws, at(second)));
        assert_eq!(seconds, [None, Some(5.0), Some(10.0)]);
    }

    #[test]
    fn watches_leases_and_other_clients_are_not_counted() {
        assert!(is_counted(&request(MANAGER_USER, "list", "pods", 0)));
        assert!(!is_counted(&request(MANAGER_USER, "watch", "pods", 0)));
        assert!(!is_counted(&request(MANAGER_USER, "update", "leases", 0)));
        assert!(!is_counted(&request(KWOK, "patch", "pods", 0)));
    }
}
