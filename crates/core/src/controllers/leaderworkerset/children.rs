//! The steps of a LeaderWorkerSet (LWS) reconcile that do not depend on `groupIdentity`: ownership,
//! revision, leader workload and Service.

mod ownership;
mod service;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::names::label;
use serde_json::Value;

use super::leader_workload::{LeaderWorkload, WorkloadOwnership};
use super::plan::WorkloadWrite;
use super::revision::{RevisionObject, RevisionReason};
use super::snapshot::Snapshot;
use super::{events, revision};
use crate::controllers::disruption::BudgetWrite;
use crate::model::state::RestartCounts;
use crate::model::{Kind, Lws, Meta, PodGroupRef, Target, Uid, state};
use crate::plan::batch::truncate_messages;
use crate::plan::events::{Event, Reference};
use crate::plan::ownership::{check_owner, controller};
use crate::plan::{
    FailedWrite, Intent, OnAlreadyExists, OnError, Plan, PlanError, Precondition, Purpose, Reason,
    Step, Subresource,
};
use crate::resources;
use crate::resources::leader_template::LeaderTemplate;

/// Retry delay for problems that a user has to resolve, such as a name conflict.
pub(super) const BLOCKED_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The plan of one reconcile while it is being built.
pub(super) struct PlanBuilder<'a> {
    pub snapshot: &'a Snapshot,
    pub lws: &'a Lws,
    pub kind: Kind,
    pub workload: WorkloadOwnership<'a>,
    pub revision: revision::CurrentRevision,
    pub plan: Plan,
    /// Whether a step so far patches the LWS. Each such patch fails if the cached LWS is stale, and
    /// then skips the remaining steps.
    pub is_spec_checked: bool,
}

impl<'a> PlanBuilder<'a> {
    /// Determines the current revision. `kind` is the kind of the leader workload.
    pub fn new(snapshot: &'a Snapshot, kind: Kind, workload: WorkloadOwnership<'a>) -> Self {
        let lws = &*snapshot.lws;
        let mut builder = Self {
            snapshot,
            lws,
            kind,
            workload,
            revision: current_revision(snapshot, kind, workload.owned()),
            plan: Plan {
                warnings: revision::ambiguous_keys(&snapshot.revisions, &lws.meta.uid),
                ..Plan::default()
            },
            is_spec_checked: false,
        };
        if lws.unsupported.blocks_rollout() {
            builder.keep_revision();
        }
        builder
    }

    /// Stays on the revision of the leader workload, and reports the template change that is not
    /// rolled out because the spec has unsupported values.
    fn keep_revision(&mut self) {
        if !self.revision.template_changed {
            return;
        }
        let Some(workload) = self.workload.owned() else {
            return;
        };
        let key = workload.meta.label(label::REVISION);
        if let Some(stored) = revision::by_key(&self.snapshot.revisions, &self.lws.meta.uid, key) {
            self.revision.object = RevisionObject::Existing(stored.clone());
        }
        self.revision.key = key.to_owned();
        self.revision.template_changed = false;
        self.report_blocked(
            Purpose::LeaderWorkload,
            events::leaders_not_updated(self.lws, self.kind),
            self.lws.unsupported.message(),
        );
    }

    /// Creates the current revision if it is missing. A failure skips the remaining writes, because
    /// workers are built from the revision that their leader refers to.
    pub fn create_revision(&mut self) {
        let RevisionObject::New(new) = &self.revision.object else {
            return;
        };
        let key = &self.revision.key;
        let target = Target::new(Kind::ControllerRevision, self.lws.key().sibling(&new.name));
        let body = resources::revision::revision(self.lws, &new.name, key, new.number, &new.data);
        let event = events::creating_revision(self.lws, new.reason, key, self.revision_reference());
        let on_already_exists = OnAlreadyExists::AcceptIfSameData {
            controller: controller(self.lws),
        };
        let intent = Intent::create(target, body, on_already_exists);
        let step = Step::new(Reason::RevisionMissing, intent)
            .event_on_success(event)
            .event_on_failure(events::revision_not_created(self.lws));
        // After a controller failover, the cache may lack both a new revision and the edit of the
        // LWS that caused it. The outdated template would then be stored under the key of the new
        // one.
        if new.reason == RevisionReason::Missing {
            self.check_spec();
        }
        self.push(step.on_error(OnError::SkipToStatus));
    }

    pub fn revision_reference(&self) -> Reference {
        match &self.revision.object {
            RevisionObject::Existing(revision) => {
                Reference::revision(revision.meta.key.clone(), revision.meta.uid.clone())
            }
            RevisionObject::New(new) => {
                Reference::revision(self.lws.key().sibling(&new.name), Uid::default())
            }
        }
    }

    /// Parses the restart counts. An invalid annotation is only logged, so it blocks no rollout.
    pub fn restart_counts(&mut self) -> Option<RestartCounts> {
        RestartCounts::read(&self.lws.meta)
            .inspect_err(|error| self.plan.warnings.push(error.to_string()))
            .ok()
    }

    /// Returns the inputs of the desired leader pod template.
    pub fn leader_template<'s>(&'s self, pod_group: Option<&'s PodGroupRef>) -> LeaderTemplate<'s> {
        LeaderTemplate {
            lws: self.lws,
            revision_key: &self.revision.key,
            parallel_termination: self.parallel_termination(),
            pod_group,
        }
    }

    /// Returns whether the leader template gets the annotation for
    /// `podTerminationPolicy: Parallel`, which preserves the policy after the LWS is deleted.
    ///
    /// The annotation follows the spec only with a new revision, so changing the policy restarts no
    /// pod. After a rollback it is taken from the remaining leaders of that revision.
    fn parallel_termination(&self) -> bool {
        let is_current = |meta: &Meta| meta.label(label::REVISION) == self.revision.key;
        let workload = self.workload.owned();
        let from_workload = workload
            .filter(|workload| is_current(workload.meta))
            .map(|workload| workload.has_parallel_termination());
        let from_leader = || {
            self.snapshot
                .leaders
                .iter()
                .find(|leader| is_current(&leader.meta))
                .map(|leader| state::has_parallel_termination(&leader.meta.annotations))
        };
        from_workload.or_else(from_leader).unwrap_or_else(|| {
            self.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel
        })
    }

    /// Creates or applies the leader workload unless it is up to date. `on_update` holds the events
    /// to emit after a successful apply, and `removes_groups` says whether it lets Kubernetes
    /// delete groups even if the template is unchanged.
    pub fn write_workload(
        &mut self,
        mut desired: Value,
        on_update: Vec<Event>,
        removes_groups: bool,
    ) -> WorkloadWrite {
        // A template with unsupported values must not be rolled out, so keep the stored one.
        let is_paused = self.lws.unsupported.blocks_rollout();
        if is_paused
            && let Some(stored) = self.workload.owned().and_then(|workload| workload.template)
            && let Some(template) = desired.pointer_mut("/spec/template")
        {
            *template = crate::revision::without_nulls(stored);
        }
        let desired_hash = hash(&desired);
        let is_planned = match self.workload {
            WorkloadOwnership::Owned(workload)
                if workload.is_unchanged_since(self.snapshot.applied.as_ref(), desired_hash) =>
            {
                false
            }
            WorkloadOwnership::Owned(workload) => {
                self.check_before_adoption(workload);
                if removes_groups || self.revision.template_changed {
                    self.require_current_spec();
                }
                self.apply(workload, desired, on_update);
                true
            }
            WorkloadOwnership::Missing if is_paused => {
                self.report_blocked(
                    Purpose::LeaderWorkload,
                    events::leaders_not_created(self.lws, self.kind),
                    self.lws.unsupported.message(),
                );
                false
            }
            WorkloadOwnership::Missing => {
                self.create(desired);
                true
            }
            WorkloadOwnership::Foreign => {
                self.report_blocked(
                    Purpose::LeaderWorkload,
                    events::leaders_not_created(self.lws, self.kind),
                    events::workload_name_conflict(self.lws, self.kind),
                );
                false
            }
        };
        WorkloadWrite {
            is_planned,
            desired_hash,
        }
    }

    /// Verifies that the cached LWS is current before it adopts `workload`. The LWS may just have
    /// been deleted with `--cascade=orphan`, and the garbage collector would delete the leaders that
    /// the user meant to keep.
    fn check_before_adoption(&mut self, workload: LeaderWorkload<'_>) {
        if workload.meta.is_controlled_by(&self.lws.meta.uid) {
            return;
        }
        let intent =
            Intent::assert_unchanged(Kind::LeaderWorkerSet, &self.lws.meta, Subresource::Status);
        self.push(Step::new(Reason::LeaderWorkloadOrphaned, intent));
        self.is_spec_checked = true;
    }

    fn create(&mut self, body: Value) {
        let on_already_exists = OnAlreadyExists::AcceptIfControlled {
            controller: controller(self.lws),
            foreign: events::workload_name_conflict(self.lws, self.kind),
        };
        let intent = Intent::create_for_apply(self.target(self.kind), body, on_already_exists);
        let step = Step::new(Reason::LeaderWorkloadMissing, intent)
            .purpose(Purpose::LeaderWorkload)
            .event_on_success(events::created_leaders(
                self.lws,
                self.kind,
                self.revision_reference(),
            ))
            .event_on_failure(events::leaders_not_created(self.lws, self.kind))
            .on_error(OnError::Continue);
        self.push(step);
    }

    fn apply(&mut self, workload: LeaderWorkload<'_>, body: Value, on_update: Vec<Event>) {
        let upgrade_managed_fields =
            workload.needs_managed_fields_upgrade || workload.meta.controller_ref.is_none();
        // After a restart, the initial LIST can be older than the last write, and applying a step
        // based on it could raise the partition again. So the first apply is conditional. An
        // adoption is guarded by the resource version of the LWS instead.
        let is_first = self.snapshot.applied.is_none() && workload.meta.controller_ref.is_some();
        let precondition = if is_first {
            Precondition::unchanged(workload.meta)
        } else {
            Precondition::same_object(workload.meta)
        };
        let target = self.target(self.kind);
        let intent = Intent::apply(target, precondition, body, upgrade_managed_fields);
        let step = Step::new(Reason::LeaderWorkloadDiffers, intent)
            .events_on_success(on_update)
            .purpose(Purpose::LeaderWorkload)
            .event_on_failure(events::leaders_not_updated(self.lws, self.kind))
            .on_error(OnError::Continue);
        self.push(step);
    }

    /// Makes the PodDisruptionBudget match `disruptionPolicy`.
    pub fn reconcile_disruption_budget(&mut self) {
        let Some(budgets) = &self.snapshot.budgets else {
            return;
        };
        let replicas = u32::try_from(self.lws.spec.replicas()).ok();
        for write in budgets.writes(|_| replicas) {
            match write {
                // A stale spec could weaken the budget.
                BudgetWrite::Update(..) | BudgetWrite::Delete(_) => self.require_current_spec(),
                BudgetWrite::CheckOwner => self.is_spec_checked = true,
                BudgetWrite::Create(..) | BudgetWrite::Adopt(_) => {}
            }
            self.push(budgets.step(write));
        }
    }

    /// Reports a write that cannot be attempted, and schedules a retry.
    fn report_blocked(&mut self, purpose: Purpose, event: Event, error: String) {
        self.plan.events.push(event.clone().with_cause(&error));
        self.plan.errors.push(PlanError::with_retry_after(
            error.clone(),
            BLOCKED_RETRY_DELAY,
        ));
        self.plan.blocked_writes.push(FailedWrite {
            purpose: Some(purpose),
            event,
            error,
            denial: None,
        });
    }

    /// Requeues the LWS after at most `delay`.
    pub fn requeue_after(&mut self, delay: Duration) {
        let earlier = self.plan.requeue_after;
        self.plan.requeue_after = Some(earlier.map_or(delay, |earlier| earlier.min(delay)));
    }

    /// Returns the object of `kind` that has the LWS's name.
    fn target(&self, kind: Kind) -> Target {
        Target::new(kind, self.lws.key().clone())
    }

    /// Appends a step that stores or checks the restart counts. Its failure skips the remaining
    /// writes, which rely on the counts.
    pub fn push_counts_patch(&mut self, patch: Step) {
        self.push(
            patch
                .purpose(Purpose::RestartCounts)
                .on_error(OnError::SkipToStatus),
        );
        self.is_spec_checked = true;
    }

    /// Appends a step that aborts the reconcile if the cached LWS is stale at this point.
    fn check_spec(&mut self) {
        self.push(check_owner(Kind::LeaderWorkerSet, &self.lws.meta));
        self.is_spec_checked = true;
    }

    /// Makes the steps that follow depend on the cached LWS being current. After a failover, they
    /// could otherwise undo an edit that the previous manager has applied.
    pub fn require_current_spec(&mut self) {
        if !self.is_spec_checked {
            self.check_spec();
        }
    }

    pub fn push(&mut self, step: Step) {
        self.plan.steps.push(step);
    }

    /// Returns the finished plan.
    pub fn finish(mut self) -> Plan {
        truncate_messages(&mut self.plan.warnings);
        self.plan
    }
}

/// Returns the revision of the live spec, compared with the one that `workload` runs.
pub(crate) fn current_revision(
    snapshot: &Snapshot,
    kind: Kind,
    workload: Option<LeaderWorkload<'_>>,
) -> revision::CurrentRevision {
    let lws = &*snapshot.lws;
    let key = workload.map(|workload| workload.meta.label(label::REVISION));
    let leader = workload.map(|workload| workload.template_annotations);
    revision::current(lws, &snapshot.revisions, key, leader, || {
        workload.is_none_or(|workload| workload.matches_template(&template(lws, kind, &workload)))
    })
}

/// Builds the leader template from the live spec, labeled with the workload's revision.
fn template(lws: &Lws, kind: Kind, workload: &LeaderWorkload<'_>) -> Value {
    let leaders = LeaderTemplate {
        lws,
        revision_key: workload.meta.label(label::REVISION),
        parallel_termination: workload.has_parallel_termination(),
        // Gang annotations are derived from other fields, so they need no comparison.
        pod_group: None,
    };
    match kind {
        Kind::Deployment => resources::leader_deployment::template(&leaders),
        _ => resources::leader_sts::template(&leaders),
    }
}

/// Patches the restart counts conditionally, because the group controller updates them too.
pub(super) fn write_restart_counts(lws: &Lws, counts: &RestartCounts, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, &lws.meta, counts.patch());
    Step::new(reason, intent)
}

fn hash(object: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    object.hash(&mut hasher);
    hasher.finish()
}
