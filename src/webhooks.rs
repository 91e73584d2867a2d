//! Connects the admission server to the manager's configuration, readiness check and metrics.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use lws_leaderworkerset::LeaderDenial;
use lws_model::{Capabilities, Kind, ObjectKey, Target};
use lws_policies::disruption::eviction;
use lws_policies::faulty_nodes::AvoidedNodes;
use lws_webhook::certs::{
    CertObserver, CertSource, CertStore, CertificateError, Lifetimes, RotatorConfig,
};
use lws_webhook::{Admission, Evictions, PodPolicy, Probe, Server, ServerError, Tls};
use tokio::sync::watch;

use crate::config::Configuration;
use crate::events::EventRecorder;
use crate::health::Health;
use crate::metrics::Metrics;
use crate::runtime::SharedRuntime;
use crate::{identity, listen};

const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The number of consecutive failed probes that make the manager unready. One is not enough,
/// because a connection flood can fail a single probe.
const PROBE_FAILURE_THRESHOLD: u32 = 3;

/// An error that prevents the admission server from starting.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// `webhook.host` is invalid.
    #[error("webhook.host {0:?} is not an IP address")]
    Host(String),
    /// The port could not be bound.
    #[error("failed to listen on {address}")]
    Listen {
        /// `webhook.host` and `webhook.port`, as `host:port`.
        address: String,
        /// The error from binding the address.
        source: std::io::Error,
    },
    /// The TLS options are unusable.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// No certificate became available.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// Returns the certificate source that the configuration selects.
pub fn cert_source(configuration: &Configuration) -> CertSource {
    let internal = &configuration.internal_cert_management;
    if !internal.enable {
        return CertSource::Directory(configuration.webhook.cert_dir.clone().into());
    }
    let namespace = identity::operator_namespace();
    let service = internal.webhook_service_name.as_deref().unwrap_or_default();
    CertSource::Secret(RotatorConfig {
        secret: internal.webhook_secret_name.clone().unwrap_or_default(),
        server: format!("{service}.{namespace}.svc"),
        namespace,
        lifetimes: Lifetimes::default(),
    })
}

/// The settings of the admission server.
pub struct Webhooks {
    /// The host and port to listen on. An empty host means all addresses.
    pub listen: (String, u16),
    /// TLS versions and cipher suites.
    pub tls: Tls,
    /// The source of the serving certificate.
    pub source: CertSource,
    /// The gang scheduling features that the configuration and the cluster enable.
    pub capabilities: watch::Receiver<Capabilities>,
    /// The cache that the webhooks read. Replicas without the Lease maintain it too.
    pub runtime: Arc<SharedRuntime>,
    /// Emits events about refused evictions, even if this replica does not hold the Lease.
    pub recorder: EventRecorder,
}

impl Webhooks {
    /// Serves until `shutdown` completes.
    ///
    /// # Errors
    /// Fails if the port cannot be bound or no certificate becomes available.
    pub async fn serve(
        self,
        client: &Client,
        health: &Health,
        metrics: Arc<Metrics>,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), WebhookError> {
        let (host, port) = self.listen;
        let address = if host.is_empty() {
            format!(":{port}")
        } else {
            let ip: IpAddr = host.parse().map_err(|_| WebhookError::Host(host))?;
            SocketAddr::new(ip, port).to_string()
        };
        let (bound, listener) = listen::bind(&address)
            .await
            .and_then(|listener| Ok((listener.local_addr()?, listener)))
            .map_err(|source| WebhookError::Listen { address, source })?;

        let certificates = Arc::new(CertStore::new(&metrics.certificates));
        let runtime = self.runtime.clone();
        let user = identity::user_name(client).await;
        let counters = metrics.admission.clone();
        let policy_of = move |key: &ObjectKey, revision: &str| {
            runtime.read_cache(|cache| {
                let Some(lws) = cache.lws(key) else {
                    return PodPolicy::default();
                };
                let now = jiff::Timestamp::now();
                PodPolicy {
                    needs_readiness_gate: cache.gates_leaders(lws),
                    leader_denial: LeaderDenial::of(lws, cache, now),
                    avoided_nodes: AvoidedNodes::of(lws, revision, cache, now),
                }
            })
        };
        let runtime = self.runtime.clone();
        let metadata_of = move |Target { kind, key }: &Target| {
            runtime.read_cache(|cache| match kind {
                Kind::StatefulSet => Some(cache.stateful_set(key)?.meta.clone()),
                Kind::Deployment => Some(cache.deployment(key)?.meta.clone()),
                Kind::LeaderWorkerSet => Some(cache.lws(key)?.meta.clone()),
                _ => None,
            })
        };
        let runtime = self.runtime.clone();
        let stateful_set_of =
            move |key: &ObjectKey| runtime.read_cache(|cache| cache.stateful_set(key).cloned());
        let admission = Admission::new(
            &user,
            self.capabilities,
            counters,
            policy_of,
            metadata_of,
            stateful_set_of,
        );
        let (runtime, counters) = (self.runtime.clone(), metrics.clone());
        let evictions = Evictions::new(
            client.clone(),
            metrics.admission.clone(),
            move |request| {
                let now = jiff::Timestamp::now();
                runtime.read_cache(|cache| eviction::decide(request, cache, now))
            },
            move |pod| {
                let refusal = self
                    .runtime
                    .read_cache(|cache| eviction::refusal(pod, cache));
                if let Some((lws, event)) = refusal {
                    counters.progress.groups.count_refused_eviction(&lws);
                    self.recorder.send(event);
                }
            },
        );
        let router = admission.into_router().merge(evictions.router());
        let server = Server::new(listener, router, Admission::MAX_CONNECTIONS)
            .with_tls(certificates.clone(), &self.tls)?;
        let probe = Probe::new(bound, certificates.clone());
        let observer = Observer { health, metrics };
        tokio::select! {
            () = server.serve(shutdown) => Ok(()),
            () = update_readiness(probe, health) => Ok(()),
            () = evictions.maintain_token() => Ok(()),
            result = self.source.run(client, certificates, &observer) => match result? {},
        }
    }
}

/// Probes the webhook server indefinitely. A failed probe is repeated quickly, so that a starting
/// manager becomes ready as soon as it has a certificate.
async fn update_readiness(probe: Probe, health: &Health) {
    let mut failures = 0_u32;
    loop {
        if probe.ready().await.is_ok() {
            failures = 0;
            health.set_webhooks_ready(true);
            tokio::time::sleep(PROBE_INTERVAL).await;
        } else {
            failures = failures.saturating_add(1);
            if failures >= PROBE_FAILURE_THRESHOLD {
                health.set_webhooks_ready(false);
            }
            tokio::time::sleep(PROBE_RETRY_DELAY).await;
        }
    }
}

struct Observer<'a> {
    health: &'a Health,
    metrics: Arc<Metrics>,
}

impl CertObserver for Observer<'_> {
    fn set_ca_injected(&self, is_injected: bool) {
        self.health.set_ca_injected(is_injected);
    }

    fn set_expiry(&self, kind: &str, expiry: jiff::Timestamp) {
        self.metrics.set_expiry(kind, expiry);
    }

    fn record_reconcile(&self, succeeded: bool) {
        self.metrics.certificates_reconciled(succeeded);
    }
}
