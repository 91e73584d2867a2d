//! Reconciles one LeaderWorkerSet. What that takes grows with its groups, and each of them causes it: the time is told to the queue.

use std::time::Instant;

use lws_core::conditions::find_true;
use lws_core::leaderworkerset::{Report, Snapshot, incomplete_owners, observe, plan, report};
use lws_core::model::ObjectKey;
use tracing::Instrument as _;

use super::{Context, create_failures, next, now, span};
use crate::store::{Controller, Next};

pub(super) async fn reconcile(key: &ObjectKey, cx: &Context) -> Next {
    let began = Instant::now();
    let Some(mut snapshot) = cx.store.read(|cache| observe(key, cache)) else {
        cx.metrics.progress.set_gone("lws", key, now());
        cx.create_failures.forget(key);
        return Next::Forget;
    };
    let span = span(Controller::Sets, key, &snapshot.lws.meta);
    work(key, &mut snapshot, began, cx).instrument(span).await
}

async fn work(key: &ObjectKey, snapshot: &mut Snapshot, began: Instant, cx: &Context) -> Next {
    let now = now();
    let conditions = &snapshot.lws.status.conditions;
    let rolling = find_true(conditions, "UpdateInProgress");
    // A rollout is timed until its groups are ready, which is later than `UpdateInProgress` ends.
    if rolling.is_some() || find_true(conditions, "Progressing").is_none() {
        cx.metrics.progress.set_seen("lws", key, rolling, now);
    }
    let incomplete = cx.store.read(|cache| incomplete_owners(snapshot, cache));
    let mut plan = plan(snapshot, now);
    cx.store.note_unneeded(key, &plan.unneeded, now);
    let planned = began.elapsed();
    let done = cx.gateway.perform(plan.plan.steps.clone()).await;
    snapshot.create_failure = cx.create_failures.find(&snapshot.lws, &incomplete).await;
    let began = Instant::now();
    let report = if done.stopped {
        Report::default()
    } else {
        report(snapshot, &plan, &done, now)
    };
    let busy = planned + began.elapsed();
    let should_poll = !incomplete.is_empty() && done.is_complete();
    let wakes = [
        plan.plan.wake_after,
        should_poll.then_some(create_failures::GRACE),
    ];
    plan.plan.wake_after = wakes.into_iter().flatten().min();
    cx.store.remember(&snapshot.lws.meta.uid, report.applied);
    let passes = [done, cx.gateway.perform(report.steps).await];
    cx.notices.post(&plan.plan, &passes);
    next(&plan.plan, &passes).after(busy)
}
