//! The owner that an existing object is compared with.

use crate::model::{Kind, Meta, Uid};

/// The controller reference that an owned object must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedController {
    /// The kind of the owner, such as `LeaderWorkerSet` or `Pod`.
    pub kind: &'static str,
    /// The name of the owner, by which the objects of its predecessor are recognized.
    pub name: String,
    /// The UID of the owner, which alone proves ownership.
    pub uid: Uid,
}

impl ExpectedController {
    /// Returns the reference to `owner`, an object of `kind`.
    pub fn of(kind: Kind, owner: &Meta) -> Self {
        Self {
            kind: kind.name(),
            name: owner.key.name.to_string(),
            uid: owner.uid.clone(),
        }
    }
}
