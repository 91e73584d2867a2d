//! The outcome of an experiment for the user.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::SignedDuration;
use lws_api::names::ds_label;

use super::{Experiment, Incident, NEIGHBOR, OVERSIZED, REPELLING, UNSCHEDULABLE};
use crate::actors::kubelet::is_condition_true;
use crate::actors::placement::repels_pods;
use crate::actors::scheduler::{is_live, is_unschedulable, node_name};
use crate::actors::{is_leader, restarts};
use crate::invariants::objects::{group_of, group_size};
use crate::invariants::updated::IMAGE;
use crate::scenarios::prelude::*;

/// The states that name something for the user to do, with the remedy in their conditions.
const WAITING_STATES: [&str; 9] = [
    "Unschedulable",
    "ReplicaFailure",
    "Stalled",
    "NodeLost",
    "PodsStuck",
    "ImagePullError",
    "CrashLoop",
    "NotServing",
    "PartlyAvailable",
];

/// The time within which a group that cannot serve must release its capacity. It takes 15 seconds
/// for the scheduler to settle and up to 20 to terminate, and a group can need the nodes of two
/// others.
pub const HANDOVER_SECONDS: u64 = 90;

/// Something that a user loses in a run. Less is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter)]
pub enum Loss {
    /// The seconds for which each desired group has not served.
    ServingSeconds,
    /// The same for the neighbor.
    NeighborSeconds,
    /// The desired groups that do not serve in the end.
    Groups,
    /// The drains that wait in the end, unless that keeps a group serving while the status shows
    /// that another does not.
    Drains,
    /// 1 if the rollout of a good image has not finished, unless the status says why.
    Rollout,
    /// The pods that stay beyond the desired groups. That excludes the surge groups of an
    /// unfinished rollout, and of an eviction that the user's own budget refuses.
    ExtraPods,
    /// 1 if the status has reported a missed progress deadline that cannot have passed yet. That
    /// stops the rollout, and fails `helm --wait`.
    FalseStall,
}

/// The number of desired groups that do not serve, for each second of an experiment.
#[derive(Clone, Default)]
pub struct MissingGroups(pub Vec<i64>);

impl MissingGroups {
    /// Returns the lost serving time, summed over the groups.
    pub fn seconds(&self) -> u64 {
        self.0.iter().sum::<i64>() as u64
    }
}

impl fmt::Debug for MissingGroups {
    /// Prints the sum, and each second at which the number changes.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} s ", self.seconds())?;
        let mut changes = Vec::from_iter(self.0.iter().enumerate());
        changes.dedup_by_key(|(_, groups)| *groups);
        formatter.debug_map().entries(changes).finish()
    }
}

/// The history and the end of a run. No count of groups includes those above the desired number.
#[derive(Debug)]
pub struct Outcome {
    /// The nodes whose drain has not ended.
    pub waiting_drains: BTreeSet<&'static str>,
    /// Names a group that cannot serve, and has occupied capacity that a group that can serve
    /// needed.
    pub wasted_capacity: Option<String>,
    /// The set had a pending group while the neighbor restarted, so either could get its nodes.
    pub is_contested: bool,
    /// The neighbor serves in the end.
    pub neighbor_serves: bool,
    /// The seconds for which each group that the set had before the events has not served. Unlike
    /// [`Loss::ServingSeconds`], this leaves out the groups of a scale-up.
    pub lost_first_seconds: u64,
    /// The seconds for which no slice has had a revision with a serving group of every role.
    pub down_seconds: u64,
    /// The groups of the set that do not serve.
    pub missing: MissingGroups,
    /// The same for the neighbor.
    pub missing_in_neighbor: MissingGroups,
    /// Like `missing`, but a group serves only if its revision has every role.
    pub missing_in_model: MissingGroups,
    /// The model is down at the end of the run.
    pub ends_down: bool,
    /// The second from which the last image serves until the end of the run.
    pub last_image_serves_from: u64,
    /// Those of the `waiting_drains` that have no pod of a group that serves.
    needless_waits: usize,
    /// The status names something for the user to do.
    pub is_explained: bool,
    missing_groups: i64,
    /// The last image is good, but a pod has another.
    pub lacks_rollout: bool,
    extra_pods: i64,
    has_stalled_early: bool,
}

impl Outcome {
    pub fn loss(&self, loss: Loss) -> f64 {
        match loss {
            Loss::ServingSeconds => self.missing.seconds() as f64,
            Loss::NeighborSeconds => self.missing_in_neighbor.seconds() as f64,
            Loss::Groups => self.missing_groups as f64,
            Loss::Drains if self.is_explained || self.missing_groups > 0 => {
                self.needless_waits as f64
            }
            Loss::Drains => self.waiting_drains.len() as f64,
            Loss::Rollout => f64::from(self.lacks_rollout && !self.is_explained),
            Loss::ExtraPods => self.extra_pods as f64,
            Loss::FalseStall => f64::from(self.has_stalled_early),
        }
    }

    pub fn of(world: &World, experiment: &Experiment) -> Self {
        let desired = experiment.groups_after(u64::MAX);
        let total: i64 = desired.values().sum();
        let pods = Vec::from_iter(objects(world, Kind::Pod).filter(|pod| is_running(pod)));
        let own = || pods.iter().copied().filter(|pod| !is_neighbor(pod));
        let is_updated = |pod: &&Value| image(pod) == experiment.final_image();
        let waiting_drains = world.unfinished_drains().clone();
        let serving = serving_groups(pods.iter().copied());
        let mut needless_waits = waiting_drains.clone();
        for pod in serving.values().flatten() {
            needless_waits.retain(|node| node_name(pod) != Some(node));
        }
        // A leader stays until its workers are gone, so a drain of its node also waits for a lost
        // one, with or without policies. The condition `NodeLost` names the remedy.
        let mut sets = objects(world, Kind::LeaderWorkerSet);
        let has_lost_node = sets.any(|set| is_condition_true(set, "NodeLost"));
        if has_lost_node {
            needless_waits.retain(|node| pods.iter().any(|pod| node_name(pod) == Some(node)));
        }
        // The user's own budget also keeps an unready leader, wherever that has landed.
        if experiment.has_own_budget {
            for leader in own().filter(|pod| is_leader(pod) && image(pod) == BROKEN) {
                needless_waits.retain(|node| node_name(leader) != Some(node));
            }
        }
        let set = world.store.get(&experiment.key());
        let state = set.and_then(|set| str_at(set, "/status/state"));
        let is_explained = WAITING_STATES.contains(&state.unwrap_or_default()) || has_lost_node;
        let missing_groups = total - count_serving(own(), &desired);
        // While groups are missing, a pending pod is no surplus.
        let counted = own().filter(|pod| missing_groups == 0 || node_name(pod).is_some());
        let is_rolling = !own().all(|pod| is_updated(&pod));
        let is_desired_index = |pod: &Value| {
            let replicas = desired[label(pod, ds_label::ROLE)] / experiment.slices;
            group_of(pod).1.parse().is_ok_and(|it: i64| it < replicas)
        };
        let index_lacks_nodes =
            is_explained && own().any(|pod| is_unschedulable(pod) && is_desired_index(pod));
        let surge = allowed_surge(experiment, is_rolling, index_lacks_nodes);
        // An Ordinal surge group is no surplus while it serves in place of an index that does not
        // serve.
        let stand_ins = if experiment.is_hash || experiment.wait().is_none() {
            0
        } else {
            count_serving(own(), &desired)
                - count_serving(own().filter(|it| is_desired_index(it)), &desired)
        };
        let surge = surge.max(stand_ins * experiment.size);
        // While a group is pending, the user's own budget refuses evictions, so a drain waits and
        // its surge group stays.
        let eviction_surge =
            if experiment.has_own_budget && is_explained && own().any(is_unschedulable) {
                waiting_drains.len() as i64
            } else {
                0
            };
        let allowed_pods = experiment.pods_of(desired.values().copied())
            + eviction_surge * experiment.size
            + surge;
        let timeline = Timeline::of(world, experiment);
        Self {
            waiting_drains,
            wasted_capacity: timeline.wasted_capacity,
            is_contested: timeline.is_contested,
            neighbor_serves: serving.values().any(|pods| is_neighbor(pods[0])),
            lost_first_seconds: timeline.lost_first_seconds as u64,
            down_seconds: timeline.down_seconds,
            missing: timeline.missing,
            missing_in_neighbor: timeline.missing_in_neighbor,
            missing_in_model: timeline.missing_in_model,
            ends_down: timeline.ends_down,
            last_image_serves_from: timeline.last_image_serves_from,
            needless_waits: needless_waits.len(),
            is_explained,
            missing_groups,
            lacks_rollout: is_good(experiment.final_image()) && is_rolling,
            extra_pods: (counted.count() as i64 - allowed_pods).max(0),
            has_stalled_early: has_stalled_early(world, experiment),
        }
    }
}

/// Returns the number of pods that a rollout or a surge eviction may have left beyond the desired
/// groups.
///
/// An Ordinal set keeps its surge groups until every desired index has started. Those of a rollout
/// stay while an index lacks nodes. That of an eviction stays while a faulty GPU keeps an index
/// restarting.
fn allowed_surge(experiment: &Experiment, is_rolling: bool, index_lacks_nodes: bool) -> i64 {
    let has_rolled = experiment.final_image() != experiment.first_image;
    let has_surge_eviction = experiment.wait().is_some() && experiment.has(Incident::is_drain);
    let has_fault = experiment.has(|it| matches!(it, Incident::Fault(..)));
    let mut pods = 0;
    if is_rolling || (!experiment.is_hash && has_rolled && index_lacks_nodes) {
        pods += experiment.surge_pods();
    }
    if !experiment.is_hash && has_surge_eviction && has_fault {
        pods += experiment.size;
    }
    pods
}

/// Returns whether the set has missed its progress deadline while it was younger than that
/// deadline.
fn has_stalled_early(world: &World, experiment: &Experiment) -> bool {
    let key = experiment.key();
    let mut writes = commits(world, key.kind).filter(|commit| commit.key == key);
    let deadline = experiment.policies["progressDeadlineSeconds"].as_i64();
    let (Some(created), Some(deadline)) = (writes.next(), deadline) else {
        return false;
    };
    // Timestamps in the status have whole seconds.
    let earliest = created.at + SignedDuration::from_secs(deadline - 1);
    writes
        .filter(|commit| commit.at < earliest)
        .filter_map(|commit| commit.object.pointer("/status/conditions")?.as_array())
        .flatten()
        .any(|it| it["type"] == "Stalled" && it["reason"] == "ProgressDeadlineExceeded")
}

/// The cost of a run since its first event.
#[derive(Default)]
struct Timeline {
    missing: MissingGroups,
    missing_in_neighbor: MissingGroups,
    missing_in_model: MissingGroups,
    lost_first_seconds: i64,
    down_seconds: u64,
    ends_down: bool,
    last_image_serves_from: u64,
    /// The first [`wasted_capacity`] that has lasted for more than [`HANDOVER_SECONDS`].
    wasted_capacity: Option<String>,
    is_contested: bool,
}

impl Timeline {
    /// Replays the writes, and looks at the objects once per second.
    fn of(world: &World, experiment: &Experiment) -> Self {
        let start = world.store.now() - SignedDuration::from_secs(experiment.seconds() as i64);
        let neighbor = BTreeMap::from([("", i64::from(experiment.neighbor_size > 0))]);
        let first = experiment.groups_after(0);
        let kinds = [Kind::Pod, Kind::Node, experiment.key().kind];
        let mut writes = kinds.map(|kind| commits(world, kind).peekable());
        let (mut objects, mut desired) = (Objects::new(), BTreeMap::new());
        let (mut missing, mut waste, mut waste_seconds) = ([0; 3], None, 0);
        let (mut timeline, mut is_pending, mut model) = (Self::default(), false, Vec::new());
        let mut missing_in_model = 0;
        for second in 0..experiment.seconds() {
            let now = start + SignedDuration::from_secs(second as i64);
            let previous = std::mem::replace(&mut desired, experiment.groups_after(second));
            let mut has_changed = previous != desired;
            for writes in &mut writes {
                while let Some(commit) = writes.next_if(|commit| commit.at <= now) {
                    match commit.change {
                        Change::Deleted => objects.remove(&commit.key),
                        _ => objects.insert(&commit.key, &*commit.object),
                    };
                    has_changed = true;
                }
            }
            if has_changed {
                let teams = [(&desired, false), (&neighbor, true), (&first, false)];
                missing = teams.map(|(desired, of_neighbor)| {
                    let pods = pods_in(&objects).filter(|pod| is_neighbor(pod) == of_neighbor);
                    desired.values().sum::<i64>() - count_serving(pods, desired)
                });
                model = pods_of_serving_revisions(&objects, experiment);
                missing_in_model =
                    desired.values().sum::<i64>() - count_serving(model.iter().copied(), &desired);
                waste = wasted_capacity(&objects, experiment, experiment.image_after(second));
                let was_pending = is_pending;
                is_pending = needs_pending_group(&objects, missing[0]);
                timeline.is_contested |= missing[1] > 0 && (was_pending || is_pending);
            }
            timeline.missing.0.push(missing[0]);
            timeline.missing_in_neighbor.0.push(missing[1]);
            timeline.lost_first_seconds += missing[2];
            timeline.down_seconds += u64::from(model.is_empty());
            timeline.ends_down = model.is_empty();
            timeline.missing_in_model.0.push(missing_in_model);
            if !model
                .iter()
                .any(|pod| image(pod) == experiment.final_image())
            {
                timeline.last_image_serves_from = second + 1;
            }
            waste_seconds = if waste.is_some() {
                waste_seconds + 1
            } else {
                0
            };
            if waste_seconds > HANDOVER_SECONDS && timeline.wasted_capacity.is_none() {
                timeline.wasted_capacity =
                    waste.as_ref().map(|it| format!("{it} at second {second}"));
            }
        }
        timeline
    }
}

type Objects<'a> = BTreeMap<&'a Key, &'a Value>;

fn pods_in<'a>(objects: &Objects<'a>) -> impl Iterator<Item = &'a Value> {
    let pods = objects.iter().filter(|(key, _)| key.kind == Kind::Pod);
    pods.map(|(_, pod)| *pod)
}

/// Returns the pods of the serving groups whose slice and revision have one of every role.
fn pods_of_serving_revisions<'a>(objects: &Objects<'a>, experiment: &Experiment) -> Vec<&'a Value> {
    let mut revisions: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for pods in serving_groups(pods_in(objects).filter(|pod| !is_neighbor(pod))).values() {
        let key = [ds_label::SLICE, ds_label::REVISION].map(|it| label(pods[0], it));
        revisions.entry(key).or_default().extend(pods);
    }
    revisions.retain(|_, pods| {
        let roles = BTreeSet::from_iter(pods.iter().map(|pod| label(pod, ds_label::ROLE)));
        roles.len() == experiment.replicas.len()
    });
    revisions.into_values().flatten().collect()
}

/// Returns whether the set has a pending group that it needs: it has `missing` groups, or a node is
/// being drained.
fn needs_pending_group(objects: &Objects<'_>, missing: i64) -> bool {
    let is_cordoned = |object: &&Value| object["spec"]["unschedulable"] == true;
    (missing > 0 || objects.values().any(is_cordoned))
        && pods_in(objects).any(|pod| !is_neighbor(pod) && is_unschedulable(pod))
}

/// Looks for a pod of a good image that waits for a node, while groups that cannot serve have
/// enough nodes for all the pods that its group lacks. `current` is the image in the spec.
fn wasted_capacity(
    objects: &Objects<'_>,
    experiment: &Experiment,
    current: &str,
) -> Option<String> {
    let is_usable = |node: &str| {
        let node = objects.get(&Key::new(Kind::Node, "", node));
        node.is_some_and(|node| !repels_pods(node))
    };
    let set = objects.get(&experiment.key())?;
    let must_release_capacity = |pod: &&Value| {
        let cannot_serve = match image(pod) {
            MISTYPED | UNSCHEDULABLE => true,
            // This one looks as if it were loading.
            BROKEN => is_condition_true(set, "Stalled"),
            _ => false,
        };
        // Without a `capacityPolicy`, only a rollout that still advances removes a group.
        let policy = ["/spec/capacityPolicy", "/spec/roles/0/spec/capacityPolicy"];
        let has_policy = policy.iter().any(|path| set.pointer(path).is_some());
        let is_replaced = image(pod) != current && !is_condition_true(set, "Stalled");
        // A group whose leader is Ready may be serving, so only an undo or a reclaim removes it.
        let may_be_serving = experiment.first_image == image(pod)
            && pods_in(objects)
                .any(|it| group_of(it) == group_of(pod) && is_leader(it) && is_serving(it));
        cannot_serve && (has_policy || is_replaced) && !may_be_serving
    };
    let pods = || pods_in(objects).filter(|pod| is_running(pod) && !is_neighbor(pod));
    let holders = pods().filter(must_release_capacity);
    let held = Vec::from_iter(holders.filter(|pod| node_name(pod).is_some_and(is_usable)));
    let waiting = || pods().filter(|pod| is_unschedulable(pod));
    let pod = waiting().find(|pod| {
        let group = waiting().filter(|other| group_of(other) == group_of(pod));
        is_good(image(pod)) && experiment.is_anywhere() && group.count() <= held.len()
    })?;
    let name = |pod: &Value| pod["metadata"]["name"].to_string();
    Some(format!("{} keeps a node from {}", name(held[0]), name(pod)))
}

/// A terminating pod stays on a lost node, but uses nothing that others could.
fn is_running(pod: &Value) -> bool {
    is_live(pod) && !is_terminating(pod)
}

fn image(pod: &Value) -> &str {
    str_at(pod, IMAGE).unwrap_or_default()
}

fn is_good(image: &str) -> bool {
    let bad = [
        BROKEN,
        CRASHING,
        MISTYPED,
        OVERSIZED,
        REPELLING,
        UNSCHEDULABLE,
    ];
    !bad.contains(&image)
}

fn is_neighbor(pod: &Value) -> bool {
    label(pod, labels::NAME) == NEIGHBOR
}

/// Counts the groups that serve, up to the `desired` number of each role.
fn count_serving<'a>(pods: impl Iterator<Item = &'a Value>, desired: &BTreeMap<&str, i64>) -> i64 {
    let groups = serving_groups(pods);
    let of_role = |role: &str| {
        let groups = groups.values();
        groups
            .filter(|pods| label(pods[0], ds_label::ROLE) == role)
            .count() as i64
    };
    desired
        .iter()
        .map(|(role, groups)| of_role(role).min(*groups))
        .sum()
}

/// Returns the pods of each group all of whose pods serve. An engine does not survive the restart
/// of one of its processes, although the container becomes ready again.
fn serving_groups<'a>(
    pods: impl Iterator<Item = &'a Value>,
) -> BTreeMap<(&'a str, &'a str), Vec<&'a Value>> {
    let mut groups: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for pod in pods.filter(|pod| is_serving(pod) && restarts(pod) == 0) {
        groups.entry(group_of(pod)).or_default().push(pod);
    }
    groups.retain(|_, pods| pods.len() as i64 == group_size(pods[0]));
    groups
}
