//! Plans the writes of one DisaggregatedSet reconcile.
//!
//! The order is: adopt objects, delete removed slices, reconcile scalers, then plan each slice.
//! Each child is patched at most once, because the patch requires the cached `resourceVersion`.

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
use serde_json::json;

use self::patches::Patches;
use super::children::Child;
use super::max_unavailable::MaxUnavailable;
use super::scalers::Scalers;
use super::snapshot::Snapshot;
use super::targets::{LeafKey, RoleTarget, Wanted};
use super::{events, revision, scalers, targets};
use crate::model::{Ds, Kind, Lws, RoleScaler, Target};
use crate::plan::events::Notice;
use crate::plan::ownership::Expected;
use crate::plan::{Accept, IfFailed, Intent, Plan, PlanError, Propagation, Step, Why};
use crate::resources;

/// The requeue delay while a rollout or another operation is in progress.
const UNFINISHED_WAIT: Duration = Duration::from_secs(1);
/// The retry delay while another object has the name of a child.
const FOREIGN_WAIT: Duration = Duration::from_secs(30);

/// The writes of one reconcile, and the input for the status that follows them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetPlan {
    /// The writes and events.
    pub plan: Plan,
    /// Slices whose rollout has no safe step.
    pub blocked: Vec<u32>,
    /// `None` if this reconcile writes no status.
    pub(super) basis: Option<Basis>,
    /// The new value of [`Snapshot::told_of`], if it changed.
    pub left_alone: Option<Vec<Arc<str>>>,
}

/// Results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Basis {
    /// Desired replicas of each role.
    pub wanted: Vec<Wanted>,
    /// The scalers of externally scaled roles.
    pub scalers: Scalers,
    /// Index of the step that patches the DisaggregatedSet. The status patch needs the
    /// `resourceVersion` from its response.
    pub set_step: Option<usize>,
    /// Scalers are being created. The status waits for them, unless that fails.
    pub awaits_scalers: bool,
    /// The recorded rejection of the target revision.
    pub rejection: Option<String>,
    /// The reason why the existing children of a slice cannot be planned.
    pub invalid_children: Option<String>,
}

/// Plans one reconcile from a snapshot.
pub fn plan(snapshot: &Snapshot, now: Timestamp) -> SetPlan {
    // Recreating children would work against a foreground deletion.
    if snapshot.set.meta.is_terminating() {
        return SetPlan::default();
    }
    let mut pass = Pass {
        snapshot,
        plan: Plan::default(),
        left_alone: None,
        blocked: Vec::new(),
        invalid_children: None,
    };
    let is_decoded = !has_undecodable_spec(snapshot);
    if is_decoded && pass.adopt_orphans() {
        return pass.without_status();
    }
    pass.tell_of_children_without_slice();
    pass.tell_of_groups_out_of_sight();
    if is_decoded && snapshot.target.is_adopted {
        pass.adopt();
        return pass.without_status();
    }
    pass.remove_slices();
    pass.plan.steps.extend(snapshot.claims.plan(&snapshot.set));
    let scalers = Scalers::of(&snapshot.set, &snapshot.scalers);
    let awaits_scalers = !pass.reconcile_scalers(&scalers);
    let wanted = targets::wanted(&snapshot.set.spec, |leaf| scalers.replicas(leaf));
    let targets = targets::targets(&snapshot.set.spec, &wanted);
    let set_step = pass.annotate(targets.as_deref());
    match targets {
        Some(targets) => pass.plan_slices(&targets, now),
        None if awaits_scalers => {}
        // Roles roll out together, so one unknown replica count blocks all of them.
        None => pass.plan.wake_after = Some(UNFINISHED_WAIT),
    }
    if !is_decoded || is_paused(snapshot) {
        pass.plan = Plan::default();
    }
    let rejection = pass.check_templates();
    SetPlan {
        plan: pass.plan,
        blocked: pass.blocked,
        basis: Some(Basis {
            wanted,
            scalers,
            set_step,
            awaits_scalers,
            rejection,
            invalid_children: pass.invalid_children,
        }),
        left_alone: pass.left_alone,
    }
}

/// Checks whether decoding dropped a spec field of the DisaggregatedSet, a child or a scaler.
fn has_undecodable_spec(snapshot: &Snapshot) -> bool {
    let set = &snapshot.set;
    let mut scalers = snapshot
        .scalers
        .iter()
        .filter(|scaler| scaler.meta.is_controlled_by(&set.meta.uid));
    set.unsupported.is_undecodable()
        || snapshot
            .children
            .list
            .iter()
            .any(|child| child.lws.unsupported.is_undecodable())
        || scalers.any(|scaler| scaler.unsupported.is_undecodable())
}

/// Returns whether only the status may be written, because an unknown value would otherwise be
/// replaced by its default in a replica count or in a new child.
fn is_paused(snapshot: &Snapshot) -> bool {
    let set = &snapshot.set;
    let has_children = |slice| {
        set.spec.roles.iter().all(|role| {
            let mut children = snapshot.children.in_slice(slice);
            children.any(|child| {
                child.role() == role.name && child.revision() == snapshot.target.revision
            })
        })
    };
    set.unsupported.blocks_scaling()
        || (set.unsupported.blocks_rollout() && !(0..snapshot.slices()).all(has_children))
}

struct Pass<'a> {
    snapshot: &'a Snapshot,
    plan: Plan,
    left_alone: Option<Vec<Arc<str>>>,
    blocked: Vec<u32>,
    invalid_children: Option<String>,
}

impl<'a> Pass<'a> {
    fn set(&self) -> &'a Ds {
        &self.snapshot.set
    }

    fn without_status(self) -> SetPlan {
        SetPlan {
            plan: self.plan,
            blocked: self.blocked,
            basis: None,
            left_alone: self.left_alone,
        }
    }

    fn push(&mut self, step: Step) {
        self.plan.steps.push(step);
    }

    /// Emits a warning whenever the list of ignored children changes.
    fn tell_of_children_without_slice(&mut self) {
        let names = &self.snapshot.children.without_slice;
        if *names == self.snapshot.told_of {
            return;
        }
        self.left_alone = Some(names.clone());
        if !names.is_empty() {
            self.plan
                .notices
                .push(events::children_ignored(self.set(), names));
        }
    }

    fn tell_of_groups_out_of_sight(&mut self) {
        let failed = self
            .snapshot
            .observations
            .values()
            .filter_map(|seen| seen.as_ref().err());
        self.plan.errors.extend(failed.map(|message| PlanError {
            message: message.clone(),
            retry_after: None,
        }));
    }

    /// Records the spec's hash on the children of an adopted revision. This precedes other writes,
    /// because the revision would no longer match the spec once one of its children is deleted.
    fn adopt(&mut self) {
        let target = &self.snapshot.target;
        let mut patches = Patches::default();
        for child in self.snapshot.children.list.iter().filter(|child| {
            child.revision() == target.revision && child.content_hash() != Some(&target.hash)
        }) {
            patches.annotate(
                child,
                ds_annotation::CONTENT_HASH,
                &target.hash,
                Why::ChildAdopted,
            );
        }
        self.plan.steps.extend(patches.into_steps());
    }

    /// Deletes the children of removed slices without draining them.
    fn remove_slices(&mut self) {
        let is_removed =
            |child: &&Child| child.slice >= self.snapshot.slices() && !child.is_terminating();
        let steps: Vec<Step> = self
            .snapshot
            .children
            .list
            .iter()
            .filter(is_removed)
            .filter(|child| !self.snapshot.claims.block_deletion(child))
            .map(|child| {
                delete(
                    child,
                    Why::SliceRemoved,
                    events::deleted_with_slice(self.set(), child),
                )
            })
            .collect();
        self.plan.steps.extend(steps);
    }

    /// Updates the DisaggregatedSet's annotations in one patch, and returns that step's index.
    fn annotate(&mut self, roles: Option<&[RoleTarget]>) -> Option<usize> {
        let snapshot = self.snapshot;
        let set = self.set();
        let mut annotations = serde_json::Map::new();
        if revision::is_to_be_marked(set, &snapshot.children, &snapshot.target) {
            annotations.insert(ds_annotation::REVISION_HASH_VERSION.into(), "v2".into());
        }
        if let Some(value) =
            roles.and_then(|roles| MaxUnavailable::update(set, roles, &snapshot.children))
        {
            annotations.insert(ds_annotation::MAX_UNAVAILABLE.into(), value.into());
        }
        if annotations.is_empty() {
            return None;
        }
        let body = json!({"metadata": {"annotations": annotations}});
        let intent = Intent::patch_unchanged(Kind::DisaggregatedSet, &set.meta, body);
        self.push(Step::new(Why::SetUnmarked, intent));
        Some(self.plan.steps.len() - 1)
    }

    /// Creates and deletes scalers. Returns `false` while a new scaler has yet to reach the cache.
    fn reconcile_scalers(&mut self, scalers: &Scalers) -> bool {
        if is_paused(self.snapshot) {
            return true;
        }
        for scaler in scalers.obsolete() {
            let step = self.remove_scaler(scaler);
            self.push(step);
        }
        let mut is_settled = true;
        for (leaf, name) in scalers.missing(self.set()) {
            match self.snapshot.named_scalers.get(name.as_str()) {
                None => {
                    let step = self.create_scaler(&leaf, &name);
                    self.push(step);
                    is_settled = false;
                }
                Some(found) if scalers.obsolete().contains(found) => is_settled = false,
                Some(_) => self
                    .plan
                    .notices
                    .push(events::scaler_conflict(self.set(), &name)),
            }
        }
        is_settled
    }

    fn remove_scaler(&self, scaler: &RoleScaler) -> Step {
        let leaf = scalers::leaf_key(scaler);
        let intent = Intent::Delete {
            target: Target {
                kind: Kind::RoleScaler,
                key: scaler.key().clone(),
            },
            uid: scaler.meta.uid.clone(),
            resource_version: None,
            propagation: Propagation::Background,
        };
        let notice = events::scaler_deleted(self.set(), &scaler.key().name, &leaf);
        Step::new(Why::ScalerObsolete, intent).then(notice)
    }

    fn create_scaler(&self, leaf: &LeafKey, name: &str) -> Step {
        let (set, snapshot) = (self.set(), self.snapshot);
        let seed = scalers::seed(set, &snapshot.children, &snapshot.target.revision, leaf);
        let body =
            resources::role_scaler::role_scaler(set, &leaf.role, leaf.sub_role.as_deref(), seed);
        let intent = Intent::Create {
            target: Target {
                kind: Kind::RoleScaler,
                key: set.key().sibling(name),
            },
            body: Arc::new(body),
            accept: Accept::Controlled {
                by: controller(set),
                foreign: events::foreign_scaler(set, name),
            },
            claim: false,
        };
        Step::new(Why::ScalerMissing, intent)
            .then(events::scaler_created(set, name, leaf))
            .or_else(events::scaler_not_created(set, name))
            .if_failed(IfFailed::Report)
    }

    /// Reports that `other` has the name of a child that must be created.
    fn is_blocked_by(&mut self, other: &Lws) {
        let set = self.set();
        let message = if other.meta.is_controlled_by(&set.meta.uid) {
            events::unlabelled_child(&other.key().name)
        } else {
            events::foreign_child(set, &other.key().name)
        };
        let notice = events::child_conflict(set, message.clone());
        self.plan.notices.push(notice);
        self.plan.errors.push(PlanError {
            message,
            retry_after: Some(FOREIGN_WAIT),
        });
    }
}

fn controller(set: &Ds) -> Expected {
    Expected {
        kind: Kind::DisaggregatedSet.name(),
        name: set.key().name.to_string(),
        uid: set.meta.uid.clone(),
    }
}

/// Builds the deletion of a child. A drained child must be unchanged, because a stale cache may
/// show 0 replicas although a rollback has scaled it up again.
fn delete(child: &Child, why: Why, notice: Notice) -> Step {
    let is_drained = why == Why::RevisionDrained;
    let intent = Intent::Delete {
        target: Target {
            kind: Kind::LeaderWorkerSet,
            key: child.lws.key().clone(),
        },
        uid: child.lws.meta.uid.clone(),
        resource_version: is_drained.then(|| child.lws.meta.resource_version.clone()),
        // Foreground deletion stops all pods concurrently. With background deletion, the workers
        // are collected only after their leader has finished its requests and exited.
        propagation: if child.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel {
            Propagation::Foreground
        } else {
            Propagation::Background
        },
    };
    Step::new(why, intent).then(notice)
}
