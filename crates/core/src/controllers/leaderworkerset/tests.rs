//! Passes over a set: what is written for a snapshot, and what follows from how that went.

mod blocked;
pub(crate) mod fixture;
mod malformed_objects;
mod missing_revision;
mod ownership;
mod reconcile;
mod revisions;
mod rollouts;
mod service;
mod status;
mod template_check;
