//! The headless Services that give pods their DNS names.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1 as api;
use lws_api::names::label;
use serde::Serialize;
use serde_json::{Value, json};

use super::{StringMap, lws_labels, owned_metadata, to_json};
use crate::model::{Kind, Lws, Meta, Pod, Service};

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

/// Returns the merge patch that restores the selector and `publishNotReadyAddresses`, or `None` if
/// both are intact. Other edits of the Service are preserved.
pub fn repair(service: &Service, selector: &BTreeMap<String, String>) -> Option<Value> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct ServiceSpecPatch<'a> {
        selector: BTreeMap<&'a str, Option<&'a String>>,
        publish_not_ready_addresses: bool,
    }
    if service.has_selector(selector) && service.publishes_not_ready {
        return None;
    }
    let stored = service.selector.iter().map(|(key, _)| key);
    let keys = stored.chain(selector.keys().map(String::as_str));
    let spec = ServiceSpecPatch {
        selector: keys.map(|key| (key, selector.get(key))).collect(),
        publish_not_ready_addresses: true,
    };
    Some(json!({"spec": spec}))
}
