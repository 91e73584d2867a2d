//! Cluster-independent requests. UIDs and resource versions are resolved when a request is sent.

use std::fmt;

use serde_json::{Value, json};
use strum::IntoEnumIterator;

use super::mask;
use crate::apiserver::{Cascade, Kind};

/// A UID that no object has.
pub const UNKNOWN_UID: &str = "00000000-0000-0000-0000-000000000000";
/// A version that no object has.
pub const UNKNOWN_VERSION: &str = "9223372036854775807";

/// A sequence of requests generated from a seed.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The value from which `generator` reproduces the requests.
    pub seed: u64,
    /// The name of the generator.
    pub generator: &'static str,
    /// True if the manager must run.
    pub needs_manager: bool,
    /// The requests, in order.
    pub operations: Vec<Operation>,
}

/// The kind and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    /// Kind.
    pub kind: Kind,
    /// Name.
    pub name: String,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}

/// The value to send as a UID or resourceVersion precondition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// No precondition.
    Absent,
    /// The object's current value, if it exists.
    Matching,
    /// A value that does not match.
    Mismatched,
}

impl Precondition {
    /// Returns the value to send, given the object's current value.
    pub fn value(self, live: Option<&str>, wrong: &str) -> Option<String> {
        match self {
            Self::Absent => None,
            Self::Matching => Some(live.unwrap_or(wrong).to_owned()),
            Self::Mismatched => Some(wrong.to_owned()),
        }
    }
}

/// One request.
#[derive(Clone, Debug)]
pub enum Operation {
    /// POST.
    Create(ObjectName, Value),
    /// POST with the name as `generateName`.
    Generate(ObjectName, Value),
    /// Forced server-side apply with a UID, as the manager sends it.
    Apply(ObjectName, Precondition, Value),
    /// Merge patch of the object with UID and resourceVersion preconditions.
    Patch(ObjectName, Precondition, Precondition, Value),
    /// Merge patch of its status, with the same preconditions.
    PatchStatus(ObjectName, Precondition, Precondition, Value),
    /// Merge patch of its scale subresource.
    Scale(ObjectName, i64),
    /// DELETE with UID and resourceVersion preconditions, propagation policy and grace period.
    Delete(
        ObjectName,
        Precondition,
        Precondition,
        Option<Cascade>,
        Option<i64>,
    ),
}

impl Operation {
    /// Returns the target object.
    pub fn target(&self) -> &ObjectName {
        match self {
            Self::Create(target, ..)
            | Self::Generate(target, ..)
            | Self::Apply(target, ..)
            | Self::Patch(target, ..)
            | Self::PatchStatus(target, ..)
            | Self::Scale(target, ..)
            | Self::Delete(target, ..) => target,
        }
    }

    /// Returns whether a successful request changed a compared field.
    ///
    /// Generated objects and deletions always count, because their result cannot be read reliably.
    pub fn is_changed(&self, before: Option<&Value>, after: Option<&Value>) -> bool {
        let visible = |object: Option<&Value>| {
            let mut object = object.cloned().unwrap_or_default();
            mask::apply(self.target().kind, &mut object);
            object
        };
        matches!(self, Self::Generate(..) | Self::Delete(..)) || visible(before) != visible(after)
    }

    /// Builds the request body, resolving preconditions and the UIDs of owners.
    pub fn body(
        &self,
        live: Option<&Value>,
        owner: impl Fn(&ObjectName) -> Option<String>,
    ) -> Value {
        let text = |pointer: &str| {
            live.and_then(|o| o.pointer(pointer))
                .and_then(Value::as_str)
        };
        let (uid, version) = (text("/metadata/uid"), text("/metadata/resourceVersion"));
        let mut body = match self {
            Self::Create(_, body)
            | Self::Generate(_, body)
            | Self::Apply(_, _, body)
            | Self::Patch(_, _, _, body)
            | Self::PatchStatus(_, _, _, body) => body.clone(),
            Self::Scale(_, replicas) => json!({"spec": {"replicas": replicas}}),
            Self::Delete(..) => json!({}),
        };
        let (required_uid, required_version) = match self {
            Self::Apply(_, uid_precondition, _) => (uid_precondition.value(uid, UNKNOWN_UID), None),
            Self::Patch(_, uid_precondition, version_precondition, _)
            | Self::PatchStatus(_, uid_precondition, version_precondition, _) => (
                uid_precondition.value(uid, UNKNOWN_UID),
                version_precondition.value(version, UNKNOWN_VERSION),
            ),
            Self::Create(..) | Self::Generate(..) | Self::Scale(..) | Self::Delete(..) => {
                (None, None)
            }
        };
        if let Some(uid) = required_uid {
            body["metadata"]["uid"] = json!(uid);
        }
        if let Some(version) = required_version {
            body["metadata"]["resourceVersion"] = json!(version);
        }
        set_owner_uids(&mut body, owner);
        body
    }
}

/// Fills in the current UID of each owner reference.
fn set_owner_uids(body: &mut Value, owner: impl Fn(&ObjectName) -> Option<String>) {
    let references = body.pointer_mut("/metadata/ownerReferences");
    for reference in references
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        let kind = Kind::iter().find(|kind| reference["kind"] == kind.name());
        let name = reference["name"].as_str().unwrap_or_default().to_owned();
        let uid = kind.and_then(|kind| owner(&ObjectName { kind, name }));
        reference["uid"] = json!(uid.as_deref().unwrap_or(UNKNOWN_UID));
    }
}
