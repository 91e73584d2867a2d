//! Turns the actions of each slice into API writes and events.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::{
    GroupIdentity, LeaderWorkerSetSpec, LeaderWorkerTemplate, RestartBackoff,
};
use lws_api::names::ds_annotation;
use serde_json::{Map, Value, json};

use super::patches::Patches;
use super::slice_decision::{
    Creation, NewChild, SliceDecision, resolve_limits, role_and_replicas, saturating_u32,
};
use super::template_check::TemplateCheck;
use super::{PlanBuilder, StaleSpecRisk, create_owned, delete};
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::events;
use crate::controllers::disaggregatedset::slice::{Scale, SliceAction, SliceEvent};
use crate::controllers::disaggregatedset::sub_roles::{self, SyncStep};
use crate::controllers::disaggregatedset::targets::RoleTarget;
use crate::model::{Kind, state};
use crate::plan::events::Event;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{OnError, PlanError, Reason, Step};
use crate::resources::child_lws::budget_patch;
use crate::resources::{int32, spec_patch, to_json};

impl<'a> PlanBuilder<'a> {
    /// Adds the writes of each slice as one batch, so that a failed write does not affect other
    /// slices.
    pub(super) fn plan_slices(
        &mut self,
        slices: Vec<SliceDecision<'a>>,
        targets: &[RoleTarget],
        templates: &TemplateCheck,
    ) {
        let mut dry_runs = templates.dry_runs(self.snapshot, &slices);
        for decision in slices {
            self.report_slice(&decision, templates);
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
                creations: decision.creations,
                patches: Patches::default(),
                others: Vec::new(),
                is_destructive: false,
            };
            for action in decision.plan.actions {
                self.add_action(action, templates, &mut dry_runs, &mut slice);
            }
            self.sync_in_place_fields(&mut slice);
            if slice.is_destructive || !slice.patches.is_empty() {
                self.record_risk(StaleSpecRisk::Destructive);
            }
            self.plan.steps.extend(slice.into_steps());
        }
    }

    /// Adds the errors of a slice, and the events that depend on no write.
    fn report_slice(&mut self, slice: &SliceDecision<'_>, templates: &TemplateCheck) {
        for error in &slice.plan.errors {
            let message = format!("slice {}: {error}", slice.index);
            self.plan.errors.push(PlanError::new(message));
        }
        // A deferred rollout is announced later, and one with a rejected template already was.
        let announces_start = !slice.is_deferred && templates.rejection().is_none();
        for event in &slice.plan.events {
            if *event != SliceEvent::Started || announces_start {
                self.plan.events.push(self.build_event(slice, event));
            }
        }
    }

    fn build_event(&self, decision: &SliceDecision<'_>, event: &SliceEvent) -> Event {
        let (ds, slice) = (self.ds(), decision.index);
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
            SliceEvent::AvailabilityFallback { revision, roles } => {
                events::availability_fallback(ds, slice, revision, roles)
            }
            SliceEvent::DrainBlocked { reason } if decision.awaits_min_ready => {
                let reason = format!("{reason} (waiting for minReadySeconds)");
                events::drain_blocked(ds, slice, &reason)
            }
            SliceEvent::DrainBlocked { reason } => events::drain_blocked(ds, slice, reason),
        }
    }

    /// Adds the writes of `action`. The first creation of a child takes the `dry_runs`.
    fn add_action(
        &mut self,
        action: SliceAction,
        templates: &TemplateCheck,
        dry_runs: &mut Vec<Step>,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        match action {
            SliceAction::Create { role, .. } => match slice.creations.remove(&role) {
                Some(Creation::New(child)) if templates.allows_creation() => {
                    // These are not part of the batch: if one fails, no slice may continue.
                    slice.others.append(dry_runs);
                    slice.push_creation(self.create_child(*child));
                }
                Some(Creation::NameTaken(other)) => self.report_child_conflict(other),
                // The template is invalid, or the slice is deferred.
                Some(Creation::New(_)) | None => {}
            },
            SliceAction::Update {
                child,
                initial,
                replicas,
            } => {
                let Some(child) = slice.by_name.get(&child).copied() else {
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
            SliceAction::SyncSubRoles {
                child,
                step,
                emits_event,
            } => {
                if let Some(child) = slice.by_name.get(&child).copied() {
                    self.shrinks_a_role = true;
                    self.add_sub_role_writes(child, &step, emits_event, slice);
                }
            }
            SliceAction::Delete { child } => {
                if let Some(child) = slice
                    .by_name
                    .get(&child)
                    .filter(|child| !self.snapshot.claims.block_deletion(child))
                {
                    let event = events::deleted_drained(self.ds(), child);
                    slice.push(delete(child, Reason::RevisionDrained, event));
                }
            }
        }
    }

    /// Adds the writes of `step`. Counts and `spec.replicas` share a patch, so they always agree.
    fn add_sub_role_writes(
        &self,
        child: &'a Child,
        step: &SyncStep,
        emits_event: bool,
        slice: &mut SliceWrites<'a, '_>,
    ) {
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

    fn create_child(&self, child: NewChild<'_>) -> Step {
        let (ds, name) = (self.ds(), &child.name);
        let foreign = events::foreign_child(ds, name);
        let intent = create_owned(ds, Kind::LeaderWorkerSet, name, child.body, foreign);
        Step::new(Reason::ChildMissing, intent)
            .event_on_failure(events::child_not_created(ds, name))
    }

    /// Patches the replicas of `child`, with an event if the change is a rollout step.
    fn scale(&self, child: &'a Child, scale: Scale, slice: &mut SliceWrites<'a, '_>) {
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
        }
        // A percentage can round to 0 at the new size, and admission rejects two limits of 0.
        if has_percentages(&child.lws.spec) {
            let body = budget_patch(resolve_limits(role_and_replicas(
                self.snapshot,
                slice.targets,
                child.role(),
            )));
            slice.patches.merge(child, &body, reason);
        }
    }

    /// Copies the fields that need no rollout from each role to its children.
    fn sync_in_place_fields(&self, slice: &mut SliceWrites<'a, '_>) {
        for &child in slice.by_name.values() {
            if child.is_terminating() {
                continue;
            }
            let role = self.snapshot.role(child.role());
            if let Some(spec) = role.and_then(|role| role.spec.as_ref())
                && let Some(body) = in_place_patch(spec, &child.lws.spec)
            {
                slice.patches.merge(child, &body, Reason::ChildDiffers);
            }
            let min_ready = |min_ready_seconds| LeaderWorkerSetSpec {
                min_ready_seconds,
                ..Default::default()
            };
            let current = min_ready(child.lws.spec.min_ready_seconds);
            if let Some(seconds) = role.map(|role| self.ds().spec.min_ready_seconds_for(role))
                && let Some(body) = spec_diff(&current, &min_ready(seconds))
            {
                slice.patches.merge(child, &body, Reason::ChildDiffers);
            }
            if self.snapshot.is_target(child)
                && let Some((role, desired)) =
                    role_and_replicas(self.snapshot, slice.targets, child.role())
                && let Some(body) = limits_patch_if_changed(role, desired, &child.lws.spec)
            {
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
    by_name: BTreeMap<Arc<str>, &'a Child>,
    creations: BTreeMap<Arc<str>, Creation<'a>>,
    patches: Patches<'a>,
    /// Creates, deletes and pod patches, which follow the patches of children.
    others: Vec<Step>,
    /// Whether a child is deleted or a pod is patched.
    is_destructive: bool,
}

impl SliceWrites<'_, '_> {
    /// Adds the deletion of a child or the patch of a pod.
    fn push(&mut self, step: Step) {
        self.is_destructive = true;
        self.others
            .push(step.in_batch(self.batch).on_error(self.on_error));
    }

    fn push_creation(&mut self, step: Step) {
        self.others
            .push(step.in_batch(self.batch).on_error(self.on_error));
    }

    fn into_steps(self) -> impl Iterator<Item = Step> {
        let (batch, on_error) = (self.batch, self.on_error);
        self.patches
            .into_steps()
            .into_iter()
            .map(move |step| step.in_batch(batch).on_error(on_error))
            .chain(self.others)
    }
}

fn patch_reason(replicas: Option<Scale>) -> Reason {
    if replicas.is_some_and(|scale| scale.emits_event) {
        Reason::ChildRolled
    } else {
        Reason::ChildDiffers
    }
}

/// Returns the patch that gives a child the rollout limits of its role, if they differ. They are
/// written as integers, which are valid at any size of the child.
fn limits_patch_if_changed(
    role: &Role,
    desired: u64,
    child: &LeaderWorkerSetSpec,
) -> Option<Value> {
    let limits = |spec: &LeaderWorkerSetSpec| [spec.max_surge(), spec.max_unavailable()];
    let resolved = resolve_limits(Some((role, desired)));
    let integers = [resolved.0, resolved.1].map(|limit| IntOrString::Int(int32(limit)));
    let is_current = [limits(role.spec.as_ref()?), integers].contains(&limits(child));
    if is_current {
        return None;
    }
    Some(budget_patch(resolved))
}

fn has_percentages(spec: &LeaderWorkerSetSpec) -> bool {
    [spec.max_surge(), spec.max_unavailable()]
        .iter()
        .any(|limit| matches!(limit, IntOrString::String(_)))
}

/// Returns the patch for the fields that take effect without a rollout, if they differ.
fn in_place_patch(role: &LeaderWorkerSetSpec, child: &LeaderWorkerSetSpec) -> Option<Value> {
    // Admission rejects restart settings on an old child whose policy never recreates groups.
    let syncs_restarts = child.leader_worker_template.recreates_groups();
    let syncs_failure = syncs_restarts || !role.leader_worker_template.recreates_groups();
    let syncs_disruption =
        role.disruption_policy != child.disruption_policy && !changes_leader_gate(child, role);
    let syncs_replacement = child.group_identity() == GroupIdentity::Hash
        && role.group_replacement_policy() != child.group_replacement_policy();
    let with_defaults = |backoff: &RestartBackoff| RestartBackoff {
        base_seconds: Some(backoff.base_seconds()),
        cap_seconds: Some(backoff.cap_seconds()),
    };
    let [mut current, desired] = [child, role].map(|spec| {
        let template = &spec.leader_worker_template;
        let mut synced = LeaderWorkerSetSpec::default();
        if syncs_restarts {
            synced.leader_worker_template = LeaderWorkerTemplate {
                max_group_restarts: template.max_group_restarts,
                restart_backoff: template.restart_backoff.as_ref().map(with_defaults),
                ..Default::default()
            };
        }
        if syncs_failure {
            synced.failure_policy.clone_from(&spec.failure_policy);
        }
        if syncs_disruption {
            synced.disruption_policy.clone_from(&spec.disruption_policy);
        }
        if syncs_replacement {
            synced.group_replacement_policy = spec.group_replacement_policy;
        }
        synced
    });
    // Write both fields of a changed backoff, because the stored one may lack the defaults.
    let backoff = &desired.leader_worker_template.restart_backoff;
    if backoff.is_some() && *backoff != current.leader_worker_template.restart_backoff {
        current.leader_worker_template.restart_backoff = None;
    }
    spec_diff(&current, &desired)
}

/// Returns whether the role's disruption policy would add or remove the readiness gate on the
/// leader pods of an old child, which would start a rollout within that child.
fn changes_leader_gate(child: &LeaderWorkerSetSpec, role: &LeaderWorkerSetSpec) -> bool {
    let synced = LeaderWorkerSetSpec {
        disruption_policy: role.disruption_policy.clone(),
        ..child.clone()
    };
    synced.adds_leader_gate() != child.adds_leader_gate()
}

/// Returns the merge patch that turns the spec `current` into `desired`, if they differ.
fn spec_diff(current: &LeaderWorkerSetSpec, desired: &LeaderWorkerSetSpec) -> Option<Value> {
    if current == desired {
        return None;
    }
    Some(json!({"spec": merge_diff(&to_json(current), &to_json(desired))}))
}

/// Returns the merge patch that turns the object `current` into the object `desired`.
fn merge_diff(current: &Value, desired: &Value) -> Map<String, Value> {
    let objects = [current, desired].into_iter().filter_map(Value::as_object);
    let mut patch = Map::new();
    for name in objects.flat_map(Map::keys) {
        let value = match (current.get(name), desired.get(name)) {
            (old, new) if old == new => continue,
            (Some(old), Some(new)) if old.is_object() && new.is_object() => {
                Value::Object(merge_diff(old, new))
            }
            (_, new) => new.cloned().unwrap_or_default(),
        };
        patch.insert(name.clone(), value);
    }
    patch
}
