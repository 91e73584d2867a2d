//! The state from which a LeaderWorkerSet (LWS) starts, assigns and ends its
//! [holds](crate::controllers::node_hold).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_label;

use super::contention::may_delete;
use crate::cache::Cache;
use crate::controllers::node_hold::{NodeHolds, can_claim, is_live, is_unplaced, other_revisions};
use crate::model::{Ds, Lws, Pod, Revision, Uid, state};
use crate::status::conditions::{QUOTA_EXCEEDED, find_true};

/// The state of `holdNodesSeconds`. It is empty for an LWS that has never used it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HoldSnapshot {
    pub(crate) state: NodeHolds,
    /// The placeholders that the LWS controls.
    pub(crate) placeholders: Vec<Arc<Pod>>,
    /// The UIDs of those `unplaced` leaders that the LWS may delete.
    pub(crate) displaceable: BTreeSet<Uid>,
    /// The workers of each leader, by its UID.
    pub(crate) workers: BTreeMap<Uid, Vec<Arc<Pod>>>,
    /// The UIDs of the leaders whose groups are [unplaced](is_unplaced).
    pub(crate) unplaced: BTreeSet<Uid>,
    /// The creation time of each ReplicaSet that is labeled with the LWS's name. Unlike
    /// [`LwsSnapshot::replica_sets`](super::LwsSnapshot::replica_sets), this includes those that
    /// the Deployment does not control, such as orphans that it has yet to adopt.
    pub(crate) replica_sets: BTreeMap<Uid, Option<Timestamp>>,
    /// Whether a pod of the LWS, or of its slice of a DisaggregatedSet, is unschedulable. It is
    /// only observed while there is a hold.
    pub(crate) has_unschedulable_pod: bool,
    /// The time since which a ResourceQuota has rejected pods of the same sets.
    pub(crate) over_quota_since: Option<Timestamp>,
    /// The DisaggregatedSet, if it has `other_revisions` of this role.
    pub(crate) ds: Option<Arc<Ds>>,
    pub(crate) other_revisions: Vec<OtherRevision>,
}

/// The LWS of another revision of the same role, which can get the nodes of this one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OtherRevision {
    pub lws: Arc<Lws>,
    /// The groups that it has yet to place in this rollout, and for which it holds no nodes.
    pub vacancies: usize,
    pub has_unschedulable_pod: bool,
    pub placeholders: Vec<Arc<Pod>>,
    pub revisions: Vec<Arc<Revision>>,
}

impl HoldSnapshot {
    pub(crate) fn observe(lws: &Lws, leaders: &[Arc<Pod>], cache: &Cache) -> Self {
        let mut snapshot = Self {
            state: NodeHolds::of_set(lws, cache.pods_of(lws.key()), cache),
            placeholders: cache.placeholders_of(lws).cloned().collect(),
            ..Self::default()
        };
        if snapshot.state.period.is_none() {
            return snapshot;
        }
        for leader in leaders {
            let workers = cache.workers_of(cache.group_view(leader));
            if is_unplaced(leader, &workers) {
                snapshot.unplaced.insert(leader.meta.uid.clone());
                if may_delete(lws, leader, cache) {
                    snapshot.displaceable.insert(leader.meta.uid.clone());
                }
            }
            snapshot.workers.insert(leader.meta.uid.clone(), workers);
        }
        snapshot.replica_sets = cache
            .replica_sets_of(lws.key())
            .map(|rs| (rs.meta.uid.clone(), rs.meta.creation_timestamp))
            .collect();
        if !snapshot.state.list.is_empty() {
            let sets = sets_of_slice(lws, cache);
            let mut pods = sets.iter().flat_map(|set| cache.pods_of(set.key()));
            snapshot.has_unschedulable_pod = pods.any(|pod| pod.is_unschedulable());
            snapshot.over_quota_since = sets
                .iter()
                .filter_map(|set| find_true(&set.status.conditions, QUOTA_EXCEEDED))
                .map(|condition| condition.last_transition_time.0)
                .min();
        }
        let is_placed =
            |leader: &Pod| !is_unplaced(leader, &cache.workers_of(cache.group_view(leader)));
        snapshot.other_revisions = other_revisions(lws, cache)
            .map(|other| OtherRevision {
                lws: other.clone(),
                vacancies: vacancies(
                    other,
                    final_replicas(other),
                    cache
                        .leaders_of(other.key())
                        .filter(|leader| is_placed(leader)),
                ),
                has_unschedulable_pod: cache.pods_of(other.key()).any(|pod| pod.is_unschedulable()),
                placeholders: cache.placeholders_of(other).cloned().collect(),
                revisions: cache.revisions_of(other.key()).cloned().collect(),
            })
            .collect();
        if !snapshot.other_revisions.is_empty()
            && let Some(key) = lws.meta.ds_key()
        {
            snapshot.ds = cache.disaggregated_set(&key).cloned();
        }
        snapshot
    }
}

/// Returns the number of groups that an LWS has at the end of its DisaggregatedSet's rollout.
pub(crate) fn final_replicas(lws: &Lws) -> usize {
    let replicas = u32::try_from(lws.spec.replicas()).unwrap_or_default();
    let planned = state::initial_replicas(&lws.meta).unwrap_or_default();
    usize::try_from(replicas.max(planned)).unwrap_or(usize::MAX)
}

/// Returns how many of its `groups` an LWS has neither placed nor held nodes for. `leaders` must
/// not include those of [unplaced](is_unplaced) groups.
pub(crate) fn vacancies<'a>(
    lws: &Lws,
    groups: usize,
    leaders: impl Iterator<Item = &'a Arc<Pod>>,
) -> usize {
    let holds = &lws.status.node_holds;
    let is_in_hold = |leader: &Pod| {
        let uid = leader.meta.uid.as_str();
        let mut claims = holds.values().filter_map(|hold| hold.successor.as_ref());
        holds.contains_key(uid) || claims.any(|claim| claim.uid == uid)
    };
    let started = leaders.filter(|leader| {
        (leader.is_exhausted() || (is_live(leader) && !can_claim(leader))) && !is_in_hold(leader)
    });
    groups.saturating_sub(started.count() + holds.len())
}

/// Returns the sets whose rollout can wait for that of `lws`, including itself.
fn sets_of_slice<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    if lws.meta.ds_key().is_none() {
        return vec![lws];
    }
    cache
        .siblings_of(lws)
        .filter(|child| child.meta.label(ds_label::SLICE) == lws.meta.label(ds_label::SLICE))
        .map(Arc::as_ref)
        .collect()
}
