//! Runs leader election. [`Elector`] makes the decisions, and this module sends the Lease requests.
//! Each renewal extends the deadline of the [`Fence`].

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::PostParams;
use kube::runtime::watcher;
use kube::runtime::watcher::Event;
use kube::{Api, Client, Resource as _};
use lws_runtime::leader_election::{
    ElectionAction, Elector, LeaseWriteFailure, Record, TimingError, Timings,
};
use lws_runtime::{api_status, error_chain};
use lws_webhook::watch_events;
use prometheus::{IntCounter, IntGauge};
use tokio::time::Instant;

use crate::config::LeaderElection;
use crate::events::EventSink;
use crate::fence::Fence;
use crate::identity;

/// A fatal leader election error.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The timings are inconsistent.
    #[error(transparent)]
    Timing(#[from] TimingError),
    /// The lock type has been removed from client-go.
    #[error("resource lock {0:?} was removed, migrate to leases")]
    Removed(String),
    /// The lock type is unknown.
    #[error("invalid lock type {0:?}, only leases is supported")]
    Lock(String),
    /// The Lease was lost, so the process must exit.
    #[error("leader election lost")]
    Lost,
}

/// The leader election metrics.
#[derive(Clone, Debug)]
pub struct ElectionMetrics {
    /// Whether this replica holds the Lease.
    pub is_leader: IntGauge,
    /// The number of times that the Lease had to be read.
    pub slow_path: IntCounter,
}

/// The leader election loop of one replica.
pub struct Election {
    api: Api<Lease>,
    sink: EventSink,
    name: String,
    namespace: String,
    identity: String,
    timeout: Duration,
    elector: Elector,
    fence: Fence,
    metrics: ElectionMetrics,
    started: Instant,
    /// The last observed Lease. Writes preserve the fields that the election does not use.
    last: Lease,
}

impl Election {
    /// Creates a candidate with a unique identity.
    ///
    /// # Errors
    /// Fails if the lock type or the timings are invalid.
    pub fn new(
        client: Client,
        settings: &LeaderElection,
        fence: Fence,
        metrics: ElectionMetrics,
    ) -> Result<Self, LeaseError> {
        check_lock(&settings.resource_lock)?;
        let timings = Timings::new(
            settings.lease_duration.0,
            settings.renew_deadline.0,
            settings.retry_period.0,
        )?;
        let (namespace, identity) = (identity::operator_namespace(), identity::new_identity());
        Ok(Self {
            api: Api::namespaced(client.clone(), &namespace),
            sink: EventSink::new(client),
            name: settings.resource_name.clone(),
            namespace,
            timeout: timings.request_timeout(),
            elector: Elector::new(&identity, timings),
            identity,
            fence,
            metrics,
            started: Instant::now(),
            last: Lease::default(),
        })
    }

    /// Runs the election until `release` completes, then releases the Lease. Calls `on_elected`
    /// once, when the Lease is acquired.
    ///
    /// # Errors
    /// Returns [`LeaseError::Lost`] if the Lease could not be renewed.
    pub async fn run(
        mut self,
        on_elected: impl FnOnce(),
        release: impl Future<Output = ()>,
    ) -> Result<(), LeaseError> {
        let config = watcher::Config::default().fields(&format!("metadata.name={}", self.name));
        let mut events = pin!(watch_events(self.api.clone(), config));
        let mut release = pin!(release);
        let mut on_elected = Some(on_elected);
        loop {
            let decision = self.elector.decide(self.now());
            tokio::select! {
                biased;
                () = &mut release => break,
                result = self.execute(decision, &mut events) => result?,
            }
            self.metrics.is_leader.set(self.elector.is_leader().into());
            if self.elector.is_leader()
                && let Some(on_elected) = on_elected.take()
            {
                tracing::info!(target: "setup", identity = self.identity, "became leader");
                on_elected();
                tokio::spawn(self.post_event("became leader"));
            }
        }
        self.release().await;
        Ok(())
    }

    async fn execute(
        &mut self,
        decision: ElectionAction,
        events: &mut (impl Stream<Item = watcher::Result<Event<Lease>>> + Unpin),
    ) -> Result<(), LeaseError> {
        match decision {
            ElectionAction::Lost => {
                self.fence.close();
                tracing::error!(target: "setup", identity = self.identity, "stopped leading");
                return Err(LeaseError::Lost);
            }
            ElectionAction::Read => {
                self.metrics.slow_path.inc();
                self.read().await;
            }
            ElectionAction::Acquire | ElectionAction::Renew => {
                self.write(self.elector.desired_record(Timestamp::now()))
                    .await
            }
            ElectionAction::Wait(until) => tokio::select! {
                () = tokio::time::sleep_until(self.started + until) => {}
                Some(event) = events.next() => self.handle_watch_event(event),
            },
        }
        Ok(())
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Remembers `lease`, which the next write will modify, and returns its election record.
    fn store(&mut self, lease: Option<Lease>) -> Option<Record> {
        let record = lease.as_ref().map(to_record);
        self.last = lease.unwrap_or_default();
        record
    }

    fn observe(&mut self, lease: Option<Lease>) {
        let record = self.store(lease);
        self.elector.observe(record, self.now(), fastrand::f64());
    }

    fn handle_watch_event(&mut self, event: watcher::Result<Event<Lease>>) {
        let is_watched = event.is_ok();
        match event {
            Ok(Event::Init) => return,
            Ok(Event::InitApply(lease) | Event::Apply(lease)) => self.observe(Some(lease)),
            Ok(Event::Delete(_)) => self.observe(None),
            Ok(Event::InitDone) | Err(_) => {}
        }
        self.elector
            .watching(is_watched, self.now(), fastrand::f64());
    }

    async fn read(&mut self) {
        let sent_at = self.now();
        let error = match tokio::time::timeout(self.timeout, self.api.get_opt(&self.name)).await {
            Ok(Ok(lease)) => {
                let record = self.store(lease);
                return self.elector.read(record, self.now(), fastrand::f64());
            }
            Ok(Err(error)) => error_chain(&error),
            Err(_) => "request timed out".to_owned(),
        };
        tracing::warn!(target: "setup", error, "failed to get the Lease");
        self.elector.read_failed(sent_at);
    }

    /// Creates the Lease, or updates it with the last observed resourceVersion as a precondition.
    async fn write(&mut self, record: Record) {
        let sent_at = self.now();
        let lease = self.lease(&record);
        let parameters = PostParams::default();
        let request = async {
            if record.version.is_empty() {
                self.api.create(&parameters, &lease).await
            } else {
                self.api.replace(&self.name, &parameters, &lease).await
            }
        };
        match tokio::time::timeout(self.timeout, request).await {
            Ok(Ok(lease)) => {
                self.elector.succeeded(to_record(&lease), sent_at);
                self.last = lease;
                if let Some(fence) = self.elector.fence() {
                    self.fence.open_until(
                        self.started + fence.start_by,
                        self.started + fence.finish_by,
                    );
                }
            }
            Ok(Err(error)) => match api_status(&error).map(|status| status.code) {
                // Another replica wrote the Lease first. This is normal, so do not log it.
                Some(409) => self.elector.failed(LeaseWriteFailure::Conflict, sent_at),
                Some(404) => {
                    self.failed(&error_chain(&error), LeaseWriteFailure::Conflict, sent_at)
                }
                _ => self.failed(&error_chain(&error), LeaseWriteFailure::Other, sent_at),
            },
            Err(_) => self.failed("request timed out", LeaseWriteFailure::Other, sent_at),
        }
    }

    fn failed(&mut self, error: &str, kind: LeaseWriteFailure, sent_at: Duration) {
        tracing::warn!(target: "setup", error, "failed to update the Lease");
        self.elector.failed(kind, sent_at);
    }

    /// Releases the Lease. Reads it first to get the current `resourceVersion`, because a renewal
    /// that was cancelled may still have reached the API server.
    async fn release(mut self) {
        if !self.elector.is_leader() {
            return;
        }
        self.fence.close();
        self.metrics.is_leader.set(0);
        self.read().await;
        if let Some(record) = self.elector.release(Timestamp::now()) {
            self.write(record).await;
            tracing::info!(target: "setup", "stopped leading");
            self.post_event("stopped leading").await;
        }
    }

    /// Posts an event on the Lease.
    fn post_event(&self, message: &str) -> impl Future<Output = ()> + Send + use<> {
        let note = format!("{} {message}", self.identity);
        let lease = self.last.object_ref(&());
        let sink = self.sink.clone();
        async move { sink.post_lease_event(&lease, &note).await }
    }

    fn lease(&self, record: &Record) -> Lease {
        let mut lease = self.last.clone();
        lease.metadata.name = Some(self.name.clone());
        lease.metadata.namespace = Some(self.namespace.clone());
        lease.metadata.managed_fields = None;
        lease.metadata.resource_version =
            Some(record.version.to_string()).filter(|version| !version.is_empty());
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(record.holder.to_string());
        spec.lease_duration_seconds = record.duration_seconds;
        spec.acquire_time = record.acquired.map(MicroTime);
        spec.renew_time = record.renewed.map(MicroTime);
        spec.lease_transitions = Some(record.transitions);
        lease
    }
}

fn to_record(lease: &Lease) -> Record {
    let absent = LeaseSpec::default();
    let spec = lease.spec.as_ref().unwrap_or(&absent);
    let text = |text: &Option<String>| -> Arc<str> { text.as_deref().unwrap_or_default().into() };
    Record {
        version: text(&lease.metadata.resource_version),
        holder: text(&spec.holder_identity),
        duration_seconds: spec.lease_duration_seconds,
        acquired: spec.acquire_time.as_ref().map(|time| time.0),
        renewed: spec.renew_time.as_ref().map(|time| time.0),
        transitions: spec.lease_transitions.unwrap_or_default(),
    }
}

fn check_lock(kind: &str) -> Result<(), LeaseError> {
    match kind {
        "leases" => Ok(()),
        "endpoints" | "configmaps" | "endpointsleases" | "configmapsleases" => {
            Err(LeaseError::Removed(kind.to_owned()))
        }
        other => Err(LeaseError::Lock(other.to_owned())),
    }
}

#[cfg(test)]
mod tests;
