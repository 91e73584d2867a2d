//! References to the objects that the controllers write.

use crate::{Kind, Meta, ObjectKey};

/// An object by kind and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// The kind, which selects the API path.
    pub kind: Kind,
    /// The namespace and name. Without a UID, they also match an object that is recreated under
    /// that name.
    pub key: ObjectKey,
}

impl Target {
    /// Creates a reference to the object with this kind, namespace and name.
    pub fn new(kind: Kind, key: ObjectKey) -> Self {
        Self { kind, key }
    }

    /// Creates a reference to the object with this kind and metadata.
    pub fn of(kind: Kind, meta: &Meta) -> Self {
        Self::new(kind, meta.key.clone())
    }
}
