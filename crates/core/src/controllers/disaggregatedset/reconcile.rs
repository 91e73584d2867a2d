//! Plans the writes of one DisaggregatedSet reconcile.
//!
//! The order is: adopt objects, delete removed slices, reconcile scalers, then plan each slice.
//! Each child is patched at most once, because the patch requires the cached `resourceVersion`.

mod history;
mod orphans;
mod patches;
mod slice_decision;
mod slices;
mod template_check;
mod verdict;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::PodTerminationPolicy;
use serde_json::Value;

use self::template_check::TemplateCheck;
use self::verdict::{Decisions, MissingScaler, Verdict};
use super::children::Child;
use super::max_unavailable::MaxUnavailable;
use super::scalers::Scalers;
use super::snapshot::Snapshot;
use super::targets::{DesiredRole, LeafKey, RoleTarget};
use super::{events, revision, scalers, timing};
use crate::controllers::disruption::BudgetWrite;
use crate::model::{Ds, Kind, Lws, RoleScaler, Target, state};
use crate::plan::events::Event;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::ownership::{ExpectedController, check_owner};
use crate::plan::{
    Intent, OnAlreadyExists, OnError, Plan, PlanError, Precondition, Propagation, Purpose, Reason,
    Step,
};
use crate::resources;
use crate::status::template_check::Rejection;

/// The requeue delay while a rollout or another operation is in progress.
const IN_PROGRESS_REQUEUE: Duration = Duration::from_secs(1);
/// The retry delay while another object has the name of a child.
const CONFLICT_RETRY: Duration = Duration::from_secs(30);

/// The writes of one reconcile, and the input for the status that follows them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsPlan {
    /// The writes and events.
    pub plan: Plan,
    /// Slices whose rollout has no safe step.
    pub blocked: Vec<u32>,
    /// `None` if this reconcile writes no status.
    pub(super) status_input: Option<StatusInput>,
    /// The new value of [`Snapshot::reported_children`], if it changed.
    pub ignored_children: Option<Vec<Arc<str>>>,
}

/// Results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StatusInput {
    /// Desired replicas of each role.
    pub desired: Vec<DesiredRole>,
    /// The scalers of externally scaled roles.
    pub scalers: Scalers,
    /// Scalers are being created. The status waits for them, unless that fails.
    pub awaits_scalers: bool,
    /// The API server's error from an earlier dry run of the target revision's templates.
    pub rejection: Option<Rejection>,
    /// Describes the first scaler or child that cannot be created because its name is taken.
    pub name_conflict: Option<String>,
    /// The reason why the existing children of a slice cannot be planned.
    pub invalid_children: Option<String>,
}

/// Plans one reconcile from a snapshot.
pub fn plan(snapshot: &Snapshot, now: Timestamp) -> DsPlan {
    match verdict::assess(snapshot, now) {
        Verdict::Terminating => DsPlan::default(),
        Verdict::AdoptOrphans(orphans) => {
            let mut builder = PlanBuilder::new(snapshot);
            builder.adopt_orphans(&orphans);
            builder.without_status()
        }
        Verdict::AdoptRevision => {
            let mut builder = PlanBuilder::new(snapshot);
            builder.report_ignored_children();
            builder.report_observation_errors();
            builder.adopt_revision();
            builder.without_status()
        }
        Verdict::StatusOnly(decisions) => status_only(snapshot, decisions, now),
        Verdict::Reconcile(decisions) => reconcile(snapshot, decisions, now),
    }
}

fn status_only(snapshot: &Snapshot, decisions: Decisions<'_>, now: Timestamp) -> DsPlan {
    DsPlan {
        plan: Plan {
            requeue_after: timing::requeue_after(snapshot, now),
            ..Plan::default()
        },
        blocked: decisions.blocked_slices(),
        status_input: Some(StatusInput {
            awaits_scalers: decisions.awaits_scalers(),
            invalid_children: decisions.invalid_children(),
            desired: decisions.desired,
            scalers: decisions.scalers,
            rejection: None,
            name_conflict: None,
        }),
        ignored_children: None,
    }
}

fn reconcile<'a>(snapshot: &'a Snapshot, decisions: Decisions<'a>, now: Timestamp) -> DsPlan {
    let templates = TemplateCheck::decide(snapshot, &decisions.slices);
    let mut delays = Vec::from_iter(timing::requeue_after(snapshot, now));
    // Polling does not help while the API server rejects a template.
    if decisions.is_in_progress() && templates.rejection().is_none() {
        delays.push(IN_PROGRESS_REQUEUE);
    }
    let blocked = decisions.blocked_slices();
    let awaits_scalers = decisions.awaits_scalers();
    let invalid_children = decisions.invalid_children();

    let mut builder = PlanBuilder::new(snapshot);
    builder.report_ignored_children();
    builder.report_observation_errors();
    builder.remove_slices();
    builder.reconcile_claims();
    builder.reconcile_scalers(&decisions.scalers, &decisions.missing_scalers);
    builder.annotate(decisions.targets.as_deref());
    if let Some(targets) = &decisions.targets {
        builder.plan_slices(decisions.slices, targets, &templates);
    }
    builder.reconcile_disruption_budgets(&decisions.desired);
    builder.record_history();

    let checks = builder.staleness_checks(&decisions.scalers);
    DsPlan {
        plan: Plan {
            steps: checks.into_iter().chain(builder.plan.steps).collect(),
            requeue_after: delays.into_iter().min(),
            ..builder.plan
        },
        blocked,
        status_input: Some(StatusInput {
            desired: decisions.desired,
            scalers: decisions.scalers,
            awaits_scalers,
            rejection: templates.rejection().cloned(),
            name_conflict: builder.name_conflict,
            invalid_children,
        }),
        ignored_children: builder.ignored_children,
    }
}

/// The effect that the writes of a reconcile would have if the cached DisaggregatedSet were stale.
///
/// After a change of leader, the cache can hold the children of a newer spec or scaler than the
/// cached one, and they would be deleted, drained or reverted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StaleSpecRisk {
    /// The writes only create objects, which takes nothing away.
    Harmless,
    /// The first write that is not a creation goes to the DisaggregatedSet itself. It would fail
    /// and abort the reconcile.
    Guarded,
    /// An existing object would be changed or deleted.
    Destructive,
}

struct PlanBuilder<'a> {
    snapshot: &'a Snapshot,
    plan: Plan,
    ignored_children: Option<Vec<Arc<str>>>,
    name_conflict: Option<String>,
    /// A role or sub-role may lose groups or claims, which depends on the replicas of the scalers.
    shrinks_a_role: bool,
    risk: StaleSpecRisk,
}

impl<'a> PlanBuilder<'a> {
    fn new(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            plan: Plan::default(),
            ignored_children: None,
            name_conflict: None,
            shrinks_a_role: false,
            risk: StaleSpecRisk::Harmless,
        }
    }

    fn ds(&self) -> &'a Ds {
        &self.snapshot.ds
    }

    fn without_status(self) -> DsPlan {
        DsPlan {
            plan: self.plan,
            blocked: Vec::new(),
            status_input: None,
            ignored_children: self.ignored_children,
        }
    }

    /// Appends a step that creates an object.
    fn push_creation(&mut self, step: Step) {
        self.plan.steps.push(step);
    }

    /// Appends a step that changes or deletes an existing object other than the DisaggregatedSet.
    fn push_change(&mut self, step: Step) {
        self.record_risk(StaleSpecRisk::Destructive);
        self.plan.steps.push(step);
    }

    /// Appends a patch or check of the DisaggregatedSet, or a step that follows one.
    fn push_guarded(&mut self, step: Step) {
        self.record_risk(StaleSpecRisk::Guarded);
        self.plan.steps.push(step);
    }

    /// Records the risk of the next write. The first one that is not harmless decides, because a
    /// guard protects only the writes after it.
    fn record_risk(&mut self, risk: StaleSpecRisk) {
        if self.risk == StaleSpecRisk::Harmless {
            self.risk = risk;
        }
    }

    /// Emits a warning whenever the list of ignored children changes.
    fn report_ignored_children(&mut self) {
        let names = &self.snapshot.children.without_slice;
        if *names == self.snapshot.reported_children {
            return;
        }
        self.ignored_children = Some(names.clone());
        if !names.is_empty() {
            self.plan
                .events
                .push(events::children_ignored(self.ds(), names));
        }
    }

    fn report_observation_errors(&mut self) {
        for observation in self.snapshot.observations.values() {
            if let Err(message) = observation {
                self.plan.errors.push(PlanError::new(message.clone()));
            }
        }
    }

    /// Records the spec's hash on children that match the spec but have another revision label.
    fn adopt_revision(&mut self) {
        let target = &self.snapshot.target;
        let patch = MetadataPatch::annotations([state::encode_content_hash(&target.hash)]);
        for child in &self.snapshot.children.list {
            if self.snapshot.is_target(child) && child.content_hash() != Some(&target.hash) {
                let meta = &child.lws.meta;
                let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, meta, patch.body());
                self.push_change(Step::new(Reason::ChildAdopted, intent));
            }
        }
    }

    /// Deletes the children of removed slices without draining them.
    fn remove_slices(&mut self) {
        let snapshot = self.snapshot;
        for child in &snapshot.children.list {
            let is_removed = child.slice >= snapshot.slices() && !child.is_terminating();
            if is_removed && !snapshot.claims.block_deletion(child) {
                let event = events::deleted_with_slice(self.ds(), child);
                self.push_change(delete(child, Reason::SliceRemoved, event));
            }
        }
    }

    fn reconcile_claims(&mut self) {
        for step in self.snapshot.claims.plan(self.ds()) {
            self.push_guarded(step);
        }
    }

    /// Updates the DisaggregatedSet's annotations in one patch.
    fn annotate(&mut self, roles: Option<&[RoleTarget]>) {
        let snapshot = self.snapshot;
        let ds = self.ds();
        let mut annotations = Vec::new();
        if revision::needs_hash_version(ds, &snapshot.children, &snapshot.target) {
            annotations.push(state::encode_hash_version());
        }
        if let Some(roles) = roles
            && let Some(entry) = MaxUnavailable::update(ds, roles, &snapshot.children)
        {
            annotations.push(entry);
        }
        if annotations.is_empty() {
            return;
        }
        let body = MetadataPatch::annotations(annotations).body();
        let intent = Intent::patch_unchanged(Kind::DisaggregatedSet, &ds.meta, body);
        self.push_guarded(
            Step::new(Reason::AnnotationsOutdated, intent).purpose(Purpose::DsAnnotations),
        );
    }

    /// Returns the steps that abort the reconcile if the desired state in the cache is stale.
    fn staleness_checks(&self, scalers: &Scalers) -> Vec<Step> {
        let mut checks = match self.risk {
            StaleSpecRisk::Harmless => return Vec::new(),
            StaleSpecRisk::Guarded => Vec::new(),
            StaleSpecRisk::Destructive => {
                vec![check_owner(Kind::DisaggregatedSet, &self.ds().meta)]
            }
        };
        if self.shrinks_a_role {
            for (_, scaler) in scalers.usable() {
                checks.push(check_owner(Kind::RoleScaler, &scaler.meta));
            }
        }
        checks
    }

    fn reconcile_disruption_budgets(&mut self, desired: &[DesiredRole]) {
        let replicas = |name: &str| {
            let role = desired.iter().find(|role| *role.role == *name)?;
            u32::try_from(role.replicas?).ok()
        };
        let Some(budgets) = &self.snapshot.budgets else {
            return;
        };
        for write in budgets.writes(replicas) {
            match write {
                BudgetWrite::Create(..) => self.push_creation(budgets.step(write)),
                BudgetWrite::CheckOwner | BudgetWrite::Adopt(_) => {
                    self.push_guarded(budgets.step(write))
                }
                BudgetWrite::Update(..) | BudgetWrite::Delete(_) => {
                    self.push_change(budgets.step(write))
                }
            }
        }
    }

    fn reconcile_scalers(&mut self, scalers: &Scalers, missing: &[MissingScaler]) {
        for scaler in scalers.obsolete() {
            self.push_change(self.remove_scaler(scaler));
        }
        for scaler in missing {
            match scaler {
                MissingScaler::Create { leaf, name } => {
                    self.push_creation(self.create_scaler(leaf, name))
                }
                MissingScaler::AwaitsDeletion => {}
                MissingScaler::NameTaken(name) => {
                    let message = events::foreign_scaler(self.ds(), name);
                    self.report_name_conflict(events::scaler_conflict(self.ds(), name), message);
                }
            }
        }
    }

    fn remove_scaler(&self, scaler: &RoleScaler) -> Step {
        let leaf = scalers::leaf_key(scaler);
        let intent = Intent::delete_unchanged(Kind::RoleScaler, &scaler.meta);
        let event = events::scaler_deleted(self.ds(), &scaler.key().name, &leaf);
        Step::new(Reason::ScalerObsolete, intent).event_on_success(event)
    }

    fn create_scaler(&self, leaf: &LeafKey, name: &str) -> Step {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        let replicas =
            scalers::initial_replicas(ds, &snapshot.children, &snapshot.target.revision, leaf);
        let body =
            resources::role_scaler::role_scaler(ds, &leaf.role, leaf.sub_role.as_deref(), replicas);
        let foreign = events::foreign_scaler(ds, name);
        let intent = create_owned(ds, Kind::RoleScaler, name, body, foreign);
        Step::new(Reason::ScalerMissing, intent)
            .event_on_success(events::scaler_created(ds, name, leaf))
            .event_on_failure(events::scaler_not_created(ds, name))
            .on_error(OnError::SkipToStatus)
    }

    /// Reports that `other` has the name of a child that must be created.
    fn report_child_conflict(&mut self, other: &Lws) {
        let ds = self.ds();
        let message = if other.meta.is_controlled_by(&ds.meta.uid) {
            events::mislabeled_child(&other.key().name)
        } else {
            events::foreign_child(ds, &other.key().name)
        };
        self.report_name_conflict(events::child_conflict(ds, message.clone()), message.clone());
        self.plan
            .errors
            .push(PlanError::with_retry_after(message, CONFLICT_RETRY));
    }

    /// Emits `event`. The status repeats the `message` of the first conflict.
    fn report_name_conflict(&mut self, event: Event, message: String) {
        if self.name_conflict.is_none() {
            self.name_conflict = Some(message);
        }
        self.plan.events.push(event);
    }
}

/// Builds the creation of an object that `ds` controls. `foreign` is the error to report if another
/// owner's object has the name.
fn create_owned(ds: &Ds, kind: Kind, name: &str, body: Value, foreign: String) -> Intent {
    let key = ds.key().sibling(name);
    let controller = ExpectedController {
        kind: Kind::DisaggregatedSet.name(),
        name: ds.key().name.to_string(),
        uid: ds.meta.uid.clone(),
    };
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller,
        foreign,
    };
    Intent::create(Target::new(kind, key), body, on_already_exists)
}

/// Builds the deletion of a child. It must be unchanged, because a stale cache may hide that it
/// was orphaned, that it is orphaning its pods, or that a rollback has scaled it up again.
fn delete(child: &Child, reason: Reason, event: Event) -> Step {
    // Foreground deletion stops all pods concurrently. With background deletion, the workers are
    // collected only after their leader has finished its requests and exited.
    let propagation = if child.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel {
        Propagation::Foreground
    } else {
        Propagation::Background
    };
    let meta = &child.lws.meta;
    let target = Target::of(Kind::LeaderWorkerSet, meta);
    let intent = Intent::delete(target, Precondition::unchanged(meta), propagation);
    Step::new(reason, intent).event_on_success(event)
}
