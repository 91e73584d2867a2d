//! Exclusive placement: workers run in the topology domain of their leader.

use super::obstacle::Obstacle;
use crate::controllers::group::context::GroupContext;
use crate::plan::PlanError;

/// Returns the key and value of the workers' node selector, or `None` without a placement policy.
///
/// Fails until the leader is bound to a node with that label. An empty value counts as missing,
/// because it identifies no domain.
pub(super) fn topology<'a>(
    group: &'a GroupContext<'_>,
) -> Result<Option<(&'a str, &'a str)>, Obstacle> {
    let Some(key) = group.spec.group_topology() else {
        return Ok(None);
    };
    if group.leader.node.is_empty() {
        return Err(Obstacle::Pending);
    }
    let Some(node) = &group.snapshot.node else {
        let message = format!("getting node {:?}: not found", group.leader.node);
        return Err(Obstacle::Error(PlanError::new(message)));
    };
    let value = node.meta.label(key);
    if value.is_empty() {
        let message = format!("node does not have topology label: {key}");
        return Err(Obstacle::Error(PlanError::new(message)));
    }
    Ok(Some((key, value)))
}
