//! Trimmed objects: of what the API server sends, the caches hold what the controllers read (KRS-37), and nothing else.

pub mod decode;
mod deployment;
mod disaggregated;
mod field_error;
mod gang;
mod int_or_percent;
mod meta;
mod node;
mod pod;
mod quantity;
mod revision;
mod service;
mod set;
mod stateful_set;
mod stored;
mod volcano;
mod volume_claim;
pub mod wire;

pub use deployment::{Deployment, DeploymentStatus, ReplicaSet};
pub use disaggregated::{Ds, RoleScaler};
pub use field_error::{ErrorList, FieldError, FieldErrorType};
pub use gang::{Claim, Disruption, PodGroup, Policy, StoredTemplate, Terms, Workload, WorkloadOf};
pub(crate) use int_or_percent::{IntOrPercent, Round};
pub use meta::{Meta, ObjectKey, Owner, Pairs, Uid};
pub use node::Node;
pub(crate) use pod::is_positive;
pub use pod::{Phase, Pod, Restart};
pub(crate) use quantity::Quantity;
pub use revision::Revision;
pub use service::Service;
pub use set::Lws;
pub use stateful_set::{StatefulSet, StatefulSetStatus};
pub use volcano::VolcanoGroup;
pub use volume_claim::VolumeClaim;
