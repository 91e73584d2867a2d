//! Respects the PodDisruptionBudgets that select only part of a group. The API server consults only
//! the budget of the pod that it evicts, but the whole group goes.

use std::collections::BTreeMap;

use lws_api::names::label;

use crate::cache::Cache;
use crate::model::{Lws, MemberLabels, Members, Pdb, Pod, PodSelector};
use crate::resources::string_map;

/// The way in which the eviction of a pod is counted.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Counting<'a> {
    /// The eviction of the leader stands for it.
    Leader,
    /// The leader is evicted first, and then the pod, which has a more generous budget of its own.
    LeaderThenPod,
    /// Only the pod is evicted, because its budget may allow less than that of the leader.
    Pod,
    /// The closed budget with this name protects another pod of the group.
    Blocked(&'a str),
}

/// The budgets that may select pods of one LeaderWorkerSet.
pub(super) struct Budgets<'a> {
    lws: &'a Lws,
    candidates: Vec<(&'a Pdb, PodSelector)>,
    /// The number of groups that all policies of the namespace let go at once.
    evictable_groups: i32,
}

impl<'a> Budgets<'a> {
    pub fn of(lws: &'a Lws, cache: &'a Cache) -> Self {
        let pdbs = || cache.pdbs_in(&lws.key().namespace);
        let name = string_map([(label::NAME, &lws.key().name)]);
        Self {
            lws,
            candidates: pdbs()
                .filter_map(|pdb| Some((&**pdb, pdb.selector()?)))
                .filter(|(_, selector)| !selector.rules_out(&name))
                .collect(),
            evictable_groups: pdbs()
                .filter(|pdb| pdb.is_managed())
                .filter_map(|pdb| pdb.allowed)
                .fold(0, i32::saturating_add),
        }
    }

    /// Returns whether one is a user's, which may select by labels that the cache drops.
    pub fn need_labels(&self) -> bool {
        self.candidates.iter().any(|(pdb, _)| !pdb.is_managed())
    }

    /// Decides about `pod`, a member of `group`. `stored` has all its labels, if they were read.
    pub fn counting(
        &self,
        group: &Members,
        pod: &Pod,
        stored: Option<&BTreeMap<String, String>>,
    ) -> Counting<'a> {
        let labels = MemberLabels::of(self.lws);
        let selects = |selector: &PodSelector, member: &Pod| match stored {
            Some(stored) if member.key() == pod.key() => {
                selector.matches(|key| stored.get(key).map(String::as_str))
            }
            _ => selector.matches(|key| labels.of_pod(member, key)),
        };
        // The eviction of an unready leader counts against no budget.
        let counts_leader =
            |selector: &PodSelector| group.leader.ready && selects(selector, &group.leader);
        let (of_pod, others): (Vec<_>, Vec<_>) = self
            .candidates
            .iter()
            .partition(|(_, selector)| selects(selector, pod));
        for (pdb, selector) in &others {
            if pdb.is_closed()
                && group.pods().all(|member| member.ready)
                && group.pods().any(|member| selects(selector, member))
            {
                return Counting::Blocked(&pdb.meta.key.name);
            }
        }
        let is_leader_limited = others
            .iter()
            .any(|(pdb, selector)| pdb.is_managed() && counts_leader(selector));
        match of_pod.as_slice() {
            [] => Counting::Leader,
            [(pdb, selector)] if pdb.is_managed() || counts_leader(selector) => Counting::Leader,
            [(pdb, _)]
                if is_leader_limited && pdb.allowed >= Some(self.evictable_groups.max(1)) =>
            {
                Counting::LeaderThenPod
            }
            _ => Counting::Pod,
        }
    }
}
