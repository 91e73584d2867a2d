//! Scheduler and kubelet: pods are bound, start, become ready, and end; on a bad day they restart, flap or fail.

use serde_json::{Value, json};

use super::{annotation, is_ready, label, restarts};
use crate::apiserver::{is_terminating, text};

/// Image whose container never becomes ready.
pub const BROKEN: &str = "broken";
/// Annotation of a pod whose status is set by hand.
pub const MANUAL: &str = "e2e.lws/manual-status";

/// Label of a pod that does not become ready.
pub const HELD: &str = "held-unready";

const READY: &str = "Ready";
/// Condition of a pod whose containers are ready, whatever its readiness gates say.
pub const CONTAINERS: &str = "ContainersReady";

/// What happens to a pod next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// It gets a node.
    Bind,
    /// Its containers start.
    Start,
    /// Its containers become ready, and it does if its readiness gates are open.
    Ready,
    /// Its readiness gates show in its readiness.
    Gates,
    /// Its containers have ended.
    End,
    /// A container is restarted in place.
    Restart,
    /// It stops being ready for a while.
    Flap,
    /// It is evicted.
    Fail,
}

/// What happens to `pod` in the ordinary course of things.
pub fn next(pod: &Value) -> Option<Event> {
    if is_terminating(pod) {
        return (pod["metadata"]["deletionGracePeriodSeconds"] != 0).then_some(Event::End);
    }
    match text(pod, "/status/phase") {
        Some("Failed" | "Succeeded") => None,
        _ if pod["spec"].get("nodeName").is_none() => {
            let is_gated = pod["spec"]["schedulingGates"]
                .as_array()
                .is_some_and(|gates| !gates.is_empty());
            (!is_gated).then_some(Event::Bind)
        }
        _ if !annotation(pod, MANUAL).is_empty() => None,
        Some("Running") if holds(pod, CONTAINERS) => {
            (is_ready(pod) != are_gates_open(pod)).then_some(Event::Gates)
        }
        Some("Running") => {
            let image = text(pod, "/spec/containers/0/image");
            (image != Some(BROKEN) && label(pod, HELD).is_empty()).then_some(Event::Ready)
        }
        _ => Some(Event::Start),
    }
}

fn conditions(pod: &Value) -> impl Iterator<Item = &Value> {
    let all = pod["status"]["conditions"].as_array();
    all.into_iter().flatten()
}

/// A condition is True.
pub fn holds(pod: &Value, kind: &str) -> bool {
    conditions(pod).any(|c| c["type"] == kind && c["status"] == "True")
}

fn gates(pod: &Value) -> impl Iterator<Item = &Value> {
    let gates = pod["spec"]["readinessGates"].as_array();
    gates.into_iter().flatten()
}

fn are_gates_open(pod: &Value) -> bool {
    gates(pod).all(|gate| holds(pod, gate["conditionType"].as_str().unwrap_or_default()))
}

/// The conditions of the kubelet, and after them those that gates wait for, which are not its own.
fn with_conditions(pod: &Value, own: &[(&str, bool)]) -> Vec<Value> {
    let waits_for = |kind: &Value| gates(pod).any(|gate| gate["conditionType"] == *kind);
    let others = conditions(pod).filter(|c| waits_for(&c["type"])).cloned();
    let own = own.iter().map(|(kind, holds)| {
        let word = if *holds { "True" } else { "False" };
        json!({"type": kind, "status": word})
    });
    own.chain(others).collect()
}

/// What may happen to `pod` on a bad day.
pub fn failures(pod: &Value) -> &'static [Event] {
    if is_terminating(pod) || text(pod, "/status/phase") != Some("Running") {
        return &[];
    }
    if is_ready(pod) {
        &[Event::Restart, Event::Flap, Event::Fail]
    } else {
        &[Event::Restart, Event::Fail]
    }
}

/// The pod after `event`, as a patch and whether it goes to the status; nothing for [`Event::End`].
pub fn patch(pod: &Value, event: Event, node: &str) -> Option<(bool, Value)> {
    let running = |restarts: i64, ready: bool| {
        let last = if restarts > 0 {
            json!({"terminated": {"exitCode": 1, "reason": "Error"}})
        } else {
            json!({})
        };
        let containers = json!([{"name": "main", "restartCount": restarts, "lastState": last}]);
        let own = [(READY, ready && are_gates_open(pod)), (CONTAINERS, ready)];
        let conditions = with_conditions(pod, &own);
        Some((
            true,
            json!({"status": {"phase": "Running", "conditions": conditions, "containerStatuses": containers}}),
        ))
    };
    match event {
        Event::Bind => Some((false, json!({"spec": {"nodeName": node}}))),
        Event::Start => running(0, false),
        Event::Ready | Event::Gates => running(restarts(pod), true),
        Event::Restart => running(restarts(pod) + 1, false),
        Event::Flap => running(restarts(pod), false),
        Event::Fail => Some((
            true,
            json!({"status": {"phase": "Failed", "reason": "Evicted", "conditions": with_conditions(pod, &[])}}),
        )),
        Event::End => None,
    }
}
