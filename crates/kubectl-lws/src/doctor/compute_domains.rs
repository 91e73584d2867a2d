//! Checks that the API of ComputeDomains is served if their feature gate is enabled.

use lws_model::Kind;

use super::configuration::{self, uses_compute_domains};
use super::installation::Installation;
use super::outcome::Check;

const AREA: &str = "ComputeDomains";

/// Checks that the ComputeDomain API is served. Returns `None` if the feature gate is disabled.
pub fn check(installation: &Installation) -> Option<Check> {
    let configuration = configuration::or_default(&installation.configuration);
    if !uses_compute_domains(&configuration) {
        return None;
    }
    let api = Kind::ComputeDomain.api_version();
    let kind = Kind::ComputeDomain.name();
    if installation.nvidia.iter().any(|served| served == kind) {
        return Some(Check::good(AREA, format!("enabled, using {api}")));
    }
    let found = format!("enabled, but {api} does not serve {kind}");
    Some(
        Check::warning(AREA, found)
            .advise("install NVIDIA's DRA driver; sets cannot opt in without it"),
    )
}
