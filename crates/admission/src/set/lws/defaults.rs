//! Defaults that the webhook adds to those of the CRD schema.
//!
//! The defaults are typed, but they are filled into the original JSON. Decoding and encoding the
//! object would drop fields of a newer CRD, and hide invalid values from the schema validation
//! that runs after this webhook.

use lws_api::leaderworkerset::{
    LeaderWorkerSetSpec, LeaderWorkerTemplate, NetworkConfig, RestartBackoff, RestartPolicy,
    RollingUpdateConfiguration, RolloutStrategy, RolloutStrategyType,
};
use lws_model::json::list_at_mut;
use lws_resources::non_default_fields;
use serde::Serialize;
use serde_json::{Value, json};

/// Applies the defaults to a LeaderWorkerSet in place. Values of the wrong type are left unchanged.
///
/// A missing `spec` is added without its required fields, so that the schema rejects the object.
pub fn default(object: &mut Value) {
    let Some(object) = object.as_object_mut() else {
        return;
    };
    let spec = object.entry("spec").or_insert(Value::Null);
    if spec.is_null() {
        *spec = json!({});
    }
    let empty = LeaderWorkerSetSpec::default();
    let defaults = LeaderWorkerSetSpec {
        replicas: Some(empty.replicas()),
        group_identity: Some(empty.group_identity()),
        group_replacement_policy: Some(empty.group_replacement_policy()),
        pod_termination_policy: Some(empty.pod_termination_policy()),
        rollout_strategy: Some(RolloutStrategy::default()),
        network_config: Some(NetworkConfig::default()),
        ..Default::default()
    };
    fill(spec, &defaults, Some(""));
    if let Some(template) = spec.get_mut("leaderWorkerTemplate") {
        default_restarts(template);
    }
    if let Some(strategy) = spec.get_mut("rolloutStrategy") {
        default_strategy(strategy, &empty);
    }
    default_network(spec);
}

/// Completes the `networkConfig` of each role that has one, because upstream's CRD requires its
/// `subdomainPolicy`. A role gets its other defaults from the CRD schema.
pub fn default_roles(ds: &mut Value) {
    for role in list_at_mut(ds, "/spec/roles") {
        if let Some(spec) = role.get_mut("spec") {
            default_network(spec);
        }
    }
}

fn default_network(spec: &mut Value) {
    if let Some(network) = spec.get_mut("networkConfig") {
        let subdomain_policy = Some(LeaderWorkerSetSpec::default().subdomain_policy());
        fill(network, &NetworkConfig { subdomain_policy }, None);
    }
}

fn default_restarts(template: &mut Value) {
    let defaults = LeaderWorkerTemplate {
        restart_policy: Some(RestartPolicy::default()),
        ..Default::default()
    };
    fill(template, &defaults, Some(""));
    // `Default` is the deprecated name of `None`.
    if let Some(policy) = template.get_mut("restartPolicy")
        && *policy == "Default"
    {
        *policy = json!(RestartPolicy::None);
    }
    // Default the fields of `restartBackoff` only if it is present, because adding it would enable
    // the backoff.
    if let Some(backoff) = template.get_mut("restartBackoff") {
        let empty = RestartBackoff::default();
        let defaults = RestartBackoff {
            base_seconds: Some(empty.base_seconds()),
            cap_seconds: Some(empty.cap_seconds()),
        };
        fill(backoff, &defaults, None);
    }
}

fn default_strategy(strategy: &mut Value, empty: &LeaderWorkerSetSpec) {
    let mut defaults = RolloutStrategy {
        type_: Some(RolloutStrategyType::RollingUpdate),
        rolling_update_configuration: None,
    };
    fill(strategy, &defaults, Some(""));
    if strategy.get("type") == Some(&json!(defaults.type_)) {
        defaults.rolling_update_configuration = Some(RollingUpdateConfiguration {
            partition: Some(empty.partition()),
            max_unavailable: Some(empty.max_unavailable()),
            max_surge: Some(empty.max_surge()),
        });
        fill(strategy, &defaults, None);
    }
}

/// Copies each field of `defaults` into `target` if it is absent or null there. Also replaces an
/// enum whose value equals `unset`.
fn fill(target: &mut Value, defaults: &(impl Serialize + Default), unset: Option<&str>) {
    let Some(target) = target.as_object_mut() else {
        return;
    };
    for (name, default) in non_default_fields(defaults) {
        let field = target.entry(name).or_insert(Value::Null);
        if field.is_null() || (default.is_string() && unset.is_some_and(|unset| *field == unset)) {
            *field = default;
        }
    }
}
