//! Deletes an extra group whose nodes another group needs.

use lws_model::{Group, Lws, Pod};
use lws_plan::{Intent, OnError, Propagation, Reason, Step};

use crate::removal::Removal;

/// Builds the steps that delete an extra group, so that it releases its nodes.
///
/// The group has no requests to finish, and a drain may be waiting for its nodes. So its pods get
/// the short grace period of a crashed group.
// Test: `extra_group_is_deleted_with_a_short_grace_period`.
pub fn release(lws: &Lws, group: &Group) -> Vec<Step> {
    let policy = lws.spec.failure_policy.clone().unwrap_or_default();
    let seconds = policy.crash_grace_period_seconds().map(i32::unsigned_abs);
    let shortened = |pod: &Pod| seconds.filter(|it| *it < pod.grace_period_seconds);
    let removal = Removal::ExtraGroup(group.least_advanced());
    let mut steps = removal.guards(lws);
    // Delete the workers first, or the garbage collector would give them their full grace period.
    for worker in group.workers.iter().filter(|it| shortened(it).is_some()) {
        let delete = Intent::delete_pod(worker, Propagation::Background, seconds);
        steps.push(Step::new(Reason::GroupReclaimed, delete));
    }
    steps.extend(removal.deletions(lws, &[&group.leader], shortened(&group.leader)));
    let steps = steps.into_iter();
    Vec::from_iter(steps.map(|step| step.on_error(OnError::SkipToStatus)))
}
