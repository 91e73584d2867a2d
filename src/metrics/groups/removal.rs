//! Decides which leaders a rollout or a scale-down may delete. A pod does not record who deleted
//! it, so only the state of its set distinguishes a planned deletion from an outage.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_model::{GroupView, Lws, Pod, ReplicaSet, StatefulSet, Uid};

/// A LeaderWorkerSet with its leader pods and their StatefulSet or ReplicaSets, as one reconcile
/// saw them.
pub(in crate::metrics) struct SetView<'a> {
    pub lws: &'a Lws,
    pub leaders: &'a [Arc<Pod>],
    pub leader_sts: Option<&'a StatefulSet>,
    pub replica_sets: &'a BTreeMap<Uid, Arc<ReplicaSet>>,
}

impl SetView<'_> {
    /// Returns the leaders that a rollout or a scale-down may remove now.
    pub(super) fn removable(&self) -> impl Iterator<Item = &Arc<Pod>> {
        let replicas = i64::from(self.lws.spec.replicas());
        let is_active = |leader: &&Arc<Pod>| GroupView::of_leader(leader).is_active();
        let active = self.leaders.iter().filter(is_active).count();
        let active = i64::try_from(active).unwrap_or(i64::MAX);
        self.leaders.iter().filter(move |leader| {
            // A scale-down may delete the leaders beyond `replicas`. Use the lower `replicas` of
            // the set and of the leader's StatefulSet or ReplicaSet, which may still be scaling
            // down after the set was scaled up again.
            let is_surplus = if leader.is_hash() {
                let owner = self.replica_set_of(leader);
                owner.is_none_or(|owner| active > replicas.min(owner.replicas.into()))
            } else {
                let owner = self.leader_sts;
                owner.is_none_or(|owner| index(leader) >= replicas.min(owner.replicas.into()))
            };
            is_surplus || self.is_rolling_over(leader)
        })
    }

    /// Returns whether a rollout may replace `leader`, which may already be deleted. With Hash
    /// identity, this is true for every leader until a single ReplicaSet has all replicas.
    pub(super) fn is_rolling_over(&self, leader: &Pod) -> bool {
        if leader.is_hash() {
            let mut in_use = self.replica_sets.values().filter(|it| it.replicas > 0);
            return self.replica_set_of(leader).is_none_or(|owner| {
                owner.replicas == 0 || in_use.any(|it| it.meta.uid != owner.meta.uid)
            });
        }
        self.leader_sts.is_none_or(|sts| {
            sts.supersedes(&leader.meta) && index(leader) >= i64::from(self.lws.spec.partition())
        })
    }

    /// Returns whether the leaders' StatefulSet or ReplicaSets have observed their latest spec.
    pub(super) fn is_observed(&self) -> bool {
        let mut replica_sets = self.replica_sets.values();
        self.leader_sts.is_none_or(StatefulSet::is_observed)
            && replica_sets.all(|it| it.observed_generation >= it.meta.generation)
    }

    fn replica_set_of(&self, leader: &Pod) -> Option<&Arc<ReplicaSet>> {
        let mut replica_sets = self.replica_sets.values();
        replica_sets.find(|it| leader.meta.is_controlled_by(&it.meta.uid))
    }
}

fn index(leader: &Pod) -> i64 {
    leader.meta.group_index().map_or(i64::MAX, i64::from)
}
