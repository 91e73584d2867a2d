//! Reads the manager's configuration file.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;

pub fn parse(map: &ConfigMap) -> Result<Value, serde_saphyr::Error> {
    let file = map.data.as_ref().and_then(|data| data.values().next());
    serde_saphyr::from_str(file.map_or("", String::as_str))
}

/// Returns the configuration, or one that enables nothing if it cannot be read.
pub fn or_default(map: &Result<Option<ConfigMap>, String>) -> Value {
    match map {
        Ok(Some(map)) => parse(map).unwrap_or_default(),
        Ok(None) | Err(_) => Value::Null,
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

/// Resolves a feature gate as the manager does: an explicit value overrides `AllAlpha`.
pub fn is_gate_enabled(configuration: &Value, name: &str) -> bool {
    let gate = |name: &str| configuration.get("featureGates")?.get(name)?.as_bool();
    gate(name).or_else(|| gate("AllAlpha")).unwrap_or(false)
}
