//! Sorts the pods of a set into groups, and measures how long a group took to load.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_admission::set::lws::startup_probe_seconds;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::{ds_label, label};
use lws_disaggregatedset::targets::ScalingUnit;
use lws_model::json::{list_at, raw, str_at};
use lws_model::wire::WirePod;
use lws_model::{Health, IgnoredContainers, Pod};
use serde::Deserialize;
use serde_json::Value;

use crate::object::{is_terminating, label_of, node_of};

/// The pods of a group that are not terminating.
#[derive(Clone)]
pub(crate) struct Group<'a> {
    pub slice: u64,
    pub leader: &'a Value,
    pub workers: Vec<&'a Value>,
    /// Whether the group serves, as the controllers judge it for an eviction.
    pub(super) health: Health,
}

impl<'a> Group<'a> {
    pub fn nodes(&self) -> BTreeSet<&'a str> {
        let nodes = self.pods().into_iter().map(node_of);
        nodes.filter(|node| !node.is_empty()).collect()
    }

    /// Returns whether the group has a pod on any of these nodes.
    pub fn is_on(&self, nodes: &BTreeSet<&str>) -> bool {
        self.nodes().iter().any(|node| nodes.contains(node))
    }

    /// Returns the leader, or else the workers.
    pub fn members(&self, is_leader: bool) -> &[&'a Value] {
        if is_leader {
            std::slice::from_ref(&self.leader)
        } else {
            &self.workers
        }
    }

    pub fn is_ready(&self) -> bool {
        self.health.is_serving()
    }

    pub(super) fn assess_health(&self, ignored: &IgnoredContainers) -> Health {
        let decode = |pod: &Value| WirePod::deserialize(pod).ok().map(Pod::from);
        let Some(leader) = decode(self.leader) else {
            return Health::Down;
        };
        let workers = Vec::from_iter(self.workers.iter().copied().filter_map(decode));
        Health::of_pods(&leader, std::iter::once(&leader).chain(&workers), ignored)
    }

    pub fn pods(&self) -> Vec<&'a Value> {
        let mut pods = self.workers.clone();
        pods.push(self.leader);
        pods
    }

    pub(super) fn belongs_to(&self, key: &ScalingUnit) -> bool {
        let sub_role = key.sub_role.as_deref();
        label_of(self.leader, ds_label::ROLE) == &*key.role
            && sub_role.is_none_or(|name| label_of(self.leader, ds_label::SUBROLE) == name)
    }

    /// Returns the seconds from when the group was scheduled until it became ready.
    ///
    /// Returns `None` if a pod is not ready or a container has restarted. Also returns `None` if
    /// the time is longer than a start can take, because the group must have become ready a second
    /// time. The pods' startup probes give that limit, or else `limit` does, in seconds.
    // Test: `probe_that_failed_long_after_the_start_does_not_count_as_a_load`.
    pub(super) fn load_seconds(&self, policy: StartupPolicy, limit: i64) -> Option<i64> {
        let (mut scheduled, mut ready) = (Vec::new(), Vec::new());
        for pod in self.pods() {
            let mut containers = list_at(pod, "/status/containerStatuses").iter();
            if containers.any(|it| it["restartCount"].as_i64() > Some(0)) {
                return None;
            }
            scheduled.push(true_since(pod, "PodScheduled")?);
            ready.push(true_since(pod, "Ready")?);
        }
        let start = match policy {
            StartupPolicy::LeaderCreated => scheduled.into_iter().max()?,
            StartupPolicy::LeaderReady => scheduled.into_iter().min()?,
        };
        let end = ready.into_iter().max()?;
        let deadline = match self.pods().into_iter().filter_map(probe_deadline).max() {
            Some(deadline) => deadline,
            None => start.as_second().saturating_add(limit),
        };
        (end.as_second() <= deadline).then_some(end.duration_since(start).as_secs().max(0))
    }
}

/// Returns the Unix time by which a pod with a startup probe first became ready. That is when the
/// probe's time ended, plus the time until the first readiness probe.
fn probe_deadline(pod: &Value) -> Option<i64> {
    let statuses = list_at(pod, "/status/containerStatuses").iter();
    let starts = statuses.filter_map(|it| str_at(it, "/state/running/startedAt").parse().ok());
    let started: Timestamp = starts.max().or(true_since(pod, "PodScheduled"))?;
    let limits = list_at(pod, "/spec/containers")
        .iter()
        .filter_map(|container| {
            let readiness = |field: &str| raw(container, "/readinessProbe")[field].as_i64();
            let first_readiness = readiness("initialDelaySeconds")
                .unwrap_or(0)
                .saturating_add(readiness("periodSeconds").unwrap_or(10));
            Some(startup_probe_seconds(container)?.saturating_add(first_readiness))
        });
    Some(started.as_second().saturating_add(limits.max()?))
}

/// Sorts the pods that are not terminating into groups, and omits groups without a leader.
pub(super) fn groups<'a>(pods: &[&'a Value]) -> Vec<Group<'a>> {
    let mut members: BTreeMap<(&str, &str), Vec<&Value>> = BTreeMap::new();
    for &pod in pods {
        if !is_terminating(pod) {
            let key = (
                label_of(pod, label::NAME),
                label_of(pod, label::GROUP_INDEX),
            );
            members.entry(key).or_default().push(pod);
        }
    }
    let mut groups = Vec::new();
    for pods in members.into_values() {
        let (leaders, workers): (Vec<&Value>, Vec<&Value>) = pods
            .into_iter()
            .partition(|pod| label_of(pod, label::WORKER_INDEX) == "0");
        if let Some(&leader) = leaders.first() {
            let slice = label_of(leader, ds_label::SLICE).parse().unwrap_or(0);
            groups.push(Group {
                slice,
                leader,
                workers,
                health: Health::Down,
            });
        }
    }
    groups
}

fn true_since(object: &Value, condition: &str) -> Option<Timestamp> {
    let mut conditions = list_at(object, "/status/conditions").iter();
    let found = conditions.find(|it| it["type"] == condition && it["status"] == "True")?;
    Some(
        str_at(found, "/lastTransitionTime")
            .parse()
            .unwrap_or_default(),
    )
}
