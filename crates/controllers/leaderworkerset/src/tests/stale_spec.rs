//! A manager that takes over while its cache lacks an edit that its predecessor has applied.

use std::sync::Arc;

use lws_cache::Cache;
use lws_fixtures::{StepExt, assert_requires_current, default_lws, demo_with, executed};
use lws_model::{Kind, Timers};
use lws_plan::Reason;
use lws_policies::disruption::budget::DisruptionBudgets;
use serde_json::json;

use super::fixture::{Replicas, reconcile, revision, running, steady_state, two_ready_groups};
use super::rollouts::applied;
use crate::LwsSnapshot;

#[track_caller]
fn assert_requires_current_spec(snapshot: &LwsSnapshot, reason: Reason) {
    let steps = reconcile(snapshot).plan.plan.steps;
    assert_requires_current(Kind::LeaderWorkerSet, &steps, reason);
}

#[test]
fn scale_up_is_not_reverted() {
    let scaled = demo_with(json!({"spec": {"replicas": 4}}));
    let mut snapshot = running(scaled, Replicas(4).partition(0), "NNNN");
    snapshot.lws = Arc::new(default_lws());
    assert_requires_current_spec(&snapshot, Reason::LeaderWorkloadDiffers);
}

#[test]
fn paused_rollout_is_not_advanced() {
    let snapshot = running(default_lws(), Replicas(2).partition(1), "ON");
    assert_requires_current_spec(&snapshot, Reason::LeaderWorkloadDiffers);
}

#[test]
fn unready_old_group_is_not_replaced() {
    let snapshot = applied(running(default_lws(), Replicas(2).partition(1), "oo"));
    assert_requires_current_spec(&snapshot, Reason::GroupBlocksRollout);
}

#[test]
fn template_without_a_stored_revision_is_not_rolled_out() {
    let newer = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 4}}}));
    let mut snapshot = two_ready_groups(newer);
    snapshot.lws = Arc::new(default_lws());
    assert_requires_current_spec(&snapshot, Reason::LeaderWorkloadDiffers);
}

#[test]
fn added_disruption_budget_is_not_deleted() {
    let spec = json!({"disruptionPolicy": {"maxUnavailable": 1}});
    let newer = Arc::new(demo_with(json!({"spec": spec})));
    let mut cache = Cache::default();
    let budgets = DisruptionBudgets::for_lws(&newer, &cache).unwrap();
    let mut writes = budgets.writes(|_| Some(2), &Timers::new(lws_fixtures::NOW));
    let creation = budgets.step(writes.remove(0));
    lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, creation.body());
    let mut snapshot = steady_state();
    snapshot.pdbs = DisruptionBudgets::for_lws(&snapshot.lws, &cache);
    assert_requires_current_spec(&snapshot, Reason::PdbObsolete);
}

#[test]
fn revision_of_a_newer_template_is_not_pruned() {
    let mut snapshot = steady_state();
    snapshot
        .revisions
        .push(revision(&default_lws(), "newer", 2));
    let steps = reconcile(&snapshot).status_plan.steps;
    assert_requires_current(Kind::LeaderWorkerSet, &steps, Reason::RevisionObsolete);
}

#[test]
fn restart_of_the_manager_and_scale_up_need_no_check() {
    for replicas in [2, 4] {
        let mut snapshot = two_ready_groups(default_lws());
        snapshot.lws = Arc::new(demo_with(json!({"spec": {"replicas": replicas}})));
        let steps = reconcile(&snapshot).plan.plan.steps;
        assert_eq!(executed(&steps, &[]), [Reason::LeaderWorkloadDiffers]);
    }
}
