//! Builders for the writes that several parts of the group controller share.

use lws_model::{Kind, Lws, Meta, Pod, StatefulSet, Target};
use lws_plan::{Intent, Precondition, Propagation, Reason, Step, Subresource};
use serde_json::Value;

/// Deletes a worker StatefulSet with foreground propagation, and reports that in an event on `lws`.
/// The StatefulSet must be unchanged, so that a stale cache cannot make lws override a user's
/// deletion with `--cascade=orphan`.
pub(super) fn delete_stateful_set(lws: Option<&Lws>, sts: &StatefulSet, reason: Reason) -> Step {
    let intent = Intent::delete(
        Target::of(Kind::StatefulSet, &sts.meta),
        Precondition::unchanged(&sts.meta),
        Propagation::Foreground,
    );
    let step = Step::new(reason, intent);
    let Some(lws) = lws else {
        return step;
    };
    let cause = match reason {
        Reason::ParallelTermination => "its leader terminates and podTerminationPolicy is Parallel",
        Reason::LeaderStuck => "its leader is stuck terminating, or its group has lost a node",
        Reason::PodRejected => "a kubelet has rejected a pod of its group",
        _ => "its leader has exited",
    };
    step.report_deletion(lws, "WorkersDeleted", cause)
}

/// Patches a pod unless it has changed. A merge patch replaces whole lists, so a stale one could
/// drop the finalizers of other controllers.
pub(super) fn patch_pod(pod: &Pod, body: Value, reason: Reason) -> Step {
    Step::new(reason, Intent::patch_unchanged(Kind::Pod, &pod.meta, body))
}

/// Patches a LeaderWorkerSet unless it has changed. All groups store their restart counts in one
/// annotation, so a stale patch could overwrite another group's count.
pub(super) fn patch_lws(lws: &Lws, body: Value, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, &lws.meta, body);
    Step::new(reason, intent)
}

/// Builds the step that asks the API server whether an unready pod still has its cached
/// resourceVersion.
pub(super) fn verify_unready(pod: &Pod) -> Step {
    let intent = Intent::assert_unchanged(Kind::Pod, &pod.meta, Subresource::None);
    Step::new(Reason::WorkersUnready, intent)
}

/// Patches an object regardless of its resourceVersion.
pub(super) fn patch(kind: Kind, meta: &Meta, body: Value, reason: Reason) -> Step {
    let intent = Intent::patch(
        Target::of(kind, meta),
        Precondition::same_object(meta),
        body,
    );
    Step::new(reason, intent)
}
