//! The readiness of the containers of a pod.

use std::collections::BTreeSet;

use crate::{CompactList, wire};

/// The names of the ready and the unready containers of a pod that has both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialReadiness {
    /// The ready regular containers. Sidecars are left out, because a sidecar alone cannot serve.
    pub(crate) ready: CompactList,
    /// The unready regular containers and sidecars.
    pub(crate) unready: CompactList,
}

impl PartialReadiness {
    /// Splits the containers into ready and unready ones. Returns `None` if all are ready, or if no
    /// regular container is ready.
    pub(crate) fn new(spec: &wire::PodSpec, status: &wire::PodStatus) -> Option<Box<Self>> {
        let sidecars: BTreeSet<&str> = spec
            .init_containers
            .iter()
            .flatten()
            .filter(|container| container.restart_policy.as_deref() == Some("Always"))
            .filter_map(|container| container.name.as_deref())
            .collect();
        let (mut ready, mut unready) = (Vec::new(), Vec::new());
        for container in status.init_container_statuses.iter().flatten() {
            if container.ready != Some(true) && sidecars.contains(container.name.as_str()) {
                unready.push(&container.name);
            }
        }
        for container in status.container_statuses.iter().flatten() {
            if container.ready == Some(true) {
                ready.push(&container.name);
            } else {
                unready.push(&container.name);
            }
        }
        if ready.is_empty() || unready.is_empty() {
            return None;
        }
        Some(Box::new(Self {
            ready: ready.into_iter().collect(),
            unready: unready.into_iter().collect(),
        }))
    }
}
