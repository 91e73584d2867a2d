//! Reads the manager's configuration file.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use lws_model::DisabledFeatures;
use serde_json::{Value, json};

pub fn parse(map: &ConfigMap) -> Result<Value, serde_saphyr::Error> {
    let file = map.data.as_ref().and_then(|data| data.values().next());
    serde_saphyr::from_str(file.map_or("", String::as_str))
}

/// Returns the parsed configuration, or an empty one if it cannot be read.
pub fn or_default(map: &Result<Option<ConfigMap>, String>) -> Value {
    match map {
        Ok(Some(map)) => parse(map).unwrap_or_default(),
        Ok(None) | Err(_) => Value::Null,
    }
}

/// Returns the configuration with the manager's `--feature-gates` flags applied on top.
pub fn with_flags(
    map: &Result<Option<ConfigMap>, String>,
    manager: &Result<Option<Deployment>, String>,
) -> Value {
    let mut configuration = or_default(map);
    let Ok(Some(manager)) = manager else {
        return configuration;
    };
    let containers = manager
        .spec
        .template
        .spec
        .iter()
        .flat_map(|pod| &pod.containers);
    let gates = containers
        .flat_map(|container| container.args.iter().flatten())
        .filter_map(|argument| argument.strip_prefix("--feature-gates="))
        .flat_map(|list| list.split(','));
    for (name, value) in gates.filter_map(|gate| gate.split_once('=')) {
        let patch = json!({"featureGates": {name: value == "true"}});
        json_patch::merge(&mut configuration, &patch);
    }
    configuration
}

pub fn disabled_features(configuration: &Value) -> DisabledFeatures {
    let is_off = |path: &str| configuration.pointer(path) == Some(&Value::Bool(false));
    DisabledFeatures {
        claim_deletion: is_off("/featureGates/ClaimDeletion"),
        disruption_policy: is_off("/featureGates/DisruptionPolicy"),
    }
}

pub fn scheduler_provider(configuration: &Value) -> Option<&str> {
    configuration
        .pointer("/gangSchedulingManagement/schedulerProvider")?
        .as_str()
}

pub fn uses_compute_domains(configuration: &Value) -> bool {
    is_gate_enabled(configuration, "AutoComputeDomain")
}

/// Resolves an alpha feature gate as the manager does: an explicit value overrides `AllAlpha`.
pub fn is_gate_enabled(configuration: &Value, name: &str) -> bool {
    let gate = |name: &str| configuration.get("featureGates")?.get(name)?.as_bool();
    gate(name).or_else(|| gate("AllAlpha")).unwrap_or(false)
}
