//! Enumerates, weights and performs actions.

use std::sync::Arc;

use crate::actors::capacity::Capacity;
use crate::actors::child_lws;
use crate::actors::kubelet::{self, Event};
use crate::actors::user::UserAction;
use crate::actors::{deployment, garbage, namespace, stateful_set};
use crate::apiserver::{Key, Kind};
use crate::invariants::{Violation, WriteContext};
use crate::replica::{Flight, ManagerState, Watch, Work};

use super::leaders::{DEPLOYMENTS, REPLICA_SETS};
use super::{Action, World, at};

impl World {
    pub(super) fn enabled(&mut self) -> Vec<(Arc<Action>, u64)> {
        if self.cluster.0 != self.store.version() {
            let all = self.enabled_of_cluster().into_iter();
            let all = all.map(|(action, actor)| (Arc::new(action), actor));
            self.cluster = (self.store.version(), all.collect());
        }
        let mut ours = Vec::new();
        self.enabled_of_ours(&mut ours);
        let ours = ours.into_iter().filter(|(_, weight)| *weight > 0);
        let mut actions: Vec<_> = ours
            .map(|(action, weight)| (Arc::new(action), weight))
            .collect();
        if self.is_server_down() {
            return actions;
        }
        for (action, actor) in &self.cluster.1 {
            if !self.is_waiting(action) && !self.is_paused(*actor) {
                actions.push((action.clone(), self.weight(*actor, weight_of(*actor))));
            }
        }
        match self.user_actions.front() {
            Some(UserAction::Settle) | None => {}
            Some(_) if self.now < self.wait_until => {}
            Some(UserAction::UntilAvailable) if !self.is_available() => {}
            Some(UserAction::UntilRolloutStep(rows)) if self.ds_history.steps.len() < *rows => {}
            Some(_) => actions.push((Arc::new(Action::UserAction), 1)),
        }
        self.be_patient(&mut actions);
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

    fn enabled_of_ours(&self, actions: &mut Vec<(Action, u64)>) {
        for (index, process) in self.processes.iter().enumerate() {
            let Some(memory) = process else {
                actions.push((Action::Start(index), self.weight(0, 1)));
                continue;
            };
            let is_stopped = self.is_stopped(index);
            for (position, work) in memory.works.iter().enumerate() {
                if self.goes_on(memory, work, is_stopped) {
                    actions.push((Action::Work(index, position), self.weight(2, 6)));
                }
            }
            if is_stopped {
                continue;
            }
            self.enabled_of_election(index, memory, actions);
            for (kind, watch) in &memory.watches {
                match watch {
                    _ if self.is_held(memory, *kind) => {}
                    Watch::Unlisted | Watch::Listing(_) => {
                        actions.push((Action::List(index, *kind), self.weight(1, 4)));
                    }
                    Watch::At(version) if *version < self.store.version() => {
                        actions.push((Action::Deliver(index, *kind), self.weight(1, 4)));
                    }
                    Watch::At(_) => {}
                }
            }
            let somebody_leads = self.processes.iter().flatten().any(|m| m.leads);
            let is_free = memory.candidate.is_none() && !somebody_leads;
            if !memory.leads && is_free && memory.is_synced() {
                actions.push((Action::Lead(index), self.weight(0, 2)));
            }
            for controller in self.setup.controllers().controllers.iter().copied() {
                if memory.is_synced() && memory.has_work(controller, self.now) {
                    actions.push((Action::Take(index, controller), self.weight(2, 4)));
                }
            }
        }
    }

    fn enabled_of_election(
        &self,
        index: usize,
        memory: &ManagerState,
        actions: &mut Vec<(Action, u64)>,
    ) {
        let Some(candidate) = &memory.candidate else {
            return;
        };
        let is_cut_off = candidate.needs_server() && self.is_server_down();
        if (candidate.is_due(self.now) || memory.can_leave()) && !is_cut_off {
            actions.push((Action::Elect(index), self.weight(2, 6)));
        }
        if candidate.has_news(&self.store) && !self.is_held(memory, Kind::Lease) {
            actions.push((Action::SeeLease(index), self.weight(1, 4)));
        }
    }

    fn is_held(&self, memory: &ManagerState, kind: Kind) -> bool {
        let held = memory.held.get(&kind);
        self.is_server_down() || held.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a manager process is frozen.
    fn is_stopped(&self, index: usize) -> bool {
        let until = self.active_faults.stopped.get(&index);
        until.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a reconcile can advance. A sent request reaches the API server even if its
    /// process is frozen, but no request is sent after the Lease's write deadline.
    fn goes_on(&self, memory: &ManagerState, work: &Work, is_stopped: bool) -> bool {
        let is_sent = matches!(work.flight, Flight::Sent(_));
        let is_idle = matches!(work.flight, Flight::Idle);
        let waits = work.slow_until > self.now
            || (is_sent && self.is_server_down())
            || (is_stopped && !is_sent);
        !waits && (!is_idle || memory.may_write(self.now))
    }

    /// Returns the possible actions of Kubernetes, each with the index of its actor.
    fn enabled_of_cluster(&self) -> Vec<(Action, u64)> {
        if let Some(ds) = self.ds() {
            return self.enabled_with_ds(&ds);
        }
        let mut actions = self.moves_of_stateful_sets();
        if self.setup.hash {
            actions.extend(self.moves_of_leaders());
        }
        actions.extend(self.moves_of_collector());
        actions.extend(self.moves_of_scheduler());
        actions.extend(self.moves_of_autoscaler());
        actions.extend(self.moves_of_nodes());
        actions.extend(
            namespace::next(&self.store)
                .into_iter()
                .map(|write| (Action::Empty(write), 4)),
        );
        for (key, pod) in self.store.list(Kind::Pod) {
            let binds = |event: &Event| *event == Event::Bind && self.setup.gangs.is_some();
            if let Some(event) = kubelet::next(pod).filter(|event| !binds(event)) {
                actions.push((Action::Kubelet(key.clone(), event), 5));
            }
        }
        actions
    }

    pub(super) fn moves_of_stateful_sets(&self) -> Vec<(Action, u64)> {
        let sets = self.store.list(Kind::StatefulSet);
        sets.filter_map(|(key, _)| {
            stateful_set::next(&self.store, key, self.setup.max_unavailable_gate)
        })
        .map(|write| (Action::Sets(write), 3))
        .collect()
    }

    pub(super) fn moves_of_collector(&self) -> Vec<(Action, u64)> {
        let alive = garbage::by_uid(&self.store);
        let all = self.store.all();
        all.filter_map(|(key, object)| garbage::next(&self.store, &alive, key, object))
            .map(|write| (Action::Collect(write), 4))
            .collect()
    }

    /// Returns whether an action is delayed by backoff, termination time, capacity or a node
    /// outage.
    fn is_waiting(&self, action: &Action) -> bool {
        if self.is_out_of_reach(action) || self.lacks_capacity(action) {
            return true;
        }
        if let Action::Kubelet(key, Event::End) = action {
            return self.end_of_pod(key).is_some_and(|end| end > self.now);
        }
        if let Action::Child(_, child_lws::Move::Raise(_)) = action {
            return self.active_faults.pods_refused > self.now;
        }
        if let Action::Leaders(deployment::Write::Generate(_, body)) = action {
            return self.is_held_up(body);
        }
        let Action::Sets(stateful_set::Write::Create(key, body)) = action else {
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
            .is_some_and(|(_, set)| kubelet::holds(set, "Available"))
    }

    fn lacks_capacity(&self, action: &Action) -> bool {
        let capacity = self.setup.capacity;
        match action {
            Action::Kubelet(_, Event::Bind) => !capacity.binds(&self.store),
            Action::Child(_, child_lws::Move::Raise(_)) => !capacity.admits(&self.store),
            Action::Sets(stateful_set::Write::Create(key, _))
            | Action::Leaders(deployment::Write::Generate(key, _)) => {
                key.kind == Kind::Pod && !capacity.admits(&self.store)
            }
            _ => false,
        }
    }

    pub(super) fn perform(&mut self, action: Action) -> Result<(), Violation> {
        match action {
            Action::Deliver(index, kind) => self.deliver(index, kind),
            Action::List(index, kind) => self.list(index, kind),
            Action::Take(index, controller) => return self.take(index, controller),
            Action::Work(index, work) => return self.work(index, work),
            Action::Start(index) => {
                let behind = if self.is_faulty() && self.random.chance(self.setup.faults.old_lists)
                {
                    self.random.below(50)
                } else {
                    0
                };
                self.first_lists_behind = self.first_lists_behind.max(behind);
                self.start(index);
            }
            Action::Elect(index) => return self.elect(index),
            Action::SeeLease(index) => self.see_lease(index),
            Action::Lead(index) => {
                let now = self.now;
                if let Some(memory) = self.process(index) {
                    memory.lead(now);
                }
            }
            Action::Sets(write) => self.stateful_set(write),
            Action::Leaders(write) => self.leaders(write),
            Action::Collect(write) => self.collect(write),
            Action::Empty(write) => self.empty(write),
            Action::Kubelet(key, event) => self.kubelet(&key, event),
            Action::Child(key, step) => {
                let is_bound = self.setup.capacity == Capacity::Unlimited;
                child_lws::perform(&mut self.store, &key, step, is_bound, at(self.now));
            }
            Action::Schedule(step) => self.schedule(step),
            Action::Release(key, patch) => self.release(&key, &patch),
            Action::Scale(key, replicas) => self.scale(&key, replicas),
            Action::GiveUp(key) => self.give_up(&key),
            Action::UserAction => {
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
