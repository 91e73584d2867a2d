//! Injects random faults between steps, with the probabilities in [`Faults`].

use std::time::Duration;

use jiff::SignedDuration;
use serde_json::Value;

use super::World;
use crate::actors::user::{UserAction, random_hash_edit, random_ordinal_edit};
use crate::actors::{ds_user, kubelet, label};
use crate::apiserver::{Cascade, Key, Kind};
use crate::invariants::{Violation, WriteContext};
use crate::replica::Watch;
use crate::world::Faults;

impl World {
    /// Chooses and injects the random faults of one step.
    pub(super) fn inject_faults(&mut self) -> Result<(), Violation> {
        let faults = self.setup.faults.clone();
        let index = usize::try_from(self.rng.u64(..self.processes.len() as u64)).unwrap_or(0);
        let kind = self.rng.choose(&self.setup.watched());
        let now = self.now;
        if self.rng.random_bool(faults.crash) {
            self.crash(index);
        }
        if self.rng.random_bool(faults.lag) {
            let until = self.now + Duration::from_millis(20 * self.rng.u64(..3000));
            if let Some(manager) = self.process(index) {
                manager.stalled.insert(kind, until);
            }
        }
        // The relist may fail for a while, as with a 403 or 404 response.
        let is_rejected = self.rng.random_bool(0.3);
        if self.rng.random_bool(faults.disconnect)
            && let Some(manager) = self.process(index)
            && manager.is_synced()
        {
            manager.watches.insert(kind, Watch::Unlisted);
            if is_rejected {
                manager.stalled.insert(kind, now + Duration::from_secs(30));
            }
        }
        if self.rng.random_bool(faults.hang)
            && let Some(manager) = self.process(index)
        {
            manager.stalled.insert(kind, now + Duration::from_secs(300));
        }
        if self.setup.election {
            self.inject_election_faults(index, &faults);
        } else if self.rng.random_bool(faults.two_leaders) {
            if let Some(manager) = self.process(index)
                && manager.is_synced()
                && !manager.is_active
            {
                manager.lead(now);
                self.history.writes_may_repeat = true;
            }
        } else if self.rng.random_bool(faults.two_leaders * 5.0) {
            self.stop_duplicate_manager();
        }
        self.inject_lasting_faults(&faults)?;
        if self.rng.random_bool(faults.pod_failure) {
            self.pod_failure();
        }
        if self.rng.random_bool(faults.tampering) {
            self.delete_random_child();
        }
        if self.rng.random_bool(faults.edit) {
            self.edit();
        }
        if self.load.is_some() && self.rng.random_bool(0.01) {
            let groups = self.rng.i64(0..=4);
            self.set_load(groups);
        }
        self.inject_gang_faults(&faults);
        self.check_commits(&WriteContext::default())
    }

    /// Suspends or shuts down a manager, or disrupts its Lease watch.
    fn inject_election_faults(&mut self, index: usize, faults: &Faults) {
        let now = self.now;
        if self.rng.random_bool(faults.two_leaders) {
            let until = now + Duration::from_secs(5 + self.rng.u64(..55));
            self.active_faults.frozen.insert(index, until);
        }
        if self.rng.random_bool(faults.two_leaders) {
            self.shut_down_active_manager();
        }
        let lags = self.rng.random_bool(faults.lag);
        let until = now + Duration::from_millis(20 * self.rng.u64(..3000));
        let disconnects = self.rng.random_bool(faults.disconnect);
        let Some(manager) = self.process(index) else {
            return;
        };
        if lags {
            manager.stalled.insert(Kind::Lease, until);
        }
        if let Some(candidate) = manager.candidate.as_mut().filter(|_| disconnects) {
            candidate.disconnect_watch(now);
        }
    }

    /// Injects the cluster-wide faults that last for a period, such as an API server outage.
    fn inject_lasting_faults(&mut self, faults: &Faults) -> Result<(), Violation> {
        if self.rng.random_bool(faults.server_restart) && !self.is_server_down() {
            self.restart_server()?;
        }
        if self.rng.random_bool(faults.reject_pods) {
            self.active_faults.pods_rejected = self.now + Duration::from_secs(self.rng.u64(..120));
        }
        if self.rng.random_bool(faults.clock) {
            let seconds = self.rng.choose(&[-3600, -5, 0, 5, 3600]);
            self.active_faults.clock_skew = SignedDuration::from_secs(seconds);
            self.history.clock_jumped = true;
        }
        if faults.node_outage > 0.0 && self.rng.random_bool(faults.node_outage) {
            let pod = self.choose_object(|kind, _| kind == Kind::Pod);
            let seconds = self.rng.u64(..900);
            if let Some(pod) = pod {
                self.start_node_outage(&pod, seconds);
            }
        }
        if self.rng.random_bool(faults.pause) {
            let until = self.now + Duration::from_secs(self.rng.u64(..600));
            self.active_faults.paused = (self.rng.choose(self.setup.actors()), until);
        }
        Ok(())
    }

    /// Picks a random object that matches a filter.
    pub(super) fn choose_object(&mut self, filter: impl Fn(Kind, &Value) -> bool) -> Option<Key> {
        let all = self.store.all();
        let matching: Vec<_> = all
            .filter(|(key, object)| filter(key.kind, object))
            .collect();
        self.rng.try_choose(&matching).map(|&(key, _)| key.clone())
    }

    fn pod_failure(&mut self) {
        if let Some(key) = self.choose_object(|kind, _| kind == Kind::Pod)
            && let Some(pod) = self.store.get(&key)
            && let Some(&event) = self.rng.try_choose(kubelet::failures(pod))
        {
            self.kubelet(&key, event);
        }
    }

    /// Deletes a random child object with a random propagation policy.
    fn delete_random_child(&mut self) {
        if self.setup.ds.is_some() {
            return self.inject_ds_child_fault();
        }
        let Some(key) = self.choose_object(|kind, object| {
            kind != Kind::ControllerRevision
                && !label(object, lws_api::names::label::NAME).is_empty()
        }) else {
            return;
        };
        let cascade = match (key.kind, self.rng.u64(..4)) {
            (Kind::Pod, _) | (_, 0 | 1) => Cascade::Background,
            (_, 2) => Cascade::Foreground,
            (_, _) => Cascade::Orphan,
        };
        let grace = (key.kind == Kind::Pod && self.rng.random_bool(0.4)).then_some(0);
        self.delete("chaos", &key, cascade, grace);
    }

    /// Applies a random edit to the spec.
    fn edit(&mut self) {
        let edit = if self.setup.ds.is_some() {
            UserAction::EditDs(ds_user::DsEdit::random(&mut self.rng))
        } else if self.setup.hash_identity {
            random_hash_edit(&mut self.rng)
        } else {
            self.scheduling_edit()
                .unwrap_or_else(|| random_ordinal_edit(&mut self.rng))
        };
        self.user_action(edit);
    }
}
