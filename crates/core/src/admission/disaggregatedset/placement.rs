//! V-13, V-14: placement of slices.

use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};

use super::role::Role;
use crate::admission::findings::{Fault, Finding, Findings};
use crate::admission::lws::{Field, check_topology_key, exclusive_key};

pub(super) fn check<'a, 'b: 'a>(
    spec: &Field<'b>,
    roles: impl Iterator<Item = &'a Role<'b>>,
    findings: &mut Findings,
) {
    let policy = spec.member("placementPolicy");
    let kind = policy.json.at("type").text();
    if matches!(kind, "" | "None") {
        return;
    }
    let topology = policy.member("topology");
    let key = topology.json.text();
    if key.is_empty() {
        return findings
            .push(topology.required(format!("type {kind} needs the node label of its domains")));
    }
    for role in roles {
        if let Some(source) = exclusive_on(role, key) {
            findings.push(Finding {
                path: role.path(),
                fault: Fault::Forbidden,
                detail: format!(
                    "{source} must not use the topology key of spec.placementPolicy.type {kind}"
                ),
            });
        }
    }
}

/// Checks the format of the topology key while placement is on.
pub(super) fn check_key(spec: &Field<'_>, findings: &mut Findings) {
    let policy = spec.member("placementPolicy");
    if !matches!(policy.json.at("type").text(), "" | "None") {
        check_topology_key(policy.member("topology"), findings);
    }
}

/// Returns the setting that gives each group or subgroup of a role its own domain of `topology`.
/// Those groups could not share that domain with the rest of their slice.
fn exclusive_on(role: &Role<'_>, topology: &str) -> Option<String> {
    let policy = role.field("spec").member("placementPolicy");
    let mut levels = [policy.member("subGroup"), policy].into_iter();
    if let Some(level) = levels.find(|level| exclusive_key(level.json) == Some(topology)) {
        return Some(level.path);
    }
    let places = role.metadata();
    [EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY]
        .into_iter()
        .find(|key| {
            places
                .iter()
                .any(|place| place.json.at("annotations").at(key).text() == topology)
        })
        .map(|key| format!("the annotation {key}"))
}
