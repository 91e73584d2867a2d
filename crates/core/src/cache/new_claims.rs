//! Remembers the PersistentVolumeClaims (claims) that were created for leaders under
//! `whenDeleted: Delete`, until their set adopts them.
//!
//! A StatefulSet creates its claims without an owner, and finishes a batch of pods even after it
//! was deleted. The claims of workers are recognized by an annotation of their claim template. The
//! leader StatefulSet cannot have one, because its claim templates are immutable, and upstream
//! could not update it after a switch back.
//!
//! A manager that did not see a claim being created cannot tell it from a retained one, and so
//! keeps it.
// Test: `deletion_of_a_set_that_is_being_created_leaves_no_claim`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::change::Delta;
use super::{Cache, TOMBSTONE_TTL, Triggers};
use crate::model::{Kind, Lws, Pod, RetentionPolicy, Uid, VolumeClaim, state};

/// The unadopted claims of the leaders of one LeaderWorkerSet with `whenDeleted: Delete`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NewClaims {
    /// The claims that have had no owner since their creation.
    claims: BTreeSet<Uid>,
    /// For each group index, the last time at which the StatefulSet can have created a claim. A
    /// later claim comes from someone else, such as a tool that restores a backup.
    created_until: BTreeMap<u32, Timestamp>,
    /// When `Cache::expire_new_claims` first found the set and its pods gone.
    ttl_start: Option<Duration>,
}

impl Cache {
    /// Returns whether a claim was created for a pod under `whenDeleted: Delete`, and no set has
    /// adopted it yet.
    pub(crate) fn is_deleted_unless_adopted(&self, claim: &VolumeClaim) -> bool {
        let meta = &claim.meta;
        let Some((_, group)) = claim.origin() else {
            return false;
        };
        if !meta.is_adoptable() {
            return false;
        }
        let seen = meta.lws_key().and_then(|set| self.new_claims.get(&set));
        state::is_deleted_unless_adopted(meta)
            || seen.is_some_and(|seen| {
                let until = seen.created_until.get(&group).copied();
                seen.claims.contains(&meta.uid) && meta.creation_timestamp <= until
            })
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

    /// Records a leader's claim that was just created, and forgets one that has an owner or is
    /// gone. A claim that first appears in a list (`is_listed`) can be of any age.
    pub(super) fn track_new_claim(&mut self, delta: &Delta<VolumeClaim>, is_listed: bool) {
        let Some(claim) = delta.versions().last() else {
            return;
        };
        let meta = &claim.meta;
        let Some(seen) = meta.lws_key().and_then(|set| self.new_claims.get_mut(&set)) else {
            return;
        };
        if delta.new.is_none() || meta.has_owners {
            seen.claims.remove(&meta.uid);
        } else if delta.old.is_none() && !is_listed && claim.is_for_leader() {
            seen.claims.insert(meta.uid.clone());
        }
    }

    /// Records until when claims can have been created for a leader.
    pub(super) fn track_claim_user(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if let Some(pod) = &delta.new
            && pod.is_leader()
            && let Some(set) = pod.meta.lws_key()
            && let Some(seen) = self.new_claims.get_mut(&set)
            && let Some(group) = pod.meta.group_index()
            && let Some(until) = claims_created_until(pod)
        {
            seen.ttl_start = None;
            if seen.created_until.insert(group, until) != Some(until) && self.lws(&set).is_none() {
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
