//! Issues the CA and server certificates.

use std::time::Duration;

use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SerialNumber,
};
use time::OffsetDateTime;

use super::rotation::RotationNeeded;
use super::{CertBundle, Lifetimes};

/// Common name and DNS name of the CA, as in upstream.
pub(super) const CA_NAME: &str = "lws-ca";
const ORGANIZATION: &str = "lws";

/// An error while issuing a certificate.
#[derive(Debug, thiserror::Error)]
pub(super) enum IssueError {
    /// Key generation or signing failed.
    #[error("failed to generate a certificate")]
    Generate(#[from] rcgen::Error),
    /// The stored CA is not valid UTF-8.
    #[error("CA certificate or key is not valid UTF-8")]
    Utf8(#[from] std::str::Utf8Error),
    /// A date is out of range.
    #[error("the system time is out of range")]
    Clock(#[from] time::error::ComponentRange),
    /// The operating system's random number generator failed.
    #[error("failed to generate a serial number")]
    Random,
}

/// Returns `certs` with the `needed` certificates reissued for the DNS name `name`.
///
/// # Errors
/// Fails if key generation fails or the existing CA is unusable.
pub(super) fn issue(
    needed: RotationNeeded,
    certs: &CertBundle,
    name: &str,
    now: Timestamp,
    lifetimes: &Lifetimes,
) -> Result<CertBundle, IssueError> {
    let mut certs = certs.clone();
    if needed == RotationNeeded::Nothing {
        return Ok(certs);
    }
    let issuer = if needed == RotationNeeded::Both {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let params = ca_params(now, lifetimes)?;
        certs.ca = params.self_signed(&key)?.pem().into_bytes();
        certs.ca_key = key.serialize_pem().into_bytes();
        Issuer::new(params, key)
    } else {
        let key = KeyPair::from_pem(std::str::from_utf8(&certs.ca_key)?)?;
        Issuer::from_ca_cert_pem(std::str::from_utf8(&certs.ca)?, key)?
    };
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let params = server_params(name, now, lifetimes)?;
    certs.server = params.signed_by(&key, &issuer)?.pem().into_bytes();
    certs.server_key = key.serialize_pem().into_bytes();
    Ok(certs)
}

fn ca_params(now: Timestamp, lifetimes: &Lifetimes) -> Result<CertificateParams, IssueError> {
    let mut params = common_params(CA_NAME, now, lifetimes.backdated, lifetimes.ca)?;
    params
        .distinguished_name
        .push(DnType::OrganizationName, ORGANIZATION);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages.push(KeyUsagePurpose::KeyCertSign);
    Ok(params)
}

fn server_params(
    name: &str,
    now: Timestamp,
    lifetimes: &Lifetimes,
) -> Result<CertificateParams, IssueError> {
    let mut params = common_params(name, now, lifetimes.backdated, lifetimes.server)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn common_params(
    name: &str,
    now: Timestamp,
    backdated: Duration,
    valid: Duration,
) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::new(vec![name.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.serial_number = Some(serial()?);
    let now = OffsetDateTime::from_unix_timestamp(now.as_second())?;
    params.not_before = now - backdated;
    params.not_after = now + valid;
    Ok(params)
}

/// Generates a positive random serial number of 8 bytes.
fn serial() -> Result<SerialNumber, IssueError> {
    let mut bytes = [0; 8];
    let random = crate::crypto_provider().secure_random;
    random.fill(&mut bytes).map_err(|_| IssueError::Random)?;
    // Clear the top bit and set the next one, so that the DER encoding always has 8 bytes.
    let number = u64::from_be_bytes(bytes) & (u64::MAX >> 1) | (1 << 62);
    Ok(SerialNumber::from_slice(&number.to_be_bytes()))
}
