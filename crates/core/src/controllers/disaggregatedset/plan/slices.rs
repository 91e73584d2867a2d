//! Turns the actions of each slice into API writes and events.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSetSpec, RestartBackoff};
use lws_api::names::ds_annotation;
use serde_json::{Map, Value, json};

use super::patches::Patches;
use super::{Pass, UNFINISHED_WAIT, controller, delete};
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::slice::{Act, Event, Fault, Ready, Rest, Scale, Slice};
use crate::controllers::disaggregatedset::targets::{Budget, RoleTarget};
use crate::controllers::disaggregatedset::{events, slice};
use crate::model::{Kind, Target};
use crate::plan::batch::CreateBatch;
use crate::plan::events::Notice;
use crate::plan::{Accept, IfFailed, Intent, PlanError, Step, Why};
use crate::resources::child_lws;
use crate::resources::child_lws::{ChildSet, budget_patch};

/// The time for which a pod must be unschedulable before a rollout may exceed `maxUnavailable`.
const UNSCHEDULABLE: SignedDuration = SignedDuration::from_secs(60);

impl<'a> Pass<'a> {
    /// Plans each slice independently, so that a failed write does not affect other slices.
    pub(super) fn plan_slices(&mut self, targets: &[RoleTarget], now: Timestamp) {
        let max_unavailable = Arc::new(MaxUnavailable::recorded(self.set()));
        let mut batch = CreateBatch::default();
        for slice in self
            .snapshot
            .children
            .slices_to_reconcile(self.snapshot.slices())
        {
            let children: Vec<&Child> = self.snapshot.children.in_slice(slice).collect();
            let mut asked = slice::pass(&Slice {
                policy: self.set().spec.scale_down_policy(),
                revision: self.snapshot.target.revision.as_str().into(),
                roles: targets.to_vec(),
                max_unavailable: max_unavailable.clone(),
                children: children.iter().map(|child| self.seen(child, now)).collect(),
            });
            // Batches consist of whole slices, because a slice serves only with all its roles.
            if batch.is_full() {
                asked.defer_creates();
            }
            if let Some(fault) = asked.faults.iter().find(|it| !matches!(it, Fault::Step(_))) {
                self.invalid_children
                    .get_or_insert_with(|| format!("Slice {slice}: {fault}"));
            }
            if asked.is_unfinished {
                self.plan.wake_after = Some(UNFINISHED_WAIT);
            }
            let faults = asked.faults.iter().map(|fault| PlanError {
                message: format!("slice {slice}: {fault}"),
                retry_after: None,
            });
            self.plan.errors.extend(faults);
            let told: Vec<Notice> = asked
                .events
                .iter()
                .map(|event| self.notice(slice, event))
                .collect();
            self.plan.notices.extend(told);
            if asked
                .events
                .iter()
                .any(|event| matches!(event, Event::DrainBlocked { .. }))
            {
                self.blocked.push(slice);
            }
            let first = self.plan.steps.len();
            let mut slice = SlicePlan {
                slice,
                targets,
                by_name: children
                    .into_iter()
                    .map(|child| (child.name().clone(), child))
                    .collect(),
                patches: Patches::default(),
                others: Vec::new(),
            };
            for act in asked.acts {
                self.take(act, &mut slice);
            }
            self.keep_live(&mut slice);
            self.plan.steps.extend(slice.patches.into_steps());
            self.plan.steps.extend(slice.others);
            let part = slice.slice + 1;
            for step in self.plan.steps.iter_mut().skip(first) {
                batch.record(step);
                step.part = part;
                step.if_failed = match asked.on_failure {
                    Rest::GoesOn => IfFailed::Continue,
                    Rest::IsLeft => IfFailed::LeavePart,
                };
            }
        }
    }

    fn seen(&self, child: &Child, now: Timestamp) -> slice::Child {
        let observation = self.snapshot.observation(child);
        let waits = observation.and_then(|seen| seen.unschedulable_since);
        let known = observation.filter(|seen| !seen.is_behind);
        let ready = known.map(|seen| Ready {
            raw: seen.raw().into(),
            committed: seen.committed().into(),
            unready: seen.unready().into(),
            unready_tail: seen.unready_tail(child.lws.spec.group_identity()).into(),
            is_unscheduled: seen.is_unscheduled(),
        });
        slice::Child {
            has_unschedulable_pod: waits
                .is_some_and(|since| now.duration_since(since) >= UNSCHEDULABLE),
            routing: self.routing(child),
            ..child.for_executor(ready)
        }
    }

    fn notice(&self, slice: u32, event: &Event) -> Notice {
        let set = self.set();
        let revision = &self.snapshot.target.revision;
        let child = |name: &Arc<str>| {
            self.snapshot
                .children
                .in_slice(slice)
                .find(|child| child.name() == name)
        };
        match event {
            Event::Started => events::rollout_started(set, slice, revision),
            Event::Completed => events::rollout_completed(set, slice, revision),
            Event::InitialReplicasMissing {
                child: name,
                replicas,
            } => {
                let annotation = child(name).and_then(|child| {
                    child
                        .lws
                        .meta
                        .annotations
                        .get(ds_annotation::INITIAL_REPLICAS)
                });
                events::initial_replicas_missing(set, name, annotation, *replicas)
            }
            Event::BootstrapSurge { roles } => events::bootstrap_surge(set, slice, roles),
            Event::AvailabilityFallback { revision, roles } => {
                events::availability_fallback(set, slice, revision, roles)
            }
            Event::DrainBlocked { reason } => events::drain_blocked(set, slice, reason),
        }
    }

    fn take(&mut self, act: Act, slice: &mut SlicePlan<'a, '_>) {
        match act {
            Act::Create {
                role,
                starting,
                intended,
            } => self.create(&role, starting, intended, slice),
            Act::Update {
                child,
                initial,
                replicas,
            } => {
                if let Some(child) = slice.by_name.get(&child).copied() {
                    self.update(child, initial, replicas, slice);
                }
            }
            Act::Route {
                child,
                step,
                is_told,
            } => {
                if let Some(child) = slice.by_name.get(&child).copied() {
                    self.divide(child, &step, is_told, slice);
                }
            }
            Act::Delete { child } => {
                if let Some(child) = slice
                    .by_name
                    .get(&child)
                    .filter(|child| !child.is_terminating())
                    .filter(|child| !self.snapshot.claims.block_deletion(child))
                {
                    let notice = events::deleted_drained(self.set(), child);
                    slice
                        .others
                        .push(delete(child, Why::RevisionDrained, notice));
                }
            }
        }
    }

    fn create(&mut self, name: &str, starting: u64, intended: u64, slice: &mut SlicePlan<'a, '_>) {
        let (set, target) = (self.set(), &self.snapshot.target);
        let Some((role, wanted)) = slice.role(self, name) else {
            return;
        };
        let child = child_lws::name(&set.key().name, slice.slice, &target.revision, &role.name);
        if let Some(other) = self.snapshot.occupied.get(child.as_str()) {
            return self.is_blocked_by(other);
        }
        let body = child_lws::child_set(&ChildSet {
            set,
            role,
            slice: slice.slice,
            revision: &target.revision,
            content_hash: &target.hash,
            replicas: groups(starting),
            initial_replicas: groups(intended),
            budget: budget(Some((role, wanted))),
        });
        let intent = Intent::Create {
            target: Target {
                kind: Kind::LeaderWorkerSet,
                key: set.key().sibling(&child),
            },
            body: Arc::new(body),
            accept: Accept::Controlled {
                by: controller(set),
                foreign: events::foreign_child(set, &child),
            },
            claim: false,
        };
        let failed = events::child_not_created(set, &child);
        slice
            .others
            .push(Step::new(Why::ChildMissing, intent).or_else(failed));
    }

    fn update(
        &self,
        child: &'a Child,
        initial: Option<u64>,
        replicas: Option<Scale>,
        slice: &mut SlicePlan<'a, '_>,
    ) {
        let why = why(replicas);
        if let Some(initial) = initial {
            slice.patches.annotate(
                child,
                ds_annotation::INITIAL_REPLICAS,
                &initial.to_string(),
                why,
            );
        }
        if let Some(scale) = replicas {
            self.scale(child, scale, slice);
        }
    }

    /// Patches the replicas of `child`, with an event if the change is a rollout step.
    pub(super) fn scale(&self, child: &'a Child, scale: Scale, slice: &mut SlicePlan<'a, '_>) {
        let why = why(Some(scale));
        slice
            .patches
            .merge(child, &json!({"spec": {"replicas": scale.to}}), why);
        if scale.is_told {
            slice
                .patches
                .tell(child, events::scaling(self.set(), child, scale.to));
        }
        // A percentage can round to 0 at the new size, and admission rejects two limits of 0.
        if has_percentages(&child.lws.spec) {
            let body = budget_patch(budget(slice.role(self, child.role())));
            slice.patches.merge(child, &body, why);
        }
    }

    /// Copies the fields that need no rollout from each role to its children.
    fn keep_live(&self, slice: &mut SlicePlan<'a, '_>) {
        let children: Vec<&Child> = slice
            .by_name
            .values()
            .copied()
            .filter(|child| !child.is_terminating())
            .collect();
        for child in children {
            let role = self
                .set()
                .spec
                .roles
                .iter()
                .find(|role| role.name == child.role());
            if let Some(spec) = role.and_then(|role| role.spec.as_ref())
                && let Some(body) = live_difference(spec, &child.lws.spec)
            {
                slice.patches.merge(child, &body, Why::ChildDiffers);
            }
            if child.revision() == self.snapshot.target.revision
                && let Some((role, desired)) = slice.role(self, child.role())
                && let Some(body) = budget_difference(role, desired, &child.lws.spec)
            {
                slice.patches.merge(child, &body, Why::ChildDiffers);
            }
        }
    }
}

/// The writes of one slice.
pub(super) struct SlicePlan<'a, 'b> {
    slice: u32,
    targets: &'b [RoleTarget],
    by_name: BTreeMap<Arc<str>, &'a Child>,
    pub patches: Patches<'a>,
    /// Creates, deletes and pod patches, which follow the patches of children.
    pub others: Vec<Step>,
}

impl SlicePlan<'_, '_> {
    /// Returns a role of the spec and its desired replicas.
    fn role<'a>(&self, pass: &Pass<'a>, name: &str) -> Option<(&'a Role, u64)> {
        let role = pass
            .set()
            .spec
            .roles
            .iter()
            .find(|role| role.name == name)?;
        let target = self.targets.iter().find(|target| *target.role == *name)?;
        Some((role, target.replicas))
    }
}

fn why(replicas: Option<Scale>) -> Why {
    if replicas.is_some_and(|scale| scale.is_told) {
        Why::ChildRolled
    } else {
        Why::ChildDiffers
    }
}

/// Resolves `(maxSurge, maxUnavailable)` for a role and its desired replicas. A removed role
/// (`None`) gets the defaults.
fn budget(role: Option<(&Role, u64)>) -> (u32, u32) {
    let Budget { surge, unavailable } = role.map_or(Budget::DEFAULT, |(role, wanted)| {
        Budget::of(role.spec.as_ref(), wanted)
    });
    (groups(surge), groups(unavailable))
}

/// Returns the patch that gives a child the rollout limits of its role, if they differ. They are
/// written as integers, which are valid at any size of the child.
fn budget_difference(role: &Role, desired: u64, child: &LeaderWorkerSetSpec) -> Option<Value> {
    let limits = |spec: &LeaderWorkerSetSpec| json!([spec.max_surge(), spec.max_unavailable()]);
    let resolved = budget(Some((role, desired)));
    let is_current = [limits(role.spec.as_ref()?), json!(resolved)].contains(&limits(child));
    (!is_current).then(|| budget_patch(resolved))
}

fn has_percentages(spec: &LeaderWorkerSetSpec) -> bool {
    [spec.max_surge(), spec.max_unavailable()]
        .iter()
        .any(|limit| matches!(limit, IntOrString::String(_)))
}

fn groups(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Returns the patch for the fields that take effect without a rollout, if they differ.
fn live_difference(role: &LeaderWorkerSetSpec, child: &LeaderWorkerSetSpec) -> Option<Value> {
    let (wanted, found) = (&role.leader_worker_template, &child.leader_worker_template);
    // Admission rejects restart settings on an old child whose policy never recreates groups.
    let recreates = found.recreates_groups();
    let mut template = Map::new();
    if recreates && wanted.max_group_restarts != found.max_group_restarts {
        template.insert(
            "maxGroupRestarts".to_owned(),
            json!(wanted.max_group_restarts),
        );
    }
    let backoff = |backoff: &Option<RestartBackoff>| {
        backoff
            .as_ref()
            .map(|of| (of.base_seconds(), of.cap_seconds()))
    };
    if recreates && backoff(&wanted.restart_backoff) != backoff(&found.restart_backoff) {
        let members = wanted
            .restart_backoff
            .as_ref()
            .map(|of| json!({"baseSeconds": of.base_seconds(), "capSeconds": of.cap_seconds()}));
        template.insert("restartBackoff".to_owned(), members.unwrap_or_default());
    }
    let mut spec = Map::new();
    if !template.is_empty() {
        spec.insert("leaderWorkerTemplate".to_owned(), template.into());
    }
    let is_hash = child.group_identity() == GroupIdentity::Hash;
    if is_hash && role.group_replacement_policy() != child.group_replacement_policy() {
        spec.insert(
            "groupReplacementPolicy".to_owned(),
            json!(role.group_replacement_policy),
        );
    }
    (!spec.is_empty()).then(|| json!({"spec": spec}))
}
