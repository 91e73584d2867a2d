//! Respects the PodDisruptionBudgets that select only part of a group. The API server consults only
//! the budget of the pod that it evicts, but the whole group goes.

use std::collections::BTreeMap;

use lws_api::names::{ds_label, label};

use crate::cache::Cache;
use crate::model::{Health, Kind, Lws, MemberLabels, Members, Pdb, Pod, PodSelector};
use crate::resources::string_map;

/// The way in which the eviction of a pod is counted.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Counting<'a> {
    /// The eviction of the leader stands for it.
    Leader,
    /// The leader is evicted first, and then the pod, which has a more generous budget of its own.
    LeaderThenPod,
    /// Only the pod is evicted, because its budget may allow less than that of the leader, or a
    /// user's budget may keep a leader that does not serve.
    Pod,
    /// The closed budget with this name protects another pod of the group.
    Blocked(&'a str),
}

/// The budgets that may select pods of one LeaderWorkerSet.
pub(super) struct Budgets<'a> {
    lws: &'a Lws,
    candidates: Vec<(&'a Pdb, PodSelector)>,
    cache: &'a Cache,
}

impl<'a> Budgets<'a> {
    pub fn of(lws: &'a Lws, cache: &'a Cache) -> Self {
        let name = string_map([(label::NAME, &lws.key().name)]);
        Self {
            lws,
            candidates: cache
                .pdbs_in(&lws.key().namespace)
                .filter_map(|pdb| Some((&**pdb, pdb.selector()?)))
                .filter(|(_, selector)| !selector.rules_out(&name))
                .collect(),
            cache,
        }
    }

    /// Returns whether one is a user's, which may select by labels that the cache drops.
    pub fn need_labels(&self) -> bool {
        self.candidates.iter().any(|(pdb, _)| !pdb.is_managed())
    }

    /// Returns whether a user's budget selects `pod`, and so takes precedence over the policy.
    pub fn is_left_to_user(&self, pod: &Pod) -> bool {
        let labels = MemberLabels::of(self.lws);
        self.candidates.iter().any(|(pdb, selector)| {
            !pdb.is_managed() && selector.matches(|key| labels.of_pod(pod, key))
        })
    }

    /// Decides about `pod`, a member of `group`. `stored` has all its labels, if they were read.
    // Test: `budget_of_the_user_counts_every_eviction_of_a_worker_that_it_selects`.
    pub fn counting(
        &self,
        group: &Members,
        pod: &Pod,
        stored: Option<&BTreeMap<String, String>>,
        is_newly_unready: bool,
    ) -> Counting<'a> {
        let labels = MemberLabels::of(self.lws);
        let selects = |selector: &PodSelector, member: &Pod| match stored {
            Some(stored) if member.key() == pod.key() => {
                selector.matches(|key| stored.get(key).map(String::as_str))
            }
            _ => selector.matches(|key| labels.of_pod(member, key)),
        };
        // If the leader is unready, its eviction counts against no budget, so it cannot stand for
        // that of a worker. Test:
        // `budget_of_the_user_counts_every_eviction_of_a_worker_that_it_selects`.
        let counts_leader =
            |selector: &PodSelector| group.leader.ready && selects(selector, &group.leader);
        let (of_pod, others): (Vec<_>, Vec<_>) = self
            .candidates
            .iter()
            .partition(|(_, selector)| selects(selector, pod));
        // The other pods go too, so their budgets apply while the group is ready. Test:
        // `closed_budget_of_a_worker_protects_its_leader_unless_the_group_is_broken`.
        for (pdb, selector) in &others {
            let counts_as_ready =
                |member: &Pod| member.ready || (is_newly_unready && !selects(selector, member));
            if pdb.is_closed()
                && group.pods().all(counts_as_ready)
                && group.pods().any(|member| selects(selector, member))
            {
                return Counting::Blocked(&pdb.meta.key.name);
            }
        }
        // By default, a closed budget also keeps unready pods. A group that does not serve has no
        // requests to finish, so its workers need not wait for such a leader. Test:
        // `closed_budget_of_an_unready_leader_does_not_keep_its_workers`.
        let keeps_leader = |(pdb, selector): &&(&Pdb, PodSelector)| {
            !pdb.is_managed() && pdb.is_closed() && selects(selector, &group.leader)
        };
        if Health::of_leader(&group.leader) == Health::Down
            && !is_newly_unready
            && others.iter().any(keeps_leader)
        {
            return Counting::Pod;
        }
        let is_leader_limited = others
            .iter()
            .any(|(pdb, selector)| pdb.is_managed() && counts_leader(selector));
        match of_pod.as_slice() {
            [] => Counting::Leader,
            [(pdb, selector)] if pdb.is_managed() || counts_leader(selector) => Counting::Leader,
            [(pdb, selector)]
                if is_leader_limited
                    && pdb.allowed >= Some(self.evictable_groups(selector, pod).max(1)) =>
            {
                Counting::LeaderThenPod
            }
            _ => Counting::Pod,
        }
    }

    /// Returns the number of groups that may go at once under the policies of the sets in which
    /// `selector` can match a pod. It is known to match `pod`.
    // Test: `budget_of_the_user_is_compared_only_with_the_policies_of_sets_that_it_can_select`.
    fn evictable_groups(&self, selector: &PodSelector, pod: &Pod) -> i32 {
        let (cache, namespace) = (self.cache, &*self.lws.key().namespace);
        let labels = MemberLabels::of(self.lws);
        // Any pod may have a label that the cache drops.
        let needs_uncached_label = !selector.matches(|key| labels.of_pod(pod, key));
        let mut sets: Vec<_> = cache.leader_worker_sets_in(namespace).collect();
        if !needs_uncached_label {
            sets.retain(|set| {
                let labels = MemberLabels::of(set);
                let mut pods = cache.pods_of(set.key());
                pods.any(|pod| selector.matches(|key| labels.of_pod(pod, key)))
            });
        }
        cache
            .pdbs_in(namespace)
            .filter(|pdb| pdb.is_managed() && sets.iter().any(|set| is_budget_of(pdb, set)))
            .filter_map(|pdb| pdb.allowed)
            .fold(0, i32::saturating_add)
    }
}

fn is_budget_of(pdb: &Pdb, lws: &Lws) -> bool {
    match lws.meta.controller_of_kind(Kind::DisaggregatedSet) {
        Some(ds) => {
            pdb.meta.is_controlled_by(&ds.uid)
                && pdb.meta.label(ds_label::ROLE) == lws.meta.label(ds_label::ROLE)
        }
        None => pdb.meta.is_controlled_by(&lws.meta.uid),
    }
}
