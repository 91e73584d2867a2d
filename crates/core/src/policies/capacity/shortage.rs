//! The groups that lack room, and the reasons for that.

use jiff::Timestamp;

use crate::cache::Cache;
use crate::model::{Lws, Members, Placement, Pod, state};

/// The reason that a group lacks room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The scheduler has found no node for a pod. The next two say more about such a pod.
    Nodes,
    /// A volume keeps the pod from a node that has room, or from all nodes.
    Volumes,
    /// The location of other pods keeps the pod from a node that has room, through pod affinity,
    /// anti-affinity, topology spread or a shared ResourceClaim. kube-scheduler checks these, like
    /// volumes, only on nodes where the pod's requests fit.
    Topology,
    /// A ResourceQuota rejects a worker, or may reject the claim of a pod.
    Quota,
}

/// A group that is *refused*, or *lacks room*: it has asked in vain for a node or for quota.
#[derive(Clone, Debug, PartialEq)]
pub struct Shortage {
    /// The existing pods of the group.
    pub members: Members,
    /// The time since which a pod has been unschedulable, if the scheduler has recorded one.
    pub unschedulable_since: Option<Timestamp>,
    /// The time since which the group [lacks quota](Lack::Quota).
    pub over_quota_since: Option<Timestamp>,
    lacks: Vec<Lack>,
}

impl Shortage {
    /// Returns the shortage of a group of `lws`, or `None` if it lacks no room. A group whose
    /// leader is terminating asks for none.
    // Test: `group_whose_leader_is_terminating_lacks_no_room`.
    pub fn of(members: &Members, lws: &Lws, cache: &Cache) -> Option<Self> {
        if members.leader.meta.is_terminating() {
            return None;
        }
        let unschedulable = || members.pods().filter(|pod| pod.is_unschedulable());
        let reports = || members.pods().filter_map(Pod::report);
        let mut lacks = Vec::new();
        if unschedulable().next().is_some() {
            lacks.push(Lack::Nodes);
        }
        if reports().any(|report| report.mentions_volume) {
            lacks.push(Lack::Volumes);
        }
        if reports().any(|report| report.mentions_other_pods) {
            lacks.push(Lack::Topology);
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

    /// Returns whether `lack` is among the reasons.
    // Test: `shortage_says_what_a_group_lacks`.
    pub fn lacks(&self, lack: Lack) -> bool {
        self.lacks.contains(&lack)
    }

    /// Returns whether the group is *confined*: its bound pods restrict the nodes for its other
    /// pods, so a new group could use nodes that this one cannot. A group without a bound pod has
    /// the same choice of nodes as a new one.
    // Test: `no_group_waits_for_one_whose_bound_pods_keep_it_from_free_room`.
    pub fn is_confined(&self) -> bool {
        let leader = &self.members.leader;
        // Exclusive placement ties the workers by a node selector, which the scheduler checks
        // first. Test: `exclusive_group_is_confined_once_its_leader_is_bound`.
        if state::exclusive_topology(&leader.meta).is_some() {
            return leader.is_bound();
        }
        self.members.pods().any(Pod::is_bound) && self.lacks(Lack::Topology)
    }
}

/// Returns the time since which a group has asked in vain for a worker or a claim.
///
/// The set reports the quota for all its groups. One without a worker StatefulSet has not asked for
/// workers, so none was rejected.
// Tests:
// `group_lacks_quota_only_if_it_has_asked_for_a_worker_that_is_missing`, `only_a_reported_wait_for_the_claim_of_a_template_is_a_lack_of_quota`.
fn over_quota_since(group: &Members, lws: &Lws, cache: &Cache) -> Option<Timestamp> {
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

/// The room that one LeaderWorkerSet lacks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shortages {
    /// The groups that lack room.
    pub groups: Vec<Shortage>,
    /// The time since which a ResourceQuota has rejected pods. A group whose leader is rejected
    /// does not exist, and is not among the `groups`.
    pub over_quota_since: Option<Timestamp>,
}

impl Shortages {
    /// Finds the shortages of `lws`. It visits all groups only while a quota is exceeded.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        let over_quota_since = lws.over_quota_since();
        let leaders: Vec<_> = match over_quota_since {
            Some(_) => cache.leaders_of(lws.key()).collect(),
            None => cache.unschedulable_groups(lws).collect(),
        };
        let groups = leaders
            .into_iter()
            .filter(|leader| cache.is_member(lws, leader))
            .filter_map(|leader| Shortage::of(&cache.members(leader), lws, cache));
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

/// The reason that a role is *starved*: a group waits for room, and none has its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnscheduledRole {
    /// A group is [refused](Shortage), or has yielded.
    LacksCapacity,
    /// A group is [queued](Placement::Queued). The queue decides who gets room that is freed.
    Queued,
}

impl UnscheduledRole {
    /// Returns `None` unless `role` is starved.
    pub fn of(role: &Lws, cache: &Cache) -> Option<Self> {
        let mut lacks_capacity = role.exceeds_quota();
        let mut is_queued = false;
        for leader in cache.leaders_of(role.key()) {
            match cache.members(leader).placement(role) {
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
