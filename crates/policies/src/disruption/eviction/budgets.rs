//! Enforces PodDisruptionBudgets that select only some pods of a group. The API server checks only
//! the budget of the evicted pod, but the eviction stops the whole group.

use std::collections::BTreeMap;

use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::{Group, Health, Kind, Lws, MemberLabels, Pdb, Pod, PodSelector};
use lws_resources::string_map;

/// Which pods to evict for a request, so that the right PodDisruptionBudgets count the eviction.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Counting<'a> {
    /// Evict the leader in place of the requested pod.
    Leader,
    /// Evict the leader first, and then the requested pod, so that the budgets of both count the
    /// eviction. The leader's budget is the stricter one.
    LeaderThenPod,
    /// Evict only the requested pod, and not its leader. This applies if the pod's budget may be
    /// stricter than the leader's, or if a user's budget protects a leader that does not serve.
    Pod,
    /// Refuse the eviction. The named budget selects another pod of the group, and allows no
    /// disruption.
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

    /// Returns whether the pod's labels must be read from the API server. A user's budget may
    /// select by labels that the cache drops.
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

    /// Decides which pods to evict for a request to evict `pod`, a member of `group`. `stored` has
    /// all labels of `pod`, if they were read from the API server.
    // Test: `budget_of_the_user_counts_every_eviction_of_a_worker_that_it_selects`.
    pub fn counting(
        &self,
        group: &Group,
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
        // A budget does not count the eviction of an unready leader. Evicting that leader in place
        // of a worker would therefore bypass the worker's budget.
        // Test: `budget_of_the_user_counts_every_eviction_of_a_worker_that_it_selects`.
        let counts_leader =
            |selector: &PodSelector| group.leader.ready && selects(selector, &group.leader);
        let (of_pod, others): (Vec<_>, Vec<_>) = self
            .candidates
            .iter()
            .partition(|(_, selector)| selects(selector, pod));
        // The eviction stops all pods of the group. So while the group is ready, check the budgets
        // of its other pods too.
        // Test: `closed_budget_of_a_worker_protects_its_leader_unless_the_group_is_broken`.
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
        // By default, a user's budget can refuse to evict even an unready leader. Evict the worker
        // directly then, because a group that does not serve has no requests to finish.
        // Test: `closed_budget_of_an_unready_leader_does_not_keep_its_workers`.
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

    /// Returns how many groups lws's own budgets currently allow to be evicted, summed over all
    /// sets in which `selector` may match a pod. `selector` must match the full labels of `pod`.
    // Test: `budget_of_the_user_is_compared_only_with_the_policies_of_sets_that_it_can_select`.
    fn evictable_groups(&self, selector: &PodSelector, pod: &Pod) -> i32 {
        let (cache, namespace) = (self.cache, &*self.lws.key().namespace);
        let labels = MemberLabels::of(self.lws);
        // If the selector needs a label that the cache drops, it may match pods of any set.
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
