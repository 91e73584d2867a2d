//! Reads the input of `kubectl lws forecast` from the simulator's store.

use lws_forecast::Cluster;

use super::prelude::*;

/// Builds the cluster from the objects that `list` returns. Adds the two things that the simulator
/// only implies: each pod has a readiness probe, and a node has a GPU for each pod that it can
/// hold.
pub fn cluster(list: impl Fn(Kind) -> Vec<Value>) -> Cluster {
    let (mut nodes, mut pods) = (list(Kind::Node), list(Kind::Pod));
    for node in &mut nodes {
        let allocatable = &mut node["status"]["allocatable"];
        allocatable["example.com/gpu"] = allocatable["pods"].clone();
    }
    for pod in &mut pods {
        pod["spec"]["containers"][0]["readinessProbe"] = json!({});
    }
    Cluster {
        nodes: Some(nodes),
        pods,
        quotas: Some(Vec::new()),
        budgets: Some(list(Kind::PodDisruptionBudget)),
        leader_stateful_sets: list(Kind::StatefulSet),
        ..Cluster::default()
    }
}
