//! The PodDisruptionBudget of a LeaderWorkerSet whose pods have the label `app: llm`.

mod limits;
mod stranded;

use lws_fixtures::{
    Builder, CacheExt, NOW, StepExt, controlled_by, demo_with, merged, step_reasons,
};
use serde_json::{Value, json};

use super::*;

impl DisruptionBudgets {
    /// Returns the steps of [`Self::writes`].
    pub(crate) fn plan(&self, replicas: impl Fn(&str) -> Option<u32>) -> Vec<Step> {
        self.writes(replicas, &Timers::new(NOW))
            .into_iter()
            .map(|write| self.step(write))
            .collect()
    }
}

fn lws(policy: Value) -> Arc<Lws> {
    let mut lws = demo_with(json!({}));
    let template = json!({"workerTemplate": {"metadata": {"labels": {"app": "llm"}}}});
    lws.spec = serde_json::from_value(
        json!({"disruptionPolicy": policy, "leaderWorkerTemplate": template}),
    )
    .unwrap();
    Arc::new(lws)
}

fn observe(policy: Value, pdbs: &[Value]) -> Option<DisruptionBudgets> {
    let (lws, mut cache) = (lws(policy), Cache::default());
    for pdb in pdbs {
        cache.put(Builder::<Pdb>::from_json(pdb.clone()).namespace("ns"));
    }
    DisruptionBudgets::for_lws(&lws, &cache)
}

/// Reconciles 10 groups, and returns the steps and the reason of the condition.
fn reconcile(policy: Value, pdbs: &[Value]) -> (Vec<Step>, String) {
    let (budgets, mut conditions) = (observe(policy, pdbs), Vec::new());
    update_condition(budgets.as_ref(), &mut conditions, Timestamp::UNIX_EPOCH);
    let steps = budgets.map(|budgets| budgets.plan(|_| Some(10)));
    (
        steps.unwrap_or_default(),
        conditions.pop().map(|c| c.reason).unwrap_or_default(),
    )
}

fn one_at_a_time() -> Value {
    json!({"maxUnavailable": 1})
}

/// Returns the budget that the controller creates, with a merge patch applied.
fn owned(patch: Value) -> Value {
    merged(reconcile(one_at_a_time(), &[]).0[0].body(), patch)
}

#[test]
fn every_policy_becomes_an_integer_min_available() {
    for (policy, expected) in [
        (json!({"maxUnavailable": 0}), 10),
        (json!({"maxUnavailable": 11}), 0),
        (json!({"maxUnavailable": "25%"}), 7),
        (json!({"minAvailable": "25%"}), 3),
        (json!({"minAvailable": 4}), 4),
    ] {
        let (steps, reason) = reconcile(policy, &[]);
        assert_eq!(steps[0].body()["spec"]["minAvailable"], expected);
        assert_eq!(reason, "BudgetPending");
    }
}

#[test]
fn repairs_only_its_own_pdb_and_adopts_only_an_orphan() {
    let dependent = json!([{"apiVersion": "v1", "kind": "Job", "name": "j", "uid": "j"}]);
    let foreign = json!({"ownerReferences": null, "labels": null});
    for (patch, expected, condition) in [
        (json!({}), vec![], BUDGET_MANAGED),
        (
            json!({"spec": {"minAvailable": 1}}),
            vec![Reason::PdbDiffers],
            BUDGET_MANAGED,
        ),
        (
            json!({"spec": {"selector": null}}),
            vec![Reason::PdbDiffers],
            "BudgetPending",
        ),
        (
            json!({"metadata": {"ownerReferences": null}}),
            vec![Reason::OwnerCheck, Reason::OrphanAdopted],
            "BudgetPending",
        ),
        (json!({"metadata": foreign}), vec![], "BudgetUserProvided"),
        (
            json!({"metadata": foreign, "spec": {"selector": null}}),
            vec![],
            "NameConflict",
        ),
        (
            json!({"metadata": {"ownerReferences": dependent}}),
            vec![],
            "BudgetUserProvided",
        ),
        (
            json!({"metadata": {"ownerReferences": null}, "spec": {"selector": null}}),
            vec![],
            "NameConflict",
        ),
        (
            json!({"metadata": controlled_by("LeaderWorkerSet", "demo", "earlier")}),
            vec![],
            "BudgetPending",
        ),
        (
            json!({"metadata": {"name": "other", "ownerReferences": null}, "spec": {"selector": null}}),
            vec![Reason::PdbMissing],
            "BudgetPending",
        ),
    ] {
        let (steps, reason) = reconcile(one_at_a_time(), &[owned(patch.clone())]);
        assert_eq!(
            (step_reasons(&steps), &*reason),
            (expected, condition),
            "{patch}"
        );
    }
}

#[test]
fn pdb_is_deleted_with_the_policy_but_kept_for_a_malformed_policy() {
    let (steps, reason) = reconcile(Value::Null, &[owned(json!({}))]);
    assert_eq!(
        (step_reasons(&steps), &*reason),
        (vec![Reason::PdbObsolete], "")
    );
    let (steps, reason) = reconcile(json!({"minAvailable": "x"}), &[owned(json!({}))]);
    assert_eq!((step_reasons(&steps), &*reason), (vec![], "InvalidPolicy"));
}

#[test]
fn condition_is_true_only_while_a_pdb_selects_the_pods() {
    let pdb = |name: &str, selector: Value| json!({"metadata": {"name": name}, "spec": {"selector": selector}});
    for (pdbs, status, message) in [
        (vec![owned(json!({}))], "True", "Evictions are limited"),
        (vec![pdb("mine", json!({}))], "True", "mine selects pods"),
        (vec![], "False", "demo-groups is not created yet"),
        (
            vec![pdb("demo-groups", Value::Null)],
            "False",
            "demo-groups already exists",
        ),
    ] {
        let (budgets, mut conditions) = (observe(one_at_a_time(), &pdbs), Vec::new());
        update_condition(budgets.as_ref(), &mut conditions, Timestamp::UNIX_EPOCH);
        assert_eq!(conditions[0].status, status, "{message}");
        assert!(conditions[0].message.contains(message), "{conditions:?}");
    }
}

#[test]
fn warns_once_about_an_ignored_policy() {
    let budgets = DisruptionBudgets::for_lws(&lws(json!({"minAvailable": "x"})), &Cache::default());
    let mut conditions = Vec::new();
    for expected in [Some("DisruptionPolicyIgnored"), None] {
        let event = update_condition(budgets.as_ref(), &mut conditions, Timestamp::UNIX_EPOCH);
        assert_eq!(event.map(|event| event.reason), expected);
    }
}

#[test]
fn own_pdb_is_deleted_if_a_users_pdb_selects_all_pods() {
    let expression = |key: &str, operator: &str, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]});
    for (selector, is_deleted) in [
        (json!({}), true),
        (Value::Null, false),
        (json!({"matchLabels": {"app": "llm"}}), true),
        (json!({"matchLabels": {"app": "db"}}), false),
        (expression("app", "In", &["db", "llm"]), true),
        (expression(label::NAME, "Exists", &[]), true),
        (expression(label::NAME, "DoesNotExist", &[]), false),
        (expression(label::WORKER_INDEX, "NotIn", &["0"]), false),
    ] {
        let user = json!({"metadata": {"name": "mine"}, "spec": {"selector": selector}});
        let (steps, _) = reconcile(one_at_a_time(), &[owned(json!({})), user]);
        assert_eq!(
            step_reasons(&steps),
            Vec::from_iter(is_deleted.then_some(Reason::PdbObsolete)),
            "{selector}"
        );
    }
}

#[test]
fn ignores_a_pdb_with_an_oversized_selector() {
    // The limit is 1000, counting each expression and each of its values.
    for (expressions, values, expected) in [
        (1, 999, "BudgetPending"),
        (1, 1000, BUDGET_MANAGED),
        (501, 1, BUDGET_MANAGED),
    ] {
        let expression = json!({"key": "app", "operator": "In", "values": vec!["llm"; values]});
        let selector = json!({"matchExpressions": vec![expression; expressions]});
        let user = json!({"metadata": {"name": "mine"}, "spec": {"selector": selector}});
        let (_, reason) = reconcile(one_at_a_time(), &[owned(json!({})), user]);
        assert_eq!(reason, expected, "{expressions} x {values}");
    }
}

#[test]
fn only_a_pdb_that_the_controller_created_is_deleted_with_the_policy() {
    for metadata in [
        json!({"name": "of-another-controller"}),
        json!({"labels": {label::NAME: null}}),
        json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}),
    ] {
        let (steps, _) = reconcile(Value::Null, &[owned(json!({"metadata": metadata}))]);
        assert_eq!(step_reasons(&steps), [], "{metadata}");
    }

    let copy = owned(json!({"metadata": {"namespace": "other"}}));

    let mut cache = Cache::default();
    lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, copy);
    assert_eq!(DisruptionBudgets::for_lws(&lws(Value::Null), &cache), None);
}

#[test]
fn child_of_a_disaggregated_set_has_no_pdb_of_its_own() {
    for (kind, expected) in [("DisaggregatedSet", false), ("Job", true)] {
        let spec = json!({"disruptionPolicy": one_at_a_time()});
        let lws =
            demo_with(json!({"metadata": controlled_by(kind, "parent", "parent"), "spec": spec}));
        let budgets = DisruptionBudgets::for_lws(&Arc::new(lws), &Cache::default());
        assert_eq!(budgets.is_some(), expected, "{kind}");
    }
}
