//! Maps a change of an object to the keys that must be reconciled.
//!
//! The keys are computed from the old and new versions of the object, after the indexes are
//! updated. Each kind has its own watch, so events can arrive in any order. Every object that a
//! reconcile reads must therefore trigger that reconcile, in case the object arrives last.
//!
//! Most groups depend only on their own objects. A group also waits for changes elsewhere if it has
//! a [scheduling gate](Pod::is_gated), is [in restart backoff](Pod::is_recreate_pending) or is
//! [stopped at its restart limit](Pod::is_exhausted). The cache indexes these groups, so that such
//! a change need not enqueue every group.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_api::names::{DS_GROUP, GROUP, annotation, ds_label, label};
use lws_model::state::RestartCounts;
use lws_model::{
    ControllerRef, Deployment, Ds, Lws, Meta, Node, ObjectKey, Pod, ReplicaSet, SchedulerProvider,
    Service, StatefulSet, Workload, state,
};

use super::Cache;
use super::change::{Delta, Object, in_namespace};
use super::pods::{group_of, is_gated_leader};
use super::predicates::is_routine_status_update;

/// The work queue keys to enqueue because of a change in the cache, for each controller.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Triggers {
    /// The keys for the LeaderWorkerSet controller.
    pub lws: BTreeSet<ObjectKey>,
    /// The keys for the group controller, each of which names a leader pod.
    pub groups: BTreeSet<ObjectKey>,
    /// The keys for the capacity controller, each of which has a namespace and no name.
    pub capacity: BTreeSet<ObjectKey>,
    /// The keys for the ComputeDomain controller.
    pub domains: BTreeSet<ObjectKey>,
    /// The LeaderWorkerSets whose generation changed, which resets their retry backoff.
    pub lws_spec_changed: BTreeSet<ObjectKey>,
    /// The keys for the DisaggregatedSet controller.
    pub ds: BTreeSet<ObjectKey>,
    /// The DisaggregatedSets whose generation changed, which resets their retry backoff.
    pub ds_spec_changed: BTreeSet<ObjectKey>,
}

/// The LeaderWorkerSets to recheck after a batch of pod changes, because they may have groups that
/// are stopped at their restart limit (`retained`) or have a scheduling gate (`gated`). Collecting
/// them avoids one recheck per pod, which would make a relist quadratic.
#[derive(Default)]
pub(super) struct WaitingGroups {
    retained: BTreeSet<ObjectKey>,
    gated: BTreeSet<ObjectKey>,
    /// The groups that already had a pod change in this batch.
    changed: BTreeSet<ObjectKey>,
}

impl Triggers {
    /// Returns whether there is no key to enqueue.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Enqueues the namespace of `set` for the capacity controller.
    pub(super) fn add_capacity(&mut self, set: &ObjectKey) {
        self.capacity.insert(set.sibling(""));
    }

    fn add_groups<'a>(&mut self, groups: impl Iterator<Item = &'a ObjectKey>) {
        self.groups.extend(groups.cloned());
    }

    pub(super) fn add_for_ds(&mut self, delta: &Delta<Ds>) {
        let Some(ds_key) = delta.versions().next().map(|object| object.key().clone()) else {
            return;
        };
        if delta.changes(|ds| ds.meta.generation) {
            self.ds_spec_changed.insert(ds_key.clone());
        }
        self.ds.insert(ds_key);
    }

    /// Enqueues the DisaggregatedSet that controls a LeaderWorkerSet or scaler. Also enqueues the
    /// DisaggregatedSet that the object's labels name, which may be waiting to create an object of
    /// the same name.
    pub(super) fn add_for_ds_child<T: Object>(&mut self, delta: &Delta<T>) {
        for version in delta.versions() {
            let meta = version.meta();
            self.ds.extend(meta.ds_key());
            self.ds.extend(controlling_ds(meta));
        }
    }

    /// Enqueues a pod's DisaggregatedSet if the readiness, schedulability or sub-role of the pod
    /// changed.
    fn add_for_ds_pod(&mut self, delta: &Delta<Pod>) {
        if delta.changes(|pod| pod.meta.label(ds_label::SUBROLE))
            || delta.changes(Pod::is_running_and_ready)
            || delta.changes(Pod::has_failed_group)
            || delta.changes(|pod| &pod.partial_readiness)
            || delta.changes(|pod| pod.meta.is_terminating())
            || delta.changes(|pod| pod.unschedulable_since)
        {
            let keys = delta.versions().filter_map(|pod| pod.meta.ds_key());
            self.ds.extend(keys);
        }
    }
}

/// Returns whether two versions of a LeaderWorkerSet have the same spec and annotations. Ignores
/// `replicas` and valid restart counts, which can change often.
// Test: `any_edit_but_scaling_triggers_the_running_groups`.
fn has_same_group_settings(old: &Lws, new: &Lws) -> bool {
    if old.unsupported != new.unsupported || !settings(old).eq(settings(new)) {
        return false;
    }
    // Malformed counts block the recreation of any group, until the user corrects them.
    if have_counts_changed(old, new) && RestartCounts::read(&old.meta).is_err() {
        return false;
    }
    if old.spec.replicas == new.spec.replicas {
        return old.spec == new.spec;
    }
    let mut scaled = old.spec.clone();
    scaled.replicas = new.spec.replicas;
    scaled == new.spec
}

/// Returns the annotations of `lws`, without those that store the restart counts.
fn settings(lws: &Lws) -> impl Iterator<Item = (&str, &str)> {
    let annotations = lws.meta.annotations.iter();
    annotations.filter(|(key, _)| !RestartCounts::ANNOTATIONS.contains(key))
}

fn have_counts_changed(old: &Lws, new: &Lws) -> bool {
    RestartCounts::ANNOTATIONS
        .iter()
        .any(|key| old.meta.annotation(key) != new.meta.annotation(key))
}

impl Cache {
    /// Enqueues a changed LeaderWorkerSet, and some of its groups:
    ///
    /// - All groups if the set is new, because they may have been reconciled before it was cached.
    /// - All groups if a setting changed, because many settings apply without a rollout.
    /// - If the set was scaled or deleted, or its restart counts changed, only the groups that are
    ///   waiting: behind a scheduling gate, in a restart backoff, stopped at their restart limit,
    ///   or to store a restart.
    pub(super) fn trigger_for_lws(&self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        let Some(lws_key) = delta.versions().next().map(|object| object.key().clone()) else {
            return;
        };
        let affects_groups = match (&delta.old, &delta.new) {
            (Some(old), Some(new)) if has_same_group_settings(old, new) => {
                triggers.add_groups(self.unstored_restarts(new).map(|(group, _)| group));
                old.meta.generation != new.meta.generation
                    || have_counts_changed(old, new)
                    || old.meta.is_terminating() != new.meta.is_terminating()
            }
            (_, Some(_)) => {
                triggers.add_groups(self.pods.groups_by_lws.get(&lws_key));
                true
            }
            (Some(_), None) | (None, None) => true,
        };
        if affects_groups {
            triggers.add_groups(self.pods.retained.get(&lws_key));
            triggers.add_groups(self.pods.in_backoff.get(&lws_key));
            triggers.add_groups(self.pods.gated.get(&lws_key));
        }
        if delta.changes(|lws| lws.meta.generation) {
            triggers.lws_spec_changed.insert(lws_key.clone());
        }
        if let Some(lws) = &delta.new
            && delta.changes(|lws| &lws.status.failing_revisions)
        {
            self.trigger_failing_peers(lws, triggers);
        }
        triggers.add_for_ds_child(delta);
        // Also enqueue the sets of the other roles whose leaders have a scheduling gate. Whether
        // those leaders may start depends on this role's size and status.
        self.trigger_gated(&lws_key, triggers);
        triggers.lws.insert(lws_key);
    }

    pub(super) fn trigger_for_stateful_set(
        &self,
        delta: &Delta<StatefulSet>,
        triggers: &mut Triggers,
    ) {
        if is_routine_status_update(delta) {
            return;
        }
        for version in delta.versions() {
            let meta = &version.meta;
            triggers.lws.extend(meta.lws_key());
            triggers.lws.extend(controlling_lws(meta));
            // If the StatefulSet lacks the LeaderWorkerSet name label, it belongs to no group, so
            // enqueue none.
            if meta.labels.get(label::NAME).is_none() {
                continue;
            }
            triggers.groups.extend(controlling_pod(meta));
            if let Some(lws_key) = controlling_lws(meta) {
                triggers.add_groups(self.pods.retained.get(&lws_key));
            }
        }
        self.trigger_for_new_controller(delta, triggers);
    }

    /// Enqueues all groups of a set when the leaders' StatefulSet or Deployment is added or
    /// adopted. A leader is managed only once its owner references lead to the LeaderWorkerSet.
    fn trigger_for_new_controller<T: Object>(&self, delta: &Delta<T>, triggers: &mut Triggers) {
        if let Some(lws_key) = with_new_controller(delta).and_then(controlling_lws) {
            triggers.add_groups(self.pods.groups_by_lws.get(&lws_key));
        }
    }

    /// Enqueues the Deployment's LeaderWorkerSet. Also enqueues the groups that are stopped at
    /// their restart limit, because lws must release their pods if a rollout or scale-down removes
    /// them.
    pub(super) fn trigger_for_deployment(
        &self,
        delta: &Delta<Deployment>,
        triggers: &mut Triggers,
    ) {
        for version in delta.versions() {
            let meta = &version.meta;
            triggers.lws.extend(meta.lws_key());
            triggers.lws.extend(controlling_lws(meta));
            if let Some(lws_key) = controlling_lws(meta) {
                triggers.add_groups(self.pods.retained.get(&lws_key));
            }
        }
        self.trigger_for_new_controller(delta, triggers);
    }

    /// Enqueues the leaders of a ReplicaSet that was added or adopted, because their owner
    /// references now lead to the LeaderWorkerSet. If a ReplicaSet was resized, enqueues the
    /// LeaderWorkerSet and its retained groups.
    pub(super) fn trigger_for_replica_set(
        &self,
        deltas: &[Delta<ReplicaSet>],
        triggers: &mut Triggers,
    ) {
        let mut changed = BTreeSet::new();
        let mut owners: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for delta in deltas {
            if let Some(new) = &delta.new
                && new.meta.is_terminating()
            {
                changed.extend(new.meta.lws_key());
            }
            if let (Some(old), Some(new)) = (&delta.old, &delta.new)
                && old.replicas != new.replicas
            {
                triggers.lws.extend(new.meta.lws_key());
                changed.extend(new.meta.lws_key());
            }
            if let Some(new) = with_new_controller(delta)
                && let Some(lws) = new.lws_key()
            {
                owners.entry(lws).or_default().insert(&new.uid);
            }
        }
        for lws in changed {
            triggers.add_groups(self.pods.retained.get(&lws));
        }
        for (lws, uids) in owners {
            triggers.add_groups(self.pods.leaders.get(&lws).filter(|key| {
                let owner = self
                    .pod(key)
                    .and_then(|leader| leader.meta.controller_ref.as_ref());
                owner.is_some_and(|owner| uids.contains(&owner.uid))
            }));
            triggers.lws.insert(lws);
        }
    }

    /// Enqueues the owner of a Service, and the set or group with the same name. If that group's
    /// leader has a scheduling gate, also enqueues its LeaderWorkerSet, whose controller removes
    /// the gate once the Service exists.
    pub(super) fn trigger_for_service(&self, delta: &Delta<Service>, triggers: &mut Triggers) {
        for version in delta.versions() {
            let key = &version.meta.key;
            triggers.lws.extend(controlling_lws(&version.meta));
            triggers.lws.extend(self.lws(key).map(|_| key.clone()));
            // Also enqueue an owning DisaggregatedSet. It takes over the Service when one of its
            // LeaderWorkerSets is deleted.
            triggers.ds.extend(controlling_ds(&version.meta));
            let leader = self.pod(key).filter(|pod| pod.is_leader());
            let Some(group) = controlling_pod(&version.meta).or(leader.map(|_| key.clone())) else {
                continue;
            };
            if let Some(leader) = self.pod(&group)
                && is_gated_leader(leader)
            {
                triggers.lws.extend(leader.meta.lws_key());
            }
            triggers.groups.insert(group);
        }
    }

    /// Enqueues the group of a changed pod, unless the update is routine. Also enqueues the sets
    /// that read the changed fields. Adds a set to `waiting` if its other groups may be waiting for
    /// this change.
    ///
    /// For example, the deletion of the worker `llm-0-1` enqueues the group `llm-0`, which handles
    /// the failure. It also enqueues the set `llm` if a new leader may be waiting for old pods to
    /// exit.
    pub(super) fn trigger_for_pod(
        &self,
        delta: &Delta<Pod>,
        triggers: &mut Triggers,
        waiting: &mut WaitingGroups,
    ) {
        let (old, new) = (delta.old.as_deref(), delta.new.as_deref());
        // Call `is_routine_update` at most once per group in a relist, because it scans the whole
        // group. Further changes enqueue the group without that check.
        let is_repeated = match new {
            Some(pod) => !waiting.changed.insert(group_of(pod)),
            None => false,
        };
        if is_repeated || !self.is_routine_update(delta) {
            triggers
                .groups
                .extend(delta.versions().map(|pod| group_of(pod)));
        }
        let leader_changed = old.and_then(leader_view) != new.and_then(leader_view);
        let has_left_gang = delta.deletion().is_some_and(|pod| self.is_in_gang(pod));
        if leader_changed || has_left_gang {
            triggers
                .lws
                .extend(delta.versions().filter_map(|pod| pod.meta.lws_key()));
        }
        triggers.add_for_ds_pod(delta);
        // With Hash identity, recheck the groups that are stopped at their restart limit when a
        // leader changes. They are removed once the set has `replicas` other leaders.
        if leader_changed {
            for pod in delta.versions().filter(|pod| pod.is_hash()) {
                waiting.retained.extend(pod.meta.lws_key());
            }
        }

        // If the pod was deleted or left its set, recheck the set's leaders that have a scheduling
        // gate. They may be waiting for this pod to go away.
        let old_lws = old.and_then(|pod| pod.meta.lws_key());
        let new_lws = new.and_then(|pod| pod.meta.lws_key());
        if old_lws != new_lws {
            waiting.gated.extend(old_lws);
        }
        // If the pod was just scheduled, recheck the leaders that have a scheduling gate, because a
        // rollout starts the next group once the previous one is scheduled.
        if new.is_some_and(Pod::is_bound) && !old.is_some_and(Pod::is_bound) {
            waiting.gated.extend(new_lws);
        }
    }

    /// Enqueues what `waiting` has collected: groups that are stopped at their restart limit, and
    /// sets whose leaders have a scheduling gate.
    pub(super) fn trigger_waiting(&self, waiting: WaitingGroups, triggers: &mut Triggers) {
        for lws_key in waiting.retained {
            triggers.add_groups(self.pods.retained.get(&lws_key));
        }
        for lws_key in waiting.gated {
            self.trigger_gated(&lws_key, triggers);
        }
    }

    /// Returns whether the pod uses a PodGroup, which its deletion may leave unneeded. Users can
    /// set Volcano's annotation themselves, so it counts only if Volcano is the provider.
    fn is_in_gang(&self, pod: &Pod) -> bool {
        let is_native =
            !pod.scheduling_group.is_empty() || state::scheduling_level(&pod.meta).is_some();
        let provider = self.capabilities().scheduler_provider;
        is_native
            || (provider == Some(SchedulerProvider::Volcano) && !pod.volcano_group().is_empty())
    }

    /// Enqueues the sets that may be waiting for a change in the LeaderWorkerSet `lws_key`:
    ///
    /// - That set itself, if `status.unreplacedGroups` lists terminating groups.
    /// - That set and the [others of its DisaggregatedSet](Self::peers_of), if a leader has a
    ///   scheduling gate or an eviction waits for a replacement group.
    fn trigger_gated(&self, lws_key: &ObjectKey, triggers: &mut Triggers) {
        let Some(lws) = self.lws(lws_key) else {
            return;
        };
        if !lws.status.unreplaced_groups.is_empty() {
            triggers.lws.insert(lws_key.clone());
        }
        for peer in self.peers_of(lws) {
            if self.pods.gated.get(peer.key()).next().is_some() || peer.has_surge_eviction() {
                triggers.lws.insert(peer.key().clone());
            }
        }
    }

    /// Enqueues the LeaderWorkerSets and groups whose PodGroups may be built from the Workload.
    pub(super) fn trigger_for_workload(&self, delta: &Delta<Workload>, triggers: &mut Triggers) {
        for version in delta.versions() {
            let lws_key = controlling_lws(&version.meta);
            let delegated = self.delegated(&version.meta.key.namespace);
            for lws_key in lws_key.iter().chain(delegated) {
                triggers.add_groups(self.pods.groups_by_lws.get(lws_key));
                triggers.lws.insert(lws_key.clone());
            }
        }
    }

    /// Returns the LeaderWorkerSets in a namespace that delegate gang scheduling to the Workload of
    /// one of their owners.
    fn delegated<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a ObjectKey> {
        in_namespace(&self.leader_worker_sets, namespace)
            .filter(|lws| {
                let template = lws.meta.annotation(annotation::GROUP_TEMPLATE_NAME);
                !template.is_empty()
            })
            .map(|lws| lws.key())
    }

    pub(super) fn trigger_for_pod_group<T: Object>(
        &self,
        delta: &Delta<T>,
        triggers: &mut Triggers,
    ) {
        for version in delta.versions() {
            self.trigger_pod_group_users(version.meta(), triggers);
        }
    }

    /// Enqueues the groups and LeaderWorkerSets that use a PodGroup, as given by its owner
    /// reference and labels.
    pub(super) fn trigger_pod_group_users(&self, pod_group: &Meta, triggers: &mut Triggers) {
        triggers.groups.extend(controlling_pod(pod_group));
        let index = pod_group.label(label::GROUP_INDEX);
        let sets = [pod_group.lws_key(), controlling_lws(pod_group)];
        for lws_key in sets.into_iter().flatten() {
            let pods = self.pods_with_index(&lws_key, index);
            triggers.add_groups(pods.filter(|pod| pod.is_leader()).map(|pod| pod.key()));
            triggers.lws.insert(lws_key);
        }
    }

    /// When a node's labels change, enqueues the groups whose leader runs on that node and whose
    /// workers do not exist yet. With exclusive placement, creating the workers needs the node's
    /// topology label.
    pub(super) fn trigger_for_node(&self, delta: &Delta<Node>, triggers: &mut Triggers) {
        if let Some(new) = &delta.new
            && delta.changes(|node| &node.meta.labels)
        {
            for pod in self.pods_on(&new.meta.key.name) {
                if pod.is_leader() && self.waits_for_topology(pod) {
                    triggers.groups.insert(pod.key().clone());
                }
            }
        }
    }

    /// Returns whether the group uses exclusive placement and has no worker StatefulSet yet.
    fn waits_for_topology(&self, leader: &Pod) -> bool {
        let lws = leader.meta.lws_key().and_then(|lws_key| self.lws(&lws_key));
        // Check the leader's annotation too, because the leader may come from an older template
        // that used exclusive placement.
        let is_exclusive = lws.is_some_and(|lws| lws.spec.group_topology().is_some())
            || state::exclusive_topology(&leader.meta).is_some();
        let workers = self.stateful_set(&leader.key().sibling(leader.hostname_or_name()));
        is_exclusive
            && !workers.is_some_and(|object| object.meta.is_controlled_by(&leader.meta.uid))
    }
}

/// The fields of a leader pod that the LeaderWorkerSet controller reads. A change to any of them
/// enqueues the set.
///
/// That includes readiness. The status of the StatefulSet or Deployment reports it too, but that
/// event may arrive while the cached pod is still stale.
#[derive(PartialEq, Eq)]
struct LeaderView<'a> {
    lws_key: Option<ObjectKey>,
    uid: &'a str,
    owner: Option<&'a ControllerRef>,
    index: &'a str,
    revision: &'a str,
    size: &'a str,
    exhausted: &'a str,
    failed: bool,
    recreation_delayed: bool,
    eviction_requested_at: Option<Timestamp>,
    ready: bool,
    gated: bool,
    unschedulable: bool,
    terminating: bool,
    scheduling_group: &'a str,
}

fn leader_view(pod: &Pod) -> Option<LeaderView<'_>> {
    if !pod.is_leader() {
        return None;
    }
    Some(LeaderView {
        lws_key: pod.meta.lws_key(),
        uid: pod.meta.uid.as_str(),
        owner: pod.meta.controller_ref.as_ref(),
        index: pod.meta.label(label::GROUP_INDEX),
        revision: pod.meta.label(label::REVISION),
        size: state::raw_group_size(&pod.meta).unwrap_or_default(),
        exhausted: state::raw_exhausted(&pod.meta).unwrap_or_default(),
        failed: pod.has_failed_group(),
        recreation_delayed: state::UnreadyRecord::read(&pod.meta).is_some_and(|it| it.is_delayed),
        eviction_requested_at: state::eviction_requested_at(&pod.meta),
        ready: pod.is_running_and_ready(),
        gated: pod.is_gated(),
        unschedulable: pod.is_unschedulable(),
        terminating: pod.meta.is_terminating(),
        scheduling_group: &pod.scheduling_group,
    })
}

/// Returns the new metadata if the object was added or its controller changed.
fn with_new_controller<T: Object>(delta: &Delta<T>) -> Option<&Meta> {
    let (old, new) = (delta.old.as_deref(), delta.new.as_deref()?.meta());
    match old {
        Some(old) if old.meta().controller_ref == new.controller_ref => None,
        Some(_) | None => Some(new),
    }
}

pub(super) fn controlling_lws(meta: &Meta) -> Option<ObjectKey> {
    controller(meta, |owner| {
        owner.kind == "LeaderWorkerSet" && owner.api_group() == GROUP
    })
}

fn controlling_ds(meta: &Meta) -> Option<ObjectKey> {
    controller(meta, |owner| {
        owner.kind == "DisaggregatedSet" && owner.api_group() == DS_GROUP
    })
}

fn controlling_pod(meta: &Meta) -> Option<ObjectKey> {
    controller(meta, |owner| {
        owner.kind == "Pod" && owner.api_version == "v1"
    })
}

fn controller(meta: &Meta, matches: impl Fn(&ControllerRef) -> bool) -> Option<ObjectKey> {
    let owner = meta
        .controller_ref
        .as_ref()
        .filter(|owner| matches(owner))?;
    Some(meta.key.sibling(&owner.name))
}
