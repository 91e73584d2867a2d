//! Runs the CRD schemas and the webhook's own code on a manifest, without a cluster.

use anyhow::Result;
use clap::ValueEnum;
use lws_admission::set::MutatedSet;
use lws_model::{Capabilities, DomainSupport, ErrorList, SchedulerProvider, ServedKinds};
use serde::Serialize;
use serde_json::Value;

use crate::cluster::Kind;
use crate::manifest::Manifest;
use crate::{output, schema};

/// The field manager that validation assumes, as if kubectl sent the request.
const FIELD_MANAGER: &str = "kubectl";

/// The manager configuration to assume when there is no cluster.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub struct AssumedConfig {
    /// Assume that gang scheduling is enabled with this provider.
    #[arg(long, value_enum)]
    pub scheduler_provider: Option<Provider>,
}

/// A gang scheduling provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Provider {
    Kubernetes,
    Volcano,
}

impl AssumedConfig {
    fn capabilities(self) -> Capabilities {
        let provider = self.scheduler_provider.map(|provider| match provider {
            Provider::Kubernetes => SchedulerProvider::Kubernetes,
            Provider::Volcano => SchedulerProvider::Volcano,
        });
        let is_native = self.scheduler_provider == Some(Provider::Kubernetes);
        Capabilities {
            workload_aware_scheduling: provider.is_some(),
            scheduler_provider: provider,
            served: ServedKinds {
                workload: is_native,
                pod_group: is_native,
            },
            // Assume that a manifest that requests ComputeDomains is meant for a cluster that
            // supports them.
            compute_domains: DomainSupport::Served,
            ..Capabilities::default()
        }
    }
}

/// The validation result of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ValidationResult {
    pub kind: Kind,
    pub name: String,
    /// The rejection message, if the object is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denial: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Validates a manifest as a create, or as an update of `old`.
///
/// # Errors
/// Fails if the embedded CRDs cannot be loaded.
pub fn validate(
    manifest: &Manifest,
    old: Option<&Value>,
    assumed: AssumedConfig,
) -> Result<ValidationResult> {
    let capabilities = assumed.capabilities();
    let result = |denial, warnings| ValidationResult {
        kind: manifest.kind,
        name: manifest.name().to_owned(),
        denial,
        warnings,
    };
    let defaulted_old = old
        .map(|old| schema::defaulted(manifest.kind, old))
        .transpose()?;
    let old = defaulted_old.as_ref();
    let mutated = match mutate(manifest, old) {
        Ok(mutated) => mutated,
        Err(errors) => return Ok(result(Some(errors.to_string()), Vec::new())),
    };
    let object = schema::defaulted(manifest.kind, &mutated.object)?;
    let errors = lws_admission::set::validate(
        manifest.kind.into(),
        &object,
        old,
        FIELD_MANAGER,
        &capabilities,
    );
    let metadata = lws_admission::set::lws::validate_metadata(&object);
    let denial = if let Some(message) = schema::structural_errors(manifest.kind, &object)? {
        Some(message)
    } else if !errors.is_empty() {
        Some(errors.to_string())
    } else if !metadata.is_empty() {
        Some(metadata.to_string())
    } else {
        // CEL rules come last, because most repeat a webhook check that has a better message.
        schema::violated_rules(manifest.kind, &object, old)?
    };
    Ok(result(
        denial,
        [&mutated.warnings, errors.warnings()].concat(),
    ))
}

/// Returns why lws would deny a new manifest with every gang scheduling provider, if it would.
pub fn certain_denial(manifest: &Manifest) -> Result<Option<String>> {
    let mut denial = None;
    for scheduler_provider in [Some(Provider::Kubernetes), Some(Provider::Volcano), None] {
        denial = validate(manifest, None, AssumedConfig { scheduler_provider })?.denial;
        if denial.is_none() {
            break;
        }
    }
    Ok(denial)
}

/// Returns the manifest as the mutating webhook would change it, for a create or for an update of
/// `old`. Returns the manifest unchanged if the webhook denies it.
pub fn mutated(manifest: &Manifest, old: Option<&Value>) -> Value {
    mutate(manifest, old).map_or_else(|_| manifest.object.clone(), |mutated| mutated.object)
}

/// Sets a missing namespace as kubectl would, and runs the mutating webhook.
fn mutate(manifest: &Manifest, old: Option<&Value>) -> Result<MutatedSet, ErrorList> {
    let mut object = manifest.object.clone();
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata
            .entry("namespace")
            .or_insert_with(|| "default".into());
    }
    lws_admission::set::mutate(manifest.kind.into(), &object, old, FIELD_MANAGER)
}

/// Formats a result as human-readable text.
pub fn describe(result: &ValidationResult) -> String {
    let ValidationResult {
        kind,
        name,
        denial,
        warnings,
    } = result;
    let mut lines = vec![match denial {
        Some(denial) => format!("{kind} {name}: denied: {denial}"),
        None => format!("{kind} {name}: valid"),
    }];
    for warning in warnings {
        lines.push(format!("  warning: {warning}"));
    }
    lines
        .iter()
        .map(|line| output::one_line(line) + "\n")
        .collect()
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation::OVERRIDES;

    use super::*;
    use crate::fixtures::lws_manifest;

    fn validate_create(manifest: &Manifest) -> ValidationResult {
        validate(manifest, None, AssumedConfig::default()).unwrap()
    }

    #[test]
    fn reports_schema_and_webhook_errors() {
        let denial = |spec: &str| validate_create(&lws_manifest("v1", spec)).denial;
        assert_eq!(denial(""), None);
        assert_eq!(denial("networkConfig: {}"), None);
        for (spec, expected) in [
            ("replicas: -1", "spec.replicas: Invalid value: -1"),
            (
                "leaderWorkerTemplate: {size: 6, subGroupPolicy: {subGroupSize: 4}}",
                "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize: Invalid value: 4",
            ),
            (
                "leaderWorkerTemplate: null",
                "spec.leaderWorkerTemplate: Required value",
            ),
            (
                "replicas: many",
                "spec.replicas in body must be of type integer",
            ),
        ] {
            let actual = denial(spec).unwrap_or_default();
            assert!(actual.contains(expected), "{spec}: {actual}");
        }
    }

    #[test]
    fn overrides_are_validated_and_merged() {
        let annotated = |overrides: &str| {
            let mut manifest = lws_manifest("v1", "");
            manifest.object["metadata"]["annotations"][OVERRIDES] = overrides.into();
            manifest
        };
        let denial = validate_create(&annotated("replicas: 9")).denial.unwrap();
        assert!(
            denial.contains("overrides].replicas: Forbidden"),
            "{denial}"
        );

        let hash = annotated("groupIdentity: Hash");
        assert_eq!(mutated(&hash, None)["spec"]["groupIdentity"], "Hash");
        let old = mutated(&lws_manifest("v1", ""), None);
        let result = validate(&hash, Some(&old), AssumedConfig::default()).unwrap();
        assert_eq!(result.denial, None);
        assert!(result.warnings[0].starts_with("groupIdentity stays Ordinal"));
    }

    #[test]
    fn gang_scheduling_requires_a_provider() {
        let manifest = lws_manifest("v1", "scheduling: {}");
        for scheduler_provider in [None, Some(Provider::Kubernetes), Some(Provider::Volcano)] {
            let assumed = AssumedConfig { scheduler_provider };
            let denial = validate(&manifest, None, assumed).unwrap().denial;
            assert_eq!(denial.is_none(), scheduler_provider.is_some(), "{denial:?}");
        }
    }

    #[test]
    fn prints_the_webhook_warning_about_a_long_name() {
        let mut manifest = lws_manifest("v1", "");
        manifest.object["metadata"]["name"] = "n".repeat(52).into();
        let result = validate_create(&manifest);
        assert_eq!(result.denial, None);
        assert_eq!(result.warnings.len(), 1);
        assert!(describe(&result).contains("\n  warning: "));
    }

    #[test]
    fn reports_ds_webhook_errors() {
        let text = "{apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, metadata: {name: llm}, spec: {slices: 2, roles: [{name: a, scaling: {mode: External}, spec: {leaderWorkerTemplate: {workerTemplate: {spec: {containers: [{name: c, image: i}]}}}}}]}}";
        let manifests = crate::manifest::parse(text).unwrap();
        let denial = validate_create(&manifests[0]).denial.unwrap_or_default();
        assert!(denial.starts_with("spec.slices: Forbidden"), "{denial}");
    }
}
