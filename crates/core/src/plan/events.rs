//! Events as plans state them (ORD-115).

pub mod correlator;

use crate::model::{Kind, Lws, ObjectKey, Pod, Target, Uid};

/// Longest note that the API takes, in bytes.
pub const NOTE_LIMIT: usize = 1024;

/// Event type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Severity {
    /// Something went as it should.
    Normal,
    /// A person may have to look.
    Warning,
}

impl Severity {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Event action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Action {
    /// Something was or was to be created.
    Create,
    /// … updated.
    Update,
    /// … deleted.
    Delete,
    /// Something goes above a limit to get started.
    Bootstrap,
    /// Something goes below a limit to make room.
    ReleaseCapacity,
    /// Something is waited for.
    Wait,
    /// A value that was lost is made up for.
    Recover,
    /// Something of somebody else stands in the way.
    Conflict,
    /// Something is left alone.
    Ignore,
}

impl Action {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// An object that an event is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// Kind and name.
    pub target: Target,
    /// UID, empty if not known yet.
    pub uid: Uid,
}

impl From<&Lws> for Reference {
    fn from(lws: &Lws) -> Self {
        Self {
            target: Target {
                kind: Kind::LeaderWorkerSet,
                key: lws.key().clone(),
            },
            uid: lws.meta.uid.clone(),
        }
    }
}

impl From<&Pod> for Reference {
    fn from(pod: &Pod) -> Self {
        Self {
            target: Target {
                kind: Kind::Pod,
                key: pod.key().clone(),
            },
            uid: pod.meta.uid.clone(),
        }
    }
}

impl Reference {
    /// A revision by its name.
    pub fn revision(key: ObjectKey, uid: Uid) -> Self {
        Self {
            target: Target {
                kind: Kind::ControllerRevision,
                key,
            },
            uid,
        }
    }
}

/// An event that a plan wants posted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Notice {
    /// What the event is about.
    pub regarding: Reference,
    /// A second object that explains it.
    pub related: Option<Reference>,
    /// Type.
    pub severity: Severity,
    /// Reason, one of API 5.3.
    pub reason: &'static str,
    /// Action.
    pub action: Action,
    /// Text.
    pub note: String,
}

impl Notice {
    /// A Normal event.
    pub fn normal(
        regarding: impl Into<Reference>,
        reason: &'static str,
        action: Action,
        note: impl Into<String>,
    ) -> Self {
        Self {
            regarding: regarding.into(),
            related: None,
            severity: Severity::Normal,
            reason,
            action,
            note: note.into(),
        }
    }

    /// A Warning event.
    pub fn warning(
        regarding: impl Into<Reference>,
        reason: &'static str,
        action: Action,
        note: impl Into<String>,
    ) -> Self {
        Self {
            severity: Severity::Warning,
            ..Self::normal(regarding, reason, action, note)
        }
    }

    /// With a related object.
    #[must_use]
    pub fn related(mut self, related: impl Into<Reference>) -> Self {
        self.related = Some(related.into());
        self
    }

    /// The same event with `: <words>` appended, as failures are told.
    #[must_use]
    pub fn because(mut self, words: &str) -> Self {
        self.note = format!("{}: {words}", self.note);
        self
    }
}
