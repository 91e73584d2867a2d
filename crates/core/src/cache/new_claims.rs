//! Remembers the PersistentVolumeClaims (claims) that a set's StatefulSets created under
//! `whenDeleted: Delete`, until the set adopts them.
//!
//! A StatefulSet creates its claims without an owner, and finishes a batch of pods even after it
//! was deleted. A retained or restored claim has the same name, labels and annotations. So a claim
//! counts only if this manager saw it being created, at a time when its StatefulSet can have done
//! that. All other claims are kept.
// Tests: `deletion_of_a_set_that_is_being_created_leaves_no_claim`,
// `claim_that_is_restored_right_after_the_deletion_stays`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::change::Delta;
use super::{Cache, TOMBSTONE_TTL, Triggers};
use crate::model::{Kind, Lws, Pod, RetentionPolicy, Uid, VolumeClaim, state};

/// The unadopted claims of one LeaderWorkerSet with `whenDeleted: Delete`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NewClaims {
    /// The claims that have had no owner since their creation.
    claims: BTreeSet<Uid>,
    /// The last time at which a StatefulSet can have created a claim for each part of a group. A
    /// later claim comes from someone else, such as a tool that restores a backup.
    created_until: BTreeMap<ClaimUser, Timestamp>,
    /// When `Cache::expire_new_claims` first found the set and its pods gone.
    ttl_start: Option<Duration>,
}

/// The leader or the workers of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ClaimUser {
    group: u32,
    is_leader: bool,
}

impl ClaimUser {
    fn of_claim(claim: &VolumeClaim) -> Option<Self> {
        let (_, group) = claim.origin()?;
        let is_leader = claim.is_for_leader();
        Some(Self { group, is_leader })
    }

    fn of_pod(pod: &Pod) -> Option<Self> {
        let (group, is_leader) = (pod.meta.group_index()?, pod.is_leader());
        Some(Self { group, is_leader })
    }
}

impl NewClaims {
    /// Records that claims can have been created for `user` until `time`. Returns whether that is
    /// later than was known.
    fn extend_creation(&mut self, user: ClaimUser, time: Timestamp) -> bool {
        let is_later = self.created_until.get(&user) < Some(&time);
        if is_later {
            self.created_until.insert(user, time);
        }
        is_later
    }
}

impl Cache {
    /// Returns whether a claim was created for a pod under `whenDeleted: Delete`, and no set has
    /// adopted it yet.
    pub(crate) fn is_deleted_unless_adopted(&self, claim: &VolumeClaim) -> bool {
        let meta = &claim.meta;
        let Some(seen) = meta.lws_key().and_then(|set| self.new_claims.get(&set)) else {
            return false;
        };
        let until = ClaimUser::of_claim(claim).and_then(|user| seen.created_until.get(&user));
        meta.is_adoptable()
            && seen.claims.contains(&meta.uid)
            && until.is_some_and(|until| meta.creation_timestamp <= Some(*until))
    }

    /// Starts to track the claims of `lws`, or forgets them if they are to outlive it. Once the set
    /// or its DisaggregatedSet is deleted, tracking does not start again, because the last policy
    /// may have been `Retain`. A child that `is_added` after its parent's deletion has that policy.
    pub(super) fn track_claim_policy(&mut self, lws: &Lws, is_added: bool) {
        let own = RetentionPolicy::new(&lws.spec);
        let parent = self.controlling_ds(lws);
        let of_role = parent.and_then(|ds| RetentionPolicy::for_child(ds, lws));
        let is_deleted = own.when_deleted && of_role.is_none_or(|policy| policy.when_deleted);
        let is_child = lws
            .meta
            .controller_of_kind(Kind::DisaggregatedSet)
            .is_some();
        let has_lost_parent = is_child && parent.is_none() && !is_added;
        if !is_deleted || lws.meta.orphans_dependents() {
            self.new_claims.remove(lws.key());
        } else if !lws.meta.is_terminating() && !has_lost_parent {
            let seen = self.new_claims.entry(lws.key().clone()).or_default();
            seen.ttl_start = None;
        }
    }

    /// Records a claim that was just created, and forgets one that has an owner or is gone. A claim
    /// that first appears in a list (`is_listed`) can be of any age.
    pub(super) fn track_new_claim(&mut self, delta: &Delta<VolumeClaim>, is_listed: bool) {
        let Some(claim) = delta.versions().last() else {
            return;
        };
        let meta = &claim.meta;
        let Some(set) = meta.lws_key() else {
            return;
        };
        let Some(seen) = self.new_claims.get_mut(&set) else {
            return;
        };
        if delta.new.is_none() || meta.has_owners {
            seen.claims.remove(&meta.uid);
        } else if delta.old.is_none() && !is_listed {
            seen.claims.insert(meta.uid.clone());
            // If a quota rejects a worker, its claim has no pod that could date it. The annotation
            // comes from the claim template. It is required, because the cache may still have a
            // StatefulSet that was deleted before a backup was restored.
            if state::is_deleted_unless_adopted(meta)
                && let Some(user) = ClaimUser::of_claim(claim)
                && let workers = set.sibling(&format!("{}-{}", set.name, user.group))
                && self.stateful_sets.contains_key(&workers)
                && let Some(created) = meta.creation_timestamp
            {
                seen.extend_creation(user, created);
            }
        }
    }

    /// Records until when claims can have been created for a pod. A pod without a controller was
    /// restored or orphaned, and so says nothing about its claims.
    pub(super) fn track_claim_user(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if let Some(pod) = &delta.new
            && pod.meta.controller_of_kind(Kind::StatefulSet).is_some()
            && let Some(set) = pod.meta.lws_key()
            && let Some(seen) = self.new_claims.get_mut(&set)
            && let Some(user) = ClaimUser::of_pod(pod)
            && let Some(until) = claims_created_until(pod)
        {
            seen.ttl_start = None;
            if seen.extend_creation(user, until) && self.lws(&set).is_none() {
                triggers.lws.insert(set);
            }
        }
    }

    /// Forgets the sets that have been gone for [`TOMBSTONE_TTL`], counted from the first call
    /// after their last pod has terminated.
    pub fn expire_new_claims(&mut self, now: Duration) {
        let (sets, terminating) = (&self.leader_worker_sets, &self.pods.terminating);
        self.new_claims.retain(|set, seen| {
            sets.contains_key(set)
                || terminating.get(set).next().is_some()
                || now.saturating_sub(*seen.ttl_start.get_or_insert(now)) <= TOMBSTONE_TTL
        });
    }
}

/// Returns the last time at which the StatefulSet can have created a claim for `pod`. It creates
/// the claims before the pod, and again if they are deleted while the pod has no node.
fn claims_created_until(pod: &Pod) -> Option<Timestamp> {
    if pod.node.is_empty() && pod.meta.is_terminating() {
        pod.meta.deletion_timestamp
    } else {
        pod.meta.creation_timestamp
    }
}
