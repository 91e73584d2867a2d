//! Mutates a new pod of a LeaderWorkerSet.
//!
//! All pods of a StatefulSet or ReplicaSet come from one template, so whatever differs between
//! groups has to be added at admission. Only [`PodRequest::needs_readiness_gate`] and
//! [`PodRequest::avoided_nodes`] come from the cache. Everything else is read from the pod, so a
//! stale cache cannot give it the wrong group or index.

mod compute_domain;
mod env;
mod gang;
mod object;
mod placement;
mod tpu;

use json_patch::Patch;
use k8s_openapi::api::core::v1::{PodReadinessGate, PodSchedulingGate};
use lws_api::names::{GROUP_READY, REPLACEMENT_GATE, annotation, label};
use lws_model::identity::{Subgroups, group_key, hash_group_key, short_key, subgroup_key};
use lws_model::json::{list_at, str_at};
use lws_model::state::{self, Annotated};
use lws_model::{Capabilities, ObjectKey};
use lws_plan::scheduling_gate::COST_WHILE_GATED;
use lws_policies::faulty_nodes::AvoidedNodes;
use object::{MemberRole, SubmittedPod};
use placement::{Colocation, PlacementUnit, add_exclusive_terms};
use serde_json::{Value, json};
use thiserror::Error;
pub(super) use tpu::{has_own_hosts, requests_tpus};

/// Maximum number of bytes that admission adds to a pod. etcd stores 1.5 MiB per object by default.
const MAX_ADDED_BYTES: usize = 1 << 20;

/// The relevant fields of a request to create a pod.
#[derive(Debug, Clone, Copy)]
pub struct PodRequest<'a> {
    /// The submitted pod, as untrusted JSON.
    pub pod: &'a Value,
    /// The namespace of the request, which applies if the pod names none.
    pub namespace: &'a str,
    /// A random number, for Hash group keys and the names of PodGroups and ComputeDomains.
    pub random: u128,
    /// Whether the pod is the leader of a LeaderWorkerSet with a `disruptionPolicy`, and so needs
    /// the `group-ready` readiness gate. False if the cache does not have the policy yet. The
    /// PodDisruptionBudget also handles leaders without that gate.
    pub needs_readiness_gate: bool,
    /// The nodes that the pod should avoid, because groups of its LeaderWorkerSet kept failing
    /// there.
    pub avoided_nodes: &'a AvoidedNodes,
}

/// The reason why a pod is denied.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Denial {
    /// The object has no `spec`.
    #[error("the pod has no spec")]
    NoSpec,
    /// A label or annotation that the controllers always write is missing.
    #[error("{kind} {key} is missing on pod {pod:?}")]
    Missing {
        /// `label` or `annotation`.
        kind: &'static str,
        /// The key of the missing label or annotation.
        key: &'static str,
        /// The pod's name, which is empty if the API server has yet to generate it.
        pod: String,
    },
    /// A value is not an integer or is out of range.
    #[error("{kind} {key} of pod {pod:?} must be a valid integer, got {value:?}")]
    NotANumber {
        /// `label` or `annotation`.
        kind: &'static str,
        /// The key of the invalid label or annotation.
        key: &'static str,
        /// The pod's name, which is empty if the API server has yet to generate it.
        pod: String,
        /// The invalid value.
        value: String,
    },
    /// The pod's name has no ordinal suffix.
    #[error("name {pod:?} of a {role} pod does not end in a dash and an ordinal")]
    NoOrdinal {
        /// `leader` or `worker`.
        role: &'static str,
        /// The pod's name, which is empty if the API server has yet to generate it.
        pod: String,
    },
    /// The mutation would add more than 1 MiB to the pod.
    #[error("pod {pod:?} is too large: its {content} would add more than 1 MiB")]
    TooLarge {
        /// The pod's name, which is empty if the API server has yet to generate it.
        pod: String,
        /// What would be added to the pod, for the error message.
        content: &'static str,
    },
    /// The workload-aware scheduling annotation has an unknown value.
    #[error(
        "unsupported workload-aware scheduling mode {0:?}: supported are lws, replica, role and true"
    )]
    SchedulingMode(String),
    /// The pod requests gang scheduling, but the manager has no provider.
    #[error(
        "pod {0:?} requests workload-aware scheduling, but no scheduler provider is configured"
    )]
    NoSchedulerProvider(String),
}

/// Returns the patch for a new pod, or `None` if nothing changes.
///
/// The order matters: the group and subgroup labels are set first, because the PodGroup name and
/// the environment variables are derived from them. For example, the worker `llm-0-2` gets the
/// label `worker-index: 2` from its name, and then `LWS_WORKER_INDEX=2` from that label.
///
/// # Errors
/// Denies a pod whose group metadata is missing or invalid, or that would grow too large.
pub fn mutate(
    request: &PodRequest<'_>,
    capabilities: &Capabilities,
) -> Result<Option<Patch>, Denial> {
    let Some(mut pod) = SubmittedPod::new(request) else {
        return Ok(None);
    };
    if !pod.json.get("spec").is_some_and(Value::is_object) {
        return Err(Denial::NoSpec);
    }
    let size = pod.annotation_number(annotation::SIZE)?;
    match pod.role {
        MemberRole::Leader => identify_leader(&mut pod, request.random)?,
        MemberRole::Worker => identify_worker(&mut pod, size)?,
    }
    if request.needs_readiness_gate && size > 1 {
        add_readiness_gate(&mut pod);
    }
    avoid_nodes(&mut pod, request.avoided_nodes);
    gang::join(&mut pod, capabilities, request.random)?;
    compute_domain::join(&mut pod, capabilities.compute_domains, request.random);
    let tpu = tpu::variables(&pod, size)?;
    env::inject(&mut pod, &tpu)?;
    let patch = json_patch::diff(request.pod, &pod.json);
    Ok(if patch.is_empty() { None } else { Some(patch) })
}

/// Adds preferred node affinity against the `avoided` nodes, unless the pod already has a
/// `nodeName`.
fn avoid_nodes(pod: &mut SubmittedPod<'_>, avoided: &AvoidedNodes) {
    if !str_at(&pod.json, "/spec/nodeName").is_empty() {
        return;
    }
    let preferred = "preferredDuringSchedulingIgnoredDuringExecution";
    let path = ["spec", "affinity", "nodeAffinity", preferred];
    let own = list_at(&pod.json, &format!("/{}", path.join("/")));
    for term in avoided.terms(&*pod, own) {
        pod.push(&path, term);
    }
}

/// Returns the key of the pod's LeaderWorkerSet, or `None` if `pod` is not labeled as a leader.
pub fn led_lws(pod: &Value, namespace: &str) -> Option<ObjectKey> {
    let labels = pod.pointer("/metadata/labels")?;
    if labels.get(label::WORKER_INDEX)? != "0" {
        return None;
    }
    labeled_lws(pod, namespace)
}

/// Returns the key of the LeaderWorkerSet in the `name` label of `pod`, or `None` without that
/// label.
pub fn labeled_lws(pod: &Value, namespace: &str) -> Option<ObjectKey> {
    let name = pod.pointer("/metadata/labels")?.get(label::NAME)?;
    Some(ObjectKey::new(namespace, name.as_str()?))
}

/// Sets the group, hostname, subdomain, exclusive placement and subgroup of a leader.
fn identify_leader(pod: &mut SubmittedPod<'_>, random: u128) -> Result<(), Denial> {
    add_gate(pod);
    let key = if pod.is_hash() {
        name_hash_leader(pod, random)
    } else {
        name_ordinal_leader(pod)?
    };
    if state::has_own_service(pod) {
        let subdomain = if pod.is_hash() {
            pod.hostname()
        } else {
            pod.name
        };
        pod.set(&["spec", "subdomain"], subdomain.into());
    }
    let colocation = Colocation::of_leader(pod);
    add_exclusive_terms(pod, PlacementUnit::Group, &key, colocation);
    if needs_subgroup(pod) && !state::is_leader_excluded(pod) {
        let group = if pod.is_hash() {
            key
        } else {
            pod.name.to_owned()
        };
        join_subgroup(pod, &group, 0, colocation);
    }
    Ok(())
}

/// Derives the group index and the group key from the leader's name, for `groupIdentity: Ordinal`.
/// Returns the key.
fn name_ordinal_leader(pod: &mut SubmittedPod<'_>) -> Result<String, Denial> {
    let (_, ordinal) = pod.parent_and_ordinal()?;
    let key = restored_key(pod).unwrap_or_else(|| group_key(pod.namespace, pod.name));
    pod.set_label(label::GROUP_INDEX, ordinal.to_string());
    pod.set_label(label::GROUP_KEY, key.clone());
    Ok(key)
}

/// Generates a random group key and derives the leader's hostname from it, for
/// `groupIdentity: Hash`. Returns the key.
fn name_hash_leader(pod: &mut SubmittedPod<'_>, random: u128) -> String {
    let key = restored_key(pod).unwrap_or_else(|| hash_group_key(pod.namespace, random));
    pod.set_label(label::GROUP_INDEX, key.clone());
    pod.set_label(label::GROUP_KEY, key.clone());
    if pod.hostname().is_empty() {
        let lws_name = pod.label_or_empty(label::NAME);
        pod.set(
            &["spec", "hostname"],
            format!("{lws_name}-{}", short_key(&key)).into(),
        );
    }
    // Lower the deletion cost, so that a scale-down of the ReplicaSet deletes leaders that still
    // have a scheduling gate before running leaders.
    if can_be_gated(pod) && pod.get_annotation(annotation::POD_DELETION_COST).is_none() {
        pod.set_annotation(annotation::POD_DELETION_COST, COST_WHILE_GATED.to_owned());
    }
    key
}

/// Sets the index and subgroup of a worker. A worker needs no affinity for its group, because a
/// node selector ties it to the leader's topology domain.
fn identify_worker(pod: &mut SubmittedPod<'_>, size: i64) -> Result<(), Denial> {
    let (parent, ordinal) = pod.parent_and_ordinal()?;
    pod.set_label(label::WORKER_INDEX, ordinal.to_string());
    if needs_subgroup(pod) {
        let subgroup_size = pod.annotation_number(annotation::SUBGROUP_SIZE)?;
        let subgroups = Subgroups {
            group_size: size,
            size: subgroup_size,
            excludes_leader: state::is_leader_excluded(pod),
        };
        let index = subgroups
            .index_of(ordinal.into())
            .ok_or_else(|| pod.not_a_number("annotation", annotation::SUBGROUP_SIZE))?;
        let group = if pod.is_hash() {
            pod.label_or_empty(label::GROUP_KEY)
        } else {
            state::raw_leader_name(pod).unwrap_or(parent)
        };
        let group = group.to_owned();
        join_subgroup(pod, &group, index, Colocation::Affinity);
    }
    Ok(())
}

/// Sets the subgroup labels and the subgroup's exclusive placement.
fn join_subgroup(pod: &mut SubmittedPod<'_>, group: &str, index: i64, colocation: Colocation) {
    let index = index.to_string();
    let key = subgroup_key(group, &index);
    pod.set_label(label::SUBGROUP_INDEX, index);
    pod.set_label(label::SUBGROUP_KEY, key.clone());
    add_exclusive_terms(pod, PlacementUnit::Subgroup, &key, colocation);
}

/// Adds the scheduling gate that keeps a leader from being scheduled until a controller removes it,
/// for example once the pods of the previous group are gone.
fn add_gate(pod: &mut SubmittedPod<'_>) {
    let is_gated = list_at(&pod.json, "/spec/schedulingGates")
        .iter()
        .any(|gate| str_at(gate, "/name") == REPLACEMENT_GATE);
    if can_be_gated(pod) && !is_gated {
        let name = REPLACEMENT_GATE.to_owned();
        pod.push(
            &["spec", "schedulingGates"],
            json!(PodSchedulingGate { name }),
        );
    }
}

/// Adds the `group-ready` readiness gate, so that a PodDisruptionBudget counts a leader as ready
/// only if its whole group is ready. The gate is not in the pod template, because adding or
/// removing the `disruptionPolicy` would then restart the groups.
fn add_readiness_gate(pod: &mut SubmittedPod<'_>) {
    let condition_type = GROUP_READY.to_owned();
    let gate = json!(PodReadinessGate { condition_type });
    if !list_at(&pod.json, "/spec/readinessGates").contains(&gate) {
        pod.push(&["spec", "readinessGates"], gate);
    }
}

/// Returns whether the pod may have a scheduling gate. The API server rejects a gated pod that has
/// a `nodeName`.
fn can_be_gated(pod: &SubmittedPod<'_>) -> bool {
    str_at(&pod.json, "/spec/nodeName").is_empty()
}

/// Returns whether the group has subgroups and the pod is not assigned to one yet.
fn needs_subgroup(pod: &SubmittedPod<'_>) -> bool {
    state::has_subgroups(pod) && pod.label(label::SUBGROUP_INDEX).is_none_or(str::is_empty)
}

/// Returns the existing `group-key` label if the leader is being restored from a backup. The leader
/// must keep that key, because its affinity terms and its workers refer to it. A restored leader is
/// recognized by having no owner, and a hostname derived from its group index.
fn restored_key(pod: &SubmittedPod<'_>) -> Option<String> {
    let (lws, index) = (pod.label(label::NAME)?, pod.label(label::GROUP_INDEX)?);
    let is_restored = list_at(&pod.json, "/metadata/ownerReferences").is_empty()
        && pod.hostname() == format!("{lws}-{}", short_key(index));
    if !is_restored {
        return None;
    }
    pod.label(label::GROUP_KEY).map(str::to_owned)
}

#[cfg(test)]
mod tests;
