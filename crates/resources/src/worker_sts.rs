//! The worker StatefulSet of one group.

use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetOrdinals, StatefulSetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{annotation, label, role};
use lws_model::{Kind, Lws, Pod, PodGroupRef, state};
use serde_json::Value;

use super::claims::add_claims;
use super::pod_template::TemplatePatch;
use super::{
    StringMap, group_size, inherit, int32, lws_labels, match_labels, owned_metadata,
    set_spec_field, string_map, to_json,
};

/// The annotations of a set that belong to its revision. A group can have an older revision than
/// the set, so its StatefulSet does not get their current values.
const OF_REVISION: [&str; 3] = [
    annotation::AUTO_COMPUTE_DOMAIN,
    annotation::EXCLUSIVE_TOPOLOGY,
    annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
];
/// The domain of the annotations that ask Reloader to restart a workload.
const RELOADER_DOMAIN: &str = "reloader.stakater.com/";

/// The inputs of a worker StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct WorkerSts<'a> {
    /// The current LeaderWorkerSet, which provides labels and annotations.
    pub lws: &'a Lws,
    /// The spec at the leader's revision. Its size must be greater than 1.
    pub spec: &'a LeaderWorkerSetSpec,
    /// The leader pod. It must have a hostname and a subdomain.
    pub leader: &'a Pod,
    /// The key and value of the node label that the workers must share with the leader.
    pub topology: Option<(&'a str, &'a str)>,
    /// The PodGroup settings of the workers, if gang scheduling is enabled.
    pub pod_group: Option<&'a PodGroupRef>,
}

/// Returns the name of a leader's worker StatefulSet.
pub fn worker_sts_name(leader: &Pod) -> &str {
    leader.hostname_or_name()
}

/// Builds the StatefulSet. Its pod template is never updated: a rollout replaces the whole group.
pub fn worker_sts(group: &WorkerSts<'_>) -> Value {
    let (lws, leader) = (group.lws, group.leader);
    let from_leader = |key| (key, leader.meta.label(key));
    let selector = [label::GROUP_INDEX, label::GROUP_KEY].map(from_leader);
    let mut pod_labels = lws_labels(lws, &selector);
    pod_labels.extend(string_map([from_leader(label::REVISION)]));
    let mut labels = inherit(&lws.meta.labels, pod_labels.clone());
    labels.insert(label::ROLE.to_owned(), role::WORKER.to_owned());
    let mut annotations = inherit(&lws.meta.annotations, StringMap::new());
    // Keep Reloader from restarting the worker StatefulSet, because the webhook would deny that.
    // Restarting the leaders replaces the workers anyway.
    annotations
        .retain(|key, _| !key.contains(RELOADER_DOMAIN) && !OF_REVISION.contains(&key.as_str()));
    let mut sts = to_json(StatefulSet {
        metadata: ObjectMeta {
            namespace: Some(lws.key().namespace.to_string()),
            annotations: Some(annotations),
            ..owned_metadata(worker_sts_name(leader), labels, Kind::Pod, &leader.meta)
        },
        spec: StatefulSetSpec {
            service_name: Some(leader.subdomain.to_string()),
            replicas: Some(int32(group_size(group.spec)) - 1),
            pod_management_policy: Some("Parallel".to_owned()),
            // Workers start at ordinal 1, because index 0 is the leader.
            ordinals: Some(StatefulSetOrdinals { start: Some(1) }),
            selector: match_labels(lws_labels(lws, &selector)),
            ..Default::default()
        },
        status: None,
    });
    set_spec_field(&mut sts, "template", template(group, pod_labels));
    add_claims(
        &mut sts,
        &group.spec.leader_worker_template,
        &lws.key().namespace,
    );
    sts
}

fn template(group: &WorkerSts<'_>, labels: StringMap) -> Value {
    let (leader, namespace) = (group.leader, &group.lws.key().namespace);
    let address = format!("{}.{}.{namespace}", leader.hostname, leader.subdomain);
    let mut patch = TemplatePatch::new(labels, group.spec, group.pod_group);
    patch.store(state::encode_leader_name(&leader.key().name));
    patch.store(state::encode_leader_address(address));
    if leader.is_hash() {
        patch.store(state::encode_hash_identity());
    }
    if leader.requests_tpus {
        patch.store(state::encode_leader_requests_tpus());
    }
    if let Some(name) = state::compute_domain::name(&leader.meta) {
        patch.store(state::compute_domain::encode_name(name));
    }
    patch.spec.node_selector = group.topology.map(|label| string_map([label]));
    let mut template = patch.apply(&group.spec.leader_worker_template.worker_template);
    // Remove `worker-index` from the template, because the pod webhook sets it. A value that was
    // copied from a leader would make the workers look like leaders.
    if let Some(Value::Object(labels)) = template.pointer_mut("/metadata/labels") {
        labels.remove(label::WORKER_INDEX);
    }
    template
}
