//! Kubernetes events (`events.k8s.io/v1`) as data.

pub mod correlator;

use lws_model::{Ds, Kind, Lws, Meta, ObjectKey, Pod, RoleScaler, Target, Uid};

/// The maximum length of a note that the API server accepts, in bytes.
pub const MAX_NOTE_BYTES: usize = 1024;

/// The reason of the warning for each new entry of `status.recentFailures`.
pub const GROUP_FAILED: &str = "GroupFailed";

/// The severity of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum EventType {
    /// Expected behavior.
    Normal,
    /// A problem that may need attention.
    Warning,
}

impl EventType {
    /// Returns the value of the `type` field.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The operation that an event reports, for its `action` field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Action {
    /// Creating an object.
    Create,
    /// Updating an object.
    Update,
    /// Deleting an object.
    Delete,
    /// Creating a group beyond `maxSurge`, because a DisaggregatedSet rollout could not start
    /// otherwise.
    Bootstrap,
    /// Deleting groups to free nodes or quota for a rollout, which can reduce availability.
    ReleaseCapacity,
    /// Waiting for a condition.
    Wait,
    /// Falling back to a substitute for a missing or invalid annotation.
    Recover,
    /// Finding that an object of another owner has a name that lws needs.
    Conflict,
    /// Ignoring an object or a field.
    Ignore,
}

impl Action {
    /// Returns the value of the `action` field.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// An object that an event is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// The kind and name, under which `kubectl describe` finds the event.
    pub target: Target,
    /// The UID, or empty if it is not known yet.
    pub uid: Uid,
}

impl From<&RoleScaler> for Reference {
    fn from(scaler: &RoleScaler) -> Self {
        Self::of(Kind::RoleScaler, &scaler.meta)
    }
}

impl From<&Ds> for Reference {
    fn from(ds: &Ds) -> Self {
        Self::of(Kind::DisaggregatedSet, &ds.meta)
    }
}

impl From<&Lws> for Reference {
    fn from(lws: &Lws) -> Self {
        Self::of(Kind::LeaderWorkerSet, &lws.meta)
    }
}

impl From<&Pod> for Reference {
    fn from(pod: &Pod) -> Self {
        Self::of(Kind::Pod, &pod.meta)
    }
}

impl Reference {
    /// Creates a reference to the object of `kind` that has the metadata `meta`.
    pub fn of(kind: Kind, meta: &Meta) -> Self {
        Self {
            target: Target::of(kind, meta),
            uid: meta.uid.clone(),
        }
    }

    /// Returns the DisaggregatedSet that controls `child`, if one does.
    pub fn parent_of(child: &Lws) -> Option<Self> {
        let ds = child.meta.controller_of_kind(Kind::DisaggregatedSet)?;
        Some(Self {
            target: Target::new(Kind::DisaggregatedSet, child.key().sibling(&ds.name)),
            uid: ds.uid.clone(),
        })
    }

    /// Creates a reference to a ControllerRevision.
    pub fn revision(key: ObjectKey, uid: Uid) -> Self {
        Self {
            target: Target::new(Kind::ControllerRevision, key),
            uid,
        }
    }
}

/// An event to record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Event {
    /// The object that the event is about.
    pub regarding: Reference,
    /// A second object that is involved in the event.
    pub related: Option<Reference>,
    /// Whether the event reports a problem.
    pub type_: EventType,
    /// The reason, in CamelCase.
    pub reason: &'static str,
    /// The operation that was performed or attempted.
    pub action: Action,
    /// The human-readable message.
    pub note: String,
}

impl Event {
    /// Creates a `Normal` event.
    pub fn normal(
        regarding: impl Into<Reference>,
        reason: &'static str,
        action: Action,
        note: impl Into<String>,
    ) -> Self {
        Self {
            regarding: regarding.into(),
            related: None,
            type_: EventType::Normal,
            reason,
            action,
            note: note.into(),
        }
    }

    /// Creates a `Warning` event.
    pub fn warning(
        regarding: impl Into<Reference>,
        reason: &'static str,
        action: Action,
        note: impl Into<String>,
    ) -> Self {
        Self {
            type_: EventType::Warning,
            ..Self::normal(regarding, reason, action, note)
        }
    }

    /// Creates a `Warning` event about `lws`, and the same event about its DisaggregatedSet if it
    /// has one. Each rollout replaces a DisaggregatedSet's LeaderWorkerSets, so their events are
    /// easy to miss.
    pub fn warnings_with_parent(lws: &Lws, reason: &'static str, note: &str) -> Vec<Self> {
        let sets = [Some(Reference::from(lws)), Reference::parent_of(lws)];
        let warn = |set| Self::warning(set, reason, Action::Update, note);
        sets.into_iter().flatten().map(warn).collect()
    }

    /// Sets the related object.
    #[must_use]
    pub fn related(mut self, related: impl Into<Reference>) -> Self {
        self.related = Some(related.into());
        self
    }

    /// Appends `: <error>` to the note.
    #[must_use]
    pub fn with_error(mut self, error: &str) -> Self {
        self.note = format!("{}: {error}", self.note);
        self
    }
}
