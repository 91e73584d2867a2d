//! Lists the possible next steps of the simulation with their probabilities, and performs one.
//!
//! An [`Actor`] is a component of the cluster, and a manager is a replica of `lws-manager`.

use std::sync::Arc;

use serde_json::json;

use crate::actors::capacity::Capacity;
use crate::actors::kubelet::{self, Event};
use crate::actors::user::UserAction;
use crate::actors::{
    Write, autoscaler, batch_scheduler, child_lws, deployment, garbage, namespace, replica_set,
    stateful_set,
};
use crate::apiserver::Kind;
use crate::invariants::{Violation, WriteContext};
use crate::replica::{ManagerState, RequestState, RunningReconcile, Watch};

use super::{Action, Actor, World, wall_time};

impl World {
    /// Returns the actions that can happen now, each with its weight, a relative probability.
    pub(super) fn enabled_actions(&mut self) -> Vec<(Arc<Action>, u64)> {
        let is_expired = self.pod_timer.is_some_and(|due| due <= self.now);
        if is_expired || self.cached_actions.0 != self.store.version() {
            self.pod_timer = self.next_pod_timer();
            let all = self
                .cluster_actions()
                .into_iter()
                .chain(self.disruption_actions())
                .map(|(action, actor)| (Arc::new(action), actor));
            self.cached_actions = (self.store.version(), all.collect());
        }
        let mut manager_actions = Vec::new();
        self.manager_actions(&mut manager_actions);
        let manager_actions = manager_actions
            .into_iter()
            .filter(|(_, weight)| *weight > 0);
        let mut actions: Vec<_> = manager_actions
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
            Some(UserAction::Settle | UserAction::Stop) | None => {}
            Some(_) if self.now < self.wait_until => {}
            Some(UserAction::Until(is_met)) if !is_met(&self.store) => {}
            Some(UserAction::UntilPoolUpgraded) if !self.has_pool_upgrade_ended() => {}
            Some(UserAction::UntilAvailable) if !self.reports("Available") => {}
            Some(UserAction::UntilProtected)
                if !self.reports("Available") || !self.reports("DisruptionProtected") => {}
            Some(UserAction::UntilRolloutStep(count)) if self.ds_history.steps.len() < *count => {}
            Some(_) => actions.push((Arc::new(Action::User), 1)),
        }
        self.enforce_lockstep(&mut actions);
        actions
    }

    fn is_paused(&self, actor: Actor) -> bool {
        self.active_faults.paused.0 == actor && self.active_faults.paused.1 > self.now
    }

    /// Scales a weight, so that a slowed-down actor is at least 20 times less likely than others.
    fn weight(&self, actor: Actor, weight: u64) -> u64 {
        if self.is_paused(actor) {
            0
        } else if self.setup.faults.slow && self.is_faulty() && self.slow_actor == actor {
            1
        } else {
            weight * 20
        }
    }

    fn manager_actions(&self, actions: &mut Vec<(Action, u64)>) {
        for (index, process) in self.processes.iter().enumerate() {
            let Some(manager) = process else {
                if self.active_faults.managers_down <= self.now {
                    actions.push((Action::Start(index), self.weight(Actor::ManagerStartup, 1)));
                }
                continue;
            };
            let is_frozen = self.is_frozen(index);
            for (position, reconcile) in manager.reconciles.iter().enumerate() {
                if self.can_advance(manager, reconcile, is_frozen) {
                    // With leader election, a request in flight is delivered even while reconciles
                    // are paused, because the protocol assumes that requests arrive before the
                    // Lease expires.
                    let is_in_transit = self.setup.election
                        && matches!(reconcile.request_state, RequestState::Sent(_));
                    let weight = self.weight(Actor::Reconciles, 6).max(is_in_transit.into());
                    actions.push((Action::Reconcile(index, position), weight));
                }
            }
            if is_frozen {
                continue;
            }
            self.election_actions(index, manager, actions);
            for (kind, watch) in &manager.watches {
                match watch {
                    _ if self.is_stalled(manager, *kind) => {}
                    Watch::Unlisted | Watch::Listing(_) => {
                        actions.push((Action::List(index, *kind), self.weight(Actor::Watches, 4)));
                    }
                    Watch::At(version) if *version < self.store.version() => {
                        actions.push((
                            Action::Deliver(index, *kind),
                            self.weight(Actor::Watches, 4),
                        ));
                    }
                    Watch::At(_) => {}
                }
            }
            if manager.candidate.is_none() && self.active_manager().is_none() && manager.is_synced()
            {
                actions.push((Action::Lead(index), self.weight(Actor::ManagerStartup, 2)));
            }
            for controller in self.setup.controllers().iter().copied() {
                if manager.is_synced() && manager.has_work(controller, self.now) {
                    actions.push((
                        Action::Dequeue(index, controller),
                        self.weight(Actor::Reconciles, 4),
                    ));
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
        let is_blocked = candidate.needs_server() && self.is_server_down();
        if (candidate.is_due(self.now) || manager.can_release()) && !is_blocked {
            actions.push((Action::Elect(index), self.weight(Actor::Reconciles, 6)));
        }
        if candidate.has_pending_event(&self.store) && !self.is_stalled(manager, Kind::Lease) {
            actions.push((Action::DeliverLease(index), self.weight(Actor::Watches, 4)));
        }
    }

    fn is_stalled(&self, manager: &ManagerState, kind: Kind) -> bool {
        let until = manager.stalled.get(&kind);
        self.is_server_down() || until.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a manager process is suspended, as by SIGSTOP.
    fn is_frozen(&self, index: usize) -> bool {
        let until = self.active_faults.frozen.get(&index);
        until.is_some_and(|until| *until > self.now)
    }

    /// Returns whether a reconcile can advance. A sent request reaches the API server even if its
    /// manager is suspended, but no request is sent once the manager's Lease is about to expire.
    fn can_advance(
        &self,
        manager: &ManagerState,
        reconcile: &RunningReconcile,
        is_frozen: bool,
    ) -> bool {
        let is_sent = matches!(reconcile.request_state, RequestState::Sent(_));
        let is_idle = matches!(reconcile.request_state, RequestState::Idle);
        let waits = reconcile.slow_until > self.now
            || (is_sent && self.is_server_down())
            || (is_frozen && !is_sent);
        !waits && (!is_idle || manager.may_write(self.now))
    }

    /// Returns the possible actions of Kubernetes.
    fn cluster_actions(&self) -> Vec<(Action, Actor)> {
        if let Some(ds) = &self.setup.ds {
            return self.ds_cluster_actions(ds);
        }
        let mut actions = self.workload_actions(self.setup.hash_identity);
        actions.extend(self.garbage_collector_actions());
        actions.extend(self.scheduler_actions());
        for (key, _) in self.store.list(Kind::LeaderWorkerSet) {
            if let Some(load) = self.load
                && let Some(replicas) = autoscaler::next(&self.store, key, load)
            {
                let write = Write::Patch(key.clone(), json!({"spec": {"replicas": replicas}}));
                actions.push((Action::Write("autoscaler", write), Actor::Kubelet));
            }
        }
        actions.extend(self.node_actions());
        for write in namespace::next(&self.store) {
            let action = Action::Write("namespace-controller", write);
            actions.push((action, Actor::GarbageCollector));
        }
        let has_capacity = self.setup.capacity.can_bind_pod(&self.store);
        for (key, pod) in self.store.list(Kind::Pod) {
            if let Err(mark) = child_lws::kubelet(key, pod, has_capacity) {
                actions.push((Action::Child(key.clone(), mark), Actor::Kubelet));
            }
            let binds = |event: &Event| *event == Event::Bind && self.setup.has_scheduler();
            if let Some(event) = self.next_pod_event(pod).filter(|event| !binds(event)) {
                actions.push((Action::Kubelet(key.clone(), event), Actor::Kubelet));
            }
        }
        actions
    }

    /// Returns the actions of the StatefulSet controller, and optionally of the Deployment and
    /// ReplicaSet controllers.
    pub(super) fn workload_actions(&self, deployments: bool) -> Vec<(Action, Actor)> {
        let (store, feature_gate) = (&self.store, self.setup.max_unavailable_gate);
        let keys = move |kind| store.list(kind).map(|(key, _)| key);
        let mut actions = Vec::new();
        let mut add =
            |actor, by: &'static str, write| actions.push((Action::Write(by, write), actor));
        for key in keys(Kind::StatefulSet) {
            let writes = if self.setup.capacity == Capacity::Unlimited && self.denials.is_empty() {
                Vec::from_iter(stateful_set::next(store, key, feature_gate))
            } else {
                stateful_set::next_if_creates_fail(store, key, feature_gate)
            };
            for write in writes {
                add(Actor::StatefulSets, "statefulset-controller", write);
            }
        }
        if deployments {
            for write in keys(Kind::Deployment).filter_map(|key| deployment::next(store, key)) {
                add(Actor::Deployments, "deployment-controller", write);
            }
            for write in keys(Kind::ReplicaSet).flat_map(|key| replica_set::next(store, key)) {
                add(Actor::ReplicaSets, "replicaset-controller", write);
            }
        }
        actions
    }

    pub(super) fn garbage_collector_actions(&self) -> Vec<(Action, Actor)> {
        let index = garbage::by_uid(&self.store);
        let all = self.store.all();
        let collected = all
            .filter_map(|(key, object)| garbage::next(&self.store, &index, key, object))
            .map(|write| Action::Write("garbage-collector", write));
        // Other programs take part in a deletion by removing their finalizers.
        let released = self
            .store
            .list(Kind::Pod)
            .filter_map(|(key, pod)| batch_scheduler::next(&self.store, key, pod))
            .map(|write| Action::Write("batch-scheduler", write));
        collected
            .chain(released)
            .map(|action| (action, Actor::GarbageCollector))
            .collect()
    }

    /// Returns whether an action is delayed by backoff, load or termination time, capacity or a
    /// node outage.
    fn is_waiting(&self, action: &Action) -> bool {
        let capacity = self.setup.capacity;
        match action {
            _ if self.waits_for_node(action) => true,
            Action::Kubelet(_, Event::Bind) => !capacity.can_bind_pod(&self.store),
            Action::Kubelet(key, Event::Restart | Event::Flap) => {
                let time = |pod| self.failure_time(pod).or(kubelet::crash_time(pod));
                let due = self.store.get(key).and_then(|pod| time(pod));
                due.is_some_and(|due| due > self.store.now())
            }
            Action::Kubelet(key, Event::Ready) => {
                let due = self.store.get(key).and_then(|pod| self.load_time(pod));
                due.is_some_and(|due| due > self.store.now())
            }
            Action::Kubelet(key, Event::Exit) => {
                self.exit_time(key).is_some_and(|end| end > self.now)
            }
            Action::Child(_, child_lws::Operation::CreateLeader(_)) => {
                !capacity.can_create_pod(&self.store) || self.active_faults.pods_rejected > self.now
            }
            Action::RequestEviction(request) => {
                let due = self.drains.retries.get(&request.pod);
                due.is_some_and(|due| *due > self.now)
            }
            // Backoff delays only pods. An updated StatefulSet gets its new revision immediately.
            Action::Write(_, Write::Create(key, pod) | Write::Generate(key, pod)) => {
                key.kind == Kind::Pod && self.is_backing_off(key, pod)
            }
            _ => false,
        }
    }

    /// Returns whether a condition of the DisaggregatedSet or LeaderWorkerSet is True.
    fn reports(&self, condition: &str) -> bool {
        let mut resources = self
            .store
            .list(Kind::DisaggregatedSet)
            .chain(self.store.list(Kind::LeaderWorkerSet));
        resources
            .next()
            .is_some_and(|(_, resource)| kubelet::is_condition_true(resource, condition))
    }

    pub(super) fn perform(&mut self, action: Action) -> Result<(), Violation> {
        match action {
            Action::Deliver(index, kind) => self.deliver(index, kind),
            Action::List(index, kind) => self.list(index, kind),
            Action::Dequeue(index, controller) => return self.dequeue(index, controller),
            Action::Reconcile(index, position) => return self.advance(index, position),
            Action::Start(index) => self.start(index),
            Action::Elect(index) => return self.elect(index),
            Action::DeliverLease(index) => self.deliver_lease(index),
            Action::Lead(index) => {
                let now = self.now;
                if let Some(manager) = self.process(index) {
                    manager.lead(now);
                }
            }
            Action::Write(by, write) => self.write(by, write),
            Action::Kubelet(key, event) => self.kubelet(&key, event),
            Action::Child(key, step) => {
                let is_bound = self.setup.capacity == Capacity::Unlimited;
                child_lws::perform(&mut self.store, &key, step, is_bound, wall_time(self.now));
            }
            Action::Schedule(step) => self.schedule(step),
            Action::Evict(key) => self.evict(&key),
            Action::RequestEviction(request) => self.request_eviction(&request),
            Action::Preempt(preemption) => preemption.perform(&mut self.store),
            Action::User => {
                if let Some(user_action) = self.user_actions.pop_front() {
                    self.user_action(user_action);
                }
            }
        }
        self.check_commits(&WriteContext::default())
    }
}

/// Returns the relative probability of the actions of a Kubernetes component.
fn weight_of(actor: Actor) -> u64 {
    match actor {
        Actor::Kubelet => 1,
        Actor::GarbageCollector => 2,
        _ => 3,
    }
}
