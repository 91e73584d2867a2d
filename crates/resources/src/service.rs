//! The headless Services that give pods their DNS names.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1 as api;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_model::{Kind, Lws, Meta, Pod, Service};
use serde_json::{Value, json};

use super::{StringMap, group_size, lws_labels, owned_metadata, string_map, to_json};

/// The label by which a Service selects one pod of a StatefulSet.
const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// Returns the selector of the Service that all groups share.
pub fn shared_selector(lws: &Lws) -> BTreeMap<String, String> {
    lws_labels(lws, &[])
}

/// Returns the selector of the Service of one group.
pub fn replica_selector(lws: &Lws, leader: &Pod) -> BTreeMap<String, String> {
    let index = leader.meta.label(label::GROUP_INDEX);
    lws_labels(lws, &[(label::GROUP_INDEX, index)])
}

/// Builds the Service that all groups share.
pub fn shared_service(lws: &Lws) -> Value {
    let (name, selector) = (&lws.key().name, shared_selector(lws));
    service(lws, name, selector, Kind::LeaderWorkerSet, &lws.meta)
}

/// Builds the Service of one group, which is named after the leader's subdomain.
pub fn replica_service(lws: &Lws, leader: &Pod) -> Value {
    let selector = replica_selector(lws, leader);
    service(lws, &leader.subdomain, selector, Kind::Pod, &leader.meta)
}

fn service(lws: &Lws, name: &str, selector: StringMap, owner_kind: Kind, owner: &Meta) -> Value {
    to_json(api::Service {
        metadata: owned_metadata(name, lws_labels(lws, &[]), owner_kind, owner),
        spec: Some(api::ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            selector: Some(selector),
            // The pods of a group must resolve each other before any of them can become ready.
            publish_not_ready_addresses: Some(true),
            ..Default::default()
        }),
        status: None,
    })
}

/// The reason of the event which warns that workers cannot resolve their leader through another
/// tool's Service.
pub const SERVICE_UNUSABLE: &str = "ServiceUnusable";

/// Returns a warning if workers cannot resolve their leader through `service`, which another tool
/// created. Returns `None` if they can, or if the set has no workers.
///
/// Pass `leader` for the Service of one group, and `None` for the Service that all groups share.
pub fn explain_unusable(service: &Service, lws: &Lws, leader: Option<&Pod>) -> Option<String> {
    let mut labels = lws.spec.leader_worker_template.leader_template().labels();
    labels.extend(lws_labels(lws, &[(label::WORKER_INDEX, "0")]));
    if lws.spec.replicas() <= 1 && lws.spec.group_identity() == GroupIdentity::Ordinal {
        labels.insert(label::GROUP_INDEX.to_owned(), "0".to_owned());
    }
    if let Some(leader) = leader {
        labels.extend(string_map(leader.meta.labels.iter()));
        labels.insert(POD_NAME_LABEL.to_owned(), leader.key().name.to_string());
    }
    let is_set = |(key, value): (&str, &str)| labels.get(key).is_some_and(|found| found == value);
    let problem = if group_size(&lws.spec) == 1 {
        return None;
    } else if !service.is_headless {
        "is not headless"
    } else if service.selector.iter().next().is_none() || !service.selector.iter().all(is_set) {
        "does not select the leaders"
    } else if !service.publishes_not_ready {
        "lacks publishNotReadyAddresses"
    } else {
        return None;
    };
    Some(format!(
        "Service {}, which the set does not control, {problem}, so workers may be unable to \
         resolve LWS_LEADER_ADDRESS; correct or rename it",
        service.meta.key.name
    ))
}

/// Returns the merge patch that restores the selector and `publishNotReadyAddresses`, or `None` if
/// both are intact. Other edits of the Service are preserved.
pub fn repair(service: &Service, selector: &BTreeMap<String, String>) -> Option<Value> {
    if service.has_selector(selector) && service.publishes_not_ready {
        return None;
    }
    let stored = service.selector.iter().map(|(key, _)| key);
    let keys = stored.chain(selector.keys().map(String::as_str));
    let changes: BTreeMap<_, _> = keys.map(|key| (key, selector.get(key))).collect();
    Some(json!({"spec": {"selector": changes, "publishNotReadyAddresses": true}}))
}
