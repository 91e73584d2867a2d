//! The outcome of a story for the user, and the ways in which it can be worse than the control.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::ds_label;
use lws_core::plan::Reason;

use super::story::Story;
use crate::actors::restarts;
use crate::actors::scheduler::{is_live, node_name};
use crate::invariants::objects::{group_of, group_size, starts_deletion};
use crate::invariants::updated::IMAGE;
use crate::scenarios::prelude::*;

/// The state at the end of a run. No count of groups includes those above the desired number.
#[derive(Debug)]
pub struct Outcome {
    /// The nodes whose drain has not ended.
    pub waiting_drains: BTreeSet<&'static str>,
    /// Those of them that have no pod of a group that serves.
    pub idle_drains: BTreeSet<&'static str>,
    /// Fewer groups serve than the set asks for.
    pub lacks_groups: bool,
    pub serving_groups: i64,
    /// A pod has another image than the last one.
    pub is_rolling: bool,
    /// All desired groups serve, and have the last image.
    is_rolled_out: bool,
    /// The pods on nodes, apart from the nodes of `waiting_drains`.
    placed_pods: usize,
    /// The pods beyond those of the desired groups, with or without nodes.
    pub extra_pods: i64,
    /// The groups that were deleted after they had served.
    restarts: usize,
    /// How many of those the manager deleted without a crash, a rollout or a scale-down.
    recreations: usize,
    /// The sum of the time for which each group has served.
    serving_seconds: f64,
}

/// A way in which the policies end worse than the control.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Regression {
    DrainWaits,
    RolloutWaits,
    FewerGroupsServe,
    /// More pods have nodes, but no more groups serve.
    MorePodsHaveNodes,
    /// The set keeps more pods than it needs.
    ExtraPodsStay,
    /// The manager recreated a group that the control kept, and gained no serving time.
    NeedlessRestart,
}

impl Regression {
    pub const ALL: [Self; 6] = [
        Self::DrainWaits,
        Self::RolloutWaits,
        Self::FewerGroupsServe,
        Self::MorePodsHaveNodes,
        Self::ExtraPodsStay,
        Self::NeedlessRestart,
    ];

    pub fn is_shown(self, outcome: &Outcome, control: &Outcome) -> bool {
        match self {
            Self::DrainWaits => !outcome.waiting_drains.is_subset(&control.waiting_drains),
            Self::RolloutWaits => control.is_rolled_out && !outcome.is_rolled_out,
            Self::FewerGroupsServe => outcome.serving_groups < control.serving_groups,
            Self::MorePodsHaveNodes => {
                outcome.placed_pods > control.placed_pods
                    && outcome.serving_groups <= control.serving_groups
            }
            Self::ExtraPodsStay => outcome.extra_pods > control.extra_pods,
            Self::NeedlessRestart => {
                outcome.recreations > control.recreations
                    && outcome.restarts > control.restarts
                    && outcome.serving_seconds <= control.serving_seconds
            }
        }
    }
}

impl Outcome {
    pub fn of(world: &World, story: &Story) -> Self {
        let desired = story.final_groups();
        let total: i64 = desired.values().sum();
        // A terminating pod stays on a lost node, but uses nothing that others could.
        let pods = || objects(world, Kind::Pod).filter(|pod| is_live(pod) && !is_terminating(pod));
        let serving_groups = count_serving(pods(), &desired);
        let is_updated = |pod: &Value| str_at(pod, IMAGE) == Some(story.final_image());
        let updated = pods().filter(|pod| is_updated(pod));
        let waiting_drains = world.unfinished_drains().clone();
        let nodes = pods().filter_map(node_name);
        let serving: BTreeSet<_> = serving_leaders(pods()).map(group_of).collect();
        let mut idle_drains = waiting_drains.clone();
        for pod in pods().filter(|pod| serving.contains(&group_of(pod))) {
            idle_drains.retain(|node| node_name(pod) != Some(node));
        }
        let mut outcome = Self {
            idle_drains,
            lacks_groups: serving_groups < total,
            serving_groups,
            is_rolling: !pods().all(is_updated),
            is_rolled_out: count_serving(updated, &desired) == total,
            placed_pods: nodes.filter(|node| !waiting_drains.contains(node)).count(),
            extra_pods: (pods().count() as i64 - total * story.size).max(0),
            waiting_drains,
            restarts: 0,
            recreations: 0,
            serving_seconds: 0.0,
        };
        outcome.add_history(world, &desired);
        outcome
    }

    /// Replays the writes of pods, to count the restarts and the serving time.
    fn add_history(&mut self, world: &World, desired: &BTreeMap<&str, i64>) {
        let mut pods: BTreeMap<&Key, &Value> = BTreeMap::new();
        let mut have_served = BTreeSet::new();
        let mut serving = 0;
        for commit in commits(world, Kind::Pod) {
            match commit.change {
                Change::Deleted => pods.remove(&commit.key),
                _ => pods.insert(&commit.key, &*commit.object),
            };
            let before = serving;
            serving = count_serving(pods.values().copied(), desired);
            // Each change holds until the end of the run, unless a later one reverses it.
            let remaining = world.store.now().duration_since(commit.at);
            self.serving_seconds += (serving - before) as f64 * remaining.as_secs_f64();

            have_served.extend(serving_leaders(pods.values().copied()).map(uid));
            if starts_deletion(commit) && have_served.contains(uid(&commit.object)) {
                let reason = world.reasons.get(&commit.version).map(String::as_str);
                let is_planned = [Reason::GroupBlocksRollout, Reason::GroupScaledDown]
                    .iter()
                    .any(|planned| reason == Some(planned.as_str()));
                let mut members = pods
                    .values()
                    .filter(|pod| group_of(pod) == group_of(&commit.object));
                let has_crashed = members.any(|pod| restarts(pod) > 0);
                self.restarts += 1;
                self.recreations +=
                    usize::from(is_by_manager(commit) && !is_planned && !has_crashed);
            }
        }
    }
}

/// Counts the groups that serve, up to the `desired` number of each role.
fn count_serving<'a>(pods: impl Iterator<Item = &'a Value>, desired: &BTreeMap<&str, i64>) -> i64 {
    let leaders = Vec::from_iter(serving_leaders(pods));
    let of_role = |role: &str| {
        let leaders = leaders.iter();
        leaders
            .filter(|it| label(it, ds_label::ROLE) == role)
            .count() as i64
    };
    desired
        .iter()
        .map(|(role, groups)| of_role(role).min(*groups))
        .sum()
}

/// Returns the leaders of the groups all of whose pods serve.
fn serving_leaders<'a>(pods: impl Iterator<Item = &'a Value>) -> impl Iterator<Item = &'a Value> {
    let mut groups: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for pod in pods.filter(|pod| is_serving(pod)) {
        groups.entry(group_of(pod)).or_default().push(pod);
    }
    groups
        .into_values()
        .filter(|pods| pods.len() as i64 == group_size(pods[0]))
        .filter_map(|pods| pods.into_iter().find(|pod| is_leader(pod)))
}
