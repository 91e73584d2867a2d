//! Writes that `failurePolicy` causes while the cache shows an earlier policy.

use lws_model::Kind;
use lws_plan::Reason;
use lws_plan::executor::{Executor, Request};
use serde_json::{Value, json};

use super::fixture::{Fixture, time};
use super::node_loss::{one_pod_per_node, set_node};
use crate::plan;

/// Executes the plan for group 0 while the API server stores the LeaderWorkerSet with the merge
/// patch `edit`. Returns the reasons of the writes that are sent.
fn sent(fixture: &Fixture, edit: &Value) -> Vec<Reason> {
    let mut lws = fixture.object(Kind::LeaderWorkerSet, "x").unwrap().clone();
    lws["metadata"]["generation"] = 1000.into();
    json_patch::merge(&mut lws, edit);
    let now = time(fixture.now_seconds);
    let mut executor = Executor::new(plan(&fixture.snapshot("x-0"), now).plan.steps);
    let mut reasons = Vec::new();
    while let Some(request) = executor.next_request() {
        let response = match request {
            Request::Read { target } if target.kind == Kind::LeaderWorkerSet => lws.clone(),
            Request::Read { target } => {
                let since = time(0).to_string();
                let ready =
                    json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": since});
                json!({"metadata": {"name": *target.key.name}, "status": {"conditions": [ready]}})
            }
            _ => {
                reasons.extend(executor.step().map(|step| step.reason));
                json!({})
            }
        };
        executor.handle_response(Ok(response));
    }
    reasons
}

#[track_caller]
fn assert_needs_current_policy(fixture: &Fixture, reason: Reason) {
    for (spec, is_sent) in [
        (json!({"replicas": 9}), true),
        (json!({"failurePolicy": null}), false),
        (
            json!({"failurePolicy": {"startupDeadlineSeconds": 900}}),
            false,
        ),
    ] {
        let reasons = sent(fixture, &json!({"spec": spec}));
        assert_eq!(reasons.contains(&reason), is_sent, "{spec}: {reasons:?}");
    }
}

fn with_lost_node(policy: Value) -> Fixture {
    let mut fixture = one_pod_per_node(json!({"failurePolicy": {"nodeLost": policy}}));
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.now_seconds = 1000;
    fixture
}

#[test]
fn action_of_an_outdated_rule_is_not_recorded() {
    let policy = json!({"rules": [{"action": "FailGroup"}]});
    let mut fixture = Fixture::running(json!({"failurePolicy": policy}));
    fixture.restart("x-0-1");
    assert_needs_current_policy(&fixture, Reason::FailureRecorded);
}

#[test]
fn outdated_policy_recreates_no_group_for_a_lost_node() {
    let fixture = with_lost_node(json!({"afterSeconds": 30}));
    assert_needs_current_policy(&fixture, Reason::Removal("node_lost"));
}

#[test]
fn outdated_policy_force_deletes_no_pod() {
    let mut fixture = with_lost_node(json!({"forceDeleteAfterSeconds": 20}));
    fixture.terminate(Kind::Pod, "x-0");
    fixture.terminate(Kind::Pod, "x-0-1");
    fixture.now_seconds += 50;
    assert_needs_current_policy(&fixture, Reason::Removal("pod_unreachable"));
}
