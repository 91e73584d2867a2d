//! Denies updates that would change immutable fields of the Workload, such as its [`Level`].

use lws_api::messages;
use lws_api::scheduling::Scheduling;
use lws_model::{ErrorList, Level};

use super::PATH;
use super::templates::common_priority_class;
use crate::set::lws::view::{LwsView, TEMPLATE_PATH};

pub(super) fn check(
    new: &LwsView<'_>,
    old: &LwsView<'_>,
    scheduling: &Scheduling,
    errors: &mut ErrorList,
) {
    let Some(previous) = &old.spec.scheduling else {
        return errors.forbidden(PATH, "cannot be added to an existing LeaderWorkerSet");
    };
    let is_same_level = Level::from_spec(previous) == Level::from_spec(scheduling);
    if !is_same_level {
        errors.forbidden(
            PATH,
            "cannot switch the active scheduling level after creation",
        );
    }
    if let (Some(new), Some(old)) = (common_priority_class(new), common_priority_class(old))
        && new != old
    {
        let detail = "priorityClassName is immutable while spec.scheduling is set";
        errors.forbidden(TEMPLATE_PATH, detail);
    }
    if is_same_level && without_counts(scheduling) != without_counts(previous) {
        errors.invalid(PATH, scheduling, messages::IMMUTABLE);
    }
}

/// Clears `minCount`, which is mutable because it must follow the group size.
fn without_counts(scheduling: &Scheduling) -> Scheduling {
    let mut scheduling = scheduling.clone();
    let gangs = scheduling
        .replica
        .iter_mut()
        .flat_map(|replica| [&mut replica.leader, &mut replica.worker])
        .filter_map(|role| role.as_mut()?.scheduling_policy.as_mut()?.gang.as_mut());
    for gang in gangs {
        gang.min_count = None;
    }
    scheduling
}
