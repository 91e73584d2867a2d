//! The priority class of a group. Volcano preempts by the priority of the PodGroup, whatever the
//! priority of its pods.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_cache::PriorityClasses;
use lws_model::ObjectKey;
use lws_resources::group_size;

/// Returns the priority class of the group's highest-priority pod, because losing any pod stops the
/// group. If a PriorityClass is not cached, returns the [`provisional_class`].
pub(super) fn priority_class<'a>(
    spec: &'a LeaderWorkerSetSpec,
    classes: &PriorityClasses,
) -> Option<&'a str> {
    let group = &spec.leader_worker_template;
    let leader = group.leader_template().priority_class_name();
    if group_size(spec) < 2 {
        return leader;
    }
    let worker = group.worker_template.priority_class_name();
    match (priority(leader, classes), priority(worker, classes)) {
        (Some(of_leader), Some(of_worker)) if of_worker > of_leader => worker,
        (Some(_), Some(_)) => leader,
        (None, _) | (_, None) => provisional_class(spec),
    }
}

/// Returns the leader's priority class, or else the workers'. This is the fallback if lws cannot
/// tell which class is higher, because a PriorityClass does not exist yet or lws may not list
/// PriorityClasses.
pub(super) fn provisional_class(spec: &LeaderWorkerSetSpec) -> Option<&str> {
    let group = &spec.leader_worker_template;
    let leader = group.leader_template().priority_class_name();
    leader.or_else(|| group.worker_template.priority_class_name())
}

/// Returns the priority that the API server gives a pod of this class, or `None` if it is unknown.
fn priority(name: Option<&str>, classes: &PriorityClasses) -> Option<i32> {
    if let Some(name) = name {
        return Some(classes.get(&ObjectKey::new("", name))?.value);
    }
    let defaults = classes.values().filter(|class| class.is_global_default);
    Some(defaults.map(|class| class.value).min().unwrap_or(0))
}
