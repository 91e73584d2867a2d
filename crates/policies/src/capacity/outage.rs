//! Decides whether the model is down, and whether a new revision has failed to end the outage.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::serving::revision_serves;
use lws_model::{Lws, Pod};

use super::UnscheduledRole;

/// Returns whether the new revision of `lws` lacks capacity although the old one occupies none, and
/// nothing serves or loads. If that lasts, the new revision counts as failing, so that the old one
/// gets the capacity back. A revision is old if it has been available.
// Test: `capacity_goes_back_if_the_fix_is_not_scheduled`.
pub fn lacks_released_capacity(lws: &Lws, key: &str, cache: &Cache) -> bool {
    // A reclaim between two new roles recreates a waiting group, which must not restart the wait.
    let is_waiting = lws.meta.ds_key().is_some()
        && lws.status.record.unscheduled_time.is_some()
        && lws.status.ready_replicas == 0;
    if !(is_waiting || cache.may_lack_capacity(lws))
        || !lws.starts_new_groups_first()
        || lws.was_ever_available(key)
        || !is_down(lws, cache)
    {
        return false;
    }
    let slice = || {
        let peers = cache.peers_of(lws);
        peers.filter(|it| copy_of(it).0 == copy_of(lws).0)
    };
    let role =
        || slice().filter(|it| it.meta.label(ds_label::ROLE) == lws.meta.label(ds_label::ROLE));
    let has_old_pod = |set: &Lws| {
        let is_old = |pod: &Pod| set.was_ever_available(pod.meta.label(label::REVISION));
        cache
            .pods_of(set.key())
            .any(|it| it.is_bound() && is_old(it))
    };
    let has_loading_group = |set: &Lws| {
        let mut groups = cache.leaders_of(set.key()).map(|it| cache.group(it));
        groups.any(|it| !it.is_ready && it.is_loading(set))
    };
    (is_waiting || UnscheduledRole::of(lws, cache) == Some(UnscheduledRole::LacksCapacity))
        && role().any(Lws::was_role_ever_available)
        && !role().any(has_old_pod)
        && !slice().any(has_loading_group)
}

/// Returns whether no copy of the model serves. An unready group counts as serving if it
/// [may answer](lws_model::Group::may_answer) requests.
pub fn is_down(lws: &Lws, cache: &Cache) -> bool {
    let mut ready = cache.leaders_of(lws.key()).filter(|leader| leader.ready);
    !ready.any(|leader| cache.group(leader).may_answer(lws))
        && serving_copies(lws, cache).is_empty()
}

/// Returns the slice and the revision of each copy of the model that serves, according to the
/// status of `lws` and of the other children of its DisaggregatedSet.
pub fn serving_copies<'a>(lws: &'a Lws, cache: &'a Cache) -> BTreeSet<(&'a str, &'a str)> {
    let mut copies: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for role in cache.peers_of(lws).filter(|it| it.full_size() > 0) {
        let roles = copies.entry(copy_of(role)).or_default();
        roles.push((true, role.status.ready_replicas > 0));
    }
    copies.retain(|_, roles| revision_serves(roles.iter().copied()));
    copies.into_keys().collect()
}

/// Returns the slice and the revision of a DisaggregatedSet's child.
pub fn copy_of(child: &Lws) -> (&str, &str) {
    let label = |key| child.meta.label(key);
    (label(ds_label::SLICE), label(ds_label::REVISION))
}
