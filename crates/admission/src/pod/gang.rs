//! Assigns a pod to the PodGroup that it is scheduled with.

use k8s_openapi::api::core::v1::PodSchedulingGroup;
use lws_api::names::{annotation, label};
use lws_gangs::{
    PodGroupScope, RANDOM_SUFFIX_LENGTH, pod_group_name, split_random_suffix, volcano,
};
use lws_model::identity::{is_safe_string, safe_string};
use lws_model::{Capabilities, Level, SchedulerProvider, state};
use serde_json::json;

use super::Denial;
use super::object::{MemberRole, SubmittedPod};

/// Makes the pod reference its PodGroup, in the way that the configured gang scheduler expects.
pub(super) fn join(
    pod: &mut SubmittedPod<'_>,
    capabilities: &Capabilities,
    random: u128,
) -> Result<(), Denial> {
    match (
        capabilities.scheduler_provider,
        state::scheduling_level(pod),
    ) {
        (Some(SchedulerProvider::Kubernetes), Some(Ok(level))) => join_native(pod, level, random),
        (Some(SchedulerProvider::Kubernetes), Some(Err(unknown))) => {
            return Err(Denial::SchedulingMode(unknown.to_owned()));
        }
        (Some(SchedulerProvider::Volcano), _) => join_volcano(pod),
        (None, Some(_)) => return Err(Denial::NoSchedulerProvider(pod.name.to_owned())),
        (Some(SchedulerProvider::Kubernetes) | None, None) => {}
    }
    Ok(())
}

/// Joins the Volcano PodGroup of the pod's group and revision.
fn join_volcano(pod: &mut SubmittedPod<'_>) {
    let name = volcano::name(
        pod.label_or_empty(label::NAME),
        pod.label_or_empty(label::GROUP_INDEX),
        pod.label_or_empty(label::REVISION),
    );
    pod.set_annotation(annotation::VOLCANO_GROUP_NAME, name);
}

/// Joins the `scheduling.k8s.io` PodGroup that covers the pod at this [`Level`].
fn join_native(pod: &mut SubmittedPod<'_>, level: Level, random: u128) {
    let needs_unique_name = pod.role == MemberRole::Leader && !pod.is_hash() && level != Level::Set;
    if needs_unique_name {
        add_random_suffix(pod, random);
    }
    let scope = match (level, pod.role) {
        (Level::Set, _) => PodGroupScope::Lws,
        (Level::Replica, _) => PodGroupScope::Group,
        (Level::Role, MemberRole::Leader) => PodGroupScope::Leader,
        (Level::Role, MemberRole::Worker) => PodGroupScope::Workers,
    };
    let group = pod.label_or_empty(label::GROUP_INDEX);
    let revision = pod.label_or_empty(label::REVISION);
    let reference = PodSchedulingGroup {
        pod_group_name: Some(pod_group_name(workload(pod), scope, group, revision)),
    };
    pod.set(&["spec", "schedulingGroup"], json!(reference));
}

/// Adds a random suffix to the `workload-name` annotation, so that the leader gets a new PodGroup.
///
/// With `groupIdentity: Ordinal`, a recreated group would otherwise reuse the previous PodGroup,
/// where the terminating pods still count as members. The leader keeps its scheduling gate until
/// the new PodGroup exists.
fn add_random_suffix(pod: &mut SubmittedPod<'_>, random: u128) {
    let name = workload(pod);
    let (base, random_part) = split_random_suffix(name);
    if !is_safe_string(random_part, RANDOM_SUFFIX_LENGTH) {
        let name = format!("{base}.{}", safe_string(random, RANDOM_SUFFIX_LENGTH));
        pod.set_annotation(annotation::WORKLOAD_NAME, name);
    }
}

/// Returns the name of the pod's Workload, which defaults to that of the LeaderWorkerSet.
fn workload<'d>(pod: &'d SubmittedPod<'_>) -> &'d str {
    state::workload_name(pod).unwrap_or_else(|| pod.label_or_empty(label::NAME))
}
