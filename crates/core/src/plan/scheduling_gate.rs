//! Removes the scheduling gate that holds a leader back until its group can start.
//!
//! The group controller decides this with `groupIdentity: Ordinal`. The LeaderWorkerSet controller
//! decides it with `Hash`, where only some of the waiting leaders may start.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PodSchedulingGate;
use lws_api::names::{REPLACEMENT_GATE, annotation};
use serde_json::{Value, json};

use crate::model::state::{self, yields};
use crate::model::{Kind, Lws, Pod};
use crate::plan::events::{Action, Event};
use crate::plan::{Intent, Reason, Step};

/// The pod deletion cost that makes a ReplicaSet scale down the leaders with this gate first.
pub(crate) const COST_WHILE_GATED: &str = "-100";

/// The age from which a leader counts as having waited for its admission.
const NOTICEABLE_WAIT: SignedDuration = SignedDuration::from_secs(10);

/// Builds the step that removes the gate and its deletion cost. The patch replaces the whole list
/// of gates, so it needs a resourceVersion precondition.
///
/// This is the last moment at which the leader's node affinity can change, so the same patch steers
/// it away from the topology domains that were too small for its predecessors.
pub(crate) fn remove_gate(lws: &Lws, leader: &Pod, now: Timestamp) -> Step {
    let mut patch = without_gate(leader);
    if let Some(affinity) = avoiding(leader, yields::avoided_domains(lws, now)) {
        json_patch::merge(&mut patch, &json!({"spec": {"affinity": affinity}}));
    }
    let intent = Intent::patch_unchanged(Kind::Pod, &leader.meta, patch);
    Step::new(Reason::GateRemoved, intent).events_on_success(admitted(lws, leader, now))
}

/// Builds the event for a leader that waits for terminating groups.
pub(crate) fn deferred(lws: &Lws, leader: &Pod, groups: usize) -> Event {
    let note = format!(
        "Leader pod {} waits for {groups} terminating group(s) to be removed before scheduling",
        leader.key().name
    );
    new_event(lws, leader, "GroupReplacementDeferred", note)
}

/// Builds the event that ends a leader's wait. The first leaders of a set replace nothing and lose
/// the gate at once, which is not worth a request.
fn admitted(lws: &Lws, leader: &Pod, now: Timestamp) -> Option<Event> {
    let created = leader.meta.creation_timestamp?;
    if !lws.has_been_available() && now.duration_since(created) < NOTICEABLE_WAIT {
        return None;
    }
    let note = format!("Leader pod {} admitted for scheduling", leader.key().name);
    Some(new_event(lws, leader, "GroupReplacementAdmitted", note))
}

fn new_event(lws: &Lws, leader: &Pod, reason: &'static str, note: String) -> Event {
    Event::normal(lws, reason, Action::Update, note).related(leader)
}

/// Returns the merge patch of `spec.affinity` that makes a leader with exclusive placement prefer
/// other domains. It replaces the whole list of terms, so it is `None` if those are not cached.
fn avoiding(leader: &Pod, domains: &[String]) -> Option<Value> {
    if domains.is_empty() {
        return None;
    }
    let key = state::exclusive_topology(&leader.meta)?;
    let mut terms: Vec<Value> = match leader.node_preferences.as_deref()? {
        "" => Vec::new(),
        text => serde_json::from_str(text).ok()?,
    };
    let elsewhere = json!({"key": key, "operator": "NotIn", "values": domains});
    terms.push(json!({"weight": 100, "preference": {"matchExpressions": [elsewhere]}}));
    Some(json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}))
}

fn without_gate(leader: &Pod) -> Value {
    let others: Vec<_> = leader
        .gates
        .iter()
        .filter(|gate| gate.as_ref() != REPLACEMENT_GATE)
        .map(|gate| PodSchedulingGate {
            name: gate.to_string(),
        })
        .collect();
    let spec = json!({"schedulingGates": others});
    if leader.meta.annotation(annotation::POD_DELETION_COST) == COST_WHILE_GATED {
        json!({"metadata": {"annotations": {annotation::POD_DELETION_COST: null}}, "spec": spec})
    } else {
        json!({"spec": spec})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::pod;

    #[test]
    fn other_gates_are_preserved() {
        let gated = pod("x-0")
            .scheduling_gates(&["custom", REPLACEMENT_GATE, "another"])
            .build();
        assert_eq!(
            without_gate(&gated),
            json!({"spec": {"schedulingGates": [{"name": "custom"}, {"name": "another"}]}})
        );
    }

    #[test]
    fn deletion_cost_is_removed_unless_the_user_set_it() {
        let cost = |value: &str| {
            let gated = pod("x-0")
                .annotations(json!({annotation::POD_DELETION_COST: value}))
                .scheduling_gates(&[REPLACEMENT_GATE])
                .build();
            without_gate(&gated).get("metadata").cloned()
        };
        let removed = json!({"annotations": {annotation::POD_DELETION_COST: null}});
        assert_eq!(cost("-100"), Some(removed));
        assert_eq!(cost("-10"), None);
    }
}
