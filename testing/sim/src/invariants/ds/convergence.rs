//! The properties that are checked once a cluster with a DisaggregatedSet has converged: faults
//! have ended and no more writes occur.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::{ds_annotation as annotations, ds_label as labels, label as lws_labels};
use serde_json::Value;

use super::history::{self, History};
use crate::actors::kubelet::{BROKEN, is_condition_true};
use crate::actors::{annotation, controller, ds_user, is_leader, is_ready, label, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};
use crate::go_client::encode;
use crate::invariants::objects::{controller_uid, elements, is_serving};
use crate::invariants::{Invariant, Violation};

const IMAGE: &str = "/spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";

/// Checks a converged cluster. `may_stall` means that the cluster may be too small for the rollout.
///
/// # Errors
/// The first violated property.
pub fn check_converged(store: &Store, history: &History, may_stall: bool) -> Result<(), Violation> {
    let Some(ds) = store.get(&ds_user::key()) else {
        return deletion_leaves_nothing_behind(store);
    };
    if is_terminating(ds) {
        return Invariant::DeletionCompletes.fail("the resource is still terminating");
    }
    let converged = Converged { store, history, ds };
    converged.only_matching_groups_are_reported_as_updated()?;
    let percent = ds.pointer("/spec/rolloutStrategy/canary/percent");
    let has_canary = percent.is_some_and(|percent| percent != 100);
    if annotation(ds, annotations::PAUSED) == "true" || has_canary {
        return Ok(());
    }
    converged.incomplete_revisions_are_removed()?;
    converged.rollout_completes(may_stall)
}

/// Deleting a DisaggregatedSet deletes its children, scalers and ControllerRevisions.
fn deletion_leaves_nothing_behind(store: &Store) -> Result<(), Violation> {
    let left = store.all().find(|(key, object)| {
        let is_child = matches!(
            key.kind,
            Kind::LeaderWorkerSet | Kind::RoleScaler | Kind::ControllerRevision
        );
        is_child && controller(object).is_some_and(|owner| owner["kind"] == "DisaggregatedSet")
    });
    match left {
        Some((key, _)) => Invariant::DeletionCompletes.fail(format!("{key} is left behind")),
        None => Ok(()),
    }
}

/// A converged cluster and its DisaggregatedSet.
struct Converged<'a> {
    store: &'a Store,
    history: &'a History,
    ds: &'a Value,
}

/// The LeaderWorkerSet of one role, slice and revision.
struct Child<'a> {
    key: &'a Key,
    object: &'a Arc<Value>,
}

impl Converged<'_> {
    /// A rollout whose pods can start finishes: every role gets its desired groups, all of them
    /// updated and ready, and nothing else remains.
    fn rollout_completes(&self, may_stall: bool) -> Result<(), Violation> {
        let is_available = is_condition_true(self.ds, "Available");
        if is_available && self.needs_broken_groups() {
            return Invariant::AccurateStatus.fail("Available without a ready group");
        }
        if !is_available && (may_stall || self.needs_broken_groups()) {
            // The limits of a stalled rollout were checked at each step.
            return Ok(());
        }
        if may_stall && is_condition_true(self.ds, "SurgeEviction") {
            // A surge group keeps the set available while the evicted index lacks capacity.
            return Ok(());
        }
        for slice in self.slices() {
            for role in self.roles() {
                self.role_has_its_desired_groups(&slice, role)?;
            }
        }
        self.no_other_children_remain()?;
        self.external_roles_have_current_scalers()?;
        self.status_reports_completion()
    }

    /// A role has one up-to-date child whose desired groups are all ready.
    fn role_has_its_desired_groups(&self, slice: &str, role: &Value) -> Result<(), Violation> {
        let name = str_at(role, "/name").unwrap_or_default();
        let desired = self.desired_replicas(role);
        let role_children = self.children_of(slice, name);
        let [child] = role_children.as_slice() else {
            return Invariant::Converges.fail(format!(
                "{} children of {name} in slice {slice}",
                role_children.len()
            ));
        };
        let groups = number(child.object, "/spec/replicas");
        let initial = annotation(child.object, annotations::INITIAL_REPLICAS);
        let pods = self.leaders(child.key);
        let ready = pods.iter().filter(|pod| is_serving(pod)).count();
        let is_expected = i64::try_from(ready) == Ok(groups)
            && pods.len() == ready
            && initial == groups.to_string();
        if groups != desired || !is_expected {
            return Invariant::Converges.fail(format!(
                "{} has {groups} groups, {ready} of {} ready, initial {initial}, desired {desired}",
                child.key,
                pods.len()
            ));
        }
        if str_at(role, IMAGE) != str_at(child.object, IMAGE) {
            return Invariant::Converges.fail(format!("{} has an outdated template", child.key));
        }
        self.sub_roles_have_their_desired_groups(role, child)
    }

    /// Each sub-role has its desired groups, and no change of sub-roles is pending.
    fn sub_roles_have_their_desired_groups(
        &self,
        role: &Value,
        child: &Child<'_>,
    ) -> Result<(), Violation> {
        let pods = self.leaders(child.key);
        let is_marked_for_removal = pods
            .iter()
            .any(|pod| !annotation(pod, annotations::ORIGINAL_DELETION_COST).is_empty());
        if is_marked_for_removal || !annotation(child.object, annotations::SUBROLE_PLAN).is_empty()
        {
            return Invariant::RoleReplicas
                .fail(format!("{} has an unfinished sub-role change", child.key));
        }
        for sub_role in elements(&role["subRoles"]) {
            let name = str_at(sub_role, "/name").unwrap_or_default();
            let desired = self.desired_sub_role_replicas(role, sub_role);
            let found = pods
                .iter()
                .filter(|pod| label(pod, labels::SUBROLE) == name)
                .count();
            if i64::try_from(found) != Ok(desired) {
                return Invariant::RoleReplicas.fail(format!(
                    "{found} groups of {} belong to {name}, expected {desired}",
                    child.key
                ));
            }
        }
        Ok(())
    }

    /// No child of another revision, role or slice remains.
    fn no_other_children_remain(&self) -> Result<(), Violation> {
        let revisions: BTreeSet<&str> = self
            .children()
            .map(|child| label(child.object, labels::REVISION))
            .collect();
        let desired = self.roles().count() * self.slices().count();
        let found = self.children().count();
        if revisions.len() > 1 || found != desired {
            return Invariant::Converges.fail(format!(
                "{found} children of {desired}, revisions {revisions:?}"
            ));
        }
        Ok(())
    }

    /// Exactly the externally scaled roles and sub-roles have scalers, with a current status.
    fn external_roles_have_current_scalers(&self) -> Result<(), Violation> {
        let mut desired = BTreeSet::new();
        for role in self.roles() {
            desired.extend(scaler_name(&[role]));
            for sub_role in elements(&role["subRoles"]) {
                desired.extend(scaler_name(&[role, sub_role]));
            }
        }
        let all = self.store.list(Kind::RoleScaler);
        let found: BTreeSet<String> = all
            .filter(|(_, scaler)| controller(scaler).is_some())
            .map(|(key, _)| key.name.to_string())
            .collect();
        if desired != found {
            return Invariant::RoleReplicas
                .fail(format!("scalers {found:?}, expected {desired:?}"));
        }
        for (key, scaler) in self.store.list(Kind::RoleScaler) {
            let desired = number(scaler, "/spec/replicas");
            let reported = number(scaler, "/status/replicas");
            if desired != reported {
                return Invariant::RoleReplicas
                    .fail(format!("{key} reports {reported} groups of {desired}"));
            }
        }
        Ok(())
    }

    /// The status is current, and its conditions report success and nothing else.
    fn status_reports_completion(&self) -> Result<(), Violation> {
        let is_current = number(self.ds, "/status/observedGeneration")
            == number(self.ds, "/metadata/generation");
        let is_true = |kind| is_condition_true(self.ds, kind);
        let is_done = is_true("Available") && is_true("MinimumReplicasAvailable");
        let is_pending = ["Progressing", "Reconciling", "Stalled", "ReplicaFailure"]
            .into_iter()
            .any(is_true);
        if !is_current || !is_done || is_pending {
            return Invariant::AccurateStatus
                .fail(format!("the converged status is {}", self.ds["status"]));
        }
        Ok(())
    }

    /// An old revision that lacks a role cannot serve, so even a stalled rollout removes the rest
    /// of it. The revision may stay while it has a ready group, and an unready group while its
    /// replacement is not ready either, because both count toward the floor of their role.
    fn incomplete_revisions_are_removed(&self) -> Result<(), Violation> {
        if self.history.disrupted {
            return Ok(());
        }
        let (running, stopped): (Vec<_>, Vec<_>) = self
            .children()
            .filter(|child| !self.has_target_revision(child))
            .filter(|child| annotation(child.object, annotations::INITIAL_REPLICAS) != "0")
            .partition(|child| number(child.object, "/spec/replicas") > 0);
        for child in running {
            let revision = revision_and_slice(child.object);
            let is_incomplete = stopped
                .iter()
                .any(|other| revision_and_slice(other.object) == revision);
            if is_incomplete
                && !self.has_ready_pod(revision)
                && !self.has_unready_replacement(&child)
            {
                return Invariant::WholeRevisions.fail(format!(
                    "the revision of {} has only some of its roles",
                    child.key
                ));
            }
        }
        Ok(())
    }

    /// No role reports more updated groups than it has leaders with its pod spec.
    fn only_matching_groups_are_reported_as_updated(&self) -> Result<(), Violation> {
        let statuses = elements(&self.ds["status"]["roleStatuses"]);
        for (role, status) in self.roles().zip(statuses) {
            // Kubernetes stores Go types, in which `1000m` and `1`, for example, are the same.
            let stored_spec = |pod: &Value| encode("PodSpec", &pod["spec"]);
            let desired = stored_spec(&role["spec"]["leaderWorkerTemplate"]["workerTemplate"]);
            let matching: i64 = self
                .children()
                .flat_map(|child| self.leaders(child.key))
                .filter(|pod| role["name"] == label(pod, labels::ROLE))
                .map(|pod| i64::from(contains(&stored_spec(pod), &desired)))
                .sum();
            if number(status, "/updatedReplicas") > matching {
                let message =
                    format!("{matching} leaders match the spec, but the status is {status}");
                return Invariant::UpdatedReplicas.fail(message);
            }
        }
        Ok(())
    }

    fn roles(&self) -> impl Iterator<Item = &Value> {
        elements(&self.ds["spec"]["roles"])
    }

    fn slices(&self) -> impl Iterator<Item = String> {
        let slices = number(self.ds, "/spec/slices").max(1);
        (0..slices).map(|slice| slice.to_string())
    }

    fn children(&self) -> impl Iterator<Item = Child<'_>> {
        self.store
            .list(Kind::LeaderWorkerSet)
            .filter(|(_, child)| controller_uid(child) == Some(uid(self.ds)))
            .map(|(key, object)| Child { key, object })
    }

    fn children_of(&self, slice: &str, role: &str) -> Vec<Child<'_>> {
        let is_of_role = |child: &Child<'_>| {
            label(child.object, labels::ROLE) == role && label(child.object, labels::SLICE) == slice
        };
        self.children().filter(is_of_role).collect()
    }

    /// Returns whether a child was created from the current templates.
    fn has_target_revision(&self, child: &Child<'_>) -> bool {
        let created_from = self.history.created_from.get(uid(child.object));
        created_from.is_some_and(|revision_data| *revision_data == history::revision_data(self.ds))
    }

    /// Returns whether the rollout needs a group whose image never becomes ready.
    fn needs_broken_groups(&self) -> bool {
        self.roles()
            .filter(|role| str_at(role, IMAGE) == Some(BROKEN))
            .any(|role| {
                self.desired_replicas(role) != 0
                    || self
                        .slices()
                        .any(|slice| self.defers_scale_down(&slice, role))
            })
    }

    /// Returns whether an externally scaled role keeps new groups regardless of its scaler, because
    /// it also has old ones. Scaling such a role to 0 does not end a stuck rollout.
    fn defers_scale_down(&self, slice: &str, role: &Value) -> bool {
        let policy = &self.ds["spec"]["scalingPolicy"]["scaleDownDuringRollout"];
        if role["scaling"]["mode"] != "External" || *policy == "Immediate" {
            return false;
        }
        let (new, old): (Vec<_>, Vec<_>) = self
            .children_of(slice, str_at(role, "/name").unwrap_or_default())
            .into_iter()
            .filter(|child| number(child.object, "/spec/replicas") > 0)
            .partition(|child| self.has_target_revision(child));
        !new.is_empty() && !old.is_empty()
    }

    fn leaders(&self, child: &Key) -> Vec<&Arc<Value>> {
        let pods = self.store.list(Kind::Pod).map(|(_, pod)| pod);
        pods.filter(|pod| label(pod, lws_labels::NAME) == &*child.name && is_leader(pod))
            .collect()
    }

    fn desired_replicas(&self, role: &Value) -> i64 {
        if let Some(all) = role["subRoles"].as_array() {
            return all
                .iter()
                .map(|sub_role| self.desired_sub_role_replicas(role, sub_role))
                .sum();
        }
        self.scaler_replicas(&[role])
            .unwrap_or_else(|| number(role, "/spec/replicas"))
    }

    fn desired_sub_role_replicas(&self, role: &Value, sub_role: &Value) -> i64 {
        self.scaler_replicas(&[role, sub_role])
            .or(sub_role["replicas"].as_i64())
            .unwrap_or(1)
    }

    /// Returns the replicas of the scaler that [`scaler_name`] names, or -1 if it is missing.
    fn scaler_replicas(&self, path: &[&Value]) -> Option<i64> {
        let key = crate::actors::user::key(Kind::RoleScaler, &scaler_name(path)?);
        let scaler = self.store.get(&key);
        Some(scaler.map_or(-1, |scaler| number(scaler, "/spec/replicas")))
    }

    /// Returns whether the target revision has an unready group in the role and slice of `old`.
    fn has_unready_replacement(&self, old: &Child<'_>) -> bool {
        let role = label(old.object, labels::ROLE);
        let children = self.children_of(label(old.object, labels::SLICE), role);
        children.iter().any(|child| {
            let count = |path| number(child.object, path);
            self.has_target_revision(child)
                && count("/status/readyReplicas") < count("/spec/replicas")
        })
    }

    fn has_ready_pod(&self, revision: (&str, &str)) -> bool {
        self.store
            .list(Kind::Pod)
            .any(|(_, pod)| revision_and_slice(pod) == revision && is_ready(pod))
    }
}

/// Returns the name of the scaler for a role, or for a role and its sub-role, if that is External.
fn scaler_name(path: &[&Value]) -> Option<String> {
    if path.last()?["scaling"]["mode"] != "External" {
        return None;
    }
    let names: Vec<&str> = path
        .iter()
        .filter_map(|part| part["name"].as_str())
        .collect();
    Some(format!("{}-{}", ds_user::NAME, names.join("-")))
}

fn revision_and_slice(object: &Value) -> (&str, &str) {
    (
        label(object, labels::REVISION),
        label(object, labels::SLICE),
    )
}

/// Returns whether `found` has every field of `desired`. Admission may add others.
fn contains(found: &Value, desired: &Value) -> bool {
    match (found, desired) {
        (_, Value::Object(fields)) => fields
            .iter()
            .all(|(name, field)| contains(&found[name], field)),
        (Value::Array(found), Value::Array(items)) => items
            .iter()
            .all(|item| found.iter().any(|found| contains(found, item))),
        _ => found == desired,
    }
}
