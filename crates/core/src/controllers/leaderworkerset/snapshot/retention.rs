//! Finds the `persistentVolumeClaimRetentionPolicy` that applies to a LeaderWorkerSet (LWS).

use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::ds_label;

use crate::cache::Cache;
use crate::model::{Ds, Kind, Lws, Meta};

/// The settings of a retention policy that are `Delete`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RetentionPolicy {
    pub when_deleted: bool,
    pub when_scaled: bool,
}

impl RetentionPolicy {
    fn new(spec: &LeaderWorkerSetSpec) -> Self {
        let policy = &spec
            .leader_worker_template
            .persistent_volume_claim_retention_policy;
        policy.as_ref().map_or_else(Self::default, |policy| Self {
            when_deleted: policy.when_deleted.as_deref() == Some("Delete"),
            when_scaled: policy.when_scaled.as_deref() == Some("Delete"),
        })
    }

    /// Returns the current policy of a role, or `None` if the role was removed.
    pub(crate) fn for_role(ds: &Ds, name: &str) -> Option<Self> {
        let role = ds.spec.roles.iter().find(|role| role.name == name)?;
        role.spec.as_ref().map(Self::new)
    }
}

/// The retention policy in effect for a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Retention {
    pub(crate) policy: RetentionPolicy,
    /// The DisaggregatedSet that the policy refers to, if the LWS is a child.
    pub(crate) parent: Option<Arc<Ds>>,
}

impl Retention {
    /// Returns `None` for a child whose DisaggregatedSet is terminating or not cached.
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        let policy = RetentionPolicy::new(&lws.spec);
        let owner = match &lws.meta.controller_ref {
            Some(owner) if owner.kind == Kind::DisaggregatedSet.name() => owner,
            _ => {
                return Some(Self {
                    policy,
                    parent: None,
                });
            }
        };
        let ds = cache.disaggregated_set(&lws.key().sibling(&owner.name))?;
        if ds.meta.uid != owner.uid || ds.meta.is_terminating() {
            return None;
        }
        Some(Self {
            policy: RetentionPolicy::for_role(ds, lws.meta.label(ds_label::ROLE)).unwrap_or(policy),
            parent: Some(ds.clone()),
        })
    }

    /// Returns the object whose deletion or scaling the policy refers to.
    pub(crate) fn policy_owner<'a>(&'a self, lws: &'a Lws) -> (Kind, &'a Meta) {
        match &self.parent {
            Some(ds) => (Kind::DisaggregatedSet, &ds.meta),
            None => (Kind::LeaderWorkerSet, &lws.meta),
        }
    }
}
