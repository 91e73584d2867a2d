//! Selects and disrupts the pods of leader-worker groups without knowing their names.

use jiff::Timestamp;
use lws_api::names::{annotation as names, label as labels};
use serde_json::json;

use super::World;
use super::nodes::OutageKind;
use crate::actors::eviction::Eviction;
use crate::actors::kubelet::{Event, UNREADY_LABEL, failures};
use crate::actors::user::PodFault;
use crate::actors::{Write, is_leader, label, uid};
use crate::apiserver::{Cascade, Key, Kind, is_terminating, str_at};
use crate::invariants::objects::starts_deletion;

impl World {
    /// Applies a fault to a pod of a group.
    pub(super) fn disrupt_pod(&mut self, group: usize, worker: usize, fault: PodFault) {
        let Some(key) = self.find_pod(group, worker) else {
            return;
        };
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
        let mut leaders: Vec<_> = pods().filter(|(_, pod)| is_leader(pod)).collect();
        // Timestamps with fractions of different lengths do not sort correctly as strings.
        let created = |pod| {
            str_at(pod, "/metadata/creationTimestamp")?
                .parse::<Timestamp>()
                .ok()
        };
        leaders.sort_by_key(|(key, pod)| (created(pod), *key));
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

    /// Returns the UIDs of the deleted leaders, in order.
    pub fn deleted_leaders(&self) -> Vec<&str> {
        let deletions = self.store.log().iter().filter(|commit| {
            commit.key.kind == Kind::Pod && is_leader(&commit.object) && starts_deletion(commit)
        });
        deletions.map(|commit| uid(&commit.object)).collect()
    }
}
