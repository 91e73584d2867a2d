//! Decides which certificates must be reissued.

use jiff::Timestamp;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

use super::x509::{certificate, der, is_key_of, is_signed_by, is_valid_for, matches_server_name};
use super::{CertBundle, Lifetimes};

/// The certificates to reissue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RotationNeeded {
    /// Nothing is reissued, because the CA and the server certificate are both valid.
    Nothing,
    /// Only the server certificate is reissued, and the existing CA signs it.
    Server,
    /// Both the CA and the server certificate are reissued.
    Both,
}

/// Returns which of `certs` must be reissued for a server with the DNS name `name`.
pub(super) fn rotation_needed(
    certs: &CertBundle,
    name: &str,
    now: Timestamp,
    lifetimes: &Lifetimes,
) -> RotationNeeded {
    if !is_ca_valid(certs, now, lifetimes) {
        RotationNeeded::Both
    } else if is_server_valid(certs, name, now, lifetimes) {
        RotationNeeded::Nothing
    } else if can_sign(certs) {
        RotationNeeded::Server
    } else {
        RotationNeeded::Both
    }
}

fn is_ca_valid(certs: &CertBundle, now: Timestamp, lifetimes: &Lifetimes) -> bool {
    let Some(der) = der(&certs.ca) else {
        return false;
    };
    certificate(&der).is_some_and(|ca| {
        ca.is_ca()
            && is_valid_for(&ca, now, lifetimes.renew_before)
            && is_key_of(&certs.ca_key, &ca)
    })
}

fn is_server_valid(certs: &CertBundle, name: &str, now: Timestamp, lifetimes: &Lifetimes) -> bool {
    let (Some(server), Some(ca)) = (der(&certs.server), der(&certs.ca)) else {
        return false;
    };
    let (Some(server), Some(ca)) = (certificate(&server), certificate(&ca)) else {
        return false;
    };
    is_signed_by(&server, &ca)
        && matches_server_name(&server, name)
        && is_valid_for(&server, now, lifetimes.renew_before)
        && is_key_of(&certs.server_key, &server)
}

/// Returns whether the CA key is ECDSA P-256. Upstream's RSA CA is replaced instead of reused.
fn can_sign(certs: &CertBundle) -> bool {
    let key = std::str::from_utf8(&certs.ca_key).unwrap_or_default();
    KeyPair::from_pem(key).is_ok_and(|key| key.is_compatible(&PKCS_ECDSA_P256_SHA256))
}
