//! Tests the forecast for a drain of named nodes.

use super::*;
use crate::NoForecast;
use crate::PredictedOutcome::{MayBeDown, MayLoseCapacity, WaitsForBudget};

impl Fixture {
    /// Returns the outcome of draining `nodes` for this set and for each of the `others`.
    fn drain(&self, others: &[Value], nodes: &[&str]) -> Vec<Result<PredictedOutcome, NoForecast>> {
        let mut subjects = vec![self.subject()];
        subjects.extend(others.iter().map(|object| Subject {
            object,
            ..self.subject()
        }));
        let nodes = Vec::from_iter(nodes.iter().map(|&it| it.to_owned()));
        let forecasts = forecast(&subjects, &self.cluster, &nodes).into_iter();
        forecasts.map(|it| Ok(it?.outcomes.drain)).collect()
    }

    /// Adds a set with the same spec, whose leader shares `node-0` with that of this set.
    fn add_neighbor(&mut self) -> Value {
        self.run(&self.object["spec"].clone(), &json!({label::NAME: "other"}));
        self.cluster.pods[2]["spec"]["nodeName"] = json!("node-0");
        self.nodes()[0]["status"]["allocatable"][GPU] = json!("16");
        self.nodes()[2]["spec"] = json!({"unschedulable": true});
        merged(self.object.clone(), json!({"metadata": {"name": "other"}}))
    }
}

#[test]
fn sets_on_a_drained_node_share_the_free_nodes() {
    for (free, expected) in [
        (2, [MayLoseCapacity, DownUntilCapacity]),
        (3, [MayLoseCapacity, down(LOAD)]),
        (4, [Serves, Serves]),
    ] {
        let mut fixture = Fixture::lws(WAIT);
        let other = fixture.add_neighbor();
        let fixture = fixture.with_nodes(free, "");
        assert_eq!(fixture.forecast().outcomes.drain, Serves);
        assert_eq!(fixture.drain(&[other], &["node-0"]), expected.map(Ok));
    }
}

#[test]
fn sets_on_a_drained_node_share_their_quota() {
    let mut fixture = Fixture::lws(WAIT);
    let other = fixture.add_neighbor();
    let quota = "metadata: {namespace: ns}, spec: {hard: {pods: 6}}, status: {used: {pods: 4}}";
    fixture.cluster.quotas = Some(vec![yaml(quota)]);
    let found = fixture.with_nodes(4, "").drain(&[other], &["node-0"]);
    assert_eq!(found, [Ok(MayLoseCapacity), Ok(down(LOAD))]);
}

#[test]
fn outcome_depends_on_the_groups_on_the_drained_nodes() {
    for (fields, nodes, expected) in [
        ("", &["node-4"][..], Err(NoForecast::NotOnDrainedNodes)),
        ("", &["node-0", "node-1"], Ok(Unprotected)),
        ("", &["node-0", "node-3"], Ok(down(LOAD))),
        ("", &["node-0", "node-3", "node-4"], Ok(DownUntilCapacity)),
        ("disruptionPolicy: {}", &["node-0", "node-3"], Ok(Degraded)),
    ] {
        let fixture = Fixture::lws(&format!("replicas: 2, {fields}")).with_nodes(2, "");
        assert_eq!(fixture.drain(&[], nodes), [expected], "{nodes:?}");
    }
}

#[test]
fn model_stops_if_each_slice_loses_a_role() {
    let fixture = Fixture::ds(2, ["", ""]).with_nodes(2, "");
    assert_eq!(fixture.drain(&[], &["node-0", "node-2"]), [Ok(Unprotected)]);
    assert_eq!(fixture.drain(&[], &["node-0", "node-6"]), [Ok(down(LOAD))]);
}

#[test]
fn neighbor_that_keeps_serving_anyway_can_take_the_free_nodes() {
    for (free, expected) in [(2, MayLoseCapacity), (3, Serves)] {
        let mut fixture = Fixture::lws("replicas: 2");
        let waiting = spec(WAIT);
        fixture.run(&waiting, &json!({label::NAME: "other"}));
        fixture.cluster.pods[4]["spec"]["nodeName"] = json!("node-0");
        fixture.nodes()[4]["spec"] = json!({"unschedulable": true});
        let other = json!({"metadata": {"name": "other", "namespace": "ns"}, "spec": waiting});
        let found = fixture.with_nodes(free, "").drain(&[other], &["node-0"]);
        assert_eq!(found, [Ok(Unprotected), Ok(expected)]);
    }
}

#[test]
fn evicted_pod_of_another_workload_can_take_the_free_nodes() {
    for (owner, free, expected) in [
        ("ReplicaSet", 2, MayLoseCapacity),
        ("ReplicaSet", 3, Serves),
        ("DaemonSet", 2, Serves),
    ] {
        let mut fixture = Fixture::lws(WAIT).with_nodes(free, "");
        fixture.cluster.pods.push(json!({
            "metadata": {"ownerReferences": [{"kind": owner}]},
            "spec": merged(pod_spec(8), json!({"nodeName": "node-0"})),
        }));
        assert_eq!(fixture.drain(&[], &["node-0"]), [Ok(expected)]);
    }
}

#[test]
fn index_that_waits_to_return_takes_no_node_from_a_replacement() {
    use lws_model::state::replacements::{Cause, Replacement, State};

    for (state, expected) in [
        (State::WaitingForNodes, Serves),
        (State::Needed, MayLoseCapacity),
    ] {
        let mut fixture = Fixture::lws(WAIT).with_nodes(2, "");
        let labels = json!({label::NAME: "other", label::WORKER_INDEX: "0"});
        let metadata = json!({"name": "other-0", "namespace": "b", "labels": labels});
        let leader = json!({"metadata": metadata, "spec": pod_spec(8)});
        fixture.cluster.pods.push(leader);
        let entry = Replacement {
            state,
            ..Replacement::new("other-0", Cause::Recreation, at(0))
        };
        let annotations = json!({annotation::REPLACEMENTS: json!([entry]).to_string()});
        let metadata = json!({"name": "other", "namespace": "b", "annotations": annotations});
        fixture.cluster.leader_stateful_sets = vec![json!({"metadata": metadata})];
        assert_eq!(fixture.drain(&[], &["node-0"]), [Ok(expected)]);
    }
}

#[test]
fn drain_beside_the_surge_group_of_a_rollout_can_stop_the_model() {
    // Both groups have the same revision, and group 0 is still loading.
    let mut fixture = Fixture::lws(&format!("replicas: 2, {WAIT}, {SURGE}")).with_nodes(2, "");
    fixture.object["spec"]["replicas"] = json!(1);
    fixture.make_unready(0);
    for node in ["node-0", "node-2"] {
        assert_eq!(fixture.drain(&[], &[node]), [Ok(MayBeDown)], "{node}");
    }
}

#[test]
fn pending_pod_can_take_the_free_nodes() {
    let leader = json!({"metadata": {
        "labels": {label::NAME: "other", label::WORKER_INDEX: "0"},
        "annotations": {annotation::SIZE: "2"},
    }});
    let gate = |name: &str| json!({"spec": {"schedulingGates": [{"name": name}]}});
    let gated_leader = merged(leader.clone(), gate(lws_api::names::REPLACEMENT_GATE));
    let placed_leader = merged(leader, yaml("spec: {nodeName: node-2}"));
    for (pod, free, expected) in [
        (json!({}), 2, MayLoseCapacity),
        (json!({}), 3, Serves),
        (yaml("spec: {nodeSelector: {pool: b}}"), 2, Serves),
        (json!({"spec": pod_spec(9)}), 2, Serves),
        (gate("kueue.x-k8s.io/admission"), 2, Serves),
        (gated_leader.clone(), 3, MayLoseCapacity),
        (gated_leader, 4, Serves),
        (placed_leader.clone(), 3, MayLoseCapacity),
        (placed_leader, 4, Serves),
    ] {
        let mut fixture = Fixture::lws(WAIT).with_nodes(free, "");
        let pod = merged(json!({"spec": pod_spec(8)}), pod);
        fixture.cluster.add_pod(pod.clone());
        assert_eq!(
            fixture.drain(&[], &["node-0"]),
            [Ok(expected)],
            "{free} {pod}"
        );
    }
}

#[test]
fn budget_of_the_user_can_hold_a_drain() {
    let budget = |labels: Value, allowed: u32| {
        json!({
            "metadata": {"namespace": "ns"},
            "spec": {"selector": {"matchLabels": labels}},
            "status": {"disruptionsAllowed": allowed},
        })
    };
    let (closed, open) = (budget(json!({}), 0), budget(json!({}), 1));
    let of_leaders = budget(json!({label::WORKER_INDEX: "0"}), 0);
    let foreign = merged(closed.clone(), yaml("metadata: {namespace: other}"));
    let of_policy = yaml("metadata: {ownerReferences: [{kind: LeaderWorkerSet}]}");
    for (fields, budgets, expected) in [
        (WAIT, vec![closed.clone()], WaitsForBudget),
        (WAIT, vec![of_leaders.clone()], WaitsForBudget),
        (WAIT, vec![open.clone(), open.clone()], WaitsForBudget),
        (WAIT, vec![open, foreign], Serves),
        (WAIT, vec![merged(closed.clone(), of_policy)], Serves),
        ("", vec![closed], WaitsForBudget),
        ("", vec![of_leaders], down(LOAD)),
    ] {
        let mut fixture = Fixture::lws(fields).with_nodes(2, "");
        fixture.cluster.budgets = Some(budgets.clone());
        let found = fixture.drain(&[], &["node-0", "node-1"]);
        assert_eq!(found, [Ok(expected)], "{fields} {budgets:?}");
    }
}

#[test]
fn drain_of_more_groups_than_may_stop_needs_capacity() {
    for (free, expected) in [(0, WaitsForCapacity), (2, Degraded)] {
        let fixture = Fixture::lws("replicas: 3, disruptionPolicy: {}").with_nodes(free, "");
        assert_eq!(fixture.drain(&[], &["node-0", "node-2"]), [Ok(expected)]);
    }
}
