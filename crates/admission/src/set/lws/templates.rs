//! Denies pod templates that Kubernetes would accept in a StatefulSet or Deployment, but whose
//! groups could never run.

use std::num::NonZeroU32;

use lws_api::names::annotation::{
    EXCLUSIVE_TOPOLOGY, GROUP_IDENTITY, LEADER_NAME, SUBGROUP_EXCLUSIVE_TOPOLOGY, SUBGROUP_SIZE,
    WORKLOAD_AWARE_SCHEDULING,
};
use lws_api::template::PodTemplate;
use lws_model::ErrorList;
use serde_json::Value;

use super::identity::IDENTITY_PATH;
use super::placement::check_topology_key;
use super::view::{LwsView, annotation_path};

const LEADER_PATH: &str = "spec.leaderWorkerTemplate.leaderTemplate";
const WORKER_PATH: &str = "spec.leaderWorkerTemplate.workerTemplate";
const RESERVED: &str = "is set by the controller; remove it from the template";

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let worker = &lws.template().worker_template;
    if let Some(leader) = &lws.template().leader_template {
        check_leader(lws, LEADER_PATH, leader, errors);
        check_annotations(lws, LEADER_PATH, leader, errors);
    } else {
        check_leader(lws, WORKER_PATH, worker, errors);
    }
    check_annotations(lws, WORKER_PATH, worker, errors);
}

fn check_leader(lws: &LwsView<'_>, path: &str, template: &PodTemplate, errors: &mut ErrorList) {
    // Deny a fixed `hostname` with `groupIdentity: Hash`. All leaders would share one DNS name and
    // one worker StatefulSet name.
    let hostname = template.spec_field("hostname");
    let hostname = hostname.as_ref().and_then(Value::as_str);
    if lws.is_hash() && hostname.is_some_and(|name| !name.is_empty()) {
        let detail = format!("Hash is not supported together with {path}.spec.hostname");
        errors.invalid(IDENTITY_PATH, lws.spec.group_identity, detail);
    }
    // Deny the `leader-name` annotation, because a leader that has it is treated as a worker and
    // gets no workers.
    if template
        .annotations()
        .get(LEADER_NAME)
        .is_some_and(|name| !name.is_empty())
    {
        errors.forbidden(format!("{path}.{}", annotation_path(LEADER_NAME)), RESERVED);
    }
}

/// Checks the annotations that the pod webhook acts on.
fn check_annotations(
    lws: &LwsView<'_>,
    path: &str,
    template: &PodTemplate,
    errors: &mut ErrorList,
) {
    let path = |key| format!("{path}.{}", annotation_path(key));
    let annotations = template.annotations();
    let value = |key: &str| annotations.get(key).map_or("", String::as_str);
    for key in [EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY] {
        check_topology_key(&path(key), value(key), errors);
    }
    if value(GROUP_IDENTITY) == "Hash" && !lws.is_hash() {
        errors.forbidden(path(GROUP_IDENTITY), RESERVED);
    }
    if !value(WORKLOAD_AWARE_SCHEDULING).is_empty() && lws.spec.scheduling.is_none() {
        errors.forbidden(path(WORKLOAD_AWARE_SCHEDULING), RESERVED);
    }
    if let Some(size) = annotations.get(SUBGROUP_SIZE)
        && size.parse::<NonZeroU32>().is_err()
    {
        errors.invalid(path(SUBGROUP_SIZE), size, "must be a positive integer");
    }
}
