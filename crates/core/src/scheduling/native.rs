//! Gang scheduling with the Workloads and PodGroups of `scheduling.k8s.io`.

pub(super) mod desired;
mod drift;
pub(super) mod min_count;
pub(super) mod names;
pub(super) mod parent;
pub(super) mod plan;
pub(super) mod pod_groups;
pub mod resources;
pub(crate) mod templates;
#[cfg(test)]
mod tests;
pub(super) mod workload;
