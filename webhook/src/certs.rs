//! Serving certificates: loading, issuing, rotation and CA injection.
//!
//! A [`CertSource`] keeps a [`CertStore`] up to date, which the server reads at each handshake.

mod ca_bundle;
pub(crate) mod configuration;
mod files;
mod issue;
mod rotation;
mod rotator;
mod source;
mod store;
mod x509;

use std::collections::BTreeMap;
use std::time::Duration;

pub use ca_bundle::contains_certificate;
pub use files::CertFiles;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
pub use rotator::RotatorConfig;
pub use source::CertSource;
pub use store::{CertStore, CertificateError};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A receiver of certificate state, for the manager's readiness check and metrics.
pub trait CertObserver: Sync {
    /// Reports whether all webhook configurations trust the served certificate.
    fn set_ca_injected(&self, is_injected: bool);
    /// Reports when the certificate of `kind`, which is `ca` or `serving`, expires.
    fn set_expiry(&self, kind: &str, expiry: jiff::Timestamp);
    /// Reports the result of one reconcile of the Secret and the webhook configurations.
    fn record_reconcile(&self, succeeded: bool);
}

/// The contents of the certificate Secret, in PEM format. Missing keys are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertBundle {
    /// `ca.crt`, the self-signed CA that is injected into the webhook configurations.
    pub ca: Vec<u8>,
    /// `ca.key`, which is kept so that the server certificate can be renewed under the same CA.
    pub ca_key: Vec<u8>,
    /// `tls.crt`, the serving certificate.
    pub server: Vec<u8>,
    /// `tls.key`, the private key of the serving certificate.
    pub server_key: Vec<u8>,
}

impl CertBundle {
    /// Reads the certificates and keys of a Secret.
    pub fn from_secret(secret: &Secret) -> Self {
        let data = secret.data.as_ref();
        let bytes = |key: &str| {
            data.and_then(|data| data.get(key))
                .map(|bytes| bytes.0.clone())
                .unwrap_or_default()
        };
        Self {
            ca: bytes("ca.crt"),
            ca_key: bytes("ca.key"),
            server: bytes("tls.crt"),
            server_key: bytes("tls.key"),
        }
    }

    /// Writes the certificates and keys to a Secret, preserving its other data.
    pub fn write_to(&self, mut secret: Secret) -> Secret {
        let data: &mut BTreeMap<String, ByteString> = secret.data.get_or_insert_default();
        for (key, bytes) in [
            ("ca.crt", &self.ca),
            ("ca.key", &self.ca_key),
            ("tls.crt", &self.server),
            ("tls.key", &self.server_key),
        ] {
            data.insert(key.to_owned(), ByteString(bytes.clone()));
        }
        secret
    }
}

/// Validity periods and rotation timing. Only tests change the defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lifetimes {
    /// Validity of a new CA.
    pub ca: Duration,
    /// Validity of a new server certificate.
    pub server: Duration,
    /// Time by which `notBefore` is backdated, to tolerate clock skew.
    pub backdated: Duration,
    /// Remaining validity at which a certificate is reissued.
    pub renew_before: Duration,
    /// Interval between checks when no watched object changes.
    pub check_interval: Duration,
    /// Time that the old CA stays in `caBundle` alongside a new one.
    pub overlap: Duration,
    /// Time for API servers to observe a new CA before a certificate from it is served.
    pub propagation_delay: Duration,
}

impl Default for Lifetimes {
    fn default() -> Self {
        Self {
            ca: 10 * 365 * DAY,
            server: 365 * DAY,
            backdated: Duration::from_secs(60 * 60),
            renew_before: 90 * DAY,
            check_interval: DAY / 2,
            overlap: Duration::from_secs(60 * 60),
            propagation_delay: Duration::from_secs(10),
        }
    }
}

#[cfg(test)]
mod tests;
