//! The owner that lws expects an existing object to have.

use lws_model::{Kind, Meta, Uid};

/// The controller reference that an owned object must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedController {
    /// The kind of the owner, such as `LeaderWorkerSet` or `Pod`.
    pub kind: &'static str,
    /// The name of the owner. It identifies the objects that a deleted owner of the same name has
    /// left.
    pub name: String,
    /// The UID of the owner. Only the UID proves ownership.
    pub uid: Uid,
}

impl ExpectedController {
    /// Creates the expected controller reference to `owner`, an object of `kind`.
    pub fn of(kind: Kind, owner: &Meta) -> Self {
        Self {
            kind: kind.name(),
            name: owner.key.name.to_string(),
            uid: owner.uid.clone(),
        }
    }
}
