//! Finds the groups that the scheduler cannot place, and enqueues the sets that depend on them.

use std::sync::Arc;

use lws_api::names::{ds_label, label};
use lws_model::state::{self, reclaims};
use lws_model::{Lws, Pod};

use super::change::Delta;
use super::pods::group_of;
use super::{Cache, Triggers};

impl Cache {
    /// Returns the leaders of the groups of a LeaderWorkerSet that have an
    /// [unschedulable](Pod::is_unschedulable) pod.
    pub fn unschedulable_groups<'a>(
        &'a self,
        lws: &'a Lws,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods
            .unschedulable
            .lookup(lws.key(), &self.pods.objects)
            .filter(move |pod| pod.is_leader() && self.is_member(lws, pod))
    }

    /// Returns whether a LeaderWorkerSet has unschedulable pods, exceeds a quota or has
    /// `status.reclaims`. This is only a quick filter: `capacity::Shortage` determines which groups
    /// lack capacity.
    pub fn may_lack_capacity(&self, lws: &Lws) -> bool {
        lws.status.reclaims.is_some()
            || lws.exceeds_quota()
            || self.pods.unschedulable.get(lws.key()).next().is_some()
    }

    /// Returns whether the capacity controller may delete groups of `lws`.
    ///
    /// Under `maxUnavailable: 0`, the pending groups of a rollout must not cost an old group its
    /// nodes. So during a rollout in which any role has that limit, no `capacityPolicy` is needed.
    // Tests: `old_role_gets_its_nodes_back_without_policies`,
    // `set_without_a_policy_takes_part_only_during_a_rollout_with_max_unavailable_0`.
    pub fn reclaims_capacity(&self, lws: &Lws) -> bool {
        reclaims::deadline(lws).is_some()
            && (lws.spec.capacity_policy.is_some()
                || (self.rollout(lws).has_begun()
                    && self.peers_of(lws).any(Lws::starts_new_groups_first)))
    }

    /// When a pod's scheduling state changes, enqueues its LeaderWorkerSet if the set lacks nodes
    /// or quota, or lacked them until this change.
    pub(super) fn trigger_for_placement(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        let new = delta.new.as_deref();
        let has_placement_changed = delta.changes(placement);
        if !has_placement_changed && !delta.changes(|pod| &pod.scheduler_report) {
            return;
        }
        for pod in delta.versions() {
            let Some(lws) = pod.meta.lws_key().and_then(|key| self.lws(&key)) else {
                continue;
            };
            if has_placement_changed && lws.starts_new_groups_first() {
                self.trigger_waiting_peers(lws, triggers);
            }
            if pod.is_unschedulable() || self.may_lack_capacity(lws) {
                triggers.lws.insert(lws.key().clone());
                self.trigger_waiting_peers(lws, triggers);
                if has_placement_changed {
                    // The extra group of any set may have to release its nodes, or may now start.
                    triggers.lws.extend(self.contending_sets().cloned());
                }
                if has_placement_changed && self.reclaims_capacity(lws) {
                    triggers.add_capacity(lws.key());
                }
                // While a pod is unschedulable, lws assumes a full cluster and does not recreate
                // the groups on lost nodes. This pod no longer is, so enqueue those groups.
                if pod.is_unschedulable() && !new.is_some_and(Pod::is_unschedulable) {
                    for peer in self.peers_of(lws) {
                        let lost = self.pods_on_lost_nodes(peer.key());
                        triggers.groups.extend(lost.map(|pod| group_of(pod)));
                    }
                }
            }
        }
    }

    /// Enqueues the sets in the DisaggregatedSet of `lws` whose decisions depend on it:
    ///
    /// - Those of other revisions with `waitForReplacementSeconds`, which may now start a
    ///   replacement group for an eviction.
    /// - Those of its slice that lack capacity, which may now count as failing.
    // Test: `capacity_goes_back_if_the_fix_is_not_scheduled`.
    pub(super) fn trigger_waiting_peers(&self, lws: &Lws, triggers: &mut Triggers) {
        for peer in self.peers_of(lws) {
            let shares = |key| peer.meta.label(key) == lws.meta.label(key);
            if (peer.replacement_wait().is_some() && !shares(ds_label::REVISION))
                || (shares(ds_label::SLICE) && self.may_lack_capacity(peer))
            {
                triggers.lws.insert(peer.key().clone());
            }
        }
    }

    /// Enqueues the capacity controller if a change to a LeaderWorkerSet can affect which groups
    /// are deleted to free capacity. If `status.reclaims` or the scheduling deadline changed, also
    /// enqueues the groups in `status.reclaims`.
    pub(super) fn trigger_for_reclaims(&self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        let (old, new) = (delta.old.as_deref(), delta.new.as_deref());
        if let Some(lws) = new
            && (lws.status.reclaims.is_some()
                || (lws.exceeds_quota() && self.reclaims_capacity(lws)))
        {
            triggers.add_capacity(lws.key());
        }
        if let Some(lws) = new
            && delta.changes(|it| {
                (
                    &it.status.failing_revisions,
                    it.status.ready_replicas == 0,
                    &it.status.record,
                )
            })
        {
            self.trigger_waiting_peers(lws, triggers);
            if self.reclaims_capacity(lws)
                && self.peers_of(lws).any(|it| self.may_lack_capacity(it))
            {
                triggers.add_capacity(lws.key());
            }
        }
        let of_policy = |lws: &Lws| reclaims::deadline(lws).and(lws.spec.scheduling_deadline());
        if old.and_then(of_policy) == new.and_then(of_policy)
            && old.and_then(reclaims::read) == new.and_then(reclaims::read)
        {
            return;
        }
        for lws in delta.versions() {
            triggers.add_capacity(lws.key());
            for reclaimed in lws.status.reclaims.iter().flat_map(|status| &status.groups) {
                let pods = self.pods_with_index(lws.key(), &reclaimed.group);
                let leaders = pods.filter(|pod| pod.is_leader());
                triggers
                    .groups
                    .extend(leaders.map(|leader| leader.key().clone()));
            }
        }
    }
}

/// The fields of a pod that determine whether its group is partially scheduled and may be deleted
/// to reclaim its capacity.
#[derive(PartialEq, Eq)]
struct PlacementView<'a> {
    lws: &'a str,
    index: &'a str,
    node: &'a str,
    nominated_node: &'a str,
    unschedulable: bool,
    lacks_claim: bool,
    gated: bool,
    frozen: bool,
    leaving: bool,
}

fn placement(pod: &Pod) -> PlacementView<'_> {
    PlacementView {
        lws: pod.meta.label(label::NAME),
        index: pod.meta.label(label::GROUP_INDEX),
        node: &pod.node,
        nominated_node: &pod.nominated_node,
        unschedulable: pod.is_unschedulable(),
        lacks_claim: pod.lacks_claim(),
        gated: !pod.gates.is_empty(),
        frozen: state::is_frozen(&pod.meta),
        leaving: pod.meta.is_terminating() || pod.is_terminal() || pod.is_recreate_pending(),
    }
}
