//! The manager's configuration file, which has the same format as upstream's.
//!
//! Command-line flags override its values.

mod decode;
mod gates;
mod validate;

use std::collections::BTreeMap;
use std::time::Duration;

pub use gates::{FeatureGates, GATES, InvalidGates, parse as parse_feature_gates};
use lws_model::FieldError;
pub use lws_model::GoDuration;
use serde::{Deserialize, Serialize};
use validator::Validate;

/// API group of the file.
pub const GROUP: &str = "config.lws.x-k8s.io";
/// Kind of the file.
pub const KIND: &str = "Configuration";

/// The configuration file. Versions `v1` and `v1alpha1` have the same fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Configuration {
    /// Version of the file format.
    pub api_version: String,
    /// Always [`KIND`].
    pub kind: String,
    /// Address and certificate directory of the admission server.
    pub webhook: Webhook,
    /// Name and timings of the Lease that selects the reconciling replica.
    pub leader_election: LeaderElection,
    /// Address of the HTTPS server for Prometheus.
    pub metrics: Metrics,
    /// Address and paths of the liveness and readiness probes.
    pub health: Health,
    /// TLS of the admission and metrics servers.
    pub tls: Tls,
    /// Built-in certificate generation and rotation.
    pub internal_cert_management: InternalCertManagement,
    /// The gang scheduler to integrate with. `None` disables gang scheduling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang_scheduling_management: Option<GangSchedulingManagement>,
    /// Feature gates by name.
    pub feature_gates: BTreeMap<String, bool>,
    /// Client-side rate limit.
    pub client_connection: ClientConnection,
}

/// The `webhook` section, which configures the admission server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Validate)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Webhook {
    /// TCP port, by default 9443.
    #[validate(range(min = 1, max = 65535))]
    pub port: i64,
    /// Listen address. Empty means all addresses.
    pub host: String,
    /// Directory with `tls.crt` and `tls.key`, used if internal certificate management is disabled.
    pub cert_dir: String,
}

/// The `leaderElection` section, with the fields of Kubernetes' `LeaderElectionConfiguration`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct LeaderElection {
    /// If false, the controllers start without acquiring the Lease.
    pub leader_elect: bool,
    /// Time that other candidates wait after the last renewal before taking over.
    pub lease_duration: GoDuration,
    /// Time that the leader keeps trying to renew before it gives up leadership.
    pub renew_deadline: GoDuration,
    /// Interval between attempts to acquire or renew the Lease.
    pub retry_period: GoDuration,
    /// Lock type. Only `leases` is supported.
    pub resource_lock: String,
    /// Name of the Lease.
    pub resource_name: String,
    /// Accepted for compatibility but ignored. The Lease is always in the manager's namespace.
    pub resource_namespace: String,
}

/// The `metrics` section. The server always uses HTTPS and authorizes each scrape.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Metrics {
    /// Listen address, or `"0"` to disable the server.
    pub bind_address: String,
}

/// The `health` section, which configures the plain HTTP server for probes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Health {
    /// Listen address, or `"0"` to disable the server.
    pub health_probe_bind_address: String,
    /// Path of the readiness probe.
    pub readiness_endpoint_name: String,
    /// Path of the liveness probe.
    pub liveness_endpoint_name: String,
}

/// The `tls` section, with Go's names for versions and cipher suites. Empty fields keep the
/// defaults of rustls.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Tls {
    /// Minimum TLS version, such as `VersionTLS13`.
    pub min_version: String,
    /// Cipher suites of TLS 1.2.
    pub cipher_suites: Vec<String>,
}

/// Built-in certificate generation and rotation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Validate)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct InternalCertManagement {
    /// If false, certificates are read from `webhook.certDir`.
    pub enable: bool,
    /// Service that the server certificate is for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(custom(function = "validate::dns_1035_label"))]
    pub webhook_service_name: Option<String>,
    /// Secret that holds the certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(custom(function = "validate::dns_1123_subdomain"))]
    pub webhook_secret_name: Option<String>,
}

/// The `gangSchedulingManagement` section. If it is present, it must name a provider.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct GangSchedulingManagement {
    /// `volcano` or `kubernetes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduler_provider: Option<String>,
}

/// Client-side rate limit for requests to the API server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct ClientConnection {
    /// Requests per second. 0 means 5, and a negative value disables the limit.
    pub qps: f32,
    /// Maximum burst of requests above `qps`.
    pub burst: i32,
}

impl Default for Configuration {
    fn default() -> Self {
        Self {
            api_version: format!("{GROUP}/v1"),
            kind: KIND.to_owned(),
            webhook: Webhook::default(),
            leader_election: LeaderElection::default(),
            metrics: Metrics::default(),
            health: Health::default(),
            tls: Tls::default(),
            internal_cert_management: InternalCertManagement::default(),
            gang_scheduling_management: None,
            feature_gates: BTreeMap::new(),
            client_connection: ClientConnection::default(),
        }
        .with_defaults()
    }
}

impl Default for Webhook {
    fn default() -> Self {
        Self {
            port: 9443,
            host: String::new(),
            cert_dir: "/tmp/k8s-webhook-server/serving-certs".to_owned(),
        }
    }
}

impl Default for LeaderElection {
    fn default() -> Self {
        Self {
            leader_elect: true,
            lease_duration: GoDuration(Duration::from_secs(15)),
            renew_deadline: GoDuration(Duration::from_secs(10)),
            retry_period: GoDuration(Duration::from_secs(2)),
            resource_lock: "leases".to_owned(),
            // Use the same Lease as the upstream controller, so that the two never lead at once
            // during a migration.
            resource_name: "b8b2488c.x-k8s.io".to_owned(),
            resource_namespace: String::new(),
        }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            bind_address: ":8443".to_owned(),
        }
    }
}

impl Default for Health {
    fn default() -> Self {
        Self {
            health_probe_bind_address: ":8081".to_owned(),
            readiness_endpoint_name: "/readyz".to_owned(),
            liveness_endpoint_name: "/healthz".to_owned(),
        }
    }
}

impl Default for InternalCertManagement {
    fn default() -> Self {
        Self {
            enable: true,
            webhook_service_name: None,
            webhook_secret_name: None,
        }
    }
}

impl Default for ClientConnection {
    fn default() -> Self {
        Self {
            qps: 500.0,
            burst: 500,
        }
    }
}

/// An error in loading the configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("could not read {path}: {source}")]
    Read {
        /// The value of `--config`.
        path: String,
        /// The error from opening or reading the file, which must be UTF-8.
        source: std::io::Error,
    },
    /// The file cannot be decoded.
    #[error(transparent)]
    Decode(#[from] decode::DecodeError),
    /// Some values are invalid.
    #[error("invalid configuration: {}", list(.0))]
    Invalid(Vec<FieldError>),
}

fn list(field_errors: &[FieldError]) -> String {
    field_errors
        .iter()
        .map(FieldError::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}

/// A loaded configuration file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Loaded {
    /// The effective configuration.
    pub configuration: Configuration,
    /// Whether the file uses `v1alpha1`.
    pub is_deprecated_version: bool,
}

/// Loads the file, or returns the defaults if `path` is empty.
///
/// # Errors
/// Fails if the file is unreadable, malformed or invalid.
pub fn load(path: &str) -> Result<Loaded, ConfigError> {
    if path.is_empty() {
        return Ok(Loaded::default());
    }
    let text = std::fs::read_to_string(path).map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })?;
    parse(&text)
}

/// Decodes, defaults and validates a YAML configuration.
///
/// # Errors
/// Fails if it is malformed or invalid.
pub fn parse(text: &str) -> Result<Loaded, ConfigError> {
    let configuration = decode::decode(text)?;
    let is_deprecated_version = configuration.api_version.ends_with("/v1alpha1");
    let configuration = configuration.with_defaults();
    check(&configuration)?;
    Ok(Loaded {
        configuration,
        is_deprecated_version,
    })
}

/// Validates a configuration.
///
/// # Errors
/// Returns [`ConfigError::Invalid`] with all invalid fields.
pub fn check(configuration: &Configuration) -> Result<(), ConfigError> {
    let field_errors = validate::field_errors(configuration);
    if field_errors.is_empty() {
        Ok(())
    } else {
        Err(ConfigError::Invalid(field_errors))
    }
}

impl Configuration {
    /// Applies the defaults that depend on another field or replace an empty string or a zero.
    fn with_defaults(mut self) -> Self {
        self.api_version = format!("{GROUP}/v1");
        let Health {
            health_probe_bind_address: address,
            readiness_endpoint_name: readiness,
            liveness_endpoint_name: liveness,
        } = &mut self.health;
        let metrics = &mut self.metrics;
        let (election, defaults) = (&mut self.leader_election, LeaderElection::default());
        for (field, default) in [
            (address, Health::default().health_probe_bind_address),
            (readiness, Health::default().readiness_endpoint_name),
            (liveness, Health::default().liveness_endpoint_name),
            (&mut metrics.bind_address, Metrics::default().bind_address),
            (&mut self.webhook.cert_dir, Webhook::default().cert_dir),
            (&mut election.resource_lock, defaults.resource_lock),
            (&mut election.resource_name, defaults.resource_name),
        ] {
            if field.is_empty() {
                *field = default;
            }
        }
        for (field, default) in [
            (&mut election.lease_duration, defaults.lease_duration),
            (&mut election.renew_deadline, defaults.renew_deadline),
            (&mut election.retry_period, defaults.retry_period),
        ] {
            if field.0.is_zero() {
                *field = default;
            }
        }
        let certificates = &mut self.internal_cert_management;
        if certificates.enable {
            certificates
                .webhook_service_name
                .get_or_insert_with(|| "lws-webhook-service".to_owned());
            certificates
                .webhook_secret_name
                .get_or_insert_with(|| "lws-webhook-server-cert".to_owned());
        }
        self
    }

    /// Serializes the configuration for the startup log.
    pub fn to_yaml(&self) -> String {
        serde_saphyr::to_string(self).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
