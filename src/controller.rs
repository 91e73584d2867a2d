//! Runs reconciles, and supplies their I/O: requests, events, logs and metrics.
//!
//! Each reconcile has its own blocking thread. The operating system preempts a slow planner,
//! whereas on a Tokio thread it would stall every other task.

mod create_failures;
mod memory;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use jiff::Timestamp;
use lws_leaderworkerset::incomplete_owners;
use lws_model::ObjectKey;
use lws_runtime::{
    Controller, NextAction, Observed, Planned, Reconcile, ReconcileOutcome, Snapshot,
};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Span;
use uuid::Uuid;

pub use self::create_failures::CreateFailures;
pub use self::memory::MemoryReservations;
use crate::api_writer::ApiWriter;
use crate::events::EventRecorder;
use crate::metrics::Metrics;
use crate::runtime::SharedRuntime;

/// Calls `reconcile` for each dequeued key until `shutdown`, then waits for running reconciles.
///
/// A panic counts as an error of its key, which is retried with backoff.
pub async fn run(
    runtime: Arc<SharedRuntime>,
    metrics: Arc<Metrics>,
    shutdown: CancellationToken,
    reconcile: impl Fn(Controller, &ObjectKey) -> ReconcileOutcome + Send + Sync + 'static,
) {
    let (reconcile, running) = (Arc::new(reconcile), TaskTracker::new());
    while let Some(items) = shutdown.run_until_cancelled(runtime.get()).await {
        for (controller, item) in items {
            let (runtime, metrics, reconcile) =
                (runtime.clone(), metrics.clone(), reconcile.clone());
            running.spawn_blocking(move || {
                let (key, started) = (&item.key, Instant::now());
                metrics.reconcile_started(controller, item.waited);
                let caught = catch_unwind(AssertUnwindSafe(|| reconcile(controller, key)));
                let outcome = match caught {
                    Ok(outcome) => outcome,
                    Err(_panic) => {
                        tracing::error!(controller = controller.name(), %key, "reconcile panicked");
                        metrics.panicked(controller);
                        ReconcileOutcome::Panicked
                    }
                };
                metrics.reconcile_finished(controller, &outcome.result(), started.elapsed());
                runtime.update(|runtime, now| {
                    runtime.done(controller, key, &outcome, now, fastrand::f64())
                });
            });
        }
        // Let the watches on this thread run. While keys are queued, `runtime.get()` returns at
        // once, so this loop would starve them.
        tokio::task::yield_now().await;
    }
    running.close();
    running.wait().await;
}

/// The dependencies of a reconcile.
pub struct Context {
    /// The cache and the work queues.
    pub runtime: Arc<SharedRuntime>,
    /// The client that sends the API requests of a reconcile.
    pub writer: ApiWriter,
    /// The queue for the events of finished reconciles, which are posted in the background.
    pub recorder: EventRecorder,
    /// The errors that keep pods and other child objects from being created.
    pub create_failures: CreateFailures,
    /// The memory that the running reconciles of each namespace use.
    pub memory: MemoryReservations,
    /// The metrics of the process.
    pub metrics: Arc<Metrics>,
}

impl Context {
    /// Reconciles one key. Must be called on a blocking thread of a Tokio runtime.
    pub fn reconcile(&self, controller: Controller, key: &ObjectKey) -> ReconcileOutcome {
        let (progress, tokio) = (&self.metrics.progress, Handle::current());
        let observe = || self.runtime.observe(controller, key);
        let mut observed = observe();
        let bytes = observed.as_ref().map_or(0, Observed::unpacked_bytes);
        let _reservation = if bytes > memory::UNRESERVED_BYTES {
            let reservation = tokio.block_on(self.memory.reserve(&key.namespace, bytes));
            // Read the cache again, because it may have changed while waiting for the memory
            // reservation.
            observed = observe();
            reservation
        } else {
            None
        };
        let Some(observed) = observed else {
            progress.record_deletion(controller, key, Timestamp::now());
            if controller == Controller::LeaderWorkerSet {
                self.create_failures.forget(key);
            }
            return ReconcileOutcome::NotFound;
        };
        let snapshot = observed.into_snapshot();
        // Find the StatefulSets and ReplicaSets that lack a pod, and the leader pods that lack
        // their worker StatefulSet.
        let incomplete = match &snapshot {
            Snapshot::LeaderWorkerSet(snapshot) => self
                .runtime
                .read_cache(|cache| incomplete_owners(snapshot, cache)),
            _ => BTreeMap::new(),
        };
        let mut reconcile = Reconcile::new(snapshot, Timestamp::now());
        let _span = span(controller, key, reconcile.planned()).entered();
        for warning in &reconcile.planned().plan().warnings {
            tracing::error!(warning, "ignoring invalid state");
        }
        loop {
            match (reconcile.next_action(), reconcile.planned()) {
                (NextAction::Send(request), _) => {
                    tokio.block_on(self.writer.execute(&request, &mut reconcile.executor))
                }
                (NextAction::PlanStatus, Planned::LeaderWorkerSet(snapshot, _)) => {
                    let failure = tokio.block_on(self.create_failures.find(snapshot, &incomplete));
                    reconcile.plan_status(failure);
                }
                (NextAction::PlanStatus, _) => reconcile.plan_status(None),
                (NextAction::Finish, _) => break,
            }
        }
        progress.record_reconcile(key, &reconcile, Timestamp::now());
        let mut completed = reconcile.finish(Timestamp::now());
        if let Some(error) = &completed.error {
            tracing::warn!(error, "Reconciler error");
        }
        for event in completed.events.drain(..) {
            self.recorder.send(event);
        }
        // Requeue periodically while a pod or StatefulSet is missing, because a rejected create
        // causes no watch event.
        if !incomplete.is_empty() && completed.all_steps_succeeded {
            let poll = create_failures::GRACE_PERIOD;
            let planned = completed.result.requeue_after;
            completed.result.requeue_after = Some(planned.map_or(poll, |delay| delay.min(poll)));
        }
        ReconcileOutcome::Completed(completed.into())
    }
}

/// Returns a span with the log fields that controller-runtime uses.
fn span(controller: Controller, key: &ObjectKey, planned: &Planned) -> Span {
    let meta = match planned {
        Planned::LeaderWorkerSet(snapshot, _) => Some(&snapshot.lws.meta),
        Planned::DisaggregatedSet(snapshot, _) => Some(&snapshot.ds.meta),
        // Most group reconciles have nothing to do or log, so skip the cost of a span.
        Planned::Group(..) if planned.plan().is_idle() => return Span::none(),
        Planned::Group(snapshot, _) => {
            let pod = snapshot.leader.as_ref().or(snapshot.workers.first());
            pod.map(|pod| &pod.meta)
        }
        Planned::Stateless(_) => None,
    };
    tracing::info_span!(
        target: "lws::reconcile",
        "reconcile",
        controller = controller.name(),
        namespace = %key.namespace,
        name = %key.name,
        uid = meta.map(|meta| meta.uid.as_str()),
        generation = meta.map(|meta| meta.generation),
        reconcileID = Uuid::new_v4().to_string(),
    )
}

#[cfg(test)]
mod tests;
