//! Finds the groups that lack nodes or quota, and the reasons.

use jiff::Timestamp;
use lws_cache::Cache;
use lws_model::{Group, Lws, Placement, Pod, state};

/// A reason why a group lacks capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The scheduler has found no node for a pod. The next three can apply in addition.
    Nodes,
    /// A pod's volume rules out a node that has free capacity, or rules out all nodes.
    Volumes,
    /// A node has free capacity, but pod affinity, anti-affinity, topology spread or a shared
    /// ResourceClaim rules it out.
    Topology,
    /// No node could run a pod even if it were empty.
    SuitableNode,
    /// A ResourceQuota rejects a worker, or may be rejecting a pod's ResourceClaim.
    Quota,
}

/// A group that lacks capacity: one of its pods is unschedulable, or is blocked by a ResourceQuota.
#[derive(Clone, Debug, PartialEq)]
pub struct Shortage {
    /// The existing pods of the group.
    pub members: Group,
    /// The time since which a pod has been unschedulable, if the scheduler has recorded one.
    pub unschedulable_since: Option<Timestamp>,
    /// The time since which the group [lacks quota](Lack::Quota).
    pub over_quota_since: Option<Timestamp>,
    lacks: Vec<Lack>,
}

impl Shortage {
    /// Returns what a group of `lws` lacks. Returns `None` if the group lacks no capacity, or if
    /// its leader is terminating.
    // Test: `group_whose_leader_is_terminating_lacks_no_capacity`.
    pub fn of(members: &Group, lws: &Lws, cache: &Cache) -> Option<Self> {
        if members.leader.meta.is_terminating() {
            return None;
        }
        let unschedulable = || members.pods().filter(|pod| pod.is_unschedulable());
        let reports = || members.pods().filter_map(Pod::report);
        let mut lacks = Vec::new();
        if unschedulable().next().is_some() {
            lacks.push(Lack::Nodes);
        }
        if reports().any(|report| report.is_held_by_volume) {
            lacks.push(Lack::Volumes);
        }
        if reports().any(|report| report.is_held_by_other_pods) {
            lacks.push(Lack::Topology);
        }
        if reports().any(|report| report.fits_no_empty_node) {
            lacks.push(Lack::SuitableNode);
        }
        let over_quota_since = over_quota_since(members, lws, cache);
        if over_quota_since.is_some() {
            lacks.push(Lack::Quota);
        }
        if lacks.is_empty() {
            return None;
        }
        Some(Self {
            members: members.clone(),
            unschedulable_since: unschedulable()
                .filter_map(|pod| pod.unschedulable_since)
                .min(),
            over_quota_since,
            lacks,
        })
    }

    /// Returns whether `lack` is one of the reasons why the group lacks capacity.
    // Test: `shortage_says_what_a_group_lacks`.
    pub fn lacks(&self, lack: Lack) -> bool {
        self.lacks.contains(&lack)
    }

    /// Returns whether the group is *confined*: its bound pods restrict the nodes that its other
    /// pods can use, for example to one rack. Recreating the group could then help.
    // Test: `no_group_waits_for_one_whose_bound_pods_keep_it_from_free_capacity`.
    pub fn is_confined(&self) -> bool {
        let leader = &self.members.leader;
        // With exclusive placement, a node selector ties the workers to the leader's topology
        // domain. The scheduler reports that as a selector mismatch, so `Lack::Topology` would miss
        // it.
        // Test: `exclusive_group_is_confined_once_its_leader_is_bound`.
        if state::exclusive_topology(&leader.meta).is_some() {
            return leader.is_bound();
        }
        self.members.pods().any(Pod::is_bound) && self.lacks(Lack::Topology)
    }
}

/// Returns the time since which a ResourceQuota has blocked a worker or a ResourceClaim of the
/// group.
///
/// The set's quota error names no group. It is taken to apply if the group's worker StatefulSet
/// exists but lacks pods, or if a pod lacks its ResourceClaim.
// Tests: `group_lacks_quota_only_if_it_has_asked_for_a_worker_that_is_missing`,
// `only_a_reported_wait_for_the_claim_of_a_template_is_a_lack_of_quota`.
fn over_quota_since(group: &Group, lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    let reported = lws.over_quota_since()?;
    let worker_sts = cache.worker_sts_of(&group.leader);
    let for_workers = worker_sts.filter(|_| group.lacks_pods()).map(|it| &it.meta);
    let for_claims = group
        .pods()
        .filter(|it| it.lacks_claim())
        .map(|it| &it.meta);
    let requests = for_claims.chain(for_workers);
    let asked = requests.map(|meta| meta.creation_timestamp).min()?;
    Some(asked.map_or(reported, |asked| asked.max(reported)))
}

/// The nodes and quota that one LeaderWorkerSet lacks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shortages {
    /// The groups that lack capacity.
    pub groups: Vec<Shortage>,
    /// The time since which a ResourceQuota has rejected pods. If the quota rejects a leader, its
    /// group does not exist, and is missing from `groups`.
    pub over_quota_since: Option<Timestamp>,
}

impl Shortages {
    /// Finds the groups of `lws` that lack capacity. Visits only unschedulable groups, unless a
    /// quota is exceeded.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        let over_quota_since = lws.over_quota_since();
        let leaders: Vec<_> = match over_quota_since {
            Some(_) => cache.leaders_of(lws.key()).collect(),
            None => cache.unschedulable_groups(lws).collect(),
        };
        let groups = leaders
            .into_iter()
            .filter(|leader| cache.is_member(lws, leader))
            .filter_map(|leader| Shortage::of(&cache.group(leader), lws, cache));
        Self {
            groups: groups.collect(),
            over_quota_since,
        }
    }

    /// Returns the shortage of the group of `leader`, if it has one.
    pub fn of(&self, leader: &Pod) -> Option<&Shortage> {
        let mut groups = self.groups.iter();
        groups.find(|group| group.members.leader.meta.uid == leader.meta.uid)
    }

    /// Returns the time since which the set has lacked nodes or quota.
    pub fn since(&self) -> Option<Timestamp> {
        let groups = self.groups.iter();
        let unschedulable = groups.filter_map(|group| group.unschedulable_since);
        unschedulable.chain(self.over_quota_since).min()
    }
}

/// Why a role of a DisaggregatedSet has no scheduled group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnscheduledRole {
    /// A group lacks nodes or quota, or lws has deleted a group to reclaim its capacity.
    LacksCapacity,
    /// A group waits in a [queue](Placement::Queued), such as Kueue's. The queue decides who gets
    /// freed capacity.
    Queued,
}

impl UnscheduledRole {
    /// Returns why `role` has no scheduled group. Returns `None` if it has one, or if no group is
    /// waiting for capacity or in a queue.
    pub fn of(role: &Lws, cache: &Cache) -> Option<Self> {
        let mut lacks_capacity = role.exceeds_quota();
        let mut is_queued = false;
        for leader in cache.leaders_of(role.key()) {
            let group = cache.group(leader);
            match group.placement(role) {
                // A pod with a nominated node only waits for other pods to exit, or to be bound.
                Placement::Preempting
                    if group
                        .pods()
                        .all(|it| it.is_bound() || !it.nominated_node.is_empty()) => {}
                Placement::Placed | Placement::AwaitingLeader => return None,
                Placement::Queued => is_queued = true,
                Placement::Preempting | Placement::OverQuota | Placement::Unschedulable => {
                    lacks_capacity = true
                }
                Placement::Ended | Placement::Gated | Placement::Scheduling => {}
            }
        }
        match (lacks_capacity, is_queued) {
            (true, _) => Some(Self::LacksCapacity),
            (false, true) => Some(Self::Queued),
            (false, false) if role.status.reclaims.is_some() => Some(Self::LacksCapacity),
            (false, false) => None,
        }
    }
}
