//! Performs the writes of Kubernetes controllers, the kubelet and users.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label as names;
use lws_core::plan::outcome::{ErrorKind, Failure};
use serde_json::{Value, json};

use super::{Action, NODES, World, at};
use crate::actors::kubelet::Event;
use crate::actors::user::UserAction;
use crate::actors::{
    autoscaler, controller, garbage, kubelet, label, namespace, number, stateful_set, uid, user,
};
use crate::apiserver::{Cascade, Deletion, Key, Kind, api, str_at};

impl World {
    pub(super) fn stateful_set(&mut self, write: stateful_set::Write) {
        let by = "statefulset-controller";
        match write {
            stateful_set::Write::Create(key, body) => {
                let owner = controller(&body)
                    .and_then(|o| o["name"].as_str())
                    .unwrap_or_default();
                let set = Key::new(Kind::StatefulSet, &key.namespace, owner);
                let is_rejected =
                    key.kind == Kind::Pod && self.active_faults.pods_rejected > self.now;
                let created = if is_rejected {
                    Err(quota_error())
                } else {
                    let body = self.gated(body);
                    api::create(&mut self.store, by, key.clone(), body)
                };
                match created {
                    Ok(_) => {
                        self.failed_creates.remove(&set);
                    }
                    Err(_) => {
                        let of_group = self.store.get(&set).is_some_and(|set| {
                            let is_from_stale_cache =
                                self.history.planned_from_stale_cache.contains(uid(set));
                            let owner = controller(set);
                            !is_from_stale_cache && owner.is_some_and(|o| o["kind"] == "Pod")
                        });
                        let (attempts, until) = self.failed_creates.entry(set).or_default();
                        *attempts += 1;
                        *until = self.now
                            + Duration::from_millis(5)
                                .saturating_mul(1 << (*attempts).min(17))
                                .min(Duration::from_secs(1000));
                        // The manager does not wait for orphans, so conflicts with them are exempt.
                        let holder = self.store.get(&key);
                        let is_owned = holder.is_some_and(|pod| controller(pod).is_some());
                        if !of_group || is_rejected || !is_owned {
                            return;
                        }
                        let at = self.now.as_secs();
                        let all = self
                            .history
                            .failed_creates
                            .entry(key.name.to_string())
                            .or_default();
                        all.retain(|second| second + 60 > at);
                        all.push(at);
                    }
                }
            }
            stateful_set::Write::Delete(key, uid) => {
                self.delete(by, &key, Some(uid), Cascade::Background, None)
            }
            stateful_set::Write::Patch(key, patch) => self.patch(by, &key, false, &patch),
            stateful_set::Write::Status(key, patch) => self.patch(by, &key, true, &patch),
        }
    }

    /// Adds a third-party scheduling gate, as a queueing system would.
    fn gated(&self, mut pod: Value) -> Value {
        // A leader gets its group index from admission only.
        let index = match label(&pod, names::GROUP_INDEX) {
            "" => label(&pod, "apps.kubernetes.io/pod-index"),
            index => index,
        };
        let index = index.parse::<i64>();
        let from = self.setup.gated_from.unwrap_or(i64::MAX);
        if index.is_ok_and(|index| index >= from) {
            pod["spec"]["schedulingGates"] = json!([{"name": "example.com/queue"}]);
        }
        pod
    }

    /// Returns the time at which a terminating pod's containers exit.
    pub(super) fn exit_time(&self, key: &Key) -> Option<Duration> {
        let pod = self.store.get(key)?;
        let removed: Timestamp = str_at(pod, "/metadata/deletionTimestamp")?.parse().ok()?;
        let grace = number(pod, "/metadata/deletionGracePeriodSeconds");
        let deleted = removed - SignedDuration::from_secs(grace);
        let since_start = Duration::try_from(deleted.duration_since(at(Duration::ZERO))).ok()?;
        Some(since_start + Duration::from_secs(self.setup.termination_seconds))
    }

    /// Returns the exit times of all terminating pods.
    pub(super) fn exit_times(&self) -> Vec<Duration> {
        if self.setup.termination_seconds == 0 {
            return Vec::new();
        }
        let pods = self.store.list(Kind::Pod);
        pods.filter_map(|(key, _)| self.exit_time(key)).collect()
    }

    /// Returns the next time at which a container crashes or a ReplicaSet counts a pod as
    /// available.
    pub(super) fn next_pod_timer(&self) -> Option<Duration> {
        let pods = || self.store.list(Kind::Pod).map(|(_, pod)| &**pod);
        let available = self
            .store
            .list(Kind::ReplicaSet)
            .map(|(_, set)| number(set, "/spec/minReadySeconds"))
            .filter(|seconds| *seconds > 0)
            .flat_map(|seconds| pods().filter_map(move |pod| kubelet::available_at(pod, seconds)));
        let times = available.chain(pods().filter_map(kubelet::crash_time));
        let next = times.filter(|time| *time > self.store.now()).min()?;
        Duration::try_from(next.duration_since(at(Duration::ZERO))).ok()
    }

    pub(super) fn collect(&mut self, write: garbage::Write) {
        let by = "garbage-collector";
        match write {
            garbage::Write::Delete(key, uid, cascade) => {
                self.delete(by, &key, Some(uid), cascade, None)
            }
            garbage::Write::Release(key, patch) | garbage::Write::Orphan(key, patch) => {
                self.patch(by, &key, false, &patch);
            }
        }
    }

    pub(super) fn write_namespace(&mut self, write: namespace::Write) {
        let by = "namespace-controller";
        match write {
            namespace::Write::Delete(key, uid) => {
                self.delete(by, &key, Some(uid), Cascade::Background, None);
            }
            namespace::Write::Release(key, patch) => self.patch(by, &key, false, &patch),
        }
    }

    pub(super) fn kubelet(&mut self, key: &Key, event: Event) {
        let node = *self.rng.pick(&NODES).unwrap_or(&"node-a");
        let node = self.place(key, node).unwrap_or(node);
        let patch = self
            .store
            .get(key)
            .and_then(|pod| kubelet::patch(pod, event, node, self.store.now()));
        match patch {
            Some((status, patch)) => self.patch("kubelet", key, status, &patch),
            None => self.store.finish_termination("kubelet", key),
        }
    }

    pub(super) fn autoscaler_actions(&self) -> Vec<(Action, u64)> {
        let Some(work) = self.load else {
            return Vec::new();
        };
        let sets = self.store.list(Kind::LeaderWorkerSet);
        sets.filter_map(|(key, _)| Some((key.clone(), autoscaler::next(&self.store, key, work)?)))
            .map(|(key, replicas)| (Action::Scale(key, replicas), 5))
            .collect()
    }

    pub(super) fn scale(&mut self, key: &Key, replicas: i64) {
        // The object may have been deleted.
        let _ = api::scale(&mut self.store, "autoscaler", key, replicas);
    }

    pub(super) fn set_load(&mut self, groups: i64) {
        self.load = Some(groups);
        // Invalidate the cached actions, which changed without a write.
        self.cached_actions.0 = 0;
    }

    pub(super) fn user_action(&mut self, user_action: UserAction) {
        let demo = user::key(Kind::LeaderWorkerSet, "demo");
        // Random edits are often invalid, so rejections are ignored.
        let _ = match user_action {
            UserAction::Apply(desired) => {
                let created = api::create(&mut self.store, "user", demo, desired.manifest());
                assert!(
                    created.is_ok(),
                    "the scenario's manifest was rejected: {created:?}"
                );
                created
            }
            UserAction::Edit(spec) => api::edit(&mut self.store, &demo, &spec),
            UserAction::Patch(key, patch) => self.store.patch("user", &key, false, &patch),
            UserAction::AdmittedPatch(key, patch) => {
                api::patch(&mut self.store, "user", &key, &patch)
            }
            UserAction::Create(key, body) => api::create(&mut self.store, "user", key, body),
            UserAction::Delete(key, cascade, grace) => {
                return self.delete("user", &key, None, cascade, grace);
            }
            UserAction::Wait(seconds) => {
                self.wait_until = self.now + Duration::from_secs(seconds);
                return;
            }
            UserAction::StallWatch(kind, seconds) => {
                let until = self.now + Duration::from_secs(seconds);
                for manager in self.processes.iter_mut().flatten() {
                    manager.stalled.insert(kind, until);
                }
                return;
            }
            UserAction::Pod(key, event) => return self.kubelet(&key, event),
            UserAction::Group(place, member, fault) => return self.fail_pod(place, member, fault),
            UserAction::CrashManager => return self.kill_leader(),
            UserAction::StopManager => return self.stop_leader(),
            UserAction::RejectPods(seconds) => {
                self.active_faults.pods_rejected = self.now + Duration::from_secs(seconds);
                return;
            }
            UserAction::FailRequests(seconds) => {
                self.active_faults.requests_fail = self.now + Duration::from_secs(seconds);
                return;
            }
            UserAction::SetLoad(groups) => return self.set_load(groups),
            UserAction::SetCapacity(capacity) => {
                return super::gangs::set_capacity(&mut self.store, &capacity);
            }
            UserAction::EditDs(change) => return self.change(&change),
            UserAction::Settle | UserAction::UntilAvailable | UserAction::UntilRolloutStep(_) => {
                return;
            }
        };
    }

    pub(super) fn delete(
        &mut self,
        by: &'static str,
        key: &Key,
        uid: Option<String>,
        cascade: Cascade,
        grace: Option<i64>,
    ) {
        // The object may have been deleted or replaced.
        let _ = self.store.delete(
            by,
            key,
            &Deletion {
                uid,
                version: None,
                cascade,
                grace,
            },
        );
    }

    pub(super) fn patch(&mut self, by: &'static str, key: &Key, status: bool, patch: &Value) {
        // The actor retries after a conflict in a later step.
        let _ = self.store.patch(by, key, status, patch);
    }
}

pub(super) fn quota_error() -> Failure {
    Failure {
        kind: ErrorKind::Rejected,
        message: "exceeded quota".to_owned(),
        retry_after: None,
    }
}
