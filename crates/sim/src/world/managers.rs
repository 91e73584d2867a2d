//! Advances the manager replicas' watches, reconciles and requests, and injects request faults.

use std::time::Duration;

use lws_core::plan::executor::Request;
use lws_core::plan::outcome::{ErrorKind, Failure};
use lws_core::plan::{Intent, Reason};
use lws_core::runtime::COOLDOWN;

use super::{CrashPoint, NAMES, World};
use crate::apiserver::{Cascade, Deletion, Key, Kind, api};
use crate::invariants::{Invariant, Violation, WriteContext, check_decision, violated};
use crate::mutants::Mutant;
use crate::replica::candidate::{Candidate, RequestFault};
use crate::replica::{Controller, ManagerState, RequestState, Watch, candidate};

impl World {
    /// Starts a manager, with a new holder identity if leader election is enabled.
    pub(super) fn start(&mut self, index: usize) {
        let mutation = self.setup.mutation;
        // The cooldown lets the cache catch up, which hides races. Odd seeds run without it.
        let cooldown = if self.setup.seed.is_multiple_of(2) {
            COOLDOWN
        } else {
            Duration::ZERO
        };
        let mut manager = ManagerState::new(mutation, self.setup.controllers(), cooldown);
        manager
            .runtime
            .cache_mut()
            .set_capabilities(self.store.admission());
        if self.setup.election {
            self.started += 1;
            let name = NAMES.get(index).copied().unwrap_or("lws");
            manager.candidate = Some(Candidate::new(format!("{name}-{}", self.started), mutation));
        }
        self.set_process(index, Some(manager));
    }

    /// Advances leader election by one step.
    pub(super) fn elect(&mut self, index: usize) -> Result<(), Violation> {
        let lease_fault = self.lease_fault();
        let (now, wall) = (self.now, self.manager_clock());
        let by = NAMES.get(index).copied().unwrap_or("lws");
        let Some(Some(manager)) = self.processes.get_mut(index) else {
            return Ok(());
        };
        let (can_leave, is_done) = (manager.can_release(), manager.reconciles.is_empty());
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
        if can_leave {
            candidate.start_release();
        }
        candidate.step(&mut self.store, by, (now, wall), lease_fault);
        if candidate.is_leader() && !manager.is_active {
            manager.lead(now);
        }
        self.check_commits(&WriteContext::default())
    }

    /// Starts the Lease watch or delivers its next event.
    pub(super) fn deliver_lease(&mut self, index: usize) {
        let now = self.now;
        let Some(Some(manager)) = self.processes.get_mut(index) else {
            return;
        };
        if let Some(candidate) = &mut manager.candidate {
            candidate.deliver_event(&self.store, now);
        }
    }

    /// Starts a graceful shutdown of the active manager.
    pub(super) fn stop_leader(&mut self) {
        let leader = self
            .processes
            .iter_mut()
            .flatten()
            .find(|manager| manager.is_active);
        if let Some(manager) = leader {
            manager.is_shutting_down = true;
        }
    }

    fn lease_fault(&mut self) -> Option<RequestFault> {
        if !self.is_faulty() {
            None
        } else if self.rng.chance(self.setup.faults.error) {
            Some(RequestFault::NotCommitted)
        } else {
            let is_lost = self.rng.chance(self.setup.faults.lost_response);
            is_lost.then_some(RequestFault::ResponseLost)
        }
    }

    fn only_the_holder_writes(&self, index: usize) -> Result<(), Violation> {
        let manager = self.processes.get(index).and_then(Option::as_ref);
        let writer = manager.and_then(|manager| manager.candidate.as_ref());
        let holder = candidate::holder(&self.store);
        match writer {
            Some(writer) if holder != Some(&writer.identity) => Err(violated(
                Invariant::SingleWriter,
                format!(
                    "{} writes while {holder:?} holds the Lease",
                    writer.identity
                ),
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Crashes the active manager.
    pub fn kill_leader(&mut self) {
        let mut processes = self.processes.iter();
        let is_active = |manager: &Option<ManagerState>| {
            manager.as_ref().is_some_and(|manager| manager.is_active)
        };
        if let Some(index) = processes.position(is_active) {
            self.crash(index);
        }
    }

    pub(super) fn process(&mut self, index: usize) -> Option<&mut ManagerState> {
        self.processes.get_mut(index).and_then(Option::as_mut)
    }

    pub(super) fn set_process(&mut self, index: usize, manager: Option<ManagerState>) {
        if let Some(process) = self.processes.get_mut(index) {
            *process = manager;
        }
    }

    pub(super) fn deliver(&mut self, index: usize, kind: Kind) {
        let (now, coalesce) = (
            self.now,
            self.is_faulty() && self.rng.chance(self.setup.faults.coalesce),
        );
        let burst = match (self.exploring, coalesce) {
            (true, _) => 1,
            (false, true) => 1 + self.rng.below(12),
            (false, false) => 1 + self.rng.below(3),
        };
        let Some(Watch::At(version)) = self
            .processes
            .get(index)
            .and_then(Option::as_ref)
            .and_then(|m| m.watches.get(&kind))
            .copied()
        else {
            return;
        };
        let mut commits = Vec::new();
        let mut of_kind = 0;
        for commit in self.store.since(version) {
            let is_of_kind = commit.key.kind == kind;
            if is_of_kind && of_kind == burst {
                break;
            }
            of_kind += u64::from(is_of_kind);
            commits.push(commit.clone());
        }
        if let Some(manager) = self.process(index) {
            manager.deliver(kind, &commits, coalesce, now);
        }
    }

    pub(super) fn list(&mut self, index: usize, kind: Kind) {
        let now = self.now;
        let newest = self.store.version();
        let behind = self.first_lists_behind;
        let Some(Some(manager)) = self.processes.get_mut(index) else {
            return;
        };
        match manager.watches.get(&kind) {
            Some(Watch::Unlisted) => {
                // Only an initial LIST can be stale. A relist never moves the cache backwards.
                let is_new = !manager.listed.contains(&kind);
                let version = if is_new {
                    newest.saturating_sub(behind).max(1)
                } else {
                    newest
                };
                manager.begin_list(kind, version, now);
            }
            Some(Watch::Listing(version)) => {
                let version = *version;
                manager.end_list(&self.store, kind, version, now);
                if manager.is_synced() {
                    self.first_lists_behind = 0;
                }
            }
            Some(Watch::At(_)) | None => {}
        }
    }

    pub(super) fn dequeue(
        &mut self,
        index: usize,
        controller: Controller,
    ) -> Result<(), Violation> {
        let (now, at) = (self.now, self.manager_clock());
        let mut result = Ok(());
        if let Some(Some(manager)) = self.processes.get_mut(index) {
            manager.dequeue(controller, now, at, &mut |decision| {
                if !self.setup.standalone {
                    result = check_decision(&decision)
                        .and_then(|()| Self::check_ds_decision(&mut self.ds_history, &decision));
                }
            });
        }
        result
    }

    /// Advances a reconcile's current request by one stage.
    pub(super) fn work(&mut self, index: usize, work: usize) -> Result<(), Violation> {
        let (now, time) = (self.now, self.manager_clock());
        let Some(Some(manager)) = self.processes.get_mut(index) else {
            return Ok(());
        };
        let Some((request_state, mut request)) =
            (manager.reconciles.get(work)).map(|w| (w.request_state.clone(), w.request))
        else {
            return Ok(());
        };
        let mut result = Ok(());
        let mut point = None;
        match request_state {
            RequestState::Idle => {
                let is_sent = manager.send(work, now, time, &mut |decision| {
                    if !self.setup.standalone {
                        result = check_decision(&decision).and_then(|()| {
                            Self::check_ds_decision(&mut self.ds_history, &decision)
                        });
                    }
                });
                if is_sent {
                    self.requests += 1;
                    request = self.requests;
                    self.slow_down(index, work);
                    self.number(index, work, request);
                    point = Some(CrashPoint::Sent);
                    if self.is_crash(CrashPoint::Unsent, request) {
                        self.crash(index);
                        return Ok(());
                    }
                }
            }
            RequestState::Sent(_) if manager.is_past_fence(now) => {
                if let Some(work) = manager.reconciles.get_mut(work) {
                    work.request_state =
                        RequestState::Committed(Err(failure(ErrorKind::Unknown, None)));
                }
            }
            RequestState::Sent(sent) => {
                self.commit(index, work, &sent)?;
                point = Some(CrashPoint::Committed);
            }
            RequestState::Committed(response) => {
                manager.handle_response(work, response);
                point = Some(CrashPoint::Answered);
            }
        }
        if point.is_some_and(|point| self.is_crash(point, request)) {
            self.crash(index);
        }
        result
    }

    /// Adds latency to a request at random.
    fn slow_down(&mut self, index: usize, work: usize) {
        if !self.is_faulty() || !self.rng.chance(self.setup.faults.latency) {
            return;
        }
        let until = self.now + Duration::from_millis(1000 + self.rng.below(4000));
        let Some(work) = self
            .process(index)
            .and_then(|manager| manager.reconciles.get_mut(work))
        else {
            return;
        };
        work.slow_until = until;
        let reason = work.step().map(|step| step.reason);
        self.record_fault("slow", reason);
    }

    /// Counts a fault that hit a request.
    pub(super) fn record_fault(&mut self, fault: &'static str, reason: Option<Reason>) {
        if let Some(reason) = reason {
            *self.coverage.entry((fault, reason.as_str())).or_default() += 1;
        }
    }

    fn number(&mut self, index: usize, work: usize, request: u64) {
        let manager = self.process(index);
        if let Some(work) = manager.and_then(|manager| manager.reconciles.get_mut(work)) {
            work.request = request;
        }
    }

    fn is_crash(&mut self, point: CrashPoint, request: u64) -> bool {
        let is_due = self
            .setup
            .crash
            .is_some_and(|c| c.request + 1 == request && c.point == point);
        if is_due && let Some(crash) = self.setup.crash.take() {
            self.first_lists_behind = crash.behind;
            self.reached_crash_point = true;
        }
        is_due
    }

    pub(super) fn crash(&mut self, index: usize) {
        self.record_fault_for_all("crash", Some(index));
        self.stop_process(index);
    }

    /// Stops a manager. Failures that only it could observe no longer require a recreation.
    pub(super) fn stop_process(&mut self, index: usize) {
        self.set_process(index, None);
        self.history.may_repeat = true;
        self.history.required_recreations.retain(|_, observers| {
            observers.remove(&index);
            !observers.is_empty()
        });
    }

    fn commit(&mut self, index: usize, work: usize, request: &Request) -> Result<(), Violation> {
        let by = NAMES.get(index).copied().unwrap_or("lws");
        let in_flight = self
            .processes
            .get(index)
            .and_then(Option::as_ref)
            .and_then(|m| m.reconciles.get(work));
        let observed_revision = in_flight
            .and_then(|w| w.observed_revision())
            .map(str::to_owned);
        let pod_watch_version = in_flight.map_or(0, |work| work.pod_watch_version);
        let ds_snapshot = in_flight.and_then(|w| w.ds_snapshot()).cloned();
        let step = in_flight.and_then(|w| w.step());
        let reason = step.map(|step| step.reason);
        let cause = step.and_then(|step| step.cause.as_ref().map(ToString::to_string));
        let planned_uid = match step.map(|step| &step.intent) {
            Some(Intent::Delete { uid, .. }) => Some(uid.as_str().to_owned()),
            _ => None,
        };
        let fault = self.fault_of(request);
        if let Some(fault) = fault {
            self.history.may_repeat |= fault == "lost response";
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
            self.only_the_holder_writes(index)?;
            let text = format!(
                "{}{}",
                reason.map_or("", Reason::as_str),
                cause.map_or(String::new(), |c| format!(": {c}"))
            );
            self.reasons.insert(self.store.version(), text);
        }
        if let Some(manager) = self.process(index)
            && let Some(work) = manager.reconciles.get_mut(work)
        {
            work.request_state = RequestState::Committed(response);
        }
        self.check_commits(&WriteContext {
            reason,
            planned_uid,
            observed_revision,
            pod_watch_version,
            ds_snapshot,
        })
    }

    /// Counts a fault for every request in flight, of one manager or of all.
    pub(super) fn record_fault_for_all(&mut self, fault: &'static str, only: Option<usize>) {
        let processes = self.processes.iter().enumerate();
        let hit = processes.filter(|(index, _)| only.is_none_or(|only| only == *index));
        let works = hit
            .flat_map(|(_, manager)| manager)
            .flat_map(|manager| &manager.reconciles);
        let reasons: Vec<Option<Reason>> = works
            .filter(|work| !matches!(work.request_state, RequestState::Idle))
            .map(|work| work.step().map(|step| step.reason))
            .collect();
        for reason in reasons {
            self.record_fault(fault, reason);
        }
    }

    /// Drops all connections. Requests in flight fail, whether or not they were committed.
    pub(super) fn restart_server(&mut self) -> Result<(), Violation> {
        self.record_fault_for_all("server restart", None);
        self.history.may_repeat = true;
        self.active_faults.server_down =
            self.now + Duration::from_millis(1000 + self.rng.below(19_000));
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
            for work in 0..manager.reconciles.len() {
                self.cut_off(index, work)?;
            }
        }
        Ok(())
    }

    fn cut_off(&mut self, index: usize, work: usize) -> Result<(), Violation> {
        let manager = self.processes.get(index).and_then(Option::as_ref);
        let request_state = manager
            .and_then(|manager| manager.reconciles.get(work))
            .map(|work| work.request_state.clone());
        match request_state {
            Some(RequestState::Sent(request)) if self.rng.chance(500) => {
                self.commit(index, work, &request)?;
            }
            Some(RequestState::Sent(_) | RequestState::Committed(_)) => {}
            Some(RequestState::Idle) | None => return Ok(()),
        }
        if let Some(work) = self
            .process(index)
            .and_then(|manager| manager.reconciles.get_mut(work))
        {
            work.request_state = RequestState::Committed(Err(failure(ErrorKind::Unknown, None)));
        }
        Ok(())
    }

    fn send_to_store(&mut self, by: &'static str, request: &Request) -> crate::apiserver::Response {
        if let Request::Delete { propagation, .. } = request
            && self.setup.mutation.is(Mutant::DeletesWithoutUid)
        {
            let cascade = match propagation {
                lws_core::plan::Propagation::Background => Cascade::Background,
                lws_core::plan::Propagation::Foreground => Cascade::Foreground,
            };
            let deletion = Deletion {
                uid: None,
                version: None,
                cascade,
                grace: None,
            };
            return self
                .store
                .delete(by, &Key::from(request.target()), &deletion);
        }
        api::perform(&mut self.store, by, request)
    }

    fn fault_of(&mut self, request: &Request) -> Option<&'static str> {
        if self.active_faults.requests_fail > self.now {
            return Some("error");
        }
        if !self.is_faulty() {
            return None;
        }
        let is_fenced = matches!(request, Request::Patch { body, .. } if body["metadata"].get("resourceVersion").is_some());
        let faults = self.setup.faults.clone();
        if is_fenced && self.rng.chance(faults.conflict) {
            return Some("conflict");
        }
        if self.rng.chance(faults.error) {
            return Some(if self.rng.chance(500) {
                "error"
            } else {
                "throttled"
            });
        }
        (request.is_write() && self.rng.chance(faults.lost_response)).then_some("lost response")
    }
}

fn failure(class: ErrorKind, retry_after: Option<Duration>) -> Failure {
    Failure {
        kind: class,
        message: "injected".to_owned(),
        retry_after,
    }
}
