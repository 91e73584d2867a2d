//! The nodes of a pool, and the script that installs models on them.

use std::ops::Range;
use std::sync::LazyLock;

use super::model::{Model, TERMINATION_SECONDS};
use crate::scenarios::prelude::*;

/// The time in which a pod loads its model, on any node.
pub const LOAD_SECONDS: u64 = 360;
/// The label of an original node that names the namespace whose pod started on it.
pub const FIRST_USER: &str = "example.com/first-user";

/// Returns the names of the nodes with these numbers. The original nodes have the lowest numbers.
pub fn names(numbers: Range<usize>) -> Vec<&'static str> {
    static NAMES: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..128).map(|number| format!("gpu-{number}")).collect());
    NAMES[numbers].iter().map(String::as_str).collect()
}

/// Returns a Node that holds one pod.
pub fn node(name: &str) -> (Key, Value) {
    let node = json!({
        "kind": "Node",
        "metadata": {"labels": {"pool": "gpu", "kubernetes.io/hostname": name}},
        "status": {"allocatable": {"pods": 1}},
    });
    (Key::new(Kind::Node, "", name), node)
}

/// Creates the nodes with these numbers.
pub fn add_nodes(numbers: Range<usize>) -> impl Iterator<Item = UserAction> {
    let nodes = names(numbers).into_iter().map(node);
    nodes.map(|(key, node)| Create(key, node))
}

/// Creates one node for each pod, installs the models, and waits until they are available.
///
/// The models must be sorted by namespace. Their pods then fill the nodes in that order, whatever
/// the seed, the identity and the policies are.
pub fn running(models: &[Model], load_seconds: u64) -> Case {
    let users = models
        .iter()
        .flat_map(|model| vec![model.namespace; model.pods()]);
    let names = names(0..models.iter().map(Model::pods).sum());
    // The cordon keeps the scheduler from placing the first pods at random.
    let cordoned_nodes = names.iter().zip(users).map(|(name, namespace)| {
        let (key, mut node) = node(name);
        node["metadata"]["labels"][FIRST_USER] = json!(namespace);
        node["spec"] = json!({"unschedulable": true});
        Create(key, node)
    });
    Case::default()
        .termination_seconds(TERMINATION_SECONDS)
        .with(|setup| {
            setup.standalone = true;
            setup.hash_identity = true;
            setup.enforces_grace_periods = true;
            setup.max_steps = 3_000_000;
            setup.load_seconds = load_seconds as i64;
            setup.node_capacity = Some([0; 3]);
        })
        .then(cordoned_nodes)
        .then(models.iter().map(Model::create))
        .then([Wait(60), BindInOrder(names.clone())])
        .then(names.iter().map(|name| set_cordon(name, false)))
        .then([Wait(load_seconds + 180)])
}
