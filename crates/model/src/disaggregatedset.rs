//! DisaggregatedSets and the scalers through which autoscalers resize their roles.

pub mod rename;

use lws_api::disaggregatedset::{DisaggregatedSet, DisaggregatedSetSpec, DisaggregatedSetStatus};
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::ds_label;
use lws_api::rolescaler::{DisaggregatedSetRoleScaler, DisaggregatedSetRoleScalerStatus};

use super::lws::limit_claim_templates;
use super::{Meta, ObjectKey};
use crate::unsupported::Unsupported;

/// A cached DisaggregatedSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Ds {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The spec. It may have bypassed defaulting and validation, so read it through its accessors.
    /// The set's `auto-compute-domain` annotation is copied to each role that has not opted out.
    pub spec: DisaggregatedSetSpec,
    /// The status that is stored in the API server.
    pub status: DisaggregatedSetStatus,
    /// The parts of the stored spec that this version of lws cannot decode, such as unknown fields.
    pub unsupported: Unsupported,
}

impl Ds {
    /// Returns the `disruptionPolicy` of the role that `child` runs, if this DisaggregatedSet
    /// controls `child`.
    ///
    /// If the role was removed from the spec, returns the policy in the child's own spec, because
    /// its groups serve until the rollout deletes them.
    pub fn disruption_policy_of<'a>(
        &'a self,
        child: &'a super::Lws,
    ) -> Option<&'a DisruptionPolicy> {
        if !child.meta.is_controlled_by(&self.meta.uid) {
            return None;
        }
        let name = child.meta.label(ds_label::ROLE);
        let spec = match self.spec.roles.iter().find(|role| role.name == name) {
            Some(role) => role.spec.as_ref()?,
            None => &child.spec,
        };
        spec.disruption_policy.as_ref()
    }

    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}

impl From<DisaggregatedSet> for Ds {
    fn from(mut ds: DisaggregatedSet) -> Self {
        if ds.metadata.deletion_timestamp.is_some() {
            for spec in ds.spec.roles.iter_mut().flat_map(|role| &mut role.spec) {
                limit_claim_templates(spec);
            }
        }
        Self {
            meta: Meta::filtered_for_ds(&ds.metadata),
            spec: super::migrations::ds_spec(ds.spec),
            status: super::migrations::ds_status(ds.status.unwrap_or_default()),
            unsupported: Unsupported::default(),
        }
        .with_annotated_roles()
    }
}

/// A cached DisaggregatedSetRoleScaler.
#[derive(Clone, Debug, PartialEq)]
pub struct RoleScaler {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The desired number of groups.
    pub replicas: i32,
    /// The status that is stored in the API server.
    pub status: DisaggregatedSetRoleScalerStatus,
    /// The parts of the stored spec that this version of lws cannot decode, such as unknown fields.
    pub unsupported: Unsupported,
}

impl RoleScaler {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Returns the names of the role and the sub-role that this scaler resizes. The sub-role is
    /// empty if the whole role is scaled.
    pub fn target(&self) -> (&str, &str) {
        (
            self.meta.label(ds_label::ROLE),
            self.meta.label(ds_label::SUBROLE),
        )
    }
}

impl From<DisaggregatedSetRoleScaler> for RoleScaler {
    fn from(scaler: DisaggregatedSetRoleScaler) -> Self {
        Self {
            meta: Meta::filtered(&scaler.metadata),
            replicas: scaler.spec.replicas,
            status: scaler.status.unwrap_or_default(),
            unsupported: Unsupported::default(),
        }
    }
}
