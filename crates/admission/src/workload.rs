//! Admits edits of the workloads that a set manages: StatefulSets, Deployments and child sets.

pub mod replicas;
pub mod template_edit;
