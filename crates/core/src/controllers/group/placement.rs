//! Exclusive placement: workers run in the topology domain of their leader.

use std::ops::ControlFlow;

use super::{Group, error};
use crate::plan::Plan;

/// Returns the key and value of the workers' node selector, or `None` without a placement policy.
///
/// Returns `Break` until the leader is bound to a node with that label. An empty value counts as
/// missing, because it identifies no domain.
pub(super) fn topology<'a>(
    group: &'a Group<'_>,
    plan: &mut Plan,
) -> ControlFlow<(), Option<(&'a str, &'a str)>> {
    let Some(key) = group.spec.group_topology() else {
        return ControlFlow::Continue(None);
    };
    if group.leader.node.is_empty() {
        return ControlFlow::Break(());
    }
    let Some(node) = &group.snapshot.node else {
        plan.errors.push(error(format!(
            "getting node {:?}: not found",
            group.leader.node
        )));
        return ControlFlow::Break(());
    };
    match node.meta.label(key) {
        "" => {
            plan.errors
                .push(error(format!("node does not have topology label: {key}")));
            ControlFlow::Break(())
        }
        value => ControlFlow::Continue(Some((key, value))),
    }
}
