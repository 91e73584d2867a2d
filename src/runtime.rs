//! Shares the [`Runtime`], which holds the object cache and the work queues, between watches,
//! reconciles and metrics.
//!
//! The lock is held only to apply one change. Snapshots, admission and metrics read the cache
//! without the lock, because a tenant's large templates can make them slow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lws_cache::{Cache, Change, Object, Triggers};
use lws_model::{Capabilities, Kind, ObjectKey, Target};
use lws_runtime::workqueue::WorkItem;
use lws_runtime::{COOLDOWN, Config, Controller, Dequeued, Observed, Runtime};
use lws_webhook::PerNamespace;
use parking_lot::{Condvar, Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

/// Interval at which all objects are requeued. This is only a precaution: the simulation tests show
/// that the controllers converge without resyncs.
const RESYNC_PERIOD: Duration = Duration::from_secs(600);
/// How long a cache update waits for readers before it copies the cache instead. Most reads end
/// much sooner, and a copy is expensive in a large cluster.
const MAX_WAIT_FOR_READERS: Duration = Duration::from_millis(10);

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
    /// Wakes a cache update that is waiting for readers to finish.
    read_ended: (Mutex<()>, Condvar),
    /// One lock per namespace, held while a reconcile takes its snapshot of the cache.
    snapshot_locks: PerNamespace<Mutex<()>>,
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
            // The ComputeDomain controller uses the `lws` limit, which by default is lower than
            // `group`, because each of its reconciles can hold a page of pods in memory.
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
            read_ended: Default::default(),
            snapshot_locks: PerNamespace::default(),
            queues_changed: Notify::new(),
            relists: Mutex::default(),
            unsynced: watch::Sender::new(Watched::REQUIRED.into()),
        }
    }

    /// Returns the time on the runtime's clock.
    pub fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Reads the runtime under its lock, which blocks all watches. Use [`Self::read_cache`] for
    /// anything slower than a lookup.
    pub fn read<T>(&self, read: impl FnOnce(&Runtime) -> T) -> T {
        read(&self.runtime.read())
    }

    /// Reads the cache as it is now, without holding the lock.
    pub fn read_cache<T>(&self, read: impl FnOnce(&Cache) -> T) -> T {
        let cache = self.read(Runtime::share_cache);
        let result = read(&cache);
        drop(cache);
        let (mutex, ended) = &self.read_ended;
        let _guard = mutex.lock();
        ended.notify_one();
        result
    }

    /// Takes the snapshot for a reconcile, or returns `None` if the object is not cached. Unlike
    /// [`Runtime::observe`], it reads the cache without holding the lock.
    pub fn observe(&self, controller: Controller, key: &ObjectKey) -> Option<Observed> {
        let observed =
            self.read_serialized(&key.namespace, |cache| controller.observe(key, cache))?;
        Some(self.read(|runtime| runtime.add_state(observed)))
    }

    /// Reads the cache, allowing one such read per namespace at a time. Slow reads in one namespace
    /// then use at most one CPU and keep at most one old copy of the cache alive.
    fn read_serialized<T>(&self, namespace: &str, read: impl FnOnce(&Cache) -> T) -> T {
        let lock = self
            .snapshot_locks
            .get_or_insert_with(namespace, Mutex::default);
        let _guard = lock.lock();
        self.read_cache(read)
    }

    /// Waits briefly for the readers of the cache to finish. If some remain, copies the cache and
    /// leaves the old copy to them.
    // Test: `slow_snapshot_holds_up_only_the_snapshots_of_its_namespace`.
    fn detach_readers(&self, runtime: &mut Runtime) {
        let (mutex, ended) = &self.read_ended;
        ended.wait_while_for(
            &mut mutex.lock(),
            |_| runtime.is_cache_shared(),
            MAX_WAIT_FOR_READERS,
        );
        // Copy the cache now if it is still shared, so that later updates do not wait for the same
        // reader.
        runtime.cache_mut();
    }

    /// Calls `update` with the runtime and the current time.
    ///
    /// Afterwards, wakes the task in [`Self::get`] only if a key is ready or the next requeue time
    /// has changed. Most watch events enqueue nothing.
    pub fn update(&self, update: impl FnOnce(&mut Runtime, Duration)) {
        let mut runtime = self.runtime.write();
        self.detach_readers(&mut runtime);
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

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn change_cache(shared: &SharedRuntime) {
        shared.update(|runtime, _| {
            let cache = runtime.cache_mut();
            cache.record_node_deletion(&"node".into(), Timestamp::UNIX_EPOCH);
        });
    }

    #[test]
    fn slow_snapshot_holds_up_only_the_snapshots_of_its_namespace() {
        let shared = SharedRuntime::new(1, 1, 1);
        let (sender, read_by_other) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            shared.read_serialized("slow", |cache| {
                scope.spawn(|| {
                    change_cache(&shared);
                    sender
                        .send(shared.read_serialized("other", Cache::clone))
                        .unwrap();
                });
                let newer = read_by_other.recv_timeout(Duration::from_secs(30)).unwrap();
                assert_ne!(newer, Cache::default());
                assert_eq!(*cache, Cache::default());
                let lock = shared
                    .snapshot_locks
                    .get_or_insert_with("slow", Mutex::default);
                assert!(lock.is_locked());
            });
        });
    }

    #[test]
    fn only_the_first_change_waits_for_a_slow_reader() {
        let shared = SharedRuntime::new(1, 1, 1);
        let _reader = shared.read(Runtime::share_cache);
        assert!(shared.read(Runtime::is_cache_shared));
        shared.update(|_, _| {});
        assert!(!shared.read(Runtime::is_cache_shared));
    }

    #[test]
    fn cache_is_not_copied_for_a_read_that_has_ended() {
        let shared = SharedRuntime::new(1, 1, 1);
        let address = || shared.read_cache(|cache| format!("{cache:p}"));
        let before = address();
        change_cache(&shared);
        assert_eq!(address(), before);
    }
}
