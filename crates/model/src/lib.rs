//! The Kubernetes objects as the controllers see them, trimmed to the fields that they read.
//!
//! A fact belongs here if one object or one [`Group`] shows it, such as whether a pod has failed.
//! So do the values that controllers store in objects ([`state`]) and their [`migrations`]. A rule
//! that compares several sets, or decides a write, does not.

#![deny(missing_docs)]

mod capabilities;
pub mod compute_domain;
pub mod decode;
mod disaggregatedset;
mod disruption_budget;
mod failure;
mod gang;
mod group;
mod lws;
mod meta;
pub mod migrations;
mod node;
mod pod;
mod revision;
mod service;
pub mod serving;
pub mod state;
#[cfg(test)]
mod testing;
pub mod unsupported;
mod values;
mod volume_claim;
pub mod wire;
mod workload;

pub use capabilities::{
    Capabilities, DisabledFeatures, DomainSupport, SchedulerProvider, ServedKinds,
};
pub use compute_domain::ComputeDomain;
pub use disaggregatedset::{Ds, RoleScaler, rename};
pub use disruption_budget::{MemberLabels, Pdb, PodSelector};
pub use failure::{FailureClass, FailureKind, NODE_LOST, PodFailureCause};
pub use gang::level::{Level, PodGroupRef};
pub use gang::priority_class::PriorityClass;
pub use gang::volcano::{VolcanoGroup, VolcanoGroupSpec};
pub use gang::{
    Disruption, GangClaim, PodGroup, PodGroupPolicy, PodGroupSettings, StoredTemplate, Workload,
    WorkloadControllerRef,
};
pub use group::ignored_containers::IgnoredContainers;
pub use group::{
    Group, GroupView, Health, Placement, availability, identity, membership, recovery,
};
pub use lws::Lws;
pub use meta::creator::Creator;
pub use meta::kind::Kind;
pub use meta::target::Target;
pub use meta::{ControllerRef, FOREGROUND_FINALIZER, Meta, ObjectKey, Uid, is_tool_key};
pub use node::filter::{MAX_CONSTRAINT_BYTES, NodeFilter};
pub use node::{DRAIN_TAINTS, Node, NodeState, NodeTaint};
pub use pod::blocked_container::{BlockedContainer, ContainerFault};
pub use pod::cause::{AwaitedClaim, Cause, SCHEDULER_REPORT};
pub use pod::conditions::{EVICTED, KUEUE_TIMEOUT, PodConditions};
pub use pod::decode::is_positive;
pub use pod::partial_readiness::PartialReadiness;
pub use pod::restart::Restart;
pub use pod::scheduler_report::SchedulerReport;
pub use pod::{Phase, Pod};
pub use revision::{Revision, is_rollback, was_rolled_back};
pub use service::Service;
pub use values::compact::{CompactList, CompactMap};
pub use values::duration::{GoDuration, InvalidDuration};
pub use values::field_error::{ErrorList, FieldError, FieldErrorType};
pub use values::int_or_percent::{IntOrPercent, Round};
pub use values::quantity::Quantity;
pub use values::timers::Timers;
pub use values::{clock, json, numbers, resource_version, text};
pub use volume_claim::{RetentionPolicy, VolumeClaim};
pub use workload::deployment::{Deployment, DeploymentStatus, ReplicaSet};
pub use workload::stateful_set::{StatefulSet, StatefulSetStatus};
