//! Containers that their kubelet fails to start.

use super::wire;

/// The kubelet's message is truncated to this many characters, to bound the cache's memory.
const MAX_MESSAGE_CHARS: usize = 256;
/// The same limit for its reason, which only a broken kubelet reaches.
const MAX_REASON_CHARS: usize = 64;

/// A container that waits for another reason than its turn or its creation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedContainer {
    /// The name of the container or init container.
    pub name: Box<str>,
    /// `state.waiting.reason`, such as `ImagePullBackOff`.
    pub reason: Box<str>,
    /// The start of `state.waiting.message`.
    pub message: Box<str>,
}

impl BlockedContainer {
    /// Returns the first blocked container of a pod, in the order in which they start.
    pub(super) fn first(status: &wire::PodStatus) -> Option<Box<Self>> {
        let init = status.init_container_statuses.iter().flatten();
        let mut containers = init.chain(status.container_statuses.iter().flatten());
        containers.find_map(|container| {
            let waiting = container.state.as_ref()?.waiting.as_ref()?;
            let reason = waiting.reason.as_deref()?;
            if matches!(reason, "" | "ContainerCreating" | "PodInitializing") {
                return None;
            }
            let message = waiting.message.as_deref().unwrap_or_default();
            Some(Box::new(Self {
                name: container.name.as_str().into(),
                reason: reason.chars().take(MAX_REASON_CHARS).collect(),
                message: message.chars().take(MAX_MESSAGE_CHARS).collect(),
            }))
        })
    }

    /// Returns whether the kubelet cannot get the container's image.
    pub fn lacks_image(&self) -> bool {
        self.reason.contains("Image") || &*self.reason == "RegistryUnavailable"
    }

    /// Returns whether the kubelet delays the restart of a container that keeps crashing.
    pub fn is_crashing(&self) -> bool {
        &*self.reason == "CrashLoopBackOff"
    }
}
