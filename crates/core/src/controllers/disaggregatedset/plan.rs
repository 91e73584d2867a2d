//! Plans the writes of one DisaggregatedSet reconcile.
//!
//! The order is: adopt objects, delete removed slices, reconcile scalers, then plan each slice.
//! Each child is patched at most once, because the patch requires the cached `resourceVersion`.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *scaler* and related terms.

mod history;
mod orphans;
mod patches;
mod slices;
mod sub_roles;
mod template_check;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::names::ds_annotation;
use serde_json::Value;

use super::children::Child;
use super::max_unavailable::MaxUnavailable;
use super::scalers::Scalers;
use super::snapshot::Snapshot;
use super::targets::{DesiredRole, LeafKey, RoleTarget};
use super::{events, revision, scalers, targets, timing};
use crate::model::{Ds, Kind, Lws, RoleScaler, Target};
use crate::plan::events::Event;
use crate::plan::metadata_patch::{Changes, MetadataPatch};
use crate::plan::ownership::{ExpectedController, check_owner};
use crate::plan::{Intent, OnAlreadyExists, OnError, Plan, PlanError, Propagation, Reason, Step};
use crate::resources;
use crate::resources::dry_run::Rejection;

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
    /// Index of the step that patches the DisaggregatedSet. The status patch needs the
    /// `resourceVersion` from its response.
    pub ds_patch_step: Option<usize>,
    /// Scalers are being created. The status waits for them, unless that fails.
    pub awaits_scalers: bool,
    /// The API server's error from an earlier dry run of the target revision's templates.
    pub rejection: Option<Rejection>,
    /// The reason why the existing children of a slice cannot be planned.
    pub invalid_children: Option<String>,
}

/// Plans one reconcile from a snapshot.
pub fn plan(snapshot: &Snapshot, now: Timestamp) -> DsPlan {
    // Recreating children would work against a foreground deletion.
    if snapshot.ds.meta.is_terminating() {
        return DsPlan::default();
    }
    let mut builder = PlanBuilder {
        snapshot,
        plan: Plan::default(),
        ignored_children: None,
        blocked: Vec::new(),
        invalid_children: None,
        shrinks_a_role: false,
    };
    let is_decoded = !has_undecodable_spec(snapshot);
    if is_decoded && builder.adopt_orphans() {
        return builder.without_status();
    }
    builder.report_ignored_children();
    builder.report_observation_errors();
    if is_decoded && snapshot.target.needs_adoption {
        builder.adopt_revision();
        return builder.without_status();
    }
    builder.remove_slices();
    builder
        .plan
        .steps
        .extend(snapshot.claims.plan(&snapshot.ds));
    let scalers = Scalers::new(&snapshot.ds, &snapshot.scalers);
    let awaits_scalers = !builder.reconcile_scalers(&scalers);
    let desired = targets::desired_roles(&snapshot.ds.spec, |leaf| scalers.replicas(leaf));
    let targets = targets::targets(&snapshot.ds.spec, &desired);
    let ds_patch_step = builder.annotate(targets.as_deref());
    match targets {
        Some(targets) => builder.plan_slices(&targets, now),
        None if awaits_scalers => {}
        // Roles roll out together, so one unknown replica count blocks all of them.
        None => builder.plan.requeue_after = Some(IN_PROGRESS_REQUEUE),
    }
    builder.reconcile_disruption_budgets(&desired);
    builder.record_history();
    if !is_decoded || allows_only_status(snapshot) {
        builder.plan = Plan::default();
        // The event about these children was just discarded, so it is still to be reported.
        builder.ignored_children = None;
        builder.shrinks_a_role = false;
    }
    let rejection = builder.check_templates();
    let checks = builder.staleness_checks(&scalers);
    let ds_patch_step = ds_patch_step.map(|step| step + checks.len());
    builder.plan.steps.splice(..0, checks);
    let delays = [
        builder.plan.requeue_after,
        timing::requeue_after(snapshot, now),
    ];
    builder.plan.requeue_after = delays.into_iter().flatten().min();
    DsPlan {
        plan: builder.plan,
        blocked: builder.blocked,
        status_input: Some(StatusInput {
            desired,
            scalers,
            ds_patch_step,
            awaits_scalers,
            rejection,
            invalid_children: builder.invalid_children,
        }),
        ignored_children: builder.ignored_children,
    }
}

/// Checks whether decoding dropped a spec field of the DisaggregatedSet, a child or a scaler.
fn has_undecodable_spec(snapshot: &Snapshot) -> bool {
    let ds = &snapshot.ds;
    let mut scalers = snapshot
        .scalers
        .iter()
        .filter(|scaler| scaler.meta.is_controlled_by(&ds.meta.uid));
    ds.unsupported.is_undecodable()
        || snapshot
            .children
            .list
            .iter()
            .any(|child| child.lws.unsupported.is_undecodable())
        || scalers.any(|scaler| scaler.unsupported.is_undecodable())
}

/// Returns whether only the status may be written. That is the case if the spec has a field or enum
/// value that this version does not know, and its default would end up in a replica count or in a
/// new child.
fn allows_only_status(snapshot: &Snapshot) -> bool {
    let ds = &snapshot.ds;
    let has_children = |slice| {
        ds.spec.roles.iter().all(|role| {
            let mut children = snapshot.children.in_slice(slice);
            children.any(|child| child.role() == role.name && snapshot.is_target(child))
        })
    };
    ds.unsupported.blocks_scaling()
        || (ds.unsupported.blocks_rollout() && !(0..snapshot.slices()).all(has_children))
}

struct PlanBuilder<'a> {
    snapshot: &'a Snapshot,
    plan: Plan,
    ignored_children: Option<Vec<Arc<str>>>,
    blocked: Vec<u32>,
    invalid_children: Option<String>,
    /// A role or sub-role may lose groups or claims, which depends on the replicas of the scalers.
    shrinks_a_role: bool,
}

impl<'a> PlanBuilder<'a> {
    fn ds(&self) -> &'a Ds {
        &self.snapshot.ds
    }

    fn without_status(self) -> DsPlan {
        DsPlan {
            plan: self.plan,
            blocked: self.blocked,
            status_input: None,
            ignored_children: self.ignored_children,
        }
    }

    fn push(&mut self, step: Step) {
        self.plan.steps.push(step);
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
        let failed = self
            .snapshot
            .observations
            .values()
            .filter_map(|observation| observation.as_ref().err());
        self.plan.errors.extend(failed.map(|message| PlanError {
            message: message.clone(),
            retry_after: None,
        }));
    }

    /// Records the spec's hash on children that match the spec but have another revision label.
    /// This precedes other writes, because their revision would no longer match the spec once one
    /// of them is deleted.
    fn adopt_revision(&mut self) {
        let target = &self.snapshot.target;
        let patch =
            MetadataPatch::annotation(ds_annotation::CONTENT_HASH, Some(target.hash.clone()));
        for child in &self.snapshot.children.list {
            if self.snapshot.is_target(child) && child.content_hash() != Some(&target.hash) {
                let meta = &child.lws.meta;
                let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, meta, patch.body());
                self.plan
                    .steps
                    .push(Step::new(Reason::ChildAdopted, intent));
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
                self.push(delete(child, Reason::SliceRemoved, event));
            }
        }
    }

    /// Updates the DisaggregatedSet's annotations in one patch, and returns that step's index.
    fn annotate(&mut self, roles: Option<&[RoleTarget]>) -> Option<usize> {
        let snapshot = self.snapshot;
        let ds = self.ds();
        let mut annotations = Changes::new();
        if revision::needs_hash_version(ds, &snapshot.children, &snapshot.target) {
            annotations.insert(ds_annotation::REVISION_HASH_VERSION, Some("v2".to_owned()));
        }
        if let Some(value) =
            roles.and_then(|roles| MaxUnavailable::update(ds, roles, &snapshot.children))
        {
            annotations.insert(ds_annotation::MAX_UNAVAILABLE, Some(value));
        }
        if annotations.is_empty() {
            return None;
        }
        let body = MetadataPatch::Annotations(annotations).body();
        let intent = Intent::patch_unchanged(Kind::DisaggregatedSet, &ds.meta, body);
        self.push(Step::new(Reason::AnnotationsOutdated, intent));
        Some(self.plan.steps.len() - 1)
    }

    /// Returns the steps that abort the reconcile if the desired state in the cache is stale.
    ///
    /// After a change of leader, the cache can hold the children of a newer spec or scaler than the
    /// cached one, and they would be deleted, drained or reverted. Creations need no check, because
    /// they take nothing away.
    fn staleness_checks(&self, scalers: &Scalers) -> Vec<Step> {
        let first_change = (self.plan.steps.iter())
            .map(|step| &step.intent)
            .find(|intent| !matches!(intent, Intent::Create { .. } | Intent::DryRun { .. }));
        let Some(first_change) = first_change else {
            return Vec::new();
        };
        let mut checks = Vec::new();
        // A patch of the DisaggregatedSet itself has the same precondition as the check.
        if first_change.target().kind != Kind::DisaggregatedSet {
            checks.push(check_owner(Kind::DisaggregatedSet, &self.ds().meta));
        }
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
        if let Some(budgets) = &self.snapshot.budgets {
            self.plan.steps.extend(budgets.plan(replicas));
        }
    }

    /// Creates and deletes scalers. Returns `false` while a new scaler has yet to reach the cache.
    fn reconcile_scalers(&mut self, scalers: &Scalers) -> bool {
        if allows_only_status(self.snapshot) {
            return true;
        }
        for scaler in scalers.obsolete() {
            self.push(self.remove_scaler(scaler));
        }
        let mut is_up_to_date = true;
        for (leaf, name) in scalers.missing(self.ds()) {
            match self.snapshot.scalers_by_name.get(name.as_str()) {
                None => {
                    self.push(self.create_scaler(&leaf, &name));
                    is_up_to_date = false;
                }
                Some(found) if scalers.obsolete().contains(found) => is_up_to_date = false,
                Some(_) => self
                    .plan
                    .events
                    .push(events::scaler_conflict(self.ds(), &name)),
            }
        }
        is_up_to_date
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
    fn report_name_conflict(&mut self, other: &Lws) {
        let ds = self.ds();
        let message = if other.meta.is_controlled_by(&ds.meta.uid) {
            events::mislabeled_child(&other.key().name)
        } else {
            events::foreign_child(ds, &other.key().name)
        };
        let event = events::child_conflict(ds, message.clone());
        self.plan.events.push(event);
        self.plan.errors.push(PlanError {
            message,
            retry_after: Some(CONFLICT_RETRY),
        });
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
    Intent::Create {
        target: Target { kind, key },
        body: Arc::new(body),
        on_already_exists: OnAlreadyExists::AcceptIfControlled {
            controller,
            foreign,
        },
        upgrade_managed_fields: false,
    }
}

/// Builds the deletion of a child. It must be unchanged, because a stale cache may hide that it
/// was orphaned, that it is orphaning its pods, or that a rollback has scaled it up again.
fn delete(child: &Child, reason: Reason, event: Event) -> Step {
    let intent = Intent::Delete {
        target: Target::new(Kind::LeaderWorkerSet, child.lws.key().clone()),
        uid: child.lws.meta.uid.clone(),
        resource_version: Some(child.lws.meta.resource_version.clone()),
        // Foreground deletion stops all pods concurrently. With background deletion, the workers
        // are collected only after their leader has finished its requests and exited.
        propagation: if child.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel {
            Propagation::Foreground
        } else {
            Propagation::Background
        },
        grace_period_seconds: None,
    };
    Step::new(reason, intent).event_on_success(event)
}
