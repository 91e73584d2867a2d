//! The properties that are checked for every plan of a DisaggregatedSet, against its snapshot.
//!
//! The properties of the replica counts in a rollout are in [`properties`].

use std::collections::BTreeMap;

use jiff::Timestamp;
use lws_api::disaggregatedset::Role;
use lws_api::names::ds_label;
use lws_disaggregatedset::DsSnapshot;
use lws_disaggregatedset::children::DsChild;
use lws_model::Kind;
use lws_plan::events::Event;
use lws_plan::{Intent, Reason, Step, Subresource};
use serde_json::Value;

use super::{properties, read, stopped};
use crate::actors::kubelet::is_condition_true;
use crate::invariants::objects::elements;
use crate::invariants::{Invariant, Violation};

/// Checks planned steps, including status writes. `events` are those that the plan emits.
///
/// # Errors
/// The first violated property.
pub fn check_decision(
    snapshot: &DsSnapshot,
    steps: &[Step],
    events: &[Event],
    now: Timestamp,
) -> Result<(), Violation> {
    nothing_is_written_while_terminating(snapshot, steps)?;
    // Adoption changes only owner references, which `ds::commits` verifies.
    let is_adoption =
        |step: &Step| matches!(step.reason, Reason::OwnerCheck | Reason::OrphanAdopted);
    if steps.iter().all(is_adoption) {
        return Ok(());
    }
    slices_are_independent(snapshot, steps)?;
    children_wait_for_missing_scalers(snapshot, steps)?;
    for slice in 0..slices(snapshot) {
        let plan = SlicePlan::new(snapshot, slice, steps);
        if read::is_rolling(snapshot, slice) {
            plan.new_children_start_empty()?;
            plan.revisions_are_retired_before_deletion()?;
            plan.last_old_revision_stays_until_the_new_one_is_ready()?;
            plan.rollout_step_satisfies_its_properties(events, now)?;
        } else {
            plan.roles_scale_directly()?;
        }
    }
    for body in steps.iter().filter_map(status_patch) {
        status_counts_the_groups_of_each_role(snapshot, body)?;
        available_means_that_all_groups_are_updated_and_ready(snapshot, body)?;
        conditions_agree(body)?;
    }
    Ok(())
}

/// A DisaggregatedSet that is being deleted causes no writes, except to keep its claims.
fn nothing_is_written_while_terminating(
    snapshot: &DsSnapshot,
    steps: &[Step],
) -> Result<(), Violation> {
    if snapshot.ds.meta.is_terminating()
        && steps
            .iter()
            .any(|it| it.reason != lws_plan::Reason::ClaimDiffers)
    {
        return Invariant::NoCreateWhileTerminating
            .fail("the plan writes for a terminating DisaggregatedSet");
    }
    Ok(())
}

/// The steps of a slice affect only its own children, and only surplus slices are removed.
fn slices_are_independent(snapshot: &DsSnapshot, steps: &[Step]) -> Result<(), Violation> {
    let slices = slices(snapshot);
    for step in steps {
        let Some(child) = child_of(snapshot, step) else {
            continue;
        };
        let is_foreign = slice_of(step).is_some_and(|slice| slice != child.slice);
        let is_removed = step.reason == Reason::SliceRemoved;
        if is_foreign || is_removed != (child.slice >= slices) {
            let name = child.name();
            return Invariant::SliceIsolation
                .fail(format!("{:?} of {name}, slices {slices}", step.reason));
        }
    }
    Ok(())
}

/// No child is created, scaled or retired while a role's scaler is missing.
fn children_wait_for_missing_scalers(
    snapshot: &DsSnapshot,
    steps: &[Step],
) -> Result<(), Violation> {
    let roles = &snapshot.ds.spec.roles;
    if roles
        .iter()
        .all(|role| read::desired(snapshot, role).is_some())
    {
        return Ok(());
    }
    for step in steps {
        let reason = step.reason;
        let is_rollout = matches!(
            reason,
            Reason::ChildMissing | Reason::ChildRolled | Reason::RevisionRetired
        );
        if is_rollout || patched_replicas(step).is_some() {
            return Invariant::RoleReplicas
                .fail(format!("{reason:?} while desired replicas are unknown"));
        }
    }
    Ok(())
}

/// The planned steps of one slice.
struct SlicePlan<'a> {
    snapshot: &'a DsSnapshot,
    slice: u32,
    steps: Vec<&'a Step>,
}

impl<'a> SlicePlan<'a> {
    fn new(snapshot: &'a DsSnapshot, slice: u32, steps: &'a [Step]) -> Self {
        let steps = steps.iter().filter(|step| slice_of(step) == Some(slice));
        Self {
            snapshot,
            slice,
            steps: steps.collect(),
        }
    }

    /// Outside a rollout, a role is scaled to its desired replicas in one step.
    fn roles_scale_directly(&self) -> Result<(), Violation> {
        for (child, replicas) in self.scaled() {
            let roles = &self.snapshot.ds.spec.roles;
            let role = roles.iter().find(|role| role.name == child.role());
            // Groups are relabeled before a role with sub-roles shrinks, which takes several steps.
            if role.is_some_and(Role::has_sub_roles) || child.has_sub_role_state() {
                continue;
            }
            let desired = role.and_then(|role| read::desired(self.snapshot, role));
            if desired != Some(replicas) {
                let name = child.name();
                return Invariant::RoleReplicas.fail(format!(
                    "{name} is scaled to {replicas}, expected {desired:?}"
                ));
            }
        }
        Ok(())
    }

    /// A rollout creates its children with 0 replicas, so all growth is subject to the limits.
    fn new_children_start_empty(&self) -> Result<(), Violation> {
        for step in &self.steps {
            if let Intent::Create { body, target, .. } = &step.intent
                && body["spec"]["replicas"] != 0
                && body["metadata"]["labels"][ds_label::REVISION] == self.snapshot.target.revision
            {
                let name = &target.key.name;
                return Invariant::ChildCreation
                    .fail(format!("{name} is created with replicas during a rollout"));
            }
        }
        Ok(())
    }

    /// The children of an old revision are deleted together, once all have 0 replicas.
    fn revisions_are_retired_before_deletion(&self) -> Result<(), Violation> {
        for child in self.old_children().filter(|child| self.deletes(child)) {
            let is_retired = self
                .old_children()
                .filter(|other| other.revision() == child.revision())
                .all(|other| other.replicas() == 0 && self.deletes(other));
            if !is_retired {
                let name = child.name();
                return Invariant::RetireBeforeDelete
                    .fail(format!("{name} is deleted before its revision is retired"));
            }
        }
        Ok(())
    }

    /// A rollout ends, by deleting the last old children, only when all new groups are ready.
    fn last_old_revision_stays_until_the_new_one_is_ready(&self) -> Result<(), Violation> {
        if !self.old_children().all(|child| self.deletes(child)) {
            return Ok(());
        }
        for role in &self.snapshot.ds.spec.roles {
            let ready = read::children(self.snapshot, self.slice)
                .find(|child| child.role() == role.name && !read::is_old(self.snapshot, child))
                .and_then(|child| read::observation(self.snapshot, child))
                .map_or(0, |observation| observation.committed(|_| false));
            if i64::from(ready) < read::desired(self.snapshot, role).unwrap_or(0) {
                let name = &role.name;
                return Invariant::RetireBeforeDelete.fail(format!(
                    "the last old revision is deleted before {name} is ready"
                ));
            }
        }
        Ok(())
    }

    /// A rollout changes replicas only when it knows which groups are ready, and then keeps the
    /// [`properties`].
    ///
    /// Slices with sub-roles are skipped, because one of their steps takes several reconciles. The
    /// suite `limits` checks them against the stored pods.
    fn rollout_step_satisfies_its_properties(
        &self,
        events: &[Event],
        now: Timestamp,
    ) -> Result<(), Violation> {
        let replicas: BTreeMap<&str, i64> = self
            .scaled()
            .map(|(child, replicas)| (&**child.name(), replicas))
            .collect();
        if replicas.is_empty() || self.has_sub_roles() {
            return Ok(());
        }
        match read::rollout_step(self.snapshot, self.slice, &replicas, events, now) {
            Some(step) if self.is_stopped() => {
                let desired = |name: &str| {
                    let roles = &self.snapshot.ds.spec.roles;
                    read::desired(self.snapshot, roles.iter().find(|role| role.name == name)?)
                };
                stopped::check(&step, desired)
            }
            Some(step) if read::is_paused(self.snapshot) && step.running().next().is_some() => {
                Invariant::RoleLimits.fail(format!("a paused rollout continues: {step:?}"))
            }
            Some(step) => properties::check(&step),
            None => Invariant::RoleLimits.fail(format!(
                "scaling to {replicas:?} although the cache is incomplete"
            )),
        }
    }

    /// Returns whether the plan only scales the slice, because its rollout is stopped.
    fn is_stopped(&self) -> bool {
        let is_step = |step: &&Step| step.reason == Reason::ChildRolled;
        read::may_stop(self.snapshot) && !self.steps.iter().any(is_step)
    }

    /// Lists the children that the plan scales, with their new replicas.
    fn scaled(&self) -> impl Iterator<Item = (&'a DsChild, i64)> {
        self.steps
            .iter()
            .filter_map(|step| child_of(self.snapshot, step).zip(patched_replicas(step)))
    }

    fn old_children(&self) -> impl Iterator<Item = &'a DsChild> {
        read::children(self.snapshot, self.slice).filter(|child| read::is_old(self.snapshot, child))
    }

    fn deletes(&self, child: &DsChild) -> bool {
        self.steps.iter().any(|step| {
            step.reason == Reason::RevisionRetired && step.intent.target().key.name == *child.name()
        })
    }

    fn has_sub_roles(&self) -> bool {
        self.snapshot.ds.spec.roles.iter().any(Role::has_sub_roles)
            || read::children(self.snapshot, self.slice).any(DsChild::has_sub_role_state)
    }
}

/// The status of a role without sub-roles adds up its children over all slices.
fn status_counts_the_groups_of_each_role(
    snapshot: &DsSnapshot,
    body: &Value,
) -> Result<(), Violation> {
    for role in roles_without_sub_roles(snapshot) {
        let totals = RoleTotals::new(snapshot, role);
        let entry = elements(&body["status"]["roleStatuses"])
            .find(|entry| entry["name"] == role.name)
            .unwrap_or(&Value::Null);
        for (field, expected) in [
            ("desiredReplicas", totals.desired.unwrap_or(0)),
            ("replicas", totals.replicas),
            ("readyReplicas", totals.ready),
            ("updatedReplicas", totals.updated),
        ] {
            if entry[field].as_i64().unwrap_or(0) != expected {
                return Invariant::AccurateStatus.fail(format!(
                    "{field} of {} is reported as {}, expected {expected}",
                    role.name, entry[field]
                ));
            }
        }
    }
    Ok(())
}

/// `Available` is true exactly if every role has its desired groups and no others, all of them are
/// updated and available, and no child reports a failure.
fn available_means_that_all_groups_are_updated_and_ready(
    snapshot: &DsSnapshot,
    body: &Value,
) -> Result<(), Violation> {
    let unfinished = roles_without_sub_roles(snapshot)
        .find(|role| !RoleTotals::new(snapshot, role).is_finished());
    if is_condition_true(body, "Available") {
        return match unfinished {
            Some(role) => {
                Invariant::AccurateStatus.fail(format!("Available before {} is: {body}", role.name))
            }
            None => Ok(()),
        };
    }
    let has_sub_roles = snapshot.ds.spec.roles.iter().any(Role::has_sub_roles);
    // With a stale pod cache, an old child still reports a ready group after its last replica.
    let is_unsettled = |child: &DsChild| {
        is_failing(child) || (read::is_old(snapshot, child) && child.lws.status.ready_replicas > 0)
    };
    if unfinished.is_none() && !has_sub_roles && !snapshot.children.list.iter().any(is_unsettled) {
        return Invariant::AccurateStatus.fail(format!("not Available, but all roles are: {body}"));
    }
    Ok(())
}

/// A DisaggregatedSet is either `Available` or else `Progressing`, until its deadline passes.
/// Unless it is `Available`, it is also either `Reconciling` or `Stalled`, or Helm and Flux would
/// treat it as ready.
fn conditions_agree(body: &Value) -> Result<(), Violation> {
    let is_true = |condition| is_condition_true(body, condition);
    let is_overdue =
        is_true("Stalled") && body["status"]["rolloutProgress"]["lastProgressTime"].is_string();
    if is_true("Available") == (is_true("Progressing") || is_overdue) {
        return Invariant::AccurateStatus
            .fail(format!("Available contradicts Progressing: {body}"));
    }
    if !is_true("Available") && is_true("Reconciling") == is_true("Stalled") {
        return Invariant::AccurateStatus.fail(format!("Reconciling contradicts Stalled: {body}"));
    }
    Ok(())
}

/// The groups that the children of a role report, over all slices and revisions.
#[derive(Default)]
struct RoleTotals {
    /// `None` while the role's scaler is missing.
    desired: Option<i64>,
    replicas: i64,
    ready: i64,
    /// Groups that have been ready for `minReadySeconds`.
    available: i64,
    updated: i64,
}

impl RoleTotals {
    fn new(snapshot: &DsSnapshot, role: &Role) -> Self {
        let spec = &snapshot.ds.spec;
        let mut totals = Self {
            desired: read::desired(snapshot, role).map(|groups| groups * i64::from(spec.slices())),
            ..Self::default()
        };
        let children = &snapshot.children.list;
        for child in children.iter().filter(|child| child.role() == role.name) {
            let status = &child.lws.status;
            totals.replicas += i64::from(status.replicas);
            totals.ready += i64::from(status.ready_replicas);
            totals.available += i64::from(if spec.min_ready_seconds_for(role) > Some(0) {
                status.available_replicas
            } else {
                status.ready_replicas
            });
            if !read::is_old(snapshot, child) {
                totals.updated += i64::from(status.updated_replicas);
            }
        }
        totals
    }

    fn is_finished(&self) -> bool {
        [self.replicas, self.ready, self.available, self.updated]
            .into_iter()
            .all(|groups| Some(groups) == self.desired)
    }
}

fn is_failing(child: &DsChild) -> bool {
    child.lws.status.conditions.iter().any(|condition| {
        matches!(&*condition.type_, "Stalled" | "ReplicaFailure") && condition.status == "True"
    })
}

fn roles_without_sub_roles(snapshot: &DsSnapshot) -> impl Iterator<Item = &Role> {
    snapshot
        .ds
        .spec
        .roles
        .iter()
        .filter(|role| !role.has_sub_roles())
}

fn slices(snapshot: &DsSnapshot) -> u32 {
    u32::try_from(snapshot.ds.spec.slices()).unwrap_or_default()
}

/// Returns the slice of a step, or `None` if it concerns the whole DisaggregatedSet.
fn slice_of(step: &Step) -> Option<u32> {
    step.batch.checked_sub(1)
}

fn child_of<'a>(snapshot: &'a DsSnapshot, step: &Step) -> Option<&'a DsChild> {
    // A Service has the name of its child.
    if step.intent.target().kind == Kind::Service {
        return None;
    }
    let name = &step.intent.target().key.name;
    snapshot
        .children
        .list
        .iter()
        .find(|child| child.name() == name)
}

fn patched_replicas(step: &Step) -> Option<i64> {
    match &step.intent {
        Intent::Patch { body, .. } => body.pointer("/spec/replicas")?.as_i64(),
        _ => None,
    }
}

/// Returns the body of a step that writes the status of the DisaggregatedSet.
fn status_patch(step: &Step) -> Option<&Value> {
    match &step.intent {
        // An empty patch only checks the resourceVersion, and node failures have their own patch.
        Intent::Patch {
            subresource: Subresource::Status,
            target,
            body,
            ..
        } if target.kind == Kind::DisaggregatedSet
            && !matches!(step.reason, Reason::OwnerCheck | Reason::NodeFailuresDiffer)
            && body.get("status").is_some() =>
        {
            Some(body)
        }
        _ => None,
    }
}
