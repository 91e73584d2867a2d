//! Builders for the group controller's writes. All have a UID precondition, because a replacement
//! can have the same name.

use serde_json::Value;

use crate::model::{Kind, Lws, Meta, Pod, StatefulSet, Target};
use crate::plan::{Intent, Propagation, Reason, Requirement, Step, Subresource};

/// Deletes a pod. Without `grace_period_seconds`, the one in its spec applies.
pub(super) fn delete_pod(
    pod: &Pod,
    propagation: Propagation,
    grace_period_seconds: Option<u32>,
) -> Intent {
    Intent::Delete {
        target: target(Kind::Pod, &pod.meta),
        uid: pod.meta.uid.clone(),
        resource_version: None,
        propagation,
        grace_period_seconds,
    }
}

/// Deletes a StatefulSet with foreground propagation, unless it has changed. It may have been
/// orphaned, or be orphaning its pods, which a second deletion would override.
pub(super) fn delete_stateful_set(sts: &StatefulSet, reason: Reason) -> Step {
    let intent = Intent::Delete {
        target: target(Kind::StatefulSet, &sts.meta),
        uid: sts.meta.uid.clone(),
        resource_version: Some(sts.meta.resource_version.clone()),
        propagation: Propagation::Foreground,
        grace_period_seconds: None,
    };
    Step::new(reason, intent)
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

/// Checks that the cached `failurePolicy` is current, before a write that it alone justifies. If it
/// is not, the watch event of the new policy triggers the next reconcile.
pub(super) fn verify_failure_policy(lws: &Lws) -> Step {
    let intent = Intent::Verify {
        target: target(Kind::LeaderWorkerSet, &lws.meta),
        requirement: Requirement::FailurePolicy {
            generation: lws.meta.generation,
            policy: lws.spec.failure_policy.clone().map(Box::new),
        },
    };
    Step::new(Reason::OwnerCheck, intent)
}

/// Patches an object regardless of its resourceVersion.
pub(super) fn patch(kind: Kind, meta: &Meta, body: Value, reason: Reason) -> Step {
    let intent = Intent::Patch {
        target: target(kind, meta),
        uid: meta.uid.clone(),
        resource_version: None,
        subresource: Subresource::None,
        body,
    };
    Step::new(reason, intent)
}

pub(super) fn pod(pod: &Pod) -> Target {
    target(Kind::Pod, &pod.meta)
}

fn target(kind: Kind, meta: &Meta) -> Target {
    Target::new(kind, meta.key.clone())
}
