//! The server-side dry run of a changed template.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use lws_fixtures::{cached_map, default_lws, demo_with, failure};
use lws_model::Kind;
use lws_plan::Reason;
use lws_plan::executor::Request;
use lws_plan::outcome::ErrorKind;
use lws_status::conditions::{STALLED, find_true};
use serde_json::json;

use super::fixture::{
    Reconciled, Replicas, change_leader_sts, key_of, reconcile, reconcile_at, reconcile_with,
    running, store_status, two_ready_groups, without_children,
};
use crate::{CreateFailure, LwsSnapshot};

const INVALID: &str = r#"Pod "demo-0" is invalid: no such volume"#;
const ABOVE_HARD_LIMIT: &str = "exceeded quota: q, requested: cpu=5, used: cpu=1, limited: cpu=4";
const FORBIDDEN: &str = r#"pods "demo-0" is forbidden: violates PodSecurity"#;

/// Returns an LWS of two groups that just got a new template and a third replica.
fn edited() -> LwsSnapshot {
    let mut snapshot = two_ready_groups(default_lws());
    let spec = json!({"replicas": 3, "leaderWorkerTemplate": {"size": 4}});
    snapshot.lws = Arc::new(demo_with(json!({"spec": spec})));
    snapshot
}

fn denied(snapshot: &LwsSnapshot, kind: ErrorKind, message: &str) -> Reconciled {
    reconcile_with(snapshot, |request| {
        matches!(request, Request::DryRun { .. }).then(|| failure(kind, message))
    })
}

/// Returns the [`edited`] LWS after its dry runs have been denied for 30 seconds.
fn stalled_by(message: &str) -> LwsSnapshot {
    let mut snapshot = edited();
    fails_at(&mut snapshot, -30, ErrorKind::Rejected, message);
    assert!(fails_at(&mut snapshot, 0, ErrorKind::Rejected, message));
    snapshot
}

/// Stores the status that a reconcile wrote, and returns whether the LWS is stalled.
fn record(snapshot: &mut LwsSnapshot, result: &Reconciled) -> bool {
    store_status(snapshot, result);
    find_true(&snapshot.lws.status.conditions, STALLED).is_some()
}

/// Reconciles with a dry run that fails, and returns whether the LWS is then stalled.
fn fails_at(snapshot: &mut LwsSnapshot, seconds: i64, kind: ErrorKind, message: &str) -> bool {
    let result = reconcile_at(snapshot, seconds, |request| {
        matches!(request, Request::DryRun { .. }).then(|| failure(kind, message))
    });
    record(snapshot, &result)
}

fn times_out_at(snapshot: &mut LwsSnapshot, seconds: i64) -> bool {
    fails_at(snapshot, seconds, ErrorKind::Unknown, "timeout")
}

fn edit(snapshot: &mut LwsSnapshot, replicas: u32, size: u32) {
    let spec = json!({"replicas": replicas, "leaderWorkerTemplate": {"size": size}});
    let lws = Arc::make_mut(&mut snapshot.lws);
    lws.spec = demo_with(json!({"spec": spec})).spec;
    lws.meta.generation += 1;
}

fn reword_messages(snapshot: &mut LwsSnapshot, message: &str) {
    for condition in &mut Arc::make_mut(&mut snapshot.lws).status.conditions {
        condition.message = message.to_owned();
    }
}

fn runs_dry_run(result: &Reconciled) -> bool {
    let mut steps = result.plan.plan.steps.iter();
    steps.any(|step| step.reason == Reason::TemplateChanged)
}

#[test]
fn only_an_invalid_template_stalls_the_rollout_at_once() {
    for (kind, message, rolls_out, stalls) in [
        (ErrorKind::Rejected, INVALID, false, true),
        (ErrorKind::Rejected, FORBIDDEN, false, false),
        (ErrorKind::Unknown, "timeout", false, false),
        (ErrorKind::AlreadyExists, "already exists", true, false),
        (ErrorKind::Rejected, "exceeded quota: gpus", true, false),
        (ErrorKind::Rejected, ABOVE_HARD_LIMIT, false, false),
        (ErrorKind::Rejected, "cannot create resource", true, false),
    ] {
        let mut snapshot = edited();
        let result = denied(&snapshot, kind, message);
        let mut written = result.outcome.written.iter();
        let writes_child = written.any(|it| it.target.kind != Kind::LeaderWorkerSet);
        assert_eq!(writes_child, rolls_out, "{message}");
        assert_eq!(record(&mut snapshot, &result), stalls, "{message}");
    }
}

#[test]
fn any_denial_stalls_the_rollout_only_after_30_seconds() {
    for message in [
        FORBIDDEN,
        ABOVE_HARD_LIMIT,
        r#"serviceaccount "s" not found"#,
        "unheard of",
    ] {
        let mut snapshot = edited();
        let stalled =
            [0, 29, 30].map(|second| fails_at(&mut snapshot, second, ErrorKind::Rejected, message));
        assert_eq!(stalled, [false, false, true], "{message}");
    }
}

#[test]
fn rollout_starts_although_the_manager_may_not_list_quotas() {
    let mut snapshot = edited();
    let result = reconcile_with(&snapshot, |request| match request {
        Request::ListQuotas { .. } => Some(failure(ErrorKind::Rejected, "cannot list resource")),
        _ => None,
    });
    assert!(result.outcome.is_complete());
    assert!(!record(&mut snapshot, &result));
}

#[test]
fn dry_run_that_the_manager_may_not_make_is_reported() {
    let unauthorized = r#"pods is forbidden: User "manager" cannot create resource "pods""#;
    for (message, is_reported) in [(unauthorized, true), ("exceeded quota: gpus", false)] {
        let result = denied(&edited(), ErrorKind::Rejected, message);
        let is_warning = |event: &String| {
            event.starts_with("Warning DryRunForbidden") && event.ends_with(message)
        };
        assert_eq!(
            result.events().iter().any(is_warning),
            is_reported,
            "{message}"
        );
        assert!(result.outcome.is_complete());
    }
}

#[test]
fn stalled_lws_scales_on_its_previous_revision() {
    for (message, is_retried) in [(INVALID, false), (FORBIDDEN, true)] {
        let mut snapshot = stalled_by(message);
        let second = reconcile(&snapshot);
        let metadata = second.body("StatefulSet")["metadata"].clone();
        assert_eq!(second.written_sts(), Replicas(3).partition(0));
        assert_eq!(metadata["labels"][label::REVISION], key_of(&default_lws()));
        assert_eq!(metadata["annotations"][annotation::ROLLOUT_BASELINE], "2");
        assert_eq!(runs_dry_run(&second), is_retried);
        assert_eq!(record(&mut snapshot, &second), !is_retried);
    }
}

#[test]
fn rollout_past_its_deadline_stays_stopped_until_a_template_is_accepted() {
    let mut snapshot = running(default_lws(), Replicas(2).partition(1), "On");
    change_leader_sts(&mut snapshot, |sts| {
        sts.meta.annotations = cached_map(json!({annotation::ROLLOUT_STALLED: "true"}));
    });
    let is_stopped = |result: &Reconciled| {
        result.body("StatefulSet")["metadata"]["annotations"][annotation::ROLLOUT_STALLED] == "true"
    };
    edit(&mut snapshot, 4, 4);
    let rejected = denied(&snapshot, ErrorKind::Rejected, INVALID);
    assert!(record(&mut snapshot, &rejected));
    let scaled = reconcile(&snapshot);
    assert_eq!(scaled.written_sts(), Replicas(4).partition(4));
    assert!(is_stopped(&scaled));

    edit(&mut snapshot, 4, 5);
    assert!(!is_stopped(&reconcile(&snapshot)));
}

#[test]
fn annotation_turns_the_dry_run_off() {
    let mut snapshot = edited();
    let metadata = json!({"annotations": {annotation::SKIP_DRY_RUN: "true"}});
    Arc::make_mut(&mut snapshot.lws).meta = demo_with(json!({"metadata": metadata})).meta;
    let result = denied(&snapshot, ErrorKind::Rejected, INVALID);
    assert!(result.outcome.is_complete());
}

#[test]
fn rejected_spec_does_not_lower_the_partition() {
    let lws = |size: u32, partition: u32| {
        demo_with(json!({"spec": {
            "replicas": 4,
            "leaderWorkerTemplate": {"size": size},
            "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition}},
        }}))
    };
    let mut snapshot = running(lws(3, 3), Replicas(4).partition(3), "OOON");
    snapshot.lws = Arc::new(lws(4, 0));
    let first = denied(&snapshot, ErrorKind::Rejected, INVALID);
    assert!(record(&mut snapshot, &first));
    assert_eq!(reconcile(&snapshot).written_sts(), Replicas(4).partition(3));
}

#[test]
fn orphaned_leaders_get_no_stateful_set_with_a_rejected_template() {
    let mut snapshot = edited();
    snapshot.leader_sts = None;
    let first = denied(&snapshot, ErrorKind::Rejected, INVALID);
    assert!(record(&mut snapshot, &first));
    let second = denied(&snapshot, ErrorKind::Rejected, INVALID);
    let mut written = first.outcome.written.iter().chain(&second.outcome.written);
    assert!(written.all(|write| write.target.kind == Kind::LeaderWorkerSet));
}

#[test]
fn lws_scales_while_the_dry_run_keeps_failing() {
    let mut snapshot = edited();
    assert!(!times_out_at(&mut snapshot, 0));
    assert!(times_out_at(&mut snapshot, 30));
    let third = denied(&snapshot, ErrorKind::Unknown, "timeout");
    assert_eq!(third.written_sts(), Replicas(3).partition(0));
    assert!(!third.outcome.written.is_empty());
    let recovered = reconcile(&snapshot);
    assert!(!record(&mut snapshot, &recovered));
}

#[test]
fn server_errors_are_not_timed_from_an_earlier_failure() {
    let mut snapshot = two_ready_groups(default_lws());
    snapshot.create_failure = Some(CreateFailure::new(
        Kind::Pod,
        "exceeded quota: gpus".to_owned(),
    ));
    let over_quota = reconcile(&snapshot);
    record(&mut snapshot, &over_quota);
    edit(&mut snapshot, 2, 4);
    let stalled = [60, 61, 89, 90].map(|second| times_out_at(&mut snapshot, second));
    assert_eq!(stalled, [false, false, false, true]);
}

#[test]
fn server_errors_are_timed_anew_once_a_wrong_clock_is_corrected() {
    let mut snapshot = edited();
    let stalled = [3_600, 0, 29, 30].map(|second| times_out_at(&mut snapshot, second));
    assert_eq!(stalled, [false, false, false, true]);
}

#[test]
fn new_template_restarts_the_tolerance_of_server_errors_but_scaling_does_not() {
    for (replicas, size, expected) in [(3, 5, [false, false, true]), (9, 4, [false, true, true])] {
        let mut snapshot = edited();
        assert!(!times_out_at(&mut snapshot, 0));
        edit(&mut snapshot, replicas, size);
        let stalled = [20, 30, 50].map(|second| times_out_at(&mut snapshot, second));
        assert_eq!(stalled, expected, "{replicas} groups of {size}");
    }
}

#[test]
fn reworded_message_does_not_postpone_the_rejection() {
    let mut snapshot = edited();
    assert!(!times_out_at(&mut snapshot, 0));
    reword_messages(&mut snapshot, "reworded");
    assert!(times_out_at(&mut snapshot, 30));
}

#[test]
fn reworded_rejection_changes_neither_scaling_nor_retries() {
    for (message, reworded, is_retried) in [(INVALID, FORBIDDEN, false), (FORBIDDEN, INVALID, true)]
    {
        let mut snapshot = stalled_by(message);
        reword_messages(&mut snapshot, reworded);
        let second = denied(&snapshot, ErrorKind::Rejected, message);
        assert!(!second.outcome.written.is_empty(), "{message}");
        assert_eq!(runs_dry_run(&second), is_retried, "{message}");
        assert!(record(&mut snapshot, &second));
    }
}

#[test]
fn denied_template_that_turns_out_to_be_invalid_is_not_retried() {
    let mut snapshot = stalled_by(FORBIDDEN);
    assert!(fails_at(&mut snapshot, 0, ErrorKind::Rejected, INVALID));
    assert!(!runs_dry_run(&reconcile(&snapshot)));
}

/// An outdated CRD prunes `status.dryRunFailure`, which leaves only the condition.
#[test]
fn stalled_condition_alone_keeps_the_previous_revision() {
    for (kind, message, is_retried) in [
        (ErrorKind::Rejected, INVALID, false),
        (ErrorKind::Rejected, FORBIDDEN, true),
        (ErrorKind::Unknown, "timeout", true),
    ] {
        let mut snapshot = stalled_by(FORBIDDEN);
        Arc::make_mut(&mut snapshot.lws).status.dry_run_failure = None;
        let upgraded = denied(&snapshot, kind, message);
        assert!(!upgraded.outcome.written.is_empty(), "{message}");
        assert!(record(&mut snapshot, &upgraded), "{message}");
        assert_eq!(runs_dry_run(&reconcile(&snapshot)), is_retried, "{message}");
    }
}

#[test]
fn invalid_template_is_reported_until_it_is_corrected() {
    let new_set = without_children(default_lws());
    for (mut snapshot, case) in [(new_set, "new set"), (edited(), "update")] {
        let result = denied(&snapshot, ErrorKind::Rejected, INVALID);
        let mut written = result.outcome.written.iter();
        assert!(
            !written.any(|it| it.target.kind == Kind::StatefulSet),
            "{case}"
        );
        let mut events = result
            .status_plan
            .steps
            .iter()
            .flat_map(|step| &step.on_success);
        assert!(events.any(|it| it.reason.starts_with("Failed")), "{case}");
        let is_reported = |result: &Reconciled, kind: &str| {
            let mut conditions = result.conditions().into_iter();
            conditions.any(|it| {
                it.type_ == kind && it.status == "False" && it.reason == "InvalidTemplate"
            })
        };
        assert!(is_reported(&result, "Available") && is_reported(&result, "Progressing"));
        store_status(&mut snapshot, &result);
        let repeated = denied(&snapshot, ErrorKind::Rejected, INVALID);
        assert!(repeated.status_writes().is_empty(), "{case}");
        edit(&mut snapshot, 2, 3);
        assert!(!is_reported(&reconcile(&snapshot), "Progressing"), "{case}");
    }
}
