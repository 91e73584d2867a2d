//! Inspects X.509 certificates and private keys.

use std::time::Duration;

use jiff::Timestamp;
use rustls::crypto::ring::sign::any_supported_type;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;

/// Decodes the first certificate in `pem`.
pub(super) fn der(pem: &[u8]) -> Option<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(pem).ok()
}

/// Parses a certificate, rejecting trailing data.
pub(super) fn certificate<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    let (remaining, certificate) = X509Certificate::from_der(der).ok()?;
    if !remaining.is_empty() {
        return None;
    }
    Some(certificate)
}

/// Returns the expiry time of the first certificate in `pem`.
pub(super) fn expiry(pem: &[u8]) -> Option<Timestamp> {
    not_after(&der(pem)?)
}

/// Returns the expiry time of a certificate.
pub(super) fn not_after(der: &CertificateDer<'_>) -> Option<Timestamp> {
    Timestamp::from_second(certificate(der)?.validity().not_after.timestamp()).ok()
}

/// Returns the time at which the first certificate in `pem` becomes valid.
pub(super) fn not_before(pem: &[u8]) -> Option<Timestamp> {
    let der = der(pem)?;
    Timestamp::from_second(certificate(&der)?.validity().not_before.timestamp()).ok()
}

/// Returns whether a certificate is valid at `now`, and stays valid for longer than `remaining`.
pub(super) fn is_valid_for(
    certificate: &X509Certificate<'_>,
    now: Timestamp,
    remaining: Duration,
) -> bool {
    let remaining = i64::try_from(remaining.as_secs()).unwrap_or(i64::MAX);
    let validity = certificate.validity();
    validity.not_before.timestamp() <= now.as_second()
        && validity.not_after.timestamp() > now.as_second().saturating_add(remaining)
}

/// Returns whether a private key matches a certificate. Upstream's RSA keys are supported.
pub(super) fn is_key_of(key: &[u8], certificate: &X509Certificate<'_>) -> bool {
    let Ok(key) = PrivateKeyDer::from_pem_slice(key) else {
        return false;
    };
    let Ok(key) = any_supported_type(&key) else {
        return false;
    };
    key.public_key()
        .is_some_and(|public| public.as_ref() == certificate.public_key().raw)
}

/// Returns whether a certificate is valid for a server with this DNS name.
pub(super) fn matches_server_name(certificate: &X509Certificate<'_>, name: &str) -> bool {
    let Ok(Some(names)) = certificate.subject_alternative_name() else {
        return false;
    };
    if !names
        .value
        .general_names
        .contains(&GeneralName::DNSName(name))
    {
        return false;
    }
    match certificate.extended_key_usage() {
        Ok(Some(usage)) => usage.value.server_auth || usage.value.any,
        // Without an extended key usage extension, a certificate may be used for any purpose.
        Ok(None) | Err(_) => true,
    }
}

/// Returns whether `ca` signed the certificate.
pub(super) fn is_signed_by(certificate: &X509Certificate<'_>, ca: &X509Certificate<'_>) -> bool {
    certificate.issuer().as_raw() == ca.subject().as_raw()
        && certificate.verify_signature(Some(ca.public_key())).is_ok()
}
