//! The scheduling state of a group.

use jiff::Timestamp;
use lws_api::names::label;

use super::{Group, GroupView};
use crate::numbers::count;
use crate::{Lws, Pod, state};

/// The scheduling state of a group. If several variants apply, the first is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The group needs no nodes. Its leader is terminating or has exited, or the group is
    /// [exhausted](Pod::is_exhausted) (it may not restart again).
    Ended,
    /// The leader still has the [scheduling gate of lws](Pod::is_gated), so its workers have not
    /// been created.
    Gated,
    /// All pods exist and have a node.
    Placed,
    /// The leader has a node, and `startupPolicy: LeaderReady` delays the workers.
    AwaitingLeader,
    /// The group waits in an external queue, which decides when it starts. Either a pod has the
    /// scheduling gate of another program, such as Kueue, or Volcano has yet to schedule the group.
    Queued,
    /// The scheduler has preempted other pods for a pod of this group. They may take minutes to
    /// exit.
    Preempting,
    /// The group waits for quota: a pod or its ResourceClaim is missing, and the set reports [an
    /// exceeded quota](Lws::exceeds_quota).
    OverQuota,
    /// The scheduler has found no node for a pod.
    Unschedulable,
    /// Scheduling is still in progress: some pods do not exist yet, or the scheduler has not tried
    /// them yet.
    Scheduling,
}

impl Placement {
    /// Returns whether the group's state says nothing about the cluster's free capacity. That is
    /// the case if the group needs no nodes any more, or the scheduler has yet to try its pods.
    pub fn is_in_transit(self) -> bool {
        matches!(self, Self::Ended | Self::Gated | Self::Scheduling)
    }

    /// Returns whether the group is scheduled. If `startupPolicy` delays the workers, only the
    /// leader needs a node.
    pub fn is_scheduled(self) -> bool {
        matches!(self, Self::Placed | Self::AwaitingLeader)
    }
}

impl Group {
    /// Returns the scheduling state of this group, which belongs to `lws`.
    pub fn placement(&self, lws: &Lws) -> Placement {
        let view = GroupView::of_leader(&self.leader);
        let lacks_pods = self.lacks_pods();
        // Since Kubernetes 1.35, the scheduler also nominates a node while it prepares to bind a
        // pod.
        let is_preempting = |pod: &Pod| !pod.nominated_node.is_empty() && pod.scheduling_failed;
        if !view.is_active() || self.leader.is_exhausted() {
            Placement::Ended
        } else if self.leader.is_gated() {
            Placement::Gated
        } else if !lacks_pods && self.pods().all(Pod::is_bound) {
            Placement::Placed
        } else if self.leader.is_bound()
            && self.workers.is_empty()
            && view.waits_for_leader(lws.spec.startup_policy())
        {
            Placement::AwaitingLeader
        } else if self.pods().any(Pod::has_foreign_gate) || self.waits_for_volcano(lws) {
            Placement::Queued
        } else if self.pods().any(is_preempting) {
            Placement::Preempting
        } else if lws.exceeds_quota() && (lacks_pods || self.pods().any(Pod::lacks_claim)) {
            Placement::OverQuota
        } else if self.pods().any(Pod::is_unschedulable) {
            Placement::Unschedulable
        } else {
            Placement::Scheduling
        }
    }

    /// Returns whether an unready group is *loading*: it is scheduled, and no container has failed.
    /// A group that hangs looks the same, so only `failurePolicy` ends a load.
    pub fn is_loading(&self, lws: &Lws) -> bool {
        self.placement(lws).is_scheduled() && !self.pods().any(Pod::cannot_start)
    }

    /// Returns whether the group has fewer pods than its size.
    pub fn lacks_pods(&self) -> bool {
        self.leader.group_size() > Some(count(self.pods()))
    }

    /// Returns whether this unscheduled group is waiting for Volcano, which decides when it starts.
    fn waits_for_volcano(&self, lws: &Lws) -> bool {
        if self.leader.volcano_group().is_empty() {
            return false;
        }
        // Volcano cannot schedule a pod whose ResourceClaim is missing, so the group is waiting for
        // quota instead.
        // Test: `volcano_gang_is_reclaimed_for_the_quota_of_its_claims`.
        if lws.exceeds_quota() && self.pods().any(Pod::lacks_claim) {
            return false;
        }
        if !self.lacks_pods() {
            return true;
        }
        // Some workers are missing. If they are created only after the leader is scheduled or
        // ready, Volcano admits the whole PodGroup and then schedules the leader alone. So the
        // group waits for Volcano only until the PodGroup is admitted.
        let is_leader_first = state::exclusive_topology(&self.leader.meta).is_some()
            || GroupView::of_leader(&self.leader).waits_for_leader(lws.spec.startup_policy());
        is_leader_first && self.leader.is_held_by_volcano()
    }

    /// Returns the time at which the last pod of the group was bound to a node, or `None` if a pod
    /// is missing or unscheduled.
    pub fn placed_at(&self) -> Option<Timestamp> {
        if count(self.pods().filter(|pod| pod.is_bound())) < self.leader.group_size()? {
            return None;
        }
        let bound_at = |pod: &Pod| pod.bound_at().unwrap_or_default();
        self.pods().map(bound_at).max()
    }

    /// Returns whether the group is *partially scheduled*: some of its pods occupy nodes or quota,
    /// and the cluster lacks capacity for the others.
    pub fn is_partially_scheduled(&self, lws: &Lws) -> bool {
        if self.placement(lws) == Placement::OverQuota {
            return !self.pods().all(Pod::lacks_claim);
        }
        let lacks_node = |pod: &Pod| {
            !pod.is_bound() && pod.is_unschedulable() && pod.unschedulable_since.is_some()
        };
        self.pods().any(Pod::is_bound) && self.pods().any(lacks_node)
    }

    /// Returns whether the group is partially scheduled, and deleting it would let other groups use
    /// its nodes or quota.
    pub fn holds_unused_capacity(&self, lws: &Lws) -> bool {
        let can_help = match self.placement(lws) {
            Placement::OverQuota => true,
            // Do not delete a gang to free its nodes, because the gang scheduler assigns those.
            // That scheduler does not manage ResourceQuotas, so lws may still delete a gang to free
            // quota.
            // Test: `gang_is_reclaimed_only_for_quota`.
            Placement::Unschedulable => !self.is_gang(lws),
            _ => false,
        };
        can_help && self.is_partially_scheduled(lws)
    }

    /// Returns whether the leader is Ready, and so may be answering requests. That is ruled out if
    /// the group lacks nodes and its revision has never been available.
    pub fn may_answer(&self, lws: &Lws) -> bool {
        let has_served = lws.was_ever_available(self.leader.meta.label(label::REVISION));
        self.leader.ready && (has_served || !self.is_partially_scheduled(lws))
    }

    /// Returns whether this group of `lws` is scheduled as a gang.
    pub fn is_gang(&self, lws: &Lws) -> bool {
        lws.spec.scheduling.is_some() || self.pods().any(|pod| pod.gang().is_some())
    }
}
