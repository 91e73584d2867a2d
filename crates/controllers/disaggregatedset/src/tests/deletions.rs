//! The conditions under which children are deleted.

use std::sync::Arc;

use lws_cache::Cache;
use lws_fixtures::{CacheExt, StepExt, at, leader_claim, node};
use lws_model::unsupported::Unsupported;
use lws_model::{Ds, Kind};
use lws_plan::{Intent, Propagation, Reason};
use lws_policies::capacity::{CapacityDemand, Pool};
use lws_policies::disruption::budget::DisruptionBudgets;
use serde_json::json;

use super::fixture::{built_child, child, nginx, patched, scaler, snapshot, upstream_child};
use super::reconcile::{HASH, Ready, planned, rolling, status_steps};
use crate::claims::DsClaims;
use crate::readiness::Observation;
use crate::{DsSnapshot, plan};

fn default_ds() -> Ds {
    nginx(json!({}), json!({}))
}

/// Builds a snapshot with these `(revision, role)` children, and a child of a removed slice.
fn with_removed_slice(ds: Ds, children: &[(&str, &str)]) -> DsSnapshot {
    let mut all = vec![built_child(&ds, 1, HASH, "decode")];
    for (revision, role) in children {
        all.push(child("nginx-disagg", 0, revision, role, json!({})));
    }
    snapshot(ds, all)
}

fn count(observed: &DsSnapshot, reason: Reason) -> usize {
    let steps = planned(observed).plan.steps;
    steps.iter().filter(|step| step.reason == reason).count()
}

/// Describes a spec in which `<parent>.<field>` has an unknown value.
pub(super) fn unknown(parent: &str, field: &str) -> Unsupported {
    Unsupported::find(&json!({parent: {field: "Future"}}), &json!({parent: {}}))
}

pub(super) fn move_to(observation: &mut Observation, node: &str) {
    for group in &mut observation.groups {
        Arc::make_mut(&mut group.group.leader).node = node.into();
    }
}

#[test]
fn retired_child_is_not_deleted_while_it_owns_a_claim() {
    let mut observed = rolling(
        &default_ds(),
        [Ready { old: 0, new: 1 }, Ready { old: 0, new: 2 }],
    );
    assert_eq!(count(&observed, Reason::RevisionRetired), 2);
    let name = "nginx-disagg-0-old-decode";
    let claim = leader_claim(name).controlled_by("StatefulSet", name, "leaders");
    let mut cache = Cache::default();
    cache.put(claim);
    observed.claims = DsClaims::observe(&observed.ds, &observed.children, &cache);
    assert_eq!(count(&observed, Reason::RevisionRetired), 1);
}

#[test]
fn removed_slice_stays_only_while_it_serves_last() {
    // For each slice, the roles with a ready group: prefill and decode. One slice is desired.
    for (ready, expected_removed) in [
        (["pd", "pd", "pd"], vec![1, 2]),
        (["p", "pd", "pd"], vec![2]),
        (["", "d", "pd"], vec![1]),
        (["p", "d", "p"], vec![1, 2]),
        // The desired slice has no LeaderWorkerSet for decode.
        (["p-", "pd", "pd"], vec![2]),
    ] {
        let ds = default_ds();
        let mut children = Vec::new();
        for (slice, roles) in (0..).zip(ready) {
            for role in ["prefill", "decode"] {
                if role == "decode" && roles.contains('-') {
                    continue;
                }
                let groups = i32::from(roles.contains(&role[..1]));
                let status = json!({"status": {"replicas": 1, "readyReplicas": groups}});
                children.push(patched(&built_child(&ds, slice, HASH, role), status));
            }
        }
        let steps = planned(&snapshot(ds, children)).plan.steps;
        let deletions = steps.iter().filter(|it| it.reason == Reason::SliceRemoved);
        let names = deletions.map(|it| it.intent.target().key.name.to_string());
        let expected = expected_removed.into_iter().flat_map(|slice| {
            ["prefill", "decode"].map(|role| format!("nginx-disagg-{slice}-{HASH}-{role}"))
        });
        assert_eq!(Vec::from_iter(names), Vec::from_iter(expected), "{ready:?}");
    }
}

#[test]
fn child_of_a_removed_slice_is_not_deleted_while_it_owns_a_claim() {
    let mut observed = with_removed_slice(default_ds(), &[]);
    assert_eq!(count(&observed, Reason::SliceRemoved), 1);
    let name = "nginx-disagg-1-907fa611-decode";
    let mut cache = Cache::default();
    cache.put(leader_claim(name).controlled_by("StatefulSet", name, "leaders"));
    observed.claims = DsClaims::observe(&observed.ds, &observed.children, &cache);
    assert_eq!(count(&observed, Reason::SliceRemoved), 0);
}

#[test]
fn broken_revision_releases_capacity_only_if_the_target_can_use_its_nodes() {
    let mut cache = Cache::default();
    cache.put(node("in-pool"));
    for (cannot_serve, old_node, expected) in [
        (true, "in-pool", true),
        (true, "elsewhere", false),
        (false, "in-pool", false),
    ] {
        let sizes = [Ready { old: 1, new: 1 }, Ready { old: 2, new: 1 }];
        let mut observed = rolling(&default_ds(), sizes);
        for child in &observed.children.list {
            let observation = observed.observations.get_mut(child.name()).unwrap();
            let observation = observation.as_mut().unwrap();
            if child.revision() == HASH {
                observation.unschedulable_since = Some(at(0));
                observation.demand = CapacityDemand::for_pool(Pool::of(&child.lws, &cache));
            } else if child.role() == "decode" {
                observation.cannot_serve = cannot_serve;
                move_to(observation, old_node);
            } else {
                continue;
            }
            for group in &mut observation.groups {
                group.group.is_ready = false;
            }
        }
        let events = plan(&observed, at(0)).plan.events;
        let releases_capacity = events
            .iter()
            .any(|event| event.reason == "ReleasingCapacity");
        assert_eq!(releases_capacity, expected, "{cannot_serve} {old_node}");
        let names_cause = events.iter().any(|it| it.note.contains("cannot serve"));
        assert_eq!(names_cause, expected, "{events:?}");
    }
}

#[test]
fn removed_role_gets_a_budget_for_the_groups_that_are_not_retired_yet() {
    let spec = json!({"replicas": 4, "disruptionPolicy": {"maxUnavailable": 1}});
    let removed = child("nginx-disagg", 0, "old", "removed", json!({"spec": spec}));
    let mut cache = Cache::default();
    cache.put(&removed.lws);
    let mut observed = snapshot(default_ds(), vec![removed]);
    observed.pdbs = DisruptionBudgets::for_ds(&observed.ds, &cache);
    let mut steps = planned(&observed).plan.steps;
    steps.retain(|step| step.intent.target().kind == Kind::PodDisruptionBudget);
    assert_eq!(steps[0].body()["spec"]["minAvailable"], 3);
}

#[test]
fn child_is_deleted_in_the_foreground_only_for_parallel_termination() {
    for (policy, expected) in [
        ("Parallel", Propagation::Foreground),
        ("Sequential", Propagation::Background),
    ] {
        let ds = nginx(json!({}), json!({"podTerminationPolicy": policy}));
        let steps = planned(&with_removed_slice(ds, &[])).plan.steps;
        let propagation = steps.iter().find_map(|step| match step.intent {
            Intent::Delete { propagation, .. } => Some(propagation),
            _ => None,
        });
        assert_eq!(propagation, Some(expected));
    }
}

#[test]
fn nothing_is_deleted_until_orphans_are_adopted() {
    let mut observed = with_removed_slice(default_ds(), &[]);
    let child = built_child(&observed.ds, 0, HASH, "decode");
    observed.orphans = vec![patched(&child, json!({"metadata": {"ownerReferences": null}})).lws];
    assert_eq!(count(&observed, Reason::OrphanAdopted), 1);
    assert_eq!(count(&observed, Reason::SliceRemoved), 0);
}

#[test]
fn nothing_is_adopted_while_the_spec_is_undecodable() {
    let mut ds = default_ds();
    ds.unsupported = Unsupported::undecodable("invalid type");
    let children = ["prefill", "decode"].map(|role| upstream_child(&ds, 0, "69150551", role));
    let orphan = patched(&children[0], json!({"metadata": {"ownerReferences": null}}));
    let mut with_orphan = snapshot(ds.clone(), vec![]);
    with_orphan.orphans = vec![orphan.lws];
    for observed in [with_orphan, snapshot(ds, children.to_vec())] {
        assert_eq!(planned(&observed).plan.steps, []);
    }
}

#[test]
fn nothing_is_deleted_while_an_own_scaler_is_undecodable() {
    for (owner, deletions) in [("nginx-disagg", 0), ("other", 1)] {
        let mut scaler = scaler(owner, "decode", "", 1);
        Arc::make_mut(&mut scaler).unsupported = Unsupported::undecodable("invalid type");
        let mut observed = with_removed_slice(default_ds(), &[]);
        observed.scalers = vec![scaler];
        assert_eq!(count(&observed, Reason::SliceRemoved), deletions, "{owner}");
    }
}

#[test]
fn unknown_rollout_setting_pauses_deletions_unless_every_role_has_its_target_child() {
    for (children, deletions) in [
        (vec![(HASH, "prefill"), (HASH, "decode")], 1),
        (vec![(HASH, "prefill"), (HASH, "other")], 0),
        (vec![(HASH, "prefill"), ("old", "decode")], 0),
    ] {
        let mut ds = default_ds();
        ds.unsupported = unknown("rolloutStrategy", "type");
        let observed = with_removed_slice(ds, &children);
        assert_eq!(
            count(&observed, Reason::SliceRemoved),
            deletions,
            "{children:?}"
        );
    }
}

#[test]
fn status_does_not_wait_for_scalers_while_scaling_is_paused() {
    let mut ds = default_ds();
    ds.spec.roles[0].scaling = serde_json::from_value(json!({"mode": "External"})).unwrap();
    ds.unsupported = unknown("scaling", "mode");
    assert!(!status_steps(&snapshot(ds, vec![])).is_empty());
}

/// The new revision is applied at second 100, and needs the node of the old decode group.
#[test]
fn failing_old_role_is_retired_only_once_the_target_serves() {
    let mut cache = Cache::default();
    cache.put(node("in-pool"));
    // `available` lists the roles of the target that have an available group.
    for (failing_since, available, expected) in [
        (90, "", false),
        (101, "", false),
        (90, "prefill", false),
        (90, "prefill decode", true),
        (841, "prefill decode", false),
    ] {
        let mut observed = rolling(
            &default_ds(),
            [Ready { old: 1, new: 1 }, Ready { old: 2, new: 1 }],
        );
        for child in &mut observed.children.list {
            let observation = observed.observations.get_mut(child.name()).unwrap();
            let observation = observation.as_mut().unwrap();
            let (is_new, is_decode) = (child.revision() == HASH, child.role() == "decode");
            let is_available = available.contains(child.role());
            let lws = Arc::make_mut(&mut child.lws);
            lws.meta.creation_timestamp = Some(at(if is_new { 100 } else { 0 }));
            if is_new {
                lws.status.available_replicas = is_available.into();
                observation.unschedulable_since = Some(at(900));
                observation.demand = CapacityDemand::for_pool(Pool::of(lws, &cache));
            } else if is_decode {
                let failing = json!([{"revision": "r", "time": at(failing_since).to_string()}]);
                lws.status.failing_revisions = serde_json::from_value(failing).unwrap();
                lws.status.ever_available_revisions = vec!["r".to_owned()];
                move_to(observation, "in-pool");
            }
            for group in &mut observation.groups {
                group.group.is_ready = !is_new && !is_decode;
            }
        }
        let events = plan(&observed, at(900)).plan.events;
        let releases_capacity = events
            .iter()
            .any(|event| event.reason == "ReleasingCapacity");
        assert_eq!(releases_capacity, expected, "{failing_since} {available}");
    }
}
