//! Collects the cached objects that a LeaderWorkerSet (LWS) reconcile reads.
//!
//! The *leader workload* is the StatefulSet or Deployment that runs the leader pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::failure::RecentFailure;

use super::CreateFailure;
use super::adoption::Orphans;
use super::availability::Availability;
use super::claims::Retention;
use super::leader_workload::Applied;
use super::node_loss::NodeLoss;
use super::scheduling::GangSnapshot;
use crate::cache::Cache;
use crate::controllers::disruption::DisruptionBudgets;
use crate::model::{
    Deployment, Lws, ObjectKey, Pod, Revision, Service, StatefulSet, Uid, VolumeClaim,
};

/// A LeaderWorkerSet and its related objects at one point in time.
#[derive(Clone, Debug, PartialEq)]
pub struct Snapshot {
    /// The LeaderWorkerSet.
    pub lws: Arc<Lws>,
    /// The StatefulSet with the LWS's name, regardless of its owner.
    pub leader_sts: Option<Arc<StatefulSet>>,
    /// The Deployment with the LWS's name, regardless of its owner.
    pub deployment: Option<Arc<Deployment>>,
    /// ReplicaSets that this Deployment controls.
    pub replica_sets: BTreeSet<Uid>,
    /// The pods on nodes that are not ready.
    pub node_loss: NodeLoss,
    /// All pods, except those stuck terminating because a node is not ready. Empty unless a leader
    /// with `groupIdentity: Hash` has a scheduling gate.
    pub pods: Vec<Arc<Pod>>,
    /// Those leaders with a scheduling gate whose per-group Service exists.
    pub leaders_with_service: BTreeSet<Uid>,
    /// The Service with the LWS's name, regardless of its owner.
    pub service: Option<Arc<Service>>,
    /// PersistentVolumeClaims that are labeled with the LWS's name.
    pub claims: Vec<Arc<VolumeClaim>>,
    /// The retention policy of the live spec. It also applies while `lws` holds the previous
    /// revision because the new template is rejected. With `None`, no claim is changed.
    pub retention: Option<Retention>,
    /// Candidates for adoption.
    pub orphans: Orphans,
    /// The state of `disruptionPolicy`, if the LWS has or needs a PodDisruptionBudget.
    pub budgets: Option<DisruptionBudgets>,
    /// Leader pods, by name.
    pub leaders: Vec<Arc<Pod>>,
    /// The effect of `minReadySeconds` on the groups.
    pub availability: Availability,
    /// StatefulSets that are labeled with the LWS's name, by name.
    pub stateful_sets: BTreeMap<Arc<str>, Arc<StatefulSet>>,
    /// ControllerRevisions that are labeled with the LWS's name, by name.
    pub revisions: Vec<Arc<Revision>>,
    /// The last server-side apply of the leader workload. Set by the `runtime` module.
    pub applied: Option<Applied>,
    /// The group failures that this manager has observed. Set by the `runtime` module.
    pub failures: Vec<RecentFailure>,
    /// The reason that a pod, worker StatefulSet or Service is missing. The manager binary sets it
    /// from `FailedCreate` events, which are not cached.
    pub create_failure: Option<CreateFailure>,
    /// The gang scheduling provider and its objects, if `spec.scheduling` is set.
    pub gangs: GangSnapshot,
}

/// Takes a snapshot of the LeaderWorkerSet `key`. Returns `None` if it is not cached.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<Snapshot> {
    let lws = cache.lws(key)?.clone();
    let stateful_sets = cache
        .stateful_sets_of(key)
        .map(|sts| (sts.key().name.clone(), cache.with_ready_workers(sts)))
        .collect();
    let leaders: Vec<_> = cache.leaders_of(key).cloned().collect();
    let gated: Vec<_> = leaders
        .iter()
        .filter(|leader| leader.is_gated() && leader.is_hash())
        .collect();
    let node_loss = NodeLoss::observe(&lws, cache);
    let deployment = cache.deployment(key);
    Some(Snapshot {
        replica_sets: deployment.map_or_else(BTreeSet::new, |found| replica_sets(found, cache)),
        deployment: deployment.cloned(),
        pods: if gated.is_empty() {
            Vec::new()
        } else {
            cache
                .pods_of(key)
                .filter(|pod| cache.is_member(&lws, pod) && !node_loss.is_stuck(pod))
                .cloned()
                .collect()
        },
        node_loss,
        leaders_with_service: gated
            .into_iter()
            .filter(|leader| has_own_service(leader, cache))
            .map(|leader| leader.meta.uid.clone())
            .collect(),
        leader_sts: cache.stateful_set(key).cloned(),
        service: cache.service(key).cloned(),
        claims: cache.claims_of(key).cloned().collect(),
        retention: Retention::observe(&lws, cache),
        budgets: DisruptionBudgets::for_lws(&lws, cache),
        orphans: Orphans::observe(key, cache),
        availability: Availability::observe(&lws, &leaders, cache),
        leaders,
        stateful_sets,
        revisions: cache.revisions_of(key).cloned().collect(),
        applied: None,
        failures: Vec::new(),
        create_failure: None,
        gangs: GangSnapshot::observe(&lws, cache),
        lws,
    })
}

fn replica_sets(deployment: &Deployment, cache: &Cache) -> BTreeSet<Uid> {
    cache
        .replica_sets_of(deployment.key())
        .filter(|workload| workload.meta.is_controlled_by(&deployment.meta.uid))
        .map(|workload| workload.meta.uid.clone())
        .collect()
}

fn has_own_service(leader: &Pod, cache: &Cache) -> bool {
    let service = cache.service(&leader.key().sibling(&leader.subdomain));
    service.is_some_and(|service| {
        service.meta.is_controlled_by(&leader.meta.uid) && !service.meta.is_terminating()
    })
}

#[cfg(test)]
mod tests {

    use serde_json::json;

    use super::*;

    use crate::controllers::leaderworkerset::tests::fixture::{stored_service, two_ready_groups};

    use crate::resources::service::replica_service;
    use crate::testing::{CacheExt, default_lws, demo_with, leader, node, pod};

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
        assert_ne!(std::mem::take(&mut observed.orphans), Orphans::default());
        assert!(observed.retention.take().is_some());
        // No worker pod is cached, which overrides the status of the StatefulSets.
        for sts in expected.stateful_sets.values_mut() {
            Arc::make_mut(sts).status.available = 0;
        }
        assert_eq!(observed, expected);
    }

    #[test]
    fn pods_are_listed_only_for_a_gated_leader_and_exclude_foreign_and_stuck_ones() {
        let lws = demo_with(json!({"spec": {"groupIdentity": "Hash"}}));
        let mut cache = Cache::default();
        cache.put(lws.clone());
        cache.put(
            node("lost").status(json!({"conditions": [{"type": "Ready", "status": "Unknown"}]})),
        );
        let leader = |name| leader("demo", name).name(name).hash_identity().unready();
        cache.put(leader("demo-running"));
        cache.put(leader("foreign"));
        cache.put(leader("demo-stuck").on_node("lost").terminating());
        assert_eq!(observe(lws.key(), &cache).unwrap().pods, []);

        cache.put(leader("demo-gated").gated());
        let pods = observe(lws.key(), &cache).unwrap().pods;
        let names: BTreeSet<_> = pods.iter().map(|pod| &*pod.key().name).collect();
        assert_eq!(names, ["demo-gated", "demo-running"].into());
    }

    #[test]
    fn recreated_leader_does_not_use_the_service_of_its_predecessor() {
        let mut pod = pod("demo-0").subdomain("demo-0").build();
        let mut cache = Cache::default();
        assert!(!has_own_service(&pod, &cache));
        let own = stored_service(replica_service(&default_lws(), &pod));
        cache.put(own);
        assert!(has_own_service(&pod, &cache));
        pod.meta.uid = "recreated".into();
        assert!(!has_own_service(&pod, &cache));
    }
}
