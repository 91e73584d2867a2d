//! Collects the cached objects that a LeaderWorkerSet (LWS) reconcile reads.

mod availability;
mod gates;
mod node_loss;
pub(super) mod retention;
pub(super) mod shortfall;
mod stuck_pods;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::failure::RecentFailure;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_cache::Cache;
use lws_gangs::GangSnapshot;
use lws_model::{
    CompactMap, Deployment, GroupView, Kind, Lws, ObjectKey, Pod, ReplicaSet, Revision, Service,
    StatefulSet, Uid, VolumeClaim,
};
use lws_plan::FailedWrite;
use lws_plan::denial::{ApiDenial, lasting_reason, without_usage};
use lws_policies::capacity::pending_groups::{PendingGroup, pending_groups};
use lws_policies::capacity::{Shortages, StableRevision};
use lws_policies::disruption::budget::DisruptionBudgets;
use lws_policies::disruption::surge_evictions::{Queue, SurgeEvictions};
use lws_resources::group_size;

use self::availability::Availability;
use self::gates::GateSnapshot;
use self::node_loss::NodeLoss;
use self::retention::Retention;
use self::shortfall::Shortfall;
use self::stuck_pods::StuckPods;
use super::leader_workload::{Applied, LeaderWorkload, TemplateHashes, WorkloadOwnership};
use super::template::revisions::{self, Rollback};
use crate::awaited_domain::AwaitedDomain;
use crate::last_group::LastGroup;
use crate::priority::non_serving_groups::NonServingGroups;
use crate::status::failing_revisions::StartEvidence;
use crate::status::unready_workers;

/// A LeaderWorkerSet and its related objects at one point in time.
#[derive(Clone, Debug, PartialEq)]
pub struct LwsSnapshot {
    /// The LeaderWorkerSet to reconcile. To apply an earlier template, a reconcile copies the
    /// snapshot and reverts the template in this field.
    pub lws: Arc<Lws>,
    /// The StatefulSet with the LWS's name, regardless of its owner.
    pub leader_sts: Option<Arc<StatefulSet>>,
    /// The Deployment with the LWS's name, regardless of its owner.
    pub deployment: Option<Arc<Deployment>>,
    /// ReplicaSets that this Deployment controls, by UID.
    pub replica_sets: BTreeMap<Uid, Arc<ReplicaSet>>,
    /// The pods on nodes that are not ready.
    pub node_loss: NodeLoss,
    /// The groups that lack nodes or quota.
    pub pending: Vec<PendingGroup>,
    /// The nodes or quota that each pending group lacks.
    pub shortages: Shortages,
    /// The scheduled but unready groups, which a rollout may have to delete to free their capacity.
    pub non_serving_groups: NonServingGroups,
    /// Whether the last serving group stays.
    pub last_group: LastGroup,
    /// The next `status.servesWithUnreadyWorkers`.
    pub serves_with_unready_workers: bool,
    /// How far the groups of each revision got in starting, which determines
    /// `status.failingRevisions`.
    pub starts: StartEvidence,
    /// The last revision that was available, to fall back on while the new revision is failing.
    pub stable: Option<StableRevision>,
    /// The pods that [cannot run](Pod::is_blocked) for a reason other than a lack of nodes, sorted
    /// by name.
    pub blocked_pods: Vec<Arc<Pod>>,
    /// The terminating pods that are stuck, or will count as stuck unless they exit in time.
    pub stuck_pods: StuckPods,
    /// All leaders and workers. Filled only with `groupIdentity: Hash`, while a leader has its
    /// scheduling gate or a group is terminating.
    pub pods: Vec<Arc<Pod>>,
    /// The state that determines whether a leader's scheduling gate can be removed.
    pub gates: GateSnapshot,
    /// The ComputeDomains that leaders with a scheduling gate wait for, by the leader's UID.
    pub awaited_domains: BTreeMap<Uid, AwaitedDomain>,
    /// The Service with the LWS's name, regardless of its owner.
    pub service: Option<Arc<Service>>,
    /// PersistentVolumeClaims that are labeled with the LWS's name.
    pub claims: Vec<Arc<VolumeClaim>>,
    /// Those of `claims` that a StatefulSet has just created under `whenDeleted: Delete`.
    pub new_claims: BTreeSet<Uid>,
    /// The PersistentVolumeClaim retention policy of the current spec, even if `lws` was reverted
    /// to an earlier template. If `None`, no claim is changed.
    pub retention: Option<Retention>,
    /// The ownerless objects that the LWS may adopt.
    pub orphans: LwsOrphans,
    /// The state of `disruptionPolicy`, if the LWS has or needs a PodDisruptionBudget.
    pub pdbs: Option<DisruptionBudgets>,
    /// The state of evictions that wait for a replacement group (`waitForReplacementSeconds`).
    pub surge_evictions: SurgeEvictions,
    /// The groups of all sets that compete with the replacements for nodes.
    pub queue: Queue,
    /// Leader pods, by name.
    pub leaders: Vec<Arc<Pod>>,
    /// The effect of `minReadySeconds` on the groups.
    pub availability: Availability,
    /// The pods that have yet to be created.
    pub shortfall: Shortfall,
    /// StatefulSets that are labeled with the LWS's name, by name.
    pub stateful_sets: BTreeMap<Arc<str>, Arc<StatefulSet>>,
    /// ControllerRevisions that are labeled with the LWS's name, by name.
    pub revisions: Vec<Arc<Revision>>,
    /// The last server-side apply of the leader workload. Set by the `runtime` module.
    pub applied: Option<Applied>,
    /// The hashes of the desired and the stored leader template after the last successful write.
    /// While neither hash changes, a difference between the two templates is accepted as a
    /// webhook's change. Set by the `runtime` module.
    pub settled_templates: Option<TemplateHashes>,
    /// The failed write that this manager last reported. Set by the `runtime` module.
    pub reported_write: Option<ReportedWrite>,
    /// The group failures that this manager has observed.
    pub failures: Vec<RecentFailure>,
    /// The reason that a pod, worker StatefulSet or Service is missing. The manager binary sets it
    /// from `FailedCreate` events and ResourceQuotas, which are not cached.
    pub create_failure: Option<CreateFailure>,
    /// The gang scheduling provider and its objects, if `spec.scheduling` is set.
    pub gangs: GangSnapshot,
}

impl LwsSnapshot {
    /// Returns whether `leader` belongs to a leader workload that the LWS controls or adopts.
    /// Labels are not enough, because any pod can copy them.
    pub(super) fn owns_leader(&self, leader: &Pod) -> bool {
        let ownership = WorkloadOwnership::classify(&self.lws, self.leader_workload());
        let (Some(WorkloadOwnership::Owned(workload)), Some(owner)) =
            (ownership, &leader.meta.controller_ref)
        else {
            return false;
        };
        match self.lws.spec.group_identity() {
            GroupIdentity::Ordinal => owner.uid == workload.meta.uid,
            GroupIdentity::Hash => self.replica_sets.contains_key(&owner.uid),
        }
    }

    /// Lists the leaders that are Ready and not terminating, which their [Deployment counts as
    /// ready](GroupView::is_ready_in_deployment).
    pub(super) fn ready_leaders(&self) -> impl Iterator<Item = &Pod> + Clone {
        let leaders = self.leaders.iter().map(Arc::as_ref);
        leaders.filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment())
    }

    /// Returns whether an update to `revision_key` is a rollback, and which revisions of the
    /// leaders it rolls back.
    pub(crate) fn rollback(&self, revision_key: &str) -> Rollback<'_> {
        revisions::rollback(&self.lws, &self.revisions, &self.leaders, revision_key)
    }

    /// Returns `leader` together with its worker StatefulSet.
    pub(super) fn group<'a>(&'a self, leader: &'a Pod) -> GroupView<'a> {
        let workers = self.stateful_sets.get(&leader.key().name);
        let workers = workers.or_else(|| self.stateful_sets.get(leader.hostname_or_name()));
        GroupView::new(leader, workers.map(Arc::as_ref))
            .with_default_size(group_size(&self.lws.spec))
    }

    /// Returns whether the leader and all workers of a group are ready.
    pub(super) fn is_group_ready(&self, leader: &Pod) -> bool {
        if leader.is_hash() {
            return GroupView::of_leader(leader).is_ready_in_deployment();
        }
        self.group(leader).is_ready()
    }

    /// Returns the workload of the kind that `groupIdentity` requires, regardless of its owner.
    pub(super) fn leader_workload(&self) -> Option<LeaderWorkload<'_>> {
        match self.lws.spec.group_identity() {
            GroupIdentity::Ordinal => self.leader_sts.as_deref().map(LeaderWorkload::from),
            GroupIdentity::Hash => self.deployment.as_deref().map(LeaderWorkload::from),
        }
    }
}

/// Takes a snapshot of the LeaderWorkerSet `key`. Returns `None` if it is not cached.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<LwsSnapshot> {
    let lws = cache.lws(key)?.clone();
    let shortages = Shortages::observe(&lws, cache);
    let stateful_sets = cache
        .stateful_sets_of(key)
        .map(|sts| (sts.key().name.clone(), cache.with_ready_workers(sts)))
        .collect();
    let leaders: Vec<_> = cache.leaders_of(key).cloned().collect();
    let gated: Vec<_> = leaders.iter().filter(|leader| leader.is_gated()).collect();
    let deployment = cache.deployment(key);
    let blocked_pods = cache.blocked_pods(&lws);
    let non_serving_groups = NonServingGroups::observe(&lws, &shortages, &blocked_pods, cache);
    // Leave out the workers of a leader that does not belong to this LWS. They would look like a
    // terminating group, and block a replacement forever.
    // Test: `groups_of_a_duplicate_block_no_leader`.
    let is_listed = |pod: &&Arc<Pod>| {
        cache.is_member(&lws, pod)
            && cache
                .leader_of(pod)
                .is_none_or(|leader| cache.is_member(&lws, leader))
    };
    let needs_pods = gated.iter().any(|leader| leader.is_hash())
        || (lws.spec.group_identity() == GroupIdentity::Hash
            && leaderless(&leaders, cache.pods_of(key)).any(|pod| is_listed(&pod)));
    let pods = if needs_pods {
        cache.pods_of(key).filter(is_listed).cloned().collect()
    } else {
        Vec::new()
    };
    Some(LwsSnapshot {
        replica_sets: deployment.map_or_else(BTreeMap::new, |found| replica_sets(found, cache)),
        deployment: deployment.cloned(),
        pods,
        node_loss: NodeLoss::observe(&lws, cache),
        stuck_pods: StuckPods::observe(&lws, cache),
        pending: pending_groups(&lws, &shortages, cache),
        starts: StartEvidence::observe(&lws, &blocked_pods, cache),
        stable: StableRevision::observe(&lws, cache),
        last_group: LastGroup::observe(&lws, &leaders, &shortages, cache),
        serves_with_unready_workers: unready_workers::observe(&lws, cache),
        shortages,
        blocked_pods,
        non_serving_groups,
        gates: GateSnapshot::observe(&lws, &gated, cache),
        awaited_domains: AwaitedDomain::of_leaders(&lws, &leaders, cache),
        leader_sts: cache.stateful_set(key).cloned(),
        service: cache.service(key).cloned(),
        claims: cache.claims_of(key).cloned().collect(),
        new_claims: cache
            .claims_of(key)
            .filter(|claim| cache.is_new_claim(claim))
            .map(|claim| claim.meta.uid.clone())
            .collect(),
        retention: Retention::observe(&lws, cache),
        pdbs: DisruptionBudgets::for_lws(&lws, cache),
        surge_evictions: SurgeEvictions::observe(&lws, cache),
        queue: Queue::observe(&lws, cache),
        orphans: LwsOrphans::observe(key, cache),
        availability: Availability::observe(&lws, &leaders, cache),
        shortfall: Shortfall::observe(&lws, cache),
        leaders,
        stateful_sets,
        revisions: cache.revisions_of(key).cloned().collect(),
        applied: None,
        settled_templates: None,
        reported_write: None,
        failures: cache.observed_failures(&lws).to_vec(),
        create_failure: None,
        gangs: GangSnapshot::observe(&lws, cache),
        lws,
    })
}

/// Returns the `pods` whose group's leader is missing or terminating.
fn leaderless<'a>(
    leaders: &'a [Arc<Pod>],
    pods: impl Iterator<Item = &'a Arc<Pod>>,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    let live: BTreeSet<&str> = leaders
        .iter()
        .filter(|leader| !leader.meta.is_terminating())
        .map(|leader| leader.meta.label(label::GROUP_INDEX))
        .collect();
    pods.filter(move |pod| !live.contains(pod.meta.label(label::GROUP_INDEX)))
}

fn replica_sets(deployment: &Deployment, cache: &Cache) -> BTreeMap<Uid, Arc<ReplicaSet>> {
    cache
        .replica_sets_of(deployment.key())
        .filter(|workload| workload.meta.is_controlled_by(&deployment.meta.uid))
        .map(|workload| (workload.meta.uid.clone(), workload.clone()))
        .collect()
}

/// Objects that are labeled with the name of an LWS and have no controller reference.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LwsOrphans {
    /// The ownerless StatefulSets, except those whose deletion could delete a
    /// PersistentVolumeClaim.
    pub(super) stateful_sets: Vec<Arc<StatefulSet>>,
    pub(super) pods: Vec<Arc<Pod>>,
    pub(super) services: Vec<Arc<Service>>,
}

impl LwsOrphans {
    pub(super) fn observe(lws: &ObjectKey, cache: &Cache) -> Self {
        let keys = |kind| cache.orphans_of(lws, kind);
        Self {
            stateful_sets: cache
                .stateful_sets_of(lws)
                .filter(|sts| sts.meta.is_adoptable() && !cache.endangers_claims(sts))
                .cloned()
                .collect(),
            pods: keys(Kind::Pod)
                .filter_map(|key| cache.pod(key))
                .cloned()
                .collect(),
            services: keys(Kind::Service)
                .filter_map(|key| cache.service(key))
                .cloned()
                .collect(),
        }
    }

    /// Returns the annotations of a leader that was restored without its workload.
    pub(super) fn leader_annotations(&self) -> Option<&CompactMap> {
        let leader = self
            .pods
            .iter()
            .find(|pod| pod.is_leader() && pod.meta.is_adoptable())?;
        Some(&leader.meta.annotations)
    }
}

/// The failed write that the `ReplicaFailure` condition describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedWrite {
    /// The generation of the LeaderWorkerSet for which the write was made.
    pub generation: i64,
    /// The write, with the error of its first failed attempt.
    pub write: FailedWrite,
}

/// A failure of another controller to create a pod, a worker StatefulSet or a group's Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateFailure {
    /// The kind of the missing object.
    pub kind: Kind,
    /// The message of the `FailedCreate` event, or of [`MissingPods`](super::MissingPods), without
    /// the parts that change with each attempt.
    pub message: String,
    /// Why the API server refused the request, as parsed from the message.
    pub denial: ApiDenial,
}

impl CreateFailure {
    /// Creates a failure from the message of a `FailedCreate` event about an object of `kind`.
    pub fn new(kind: Kind, message: String) -> Self {
        let denial = ApiDenial::from_message(&message);
        let message = match kind {
            Kind::Pod => format!("A pod cannot be created: {}", lasting_reason(&message)),
            _ => without_usage(&message),
        };
        Self {
            kind,
            message,
            denial,
        }
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{CacheExt, default_lws, demo_with, leader};
    use serde_json::json;

    use super::*;
    use crate::tests::fixture::two_ready_groups;

    #[test]
    fn snapshot_contains_the_objects_of_the_lws() {
        let mut expected = two_ready_groups(default_lws());
        let mut cache = Cache::default();
        let key = expected.lws.key();
        assert_eq!(observe(key, &cache), None);
        cache.put(&expected.lws);
        let leader_sts = expected.leader_sts.as_deref().unwrap();
        for workload in expected
            .stateful_sets
            .values()
            .map(|workload| &**workload)
            .chain([leader_sts])
        {
            cache.put(workload.clone());
        }
        cache.put(expected.service.as_ref().unwrap());
        cache.relist(&expected.revisions);
        cache.relist(&expected.leaders);
        let mut observed = observe(key, &cache).unwrap();
        assert!(
            observed.stateful_sets.remove(&key.name).is_some(),
            "the leader StatefulSet is labeled with the LWS's name too"
        );
        // The leaders of the fixture have no owner.
        assert_ne!(std::mem::take(&mut observed.orphans), LwsOrphans::default());
        assert!(observed.retention.take().is_some());
        observed.last_group = LastGroup::default();
        observed.serves_with_unready_workers = false;
        // No worker pod is cached, which overrides the status of the StatefulSets.
        for sts in expected.stateful_sets.values_mut() {
            Arc::make_mut(sts).status.available = 0;
        }
        assert_eq!(observed, expected);
    }

    #[test]
    fn pods_are_listed_only_for_a_gated_leader_and_exclude_foreign_ones() {
        let lws = demo_with(json!({"spec": {"groupIdentity": "Hash"}}));
        let mut cache = Cache::default();
        cache.put(lws.clone());
        let leader = |name| leader("demo", name).name(name).hash_identity().unready();
        cache.put(leader("demo-running"));
        cache.put(leader("foreign"));
        assert_eq!(observe(lws.key(), &cache).unwrap().pods, []);

        cache.put(leader("demo-gated").gated());
        let pods = observe(lws.key(), &cache).unwrap().pods;
        let names: BTreeSet<_> = pods.iter().map(|pod| &*pod.key().name).collect();
        assert_eq!(names, ["demo-gated", "demo-running"].into());
    }
}
