//! Where a group stands with the scheduler.

use std::sync::Arc;

use jiff::Timestamp;

use super::GroupView;
use crate::model::numbers::count;
use crate::model::{Lws, Pod, state};

/// How far a group is on its way to its nodes. The first variant that applies is the one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The leader is terminating, has exited or is [exhausted](Pod::is_exhausted), so the group
    /// asks for no capacity.
    Ended,
    /// The leader [is gated](Pod::is_gated), and so has no workers.
    Gated,
    /// All pods exist and have a node.
    Placed,
    /// The leader has a node, and `startupPolicy: LeaderReady` delays the workers.
    AwaitingLeader,
    /// A pod has the scheduling gate of another program, such as Kueue, or the group waits for
    /// Volcano. Such a queue chooses the next group itself.
    Queued,
    /// A pod has preempted others, which may take minutes to exit.
    Preempting,
    /// A pod or its claim is missing while the set [exceeds a quota](Lws::exceeds_quota).
    OverQuota,
    /// The scheduler has found no node for a pod.
    Unschedulable,
    /// Pods have yet to be created, or to be tried by the scheduler.
    Scheduling,
}

impl Placement {
    /// Returns whether the group is leaving, or the scheduler has yet to see its pods.
    pub fn is_in_transit(self) -> bool {
        matches!(self, Self::Ended | Self::Gated | Self::Scheduling)
    }

    /// Returns whether the group has all the nodes that it needs for now.
    pub fn has_nodes(self) -> bool {
        matches!(self, Self::Placed | Self::AwaitingLeader)
    }
}

/// The existing pods of one group.
#[derive(Clone, Debug, PartialEq)]
pub struct Members {
    /// The leader, which may be terminating.
    pub leader: Arc<Pod>,
    /// The workers of that leader.
    pub workers: Vec<Arc<Pod>>,
}

impl Members {
    /// Iterates over the leader, and then the workers.
    pub fn pods(&self) -> impl Iterator<Item = &Pod> {
        std::iter::once(&*self.leader).chain(self.workers.iter().map(Arc::as_ref))
    }

    /// Returns the placement of this group of `lws`.
    pub fn placement(&self, lws: &Lws) -> Placement {
        let view = GroupView::of_leader(&self.leader);
        let lacks_pods = self.lacks_pods();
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
        } else if self.pods().any(|pod| !pod.nominated_node.is_empty()) {
            Placement::Preempting
        } else if lws.exceeds_quota() && (lacks_pods || self.pods().any(Pod::lacks_claim)) {
            Placement::OverQuota
        } else if self.pods().any(Pod::is_unschedulable) {
            Placement::Unschedulable
        } else {
            Placement::Scheduling
        }
    }

    /// Returns whether a worker does not exist.
    pub(crate) fn lacks_pods(&self) -> bool {
        self.leader.group_size() > Some(count(self.pods()))
    }

    /// Returns whether Volcano decides when this unplaced group of `lws` gets its nodes.
    fn waits_for_volcano(&self, lws: &Lws) -> bool {
        if self.leader.volcano_group().is_empty() {
            return false;
        }
        // Volcano cannot place a pod that has no claim.
        // Test: `volcano_gang_yields_the_quota_of_its_claims`.
        if lws.exceeds_quota() && self.pods().any(Pod::lacks_claim) {
            return false;
        }
        if !self.lacks_pods() {
            return true;
        }
        // If the workers follow their leader, Volcano admits the group as a whole, but then places
        // the leader alone.
        let is_leader_first = state::exclusive_topology(&self.leader.meta).is_some()
            || GroupView::of_leader(&self.leader).waits_for_leader(lws.spec.startup_policy());
        is_leader_first && self.leader.is_held_by_volcano()
    }

    /// Returns the time at which the last pod was bound, or `None` if one is missing or unbound.
    pub fn placed_at(&self) -> Option<Timestamp> {
        if count(self.pods().filter(|pod| pod.is_bound())) < self.leader.group_size()? {
            return None;
        }
        let bound_at = |pod: &Pod| pod.bound_at().unwrap_or_default();
        self.pods().map(bound_at).max()
    }

    /// Returns whether this group of `lws` is *partial*: it holds some of the nodes or of the quota
    /// that it needs, and is refused the rest.
    pub fn is_partially_scheduled(&self, lws: &Lws) -> bool {
        if self.placement(lws) == Placement::OverQuota {
            return !self.pods().all(Pod::lacks_claim);
        }
        let is_refused = |pod: &Pod| {
            !pod.is_bound() && pod.is_unschedulable() && pod.unschedulable_since.is_some()
        };
        self.pods().any(Pod::is_bound) && self.pods().any(is_refused)
    }

    /// Returns whether this group of `lws` is partial and may *yield*: be recreated so that others
    /// can use what it holds.
    pub fn is_reclaimable(&self, lws: &Lws) -> bool {
        let can_help = match self.placement(lws) {
            Placement::OverQuota => true,
            // The scheduler of a gang controls its placement, but not its use of a quota.
            // Test: `gang_yields_only_for_quota`.
            Placement::Unschedulable => !self.is_gang(lws),
            _ => false,
        };
        can_help && self.is_partially_scheduled(lws) && self.may_be_recreated_for_capacity()
    }

    /// Returns whether this group of `lws` is scheduled as a gang.
    pub fn is_gang(&self, lws: &Lws) -> bool {
        lws.spec.scheduling.is_some() || self.pods().any(|pod| pod.gang().is_some())
    }

    /// Returns whether a workload would recreate the group, no queue holds it, and it has not
    /// failed. For a failed group, a yield would bypass `restartBackoff` and `maxGroupRestarts`.
    pub fn may_be_recreated_for_capacity(&self) -> bool {
        let is_leaving = |pod: &Pod| pod.meta.is_terminating() || pod.is_terminal();
        self.leader.meta.controller_ref.is_some()
            && !self.leader.is_recreate_pending()
            && !self
                .pods()
                .any(|pod| is_leaving(pod) || pod.has_foreign_gate())
    }
}
