//! DisaggregatedSet invariants that are checked for every plan, against its snapshot.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_core::controllers::disaggregatedset::Snapshot;
use lws_core::controllers::disaggregatedset::children::Child;
use lws_core::plan::{Intent, Reason, Step, Subresource};
use serde_json::{Value, json};

use super::{budget, read};
use crate::apiserver::str_at;
use crate::invariants::{Invariant, Violation, violated};

/// Checks planned steps, including status writes.
pub fn check_decision(observed: &Snapshot, steps: &[Step], at: Timestamp) -> Result<(), Violation> {
    if observed.ds.meta.is_terminating() && !steps.is_empty() {
        return Err(violated(
            Invariant::NoCreateWhileTerminating,
            "the plan writes for a terminating DisaggregatedSet",
        ));
    }
    // Adoption changes only owner references, which the commit check verifies.
    let is_adoption =
        |step: &Step| matches!(step.reason, Reason::OwnerCheck | Reason::OrphanAdopted);
    if !steps.is_empty() && steps.iter().all(is_adoption) {
        return Ok(());
    }
    stays_in_slice(observed, steps)?;
    resolved(observed, steps)?;
    let slices = u32::try_from(observed.ds.spec.slices()).unwrap_or_default();
    for slice in 0..slices {
        let of_slice = SlicePlan::new(observed, slice, steps);
        if read::is_rolling(observed, slice) {
            of_slice.check_rollout_step(at)?;
        } else {
            of_slice.check_scaling()?;
        }
    }
    let mut status = steps
        .iter()
        .filter(|step| step.reason != Reason::OwnerCheck)
        .filter_map(status_of_set);
    status.try_for_each(|body| check_status(observed, body))
}

fn replicas(step: &Step) -> Option<i64> {
    match &step.intent {
        Intent::Patch { body, .. } => body.pointer("/spec/replicas")?.as_i64(),
        _ => None,
    }
}

fn child_of<'a>(observed: &'a Snapshot, step: &Step) -> Option<&'a Child> {
    let name = &step.intent.target().key.name;
    observed
        .children
        .list
        .iter()
        .find(|child| child.name() == name)
}

/// Checks that a slice's steps affect only its children and that only surplus slices are removed.
fn stays_in_slice(observed: &Snapshot, steps: &[Step]) -> Result<(), Violation> {
    let slices = u32::try_from(observed.ds.spec.slices()).unwrap_or_default();
    for step in steps {
        let Some(child) = child_of(observed, step) else {
            continue;
        };
        let is_removed = step.reason == Reason::SliceRemoved;
        let is_foreign = step.batch > 0 && step.batch != child.slice + 1;
        if is_foreign || is_removed != (child.slice >= slices) {
            let name = child.name();
            return Err(violated(
                Invariant::SliceIsolation,
                format!("{:?} of {name}, slices {slices}", step.reason),
            ));
        }
    }
    Ok(())
}

/// Checks that no child changes while a role's desired replicas are unknown.
fn resolved(observed: &Snapshot, steps: &[Step]) -> Result<(), Violation> {
    let mut roles = observed.ds.spec.roles.iter();
    let is_open = roles.any(|role| read::desired(observed, role).is_none());
    let changes = |step: &&Step| {
        matches!(
            step.reason,
            Reason::ChildMissing | Reason::ChildRolled | Reason::RevisionDrained
        ) || replicas(step).is_some()
    };
    match steps.iter().find(changes).filter(|_| is_open) {
        Some(step) => Err(violated(
            Invariant::RoleReplicas,
            format!("{:?} while desired replicas are unknown", step.reason),
        )),
        None => Ok(()),
    }
}

/// The planned steps of one slice.
struct SlicePlan<'a> {
    seen: &'a Snapshot,
    slice: u32,
    steps: Vec<&'a Step>,
}

impl<'a> SlicePlan<'a> {
    fn new(observed: &'a Snapshot, slice: u32, steps: &'a [Step]) -> Self {
        let steps = steps.iter().filter(|step| step.batch == slice + 1);
        Self {
            seen: observed,
            slice,
            steps: steps.collect(),
        }
    }

    /// Returns the new replicas, by child name.
    fn changes(&self) -> BTreeMap<&'a str, (&'a Child, i64)> {
        let changed = self.steps.iter().filter_map(|step| {
            let child = child_of(self.seen, step)?;
            Some((&**child.name(), (child, replicas(step)?)))
        });
        changed.collect()
    }

    /// Checks that outside a rollout, children are scaled directly to their desired replicas.
    fn check_scaling(&self) -> Result<(), Violation> {
        for (name, (child, groups)) in self.changes() {
            let mut roles = self.seen.ds.spec.roles.iter();
            let role = roles.find(|role| role.name == child.role());
            let desired = role.and_then(|role| read::desired(self.seen, role));
            let has_sub_roles =
                role.is_some_and(|role| role.has_sub_roles()) || child.has_sub_role_state();
            if !has_sub_roles && desired != Some(groups) {
                return Err(violated(
                    Invariant::RoleReplicas,
                    format!("{name} gets {groups} groups of {desired:?}"),
                ));
            }
        }
        Ok(())
    }

    /// Checks a rollout step.
    fn check_rollout_step(&self, at: Timestamp) -> Result<(), Violation> {
        self.starts_empty()?;
        self.check_cleanup()?;
        let changes = self.changes();
        if changes.is_empty() {
            return Ok(());
        }
        let Some(slice) = read::slice(self.seen, self.slice, at) else {
            return self.check_unmodeled_slice(&changes);
        };
        let of = |revision: &budget::Revision, role: usize| {
            let row = slice.rows.get(role).map(|row| row.name.as_str());
            let mut of_revision = changes.values();
            let changed = of_revision
                .find(|(child, _)| child.revision() == revision.name && Some(child.role()) == row);
            let has = revision.spec.get(role).copied().unwrap_or(0);
            changed.map_or(has, |(_, groups)| *groups)
        };
        let next = |revision: &budget::Revision| -> Vec<i64> {
            (0..slice.rows.len())
                .map(|role| of(revision, role))
                .collect()
        };
        let changed = slice.old.iter().enumerate();
        let changed: Vec<usize> = changed
            .filter(|(_, old)| next(old) != old.spec)
            .map(|(index, _)| index)
            .collect();
        if changed.len() > 1 {
            return Err(violated(
                Invariant::RolesAdvanceTogether,
                "more than one old revision changes",
            ));
        }
        let active = changed.first().copied();
        let old = active.and_then(|index| slice.old.get(index));
        let left = old.map(next).unwrap_or_default();
        let rises = old.is_some_and(|old| left.iter().zip(&old.spec).any(|(to, from)| to > from));
        if rises {
            return Err(violated(
                Invariant::RolesAdvanceTogether,
                format!("an old revision grows: {slice:?} → {left:?}"),
            ));
        }
        let grown = next(&slice.new);
        let step = budget::Step {
            active,
            left,
            grown,
        };
        slice.check(&step)
    }

    /// Checks that an incompletely observed slice is not scaled. Slices with sub-roles are exempt,
    /// because the oracle does not model them.
    fn check_unmodeled_slice(
        &self,
        changes: &BTreeMap<&str, (&Child, i64)>,
    ) -> Result<(), Violation> {
        let mut roles = self.seen.ds.spec.roles.iter();
        let mut children = self.seen.children.in_slice(self.slice);
        let has_sub_roles = roles.any(|role| role.has_sub_roles())
            || children.any(|child| child.has_sub_role_state());
        match changes.values().next() {
            Some((child, groups)) if !has_sub_roles => Err(violated(
                Invariant::RoleBudgets,
                format!(
                    "{} gets {groups} groups despite incomplete observations",
                    child.name()
                ),
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn starts_empty(&self) -> Result<(), Violation> {
        for step in &self.steps {
            if let Intent::Create { body, target, .. } = &step.intent
                && body.pointer("/spec/replicas") != Some(&json!(0))
            {
                let name = &target.key.name;
                return Err(violated(
                    Invariant::ChildCreation,
                    format!("{name} begins with groups in a rollout"),
                ));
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
            .seen
            .children
            .in_slice(self.slice)
            .filter(|child| child.revision() != self.seen.target.revision)
            .filter(|child| !child.is_terminating())
            .collect();
        let is_affected = |child: &&&Child| deleted.contains(&**child.name());
        for child in old.iter().filter(is_affected) {
            let of_revision = || {
                old.iter()
                    .filter(|other| other.revision() == child.revision())
            };
            if of_revision().any(|other| other.replicas() > 0 || !is_affected(&other)) {
                let name = child.name();
                return Err(violated(
                    Invariant::DrainBeforeDelete,
                    format!("{name} is deleted before its revision is drained"),
                ));
            }
        }
        let is_last = old.iter().all(|child| is_affected(&child));
        if is_last && !self.is_complete() {
            return Err(violated(
                Invariant::DrainBeforeDelete,
                "the last drained revision is deleted before the target is ready",
            ));
        }
        Ok(())
    }

    /// Returns whether all desired groups of the target revision are ready.
    fn is_complete(&self) -> bool {
        let target = &self.seen.target.revision;
        self.seen.ds.spec.roles.iter().all(|role| {
            let mut children = self.seen.children.in_slice(self.slice);
            let child = children.find(|child| {
                child.revision() == target && child.role() == role.name && !child.is_terminating()
            });
            let observed = child.and_then(|child| self.seen.observations.get(child.name()));
            let ready = observed
                .and_then(|observed| observed.as_ref().ok())
                .map(|observed| observed.committed());
            let desired = read::desired(self.seen, role).unwrap_or(0);
            desired == 0 || ready.is_some_and(|ready| i64::from(ready) >= desired)
        })
    }
}

fn status_of_set(step: &Step) -> Option<&Value> {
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
fn check_status(observed: &Snapshot, body: &Value) -> Result<(), Violation> {
    let reported = body
        .pointer("/status/roleStatuses")
        .and_then(Value::as_array);
    let reported: Vec<&Value> = reported.into_iter().flatten().collect();
    let slices = i64::from(observed.ds.spec.slices());
    let mut is_available = true;
    for role in observed
        .ds
        .spec
        .roles
        .iter()
        .filter(|role| !role.has_sub_roles())
    {
        let role_children = |part: fn(&Child) -> i32, revision: Option<&str>| -> i64 {
            let children = observed.children.list.iter();
            children
                .filter(|child| child.role() == role.name)
                .filter(|child| revision.is_none_or(|revision| child.revision() == revision))
                .map(|child| i64::from(part(child)))
                .sum()
        };
        let desired =
            read::desired(observed, role).map(|desired_replicas| desired_replicas * slices);
        let target = Some(observed.target.revision.as_str());
        let replicas = role_children(|child| child.lws.status.replicas, None);
        let ready = role_children(|child| child.lws.status.ready_replicas, None);
        let updated = role_children(|child| child.lws.status.updated_replicas, target);
        is_available &= [replicas, ready, updated]
            .iter()
            .all(|count| Some(*count) == desired);
        if observed.ds.spec.min_ready_seconds_for(role) > Some(0) {
            is_available &=
                role_children(|child| child.lws.status.available_replicas, None) == ready;
        }
        let entry = reported
            .iter()
            .find(|entry| str_at(entry, "/name") == Some(&role.name));
        let entry = entry.copied().unwrap_or(&Value::Null);
        let numbers = [
            ("desiredReplicas", desired.unwrap_or(0)),
            ("replicas", replicas),
            ("readyReplicas", ready),
            ("updatedReplicas", updated),
        ];
        for (name, number) in numbers {
            if entry[name].as_i64().unwrap_or(0) != number {
                return Err(violated(
                    Invariant::AccurateStatus,
                    format!(
                        "{name} of {} is reported as {}, expected {number}",
                        role.name, entry[name]
                    ),
                ));
            }
        }
    }
    let has_sub_roles = observed
        .ds
        .spec
        .roles
        .iter()
        .any(|role| role.has_sub_roles());
    let claims = is_condition_true(body, "Available");
    let child_fails = observed
        .children
        .list
        .iter()
        .flat_map(|child| &child.lws.status.conditions)
        .any(|condition| {
            matches!(&*condition.type_, "Stalled" | "ReplicaFailure") && condition.status == "True"
        });
    let is_overdue = body
        .pointer("/status/rolloutProgress/lastProgressTime")
        .is_some_and(Value::is_string)
        && is_condition_true(body, "Stalled");
    let blocks_helm = is_condition_true(body, "Reconciling") != is_condition_true(body, "Stalled");
    if claims && !is_available
        || !claims && !blocks_helm
        || claims == (is_condition_true(body, "Progressing") || is_overdue)
        || (is_available && !claims && !has_sub_roles && !child_fails)
    {
        return Err(violated(
            Invariant::AccurateStatus,
            format!("available: {is_available}, status: {body}"),
        ));
    }
    Ok(())
}

/// Returns whether a condition is True in an object or a patch.
pub fn is_condition_true(object: &Value, kind: &str) -> bool {
    let conditions = object
        .pointer("/status/conditions")
        .and_then(Value::as_array);
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == kind && condition["status"] == "True")
}
