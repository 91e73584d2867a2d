//! Gauges that show whether sets serve, computed from the cache at scrape time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::ds_label;
use lws_cache::{Cache, Triggers};
use lws_model::serving::scarcest_role;
use lws_model::state::replacements::Cause;
use lws_model::{Ds, Group, Kind, Lws, Meta, ObjectKey, Pod};
use lws_policies::disruption::budget::DISRUPTION_PROTECTED;
use lws_status::conditions::{NODE_LOST, SURGE_EVICTION, find_true};
use lws_webhook::Registrar;
use prometheus::{IntGaugeVec, Result};

use super::role::Role;
use crate::runtime::SharedRuntime;

/// Exports the gauges of the sets among `keys`, and returns the roles of those sets.
pub(super) fn export(
    register: Registrar<'_>,
    shared: &SharedRuntime,
    keys: &Triggers,
) -> Result<BTreeSet<Role>> {
    let gauges = Gauges::register(register)?;
    let mut usage = Usage::new();
    for key in &keys.lws {
        shared.read_cache(|cache| export_lws(key, cache, &gauges, &mut usage));
    }
    for key in &keys.ds {
        shared.read_cache(|cache| export_ds(key, cache, &gauges, &mut usage));
    }
    for (role, unused) in &usage {
        gauges.set_unused(role, unused);
    }
    Ok(usage.into_keys().collect())
}

fn export_lws(key: &ObjectKey, cache: &Cache, gauges: &Gauges, usage: &mut Usage) {
    let Some(lws) = cache.lws(key) else { return };
    let role = Role::of(lws);
    if role.kind == Kind::LeaderWorkerSet {
        let desired = desired_groups(&lws.meta, Some(lws.spec.replicas()), cache);
        gauges.set_groups(&role, &lws.meta, desired, lws.status.ready_replicas);
        gauges.set_conditions(role.kind, key, &lws.status.conditions);
        gauges.raise_replacement_wait(&role, lws);
        usage.entry(role).or_default().add(lws, cache);
    }
}

fn export_ds(key: &ObjectKey, cache: &Cache, gauges: &Gauges, usage: &mut Usage) {
    let Some(ds) = cache.disaggregated_set(key) else {
        return;
    };
    for entry in ds.status.entries() {
        let role = Role::of_ds(key, &entry.name);
        let desired = desired_groups(&ds.meta, entry.desired_replicas, cache);
        gauges.set_groups(&role, &ds.meta, desired, entry.ready_replicas);
    }
    if ds.spec.roles.len() > 1 {
        export_matched_groups(ds, cache, gauges);
    }
    gauges.set_conditions(Kind::DisaggregatedSet, key, &ds.status.conditions);
    for role in &ds.spec.roles {
        usage.entry(Role::of_ds(key, &role.name)).or_default();
    }
    // Iterate over the owned LeaderWorkerSets instead of `spec.roles`, to include a removed role
    // whose groups are still running.
    for child in cache.children_of(key) {
        if child.meta.is_controlled_by(&ds.meta.uid) {
            let role = Role::of(child);
            gauges.raise_replacement_wait(&role, child);
            usage.entry(role).or_default().add(child, cache);
        }
    }
}

/// Exports the series for a DisaggregatedSet as a whole, with an empty `role` label. An inference
/// request needs all roles from the same slice and revision, so only the least ready role of each
/// counts. For example, 3 ready prefill groups and 1 ready decode group count as 1.
fn export_matched_groups(ds: &Ds, cache: &Cache, gauges: &Gauges) {
    let mut revisions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for child in cache.children_of(&ds.meta.key) {
        let (meta, ready) = (&child.meta, child.status.ready_replicas);
        if meta.is_controlled_by(&ds.meta.uid) {
            let key = (meta.label(ds_label::SLICE), meta.label(ds_label::REVISION));
            let roles = revisions.entry(key).or_default();
            roles.push((child.full_size() > 0, ready));
        }
    }
    let matched = revisions.into_values().filter_map(scarcest_role);
    let ready = matched.fold(0, i32::saturating_add);
    let mut roles = ds.status.entries();
    roles.retain(|entry| ds.spec.roles.iter().any(|role| role.name == entry.name));
    let smallest = roles.iter().filter_map(|role| role.desired_replicas).min();
    let desired = desired_groups(&ds.meta, smallest, cache);
    gauges.set_groups(&Role::of_ds(&ds.meta.key, ""), &ds.meta, desired, ready);
}

/// Returns `replicas`, or 0 if the set or its namespace is being deleted, so that the intended loss
/// of groups fires no alert. In a terminating namespace, the pods are deleted before the set.
fn desired_groups(set: &Meta, replicas: Option<i32>, cache: &Cache) -> Option<i32> {
    if set.is_terminating() || cache.is_namespace_terminating(&set.key.namespace) {
        return Some(0);
    }
    replicas
}

type Usage = BTreeMap<Role, Unused>;

/// The resources of the groups that do not serve.
#[derive(Default)]
struct Unused {
    /// The number of groups in which some pods occupy nodes or quota, while the cluster lacks
    /// capacity for the others.
    partially_scheduled_groups: i64,
    accelerators: i64,
    /// The number of waiting evictions whose replacement lacks nodes or quota.
    replacements_without_capacity: i64,
}

impl Unused {
    /// Adds the resources of the groups of `lws` that do not serve.
    fn add(&mut self, lws: &Lws, cache: &Cache) {
        self.replacements_without_capacity += replacements_without_capacity(lws, cache);
        for key in cache.groups_of(lws.key()) {
            let leader = cache.pod(key).filter(|pod| pod.is_leader());
            if leader.is_some_and(|leader| cache.is_serving(lws, leader)) {
                continue;
            }
            // Include workers whose leader is gone, because they still hold their accelerators.
            let workers = cache
                .cached_group(key)
                .into_iter()
                .flat_map(|it| it.workers(cache));
            let mut pods: Vec<Arc<Pod>> = leader.into_iter().chain(workers).cloned().collect();
            pods.retain(|pod| cache.is_member(lws, pod) && !pod.is_terminal() && !pod.has_exited());
            for pod in pods.iter().filter(|pod| pod.is_bound()) {
                self.accelerators += i64::from(pod.accelerators);
            }
            pods.retain(|pod| !pod.meta.is_terminating());
            if let Some((leader, workers)) = pods.split_first()
                && leader.is_leader()
            {
                let group = Group::of_pods(lws, leader.clone(), workers.to_vec());
                self.partially_scheduled_groups += i64::from(group.is_partially_scheduled(lws));
            }
        }
    }
}

/// Counts the waiting evictions of `lws` whose replacement lacks nodes or quota. A group that waits
/// to return does not count, because a surge group serves in its place.
fn replacements_without_capacity(lws: &Lws, cache: &Cache) -> i64 {
    cache
        .replacements_of(lws)
        .iter()
        .filter(|entry| entry.cause == Cause::Eviction && entry.state.lacks().is_some())
        .filter_map(|entry| cache.pod(&lws.key().sibling(&entry.group)))
        // An entry outlasts the eviction of a Hash group.
        .map(|leader| i64::from(!leader.meta.is_terminating()))
        .sum()
}

struct Gauges {
    desired: IntGaugeVec,
    ready: IntGaugeVec,
    partially_scheduled: IntGaugeVec,
    idle_accelerators: IntGaugeVec,
    replacement_wait: IntGaugeVec,
    replacements_without_capacity: IntGaugeVec,
    surge_eviction: IntGaugeVec,
    node_lost: IntGaugeVec,
    unprotected: IntGaugeVec,
}

impl Gauges {
    fn register(register: Registrar<'_>) -> Result<Self> {
        // The UID lets an alert distinguish a set that has served from a new set with the same
        // name.
        let with_uid = [Role::LABELS.as_slice(), ["uid"].as_slice()].concat();
        let set_labels = ["kind", "namespace", "name"];
        Ok(Self {
            desired: register.gauges(
                "lws_role_desired_groups",
                "Desired groups, or 0 while the set is being deleted",
                &with_uid,
            )?,
            ready: register.gauges(
                "lws_role_ready_groups",
                "Ready groups of all revisions and slices",
                &with_uid,
            )?,
            partially_scheduled: register.gauges(
                "lws_role_partially_scheduled_groups",
                "Groups with some scheduled pods, whose other pods lack node capacity or quota",
                &Role::LABELS,
            )?,
            idle_accelerators: register.gauges(
                "lws_role_idle_accelerators",
                "Accelerators held by groups that are not ready or are terminating",
                &Role::LABELS,
            )?,
            replacement_wait: register.gauges(
                "lws_role_wait_for_replacement_seconds",
                "The value of disruptionPolicy.waitForReplacementSeconds, or 0 without it",
                &Role::LABELS,
            )?,
            replacements_without_capacity: register.gauges(
                "lws_role_replacements_without_capacity",
                "Waiting evictions whose replacement group lacks nodes or quota",
                &Role::LABELS,
            )?,
            surge_eviction: register.gauges(
                "lws_set_surge_eviction",
                "Whether the condition SurgeEviction is True",
                &set_labels,
            )?,
            node_lost: register.gauges(
                "lws_set_node_lost",
                "Whether the condition NodeLost is True",
                &set_labels,
            )?,
            unprotected: register.gauges(
                "lws_set_disruption_unprotected",
                "Whether the condition DisruptionProtected is False",
                &set_labels,
            )?,
        })
    }

    fn set_groups(&self, role: &Role, set: &Meta, desired: Option<i32>, ready: i32) {
        let [kind, namespace, name, role] = role.labels();
        let labels = [kind, namespace, name, role, set.uid.as_str()];
        self.ready.with_label_values(&labels).set(ready.into());
        if let Some(desired) = desired {
            self.desired.with_label_values(&labels).set(desired.into());
        }
    }

    fn set_unused(&self, role: &Role, unused: &Unused) {
        let labels = role.labels();
        self.partially_scheduled
            .with_label_values(&labels)
            .set(unused.partially_scheduled_groups);
        self.idle_accelerators
            .with_label_values(&labels)
            .set(unused.accelerators);
        self.replacements_without_capacity
            .with_label_values(&labels)
            .set(unused.replacements_without_capacity);
    }

    /// Sets the gauge to the highest `waitForReplacementSeconds` among the LeaderWorkerSets of
    /// `role`.
    fn raise_replacement_wait(&self, role: &Role, lws: &Lws) {
        let seconds = lws.replacement_wait().unwrap_or_default().as_secs();
        let gauge = self.replacement_wait.with_label_values(&role.labels());
        gauge.set(gauge.get().max(seconds));
    }

    fn set_conditions(&self, kind: Kind, set: &ObjectKey, conditions: &[Condition]) {
        let labels = [kind.name(), &*set.namespace, &*set.name];
        let has_surge_eviction = find_true(conditions, SURGE_EVICTION).is_some();
        self.surge_eviction
            .with_label_values(&labels)
            .set(has_surge_eviction.into());
        let has_lost_node = find_true(conditions, NODE_LOST).is_some();
        self.node_lost
            .with_label_values(&labels)
            .set(has_lost_node.into());
        let is_unprotected = conditions
            .iter()
            .any(|it| it.type_ == DISRUPTION_PROTECTED && it.status == "False");
        self.unprotected
            .with_label_values(&labels)
            .set(is_unprotected.into());
    }
}

#[cfg(test)]
mod tests;
