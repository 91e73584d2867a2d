//! CEL rules of the CRDs, which validate objects even when the webhook is not installed.
//!
//! Most LeaderWorkerSet rules are attached to the root schema rather than to the spec type, because
//! DisaggregatedSet roles embed that type and must stay mutable.
//!
//! Rules that read `oldSelf` compare only the presence of fields, numbers and enum values.
//! Comparing objects, lists or unbounded strings exceeds the API server's cost budget.

use kube::core::{Reason, Rule};

use crate::leaderworkerset::MAX_SET_PODS;
use crate::messages;

// Field paths that violations are reported at.
const SUBGROUP_FIELD: &str = ".spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize";
const MAX_RESTARTS_FIELD: &str = ".spec.leaderWorkerTemplate.maxGroupRestarts";
const BACKOFF_FIELD: &str = ".spec.leaderWorkerTemplate.restartBackoff";
const BASE_FIELD: &str = ".spec.leaderWorkerTemplate.restartBackoff.baseSeconds";
const CAP_FIELD: &str = ".spec.leaderWorkerTemplate.restartBackoff.capSeconds";
const TERMINATION_FIELD: &str = ".spec.podTerminationPolicy";
const IDENTITY_FIELD: &str = ".spec.groupIdentity";
const REPLACEMENT_FIELD: &str = ".spec.groupReplacementPolicy";

// Expressions on `self` or `oldSelf`. They use optional chaining because any field may be absent.
const POLICY: &str = "?spec.?leaderWorkerTemplate.?subGroupPolicy";
const SUBGROUP: &str = "?spec.?leaderWorkerTemplate.?subGroupPolicy.?subGroupSize";
const EXCLUDED: &str = "?spec.?leaderWorkerTemplate.?subGroupPolicy.?subGroupPolicyType.orValue('LeaderWorker') == 'LeaderExcluded'";
const REPLICAS: &str = "?spec.?replicas.orValue(1)";
const SIZE: &str = "?spec.?leaderWorkerTemplate.?size.orValue(1)";
const RECREATES: &str = "?spec.?leaderWorkerTemplate.?restartPolicy.orValue('RecreateGroupOnPodRestart') \
     in ['RecreateGroupOnPodRestart', 'RecreateGroupAfterStart']";
const MAX_RESTARTS: &str = "?spec.?leaderWorkerTemplate.?maxGroupRestarts";
const BACKOFF: &str = "?spec.?leaderWorkerTemplate.?restartBackoff";
const BASE: &str = "?spec.?leaderWorkerTemplate.?restartBackoff.?baseSeconds.orValue(10)";
const CAP: &str = "?spec.?leaderWorkerTemplate.?restartBackoff.?capSeconds.orValue(300)";
const HASH: &str = "?spec.?groupIdentity.orValue('Ordinal') == 'Hash'";
const IMMEDIATE: &str = "?spec.?groupReplacementPolicy.orValue('PostTermination') == 'Immediate'";
const PARALLEL: &str = "?spec.?podTerminationPolicy.orValue('Sequential') == 'Parallel'";
const CLAIMS: &str = "?spec.?leaderWorkerTemplate.?volumeClaimTemplates.orValue([]).size() > 0";
const PARTITION: &str = "?spec.?rolloutStrategy.?rollingUpdateConfiguration.?partition.orValue(0)";

/// Returns the root rules of LeaderWorkerSet, in the order of the webhook's checks.
pub(crate) fn leader_worker_set() -> Vec<Rule> {
    [
        subgroup_rules(),
        restart_rules(),
        identity_rules(),
        transition_rules(),
        vec![pod_limit()],
    ]
    .concat()
}

/// Returns the rules for `subGroupSize`. If the field is missing, only the rule that requires it
/// fails, so that the user gets a single error.
fn subgroup_rules() -> Vec<Rule> {
    let required = ratcheting(
        messages::SUBGROUP_SIZE_REQUIRED,
        SUBGROUP_FIELD,
        format!("!self.{POLICY}.hasValue() || self.{SUBGROUP}.hasValue()"),
        format!("oldSelf.{POLICY}.hasValue() && !oldSelf.{SUBGROUP}.hasValue()"),
    )
    .reason(Reason::FieldValueRequired);

    let subgroup = format!("self.{SUBGROUP}.orValue(1)");
    let unchanged = format!(
        "oldSelf.{SUBGROUP}.hasValue() && oldSelf.{SUBGROUP}.orValue(1) == {subgroup} \
         && oldSelf.{SIZE} == self.{SIZE} && (oldSelf.{EXCLUDED}) == (self.{EXCLUDED})"
    );
    let size_rule = |message, condition: String| {
        let holds = format!("!self.{SUBGROUP}.hasValue() || {condition}");
        ratcheting(message, SUBGROUP_FIELD, holds, unchanged.clone())
    };
    vec![
        required,
        size_rule(messages::SUBGROUP_SIZE_POSITIVE, format!("{subgroup} >= 1")),
        size_rule(
            messages::SUBGROUP_SIZE_DIVIDES,
            format!(
                "{subgroup} < 1 || self.{SIZE} % {subgroup} == 0 || (self.{SIZE} - 1) % {subgroup} == 0"
            ),
        ),
        size_rule(
            messages::SUBGROUP_SIZE_FITS,
            format!("{subgroup} < 1 || {subgroup} <= self.{SIZE}"),
        ),
        size_rule(
            messages::SUBGROUP_SIZE_EXCLUDED,
            format!("{subgroup} < 1 || !(self.{EXCLUDED}) || (self.{SIZE} - 1) % {subgroup} == 0"),
        ),
    ]
}

/// Returns the rules for `maxGroupRestarts` and the backoff. Their minimums are in the schema.
fn restart_rules() -> Vec<Rule> {
    let needs_recreation = |message, field, expression: &str| {
        ratcheting(
            message,
            field,
            format!("!self.{expression}.hasValue() || self.{RECREATES}"),
            format!("oldSelf.{expression}.hasValue() && !(oldSelf.{RECREATES})"),
        )
    };
    vec![
        needs_recreation(
            messages::MAX_GROUP_RESTARTS_POLICY,
            MAX_RESTARTS_FIELD,
            MAX_RESTARTS,
        ),
        needs_recreation(messages::RESTART_BACKOFF_POLICY, BACKOFF_FIELD, BACKOFF),
        ratcheting(
            messages::RESTART_BACKOFF_ORDER,
            BASE_FIELD,
            format!("self.{BASE} <= self.{CAP} || self.{BASE} == 10"),
            format!("oldSelf.{BASE} == self.{BASE} && oldSelf.{CAP} == self.{CAP}"),
        ),
        // This rule reports the error at `capSeconds`. It fails only if `baseSeconds` has its
        // default of 10, because `capSeconds` is then the field that the user set.
        ratcheting(
            messages::RESTART_BACKOFF_ORDER,
            CAP_FIELD,
            format!("self.{BASE} <= self.{CAP} || self.{BASE} != 10"),
            format!("oldSelf.{BASE} == self.{BASE} && oldSelf.{CAP} == self.{CAP}"),
        ),
    ]
}

/// Returns the rules for features that require or exclude `groupIdentity: Hash`.
fn identity_rules() -> Vec<Rule> {
    vec![
        ratcheting(
            messages::IMMEDIATE_NEEDS_HASH,
            REPLACEMENT_FIELD,
            format!("!(self.{IMMEDIATE}) || self.{HASH}"),
            format!("oldSelf.{IMMEDIATE} && !(oldSelf.{HASH})"),
        ),
        ratcheting(
            messages::HASH_WITHOUT_CLAIMS,
            IDENTITY_FIELD,
            format!("!(self.{HASH}) || !(self.{CLAIMS})"),
            format!("oldSelf.{HASH} && oldSelf.{CLAIMS}"),
        ),
        ratcheting(
            messages::HASH_WITHOUT_PARTITION,
            IDENTITY_FIELD,
            format!("!(self.{HASH}) || self.{PARTITION} == 0"),
            format!("oldSelf.{HASH} && oldSelf.{PARTITION} == self.{PARTITION}"),
        ),
    ]
}

/// Returns the immutability rules.
fn transition_rules() -> Vec<Rule> {
    vec![
        rule(
            messages::SUBGROUP_POLICY_ADDED,
            SUBGROUP_FIELD,
            format!("!self.{POLICY}.hasValue() || oldSelf.{POLICY}.hasValue()"),
        ),
        rule(
            messages::SUBGROUP_POLICY_REMOVED,
            SUBGROUP_FIELD,
            format!("self.{POLICY}.hasValue() || !oldSelf.{POLICY}.hasValue()"),
        ),
        rule(
            messages::IMMUTABLE,
            IDENTITY_FIELD,
            format!("(self.{HASH}) == (oldSelf.{HASH})"),
        ),
        rule(
            messages::IMMUTABLE,
            TERMINATION_FIELD,
            format!("(self.{PARALLEL}) == (oldSelf.{PARALLEL})"),
        ),
    ]
}

/// Returns the rule that limits the pods of a set. Unlike the webhook's check, it also applies to
/// the `scale` subresource.
// Test: `scale_subresource_rejects_replicas_out_of_range`.
fn pod_limit() -> Rule {
    let [pods, old_pods] = ["self", "oldSelf"].map(|it| format!("{it}.{REPLICAS} * {it}.{SIZE}"));
    rule(
        messages::POD_LIMIT,
        ".spec.replicas",
        format!("{pods} <= {MAX_SET_PODS} || {pods} <= {old_pods}"),
    )
}

/// Returns the rules of a group or subgroup placement: only an exclusive one has a topology key.
pub(crate) fn placement() -> Vec<Rule> {
    let has_key = "(has(self.topology) && size(self.topology) > 0)";
    vec![
        rule(
            messages::TOPOLOGY_REQUIRED,
            ".topology",
            format!("self.type != 'ExclusiveTopology' || {has_key}"),
        ),
        rule(
            messages::TOPOLOGY_UNUSED,
            ".topology",
            format!("self.type != 'None' || !{has_key}"),
        ),
    ]
}

/// Builds a ratcheting rule from the CEL expression `holds`. An object that already violates the
/// rule can still be updated, as long as the expression `unchanged` is true.
///
/// The API server's own ratcheting applies only if the whole schema node with the rule is
/// unchanged. These rules are on the root, so an invalid stored object could otherwise not even be
/// scaled.
fn ratcheting(message: &str, field: &str, holds: String, unchanged: String) -> Rule {
    rule(message, field, format!("{holds} || ({unchanged})")).optional_old_self(true)
}

fn rule(message: &str, field: &str, rule: String) -> Rule {
    Rule::new(rule).message(message).field_path(field)
}

/// Returns the rule that either all or none of the roles without external scaling or sub-roles have
/// 0 replicas.
pub(crate) fn roles() -> Vec<Rule> {
    let static_roles = "self.roles.filter(x, (!has(x.subRoles) || x.subRoles.size() == 0) \
                    && (!has(x.scaling) || x.scaling.mode != 'External'))";
    let rule = format!(
        "{static_roles}.all(x, !has(x.spec) || !has(x.spec.replicas) || x.spec.replicas == 0) \
         || {static_roles}.all(x, !has(x.spec) || (has(x.spec.replicas) && x.spec.replicas > 0))"
    );
    vec![Rule::new(rule).message(messages::ROLES_ZERO_OR_NOT)]
}

/// Returns the rule that an External sub-role does not set `replicas`.
pub(crate) fn sub_roles() -> Vec<Rule> {
    let rule = "!has(self.scaling) || self.scaling.mode != 'External' || !has(self.replicas)";
    vec![Rule::new(rule).message(messages::EXTERNAL_WITHOUT_REPLICAS)]
}
