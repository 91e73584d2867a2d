//! Keeps edits of the pod templates in the objects that lws manages within the rollout limits.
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
//! The controller changes a template unintentionally if another mutating webhook rewrites its
//! request. Such a webhook can run before or after ours, so mutation asks to be reinvoked, and
//! validation checks the final object. A webhook can also rewrite the garbage collector's request
//! to orphan a child, so that change is undone too.
//!
//! The update strategy of the leader StatefulSet or Deployment enforces the limits, so only the
//! controller may loosen it. A new template is denied if its strategy would not enforce the limits.

use json_patch::jsonptr::{Pointer, PointerBuf};
use json_patch::{AddOperation, Patch, PatchOperation, RemoveOperation};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{GROUP_READY, annotation, ds_annotation, ds_label, label};
use lws_model::Kind;
use lws_model::json::{list_at, raw};
use lws_model::state::Annotated as _;
use lws_model::state::compute_domain::is_per_group;
use lws_resources::revision::{revision_data, with_compute_domains};
use lws_resources::templates::normalize;
use serde_json::{Value, json};

use crate::object::{controller_name, decode_stored, is_terminating};
use crate::requester;

const TEMPLATE: &str = "/spec/template";
pub(crate) const LWS_TEMPLATES: [&str; 2] = [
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
    /// The submitted object, including the changes of earlier admission plugins.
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
            operations.extend(self.keep_edit_within_limits());
        } else {
            operations.push(self.undo(TEMPLATE));
            operations.extend(self.keep_strategy());
        }
        operations.extend(self.keep_replacements());
        if operations.is_empty() {
            return None;
        }
        Some(Patch(operations))
    }

    /// Returns the operation that undoes another client's edit of the annotation `replacements`.
    /// Its times decide which namespace gets nodes first, so a tenant must not backdate them.
    // Test: `only_the_controller_writes_the_replacements`.
    fn keep_replacements(self) -> Option<PatchOperation> {
        let submitted = self.new.get_annotation(annotation::REPLACEMENTS)?;
        // The webhook does not see a workload without this label, so anyone could have written the
        // stored value.
        let is_managed = raw(self.old, "/metadata/labels").get(label::NAME).is_some();
        let stored = self.old.get_annotation(annotation::REPLACEMENTS);
        let path = PointerBuf::from_tokens(["metadata", "annotations", annotation::REPLACEMENTS]);
        match stored.filter(|_| is_managed) {
            _ if self.is_by_controller() => None,
            Some(stored) if stored == submitted => None,
            Some(stored) => Some(PatchOperation::Add(AddOperation {
                path,
                value: stored.into(),
            })),
            None => Some(PatchOperation::Remove(RemoveOperation { path })),
        }
    }

    /// Returns the operation that restores the stored update strategy of a leader StatefulSet or
    /// Deployment. This keeps the update from speeding up a current or future rollout.
    fn keep_strategy(self) -> Option<PatchOperation> {
        controller_name(self.old, Kind::LeaderWorkerSet)?;
        // If the stored strategy replaces all pods at once (`Recreate`), allow any change, because
        // no strategy is less safe.
        if recreates(self.old) {
            return None;
        }
        // The lws controller may set any strategy except `Recreate`. If its request has `Recreate`,
        // another webhook added that. Undo the change rather than deny the request, because a
        // denial would block scaling.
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

    /// Returns the operation that keeps another client's edit of the leader template within the
    /// rollout limits. It raises a StatefulSet's partition, or restores a Deployment's strategy.
    fn keep_edit_within_limits(self) -> Option<PatchOperation> {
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
        // Raise the partition to `spec.replicas`, so that no leader is replaced yet. The
        // LeaderWorkerSet controller then lowers the partition, group by group.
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
        if !self.changes(TEMPLATE) || is_terminating(self.new) || self.prepares_worker_deletion() {
            return Ok(());
        }
        // Deny any template change in a worker StatefulSet. Raising its partition would not help,
        // because a group is unready while its StatefulSet has an update pending.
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
            self.check_role_limits(groups.and_then(|groups| groups.parse().ok()))?;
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

    /// Fails if the leader Deployment would roll out its new template faster than the rollout
    /// limits allow.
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

    /// Returns the operations that undo pod template changes in either kind of set, if an lws
    /// controller or the garbage collector sent the update. Neither intends such a change, so it
    /// comes from another webhook.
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
    /// Returns the denial message if the update starts a rollout in the child that would exceed a
    /// limit of the DisaggregatedSet.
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
        self.check_role_limits(raw(self.old, "/spec/replicas").as_u64())
    }

    /// Fails if a rollout of a single child LeaderWorkerSet could exceed the rollout limits of its
    /// DisaggregatedSet. That is possible if the role has sub-roles, or if a rollout of the
    /// DisaggregatedSet is in progress, so that the child is not at its full number of `groups`.
    fn check_role_limits(self, groups: Option<u64>) -> Result<(), String> {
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

    /// Returns whether the partition is low enough for the StatefulSet controller to replace an
    /// existing leader by itself. Always false for a Deployment.
    fn exposes_leaders(self) -> bool {
        partition(self.new) < replicas(self.old)
    }

    /// Returns whether the partition lets the StatefulSet controller replace a leader whose index
    /// is below the LeaderWorkerSet's `replicas`. Neither lws nor upstream sends so low a partition
    /// with a new revision, so another webhook must have set it.
    fn exposes_desired_leaders(self) -> bool {
        // If the StatefulSet had no revision label, the controller is only adding that label, which
        // starts no rollout.
        let labels = raw(self.old, "/metadata/labels");
        if labels.get(label::REVISION).is_none() {
            return false;
        }
        let desired = self.new.get_annotation(annotation::REPLICAS);
        let desired: Option<i64> = desired.and_then(|groups| groups.parse().ok());
        partition(self.new) < replicas(self.old).min(desired.unwrap_or_default())
    }

    /// Returns whether the client itself means to change the workload's pod template. If not, the
    /// change comes from another mutating webhook.
    fn intends_template(self) -> bool {
        if self.is_by_controller() {
            return self.has_new_revision()
                || self.restores_template()
                || self.prepares_worker_deletion();
        }
        !self.orphans_child_of(Kind::LeaderWorkerSet) && !self.orphans_child_of(Kind::Pod)
    }

    /// Returns the name of the workload's controlling owner of this `kind`, from the new or the
    /// stored object. Removing the owner reference therefore does not bypass the checks. Returns
    /// `None` if the garbage collector removes the reference, so that an orphaning deletion can
    /// finish.
    fn owner(&self, kind: Kind) -> Option<&str> {
        if self.orphans_child_of(kind) {
            return None;
        }
        controller_name(self.new, kind).or(controller_name(self.old, kind))
    }

    fn is_by_controller(self) -> bool {
        requester::is_controller(self.field_manager)
    }

    /// Returns whether the garbage collector is removing the controller reference of this `kind`,
    /// as after a deletion with `--cascade=orphan`. Unlike kubectl, the garbage collector names no
    /// field manager.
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

    /// Returns whether the controller is shortening the grace period in a worker StatefulSet before
    /// it deletes the group. That template change is safe, because the `OnDelete` strategy replaces
    /// no pod.
    fn prepares_worker_deletion(self) -> bool {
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

/// Returns whether the workload is a Deployment. Only a StatefulSet has `spec.updateStrategy`,
/// which the API server always sets.
fn is_deployment(workload: &Value) -> bool {
    workload.pointer(STS_STRATEGY).is_none()
}

/// Returns whether the workload's strategy may replace all its pods at once. Kubernetes 1.38 adds
/// such a strategy to StatefulSets. Any unknown strategy counts too, because a later version may
/// add more.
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
