//! The PodDisruptionBudgets and the readiness gate of `disruptionPolicy`.

use super::prelude::*;

const PDB: Kind = Kind::PodDisruptionBudget;

pub fn scenarios() -> Vec<Scenario> {
    let plain = || LwsSpec::new(2, 2);
    let running = |spec| Case::running(spec).with(|setup| setup.pdbs = true);
    let protected = || running(plain().with(policy(1)));
    let mine = || key(PDB, "mine");
    let create_mine = || {
        Create(
            mine(),
            json!({"metadata": {}, "spec": {"selector": {}, "minAvailable": 9}}),
        )
    };
    let running_ds = |manifest| {
        Case::ds(manifest)
            .with_ds(|ds| ds.children = ChildMode::Real)
            .with(|setup| setup.pdbs = true)
            .then([Settle])
    };
    let edit_ds = |policy| Patch(ds_user::key(), json!({"spec": ds(policy)["spec"]}));
    vec![
        running(plain())
            .then([Edit(policy(1)), Wait(1), CrashManager])
            .check(deletions_per_group([1, 1]))
            .check(budgets(&[("demo-groups", 1)]))
            .named("adding_the_policy_rolls_ordinal_groups_once"),
        running(plain().hash())
            .then([Edit(policy(1)), CrashManager])
            .check(no_pod_deleted)
            .check(budgets(&[("demo-groups", 1)]))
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
            .check(budgets(&[("demo-groups", 2)]))
            .named("budget_follows_replicas_and_limit"),
        protected()
            .then([Edit(json!({"disruptionPolicy": null})), CrashManager])
            .check(deletions_per_group([1, 1]))
            .check(budgets(&[]))
            .named("removing_the_policy_deletes_the_budget"),
        protected()
            .then([create_mine()])
            .check(budgets(&[("mine", 9)]))
            .named("user_budget_takes_precedence"),
        protected()
            .then([create_mine(), Settle, delete(mine())])
            .check(budgets(&[("demo-groups", 1)]))
            .named("budget_returns_after_the_user_budget"),
        running_ds(ds(json!({})))
            .then([edit_ds(policy(1)), Wait(1), CrashManager])
            .check(|world: &World| equal("deleted pods", deleted_pods(world), 5))
            .check(budgets(&[("demo-0-a-groups", 1)]))
            .named("adding_the_policy_rolls_a_ds_once"),
        running_ds(ds(policy(1)))
            .then([StallWatch(PDB, 20), edit_ds(policy(2)), CrashManager])
            .check(|world: &World| equal("deleted pods", deleted_pods(world), 0))
            .check(budgets(&[("demo-0-a-groups", 0)]))
            .named("changing_the_limit_keeps_ds_pods"),
    ]
}

fn policy(max_unavailable: u32) -> Value {
    json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}})
}

/// Builds a DisaggregatedSet whose first role has `fields` and 2 groups of 2 pods.
fn ds(fields: Value) -> Value {
    let mut manifest = DsSpec::uniform(&[2, 1], (1, 0)).manifest();
    let role = &mut manifest["spec"]["roles"][0]["spec"];
    role["leaderWorkerTemplate"]["size"] = 2.into();
    json_patch::merge(role, &fields);
    manifest
}

fn deleted_pods(world: &World) -> usize {
    commits(world, Kind::Pod)
        .filter(|commit| commit.change == Change::Deleted)
        .count()
}

/// Checks the name and `minAvailable` of every budget.
fn budgets(expected: &'static [(&str, i64)]) -> impl Check {
    move |world: &World| {
        let pdbs = world.store.list(PDB);
        let actual: Vec<_> = pdbs
            .map(|(key, pdb)| (&*key.name, number(pdb, "/spec/minAvailable")))
            .collect();
        equal("budgets", actual, expected)
    }
}
