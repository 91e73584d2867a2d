//! Gang scheduling with the Workloads and PodGroups of `scheduling.k8s.io`.
//!
//! A Workload holds PodGroup templates, and each PodGroup is an instance of one of them. `plan`
//! has the entry points. `templates` and `desired` compute the two kinds of object from the spec,
//! `drift` compares them with the stored ones, and `workload` and `pod_groups` build the writes.

mod desired;
mod drift;
pub(super) mod names;
pub(super) mod parent;
pub(super) mod plan;
mod pod_groups;
pub mod resources;
pub mod templates;
#[cfg(test)]
mod tests;
pub(super) mod workload;
