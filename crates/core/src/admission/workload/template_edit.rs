//! Keeps changes to the pod templates of our own objects within the rollout limits.
//!
//! The StatefulSet controller knows nothing about groups. After an edit of the templates, it would
//! delete leaders regardless of their workers, and a worker of every group at the same time.
//!
//! | The update changes the template of | By the controller | By another client |
//! |---|---|---|
//! | A leader StatefulSet | Undone, unless intended | The partition is raised |
//! | A leader Deployment | Undone, unless intended | Allowed: the Deployment counts whole groups |
//! | A worker StatefulSet | Undone, unless intended | Denied |
//! | A LeaderWorkerSet or DisaggregatedSet | Undone | Allowed: it starts a rollout |
//!
//! The controller changes a template without intending to if another mutating webhook rewrites its
//! request. Such a webhook can run before or after ours, so mutation asks to be reinvoked, and
//! validation checks the final object. The same happens to the garbage collector when it orphans a
//! child, so that change is undone too.
//!
//! The update strategy of the leaders enforces the limits, so only the controller may loosen it,
//! and a new template is denied if the strategy that it would be stored with does not pace it.

use json_patch::jsonptr::Pointer;
use json_patch::{AddOperation, Patch, PatchOperation, RemoveOperation};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{GROUP_READY, annotation, ds_annotation, ds_label, label};
use serde_json::{Value, json};

use crate::admission::object::{controller_name, decode_stored, is_terminating};
use crate::admission::requester;
use crate::model::Kind;
use crate::model::json::{list_at, raw};
use crate::model::state::Annotated as _;
use crate::model::state::compute_domain::is_per_group;
use crate::resources::revision::{revision_data, with_compute_domains};
use crate::revision::normalize;

const TEMPLATE: &str = "/spec/template";
pub(in crate::admission) const LWS_TEMPLATES: [&str; 2] = [
    "/spec/leaderWorkerTemplate/leaderTemplate",
    "/spec/leaderWorkerTemplate/workerTemplate",
];
const DS_ROLES: &str = "/spec/roles";
const READINESS_GATES: &str = "/spec/template/spec/readinessGates";
const DEPLOYMENT_STRATEGY: &str = "/spec/strategy";
const STS_STRATEGY: &str = "/spec/updateStrategy";
const STS_STRATEGY_TYPE: &str = "/spec/updateStrategy/type";
const ROLLING_UPDATE: &str = "/spec/updateStrategy/rollingUpdate";

/// An update of a StatefulSet, a Deployment or a set.
#[derive(Clone, Copy, Debug)]
pub struct ObjectUpdate<'a> {
    /// The object as the admission plugins so far have left it.
    pub new: &'a Value,
    /// The stored object.
    pub old: &'a Value,
    /// The [verified](requester::field_manager) field manager of the request, which is empty
    /// if it names none.
    pub field_manager: &'a str,
}

impl ObjectUpdate<'_> {
    /// Returns the patch for a StatefulSet or Deployment, or `None` if nothing changes.
    pub fn mutate_workload(self) -> Option<Patch> {
        let mut operations = Vec::new();
        if !self.changes(TEMPLATE) {
            operations.extend(self.keep_strategy());
        } else if self.intends_template() {
            operations.extend(self.pace_edit());
        } else {
            operations.push(self.undo(TEMPLATE));
            operations.extend(self.keep_strategy());
        }
        if operations.is_empty() {
            return None;
        }
        Some(Patch(operations))
    }

    /// Returns the operation that keeps an update with the stored template from speeding up a
    /// rollout, whether one is in progress or starts later.
    fn keep_strategy(self) -> Option<PatchOperation> {
        controller_name(self.old, Kind::LeaderWorkerSet)?;
        // Any strategy is an improvement on `Recreate`.
        if recreates(self.old) {
            return None;
        }
        // The controller never asks for `Recreate`. A denial would block its scaling.
        if self.is_by_controller() && !recreates(self.new) {
            return None;
        }
        if self.changes(DEPLOYMENT_STRATEGY) {
            return Some(self.undo(DEPLOYMENT_STRATEGY));
        }
        if partition(self.new) < partition(self.old) {
            return Some(self.undo(STS_STRATEGY));
        }
        None
    }

    /// Returns the operation that keeps another client's edit of the leaders' template within the
    /// limits.
    fn pace_edit(self) -> Option<PatchOperation> {
        if self.is_by_controller() {
            return None;
        }
        self.owner(Kind::LeaderWorkerSet)?;
        if is_deployment(self.old) || recreates(self.new) {
            return self.keep_strategy();
        }
        if !self.exposes_leaders() {
            return None;
        }
        // The LeaderWorkerSet controller lowers the partition again, group by group.
        let mut rolling_update = raw(self.new, ROLLING_UPDATE).clone();
        let partition = json!({"partition": raw(self.old, "/spec/replicas")});
        json_patch::merge(&mut rolling_update, &partition);
        Some(set(ROLLING_UPDATE, rolling_update))
    }

    /// Validates the update of a StatefulSet or Deployment.
    ///
    /// # Errors
    /// Returns the denial message if the new template would replace pods outside the limits.
    pub fn validate_workload(self) -> Result<(), String> {
        if !self.changes(TEMPLATE) || is_terminating(self.new) || self.retires_workers() {
            return Ok(());
        }
        // A partition cannot delay the restart of workers, because a group is unready while its
        // StatefulSet has an update pending.
        if let Some(leader) = self.owner(Kind::Pod) {
            return Err(format!(
                "the request or a mutating webhook changes the pod template of a worker \
                 StatefulSet, which would bypass the rollout limits; edit or restart the \
                 LeaderWorkerSet to replace all groups, or delete pod {leader} to replace this one"
            ));
        }
        if self.owner(Kind::LeaderWorkerSet).is_none() {
            return Ok(());
        }
        if !self.is_by_controller() {
            let groups = self.old.get_annotation(annotation::REPLICAS);
            self.check_own_limits(groups.and_then(|groups| groups.parse().ok()))?;
        }
        if replicas(self.old) == 0 {
            return Ok(());
        }
        if is_deployment(self.old) {
            self.check_deployment()
        } else {
            self.check_partition()
        }
    }

    /// Fails if the leader Deployment would not pace its new template by whole groups.
    fn check_deployment(self) -> Result<(), String> {
        let cause = if recreates(self.new) {
            "while spec.strategy.type is Recreate"
        } else if self.is_by_controller() {
            return Ok(());
        } else if self.changes(DEPLOYMENT_STRATEGY) {
            "together with spec.strategy"
        } else if has_group_gate(self.old) && !has_group_gate(self.new) {
            "and removes the readiness gate that waits for the workers"
        } else {
            return Ok(());
        };
        Err(format!(
            "the request or a mutating webhook changes the pod template {cause}, which would \
             bypass the rollout limits; set the limits in the LeaderWorkerSet, and exclude this \
             Deployment from webhooks and policies that make such a change"
        ))
    }

    /// Fails if the leader StatefulSet would replace leaders as soon as it has its new template.
    fn check_partition(self) -> Result<(), String> {
        let exposes_leaders = if self.is_by_controller() && self.has_new_revision() {
            self.exposes_desired_leaders()
        } else {
            self.exposes_leaders()
        };
        if exposes_leaders {
            return Err(
                "the request or a mutating webhook changes the pod template while the partition is \
                 below the replicas, which would bypass the rollout limits; exclude this \
                 StatefulSet from webhooks and policies that change its update strategy, or its \
                 template on every update"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Returns the operations that keep the pod templates of either kind of set when a controller
    /// updates it, for example to scale or orphan it. No controller ever intends to change them.
    pub fn mutate_set(self) -> Vec<PatchOperation> {
        if !self.is_by_controller() && !self.orphans_child_of(Kind::DisaggregatedSet) {
            return Vec::new();
        }
        LWS_TEMPLATES
            .into_iter()
            .chain([DS_ROLES])
            .filter(|template| self.changes(template))
            .map(|template| self.undo(template))
            .collect()
    }

    /// Validates the update of a LeaderWorkerSet that may be a child of a DisaggregatedSet.
    ///
    /// # Errors
    /// Returns the denial message if a rollout within the child would exceed a limit of its set.
    pub fn validate_lws(self) -> Result<(), String> {
        if self.is_by_controller()
            || is_terminating(self.new)
            || controller_name(self.new, Kind::DisaggregatedSet).is_none()
        {
            return Ok(());
        }
        if revision_of(self.new) == revision_of(self.old) {
            return Ok(());
        }
        self.check_own_limits(raw(self.old, "/spec/replicas").as_u64())
    }

    /// Fails if the object is a child of a DisaggregatedSet with this many `groups`, or the leader
    /// workload of one, and the limits of that child do not express those of its role.
    fn check_own_limits(self, groups: Option<u64>) -> Result<(), String> {
        let labels = raw(self.old, "/metadata/labels");
        let Some(set) = labels.get(ds_label::NAME).and_then(Value::as_str) else {
            return Ok(());
        };
        if groups == Some(0) {
            return Ok(());
        }
        let full_size = self.old.get_annotation(ds_annotation::INITIAL_REPLICAS);
        let full_size: Option<u64> = full_size.and_then(|groups| groups.parse().ok());
        let sub_roles = self.old.get_annotation(ds_annotation::SUBROLE_REPLICAS);
        let limits = if sub_roles.is_some() {
            "the limits of the sub-roles"
        } else if full_size.is_some() && full_size != groups {
            "the limits of the rollout in progress"
        } else {
            return Ok(());
        };
        Err(format!(
            "this change replaces groups, and would bypass {limits} of DisaggregatedSet {set}; \
             edit that set, or run `kubectl lws rollout restart dset/{set}`"
        ))
    }

    /// Returns whether the StatefulSet controller would replace an existing pod by itself. It is
    /// false for a Deployment.
    fn exposes_leaders(self) -> bool {
        partition(self.new) < replicas(self.old)
    }

    /// Returns whether a new revision exposes more than the leaders above the replicas of the set.
    /// Neither our controller nor upstream's asks for that.
    fn exposes_desired_leaders(self) -> bool {
        // The controller adds a missing revision label without starting a rollout.
        let labels = raw(self.old, "/metadata/labels");
        if labels.get(label::REVISION).is_none() {
            return false;
        }
        let desired = self.new.get_annotation(annotation::REPLICAS);
        let desired: Option<i64> = desired.and_then(|groups| groups.parse().ok());
        partition(self.new) < replicas(self.old).min(desired.unwrap_or_default())
    }

    /// Returns whether the client means to change the template of a workload.
    fn intends_template(self) -> bool {
        if self.is_by_controller() {
            return self.has_new_revision() || self.restores_template() || self.retires_workers();
        }
        !self.orphans_child_of(Kind::LeaderWorkerSet) && !self.orphans_child_of(Kind::Pod)
    }

    /// Returns the name of the workload's controller of this kind, even if the update removes it:
    /// the pods still run groups. Only the garbage collector is exempt, so that deletions finish.
    fn owner(&self, kind: Kind) -> Option<&str> {
        if self.orphans_child_of(kind) {
            return None;
        }
        controller_name(self.new, kind).or(controller_name(self.old, kind))
    }

    fn is_by_controller(self) -> bool {
        requester::is_controller(self.field_manager)
    }

    /// Returns whether the update removes a controller of this kind, as the garbage collector does
    /// in a deletion with `--cascade=orphan`. Unlike kubectl, it names no field manager.
    fn orphans_child_of(self, kind: Kind) -> bool {
        self.field_manager.is_empty()
            && controller_name(self.old, kind).is_some()
            && controller_name(self.new, kind).is_none()
    }

    fn has_new_revision(self) -> bool {
        let [new, old] = [self.new, self.old].map(|workload| raw(workload, "/metadata/labels"));
        new.get(label::REVISION) != old.get(label::REVISION)
    }

    fn restores_template(self) -> bool {
        let key = annotation::TEMPLATE_RESTORED;
        self.new.get_annotation(key) != self.old.get_annotation(key)
    }

    /// Returns whether the controller prepares a worker StatefulSet for the deletion of its group,
    /// by shortening the grace period. Under `OnDelete`, a new template replaces no pod.
    fn retires_workers(self) -> bool {
        self.is_by_controller()
            && controller_name(self.new, Kind::Pod).is_some()
            && raw(self.new, STS_STRATEGY_TYPE) == "OnDelete"
    }

    fn changes(self, pointer: &str) -> bool {
        self.new.pointer(pointer) != self.old.pointer(pointer)
    }

    fn undo(self, pointer: &'static str) -> PatchOperation {
        match self.old.pointer(pointer) {
            Some(stored) => set(pointer, stored.clone()),
            None => PatchOperation::Remove(RemoveOperation {
                path: Pointer::from_static(pointer).to_buf(),
            }),
        }
    }
}

fn set(pointer: &'static str, value: Value) -> PatchOperation {
    PatchOperation::Add(AddOperation {
        path: Pointer::from_static(pointer).to_buf(),
        value,
    })
}

/// Tells a Deployment from a StatefulSet, whose update strategy the API server always sets.
fn is_deployment(workload: &Value) -> bool {
    workload.pointer(STS_STRATEGY).is_none()
}

/// Returns whether a workload may replace all its pods at once. Kubernetes 1.38 lets a StatefulSet
/// do so, and a later version may add another way.
// Test: `only_on_delete_is_safer_than_a_partition`.
fn recreates(workload: &Value) -> bool {
    match raw(workload, STS_STRATEGY_TYPE).as_str() {
        Some(kind) => !["RollingUpdate", "OnDelete"].contains(&kind),
        None => raw(workload, "/spec/strategy/type") == "Recreate",
    }
}

fn has_group_gate(deployment: &Value) -> bool {
    let mut gates = list_at(deployment, READINESS_GATES).iter();
    gates.any(|gate| raw(gate, "/conditionType") == GROUP_READY)
}

/// Returns the lowest ordinal that the StatefulSet controller replaces by itself. It is `i64::MAX`
/// under `OnDelete` and for a Deployment, and negative if the StatefulSet [`recreates`] its pods.
fn partition(workload: &Value) -> i64 {
    match raw(workload, STS_STRATEGY_TYPE).as_str() {
        None | Some("OnDelete") => i64::MAX,
        Some("RollingUpdate") => {
            let partition = raw(raw(workload, ROLLING_UPDATE), "/partition");
            partition.as_i64().unwrap_or_default()
        }
        Some(_) => -1,
    }
}

fn replicas(workload: &Value) -> i64 {
    raw(workload, "/spec/replicas").as_i64().unwrap_or_default()
}

/// Returns the normalized fields of a LeaderWorkerSet whose change starts a rollout.
fn revision_of(lws: &Value) -> Value {
    let spec: LeaderWorkerSetSpec = decode_stored(lws, "spec").unwrap_or_default();
    with_compute_domains(normalize(&revision_data(&spec)), is_per_group(lws))
}

#[cfg(test)]
mod tests;
