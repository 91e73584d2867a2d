//! Finds the `persistentVolumeClaimRetentionPolicy` that applies to a LeaderWorkerSet (LWS).

use std::sync::Arc;

use lws_cache::Cache;
use lws_model::{Ds, Kind, Lws, Meta, RetentionPolicy};

/// The retention policy in effect for a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Retention {
    pub(crate) policy: RetentionPolicy,
    /// The DisaggregatedSet that owns the LWS, if any. `whenDeleted` and `whenScaled` then refer to
    /// the DisaggregatedSet.
    pub(crate) parent: Option<Arc<Ds>>,
}

impl Retention {
    /// Returns the claim retention policy for `lws`. Returns `None` if its parent DisaggregatedSet
    /// is terminating or not cached.
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        let policy = RetentionPolicy::new(&lws.spec);
        if lws
            .meta
            .controller_of_kind(Kind::DisaggregatedSet)
            .is_none()
        {
            return Some(Self {
                policy,
                parent: None,
            });
        }
        let ds = cache.controlling_ds(lws)?;
        if ds.meta.is_terminating() {
            return None;
        }
        Some(Self {
            policy: RetentionPolicy::for_child(ds, lws).unwrap_or(policy),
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
