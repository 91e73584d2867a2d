//! Value types that are not specific to one kind of object.

pub mod clock;
pub(super) mod compact;
pub(super) mod duration;
pub(super) mod field_error;
pub(super) mod int_or_percent;
pub mod json;
pub mod numbers;
pub(super) mod quantity;
pub mod resource_version;
pub mod text;
pub(super) mod timers;
