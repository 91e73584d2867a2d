//! One reconcile: plan, execute the plan, plan the status, write the status.
//!
//! A [`Reconcile`] owns its snapshot
//! and never reads the cache, so it runs without a lock.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::packed::Packed;
use lws_leaderworkerset::compute_domain::DomainSnapshot;
use lws_leaderworkerset::{Applied, CreateFailure, ReportedWrite, TemplateHashes};
use lws_plan::Plan;
use lws_plan::events::Event;
use lws_plan::executor::{Executor, Request};
use lws_plan::outcome::{Outcome, Written};

use super::workqueue::ReconcileResult;

/// The cached objects that one reconcile is planned from.
#[derive(Clone, Debug)]
pub enum Snapshot {
    /// A LeaderWorkerSet and its children.
    LeaderWorkerSet(Arc<lws_leaderworkerset::LwsSnapshot>),
    /// The claims that a deleted LeaderWorkerSet has left.
    LeftoverClaims(Arc<lws_leaderworkerset::LeftoverClaims>),
    /// A leader pod and its workers.
    Group(Arc<lws_group::GroupSnapshot>),
    /// A DisaggregatedSet and its children.
    DisaggregatedSet(Arc<lws_disaggregatedset::DsSnapshot>),
    /// The sets of a namespace that lack capacity or avoid faulty nodes.
    Capacity(Arc<lws_capacity::CapacitySnapshot>),
    /// A ComputeDomain and its users.
    ComputeDomain(Arc<DomainSnapshot>),
}

/// An incomplete [`Snapshot`]. The manager reserves memory for the reconcile before it calls
/// [`into_snapshot`](Self::into_snapshot), which decodes the remaining parts.
#[derive(Debug)]
pub struct Observed(pub(super) Snapshot);

impl Observed {
    /// Estimates the decoded size, in bytes, of the largest set or template that the reconcile may
    /// decode. The reconcile needs a small multiple of this much memory.
    pub fn unpacked_bytes(&self) -> usize {
        let mut sizes = Vec::new();
        match &self.0 {
            Snapshot::LeaderWorkerSet(snapshot) => {
                sizes.push(snapshot.lws.unpacked_bytes());
                sizes.extend(snapshot.revisions.iter().map(|it| it.data.unpacked_bytes()));
                if let Some(sts) = &snapshot.leader_sts {
                    sizes.extend(sts.leader_template.iter().map(Packed::unpacked_bytes));
                    sizes.extend(sts.edited_fields.iter().map(Packed::unpacked_bytes));
                    sizes.extend(sts.claim_templates.iter().map(Packed::unpacked_bytes));
                }
                if let Some(deployment) = &snapshot.deployment {
                    sizes.extend(deployment.edited_fields.iter().map(Packed::unpacked_bytes));
                    sizes.extend(
                        deployment
                            .leader_template
                            .iter()
                            .map(Packed::unpacked_bytes),
                    );
                }
            }
            Snapshot::Group(snapshot) => {
                sizes.extend(snapshot.lws.iter().map(|lws| lws.unpacked_bytes()));
                sizes.extend(snapshot.revision.iter().map(|it| it.data.unpacked_bytes()));
            }
            Snapshot::DisaggregatedSet(snapshot) => {
                sizes.push(snapshot.ds.spec.unpacked_bytes());
                let children = snapshot.children.list.iter();
                sizes.extend(children.map(|child| child.lws.unpacked_bytes()));
            }
            Snapshot::Capacity(snapshot) => {
                let groups = snapshot.pending_sets.iter().flat_map(|set| &set.pending);
                let revisions = groups.flat_map(|group| &group.revision);
                sizes.extend(revisions.map(|it| it.data.unpacked_bytes()));
            }
            Snapshot::ComputeDomain(_) | Snapshot::LeftoverClaims(_) => {}
        }
        sizes.into_iter().max().unwrap_or_default()
    }

    /// Completes the snapshot. For a DisaggregatedSet, this computes the revision of the templates
    /// in its spec.
    pub fn into_snapshot(mut self) -> Snapshot {
        if let Snapshot::DisaggregatedSet(snapshot) = &mut self.0 {
            lws_disaggregatedset::resolve_target(Arc::make_mut(snapshot));
        }
        self.0
    }
}

/// A snapshot and the plan that its controller derived from it.
#[derive(Clone, Debug)]
pub enum Planned {
    /// A plan for a LeaderWorkerSet.
    LeaderWorkerSet(
        Arc<lws_leaderworkerset::LwsSnapshot>,
        Box<lws_leaderworkerset::LwsPlan>,
    ),
    /// A plan for a group.
    Group(Arc<lws_group::GroupSnapshot>, Box<lws_group::GroupPlan>),
    /// A plan for a DisaggregatedSet.
    DisaggregatedSet(
        Arc<lws_disaggregatedset::DsSnapshot>,
        Box<lws_disaggregatedset::DsPlan>,
    ),
    /// A plan of a controller that keeps no state between reconciles and has no separate status
    /// phase.
    Stateless(Box<Plan>),
}

impl Planned {
    /// Returns the part of the plan that all controllers have in common.
    pub fn plan(&self) -> &Plan {
        match self {
            Self::LeaderWorkerSet(_, planned) => &planned.plan,
            Self::Group(_, planned) => &planned.plan,
            Self::DisaggregatedSet(_, planned) => &planned.plan,
            Self::Stateless(plan) => plan,
        }
    }
}

/// The next thing that the caller must do for a [`Reconcile`].
#[derive(Clone, Debug, PartialEq)]
pub enum NextAction {
    /// Send the request, and pass the response to [`Executor::handle_response`].
    Send(Request),
    /// Call [`Reconcile::plan_status`].
    PlanStatus,
    /// Call [`Reconcile::finish`].
    Finish,
}

/// A reconcile in progress.
#[derive(Clone, Debug)]
pub struct Reconcile {
    /// The executor of the current phase: first the plan, then the status.
    pub executor: Executor,
    planned: Planned,
    planned_at: Timestamp,
    /// The outcome of executing the plan. It is set when the status phase starts.
    plan_outcome: Option<Outcome>,
    /// The last server-side apply of the leader StatefulSet or Deployment, if it is known.
    applied: Option<Applied>,
    /// The hashes of the desired and the stored leader template, if this reconcile wrote the
    /// template successfully.
    settled_templates: Option<TemplateHashes>,
    /// The failed write that the status of a LeaderWorkerSet reports.
    reported_write: Option<ReportedWrite>,
}

impl Reconcile {
    /// Runs the planner of the snapshot's controller.
    pub fn new(snapshot: Snapshot, now: Timestamp) -> Self {
        // Start with the failed write that the status already reports, so that it is kept if this
        // reconcile aborts early.
        let reported_write = match &snapshot {
            Snapshot::LeaderWorkerSet(snapshot) => snapshot.reported_write.clone(),
            _ => None,
        };
        let planned = match snapshot {
            Snapshot::LeaderWorkerSet(snapshot) => {
                let plan = lws_leaderworkerset::plan(&snapshot, now);
                Planned::LeaderWorkerSet(snapshot, plan.into())
            }
            Snapshot::Group(snapshot) => {
                let plan = lws_group::plan(&snapshot, now);
                Planned::Group(snapshot, plan.into())
            }
            Snapshot::DisaggregatedSet(snapshot) => {
                let plan = lws_disaggregatedset::plan(&snapshot, now);
                Planned::DisaggregatedSet(snapshot, plan.into())
            }
            Snapshot::Capacity(snapshot) => {
                Planned::Stateless(lws_capacity::plan(&snapshot, now).into())
            }
            Snapshot::LeftoverClaims(claims) => Planned::Stateless(claims.plan().into()),
            Snapshot::ComputeDomain(snapshot) => Planned::Stateless(snapshot.plan().into()),
        };
        Self {
            executor: Executor::new(planned.plan().steps.clone()),
            planned,
            planned_at: now,
            plan_outcome: None,
            applied: None,
            settled_templates: None,
            reported_write,
        }
    }

    /// Returns the snapshot and its plan.
    pub fn planned(&self) -> &Planned {
        &self.planned
    }

    /// Returns the next action.
    pub fn next_action(&mut self) -> NextAction {
        if let Some(request) = self.executor.next_request() {
            return NextAction::Send(request);
        }
        // Only LeaderWorkerSets and DisaggregatedSets have a status phase, and it runs once.
        if matches!(self.planned, Planned::Group(..) | Planned::Stateless(_))
            || self.plan_outcome.is_some()
        {
            return NextAction::Finish;
        }
        // After an aborted plan the snapshot may be stale, so no status is derived from it.
        if self.executor.outcome().aborted {
            return NextAction::Finish;
        }
        NextAction::PlanStatus
    }

    /// Plans the status writes from the snapshot and the responses to the plan's requests.
    ///
    /// `create_failure` says why a pod, worker StatefulSet or Service of a LeaderWorkerSet could
    /// not be created. The caller supplies it because it comes from events, which are not cached.
    pub fn plan_status(&mut self, create_failure: Option<CreateFailure>) {
        let outcome = self.executor.outcome();
        let steps = match &mut self.planned {
            Planned::LeaderWorkerSet(snapshot, plan) => {
                Arc::make_mut(snapshot).create_failure = create_failure;
                let report =
                    lws_leaderworkerset::plan_status(snapshot, plan, outcome, self.planned_at);
                self.applied = report.applied;
                self.settled_templates = report.settled_templates;
                self.reported_write = report.reported_write;
                plan.plan.requeue(report.requeue_after);
                report.steps
            }
            Planned::DisaggregatedSet(snapshot, plan) => {
                let report =
                    lws_disaggregatedset::plan_status(snapshot, plan, outcome, self.planned_at);
                plan.plan.requeue(report.requeue_after);
                report.steps
            }
            Planned::Group(..) | Planned::Stateless(_) => Vec::new(),
        };
        let previous = std::mem::replace(&mut self.executor, Executor::new(steps));
        self.plan_outcome = Some(previous.finish());
    }

    /// Ends the reconcile, and combines the outcomes of the plan and the status writes.
    pub fn finish(self, now: Timestamp) -> Completed {
        let plan = self.planned.plan();
        let outcomes: Vec<_> = self
            .plan_outcome
            .iter()
            .chain([self.executor.outcome()])
            .collect();
        let failure = outcomes.iter().find_map(|outcome| outcome.failure.as_ref());
        let events = outcomes.iter().flat_map(|outcome| &outcome.events);
        let written = outcomes.iter().flat_map(|outcome| &outcome.written);
        Completed {
            result: ReconcileResult::new(plan.requeue_after, &plan.errors, &outcomes),
            error: failure
                .map(|failure| failure.message.clone())
                .or_else(|| plan.errors.first().map(|error| error.message.clone())),
            events: plan.events.iter().chain(events).cloned().collect(),
            written: written.cloned().collect(),
            all_steps_succeeded: outcomes.iter().all(|outcome| outcome.is_complete()),
            planned: self.planned,
            applied: self.applied,
            settled_templates: self.settled_templates,
            reported_write: self.reported_write,
            finished_at: now,
        }
    }
}

/// A reconcile that ran to its end, with or without errors.
#[derive(Clone, Debug)]
pub struct Completed {
    /// Whether the key is queued again, and after which delay.
    pub result: ReconcileResult,
    /// The first error, for the log.
    pub error: Option<String>,
    /// The events to record.
    pub events: Vec<Event>,
    /// The writes that the cache must observe before the key is reconciled again.
    pub written: Vec<Written>,
    /// Whether every step succeeded. Only then does the cache forget the group's [deleted
    /// pods](lws_cache::Tombstone), so that a retry can still handle their deletion.
    pub all_steps_succeeded: bool,
    pub(super) planned: Planned,
    pub(super) applied: Option<Applied>,
    pub(super) settled_templates: Option<TemplateHashes>,
    pub(super) reported_write: Option<ReportedWrite>,
    pub(super) finished_at: Timestamp,
}

/// The way in which a reconcile ended.
#[derive(Clone, Debug)]
pub enum ReconcileOutcome {
    /// The object is not in the cache.
    NotFound,
    /// The reconcile ran to its end.
    Completed(Box<Completed>),
    /// The reconcile panicked.
    Panicked,
}

impl ReconcileOutcome {
    /// Returns the requeue decision.
    pub fn result(&self) -> ReconcileResult {
        match self {
            Self::NotFound => ReconcileResult::default(),
            Self::Completed(completed) => completed.result.clone(),
            Self::Panicked => ReconcileResult::backoff(),
        }
    }
}
