//! Finds the pods that can stop before their in-flight requests finish, and builds a patch that
//! adds a `preStop` hook to them.
//!
//! A terminating pod is removed from its Services' endpoints. If the pod then sleeps in a `preStop`
//! hook, its requests can finish before the model server gets SIGTERM.

use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_model::json::{list_at, raw};
use serde::Serialize;
use serde_json::{Value, json};

use super::resources::devices_of;
use super::set::{Set, Unit};

/// The seconds for which the recommended `preStop` hook sleeps, to let the longest request finish.
pub const SLEEP_SECONDS: i64 = 60;
/// The recommended grace period in seconds, which leaves the model server time to exit after the
/// `preStop` sleep.
const GRACE_SECONDS: i64 = SLEEP_SECONDS + 10;
/// The grace period in seconds of a pod that sets none.
const DEFAULT_GRACE_SECONDS: i64 = 30;

/// The settings that decide whether in-flight requests can finish when their group stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunningRequests {
    /// Whether the pods that stop first in a group (usually the leaders) all have a `preStop` hook.
    pub has_pre_stop_hook: bool,
    /// The shortest `terminationGracePeriodSeconds` among the pods that stop first in a group
    /// (usually the leaders). Requests that run longer are cut off.
    pub grace_period_seconds: i64,
}

impl RunningRequests {
    pub(crate) fn of(set: &Set<'_>) -> Self {
        let pods = stopping_first(set);
        let shortest = pods.iter().map(|it| grace_seconds(it.pod)).min();
        Self {
            has_pre_stop_hook: pods.iter().all(|it| has_hook(it.pod)),
            grace_period_seconds: shortest.unwrap_or(DEFAULT_GRACE_SECONDS),
        }
    }
}

/// Returns the JSON patch that adds a `preStop` hook and a longer grace period to the templates
/// that lack a hook.
pub(crate) fn patch(set: &Set<'_>) -> Vec<Value> {
    let mut lacking = stopping_first(set);
    lacking.retain(|it| !has_hook(it.pod));
    // Patch each template once. Sub-roles share templates, and a leader may use the worker
    // template.
    lacking.sort_by(|a, b| a.path.cmp(&b.path));
    lacking.dedup_by(|a, b| a.path == b.path);
    let hook = json!({"sleep": {"seconds": SLEEP_SECONDS}});
    let mut operations = Vec::new();
    for StoppingPod { pod, path } in lacking {
        // Add the hook to every container, because a proxy sidecar must also keep running.
        let containers = list_at(set.subject.object, &format!("{path}/containers"));
        for (index, container) in containers.iter().enumerate() {
            if has_pre_stop(container) {
                continue;
            }
            let lifecycle = format!("{path}/containers/{index}/lifecycle");
            operations.push(if container["lifecycle"].is_object() {
                add(&format!("{lifecycle}/preStop"), &hook)
            } else {
                add(&lifecycle, &json!({"preStop": hook}))
            });
        }
        if grace_seconds(pod) < GRACE_SECONDS {
            operations.push(add(
                &format!("{path}/terminationGracePeriodSeconds"),
                &json!(GRACE_SECONDS),
            ));
        }
    }
    operations
}

/// Builds the JSON patch operation that sets the field at `path`, whether or not the field exists.
pub(crate) fn add(path: &str, value: &Value) -> Value {
    json!({"op": "add", "path": path, "value": value})
}

pub(crate) fn grace_seconds(pod: &Value) -> i64 {
    let seconds = raw(pod, "/spec/terminationGracePeriodSeconds").as_i64();
    seconds.unwrap_or(DEFAULT_GRACE_SECONDS)
}

/// Returns the seconds for which `preStop` sleeps keep a group's pods on their nodes after a drain
/// or a rollout has deleted the leader.
pub(crate) fn planned_stop_seconds(unit: &Unit<'_>) -> i64 {
    let sleeps = unit.pods().map(sleep_seconds);
    match unit.spec.pod_termination_policy() {
        PodTerminationPolicy::Parallel => sleeps.max().unwrap_or(0),
        PodTerminationPolicy::Sequential => sleeps.sum(),
    }
}

/// Returns the seconds for which `preStop` sleeps keep a failed group's pods on their nodes. The
/// leader and the workers stop together.
pub(crate) fn failed_stop_seconds(unit: &Unit<'_>) -> i64 {
    let sleep = unit.pods().map(sleep_seconds).max().unwrap_or(0);
    let policy = unit.spec.failure_policy.as_ref();
    let limit = policy.and_then(|it| it.crash_grace_period_seconds());
    limit.map_or(sleep, |limit| sleep.min(limit.into()))
}

/// Returns the longest grace period among the pods that have a `preStop` hook other than a sleep.
pub(crate) fn unknown_hook_seconds(set: &Set<'_>) -> Option<i64> {
    let is_unknown = |container: &Value| has_pre_stop(container) && sleep_of(container).is_none();
    let pods = set.units.iter().flat_map(Unit::pods);
    pods.filter(|pod| list_at(pod, "/spec/containers").iter().any(is_unknown))
        .map(grace_seconds)
        .max()
}

/// Returns the seconds of the longest `preStop` sleep of a pod, at most its grace period.
fn sleep_seconds(pod: &Value) -> i64 {
    let sleeps = list_at(pod, "/spec/containers").iter().filter_map(sleep_of);
    sleeps
        .max()
        .unwrap_or(0)
        .min(grace_seconds(pod))
        .clamp(0, i32::MAX.into())
}

/// Returns the seconds of a `preStop` hook that only sleeps, with the `sleep` action or command.
fn sleep_of(container: &Value) -> Option<i64> {
    let hook = raw(container, "/lifecycle/preStop");
    if let Some(seconds) = raw(hook, "/sleep/seconds").as_i64() {
        return Some(seconds);
    }
    let arguments = list_at(hook, "/exec/command")
        .iter()
        .filter_map(Value::as_str);
    match Vec::from_iter(arguments.flat_map(str::split_whitespace))[..] {
        [program, seconds] | [_, "-c", program, seconds] if program.ends_with("sleep") => {
            seconds.parse().ok()
        }
        _ => None,
    }
}

struct StoppingPod<'a> {
    pod: &'a Value,
    /// The JSON pointer, within the set, to the spec of the pod's template.
    path: String,
}

/// Lists the pods that stop first: the leaders, and also the workers with
/// `podTerminationPolicy: Parallel`.
///
/// If some roles use devices such as GPUs, the other roles are assumed to be routers and are
/// skipped. With a `preStop` sleep, a router would outlive its model servers and return errors.
fn stopping_first<'a>(set: &'a Set<'_>) -> Vec<StoppingPod<'a>> {
    let has_engines = set.units.iter().any(has_devices);
    let mut pods = Vec::new();
    for unit in &set.units {
        if has_engines && !has_devices(unit) {
            continue;
        }
        let path = |template: &str| format!("{}/leaderWorkerTemplate/{template}/spec", unit.path);
        let leader_path = match unit.spec.leader_worker_template.leader_template {
            Some(_) => path("leaderTemplate"),
            None => path("workerTemplate"),
        };
        pods.push(StoppingPod {
            pod: &unit.leader,
            path: leader_path,
        });
        if unit.workers() > 0
            && unit.spec.pod_termination_policy() == PodTerminationPolicy::Parallel
        {
            pods.push(StoppingPod {
                pod: &unit.worker,
                path: path("workerTemplate"),
            });
        }
    }
    pods
}

fn has_devices(unit: &Unit<'_>) -> bool {
    let has_claims = |pod: &Value| !list_at(pod, "/spec/resourceClaims").is_empty();
    unit.pods()
        .any(|pod| has_claims(pod) || !devices_of(pod).is_empty())
}

/// Returns whether the model server has a `preStop` hook. The server is assumed to run in the
/// containers that use devices. If no container uses devices, any container's hook counts.
fn has_hook(pod: &Value) -> bool {
    let is_engine = |container: &&Value| {
        !list_at(container, "/resources/claims").is_empty()
            || !devices_of(&json!({"spec": {"containers": [container]}})).is_empty()
    };
    let containers = list_at(pod, "/spec/containers");
    let engines = Vec::from_iter(containers.iter().filter(is_engine));
    if engines.is_empty() {
        containers.iter().any(has_pre_stop)
    } else {
        engines.into_iter().all(has_pre_stop)
    }
}

fn has_pre_stop(container: &Value) -> bool {
    raw(container, "/lifecycle/preStop").is_object()
}
