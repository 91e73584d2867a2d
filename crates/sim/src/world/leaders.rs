//! Runs the Deployment and ReplicaSet controllers, and selects pods without knowing their names.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::{annotation as names, label as labels};
use serde_json::json;

use super::cluster::quota_error;
use super::{Action, World};
use crate::actors::deployment::{self, Write};
use crate::actors::kubelet::{Event, UNREADY_LABEL};
use crate::actors::user::PodFault;
use crate::actors::{controller, label, replica_set, uid};
use crate::apiserver::api;
use crate::apiserver::{Cascade, Key, Kind, is_terminating, str_at};

/// The actor index of the Deployment controller.
pub(super) const DEPLOYMENTS: u64 = 6;
/// The actor index of the ReplicaSet controller.
pub(super) const REPLICA_SETS: u64 = 7;

impl World {
    pub(super) fn deployment_actions(&self) -> Vec<(Action, u64)> {
        let deployments = self.store.list(Kind::Deployment);
        let of_deployments = deployments
            .filter_map(|(key, _)| deployment::next(&self.store, key))
            .map(|write| (Action::Deployment(write), DEPLOYMENTS));
        let sets = self.store.list(Kind::ReplicaSet);
        let of_sets = sets
            .flat_map(|(key, _)| replica_set::next(&self.store, key))
            .map(|write| (Action::Deployment(write), REPLICA_SETS));
        of_deployments.chain(of_sets).collect()
    }

    /// Returns whether a pod's ReplicaSet is backing off after a failed create.
    pub(super) fn is_backing_off(&self, pod: &serde_json::Value) -> bool {
        let until = owning_replica_set(pod).and_then(|owner_id| self.failed_creates.get(&owner_id));
        until.is_some_and(|(_, until)| *until > self.now)
    }

    pub(super) fn leaders(&mut self, write: Write) {
        let by = match &write {
            Write::Generate(..) => "replicaset-controller",
            Write::Delete(key, _) | Write::Patch(key, _) if key.kind == Kind::Pod => {
                "replicaset-controller"
            }
            Write::Status(key, _) if key.kind == Kind::ReplicaSet => "replicaset-controller",
            Write::Create(..) | Write::Delete(..) | Write::Patch(..) | Write::Status(..) => {
                "deployment-controller"
            }
        };
        match write {
            Write::Create(key, body) => {
                // The name is free, because the write was computed from the current state.
                let _ = api::create(&mut self.store, by, key, body);
            }
            Write::Generate(key, body) => self.generate(by, &key, body),
            Write::Delete(key, uid) => {
                self.delete(by, &key, Some(uid), Cascade::Background, None);
            }
            Write::Patch(key, patch) => self.patch(by, &key, false, &patch),
            Write::Status(key, patch) => self.patch(by, &key, true, &patch),
        }
    }

    fn generate(&mut self, by: &'static str, key: &Key, body: serde_json::Value) {
        let owner_id = owning_replica_set(&body);
        let created = if self.active_faults.pods_rejected > self.now {
            Err(quota_error())
        } else {
            api::generate(&mut self.store, by, key, body)
        };
        let Some(owner_id) = owner_id else { return };
        if created.is_ok() {
            self.failed_creates.remove(&owner_id);
            return;
        }
        let (attempts, until) = self.failed_creates.entry(owner_id).or_default();
        *attempts += 1;
        let pause = Duration::from_millis(5).saturating_mul(1 << (*attempts).min(17));
        *until = self.now + pause.min(Duration::from_secs(1000));
    }

    /// Applies a fault to a pod of a group.
    pub(super) fn fail_pod(&mut self, place: usize, member: usize, fault: PodFault) {
        let Some(key) = self.member(place, member) else {
            return;
        };
        let annotated = |name: &str| json!({"metadata": {"annotations": {name: "true"}}});
        match fault {
            PodFault::Delete => self.delete("user", &key, None, Cascade::Background, None),
            PodFault::ForceDelete => self.delete("user", &key, None, Cascade::Background, Some(0)),
            PodFault::Event(event) => self.kubelet(&key, event),
            PodFault::NodeOutage(seconds) => self.start_node_outage(&key, seconds),
            PodFault::StayUnready => {
                let held = json!({"metadata": {"labels": {UNREADY_LABEL: "yes"}}});
                self.patch("user", &key, false, &held);
                self.kubelet(&key, Event::Flap);
            }
            PodFault::Recover => self.patch("user", &key, false, &annotated(names::RECOVER)),
        }
    }

    /// Returns a pod by group, oldest leader first, and worker index.
    fn member(&self, place: usize, member: usize) -> Option<Key> {
        let pods = || self.store.list(Kind::Pod);
        let mut leaders: Vec<_> = pods()
            .filter(|(_, pod)| label(pod, labels::WORKER_INDEX) == "0")
            .collect();
        // Timestamps with fractions of different lengths do not sort correctly as strings.
        let created = |pod| {
            str_at(pod, "/metadata/creationTimestamp")?
                .parse::<Timestamp>()
                .ok()
        };
        leaders.sort_by_key(|(key, pod)| (created(pod), *key));
        let (key, leader) = leaders.get(place)?;
        if member == 0 {
            return Some((*key).clone());
        }
        let index = label(leader, labels::GROUP_INDEX);
        let of_group = pods().find(|(_, pod)| {
            label(pod, labels::GROUP_INDEX) == index
                && label(pod, labels::WORKER_INDEX) == member.to_string()
                && !is_terminating(pod)
        });
        of_group.map(|(key, _)| key.clone())
    }

    /// Returns the UIDs of the deleted leaders, in order.
    pub fn deleted_leaders(&self) -> Vec<&str> {
        let deletions = self.store.log().iter().filter(|commit| {
            let before = commit.before.as_ref();
            let was_live = before.is_some_and(|before| !is_terminating(before));
            let deletions = is_terminating(&commit.object)
                || commit.change == crate::apiserver::Change::Deleted;
            commit.key.kind == Kind::Pod
                && label(&commit.object, labels::WORKER_INDEX) == "0"
                && was_live
                && deletions
        });
        deletions.map(|commit| uid(&commit.object)).collect()
    }
}

/// Returns the key of a pod's ReplicaSet.
fn owning_replica_set(pod: &serde_json::Value) -> Option<Key> {
    let owner = controller(pod)?;
    let name = owner["name"].as_str()?;
    Some(Key::new(Kind::ReplicaSet, "default", name))
}
