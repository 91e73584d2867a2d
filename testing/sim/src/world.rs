//! The simulation loop. A [`World`] is a simulated cluster. Each step performs one of the actions
//! that are currently possible, chosen at random by weight.
//!
//! A manager is a replica of `lws-manager`, and the script is the scenario's list of user actions.
//! The cluster has converged when no write has occurred for a long period of virtual time.

mod actions;
mod checks;
mod choices;
mod cluster;
mod disaggregated;
mod disruptions;
mod fault_injection;
mod faults;
mod faulty_nodes;
mod gangs;
mod groups;
mod managers;
mod nodes;
mod pool_upgrade;
mod quota;
mod setup;
mod stored_formats;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub use faults::Faults;
use jiff::{SignedDuration, Timestamp};
use lws_plan::Reason;
use serde_json::json;
pub use setup::{ChildMode, Crash, CrashPoint, DsConfig, GangConfig, Setup};

use crate::actors::eviction::Eviction;
use crate::actors::kubelet::Event;
use crate::actors::preemption::Preemption;
use crate::actors::user::UserAction;
use crate::actors::{Write, child_lws, scheduler};
use crate::apiserver::{Key, Kind, Store};
use crate::invariants::{History, Invariant, Violation, ds, gang, repeated_deletions, starts};
use crate::random::Rng;
use crate::replica::{Controller, ManagerState};

const MANAGERS: [&str; 2] = ["lws-a", "lws-b"];
const NODES: [&str; 3] = ["node-a", "node-b", "node-c"];
/// Virtual time of a step.
const STEP_DURATION: Duration = Duration::from_millis(5);

/// One step of the simulation. A leading `usize` is the index of a manager replica.
#[derive(Clone, Debug)]
enum Action {
    /// Delivers watch events.
    Deliver(usize, Kind),
    /// Sends a LIST or delivers its response.
    List(usize, Kind),
    /// Starts a reconcile.
    Dequeue(usize, Controller),
    /// Advances the reconcile with this index in [`ManagerState::reconciles`].
    Reconcile(usize, usize),
    /// Starts a manager that is down.
    Start(usize),
    /// Activates a manager without leader election.
    Lead(usize),
    /// Runs one step of a manager's leader election.
    Elect(usize),
    DeliverLease(usize),
    /// Sends a request of the named Kubernetes controller.
    Write(&'static str, Write),
    Kubelet(Key, Event),
    /// Performs a write of the simplified model of a LeaderWorkerSet that a DisaggregatedSet owns.
    Child(Key, child_lws::Operation),
    Schedule(scheduler::Operation),
    /// Marks a pod on an unreachable node as unready, or evicts it.
    Evict(Key),
    /// Sends a request to the Eviction API.
    RequestEviction(Eviction),
    Preempt(Preemption),
    /// Performs the next action of the scenario's script.
    User,
}

/// A component of the cluster that fault injection can pause or slow down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::VariantArray)]
enum Actor {
    #[default]
    ManagerStartup,
    Watches,
    /// Includes leader election.
    Reconciles,
    StatefulSets,
    /// Includes the namespace and PodGroup protection controllers.
    GarbageCollector,
    /// Includes the scheduler, the autoscalers, drains and the node controller.
    Kubelet,
    Deployments,
    ReplicaSets,
}

/// Faults that last for a period. Durations are virtual times since the start.
#[derive(Clone, Debug, Default)]
struct ActiveFaults {
    /// The end of an API server outage.
    server_down: Duration,
    /// The time until which no manager starts.
    managers_down: Duration,
    /// The time until which pod creations are rejected.
    pods_rejected: Duration,
    /// The time until which the manager's requests fail.
    requests_fail: Duration,
    /// The skew of the manager's clock.
    clock_skew: SignedDuration,
    /// A paused actor and the time at which it resumes.
    paused: (Actor, Duration),
    /// An unreachable node.
    outage: Option<nodes::NodeOutage>,
    /// Suspended manager processes, by index, and the times at which they resume.
    frozen: BTreeMap<usize, Duration>,
}

/// The complete state of a simulation.
#[derive(Clone, Debug)]
pub struct World {
    /// The API server.
    pub store: Store,
    /// Virtual time since the start.
    pub now: Duration,
    /// The manager replicas. `None` is a replica that is down.
    pub processes: Vec<Option<ManagerState>>,
    /// History for the LeaderWorkerSet invariants.
    pub history: History,
    /// History for the DisaggregatedSet invariants.
    pub ds_history: ds::History,
    /// History for the gang scheduling invariants.
    pub gang_history: gang::History,
    /// Steps taken.
    pub steps: u64,
    /// Number of requests that managers have sent.
    pub requests: u64,
    /// Number of requests that have reached the API server, including failed ones, by reason.
    pub requests_by_reason: BTreeMap<Reason, u64>,
    /// The reason that the manager gave for each of its writes, by store version.
    pub reasons: BTreeMap<u64, String>,
    /// The fault coverage: each injected fault, with the reason of the request that it affected.
    pub coverage: BTreeSet<(&'static str, &'static str)>,
    /// True once the crash that [`Setup::crash`] specifies has happened.
    pub reached_crash_point: bool,
    start_history: starts::History,
    deletion_history: repeated_deletions::History,
    setup: Setup,
    user_actions: VecDeque<UserAction>,
    rng: Rng,
    faults_over: bool,
    /// Number of entries of the store's log that the invariants have checked.
    checked_commits: usize,
    last_write: Duration,
    /// The time of the last fault, write to a pod or write by the user.
    quiet_since: Duration,
    /// The end of the script's current `Wait`.
    wait_until: Duration,
    /// The number of failed creates and the end of the backoff, by StatefulSet or ReplicaSet.
    failed_creates: BTreeMap<Key, (u32, Duration)>,
    /// The message of the last `FailedCreate` event, by the UID of the workload.
    denials: BTreeMap<String, &'static str>,
    /// The actor that is chosen less often while the `slow` fault is active.
    slow_actor: Actor,
    /// Number of versions by which the next manager's initial LISTs are stale.
    initial_list_lag: u64,
    active_faults: ActiveFaults,
    drains: disruptions::Drains,
    pool_upgrade: pool_upgrade::Progress,
    /// The outage that the Nodes show.
    lost_node: Option<(&'static str, nodes::OutageKind)>,
    /// Number of leader election candidates started, which keeps their identities unique.
    started: u64,
    /// True while exhaustive search chooses the steps.
    exploring: bool,
    /// The number of groups that the current load needs, or `None` without an autoscaler.
    load: Option<i64>,
    /// The nodes that the gang scheduler has reserved for pods that are not bound yet.
    reservations: scheduler::Reservations,
    /// The models that have been loaded, each with its namespace and node.
    loaded: BTreeSet<[String; 3]>,
    /// The nodes that have a broken GPU.
    gpu_faults: BTreeMap<&'static str, crate::actors::kubelet::GpuFault>,
    /// The images that have stopped working.
    image_faults: BTreeMap<&'static str, Option<crate::actors::kubelet::ImageFault>>,
    /// The UIDs of the pods whose containers never exit.
    unkillable: BTreeSet<String>,
    /// The possible actions of Kubernetes, cached for a store version. Version 0 invalidates them.
    cached_actions: (u64, Vec<(Arc<Action>, Actor)>),
    /// The next time at which the possible actions change without a write.
    pod_timer: Option<Duration>,
}

impl World {
    /// Creates a cluster with three nodes and no running manager.
    pub fn new(setup: Setup) -> Self {
        let mut store = Store::new(wall_time(Duration::ZERO));
        for name in NODES {
            let body = json!({"kind": "Node", "metadata": {"labels": {"rack": name}}});
            let created = store.create("admin", Key::new(Kind::Node, "", name), body);
            assert!(created.is_ok(), "failed to create a node");
        }
        if let Some(config) = &setup.gangs {
            store.set_admission(GangConfig::capabilities());
            gangs::set_capacity(&mut store, &config.capacity);
        }
        if setup.compute_domains {
            let mut capabilities = store.admission();
            capabilities.compute_domains = lws_model::DomainSupport::Served;
            store.set_admission(capabilities);
        }
        if let Some(capacity) = &setup.node_capacity {
            gangs::set_capacity(&mut store, capacity);
        }
        let mut rng = Rng::new(setup.seed);
        let slow_actor = rng.choose(setup.actors());
        Self {
            checked_commits: store.log().len(),
            store,
            now: Duration::ZERO,
            processes: vec![None; setup.processes],
            history: History::default(),
            ds_history: ds::History::default(),
            gang_history: gang::History::default(),
            start_history: starts::History::default(),
            deletion_history: repeated_deletions::History::default(),
            steps: 0,
            requests: 0,
            requests_by_reason: BTreeMap::new(),
            reasons: BTreeMap::new(),
            coverage: BTreeSet::new(),
            user_actions: setup.user_actions.iter().cloned().collect(),
            rng,
            reached_crash_point: false,
            faults_over: false,
            last_write: Duration::ZERO,
            quiet_since: Duration::ZERO,
            wait_until: Duration::ZERO,
            failed_creates: BTreeMap::new(),
            denials: BTreeMap::new(),
            slow_actor,
            initial_list_lag: 0,
            active_faults: ActiveFaults::default(),
            drains: disruptions::Drains::default(),
            pool_upgrade: pool_upgrade::Progress::default(),
            lost_node: None,
            started: 0,
            exploring: false,
            load: None,
            reservations: scheduler::Reservations::default(),
            loaded: BTreeSet::new(),
            gpu_faults: BTreeMap::new(),
            image_faults: BTreeMap::new(),
            unkillable: BTreeSet::new(),
            cached_actions: (0, Vec::new()),
            pod_timer: None,
            setup,
        }
    }

    /// Returns the setup.
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Runs until the script has finished and the cluster has converged, or the script stops it.
    ///
    /// # Errors
    /// The first violation, or `Converges` if the step limit is reached.
    pub fn run(&mut self) -> Result<(), Violation> {
        let limit = self.setup.fault_steps + self.setup.max_steps;
        while self.steps < limit {
            if !self.step()? {
                return Ok(());
            }
        }
        Invariant::Converges.fail("the step limit was reached")
    }

    /// Takes one step. Returns false if the run has finished.
    pub(crate) fn step(&mut self) -> Result<bool, Violation> {
        if matches!(self.user_actions.front(), Some(UserAction::Stop))
            && self.now >= self.wait_until
        {
            return Ok(false);
        }
        self.steps += 1;
        self.now += STEP_DURATION;
        self.store.set_now(wall_time(self.now));
        if self.is_faulty() {
            self.inject_faults()?;
        } else if !self.faults_over {
            self.end_faults();
        }
        self.sync_node_conditions()?;
        self.sync_drains()?;
        self.sync_pool_upgrade()?;
        let actions = self.enabled_actions();
        let total: u64 = actions.iter().map(|(_, weight)| weight).sum();
        let mut remaining = self.rng.u64(..total);
        let chosen = actions.into_iter().find(|(_, weight)| {
            let is_chosen = remaining < *weight;
            remaining = remaining.saturating_sub(*weight);
            is_chosen
        });
        match chosen {
            Some((action, _)) => {
                if self.setup.trace {
                    println!("{:>10.3}s {action:?}", self.now.as_secs_f64());
                }
                self.perform(Arc::unwrap_or_clone(action))?;
            }
            None => return self.idle(),
        }
        Ok(true)
    }

    fn manager_clock(&self) -> Timestamp {
        wall_time(self.now) + self.active_faults.clock_skew
    }

    fn is_server_down(&self) -> bool {
        self.active_faults.server_down > self.now
    }

    fn is_faulty(&self) -> bool {
        self.steps < self.setup.fault_steps
    }

    fn end_faults(&mut self) {
        self.faults_over = true;
        self.quiet_since = self.now;
        // Restart the convergence timer, because stalled watches deliver their events only now.
        self.last_write = self.now;
        self.active_faults = ActiveFaults::default();
        for manager in self.processes.iter_mut().flatten() {
            manager.stalled.clear();
            for reconcile in &mut manager.reconciles {
                reconcile.slow_until = Duration::ZERO;
            }
        }
        self.stop_duplicate_manager();
        self.apply_final_capacity();
    }

    /// Stops one of two active managers, as losing the Lease would.
    fn stop_duplicate_manager(&mut self) {
        let active = self
            .processes
            .iter()
            .flatten()
            .filter(|m| m.is_active)
            .count();
        if !self.setup.election
            && active > 1
            && let Some(first) = self.active_manager()
        {
            self.stop_process(first);
        }
    }

    /// Advances the clock or the script when no action is possible. Returns false if the run has
    /// finished.
    fn idle(&mut self) -> Result<bool, Violation> {
        let deadline = self
            .processes
            .iter()
            .flatten()
            .filter_map(|manager| manager.next_deadline(self.now))
            .chain(self.failed_creates.values().map(|(_, until)| *until))
            .chain(self.exit_times())
            .chain(self.pod_timer)
            .chain(self.outage_deadlines())
            .chain(self.drains.deadlines())
            .chain(self.pool_upgrade.deadlines())
            .chain([
                self.wait_until,
                self.active_faults.server_down,
                self.active_faults.managers_down,
                self.active_faults.pods_rejected,
                self.active_faults.paused.1,
            ])
            .chain(self.active_faults.frozen.values().copied())
            .filter(|due| *due > self.now)
            .min();
        let is_quiet = deadline.is_none_or(|due| due > self.quiet_since + starts::QUIET_PERIOD);
        if self.setup.checks_starts && is_quiet && self.faults_over {
            self.check_waiting_leaders()?;
        }
        let is_converged = (self.active_manager().is_some() || !self.setup.election)
            && deadline.is_none_or(|due| {
                due > self.last_write.max(self.wait_until) + self.setup.convergence_period()
            });
        let deadline = deadline.into_iter().chain(self.next_election()).min();
        if is_converged && self.is_faulty() {
            return Ok(true);
        }
        // `UntilAvailable` may wait for a backoff that is longer than `convergence_period`. In that
        // case, the clock advances to the next deadline below.
        let awaits_set = matches!(
            self.user_actions.front(),
            Some(
                UserAction::UntilAvailable
                    | UserAction::UntilProtected
                    | UserAction::Until(_)
                    | UserAction::UntilPoolUpgraded
            )
        );
        if is_converged && !awaits_set {
            match self.user_actions.front() {
                None => return Ok(false),
                Some(UserAction::Settle) => {
                    self.check_converged()?;
                    self.user_actions.pop_front();
                }
                Some(_) => {}
            }
            self.last_write = self.now;
            return Ok(true);
        }
        if let Some(due) = deadline {
            self.now = due;
            self.store.set_now(wall_time(self.now));
        }
        Ok(true)
    }

    /// Returns the index of the first manager whose controllers are running.
    pub fn active_manager(&self) -> Option<usize> {
        let mut processes = self.processes.iter();
        processes.position(|manager| manager.as_ref().is_some_and(|m| m.is_active))
    }

    /// Returns the earliest leader election timer.
    fn next_election(&self) -> Option<Duration> {
        let processes = self.processes.iter().flatten();
        let candidates = processes.filter_map(|manager| manager.candidate.as_ref());
        let due = candidates.filter_map(|candidate| candidate.deadline(self.now));
        due.filter(|due| *due > self.now).min()
    }
}

/// Runs a setup until it converges or violates an invariant.
pub fn simulate(setup: &Setup) -> (World, Result<(), Violation>) {
    let mut world = World::new(setup.clone());
    let result = world.run().and_then(|()| world.check_converged());
    if setup.trace {
        println!("{}\n{result:?}", world.last_commits(usize::MAX));
    }
    (world, result)
}

/// Converts virtual time to the API server's wall clock, which starts on 2026-01-01.
fn wall_time(now: Duration) -> Timestamp {
    let start = Timestamp::from_second(1_767_225_600).unwrap_or_default();
    start + SignedDuration::try_from(now).unwrap_or_default()
}
