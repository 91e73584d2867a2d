use jiff::Timestamp;
use lws_fixtures::{CacheExt, demo, disaggregated_set, secs};
use lws_model::Lws;
use lws_plan::outcome::{ErrorKind, Expectation, Failure, Written};

use super::*;
use crate::{NextAction, Reconcile};

const LWS: Controller = Controller::LeaderWorkerSet;

fn lws(uid: &str, version: &str) -> Lws {
    demo().uid(uid).version(version).build()
}

fn key() -> ObjectKey {
    ObjectKey::new("ns", "demo")
}

fn target() -> Target {
    Target::new(Kind::LeaderWorkerSet, key())
}

fn update(runtime: &mut Runtime, lws: Lws, now: Duration) {
    runtime.apply_event(Some(target()), now, |cache| cache.put(lws));
}

/// Returns a runtime that has cached one LeaderWorkerSet and does not lead.
fn standby() -> Runtime {
    let mut runtime = Runtime::new(Config {
        concurrency: Controller::ALL.map(|controller| (controller, 1)).into(),
        cooldown: COOLDOWN,
        resync_period: Some(secs(600)),
    });
    update(&mut runtime, lws("uid", "1"), secs(0));
    runtime
}

fn dequeues(runtime: &mut Runtime, now: Duration) -> bool {
    matches!(runtime.get(LWS, now), Some(Dequeued::Item(_)))
}

fn plan(runtime: &Runtime, controller: Controller, key: &ObjectKey) -> Reconcile {
    Reconcile::new(
        runtime.observe(controller, key).unwrap().into_snapshot(),
        Timestamp::UNIX_EPOCH,
    )
}

/// Returns a runtime after one reconcile at time 0, whose outcome `edit` has changed.
fn reconciled(jitter: f64, edit: impl FnOnce(&mut Completed)) -> Runtime {
    let mut runtime = standby();
    runtime.start_leading(secs(0));
    assert!(dequeues(&mut runtime, secs(0)));
    let mut completed = plan(&runtime, LWS, &key()).finish(Timestamp::UNIX_EPOCH);
    edit(&mut completed);
    let outcome = ReconcileOutcome::Completed(completed.into());
    runtime.done(LWS, &key(), &outcome, secs(0), jitter);
    runtime
}

fn wrote_version_3(completed: &mut Completed) {
    completed.result.requeue_after = Some(secs(1));
    completed.written = vec![Written {
        target: target(),
        uid: "uid".into(),
        expectation: Expectation::Version("3".into()),
    }];
}

#[test]
fn standby_reconciles_everything_once_it_becomes_active() {
    let mut runtime = standby();
    assert!(!dequeues(&mut runtime, secs(0)));
    runtime.start_leading(secs(0));
    assert!(dequeues(&mut runtime, secs(0)));
}

#[test]
fn key_waits_for_its_own_writes() {
    let mut runtime = reconciled(0.0, wrote_version_3);
    update(&mut runtime, lws("uid", "2"), secs(1));
    assert!(!dequeues(&mut runtime, secs(1)));
    update(&mut runtime, lws("uid", "3"), secs(1));
    assert!(dequeues(&mut runtime, secs(1)));
}

#[test]
fn unobserved_write_causes_a_relist_that_unblocks_the_key() {
    let (mut runtime, kind) = (reconciled(0.0, wrote_version_3), Kind::LeaderWorkerSet);
    assert_eq!(runtime.get(LWS, secs(29)), None);
    assert_eq!(
        runtime.get(LWS, secs(30)),
        Some(Dequeued::Relist(kind, key()))
    );
    runtime.list_started(kind, secs(30));
    runtime.apply_list(Some(kind), secs(31), |_| Triggers::default());
    assert!(dequeues(&mut runtime, secs(31)));
}

/// The cooldown is the minimum time between two reconciles of one LeaderWorkerSet.
#[test]
fn enqueued_keys_wait_for_the_minimum_time_between_reconciles() {
    let mut runtime = reconciled(0.0, |_| {});
    runtime.enqueue_all(COOLDOWN / 2);
    assert!(!dequeues(&mut runtime, COOLDOWN / 2));
    assert!(dequeues(&mut runtime, COOLDOWN));
}

#[test]
fn key_is_resynced_unless_it_requeues_earlier() {
    // Times are in seconds. The resync period is 600, ±20%.
    for (jitter, requeue, expected) in [
        (0.0, None, 480),
        (1.0, None, 720),
        (0.0, Some(5), 5),
        (0.0, Some(9999), 480),
    ] {
        let runtime = reconciled(jitter, |completed| {
            completed.result.requeue_after = requeue.map(secs)
        });
        assert_eq!(runtime.next_deadline().unwrap().as_secs(), expected);
    }
}

#[test]
fn conflict_skips_the_status() {
    let mut reconcile = plan(&standby(), LWS, &key());
    assert!(matches!(reconcile.next_action(), NextAction::Send(_)));
    reconcile.executor.handle_response(Err(Failure {
        kind: ErrorKind::Conflict,
        message: String::new(),
        retry_after: None,
    }));
    assert_eq!(reconcile.next_action(), NextAction::Finish);
}

/// The runtime remembers the last apply of the leader StatefulSet, to skip an identical one.
#[test]
fn last_apply_is_kept_until_it_is_unknown_or_the_object_is_replaced() {
    let has_applied = |runtime: &Runtime| {
        let snapshot = runtime.observe(LWS, &key()).unwrap().into_snapshot();
        matches!(snapshot, Snapshot::LeaderWorkerSet(lws) if lws.applied.is_some())
    };
    let mut runtime = reconciled(0.0, |completed| {
        completed.applied = Some(Applied {
            desired_hash: 1,
            uid: "sts".into(),
            generation: 1,
            metadata_hash: 2,
            template_hash: 3,
            mutated_field: None,
        });
    });
    update(&mut runtime, lws("uid", "2"), secs(1));
    assert!(has_applied(&runtime));
    let aborted = plan(&runtime, LWS, &key()).finish(Timestamp::UNIX_EPOCH);
    for outcome in [
        ReconcileOutcome::NotFound,
        ReconcileOutcome::Panicked,
        ReconcileOutcome::Completed(aborted.into()),
    ] {
        let mut runtime = runtime.clone();
        runtime.done(LWS, &key(), &outcome, secs(1), 0.0);
        assert!(runtime.applied.is_empty());
    }
    update(&mut runtime, lws("new-uid", "3"), secs(1));
    assert!(!has_applied(&runtime));
}

/// The runtime remembers which ignored LeaderWorkerSets an event has reported, to report them once.
#[test]
fn reported_ignored_children_are_remembered_until_the_disaggregated_set_is_deleted() {
    let (ds, controller) = (
        disaggregated_set("pd").build(),
        Controller::DisaggregatedSet,
    );
    let mut runtime = standby();
    runtime.cache_mut().put(ds.clone());
    let mut completed = plan(&runtime, controller, ds.key()).finish(Timestamp::UNIX_EPOCH);
    if let Planned::DisaggregatedSet(_, plan) = &mut completed.planned {
        plan.ignored_children = Some(vec!["child".into()]);
    }
    let outcome = ReconcileOutcome::Completed(completed.into());
    runtime.done(controller, ds.key(), &outcome, secs(0), 0.0);
    let Some(Observed(Snapshot::DisaggregatedSet(snapshot))) =
        runtime.observe(controller, ds.key())
    else {
        panic!("expected a DisaggregatedSet");
    };
    assert_eq!(snapshot.reported_children, ["child".into()]);
    let deleted = ReconcileOutcome::NotFound;
    runtime.done(controller, ds.key(), &deleted, secs(0), 0.0);
    assert!(runtime.ignored_children.is_empty() && runtime.scale_delays.is_empty());
}

#[test]
fn reported_write_is_kept_until_a_status_no_longer_reports_it() {
    let mut runtime = standby();
    let mut reconcile_with = |failure: Option<ErrorKind>, plans_status: bool| {
        let mut reconcile = plan(&runtime, LWS, &key());
        if let Some(kind) = failure {
            assert!(matches!(reconcile.next_action(), NextAction::Send(_)));
            reconcile.executor.handle_response(Err(Failure {
                kind,
                message: "denied".to_owned(),
                retry_after: None,
            }));
        }
        if plans_status {
            reconcile.plan_status(None);
        }
        let outcome = ReconcileOutcome::Completed(reconcile.finish(Timestamp::UNIX_EPOCH).into());
        runtime.done(LWS, &key(), &outcome, secs(0), 0.0);
        let snapshot = runtime.observe(LWS, &key()).unwrap().into_snapshot();
        matches!(snapshot, Snapshot::LeaderWorkerSet(lws) if lws.reported_write.is_some())
    };
    assert!(reconcile_with(Some(ErrorKind::Rejected), true));
    assert!(reconcile_with(Some(ErrorKind::Conflict), false));
    assert!(!reconcile_with(None, true));
}
