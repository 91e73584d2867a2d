//! The PodDisruptionBudgets and the readiness gate of `disruptionPolicy`.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::ds::{apply_spec, with_first_role};
use super::prelude::*;

const PDB: Kind = Kind::PodDisruptionBudget;

pub fn scenarios() -> Vec<Scenario> {
    let plain = || LwsSpec::new(2, 2);
    let running = |spec| Case::running(spec).with(|setup| setup.pdbs = true);
    let protected = || running(plain().with(policy(1)));
    let user_pdb = || key(PDB, "mine");
    let manifest = json!({"metadata": {}, "spec": {"selector": {}, "minAvailable": 9}});
    let create_user_pdb = || Create(user_pdb(), manifest.clone());
    let running_ds = |manifest| {
        Case::ds_with_real_children(manifest)
            .with(|setup| setup.pdbs = true)
            .then([Settle])
    };
    let edit_ds = |policy| apply_spec(ds(policy));
    vec![
        running(plain())
            .then([Edit(policy(1)), Wait(1), CrashManager])
            .check(no_pod_deleted)
            .check(min_available(&[("demo-groups", 3)]))
            .named("adding_the_policy_keeps_ordinal_groups"),
        running(plain())
            .then([Edit(policy(1)), Settle, delete_pod("demo-1")])
            .check(gated_pods(&["demo-1"]))
            .check(min_available(&[("demo-groups", 3)]))
            .named("leader_gets_the_gate_when_it_is_recreated"),
        running(plain().hash())
            .then([Edit(policy(1)), CrashManager])
            .check(no_pod_deleted)
            .check(min_available(&[("demo-groups", 3)]))
            .named("adding_the_policy_keeps_hash_groups"),
        protected()
            .then([
                StallWatch(PDB, 20),
                scale(4),
                Wait(1),
                Edit(policy(2)),
                CrashManager,
            ])
            .check(no_pod_deleted)
            .check(min_available(&[("demo-groups", 6)]))
            .named("pdb_follows_replicas_and_limit"),
        protected()
            .then([Edit(json!({"disruptionPolicy": null})), CrashManager])
            .check(no_pod_deleted)
            .check(min_available(&[]))
            .named("removing_the_policy_deletes_the_pdb"),
        protected()
            .then([create_user_pdb()])
            .check(min_available(&[("mine", 9)]))
            .named("user_pdb_takes_precedence"),
        protected()
            .then([create_user_pdb(), Settle, delete(user_pdb())])
            .check(min_available(&[("demo-groups", 3)]))
            .named("pdb_returns_after_the_user_pdb_is_deleted"),
        running_ds(ds(json!({})))
            .then([edit_ds(policy(1)), Wait(1), CrashManager])
            .check(deleted_pods(0))
            .check(min_available(&[("demo-a-groups", 3)]))
            .named("adding_the_policy_keeps_ds_pods"),
        running_ds(ds(policy(1)))
            .then([StallWatch(PDB, 20), edit_ds(policy(2)), CrashManager])
            .check(deleted_pods(0))
            .check(min_available(&[("demo-a-groups", 0)]))
            .named("changing_the_limit_keeps_ds_pods"),
    ]
}

fn policy(max_unavailable: u32) -> Value {
    json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}})
}

/// Builds a DisaggregatedSet whose first role has `fields` and 2 groups of 2 pods.
fn ds(mut fields: Value) -> Value {
    fields["leaderWorkerTemplate"] = json!({"size": 2});
    with_first_role(&DsSpec::uniform(&[2, 1], (1, 0)), fields)
}

fn deleted_pods(expected: usize) -> impl Check {
    move |world: &World| {
        let deleted = commits(world, Kind::Pod).filter(|commit| commit.change == Change::Deleted);
        equal("deleted pods", deleted.count(), expected)
    }
}

/// Checks which pods have a readiness gate.
fn gated_pods(expected: &'static [&str]) -> impl Check {
    move |world: &World| {
        let actual: Vec<_> = world
            .store
            .list(Kind::Pod)
            .filter(|(_, pod)| pod["spec"]["readinessGates"].is_array())
            .map(|(key, _)| &*key.name)
            .collect();
        equal("gated pods", actual, expected)
    }
}

/// Checks the name and `minAvailable` of every PodDisruptionBudget. The controller's have the
/// number of groups that must stay whole, plus that of all workers.
fn min_available(expected: &'static [(&str, i64)]) -> impl Check {
    move |world: &World| {
        let pdbs = world.store.list(PDB);
        let actual: Vec<_> = pdbs
            .map(|(key, pdb)| (&*key.name, number(pdb, "/spec/minAvailable")))
            .collect();
        equal("budgets", actual, expected)
    }
}
