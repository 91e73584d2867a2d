//! Maps a change of an object to the keys that must be reconciled.
//!
//! Triggers are computed from both versions of the object, after the indexes are updated. Each kind
//! has its own watch, so events can arrive in any order: every input of a plan must trigger that
//! plan's key, in case it arrives last.
//!
//! Three classes of groups wait for changes outside of the group:
//!
//! - *gated* groups, whose leader has the replacement scheduling gate
//! - *pending* groups, which are in restart backoff
//! - *retained* groups, whose pods a finalizer keeps after the restart budget is exhausted

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::{DS_GROUP, GROUP, annotation, ds_label, label};

use super::Cache;
use super::change::{Move, Object};
use super::pods::{group_of, is_gated};
use super::predicates::is_mere_count;
use crate::model::{
    Deployment, Ds, Lws, Meta, Node, ObjectKey, Owner, Pod, ReplicaSet, SchedulerProvider, Service,
    StatefulSet, Workload,
};

/// The keys to enqueue.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Wakes {
    /// LeaderWorkerSets.
    pub sets: BTreeSet<ObjectKey>,
    /// Groups, by leader pod.
    pub groups: BTreeSet<ObjectKey>,
    /// The LeaderWorkerSets whose generation changed, which resets their retry backoff.
    pub renewed: BTreeSet<ObjectKey>,
    /// DisaggregatedSets.
    pub disaggregated_sets: BTreeSet<ObjectKey>,
    /// The DisaggregatedSets whose generation changed, which resets their retry backoff.
    pub renewed_disaggregated_sets: BTreeSet<ObjectKey>,
}

/// LeaderWorkerSets whose retained or gated groups a batch of pod changes affects. Enqueuing those
/// groups once per pod would make a relist quadratic.
#[derive(Default)]
pub(super) struct WaitingGroups {
    retained: BTreeSet<ObjectKey>,
    gated: BTreeSet<ObjectKey>,
    /// The groups of the pods that the batch has changed so far.
    changed: BTreeSet<ObjectKey>,
}

impl Wakes {
    /// Returns whether there is no key to enqueue.
    pub fn is_empty(&self) -> bool {
        self.sets.is_empty() && self.groups.is_empty() && self.disaggregated_sets.is_empty()
    }

    fn groups<'a>(&mut self, groups: impl Iterator<Item = &'a ObjectKey>) {
        self.groups.extend(groups.cloned());
    }

    pub(super) fn by_disaggregated_set(&mut self, step: &Move<Ds>) {
        let Some(set) = step.versions().next().map(|object| object.key().clone()) else {
            return;
        };
        let generation = |ds: &Option<Arc<Ds>>| ds.as_ref().map(|ds| ds.meta.generation);
        if generation(&step.old) != generation(&step.new) {
            self.renewed_disaggregated_sets.insert(set.clone());
        }
        self.disaggregated_sets.insert(set);
    }

    /// Triggers the DisaggregatedSet that controls a LeaderWorkerSet or scaler, and the one in its
    /// name label, which may be waiting for a foreign object to release a name.
    pub(super) fn by_part<T: Object>(&mut self, step: &Move<T>) {
        for version in step.versions() {
            let meta = version.meta();
            self.disaggregated_sets.extend(meta.disaggregated_set_key());
            self.disaggregated_sets.extend(controller(meta, |owner| {
                owner.kind == "DisaggregatedSet" && is_of_group(owner, DS_GROUP)
            }));
        }
    }

    /// Triggers a DisaggregatedSet if the readiness, schedulability or sub-role of a pod changed.
    fn by_disaggregated_pod(&mut self, step: &Move<Pod>) {
        let view = |pod: &Option<Arc<Pod>>| {
            pod.as_ref().map(|pod| {
                let label = pod.meta.label(ds_label::SUBROLE).to_owned();
                let is_ready = pod.is_running_and_ready();
                (
                    label,
                    is_ready,
                    pod.meta.is_terminating(),
                    pod.unschedulable_since,
                )
            })
        };
        if view(&step.old) != view(&step.new) {
            let sets = step
                .versions()
                .filter_map(|pod| pod.meta.disaggregated_set_key());
            self.disaggregated_sets.extend(sets);
        }
    }
}

impl Cache {
    /// Triggers the LeaderWorkerSet, and its waiting groups if its spec or deletion state changed.
    /// A new one triggers all of its groups, which may have been reconciled before it was cached.
    pub(super) fn wake_by_set(&self, step: &Move<Lws>, wakes: &mut Wakes) {
        let Some(set) = step.versions().next().map(|object| object.key().clone()) else {
            return;
        };
        let concerns_groups = match (&step.old, &step.new) {
            (Some(old), Some(new)) if old.unsupported == new.unsupported => {
                old.meta.generation != new.meta.generation
                    || old.meta.is_terminating() != new.meta.is_terminating()
            }
            (_, Some(_)) => {
                wakes.groups(self.pods.groups_of.at(&set));
                true
            }
            (Some(_), None) | (None, None) => true,
        };
        if concerns_groups {
            wakes.groups(self.pods.retained.at(&set));
            wakes.groups(self.pods.pending.at(&set));
            wakes.groups(self.pods.gated.at(&set));
        }
        let generation = |lws: &Option<Arc<Lws>>| lws.as_ref().map(|lws| lws.meta.generation);
        if generation(&step.old) != generation(&step.new) {
            wakes.renewed.insert(set.clone());
        }
        wakes.by_part(step);
        wakes.sets.insert(set);
    }

    pub(super) fn wake_by_stateful_set(&self, step: &Move<StatefulSet>, wakes: &mut Wakes) {
        if is_mere_count(step) {
            return;
        }
        for version in step.versions() {
            let meta = &version.meta;
            wakes.sets.extend(meta.set_key());
            wakes.sets.extend(controlling_set(meta));
            // Without the name label, the StatefulSet does not belong to a group.
            if meta.labels.get(label::NAME).is_none() {
                continue;
            }
            wakes.groups.extend(controlling_pod(meta));
            if let Some(set) = controlling_set(meta) {
                wakes.groups(self.pods.retained.at(&set));
                wakes.groups(self.pods.gated.at(&set));
            }
        }
        // A leader is managed only once its owner references lead to the LeaderWorkerSet.
        let linked = linked(step.old.as_deref(), step.new.as_deref(), |object| {
            &object.meta
        });
        if let Some(set) = linked.and_then(|new| controlling_set(&new.meta)) {
            wakes.groups(self.pods.groups_of.at(&set));
        }
    }

    /// Skips gated groups, because the LeaderWorkerSet controller ungates Hash leaders.
    pub(super) fn wake_by_deployment(&self, step: &Move<Deployment>, wakes: &mut Wakes) {
        for version in step.versions() {
            let meta = &version.meta;
            wakes.sets.extend(meta.set_key());
            wakes.sets.extend(controlling_set(meta));
            if let Some(set) = controlling_set(meta) {
                wakes.groups(self.pods.retained.at(&set));
            }
        }
        let linked = linked(step.old.as_deref(), step.new.as_deref(), |d| &d.meta);
        if let Some(set) = linked.and_then(|new| controlling_set(&new.meta)) {
            wakes.groups(self.pods.groups_of.at(&set));
        }
    }

    /// Triggers the Hash leaders whose chain of owner references a ReplicaSet completes.
    pub(super) fn wake_by_replica_set(&self, deltas: &[Move<ReplicaSet>], wakes: &mut Wakes) {
        let mut terminating = BTreeSet::new();
        let mut owners: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for delta in deltas {
            let (old, new) = (delta.old.as_deref(), delta.new.as_deref());
            let deleted = new.filter(|new| new.meta.is_terminating());
            terminating.extend(deleted.and_then(|new| new.meta.set_key()));
            if let Some(new) = linked(old, new, |object| &object.meta)
                && let Some(lws) = new.meta.set_key()
            {
                owners.entry(lws).or_default().insert(&new.meta.uid);
            }
        }
        for lws in terminating {
            wakes.groups(self.pods.retained.at(&lws));
        }
        for (lws, uids) in owners {
            wakes.groups(self.pods.leaders.at(&lws).filter(|key| {
                let owner = self.pod(key).and_then(|leader| leader.meta.owner.as_ref());
                owner.is_some_and(|owner| uids.contains(&owner.uid))
            }));
            wakes.sets.insert(lws);
        }
    }

    /// Triggers the controller of the Service. A Hash leader stays gated until its Service exists,
    /// so the LeaderWorkerSet that ungates it is triggered too.
    pub(super) fn wake_by_service(&self, step: &Move<Service>, wakes: &mut Wakes) {
        for version in step.versions() {
            wakes.sets.extend(controlling_set(&version.meta));
            let group = controlling_pod(&version.meta);
            let leader = group.as_ref().and_then(|group| self.pod(group));
            let waiting = leader.filter(|leader| is_gated(leader) && leader.is_hash());
            wakes
                .sets
                .extend(waiting.and_then(|leader| leader.meta.set_key()));
            wakes.groups.extend(group);
        }
    }

    pub(super) fn wake_by_pod(
        &self,
        step: &Move<Pod>,
        wakes: &mut Wakes,
        waiting: &mut WaitingGroups,
    ) {
        let (old, new) = (step.old.as_deref(), step.new.as_deref());
        // The predicate scans the group, so a batch evaluates it only once for each group.
        let is_repeated = new.is_some_and(|pod| !waiting.changed.insert(group_of(pod)));
        if is_repeated || !self.is_mere_progress(step) {
            wakes
                .groups
                .extend(step.versions().map(|pod| group_of(pod)));
        }
        let is_news = old.and_then(set_view) != new.and_then(set_view);
        if is_news || (new.is_none() && old.is_some_and(|pod| self.is_in_gang(pod))) {
            wakes
                .sets
                .extend(step.versions().filter_map(|pod| pod.meta.set_key()));
        }
        wakes.by_disaggregated_pod(step);
        // Whether a retained Hash group is surplus depends on the other leaders.
        for pod in step.versions().filter(|pod| is_news && pod.is_hash()) {
            waiting.retained.extend(pod.meta.set_key());
        }
        let left = old.and_then(|pod| pod.meta.set_key());
        let joined = new.and_then(|pod| pod.meta.set_key());
        // Only Hash leaders compete with each other for admission.
        let gate_came = old.is_none() && new.is_some_and(|pod| is_gated(pod) && pod.is_hash());
        waiting
            .gated
            .extend(left.filter(|set| Some(set) != joined.as_ref()));
        waiting.gated.extend(joined.filter(|_| gate_came));
    }

    /// Enqueues the groups that wait for the pods that changed.
    pub(super) fn wake_waiting(&self, waiting: WaitingGroups, wakes: &mut Wakes) {
        for set in waiting.retained {
            wakes.groups(self.pods.retained.at(&set));
        }
        for set in waiting.gated {
            self.wake_gated(set, wakes);
        }
    }

    /// Returns whether the pod uses a PodGroup, which its deletion may leave unneeded. Users can
    /// set Volcano's annotation themselves, so it counts only if Volcano is the provider.
    fn is_in_gang(&self, pod: &Pod) -> bool {
        let mode = pod.meta.annotation(annotation::WORKLOAD_AWARE_SCHEDULING);
        let is_native = !pod.scheduling_group.is_empty() || !mode.is_empty();
        let provider = self.environment().scheduler_provider;
        is_native
            || (provider == Some(SchedulerProvider::Volcano) && !pod.volcano_group().is_empty())
    }

    /// Triggers the gated groups, and the LeaderWorkerSet if it has Hash leaders to ungate.
    fn wake_gated(&self, set: ObjectKey, wakes: &mut Wakes) {
        wakes.groups(self.pods.gated.at(&set));
        let mut gated = self.pods.gated.at(&set).filter_map(|key| self.pod(key));
        if gated.any(|leader| leader.is_hash()) {
            wakes.sets.insert(set);
        }
    }

    /// Triggers the LeaderWorkerSets and groups whose PodGroups may be built from the Workload.
    pub(super) fn wake_by_workload(&self, step: &Move<Workload>, wakes: &mut Wakes) {
        for version in step.versions() {
            let set = controlling_set(&version.meta);
            for set in set.iter().chain(self.delegated(&version.meta.key)) {
                wakes.groups(self.pods.groups_of.at(set));
                wakes.sets.insert(set.clone());
            }
        }
    }

    /// Returns the LeaderWorkerSets in the namespace of `key` that use the Workload of an owner.
    fn delegated(&self, key: &ObjectKey) -> impl Iterator<Item = &ObjectKey> {
        let namespace = key.namespace.clone();
        self.leader_worker_sets
            .range(key.sibling("")..)
            .take_while(move |(key, _)| key.namespace == namespace)
            .filter(|(_, set)| {
                let template = set.meta.annotation(annotation::GROUP_TEMPLATE_NAME);
                !template.is_empty()
            })
            .map(|(key, _)| key)
    }

    pub(super) fn wake_by_pod_group<T: Object>(&self, step: &Move<T>, wakes: &mut Wakes) {
        for version in step.versions() {
            let meta = version.meta();
            wakes.groups.extend(controlling_pod(meta));
            let sets = meta.set_key().into_iter().chain(controlling_set(meta));
            for set in sets {
                let pods = self.pods_with_index(&set, meta.label(label::GROUP_INDEX));
                let leaders = pods.filter(|pod| pod.is_leader());
                wakes
                    .groups
                    .extend(leaders.map(|leader| leader.key().clone()));
                wakes.sets.insert(set);
            }
        }
    }

    /// Triggers the groups that wait for a topology label on their leader's node.
    pub(super) fn wake_by_node(&self, step: &Move<Node>, wakes: &mut Wakes) {
        let Some(new) = &step.new else {
            return;
        };
        if step
            .old
            .as_ref()
            .is_some_and(|old| old.meta.labels == new.meta.labels)
        {
            return;
        }
        let bound = self.pods.bound.at(&new.meta.key.name.as_ref().into());
        wakes.groups(bound.filter(|group| self.waits_for_topology(group)));
    }

    /// Returns whether the group uses exclusive placement and has no worker StatefulSet yet.
    fn waits_for_topology(&self, group: &ObjectKey) -> bool {
        let Some(leader) = self.pod(group) else {
            return false;
        };
        let lws = leader.meta.set_key().and_then(|set| self.set(&set));
        // The leader may be of an older revision than the LeaderWorkerSet.
        let is_exclusive = lws.is_some_and(|lws| lws.spec.group_topology().is_some())
            || !leader
                .meta
                .annotation(annotation::EXCLUSIVE_TOPOLOGY)
                .is_empty();
        // The worker StatefulSet is named after the leader's hostname.
        let name = if leader.hostname.is_empty() {
            &group.name
        } else {
            leader.hostname.as_ref()
        };
        let workers = self.stateful_set(&group.sibling(name));
        is_exclusive
            && !workers.is_some_and(|object| object.meta.is_controlled_by(&leader.meta.uid))
    }
}

/// The fields of a leader pod that the LeaderWorkerSet controller reads.
///
/// Readiness also changes the status of the leader workload, but that event may arrive before the
/// pod is updated in the cache.
#[derive(PartialEq, Eq)]
struct SetView<'a> {
    set: Option<ObjectKey>,
    uid: &'a str,
    owner: Option<&'a Owner>,
    index: &'a str,
    revision: &'a str,
    size: &'a str,
    exhausted: &'a str,
    ready: bool,
    gated: bool,
    unschedulable: bool,
    terminating: bool,
    scheduling_group: &'a str,
}

fn set_view(pod: &Pod) -> Option<SetView<'_>> {
    pod.is_leader().then(|| SetView {
        set: pod.meta.set_key(),
        uid: pod.meta.uid.as_str(),
        owner: pod.meta.owner.as_ref(),
        index: pod.meta.label(label::GROUP_INDEX),
        revision: pod.meta.label(label::REVISION),
        size: pod.meta.annotation(annotation::SIZE),
        exhausted: pod.meta.annotation(annotation::RESTART_BUDGET_EXHAUSTED),
        ready: pod.is_running_and_ready(),
        gated: pod.is_gated(),
        unschedulable: pod.is_unschedulable(),
        terminating: pod.meta.is_terminating(),
        scheduling_group: &pod.scheduling_group,
    })
}

/// Returns the new version if the object was added or its controller changed.
fn linked<'a, T>(old: Option<&T>, new: Option<&'a T>, meta: impl Fn(&T) -> &Meta) -> Option<&'a T> {
    new.filter(|new| old.is_none_or(|old| meta(old).owner != meta(new).owner))
}

fn controlling_set(meta: &Meta) -> Option<ObjectKey> {
    controller(meta, |owner| {
        owner.kind == "LeaderWorkerSet" && is_of_group(owner, GROUP)
    })
}

fn is_of_group(owner: &Owner, group: &str) -> bool {
    owner
        .api_version
        .split_once('/')
        .is_some_and(|(of, _)| of == group)
}

fn controlling_pod(meta: &Meta) -> Option<ObjectKey> {
    controller(meta, |owner| {
        owner.kind == "Pod" && owner.api_version == "v1"
    })
}

fn controller(meta: &Meta, is_wanted: impl Fn(&Owner) -> bool) -> Option<ObjectKey> {
    let owner = meta.owner.as_ref().filter(|owner| is_wanted(owner))?;
    Some(meta.key.sibling(&owner.name))
}
