//! The names of Volcano PodGroups.

use lws_api::names::label;
use lws_model::Pod;

/// Builds a PodGroup name from the name, group index and revision labels of its pods.
pub fn name(lws_name: &str, group: &str, revision: &str) -> String {
    format!("{lws_name}-{group}-{revision}")
}

/// Returns the name of the PodGroup for the pod's group.
pub(crate) fn name_for(pod: &Pod) -> String {
    name(
        pod.meta.label(label::NAME),
        pod.meta.label(label::GROUP_INDEX),
        pod.meta.label(label::REVISION),
    )
}

/// Returns whether the pod references its group's PodGroup. A pod created before the provider was
/// configured references none, or one that Volcano generated.
pub(super) fn is_member(pod: &Pod) -> bool {
    pod.volcano_group() == name_for(pod)
}
