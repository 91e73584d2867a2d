//! Containers that their kubelet fails to start.

use crate::wire;

/// The kubelet's messages are truncated to this many characters, to bound the cache's memory.
const MAX_CHARS: usize = 256;
/// The kubelet's reasons for a failed pull whose name does not contain "Image".
const IMAGE_ERRORS: [&str; 2] = ["RegistryUnavailable", "SignatureValidationFailed"];
/// The reason with which the kubelet stops a container for another container's restart rule.
const RESTARTING_ALL_CONTAINERS: &str = "RestartingAllContainers";

/// Why a container does not run. The value stays the same across retries, although the kubelet
/// alternates between reasons such as `ErrImagePull` and `ImagePullBackOff`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContainerFault {
    /// The kubelet cannot pull the image with this name.
    Image(Box<str>),
    /// A Secret, ConfigMap or setting is missing or invalid. The value is the kubelet's message.
    Config(Box<str>),
    /// The container cannot be created, or its process cannot be started.
    Start,
    /// The process keeps exiting. The value is its last exit code.
    Crash(Option<i32>),
}

/// A container, init container or sidecar that cannot start or keeps crashing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedContainer {
    /// The name of the container.
    pub name: Box<str>,
    /// Why the container does not run.
    pub fault: ContainerFault,
    /// The kubelet's reason, such as `ImagePullBackOff` or `OOMKilled`.
    pub reason: Box<str>,
    /// The first characters of the kubelet's message.
    pub message: Box<str>,
}

impl BlockedContainer {
    /// Returns the first container that cannot start or keeps crashing. Init containers come first.
    pub(crate) fn first(status: &wire::PodStatus) -> Option<Box<Self>> {
        let init = status.init_container_statuses.iter().flatten();
        let mut containers = init.chain(status.container_statuses.iter().flatten());
        containers.find_map(Self::of).map(Box::new)
    }

    fn of(container: &wire::ContainerStatus) -> Option<Self> {
        let blocked = |fault, reason: Option<&str>, message: Option<&str>| Self {
            name: container.name.as_str().into(),
            fault,
            reason: shortened(reason),
            message: shortened(message),
        };
        let state = container.state.as_ref()?;
        let mut exit = state.terminated.as_ref().filter(|it| {
            it.exit_code != 0 && it.reason.as_deref() != Some(RESTARTING_ALL_CONTAINERS)
        });
        if let Some(waiting) = &state.waiting {
            let (reason, message) = (waiting.reason.as_deref()?, waiting.message.as_deref());
            // `CrashLoopBackOff` does not say why the container exited, so read its last
            // termination.
            if reason == "CrashLoopBackOff" {
                exit = container
                    .last_state
                    .as_ref()
                    .and_then(|it| it.terminated.as_ref());
            }
            let fault = match reason {
                "CrashLoopBackOff" => ContainerFault::Crash(None),
                "CreateContainerConfigError" => ContainerFault::Config(shortened(message)),
                _ if reason.contains("Image") || IMAGE_ERRORS.contains(&reason) => {
                    ContainerFault::Image(shortened(container.image.as_deref()))
                }
                _ if reason.ends_with("Error") => ContainerFault::Start,
                // Kubernetes adds reasons that are no errors, so an unknown one must not count as a
                // fault.
                // Test: `only_an_error_of_the_kubelet_blocks_a_container`.
                _ => return None,
            };
            if exit.is_none() {
                return Some(blocked(fault, Some(reason), message));
            }
        }
        let exit = exit?;
        let fault = match exit.reason.as_deref() {
            Some("StartError" | "ContainerCannotRun") => ContainerFault::Start,
            // A single crash is not a crash loop, so do not report it.
            _ if container.restart_count == 0 && state.waiting.is_none() => return None,
            _ => ContainerFault::Crash(Some(exit.exit_code)),
        };
        Some(blocked(
            fault,
            exit.reason.as_deref(),
            exit.message.as_deref(),
        ))
    }
}

fn shortened(text: Option<&str>) -> Box<str> {
    text.unwrap_or_default().chars().take(MAX_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_error_of_the_kubelet_blocks_a_container() {
        let image = Some(ContainerFault::Image("i".into()));
        for (state, reason, expected) in [
            ("waiting", "RestartingAllContainers", None),
            ("terminated", "RestartingAllContainers", None),
            ("waiting", "ReasonOfALaterVersion", None),
            ("waiting", "PostStartHookError", Some(ContainerFault::Start)),
            ("waiting", "SignatureValidationFailed", image),
            (
                "terminated",
                "Error",
                Some(ContainerFault::Crash(Some(137))),
            ),
        ] {
            let state = json!({state: {"reason": reason, "exitCode": 137}});
            let status = json!({"name": "c", "image": "i", "restartCount": 1, "state": state});
            let blocked = BlockedContainer::of(&serde_json::from_value(status).unwrap());
            assert_eq!(blocked.map(|it| it.fault), expected, "{state}");
        }
    }
}
