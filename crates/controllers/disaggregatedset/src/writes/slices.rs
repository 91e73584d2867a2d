//! Turns the actions of each slice into API writes and events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::{LeaderWorkerSetSpec, PodTerminationPolicy};
use lws_api::names::ds_annotation;
use lws_model::{Kind, Lws, Target, state};
use lws_plan::events::Event;
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::ownership::check_owner;
use lws_plan::{Intent, OnError, PlanError, Precondition, Propagation, Purpose, Reason, Step};
use lws_resources::child_lws::limits_patch;
use lws_resources::{int32, spec_patch};
use lws_status::template_check;
use serde_json::Value;

use super::builder::{DsWrites, StaleSpecRisk, create_owned};
use super::in_place;
use super::patches::PendingPatches;
use crate::children::DsChild;
use crate::slice::{Scale, SliceAction, SliceEvent, SliceVerdict};
use crate::sub_roles::{self, SyncStep};
use crate::targets::RoleTarget;
use crate::verdict::{
    DsTemplateCheck, SliceDecision, resolve_limits, role_and_replicas, saturating_u32,
};
use crate::{claims, events};

/// The retry delay if another object already has the name that a child needs.
const CONFLICT_RETRY: Duration = Duration::from_secs(30);

impl<'a> DsWrites<'a> {
    /// Adds the writes of each slice as one batch, so that a failed write does not affect other
    /// slices.
    // Test: `failed_write_skips_only_the_rest_of_its_slice`.
    pub fn reconcile_slices(
        &mut self,
        slices: &[SliceDecision<'_>],
        targets: &[RoleTarget],
        templates: &DsTemplateCheck,
    ) {
        for decision in slices {
            self.report_slice(decision);
            let mut slice = SliceWrites {
                batch: decision.index + 1,
                on_error: decision.plan.verdict.on_error(),
                targets,
                by_name: self
                    .snapshot
                    .children
                    .in_slice(decision.index)
                    .map(|child| (child.name().clone(), child))
                    .collect(),
                patches: PendingPatches::default(),
                others: Vec::new(),
                is_destructive: false,
            };
            for action in &decision.plan.actions {
                match action {
                    SliceAction::Create(missing) => {
                        let Some(child) = decision.creations.new_child(&missing.role) else {
                            continue;
                        };
                        if templates.precedes(child) {
                            // Do not put the dry runs in this slice's batch of writes. A failure in
                            // a batch skips only that slice, but a rejected template must stop all
                            // slices.
                            slice.others.extend(self.dry_runs(slices));
                        }
                        slice.push_creation(
                            self.create_child(&child.name, &child.body),
                            &child.body,
                        );
                    }
                    SliceAction::Update {
                        child,
                        initial,
                        replicas,
                    } => self.update_child(child, *initial, *replicas, &mut slice),
                    SliceAction::SyncSubRoles {
                        child,
                        step,
                        emits_event,
                    } => self.sync_sub_roles(child, step, *emits_event, &mut slice),
                    SliceAction::Delete { child } => {
                        self.delete_claims(child, decision.plan.verdict, &mut slice);
                        self.remove_retired(child, &mut slice);
                    }
                }
            }
            for copy in &decision.copies {
                let step = self.create_child(&copy.name, &copy.body);
                let event = self.scaled_while_stopped(&copy.name);
                slice.push_creation(step.event_on_success(event), &copy.body);
            }
            self.sync_in_place_fields(&mut slice);
            if slice.is_destructive || slice.patches.changes_a_child() {
                self.record_risk(StaleSpecRisk::Destructive);
            }
            self.plan.steps.extend(slice.into_steps());
        }
    }

    /// Repeats the dry runs of a template that has failed them.
    pub fn retry_dry_runs(&mut self, slices: &[SliceDecision<'_>], templates: &DsTemplateCheck) {
        if matches!(templates, DsTemplateCheck::Retried { .. }) {
            let steps = self.dry_runs(slices);
            self.plan.steps.extend(steps);
        }
    }

    /// Deletes the children of removed slices other than `kept`, without scaling them down first.
    // Tests: `removed_slices_are_deleted_in_all_revisions`,
    // `child_of_a_removed_slice_is_not_deleted_while_it_owns_a_claim`.
    pub fn remove_slices(&mut self, kept: Option<u32>) {
        let snapshot = self.snapshot;
        for child in &snapshot.children.list {
            let is_removed = child.slice >= snapshot.slices()
                && Some(child.slice) != kept
                && !child.is_terminating();
            if is_removed && !snapshot.claims.block_deletion(child) {
                if let Some(step) = snapshot.services.retain(self.ds(), child) {
                    self.push_change(step);
                }
                let event = events::deleted_with_slice(self.ds(), child);
                self.push_change(delete(child, Reason::SliceRemoved, event));
            }
        }
    }

    /// Adds a slice's errors, and the events that are emitted whether or not its writes succeed.
    fn report_slice(&mut self, slice: &SliceDecision<'_>) {
        for error in &slice.plan.errors {
            let message = format!("slice {}: {error}", slice.index);
            self.plan.errors.push(PlanError::new(message));
        }
        for event in &slice.plan.events {
            self.plan.events.push(self.build_event(slice.index, event));
        }
        for other in &slice.creations.name_conflicts {
            self.report_child_conflict(other);
        }
    }

    fn build_event(&self, slice: u32, event: &SliceEvent) -> Event {
        let ds = self.ds();
        let revision = &self.snapshot.target.revision;
        match event {
            SliceEvent::Started => events::rollout_started(ds, slice, revision),
            SliceEvent::Completed => events::rollout_completed(ds, slice, revision),
            SliceEvent::InitialReplicasMissing { child, replicas } => {
                let value = self
                    .snapshot
                    .children
                    .in_slice(slice)
                    .find(|found| found.name() == child)
                    .and_then(|found| found.annotation(ds_annotation::INITIAL_REPLICAS));
                events::initial_replicas_missing(ds, child, value, *replicas)
            }
            SliceEvent::BootstrapSurge { roles } => events::bootstrap_surge(ds, slice, roles),
            SliceEvent::ReleasingCapacity {
                retired,
                withdrawn,
                cannot_serve,
            } => events::releasing_capacity(ds, slice, retired, withdrawn, *cannot_serve),
            SliceEvent::AvailabilityFallback { revision, roles } => {
                events::availability_fallback(ds, slice, revision, roles)
            }
            SliceEvent::Blocked { reason } => events::drain_blocked(ds, slice, reason),
        }
    }

    fn update_child(
        &mut self,
        name: &str,
        initial: Option<u64>,
        replicas: Option<Scale>,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        let Some(&child) = slice.by_name.get(name) else {
            return;
        };
        if let Some(initial) = initial {
            let current = child.initial_replicas();
            self.shrinks_a_role |= current.is_some_and(|full| initial < u64::from(full));
            let entry = state::encode_initial_replicas(initial);
            let body = MetadataPatch::annotations([entry]).body();
            slice.patches.merge(child, &body, patch_reason(replicas));
        }
        if let Some(scale) = replicas {
            self.shrinks_a_role |= scale.to < scale.from;
            self.scale(child, scale, slice);
        }
    }

    /// Adds the pod and child patches of a sub-role `step`. The sub-role counts and `spec.replicas`
    /// are written in one patch, so they always agree.
    fn sync_sub_roles(
        &mut self,
        name: &str,
        step: &SyncStep,
        emits_event: bool,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        let Some(&child) = slice.by_name.get(name) else {
            return;
        };
        self.shrinks_a_role = true;
        if let Some(observation) = self.snapshot.observation(child) {
            for patch in sub_roles::writes::pod_patches(child, observation, step) {
                slice.push(patch);
            }
        }
        let Some(write) = &step.write else { return };
        let counts = MetadataPatch::Annotations(sub_roles::writes::annotations(child, write));
        slice
            .patches
            .merge(child, &counts.body(), Reason::ChildDiffers);
        let from = child.replicas().into();
        if write.replicas != from {
            let scale = Scale {
                from,
                to: write.replicas,
                emits_event,
            };
            self.scale(child, scale, slice);
        }
    }

    /// Deletes the PVCs that go with an old child when its rollout has completed. This
    /// must precede the child's deletion, because a failed PVC deletion is retried only while the
    /// child exists.
    // Test: `claims_are_deleted_after_checks_of_the_cache_and_before_their_child`.
    fn delete_claims(
        &mut self,
        name: &str,
        verdict: SliceVerdict,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        let (Some(child), SliceVerdict::Complete) = (slice.by_name.get(name).copied(), verdict)
        else {
            return;
        };
        let claims = snapshot.claims.after_rollout(ds, child);
        if !claims.is_empty() {
            // Before deleting PVCs, verify that the cached child is up to date. If it was orphaned
            // or scaled up again, it still needs them.
            slice.push(check_owner(Kind::LeaderWorkerSet, &child.lws.meta));
        }
        for claim in claims {
            let cause = "a finished rollout has replaced its revision, and both rules are Delete";
            slice.push(claims::delete(ds, claim, Reason::ClaimReplaced, cause));
        }
        let target = &snapshot.target.revision;
        let left = snapshot
            .claims
            .count_left(ds, &snapshot.children, target, child);
        if left > 0 {
            self.plan
                .events
                .push(events::claims_kept(self.ds(), child, left));
        }
    }

    fn remove_retired(&self, name: &str, slice: &mut SliceWrites<'a, '_>) {
        if let Some(child) = slice.by_name.get(name) {
            if let Some(step) = self.snapshot.services.retain(self.ds(), child) {
                slice.others.push(step.in_batch(slice.batch));
            }
            let event = events::deleted_retired(self.ds(), child);
            slice.push(delete(child, Reason::RevisionRetired, event));
        }
    }

    /// Returns the dry runs for the templates of all new children.
    fn dry_runs(&self, slices: &[SliceDecision<'_>]) -> Vec<Step> {
        let (ds, revision) = (self.ds(), self.snapshot.target.revision.as_str());
        let mut checked_roles = BTreeSet::new();
        let mut steps = Vec::new();
        for child in slices
            .iter()
            .flat_map(|slice| &slice.creations.new_children)
        {
            // Check each role only once, because all slices share its template.
            if checked_roles.insert(&child.input.role.name) {
                let old = self
                    .snapshot
                    .children
                    .list
                    .iter()
                    .filter(|it| !self.snapshot.is_target(it));
                let running = old.max_by_key(|it| {
                    (
                        it.role() == child.input.role.name,
                        it.lws.status.ready_replicas,
                    )
                });
                let running = running.map(|it| &it.lws.spec);
                steps.extend(template_check::steps(
                    ds,
                    &child.input.to_lws(),
                    revision,
                    running,
                ));
            }
        }
        steps
    }

    fn create_child(&self, name: &str, body: &Value) -> Step {
        let ds = self.ds();
        let foreign = events::foreign_child(ds, name);
        let intent = create_owned(ds, Kind::LeaderWorkerSet, name, body.clone(), foreign);
        Step::new(Reason::ChildMissing, intent)
            .purpose(Purpose::DsCreate)
            .event_on_failure(events::child_not_created(ds, name))
    }

    /// Reports that the existing LeaderWorkerSet `other` has the name that a new child needs.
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

    /// Patches the replicas of `child`, with an event if the change is a rollout step or the child
    /// is of an old revision.
    fn scale(&self, child: &'a DsChild, scale: Scale, slice: &mut SliceWrites<'a, '_>) {
        let reason = patch_reason(Some(scale));
        let scaled = LeaderWorkerSetSpec {
            replicas: Some(int32(saturating_u32(scale.to))),
            ..Default::default()
        };
        slice.patches.merge(child, &spec_patch(&scaled), reason);
        if scale.emits_event {
            slice
                .patches
                .add_event(child, events::scaling(self.ds(), child, scale.to));
        } else if !self.snapshot.is_target(child) {
            let event = self.scaled_while_stopped(child.name());
            slice.patches.add_event(child, event);
        }
        // Replace percentages in `maxSurge` and `maxUnavailable` with integers. At the new size
        // both could round to 0, which admission rejects.
        // Test: `scaling_replaces_percentages_with_integers`.
        if has_percentages(&child.lws.spec) {
            let body = limits_patch(resolve_limits(role_and_replicas(
                self.snapshot,
                slice.targets,
                child.role(),
            )));
            slice.patches.merge(child, &body, reason);
        }
    }

    fn scaled_while_stopped(&self, child: &str) -> Event {
        events::scaled_while_stopped(self.ds(), child, self.snapshot.is_paused())
    }

    /// Copies the fields that need no rollout from each role to its children.
    fn sync_in_place_fields(&self, slice: &mut SliceWrites<'a, '_>) {
        for &child in slice.by_name.values() {
            if child.is_terminating() {
                continue;
            }
            for body in in_place::patches(self.snapshot, slice.targets, child) {
                slice.patches.merge(child, &body, Reason::ChildDiffers);
            }
        }
    }
}

/// The writes of one slice.
struct SliceWrites<'a, 'b> {
    batch: u32,
    on_error: OnError,
    targets: &'b [RoleTarget],
    by_name: BTreeMap<Arc<str>, &'a DsChild>,
    patches: PendingPatches<'a>,
    /// Creates, deletes and pod patches. They are sent after the patches of the LeaderWorkerSets.
    others: Vec<Step>,
    /// Whether a child is deleted, a pod is patched, or a child with PVCs is created.
    is_destructive: bool,
}

impl SliceWrites<'_, '_> {
    /// Adds the deletion of a child or the patch of a pod.
    fn push(&mut self, step: Step) {
        self.is_destructive = true;
        self.others
            .push(step.in_batch(self.batch).on_error(self.on_error));
    }

    /// Adds the creation of `child`. If it has volume claim templates, the plan first verifies that
    /// the DisaggregatedSet still exists. PVCs created for a deleted set would be left behind.
    // Test: `child_with_claims_is_not_created_for_a_deleted_set`.
    fn push_creation(&mut self, step: Step, child: &Value) {
        let claim = child.pointer("/spec/leaderWorkerTemplate/volumeClaimTemplates/0");
        self.is_destructive |= claim.is_some();
        self.others
            .push(step.in_batch(self.batch).on_error(self.on_error));
    }

    fn into_steps(self) -> Vec<Step> {
        let mut steps = self.patches.into_steps(self.batch, self.on_error);
        steps.extend(self.others);
        steps
    }
}

fn patch_reason(replicas: Option<Scale>) -> Reason {
    if replicas.is_some_and(|scale| scale.emits_event) {
        Reason::ChildRolled
    } else {
        Reason::ChildDiffers
    }
}

fn has_percentages(spec: &LeaderWorkerSetSpec) -> bool {
    [spec.max_surge(), spec.max_unavailable()]
        .iter()
        .any(|limit| matches!(limit, IntOrString::String(_)))
}

/// Builds the deletion of a child, with the precondition that it is unchanged. Otherwise a stale
/// cache could delete a child that the user has since orphaned or that a rollback has scaled up.
// Test: `children_and_scalers_that_were_orphaned_since_they_were_cached_are_not_deleted`.
fn delete(child: &DsChild, reason: Reason, event: Event) -> Step {
    // For `Parallel`, use foreground deletion, which stops all pods at once. Background deletion
    // stops the workers only after their leader has exited.
    // Test: `child_is_deleted_in_the_foreground_only_for_parallel_termination`.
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
