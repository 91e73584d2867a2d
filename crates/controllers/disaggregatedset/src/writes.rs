//! Turns the decisions of a reconcile into API writes and events.
//!
//! Each public method of [`DsWrites`] adds the writes for one kind of object. Those for slices and
//! for the history are in the submodules.

mod builder;
mod history;
mod in_place;
mod patches;
mod slices;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_model::{Kind, Meta, RoleScaler, Timers, state};
use lws_plan::events::{Action, Event};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::ownership::{adopt, check_owner, controller_reference};
use lws_plan::{Intent, OnError, PlanError, Purpose, Reason, Step};
use lws_policies::disruption::budget::PdbWrite;

pub(super) use self::builder::DsWrites;
use self::builder::create_owned;
use super::max_unavailable::MaxUnavailable;
use super::scalers::Scalers;
use super::targets::{DesiredRole, RoleTarget, ScalingUnit};
use super::verdict::{DsOrphans, MissingScaler};
use super::{events, revision, scalers};

impl DsWrites<'_> {
    /// Makes the DisaggregatedSet the controller of `orphans`.
    pub fn adopt_orphans(&mut self, orphans: &DsOrphans<'_>) {
        let ds = self.ds();
        let owner = controller_reference(Kind::DisaggregatedSet, &ds.meta);
        self.push_guarded(check_owner(Kind::DisaggregatedSet, &ds.meta));
        for child in &orphans.children {
            // Leave `blockOwnerDeletion` unset, so that children do not block a foreground deletion
            // of their DisaggregatedSet.
            let owner = OwnerReference {
                block_owner_deletion: None,
                ..owner.clone()
            };
            self.adopt_orphan(Kind::LeaderWorkerSet, &child.lws.meta, owner);
        }
        for scaler in &orphans.scalers {
            self.adopt_orphan(Kind::RoleScaler, &scaler.meta, owner.clone());
        }
    }

    fn adopt_orphan(&mut self, kind: Kind, orphan: &Meta, owner: OwnerReference) {
        let message = format!("Failed to adopt {} {}", kind.name(), orphan.key.name);
        let failed = Event::warning(self.ds(), "FailedUpdate", Action::Update, message);
        self.push_guarded(adopt(kind, orphan, vec![owner]).event_on_failure(failed));
    }

    /// Emits a warning whenever the list of children without a valid slice label changes.
    pub fn report_ignored_children(&mut self) {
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

    /// Adds an error for each child whose groups cannot be read. The reconcile still performs its
    /// writes before it fails.
    pub fn report_observation_errors(&mut self) {
        for observation in self.snapshot.observations.values() {
            if let Err(message) = observation {
                self.plan.errors.push(PlanError::new(message.clone()));
            }
        }
    }

    /// Writes the `content-hash` annotation to existing children that match the spec, so that later
    /// reconciles recognize them as current.
    pub fn adopt_revision(&mut self) {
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

    /// Applies the retention policy to the PersistentVolumeClaims that no group uses.
    pub fn reconcile_claims(&mut self) {
        let ds = self.ds();
        let (children, target) = (&self.snapshot.children, &self.snapshot.target.revision);
        let writes = self.snapshot.claims.writes(ds, children, target);
        if writes.is_empty() {
            return;
        }
        // First verify that the cached DisaggregatedSet is current, because a claim deleted under
        // an outdated policy cannot be restored.
        // Test: `claim_of_an_added_slice_is_not_deleted`.
        self.push_guarded(check_owner(Kind::DisaggregatedSet, &ds.meta));
        for write in writes {
            self.push_guarded(write.step(ds));
        }
    }

    /// Deletes the Service of a deleted child once its pods are gone. If the child was recreated,
    /// makes it the Service's owner again.
    pub fn release_services(&mut self) {
        let children: Vec<_> = self.snapshot.target_children().collect();
        for step in self.snapshot.services.release(&children) {
            self.push_change(step);
        }
    }

    /// Updates the DisaggregatedSet's annotations in one patch.
    pub fn annotate(&mut self, roles: Option<&[RoleTarget]>) {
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

    /// Sizes the PodDisruptionBudgets for the `desired` replicas in every slice.
    pub fn reconcile_disruption_budgets(&mut self, desired: &[DesiredRole], timers: &Timers) {
        let snapshot = self.snapshot;
        let slices = snapshot.slices();
        let replicas = |name: &str| {
            // For a role that was removed from the spec, size the PodDisruptionBudget for its
            // remaining groups.
            // Test: `removed_role_gets_a_budget_for_the_groups_that_are_not_retired_yet`.
            if snapshot.role(name).is_none() {
                let children = snapshot.children.list.iter();
                let remaining = children
                    .filter(|child| child.role() == name && !child.is_terminating())
                    .map(|child| child.replicas());
                return Some(remaining.fold(0, u32::saturating_add));
            }
            let role = desired.iter().find(|role| *role.role == *name)?;
            u32::try_from(role.replicas?).ok()?.checked_mul(slices)
        };
        let Some(pdbs) = &self.snapshot.pdbs else {
            return;
        };
        for write in pdbs.writes(replicas, timers) {
            match write {
                PdbWrite::CheckOwner => self.push_guarded(pdbs.step(write)),
                PdbWrite::Create(..) => {
                    self.push_creation(pdbs.step(write).purpose(Purpose::DsCreate))
                }
                PdbWrite::Adopt(_) => {
                    self.push_guarded(pdbs.step(write).purpose(Purpose::DsUpdate))
                }
                PdbWrite::Update(..) => {
                    self.push_change(pdbs.step(write).purpose(Purpose::DsUpdate))
                }
                PdbWrite::Delete(_) => self.push_change(pdbs.step(write)),
            }
        }
    }

    /// Deletes the obsolete scalers and creates the `missing` ones.
    pub fn reconcile_scalers(&mut self, scalers: &Scalers, missing: &[MissingScaler]) {
        // A stale cached spec can make a scaler look obsolete, so `push_change` adds a check that
        // the spec is current.
        // Test: `added_scaler_is_not_deleted`.
        for scaler in scalers.obsolete() {
            self.push_change(self.remove_scaler(scaler));
        }
        for scaler in missing {
            match scaler {
                MissingScaler::Create { unit, name } => {
                    self.push_creation(self.create_scaler(scalers, unit, name))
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
        let unit = scalers::scaling_unit(scaler);
        // Delete the scaler only if it is unchanged, because a stale cache may hide that it was
        // orphaned.
        // Test: `children_and_scalers_that_were_orphaned_since_they_were_cached_are_not_deleted`.
        let intent = Intent::delete_unchanged(Kind::RoleScaler, &scaler.meta);
        let event = events::scaler_deleted(self.ds(), &scaler.key().name, &unit);
        Step::new(Reason::ScalerObsolete, intent).event_on_success(event)
    }

    fn create_scaler(&self, existing: &Scalers, unit: &ScalingUnit, name: &str) -> Step {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        let replicas = scalers::initial_replicas(
            ds,
            &snapshot.children,
            &snapshot.target.revision,
            unit,
            |unit| existing.last_replicas(unit),
        );
        let body = lws_resources::role_scaler::role_scaler(
            ds,
            &unit.role,
            unit.sub_role.as_deref(),
            replicas,
        );
        let foreign = events::foreign_scaler(ds, name);
        let intent = create_owned(ds, Kind::RoleScaler, name, body, foreign);
        Step::new(Reason::ScalerMissing, intent)
            .purpose(Purpose::DsCreate)
            .event_on_success(events::scaler_created(ds, name, unit))
            .event_on_failure(events::scaler_not_created(ds, name))
            .on_error(OnError::SkipToStatus)
    }
}
