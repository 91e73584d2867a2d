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
        let index = usize::try_from(self.random.below(self.processes.len() as u64)).unwrap_or(0);
        let kind = *self
            .random
            .pick(self.setup.controllers().watched)
            .unwrap_or(&Kind::Pod);
        let now = self.now;
        if self.random.chance(faults.crash) {
            self.crash(index);
        }
        if self.random.chance(faults.lag) {
            let until = self.now + Duration::from_millis(20 * self.random.below(3000));
            if let Some(memory) = self.process(index) {
                memory.held.insert(kind, until);
            }
        }
        // The relist may fail for a while, as with a 403 or 404 response.
        let is_refused = self.random.chance(300);
        if self.random.chance(faults.cut)
            && let Some(memory) = self.process(index)
            && memory.is_synced()
        {
            memory.watches.insert(kind, Watch::Unlisted);
            if is_refused {
                memory.held.insert(kind, now + Duration::from_secs(30));
            }
        }
        if self.random.chance(faults.hang)
            && let Some(memory) = self.process(index)
        {
            memory.held.insert(kind, now + Duration::from_secs(300));
        }
        if self.setup.election {
            self.disturb_election(index, &faults);
        } else if self.random.chance(faults.two_leaders) {
            if let Some(memory) = self.process(index)
                && memory.is_synced()
                && !memory.leads
            {
                memory.lead(now);
                self.history.may_repeat = true;
            }
        } else if self.random.chance(faults.two_leaders * 5) {
            self.one_leader();
        }
        self.inject_lasting_faults(&faults)?;
        if self.random.chance(faults.pod_failure) {
            self.pod_failure();
        }
        if self.random.chance(faults.monkey) {
            self.monkey();
        }
        if self.random.chance(faults.edit) {
            self.edit();
        }
        if self.work.is_some() && self.random.chance(10) {
            let groups = i64::try_from(self.random.below(5)).unwrap_or(0);
            self.bring_work(groups);
        }
        self.disturb_gangs(&faults);
        self.check_commits(&WriteContext::default())
    }

    /// Freezes or shuts down a manager, or disrupts its Lease watch.
    fn disturb_election(&mut self, index: usize, faults: &Faults) {
        let now = self.now;
        if self.random.chance(faults.two_leaders) {
            let until = now + Duration::from_secs(5 + self.random.below(55));
            self.active_faults.stopped.insert(index, until);
        }
        if self.random.chance(faults.two_leaders) {
            self.stop_leader();
        }
        let lags = self.random.chance(faults.lag);
        let until = now + Duration::from_millis(20 * self.random.below(3000));
        let breaks = self.random.chance(faults.cut);
        let Some(memory) = self.process(index) else {
            return;
        };
        if lags {
            memory.held.insert(Kind::Lease, until);
        }
        if let Some(candidate) = memory.candidate.as_mut().filter(|_| breaks) {
            candidate.lose_sight(now);
        }
    }

    fn inject_lasting_faults(&mut self, faults: &Faults) -> Result<(), Violation> {
        if self.random.chance(faults.server_restart) && !self.is_server_down() {
            self.restart_server()?;
        }
        if self.random.chance(faults.refuse_pods) {
            self.active_faults.pods_refused =
                self.now + Duration::from_secs(self.random.below(120));
        }
        if self.random.chance(faults.clock) {
            let steps = [-3600, -5, 0, 5, 3600];
            let seconds = self.random.pick(&steps).copied().unwrap_or_default();
            self.active_faults.clock_off = SignedDuration::from_secs(seconds);
            self.history.clock_stepped = true;
        }
        if faults.node_outage > 0 && self.random.chance(faults.node_outage) {
            let pods: Vec<Key> = self
                .store
                .list(Kind::Pod)
                .map(|(key, _)| key.clone())
                .collect();
            let pod = self.random.pick(&pods).cloned();
            let seconds = self.random.below(900);
            if let Some(pod) = pod {
                self.lose_node_of(&pod, seconds);
            }
        }
        if self.random.chance(faults.pause) {
            let until = self.now + Duration::from_secs(self.random.below(600));
            self.active_faults.paused = (self.random.below(self.setup.actors()), until);
        }
        Ok(())
    }

    fn pod_failure(&mut self) {
        let pods: Vec<(Key, &'static [Event])> = self
            .store
            .list(Kind::Pod)
            .map(|(key, pod)| (key.clone(), kubelet::failures(pod)))
            .collect();
        let Some((key, events)) = self.random.pick(&pods).cloned() else {
            return;
        };
        if let Some(event) = self.random.pick(events).copied() {
            self.kubelet(&key, event);
        }
    }

    /// Deletes a random child object with a random propagation policy.
    fn monkey(&mut self) {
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
        let Some(key) = self.random.pick(&targets).cloned() else {
            return;
        };
        let cascade = match (key.kind, self.random.below(4)) {
            (Kind::Pod, _) | (_, 0 | 1) => Cascade::Background,
            (_, 2) => Cascade::Foreground,
            (_, _) => Cascade::Orphan,
        };
        let grace = (key.kind == Kind::Pod && self.random.chance(400)).then_some(0);
        self.delete("chaos", &key, None, cascade, grace);
    }

    /// Applies a random edit to the spec.
    pub(super) fn edit(&mut self) {
        if self.ds().is_some() {
            let change = ds_user::DsEdit::random(&mut self.random);
            return self.change(&change);
        }
        if self.setup.hash {
            let user_action = random_hash_edit(&mut self.random);
            return self.user_action(user_action);
        }
        if self.edit_gangs() {
            return;
        }
        let spec = match self.random.below(6) {
            0 | 1 => json!({"replicas": self.random.below(4)}),
            2 => {
                let image = *self.random.pick(&["v1", "v2", "v3"]).unwrap_or(&"v1");
                json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [{"name": "main", "image": image}]}}}})
            }
            3 => json!({"leaderWorkerTemplate": {"size": 1 + self.random.below(3)}}),
            4 => {
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": self.random.below(3), "maxUnavailable": 1 + self.random.below(2)}}})
            }
            _ => {
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": self.random.below(3)}}})
            }
        };
        self.user_action(UserAction::Edit(spec));
    }
}
