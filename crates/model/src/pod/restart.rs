//! The restarts of a pod's containers.

use serde::{Deserialize, Serialize};

use super::Phase;
use crate::text::truncate;
use crate::wire;

/// A restarted container and its last termination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    /// The name of the container in the pod's spec.
    pub container: Box<str>,
    /// Whether the container is an init container or a sidecar.
    pub init: bool,
    /// Whether this is an init container or sidecar that failed before the pod's regular containers
    /// started. This field is not serialized.
    #[serde(skip)]
    pub is_init_retry: bool,
    /// The number of restarts since the pod was created (`restartCount`).
    pub count: i32,
    /// `lastState.terminated.exitCode`, or `None` if the kubelet reports no last termination.
    pub exit_code: Option<i32>,
    /// `lastState.terminated.reason`, such as `OOMKilled`.
    pub reason: Box<str>,
    /// The last characters of `lastState.terminated.message`.
    pub message: Box<str>,
    /// `lastState.terminated.finishedAt`, from the node's clock.
    pub finished: Option<jiff::Timestamp>,
}

/// Returns the init containers and containers that have restarted.
pub(super) fn restarts(
    spec: &wire::PodSpec,
    status: &wire::PodStatus,
    phase: Phase,
) -> Box<[Restart]> {
    let init = status.init_container_statuses.iter().flatten();
    let regular = status.container_statuses.iter().flatten();
    let mut restarts: Box<[Restart]> = init
        .map(|container| (container, true))
        .chain(regular.map(|container| (container, false)))
        .filter(|(container, _)| container.restart_count > 0)
        .map(|(container, is_init)| restart(container, is_init))
        .collect();
    for restart in restarts.iter_mut().filter(|restart| restart.init) {
        restart.is_init_retry =
            phase == Phase::Pending || precedes_containers(spec, status, restart);
    }
    restarts
}

/// Returns whether the init container of `restart` failed before the regular containers started.
/// Only a sidecar can fail later.
fn precedes_containers(spec: &wire::PodSpec, status: &wire::PodStatus, restart: &Restart) -> bool {
    if !is_sidecar(spec, &restart.container) {
        return true;
    }
    let first_start = status
        .container_statuses
        .iter()
        .flatten()
        .filter_map(|container| container.state.as_ref()?.running.as_ref())
        .filter_map(|running| Some(running.started_at.as_ref()?.0))
        .min();
    match (restart.finished, first_start) {
        (Some(failed), Some(started)) => failed < started,
        (None, _) | (_, None) => false,
    }
}

fn restart(container: &wire::ContainerStatus, init: bool) -> Restart {
    let terminated = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    Restart {
        container: container.name.as_str().into(),
        init,
        is_init_retry: false,
        count: container.restart_count,
        exit_code: terminated.map(|state| state.exit_code),
        reason: terminated
            .and_then(|state| state.reason.as_deref())
            .unwrap_or_default()
            .into(),
        message: terminated
            .and_then(|state| state.message.as_deref())
            .map_or("", truncate)
            .into(),
        finished: terminated
            .and_then(|state| state.finished_at.as_ref())
            .map(|time| time.0),
    }
}

pub(super) fn is_sidecar(spec: &wire::PodSpec, container: &str) -> bool {
    spec.init_containers.iter().flatten().any(|declared| {
        declared.name.as_deref() == Some(container)
            && declared.restart_policy.as_deref() == Some("Always")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::testing::pod_with_status as pod;

    #[test]
    fn restarts_count_only_in_pending_or_running_pods() {
        let containers = |count: i32| json!([{"name": "c", "restartCount": count}]);
        for (phase, count, restarted) in [
            ("Running", 0, false),
            ("Running", 1, true),
            ("Pending", 1, true),
            ("Failed", 3, false),
            ("Succeeded", 1, false),
        ] {
            let normal = pod(json!({"phase": phase, "containerStatuses": containers(count)}));
            assert_eq!(normal.has_restarted(), restarted, "{phase} {count}");
            let init = pod(json!({"phase": phase, "initContainerStatuses": containers(count)}));
            assert_eq!(init.has_restarted(), restarted, "init {phase} {count}");
            let ephemeral =
                pod(json!({"phase": phase, "ephemeralContainerStatuses": containers(count)}));
            assert!(!ephemeral.has_restarted(), "ephemeral {phase} {count}");
        }
    }

    #[test]
    fn keeps_every_restarted_container() {
        let terminated = |name: &str, at: &str, code: i32| {
            json!({"name": name, "restartCount": 1, "lastState": {"terminated":
                {"exitCode": code, "reason": "OOMKilled", "finishedAt": at}}})
        };
        let statuses = [
            terminated("a", "2026-01-01T00:00:01Z", 1),
            terminated("b", "2026-01-01T00:00:09Z", 137),
            terminated("c", "2026-01-01T00:00:05Z", 2),
        ];
        let restarts = pod(json!({"phase": "Running", "containerStatuses": statuses})).restarts;
        assert_eq!(restarts.len(), 3);
        let restart = &restarts[1];
        assert_eq!(
            (
                restart.container.as_ref(),
                restart.exit_code,
                restart.reason.as_ref()
            ),
            ("b", Some(137), "OOMKilled")
        );
    }
}
