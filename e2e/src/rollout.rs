//! What a rollout looks like from outside, and playing one through.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use lws_api::names::{annotation, label};
use serde_json::Value;

use crate::state::{NamespaceState, Verb, group_index};
use crate::{Kind, LwsBuilder, Object, TestContext};

/// More settled points than any rollout of a test has.
const MAX_STEPS: usize = 40;

impl NamespaceState {
    /// The rollout sequence of a set since a mark: (replicas, partition) of its leader StatefulSet, repeated pairs dropped, and
    /// without the pair that was there before.
    pub fn rollout(&self, set: &str, since: usize) -> Vec<(i64, i64)> {
        let writes = self.writes(set, since).into_iter();
        writes.map(|(_, pair)| pair).collect()
    }

    /// The rollout sequence, each pair with its place in the history.
    fn writes(&self, set: &str, since: usize) -> Vec<(usize, (i64, i64))> {
        let mut pairs: Vec<(usize, (i64, i64))> = Vec::new();
        let mut first = 0;
        for (index, change) in self.history().iter().enumerate() {
            if change.kind != Kind::StatefulSet || change.object.name() != set {
                continue;
            }
            if change.object.at("/spec/updateStrategy/type") == "OnDelete" {
                continue;
            }
            let pair = (
                change.object.int_at("/spec/replicas"),
                change
                    .object
                    .int_at("/spec/updateStrategy/rollingUpdate/partition"),
            );
            if pairs.last().is_none_or(|(_, last)| *last != pair) {
                pairs.push((index, pair));
                if index < since {
                    first = pairs.len();
                }
            }
        }
        pairs.split_off(first)
    }

    /// What happened since a mark. Writes between two of the settled points are one step.
    pub fn group_steps(&self, set: &str, since: usize, settled: &[usize]) -> Vec<GroupStep> {
        let writes = self.writes(set, since);
        let point = |index: &usize| settled.partition_point(|settled| settled <= index);
        let steps: Vec<&[(usize, (i64, i64))]> = writes
            .chunk_by(|(one, _), (other, _)| point(one) == point(other))
            .collect();
        let starts = steps.iter().map(|step| step[0].0);
        let ends = starts.clone().skip(1).chain([self.history().len()]);
        let steps = steps.iter().zip(starts.zip(ends));
        steps
            .map(|(writes, (start, end))| GroupStep {
                pairs: writes.iter().map(|(_, pair)| *pair).collect(),
                min_ready: i64::try_from(self.min_ready_between(set, start, end))
                    .unwrap_or(i64::MAX),
                ..GroupStep::between(&self.leaders_at(set, start), &self.leaders_at(set, end))
            })
            .collect()
    }

    /// UIDs of the leaders before a change of the history, by group.
    fn leaders_at(&self, set: &str, index: usize) -> BTreeMap<i64, &str> {
        let mut leaders = BTreeMap::new();
        let changes = self.history().iter().take(index);
        for change in changes.filter(|change| change.kind == Kind::Pod) {
            let pod = &change.object;
            let is_of_set = pod.label(label::NAME) == Some(set) && pod.is_leader();
            let Some(group) = group_index(pod).filter(|_| is_of_set) else {
                continue;
            };
            match change.verb {
                Verb::Added | Verb::Modified => leaders.insert(group, pod.uid()),
                Verb::Deleted => leaders.remove(&group),
            };
        }
        leaders
    }

    /// The fewest ready groups at any time since a mark.
    pub fn min_ready_groups(&self, set: &str, since: usize) -> usize {
        self.min_ready_between(set, since, self.history().len())
    }

    fn min_ready_between(&self, set: &str, start: usize, end: usize) -> usize {
        let mut groups = Groups::default();
        let mut fewest = usize::MAX;
        for (index, change) in self.history().iter().take(end).enumerate() {
            if index == start {
                fewest = groups.ready.len();
            }
            if change.kind != Kind::Pod || change.object.label(label::NAME) != Some(set) {
                continue;
            }
            groups.see(change.verb, &change.object);
            if index >= start {
                fewest = fewest.min(groups.ready.len());
            }
        }
        fewest
    }

    /// Asserts that nothing of a rollout is left, and nothing of other sets is there.
    pub fn assert_converged(&self, set: &str, replicas: i64) {
        assert_eq!(self.groups(set), (0..replicas).collect());
        assert_eq!(self.revisions_of(set).len(), 1);
        let wanted = replicas.to_string();
        let leaders = self.stateful_set(set);
        assert_eq!(leaders.annotation(annotation::REPLICAS), Some(&*wanted));
        let sets = usize::try_from(replicas).unwrap_or_default() + 1;
        assert_eq!(self.names(Kind::StatefulSet).len(), sets);
    }

    /// The groups that have a pod that is not ready, once for each such pod.
    pub fn unready_groups(&self, set: &str) -> impl Iterator<Item = i64> {
        self.pods_of(set)
            .filter(|pod| !pod.is_ready() && !pod.is_terminating())
            .filter_map(group_index)
    }
}

/// Writes to a leader StatefulSet, and what came of them until the next ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupStep {
    /// (replicas, partition), in order.
    pub pairs: Vec<(i64, i64)>,
    /// Groups with another leader than before.
    pub replaced: BTreeSet<i64>,
    /// Groups that were not there before.
    pub created: BTreeSet<i64>,
    /// Groups that are not there any more.
    pub removed: BTreeSet<i64>,
    /// The fewest ready groups at any time.
    pub min_ready: i64,
}

impl GroupStep {
    fn between(before: &BTreeMap<i64, &str>, after: &BTreeMap<i64, &str>) -> Self {
        let known = |group: &&i64| before.contains_key(group);
        let is_other = |group: &&i64| before.get(group) != after.get(group);
        Self {
            replaced: after
                .keys()
                .filter(known)
                .filter(is_other)
                .copied()
                .collect(),
            created: after
                .keys()
                .filter(|group| !known(group))
                .copied()
                .collect(),
            removed: before
                .keys()
                .filter(|group| !after.contains_key(group))
                .copied()
                .collect(),
            ..Self::default()
        }
    }

    /// This and the next step as one: a group that comes and goes in them was never there.
    #[must_use]
    pub fn and(mut self, next: Self) -> Self {
        self.pairs.extend(next.pairs);
        let born = &self.created;
        let old = |groups: BTreeSet<i64>| groups.into_iter().filter(|group| !born.contains(group));
        self.replaced.extend(old(next.replaced));
        let removed = old(next.removed.clone());
        self.removed.extend(removed);
        self.created.retain(|group| !next.removed.contains(group));
        self.created.extend(next.created);
        self.min_ready = self.min_ready.min(next.min_ready);
        self
    }
}

/// How many pods a set consists of.
fn pods(set: &LwsBuilder) -> usize {
    let spec = &set.json()["spec"];
    let number = |value: &Value| value.as_u64().and_then(|value| usize::try_from(value).ok());
    let replicas = number(&spec["replicas"]).unwrap_or_default();
    replicas * number(&spec["leaderWorkerTemplate"]["size"]).unwrap_or_default()
}

/// The pods of a set, followed through its history.
#[derive(Default)]
struct Groups<'a> {
    pods: BTreeMap<i64, BTreeMap<&'a str, &'a Object>>,
    ready: BTreeSet<i64>,
}

impl<'a> Groups<'a> {
    fn see(&mut self, verb: Verb, pod: &'a Object) {
        let Some(group) = group_index(pod) else {
            return;
        };
        let pods = self.pods.entry(group).or_default();
        match verb {
            Verb::Added | Verb::Modified => pods.insert(pod.name(), pod),
            Verb::Deleted => pods.remove(pod.name()),
        };
        if is_ready_group(pods) {
            self.ready.insert(group);
        } else {
            self.ready.remove(&group);
        }
    }
}

/// Whether as many pods of the leader's revision are ready as the leader says the group has.
fn is_ready_group(pods: &BTreeMap<&str, &Object>) -> bool {
    let Some(leader) = pods.values().find(|pod| pod.is_leader()) else {
        return false;
    };
    let size = leader.annotation(annotation::SIZE);
    let size = size.and_then(|size| size.parse().ok()).unwrap_or(1);
    let ready = pods.values().filter(|pod| {
        pod.is_ready()
            && !pod.is_terminating()
            && pod.label(label::REVISION) == leader.label(label::REVISION)
    });
    ready.count() == size
}

impl TestContext {
    /// Creates a set whose pods the test runs, and makes all of its groups ready.
    pub async fn create_and_make_ready(&self, set: LwsBuilder) -> Result<()> {
        let (name, pods) = (set.name().to_owned(), pods(&set));
        self.create(set.manual()).await?;
        self.wait_for("all pods exist", |state| {
            state.pods_of(&name).count() == pods
        })
        .await?;
        let groups = self.state().groups(&name);
        for group in groups {
            self.make_group_ready(&name, group).await?;
        }
        self.wait_for_available(&name).await?;
        self.wait_for_steady_state().await
    }

    /// H order: after each settled point the highest group that is not ready is made ready, until all are.
    pub async fn drive_rollout(&self, set: &str) -> Result<()> {
        for _ in 0..MAX_STEPS {
            self.wait_for_steady_state().await?;
            let Some(group) = self.state().unready_groups(set).max() else {
                return Ok(());
            };
            self.make_group_ready(set, group).await?;
        }
        bail!("{set} is not ready after {MAX_STEPS} steps")
    }
}
