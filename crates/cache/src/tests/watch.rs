//! Delivers objects to a cache as watch events.
//!
//! `lws-fixtures` includes this file. The unit tests of the cache cannot use that copy, because it
//! is compiled against the library, whose `Cache` is a different type.

use lws_model::{
    ComputeDomain, Deployment, Ds, Lws, Node, Pdb, Pod, PodGroup, ReplicaSet, Revision, RoleScaler,
    Service, StatefulSet, VolcanoGroup, VolumeClaim, Workload,
};

use super::{Cache, Change, IntoCached, Triggers};

/// Watch events for any kind. Each method returns the keys that the event enqueues.
pub trait CacheExt {
    /// Adds or modifies an object.
    fn put(&mut self, object: impl IntoCached<Object: Watched>) -> Triggers;

    /// Deletes an object whose last state is `object`.
    fn delete(&mut self, object: impl IntoCached<Object: Watched>) -> Triggers;

    /// Replaces all objects of a kind.
    fn relist<O: IntoCached<Object: Watched>>(
        &mut self,
        objects: impl IntoIterator<Item = O>,
    ) -> Triggers;
}

impl CacheExt for Cache {
    fn put(&mut self, object: impl IntoCached<Object: Watched>) -> Triggers {
        Watched::deliver(applied(object), self)
    }

    fn delete(&mut self, object: impl IntoCached<Object: Watched>) -> Triggers {
        Watched::deliver(deleted(object), self)
    }

    fn relist<O: IntoCached<Object: Watched>>(
        &mut self,
        objects: impl IntoIterator<Item = O>,
    ) -> Triggers {
        Watched::deliver(relisted(objects), self)
    }
}

/// Returns the event of [`CacheExt::put`], for a table of cases.
pub fn applied<O: IntoCached>(object: O) -> Change<O::Object> {
    Change::Applied(object.into_cached())
}

/// Returns the event of [`CacheExt::delete`], for a table of cases.
pub fn deleted<O: IntoCached>(object: O) -> Change<O::Object> {
    Change::Deleted(object.into_cached())
}

/// Returns the event of [`CacheExt::relist`], for a table of cases.
pub fn relisted<O: IntoCached>(objects: impl IntoIterator<Item = O>) -> Change<O::Object> {
    Change::relisted(objects.into_iter().map(O::into_cached).collect())
}

/// A kind that the cache stores.
pub trait Watched: Sized {
    fn deliver(change: Change<Self>, cache: &mut Cache) -> Triggers;
}

macro_rules! impl_watched {
    ($($cached:ident: $apply:ident;)*) => {$(
        impl Watched for $cached {
            fn deliver(change: Change<Self>, cache: &mut Cache) -> Triggers {
                cache.$apply(change)
            }
        }
    )*};
}

impl_watched! {
    Lws: apply_leader_worker_sets;
    Ds: apply_disaggregated_sets;
    RoleScaler: apply_scalers;
    Pod: apply_pods;
    StatefulSet: apply_stateful_sets;
    Deployment: apply_deployments;
    ReplicaSet: apply_replica_sets;
    Revision: apply_revisions;
    Service: apply_services;
    Node: apply_nodes;
    Pdb: apply_pdbs;
    Workload: apply_workloads;
    PodGroup: apply_pod_groups;
    VolcanoGroup: apply_volcano_groups;
    VolumeClaim: apply_claims;
    ComputeDomain: apply_compute_domains;
}
