//! Gang scheduling: the objects that make a scheduler place several pods together or not at all.
//!
//! The controllers describe a LeaderWorkerSet or a group to `Provider`, which dispatches to
//! `native` (`scheduling.k8s.io`) or `volcano` and returns the required steps and whether pods may
//! be created.

mod adoption;
mod cleanup;
pub(crate) mod condition;
mod error;
pub mod native;
mod plan;
mod provider;
mod snapshot;
pub(crate) mod volcano;

pub use self::error::{SchedulingError, SchedulingReason};
pub(crate) use self::native::names::{
    PodGroupScope, RANDOM_SUFFIX_LENGTH, pod_group_name, split_random_suffix, worker_annotation,
    workload_name,
};
pub use self::native::parent::Parent;
pub(crate) use self::native::parent::TemplateSource;
pub(crate) use self::native::pod_groups::DesiredPodGroup;
pub use self::native::templates::DesiredTemplate;
pub(crate) use self::plan::{GangReadiness, GroupGangPlan, GroupInput, LwsInput, Ordinals};
pub use self::snapshot::GangSnapshot;
