//! Drives the real leader elector with interleaved requests and a Lease watch that can lag.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_plan::outcome::{ErrorKind, Failure};
use lws_runtime::leader_election::{
    ElectionAction, Elector, Fence, LeaseWriteFailure, Record, Timings,
};
use serde_json::{Value, json};

use super::JITTER;
use crate::apiserver::{Change, Commit, Key, Kind, Store, str_at};
use crate::mutants::{Mutant, Mutation};

#[derive(Clone, Debug)]
enum LeaseRequest {
    Read,
    Write(Record),
}

/// The stage of the current request, with the time at which it was sent.
#[derive(Clone, Debug)]
enum RequestState {
    Idle,
    Sent(LeaseRequest, Duration),
    /// The API server has processed the request, and the response is in flight.
    Committed(
        LeaseRequest,
        Duration,
        Result<Option<Record>, LeaseWriteFailure>,
    ),
}

/// The progress of releasing the Lease during a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReleaseState {
    /// No shutdown has started.
    NotStarted,
    /// The Lease must be read first, because a cancelled renewal may have taken effect.
    Reading,
    /// The release must be sent.
    Releasing,
    /// The release was attempted.
    Done,
}

/// A replica's leader election state.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The replica's holder identity.
    pub identity: String,
    elector: Elector,
    request_state: RequestState,
    release_state: ReleaseState,
    /// Number of Lease writes that the watch has delivered, or `None` without a watch.
    delivered_writes: Option<u64>,
    mutation: Mutation,
}

/// Returns the key of the Lease.
pub fn key() -> Key {
    Key::new(Kind::Lease, "lws-system", "lws")
}

/// Returns the holder of the Lease.
pub fn holder(store: &Store) -> Option<&str> {
    str_at(store.get(&key())?, "/spec/holderIdentity")
}

impl Candidate {
    /// Creates a candidate with the default timings. `mutation` is the injected bug, if any.
    pub fn new(identity: String, mutation: Mutation) -> Self {
        let [lease, renew, retry] = [15, 10, 2].map(Duration::from_secs);
        let timings = Timings::new(lease, renew, retry).expect("the default timings are valid");
        Self {
            elector: Elector::new(&identity, timings),
            identity,
            request_state: RequestState::Idle,
            release_state: ReleaseState::NotStarted,
            delivered_writes: None,
            mutation,
        }
    }

    /// Returns the elector's next action. The injected bug `StealsLease` advances a standby's clock
    /// so that the Lease appears to have expired.
    fn decide(&self, now: Duration) -> ElectionAction {
        let is_candidate = !self.elector.is_leader();
        let clock_skew = Duration::from_secs(if is_candidate { 3600 } else { 0 });
        match self.elector.decide(now) {
            ElectionAction::Wait(_) if self.mutation.is(Mutant::StealsLease) => {
                self.elector.decide(now + clock_skew)
            }
            decision => decision,
        }
    }

    /// Returns whether the candidate can take a step.
    pub fn is_due(&self, now: Duration) -> bool {
        match self.request_state {
            RequestState::Idle if self.release_state != ReleaseState::NotStarted => true,
            RequestState::Idle => !matches!(self.decide(now), ElectionAction::Wait(_)),
            RequestState::Sent(..) | RequestState::Committed(..) => true,
        }
    }

    /// Returns whether a request is waiting for the API server.
    pub fn needs_server(&self) -> bool {
        matches!(self.request_state, RequestState::Sent(..))
    }

    /// Returns the time of the next step.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        match self.decide(now) {
            ElectionAction::Wait(until) => Some(until),
            _ => None,
        }
    }

    /// Returns whether leadership was lost, after which the process must exit.
    pub fn has_lost(&self, now: Duration) -> bool {
        let is_idle = matches!(self.request_state, RequestState::Idle)
            && self.release_state == ReleaseState::NotStarted;
        is_idle && self.decide(now) == ElectionAction::Lost
    }

    /// Starts releasing the Lease and cancels any renewal in flight.
    pub fn start_release(&mut self) {
        self.request_state = RequestState::Idle;
        self.release_state = ReleaseState::Reading;
    }

    /// Returns whether the release has started.
    pub fn is_releasing(&self) -> bool {
        self.release_state != ReleaseState::NotStarted
    }

    /// Returns whether the release has succeeded or failed.
    pub fn has_released(&self) -> bool {
        self.release_state == ReleaseState::Done && matches!(self.request_state, RequestState::Idle)
    }

    /// Returns whether the Lease watch must start or has an undelivered event.
    pub fn has_pending_event(&self, store: &Store) -> bool {
        self.delivered_writes
            .is_none_or(|delivered| delivered < store.writes(Kind::Lease))
    }

    /// Delivers the current Lease to a new watch, or otherwise the next event.
    pub fn deliver_event(&mut self, store: &Store, now: Duration) {
        let (delivered, record) = match self.delivered_writes {
            None => (store.writes(Kind::Lease), store.get(&key()).cloned()),
            Some(delivered) => (delivered + 1, lease_at(store, delivered + 1)),
        };
        self.delivered_writes = Some(delivered);
        self.elector
            .observe(record.map(|lease| read(&lease)), now, JITTER);
        self.elector.watching(true, now, JITTER);
    }

    /// Disconnects the watch.
    pub fn disconnect_watch(&mut self, now: Duration) {
        self.delivered_writes = None;
        self.elector.watching(false, now, JITTER);
    }

    /// Returns whether the candidate considers itself the leader.
    pub fn is_leader(&self) -> bool {
        self.elector.is_leader()
    }

    /// Returns the deadlines for starting and finishing writes, which keep them from outliving the
    /// Lease, or `None` if the replica must not write.
    pub fn fence(&self) -> Option<Fence> {
        if self.is_releasing() {
            None
        } else {
            self.elector.fence()
        }
    }

    /// Advances the current request. `fault` applies if the request reaches the API server now.
    pub fn step(
        &mut self,
        store: &mut Store,
        by: &'static str,
        (now, wall_clock): (Duration, Timestamp),
        fault: Option<RequestFault>,
    ) {
        let request_state = std::mem::replace(&mut self.request_state, RequestState::Idle);
        match request_state {
            RequestState::Idle if self.is_releasing() => self.advance_release(now, wall_clock),
            RequestState::Idle => match self.decide(now) {
                ElectionAction::Read => {
                    self.request_state = RequestState::Sent(LeaseRequest::Read, now)
                }
                ElectionAction::Acquire | ElectionAction::Renew => {
                    self.request_state = RequestState::Sent(
                        LeaseRequest::Write(self.elector.desired_record(wall_clock)),
                        now,
                    );
                }
                ElectionAction::Wait(_) | ElectionAction::Lost => {}
            },
            RequestState::Sent(request, sent) => {
                let result = if fault == Some(RequestFault::NotCommitted) {
                    Err(LeaseWriteFailure::Other)
                } else {
                    perform(store, by, &request)
                };
                let response = if fault == Some(RequestFault::ResponseLost) {
                    Err(LeaseWriteFailure::Other)
                } else {
                    result
                };
                self.request_state = RequestState::Committed(request, sent, response);
            }
            RequestState::Committed(request, sent, response) => {
                self.handle_response(&request, sent, response, now)
            }
        }
    }

    fn advance_release(&mut self, now: Duration, wall_clock: Timestamp) {
        let release = self.elector.release(wall_clock);
        match (self.release_state, release) {
            (ReleaseState::Reading, Some(_)) => {
                self.release_state = ReleaseState::Releasing;
                self.request_state = RequestState::Sent(LeaseRequest::Read, now);
            }
            (ReleaseState::Releasing, Some(record)) => {
                self.release_state = ReleaseState::Done;
                self.request_state = RequestState::Sent(LeaseRequest::Write(record), now);
            }
            (_, None) | (ReleaseState::NotStarted | ReleaseState::Done, _) => {
                self.release_state = ReleaseState::Done
            }
        }
    }

    fn handle_response(
        &mut self,
        request: &LeaseRequest,
        sent: Duration,
        response: Result<Option<Record>, LeaseWriteFailure>,
        now: Duration,
    ) {
        match (request, response) {
            (LeaseRequest::Read, Ok(record)) => self.elector.read(record, now, JITTER),
            (LeaseRequest::Read, Err(_)) => self.elector.read_failed(sent),
            (LeaseRequest::Write(_), Ok(Some(record))) => self.elector.succeeded(record, sent),
            (LeaseRequest::Write(_), Ok(None)) => {
                self.elector.failed(LeaseWriteFailure::Other, sent)
            }
            (LeaseRequest::Write(_), Err(failed)) => self.elector.failed(failed, sent),
        }
    }
}

/// An injected failure of a Lease request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestFault {
    /// The request fails before it takes effect.
    NotCommitted,
    /// The request takes effect, but the response is lost.
    ResponseLost,
}

fn perform(
    store: &mut Store,
    by: &'static str,
    request: &LeaseRequest,
) -> Result<Option<Record>, LeaseWriteFailure> {
    let key = key();
    let LeaseRequest::Write(record) = request else {
        return Ok(store.get(&key).map(|lease| read(lease)));
    };
    let spec = json!({"holderIdentity": &*record.holder, "leaseDurationSeconds": record.duration_seconds,
        "acquireTime": record.acquired.map(|time| time.to_string()), "renewTime": record.renewed.map(|time| time.to_string()),
        "leaseTransitions": record.transitions});
    let response = if record.version.is_empty() {
        store.create(by, key, json!({"spec": spec}))
    } else {
        let body = json!({"metadata": {"resourceVersion": &*record.version}, "spec": spec});
        store.patch(by, &key, &body)
    };
    match response {
        Ok(lease) => Ok(Some(read(&lease))),
        Err(Failure {
            kind: ErrorKind::Conflict | ErrorKind::AlreadyExists | ErrorKind::NotFound,
            ..
        }) => Err(LeaseWriteFailure::Conflict),
        Err(_) => Err(LeaseWriteFailure::Other),
    }
}

/// Returns the Lease at a resource version.
fn lease_at(store: &Store, number: u64) -> Option<Arc<Value>> {
    let number = number.to_string();
    let has_version = |commit: &&Commit| {
        commit.key == key() && str_at(&commit.object, "/metadata/resourceVersion") == Some(&number)
    };
    let commit = store.log().iter().rev().find(has_version)?;
    (commit.change != Change::Deleted).then(|| commit.object.clone())
}

fn read(lease: &Value) -> Record {
    let time = |path| str_at(lease, path).and_then(|time| time.parse().ok());
    let number = |path| {
        let number = lease.pointer(path).and_then(Value::as_i64);
        number.and_then(|number| i32::try_from(number).ok())
    };
    Record {
        version: str_at(lease, "/metadata/resourceVersion")
            .unwrap_or_default()
            .into(),
        holder: str_at(lease, "/spec/holderIdentity")
            .unwrap_or_default()
            .into(),
        duration_seconds: number("/spec/leaseDurationSeconds"),
        acquired: time("/spec/acquireTime"),
        renewed: time("/spec/renewTime"),
        transitions: number("/spec/leaseTransitions").unwrap_or(0),
    }
}
