//! The cluster-wide permissions that the manifests of this release grant the manager.

use std::fmt;

use k8s_openapi::api::authorization::v1::ResourceAttributes;
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule};
use serde::Deserialize;
use serde_json::Value;

use super::configuration::{disabled_features, scheduler_provider, uses_compute_domains};

const CLUSTER_ROLES: [&str; 2] = [
    include_str!("../../../../config/rbac/role.yaml"),
    include_str!("../../../../config/rbac/proxy_role.yaml"),
];
const VOLCANO_PATCH: &str = include_str!("../../../../config/components/volcano/role_patch.yaml");
const DOMAIN_PATCH: &str =
    include_str!("../../../../config/components/computedomain/role_patch.yaml");
const NO_GANGS: &str =
    include_str!("../../../../config/components/no-gang-scheduling/role_patch.yaml");
const NO_DISRUPTION_POLICY: &str =
    include_str!("../../../../config/components/no-disruption-policy/role_patch.yaml");
const NO_CLAIM_DELETION: &str =
    include_str!("../../../../config/components/no-claim-deletion/role_patch.yaml");

/// A JSON Patch operation on a ClusterRole. Its value is a rule that the patch adds or removes.
#[derive(Deserialize)]
struct Operation {
    value: Option<PolicyRule>,
}

/// One verb on one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    group: String,
    /// The resource, or `resource/subresource`.
    resource: String,
    /// The only object that the permission applies to, if it is restricted.
    name: Option<String>,
    verb: String,
}

impl Permission {
    /// Returns the permission for which the metadata protection policy asks.
    pub fn manage_metadata() -> Self {
        Self {
            group: "leaderworkerset.x-k8s.io".to_owned(),
            resource: "leaderworkersets".to_owned(),
            name: None,
            verb: "manage-metadata".to_owned(),
        }
    }

    /// Returns the request to ask about in a SubjectAccessReview.
    pub fn attributes(&self) -> ResourceAttributes {
        let (resource, subresource) = self
            .resource
            .split_once('/')
            .unwrap_or((&self.resource, ""));
        ResourceAttributes {
            group: Some(self.group.clone()),
            resource: Some(resource.to_owned()),
            subresource: Some(subresource.to_owned()),
            name: self.name.clone(),
            verb: Some(self.verb.clone()),
            ..ResourceAttributes::default()
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        if let Some(name) = &self.name {
            write!(f, " {name}")?;
        }
        if !self.group.is_empty() {
            write!(f, " in {}", self.group)?;
        }
        Ok(())
    }
}

/// Returns the permissions of the ClusterRoles of a manager with this configuration.
pub fn required(configuration: &Value) -> Result<Vec<Permission>, serde_saphyr::Error> {
    let mut rules = Vec::new();
    for role in CLUSTER_ROLES {
        let role: ClusterRole = serde_saphyr::from_str(role)?;
        rules.extend(role.rules.into_iter().flatten());
    }
    let uses_volcano = scheduler_provider(configuration) == Some("volcano");
    let uses_domains = uses_compute_domains(configuration);
    for (is_used, patch) in [(uses_volcano, VOLCANO_PATCH), (uses_domains, DOMAIN_PATCH)] {
        if is_used {
            rules.extend(rules_in(patch)?);
        }
    }
    let disabled = disabled_features(configuration);
    for (is_unused, patch) in [
        (
            scheduler_provider(configuration) != Some("kubernetes"),
            NO_GANGS,
        ),
        (disabled.disruption_policy, NO_DISRUPTION_POLICY),
        (disabled.claim_deletion, NO_CLAIM_DELETION),
    ] {
        if is_unused {
            let unused = rules_in(patch)?;
            rules.retain(|rule| !unused.contains(rule));
        }
    }
    Ok(rules.iter().flat_map(granted_by).collect())
}

fn rules_in(patch: &str) -> Result<Vec<PolicyRule>, serde_saphyr::Error> {
    let patch: Vec<Operation> = serde_saphyr::from_str(patch)?;
    Ok(patch
        .into_iter()
        .filter_map(|operation| operation.value)
        .collect())
}

fn granted_by(rule: &PolicyRule) -> Vec<Permission> {
    let names = match &rule.resource_names {
        Some(names) => names.iter().cloned().map(Some).collect(),
        None => vec![None],
    };
    let mut permissions = Vec::new();
    for group in rule.api_groups.iter().flatten() {
        for resource in rule.resources.iter().flatten() {
            for name in &names {
                permissions.extend(rule.verbs.iter().map(|verb| Permission {
                    group: group.clone(),
                    resource: resource.clone(),
                    name: name.clone(),
                    verb: verb.clone(),
                }));
            }
        }
    }
    permissions
}
