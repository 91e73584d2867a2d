//! Gang scheduling with Volcano: one PodGroup per group and revision, whose spec is never updated.
//!
//! With `spec.scheduling` and `groupIdentity: Ordinal`, the LeaderWorkerSet owns the PodGroups and
//! creates them before the leaders. Otherwise each PodGroup is created for an existing leader,
//! which owns it.

pub(super) mod names;
pub(super) mod plan;
mod pod_groups;
mod resources;

pub(crate) use self::names::name;
