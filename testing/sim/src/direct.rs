//! Runs a reconcile from start to finish in one call and at a fixed time, for fuzz targets and
//! benchmarks.

use std::time::Duration;

use jiff::Timestamp;
use lws_model::ObjectKey;
use lws_plan::executor::Request;
use lws_plan::outcome::Failure;
use lws_runtime::{COOLDOWN, Config, Controller, NextAction, Reconcile, ReconcileOutcome, Runtime};
use serde_json::Value;

/// The time of every reconcile.
pub const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// Creates a runtime that runs one reconcile of each controller at a time.
pub fn runtime() -> Runtime {
    Runtime::new(Config {
        concurrency: Controller::ALL.map(|controller| (controller, 1)).into(),
        cooldown: COOLDOWN,
        resync_period: Some(Duration::from_secs(10 * 60 * 60)),
    })
}

/// Reconciles `key`, passing each request to `send`. Returns `None` if the object is not cached.
pub fn reconcile(
    runtime: &Runtime,
    controller: Controller,
    key: &ObjectKey,
    mut send: impl FnMut(Request) -> Result<Value, Failure>,
) -> Option<Reconcile> {
    let mut reconcile = Reconcile::new(runtime.observe(controller, key)?.into_snapshot(), NOW);
    loop {
        match reconcile.next_action() {
            NextAction::Send(request) => reconcile.executor.handle_response(send(request)),
            NextAction::PlanStatus => reconcile.plan_status(None),
            NextAction::Finish => return Some(reconcile),
        }
    }
}

/// Converts the result of [`reconcile`] into the argument of [`Runtime::done`].
pub fn finish(reconcile: Reconcile) -> ReconcileOutcome {
    ReconcileOutcome::Completed(reconcile.finish(NOW).into())
}
