//! The disruptions that Kubernetes allows under the controller's budget, as the groups change.

use std::sync::Arc;

use lws_api::names::{GROUP_READY, annotation, ds_label, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, StepExt, disaggregated_set, key, leader, lws, merged, pod, step_reasons,
    worker,
};
use lws_model::{Kind, Lws, Pdb, Pod};
use lws_plan::Reason;
use serde_json::{Value, json};

use crate::disruption::budget::{BUDGET_MANAGED, DisruptionBudgets};

/// Starts the LeaderWorkerSet `x`.
fn protected(size: i32, max_unavailable: u32) -> Builder<Lws> {
    lws("x")
        .size(size)
        .spec(json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}}))
}

/// Starts the pods of a serving group, the leader first.
fn group(lws: &str, index: usize, size: u32) -> Vec<Builder<Pod>> {
    let gates = json!({"readinessGates": [{"conditionType": GROUP_READY}]});
    let workers = (1..size).map(|ordinal| worker(lws, index, ordinal));
    std::iter::once(leader(lws, index).spec(gates))
        .chain(workers)
        .map(|pod| {
            pod.size(size)
                .label(label::GROUP_KEY, format!("{lws}-{index}"))
                .ready()
        })
        .collect()
}

/// Returns a cache with `lws` and a serving group of each size.
fn running(lws: Builder<Lws>, sizes: &[u32]) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws);
    for (index, size) in sizes.iter().enumerate() {
        for pod in group("x", index, *size) {
            cache.put(pod);
        }
    }
    cache
}

fn observe(cache: &Cache) -> DisruptionBudgets {
    DisruptionBudgets::for_lws(cache.lws(&key("x")).unwrap(), cache).unwrap()
}

/// Returns the budget that the controller creates for 4 desired groups.
fn created(budgets: &DisruptionBudgets) -> Value {
    budgets.plan(|_| Some(4))[0].body()
}

/// Returns the pods of the LeaderWorkerSets `x`, `y` and `z` that `pdb` selects.
fn selected(pdb: &Value, cache: &Cache) -> Vec<Arc<Pod>> {
    let pdb = Builder::<Pdb>::from_json(pdb.clone()).build();
    let selector = pdb.selector().unwrap();
    let mut pods = Vec::new();
    for lws in ["x", "y", "z"].map(key) {
        pods.extend(cache.pods_of(&lws).cloned());
    }
    pods.retain(|pod| selector.matches(|key| pod.meta.labels.get(key)));
    pods
}

/// Computes `disruptionsAllowed` as the disruption controller does.
fn allowed(pdb: &Value, cache: &Cache) -> usize {
    let mut healthy = selected(pdb, cache);
    healthy.retain(|pod| pod.ready && !pod.meta.is_terminating());
    let min = pdb["spec"]["minAvailable"].as_u64().unwrap();
    healthy.len().saturating_sub(min.try_into().unwrap())
}

#[test]
fn whole_groups_of_any_size_allow_one_disruption_each_above_the_limit() {
    for (sizes, max_unavailable, expected) in [
        (vec![1; 4], 1, 1),
        (vec![2; 4], 0, 0),
        (vec![2; 4], 1, 1),
        (vec![4; 4], 1, 1),
        (vec![4; 4], 2, 2),
        // A rollout changes the size, surges or has taken a group away.
        (vec![2, 2, 4, 4], 1, 1),
        (vec![4, 4, 1, 1], 1, 1),
        (vec![4; 5], 1, 2),
        (vec![4; 3], 1, 0),
        (vec![4; 3], 2, 1),
    ] {
        let cache = running(protected(4, max_unavailable), &sizes);
        let pdb = created(&observe(&cache));
        assert_eq!(
            allowed(&pdb, &cache),
            expected,
            "{sizes:?} {max_unavailable}"
        );
    }
}

/// A budget that was computed in any state must hold in every other, as if the manager were down.
#[test]
fn stale_budget_never_allows_more_than_the_policy_and_a_current_one_no_less() {
    // Each bit makes one pod of the first two groups unready.
    let state = |max_unavailable: u32, unready: u32| {
        let mut cache = running(protected(2, max_unavailable), &[2; 4]);
        let pods = [group("x", 0, 2), group("x", 1, 2)].concat();
        for (bit, pod) in pods.into_iter().enumerate() {
            cache.put(pod.ready_if(unready & (1 << bit) == 0));
        }
        let broken = u32::from(unready & 0b0011 != 0) + u32::from(unready & 0b1100 != 0);
        let surge_group = usize::try_from(max_unavailable.saturating_sub(broken)).unwrap();
        (cache, surge_group)
    };
    for max_unavailable in 0..4 {
        let states: Vec<_> = (0..16).map(|bits| state(max_unavailable, bits)).collect();
        for (before, (cache, surge_group)) in states.iter().enumerate() {
            let pdb = created(&observe(cache));
            assert_eq!(
                allowed(&pdb, cache),
                *surge_group,
                "{max_unavailable} {before:b}"
            );
            for (after, (cache, surge_group)) in states.iter().enumerate() {
                assert!(
                    allowed(&pdb, cache) <= *surge_group,
                    "{max_unavailable} {before:b} {after:b}"
                );
            }
        }
    }
}

#[test]
fn closed_budget_stays_the_same_while_a_group_is_recreated() {
    let mut cache = running(protected(4, 1), &[4; 4]);
    let steady = created(&observe(&cache));
    let pods = group("x", 3, 4);
    cache.put(pods[0].clone().terminating());
    assert_eq!(created(&observe(&cache)), steady);
    for pod in pods {
        cache.delete(pod);
    }
    assert_eq!(created(&observe(&cache)), steady);
}

#[test]
fn open_budget_allows_no_more_when_the_workers_of_a_replacement_become_ready() {
    let pods = group("x", 3, 4);
    for (case, remaining) in [
        ("gone", vec![]),
        ("stopping", vec![pods[1].clone().terminating()]),
        ("starting", vec![pods[0].clone().unready()]),
    ] {
        // A Hash group returns with another key.
        for index in [3, 4] {
            let mut cache = running(protected(4, 2), &[4; 3]);
            for pod in remaining.clone() {
                cache.put(pod);
            }
            let pdb = created(&observe(&cache));
            lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, pdb.clone());
            assert!(observe(&cache).protection().unwrap().0.limits_evictions());
            for worker in group("x", index, 4).into_iter().skip(1) {
                cache.put(worker.version(2));
            }
            assert_eq!(allowed(&pdb, &cache), 1, "{case} {index}");
        }
    }
}

#[test]
fn large_set_lists_the_groups_that_do_not_serve() {
    let mut cache = running(protected(2, 1), &[2; 102]);
    cache.put(group("x", 0, 2)[1].clone().unready());
    let pdb = created(&observe(&cache));
    assert_eq!(
        pdb["spec"]["selector"]["matchExpressions"],
        json!([{"key": label::GROUP_KEY, "operator": "NotIn", "values": ["x-0"]}])
    );
    assert_eq!(allowed(&pdb, &cache), 98);
}

#[test]
fn budget_that_needs_no_group_keeps_no_pod_and_lists_no_group() {
    let mut cache = running(protected(2, 4), &[2; 4]);
    cache.put(group("x", 0, 2)[1].clone().unready());
    let pdb = created(&observe(&cache));
    assert_eq!(pdb["spec"]["minAvailable"], 0);
    assert_eq!(selected(&pdb, &cache).len(), 8);
}

#[test]
fn groups_without_a_key_are_counted_by_their_index() {
    let mut cache = running(protected(2, 1), &[]);
    for pod in (0..4).flat_map(|index| group("x", index, 2)) {
        cache.put(pod.without_label(label::GROUP_KEY));
    }
    assert_eq!(allowed(&created(&observe(&cache)), &cache), 1);
}

#[test]
fn group_counts_as_whole_while_only_an_ignored_container_of_a_worker_is_down() {
    let status = |name: &str| json!({"name": name, "restartCount": 0, "ready": name == "main"});
    let containers = json!({"containerStatuses": [status("main"), status("log")]});
    for (ignored, affected_groups, expected) in [("log", 1, 1), ("log", 4, 1), ("other", 1, 0)] {
        let rules = json!([{"action": "Ignore", "containerNames": [ignored]}]);
        let lws = protected(2, 1).spec(json!({"failurePolicy": {"rules": rules}}));
        let mut cache = running(lws, &[2; 4]);
        for index in 0..affected_groups {
            let worker = group("x", index, 2).remove(1);
            cache.put(worker.unready().status(containers.clone()));
        }
        let pdb = created(&observe(&cache));
        assert_eq!(
            allowed(&pdb, &cache),
            expected,
            "{ignored} {affected_groups}"
        );
    }
}

#[test]
fn group_that_waits_to_be_recreated_takes_the_disruption() {
    let mut cache = running(protected(2, 1), &[2; 4]);
    let leader = group("x", 0, 2).remove(0);
    cache.put(leader.annotation(annotation::GROUP_RECREATE_PENDING, "true"));
    assert_eq!(allowed(&created(&observe(&cache)), &cache), 0);
}

#[test]
fn leaving_groups_and_stray_pods_neither_add_nor_take_a_disruption() {
    let stray = || pod("stray").of_lws("x").size(1000);
    for (case, pods) in [
        ("no leader", group("x", 4, 4)[1..].to_vec()),
        ("ready stray", vec![stray().ready()]),
        ("unready stray", vec![stray().unready()]),
        (
            "copied key",
            vec![stray().label(label::GROUP_KEY, "x-0").ready()],
        ),
    ] {
        let mut cache = running(protected(4, 1), &[4; 4]);
        for pod in pods {
            cache.put(pod);
        }
        assert_eq!(allowed(&created(&observe(&cache)), &cache), 1, "{case}");
    }
}

#[test]
fn broken_group_is_left_out_of_a_closed_budget_if_no_gate_lets_it_go() {
    let independent = json!({"leaderWorkerTemplate": {"restartPolicy": "None"}});
    for (lws, leader_spec, expected) in [
        (protected(2, 1), json!({}), 8),
        (protected(2, 1), json!({"readinessGates": null}), 6),
        (protected(2, 1).spec(independent), json!({}), 6),
    ] {
        let mut cache = running(lws, &[2; 4]);
        let pods = group("x", 0, 2);
        cache.put(pods[0].clone().spec(leader_spec));
        cache.put(pods[1].clone().unready());
        let pdb = created(&observe(&cache));
        assert_eq!(
            (selected(&pdb, &cache).len(), allowed(&pdb, &cache)),
            (expected, 0)
        );
    }
}

#[test]
fn broken_group_is_left_out_of_a_closed_budget_if_the_user_has_one_for_the_leaders() {
    let mut cache = running(protected(2, 1), &[2; 4]);
    cache.put(group("x", 0, 2)[0].clone().unready());
    let selector = json!({"matchLabels": {label::WORKER_INDEX: "0"}});
    let metadata = json!({"namespace": "ns", "name": "mine"});
    let mine = json!({"metadata": metadata, "spec": {"selector": selector}});
    lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, mine);
    let pdb = created(&observe(&cache));
    assert_eq!(
        (selected(&pdb, &cache).len(), allowed(&pdb, &cache)),
        (3, 0)
    );
}

#[test]
fn budget_selects_the_pods_that_users_budgets_leave() {
    let by = |key: &str, value: &str| json!({"matchLabels": {key: value}});
    let (leaders, workers) = (by(label::WORKER_INDEX, "0"), by(label::WORKER_INDEX, "1"));
    let first = by(label::GROUP_INDEX, "0");
    let one_worker = by("statefulset.kubernetes.io/pod-name", "x-0-1");
    for (selectors, pods, expected) in [
        (vec![by("app", "db")], 8, BUDGET_MANAGED),
        (vec![leaders.clone()], 4, "BudgetUserProvided"),
        (vec![workers], 4, "BudgetUserProvided"),
        (vec![first.clone()], 6, "BudgetUserProvided"),
        (vec![merged(leaders, first.clone())], 6, "BudgetConflict"),
        (vec![one_worker], 6, "BudgetConflict"),
        (vec![first.clone(), first], 6, "BudgetConflict"),
    ] {
        let mut cache = running(protected(2, 1), &[2; 4]);
        for (index, selector) in selectors.iter().enumerate() {
            let metadata = json!({"namespace": "ns", "name": format!("mine-{index}")});
            let pdb = json!({"metadata": metadata, "spec": {"selector": selector}});
            lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, pdb);
        }
        let pdb = created(&observe(&cache));
        let actual = (selected(&pdb, &cache).len(), allowed(&pdb, &cache));
        assert_eq!(actual, (pods, 1), "{selectors:?}");
        lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, pdb);
        let (protection, _) = observe(&cache).protection().unwrap();
        let reason: &str = protection.into();
        assert_eq!(reason, expected, "{selectors:?}");
    }
}

#[test]
fn budget_that_selects_only_leaders_is_widened_in_one_write() {
    let mut cache = running(protected(2, 1), &[2; 4]);
    let current = created(&observe(&cache));
    let leaders = json!({"matchLabels": {label::WORKER_INDEX: "0"}});
    let earlier = merged(
        current.clone(),
        json!({"spec": {"selector": leaders, "minAvailable": 3}}),
    );
    lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, earlier.clone());
    let budgets = observe(&cache);
    assert!(!budgets.protection().unwrap().0.limits_evictions());
    let steps = budgets.plan(|_| Some(4));
    assert_eq!(step_reasons(&steps), [Reason::PdbDiffers]);
    assert_eq!(merged(earlier, steps[0].body())["spec"], current["spec"]);
}

#[test]
fn change_of_a_worker_triggers_only_a_set_with_a_policy() {
    for (lws, expected) in [(protected(2, 1), true), (lws("x"), false)] {
        let mut cache = running(lws, &[2]);
        let triggers = cache.delete(group("x", 0, 2)[1].clone().version(2));
        assert_eq!(triggers.lws.contains(&key("x")), expected);
    }
}

#[test]
fn edited_budget_enqueues_only_the_sets_that_it_can_select() {
    let budget = |selected: &Value, min_available: u32| {
        let spec = json!({"selector": {"matchLabels": selected}, "minAvailable": min_available});
        let metadata = json!({"name": "other", "uid": "other"});
        let budget = Builder::<Pdb>::from_json(json!({"metadata": metadata, "spec": spec}));
        budget.namespace("ns").version(min_available)
    };
    for (selected, expected) in [
        (json!({label::NAME: "y"}), false),
        (json!({label::NAME: "x"}), true),
        (json!({"app": "llm"}), true),
    ] {
        let mut cache = running(protected(2, 1), &[2]);
        assert!(cache.put(budget(&selected, 1)).lws.contains(&key("x")));
        let triggers = cache.put(budget(&selected, 2));
        assert_eq!(triggers.lws.contains(&key("x")), expected, "{selected}");
    }
}

/// Returns a cache with the DisaggregatedSet `pd`. Its role `a` has the children `x` and `y` with 2
/// groups each, and the pods of the deleted child `z` still run.
fn role_with_two_children() -> Cache {
    let mut cache = Cache::default();
    let roles = json!([{"name": "a", "spec": {"disruptionPolicy": {"maxUnavailable": 1}}}]);
    cache.put(disaggregated_set("pd").spec(json!({"roles": roles})));
    let labels = json!({ds_label::NAME: "pd", ds_label::ROLE: "a"});
    for name in ["x", "y"] {
        let child = lws(name).size(2).labels(labels.clone());
        cache.put(child.controlled_by("DisaggregatedSet", "pd", "pd-uid"));
    }
    for name in ["x", "y", "z"] {
        for pod in [group(name, 0, 2), group(name, 1, 2)].concat() {
            cache.put(pod.labels(labels.clone()));
        }
    }
    cache
}

fn observe_role(cache: &Cache) -> DisruptionBudgets {
    DisruptionBudgets::for_ds(cache.disaggregated_set(&key("pd")).unwrap(), cache).unwrap()
}

#[test]
fn role_has_one_budget_for_all_its_children() {
    let cache = role_with_two_children();
    let pdb = created(&observe_role(&cache));
    assert_eq!(pdb["metadata"]["name"], "pd-a-groups");
    assert_eq!(
        (selected(&pdb, &cache).len(), allowed(&pdb, &cache)),
        (8, 1)
    );
}

#[test]
fn removed_role_keeps_its_budget_while_it_has_children() {
    let mut cache = role_with_two_children();
    let pdb = created(&observe_role(&cache));
    lws_fixtures::put_json(&mut cache, Kind::PodDisruptionBudget, pdb);
    cache.put(
        disaggregated_set("pd")
            .version(2)
            .spec(json!({"roles": [{"name": "b"}]})),
    );
    let child = |name: &str| {
        lws(name)
            .size(2)
            .spec(json!({"disruptionPolicy": {"maxUnavailable": 1}}))
            .labels(json!({ds_label::NAME: "pd", ds_label::ROLE: "a"}))
            .controlled_by("DisaggregatedSet", "pd", "pd-uid")
    };
    for name in ["x", "y"] {
        cache.put(child(name).version(2));
    }
    assert_eq!(step_reasons(&observe_role(&cache).plan(|_| Some(4))), []);

    for name in ["x", "y"] {
        cache.put(child(name).version(3).terminating());
    }
    let steps = observe_role(&cache).plan(|_| Some(0));
    assert_eq!(step_reasons(&steps), [Reason::PdbObsolete]);
    assert!(lws_fixtures::deletes_only_if_unchanged(&steps[0]));
}
