//! Gang scheduling with Volcano: one PodGroup per group and revision.
//!
//! Volcano reads the resources, priority, queue and topology of a group only from its PodGroup, so
//! lws copies them there from the pod templates.
//!
//! With `spec.scheduling` and `groupIdentity: Ordinal`, the LeaderWorkerSet owns the PodGroups and
//! creates them before the leaders. Otherwise each PodGroup is created for an existing leader,
//! which owns it.

pub(crate) mod annotations;
pub(super) mod names;
pub(super) mod plan;
mod pod_groups;
mod priority;
mod resources;

pub(crate) use self::names::name;
