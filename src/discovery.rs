//! Discovers whether the APIs of the configured gang scheduler and of ComputeDomains are served.
//!
//! Their kinds are watched only once they are served. The controllers learn of a newly served API
//! after the initial LISTs, so that they never plan from an empty cache. The result is a
//! [`Capabilities`].

use std::time::Duration;

use kube::Client;
use lws_model::{
    Capabilities, DisabledFeatures, DomainSupport, Kind, SchedulerProvider, ServedKinds,
};
use lws_runtime::error_chain;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::config::{Configuration, FeatureGates};
use crate::runtime::Watched;
use crate::watches::{self, Watches};

/// The time limit for a discovery request. Startup waits for the first request.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff between discovery requests while the API is missing.
const MIN_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// The discovery interval for ComputeDomains. It is short, because groups that need a ComputeDomain
/// cannot start until the API is found.
const DOMAIN_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the optional features that the configuration enables. Their APIs count as not served
/// until discovery finds them.
pub fn configured(configuration: &Configuration) -> Capabilities {
    let management = configuration.gang_scheduling_management.as_ref();
    let provider = management.and_then(|value| value.scheduler_provider.as_deref());
    let gates = FeatureGates::effective(&configuration.feature_gates);
    Capabilities {
        workload_aware_scheduling: gates.is_enabled("WorkloadAwareScheduling"),
        // Validation has rejected any other value.
        scheduler_provider: match provider {
            Some("kubernetes") => Some(SchedulerProvider::Kubernetes),
            Some("volcano") => Some(SchedulerProvider::Volcano),
            Some(_) | None => None,
        },
        served: ServedKinds::default(),
        compute_domains: if gates.is_enabled("AutoComputeDomain") {
            DomainSupport::Unserved
        } else {
            DomainSupport::Disabled
        },
        disabled: DisabledFeatures {
            claim_deletion: !gates.is_enabled("ClaimDeletion"),
            disruption_policy: !gates.is_enabled("DisruptionPolicy"),
        },
    }
}

/// Logs the provider, and warns if its feature gate is disabled.
pub fn log(capabilities: Capabilities) {
    let provider = match capabilities.scheduler_provider {
        None => return,
        Some(SchedulerProvider::Kubernetes) => "kubernetes",
        Some(SchedulerProvider::Volcano) => "volcano",
    };
    tracing::info!(target: "setup", provider, "Gang scheduling enabled");
    if !capabilities.workload_aware_scheduling {
        tracing::warn!(
            target: "setup",
            "the feature gate WorkloadAwareScheduling is off: new objects with spec.scheduling will be rejected"
        );
    }
}

/// Returns the API group and version of a provider.
fn api(provider: SchedulerProvider) -> &'static str {
    match provider {
        SchedulerProvider::Kubernetes => Kind::PodGroup.api_version(),
        SchedulerProvider::Volcano => Kind::VolcanoPodGroup.api_version(),
    }
}

/// Returns whether all kinds that the provider needs are served.
fn are_required_kinds_served(provider: SchedulerProvider, served: ServedKinds) -> bool {
    match provider {
        SchedulerProvider::Kubernetes => served.workload && served.pod_group,
        SchedulerProvider::Volcano => served.pod_group,
    }
}

/// The discovery state of the optional APIs.
pub struct Discovery {
    client: Client,
    watches: Watches,
    capabilities_tx: watch::Sender<Capabilities>,
}

impl Discovery {
    /// Runs discovery once, and starts the watches if their kinds are served.
    pub async fn start(mut capabilities: Capabilities, client: Client, watches: Watches) -> Self {
        let discovery = Self {
            client,
            watches,
            capabilities_tx: watch::Sender::new(capabilities),
        };
        // Start the PriorityClass watch as early as possible. Building a Volcano PodGroup reads
        // PriorityClasses, but reconciles do not wait for this watch to sync.
        if capabilities.scheduler_provider == Some(SchedulerProvider::Volcano) {
            tokio::spawn(discovery.watches.start_priority_classes().join_all());
        }
        if let Some(provider) = capabilities.scheduler_provider {
            capabilities.served = discovery.discover(provider).await.unwrap_or_default();
            if are_required_kinds_served(provider, capabilities.served) {
                discovery.start_watches(provider);
            }
        }
        if capabilities.compute_domains == DomainSupport::Unserved {
            if discovery.serves_compute_domains().await == Some(true) {
                discovery.watch_compute_domains();
                capabilities.compute_domains = DomainSupport::Served;
            } else {
                tracing::warn!(
                    target: "setup",
                    "ComputeDomains are not served: sets that opt in to them will be rejected"
                );
            }
        }
        discovery.publish(capabilities);
        discovery
    }

    /// Subscribes to changes of the capabilities.
    pub fn capabilities(&self) -> watch::Receiver<Capabilities> {
        self.capabilities_tx.subscribe()
    }

    /// Polls while required kinds are missing, so that steady state needs no discovery requests.
    pub async fn poll(self) {
        futures::future::join(self.poll_gang_scheduling(), self.poll_compute_domains()).await;
    }

    /// Polls for the installation and removal of the ComputeDomain CRD.
    async fn poll_compute_domains(&self) {
        match self.current().compute_domains {
            DomainSupport::Served => {}
            DomainSupport::Disabled => return self.watch_remaining_domains().await,
            DomainSupport::Unserved => {
                self.wait_until_domains_are_served().await;
                self.watch_compute_domains();
            }
        }
        let kind = Watched::Written(Kind::ComputeDomain);
        let is_failing = self.watches.recorder.metrics().watch(kind.name()).failing;
        loop {
            tokio::time::sleep(DOMAIN_INTERVAL).await;
            // Send a discovery request only if the watch is failing. A working watch proves that
            // the API is still served.
            if is_failing.get() == 0 || self.serves_compute_domains().await != Some(false) {
                continue;
            }
            tracing::warn!("ComputeDomains are no longer served");
            self.publish_domain_support(DomainSupport::Unserved);
            self.wait_until_domains_are_served().await;
            // The API is back, so make the watch list again now instead of waiting out its backoff.
            self.watches.runtime.relist(kind).notify_one();
        }
    }

    /// Polls until ComputeDomains are served, and then publishes the new capability.
    async fn wait_until_domains_are_served(&self) {
        loop {
            tokio::time::sleep(DOMAIN_INTERVAL).await;
            if self.serves_compute_domains().await == Some(true) {
                break;
            }
        }
        tracing::info!("ComputeDomains are served");
        self.publish_domain_support(DomainSupport::Served);
    }

    fn publish_domain_support(&self, compute_domains: DomainSupport) {
        self.publish(Capabilities {
            compute_domains,
            ..self.current()
        });
    }

    /// Watches ComputeDomains although their feature gate is disabled, if some remain from when it
    /// was enabled. Otherwise nothing would delete them, and their finalizers would block namespace
    /// deletion.
    async fn watch_remaining_domains(&self) {
        loop {
            match self.has_remaining_domains().await {
                Some(true) => return self.watch_compute_domains(),
                Some(false) => return,
                None => tokio::time::sleep(DOMAIN_INTERVAL).await,
            }
        }
    }

    /// Returns whether any ComputeDomain that lws created still exists. A 403 counts as false, and
    /// any other failure returns `None`.
    async fn has_remaining_domains(&self) -> Option<bool> {
        if !self.serves_compute_domains().await? {
            return Some(false);
        }
        let request = watches::has_managed_domain(&self.client);
        match timeout(DISCOVERY_TIMEOUT, request).await {
            Ok(Ok(exists)) => Some(exists),
            Ok(Err(kube::Error::Api(status))) if status.code == 403 => Some(false),
            Ok(Err(error)) => {
                tracing::warn!(error = %error_chain(&error), "listing the remaining ComputeDomains failed");
                None
            }
            Err(_) => {
                tracing::warn!("listing the remaining ComputeDomains timed out");
                None
            }
        }
    }

    /// Returns whether the ComputeDomain API is served, or `None` if the request failed.
    async fn serves_compute_domains(&self) -> Option<bool> {
        let kind = Kind::ComputeDomain;
        let served = self.kinds(kind.api_version()).await?;
        Some(served.iter().any(|name| name == kind.name()))
    }

    /// Starts the watch of ComputeDomains. Only groups that need a domain wait for its initial
    /// LIST.
    fn watch_compute_domains(&self) {
        tokio::spawn(self.watches.start_compute_domains().join_all());
    }

    async fn poll_gang_scheduling(&self) {
        let mut capabilities = self.current();
        let Some(provider) = capabilities.scheduler_provider else {
            return;
        };
        let mut backoff = MIN_BACKOFF;
        while !are_required_kinds_served(provider, capabilities.served) {
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
            let served = self.discover(provider).await.unwrap_or(capabilities.served);
            if served == capabilities.served {
                continue;
            }
            tracing::info!(
                workload = served.workload,
                pod_group = served.pod_group,
                "served kinds of {} changed",
                api(provider)
            );
            if are_required_kinds_served(provider, served) {
                self.start_watches(provider);
                self.watches.runtime.wait_for_sync().await;
            }
            capabilities = Capabilities {
                served,
                ..self.current()
            };
            self.publish(capabilities);
        }
    }

    fn current(&self) -> Capabilities {
        *self.capabilities_tx.borrow()
    }

    /// Passes the capabilities to the controllers and the webhooks.
    fn publish(&self, capabilities: Capabilities) {
        self.watches.runtime.set_capabilities(capabilities);
        self.capabilities_tx.send_replace(capabilities);
    }

    fn start_watches(&self, provider: SchedulerProvider) {
        let kinds = watches::gang_scheduling_kinds(provider);
        self.watches.runtime.require_sync(kinds);
        tokio::spawn(self.watches.start_gang_scheduling(provider).join_all());
    }

    /// Returns the served kinds, or `None` if the request failed.
    async fn discover(&self, provider: SchedulerProvider) -> Option<ServedKinds> {
        let kinds = self.kinds(api(provider)).await?;
        let is_served = |kind: &str| kinds.iter().any(|name| name == kind);
        Some(ServedKinds {
            workload: is_served("Workload"),
            pod_group: is_served("PodGroup"),
        })
    }

    /// Returns the kinds of an API group and version, or `None` if the request failed.
    async fn kinds(&self, api: &str) -> Option<Vec<String>> {
        let request = self.client.list_api_group_resources(api);
        let found = match timeout(DISCOVERY_TIMEOUT, request).await {
            Ok(Ok(list)) => list.resources,
            Ok(Err(kube::Error::Api(status))) if status.code == 404 => Vec::new(),
            Ok(Err(error)) => {
                tracing::warn!(error = %error_chain(&error), "discovery of {api} failed");
                return None;
            }
            Err(_) => {
                tracing::warn!("discovery of {api} timed out");
                return None;
            }
        };
        Some(found.into_iter().map(|resource| resource.kind).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;

    #[test]
    fn provider_and_feature_gate_are_independent() {
        let capabilities = |body: &str| {
            let text = format!("apiVersion: config.lws.x-k8s.io/v1\nkind: Configuration\n{body}");
            let value = configured(&config::parse(&text).unwrap().configuration);
            (value.workload_aware_scheduling, value.scheduler_provider)
        };
        let gate = "featureGates: {WorkloadAwareScheduling: true}\n";
        let provider =
            |name: &str| format!("gangSchedulingManagement: {{schedulerProvider: {name}}}\n");
        let native = Some(SchedulerProvider::Kubernetes);
        assert_eq!(capabilities(""), (false, None));
        assert_eq!(capabilities(gate), (true, None));
        assert_eq!(capabilities(&provider("kubernetes")), (false, native));
        let volcano = Some(SchedulerProvider::Volcano);
        assert_eq!(capabilities(&provider("volcano")), (false, volcano));
        let both = format!("{gate}{}", provider("kubernetes"));
        assert_eq!(capabilities(&both), (true, native));
    }
}
