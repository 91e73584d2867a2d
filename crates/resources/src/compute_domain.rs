//! Builds a [`ComputeDomain`], and adds its *channel* (the claim through which a pod joins it) to a
//! pod or template.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::{
    COMPUTE_DOMAIN_CLAIM, COMPUTE_DOMAIN_FINALIZER, GPU_RESOURCE, annotation, label,
};
use lws_api::template::ContainerRef;
use lws_model::json::{list_at, list_at_mut};
use lws_model::state::Annotated;
use lws_model::{ComputeDomain, Kind, Meta, ObjectKey, Uid, is_positive};
use serde_json::{Value, json};

use super::{custom_resource, string_map};

const CONTAINERS: &str = "/spec/containers";
const INIT_CONTAINERS: &str = "/spec/initContainers";

/// Builds the ComputeDomain `key` for the set with the UID `owner`. The `inherited` labels are
/// copied from `source`, and identify the group or slice.
///
/// The ComputeDomain has no owner reference. Otherwise the garbage collector would delete it with
/// the set, and the driver would disconnect pods that are still finishing requests.
pub fn compute_domain(key: &ObjectKey, owner: &Uid, source: &Meta, inherited: [&str; 3]) -> Value {
    let mut labels = string_map(inherited.map(|name| (name, source.label(name))));
    labels.insert(label::COMPUTE_DOMAIN_OWNER.to_owned(), owner.to_string());
    let metadata = ObjectMeta {
        name: Some(key.name.to_string()),
        namespace: Some(key.namespace.to_string()),
        labels: Some(labels),
        finalizers: Some(vec![COMPUTE_DOMAIN_FINALIZER.to_owned()]),
        ..Default::default()
    };
    // With `numNodes: 0`, a pod starts without waiting for the other pods to join the domain.
    let spec = json!({"numNodes": 0, "channel": {"resourceClaimTemplate": {"name": &*key.name}}});
    custom_resource(Kind::ComputeDomain, metadata, spec)
}

/// Returns whether any container of a group would join a ComputeDomain. If none would, the group
/// gets no ComputeDomain.
pub fn needs_domain(group: &LeaderWorkerTemplate) -> bool {
    let mut templates = group.leader_template.iter().chain([&group.worker_template]);
    templates.any(|template| !channel_containers(&template.to_value()).is_empty())
}

/// Adds the claim for the ComputeDomain `domain` to a pod or template, and to its
/// [`channel_containers`]. It replaces a claim for any other domain. If no container needs the
/// claim, none is added, so that the pod needs no GPU node.
pub fn add_claim(pod: &mut Value, domain: &str) {
    let names = channel_containers(pod);
    if names.is_empty() {
        return;
    }
    let claim = json!({"name": COMPUTE_DOMAIN_CLAIM, "resourceClaimTemplateName": domain});
    set_channel(pod.get_mut("spec"), "resourceClaims", Some(claim));
    for list in [CONTAINERS, INIT_CONTAINERS] {
        for container in list_at_mut(pod, list) {
            if container.is_object() && names.contains(ContainerRef::new(container).name()) {
                json_patch::merge(container, &json!({"resources": {}}));
                let claim = json!({"name": COMPUTE_DOMAIN_CLAIM});
                set_channel(container.get_mut("resources"), "claims", Some(claim));
            }
        }
    }
}

/// Removes the ComputeDomain claim from a pod or template and its containers. An empty `resources`
/// field may remain.
pub fn remove_claim(pod: &mut Value) {
    set_channel(pod.get_mut("spec"), "resourceClaims", None);
    for list in [CONTAINERS, INIT_CONTAINERS] {
        for container in list_at_mut(pod, list) {
            set_channel(container.get_mut("resources"), "claims", None);
        }
    }
}

/// Returns the names of the containers that join the ComputeDomain. They are those in the
/// annotation `compute-domain-containers`, or else those that request GPUs.
pub fn channel_containers(pod: &Value) -> BTreeSet<String> {
    let listed: Option<BTreeSet<&str>> = listed_containers(pod).map(BTreeSet::from_iter);
    long_running_containers(pod)
        .filter(|container| match &listed {
            Some(names) => names.contains(container.name()),
            None => requests_gpus(*container),
        })
        .map(|container| container.name().to_owned())
        .collect()
}

/// Returns the names in the annotation `compute-domain-containers`, if it is set.
pub fn listed_containers(pod: &Value) -> Option<Vec<&str>> {
    let list = pod.get_annotation(annotation::COMPUTE_DOMAIN_CONTAINERS)?;
    Some(list.split(',').map(str::trim).collect())
}

/// Iterates over the regular containers and the sidecars. Other init containers never join a
/// ComputeDomain.
pub fn long_running_containers(pod: &Value) -> impl Iterator<Item = ContainerRef<'_>> {
    let sidecars = list_at(pod, INIT_CONTAINERS)
        .iter()
        .filter(|init| init.get("restartPolicy").and_then(Value::as_str) == Some("Always"));
    list_at(pod, CONTAINERS)
        .iter()
        .chain(sidecars)
        .map(ContainerRef::new)
}

fn requests_gpus(container: ContainerRef<'_>) -> bool {
    [
        container.request(GPU_RESOURCE),
        container.limit(GPU_RESOURCE),
    ]
    .into_iter()
    .flatten()
    .any(|amount| match amount {
        Value::String(text) => is_positive(text),
        number => is_positive(&number.to_string()),
    })
}

/// Replaces the ComputeDomain's claim in a list of claims with `channel`, or removes it if
/// `channel` is `None`. `list` is the name of the field of `parent` that holds the claims.
fn set_channel(parent: Option<&mut Value>, list: &str, channel: Option<Value>) {
    let Some(Value::Object(fields)) = parent else {
        return;
    };
    let stored = fields.get(list).and_then(Value::as_array);
    let mut claims = stored.cloned().unwrap_or_default();
    claims.retain(|claim| !ComputeDomain::is_channel(claim));
    claims.extend(channel);
    if claims.is_empty() {
        fields.remove(list);
    } else {
        fields.insert(list.to_owned(), claims.into());
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{annotated, merged};

    use super::*;

    fn pod() -> Value {
        let gpus = |kind: &str, amount: Value| json!({kind: {GPU_RESOURCE: amount}});
        json!({"spec": {
            "resourceClaims": [{"name": "nic", "resourceClaimName": "nic"}],
            "initContainers": [
                {"name": "setup", "resources": gpus("limits", json!(1))},
                {"name": "sidecar", "restartPolicy": "Always",
                 "resources": gpus("limits", json!(1))},
            ],
            "containers": [
                {"name": "engine", "resources": gpus("requests", json!("4"))},
                {"name": "idle", "resources": gpus("limits", json!("0"))},
                {"name": "proxy", "resources": {}},
            ],
        }})
    }

    #[test]
    fn channel_goes_to_the_listed_containers_or_else_to_those_with_gpus() {
        let listing = |names: &str| annotated(annotation::COMPUTE_DOMAIN_CONTAINERS, names);
        for (patch, expected) in [
            (json!({}), vec!["engine", "sidecar"]),
            (listing("proxy, sidecar"), vec!["proxy", "sidecar"]),
            (listing("setup,missing"), vec![]),
        ] {
            let names = channel_containers(&merged(pod(), patch));
            assert_eq!(Vec::from_iter(names), expected);
        }
    }

    #[test]
    fn claim_is_added_once_and_can_be_removed() {
        let mut claimed = pod();
        add_claim(&mut claimed, "old");
        add_claim(&mut claimed, "new");
        let spec = &claimed["spec"];
        assert_eq!(
            spec["resourceClaims"],
            json!([
                {"name": "nic", "resourceClaimName": "nic"},
                {"name": COMPUTE_DOMAIN_CLAIM, "resourceClaimTemplateName": "new"},
            ])
        );
        let channel = json!([{"name": COMPUTE_DOMAIN_CLAIM}]);
        assert_eq!(spec["containers"][0]["resources"]["claims"], channel);
        assert_eq!(spec["initContainers"][1]["resources"]["claims"], channel);
        assert_eq!(spec["containers"][2], pod()["spec"]["containers"][2]);
        remove_claim(&mut claimed);
        assert_eq!(claimed, pod());
    }

    #[test]
    fn pod_without_gpus_is_unchanged() {
        let original = json!({"spec": {"containers": [{"name": "router"}, 7]}});
        let mut pod = original.clone();
        add_claim(&mut pod, "domain");
        assert_eq!(pod, original);
    }
}
