//! Conditions that are checked against the API server before a write to another object.

use std::sync::Arc;

use lws_api::failure::FailurePolicy;
use lws_model::json::list_at;
use lws_model::{Node, NodeState, wire};
use serde::Deserialize;
use serde_json::Value;

/// A condition that an object must meet on the API server, and not only in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// The object does not exist.
    Absent,
    /// The Node is still in the state that the cache shows.
    NodeState(NodeState),
    /// The PersistentVolumeClaim exists, and all its access modes allow several nodes.
    SharedClaim,
    /// No pod is labeled with the name of the ComputeDomain. The checked object is the list of pods
    /// with that label.
    NoPodInDomain,
    /// Among the pods without a ComputeDomain label, none has a claim from this
    /// ResourceClaimTemplate. This is checked on each page of a LIST of those pods.
    NoClaimFrom(Arc<str>),
    /// The LeaderWorkerSet still has the `failurePolicy` that the cache shows. Other changes, such
    /// as those of an autoscaler, do not matter.
    FailurePolicy {
        /// The cached generation of the set. If it is still current, the policy has not changed.
        generation: i64,
        /// The cached policy, which is compared if the generation has changed.
        policy: Option<Box<FailurePolicy>>,
    },
}

impl Requirement {
    /// Returns whether `object` meets the requirement. `None` is an object that does not exist.
    pub fn is_met_by(&self, object: Option<&Value>) -> bool {
        let Some(object) = object else {
            return matches!(self, Self::Absent | Self::NodeState(NodeState::Deleted));
        };
        match self {
            Self::Absent => false,
            Self::NodeState(state) => wire::WireNode::deserialize(object)
                .is_ok_and(|node| Node::from(node).state == *state),
            Self::SharedClaim => {
                let modes = object
                    .pointer("/spec/accessModes")
                    .and_then(Value::as_array);
                let is_shared = |mode: &Value| mode == "ReadWriteMany" || mode == "ReadOnlyMany";
                modes.is_some_and(|modes| modes.iter().all(is_shared))
            }
            Self::NoPodInDomain => object.pointer("/items/0").is_none(),
            Self::NoClaimFrom(template) => list_at(object, "/items")
                .iter()
                .flat_map(|pod| list_at(pod, "/spec/resourceClaims"))
                .filter_map(|claim| claim.get("resourceClaimTemplateName")?.as_str())
                .all(|name| name != &**template),
            Self::FailurePolicy { generation, policy } => {
                if object.pointer("/metadata/generation") == Some(&Value::from(*generation)) {
                    return true;
                }
                let live = object
                    .pointer("/spec/failurePolicy")
                    .unwrap_or(&Value::Null);
                Option::deserialize(live).is_ok_and(|live: Option<_>| live == *policy)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn claim_is_shared_only_without_a_read_write_once_access_mode() {
        for (modes, expected) in [
            (json!(["ReadWriteMany"]), true),
            (json!(["ReadOnlyMany"]), true),
            (json!(["ReadWriteOnce"]), false),
            (json!(["ReadWriteOncePod"]), false),
            (json!(["ReadOnlyMany", "ReadWriteOnce"]), false),
            (json!(null), false),
        ] {
            let claim = json!({"spec": {"accessModes": modes}});
            assert_eq!(
                Requirement::SharedClaim.is_met_by(Some(&claim)),
                expected,
                "{modes}"
            );
        }
        assert!(!Requirement::SharedClaim.is_met_by(None));
    }
}
