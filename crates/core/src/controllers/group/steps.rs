//! Builders for the writes that several parts of the group controller share.

use serde_json::Value;

use crate::model::{Kind, Lws, Meta, Pod, StatefulSet, Target};
use crate::plan::{Intent, Precondition, Propagation, Reason, Step, Subresource};

/// Deletes a worker StatefulSet with foreground propagation, unless it has changed. It may have
/// been orphaned, or be orphaning its pods, which a second deletion would override. The deletion is
/// reported on `lws`, unless that set is gone.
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

/// Patches a LeaderWorkerSet unless it has changed. All groups share the annotation with the
/// restart counts.
pub(super) fn patch_lws(lws: &Lws, body: Value, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, &lws.meta, body);
    Step::new(reason, intent)
}

/// Checks that a pod that is cached as unready has not changed since.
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
