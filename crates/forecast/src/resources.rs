//! Reads the amounts of resources that pods request and that nodes and quotas provide.

use std::collections::BTreeMap;

use lws_api::template::PodTemplate;
use lws_model::Quantity;
use lws_model::json::{CONTAINER_LISTS, list_at, raw};
use lws_resources::requests::Requests;
use serde_json::{Value, json};

/// The prefix of the resources that stand for host ports. A node has one of each.
pub(crate) const HOST_PORT: &str = "hostPort:";
/// The amount 1 in [`ResourceAmounts`].
pub(crate) const ONE: i128 = 1_000_000_000;

/// Amounts by resource name, in units of 10^-9.
pub(crate) type ResourceAmounts = BTreeMap<String, i128>;

/// Returns the effective resource requests of a pod. Copies only the relevant fields, because this
/// runs for every pod on the candidate nodes.
fn effective_requests(pod: &Value) -> Requests {
    let spec = &pod["spec"];
    let reduce =
        |it: &Value| json!({"resources": it["resources"], "restartPolicy": it["restartPolicy"]});
    let containers =
        |list: &str| Vec::from_iter(spec[list].as_array().into_iter().flatten().map(reduce));
    Requests::for_pod(&PodTemplate::new(json!({"spec": {
        "containers": containers("containers"),
        "initContainers": containers("initContainers"),
        "overhead": spec["overhead"],
        "resources": spec["resources"],
    }})))
}

/// Returns the extended resources that a pod or a template requests.
pub(crate) fn devices_of(pod: &Value) -> BTreeMap<String, u64> {
    let requests = effective_requests(pod);
    let devices = requests.extended();
    devices
        .map(|(name, amount)| (name.to_owned(), amount))
        .collect()
}

/// Returns what a pod takes from the allocatable resources of its node.
pub(crate) fn requests_of(pod: &Value) -> ResourceAmounts {
    let mut requests = amounts(&json!(effective_requests(pod)));
    requests.insert("pods".to_owned(), ONE);
    // With `hostNetwork`, the API server copies each `containerPort` of a pod to its `hostPort`. It
    // does not do so in a template.
    let field = if raw(pod, "/spec/hostNetwork") == true {
        "containerPort"
    } else {
        "hostPort"
    };
    for container in CONTAINER_LISTS.iter().flat_map(|list| list_at(pod, list)) {
        for port in list_at(container, "/ports") {
            if let Some(number @ 1..) = port[field].as_u64() {
                let protocol = port["protocol"].as_str().unwrap_or("TCP");
                requests.insert(format!("{HOST_PORT}{protocol}/{number}"), ONE);
            }
        }
    }
    requests
}

/// Parses a Kubernetes `ResourceList`.
pub(crate) fn amounts(list: &Value) -> ResourceAmounts {
    let entries = list.as_object().into_iter().flatten();
    entries
        .filter_map(|(name, value)| Some((name.clone(), Quantity::parse(value)?.nanos()?)))
        .collect()
}
