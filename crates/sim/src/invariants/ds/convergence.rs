//! DisaggregatedSet invariants that are checked on convergence.
//!
//! A cluster has converged when faults have ended and no more writes occur. A child is the
//! LeaderWorkerSet of one role, slice and revision. The glossary in `docs/README.md` defines
//! slices, sub-roles and scalers.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::{ds_annotation as annotations, ds_label as labels, label as lws_labels};
use serde_json::Value;

use super::history::{self, History};
use crate::actors::kubelet::{BROKEN, is_condition_true};
use crate::actors::{annotation, controller, ds_user, is_leader, is_ready, label, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};
use crate::invariants::objects::{controller_uid, elements, is_serving};
use crate::invariants::{Invariant, Violation};

const IMAGE: &str = "/spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";

/// Checks a converged cluster. With `may_stall`, the rollout need not have finished.
///
/// # Errors
/// The first violation.
pub fn check_converged(store: &Store, history: &History, may_stall: bool) -> Result<(), Violation> {
    match store.get(&ds_user::key()) {
        Some(ds) => Converged { store, history, ds }.check(may_stall),
        None => check_no_objects_remain(store),
    }
}

fn check_no_objects_remain(store: &Store) -> Result<(), Violation> {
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

struct Converged<'a> {
    store: &'a Store,
    history: &'a History,
    ds: &'a Value,
}

struct Child<'a> {
    key: &'a Key,
    object: &'a Arc<Value>,
}

impl Converged<'_> {
    fn check(&self, may_stall: bool) -> Result<(), Violation> {
        if is_terminating(self.ds) {
            return Invariant::DeletionCompletes.fail("the resource is still terminating");
        }
        self.check_updated_replicas()?;
        self.check_whole_revisions()?;
        let is_available = is_condition_true(self.ds, "Available");
        if is_available && self.is_broken() {
            return Invariant::AccurateStatus.fail("Available without a ready group");
        }
        if !is_available && (may_stall || self.is_broken()) {
            // The limits of a stalled rollout were checked at each step.
            return Ok(());
        }
        for slice in self.slices() {
            for role in self.roles() {
                self.check_role(&slice, role)?;
            }
        }
        self.check_no_extra_children()?;
        self.check_scalers()?;
        self.check_status()
    }

    /// Checks that no role reports more updated groups than it has leaders with its pod spec.
    fn check_updated_replicas(&self) -> Result<(), Violation> {
        let statuses = elements(&self.ds["status"]["roleStatuses"]);
        for (role, status) in self.roles().zip(statuses) {
            let desired = &role["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"];
            let matching: i64 = self
                .children()
                .flat_map(|child| self.leaders(child.key))
                .filter(|pod| role["name"] == label(pod, labels::ROLE))
                .map(|pod| i64::from(contains(&pod["spec"], desired)))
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
        let all = self.store.list(Kind::LeaderWorkerSet);
        all.filter(|(_, child)| controller_uid(child) == Some(uid(self.ds)))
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

    /// Returns whether a role with replicas has an image that never becomes ready.
    fn is_broken(&self) -> bool {
        let mut broken = self
            .roles()
            .filter(|role| str_at(role, IMAGE) == Some(BROKEN));
        broken.any(|role| {
            let mut slices = self.slices();
            slices.any(|slice| self.effective_replicas(&slice, role) != 0)
        })
    }

    /// Returns a role's effective replicas. With `Deferred`, an externally scaled role does not
    /// shrink while old groups exist, so its broken groups stall the rollout even if the scaler is
    /// at 0.
    fn effective_replicas(&self, slice: &str, role: &Value) -> i64 {
        let desired = self.desired_replicas(role);
        let is_external = role["scaling"]["mode"] == "External";
        if !is_external || self.ds["spec"]["scalingPolicy"]["scaleDownDuringRollout"] == "Immediate"
        {
            return desired;
        }
        let groups = |child: &Child<'_>| number(child.object, "/spec/replicas");
        let role_children = self.children_of(slice, str_at(role, "/name").unwrap_or_default());
        let (new, old): (Vec<_>, Vec<_>) = role_children
            .iter()
            .partition(|child| self.has_target_revision(child));
        if old.into_iter().map(groups).sum::<i64>() > 0 {
            desired.max(new.into_iter().map(groups).sum())
        } else {
            desired
        }
    }

    fn leaders(&self, child: &Key) -> Vec<&Arc<Value>> {
        let pods = self.store.list(Kind::Pod).map(|(_, pod)| pod);
        pods.filter(|pod| label(pod, lws_labels::NAME) == &*child.name && is_leader(pod))
            .collect()
    }

    fn desired_replicas(&self, role: &Value) -> i64 {
        let name = str_at(role, "/name").unwrap_or_default();
        if let Some(all) = role["subRoles"].as_array() {
            return all
                .iter()
                .map(|child| child["replicas"].as_i64().unwrap_or(1))
                .sum();
        }
        if role["scaling"]["mode"] == "External" {
            let scaler = format!("{}-{name}", ds_user::NAME);
            let scaler = self
                .store
                .get(&crate::actors::user::key(Kind::RoleScaler, &scaler));
            return scaler.map_or(-1, |scaler| number(scaler, "/spec/replicas"));
        }
        number(role, "/spec/replicas")
    }

    /// Checks that a role has one up-to-date child whose desired groups are all ready.
    fn check_role(&self, slice: &str, role: &Value) -> Result<(), Violation> {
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
        self.check_sub_roles(role, child)
    }

    /// Checks that each sub-role has its desired groups.
    fn check_sub_roles(&self, role: &Value, child: &Child<'_>) -> Result<(), Violation> {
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
            let desired = sub_role["replicas"].as_i64().unwrap_or(1);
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

    /// Checks that no child of another revision, role or slice remains.
    fn check_no_extra_children(&self) -> Result<(), Violation> {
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

    /// Checks that an old revision has all of its roles or none.
    fn check_whole_revisions(&self) -> Result<(), Violation> {
        if self.history.disrupted {
            return Ok(());
        }
        let mut states = BTreeSet::new();
        for child in self.children() {
            let initial = annotation(child.object, annotations::INITIAL_REPLICAS);
            let slice = label(child.object, labels::SLICE);
            let has_replicas = number(child.object, "/spec/replicas") > 0;
            if initial == "0" || self.has_target_revision(&child) {
                continue;
            }
            let revision_and_slice = (label(child.object, labels::REVISION), slice);
            // A ready group counts toward the availability of its role, so it may outlive the other
            // roles of its revision.
            if self.has_ready_group(revision_and_slice) {
                continue;
            }
            // So does an unready group until its replacement is ready.
            if has_replicas && self.has_unready_replacement(&child) {
                continue;
            }
            states.insert((revision_and_slice, has_replicas));
            if states.contains(&(revision_and_slice, !has_replicas)) {
                return Invariant::WholeRevisions
                    .fail(format!("{} has only some of its roles", child.key));
            }
        }
        Ok(())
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

    fn has_ready_group(&self, revision_and_slice: (&str, &str)) -> bool {
        self.store.list(Kind::Pod).any(|(_, pod)| {
            (label(pod, labels::REVISION), label(pod, labels::SLICE)) == revision_and_slice
                && is_ready(pod)
        })
    }

    /// Checks that exactly the externally scaled roles have scalers, with a current status.
    fn check_scalers(&self) -> Result<(), Violation> {
        let external = self
            .roles()
            .filter(|role| role["scaling"]["mode"] == "External");
        let desired: BTreeSet<String> = external
            .filter_map(|role| Some(format!("{}-{}", ds_user::NAME, str_at(role, "/name")?)))
            .collect();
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

    fn check_status(&self) -> Result<(), Violation> {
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
}

#[cfg(test)]
mod tests;
