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
        let mut pairs = Vec::new();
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
            if pairs.last().is_none_or(|last| *last != pair) {
                pairs.push(pair);
                if index < since {
                    first = pairs.len();
                }
            }
        }
        pairs.split_off(first)
    }

    /// Returns the minimum number of ready groups after `since`.
    pub fn min_ready_groups(&self, lws: &str, since: usize) -> usize {
        let mut groups = Groups::default();
        let mut min = usize::MAX;
        for (index, change) in self.history().iter().enumerate() {
            if index == since {
                min = groups.ready.len();
            }
            if change.kind != Kind::Pod || change.object.label(label::NAME) != Some(lws) {
                continue;
            }
            groups.apply(change.verb, &change.object);
            if index >= since {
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
