//! The StatefulSets, Deployments and ReplicaSets that run the pods of a set.

pub(super) mod deployment;
pub(super) mod fields;
pub(super) mod stateful_set;
