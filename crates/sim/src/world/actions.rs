//! Enumerates, weights and performs actions.

use std::sync::Arc;

use crate::actors::capacity::Capacity;
use crate::actors::child_lws;
use crate::actors::kubelet::{self, Event};
use crate::actors::user::UserAction;
use crate::actors::{deployment, garbage, namespace, stateful_set};
use crate::apiserver::{Key, Kind};
use crate::invariants::{Violation, WriteContext};
use crate::replica::{ManagerState, RequestState, RunningReconcile, Watch};

use super::leaders::{DEPLOYMENTS, REPLICA_SETS};
use super::{Action, World, at};

impl World {
    pub(super) fn enabled(&mut self) -> Vec<(Arc<Action>, u64)> {
        let is_expired = self.pod_timer.is_some_and(|due| due <= self.now);
        if is_expired || self.cached_actions.0 != self.store.version() {
            self.pod_timer = self.next_pod_timer();
            let all = self.cluster_actions().into_iter();
            let all = all.map(|(action, actor)| (Arc::new(action), actor));
            self.cached_actions = (self.store.version(), all.collect());
        }
        let mut of_managers = Vec::new();
        self.manager_actions(&mut of_managers);
        let of_managers = of_managers.into_iter().filter(|(_, weight)| *weight > 0);
        let mut actions: Vec<_> = of_managers
            .map(|(action, weight)| (Arc::new(action), weight))
            .collect();
        if self.is_server_down() {
            return actions;
        }
        for (action, actor) in &self.cached_actions.1 {
            if !self.is_waiting(action) && !self.is_paused(*actor) {
                actions.push((action.clone(), self.weight(*actor, weight_of(*actor))));
            }
        }
        match self.user_actions.front() {
            Some(UserAction::Settle) | None => {}
            Some(_) if self.now < self.wait_until => {}
            Some(UserAction::UntilAvailable) if !self.is_available() => {}
            Some(UserAction::UntilRolloutStep(rows)) if self.ds_history.steps.len() < *rows => {}
            Some(_) => actions.push((Arc::new(Action::User), 1)),
        }
        self.enforce_lockstep(&mut actions);
        actions
    }

    fn is_paused(&self, actor: u64) -> bool {
        self.active_faults.paused.0 == actor && self.active_faults.paused.1 > self.now
    }

    fn weight(&self, actor: u64, weight: u64) -> u64 {
        if self.is_paused(actor) {
            0
        } else if self.setup.faults.slow && self.is_faulty() && self.starved == actor {
            1
        } else {
            weight * 20
        }
    }

    fn manager_actions(&self, actions: &mut Vec<(Action, u64)>) {
        for (index, process) in self.processes.iter().enumerate() {
            let Some(manager) = process else {
                actions.push((Action::Start(index), self.weight(0, 1)));
                continue;
            };
            let is_stopped = self.is_stopped(index);
            for (position, work) in manager.reconciles.iter().enumerate() {
                if self.can_advance(manager, work, is_stopped) {
                    // A pause does not hold back a request that was sent under the Lease. Leader
                    // election assumes that requests arrive before the Lease expires.
                    let is_in_transit =
                        self.setup.election && matches!(work.request_state, RequestState::Sent(_));
                    let weight = self.weight(2, 6).max(is_in_transit.into());
                    actions.push((Action::Reconcile(index, position), weight));
                }
            }
            if is_stopped {
                continue;
            }
            self.election_actions(index, manager, actions);
            for (kind, watch) in &manager.watches {
                match watch {
                    _ if self.is_stalled(manager, *kind) => {}
                    Watch::Unlisted | Watch::Listing(_) => {
                        actions.push((Action::List(index, *kind), self.weight(1, 4)));
                    }
                    Watch::At(version) if *version < self.store.version() => {
                        actions.push((Action::Deliver(index, *kind), self.weight(1, 4)));
                    }
                    Watch::At(_) => {}
                }
            }
            let has_active_manager = self.processes.iter().flatten().any(|m| m.is_active);
            let is_free = manager.candidate.is_none() && !has_active_manager;
            if !manager.is_active && is_free && manager.is_synced() {
                actions.push((Action::Lead(index), self.weight(0, 2)));
            }
            for controller in self.setup.controllers().controllers.iter().copied() {
                if manager.is_synced() && manager.has_work(controller, self.now) {
                    actions.push((Action::Dequeue(index, controller), self.weight(2, 4)));
                }
            }
        }
    }

    fn election_actions(
        &self,
        index: usize,
        manager: &ManagerState,
        actions: &mut Vec<(Action, u64)>,
    ) {
        let Some(candidate) = &manager.candidate else {
            return;
        };
        let is_cut_off = candidate.needs_server() && self.is_server_down();
        if (candidate.is_due(self.now) || manager.can_release()) && !is_cut_off {
            actions.push((Action::Elect(index), self.weight(2, 6)));
        }
        if candidate.has_pending_event(&self.store) && !self.is_stalled(manager, Kind::Lease) {
            actions.push((Action::DeliverLease(index), self.weight(1, 4)));
        }
    }

    fn is_stalled(&self, manager: &ManagerState, kind: Kind) -> bool {
        let held = manager.stalled.get(&kind);
        self.is_server_down() || held.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a manager process is frozen.
    fn is_stopped(&self, index: usize) -> bool {
        let until = self.active_faults.stopped.get(&index);
        until.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a reconcile can advance. A sent request reaches the API server even if its
    /// process is frozen, but no request is sent after the Lease's write deadline.
    fn can_advance(
        &self,
        manager: &ManagerState,
        work: &RunningReconcile,
        is_stopped: bool,
    ) -> bool {
        let is_sent = matches!(work.request_state, RequestState::Sent(_));
        let is_idle = matches!(work.request_state, RequestState::Idle);
        let waits = work.slow_until > self.now
            || (is_sent && self.is_server_down())
            || (is_stopped && !is_sent);
        !waits && (!is_idle || manager.may_write(self.now))
    }

    /// Returns the possible actions of Kubernetes, each with the index of its actor.
    fn cluster_actions(&self) -> Vec<(Action, u64)> {
        if let Some(ds) = self.ds() {
            return self.enabled_with_ds(&ds);
        }
        let mut actions = self.stateful_set_actions();
        if self.setup.hash {
            actions.extend(self.deployment_actions());
        }
        actions.extend(self.garbage_collector_actions());
        actions.extend(self.scheduler_actions());
        actions.extend(self.autoscaler_actions());
        actions.extend(self.node_actions());
        actions.extend(
            namespace::next(&self.store)
                .into_iter()
                .map(|write| (Action::Namespace(write), 4)),
        );
        for (key, pod) in self.store.list(Kind::Pod) {
            let binds = |event: &Event| *event == Event::Bind && self.setup.gangs.is_some();
            if let Some(event) = kubelet::next(pod).filter(|event| !binds(event)) {
                actions.push((Action::Kubelet(key.clone(), event), 5));
            }
        }
        actions
    }

    pub(super) fn stateful_set_actions(&self) -> Vec<(Action, u64)> {
        let sets = self.store.list(Kind::StatefulSet);
        sets.filter_map(|(key, _)| {
            stateful_set::next(&self.store, key, self.setup.max_unavailable_gate)
        })
        .map(|write| (Action::StatefulSet(write), 3))
        .collect()
    }

    pub(super) fn garbage_collector_actions(&self) -> Vec<(Action, u64)> {
        let alive = garbage::by_uid(&self.store);
        let all = self.store.all();
        all.filter_map(|(key, object)| garbage::next(&self.store, &alive, key, object))
            .map(|write| (Action::Collect(write), 4))
            .collect()
    }

    /// Returns whether an action is delayed by backoff, termination time, capacity or a node
    /// outage.
    fn is_waiting(&self, action: &Action) -> bool {
        if self.waits_for_node(action) || self.lacks_capacity(action) {
            return true;
        }
        if let Action::Kubelet(key, Event::Restart) = action {
            let due = self.store.get(key).and_then(|pod| kubelet::crash_time(pod));
            return due.is_some_and(|due| due > self.store.now());
        }
        if let Action::Kubelet(key, Event::Exit) = action {
            return self.exit_time(key).is_some_and(|end| end > self.now);
        }
        if let Action::Child(_, child_lws::Operation::CreateLeader(_)) = action {
            return self.active_faults.pods_rejected > self.now;
        }
        if let Action::Deployment(deployment::Write::Generate(_, body)) = action {
            return self.is_backing_off(body);
        }
        let Action::StatefulSet(stateful_set::Write::Create(key, body)) = action else {
            return false;
        };
        // Backoff delays only pods. An updated StatefulSet gets its new revision immediately.
        if key.kind != Kind::Pod {
            return false;
        }
        let owner = crate::actors::controller(body).and_then(|o| o["name"].as_str());
        let set = Key::new(Kind::StatefulSet, &key.namespace, owner.unwrap_or_default());
        self.failed_creates
            .get(&set)
            .is_some_and(|(_, until)| *until > self.now)
    }

    fn is_available(&self) -> bool {
        let mut sets = self
            .store
            .list(Kind::DisaggregatedSet)
            .chain(self.store.list(Kind::LeaderWorkerSet));
        sets.next()
            .is_some_and(|(_, set)| kubelet::is_condition_true(set, "Available"))
    }

    fn lacks_capacity(&self, action: &Action) -> bool {
        let capacity = self.setup.capacity;
        match action {
            Action::Kubelet(_, Event::Bind) => !capacity.binds(&self.store),
            Action::Child(_, child_lws::Operation::CreateLeader(_)) => {
                !capacity.admits(&self.store)
            }
            Action::StatefulSet(stateful_set::Write::Create(key, _))
            | Action::Deployment(deployment::Write::Generate(key, _)) => {
                key.kind == Kind::Pod && !capacity.admits(&self.store)
            }
            _ => false,
        }
    }

    pub(super) fn perform(&mut self, action: Action) -> Result<(), Violation> {
        match action {
            Action::Deliver(index, kind) => self.deliver(index, kind),
            Action::List(index, kind) => self.list(index, kind),
            Action::Dequeue(index, controller) => return self.dequeue(index, controller),
            Action::Reconcile(index, work) => return self.work(index, work),
            Action::Start(index) => {
                let behind = if self.is_faulty() && self.rng.chance(self.setup.faults.stale_lists) {
                    self.rng.below(50)
                } else {
                    0
                };
                self.first_lists_behind = self.first_lists_behind.max(behind);
                self.start(index);
            }
            Action::Elect(index) => return self.elect(index),
            Action::DeliverLease(index) => self.deliver_lease(index),
            Action::Lead(index) => {
                let now = self.now;
                if let Some(manager) = self.process(index) {
                    manager.lead(now);
                }
            }
            Action::StatefulSet(write) => self.stateful_set(write),
            Action::Deployment(write) => self.leaders(write),
            Action::Collect(write) => self.collect(write),
            Action::Namespace(write) => self.write_namespace(write),
            Action::Kubelet(key, event) => self.kubelet(&key, event),
            Action::Child(key, step) => {
                let is_bound = self.setup.capacity == Capacity::Unlimited;
                child_lws::perform(&mut self.store, &key, step, is_bound, at(self.now));
            }
            Action::Schedule(step) => self.schedule(step),
            Action::Release(key, patch) => self.release(&key, &patch),
            Action::Scale(key, replicas) => self.scale(&key, replicas),
            Action::Evict(key) => self.evict(&key),
            Action::User => {
                if let Some(user_action) = self.user_actions.pop_front() {
                    self.user_action(user_action);
                }
            }
        }
        self.check_commits(&WriteContext::default())
    }
}

/// Returns the relative probability of an actor's actions.
fn weight_of(actor: u64) -> u64 {
    match actor {
        DEPLOYMENTS | REPLICA_SETS => 3,
        actor => 6_u64.saturating_sub(actor),
    }
}
