//! Connects the cache, the work queues and the controllers.
//!
//! Each change to the cache returns the keys to enqueue ([`Triggers`]). A key is reconciled once
//! the cache contains the writes of its previous reconcile, which [`Expectations`] tracks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lws_cache::{Cache, Triggers};
use lws_disaggregatedset::ScaleDelays;
use lws_leaderworkerset::compute_domain::DomainSnapshot;
use lws_leaderworkerset::{Applied, ReportedWrite, TemplateHashes};
use lws_model::{Kind, Meta, ObjectKey, Target, Uid};

use super::expectations::{ExpectationState, Expectations};
use super::reconcile::{Completed, Observed, Planned, ReconcileOutcome, Snapshot};
use super::workqueue::{WorkItem, WorkQueue, unit_interval};

/// The [`Config::cooldown`] that is used in production.
pub const COOLDOWN: Duration = Duration::from_millis(200);

/// A controller, which has a work queue of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Controller {
    /// The controller of LeaderWorkerSets.
    LeaderWorkerSet,
    /// The controller of groups. A key is the name of the leader pod, which need not exist.
    Group,
    /// The controller of DisaggregatedSets.
    DisaggregatedSet,
    /// The controller of `capacityPolicy`. It reconciles a whole namespace, so its keys have no
    /// name.
    Capacity,
    /// The controller of ComputeDomains.
    ComputeDomain,
}

impl Controller {
    /// All controllers.
    pub const ALL: [Self; 5] = [
        Self::LeaderWorkerSet,
        Self::Group,
        Self::DisaggregatedSet,
        Self::Capacity,
        Self::ComputeDomain,
    ];

    /// Returns the name used in logs and metrics. The first three match kubernetes-sigs/lws.
    pub fn name(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => "leaderworkerset",
            Self::Group => "pod",
            Self::DisaggregatedSet => "disaggregatedset",
            Self::Capacity => "capacity",
            Self::ComputeDomain => "computedomain",
        }
    }

    /// Takes a snapshot of `key` from the cache. This is the slow part of [`Runtime::observe`], and
    /// needs no access to the runtime.
    pub fn observe(self, key: &ObjectKey, cache: &Cache) -> Option<Observed> {
        Some(Observed(match self {
            Self::LeaderWorkerSet => match lws_leaderworkerset::observe(key, cache) {
                Some(snapshot) => Snapshot::LeaderWorkerSet(snapshot.into()),
                None => Snapshot::LeftoverClaims(
                    lws_leaderworkerset::LeftoverClaims::observe(key, cache)?.into(),
                ),
            },
            Self::Group => Snapshot::Group(lws_group::observe(key, cache)?.into()),
            Self::DisaggregatedSet => {
                Snapshot::DisaggregatedSet(lws_disaggregatedset::capture(key, cache)?.into())
            }
            Self::Capacity => {
                Snapshot::Capacity(lws_capacity::observe(&key.namespace, cache)?.into())
            }
            Self::ComputeDomain => {
                Snapshot::ComputeDomain(DomainSnapshot::observe(key, cache)?.into())
            }
        }))
    }
}

/// The settings of a [`Runtime`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The controllers to run, each with its maximum number of concurrent reconciles.
    pub concurrency: Vec<(Controller, usize)>,
    /// The minimum time between two reconciles of one LeaderWorkerSet or namespace. This coalesces
    /// bursts, because every group triggers such a reconcile, and its cost grows with the number of
    /// groups.
    pub cooldown: Duration,
    /// The interval, ±20%, after which a key is reconciled without a trigger.
    pub resync_period: Option<Duration>,
}

/// A result of [`Runtime::get`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Dequeued {
    /// A key to reconcile. The caller must report back with [`Runtime::done`].
    Item(WorkItem<ObjectKey>),
    /// The caller must relist this kind, because a write of this key's last reconcile has not
    /// appeared in the cache in time.
    Relist(Kind, ObjectKey),
}

#[derive(Clone, Debug)]
struct ControllerQueue {
    queue: WorkQueue<ObjectKey>,
    expectations: Expectations<ObjectKey>,
}

/// State that a controller carries from one reconcile of an object to the next. The UID keeps a
/// recreated object from inheriting it.
type ObjectState<T> = BTreeMap<ObjectKey, (Uid, T)>;

fn state_of<T: Clone>(states: &ObjectState<T>, meta: &Meta) -> Option<T> {
    let (uid, state) = states.get(&meta.key)?;
    if *uid != meta.uid {
        return None;
    }
    Some(state.clone())
}

fn set_state<T>(states: &mut ObjectState<T>, meta: &Meta, state: Option<T>) {
    match state {
        Some(state) => states.insert(meta.key.clone(), (meta.uid.clone(), state)),
        None => states.remove(&meta.key),
    };
}

/// The in-memory state of a manager replica.
///
/// The *active* manager, normally the Lease holder, reconciles. The others are *standbys*: they
/// maintain the cache, so that they can take over at once, but enqueue nothing.
///
/// Watches call [`apply_event`](Self::apply_event) and [`apply_list`](Self::apply_list). A
/// reconcile thread calls [`get`](Self::get) and [`observe`](Self::observe), runs a
/// [`Reconcile`](super::Reconcile), and calls [`done`](Self::done).
#[derive(Clone, Debug)]
pub struct Runtime {
    /// The cache. It is copied before a change if a reader still [holds a
    /// reference](Self::share_cache).
    cache: Arc<Cache>,
    queues: BTreeMap<Controller, ControllerQueue>,
    cooldown: Duration,
    resync_period: Option<Duration>,
    /// Whether this is the active manager.
    is_leading: bool,
    /// The last server-side apply of each leader StatefulSet or Deployment, to skip no-op applies.
    applied: ObjectState<Applied>,
    /// For each LeaderWorkerSet, the hashes of the desired and the stored leader template after the
    /// last successful write. While both are unchanged, the template is not written again.
    settled_templates: ObjectState<TemplateHashes>,
    /// The failed write that each LeaderWorkerSet's status reports. It is remembered so that the
    /// condition's message stays the same across retries.
    reported_writes: ObjectState<ReportedWrite>,
    /// The LeaderWorkerSets that each DisaggregatedSet ignores and has reported in an event.
    ignored_children: ObjectState<Vec<Arc<str>>>,
    /// For each DisaggregatedSet, the replica changes of sub-roles that wait for
    /// `subRoleScaleDelaySeconds`.
    scale_delays: ObjectState<ScaleDelays>,
}

impl Runtime {
    /// Creates a standby runtime with an empty cache.
    pub fn new(config: Config) -> Self {
        let queues = config
            .concurrency
            .into_iter()
            .map(|(controller, concurrency)| {
                let state = ControllerQueue {
                    queue: WorkQueue::new(concurrency),
                    expectations: Expectations::default(),
                };
                (controller, state)
            });
        Self {
            cache: Arc::default(),
            queues: queues.collect(),
            cooldown: config.cooldown,
            resync_period: config.resync_period,
            is_leading: false,
            applied: BTreeMap::new(),
            settled_templates: BTreeMap::new(),
            reported_writes: BTreeMap::new(),
            ignored_children: BTreeMap::new(),
            scale_delays: BTreeMap::new(),
        }
    }

    /// Returns the cache.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Returns an immutable snapshot of the cache, so that a slow reader does not block later
    /// changes.
    pub fn share_cache(&self) -> Arc<Cache> {
        self.cache.clone()
    }

    /// Returns whether a reader still holds a snapshot of the cache, so that the next change would
    /// copy it.
    pub fn is_cache_shared(&self) -> bool {
        Arc::strong_count(&self.cache) > 1
    }

    /// Returns the cache for changes that trigger no reconcile.
    pub fn cache_mut(&mut self) -> &mut Cache {
        Arc::make_mut(&mut self.cache)
    }

    /// Returns the work queue of each enabled controller.
    pub fn queues(&self) -> impl Iterator<Item = (Controller, &WorkQueue<ObjectKey>)> {
        self.queues
            .iter()
            .map(|(controller, state)| (*controller, &state.queue))
    }

    /// Returns whether calling [`Self::get`] for `controller` can make progress.
    pub fn has_work(&self, controller: Controller, now: Duration) -> bool {
        self.queues
            .get(&controller)
            .is_some_and(|state| state.queue.has_work(now))
    }

    /// Returns the time at which the next delayed key of any controller becomes ready.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.queues()
            .filter_map(|(_, queue)| queue.next_deadline())
            .min()
    }

    /// Starts the controllers. Every key is enqueued, because the previous leader may have stopped
    /// at any point.
    pub fn start_leading(&mut self, now: Duration) {
        self.is_leading = true;
        self.enqueue_all(now);
    }

    /// Enqueues every cached object, if this replica leads.
    pub fn enqueue_all(&mut self, now: Duration) {
        self.enqueue(self.cache.all_keys(), now);
    }

    /// On a standby, discards old records of [deleted pods](lws_cache::Tombstone). On the active
    /// manager, the reconciles remove them. Both discard their records of deleted sets.
    pub fn expire_tombstones(&mut self, now: Duration) {
        self.cache_mut().expire_new_claims(now);
        if !self.is_leading {
            self.cache_mut().expire_tombstones(now);
        }
    }

    /// Records that a LIST has been sent. Its response reflects all earlier writes.
    pub fn list_started(&mut self, kind: Kind, now: Duration) {
        for state in self.queues.values_mut() {
            state.expectations.list_started(kind, now);
        }
    }

    /// Applies a LIST response with `update` and enqueues the affected keys. `kind` is `None` for
    /// kinds that the controllers never write.
    pub fn apply_list(
        &mut self,
        kind: Option<Kind>,
        now: Duration,
        update: impl FnOnce(&mut Cache) -> Triggers,
    ) {
        let triggers = update(self.cache_mut());
        self.enqueue(triggers, now);
        let Some(kind) = kind else { return };
        for state in self.queues.values_mut() {
            let unblocked = state.expectations.observe_list(kind, &self.cache);
            state.queue.add_all(unblocked, now);
        }
    }

    /// Applies a watch event with `update` and enqueues the affected keys. `target` is the changed
    /// object, or `None` for kinds that the controllers never write.
    pub fn apply_event(
        &mut self,
        target: Option<Target>,
        now: Duration,
        update: impl FnOnce(&mut Cache) -> Triggers,
    ) {
        let triggers = update(self.cache_mut());
        self.enqueue(triggers, now);
        let Some(target) = target else { return };
        for state in self.queues.values_mut() {
            let unblocked = state.expectations.observe_event(&target, &self.cache);
            state.queue.add_all(unblocked, now);
        }
    }

    /// Enqueues the triggered keys, if this replica leads.
    pub fn enqueue(&mut self, triggers: Triggers, now: Duration) {
        if !self.is_leading {
            return;
        }
        for (controller, keys, changed_specs) in [
            (
                Controller::LeaderWorkerSet,
                triggers.lws,
                triggers.lws_spec_changed,
            ),
            (Controller::Group, triggers.groups, Default::default()),
            (
                Controller::DisaggregatedSet,
                triggers.ds,
                triggers.ds_spec_changed,
            ),
            (Controller::Capacity, triggers.capacity, Default::default()),
            (
                Controller::ComputeDomain,
                triggers.domains,
                Default::default(),
            ),
        ] {
            if let Some(state) = self.queues.get_mut(&controller) {
                // Reset the retry backoff when the spec changes, because the new spec may fix the
                // error.
                for key in &changed_specs {
                    state.queue.forget(key);
                }
                state.queue.add_all(keys, now);
            }
        }
    }

    /// Returns the next key that may run and whose earlier writes are in the cache.
    pub fn get(&mut self, controller: Controller, now: Duration) -> Option<Dequeued> {
        let state = self.queues.get_mut(&controller)?;
        loop {
            let item = state.queue.get(now)?;
            match state.expectations.try_start(&item.key, &self.cache, now) {
                ExpectationState::Satisfied => return Some(Dequeued::Item(item)),
                ExpectationState::Pending { until } => state.queue.defer(&item.key, until),
                ExpectationState::Expired { kind, until } => {
                    state.queue.defer(&item.key, until);
                    return Some(Dequeued::Relist(kind, item.key));
                }
            }
        }
    }

    /// Takes the snapshot for a reconcile. Returns `None` if the object is not in the cache.
    pub fn observe(&self, controller: Controller, key: &ObjectKey) -> Option<Observed> {
        Some(self.add_state(controller.observe(key, &self.cache)?))
    }

    /// Adds to a snapshot the in-memory state that the previous reconcile of the same object saved.
    pub fn add_state(&self, mut observed: Observed) -> Observed {
        match &mut observed.0 {
            Snapshot::LeaderWorkerSet(snapshot) => {
                let snapshot = Arc::make_mut(snapshot);
                snapshot.applied = state_of(&self.applied, &snapshot.lws.meta);
                snapshot.settled_templates = state_of(&self.settled_templates, &snapshot.lws.meta);
                snapshot.reported_write = state_of(&self.reported_writes, &snapshot.lws.meta);
            }
            Snapshot::DisaggregatedSet(snapshot) => {
                let snapshot = Arc::make_mut(snapshot);
                snapshot.reported_children =
                    state_of(&self.ignored_children, &snapshot.ds.meta).unwrap_or_default();
                snapshot.scale_delays =
                    state_of(&self.scale_delays, &snapshot.ds.meta).unwrap_or_default();
            }
            Snapshot::Group(_)
            | Snapshot::Capacity(_)
            | Snapshot::ComputeDomain(_)
            | Snapshot::LeftoverClaims(_) => {}
        }
        observed
    }

    /// Ends the reconcile of `key` and schedules the next one. `jitter` is a random number from 0
    /// to 1.
    pub fn done(
        &mut self,
        controller: Controller,
        key: &ObjectKey,
        outcome: &ReconcileOutcome,
        now: Duration,
        jitter: f64,
    ) {
        match outcome {
            ReconcileOutcome::Completed(completed) => self.save_state(key, completed, now),
            ReconcileOutcome::NotFound | ReconcileOutcome::Panicked => {
                self.clear_state(controller, key)
            }
        }
        let Some(state) = self.queues.get_mut(&controller) else {
            return;
        };
        let (queue, expectations) = (&mut state.queue, &mut state.expectations);
        match outcome {
            ReconcileOutcome::NotFound => {
                expectations.remove(key);
                queue.remove(key);
            }
            // After a panic, forget the key's pending writes. The retry then behaves as after a
            // restart of the manager, which every controller must tolerate.
            ReconcileOutcome::Panicked => expectations.remove(key),
            ReconcileOutcome::Completed(completed) => {
                if expectations.record(key, completed.written.clone(), now) {
                    queue.add(key.clone(), now);
                }
                if matches!(
                    controller,
                    Controller::LeaderWorkerSet | Controller::Capacity
                ) {
                    queue.cooldown(key, self.cooldown, now);
                }
                if let Some(period) = self.resync_period {
                    let delay = period.mul_f64(0.8 + 0.4 * unit_interval(jitter));
                    queue.add_after(key.clone(), delay, now);
                }
            }
        }
        queue.done(key, &outcome.result(), now, jitter);
    }

    fn save_state(&mut self, key: &ObjectKey, completed: &Completed, now: Duration) {
        match &completed.planned {
            Planned::LeaderWorkerSet(snapshot, plan) => {
                self.cache_mut()
                    .mark_unneeded(key, &plan.unneeded, completed.finished_at);
                let lws = &snapshot.lws.meta;
                set_state(&mut self.applied, lws, completed.applied.clone());
                if completed.settled_templates.is_some() {
                    set_state(
                        &mut self.settled_templates,
                        lws,
                        completed.settled_templates,
                    );
                }
                set_state(
                    &mut self.reported_writes,
                    lws,
                    completed.reported_write.clone(),
                );
            }
            Planned::Group(snapshot, plan) => {
                let succeeded = completed.all_steps_succeeded;
                plan.record_outcome(self.cache_mut(), key, succeeded, completed.finished_at);
                if succeeded
                    && let Some(failure) = &plan.failure
                    && let Some(lws) = &snapshot.lws
                {
                    let triggers = self.cache_mut().record_failure(lws, failure);
                    self.enqueue(triggers, now);
                }
            }
            Planned::DisaggregatedSet(snapshot, plan) => {
                if let Some(children) = plan.ignored_children.clone() {
                    let uid = snapshot.ds.meta.uid.clone();
                    self.ignored_children.insert(key.clone(), (uid, children));
                }
                let delays = Some(plan.scale_delays.clone());
                set_state(&mut self.scale_delays, &snapshot.ds.meta, delays);
            }
            Planned::Stateless(_) => {}
        }
    }

    fn clear_state(&mut self, controller: Controller, key: &ObjectKey) {
        match controller {
            Controller::LeaderWorkerSet => {
                self.applied.remove(key);
                self.settled_templates.remove(key);
                self.reported_writes.remove(key);
            }
            Controller::DisaggregatedSet => {
                self.ignored_children.remove(key);
                self.scale_delays.remove(key);
            }
            Controller::Group => self.cache_mut().set_unstored_restart(key, None),
            Controller::Capacity | Controller::ComputeDomain => {}
        }
    }
}

#[cfg(test)]
mod tests;
