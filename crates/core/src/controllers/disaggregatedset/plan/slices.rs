//! Turns the actions of each slice into API writes and events.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *slice* and related terms.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::{
    GroupIdentity, LeaderWorkerSetSpec, LeaderWorkerTemplate, RestartBackoff,
};
use lws_api::names::ds_annotation;
use serde_json::{Map, Value, json};

use super::patches::Patches;
use super::{IN_PROGRESS_REQUEUE, PlanBuilder, create_owned, delete};
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::slice::{
    Readiness, Scale, Slice, SliceAction, SliceError, SliceEvent,
};
use crate::controllers::disaggregatedset::targets::{RoleLimits, RoleTarget};
use crate::controllers::disaggregatedset::{events, slice, timing};
use crate::model::Kind;
use crate::plan::batch::CreateBatch;
use crate::plan::events::Event;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{PlanError, Reason, Step};
use crate::resources::child_lws::{ChildLws, budget_patch};
use crate::resources::{child_lws, int32, spec_patch, to_json};

/// The time for which a pod must be unschedulable before a rollout may exceed `maxUnavailable`.
const UNSCHEDULABLE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

impl<'a> PlanBuilder<'a> {
    /// Plans each slice independently, so that a failed write does not affect other slices.
    pub(super) fn plan_slices(&mut self, targets: &[RoleTarget], now: Timestamp) {
        let max_unavailable = Arc::new(MaxUnavailable::recorded(self.ds()));
        let mut batch = CreateBatch::default();
        for slice in self
            .snapshot
            .children
            .slices_to_reconcile(self.snapshot.slices())
        {
            let children: Vec<&Child> = self.snapshot.children.in_slice(slice).collect();
            let mut slice_plan = slice::plan(&Slice {
                policy: self.ds().spec.scale_down_policy(),
                revision: self.snapshot.target.revision.as_str().into(),
                roles: targets.to_vec(),
                max_unavailable: max_unavailable.clone(),
                children: children
                    .iter()
                    .map(|child| self.summarize(child, now))
                    .collect(),
            });
            // One reconcile creates a limited number of children. Defer whole slices, because a
            // slice can serve only with all its roles.
            if batch.is_full() {
                slice_plan.defer_creates();
            }
            if let Some(error) = slice_plan
                .errors
                .iter()
                .find(|error| !matches!(error, SliceError::Step(_)))
            {
                self.invalid_children
                    .get_or_insert_with(|| format!("Slice {slice}: {error}"));
            }
            if slice_plan.needs_requeue {
                self.plan.requeue_after = Some(IN_PROGRESS_REQUEUE);
            }
            let errors = slice_plan.errors.iter().map(|error| PlanError {
                message: format!("slice {slice}: {error}"),
                retry_after: None,
            });
            self.plan.errors.extend(errors);
            for event in &mut slice_plan.events {
                if let SliceEvent::DrainBlocked { reason } = event {
                    // A long minReadySeconds must not fire the alert for blocked rollouts.
                    if timing::is_slice_soaking(self.snapshot, slice, now) {
                        reason.push_str(" (waiting for minReadySeconds)");
                    } else if self.blocked.last() != Some(&slice) {
                        self.blocked.push(slice);
                    }
                }
                let event = self.build_event(slice, event);
                self.plan.events.push(event);
            }

            let first = self.plan.steps.len();
            let mut slice = SliceWrites {
                slice,
                targets,
                by_name: children
                    .into_iter()
                    .map(|child| (child.name().clone(), child))
                    .collect(),
                patches: Patches::default(),
                others: Vec::new(),
            };
            for action in slice_plan.actions {
                self.add_action(action, &mut slice);
            }
            self.sync_in_place_fields(&mut slice);
            self.plan.steps.extend(slice.patches.into_steps());
            self.plan.steps.extend(slice.others);
            let batch_index = slice.slice + 1;
            for step in self.plan.steps.iter_mut().skip(first) {
                batch.record(step);
                step.batch = batch_index;
                step.on_error = slice_plan.on_error;
            }
        }
    }

    /// Converts a child and the observed state of its pods into the input of slice planning.
    fn summarize(&self, child: &Child, now: Timestamp) -> slice::Child {
        let observation = self.snapshot.observation(child);
        let unschedulable_since = observation.and_then(|observed| observed.unschedulable_since);
        let known = observation.filter(|observed| !observed.is_stale);
        let ready = known.map(|observed| Readiness {
            ready: observed.ready().into(),
            committed: observed
                .committed_where(|group| !timing::is_soaking(self.snapshot, child, group, now))
                .into(),
            unready: observed.unready().into(),
            unready_tail: observed
                .unready_tail(child.lws.spec.group_identity())
                .into(),
            is_unscheduled: observed.is_unscheduled(),
        });
        slice::Child {
            has_unschedulable_pod: unschedulable_since
                .is_some_and(|since| now.duration_since(since) >= UNSCHEDULABLE_TIMEOUT),
            sub_role_state: self.sub_role_state(child, now),
            ..child.summary(ready)
        }
    }

    fn build_event(&self, slice: u32, event: &SliceEvent) -> Event {
        let ds = self.ds();
        let revision = &self.snapshot.target.revision;
        match event {
            SliceEvent::Started => events::rollout_started(ds, slice, revision),
            SliceEvent::Completed => events::rollout_completed(ds, slice, revision),
            SliceEvent::InitialReplicasMissing { child, replicas } => {
                let mut children = self.snapshot.children.in_slice(slice);
                let value = children
                    .find(|found| found.name() == child)
                    .and_then(|found| found.annotation(ds_annotation::INITIAL_REPLICAS));
                events::initial_replicas_missing(ds, child, value, *replicas)
            }
            SliceEvent::BootstrapSurge { roles } => events::bootstrap_surge(ds, slice, roles),
            SliceEvent::AvailabilityFallback { revision, roles } => {
                events::availability_fallback(ds, slice, revision, roles)
            }
            SliceEvent::DrainBlocked { reason } => events::drain_blocked(ds, slice, reason),
        }
    }

    fn add_action(&mut self, action: SliceAction, slice: &mut SliceWrites<'a, '_>) {
        match action {
            SliceAction::Create {
                role,
                replicas,
                initial_replicas,
            } => self.create(&role, replicas, initial_replicas, slice),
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
                    let value = Some(initial.to_string());
                    let body =
                        MetadataPatch::annotation(ds_annotation::INITIAL_REPLICAS, value).body();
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
                    slice
                        .others
                        .push(delete(child, Reason::RevisionDrained, event));
                }
            }
        }
    }

    fn create(
        &mut self,
        name: &str,
        replicas: u64,
        initial_replicas: u64,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        let (ds, target) = (self.ds(), &self.snapshot.target);
        let Some((role, desired)) = slice.role(self, name) else {
            return;
        };
        let child = child_lws::name(&ds.key().name, slice.slice, &target.revision, &role.name);
        if let Some(other) = self.snapshot.name_conflicts.get(child.as_str()) {
            return self.report_name_conflict(other);
        }
        let body = child_lws::child_lws(&ChildLws {
            ds,
            role,
            slice: slice.slice,
            revision: &target.revision,
            content_hash: &target.hash,
            replicas: saturating_u32(replicas),
            initial_replicas: saturating_u32(initial_replicas),
            budget: resolve_limits(Some((role, desired))),
        });
        let foreign = events::foreign_child(ds, &child);
        let intent = create_owned(ds, Kind::LeaderWorkerSet, &child, body, foreign);
        let failed = events::child_not_created(ds, &child);
        slice
            .others
            .push(Step::new(Reason::ChildMissing, intent).event_on_failure(failed));
    }

    /// Patches the replicas of `child`, with an event if the change is a rollout step.
    pub(super) fn scale(&self, child: &'a Child, scale: Scale, slice: &mut SliceWrites<'a, '_>) {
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
            let body = budget_patch(resolve_limits(slice.role(self, child.role())));
            slice.patches.merge(child, &body, reason);
        }
    }

    /// Copies the fields that need no rollout from each role to its children.
    fn sync_in_place_fields(&self, slice: &mut SliceWrites<'a, '_>) {
        let children = slice.by_name.values().copied();
        for child in children.filter(|child| !child.is_terminating()) {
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
                && let Some((role, desired)) = slice.role(self, child.role())
                && let Some(body) = limits_patch_if_changed(role, desired, &child.lws.spec)
            {
                slice.patches.merge(child, &body, Reason::ChildDiffers);
            }
        }
    }
}

/// The writes of one slice.
pub(super) struct SliceWrites<'a, 'b> {
    slice: u32,
    targets: &'b [RoleTarget],
    by_name: BTreeMap<Arc<str>, &'a Child>,
    pub patches: Patches<'a>,
    /// Creates, deletes and pod patches, which follow the patches of children.
    pub others: Vec<Step>,
}

impl SliceWrites<'_, '_> {
    /// Returns a role of the spec and its desired replicas.
    fn role<'a>(&self, builder: &PlanBuilder<'a>, name: &str) -> Option<(&'a Role, u64)> {
        let role = builder.snapshot.role(name)?;
        let target = self.targets.iter().find(|target| *target.role == *name)?;
        Some((role, target.replicas))
    }
}

fn patch_reason(replicas: Option<Scale>) -> Reason {
    if replicas.is_some_and(|scale| scale.emits_event) {
        Reason::ChildRolled
    } else {
        Reason::ChildDiffers
    }
}

/// Resolves `(maxSurge, maxUnavailable)` for a role and its desired replicas. A removed role
/// (`None`) gets the defaults.
fn resolve_limits(role: Option<(&Role, u64)>) -> (u32, u32) {
    let limits = role.map_or(RoleLimits::DEFAULT, |(role, desired)| {
        RoleLimits::resolve(role.spec.as_ref(), desired)
    });
    (
        saturating_u32(limits.max_surge),
        saturating_u32(limits.max_unavailable),
    )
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
    (!is_current).then(|| budget_patch(resolved))
}

fn has_percentages(spec: &LeaderWorkerSetSpec) -> bool {
    [spec.max_surge(), spec.max_unavailable()]
        .iter()
        .any(|limit| matches!(limit, IntOrString::String(_)))
}

fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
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
        let backoff = template.restart_backoff.as_ref().map(with_defaults);
        LeaderWorkerSetSpec {
            leader_worker_template: LeaderWorkerTemplate {
                max_group_restarts: template.max_group_restarts.filter(|_| syncs_restarts),
                restart_backoff: backoff.filter(|_| syncs_restarts),
                ..Default::default()
            },
            failure_policy: spec.failure_policy.clone().filter(|_| syncs_failure),
            disruption_policy: spec.disruption_policy.clone().filter(|_| syncs_disruption),
            group_replacement_policy: spec.group_replacement_policy.filter(|_| syncs_replacement),
            ..Default::default()
        }
    });
    // Write both fields of a changed backoff, because the stored one may lack the defaults.
    if let Some(new) = &desired.leader_worker_template.restart_backoff {
        let old = &mut current.leader_worker_template.restart_backoff;
        *old = old.take().filter(|old| old == new);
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
    (current != desired).then(|| json!({"spec": merge_diff(&to_json(current), &to_json(desired))}))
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
