//! Prometheus metrics for admission and certificates, named as in controller-runtime.

use std::time::Instant;

use hyper::StatusCode;
use prometheus::{
    HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
};

/// Admission metrics, shared by all endpoints.
#[derive(Clone, Debug)]
pub struct Metrics {
    requests: IntCounterVec,
    in_flight: IntGaugeVec,
    latency: HistogramVec,
    panics: IntCounter,
    conversion_panics: IntCounter,
    denied: IntCounterVec,
    evictions: IntCounterVec,
}

impl Metrics {
    /// Creates the metrics in `registry`.
    ///
    /// # Errors
    /// Fails if a name is already registered.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let name = "controller_runtime_webhook";
        let metrics = Self {
            requests: IntCounterVec::new(
                Opts::new(
                    format!("{name}_requests_total"),
                    "Admission requests by path and HTTP status code",
                ),
                &["webhook", "code"],
            )?,
            in_flight: IntGaugeVec::new(
                Opts::new(
                    format!("{name}_requests_in_flight"),
                    "Admission requests in flight",
                ),
                &["webhook"],
            )?,
            latency: HistogramVec::new(
                HistogramOpts::new(
                    format!("{name}_latency_seconds"),
                    "Latency of admission requests",
                )
                .buckets(powers_of_ten()),
                &["webhook"],
            )?,
            panics: IntCounter::new(
                format!("{name}_panics_total"),
                "Panics in admission handlers",
            )?,
            conversion_panics: IntCounter::new(
                "controller_runtime_conversion_webhook_panics_total",
                "Panics while converting objects",
            )?,
            evictions: IntCounterVec::new(
                Opts::new("lws_evictions_total", "Eviction requests by result"),
                &["result"],
            )?,
            denied: IntCounterVec::new(
                Opts::new(
                    "lws_admission_denied_total",
                    "Denied admission requests by kind and first invalid field",
                ),
                &["kind", "field"],
            )?,
        };
        registry.register(Box::new(metrics.requests.clone()))?;
        registry.register(Box::new(metrics.in_flight.clone()))?;
        registry.register(Box::new(metrics.latency.clone()))?;
        registry.register(Box::new(metrics.panics.clone()))?;
        registry.register(Box::new(metrics.conversion_panics.clone()))?;
        registry.register(Box::new(metrics.denied.clone()))?;
        registry.register(Box::new(metrics.evictions.clone()))?;
        Ok(metrics)
    }

    /// Creates the series of an endpoint, so that they exist before its first request.
    pub(crate) fn init_series(&self, path: &str) {
        for code in ["200", "500"] {
            self.requests.with_label_values(&[path, code]);
        }
        self.in_flight.with_label_values(&[path]);
        self.latency.with_label_values(&[path]);
    }

    /// Records the start of a request.
    pub(crate) fn start_request(&self, path: &'static str) -> InFlight<'_> {
        self.in_flight.with_label_values(&[path]).inc();
        InFlight {
            metrics: self,
            path,
            started: Instant::now(),
            code: StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    pub(crate) fn init_evictions(&self, results: &[&str]) {
        for result in results {
            self.evictions.with_label_values(&[*result]);
        }
    }

    pub(crate) fn record_eviction(&self, result: &str) {
        self.evictions.with_label_values(&[result]).inc();
    }

    pub(crate) fn record_panic(&self) {
        self.panics.inc();
    }

    /// Counts a denial. For a request that was not validated, `field` is the status reason.
    pub(crate) fn record_denial(&self, kind: &str, field: &str) {
        self.denied.with_label_values(&[kind, field]).inc();
    }
}

/// A request in flight. It counts as a 500 if the client disconnects before the response.
pub(crate) struct InFlight<'a> {
    metrics: &'a Metrics,
    path: &'static str,
    started: Instant,
    code: StatusCode,
}

impl InFlight<'_> {
    /// Records the HTTP status of the response, which is 200 for a denial too.
    pub(crate) fn finish(mut self, code: StatusCode) {
        self.code = code;
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let Metrics {
            requests,
            in_flight,
            latency,
            ..
        } = self.metrics;
        in_flight.with_label_values(&[self.path]).dec();
        requests
            .with_label_values(&[self.path, self.code.as_str()])
            .inc();
        latency
            .with_label_values(&[self.path])
            .observe(self.started.elapsed().as_secs_f64());
    }
}

/// Returns histogram buckets from 1e-8 to 1e3 seconds.
fn powers_of_ten() -> Vec<f64> {
    (-8..=3).map(|exponent| 10_f64.powi(exponent)).collect()
}

/// Counters of certificate reads.
#[derive(Clone, Debug)]
pub struct CertMetrics {
    read: IntCounter,
    failed: IntCounter,
}

impl CertMetrics {
    /// Creates the counters in `registry`.
    ///
    /// # Errors
    /// Fails if a name is already registered.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let metrics = Self {
            read: IntCounter::new("certwatcher_read_certificate_total", "Certificate reads")?,
            failed: IntCounter::new(
                "certwatcher_read_certificate_errors_total",
                "Failed certificate reads",
            )?,
        };
        registry.register(Box::new(metrics.read.clone()))?;
        registry.register(Box::new(metrics.failed.clone()))?;
        Ok(metrics)
    }

    pub(crate) fn record_read(&self, is_usable: bool) {
        self.read.inc();
        if !is_usable {
            self.failed.inc();
        }
    }
}
