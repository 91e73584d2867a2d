//! DisaggregatedSet invariants that are checked for every plan, against its snapshot.
//!
//! A plan is the list of writes ([`Step`]s) that one reconcile derives from a snapshot of the
//! cache. A child is the LeaderWorkerSet of one role, revision and slice (a copy of all roles). A
//! rollout scales up the *target* revision, which is that of the current spec, and *drains* (scales
//! down) the old ones.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_core::controllers::disaggregatedset::Snapshot;
use lws_core::controllers::disaggregatedset::children::Child;
use lws_core::plan::{Intent, Reason, Step, Subresource};
use serde_json::{Value, json};

use super::{budget, read};
use crate::actors::kubelet::is_condition_true;
use crate::invariants::objects::elements;
use crate::invariants::{Invariant, Violation};

/// Checks planned steps, including status writes.
pub fn check_decision(
    snapshot: &Snapshot,
    steps: &[Step],
    now: Timestamp,
) -> Result<(), Violation> {
    if snapshot.ds.meta.is_terminating() && !steps.is_empty() {
        return Invariant::NoCreateWhileTerminating
            .fail("the plan writes for a terminating DisaggregatedSet");
    }
    // Adoption changes only owner references, which `ds::commits` verifies.
    let is_adoption =
        |step: &Step| matches!(step.reason, Reason::OwnerCheck | Reason::OrphanAdopted);
    if !steps.is_empty() && steps.iter().all(is_adoption) {
        return Ok(());
    }
    check_slice_isolation(snapshot, steps)?;
    check_replicas_known(snapshot, steps)?;
    let slices = u32::try_from(snapshot.ds.spec.slices()).unwrap_or_default();
    for slice in 0..slices {
        let plan = SlicePlan::new(snapshot, slice, steps);
        if read::is_rolling(snapshot, slice) {
            plan.check_rollout_step(now)?;
        } else {
            plan.check_scaling()?;
        }
    }
    let mut status = steps
        .iter()
        .filter(|step| step.reason != Reason::OwnerCheck)
        .filter_map(status_patch);
    status.try_for_each(|body| check_status(snapshot, body))
}

fn replicas(step: &Step) -> Option<i64> {
    match &step.intent {
        Intent::Patch { body, .. } => body.pointer("/spec/replicas")?.as_i64(),
        _ => None,
    }
}

fn child_of<'a>(snapshot: &'a Snapshot, step: &Step) -> Option<&'a Child> {
    let name = &step.intent.target().key.name;
    let mut children = snapshot.children.list.iter();
    children.find(|child| child.name() == name)
}

/// Checks that a slice's steps affect only its children and that only surplus slices are removed.
fn check_slice_isolation(snapshot: &Snapshot, steps: &[Step]) -> Result<(), Violation> {
    let slices = u32::try_from(snapshot.ds.spec.slices()).unwrap_or_default();
    for step in steps {
        let Some(child) = child_of(snapshot, step) else {
            continue;
        };
        let is_removed = step.reason == Reason::SliceRemoved;
        // Steps are grouped into batches: 0 for the whole DisaggregatedSet, and `n + 1` for slice
        // `n`.
        let is_foreign = step.batch > 0 && step.batch != child.slice + 1;
        if is_foreign || is_removed != (child.slice >= slices) {
            let name = child.name();
            return Invariant::SliceIsolation
                .fail(format!("{:?} of {name}, slices {slices}", step.reason));
        }
    }
    Ok(())
}

/// Checks that no child changes while a role's desired replicas are unknown.
fn check_replicas_known(snapshot: &Snapshot, steps: &[Step]) -> Result<(), Violation> {
    let mut roles = snapshot.ds.spec.roles.iter();
    let is_unknown = roles.any(|role| read::desired(snapshot, role).is_none());
    let changes = |step: &&Step| {
        matches!(
            step.reason,
            Reason::ChildMissing | Reason::ChildRolled | Reason::RevisionDrained
        ) || replicas(step).is_some()
    };
    match steps.iter().find(changes).filter(|_| is_unknown) {
        Some(step) => Invariant::RoleReplicas.fail(format!(
            "{:?} while desired replicas are unknown",
            step.reason
        )),
        None => Ok(()),
    }
}

/// The planned steps of one slice.
struct SlicePlan<'a> {
    snapshot: &'a Snapshot,
    slice: u32,
    steps: Vec<&'a Step>,
}

impl<'a> SlicePlan<'a> {
    fn new(snapshot: &'a Snapshot, slice: u32, steps: &'a [Step]) -> Self {
        let steps = steps.iter().filter(|step| step.batch == slice + 1);
        Self {
            snapshot,
            slice,
            steps: steps.collect(),
        }
    }

    /// Returns the new replicas, by child name.
    fn changes(&self) -> BTreeMap<&'a str, (&'a Child, i64)> {
        let changed = self.steps.iter().filter_map(|step| {
            let child = child_of(self.snapshot, step)?;
            Some((&**child.name(), (child, replicas(step)?)))
        });
        changed.collect()
    }

    /// Checks that outside a rollout, children are scaled directly to their desired replicas.
    fn check_scaling(&self) -> Result<(), Violation> {
        for (name, (child, groups)) in self.changes() {
            let mut roles = self.snapshot.ds.spec.roles.iter();
            let role = roles.find(|role| role.name == child.role());
            let desired = role.and_then(|role| read::desired(self.snapshot, role));
            let has_sub_roles =
                role.is_some_and(|role| role.has_sub_roles()) || child.has_sub_role_state();
            if !has_sub_roles && desired != Some(groups) {
                return Invariant::RoleReplicas.fail(format!(
                    "{name} is scaled to {groups}, expected {desired:?}"
                ));
            }
        }
        Ok(())
    }

    /// Checks a rollout step.
    fn check_rollout_step(&self, now: Timestamp) -> Result<(), Violation> {
        self.check_starts_empty()?;
        self.check_cleanup()?;
        let changes = self.changes();
        if changes.is_empty() {
            return Ok(());
        }
        let Some(slice) = read::slice(self.snapshot, self.slice, now) else {
            return self.check_unmodeled_slice(&changes);
        };
        // Returns the replicas of each role of a revision after the plan.
        let next = |revision: &budget::Revision| -> Vec<i64> {
            let replicas = slice
                .roles
                .iter()
                .zip(&revision.spec)
                .map(|(role, current)| {
                    changes
                        .values()
                        .find(|(child, _)| {
                            child.revision() == revision.name && child.role() == role.name
                        })
                        .map_or(*current, |(_, groups)| *groups)
                });
            replicas.collect()
        };
        let changed = slice.old.iter().enumerate();
        let changed: Vec<usize> = changed
            .filter(|(_, old)| next(old) != old.spec)
            .map(|(index, _)| index)
            .collect();
        if changed.len() > 1 {
            return Invariant::RolesAdvanceTogether.fail("more than one old revision changes");
        }
        let active = changed.first().copied();
        let old = active.and_then(|index| slice.old.get(index));
        let remaining = old.map(next).unwrap_or_default();
        let rises =
            old.is_some_and(|old| remaining.iter().zip(&old.spec).any(|(to, from)| to > from));
        if rises {
            return Invariant::RolesAdvanceTogether
                .fail(format!("an old revision grows: {slice:?} → {remaining:?}"));
        }
        slice.check(&budget::Step {
            active,
            old_replicas: remaining,
            target_replicas: next(&slice.target),
        })
    }

    /// Checks that a slice is not scaled while the cache lacks some of its groups. Slices with
    /// sub-roles are exempt, because [`budget`] does not model them.
    fn check_unmodeled_slice(
        &self,
        changes: &BTreeMap<&str, (&Child, i64)>,
    ) -> Result<(), Violation> {
        let mut roles = self.snapshot.ds.spec.roles.iter();
        let mut children = self.snapshot.children.in_slice(self.slice);
        let has_sub_roles = roles.any(|role| role.has_sub_roles())
            || children.any(|child| child.has_sub_role_state());
        match changes.values().next() {
            Some((child, groups)) if !has_sub_roles => Invariant::RoleBudgets.fail(format!(
                "{} is scaled to {groups} although the cache is incomplete",
                child.name()
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn check_starts_empty(&self) -> Result<(), Violation> {
        for step in &self.steps {
            if let Intent::Create { body, target, .. } = &step.intent
                && body.pointer("/spec/replicas") != Some(&json!(0))
            {
                let name = &target.key.name;
                return Invariant::ChildCreation
                    .fail(format!("{name} is created with replicas during a rollout"));
            }
        }
        Ok(())
    }

    /// Checks that only fully drained revisions are deleted, the last one when the target is ready.
    fn check_cleanup(&self) -> Result<(), Violation> {
        let deleted: BTreeSet<&str> = self
            .steps
            .iter()
            .filter(|step| step.reason == Reason::RevisionDrained)
            .map(|step| &*step.intent.target().key.name)
            .collect();
        if deleted.is_empty() {
            return Ok(());
        }
        let old: Vec<&Child> = self
            .snapshot
            .children
            .in_slice(self.slice)
            .filter(|child| child.revision() != self.snapshot.target.revision)
            .filter(|child| !child.is_terminating())
            .collect();
        let is_deleted = |child: &&&Child| deleted.contains(&**child.name());
        for child in old.iter().filter(is_deleted) {
            let siblings = || {
                old.iter()
                    .filter(|other| other.revision() == child.revision())
            };
            if siblings().any(|other| other.replicas() > 0 || !is_deleted(&other)) {
                let name = child.name();
                return Invariant::DrainBeforeDelete
                    .fail(format!("{name} is deleted before its revision is drained"));
            }
        }
        let is_last = old.iter().all(|child| is_deleted(&child));
        if is_last && !self.is_complete() {
            return Invariant::DrainBeforeDelete
                .fail("the last drained revision is deleted before the target is ready");
        }
        Ok(())
    }

    /// Returns whether all desired groups of the target revision are ready.
    fn is_complete(&self) -> bool {
        let target = &self.snapshot.target.revision;
        self.snapshot.ds.spec.roles.iter().all(|role| {
            let mut children = self.snapshot.children.in_slice(self.slice);
            let child = children.find(|child| {
                child.revision() == target && child.role() == role.name && !child.is_terminating()
            });
            let observation = child.and_then(|child| self.snapshot.observations.get(child.name()));
            let ready = observation
                .and_then(|result| result.as_ref().ok())
                .map(|observation| observation.committed());
            let desired = read::desired(self.snapshot, role).unwrap_or(0);
            desired == 0 || ready.is_some_and(|ready| i64::from(ready) >= desired)
        })
    }
}

fn status_patch(step: &Step) -> Option<&Value> {
    match &step.intent {
        Intent::Patch {
            subresource: Subresource::Status,
            target,
            body,
            ..
        } if target.kind == lws_core::model::Kind::DisaggregatedSet => {
            // An empty patch only checks the resourceVersion.
            body.get("status").map(|_| body)
        }
        _ => None,
    }
}

/// Checks the status counts and conditions against the children in the snapshot.
fn check_status(snapshot: &Snapshot, body: &Value) -> Result<(), Violation> {
    let roles = &snapshot.ds.spec.roles;
    let slices = i64::from(snapshot.ds.spec.slices());
    let mut is_available = true;
    for role in roles.iter().filter(|role| !role.has_sub_roles()) {
        let sum = |field: fn(&Child) -> i32, revision: Option<&str>| -> i64 {
            let children = snapshot.children.list.iter();
            children
                .filter(|child| child.role() == role.name)
                .filter(|child| revision.is_none_or(|revision| child.revision() == revision))
                .map(|child| i64::from(field(child)))
                .sum()
        };
        let desired =
            read::desired(snapshot, role).map(|desired_replicas| desired_replicas * slices);
        let target = Some(snapshot.target.revision.as_str());
        let replicas = sum(|child| child.lws.status.replicas, None);
        let ready = sum(|child| child.lws.status.ready_replicas, None);
        let updated = sum(|child| child.lws.status.updated_replicas, target);
        is_available &= [replicas, ready, updated]
            .iter()
            .all(|count| Some(*count) == desired);
        if snapshot.ds.spec.min_ready_seconds_for(role) > Some(0) {
            is_available &= sum(|child| child.lws.status.available_replicas, None) == ready;
        }
        let entry = elements(&body["status"]["roleStatuses"])
            .find(|entry| entry["name"] == role.name)
            .unwrap_or(&Value::Null);
        let numbers = [
            ("desiredReplicas", desired.unwrap_or(0)),
            ("replicas", replicas),
            ("readyReplicas", ready),
            ("updatedReplicas", updated),
        ];
        for (name, number) in numbers {
            if entry[name].as_i64().unwrap_or(0) != number {
                return Invariant::AccurateStatus.fail(format!(
                    "{name} of {} is reported as {}, expected {number}",
                    role.name, entry[name]
                ));
            }
        }
    }
    let has_sub_roles = roles.iter().any(|role| role.has_sub_roles());
    let reports_available = is_condition_true(body, "Available");
    let child_fails = snapshot
        .children
        .list
        .iter()
        .flat_map(|child| &child.lws.status.conditions)
        .any(|condition| {
            matches!(&*condition.type_, "Stalled" | "ReplicaFailure") && condition.status == "True"
        });
    let is_overdue = body["status"]["rolloutProgress"]["lastProgressTime"].is_string()
        && is_condition_true(body, "Stalled");
    // Helm and Flux treat a resource as ready unless it is either Reconciling or Stalled.
    let is_pending_for_helm =
        is_condition_true(body, "Reconciling") != is_condition_true(body, "Stalled");
    if reports_available && !is_available
        || !reports_available && !is_pending_for_helm
        || reports_available == (is_condition_true(body, "Progressing") || is_overdue)
        || (is_available && !reports_available && !has_sub_roles && !child_fails)
    {
        return Invariant::AccurateStatus
            .fail(format!("available: {is_available}, status: {body}"));
    }
    Ok(())
}
