//! V-3, V-4: what a rollout may take from a role and add to it.

use super::role::{Role, is_external, replicas};
use crate::admission::findings::Findings;
use crate::admission::lws::{Budget, Field};

const LIMITS: [&str; 2] = ["maxUnavailable", "maxSurge"];

/// Validates the budget of a role, and those of the sub-roles that override it.
pub(super) fn check(role: &Role<'_>, is_strict: bool, findings: &mut Findings) {
    let configuration = role
        .field("spec")
        .member("rolloutStrategy")
        .member("rollingUpdateConfiguration");
    // Upstream resolves percentages first, and so overlooks the budgets of roles of size 0.
    let is_exempt = !is_strict && (role.replicas() == 0 || role.is_external());
    if configuration.json.is_present() && !is_exempt {
        let limits = LIMITS.map(|name| configuration.member(name));
        check_limits(
            limits,
            (!role.is_external()).then(|| role.replicas()),
            findings,
        );
    }
    for sub_role in role.children() {
        if !LIMITS
            .iter()
            .any(|name| sub_role.json.at(name).is_present())
        {
            continue;
        }
        let limits = LIMITS.map(|name| {
            let mut limit = sub_role.member(name);
            if !limit.json.is_present() {
                limit.json = configuration.json.at(name);
            }
            limit
        });
        let size = (!is_external(sub_role.json)).then(|| replicas(sub_role.json));
        check_limits(limits, size, findings);
    }
}

/// Validates a pair of limits. `replicas` is `None` if a scaler sets it.
fn check_limits(limits: [Field<'_>; 2], replicas: Option<i64>, findings: &mut Findings) {
    let mut is_usable = true;
    for limit in &limits {
        if let Some(detail) = fault(limit) {
            findings.push(limit.clone().invalid(detail));
            is_usable = false;
        }
    }
    let [unavailable, surge] = limits;
    if is_usable && is_stuck(replicas, &unavailable, &surge) {
        findings.push(unavailable.invalid("must not be 0 when `maxSurge` is 0"));
    }
}

/// V-3.
fn fault(limit: &Field<'_>) -> Option<&'static str> {
    match Budget::of(limit.json, 0) {
        Budget::Count(count) if count < 0 => Some("must not be negative"),
        Budget::Count(count) => i32::try_from(count)
            .is_err()
            .then_some("must not be greater than 2147483647"),
        Budget::Percent(percent) => (percent > 100).then_some("must not be greater than 100%"),
        Budget::Unusable => Some("must be an integer or a percentage such as \"25%\""),
    }
}

/// V-4. The size of an External role is not known here, so there only a plain zero counts.
fn is_stuck(replicas: Option<i64>, unavailable: &Field<'_>, surge: &Field<'_>) -> bool {
    let (unavailable, surge) = (Budget::of(unavailable.json, 1), Budget::of(surge.json, 0));
    let Some(replicas) = replicas else {
        let is_zero = |budget| matches!(budget, Budget::Count(0) | Budget::Percent(0));
        return is_zero(unavailable) && is_zero(surge);
    };
    replicas > 0 && unavailable.rounded_down(replicas) == 0 && surge.rounded_up(replicas) == 0
}
