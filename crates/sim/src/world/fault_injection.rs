//! Injects random faults between steps.

use std::time::Duration;

use jiff::SignedDuration;
use serde_json::json;

use super::World;
use crate::actors::ds_user;
use crate::actors::kubelet::{self, Event};
use crate::actors::label;
use crate::actors::user::{UserAction, random_hash_edit};
use crate::apiserver::{Cascade, Key, Kind};
use crate::invariants::{Violation, WriteContext};
use crate::replica::Watch;
use crate::world::Faults;

impl World {
    /// Draws the faults of one step.
    pub(super) fn inject_faults(&mut self) -> Result<(), Violation> {
        let faults = self.setup.faults.clone();
        let index = usize::try_from(self.rng.below(self.processes.len() as u64)).unwrap_or(0);
        let kind = *self
            .rng
            .pick(self.setup.controllers().watched)
            .unwrap_or(&Kind::Pod);
        let now = self.now;
        if self.rng.chance(faults.crash) {
            self.crash(index);
        }
        if self.rng.chance(faults.lag) {
            let until = self.now + Duration::from_millis(20 * self.rng.below(3000));
            if let Some(manager) = self.process(index) {
                manager.stalled.insert(kind, until);
            }
        }
        // The relist may fail for a while, as with a 403 or 404 response.
        let is_rejected = self.rng.chance(300);
        if self.rng.chance(faults.disconnect)
            && let Some(manager) = self.process(index)
            && manager.is_synced()
        {
            manager.watches.insert(kind, Watch::Unlisted);
            if is_rejected {
                manager.stalled.insert(kind, now + Duration::from_secs(30));
            }
        }
        if self.rng.chance(faults.hang)
            && let Some(manager) = self.process(index)
        {
            manager.stalled.insert(kind, now + Duration::from_secs(300));
        }
        if self.setup.election {
            self.disturb_election(index, &faults);
        } else if self.rng.chance(faults.two_leaders) {
            if let Some(manager) = self.process(index)
                && manager.is_synced()
                && !manager.is_active
            {
                manager.lead(now);
                self.history.may_repeat = true;
            }
        } else if self.rng.chance(faults.two_leaders * 5) {
            self.one_leader();
        }
        self.inject_lasting_faults(&faults)?;
        if self.rng.chance(faults.pod_failure) {
            self.pod_failure();
        }
        if self.rng.chance(faults.tampering) {
            self.delete_random_child();
        }
        if self.rng.chance(faults.edit) {
            self.edit();
        }
        if self.load.is_some() && self.rng.chance(10) {
            let groups = i64::try_from(self.rng.below(5)).unwrap_or(0);
            self.set_load(groups);
        }
        self.disturb_gangs(&faults);
        self.check_commits(&WriteContext::default())
    }

    /// Freezes or shuts down a manager, or disrupts its Lease watch.
    fn disturb_election(&mut self, index: usize, faults: &Faults) {
        let now = self.now;
        if self.rng.chance(faults.two_leaders) {
            let until = now + Duration::from_secs(5 + self.rng.below(55));
            self.active_faults.stopped.insert(index, until);
        }
        if self.rng.chance(faults.two_leaders) {
            self.stop_leader();
        }
        let lags = self.rng.chance(faults.lag);
        let until = now + Duration::from_millis(20 * self.rng.below(3000));
        let breaks = self.rng.chance(faults.disconnect);
        let Some(manager) = self.process(index) else {
            return;
        };
        if lags {
            manager.stalled.insert(Kind::Lease, until);
        }
        if let Some(candidate) = manager.candidate.as_mut().filter(|_| breaks) {
            candidate.disconnect_watch(now);
        }
    }

    fn inject_lasting_faults(&mut self, faults: &Faults) -> Result<(), Violation> {
        if self.rng.chance(faults.server_restart) && !self.is_server_down() {
            self.restart_server()?;
        }
        if self.rng.chance(faults.reject_pods) {
            self.active_faults.pods_rejected = self.now + Duration::from_secs(self.rng.below(120));
        }
        if self.rng.chance(faults.clock) {
            let steps = [-3600, -5, 0, 5, 3600];
            let seconds = self.rng.pick(&steps).copied().unwrap_or_default();
            self.active_faults.clock_skew = SignedDuration::from_secs(seconds);
            self.history.clock_stepped = true;
        }
        if faults.node_outage > 0 && self.rng.chance(faults.node_outage) {
            let pods: Vec<Key> = self
                .store
                .list(Kind::Pod)
                .map(|(key, _)| key.clone())
                .collect();
            let pod = self.rng.pick(&pods).cloned();
            let seconds = self.rng.below(900);
            if let Some(pod) = pod {
                self.start_node_outage(&pod, seconds);
            }
        }
        if self.rng.chance(faults.pause) {
            let until = self.now + Duration::from_secs(self.rng.below(600));
            self.active_faults.paused = (self.rng.below(self.setup.actors()), until);
        }
        Ok(())
    }

    fn pod_failure(&mut self) {
        let pods: Vec<(Key, &'static [Event])> = self
            .store
            .list(Kind::Pod)
            .map(|(key, pod)| (key.clone(), kubelet::failures(pod)))
            .collect();
        let Some((key, events)) = self.rng.pick(&pods).cloned() else {
            return;
        };
        if let Some(event) = self.rng.pick(events).copied() {
            self.kubelet(&key, event);
        }
    }

    /// Deletes a random child object with a random propagation policy.
    fn delete_random_child(&mut self) {
        if self.ds().is_some() {
            return self.disturb_ds_children();
        }
        let targets: Vec<Key> = self
            .store
            .all()
            .filter(|(key, object)| {
                !label(object, lws_api::names::label::NAME).is_empty()
                    && key.kind != Kind::ControllerRevision
            })
            .map(|(key, _)| key.clone())
            .collect();
        let Some(key) = self.rng.pick(&targets).cloned() else {
            return;
        };
        let cascade = match (key.kind, self.rng.below(4)) {
            (Kind::Pod, _) | (_, 0 | 1) => Cascade::Background,
            (_, 2) => Cascade::Foreground,
            (_, _) => Cascade::Orphan,
        };
        let grace = (key.kind == Kind::Pod && self.rng.chance(400)).then_some(0);
        self.delete("chaos", &key, None, cascade, grace);
    }

    /// Applies a random edit to the spec.
    pub(super) fn edit(&mut self) {
        if self.ds().is_some() {
            let change = ds_user::DsEdit::random(&mut self.rng);
            return self.change(&change);
        }
        if self.setup.hash {
            let user_action = random_hash_edit(&mut self.rng);
            return self.user_action(user_action);
        }
        if self.edit_gangs() {
            return;
        }
        let spec = match self.rng.below(6) {
            0 | 1 => json!({"replicas": self.rng.below(4)}),
            2 => {
                let image = *self.rng.pick(&["v1", "v2", "v3"]).unwrap_or(&"v1");
                json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [{"name": "main", "image": image}]}}}})
            }
            3 => json!({"leaderWorkerTemplate": {"size": 1 + self.rng.below(3)}}),
            4 => {
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": self.rng.below(3), "maxUnavailable": 1 + self.rng.below(2)}}})
            }
            _ => {
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": self.rng.below(3)}}})
            }
        };
        self.user_action(UserAction::Edit(spec));
    }
}
