//! The configuration of one simulator run.

use std::time::Duration;

use lws_model::{Capabilities, SchedulerProvider, ServedKinds};
use strum::VariantArray;

use super::{Actor, Faults};
use crate::actors::capacity::Capacity;
use crate::actors::user::{NodeCapacity, UserAction};
use crate::apiserver::Kind;
use crate::mutants::Mutation;
use crate::replica::Controller;

/// Everything that determines a run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Seed of the interleaving and the faults.
    pub seed: u64,
    /// The actions of the user, in order.
    pub user_actions: Vec<UserAction>,
    /// Probabilities of random faults.
    pub faults: Faults,
    /// Number of initial steps during which faults are injected.
    pub fault_steps: u64,
    /// Number of further steps within which the run must end.
    pub max_steps: u64,
    /// Number of manager replicas, at most two.
    pub processes: usize,
    /// Enables the `MaxUnavailableStatefulSet` feature gate.
    pub max_unavailable_gate: bool,
    /// A manager crash at an exact point.
    pub crash: Option<Crash>,
    /// The controller bug to inject, if any.
    pub mutation: Mutation,
    /// Prints every step.
    pub trace: bool,
    /// Time from the binding of a pod until its containers can be ready. Requires `node_capacity`.
    pub load_seconds: i64,
    /// That time on a node that has loaded the model before, if it differs.
    pub warm_load_seconds: Option<i64>,
    /// Time that containers take to exit.
    pub termination_seconds: u64,
    /// Kills containers when their grace period ends, if that is before `termination_seconds`.
    pub enforces_grace_periods: bool,
    /// First group index whose pods get a third-party scheduling gate.
    pub gated_from: Option<i64>,
    /// Limit on the number of pods.
    pub capacity: Capacity,
    /// The number of pods that each node can hold, in a cluster without gangs. The scheduler then
    /// respects node selectors and affinity, and reports the pods that fit nowhere.
    pub node_capacity: Option<NodeCapacity>,
    /// Runs the real leader election. Otherwise the simulator chooses the active manager.
    pub election: bool,
    /// Runs and checks the DisaggregatedSet controller.
    pub ds: Option<DsConfig>,
    /// Runs the Deployment and ReplicaSet controllers, which `groupIdentity: Hash` needs.
    pub hash_identity: bool,
    /// Watches PersistentVolumeClaims.
    pub claims: bool,
    /// Watches PodDisruptionBudgets.
    pub pdbs: bool,
    /// Enables the feature gate `AutoComputeDomain`, and watches ComputeDomains.
    pub compute_domains: bool,
    /// Enables gang scheduling.
    pub gangs: Option<GangConfig>,
    /// Makes the scheduler respect node selectors and affinity. Each node is its own rack.
    pub racks: bool,
    /// Checks the order in which a rollout starts groups. This is valid only for one rollout of an
    /// available set to a new image.
    pub checks_starts: bool,
    /// Checks that a rollout keeps enough Ready leaders. This is valid only if no leader becomes
    /// unready meanwhile, `replicas` stays as it is, and no rollout is undone.
    pub checks_ready_leaders: bool,
    /// Checks that the last serving group stays. This is valid only if no serving group fails.
    pub checks_last_group: bool,
    /// Checks the deletions that free capacity. This is valid only if a load takes time, and the
    /// manager's cache does not lag.
    pub checks_loads: bool,
    /// Runs all controllers, as [`crate::Cluster`] does. Of the other invariants, only
    /// `NoRepeatedDeletion` is checked.
    pub standalone: bool,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            seed: 1,
            user_actions: Vec::new(),
            faults: Faults::default(),
            fault_steps: 0,
            max_steps: 30_000,
            processes: 1,
            max_unavailable_gate: true,
            crash: None,
            mutation: Mutation::default(),
            trace: false,
            load_seconds: 0,
            warm_load_seconds: None,
            termination_seconds: 0,
            enforces_grace_periods: false,
            gated_from: None,
            capacity: Capacity::Unlimited,
            node_capacity: None,
            election: false,
            ds: None,
            hash_identity: false,
            claims: false,
            pdbs: false,
            compute_domains: false,
            gangs: None,
            racks: false,
            checks_starts: false,
            checks_ready_leaders: false,
            checks_last_group: false,
            checks_loads: false,
            standalone: false,
        }
    }
}

impl Setup {
    fn needs_all_controllers(&self) -> bool {
        self.standalone || self.pdbs || (self.ds.is_some() && self.claims)
    }

    /// Returns whether the scheduler binds pods. Otherwise the kubelet actor does.
    pub(super) fn has_scheduler(&self) -> bool {
        self.gangs.is_some() || self.node_capacity.is_some()
    }

    /// Returns the controllers that the run needs.
    pub(super) fn controllers(&self) -> &'static [Controller] {
        use Controller::{Capacity, ComputeDomain, DisaggregatedSet, Group, LeaderWorkerSet};
        match (self.needs_all_controllers(), self.ds.map(|ds| ds.children)) {
            (true, _) | (_, Some(ChildMode::Real)) => &[
                DisaggregatedSet,
                LeaderWorkerSet,
                Group,
                Capacity,
                ComputeDomain,
            ],
            (false, Some(ChildMode::Modeled)) => &[DisaggregatedSet],
            (false, None) => &[LeaderWorkerSet, Group, Capacity, ComputeDomain],
        }
    }

    /// Returns the kinds that the run must watch. Unused watches would waste steps.
    pub(super) fn watched(&self) -> Vec<Kind> {
        let ds = self.ds.is_some();
        let groups = self.controllers().contains(&Controller::Group);
        let gangs = !ds && self.gangs.is_some();
        let deployments = if ds {
            groups
        } else {
            self.hash_identity && !gangs
        };
        let claims = self.claims && !self.hash_identity && !gangs;
        [
            (Kind::DisaggregatedSet, ds),
            (Kind::RoleScaler, ds),
            (Kind::LeaderWorkerSet, true),
            (Kind::StatefulSet, true),
            (Kind::Deployment, deployments),
            (Kind::ReplicaSet, deployments),
            (Kind::ControllerRevision, true),
            (Kind::Service, groups),
            (Kind::Pod, true),
            (Kind::Node, groups),
            (Kind::Namespace, groups),
            (Kind::PersistentVolumeClaim, claims),
            (Kind::PodDisruptionBudget, self.pdbs),
            (Kind::Workload, gangs),
            (Kind::PodGroup, gangs),
        ]
        .into_iter()
        .filter_map(|(kind, is_needed)| (is_needed || self.needs_all_controllers()).then_some(kind))
        .chain(self.compute_domains.then_some(Kind::ComputeDomain))
        .collect()
    }

    /// Returns the components that faults can slow down or pause.
    pub(super) fn actors(&self) -> &'static [Actor] {
        let last = if self.hash_identity {
            Actor::ReplicaSets
        } else {
            Actor::Kubelet
        };
        &Actor::VARIANTS[..=last as usize]
    }

    /// Returns the time without writes after which the cluster counts as converged.
    pub(super) fn convergence_period(&self) -> Duration {
        let can_lack_pods = self.capacity != Capacity::Unlimited || self.faults.reject_pods > 0.0;
        Duration::from_secs(match self.ds {
            None => 1500,
            // A StatefulSet can wait for 655 seconds after a rejected pod.
            Some(ds) if can_lack_pods && matches!(ds.children, ChildMode::Real) => 700,
            // A blocked rollout is requeued every second, so waiting is expensive.
            Some(_) => 150,
        })
    }
}

/// The stage of a request at which the manager crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    /// Before the request is sent.
    Unsent,
    /// Before the API server processes it.
    Sent,
    /// After the API server has processed it, but before the response arrives.
    Committed,
    /// After the response arrives.
    Completed,
}

/// A manager crash during one request.
#[derive(Clone, Copy, Debug)]
pub struct Crash {
    /// Index of the request, starting at 0.
    pub request: u64,
    /// Stage of the request.
    pub point: CrashPoint,
    /// Number of versions by which the next manager's initial LISTs are stale.
    pub list_lag: u64,
}

/// The implementation of a DisaggregatedSet's child LeaderWorkerSets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ChildMode {
    /// The fast model in [`crate::actors::child_lws`].
    #[default]
    Modeled,
    /// The real LeaderWorkerSet and group controllers.
    Real,
}

/// Options for runs with a DisaggregatedSet.
#[derive(Clone, Copy, Debug, Default)]
pub struct DsConfig {
    /// The implementation of the children.
    pub children: ChildMode,
    /// The cluster may be too small for `maxSurge` and `maxUnavailable`, so a rollout can stall.
    pub may_stall: bool,
    /// Reconciles only when the rest of the cluster is idle, which makes the sequence of replica
    /// counts predictable.
    pub lockstep: bool,
    /// Checks `maxUnavailable` against the stored pods after every scaling. This is valid only if
    /// nothing but the controller removes ready groups.
    pub strict_limits: bool,
}

/// Options for runs with gang scheduling.
#[derive(Clone, Copy, Debug)]
pub struct GangConfig {
    /// Initial capacity of the nodes.
    pub capacity: NodeCapacity,
    /// Capacity once fault injection ends, if it differs.
    pub final_capacity: Option<NodeCapacity>,
    /// Changes the capacity at random during fault injection.
    pub capacity_changes: bool,
    /// Edits Workloads and PodGroups at random during fault injection.
    pub external_edits: bool,
}

impl Default for GangConfig {
    fn default() -> Self {
        Self {
            capacity: Self::AMPLE,
            final_capacity: None,
            capacity_changes: false,
            external_edits: false,
        }
    }
}

impl GangConfig {
    /// More capacity than any scenario needs.
    pub const AMPLE: NodeCapacity = [24; 3];

    /// Returns the manager configuration that enables native gang scheduling.
    pub fn capabilities() -> Capabilities {
        Capabilities {
            workload_aware_scheduling: true,
            scheduler_provider: Some(SchedulerProvider::Kubernetes),
            served: ServedKinds {
                workload: true,
                pod_group: true,
            },
            ..Capabilities::default()
        }
    }
}
