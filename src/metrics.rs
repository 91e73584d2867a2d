//! Prometheus metrics. Generic ones use controller-runtime's names, so existing dashboards work.
//!
//! Counters and histograms are updated as events occur. Per-object and queue metrics are computed
//! at scrape time, so the series of a deleted object disappear with it.

mod access;
mod buckets;
mod client;
#[cfg(test)]
mod fixtures;
mod groups;
mod memory_limit;
mod objects;
mod progress;
mod role;
mod server;
mod serving;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub use access::{AuthError, Authorizer};
pub use client::CountRequests;
pub use groups::GroupMetrics;
use jiff::Timestamp;
use lws_runtime::Controller;
use lws_runtime::workqueue::{ReconcileResult, Retry};
use lws_webhook::Registrar;
pub use progress::Progress;
use prometheus::{
    GaugeVec, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, TextEncoder,
};
pub use server::{MetricsError, MetricsServer};

use crate::config::{FeatureGates, GATES};
use crate::runtime::SharedRuntime;
use crate::version;

/// The `controller` label of certificate rotation.
const CERT_ROTATOR: &str = "cert-rotator";
const RESULTS: [&str; 4] = ["success", "error", "requeue", "requeue_after"];

/// All metrics of the process.
pub struct Metrics {
    registry: Registry,
    runtime: OnceLock<Arc<SharedRuntime>>,
    reconciles: IntCounterVec,
    errors: IntCounterVec,
    panics: IntCounterVec,
    durations: HistogramVec,
    active_workers: IntGaugeVec,
    queue_durations: HistogramVec,
    work_durations: HistogramVec,
    requests: IntCounterVec,
    leader_status: IntGaugeVec,
    lease_slow_path: IntCounterVec,
    certificate_expiries: GaugeVec,
    dropped_events: IntCounterVec,
    watch_errors: IntCounterVec,
    failing_watches: IntGaugeVec,
    undecodable_objects: IntGaugeVec,
    memory_limit: IntGauge,
    /// Admission request metrics.
    pub admission: lws_webhook::Metrics,
    /// Certificate reload metrics.
    pub certificates: lws_webhook::CertMetrics,
    /// Rollout and group lifecycle metrics.
    pub progress: Progress,
}

/// The series of one watched kind.
pub struct WatchMetrics {
    /// Failed list and watch requests.
    pub errors: IntCounter,
    /// Set to 1 when the watch fails, and back to 0 when a watch request succeeds.
    pub failing: IntGauge,
    /// Objects that have undecodable fields.
    pub undecodable: IntGauge,
}

impl Metrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// Fails if two metrics have the same name.
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        let register = Registrar(&registry);
        let runtime = |name: &str| format!("controller_runtime_{name}");
        let controller = ["controller"];
        let queue = ["name", "controller"];
        let metrics = Self {
            reconciles: register.counters(
                &runtime("reconcile_total"),
                "Reconciles by controller and result",
                &["controller", "result"],
            )?,
            errors: register.counters(
                &runtime("reconcile_errors_total"),
                "Reconciles that failed",
                &controller,
            )?,
            panics: register.counters(
                &runtime("reconcile_panics_total"),
                "Reconciles that panicked",
                &controller,
            )?,
            durations: register.histograms(
                &runtime("reconcile_time_seconds"),
                "Duration of reconciles",
                &controller,
                buckets::reconcile(),
            )?,
            active_workers: register.gauges(
                &runtime("active_workers"),
                "Reconciles in progress",
                &controller,
            )?,
            queue_durations: register.histograms(
                "workqueue_queue_duration_seconds",
                "Time that items waited in the queue",
                &queue,
                buckets::powers_of_ten(),
            )?,
            work_durations: register.histograms(
                "workqueue_work_duration_seconds",
                "Time spent processing items",
                &queue,
                buckets::powers_of_ten(),
            )?,
            requests: register.counters(
                "rest_client_requests_total",
                "Requests to the API server by status code, method and host",
                &["code", "method", "host"],
            )?,
            leader_status: register.gauges(
                "leader_election_master_status",
                "Whether this process holds the lease",
                &["name"],
            )?,
            lease_slow_path: register.counters(
                "leader_election_slowpath_total",
                "Lease operations that had to read the Lease first",
                &["name"],
            )?,
            dropped_events: register.counters(
                "lws_events_dropped_total",
                "Events dropped because the queue was full",
                &controller,
            )?,
            watch_errors: register.counters(
                "lws_watch_errors_total",
                "Failed list and watch requests",
                &["kind"],
            )?,
            failing_watches: register.gauges(
                "lws_watch_failing",
                "1 from a failed list or watch until a watch request succeeds",
                &["kind"],
            )?,
            undecodable_objects: register.gauges(
                "lws_undecodable_objects",
                "Stored objects that have undecodable fields",
                &["kind"],
            )?,
            certificate_expiries: register.float_gauges(
                "lws_certificate_expiry_timestamp_seconds",
                "Expiry of the webhook certificates, in Unix seconds",
                &["kind"],
            )?,
            memory_limit: IntGauge::new(
                "lws_memory_limit_bytes",
                "Memory limit of the container, or 0 if it has none",
            )?,
            admission: lws_webhook::Metrics::register(&registry)?,
            certificates: lws_webhook::CertMetrics::register(&registry)?,
            progress: Progress::register(&registry)?,
            registry,
            runtime: OnceLock::new(),
        };
        metrics
            .registry
            .register(Box::new(metrics.memory_limit.clone()))?;
        metrics.register_unused()?;
        metrics.build_info()?;
        metrics.initialize_series();
        #[cfg(target_os = "linux")]
        metrics.registry.register(Box::new(
            prometheus::process_collector::ProcessCollector::for_self(),
        ))?;
        Ok(metrics)
    }

    /// Registers controller-runtime counters that are always zero here: every error is retried, and
    /// reconciles have no overall timeout.
    fn register_unused(&self) -> prometheus::Result<()> {
        let register = Registrar(&self.registry);
        for (name, help) in [
            (
                "terminal_reconcile_errors_total",
                "Reconcile errors that are not retried",
            ),
            ("reconcile_timeouts_total", "Reconciles that timed out"),
        ] {
            let counters =
                register.counters(&format!("controller_runtime_{name}"), help, &["controller"])?;
            for controller in Controller::ALL {
                counters.with_label_values(&[controller.name()]);
            }
        }
        Ok(())
    }

    fn build_info(&self) -> prometheus::Result<()> {
        let labels = ["version", "git_commit", "build_date", "platform"];
        let gauges =
            Registrar(&self.registry).gauges("lws_build_info", "Build information", &labels)?;
        let platform = version::platform();
        let values = [
            version::GIT_VERSION,
            version::GIT_COMMIT,
            version::BUILD_DATE,
            platform.as_str(),
        ];
        gauges.with_label_values(&values).set(1);
        Ok(())
    }

    /// Exports series at zero, so that `rate()` includes their first increment.
    fn initialize_series(&self) {
        for controller in Controller::ALL {
            let name = controller.name();
            for result in RESULTS {
                self.reconciles.with_label_values(&[name, result]);
            }
            for counters in [&self.errors, &self.panics, &self.dropped_events] {
                counters.with_label_values(&[name]);
            }
            self.durations.with_label_values(&[name]);
            self.active_workers.with_label_values(&[name]);
            self.queue_durations.with_label_values(&[name, name]);
            self.work_durations.with_label_values(&[name, name]);
        }
        for result in RESULTS {
            self.reconciles.with_label_values(&[CERT_ROTATOR, result]);
        }
        self.errors.with_label_values(&[CERT_ROTATOR]);
    }

    /// Exports the state of the feature gates.
    ///
    /// # Errors
    /// Fails if called twice.
    pub fn register_features(&self, gates: &FeatureGates) -> prometheus::Result<()> {
        let gauges = Registrar(&self.registry).gauges(
            "lws_feature_enabled",
            "Whether a feature gate is enabled",
            &["name", "stage"],
        )?;
        for (name, is_default) in GATES {
            let stage = if *is_default { "GA" } else { "ALPHA" };
            gauges
                .with_label_values(&[*name, stage])
                .set(i64::from(gates.is_enabled(name)));
        }
        Ok(())
    }

    /// Exports the per-object and queue metrics of `runtime`. Later calls have no effect.
    pub fn register_runtime(&self, runtime: &Arc<SharedRuntime>) {
        self.runtime.get_or_init(|| runtime.clone());
    }

    /// Encodes all metrics in the Prometheus text format.
    ///
    /// # Errors
    /// Fails if a metric family is malformed.
    pub fn encode(&self) -> prometheus::Result<String> {
        // Read the limit at every scrape, because it changes if the pod is resized in place.
        self.memory_limit.set(memory_limit::read().unwrap_or(0));
        // Gather the per-object metrics first, because that also adds and removes series in the
        // registry.
        let mut families = match self.runtime.get() {
            Some(runtime) => objects::gather(runtime, &self.progress)?,
            None => Vec::new(),
        };
        families.extend(self.registry.gather());
        families.sort_by(|a, b| a.name().cmp(b.name()));
        TextEncoder::new().encode_to_string(&families)
    }

    /// Records the start of a reconcile and the time that its key waited in the queue.
    pub fn reconcile_started(&self, controller: Controller, waited: Duration) {
        let name = controller.name();
        self.active_workers.with_label_values(&[name]).inc();
        self.queue_durations
            .with_label_values(&[name, name])
            .observe(waited.as_secs_f64());
    }

    /// Records the result and duration of a reconcile.
    pub fn reconcile_finished(
        &self,
        controller: Controller,
        result: &ReconcileResult,
        duration: Duration,
    ) {
        let name = controller.name();
        self.active_workers.with_label_values(&[name]).dec();
        let seconds = duration.as_secs_f64();
        self.durations.with_label_values(&[name]).observe(seconds);
        self.work_durations
            .with_label_values(&[name, name])
            .observe(seconds);
        let label = match result.retry {
            Some(Retry::Failed { .. } | Retry::After(_)) => "error",
            Some(Retry::Conflict) => "requeue",
            None if result.requeue_after.is_some() => "requeue_after",
            None => "success",
        };
        self.count(name, label);
    }

    /// Records a reconcile of the certificate rotator.
    pub fn certificates_reconciled(&self, succeeded: bool) {
        self.count(CERT_ROTATOR, if succeeded { "success" } else { "error" });
    }

    fn count(&self, controller: &str, result: &'static str) {
        self.reconciles
            .with_label_values(&[controller, result])
            .inc();
        if result == "error" {
            self.errors.with_label_values(&[controller]).inc();
        }
    }

    /// Records a panic in a reconcile.
    pub fn panicked(&self, controller: Controller) {
        self.panics.with_label_values(&[controller.name()]).inc();
    }

    /// Returns the series of the watch of `kind`.
    pub fn watch(&self, kind: &str) -> WatchMetrics {
        WatchMetrics {
            errors: self.watch_errors.with_label_values(&[kind]),
            failing: self.failing_watches.with_label_values(&[kind]),
            undecodable: self.undecodable_objects.with_label_values(&[kind]),
        }
    }

    /// Returns a client layer that counts requests to `host`.
    pub fn requests(&self, host: &str) -> CountRequests {
        CountRequests::new(self.requests.clone(), host)
    }

    /// Returns the gauge that is 1 while this process holds `lease`.
    pub fn leader_status(&self, lease: &str) -> IntGauge {
        self.leader_status.with_label_values(&[lease])
    }

    /// Returns the counter of how often leader election had to read the Lease named `lease`.
    pub fn lease_slow_path(&self, lease: &str) -> IntCounter {
        self.lease_slow_path.with_label_values(&[lease])
    }

    /// Records the expiry of the `ca` or `serving` certificate.
    pub fn set_expiry(&self, kind: &str, expiry: Timestamp) {
        let since_1970 = expiry.duration_since(Timestamp::UNIX_EPOCH);
        self.certificate_expiries
            .with_label_values(&[kind])
            .set(since_1970.as_secs_f64());
    }

    /// Returns the counter of events dropped because the queue was full.
    pub fn dropped_events(&self, controller: &str) -> IntCounter {
        self.dropped_events.with_label_values(&[controller])
    }
}

#[cfg(test)]
mod tests;
