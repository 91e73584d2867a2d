//! The server-side dry run of a changed template.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one letter per group index: `O` old revision, `N` new revision,
//! lowercase if unready.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use serde_json::json;

use super::fixture::{
    Reconciled, Replicas, default_lws, demo_with, failure, key_of, reconcile, reconcile_with,
    running, two_ready_groups,
};
use crate::controllers::leaderworkerset::Snapshot;
use crate::model::Kind;
use crate::plan::Reason;
use crate::plan::conditions::{STALLED, find_true};
use crate::plan::executor::Request;
use crate::plan::outcome::ErrorKind;

const INVALID: &str = r#"Pod "demo-0" is invalid: no such volume"#;
const FORBIDDEN: &str = r#"pods "demo-0" is forbidden: violates PodSecurity"#;

/// Returns an LWS of two groups that just got a new template and a third replica.
fn edited() -> Snapshot {
    let mut snapshot = two_ready_groups(default_lws());
    let spec = json!({"replicas": 3, "leaderWorkerTemplate": {"size": 4}});
    snapshot.lws = Arc::new(demo_with(json!({"spec": spec})));
    snapshot
}

fn denied(snapshot: &Snapshot, kind: ErrorKind, message: &str) -> Reconciled {
    reconcile_with(snapshot, |request| {
        matches!(request, Request::DryRun { .. }).then(|| failure(kind, message))
    })
}

/// Stores the conditions that a reconcile wrote, and returns whether the LWS is stalled.
fn record(snapshot: &mut Snapshot, result: &Reconciled) -> bool {
    let conditions = &mut Arc::make_mut(&mut snapshot.lws).status.conditions;
    *conditions = result.conditions();
    find_true(conditions, STALLED).is_some()
}

#[test]
fn only_template_errors_stall_the_rollout() {
    for (kind, message, rolls_out, stalls) in [
        (ErrorKind::Rejected, INVALID, false, true),
        (ErrorKind::Rejected, FORBIDDEN, false, true),
        (ErrorKind::Unknown, "timeout", false, false),
        (ErrorKind::AlreadyExists, "already exists", true, false),
        (ErrorKind::Rejected, "exceeded quota: gpus", true, false),
        (ErrorKind::Rejected, "cannot create resource", true, false),
    ] {
        let mut snapshot = edited();
        let result = denied(&snapshot, kind, message);
        assert_eq!(!result.outcome.written.is_empty(), rolls_out, "{message}");
        assert_eq!(record(&mut snapshot, &result), stalls, "{message}");
    }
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
        let mut snapshot = edited();
        let first = denied(&snapshot, ErrorKind::Rejected, message);
        record(&mut snapshot, &first);
        let second = reconcile(&snapshot);
        let metadata = second.body("StatefulSet")["metadata"].clone();
        assert_eq!(second.written_sts(), Replicas(3).partition(0));
        assert_eq!(metadata["labels"][label::REVISION], key_of(&default_lws()));
        assert_eq!(metadata["annotations"][annotation::ROLLOUT_BASELINE], "2");
        let mut steps = second.plan.plan.steps.iter();
        assert_eq!(
            steps.any(|step| step.reason == Reason::TemplateChanged),
            is_retried
        );
        assert_eq!(record(&mut snapshot, &second), !is_retried);
    }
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
    let first = denied(&snapshot, ErrorKind::Unknown, "timeout");
    assert!(!record(&mut snapshot, &first));
    for condition in &mut Arc::make_mut(&mut snapshot.lws).status.conditions {
        condition.last_transition_time.0 -= jiff::SignedDuration::from_secs(30);
    }
    let second = denied(&snapshot, ErrorKind::Unknown, "timeout");
    assert!(record(&mut snapshot, &second));
    let third = denied(&snapshot, ErrorKind::Unknown, "timeout");
    assert_eq!(third.written_sts(), Replicas(3).partition(0));
    assert!(!third.outcome.written.is_empty());
    let recovered = reconcile(&snapshot);
    assert!(!record(&mut snapshot, &recovered));
}
