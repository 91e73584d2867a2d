//! Remembers the PersistentVolumeClaims (claims) that a set's StatefulSets created under
//! `whenDeleted: Delete`, until the set adopts them.
//!
//! A StatefulSet creates its claims without an owner, and finishes a batch of pods even after it
//! was deleted. A retained or restored claim can have the same metadata, except in the watch event
//! of its creation, whose `managedFields` name the creator. So a manager that has missed that event
//! keeps the claim.
// Tests: `deletion_of_a_set_that_is_being_created_leaves_no_claim`,
// `claim_that_is_restored_during_the_deletion_stays`.

use std::collections::BTreeSet;
use std::time::Duration;

use lws_model::{Kind, Lws, RetentionPolicy, Uid, VolumeClaim};

use super::change::Delta;
use super::{Cache, TOMBSTONE_TTL};

/// The unadopted claims of one LeaderWorkerSet with `whenDeleted: Delete`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NewClaims {
    /// The claims that have had no owner since a StatefulSet created them.
    claims: BTreeSet<Uid>,
    /// When `Cache::expire_new_claims` first found the set and its StatefulSets gone.
    ttl_start: Option<Duration>,
}

impl Cache {
    /// Returns whether a StatefulSet created `claim` under `whenDeleted: Delete`, and no set has
    /// adopted it yet.
    pub fn is_new_claim(&self, claim: &VolumeClaim) -> bool {
        let meta = &claim.meta;
        let seen = meta.lws_key().and_then(|set| self.new_claims.get(&set));
        meta.is_adoptable() && seen.is_some_and(|seen| seen.claims.contains(&meta.uid))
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

    /// Records a claim that a StatefulSet has just created, and forgets one that has an owner or is
    /// gone. A claim that first appears in a list (`is_listed`) can be of any age.
    pub(super) fn track_new_claim(&mut self, delta: &Delta<VolumeClaim>, is_listed: bool) {
        let Some(claim) = delta.versions().last() else {
            return;
        };
        let meta = &claim.meta;
        let Some(seen) = meta.lws_key().and_then(|set| self.new_claims.get_mut(&set)) else {
            return;
        };
        let is_created = delta.old.is_none() && !is_listed;
        if delta.new.is_none() || meta.has_owners {
            seen.claims.remove(&meta.uid);
        } else if is_created && claim.is_written_only_by_kubernetes && claim.origin().is_some() {
            seen.claims.insert(meta.uid.clone());
        }
    }

    /// Forgets the sets that have been gone for [`TOMBSTONE_TTL`], counted from the first call
    /// after their last StatefulSet was deleted.
    pub fn expire_new_claims(&mut self, now: Duration) {
        let (sets, stateful_sets) = (&self.leader_worker_sets, &self.stateful_sets_by_lws);
        self.new_claims.retain(|set, seen| {
            sets.contains_key(set)
                || stateful_sets.get(set).next().is_some()
                || now.saturating_sub(*seen.ttl_start.get_or_insert(now)) <= TOMBSTONE_TTL
        });
    }
}
