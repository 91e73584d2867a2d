//! Translates a `disruptionPolicy`, which counts groups, into the selector and `minAvailable` of a
//! PodDisruptionBudget, which counts pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::policy::v1::PodDisruptionBudgetSpec;
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::numbers::count;
use lws_model::{Health, IgnoredContainers, Lws, Pod, Timers};
use lws_resources::group_size;

use crate::disruption::budget_spec::{self, SelectedGroups, SelectedMembers, Selection};
use crate::disruption::stranded::Slices;

/// The maximum number of LeaderWorkerSets and groups that a selector lists. The cache drops a
/// selector that has more than 1,000 terms.
const MAX_LISTED: usize = 900;
/// The maximum number of serving groups that a budget's selector lists. In a larger set, some group
/// is nearly always starting, so lws would constantly rewrite a long list.
// Test: `large_set_lists_the_groups_that_do_not_serve`.
const MAX_SERVING_LISTED: usize = 100;

/// The groups that one PodDisruptionBudget covers: all groups of a LeaderWorkerSet, or of one
/// DisaggregatedSet role in all slices and revisions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct BudgetScope {
    /// The DisaggregatedSet role, or an empty string.
    pub role: String,
    pub policy: DisruptionPolicy,
    /// The labels that all pods of these groups have.
    pub labels: BTreeMap<String, String>,
    pub sets: Vec<Arc<Lws>>,
    pub groups: Vec<KeyedGroup>,
    pub slices: Slices,
}

/// The pods that share a `group-key` label. A budget's selector includes or omits them together.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct KeyedGroup {
    /// The `group-key` label, which is empty on pods that were created by hand.
    key: String,
    pub members: Vec<Arc<Pod>>,
    /// The pods that have the group's labels, but do not belong to the group. A PodDisruptionBudget
    /// still counts them.
    // Test: `leaving_groups_and_stray_pods_neither_add_nor_take_a_disruption`.
    non_members: Vec<Arc<Pod>>,
    ignored: IgnoredContainers,
}

impl BudgetScope {
    pub fn observe(
        role: &str,
        policy: &DisruptionPolicy,
        labels: BTreeMap<String, String>,
        sets: Vec<Arc<Lws>>,
        cache: &Cache,
    ) -> Self {
        let mut groups: BTreeMap<(&str, &str), KeyedGroup> = BTreeMap::new();
        for lws in &sets {
            for pod in cache.pods_of(lws.key()) {
                let key = pod.meta.label(label::GROUP_KEY);
                // Group the pods without a `group-key` label by their group index. Otherwise, they
                // would all count as one group.
                // Test: `groups_without_a_key_are_counted_by_their_index`.
                let index = match key {
                    "" => pod.meta.label(label::GROUP_INDEX),
                    _ => "",
                };
                let group = groups.entry((key, index)).or_insert_with(|| KeyedGroup {
                    key: key.to_owned(),
                    ignored: IgnoredContainers::of_set(lws),
                    ..KeyedGroup::default()
                });
                if cache.is_member(lws, pod) {
                    group.members.push(pod.clone());
                } else {
                    group.non_members.push(pod.clone());
                }
            }
        }
        let slices = sets.first().map(|lws| Slices::observe(lws, cache));
        let groups: Vec<_> = groups.into_values().collect();
        Self {
            role: role.to_owned(),
            policy: policy.clone(),
            labels,
            sets,
            groups,
            slices: slices.unwrap_or_default(),
        }
    }

    /// Returns the spec of the budget for `replicas` desired groups, or `None` for a malformed
    /// policy. The budget selects these `members` of each group, but omits the groups for which
    /// `is_excluded` is true.
    ///
    /// `minAvailable` is the number of groups that must keep serving, plus [the
    /// workers](KeyedGroup::reserve) of all selected groups. So in effect only the leaders of
    /// serving groups count, even if the budget is stale. For example, 4 groups of 2 pods with
    /// `maxUnavailable: 1` need 3 leaders + 4 workers = 7 pods.
    // Test: `stale_budget_never_allows_more_than_the_policy_and_a_current_one_no_less`.
    pub fn spec(
        &self,
        replicas: u32,
        members: SelectedMembers,
        is_excluded: impl Fn(&KeyedGroup) -> bool,
        timers: &Timers,
    ) -> Option<PodDisruptionBudgetSpec> {
        let released = self.slices.released(timers).into_iter();
        let released: BTreeSet<_> = released.map(|it| it.meta.label(label::GROUP_KEY)).collect();
        let is_released =
            |it: &KeyedGroup| it.listable_key().is_some_and(|it| released.contains(it));
        // A released group is exempt from the budget, so that its slice can move to another
        // topology domain. Do not count it as serving.
        let is_serving = |group: &KeyedGroup| group.is_serving() && !is_released(group);
        let min_groups = budget_spec::min_available(&self.policy, replicas)?;
        let is_open = count(self.groups.iter().filter(|group| is_serving(group))) > min_groups;
        let sets = self.listed_sets();
        let capacity = MAX_LISTED.saturating_sub(sets.len());
        let existing = count(self.groups.iter().filter_map(KeyedGroup::leader));
        let missing = replicas.saturating_sub(existing);
        let reserve_of_new_group = members.count(self.largest_size()).saturating_sub(1);

        let serving: BTreeSet<&str> = self
            .groups
            .iter()
            .filter(|group| is_serving(group) && !is_excluded(group))
            .filter_map(KeyedGroup::listable_key)
            .collect();
        let expects_groups = missing > 0 || !self.groups.iter().all(is_serving);
        // If the budget allows an eviction while other groups are starting, select only the serving
        // groups. Otherwise, each starting worker that becomes ready would allow one more
        // disruption.
        // Test: `open_budget_allows_no_more_when_the_workers_of_a_replacement_become_ready`.
        let groups = if is_open
            // If the policy allows all groups to be evicted, list none in the selector, because
            // that would only cause needless updates.
            // Test: `budget_that_needs_no_group_keeps_no_pod_and_lists_no_group`.
            && min_groups > 0
            && expects_groups
            && reserve_of_new_group > 0
            && (1..=MAX_SERVING_LISTED.min(capacity)).contains(&serving.len())
        {
            SelectedGroups::Only(serving)
        } else {
            // Omit the groups that a user's budget selects, because a pod with two budgets cannot
            // be evicted. They come first, in case the list is truncated.
            // Test: `budget_selects_the_pods_that_users_budgets_leave`.
            let excluded = self.groups.iter().filter(|group| is_excluded(group));
            // Also omit the groups that would block an eviction that the policy allows. That
            // includes released groups, which must be evicted although they are ready, so that
            // their slice can move to another topology domain. Skip this if the policy allows all
            // groups to be evicted.
            // Tests: `budget_that_needs_no_group_keeps_no_pod_and_lists_no_group`,
            // `released_group_is_left_out_although_its_leader_has_the_readiness_gate`.
            let obstructing = self.groups.iter().filter(|group| {
                min_groups > 0 && (is_released(group) || self.obstructs(group, members, is_open))
            });
            let keys = excluded
                .chain(obstructing)
                .filter_map(KeyedGroup::listable_key);
            SelectedGroups::AllBut(keys.take(capacity).collect())
        };

        let (mut needed_groups, mut reserve) = (min_groups, 0_u32);
        for group in &self.groups {
            if groups.includes(&group.key) && members.count(group.size()) > 0 {
                reserve = reserve.saturating_add(group.reserve(members, is_serving(group)));
            } else if is_serving(group) {
                // A serving group counts toward the policy's minimum even if the budget does not
                // select it. So the budget requires one group fewer.
                // Test: `budget_selects_the_pods_that_users_budgets_leave`.
                needed_groups = needed_groups.saturating_sub(1);
            }
        }
        // If the budget allows no eviction, also add the workers of the groups that are about to be
        // created to `minAvailable`. The budget then needs no update while they start.
        // Test: `closed_budget_stays_the_same_while_a_group_is_recreated`.
        if !is_open {
            reserve = reserve.saturating_add(missing.saturating_mul(reserve_of_new_group));
        }
        // If no selected group has to keep serving, set `minAvailable` to 0. Requiring the workers
        // would refuse evictions that the policy allows.
        // Test: `budget_that_needs_no_group_keeps_no_pod_and_lists_no_group`.
        let min_pods = match needed_groups {
            0 => 0,
            groups => groups.saturating_add(reserve),
        };
        let selection = Selection {
            labels: &self.labels,
            sets,
            members,
            groups,
        };
        Some(budget_spec::spec(&selection, min_pods))
    }

    /// Returns whether the budget must omit a `group` that is not serving, because selecting it
    /// would block an eviction that the policy allows. `is_open` is true if the policy allows the
    /// eviction of one more serving group.
    fn obstructs(&self, group: &KeyedGroup, members: SelectedMembers, is_open: bool) -> bool {
        if group.is_serving() {
            return false;
        }
        // If the budget selected this group, its unready workers would count as disruptions, and
        // would block the eviction of a serving group.
        // Test: `large_set_lists_the_groups_that_do_not_serve`.
        if is_open {
            return group.reserve(members, false) > 0;
        }
        // The budget allows no disruption, so the healthy pods of this broken group could block a
        // drain. Normally, the webhook evicts the unready leader instead, because a budget does not
        // protect an unready pod. If the webhook cannot do so, for example because a user's budget
        // protects the leader, leave the group out of the selector.
        // Tests: `broken_group_is_left_out_of_a_closed_budget_if_no_gate_lets_it_go`,
        // `broken_group_is_left_out_of_a_closed_budget_if_the_user_has_one_for_the_leaders`.
        let recreates_groups = |lws: &Arc<Lws>| lws.spec.leader_worker_template.recreates_groups();
        if members == SelectedMembers::Workers || !self.sets.iter().all(recreates_groups) {
            return group.members.iter().any(|pod| is_healthy(pod));
        }
        group
            .leader()
            .is_some_and(|leader| is_healthy(leader) && !leader.has_group_gate)
    }

    /// Returns the names of the LeaderWorkerSets that the selector of a role's budget lists.
    /// Without that list, the budget would count the pods of a deleted LeaderWorkerSet until they
    /// exit.
    // Test: `role_has_one_budget_for_all_its_children`.
    fn listed_sets(&self) -> Vec<&str> {
        if self.labels.contains_key(label::NAME) || self.sets.len() > MAX_LISTED {
            return Vec::new();
        }
        self.sets.iter().map(|lws| &*lws.key().name).collect()
    }

    /// Returns the largest `size` (pods per group) among the LeaderWorkerSets.
    pub fn largest_size(&self) -> u32 {
        let sizes = self.sets.iter().map(|lws| group_size(&lws.spec));
        sizes.max().unwrap_or(1)
    }

    /// Returns the leaders and workers of all groups.
    pub fn members(&self) -> impl Iterator<Item = &Pod> {
        self.groups
            .iter()
            .flat_map(|group| &group.members)
            .map(Arc::as_ref)
    }
}

impl KeyedGroup {
    /// Returns how many pods the group adds to `minAvailable`: the number of its selected pods that
    /// can be healthy while the group is not serving. That is usually the number of workers.
    fn reserve(&self, members: SelectedMembers, is_serving: bool) -> u32 {
        let pods = self.members.iter().chain(&self.non_members);
        let healthy = count(pods.filter(|pod| members.includes(pod) && is_healthy(pod)));
        if is_serving {
            return healthy.saturating_sub(1);
        }
        healthy.max(members.count(self.size()).saturating_sub(1))
    }

    /// Returns whether the group [is serving](lws_model::Health::is_serving).
    ///
    /// A worker counts as ready if `failurePolicy` ignores all its unready containers. Otherwise,
    /// that worker could make the budget refuse every eviction, even that of its own group.
    // Tests: `group_that_waits_to_be_recreated_takes_the_disruption`,
    // `group_counts_as_whole_while_only_an_ignored_container_of_a_worker_is_down`.
    fn is_serving(&self) -> bool {
        let pods = self.members.iter().map(Arc::as_ref);
        self.leader()
            .is_some_and(|leader| Health::of_pods(leader, pods, &self.ignored).is_serving())
    }

    /// Returns the group size that the leader was created with, or 1 if the group has no leader.
    fn size(&self) -> u32 {
        self.leader().and_then(Pod::group_size).unwrap_or(1)
    }

    fn listable_key(&self) -> Option<&str> {
        if self.key.is_empty() {
            return None;
        }
        Some(&self.key)
    }

    fn leader(&self) -> Option<&Pod> {
        self.members
            .iter()
            .map(Arc::as_ref)
            .find(|pod| pod.is_leader())
    }
}

/// Returns whether a PodDisruptionBudget counts the pod as *healthy*.
fn is_healthy(pod: &Pod) -> bool {
    pod.is_running_and_ready() && !pod.meta.is_terminating()
}
