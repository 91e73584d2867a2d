//! The API operation of a step, and the conditions under which it takes effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::Requirement;
use super::events::Event;
use super::ownership::ExpectedController;
use crate::model::{Kind, Meta, Target, Uid};

/// One write, or a check that precedes one.
#[derive(Clone, Debug, PartialEq)]
pub enum Intent {
    /// POST. Unlike an apply, it cannot take over a foreign object of the same name.
    Create {
        /// The object to create.
        target: Target,
        /// The whole object.
        body: Arc<Value>,
        /// The check for an existing object, which is fetched with a GET.
        on_already_exists: OnAlreadyExists,
        /// Whether to convert the resulting `managedFields` entry to `Apply`. Otherwise a later
        /// apply could not remove the fields that the POST set.
        upgrade_managed_fields: bool,
    },
    /// POST with `dryRun=All`, which stores nothing.
    DryRun {
        /// The object to check.
        target: Target,
        /// Its whole body.
        body: Arc<Value>,
        /// The warning to record if the manager may not create the object. The step then succeeds,
        /// because that says nothing about the object.
        on_unauthorized: Box<Event>,
    },
    /// GET. If the requirement is not met, the step's failure event and error policy apply, but the
    /// reconcile is not retried.
    Verify {
        /// The object to read.
        target: Target,
        /// The condition that it must meet.
        requirement: Requirement,
    },
    /// Forced server-side apply. The UID keeps it from recreating a deleted object.
    Apply {
        /// The object to update.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the cache is known to reflect the last
        /// apply.
        resource_version: Option<Arc<str>>,
        /// The full configuration, without UID and resourceVersion.
        body: Arc<Value>,
        /// Whether the `managedFields` entry of the create must be converted to `Apply` first.
        upgrade_managed_fields: bool,
    },
    /// JSON merge patch.
    Patch {
        /// The object to patch.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the patch does not depend on other
        /// fields.
        resource_version: Option<Arc<str>>,
        /// The subresource to patch.
        subresource: Subresource,
        /// The patch, without UID and resourceVersion.
        body: Value,
    },
    /// Strategic merge patch that sets one pod condition and preserves those of the kubelet.
    SetCondition {
        /// The pod.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the condition does not depend on other
        /// fields.
        resource_version: Option<Arc<str>>,
        /// The whole condition.
        condition: Value,
    },
    /// DELETE. It counts as successful if the object is already deleted.
    Delete {
        /// The object to delete.
        target: Target,
        /// The UID precondition, which protects a replacement of the same name.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the deletion does not depend on the
        /// object's state.
        resource_version: Option<Arc<str>>,
        /// The propagation policy.
        propagation: Propagation,
        /// The grace period of a pod, or `None` for the one in its spec.
        grace_period_seconds: Option<u32>,
    },
}

impl Intent {
    /// Builds an empty patch, which changes nothing but fails if the cached object is stale.
    pub fn assert_unchanged(kind: Kind, meta: &Meta, subresource: Subresource) -> Self {
        Self::patch_subresource(kind, meta, subresource, Value::Object(Map::new()))
    }

    /// Builds a merge patch that fails if the object changed since it was read.
    pub fn patch_unchanged(kind: Kind, meta: &Meta, body: Value) -> Self {
        Self::patch_subresource(kind, meta, Subresource::None, body)
    }

    fn patch_subresource(kind: Kind, meta: &Meta, subresource: Subresource, body: Value) -> Self {
        Self::Patch {
            target: Target::new(kind, meta.key.clone()),
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            subresource,
            body,
        }
    }

    /// Builds a background deletion that fails if the object changed since it was read.
    pub fn delete_unchanged(kind: Kind, meta: &Meta) -> Self {
        Self::Delete {
            target: Target::new(kind, meta.key.clone()),
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            propagation: Propagation::Background,
            grace_period_seconds: None,
        }
    }

    /// Returns the object that the write addresses.
    pub fn target(&self) -> &Target {
        match self {
            Self::Create { target, .. }
            | Self::DryRun { target, .. }
            | Self::Verify { target, .. }
            | Self::Apply { target, .. }
            | Self::Patch { target, .. }
            | Self::SetCondition { target, .. }
            | Self::Delete { target, .. } => target,
        }
    }
}

/// The condition under which an existing object satisfies a create.
///
/// An earlier create may have succeeded without its response being received.
#[derive(Clone, Debug, PartialEq)]
pub enum OnAlreadyExists {
    /// Accepts an object with the expected controller.
    AcceptIfControlled {
        /// The expected controller.
        controller: ExpectedController,
        /// The error message for a foreign object.
        foreign: String,
    },
    /// Also accepts a headless Service that has no controller and the same selector.
    AcceptIfSelectorMatches {
        /// The expected controller.
        controller: ExpectedController,
        /// The desired selector.
        selector: BTreeMap<String, String>,
        /// The error message for a foreign object.
        foreign: String,
    },
    /// Accepts an object with the expected controller unless it is terminating.
    AcceptUnlessTerminating {
        /// The expected controller.
        controller: ExpectedController,
        /// The event for a foreign object. It replaces [`Step::on_failure`].
        foreign: Box<Event>,
    },
    /// Accepts a ControllerRevision with the expected controller and the same `data`.
    AcceptIfSameData {
        /// The expected controller.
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
    /// Its status.
    Status,
}
