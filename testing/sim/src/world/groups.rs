//! Selects and disrupts the pods of leader-worker groups without knowing their names.

use jiff::Timestamp;
use lws_api::names::{annotation as names, ds_label, label as labels};
use serde_json::{Value, json};

use super::World;
use super::nodes::OutageKind;
use crate::actors::eviction::Eviction;
use crate::actors::kubelet::{self, Event, UNREADY_LABEL, failures};
use crate::actors::scheduler::{Operation, node_name, pods_on};
use crate::actors::user::PodFault;
use crate::actors::{Write, is_leader, label, uid};
use crate::apiserver::{Cascade, Key, Kind, is_terminating, str_at};
use crate::invariants::objects::{group_of, group_size, is_serving, starts_deletion};

impl World {
    /// Applies a fault to a pod of a group.
    pub(super) fn disrupt_pod(&mut self, group: usize, worker: usize, fault: PodFault) {
        if let Some(key) = self.find_pod(group, worker) {
            self.apply_fault(key, fault);
        }
    }

    /// Restarts a container in a group that serves, if there is one.
    pub(super) fn crash_serving_group(&mut self, group: usize, worker: usize) {
        let pods = || self.store.list(Kind::Pod);
        let mut serving = Vec::new();
        for (_, leader) in self.leaders_by_age() {
            let members = pods().filter(|(_, pod)| group_of(pod) == group_of(leader));
            let members = Vec::from_iter(members.filter(|(_, pod)| is_serving(pod)));
            if label(leader, labels::NAME).starts_with("demo")
                && members.len() as i64 == group_size(leader)
            {
                let is_chosen = |pod: &Value| worker_index(pod) == worker % members.len();
                let chosen = members.iter().find(|(_, pod)| is_chosen(pod));
                serving.extend(chosen.map(|(key, _)| (*key).clone()));
            }
        }
        if !serving.is_empty() {
            self.kubelet(&serving[group % serving.len()], Event::Restart);
        }
    }

    /// Restarts the container of the youngest leader, if it is still loading.
    pub(super) fn crash_loading_leader(&mut self) {
        let youngest = self.leaders_by_age().pop();
        if let Some((key, leader)) = youngest
            && kubelet::next(leader) == Some(Event::Ready)
        {
            let key = key.clone();
            self.kubelet(&key, Event::Restart);
        }
    }

    /// Applies a fault to the pod with the lowest worker index on a node.
    pub(super) fn disrupt_pod_on(&mut self, node: &str, fault: PodFault) {
        let first = pods_on(&self.store, node).min_by_key(|(_, pod)| worker_index(pod));
        if let Some((key, _)) = first {
            self.apply_fault(key.clone(), fault);
        }
    }

    /// Binds each pending pod to the entry of `nodes` for its group and worker index.
    pub(super) fn bind_in_order(&mut self, nodes: &[&'static str]) {
        let pods = || self.store.list(Kind::Pod);
        let mut leaders = Vec::from_iter(pods().filter(|(_, pod)| is_leader(pod)));
        leaders.sort_by_key(|(key, pod)| {
            (
                &key.namespace,
                label(pod, ds_label::SLICE),
                label(pod, ds_label::ROLE),
                *key,
            )
        });
        let (mut first, mut placements) = (0, Vec::new());
        for (leader_key, leader) in leaders {
            for (key, pod) in pods().filter(|(key, _)| key.namespace == leader_key.namespace) {
                if group_of(pod) == group_of(leader) && node_name(pod).is_none() {
                    let node = nodes[first + worker_index(pod)];
                    placements.push(Operation::Place(key.clone(), node.to_owned()));
                }
            }
            first += group_size(leader) as usize;
        }
        for placement in placements {
            self.schedule(placement);
        }
    }

    fn apply_fault(&mut self, key: Key, fault: PodFault) {
        match fault {
            PodFault::Delete => self.delete("user", &key, Cascade::Background, None),
            PodFault::ForceDelete => self.delete("user", &key, Cascade::Background, Some(0)),
            PodFault::Event(event) => self.kubelet(&key, event),
            PodFault::IfRunning(event) => {
                let pod = self.store.get(&key);
                if pod.is_some_and(|pod| failures(pod).contains(&event)) {
                    self.kubelet(&key, event);
                }
            }
            PodFault::RequestEviction => {
                self.serve_eviction(&Eviction {
                    pod: key,
                    uid: None,
                });
            }
            PodFault::NodeOutage(seconds) => self.start_node_outage(&key, seconds),
            PodFault::NodeShutdown(seconds) => self.lose_node(&key, OutageKind::Shutdown, seconds),
            PodFault::NodeDeletion(seconds) => self.lose_node(&key, OutageKind::Deletion, seconds),
            PodFault::SidecarDown => {
                let patch = json!({"metadata": {"labels": {UNREADY_LABEL: "yes"}}});
                self.write("user", Write::Patch(key.clone(), patch));
                self.kubelet(&key, Event::SidecarDown);
            }
            PodFault::SidecarUp => {
                let patch = json!({"metadata": {"labels": {UNREADY_LABEL: null}}});
                self.write("user", Write::Patch(key, patch));
            }
            PodFault::StayUnready => {
                let patch = json!({"metadata": {"labels": {UNREADY_LABEL: "yes"}}});
                self.write("user", Write::Patch(key.clone(), patch));
                self.kubelet(&key, Event::Flap);
            }
            PodFault::Recover => {
                let patch = json!({"metadata": {"annotations": {names::RECOVER: "true"}}});
                self.write("user", Write::Patch(key, patch));
            }
        }
    }

    /// Returns the pod with the worker index `worker` in a group. Groups are numbered by the age of
    /// their leaders, and 0 is the oldest.
    fn find_pod(&self, group: usize, worker: usize) -> Option<Key> {
        let pods = || self.store.list(Kind::Pod);
        let leaders = self.leaders_by_age();
        let (key, leader) = leaders.get(group)?;
        if worker == 0 {
            return Some((*key).clone());
        }
        let index = label(leader, labels::GROUP_INDEX);
        let found = pods().find(|(_, pod)| {
            label(pod, labels::GROUP_INDEX) == index
                && label(pod, labels::WORKER_INDEX) == worker.to_string()
                && !is_terminating(pod)
        });
        found.map(|(key, _)| key.clone())
    }

    fn leaders_by_age(&self) -> Vec<(&Key, &Value)> {
        let pods = self.store.list(Kind::Pod).map(|(key, pod)| (key, &**pod));
        let mut leaders: Vec<_> = pods.filter(|(_, pod)| is_leader(pod)).collect();
        // Timestamps with fractions of different lengths do not sort correctly as strings.
        let created = |pod| {
            str_at(pod, "/metadata/creationTimestamp")?
                .parse::<Timestamp>()
                .ok()
        };
        leaders.sort_by_key(|(key, pod)| (created(pod), *key));
        leaders
    }

    /// Returns the UIDs of the deleted leaders, in order.
    pub fn deleted_leaders(&self) -> Vec<&str> {
        let deletions = self.store.log().iter().filter(|commit| {
            commit.key.kind == Kind::Pod && is_leader(&commit.object) && starts_deletion(commit)
        });
        deletions.map(|commit| uid(&commit.object)).collect()
    }
}

fn worker_index(pod: &Value) -> usize {
    label(pod, labels::WORKER_INDEX).parse().unwrap_or(0)
}
