//! Removes the scheduling gate that blocks a leader until its group can start.

use k8s_openapi::api::core::v1::{
    NodeSelectorRequirement, PodSchedulingGate, PreferredSchedulingTerm,
};
use lws_api::names::{REPLACEMENT_GATE, annotation};
use lws_model::{Kind, Pod};
use serde_json::{Value, json};

use crate::{Intent, Reason, Step};

/// The pod deletion cost of a leader that has the scheduling gate. It makes a ReplicaSet remove
/// those leaders first when it scales down.
pub const COST_WHILE_GATED: &str = "-100";

/// The event reason for a leader that keeps its scheduling gate until a terminating group is gone.
pub const DEFERRED: &str = "GroupReplacementDeferred";
/// The event reason for a leader that waits behind its scheduling gate in the normal course of
/// events, other than for a terminating group.
pub const WAITING: &str = "GroupWaiting";

/// The weight of the preferred node affinity term that steers a leader away from topology domains
/// that were too small for its group. It is half the weight of `avoidNodes`, so that avoiding a
/// faulty node still counts for more than a node that has the image cached.
const OTHER_DOMAINS_WEIGHT: i32 = 50;

/// Builds the step that removes the leader's scheduling gate and its pod deletion cost. The patch
/// replaces the whole list of gates, so it needs a resourceVersion precondition.
///
/// Node affinity is immutable once the gate is gone. So the same patch makes the leader avoid nodes
/// whose label `topology` has one of the `avoided` values.
pub fn remove_gate(leader: &Pod, topology: Option<&str>, avoided: &[String]) -> Step {
    let mut patch = without_gate(leader);
    if let Some(key) = topology
        && let Some(affinity) = avoiding(leader, key, avoided)
    {
        json_patch::merge(&mut patch, &json!({"spec": {"affinity": affinity}}));
    }
    let intent = Intent::patch_unchanged(Kind::Pod, &leader.meta, patch);
    Step::new(Reason::GateRemoved, intent)
}

/// Returns the merge patch of `spec.affinity` that makes a leader avoid `domains`, the topology
/// domains that were too small for its group.
///
/// The leader's other preferred node affinity terms may favor those domains, so the group would
/// keep returning there. The patch therefore adds a `NotIn` for the domains to every term, which
/// gives their nodes a score of 0.
// Test: `domain_that_was_too_small_meets_no_preference_of_the_replacement`.
fn avoiding(leader: &Pod, key: &str, domains: &[String]) -> Option<Value> {
    if domains.is_empty() {
        return None;
    }
    let mut terms: Vec<PreferredSchedulingTerm> =
        serde_json::from_str(leader.node_preferences.as_deref()?).ok()?;
    terms.push(PreferredSchedulingTerm {
        weight: OTHER_DOMAINS_WEIGHT,
        ..Default::default()
    });
    for term in &mut terms {
        let expressions = term.preference.match_expressions.get_or_insert_default();
        expressions.push(NodeSelectorRequirement {
            key: key.to_owned(),
            operator: "NotIn".to_owned(),
            values: Some(domains.to_vec()),
        });
    }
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
    use lws_fixtures::pod;

    use super::*;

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
