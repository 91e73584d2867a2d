//! References to the objects that the controllers write.

use crate::model::{Kind, Meta, ObjectKey};

/// An object by kind and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// The kind, which selects the API path.
    pub kind: Kind,
    /// The namespace and name. There is no UID, so the target can also be a later object of that
    /// name.
    pub key: ObjectKey,
}

impl Target {
    /// Creates a reference to the object with this kind, namespace and name.
    pub fn new(kind: Kind, key: ObjectKey) -> Self {
        Self { kind, key }
    }

    /// Returns the target of the object of `kind` that has the metadata `meta`.
    pub fn of(kind: Kind, meta: &Meta) -> Self {
        Self::new(kind, meta.key.clone())
    }
}
