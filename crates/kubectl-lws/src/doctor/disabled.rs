//! Reports the features and namespaces that the installation disables, and the sets that need them.

use kube::ResourceExt;
use kube::api::DynamicObject;
use lws_admission::set::disabled::fields;
use serde_json::Value;

use super::installation::{Installation, webhook_namespaces};
use super::outcome::Check;
use super::stored;
use crate::cluster::{Cluster, Kind};

const AREA: &str = "switched off";

/// Lists what the installation disables, and the sets that this breaks. Returns an empty list if
/// nothing is disabled.
pub async fn checks(cluster: &Cluster, installation: &Installation) -> Vec<Check> {
    let mut checks = settings(installation);
    if checks.is_empty() {
        return checks;
    }
    let check = |kind: Kind, set: &DynamicObject| check_set(&kind.to_string(), set, installation);
    checks.extend(stored::check_sets(cluster, AREA, &Kind::ALL, check).await);
    checks
}

/// Returns one passing check for each setting that disables a feature or limits the namespaces.
pub fn settings(installation: &Installation) -> Vec<Check> {
    let mut checks = Vec::new();
    let mut add = |what: &str, value: &str, component: &str| {
        let found = format!("{what} (Helm value {value}, kustomize component {component})");
        checks.push(Check::good(AREA, found));
    };
    let disabled = installation.disabled_features();
    if disabled.disruption_policy {
        add(
            "disruptionPolicy",
            "featureGates.DisruptionPolicy",
            "no-disruption-policy",
        );
    }
    if disabled.claim_deletion {
        add(
            "deletion of claims",
            "featureGates.ClaimDeletion",
            "no-claim-deletion",
        );
    }
    if let Some(names) = webhook_namespaces(&installation.mutating) {
        let others = format!("all namespaces but {}", names.join(", "));
        add(&others, "webhook.namespaces", "namespaces");
    }
    checks
}

/// Returns a failed check for each disabled feature or excluded namespace that a stored set needs.
pub fn check_set(kind: &str, set: &DynamicObject, installation: &Installation) -> Vec<Check> {
    let namespace = set.namespace().unwrap_or_default();
    let name = format!("{kind} {namespace}/{}", set.name_any());
    let mut checks = Vec::new();
    if webhook_namespaces(&installation.mutating).is_some_and(|names| !names.contains(&namespace)) {
        let found = format!("{name} cannot create pods, because the webhooks skip its namespace");
        checks.push(Check::broken(AREA, found).advise("add the namespace to the setting above"));
    }
    let spec = set.data.get("spec").unwrap_or(&Value::Null);
    for (path, gate) in fields(spec, installation.disabled_features()) {
        let found = format!("{name}: {path} needs the feature gate {gate}");
        let advice = "switch the feature on, at least until you have removed the field";
        checks.push(Check::broken(AREA, found).advise(advice));
    }
    checks
}
