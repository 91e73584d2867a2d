//! Inspects the StatefulSet or Deployment that runs the leaders of a child.

use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_cache::Cache;
use lws_model::{Deployment, Lws, Pod, ReplicaSet, StatefulSet, state};

use super::group::ChildGroup;

/// The StatefulSet or Deployment that creates the leader pods of a child.
pub(super) enum ChildWorkload<'a> {
    /// Ordinal identity, where the StatefulSet controls the leaders directly.
    Ordinal(&'a StatefulSet),
    /// Hash identity, with the ReplicaSets of the Deployment sorted by UID.
    Hash(&'a Deployment, Vec<&'a Arc<ReplicaSet>>),
}

impl<'a> ChildWorkload<'a> {
    /// Finds the workload. Returns `None` if it is missing or not controlled by `child`.
    pub fn find(child: &Lws, cache: &'a Cache) -> Option<Self> {
        match child.spec.group_identity() {
            GroupIdentity::Ordinal => {
                let owner = cache.stateful_set(child.key())?;
                if !owner.meta.is_controlled_by(&child.meta.uid) {
                    return None;
                }
                Some(Self::Ordinal(owner))
            }
            GroupIdentity::Hash => {
                let deployment = cache.deployment(child.key())?;
                if !deployment.meta.is_controlled_by(&child.meta.uid) {
                    return None;
                }
                let mut replica_sets: Vec<_> = cache
                    .replica_sets_of(deployment.key())
                    .filter(|owner| owner.meta.is_controlled_by(&deployment.meta.uid))
                    .collect();
                replica_sets.sort_by(|a, b| a.meta.uid.cmp(&b.meta.uid));
                Some(Self::Hash(deployment, replica_sets))
            }
        }
    }

    /// Checks whether the workload controls `leader`.
    pub fn controls(&self, leader: &Pod) -> bool {
        match self {
            Self::Ordinal(owner) => leader.meta.is_controlled_by(&owner.meta.uid),
            Self::Hash(_, replica_sets) => owner_index(replica_sets, leader).is_some(),
        }
    }

    /// Returns the number of [surge groups](state::surge_eviction_replicas) that were added to
    /// replace groups before their eviction.
    pub fn eviction_surge(&self) -> u32 {
        match self {
            Self::Ordinal(owner) => state::surge_eviction_replicas(&owner.meta),
            Self::Hash(deployment, _) => state::surge_eviction_replicas(&deployment.meta),
        }
    }

    /// Checks whether the StatefulSet or Deployment controller has observed `replicas`.
    ///
    /// A StatefulSet may have a higher count, because of groups added to replace evicted ones. That
    /// is accepted, because those have the highest ordinals and are removed first.
    pub fn has_observed_replicas(&self, replicas: u32) -> bool {
        match self {
            Self::Ordinal(owner) => {
                !owner.meta.is_terminating()
                    && i64::from(owner.replicas) >= i64::from(replicas)
                    && owner.is_observed()
            }
            Self::Hash(deployment, replica_sets) => {
                let with_eviction_surge = replicas.saturating_add(self.eviction_surge());
                let is_desired = |number: i64| number == i64::from(with_eviction_surge);
                let has_observed =
                    |owner: &&Arc<ReplicaSet>| owner.observed_generation >= owner.meta.generation;
                let sum = replica_sets
                    .iter()
                    .map(|owner| i64::from(owner.replicas))
                    .sum();
                !deployment.meta.is_terminating()
                    && is_desired(deployment.replicas.into())
                    && deployment.status.observed_generation >= deployment.meta.generation
                    && replica_sets.iter().all(has_observed)
                    && is_desired(sum)
            }
        }
    }

    /// Clears `will_remain` on the groups that a pending scale-down removes.
    ///
    /// A StatefulSet removes its highest ordinals. A ReplicaSet's choice is unknown in advance, so
    /// assume that it removes ready groups.
    pub fn mark_leaving(&self, groups: &mut [ChildGroup], replicas: u32) {
        match self {
            Self::Ordinal(_) => {
                for group in groups {
                    group.will_remain &= group.ordinal.is_some_and(|ordinal| ordinal < replicas);
                }
            }
            Self::Hash(_, replica_sets) => mark_excess(replica_sets, groups),
        }
    }
}

fn owner_index(replica_sets: &[&Arc<ReplicaSet>], leader: &Pod) -> Option<usize> {
    let uid = &leader.meta.controller_ref.as_ref()?.uid;
    replica_sets
        .binary_search_by_key(&uid, |owner| &owner.meta.uid)
        .ok()
}

/// If a ReplicaSet has more leaders than replicas, clears `will_remain` on one ready group per
/// excess leader. For example, with 2 replicas and 3 leaders of which 2 are ready, only 1 ready
/// group is certain to remain.
fn mark_excess(replica_sets: &[&Arc<ReplicaSet>], groups: &mut [ChildGroup]) {
    let mut by_owner: Vec<Vec<&mut ChildGroup>> = replica_sets.iter().map(|_| Vec::new()).collect();
    for group in groups {
        if let Some(owned) =
            owner_index(replica_sets, &group.leader).and_then(|i| by_owner.get_mut(i))
        {
            owned.push(group);
        }
    }
    for (replica_set, owned) in replica_sets.iter().zip(by_owner) {
        let active = owned
            .iter()
            .filter(|group| group.view().is_active())
            .count();
        let excess =
            active.saturating_sub(usize::try_from(replica_set.replicas).unwrap_or_default());
        let relied_on = owned
            .into_iter()
            .filter(|group| group.is_ready && group.will_remain);
        for group in relied_on.take(excess) {
            group.will_remain = false;
        }
    }
}
