//! Keeps the pods that reserve a node visible to the manager.
//!
//! The manager watches pods by their `leaderworkerset.sigs.k8s.io/name` label, and only it ends the
//! reservations of `capacityPolicy.holdNodesSeconds`. Without that label, a nominated pod would
//! block its node forever, and behind a finalizer it would not even count against a quota.

use lws_api::names::label;
use serde_json::Value;

/// Validates the update of a pod from `old` to `new`.
///
/// # Errors
/// Returns the message of the denial if the update changes the label of an unscheduled pod that is
/// nominated to a node, or of a placeholder, which is about to be.
pub fn validate(new: &Value, old: &Value) -> Result<(), String> {
    let is_set = |pointer: &str| {
        let text = old.pointer(pointer).and_then(Value::as_str);
        text.is_some_and(|text| !text.is_empty())
    };
    let Some(name) = name_label(old) else {
        return Ok(());
    };
    let reserves_a_node =
        !is_set("/spec/nodeName") && (name.is_empty() || is_set("/status/nominatedNodeName"));
    if reserves_a_node && name_label(new) != Some(name) {
        return Err(format!(
            "metadata.labels[{}]: Forbidden: cannot be changed while the pod reserves a node",
            label::NAME
        ));
    }
    Ok(())
}

fn name_label(pod: &Value) -> Option<&str> {
    pod.pointer("/metadata/labels")?.get(label::NAME)?.as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn label_of_a_pod_that_reserves_a_node_cannot_change() {
        let pod = |name: Option<&str>, node: &str, nominated: &str| {
            json!({
                "metadata": {"labels": {label::NAME: name}},
                "spec": {"nodeName": node},
                "status": {"nominatedNodeName": nominated},
            })
        };
        for (from, to, node, nominated, is_allowed) in [
            (Some("llm"), None, "", "a", false),
            (Some(""), None, "", "", false),
            (Some(""), Some("llm"), "", "", false),
            (Some("llm"), Some("llm"), "", "a", true),
            (Some("llm"), None, "", "", true),
            (Some("llm"), None, "a", "a", true),
            (None, Some("llm"), "", "a", true),
        ] {
            let (old, new) = (pod(from, node, nominated), pod(to, node, nominated));
            assert_eq!(validate(&new, &old).is_ok(), is_allowed, "{old} to {new}");
        }
    }
}
