//! The API operation of a step, and the conditions under which it takes effect.

use std::sync::Arc;

use lws_model::{Kind, Meta, Pod, Target, Uid};
use serde_json::{Map, Value};

use super::Requirement;
use super::dropped_fields::ExpectedTemplate;
use super::events::Event;
use super::expected_controller::ExpectedController;
use super::quota::GroupUsage;

/// The API operation of one step: a write, or a check that precedes one. It can take several
/// requests.
#[derive(Clone, Debug, PartialEq)]
pub enum Intent {
    /// Creates an object with a POST. Unlike an apply, this cannot take over someone else's object
    /// of the same name.
    Create {
        /// The object to create.
        target: Target,
        /// The complete manifest, including its owner reference.
        body: Arc<Value>,
        /// Decides whether to accept an object that already has the name.
        on_already_exists: OnAlreadyExists,
        /// Whether to convert the resulting `managedFields` entry to `Apply`. Otherwise a later
        /// apply could not remove the fields that the POST set.
        upgrade_managed_fields: bool,
    },
    /// POST with `dryRun=All`, which stores nothing.
    DryRun {
        /// The object to check.
        target: Target,
        /// The complete manifest.
        body: Arc<Value>,
        /// The warning to record if lws lacks the permission to create the object. The step still
        /// succeeds, because a missing permission does not mean that the object is invalid.
        on_unauthorized: Box<Event>,
        /// For a StatefulSet or Deployment: the pod template that was sent, and the warning to
        /// record if the API server drops one of its fields.
        on_dropped: Option<Arc<(ExpectedTemplate, Event)>>,
        /// For a pod: the same pod from the running template. If an admission policy denies both
        /// alike, that counts as a missing permission, and says nothing about the new template.
        running: Option<Arc<Value>>,
    },
    /// Lists the ResourceQuotas of a namespace. The step fails like a rejected dry run if one group
    /// alone exceeds a hard limit. It succeeds if lws lacks the permission to list quotas.
    CheckQuotas {
        /// The leader of the group.
        target: Target,
        /// The usage of the whole group.
        usage: GroupUsage,
    },
    /// Checks a [`Requirement`] against the API server, bypassing the cache. If it is not met, the
    /// step's failure event and error policy apply, but the reconcile is not retried.
    Verify {
        /// The object to read.
        target: Target,
        /// The condition that the object must meet.
        requirement: Requirement,
    },
    /// A forced server-side apply. It includes the UID, so that it cannot recreate a deleted
    /// object.
    Apply {
        /// The object to update.
        target: Target,
        /// The UID and resourceVersion that the stored object must have. The resourceVersion can be
        /// omitted if the cache is known to contain lws's previous apply.
        precondition: Precondition,
        /// The full configuration, without UID and resourceVersion.
        body: Arc<Value>,
        /// Whether to first take over the fields that were set when the object was created, so that
        /// this apply can remove them.
        upgrade_managed_fields: bool,
    },
    /// JSON merge patch.
    Patch {
        /// The object to patch.
        target: Target,
        /// The UID and resourceVersion that the stored object must have.
        precondition: Precondition,
        /// The subresource to patch.
        subresource: Subresource,
        /// The patch, without UID and resourceVersion.
        body: Value,
    },
    /// Strategic merge patch that sets one pod condition and preserves those of the kubelet.
    SetCondition {
        /// The pod whose condition is set.
        target: Target,
        /// The UID and resourceVersion that the stored pod must have.
        precondition: Precondition,
        /// The pod condition to set, with all its fields.
        condition: Value,
    },
    /// DELETE. It counts as successful if the object is already deleted.
    Delete {
        /// The object to delete.
        target: Target,
        /// The UID and resourceVersion that the stored object must have.
        precondition: Precondition,
        /// The propagation policy.
        propagation: Propagation,
        /// The grace period of a pod, or `None` for the one in its spec.
        grace_period_seconds: Option<u32>,
    },
    /// Evicts a pod, unless a PodDisruptionBudget refuses.
    Evict {
        /// The pod.
        target: Target,
        /// The UID precondition.
        uid: Uid,
    },
}

impl Intent {
    /// Builds a create for an object that lws never updates with server-side apply.
    pub fn create(target: Target, body: Value, on_already_exists: OnAlreadyExists) -> Self {
        Self::Create {
            target,
            body: Arc::new(body),
            on_already_exists,
            upgrade_managed_fields: false,
        }
    }

    /// Builds a create for an object that lws later updates with [server-side apply](Self::apply).
    pub fn create_for_apply(
        target: Target,
        body: Value,
        on_already_exists: OnAlreadyExists,
    ) -> Self {
        Self::Create {
            target,
            body: Arc::new(body),
            on_already_exists,
            upgrade_managed_fields: true,
        }
    }

    /// Builds a dry run, which checks that the API server would create `body`. If lws lacks the
    /// permission to create it, the event `on_unauthorized` is recorded.
    pub fn dry_run(
        target: Target,
        body: Value,
        on_unauthorized: Event,
        on_dropped: Option<(ExpectedTemplate, Event)>,
        running: Option<Value>,
    ) -> Self {
        Self::DryRun {
            target,
            body: Arc::new(body),
            on_unauthorized: Box::new(on_unauthorized),
            on_dropped: on_dropped.map(Arc::new),
            running: running.map(Arc::new),
        }
    }

    /// Builds the check that the object on the API server meets `requirement`.
    pub fn verify(target: Target, requirement: Requirement) -> Self {
        Self::Verify {
            target,
            requirement,
        }
    }

    /// Builds a server-side apply. With `upgrade_managed_fields`, it first takes over the fields
    /// that were set when the object was created.
    pub fn apply(
        target: Target,
        precondition: Precondition,
        body: Value,
        upgrade_managed_fields: bool,
    ) -> Self {
        Self::Apply {
            target,
            precondition,
            body: Arc::new(body),
            upgrade_managed_fields,
        }
    }

    /// Builds a merge patch of the metadata or spec.
    pub fn patch(target: Target, precondition: Precondition, body: Value) -> Self {
        Self::Patch {
            target,
            precondition,
            subresource: Subresource::None,
            body,
        }
    }

    /// Builds a merge patch of the status subresource.
    pub fn patch_status(target: Target, precondition: Precondition, body: Value) -> Self {
        Self::Patch {
            target,
            precondition,
            subresource: Subresource::Status,
            body,
        }
    }

    /// Builds a merge patch that fails if the object changed since it was read.
    pub fn patch_unchanged(kind: Kind, meta: &Meta, body: Value) -> Self {
        Self::patch(Target::of(kind, meta), Precondition::unchanged(meta), body)
    }

    /// Builds an empty patch, which changes nothing but fails if the cached object is stale.
    pub fn assert_unchanged(kind: Kind, meta: &Meta, subresource: Subresource) -> Self {
        Self::Patch {
            target: Target::of(kind, meta),
            precondition: Precondition::unchanged(meta),
            subresource,
            body: Value::Object(Map::new()),
        }
    }

    /// Builds the patch that sets one condition of a pod.
    pub fn set_condition(target: Target, precondition: Precondition, condition: Value) -> Self {
        Self::SetCondition {
            target,
            precondition,
            condition,
        }
    }

    /// Builds a deletion with the default grace period of the object.
    pub fn delete(target: Target, precondition: Precondition, propagation: Propagation) -> Self {
        Self::Delete {
            target,
            precondition,
            propagation,
            grace_period_seconds: None,
        }
    }

    /// Builds a background deletion that fails if the object changed since it was read.
    pub fn delete_unchanged(kind: Kind, meta: &Meta) -> Self {
        Self::delete(
            Target::of(kind, meta),
            Precondition::unchanged(meta),
            Propagation::Background,
        )
    }

    /// Builds the deletion of a pod, with only a UID precondition. If `grace_period_seconds` is
    /// `None`, the pod's own grace period applies.
    pub fn delete_pod(
        pod: &Pod,
        propagation: Propagation,
        grace_period_seconds: Option<u32>,
    ) -> Self {
        Self::Delete {
            target: Target::of(Kind::Pod, &pod.meta),
            precondition: Precondition::same_object(&pod.meta),
            propagation,
            grace_period_seconds,
        }
    }

    /// Returns the object that the write addresses.
    pub fn target(&self) -> &Target {
        match self {
            Self::Create { target, .. }
            | Self::CheckQuotas { target, .. }
            | Self::DryRun { target, .. }
            | Self::Verify { target, .. }
            | Self::Apply { target, .. }
            | Self::Patch { target, .. }
            | Self::SetCondition { target, .. }
            | Self::Evict { target, .. }
            | Self::Delete { target, .. } => target,
        }
    }
}

/// The UID and resourceVersion that the stored object must have for a write to take effect. If they
/// differ, the API server responds with a conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Precondition {
    /// The required UID. Every write has one, so that it cannot affect a later object of the same
    /// name.
    pub uid: Uid,
    /// The required resourceVersion, or `None` if any version will do.
    pub resource_version: Option<Arc<str>>,
}

impl Precondition {
    /// Requires only the UID of the object that was read. Use this for a write that stays correct
    /// even if the object has changed since.
    pub fn same_object(meta: &Meta) -> Self {
        Self {
            uid: meta.uid.clone(),
            resource_version: None,
        }
    }

    /// Requires the UID and resourceVersion of the object that was read. Use this for a write that
    /// depends on the object's state, because the cache may be stale.
    pub fn unchanged(meta: &Meta) -> Self {
        Self::unchanged_since(meta, meta.resource_version.clone())
    }

    /// Requires the object at `resource_version`. Use this after an earlier write to the object in
    /// the same reconcile, because the cached version would conflict.
    pub fn unchanged_since(meta: &Meta, resource_version: Arc<str>) -> Self {
        Self {
            uid: meta.uid.clone(),
            resource_version: Some(resource_version),
        }
    }

    /// Returns whether an object with the metadata `meta` meets the precondition.
    pub(super) fn is_met_by(&self, meta: &Meta) -> bool {
        meta.uid == self.uid
            && self
                .resource_version
                .as_ref()
                .is_none_or(|version| *version == meta.resource_version)
    }
}

/// Decides whether a create that fails with `AlreadyExists` accepts the existing object.
///
/// For example, an earlier create may have succeeded although its response was lost.
#[derive(Clone, Debug, PartialEq)]
pub enum OnAlreadyExists {
    /// Accepts an object with the expected controller.
    AcceptIfControlled {
        /// The owner that the existing object must have.
        controller: ExpectedController,
        /// The error message if the existing object belongs to someone else.
        foreign: String,
    },
    /// Accepts an object with the expected controller unless it is terminating.
    AcceptUnlessTerminating {
        /// The owner that the existing object must have.
        controller: ExpectedController,
        /// The event to record if the existing object belongs to someone else. It replaces
        /// [`Step::on_failure`](super::Step::on_failure).
        foreign: Box<Event>,
    },
    /// Accepts the existing object, whoever owns it, and leaves the ownership check to the next
    /// reconcile. Use this only for a kind that is watched without a label selector, so that the
    /// cache is sure to show the object.
    AcceptAny,
    /// Accepts a ControllerRevision with the expected controller and the same `data`.
    AcceptIfSameData {
        /// The owner that the existing object must have.
        controller: ExpectedController,
    },
}

/// The propagation policy of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::IntoStaticStr)]
pub enum Propagation {
    /// Dependents are collected after the object is gone.
    Background,
    /// The object remains until its blocking dependents are deleted.
    Foreground,
}

/// The part of an object that a patch addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subresource {
    /// The object itself.
    None,
    /// The status subresource.
    Status,
}
