//! Value types that are not specific to one kind of object.

pub(crate) mod clock;
pub(super) mod compact;
pub(super) mod duration;
pub(super) mod field_error;
pub(super) mod int_or_percent;
pub mod json;
pub mod numbers;
pub(super) mod quantity;
pub(crate) mod resource_version;
pub(crate) mod text;
pub(super) mod timers;
