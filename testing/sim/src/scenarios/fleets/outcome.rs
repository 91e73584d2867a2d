//! The figures of a run and the checks of its final state. Which groups serve is read from the
//! stored pods, not from the status of the sets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use lws_api::names::ds_label;

use super::model::Model;
use crate::actors::kubelet::is_condition_true;
use crate::actors::{node_name, restarts};
use crate::invariants::objects::{group_of, group_size};
use crate::scenarios::prelude::*;

/// The figures of a run.
pub struct Outcome {
    /// The seconds for which each model was down after it had first served, by namespace.
    pub down: BTreeMap<&'static str, u64>,
    /// The loads that were completed after the installation, divided by the groups.
    loads_per_group: f64,
    longest_drain: Duration,
    /// The time of all finished drains, summed.
    pub drain_time: Duration,
}

impl Outcome {
    pub fn of(world: &World, models: &[Model]) -> Self {
        let down = models
            .iter()
            .map(|it| (it.namespace, seconds_down(world, it)));
        let groups = models.iter().map(Model::groups).sum::<i64>() as f64;
        let loads: usize = models.iter().map(|model| loads(world, model)).sum();
        let drains = world.drain_durations();
        Self {
            down: down.collect(),
            loads_per_group: loads as f64 / groups - 1.0,
            longest_drain: drains.iter().max().copied().unwrap_or_default(),
            drain_time: drains.iter().sum(),
        }
    }

    /// Returns the downtime, summed over the models.
    pub fn seconds_down(&self) -> u64 {
        self.down.values().sum()
    }

    pub fn no_model_was_down(&self) -> Result<(), String> {
        ensure(
            self.seconds_down() == 0,
            format!("seconds down: {:?}", self.down),
        )
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{:.1} min down, {:.1} loads per group, longest drain {:.1} min, all drains {:.1} min",
            self.seconds_down() as f64 / 60.0,
            self.loads_per_group,
            self.longest_drain.as_secs_f64() / 60.0,
            self.drain_time.as_secs_f64() / 60.0,
        )
    }
}

pub fn every_drain_ended(world: &World) -> Result<(), String> {
    let waiting = world.unfinished_drains();
    ensure(
        waiting.is_empty(),
        format!("the drains of {waiting:?} never end"),
    )?;
    ensure(!world.drain_durations().is_empty(), "no node was drained")
}

/// Checks that a model has the condition `Available`, that exactly its desired groups serve, and
/// that no other pod of it holds a node.
pub fn is_at_rest(world: &World, model: &Model) -> Result<(), String> {
    let namespace = model.namespace;
    for (role, replicas) in model.roles() {
        let what = format!("serving groups of {namespace} {role}");
        equal(&what, serving_groups_of_role(world, model, role), replicas)?;
    }
    let bound = pods_of(world, model).filter(|pod| node_name(pod).is_some());
    equal(
        &format!("nodes that {namespace} holds"),
        bound.count(),
        model.pods(),
    )?;
    let set = world.store.get(&model.key());
    let is_available = set.is_some_and(|set| is_condition_true(set, "Available"));
    ensure(is_available, format!("{namespace} is not Available"))
}

/// Checks that an Ordinal model has the pods of the indexes below `replicas`, and no others.
pub fn has_usual_names(world: &World, model: &Model) -> Result<(), String> {
    if model.is_hash {
        return Ok(());
    }
    let mut expected = BTreeSet::new();
    for (role, replicas) in model.roles() {
        let pod = pods_of(world, model).find(|pod| label(pod, ds_label::ROLE) == role);
        let set = pod.map_or("", |pod| label(pod, labels::NAME));
        for group in 0..replicas {
            expected.insert(format!("{set}-{group}"));
            expected.extend((1..model.size).map(|worker| format!("{set}-{group}-{worker}")));
        }
    }
    let names = pods_of(world, model).filter_map(|pod| str_at(pod, "/metadata/name"));
    let names = BTreeSet::from_iter(names.map(str::to_owned));
    equal(&format!("pods of {}", model.namespace), names, expected)
}

/// Counts the groups of a role that serve now, in revisions that have every role.
pub fn serving_groups_of_role(world: &World, model: &Model, role: &str) -> i64 {
    let leaders = serving_leaders(pods_of(world, model), model).into_iter();
    leaders
        .filter(|pod| label(pod, ds_label::ROLE) == role)
        .count() as i64
}

fn pods_of<'a>(world: &'a World, model: &'a Model) -> impl Iterator<Item = &'a Value> {
    objects(world, Kind::Pod).filter(|pod| pod["metadata"]["namespace"] == model.namespace)
}

/// Returns the leader of each group all of whose pods serve. An engine does not survive the restart
/// of one of its processes, although the container becomes ready again.
pub fn leaders_of_serving_groups<'a>(pods: impl Iterator<Item = &'a Value>) -> Vec<&'a Value> {
    let mut groups: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for pod in pods.filter(|pod| is_serving(pod) && restarts(pod) == 0) {
        groups.entry(group_of(pod)).or_default().push(pod);
    }
    groups.retain(|_, pods| pods.len() as i64 == group_size(pods[0]));
    groups
        .into_values()
        .flatten()
        .filter(|pod| is_leader(pod))
        .collect()
}

/// Returns the leaders of the serving groups whose revision has a serving group of every role.
fn serving_leaders<'a>(pods: impl Iterator<Item = &'a Value>, model: &Model) -> Vec<&'a Value> {
    let mut revisions: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for leader in leaders_of_serving_groups(pods) {
        let revision = label(leader, ds_label::REVISION);
        revisions.entry(revision).or_default().push(leader);
    }
    revisions.retain(|_, leaders| {
        let roles = BTreeSet::from_iter(leaders.iter().map(|pod| label(pod, ds_label::ROLE)));
        roles.len() == model.replicas.len()
    });
    revisions.into_values().flatten().collect()
}

/// Returns the seconds for which a model was down after it had first served, rounded up. A model
/// that never served was down for the whole run.
fn seconds_down(world: &World, model: &Model) -> u64 {
    let mut pods: BTreeMap<&Key, &Value> = BTreeMap::new();
    let (mut has_served, mut down_since, mut seconds) = (false, None, 0.0);
    for commit in commits(world, Kind::Pod).filter(|it| *it.key.namespace == *model.namespace) {
        match commit.change {
            Change::Deleted => pods.remove(&commit.key),
            _ => pods.insert(&commit.key, &*commit.object),
        };
        if !serving_leaders(pods.values().copied(), model).is_empty() {
            has_served = true;
            if let Some(since) = down_since.take() {
                seconds += commit.at.duration_since(since).as_secs_f64();
            }
        } else if has_served {
            down_since.get_or_insert(commit.at);
        }
    }
    if !has_served {
        return world.now.as_secs();
    }
    if let Some(since) = down_since {
        seconds += world.store.now().duration_since(since).as_secs_f64();
    }
    seconds.ceil() as u64
}

/// Counts the leaders of a model that have ever been ready.
fn loads(world: &World, model: &Model) -> usize {
    let writes = commits(world, Kind::Pod).filter(|it| *it.key.namespace == *model.namespace);
    let ready = writes.filter(|it| is_leader(&it.object) && is_ready(&it.object));
    BTreeSet::from_iter(ready.map(|it| uid(&it.object))).len()
}
