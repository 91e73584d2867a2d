//! Finds the pods that the user's own PodDisruptionBudgets select.
//!
//! The API server refuses to evict a pod that two budgets select, so lws's budget must omit those
//! pods. Its selector can do that in two ways:
//!
//! - By kind of pod. If a user's budget selects all leaders, lws's budget selects only workers.
//! - By group. If a user's budget selects just the pod `llm-0-1`, lws's budget omits group 0.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::label;
use lws_model::{MemberLabels, ObjectKey, Pdb, Pod, PodSelector};

use super::scope::{BudgetScope, KeyedGroup};
use crate::disruption::budget_spec::SelectedMembers;

/// The user's own PodDisruptionBudgets that select pods of one LeaderWorkerSet or role.
pub(super) struct UserBudgets<'a> {
    /// The name of one such budget, or `None` if there is none.
    pub name: Option<&'a str>,
    /// Whether lws's budget selects leaders, workers or both. `None` if the user's budgets select
    /// every pod, so that lws needs no budget.
    pub own_members: Option<SelectedMembers>,
    /// The number of user budgets that select each pod. Pods without a user budget have no entry.
    counts: BTreeMap<&'a ObjectKey, usize>,
}

impl<'a> UserBudgets<'a> {
    /// Finds the budgets among `pdbs` that select pods of `scope`.
    pub fn find(scope: &'a BudgetScope, pdbs: &'a [Arc<Pdb>]) -> Self {
        let selectors: Vec<(&str, PodSelector)> = pdbs
            .iter()
            .filter_map(|pdb| Some((&*pdb.meta.key.name, pdb.selector()?)))
            .filter(|(_, selector)| !selector.rules_out(&scope.labels))
            .collect();
        let mut found = Self {
            name: None,
            own_members: Some(SelectedMembers::All),
            counts: BTreeMap::new(),
        };
        if selectors.is_empty() {
            return found;
        }
        let labels_by_lws: BTreeMap<&str, MemberLabels> = scope
            .sets
            .iter()
            .map(|lws| (&*lws.key().name, MemberLabels::of(lws)))
            .collect();
        for pod in scope.members() {
            let Some(labels) = labels_by_lws.get(pod.meta.label(label::NAME)) else {
                continue;
            };
            for (name, selector) in &selectors {
                if selector.matches(|key| labels.of_pod(pod, key)) {
                    found.name = found.name.or(Some(*name));
                    *found.counts.entry(pod.key()).or_default() += 1;
                }
            }
        }

        // Returns whether the user's budgets select all leaders, or all workers. If no such pod
        // exists yet, match the labels that it will have.
        // Test: `own_pdb_is_deleted_if_a_users_pdb_selects_all_pods`.
        let mut selects_all = |is_leader: bool| {
            let pods = || scope.members().filter(|pod| pod.is_leader() == is_leader);
            if pods().next().is_some() {
                return pods().all(|pod| found.counts.contains_key(pod.key()));
            }
            let selecting = selectors.iter().find(|(_, selector)| {
                labels_by_lws
                    .values()
                    .all(|labels| selector.matches(|key| labels.of_new_pod(is_leader, key)))
            });
            found.name = found.name.or(selecting.map(|(name, _)| *name));
            selecting.is_some()
        };
        // If the groups have no workers, a user's budget for all leaders covers every pod, so lws
        // needs no budget.
        // Test: `own_pdb_is_deleted_if_a_users_pdb_selects_all_pods`.
        let has_workers = scope.largest_size() > 1 || scope.members().any(|pod| !pod.is_leader());
        let own_members = match (selects_all(true), has_workers && selects_all(false)) {
            (false, false) => Some(SelectedMembers::All),
            (false, true) => Some(SelectedMembers::Leaders),
            (true, false) if has_workers => Some(SelectedMembers::Workers),
            (true, _) => None,
        };
        Self {
            own_members,
            ..found
        }
    }

    /// Returns whether lws's budget must omit the whole `group`, because it would otherwise share
    /// one of the group's pods with a user's budget.
    // Test: `budget_selects_the_pods_that_users_budgets_leave`.
    pub fn is_excluded(&self, group: &KeyedGroup) -> bool {
        group
            .members
            .iter()
            .any(|pod| self.is_own_member(pod) && self.count(pod) > 0)
    }

    /// Returns a pod that no budget or several budgets select, and the number of those budgets.
    /// Both lws's budget and the user's budgets count.
    pub fn miscovered_pod<'s>(&self, scope: &'s BudgetScope) -> Option<(&'s Pod, usize)> {
        for group in &scope.groups {
            let is_excluded = self.is_excluded(group);
            for pod in group.members.iter().map(Arc::as_ref) {
                let budgets =
                    self.count(pod) + usize::from(self.is_own_member(pod) && !is_excluded);
                if budgets != 1 {
                    return Some((pod, budgets));
                }
            }
        }
        None
    }

    /// Returns the number of users' budgets that select `pod`.
    pub fn count(&self, pod: &Pod) -> usize {
        self.counts.get(pod.key()).copied().unwrap_or_default()
    }

    /// Returns whether lws's budget selects this kind of pod (leader or worker).
    pub fn is_own_member(&self, pod: &Pod) -> bool {
        self.own_members
            .is_some_and(|members| members.includes(pod))
    }
}
