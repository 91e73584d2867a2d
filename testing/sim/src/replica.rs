//! A simulated manager replica that drives the production [`Runtime`].
//!
//! Watches can lag. Sending a request, processing it in the API server and receiving the response
//! are separate steps. A crash discards all of this state.

pub mod candidate;
mod reconcile;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_model::{ObjectKey, Target};
pub use lws_runtime::Controller;
use lws_runtime::{Config, Dequeued, NextAction, ReconcileOutcome, Runtime};
use reconcile::Phase;
pub use reconcile::{Decision, RequestState, RunningReconcile};
pub use watches::apply as apply_event;
use watches::{Update, apply, is_selected, writable_kind};

use crate::apiserver;
use crate::apiserver::{Commit, Kind, Response, Store};
use crate::fingerprint::Fingerprint;
use crate::mutants::Mutation;
use crate::replica::candidate::Candidate;

/// A constant in place of the random number from 0 to 1 that adds jitter to retries.
const JITTER: f64 = 0.5;

/// The state of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// A LIST must be sent.
    Unlisted,
    /// A LIST is in flight, and will return this version.
    Listing(u64),
    /// All events up to this version have been delivered.
    At(u64),
}

/// The in-memory state of a replica.
#[derive(Clone, Debug)]
pub struct ManagerState {
    /// Whether the controllers are running.
    pub is_active: bool,
    /// Whether a graceful shutdown has started.
    pub is_shutting_down: bool,
    /// The leader election state, if election is enabled.
    pub candidate: Option<Candidate>,
    /// The production runtime.
    pub runtime: Runtime,
    /// The watch of each kind.
    pub watches: BTreeMap<Kind, Watch>,
    /// Stalled watches, with the time at which each resumes.
    pub stalled: BTreeMap<Kind, Duration>,
    /// The kinds whose initial LIST has completed.
    pub listed: BTreeSet<Kind>,
    /// The running reconciles.
    pub reconciles: Vec<RunningReconcile>,
    /// Number of events that reconciles have emitted, by reason, before any deduplication.
    pub events: BTreeMap<&'static str, u64>,
    watched: Vec<Kind>,
    mutation: Mutation,
}

impl ManagerState {
    /// Creates a replica that has just started, with a concurrency of 4 per controller. `mutation`
    /// is the injected bug, if any, and `cooldown` the minimum interval between two reconciles of a
    /// LeaderWorkerSet.
    pub fn new(
        mutation: Mutation,
        controllers: &[Controller],
        watched: Vec<Kind>,
        cooldown: Duration,
    ) -> Self {
        Self {
            is_active: false,
            is_shutting_down: false,
            candidate: None,
            runtime: Runtime::new(Config {
                concurrency: controllers
                    .iter()
                    .map(|controller| (*controller, 4))
                    .collect(),
                cooldown,
                // A periodic resync would hide a watch event that fails to enqueue its key.
                resync_period: None,
            }),
            watches: unlisted(&watched),
            stalled: BTreeMap::new(),
            listed: BTreeSet::new(),
            reconciles: Vec::new(),
            events: BTreeMap::new(),
            watched,
            mutation,
        }
    }

    /// Returns whether a shutdown has finished all reconciles and can release the Lease.
    pub fn can_release(&self) -> bool {
        let is_done = self.reconciles.is_empty();
        self.is_shutting_down
            && is_done
            && self
                .candidate
                .as_ref()
                .is_some_and(|candidate| !candidate.is_releasing())
    }

    /// Returns whether the Lease was renewed recently enough to start a write.
    pub fn may_write(&self, now: Duration) -> bool {
        let Some(candidate) = &self.candidate else {
            return true;
        };
        candidate.fence().is_some_and(|fence| now < fence.start_by)
    }

    /// Returns whether writes in flight must be cancelled because the Lease is about to expire.
    pub fn is_past_write_deadline(&self, now: Duration) -> bool {
        let Some(candidate) = &self.candidate else {
            return false;
        };
        candidate.fence().is_none_or(|fence| now >= fence.finish_by)
    }

    /// Hashes the state that affects future behavior. For a watch, that is its undelivered events.
    pub fn fingerprint(&self, store: &Store, into: &mut Fingerprint) {
        into.hash_debug(&(
            self.is_active,
            &self.candidate,
            &self.runtime,
            &self.stalled,
        ));
        into.hash_debug(&(&self.listed, &self.reconciles));
        for (kind, watch) in &self.watches {
            let version = match watch {
                Watch::Unlisted => continue,
                Watch::Listing(version) | Watch::At(version) => *version,
            };
            if let Watch::Listing(_) = watch {
                for object in store.list_at(*kind, version).values() {
                    into.hash(&**object);
                }
            }
            into.hash_debug(kind);
            for commit in store
                .since(version)
                .filter(|commit| commit.key.kind == *kind)
            {
                into.hash_debug(&commit.change);
                into.hash(&*commit.object);
            }
        }
    }

    /// Returns whether the initial LIST of every kind has completed.
    pub fn is_synced(&self) -> bool {
        self.listed.len() == self.watched.len()
    }

    fn pod_watch_version(&self) -> u64 {
        match self.watches.get(&Kind::Pod) {
            Some(Watch::At(version)) => *version,
            Some(Watch::Listing(_) | Watch::Unlisted) | None => 0,
        }
    }

    /// Restarts all watches, as after a lost connection.
    pub fn relist_all(&mut self) {
        self.watches = unlisted(&self.watched);
    }

    /// Starts the controllers.
    pub fn lead(&mut self, now: Duration) {
        self.is_active = true;
        self.runtime.start_leading(now);
    }

    /// Sends a LIST that will return `version`.
    pub fn begin_list(&mut self, kind: Kind, version: u64, now: Duration) {
        if let Some(kind) = writable_kind(kind) {
            self.runtime.list_started(kind, now);
        }
        self.watches.insert(kind, Watch::Listing(version));
    }

    /// Applies the response to a LIST.
    pub fn end_list(&mut self, store: &Store, kind: Kind, version: u64, now: Duration) {
        let objects: Vec<_> = store
            .list_at(kind, version)
            .into_values()
            .filter(|object| is_selected(kind, object))
            .collect();
        self.runtime.apply_list(writable_kind(kind), now, |cache| {
            Update::Relisted(&objects).apply(cache, kind)
        });
        self.watches.insert(kind, Watch::At(version));
        self.listed.insert(kind);
    }

    /// Delivers watch events. With `coalesce`, only the last event of each object is delivered.
    pub fn deliver(&mut self, kind: Kind, commits: &[Commit], coalesce: bool, now: Duration) {
        for (position, commit) in commits.iter().enumerate() {
            self.watches.insert(kind, Watch::At(commit.version));
            let is_last = || commits[position + 1..].iter().all(|c| c.key != commit.key);
            if commit.key.kind == kind && (!coalesce || is_last()) {
                self.apply_commit(commit, now);
            }
        }
    }

    fn apply_commit(&mut self, commit: &Commit, now: Duration) {
        let kind = commit.key.kind;
        let was_selected = commit.before.as_ref().is_some_and(|o| is_selected(kind, o));
        let matches = is_selected(kind, &commit.object);
        let is_deleted = commit.change == apiserver::Change::Deleted || (was_selected && !matches);
        if was_selected || matches {
            let key = ObjectKey::new(&commit.key.namespace, &commit.key.name);
            let target = writable_kind(kind).map(|kind| Target { kind, key });
            self.runtime.apply_event(target, now, |cache| {
                apply(cache, kind, &commit.object, is_deleted)
            });
        }
    }

    /// Returns whether `controller` can dequeue a key.
    pub fn has_work(&self, controller: Controller, now: Duration) -> bool {
        !self.is_shutting_down && self.runtime.has_work(controller, now)
    }

    /// Returns when the next timer, watch stall or injected latency expires.
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let slow = self.reconciles.iter().map(|running| running.slow_until);
        let faults = self.stalled.values().copied().chain(slow);
        faults
            .filter(|until| *until > now)
            .chain(self.runtime.next_deadline())
            .min()
    }

    /// Dequeues a key, computes its writes and passes them to `check`. `now` is the monotonic time,
    /// `at` the wall clock, and `store_version` the version of the API server.
    pub fn dequeue(
        &mut self,
        controller: Controller,
        now: Duration,
        at: Timestamp,
        store_version: u64,
        check: &mut impl FnMut(Decision<'_>),
    ) {
        let key = match self.runtime.get(controller, now) {
            None => return,
            Some(Dequeued::Item(item)) => item.key,
            Some(Dequeued::Relist(kind, _)) => {
                self.stalled.remove(&kind.into());
                self.watches.insert(kind.into(), Watch::Unlisted);
                return;
            }
        };
        let Some(observed) = self.runtime.observe(controller, &key) else {
            return self
                .runtime
                .done(controller, &key, &ReconcileOutcome::NotFound, now, JITTER);
        };
        let snapshot = observed.into_snapshot();
        let mut running = RunningReconcile {
            controller,
            key,
            request_state: RequestState::Idle,
            request: 0,
            pod_watch_version: self.pod_watch_version(),
            store_version,
            slow_until: Duration::ZERO,
            reconcile: reconcile::plan(snapshot.clone(), self.mutation, at),
            snapshot,
        };
        running.mutate_and_check(Phase::Plan, self.mutation, at, check);
        self.reconciles.push(running);
    }

    /// Performs the next action of a reconcile, and returns whether it sent a request. `denials`
    /// holds the messages of the `FailedCreate` events, by the UID of their workload.
    pub fn send(
        &mut self,
        index: usize,
        now: Duration,
        at: Timestamp,
        denials: &BTreeMap<String, &'static str>,
        check: &mut impl FnMut(Decision<'_>),
    ) -> bool {
        let running = &mut self.reconciles[index];
        match running.reconcile.next_action() {
            NextAction::Send(request) => {
                running.request_state = RequestState::Sent(request);
                return true;
            }
            NextAction::PlanStatus => {
                let failure = running.create_failure(self.runtime.cache(), denials);
                running.reconcile.plan_status(failure);
                running.mutate_and_check(Phase::Status, self.mutation, at, check);
            }
            NextAction::Finish => {
                let running = self.reconciles.remove(index);
                let completed = running.reconcile.finish(at);
                for event in &completed.events {
                    *self.events.entry(event.reason).or_default() += 1;
                }
                let outcome = ReconcileOutcome::Completed(completed.into());
                self.runtime
                    .done(running.controller, &running.key, &outcome, now, JITTER);
            }
        }
        false
    }

    /// Delivers the response to a request.
    pub fn handle_response(&mut self, index: usize, response: Response) {
        let executor = &mut self.reconciles[index].reconcile.executor;
        executor.handle_response(response.map(Arc::unwrap_or_clone));
    }
}

fn unlisted(kinds: &[Kind]) -> BTreeMap<Kind, Watch> {
    kinds.iter().map(|kind| (*kind, Watch::Unlisted)).collect()
}
