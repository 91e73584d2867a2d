//! Cached objects, trimmed to the fields that the controllers read, and shared value types.

mod accelerators;
pub mod availability;
mod blocked_container;
mod cached_keys;
mod capabilities;
mod cause;
pub(crate) mod clock;
mod compact;
pub(crate) mod compute_domain;
pub mod decode;
mod deployment;
mod disaggregatedset;
mod disruption_budget;
mod field_error;
mod gang;
mod gang_level;
mod group;
pub mod identity;
mod ignored_containers;
mod int_or_percent;
mod kind;
mod lws;
pub mod membership;
mod meta;
mod node;
mod node_filter;
pub(crate) mod numbers;
mod partial_readiness;
mod pod;
mod pod_conditions;
mod priority_class;
mod quantity;
pub(crate) mod rename;
pub(crate) mod resource_version;
mod revision;
mod scheduler_report;
mod service;
pub mod state;
mod stateful_set;
mod target;
pub mod unsupported;
mod volcano;
mod volume_claim;
pub mod wire;
mod workload_fields;

pub use blocked_container::{BlockedContainer, ContainerFault};
pub use capabilities::{
    Capabilities, DisabledFeatures, DomainSupport, SchedulerProvider, ServedKinds,
};
pub use cause::{AwaitedClaim, Cause, SCHEDULER_REPORT};
pub use compact::{CompactList, CompactMap};
pub use compute_domain::ComputeDomain;
pub use deployment::{Deployment, DeploymentStatus, ReplicaSet};
pub use disaggregatedset::{Ds, RoleScaler};
pub use disruption_budget::{MemberLabels, Pdb, PodSelector};
pub use field_error::{ErrorList, FieldError, FieldErrorType};
pub use gang::{
    Disruption, GangClaim, PodGroup, PodGroupPolicy, PodGroupSettings, StoredTemplate, Workload,
    WorkloadControllerRef,
};
pub use gang_level::{Level, PodGroupRef};
pub use group::{GroupView, Members, Placement};
pub use ignored_containers::IgnoredContainers;
pub(crate) use int_or_percent::{IntOrPercent, Round};
pub use kind::Kind;
pub use lws::Lws;
pub(crate) use meta::FOREGROUND_FINALIZER;
pub use meta::{ControllerRef, Meta, ObjectKey, Uid, is_tool_key};
pub(crate) use node::DRAIN_TAINTS;
pub use node::{Node, NodeState, NodeTaint};
pub(crate) use node_filter::NodeFilter;
pub use partial_readiness::PartialReadiness;
pub(crate) use pod::is_positive;
pub use pod::{Phase, Pod, Restart};
pub use pod_conditions::PodConditions;
pub(crate) use pod_conditions::{EVICTED, VOLUNTARY_DISRUPTIONS};
pub use priority_class::PriorityClass;
pub(crate) use quantity::Quantity;
pub use revision::Revision;
pub use scheduler_report::SchedulerReport;
pub use service::Service;
pub use stateful_set::{StatefulSet, StatefulSetStatus};
pub use target::Target;
pub use volcano::{VolcanoGroup, VolcanoGroupSpec};
pub use volume_claim::VolumeClaim;
