//! Events about the steps of an Ordinal rollout. Those that upstream (kubernetes-sigs/lws) also
//! emits keep its exact wording.

use lws_model::Lws;
use lws_plan::events::{Action, Event, Reference};

use super::rollout::{RolloutStep, StsState};

/// Builds the event that lists the groups that a lowered partition updates. Returns `None` if the
/// partition is not lowered.
pub(super) fn updating(
    lws: &Lws,
    current: StsState,
    new: RolloutStep,
    revision: Reference,
) -> Option<Event> {
    if new.partition >= current.partition {
        return None;
    }
    let last = current.partition - 1;
    let message = if new.partition == last {
        format!("Updating replica {last}")
    } else {
        format!("Updating replicas {} to {last} (inclusive)", new.partition)
    };
    Some(Event::normal(lws, "GroupsUpdating", Action::Update, message).related(revision))
}

/// Reports the groups that a lower replica count removes. As in upstream, the message calls them
/// surge replicas even in an ordinary scale-down.
pub(super) fn scaling_down(lws: &Lws, current: StsState, new: RolloutStep) -> Option<Event> {
    let name = &lws.key().name;
    if new.replicas >= current.replicas {
        return None;
    }
    let last = current.replicas - 1;
    let message = if new.replicas == last {
        format!("deleting surge replica {name}-{last}")
    } else {
        format!(
            "deleting surge replicas from {name}-{} to {name}-{last}",
            new.replicas
        )
    };
    Some(Event::normal(
        lws,
        "GroupsProgressing",
        Action::Delete,
        message,
    ))
}
