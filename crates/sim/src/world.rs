//! The whole simulated cluster at one moment, and its steps. A step is one enabled action, picked by weight; nothing else moves.

mod actions;
mod checks;
mod choices;
mod cluster;
mod disaggregated;
mod fault_injection;
mod faults;
mod gangs;
mod leaders;
mod nodes;
mod ours;
mod setup;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub use faults::Faults;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
pub use setup::{ChildMode, Crash, CrashPoint, DsConfig, GangConfig, Setup};

use crate::actors::kubelet::Event;
use crate::actors::user::UserAction;
use crate::actors::{child_lws, deployment, garbage, namespace, scheduler, stateful_set};
use crate::apiserver::{Key, Kind, Store};
use crate::invariants::{History, Invariant, Violation, ds, gang, violated};
use crate::random::Random;
use crate::replica::{Controller, ManagerState};

const NAMES: [&str; 2] = ["lws-a", "lws-b"];
const NODES: [&str; 3] = ["node-a", "node-b", "node-c"];
/// Virtual time of a step.
const STEP: Duration = Duration::from_millis(5);

#[derive(Clone, Debug)]
enum Action {
    Deliver(usize, Kind),
    List(usize, Kind),
    Take(usize, Controller),
    Work(usize, usize),
    Start(usize),
    Lead(usize),
    Elect(usize),
    SeeLease(usize),
    Sets(stateful_set::Write),
    Leaders(deployment::Write),
    Collect(garbage::Write),
    Empty(namespace::Write),
    Kubelet(Key, Event),
    Child(Key, child_lws::Move),
    Schedule(scheduler::Move),
    Release(Key, Value),
    Scale(Key, i64),
    GiveUp(Key),
    UserAction,
}

/// Faults that last.
#[derive(Clone, Debug, Default)]
struct ActiveFaults {
    /// FM-9: the API server is down until then.
    server_down: Duration,
    /// FM-10, FM-17: no pod is admitted until then.
    pods_refused: Duration,
    /// FM-7: all requests of ours fail until then.
    we_fail: Duration,
    /// FM-12: how far our clock is off.
    clock_off: SignedDuration,
    /// FM-13: an actor, and until when it stands still.
    paused: (u64, Duration),
    /// FM-14: a node that is away.
    away: Option<nodes::Away>,
    /// FM-11: processes of ours that stand still, and until when.
    stopped: BTreeMap<usize, Duration>,
}

/// The cluster.
#[derive(Clone, Debug)]
pub struct World {
    /// The API server.
    pub store: Store,
    /// Virtual time since the start.
    pub now: Duration,
    /// Our processes; `None` is one that is down.
    pub processes: Vec<Option<ManagerState>>,
    /// History for the judge.
    pub history: History,
    /// The same of DisaggregatedSets.
    pub ds_history: ds::History,
    /// The same of gangs.
    pub gang_history: gang::History,
    /// Steps taken.
    pub steps: u64,
    /// Requests of ours that were sent.
    pub requests: u64,
    /// Why we wrote, by version.
    pub whys: BTreeMap<u64, String>,
    /// Faults that met a request, by fault and kind of request.
    pub coverage: BTreeMap<(&'static str, &'static str), u64>,
    /// The crash of the setup happened.
    pub reached_crash_point: bool,
    setup: Setup,
    user_actions: VecDeque<UserAction>,
    random: Random,
    faults_over: bool,
    judged: usize,
    last_write: Duration,
    wait_until: Duration,
    failed_creates: BTreeMap<Key, (u32, Duration)>,
    starved: u64,
    first_lists_behind: u64,
    active_faults: ActiveFaults,
    /// Processes that were started.
    started: u64,
    /// Every order is taken: nothing is left to chance.
    exploring: bool,
    /// What an autoscaler reckons with, if there is one: work for so many groups.
    work: Option<i64>,
    /// Places that the scheduler has given to pods.
    assumed: scheduler::Assumed,
    /// What the cluster would do, as of a version of the store.
    cluster: (u64, Vec<(Arc<Action>, u64)>),
}

impl World {
    /// The cluster before anything happens: three nodes, our processes not yet started.
    pub fn new(setup: Setup) -> Self {
        let mut store = Store::new(at(Duration::ZERO));
        for name in NODES {
            let body = json!({"kind": "Node", "metadata": {"labels": {"rack": name}}});
            let made = store.create("admin", Key::new(Kind::Node, "", name), body);
            assert!(made.is_ok(), "an empty store takes a node");
        }
        if let Some(field) = &setup.gangs {
            store.set_admission(GangConfig::environment());
            gangs::set_capacity(&mut store, &field.capacity);
        }
        let mut random = Random::new(setup.seed);
        let starved = random.below(setup.actors());
        Self {
            judged: store.log().len(),
            store,
            now: Duration::ZERO,
            processes: vec![None; setup.processes],
            history: History::default(),
            ds_history: ds::History::default(),
            gang_history: gang::History::default(),
            steps: 0,
            requests: 0,
            whys: BTreeMap::new(),
            coverage: BTreeMap::new(),
            user_actions: setup.user_actions.iter().cloned().collect(),
            random,
            reached_crash_point: false,
            faults_over: false,
            last_write: Duration::ZERO,
            wait_until: Duration::ZERO,
            failed_creates: BTreeMap::new(),
            starved,
            first_lists_behind: 0,
            active_faults: ActiveFaults::default(),
            started: 0,
            exploring: false,
            work: None,
            assumed: scheduler::Assumed::default(),
            cluster: (0, Vec::new()),
            setup,
        }
    }

    /// How it was set up.
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Runs until all is quiet and nobody has anything left to do, or a property is violated.
    pub fn run(&mut self) -> Result<(), Violation> {
        let limit = self.setup.fault_steps + 30_000;
        while self.steps < limit {
            if !self.step()? {
                return Ok(());
            }
        }
        Err(violated(Invariant::Converges, "the step limit was reached"))
    }

    /// One step; false when there is nothing to do.
    pub(crate) fn step(&mut self) -> Result<bool, Violation> {
        self.steps += 1;
        self.now += STEP;
        self.store.set_now(at(self.now));
        if self.is_faulty() {
            self.inject_faults()?;
        } else if !self.faults_over {
            self.end_faults();
        }
        let actions = self.enabled();
        let total: u64 = actions.iter().map(|(_, weight)| weight).sum();
        let mut draw = self.random.below(total);
        let chosen = actions.into_iter().find(|(_, weight)| {
            let hit = draw < *weight;
            draw = draw.saturating_sub(*weight);
            hit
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

    /// FM-12: our clock.
    fn our_clock(&self) -> Timestamp {
        at(self.now) + self.active_faults.clock_off
    }

    fn is_server_down(&self) -> bool {
        self.active_faults.server_down > self.now
    }

    fn is_faulty(&self) -> bool {
        self.steps < self.setup.fault_steps
    }

    fn end_faults(&mut self) {
        self.faults_over = true;
        // What a watch that stood still held back is written only now.
        self.last_write = self.now;
        self.active_faults = ActiveFaults::default();
        for memory in self.processes.iter_mut().flatten() {
            memory.held.clear();
            for work in &mut memory.works {
                work.slow_until = Duration::ZERO;
            }
        }
        self.one_leader();
        self.end_changes_of_places();
    }

    /// A replica that lost its lease ends.
    fn one_leader(&mut self) {
        if self.setup.election {
            return;
        }
        let leads = |m: &Option<ManagerState>| m.as_ref().is_some_and(|m| m.leads);
        if self.processes.iter().filter(|m| leads(m)).count() > 1
            && let Some(first) = self.processes.iter().position(leads)
        {
            self.end_process(first);
        }
    }

    /// Nothing is enabled: the next deed that waited for this, or time passes.
    fn idle(&mut self) -> Result<bool, Violation> {
        let deadline = self
            .processes
            .iter()
            .flatten()
            .filter_map(|memory| memory.next_deadline(self.now))
            .chain(self.failed_creates.values().map(|(_, until)| *until))
            .chain(self.ends_of_pods())
            .chain(self.ends_of_absence())
            .chain([
                self.wait_until,
                self.active_faults.server_down,
                self.active_faults.pods_refused,
                self.active_faults.paused.1,
            ])
            .chain(self.active_faults.stopped.values().copied())
            .filter(|due| *due > self.now)
            .min();
        let is_quiet = self.somebody_leads()
            && deadline
                .is_none_or(|due| due > self.last_write.max(self.wait_until) + self.setup.quiet());
        let deadline = deadline.into_iter().chain(self.next_election()).min();
        if is_quiet && self.is_faulty() {
            return Ok(true);
        }
        // A backoff can outlast the quiet period. Skip to its end instead of using up the steps.
        if is_quiet && !matches!(self.user_actions.front(), Some(UserAction::UntilAvailable)) {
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
            self.store.set_now(at(self.now));
        }
        Ok(true)
    }
}

impl World {
    fn somebody_leads(&self) -> bool {
        self.processes.iter().flatten().any(|memory| memory.leads) || !self.setup.election
    }

    /// When an elector has something to do.
    fn next_election(&self) -> Option<Duration> {
        let processes = self.processes.iter().flatten();
        let candidates = processes.filter_map(|memory| memory.candidate.as_ref());
        let due = candidates.filter_map(|candidate| candidate.deadline(self.now));
        due.filter(|due| *due > self.now).min()
    }
}

/// The clock of the API server.
fn at(now: Duration) -> Timestamp {
    let start = Timestamp::from_second(1_767_225_600).unwrap_or_default();
    start + SignedDuration::try_from(now).unwrap_or_default()
}
