//! Converts the result of a child's sub-role sync into a slice action.

use super::{Act, Child, Fault};
use crate::controllers::disaggregatedset::sub_roles::{Ask, Move, Synced, sync};

/// The result of syncing one child.
pub(super) enum Routed {
    /// The child neither has nor needs sub-roles.
    Undivided,
    /// Labels and counts match the request.
    Settled,
    /// The sync is in progress, with an action unless it has to wait.
    Waits(Option<Act>),
    /// The sub-role annotations are invalid.
    Faulty(Fault),
}

/// Plans the next sub-role change of `child`.
pub(super) fn route(child: &Child, ask: &Ask, is_told: bool) -> Routed {
    let synced = match &child.routing {
        None => return Routed::Undivided,
        // The groups' labels are unknown or stale.
        Some(_) if child.ready.is_none() => return Routed::Waits(None),
        Some(Ok(routing)) => sync(routing, ask),
        Some(Err(error)) => Err(*error),
    };
    match synced {
        Ok(Synced::Undivided) => Routed::Undivided,
        Ok(Synced::Settled) => Routed::Settled,
        Ok(Synced::Waits(step)) => {
            let is_empty = step == Move::default();
            Routed::Waits((!is_empty).then(|| Act::Route {
                child: child.name.clone(),
                step,
                is_told,
            }))
        }
        Err(error) => Routed::Faulty(Fault::Counts {
            child: child.name.clone(),
            error,
        }),
    }
}
