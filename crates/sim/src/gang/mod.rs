//! Sets whose pods are scheduled in gangs, in the simulated cluster: nodes with limited places, what people do to such sets, and their judge.
//!
//! The objects are kept by [`crate::store::gang`], and [`crate::actors::scheduler`] places the pods. [`read`] says what a set asks for, from the rules
//! alone and without the controllers.

mod commits;
pub mod hands;
mod read;
mod rest;
pub mod seeds;
pub mod stories;

use std::collections::{BTreeMap, BTreeSet};

use lws_core::admission::{Environment, SchedulerProvider, ServedKinds};

use crate::replica::{Controller, Duty};
use crate::store::Kind;

pub use commits::check_commit;
pub use rest::check_rest;

/// Places of the three nodes.
pub type Places = [i64; 3];

/// How a world with gangs is.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Places at first.
    pub places: Places,
    /// Places when the faults are over, if they are others.
    pub places_at_end: Option<Places>,
    /// While there are faults nodes gain and lose places.
    pub changes: bool,
    /// Somebody edits Workloads and PodGroups.
    pub hands: bool,
}

impl Default for Field {
    fn default() -> Self {
        Self {
            places: Self::AMPLE,
            places_at_end: None,
            changes: false,
            hands: false,
        }
    }
}

impl Field {
    /// More than any set needs.
    pub const AMPLE: Places = [24; 3];

    /// What processes of ours do there.
    pub const DUTY: Duty = Duty {
        controllers: &[Controller::Sets, Controller::Groups],
        watched: &[
            Kind::LeaderWorkerSet,
            Kind::StatefulSet,
            Kind::ControllerRevision,
            Kind::Service,
            Kind::Pod,
            Kind::Node,
            Kind::Namespace,
            Kind::Workload,
            Kind::PodGroup,
        ],
    };

    /// How our processes are configured, on a cluster that can do it.
    pub fn environment() -> Environment {
        Environment {
            workload_aware_scheduling: true,
            scheduler_provider: Some(SchedulerProvider::Kubernetes),
            served: ServedKinds {
                workload: true,
                pod_group: true,
            },
        }
    }
}

/// History of the gangs of a run.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// PodGroups whose pods were given places together, by UID.
    pub placed: BTreeSet<String>,
    /// Names of the PodGroups that somebody else ended, by UID.
    pub ended_by_others: BTreeMap<String, String>,
    /// Names of all PodGroups that ever were.
    pub names: BTreeSet<String>,
    /// The version that made a pod, by its UID.
    pub born: BTreeMap<String, u64>,
    /// The leader that names a PodGroup, by the name.
    pub leaders: BTreeMap<String, String>,
}
