//! Rotates the certificates in the Secret and injects their CA into the webhook configurations.
//!
//! Every replica runs a rotator. Optimistic concurrency on the Secret decides whose certificates
//! are used.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::select_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, PostParams};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use lws_runtime::{api_status, error_chain};
use tokio::time::{Instant, sleep_until, timeout};

use super::ca_bundle::{desired_bundle, overlap_end};
use super::configuration::{CONFIGURATIONS, is_injected, other_server, resource, with_bundle};
use super::issue::{IssueError, issue};
use super::rotation::{RotationNeeded, rotation_needed};
use super::x509::expiry;
use super::{CertBundle, CertObserver, CertStore, CertificateError, Lifetimes};
use crate::watch::watch_events;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after the first failure. It doubles with each further failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF_DOUBLINGS: u32 = 10;
/// Deadline for the first CA injection, about 17 minutes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(1023);

/// A failure of one reconcile, which is retried.
#[derive(Debug, thiserror::Error)]
enum ReconcileError {
    #[error(transparent)]
    Issue(#[from] IssueError),
    #[error(transparent)]
    Serve(#[from] CertificateError),
    #[error(transparent)]
    Request(#[from] kube::Error),
    #[error("request to the API server timed out after 10s")]
    Timeout,
    #[error("the certificate Secret does not exist")]
    NoSecret,
}

/// The configuration of certificate rotation.
#[derive(Clone, Debug)]
pub struct RotatorConfig {
    /// Namespace of the Secret.
    pub namespace: String,
    /// Name of the Secret.
    pub secret: String,
    /// DNS name of the server.
    pub server: String,
    /// Validity periods and rotation timing.
    pub lifetimes: Lifetimes,
}

/// The controller for the certificate Secret and the `caBundle` fields.
pub(super) struct CertRotator<'a> {
    config: RotatorConfig,
    secrets: Api<Secret>,
    configurations: [(Api<DynamicObject>, Watched<DynamicObject>); 2],
    secret: Watched<Secret>,
    store: Arc<CertStore>,
    observer: &'a dyn CertObserver,
    served: Option<CertBundle>,
    /// The CA that both webhook configurations trust, and the time at which this was first seen.
    injected: Option<(Vec<u8>, Instant)>,
    is_injected: bool,
    /// The Service of another lws installation that the webhooks point to. It is stored so that it
    /// is logged only once.
    other_installation: Option<String>,
    failures: u32,
}

/// The last observed state of one watched object.
#[derive(Debug)]
struct Watched<K> {
    /// The object from a LIST that is still in progress.
    listing: Option<K>,
    object: Option<K>,
    is_synced: bool,
}

impl<K> Watched<K> {
    const UNSYNCED: Self = Self {
        listing: None,
        object: None,
        is_synced: false,
    };

    fn apply(&mut self, event: Event<K>) {
        match event {
            Event::Init => self.listing = None,
            Event::InitApply(object) => self.listing = Some(object),
            Event::InitDone => {
                self.object = self.listing.take();
                self.is_synced = true;
            }
            Event::Apply(object) => self.object = Some(object),
            Event::Delete(_) => self.object = None,
        }
    }
}

/// An event from the watch of the Secret or of one of the two webhook configurations.
enum WatchEvent {
    Secret(watcher::Result<Event<Secret>>),
    Configuration(usize, watcher::Result<Event<DynamicObject>>),
}

impl<'a> CertRotator<'a> {
    /// Creates a rotator that loads certificates into `store`.
    pub(super) fn new(
        client: &Client,
        config: RotatorConfig,
        store: Arc<CertStore>,
        observer: &'a dyn CertObserver,
    ) -> Self {
        let configurations = CONFIGURATIONS.map(|(kind, _)| {
            (
                Api::all_with(client.clone(), &resource(kind)),
                Watched::UNSYNCED,
            )
        });
        Self {
            secrets: Api::namespaced(client.clone(), &config.namespace),
            config,
            configurations,
            secret: Watched::UNSYNCED,
            store,
            observer,
            served: None,
            injected: None,
            is_injected: false,
            other_installation: None,
            failures: 0,
        }
    }

    /// Runs indefinitely.
    ///
    /// # Errors
    /// Fails only at startup, if the Secret is missing or the CA cannot be injected in time.
    pub(super) async fn run(mut self) -> Result<Infallible, CertificateError> {
        let named =
            |name: &str| watcher::Config::default().fields(&format!("metadata.name={name}"));
        let secrets = watch_events(self.secrets.clone(), named(&self.config.secret));
        let mut streams = vec![secrets.map(WatchEvent::Secret).boxed()];
        for (index, ((api, _), (_, name))) in
            self.configurations.iter().zip(CONFIGURATIONS).enumerate()
        {
            let events = watch_events(api.clone(), named(name));
            streams.push(
                events
                    .map(move |event| WatchEvent::Configuration(index, event))
                    .boxed(),
            );
        }
        let mut events = pin!(select_all(streams));
        tracing::info!(target: "cert-rotation", secret = self.config.secret, "waiting for the cert generation to complete");
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        let mut requeue_at = deadline;
        let mut is_starting = true;
        loop {
            tokio::select! {
                Some(event) = events.next() => self.apply(event),
                () = sleep_until(requeue_at) => {}
            }
            if self.secret.is_synced && self.configurations().all(|watched| watched.is_synced) {
                requeue_at = self.reconcile().await?;
            }
            // The startup deadline ends once the CA has been injected into the webhook
            // configurations.
            if self.injected.is_some() {
                is_starting = false;
            }
            if is_starting {
                if Instant::now() >= deadline {
                    return Err(CertificateError::NotInjected);
                }
                requeue_at = requeue_at.min(deadline);
            }
        }
    }

    fn apply(&mut self, event: WatchEvent) {
        match event {
            WatchEvent::Secret(Ok(event)) => self.secret.apply(event),
            WatchEvent::Configuration(index, Ok(event)) => {
                if let Some((_, watched)) = self.configurations.get_mut(index) {
                    watched.apply(event);
                }
            }
            WatchEvent::Secret(Err(_)) | WatchEvent::Configuration(_, Err(_)) => {}
        }
    }

    fn configurations(&self) -> impl Iterator<Item = &Watched<DynamicObject>> {
        self.configurations.iter().map(|(_, watched)| watched)
    }

    /// Reconciles once and returns the time to requeue.
    async fn reconcile(&mut self) -> Result<Instant, CertificateError> {
        let done = self.try_reconcile(Timestamp::now()).await;
        self.report_readiness();
        self.observer.record_reconcile(done.is_ok());
        match done {
            Ok(next) => {
                self.failures = 0;
                Ok(next)
            }
            Err(ReconcileError::NoSecret) if self.served.is_none() => {
                Err(CertificateError::NoSecret(self.config.secret.clone()))
            }
            Err(error) => {
                // A conflict only means that another replica wrote first.
                if api_status(&error).is_none_or(|status| status.code != 409) {
                    let error = error_chain(&error);
                    tracing::warn!(target: "cert-rotation", error, "failed to reconcile certificates; retrying");
                }
                let delay = INITIAL_BACKOFF * 2_u32.pow(self.failures.min(MAX_BACKOFF_DOUBLINGS));
                self.failures = self.failures.saturating_add(1);
                Ok(Instant::now() + delay.mul_f64(1.0 + 0.1 * fastrand::f64()))
            }
        }
    }

    /// Updates the Secret, the served certificate and the CA bundles, in that order.
    async fn try_reconcile(&mut self, now: Timestamp) -> Result<Instant, ReconcileError> {
        let certs = self.renew(now).await?;
        self.serve(&certs, now)?;
        self.log_other_installation();
        self.inject_ca_bundle(&certs, now).await?;
        self.record_injection(&certs);
        Ok(self.next_reconcile(&certs, now))
    }

    /// Returns the time of the next reconcile: the next periodic check, or the next step of a CA
    /// rotation if that is sooner.
    fn next_reconcile(&self, certs: &CertBundle, now: Timestamp) -> Instant {
        let lifetimes = &self.config.lifetimes;
        let mut next = Instant::now() + lifetimes.check_interval;
        // Reconcile again once the new CA has reached the API servers, to start serving the new
        // certificate.
        if let Some(propagated_at) = self.propagated_at()
            && propagated_at > Instant::now()
        {
            next = next.min(propagated_at);
        }
        // Reconcile again when it is time to remove the old CA from `caBundle`.
        if let Some(end) = overlap_end(&certs.ca, lifetimes)
            && end > now
            && let Ok(remaining) = Duration::try_from(end.duration_since(now))
        {
            next = next.min(Instant::now() + remaining + Duration::from_secs(1));
        }
        next
    }

    /// Reissues certificates as needed and returns the Secret's contents. After a conflict, it
    /// reads the Secret again so that the retry uses the other replica's certificates.
    async fn renew(&mut self, now: Timestamp) -> Result<CertBundle, ReconcileError> {
        let secret = self.secret.object.clone().ok_or(ReconcileError::NoSecret)?;
        let RotatorConfig {
            server, lifetimes, ..
        } = &self.config;
        let certs = CertBundle::from_secret(&secret);
        let needed = rotation_needed(&certs, server, now, lifetimes);
        if needed == RotationNeeded::Nothing {
            tracing::debug!(target: "cert-rotation", "no cert refresh needed");
            return Ok(certs);
        }
        tracing::info!(target: "cert-rotation", ?needed, "issuing certificates");
        let issued = issue(needed, &certs, server, now, lifetimes)?;
        let name = &self.config.secret;
        let parameters = PostParams::default();
        let written = issued.write_to(secret);
        let request = self.secrets.replace(name, &parameters, &written);
        match with_timeout(request).await {
            Ok(stored) => {
                let certs = CertBundle::from_secret(&stored);
                self.secret.object = Some(stored);
                Ok(certs)
            }
            Err(error) => {
                self.secret.object = with_timeout(self.secrets.get_opt(name)).await?;
                Err(error)
            }
        }
    }

    /// Starts serving the certificate in `certs`. If a new CA signed it, the previous certificate
    /// stays in use until it expires or the API servers trust the new CA.
    fn serve(&mut self, certs: &CertBundle, now: Timestamp) -> Result<(), ReconcileError> {
        if let Some(served) = &self.served {
            if served == certs {
                return Ok(());
            }
            // Keep the old certificate until the API servers trust the new CA, or every webhook
            // call would fail. If the old certificate has expired, switch at once, because calls
            // fail anyway.
            let is_trusted = served.ca == certs.ca || self.is_propagated(certs);
            if !is_trusted && expiry(&served.server).is_some_and(|end| end > now) {
                return Ok(());
            }
        }
        self.store.set_pem(&certs.server, &certs.server_key)?;
        tracing::info!(target: "cert-rotation", "serving a new certificate");
        for (kind, pem) in [("ca", &certs.ca), ("serving", &certs.server)] {
            if let Some(end) = expiry(pem) {
                self.observer.set_expiry(kind, end);
            }
        }
        self.served = Some(certs.clone());
        Ok(())
    }

    fn propagated_at(&self) -> Option<Instant> {
        let (_, since) = self.injected.as_ref()?;
        Some(*since + self.config.lifetimes.propagation_delay)
    }

    fn is_propagated(&self, certs: &CertBundle) -> bool {
        let is_current = matches!(&self.injected, Some((ca, _)) if *ca == certs.ca);
        is_current && self.propagated_at().is_some_and(|at| at <= Instant::now())
    }

    /// Writes the CA bundle to the mutating and the validating webhook configuration. Tries both,
    /// even if one update fails.
    async fn inject_ca_bundle(
        &mut self,
        certs: &CertBundle,
        now: Timestamp,
    ) -> Result<(), ReconcileError> {
        let served = self.served.as_ref().map(|served| served.ca.clone());
        let lifetimes = &self.config.lifetimes;
        let desired = |injected: &[u8]| {
            desired_bundle(injected, &certs.ca, served.as_deref(), now, lifetimes)
        };
        let server = &self.config.server;
        let mut outcome = Ok(());
        for ((api, watched), (kind, name)) in self.configurations.iter_mut().zip(CONFIGURATIONS) {
            let Some(configuration) = &watched.object else {
                tracing::debug!(target: "cert-rotation", kind, "webhook configuration not found");
                continue;
            };
            let Some(changed) = with_bundle(configuration, server, desired) else {
                continue;
            };
            match with_timeout(api.replace(name, &PostParams::default(), &changed)).await {
                Ok(stored) => {
                    tracing::info!(target: "cert-rotation", kind, "injected the CA bundle");
                    watched.object = Some(stored);
                }
                Err(error) => {
                    outcome = Err(error);
                    if let Ok(stored) = with_timeout(api.get_opt(name)).await {
                        watched.object = stored;
                    }
                }
            }
        }
        outcome
    }

    /// Logs once that the webhook configurations point to another installation of lws. This
    /// installation stays unready, because its webhooks are not called.
    fn log_other_installation(&mut self) {
        let server = &self.config.server;
        let other = self
            .configurations()
            .find_map(|watched| other_server(watched.object.as_ref()?, server));
        if other == self.other_installation {
            return;
        }
        if let Some(other) = &other {
            tracing::error!(
                target: "cert-rotation", server, other,
                "the webhook configurations point to another installation of lws, but a cluster \
                 supports only one; delete only the Deployment of one, then reapply the manifests \
                 of the other. Keep the CRDs: deleting them deletes every set"
            );
        }
        self.other_installation = other;
    }

    fn record_injection(&mut self, certs: &CertBundle) {
        if !self.is_injected_everywhere(&certs.ca) {
            self.injected = None;
        } else if !matches!(&self.injected, Some((ca, _)) if *ca == certs.ca) {
            self.injected = Some((certs.ca.clone(), Instant::now()));
        }
    }

    fn is_injected_everywhere(&self, ca: &[u8]) -> bool {
        self.configurations()
            .filter_map(|watched| watched.object.as_ref())
            .all(|configuration| is_injected(configuration, ca))
    }

    /// Reports whether all webhooks trust the served certificate.
    fn report_readiness(&mut self) {
        let is_injected = self
            .served
            .as_ref()
            .is_some_and(|served| self.is_injected_everywhere(&served.ca));
        self.observer.set_ca_injected(is_injected);
        if is_injected && !self.is_injected {
            tracing::info!(target: "setup", "certs ready");
        }
        self.is_injected = is_injected;
    }
}

async fn with_timeout<T>(
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, ReconcileError> {
    timeout(REQUEST_TIMEOUT, request)
        .await
        .map_err(|_| ReconcileError::Timeout)?
        .map_err(ReconcileError::Request)
}
