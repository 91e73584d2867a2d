//! V-7 … V-9: sub-roles.

use std::collections::BTreeSet;

use super::names;
use super::role::{Role, is_external, replicas};
use crate::admission::findings::Findings;
use crate::admission::lws::{MAX_PODS, MAX_REPLICAS};

pub(super) fn check(
    set: &str,
    role: &Role<'_>,
    scalers: &mut BTreeSet<String>,
    findings: &mut Findings,
) {
    if !role.is_partitioned() {
        return;
    }
    let scaling = role.field("scaling");
    if scaling.json.is_present() {
        findings.push(scaling.forbidden("its sub-roles are scaled instead"));
    }
    let fixed = role.children().filter(|child| !is_external(child.json));
    let sum = fixed
        .map(|child| replicas(child.json))
        .fold(0_i64, i64::saturating_add);
    if sum > MAX_REPLICAS {
        let detail =
            format!("replicas of the sub-roles must not be more than {MAX_REPLICAS} together");
        findings.push(role.field("subRoles").invalid_value(sum, detail));
    } else if sum.saturating_mul(role.size()) > MAX_PODS {
        let detail = format!("the sub-roles must not have more than {MAX_PODS} pods together");
        findings.push(role.field("subRoles").invalid_value(sum, detail));
    }
    for child in role.children().filter(|child| is_external(child.json)) {
        let name = child.member("name");
        let scaler = format!("{set}-{}-{}", role.name(), name.json.text());
        if let Some(detail) = names::take(scaler, scalers) {
            findings.push(name.invalid(detail));
        }
    }
}
