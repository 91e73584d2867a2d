//! Gang scheduling: the objects that make a scheduler place several pods together or not at all.
//!
//! The controllers describe a LeaderWorkerSet or a group to `Provider`, which dispatches to
//! `native` or `volcano` and returns the required steps and whether pods may be created.

mod adoption;
mod cleanup;
pub(crate) mod condition;
mod error;
pub mod native;
mod plan;
mod provider;
mod snapshot;
pub(crate) mod volcano;

pub use self::error::{Fault, Reason};
pub(crate) use self::native::names::{
    INCARNATION_LENGTH, Part, carried, incarnation, pod_group_name, workload_name,
};
pub use self::native::parent::Parent;
pub(crate) use self::native::parent::Source;
pub(crate) use self::native::pod_groups::WantedGroup;
pub use self::native::templates::Template;
pub(crate) use self::plan::{Clearance, GroupInput, LwsInput, Ordinals};
pub use self::snapshot::Gangs;
