//! Gang scheduling with Volcano: one PodGroup per group and revision.
//!
//! Volcano reads the resources, priority, queue and topology of a group only from its PodGroup, so
//! lws copies them there from the pod templates.
//!
//! Each PodGroup is created for a gated leader, which owns it. Earlier releases of lws and of
//! upstream made the LeaderWorkerSet the owner if it had `spec.scheduling`. Such a PodGroup is used
//! as it is, and deleted once no pod refers to it.

pub mod annotations;
pub(super) mod names;
pub(super) mod plan;
mod pod_groups;
mod priority;
mod resources;

pub use self::names::name;
