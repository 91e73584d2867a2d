//! Reconstructs the rollout of a LeaderWorkerSet from the history of observed changes.
//!
//! A `since` argument is an index into that history.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{annotation, label};

use super::{NamespaceState, Verb, group_index};
use crate::object::{Kind, Object};

impl NamespaceState {
    /// Returns each new `(replicas, partition)` of the leader StatefulSet after `since`.
    pub fn replicas_and_partitions(&self, lws: &str, since: usize) -> Vec<(i64, i64)> {
        let writes = self.writes(lws, since).into_iter();
        writes.map(|(_, pair)| pair).collect()
    }

    /// Returns the pairs of [`Self::replicas_and_partitions`] with their indexes in the history.
    fn writes(&self, lws: &str, since: usize) -> Vec<(usize, (i64, i64))> {
        let mut pairs: Vec<(usize, (i64, i64))> = Vec::new();
        let mut first = 0;
        for (index, change) in self.history().iter().enumerate() {
            if change.kind != Kind::StatefulSet || change.object.name() != lws {
                continue;
            }
            // With OnDelete, the StatefulSet has no partition.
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

    /// Returns the rollout steps after `since`. Writes between two `checkpoints`, which are indexes
    /// into the history, form one step.
    pub fn group_steps(&self, lws: &str, since: usize, checkpoints: &[usize]) -> Vec<GroupStep> {
        let writes = self.writes(lws, since);
        let step_of = |index: &usize| checkpoints.partition_point(|checkpoint| checkpoint <= index);
        let steps: Vec<&[(usize, (i64, i64))]> = writes
            .chunk_by(|(one, _), (other, _)| step_of(one) == step_of(other))
            .collect();
        let starts = steps.iter().map(|step| step[0].0);
        let ends = starts.clone().skip(1).chain([self.history().len()]);
        let steps = steps.iter().zip(starts.zip(ends));
        steps
            .map(|(writes, (start, end))| GroupStep {
                pairs: writes.iter().map(|(_, pair)| *pair).collect(),
                min_ready: i64::try_from(self.min_ready_between(lws, start, end))
                    .unwrap_or(i64::MAX),
                ..GroupStep::between(&self.leaders_at(lws, start), &self.leaders_at(lws, end))
            })
            .collect()
    }

    /// Returns the leaders' UIDs by group, as they were before the change at `index`.
    fn leaders_at(&self, lws: &str, index: usize) -> BTreeMap<i64, &str> {
        let mut leaders = BTreeMap::new();
        let changes = self.history().iter().take(index);
        for change in changes.filter(|change| change.kind == Kind::Pod) {
            let pod = &change.object;
            let is_leader = pod.label(label::NAME) == Some(lws) && pod.is_leader();
            let Some(group) = group_index(pod).filter(|_| is_leader) else {
                continue;
            };
            match change.verb {
                Verb::Added | Verb::Modified => leaders.insert(group, pod.uid()),
                Verb::Deleted => leaders.remove(&group),
            };
        }
        leaders
    }

    /// Returns the minimum number of ready groups after `since`.
    pub fn min_ready_groups(&self, lws: &str, since: usize) -> usize {
        self.min_ready_between(lws, since, self.history().len())
    }

    fn min_ready_between(&self, lws: &str, start: usize, end: usize) -> usize {
        let mut groups = Groups::default();
        let mut min = usize::MAX;
        for (index, change) in self.history().iter().take(end).enumerate() {
            if index == start {
                min = groups.ready.len();
            }
            if change.kind != Kind::Pod || change.object.label(label::NAME) != Some(lws) {
                continue;
            }
            groups.apply(change.verb, &change.object);
            if index >= start {
                min = min.min(groups.ready.len());
            }
        }
        min
    }

    /// Returns the minimum number of ready pods after `since`, among those that `selects` accepts.
    pub fn min_ready_pods(&self, since: usize, selects: impl Fn(&Object) -> bool) -> usize {
        let mut ready = BTreeSet::new();
        let mut counts = Vec::new();
        for change in self.history() {
            let pod = &change.object;
            if change.kind == Kind::Pod && selects(pod) {
                if change.verb != Verb::Deleted && pod.is_ready() && !pod.is_terminating() {
                    ready.insert(pod.name());
                } else {
                    ready.remove(pod.name());
                }
            }
            counts.push(ready.len());
        }
        counts.into_iter().skip(since).min().unwrap_or_default()
    }

    /// Asserts that every pod of a LeaderWorkerSet runs `image`.
    pub fn assert_image(&self, lws: &str, image: &str) {
        for pod in self.pods_of(lws) {
            assert_eq!(pod.image(), image, "{}", pod.name());
        }
    }

    /// Asserts that exactly `replicas` groups exist, and no old revision or other StatefulSet.
    pub fn assert_converged(&self, lws: &str, replicas: i64) {
        assert_eq!(self.groups(lws), (0..replicas).collect());
        assert_eq!(self.revisions_of(lws).len(), 1);
        let desired = replicas.to_string();
        let leader_sts = self.stateful_set(lws);
        assert_eq!(leader_sts.annotation(annotation::REPLICAS), Some(&*desired));
        let stateful_sets = usize::try_from(replicas).unwrap_or_default() + 1;
        assert_eq!(self.names(Kind::StatefulSet).len(), stateful_sets);
    }

    /// Returns the group index of each pod that is neither ready nor terminating.
    pub fn unready_groups(&self, lws: &str) -> impl Iterator<Item = i64> {
        self.pods_of(lws)
            .filter(|pod| !pod.is_ready() && !pod.is_terminating())
            .filter_map(group_index)
    }
}

/// Consecutive writes to a leader StatefulSet and their effect on the groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupStep {
    /// The written `(replicas, partition)` pairs, in order.
    pub pairs: Vec<(i64, i64)>,
    /// The groups whose leader was replaced.
    pub replaced: BTreeSet<i64>,
    /// The groups that were added.
    pub created: BTreeSet<i64>,
    /// The groups that were removed.
    pub removed: BTreeSet<i64>,
    /// The minimum number of ready groups during the step.
    pub min_ready: i64,
}

impl GroupStep {
    /// Compares the leaders' UIDs by group index.
    fn between(before: &BTreeMap<i64, &str>, after: &BTreeMap<i64, &str>) -> Self {
        let [old, new] = [before, after].map(|uids| BTreeSet::from_iter(uids.keys().copied()));
        let mut replaced = &old & &new;
        replaced.retain(|group| before[group] != after[group]);
        Self {
            replaced,
            created: &new - &old,
            removed: &old - &new,
            ..Self::default()
        }
    }

    /// Merges the next step into this one. A group that is added and then removed is omitted.
    #[must_use]
    pub fn merge(mut self, next: Self) -> Self {
        self.pairs.extend(next.pairs);
        let created = &self.created;
        let old =
            |groups: BTreeSet<i64>| groups.into_iter().filter(|group| !created.contains(group));
        self.replaced.extend(old(next.replaced));
        let removed = old(next.removed.clone());
        self.removed.extend(removed);
        self.created.retain(|group| !next.removed.contains(group));
        self.created.extend(next.created);
        self.min_ready = self.min_ready.min(next.min_ready);
        self
    }
}

/// The pods of a LeaderWorkerSet during a replay of the history.
#[derive(Default)]
struct Groups<'a> {
    pods: BTreeMap<i64, BTreeMap<&'a str, &'a Object>>,
    ready: BTreeSet<i64>,
}

impl<'a> Groups<'a> {
    fn apply(&mut self, verb: Verb, pod: &'a Object) {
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

/// Returns whether the group is complete, ready and on its leader's revision.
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
