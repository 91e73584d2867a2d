//! Shares the [`Runtime`], which holds the object cache and the work queues, between watches,
//! reconciles and metrics.
//!
//! The lock is held to apply one change or to copy the objects that one reconcile reads (its
//! snapshot), never for planning or I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lws_core::cache::{Cache, Change, Object, Triggers};
use lws_core::model::{Capabilities, Kind, ObjectKey, Target};
use lws_core::runtime::workqueue::WorkItem;
use lws_core::runtime::{COOLDOWN, Config, Controller, Dequeued, Runtime};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

/// Interval at which all objects are requeued. This is only a precaution: the simulation tests show
/// that the controllers converge without resyncs.
const RESYNC_PERIOD: Duration = Duration::from_secs(600);

/// A kind of object that a watch delivers to the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Watched {
    /// A kind that the controllers also write.
    Written(Kind),
    /// All Nodes, for their topology labels and to detect their loss.
    Node,
    /// Terminating Namespaces. Readiness does not wait for this watch, so the manager still starts
    /// if its ClusterRole does not allow it.
    Namespace,
    /// All PriorityClasses, if Volcano is the provider. As with Namespaces, readiness does not wait
    /// for this watch.
    PriorityClass,
}

impl Watched {
    /// The kinds that must be listed before the cache is synced.
    pub const REQUIRED: [Self; 12] = [
        Self::Written(Kind::LeaderWorkerSet),
        Self::Written(Kind::StatefulSet),
        Self::Written(Kind::Deployment),
        Self::Written(Kind::ReplicaSet),
        Self::Written(Kind::ControllerRevision),
        Self::Written(Kind::Service),
        Self::Written(Kind::Pod),
        Self::Written(Kind::PodDisruptionBudget),
        Self::Written(Kind::PersistentVolumeClaim),
        Self::Written(Kind::DisaggregatedSet),
        Self::Written(Kind::RoleScaler),
        Self::Node,
    ];

    /// Returns the name of the kind.
    pub fn name(self) -> &'static str {
        match self {
            Self::Written(kind) => kind.name(),
            other => other.into(),
        }
    }
}

impl From<Kind> for Watched {
    fn from(kind: Kind) -> Self {
        Self::Written(kind)
    }
}

/// A [`Runtime`] with a lock, a clock and notifications.
pub struct SharedRuntime {
    started: Instant,
    runtime: RwLock<Runtime>,
    /// Wakes the task that waits in [`Self::get`].
    queues_changed: Notify,
    relists: Mutex<BTreeMap<Watched, Arc<Notify>>>,
    /// The kinds whose initial LIST has not completed.
    unsynced: watch::Sender<BTreeSet<Watched>>,
}

impl SharedRuntime {
    /// Creates a runtime with the given number of concurrent reconciles for each controller. It
    /// reconciles nothing until this manager wins the leader election.
    pub fn new(lws: usize, group: usize, ds: usize) -> Self {
        let concurrency = |controller| match controller {
            // Each reconcile of a ComputeDomain can have a page of pods in memory, so few run at
            // once.
            Controller::LeaderWorkerSet | Controller::Capacity | Controller::ComputeDomain => lws,
            Controller::Group => group,
            Controller::DisaggregatedSet => ds,
        };
        let config = Config {
            concurrency: Controller::ALL.map(|it| (it, concurrency(it))).into(),
            cooldown: COOLDOWN,
            resync_period: Some(RESYNC_PERIOD),
        };
        Self {
            started: Instant::now(),
            runtime: RwLock::new(Runtime::new(config)),
            queues_changed: Notify::new(),
            relists: Mutex::default(),
            unsynced: watch::Sender::new(Watched::REQUIRED.into()),
        }
    }

    /// Returns the time on the runtime's clock.
    pub fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Reads the runtime. Readers take priority over waiting writers, so a metrics scrape is never
    /// queued behind a writer that waits for a slow snapshot. Snapshots cannot starve writers,
    /// because dequeuing a key needs the write lock.
    pub fn read<T>(&self, read: impl FnOnce(&Runtime) -> T) -> T {
        read(&self.runtime.read_recursive())
    }

    /// Calls `update` with the runtime and the current time.
    ///
    /// Most watch events enqueue nothing, so [`Self::get`] is woken only if a key can be dequeued
    /// or the time until which it sleeps has changed.
    pub fn update(&self, update: impl FnOnce(&mut Runtime, Duration)) {
        let mut runtime = self.runtime.write();
        let (now, deadline) = (self.now(), runtime.next_deadline());
        update(&mut runtime, now);
        let has_work = runtime.queues().any(|(_, queue)| queue.has_work(now));
        if has_work || runtime.next_deadline() != deadline {
            drop(runtime);
            self.queues_changed.notify_one();
        }
    }

    /// Waits for keys to reconcile, and returns all that may run now. Cancel safe.
    pub async fn get(&self) -> Vec<(Controller, WorkItem<ObjectKey>)> {
        loop {
            let items = self.try_get();
            if !items.is_empty() {
                return items;
            }
            let changed = self.queues_changed.notified();
            let deadline = self.read(Runtime::next_deadline);
            match deadline.and_then(|deadline| self.started.checked_add(deadline)) {
                Some(deadline) => timeout_at(deadline, changed).await.unwrap_or_default(),
                None => changed.await,
            }
        }
    }

    fn try_get(&self) -> Vec<(Controller, WorkItem<ObjectKey>)> {
        let mut runtime = self.runtime.write();
        let mut items = Vec::new();
        for controller in Controller::ALL {
            while let Some(dequeued) = runtime.get(controller, self.now()) {
                match dequeued {
                    Dequeued::Item(item) => items.push((controller, item)),
                    Dequeued::Relist(kind, key) => {
                        tracing::warn!(kind = kind.name(), %key, "cache did not observe a write in time; relisting");
                        self.relist(kind.into()).notify_one();
                    }
                }
            }
        }
        items
    }

    /// Stores which optional features are available, and requeues all objects.
    pub fn set_capabilities(&self, capabilities: Capabilities) {
        self.update(|runtime, now| {
            runtime.cache_mut().set_capabilities(capabilities);
            runtime.enqueue_all(now);
        });
    }

    /// Returns the notification that requests a relist of `kind`.
    pub fn relist(&self, kind: Watched) -> Arc<Notify> {
        self.relists.lock().entry(kind).or_default().clone()
    }

    /// Records that a LIST of `kind` is about to be sent.
    pub fn list_started(&self, kind: Watched) {
        if let Some(kind) = written(kind) {
            self.update(|runtime, now| runtime.list_started(kind, now));
        }
    }

    /// Applies a change to the cache with `apply`, and enqueues the affected keys.
    pub fn apply<T: Object>(
        &self,
        kind: Watched,
        change: Change<T>,
        apply: fn(&mut Cache, Change<T>) -> Triggers,
    ) {
        if let Change::Applied(object) | Change::Deleted(object) = &change {
            let key = object.meta().key.clone();
            let target = written(kind).map(|kind| Target { kind, key });
            self.update(|runtime, now| {
                runtime.apply_event(target, now, |cache| apply(cache, change))
            });
        } else {
            self.update(|runtime, now| {
                runtime.apply_list(written(kind), now, |cache| apply(cache, change))
            });
            self.unsynced.send_if_modified(|kinds| kinds.remove(&kind));
        }
    }

    /// Makes [`Self::wait_for_sync`] wait for these kinds too.
    pub fn require_sync(&self, kinds: &[Watched]) {
        self.unsynced.send_modify(|unsynced| unsynced.extend(kinds));
    }

    /// Returns whether the initial LIST of a required kind has completed.
    pub fn is_synced(&self, kind: Watched) -> bool {
        !self.unsynced.borrow().contains(&kind)
    }

    /// Waits for the initial LIST of every required kind.
    pub async fn wait_for_sync(&self) {
        // `self` owns the sender, so this cannot fail.
        let _ = self.unsynced.subscribe().wait_for(BTreeSet::is_empty).await;
    }
}

fn written(kind: Watched) -> Option<Kind> {
    match kind {
        Watched::Written(kind) => Some(kind),
        Watched::Node | Watched::Namespace | Watched::PriorityClass => None,
    }
}
