//! Deletes a group that lacks nodes or pods, for a [reservation](super::reservation).

use crate::model::{Kind, Lws, ObjectKey, Pod, Target};
use crate::plan::events::{Action, Event};
use crate::plan::{Intent, Precondition, Propagation, Reason, Requirement, Step};

/// Builds the check that the member `unplaced` is still missing or has no node, and the deletion of
/// the leader and, at the same time, its workers. `note` is that of the event.
///
/// The caller chooses what a failure skips. That must include the deletion.
pub(super) fn steps(lws: &Lws, leader: &Pod, unplaced: &ObjectKey, note: String) -> [Step; 2] {
    // With stale pods in the cache, the group may in fact be ready.
    let member = Target::new(Kind::Pod, unplaced.clone());
    let is_unbound = Intent::verify(member, Requirement::Unbound);
    let delete = Intent::delete(
        Target::of(Kind::Pod, &leader.meta),
        Precondition::unchanged(&leader.meta),
        Propagation::Foreground,
    );
    let event = Event::normal(lws, "GroupDisplaced", Action::Delete, note).related(leader);
    [
        Step::new(Reason::GroupDisplaced, is_unbound),
        Step::new(Reason::GroupDisplaced, delete).event_on_success(event),
    ]
}
