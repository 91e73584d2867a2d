//! Prometheus metrics for admission and certificates, named as in controller-runtime.

use std::time::Instant;

use hyper::StatusCode;
use prometheus::core::Collector;
use prometheus::{
    GaugeVec, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
    Result,
};

/// A factory for metrics in one registry. Each method fails on an invalid or duplicate name.
#[derive(Clone, Copy)]
pub struct Registrar<'a>(pub &'a Registry);

impl Registrar<'_> {
    /// Registers a counter without labels.
    pub fn counter(self, name: &str, help: &str) -> Result<IntCounter> {
        self.register(IntCounter::new(name, help)?)
    }

    /// Registers a family of counters.
    pub fn counters(self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec> {
        self.register(IntCounterVec::new(Opts::new(name, help), labels)?)
    }

    /// Registers a family of integer gauges.
    pub fn gauges(self, name: &str, help: &str, labels: &[&str]) -> Result<IntGaugeVec> {
        self.register(IntGaugeVec::new(Opts::new(name, help), labels)?)
    }

    /// Registers a family of floating-point gauges.
    pub fn float_gauges(self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec> {
        self.register(GaugeVec::new(Opts::new(name, help), labels)?)
    }

    /// Registers a family of histograms.
    pub fn histograms(
        self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: Vec<f64>,
    ) -> Result<HistogramVec> {
        let options = HistogramOpts::new(name, help).buckets(buckets);
        self.register(HistogramVec::new(options, labels)?)
    }

    fn register<T: Collector + Clone + 'static>(self, metric: T) -> Result<T> {
        self.0.register(Box::new(metric.clone()))?;
        Ok(metric)
    }
}

/// Admission metrics, shared by all endpoints.
#[derive(Clone, Debug)]
pub struct Metrics {
    requests: IntCounterVec,
    in_flight: IntGaugeVec,
    latency: HistogramVec,
    panics: IntCounter,
    denied: IntCounterVec,
    evictions: IntCounterVec,
}

impl Metrics {
    /// Creates the metrics in `registry`.
    ///
    /// # Errors
    /// Fails if a name is already registered.
    pub fn register(registry: &Registry) -> Result<Self> {
        let register = Registrar(registry);
        // Always zero. It exists for dashboards that were written for controller-runtime.
        register.counter(
            "controller_runtime_conversion_webhook_panics_total",
            "Panics while converting objects",
        )?;
        Ok(Self {
            requests: register.counters(
                "controller_runtime_webhook_requests_total",
                "Admission requests by path and HTTP status code",
                &["webhook", "code"],
            )?,
            in_flight: register.gauges(
                "controller_runtime_webhook_requests_in_flight",
                "Admission requests in flight",
                &["webhook"],
            )?,
            latency: register.histograms(
                "controller_runtime_webhook_latency_seconds",
                "Latency of admission requests",
                &["webhook"],
                (-8..=3).map(|exponent| 10_f64.powi(exponent)).collect(),
            )?,
            panics: register.counter(
                "controller_runtime_webhook_panics_total",
                "Panics in admission handlers",
            )?,
            evictions: register.counters(
                "lws_evictions_total",
                "Eviction requests by result",
                &["result"],
            )?,
            denied: register.counters(
                "lws_admission_denied_total",
                "Denied admission requests by kind and first invalid field",
                &["kind", "field"],
            )?,
        })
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

    /// Counts a denied request. `field` is the invalid field or, if the request failed before
    /// validation, the `reason` of the returned `Status`.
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
        let (metrics, path) = (self.metrics, self.path);
        let (code, seconds) = (self.code.as_str(), self.started.elapsed().as_secs_f64());
        metrics.in_flight.with_label_values(&[path]).dec();
        metrics.requests.with_label_values(&[path, code]).inc();
        metrics.latency.with_label_values(&[path]).observe(seconds);
    }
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
    pub fn register(registry: &Registry) -> Result<Self> {
        let register = Registrar(registry);
        Ok(Self {
            read: register.counter("certwatcher_read_certificate_total", "Certificate reads")?,
            failed: register.counter(
                "certwatcher_read_certificate_errors_total",
                "Failed certificate reads",
            )?,
        })
    }

    pub(crate) fn record_read(&self, is_usable: bool) {
        self.read.inc();
        if !is_usable {
            self.failed.inc();
        }
    }
}
