//! The decisions of the admission webhooks: defaulting, validation and pod mutation.
//!
//! Each decision depends only on the objects in the request and on the [`Environment`]. Objects
//! arrive as untrusted JSON. Validation decodes them; mutation edits the JSON, so that fields of a
//! newer API version are preserved.

pub mod disaggregatedset;
mod environment;
#[cfg(test)]
pub(crate) mod fixture;
mod formats;
pub mod leader_set;
pub mod lws;
mod object;
pub mod pod;

pub use environment::{Environment, SchedulerProvider, ServedKinds};
