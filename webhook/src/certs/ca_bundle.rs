//! Computes the `caBundle` of the webhook configurations.

use jiff::{SignedDuration, Timestamp};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::Lifetimes;
use super::issue::CA_NAME;
use super::x509::{certificate, der, is_valid_for, not_before};

/// Returns whether a PEM bundle contains the first certificate of `ca`, which is also PEM.
pub fn contains_certificate(bundle: &[u8], ca: &[u8]) -> bool {
    let Some(ca) = der(ca) else {
        return false;
    };
    certificates(bundle).any(|found| found == ca)
}

/// Returns the bundle that should replace `injected`, the current `caBundle`.
///
/// It contains `ca` and `served`, the CA of the certificate that this replica still serves. While
/// `ca` is new, previous CAs are kept too, because other replicas may still serve certificates from
/// them.
pub(super) fn desired_bundle(
    injected: &[u8],
    ca: &[u8],
    served: Option<&[u8]>,
    now: Timestamp,
    lifetimes: &Lifetimes,
) -> Vec<u8> {
    let is_new = overlap_end(ca, lifetimes).is_some_and(|end| now < end);
    let mut candidates: Vec<_> = certificates(served.unwrap_or_default()).collect();
    if is_new {
        candidates.extend(certificates(injected));
    }
    let current = der(ca);
    let mut others: Vec<CertificateDer<'_>> = Vec::new();
    for earlier in candidates {
        if Some(&earlier) != current.as_ref()
            && !others.contains(&earlier)
            && is_valid_lws_ca(&earlier, now)
        {
            others.push(earlier);
        }
    }
    let mut bundle = ca.to_vec();
    for other in others {
        if !bundle.ends_with(b"\n") {
            bundle.push(b'\n');
        }
        bundle.extend_from_slice(to_pem(&other).as_bytes());
    }
    bundle
}

/// Returns the time at which the CAs that `ca` replaced are removed from `caBundle`.
pub(super) fn overlap_end(ca: &[u8], lifetimes: &Lifetimes) -> Option<Timestamp> {
    let issued_at = not_before(ca)? + SignedDuration::try_from(lifetimes.backdated).ok()?;
    Some(issued_at + SignedDuration::try_from(lifetimes.overlap).ok()?)
}

fn certificates(bundle: &[u8]) -> impl Iterator<Item = CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(bundle).map_while(Result::ok)
}

/// Returns whether a certificate is an unexpired CA issued by lws. Others are not kept in a bundle.
fn is_valid_lws_ca(der: &CertificateDer<'_>, now: Timestamp) -> bool {
    certificate(der).is_some_and(|ca| {
        let mut names = ca.subject().iter_common_name();
        let is_named = names.any(|name| name.as_str() == Ok(CA_NAME));
        is_named && is_valid_for(&ca, now, std::time::Duration::ZERO)
    })
}

fn to_pem(der: &CertificateDer<'_>) -> String {
    let pem = pem::Pem::new("CERTIFICATE", der.to_vec());
    pem::encode_config(
        &pem,
        pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF),
    )
}
