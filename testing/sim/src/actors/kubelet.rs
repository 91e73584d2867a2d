//! The pod lifecycle: binding, startup, readiness, termination and failures.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{Write, annotation, is_gated, is_leader, is_ready, label, restarts};
use crate::apiserver::{Key, is_terminating, str_at};

/// Image whose container never becomes ready.
pub const BROKEN: &str = "broken";
/// Image that the kubelet cannot pull.
pub const MISTYPED: &str = "mistyped";
/// Image whose leaders crash while they load.
pub const CRASHING: &str = "crashing";
/// Image that works, but whose workers have a sidecar that the kubelet cannot pull.
pub const BROKEN_SIDECAR: &str = "broken-sidecar";
/// Image whose workers run, but never become ready.
pub const UNREADY_WORKERS: &str = "unready-workers";
/// Image whose pods an admission policy denies.
pub const FORBIDDEN: &str = "forbidden";
/// Image whose container crashes 20 seconds after it becomes ready.
pub const UNSTABLE: &str = "unstable";
/// Image that behaves like [`UNSTABLE`] in workers only.
pub const UNSTABLE_WORKERS: &str = "unstable-workers";
/// Image whose pods the kubelet rejects.
pub const REJECTED: &str = "rejected";
/// Image that behaves like [`REJECTED`] in workers only.
pub const REJECTED_WORKERS: &str = "rejected-workers";
/// The reason in the status of a rejected pod.
pub const REJECTION: &str = "UnexpectedAdmissionError";
/// The name of a ServiceAccount that does not exist. Admission denies its pods, also in a dry run.
pub const MISSING_ACCOUNT: &str = "missing";
/// Annotation of a pod whose status the test sets itself.
pub const MANUAL_STATUS: &str = "e2e.lws/manual-status";

/// Label that keeps a pod from becoming ready.
pub const UNREADY_LABEL: &str = "held-unready";

const READY: &str = "Ready";
/// The condition for container readiness, which ignores readiness gates.
pub const CONTAINERS_READY: &str = "ContainersReady";

/// The seconds after its start, or after it became ready, at which a [`GpuFault`] hits a pod.
pub const GPU_FAULT_SECONDS: u64 = 60;

/// The way in which a broken GPU shows. It hits the pod that runs there, and each later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GpuFault {
    /// The pod on that node exits while it loads.
    PodExits,
    /// The leader of its group exits instead, as with Ray.
    LeaderExits,
    /// The pod never becomes ready.
    StartHangs,
    /// The pod becomes ready, and then hangs.
    HangsOnceReady,
}

/// How every new start fails for an image that used to start correctly. Running pods are not
/// affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageFault {
    /// Its tag is gone, or the registry is away.
    Unpullable,
    /// Its containers start, but never become ready.
    Hangs,
    /// Its leaders crash while they load, as with an expired token.
    Crashes,
    /// Only this many leaders of the first role crash, and later ones load.
    CrashesTimes(u32),
}

/// A transition in a pod's lifecycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The pod is bound to a node.
    Bind,
    /// The containers start, unless the kubelet rejects the pod.
    Start,
    /// The image cannot be pulled.
    FailPull,
    /// The containers become ready, and so does the pod if its readiness gates are True.
    Ready,
    /// The Ready condition catches up with the readiness gates.
    SyncReadinessGates,
    /// The containers exit.
    Exit,
    /// A container is restarted in place.
    Restart,
    /// The pod becomes unready temporarily.
    Flap,
    /// An injected container `log` becomes unready, while `main` stays ready.
    SidecarDown,
    /// The pod is evicted.
    Evict,
    /// The kubelet restarts, and rejects the pod because one of its devices is gone.
    LoseDevice,
}

/// Returns the next event in the absence of injected failures.
pub fn next(pod: &Value) -> Option<Event> {
    if is_terminating(pod) {
        return (pod["metadata"]["deletionGracePeriodSeconds"] != 0).then_some(Event::Exit);
    }
    match pod["status"]["phase"].as_str() {
        Some("Failed" | "Succeeded") => None,
        _ if pod["spec"].get("nodeName").is_none() => (!is_gated(pod)).then_some(Event::Bind),
        _ if !annotation(pod, MANUAL_STATUS).is_empty() => None,
        Some("Running") if is_condition_true(pod, CONTAINERS_READY) => (is_ready(pod)
            != are_gates_true(pod))
        .then_some(Event::SyncReadinessGates)
        .or_else(|| crash_time(pod).map(|_| Event::Restart)),
        Some("Running") => {
            let image = pod["spec"]["containers"][0]["image"].as_str();
            let hangs =
                image == Some(BROKEN) || (image == Some(UNREADY_WORKERS) && !is_leader(pod));
            (!hangs && label(pod, UNREADY_LABEL).is_empty()).then_some(Event::Ready)
        }
        _ if cannot_pull(pod) && pod["status"]["containerStatuses"].is_array() => None,
        _ => Some(Event::Start),
    }
}

fn conditions(pod: &Value) -> impl Iterator<Item = &Value> {
    let all = pod["status"]["conditions"].as_array();
    all.into_iter().flatten()
}

/// Returns whether a condition is True.
pub fn is_condition_true(pod: &Value, kind: &str) -> bool {
    conditions(pod).any(|c| c["type"] == kind && c["status"] == "True")
}

/// Returns the time at which a condition that is True became so.
pub fn true_since(pod: &Value, kind: &str) -> Option<Timestamp> {
    let condition = conditions(pod).find(|c| c["type"] == kind && c["status"] == "True")?;
    condition["lastTransitionTime"].as_str()?.parse().ok()
}

/// Returns the time at which the scheduler bound a pod.
pub fn bound_at(pod: &Value) -> Option<Timestamp> {
    true_since(pod, "PodScheduled")
}

/// Returns the time at which a ready pod has been ready for `seconds`.
pub fn available_at(pod: &Value, seconds: i64) -> Option<Timestamp> {
    Some(true_since(pod, READY)? + SignedDuration::from_secs(seconds))
}

/// Returns the time at which a ready container with an unstable image crashes.
pub fn crash_time(pod: &Value) -> Option<Timestamp> {
    match pod["spec"]["containers"][0]["image"].as_str()? {
        UNSTABLE_WORKERS if is_leader(pod) => None,
        UNSTABLE | UNSTABLE_WORKERS => {
            Some(true_since(pod, CONTAINERS_READY)? + SignedDuration::from_secs(20))
        }
        _ => None,
    }
}

fn cannot_pull(pod: &Value) -> bool {
    match pod["spec"]["containers"][0]["image"].as_str() {
        Some(MISTYPED) => true,
        Some(BROKEN_SIDECAR) => !is_leader(pod),
        _ => false,
    }
}

fn failed_pull() -> Value {
    let state = json!({"waiting": {"reason": "ImagePullBackOff"}});
    json!({"containerStatuses": [{"name": "main", "restartCount": 0, "state": state}]})
}

fn is_rejected(pod: &Value) -> bool {
    match pod["spec"]["containers"][0]["image"].as_str() {
        Some(REJECTED) => true,
        Some(REJECTED_WORKERS) => !is_leader(pod),
        _ => false,
    }
}

fn gates(pod: &Value) -> impl Iterator<Item = &Value> {
    let gates = pod["spec"]["readinessGates"].as_array();
    gates.into_iter().flatten()
}

fn are_gates_true(pod: &Value) -> bool {
    gates(pod)
        .all(|gate| is_condition_true(pod, gate["conditionType"].as_str().unwrap_or_default()))
}

/// Returns the kubelet's conditions followed by those of the readiness gates and the scheduler.
fn with_conditions(pod: &Value, own: &[(&str, bool)], now: Timestamp) -> Vec<Value> {
    let is_gate = |kind: &Value| gates(pod).any(|gate| gate["conditionType"] == *kind);
    let is_binding = |c: &Value| c["type"] == "PodScheduled" && c["status"] == "True";
    let others = conditions(pod)
        .filter(|c| is_gate(&c["type"]) || is_binding(c))
        .cloned();
    let own = own.iter().map(|(kind, is_true)| {
        let status_text = if *is_true { "True" } else { "False" };
        let unchanged = conditions(pod).find(|c| c["type"] == *kind && c["status"] == status_text);
        unchanged.cloned().unwrap_or_else(
            || json!({"type": kind, "status": status_text, "lastTransitionTime": now.to_string()}),
        )
    });
    own.chain(others).collect()
}

/// Returns the failures that are possible in the pod's current state.
pub fn failures(pod: &Value) -> &'static [Event] {
    if is_terminating(pod) || str_at(pod, "/status/phase") != Some("Running") {
        return &[];
    }
    if is_ready(pod) {
        &[Event::Restart, Event::Flap, Event::Evict]
    } else {
        &[Event::Restart, Event::Evict]
    }
}

/// Returns the write that reports an event. Container exit has none.
pub fn write(key: Key, pod: &Value, event: Event, node: &str, now: Timestamp) -> Option<Write> {
    let running = |restarts: i64, ready: bool| {
        let last = if restarts > 0 {
            json!({"terminated": {"exitCode": 1, "reason": "Error"}})
        } else {
            json!({})
        };
        let containers = json!([{"name": "main", "restartCount": restarts, "lastState": last}]);
        let own = [
            (READY, ready && are_gates_true(pod)),
            (CONTAINERS_READY, ready),
        ];
        let conditions = with_conditions(pod, &own, now);
        json!({"phase": "Running", "conditions": conditions, "containerStatuses": containers})
    };
    let status = match event {
        Event::Bind => return Some(Write::Patch(key, json!({"spec": {"nodeName": node}}))),
        Event::Exit => return None,
        Event::Start if is_rejected(pod) => {
            json!({"phase": "Failed", "reason": REJECTION, "conditions": null})
        }
        Event::Start if cannot_pull(pod) => failed_pull(),
        Event::FailPull => failed_pull(),
        Event::Start => running(0, false),
        Event::Ready | Event::SyncReadinessGates => running(restarts(pod), true),
        Event::Restart => running(restarts(pod) + 1, false),
        Event::Flap => running(restarts(pod), false),
        Event::SidecarDown => {
            let mut status = running(restarts(pod), false);
            status["containerStatuses"] = json!([
                {"name": "main", "restartCount": restarts(pod), "ready": true},
                {"name": "log", "restartCount": 0, "ready": false},
            ]);
            status
        }
        Event::Evict => {
            json!({"phase": "Failed", "reason": "Evicted", "conditions": with_conditions(pod, &[], now)})
        }
        Event::LoseDevice => {
            json!({"phase": "Failed", "reason": REJECTION, "conditions": null})
        }
    };
    Some(Write::Status(key, json!({"status": status})))
}
