//! What is to be written for a DisaggregatedSet, in the order of REC-1 … REC-7.
//!
//! Decides from one snapshot; what each slice needs is the business of [`executor`], and the status follows in `report`. Nothing that the set does not
//! control is written to, and every child is patched at most once in a pass, since each patch names the version that was read.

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
use crate::model::{Ds, Kind, Lws, Meta, RoleScaler, Target};
use crate::plan::events::Notice;
use crate::plan::ownership::Expected;
use crate::plan::{Accept, IfFailed, Intent, Plan, PlanError, Propagation, Step, Subresource, Why};
use crate::resources;

/// WCH-3: when to look again while something is unfinished.
const UNFINISHED_WAIT: Duration = Duration::from_secs(1);
/// OWS-3: when something foreign stands in the way.
const FOREIGN_WAIT: Duration = Duration::from_secs(30);

/// A plan, and what the status is made from afterwards.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetPlan {
    /// What is to be done.
    pub plan: Plan,
    /// Slices in which a rollout can do nothing now (ROL-11).
    pub blocked: Vec<u32>,
    /// What `report` goes by; `None` if the pass ends without a status.
    pub(super) basis: Option<Basis>,
    /// SLC-5: the children without slice to remember as told of, where others were.
    pub left_alone: Option<Vec<Arc<str>>>,
}

/// What `report` goes by.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Basis {
    /// How many groups each role shall have.
    pub wanted: Vec<Wanted>,
    /// The scalers that drive roles.
    pub scalers: Scalers,
    /// Position of the step that writes the set itself, after which its version is another one.
    pub set_step: Option<usize>,
    /// Scalers are being created. The status waits for them, unless that fails.
    pub awaits_scalers: bool,
    /// The recorded rejection of the target revision.
    pub rejection: Option<String>,
    /// The reason why the existing children of a slice cannot be planned.
    pub invalid_children: Option<String>,
}

/// REC-1 … REC-7.
pub fn plan(snapshot: &Snapshot, now: Timestamp) -> SetPlan {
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
        // REC-6.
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

/// Returns whether the spec of the set, of a child or of a scaler lost a field in decoding.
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

    /// SLC-5: once, and again when other children are meant.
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

    /// RDY-2: whatever depends on those groups waits.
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

    /// REV-7 step 2: the children say what they stand for before anything else is done, so that the takeover outlives them.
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

    /// SLC-3.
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

    /// Updates the set's own annotations in one patch, and returns the index of that step.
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
        let intent = Intent::Patch {
            target: target_of(Kind::DisaggregatedSet, &set.meta),
            uid: set.meta.uid.clone(),
            resource_version: Some(set.meta.resource_version.clone()),
            subresource: Subresource::None,
            body,
        };
        self.push(Step::new(Why::SetUnmarked, intent));
        Some(self.plan.steps.len() - 1)
    }

    /// SCL-3 … SCL-6. Whether the targets may be read from the scalers: one that is only just made is looked at first.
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
        let (role, sub_role) = scaler.drives();
        let leaf = LeafKey {
            role: role.into(),
            sub_role: (!sub_role.is_empty()).then(|| sub_role.into()),
        };
        let intent = Intent::Delete {
            target: target_of(Kind::RoleScaler, &scaler.meta),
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

    /// OWS-3.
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

fn target_of(kind: Kind, meta: &Meta) -> Target {
    Target {
        kind,
        key: meta.key.clone(),
    }
}

/// OWS-5. A drained child goes only as it was seen: after a start the first list may be older than the groups that it was given since.
fn delete(child: &Child, why: Why, notice: Notice) -> Step {
    let is_drained = why == Why::RevisionDrained;
    let intent = Intent::Delete {
        target: target_of(Kind::LeaderWorkerSet, &child.lws.meta),
        uid: child.lws.meta.uid.clone(),
        resource_version: is_drained.then(|| child.lws.meta.resource_version.clone()),
        // Foreground deletion cascades to all pods at once. In the background, the workers are
        // collected only after their leader has finished its requests and is gone.
        propagation: if child.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel {
            Propagation::Foreground
        } else {
            Propagation::Background
        },
    };
    Step::new(why, intent).then(notice)
}
