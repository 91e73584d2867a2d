//! Advances the manager replicas' watches, reconciles and requests, and injects request faults.
//!
//! `index` selects a replica of `lws-manager`, and `position` one of its running reconciles. Each
//! request advances through the values of [`RequestState`], one per step.

use std::time::Duration;

use lws_plan::executor::Request;
use lws_plan::outcome::{ErrorKind, Failure};
use lws_plan::{Intent, Reason};
use lws_runtime::COOLDOWN;
use serde_json::json;

use super::quota::ACCOUNT_NOT_FOUND;
use super::{CrashPoint, MANAGERS, World};
use crate::actors::eviction::{Eviction, Reply};
use crate::actors::kubelet::MISSING_ACCOUNT;
use crate::apiserver::{Deletion, Key, Kind, Response, api};
use crate::invariants::{Invariant, Violation, WriteContext, check_decision};
use crate::mutants::Mutant;
use crate::replica::candidate::{Candidate, RequestFault};
use crate::replica::{Controller, ManagerState, RequestState, RunningReconcile, Watch, candidate};

impl World {
    /// Starts a manager, with a new holder identity if leader election is enabled.
    pub(super) fn start(&mut self, index: usize) {
        if self.is_faulty() && self.rng.random_bool(self.setup.faults.stale_lists) {
            self.initial_list_lag = self.initial_list_lag.max(self.rng.u64(..50));
            self.history.started_stale = true;
        }
        let mutation = self.setup.mutation;
        // The minimum interval between reconciles lets the cache catch up, which hides races. Odd
        // seeds run without it.
        let cooldown = if self.setup.seed.is_multiple_of(2) {
            COOLDOWN
        } else {
            Duration::ZERO
        };
        let (controllers, watched) = (self.setup.controllers(), self.setup.watched());
        let mut manager = ManagerState::new(mutation, controllers, watched, cooldown);
        manager
            .runtime
            .cache_mut()
            .set_capabilities(self.store.admission());
        if self.setup.election {
            self.started += 1;
            let name = MANAGERS[index];
            manager.candidate = Some(Candidate::new(format!("{name}-{}", self.started), mutation));
        }
        self.processes[index] = Some(manager);
    }

    /// Advances leader election by one step.
    pub(super) fn elect(&mut self, index: usize) -> Result<(), Violation> {
        let lease_fault = self.lease_fault();
        let (now, wall_clock) = (self.now, self.manager_clock());
        let by = MANAGERS[index];
        let manager = running(&mut self.processes[index]);
        let (can_release, is_done) = (manager.can_release(), manager.reconciles.is_empty());
        let Some(candidate) = &mut manager.candidate else {
            return Ok(());
        };
        if candidate.has_lost(now) {
            self.crash(index);
            return Ok(());
        }
        if candidate.has_released() && is_done {
            self.stop_process(index);
            return Ok(());
        }
        if can_release {
            candidate.start_release();
        }
        candidate.step(&mut self.store, by, (now, wall_clock), lease_fault);
        if candidate.is_leader() && !manager.is_active {
            manager.lead(now);
        }
        self.check_commits(&WriteContext::default())
    }

    /// Starts the Lease watch or delivers its next event.
    pub(super) fn deliver_lease(&mut self, index: usize) {
        let now = self.now;
        let manager = running(&mut self.processes[index]);
        if let Some(candidate) = &mut manager.candidate {
            candidate.deliver_event(&self.store, now);
        }
    }

    /// Starts a graceful shutdown of the active manager.
    pub(super) fn shut_down_active_manager(&mut self) {
        if let Some(index) = self.active_manager() {
            running(&mut self.processes[index]).is_shutting_down = true;
        }
    }

    fn lease_fault(&mut self) -> Option<RequestFault> {
        if !self.is_faulty() {
            None
        } else if self.rng.random_bool(self.setup.faults.error) {
            Some(RequestFault::NotCommitted)
        } else {
            let is_lost = self.rng.random_bool(self.setup.faults.lost_response);
            is_lost.then_some(RequestFault::ResponseLost)
        }
    }

    /// Checks that a manager that has just written holds the Lease.
    fn check_lease_holder(&self, index: usize) -> Result<(), Violation> {
        let manager = self.processes.get(index).and_then(Option::as_ref);
        let writer = manager.and_then(|manager| manager.candidate.as_ref());
        let holder = candidate::holder(&self.store);
        match writer {
            Some(Candidate { identity, .. }) if holder != Some(identity.as_str()) => {
                Invariant::SingleWriter.fail(format!(
                    "{identity} writes while {holder:?} holds the Lease"
                ))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Crashes the active manager.
    pub fn crash_active_manager(&mut self) {
        if let Some(index) = self.active_manager() {
            self.crash(index);
        }
    }

    pub(super) fn process(&mut self, index: usize) -> Option<&mut ManagerState> {
        self.processes.get_mut(index).and_then(Option::as_mut)
    }

    fn reconcile(&mut self, index: usize, position: usize) -> &mut RunningReconcile {
        &mut running(&mut self.processes[index]).reconciles[position]
    }

    /// Delivers a random number of watch events.
    pub(super) fn deliver(&mut self, index: usize, kind: Kind) {
        let coalesce = self.is_faulty() && self.rng.random_bool(self.setup.faults.coalesce);
        let burst = match (self.exploring, coalesce) {
            (true, _) => 1,
            (false, true) => 1 + self.rng.u64(..12),
            (false, false) => 1 + self.rng.u64(..3),
        };
        let manager = running(&mut self.processes[index]);
        let Watch::At(version) = manager.watches[&kind] else {
            return;
        };
        let log = self.store.log();
        let pending = &log[log.partition_point(|commit| commit.version <= version)..];
        let mut events = (0..pending.len()).filter(|&n| pending[n].key.kind == kind);
        let end = events.nth(burst as usize).unwrap_or(pending.len());
        manager.deliver(kind, &pending[..end], coalesce, self.now);
    }

    /// Sends a LIST or delivers its response.
    pub(super) fn list(&mut self, index: usize, kind: Kind) {
        let now = self.now;
        let newest = self.store.version();
        let list_lag = self.initial_list_lag;
        let manager = running(&mut self.processes[index]);
        match manager.watches.get(&kind) {
            Some(Watch::Unlisted) => {
                // Only an initial LIST can be stale. A relist never moves the cache backwards.
                let is_new = !manager.listed.contains(&kind);
                let version = if is_new {
                    newest.saturating_sub(list_lag).max(1)
                } else {
                    newest
                };
                manager.begin_list(kind, version, now);
            }
            Some(Watch::Listing(version)) => {
                let version = *version;
                manager.end_list(&self.store, kind, version, now);
                if manager.is_synced() {
                    self.initial_list_lag = 0;
                }
            }
            Some(Watch::At(_)) | None => {}
        }
    }

    /// Starts a reconcile and checks the writes that it plans.
    pub(super) fn dequeue(
        &mut self,
        index: usize,
        controller: Controller,
    ) -> Result<(), Violation> {
        let (now, at) = (self.now, self.manager_clock());
        let mut result = Ok(());
        if let Some(Some(manager)) = self.processes.get_mut(index) {
            manager.dequeue(controller, now, at, self.store.version(), &mut |decision| {
                if !self.setup.standalone {
                    result = check_decision(&mut self.ds_history, &decision);
                }
            });
        }
        result
    }

    /// Advances a reconcile's current request by one stage.
    pub(super) fn advance(&mut self, index: usize, position: usize) -> Result<(), Violation> {
        let (now, time) = (self.now, self.manager_clock());
        let manager = running(&mut self.processes[index]);
        let reconcile = &mut manager.reconciles[position];
        let request_state = std::mem::replace(&mut reconcile.request_state, RequestState::Idle);
        let mut request = reconcile.request;
        let mut result = Ok(());
        let mut point = None;
        match request_state {
            RequestState::Idle => {
                let is_sent = manager.send(position, now, time, &self.denials, &mut |decision| {
                    if !self.setup.standalone {
                        result = check_decision(&mut self.ds_history, &decision);
                    }
                });
                if is_sent {
                    self.requests += 1;
                    request = self.requests;
                    self.inject_latency(index, position);
                    self.reconcile(index, position).request = request;
                    point = Some(CrashPoint::Sent);
                    if self.should_crash(CrashPoint::Unsent, request) {
                        self.crash(index);
                        return Ok(());
                    }
                }
            }
            RequestState::Sent(_) if manager.is_past_write_deadline(now) => {
                self.fail_request(index, position)
            }
            RequestState::Sent(sent) => {
                self.commit(index, position, &sent)?;
                point = Some(CrashPoint::Committed);
            }
            RequestState::Committed(response) => {
                manager.handle_response(position, response);
                point = Some(CrashPoint::Completed);
            }
        }
        if point.is_some_and(|point| self.should_crash(point, request)) {
            self.crash(index);
        }
        result
    }

    /// Adds latency to a request at random.
    fn inject_latency(&mut self, index: usize, position: usize) {
        if !self.is_faulty() || !self.rng.random_bool(self.setup.faults.latency) {
            return;
        }
        let until = self.now + Duration::from_millis(1000 + self.rng.u64(..4000));
        let reconcile = self.reconcile(index, position);
        reconcile.slow_until = until;
        let reason = reconcile.step().map(|step| step.reason);
        self.record_fault("slow", reason);
    }

    /// Records for the coverage report that a fault affected a request.
    pub(super) fn record_fault(&mut self, fault: &'static str, reason: Option<Reason>) {
        if let Some(reason) = reason {
            self.coverage.insert((fault, reason.as_str()));
        }
    }

    /// Returns whether the setup specifies a crash at this stage of this request.
    fn should_crash(&mut self, point: CrashPoint, request: u64) -> bool {
        let is_crash_point = self
            .setup
            .crash
            .is_some_and(|c| c.request + 1 == request && c.point == point);
        if is_crash_point && let Some(crash) = self.setup.crash.take() {
            self.initial_list_lag = crash.list_lag;
            self.reached_crash_point = true;
        }
        is_crash_point
    }

    pub(super) fn crash(&mut self, index: usize) {
        self.record_fault_for_all("crash", Some(index));
        self.stop_process(index);
    }

    /// Stops a manager. A pod failure that only this manager could observe no longer requires the
    /// recreation of its group.
    pub(super) fn stop_process(&mut self, index: usize) {
        self.processes[index] = None;
        self.history.writes_may_repeat = true;
        self.history.required_recreations.retain(|_, observers| {
            observers.remove(&index);
            !observers.is_empty()
        });
    }

    /// Lets the API server process a request, unless a fault is injected.
    fn commit(
        &mut self,
        index: usize,
        position: usize,
        request: &Request,
    ) -> Result<(), Violation> {
        let by = MANAGERS[index];
        let reconcile = self.reconcile(index, position);
        let observed_revision = reconcile.observed_revision().map(str::to_owned);
        let pod_watch_version = reconcile.pod_watch_version;
        let store_version = reconcile.store_version;
        let ds_snapshot = reconcile.ds_snapshot().cloned();
        let step = reconcile.step();
        let reason = step.map(|step| step.reason);
        let cause = step.and_then(|step| step.cause.as_ref().map(ToString::to_string));
        let planned_uid = match step.map(|step| &step.intent) {
            Some(Intent::Delete { precondition, .. }) => Some(precondition.uid.as_str().to_owned()),
            _ => None,
        };
        if let Some(reason) = reason {
            *self.requests_by_reason.entry(reason).or_default() += 1;
        }
        let fault = self.random_request_fault(request);
        if let Some(fault) = fault {
            self.history.writes_may_repeat |= fault == "lost response";
            self.record_fault(fault, reason);
        }
        let response = match fault {
            Some("conflict") => Err(failure(ErrorKind::Conflict, None)),
            Some("error") => Err(failure(ErrorKind::Unknown, None)),
            Some("throttled") => Err(failure(ErrorKind::Throttled, Some(Duration::from_secs(2)))),
            Some(_) => {
                let response = self.send_to_store(by, request);
                response.and_then(|_| Err(failure(ErrorKind::Unknown, None)))
            }
            None => self.send_to_store(by, request),
        };
        if self.store.log().len() > self.checked_commits {
            self.check_lease_holder(index)?;
            let text = format!(
                "{}{}",
                reason.map_or("", Reason::as_str),
                cause.map_or(String::new(), |c| format!(": {c}"))
            );
            self.reasons.insert(self.store.version(), text);
        }
        self.reconcile(index, position).request_state = RequestState::Committed(response);
        self.check_commits(&WriteContext {
            reason,
            planned_uid,
            observed_revision,
            pod_watch_version,
            store_version,
            ds_snapshot,
        })
    }

    /// Records a fault for every request in flight, of one manager or of all.
    pub(super) fn record_fault_for_all(&mut self, fault: &'static str, only: Option<usize>) {
        let processes = self.processes.iter().enumerate();
        let hit = processes.filter(|(index, _)| only.is_none_or(|only| only == *index));
        let reconciles = hit
            .flat_map(|(_, manager)| manager)
            .flat_map(|manager| &manager.reconciles);
        let reasons: Vec<Option<Reason>> = reconciles
            .filter(|reconcile| !matches!(reconcile.request_state, RequestState::Idle))
            .map(|reconcile| reconcile.step().map(|step| step.reason))
            .collect();
        for reason in reasons {
            self.record_fault(fault, reason);
        }
    }

    /// Drops all connections. Requests in flight fail, whether or not they were committed.
    pub(super) fn restart_server(&mut self) -> Result<(), Violation> {
        self.record_fault_for_all("server restart", None);
        self.history.writes_may_repeat = true;
        self.active_faults.server_down =
            self.now + Duration::from_millis(1000 + self.rng.u64(..19_000));
        let now = self.now;
        for index in 0..self.processes.len() {
            let Some(manager) = self.process(index) else {
                continue;
            };
            if manager.is_synced() {
                manager.relist_all();
            }
            if let Some(candidate) = &mut manager.candidate {
                candidate.disconnect_watch(now);
            }
            for position in 0..manager.reconciles.len() {
                self.interrupt_request(index, position)?;
            }
        }
        Ok(())
    }

    /// Fails a request in flight. If the API server has not processed it yet, it still takes effect
    /// with a probability of 50%.
    fn interrupt_request(&mut self, index: usize, position: usize) -> Result<(), Violation> {
        match self.reconcile(index, position).request_state.clone() {
            RequestState::Idle => return Ok(()),
            RequestState::Sent(request) if self.rng.random_bool(0.5) => {
                self.commit(index, position, &request)?
            }
            RequestState::Sent(_) | RequestState::Committed(_) => {}
        }
        self.fail_request(index, position);
        Ok(())
    }

    fn fail_request(&mut self, index: usize, position: usize) {
        let response = Err(failure(ErrorKind::Unknown, None));
        self.reconcile(index, position).request_state = RequestState::Committed(response);
    }

    fn send_to_store(&mut self, by: &'static str, request: &Request) -> Response {
        if let Request::Delete { propagation, .. } = request
            && self.setup.mutation.is(Mutant::DeletesWithoutUid)
        {
            let deletion = Deletion {
                cascade: (*propagation).into(),
                ..Deletion::default()
            };
            return self
                .store
                .delete(by, &Key::from(request.target()), &deletion);
        }
        if let Request::Evict { target, uid } = request {
            let eviction = Eviction {
                pod: Key::from(target),
                uid: Some(uid.as_str().to_owned()),
            };
            return match self.serve_eviction(&eviction) {
                Reply::Done => Ok(json!({}).into()),
                Reply::Retry => Err(failure(ErrorKind::Throttled, None)),
            };
        }
        let tries_pod = matches!(request, Request::DryRun { .. })
            && Kind::from(request.target().kind) == Kind::Pod;
        if tries_pod && !self.setup.capacity.can_create_pod(&self.store) {
            return Err(api::rejected("exceeded quota: pods".to_owned()));
        }
        if let Request::DryRun { body, .. } = request
            && body["spec"]["serviceAccountName"] == MISSING_ACCOUNT
        {
            return Err(api::rejected(ACCOUNT_NOT_FOUND.to_owned()));
        }
        api::perform(&mut self.store, by, request)
    }

    fn random_request_fault(&mut self, request: &Request) -> Option<&'static str> {
        if self.active_faults.requests_fail > self.now {
            return Some("error");
        }
        if !self.is_faulty() {
            return None;
        }
        let can_conflict = matches!(request, Request::Patch { body, .. } if body["metadata"].get("resourceVersion").is_some());
        let faults = self.setup.faults.clone();
        if can_conflict && self.rng.random_bool(faults.conflict) {
            return Some("conflict");
        }
        if self.rng.random_bool(faults.error) {
            return Some(if self.rng.random_bool(0.5) {
                "error"
            } else {
                "throttled"
            });
        }
        (request.is_write() && self.rng.random_bool(faults.lost_response))
            .then_some("lost response")
    }
}

/// Returns a replica that is known to be running, because one of its actions was chosen.
fn running(process: &mut Option<ManagerState>) -> &mut ManagerState {
    process.as_mut().expect("the manager is running")
}

fn failure(kind: ErrorKind, retry_after: Option<Duration>) -> Failure {
    Failure {
        kind,
        message: "injected".to_owned(),
        retry_after,
    }
}
