//! One process of ours: the real cache, guard, queues and plans, fed by watches that lag, with each request of a run split into sent, committed and
//! answered. A crash drops all of it.

pub mod candidate;
mod told;
mod work;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_core::cache::{Cache, Wakes};
use lws_core::disaggregatedset;
use lws_core::group;
use lws_core::guard::{Guard, Passage};
use lws_core::intent::{Step, Target};
use lws_core::leaderworkerset;
use lws_core::model::ObjectKey;
use lws_core::queue::{Queue, Verdict};
use lws_core::run::{Outcome, Run};

use crate::apiserver::{self, Commit, Key, Kind, Response, Store};
use crate::fingerprint::Fingerprint;
use crate::mutants::Mutation;
use crate::replica::candidate::Candidate;

use told::{apply, is_selected, relist, written};
use work::Decided;
pub use work::{Decision, Flight, Work};

/// Kinds that are watched for LeaderWorkerSets.
pub const WATCHED: [Kind; 7] = [
    Kind::LeaderWorkerSet,
    Kind::StatefulSet,
    Kind::ControllerRevision,
    Kind::Service,
    Kind::Pod,
    Kind::Node,
    Kind::Namespace,
];

/// Kinds that are watched where Deployments run leaders.
pub const WATCHED_WITH_DEPLOYMENTS: [Kind; 9] = [
    Kind::LeaderWorkerSet,
    Kind::StatefulSet,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::ControllerRevision,
    Kind::Service,
    Kind::Pod,
    Kind::Node,
    Kind::Namespace,
];

/// What a process does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnabledControllers {
    /// Controllers that it runs.
    pub controllers: &'static [Controller],
    /// Kinds that it watches for them.
    pub watched: &'static [Kind],
}

impl EnabledControllers {
    /// LeaderWorkerSets and their groups.
    pub const SETS: Self = Self {
        controllers: &[Controller::Sets, Controller::Groups],
        watched: &WATCHED,
    };

    /// The same with volume claims.
    pub const SETS_WITH_CLAIMS: Self = Self {
        watched: &[
            Kind::LeaderWorkerSet,
            Kind::StatefulSet,
            Kind::ControllerRevision,
            Kind::Service,
            Kind::Pod,
            Kind::Node,
            Kind::Namespace,
            Kind::PersistentVolumeClaim,
        ],
        ..Self::SETS
    };

    /// The same with Hash identity.
    pub const HASH_SETS: Self = Self {
        controllers: &[Controller::Sets, Controller::Groups],
        watched: &WATCHED_WITH_DEPLOYMENTS,
    };
}

/// A controller, by what its keys mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Controller {
    /// LeaderWorkerSets.
    Sets,
    /// Groups.
    Groups,
    /// DisaggregatedSets.
    DisaggregatedSets,
}

/// Where a watch stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// It is to list.
    Unlisted,
    /// It has asked for a list, which shows this version.
    Listing(u64),
    /// It has told everything up to this version.
    At(u64),
}

#[derive(Clone, Debug, Default)]
struct Lane {
    queue: Option<Queue<ObjectKey>>,
    guard: Guard<ObjectKey>,
}

impl Lane {
    fn queue(&mut self) -> &mut Queue<ObjectKey> {
        self.queue.get_or_insert_with(|| Queue::new(4))
    }
}

/// The lane of each controller.
#[derive(Clone, Debug, Default)]
struct Lanes {
    sets: Lane,
    groups: Lane,
    roles: Lane,
}

impl Lanes {
    fn of(&self, controller: Controller) -> &Lane {
        match controller {
            Controller::Sets => &self.sets,
            Controller::Groups => &self.groups,
            Controller::DisaggregatedSets => &self.roles,
        }
    }

    fn of_mut(&mut self, controller: Controller) -> &mut Lane {
        match controller {
            Controller::Sets => &mut self.sets,
            Controller::Groups => &mut self.groups,
            Controller::DisaggregatedSets => &mut self.roles,
        }
    }

    fn all_mut(&mut self) -> [&mut Lane; 3] {
        [&mut self.sets, &mut self.groups, &mut self.roles]
    }
}

/// The memory of a process.
#[derive(Clone, Debug)]
pub struct ManagerState {
    /// It works on keys.
    pub leads: bool,
    /// SHD-1: it finishes what it does, and takes nothing more.
    pub ends: bool,
    /// Its part in the election, if there is one.
    pub candidate: Option<Candidate>,
    /// The cache.
    pub cache: Cache,
    /// Watches.
    pub watches: BTreeMap<Kind, Watch>,
    /// Watches that stand still until a time.
    pub held: BTreeMap<Kind, Duration>,
    /// Kinds that have been listed: what they showed is never taken back.
    pub listed: std::collections::BTreeSet<Kind>,
    /// Reconciles under way.
    pub works: Vec<Work>,
    lanes: Lanes,
    controllers: EnabledControllers,
    mutation: Mutation,
}

impl ManagerState {
    /// A process that has just started.
    pub fn new(mutation: Mutation, controllers: EnabledControllers) -> Self {
        Self {
            leads: false,
            ends: false,
            candidate: None,
            cache: Cache::default(),
            watches: unlisted(controllers),
            held: BTreeMap::new(),
            listed: std::collections::BTreeSet::new(),
            works: Vec::new(),
            lanes: Lanes::default(),
            controllers,
            mutation,
        }
    }

    /// SHD-1: all that it did is done, and it can give the Lease back.
    pub fn can_leave(&self) -> bool {
        let is_done = self.works.is_empty();
        self.ends && is_done && self.candidate.as_ref().is_some_and(|one| !one.is_leaving())
    }

    /// LE-7: a write may start.
    pub fn may_write(&self, now: Duration) -> bool {
        let Some(candidate) = &self.candidate else {
            return true;
        };
        let is_held = candidate.fence().is_some_and(|fence| now < fence.until);
        is_held
    }

    /// LE-7: no write goes on.
    pub fn is_past_fence(&self, now: Duration) -> bool {
        let Some(candidate) = &self.candidate else {
            return false;
        };
        let is_past = candidate.fence().is_none_or(|fence| now >= fence.hard);
        is_past
    }

    /// All that its future depends on. Where a watch stands is told by what it has still to tell.
    pub fn fingerprint(&self, store: &Store, into: &mut Fingerprint) {
        into.take(&(self.leads, &self.candidate, &self.cache, &self.held));
        let lanes = &self.lanes;
        into.take(&(&self.listed, &self.works, &lanes.sets, &lanes.groups));
        into.take(&lanes.roles);
        for (kind, watch) in &self.watches {
            let version = match watch {
                Watch::Unlisted => continue,
                Watch::Listing(version) | Watch::At(version) => *version,
            };
            if let Watch::Listing(_) = watch {
                for object in store.list_at(*kind, version).values() {
                    into.hash(&**object);
                }
            }
            into.take(kind);
            for commit in store
                .since(version)
                .filter(|commit| commit.key.kind == *kind)
            {
                into.take(&commit.change);
                into.hash(&*commit.object);
            }
        }
    }

    /// KRS-38: all kinds have been listed once. What lists anew goes on with what it knew.
    pub fn is_synced(&self) -> bool {
        self.listed.len() == self.controllers.watched.len()
    }

    fn pods_seen(&self) -> u64 {
        match self.watches.get(&Kind::Pod) {
            Some(Watch::At(version)) => *version,
            Some(Watch::Listing(_) | Watch::Unlisted) | None => 0,
        }
    }

    /// Connections were cut: everything is listed anew.
    pub fn relist_all(&mut self) {
        self.watches = unlisted(self.controllers);
    }

    fn runs(&self, controller: Controller) -> bool {
        self.controllers.controllers.contains(&controller)
    }

    /// It begins to lead.
    pub fn lead(&mut self, now: Duration) {
        self.leads = true;
        let all = self.cache.all();
        self.wake(all, now);
    }

    fn wake(&mut self, wakes: Wakes, now: Duration) {
        if !self.leads {
            return;
        }
        let woken = [
            (Controller::Sets, wakes.sets, wakes.renewed),
            (Controller::Groups, wakes.groups, Default::default()),
            (
                Controller::DisaggregatedSets,
                wakes.disaggregated_sets,
                wakes.renewed_disaggregated_sets,
            ),
        ];
        for (controller, keys, renewed) in woken {
            if !self.runs(controller) {
                continue;
            }
            let queue = self.lanes.of_mut(controller).queue();
            for key in &renewed {
                queue.reset(key);
            }
            for key in keys {
                queue.add(key, now);
            }
        }
    }

    /// A list is asked for; the answer shows `version`.
    pub fn begin_list(&mut self, kind: Kind, version: u64, now: Duration) {
        if let Some(kind) = written(kind) {
            for lane in self.lanes.all_mut() {
                lane.guard.listing(kind, now);
            }
        }
        self.watches.insert(kind, Watch::Listing(version));
    }

    /// The list arrives.
    pub fn end_list(&mut self, store: &Store, kind: Kind, version: u64, now: Duration) {
        let objects: Vec<_> = store
            .list_at(kind, version)
            .into_values()
            .filter(|object| is_selected(kind, object))
            .collect();
        let wakes = relist(&mut self.cache, kind, &objects);
        self.wake(wakes, now);
        self.watches.insert(kind, Watch::At(version));
        self.listed.insert(kind);
        let Some(kind) = written(kind) else { return };
        for lane in self.lanes.all_mut() {
            for key in lane.guard.listed(kind, &self.cache) {
                lane.queue().add(key, now);
            }
        }
    }

    /// The watch of a kind tells of some commits; of several of one object only the last one if `coalesce`.
    pub fn deliver(&mut self, kind: Kind, commits: &[Commit], coalesce: bool, now: Duration) {
        for (position, commit) in commits.iter().enumerate() {
            self.watches.insert(kind, Watch::At(commit.version));
            let is_last = commits
                .iter()
                .skip(position + 1)
                .all(|c| c.key != commit.key);
            if commit.key.kind == kind && (is_last || !coalesce) {
                self.tell(commit, now);
            }
        }
    }

    fn tell(&mut self, commit: &Commit, now: Duration) {
        let kind = commit.key.kind;
        let was = commit.before.as_ref().is_some_and(|o| is_selected(kind, o));
        let is = is_selected(kind, &commit.object);
        let gone = commit.change == apiserver::Change::Deleted || (was && !is);
        if !(was || is) {
            return;
        }
        let wakes = apply(&mut self.cache, kind, &commit.object, gone);
        self.wake(wakes, now);
        let Some(written) = written(kind) else { return };
        let target = Target {
            kind: written,
            key: ObjectKey::new(&commit.key.namespace, &commit.key.name),
        };
        for lane in self.lanes.all_mut() {
            for key in lane.guard.settle(&target, &self.cache) {
                lane.queue().add(key, now);
            }
        }
    }

    /// Whether a key of `controller` is ready.
    pub fn has_work(&self, controller: Controller, now: Duration) -> bool {
        let lane = self.lanes.of(controller);
        self.leads
            && !self.ends
            && lane.queue.as_ref().is_some_and(|queue| {
                queue.depth() > 0 || queue.next_deadline().is_some_and(|due| due <= now)
            })
    }

    /// When a key becomes ready by itself.
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let of = |lane: &Lane| lane.queue.as_ref().and_then(Queue::next_deadline);
        let held = self.held.values().copied().filter(|until| *until > now);
        let slow = self.works.iter().map(|work| work.slow_until);
        let lanes = &self.lanes;
        of(&lanes.sets)
            .into_iter()
            .chain(of(&lanes.groups))
            .chain(of(&lanes.roles))
            .chain(held)
            .chain(slow.filter(|until| *until > now))
            .min()
    }

    /// Takes a key and plans it. The decision is shown to `judge`.
    pub fn take(
        &mut self,
        controller: Controller,
        now: Duration,
        at: Timestamp,
        judge: &mut impl FnMut(Decision<'_>),
    ) {
        let lane = self.lanes.of_mut(controller);
        let Some(turn) = lane.queue().take(now) else {
            return;
        };
        let passage = lane.guard.is_open(&turn.key, &self.cache, now);
        match passage {
            Passage::Open => {}
            Passage::Wait { until } => return lane.queue().put_back(&turn.key, until),
            Passage::Relist { kind, until } => {
                lane.queue().put_back(&turn.key, until);
                self.held.remove(&kind.into());
                self.watches.insert(kind.into(), Watch::Unlisted);
                return;
            }
        }
        let decided = match controller {
            Controller::Sets => self.plan_set(&turn.key, at, judge),
            Controller::Groups => self.plan_group(&turn.key, at, judge),
            Controller::DisaggregatedSets => self.plan_roles(&turn.key, at, judge),
        };
        match decided {
            None => {
                let lane = self.lanes.of_mut(controller);
                lane.guard.forget(&turn.key);
                lane.queue().forget(&turn.key);
                lane.queue().done(&turn.key, &Verdict::default(), now, 0.0);
            }
            Some((decided, steps)) => self.works.push(Work {
                controller,
                key: turn.key,
                flight: Flight::Idle,
                request: 0,
                pods_seen: self.pods_seen(),
                slow_until: Duration::ZERO,
                decided,
                run: Run::new(steps),
                first: None,
            }),
        }
    }

    fn plan_set(
        &mut self,
        key: &ObjectKey,
        at: Timestamp,
        judge: &mut impl FnMut(Decision<'_>),
    ) -> Option<(Decided, Vec<Step>)> {
        let snapshot = leaderworkerset::observe(key, &self.cache)?;
        let mut seen = snapshot.clone();
        self.mutation.mutate_lws_snapshot(&mut seen);
        let plan = leaderworkerset::plan(&seen, at);
        self.cache.note_unneeded(key, &plan.unneeded, at);
        let steps = self.mutation.mutate_plan(&plan.plan.steps);
        judge(Decision::Set(&snapshot, &steps));
        Some((Decided::Set(Box::new((seen, plan))), steps))
    }

    fn plan_group(
        &mut self,
        key: &ObjectKey,
        at: Timestamp,
        judge: &mut impl FnMut(Decision<'_>),
    ) -> Option<(Decided, Vec<Step>)> {
        let snapshot = group::observe(key, &self.cache)?;
        let mut seen = snapshot.clone();
        self.mutation.mutate_group_snapshot(&mut seen);
        let plan = group::plan(&seen, at);
        let steps = self.mutation.mutate_plan(&plan.plan.steps);
        judge(Decision::Group(&snapshot, &steps));
        Some((Decided::Group(plan), steps))
    }

    fn plan_roles(
        &mut self,
        key: &ObjectKey,
        at: Timestamp,
        judge: &mut impl FnMut(Decision<'_>),
    ) -> Option<(Decided, Vec<Step>)> {
        let snapshot = Arc::new(disaggregatedset::observe(key, &self.cache)?);
        let mut seen = (*snapshot).clone();
        self.mutation.mutate_ds_snapshot(&mut seen);
        let plan = disaggregatedset::plan(&seen, at);
        let steps = self.mutation.mutate_ds_plan(&snapshot, &plan.plan.steps);
        judge(Decision::Roles(&snapshot, &steps, at));
        Some((Decided::Roles(snapshot, Box::new(plan)), steps))
    }

    /// Sends the next request of a reconcile, or ends it; true if there was one.
    pub fn send(
        &mut self,
        index: usize,
        now: Duration,
        at: Timestamp,
        judge: &mut impl FnMut(Decision<'_>),
    ) -> bool {
        let mutation = self.mutation;
        let Some(work) = self.works.get_mut(index) else {
            return false;
        };
        if let Some(request) = work.run.next_request() {
            work.flight = Flight::Sent(request);
            return true;
        }
        let outcome = work.run.outcome().clone();
        let is_first = work.first.is_none();
        if let (Decided::Set(decided), true, false) = (&mut work.decided, is_first, outcome.stopped)
        {
            let (snapshot, plan) = &mut **decided;
            let report = leaderworkerset::report(snapshot, plan, &outcome, at);
            let uid = snapshot.lws.meta.uid.clone();
            let steps = mutation.mutate_plan(&report.steps);
            judge(Decision::Report(snapshot, &steps));
            work.run = Run::new(steps);
            work.first = Some(outcome);
            self.cache.remember_applied(uid, report.applied);
            return false;
        }
        if let (Decided::Roles(snapshot, plan), true, false) =
            (&work.decided, is_first, outcome.stopped)
        {
            let report = disaggregatedset::report(snapshot, plan, &outcome, at);
            let steps = mutation.mutate_ds_plan(snapshot, &report);
            judge(Decision::Roles(snapshot, &steps, at));
            work.run = Run::new(steps);
            work.first = Some(outcome);
            return false;
        }
        let work = self.works.remove(index);
        if let (Decided::Set(decided), true) = (&work.decided, is_first) {
            let uid = decided.0.lws.meta.uid.clone();
            self.cache.remember_applied(uid, None);
        }
        self.finish(&work, outcome, now, at);
        false
    }

    fn finish(&mut self, work: &Work, last: Outcome, now: Duration, at: Timestamp) {
        let passes: Vec<Outcome> = work.first.iter().cloned().chain([last]).collect();
        if let Decided::Group(plan) = &work.decided {
            let is_complete = passes.iter().all(Outcome::is_complete);
            let counts = is_complete;
            plan.remember(&mut self.cache, &work.key, counts, at);
        }
        if let Decided::Roles(snapshot, plan) = &work.decided
            && let Some(children) = &plan.left_alone
        {
            let uid = snapshot.set.meta.uid.clone();
            self.cache.remember_left_alone(uid, children.clone());
        }
        let plan = work.plan();
        let refs: Vec<&Outcome> = passes.iter().collect();
        let verdict = Verdict::of(plan.wake_after, &plan.errors, &refs);
        let written = passes.into_iter().flat_map(|pass| pass.written).collect();
        let lane = self.lanes.of_mut(work.controller);
        if lane.guard.note(&work.key, written, now) {
            lane.queue().add(work.key.clone(), now);
        }
        lane.queue().done(&work.key, &verdict, now, 0.5);
    }

    /// An answer arrives.
    pub fn answered(&mut self, index: usize, answer: Response) {
        if let Some(work) = self.works.get_mut(index) {
            work.flight = Flight::Idle;
            work.run.answer(answer.map(|object| (*object).clone()));
        }
    }
}

fn unlisted(controllers: EnabledControllers) -> BTreeMap<Kind, Watch> {
    let kinds = controllers.watched.iter();
    kinds.map(|kind| (*kind, Watch::Unlisted)).collect()
}

/// The key of a work item.
pub fn object_key(key: &Key) -> ObjectKey {
    ObjectKey::new(&key.namespace, &key.name)
}
