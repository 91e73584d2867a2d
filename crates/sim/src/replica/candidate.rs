//! Drives the real leader elector with interleaved requests and a Lease watch that can lag.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_core::plan::outcome::{ErrorKind, Failure};
use lws_core::runtime::leader_election::{Decision, Elector, Failed, Fence, Record, Timings};
use serde_json::{Value, json};

use crate::apiserver::{Change, Commit, Key, Kind, Store, text};
use crate::mutants::{Mutant, Mutation};

#[derive(Clone, Debug)]
enum Ask {
    Read,
    Write(Record),
}

#[derive(Clone, Debug)]
enum Flight {
    Idle,
    Sent(Ask, Duration),
    Committed(Ask, Duration, Result<Option<Record>, Failed>),
}

/// The progress of releasing the Lease during a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leave {
    /// No shutdown has started.
    Stays,
    /// The Lease must be read first, because a cancelled renewal may have been committed.
    Reads,
    /// The release must be sent.
    GivesBack,
    /// The release was attempted.
    Gone,
}

/// A replica's leader election state.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The replica's holder identity.
    pub me: String,
    elector: Elector,
    flight: Flight,
    leave: Leave,
    /// Number of Lease writes that the watch has delivered, or `None` without a watch.
    watched: Option<u64>,
    mutation: Mutation,
}

/// Returns the key of the Lease.
pub fn key() -> Key {
    Key::new(Kind::Lease, "lws-system", "lws")
}

/// Returns the holder of the Lease.
pub fn holder(store: &Store) -> Option<&str> {
    text(store.get(&key())?, "/spec/holderIdentity")
}

impl Candidate {
    /// Creates a candidate with the default timings.
    pub fn new(me: String, mutation: Mutation) -> Self {
        let [lease, renew, retry] = [15, 10, 2].map(Duration::from_secs);
        let timings = Timings::new(lease, renew, retry).expect("the default timings are valid");
        Self {
            elector: Elector::new(&me, timings),
            me,
            flight: Flight::Idle,
            leave: Leave::Stays,
            watched: None,
            mutation,
        }
    }

    fn decide(&self, now: Duration) -> Decision {
        let is_candidate = !self.elector.is_leader();
        let hasty = Duration::from_secs(if is_candidate { 3600 } else { 0 });
        match self.elector.decide(now) {
            Decision::Wait(_) if self.mutation.is(Mutant::StealsLease) => {
                self.elector.decide(now + hasty)
            }
            decision => decision,
        }
    }

    /// Returns whether the candidate can take a step.
    pub fn is_due(&self, now: Duration) -> bool {
        match self.flight {
            Flight::Idle if self.leave != Leave::Stays => true,
            Flight::Idle => !matches!(self.decide(now), Decision::Wait(_)),
            Flight::Sent(..) | Flight::Committed(..) => true,
        }
    }

    /// Returns whether a request is waiting for the API server.
    pub fn needs_server(&self) -> bool {
        matches!(self.flight, Flight::Sent(..))
    }

    /// Returns the time of the next step.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        match self.decide(now) {
            Decision::Wait(until) => Some(until),
            _ => None,
        }
    }

    /// Returns whether leadership was lost, after which the process must exit.
    pub fn has_lost(&self, now: Duration) -> bool {
        let stays = matches!(self.flight, Flight::Idle) && self.leave == Leave::Stays;
        stays && self.decide(now) == Decision::Lost
    }

    /// Starts releasing the Lease and cancels any renewal in flight.
    pub fn begin_to_leave(&mut self) {
        self.flight = Flight::Idle;
        self.leave = Leave::Reads;
    }

    /// Returns whether the release has started.
    pub fn is_leaving(&self) -> bool {
        self.leave != Leave::Stays
    }

    /// Returns whether the release has succeeded or failed.
    pub fn has_left(&self) -> bool {
        self.leave == Leave::Gone && matches!(self.flight, Flight::Idle)
    }

    /// Returns whether the Lease watch must start or has an undelivered event.
    pub fn has_news(&self, store: &Store) -> bool {
        self.watched
            .is_none_or(|told| told < store.writes(Kind::Lease))
    }

    /// Delivers the current Lease to a new watch, or otherwise the next event.
    pub fn see(&mut self, store: &Store, now: Duration) {
        let (told, record) = match self.watched {
            None => (store.writes(Kind::Lease), store.get(&key()).cloned()),
            Some(told) => (told + 1, lease_at(store, told + 1)),
        };
        self.watched = Some(told);
        self.elector
            .observe(record.map(|lease| read(&lease)), now, 0.5);
        self.elector.watching(true, now, 0.5);
    }

    /// Disconnects the watch.
    pub fn lose_sight(&mut self, now: Duration) {
        self.watched = None;
        self.elector.watching(false, now, 0.5);
    }

    /// Returns whether the candidate considers itself the leader.
    pub fn is_leader(&self) -> bool {
        self.elector.is_leader()
    }

    /// Returns the deadlines for writes, or `None` if it must not write.
    pub fn fence(&self) -> Option<Fence> {
        if self.is_leaving() {
            None
        } else {
            self.elector.fence()
        }
    }

    /// Advances the current request. `failure` applies if the request reaches the API server now.
    pub fn step(
        &mut self,
        store: &mut Store,
        by: &'static str,
        (now, wall): (Duration, Timestamp),
        failure: Option<Fate>,
    ) {
        let flight = std::mem::replace(&mut self.flight, Flight::Idle);
        match flight {
            Flight::Idle if self.is_leaving() => self.go(now, wall),
            Flight::Idle => match self.decide(now) {
                Decision::Read => self.flight = Flight::Sent(Ask::Read, now),
                Decision::Acquire | Decision::Renew => {
                    self.flight = Flight::Sent(Ask::Write(self.elector.claim(wall)), now);
                }
                Decision::Wait(_) | Decision::Lost => {}
            },
            Flight::Sent(ask, sent) => {
                let done = if failure == Some(Fate::NotTaken) {
                    Err(Failed::Otherwise)
                } else {
                    perform(store, by, &ask)
                };
                let answer = if failure == Some(Fate::NotAnswered) {
                    Err(Failed::Otherwise)
                } else {
                    done
                };
                self.flight = Flight::Committed(ask, sent, answer);
            }
            Flight::Committed(ask, sent, answer) => self.answered(&ask, sent, answer, now),
        }
    }

    fn go(&mut self, now: Duration, wall: Timestamp) {
        let release = self.elector.release(wall);
        match (self.leave, release) {
            (Leave::Reads, Some(_)) => {
                self.leave = Leave::GivesBack;
                self.flight = Flight::Sent(Ask::Read, now);
            }
            (Leave::GivesBack, Some(record)) => {
                self.leave = Leave::Gone;
                self.flight = Flight::Sent(Ask::Write(record), now);
            }
            (_, None) | (Leave::Stays | Leave::Gone, _) => self.leave = Leave::Gone,
        }
    }

    fn answered(
        &mut self,
        ask: &Ask,
        sent: Duration,
        answer: Result<Option<Record>, Failed>,
        now: Duration,
    ) {
        match (ask, answer) {
            (Ask::Read, Ok(record)) => self.elector.read(record, now, 0.5),
            (Ask::Read, Err(_)) => self.elector.read_failed(sent),
            (Ask::Write(_), Ok(Some(record))) => self.elector.succeeded(record, sent),
            (Ask::Write(_), Ok(None)) => self.elector.failed(Failed::Otherwise, sent),
            (Ask::Write(_), Err(failed)) => self.elector.failed(failed, sent),
        }
    }
}

/// An injected failure of a Lease request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The request fails before it is committed.
    NotTaken,
    /// The request is committed, but the response is lost.
    NotAnswered,
}

fn perform(store: &mut Store, by: &'static str, ask: &Ask) -> Result<Option<Record>, Failed> {
    let key = key();
    let Ask::Write(record) = ask else {
        return Ok(store.get(&key).map(|lease| read(lease)));
    };
    let spec = json!({"holderIdentity": &*record.holder, "leaseDurationSeconds": record.duration_seconds,
        "acquireTime": record.acquired.map(|time| time.to_string()), "renewTime": record.renewed.map(|time| time.to_string()),
        "leaseTransitions": record.transitions});
    let answer = if record.version.is_empty() {
        store.create(by, key, json!({"spec": spec}))
    } else {
        let body = json!({"metadata": {"resourceVersion": &*record.version}, "spec": spec});
        store.patch(by, &key, false, &body)
    };
    match answer {
        Ok(lease) => Ok(Some(read(&lease))),
        Err(Failure {
            class: ErrorKind::Conflict | ErrorKind::AlreadyExists | ErrorKind::NotFound,
            ..
        }) => Err(Failed::Conflict),
        Err(_) => Err(Failed::Otherwise),
    }
}

/// Returns the Lease at a resource version.
fn lease_at(store: &Store, number: u64) -> Option<Arc<Value>> {
    let number = number.to_string();
    let of_lease = |commit: &&Commit| {
        commit.key == key() && text(&commit.object, "/metadata/resourceVersion") == Some(&number)
    };
    let commit = store.log().iter().rev().find(of_lease)?;
    (commit.change != Change::Deleted).then(|| commit.object.clone())
}

fn read(lease: &Value) -> Record {
    let time = |path| text(lease, path).and_then(|time| time.parse().ok());
    let number = |path| {
        let number = lease.pointer(path).and_then(Value::as_i64);
        number.and_then(|number| i32::try_from(number).ok())
    };
    Record {
        version: text(lease, "/metadata/resourceVersion")
            .unwrap_or_default()
            .into(),
        holder: text(lease, "/spec/holderIdentity")
            .unwrap_or_default()
            .into(),
        duration_seconds: number("/spec/leaseDurationSeconds"),
        acquired: time("/spec/acquireTime"),
        renewed: time("/spec/renewTime"),
        transitions: number("/spec/leaseTransitions").unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a candidate between two times, in seconds, and returns when it became the leader.
    fn until(candidate: &mut Candidate, store: &mut Store, from: u64, to: u64) -> Option<Duration> {
        let mut now = Duration::from_secs(from);
        while now < Duration::from_secs(to) {
            if candidate.is_due(now) && !candidate.has_lost(now) {
                candidate.step(store, "lws", (now, Timestamp::UNIX_EPOCH), None);
            }
            if candidate.is_leader() {
                return Some(now);
            }
            now += Duration::from_millis(10);
        }
        None
    }

    #[test]
    fn standby_waits_for_the_lease_to_expire() {
        let mut store = Store::new(Timestamp::UNIX_EPOCH);
        let mut first = Candidate::new("a".to_owned(), Mutation::default());
        assert!(until(&mut first, &mut store, 0, 1).is_some());
        assert_eq!(holder(&store), Some("a"));
        let mut second = Candidate::new("b".to_owned(), Mutation::default());
        assert_eq!(until(&mut second, &mut store, 1, 15), None);
        assert!(until(&mut second, &mut store, 15, 20).is_some());
        assert_eq!(holder(&store), Some("b"));
        assert!(first.has_lost(Duration::from_secs(20)));
    }

    #[test]
    fn released_lease_is_acquired_immediately() {
        let mut store = Store::new(Timestamp::UNIX_EPOCH);
        let mut first = Candidate::new("a".to_owned(), Mutation::default());
        assert!(until(&mut first, &mut store, 0, 1).is_some());
        let mut second = Candidate::new("b".to_owned(), Mutation::default());
        second.see(&store, Duration::from_secs(1));
        first.begin_to_leave();
        while !first.has_left() {
            assert!(first.is_due(Duration::from_secs(2)));
            first.step(
                &mut store,
                "lws",
                (Duration::from_secs(2), Timestamp::UNIX_EPOCH),
                None,
            );
        }
        assert_eq!(first.fence(), None);
        assert_eq!(holder(&store), Some(""));
        while second.has_news(&store) {
            second.see(&store, Duration::from_secs(2));
        }
        assert!(until(&mut second, &mut store, 2, 5).is_some());
    }

    #[test]
    fn reconnected_watch_starts_from_the_current_lease() {
        let mut store = Store::new(Timestamp::UNIX_EPOCH);
        let mut candidate = Candidate::new("a".to_owned(), Mutation::default());
        candidate.see(&store, Duration::ZERO);
        assert!(!candidate.has_news(&store));
        assert!(until(&mut candidate, &mut store, 0, 1).is_some());
        assert!(candidate.has_news(&store));
        candidate.lose_sight(Duration::from_secs(1));
        candidate.see(&store, Duration::from_secs(1));
        assert!(!candidate.has_news(&store));
        assert!(candidate.is_leader());
    }
}
