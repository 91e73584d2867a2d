//! The actions of the scheduler, and the faults and checks of runs with gang scheduling.

use serde_json::json;

use super::{Action, Actor, NODES, World};
use crate::actors::scheduler::{self, Operation};
use crate::actors::user::{self, NodeCapacity, UserAction};
use crate::actors::{Write, external_edits};
use crate::apiserver::{Commit, Key, Kind, Store};
use crate::invariants::{Violation, WriteContext, gang};
use crate::world::Faults;

/// Sets the number of pods that each node can hold.
pub(super) fn set_capacity(store: &mut Store, capacity: &NodeCapacity) {
    for (name, capacity) in NODES.iter().zip(capacity) {
        let key = Key::new(Kind::Node, "", name);
        let status = json!({"status": {"allocatable": {"pods": capacity}}});
        // Nodes are never deleted.
        let _ = store.patch_status("kubelet", &key, &status);
    }
}

impl World {
    pub(super) fn scheduler_actions(&self) -> Vec<(Action, Actor)> {
        if self.setup.node_capacity.is_some() {
            let steps = scheduler::next_without_gangs(&self.store).into_iter();
            return steps
                .map(|step| (Action::Schedule(step), Actor::Kubelet))
                .collect();
        }
        if self.setup.gangs.is_none() {
            return Vec::new();
        }
        let mut actions = Vec::new();
        for step in scheduler::next(&self.store, &self.reservations) {
            actions.push((Action::Schedule(step), Actor::Kubelet));
        }
        for write in scheduler::finalizer_removals(&self.store) {
            let action = Action::Write("podgroup-protection", write);
            actions.push((action, Actor::GarbageCollector));
        }
        actions
    }

    pub(super) fn schedule(&mut self, step: Operation) {
        let by = "scheduler";
        // The scheduler retries after a conflict in a later step.
        let _ = match step {
            Operation::Reserve(group, placements) => {
                self.gang_history.scheduled.extend(group);
                self.reservations.add(placements);
                // Invalidate the cached actions, which changed without a write.
                self.cached_actions.0 = 0;
                return;
            }
            Operation::Bind(key, node) => {
                let bound = json!({"spec": {"nodeName": node}});
                let response = self.store.patch(by, &key, &bound);
                self.reservations.prune(&self.store);
                response
            }
            Operation::Place(key, node) => {
                let _ = self
                    .store
                    .patch(by, &key, &json!({"spec": {"nodeName": node}}));
                return self.report_scheduling(&key);
            }
            Operation::Reject(key) => return self.report_scheduling(&key),
            Operation::UpdateStatus(key, status) => self.store.patch_status(by, &key, &status),
        };
    }

    /// Sets the condition `PodScheduled` of a pod that the scheduler has just tried to place.
    fn report_scheduling(&mut self, key: &Key) {
        if let Some(pod) = self.store.get(key) {
            let status = scheduler::scheduled_status(&self.store, pod);
            self.write("scheduler", Write::Status(key.clone(), status));
        }
    }

    /// Sets the node capacity that applies once fault injection has ended.
    pub(super) fn apply_final_capacity(&mut self) {
        if let Some(capacity) = self.setup.gangs.and_then(|config| config.final_capacity) {
            set_capacity(&mut self.store, &capacity);
        }
    }

    /// Changes node capacity and edits scheduling objects at random.
    pub(super) fn inject_gang_faults(&mut self, faults: &Faults) {
        let Some(config) = self.setup.gangs else {
            return;
        };
        if config.capacity_changes && self.rng.random_bool(0.008) {
            let capacity = [(); 3].map(|()| self.rng.i64(0..=6));
            set_capacity(&mut self.store, &capacity);
        }
        if config.external_edits
            && self.rng.random_bool(faults.tampering / 2.0)
            && let Some((key, patch)) = external_edits::tamper(&self.store, &mut self.rng)
        {
            // Random edits are often invalid, so rejections are ignored.
            let _ = self.store.patch("chaos", &key, &patch);
        }
    }

    /// Generates an edit that affects gang scheduling, with a probability of 25%.
    pub(super) fn scheduling_edit(&mut self) -> Option<UserAction> {
        if self.setup.gangs.is_none() || !self.rng.random_bool(0.25) {
            return None;
        }
        let lws = self.store.get(&user::demo())?;
        Some(UserAction::Edit(external_edits::edit(lws, &mut self.rng)))
    }

    pub(super) fn check_gang_commit(
        &mut self,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        if self.setup.gangs.is_none() {
            return Ok(());
        }
        gang::check_commit(
            &self.store,
            &mut self.gang_history,
            &self.history,
            commit,
            context,
        )
    }
}
