//! Gang scheduling: what a set asks of the scheduler, and how that is told in Workload and PodGroup objects (gang-scheduling.md C to E).
//!
//! Decides from the spec, the sizes of the groups and the stored objects which objects are wanted, and whether what is stored may stand. It never
//! takes anything over that is not the set's own. The steps are put into a pass by the controllers of sets and of groups.

pub(crate) mod condition;
mod error;
pub mod native;
mod snapshot;
pub(crate) mod volcano;

pub use error::{Fault, Reason};
pub use snapshot::View;

pub(crate) use crate::scheduling::native::desired::{of_group, of_set};
pub(crate) use crate::scheduling::native::min_count::least_of_set;
pub(crate) use crate::scheduling::native::names::{
    INCARNATION_LENGTH, Part, carried, incarnation, pod_group_name, workload_name,
};
pub use crate::scheduling::native::parent::Parent;
pub(crate) use crate::scheduling::native::parent::{Source, find as find_parent};
pub(crate) use crate::scheduling::native::pod_groups::{
    WantedGroup, ensure as ensure_pod_group, judge as judge_pod_group,
};
pub use crate::scheduling::native::templates::Template;
pub(crate) use crate::scheduling::native::templates::{sizes, templates};
pub(crate) use crate::scheduling::native::workload::{
    Found as FoundWorkload, ensure as ensure_workload, find as find_workload,
    is_of as is_workload_of,
};
