//! Keeps a rollout or a scale-down from stopping the last serving group without need.
//!
//! That group stays while another group is scheduled, and while stopping it would free no nodes,
//! quota or queue capacity that a waiting group could use.

use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::numbers::unsigned;
use lws_model::{Group, GroupView, Lws, Placement, Pod};
use lws_policies::capacity::{CapacityDemand, Shortages, copy_of, serving_copies};
use lws_policies::disruption::surge_evictions::eviction_surge_of;

use crate::limits::RolloutLimits;

/// The facts that decide whether the last serving group stays. Empty if no group serves.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LastGroup {
    is_serving: bool,
    /// The revision that can start no group unless a serving group stops.
    blocked_revision: Option<String>,
    /// How the last serving Ordinal group outlasts a scale-down that would remove it.
    scale_down: Option<KeptReplicas>,
}

/// The replicas that a StatefulSet needs in order to keep its lowest ready index.
#[derive(Clone, Copy, Debug, PartialEq)]
enum KeptReplicas {
    /// The group stays like the surge group of a rollout, until a desired group is ready.
    AsRolloutSurge(u32),
    /// The set is replacing evicted groups, so the rollout limits do not apply to the indexes above
    /// `spec.replicas`.
    BesideReplacements(u32),
}

impl LastGroup {
    pub(crate) fn observe(
        lws: &Lws,
        leaders: &[Arc<Pod>],
        shortages: &Shortages,
        cache: &Cache,
    ) -> Self {
        let own = Vec::from_iter(leaders.iter().filter(|it| cache.is_member(lws, it)));
        if !own.iter().any(|it| may_serve(it)) {
            return Self::default();
        }
        let revision = cache
            .leader_workload(lws)
            .map_or("", |it| it.label(label::REVISION));
        let is_blocked = is_blocked(lws, revision, &own, shortages, cache);
        Self {
            is_serving: true,
            blocked_revision: is_blocked.then(|| revision.to_owned()),
            scale_down: kept_replicas(lws, &own, cache),
        }
    }

    /// Returns the replicas that keep the last serving group of a set that is replacing evicted
    /// groups.
    // Test: `scale_down_during_a_surge_eviction`.
    pub(crate) fn replicas_with_replacements(&self) -> u32 {
        match self.scale_down {
            Some(KeptReplicas::BesideReplacements(replicas)) => replicas,
            Some(KeptReplicas::AsRolloutSurge(_)) | None => 0,
        }
    }

    /// Returns `limits`, changed so that one group keeps serving if it must. `revision` is the one
    /// that the reconcile applies.
    // Tests: `scale_up_with_a_new_image`, `scale_down_while_the_first_group_reloads`.
    pub(crate) fn adjust(&self, mut limits: RolloutLimits, revision: &str) -> RolloutLimits {
        if !self.is_serving || self.blocked_revision.as_deref() == Some(revision) {
            return limits;
        }
        // If `maxUnavailable` covers all groups, the user lets a rollout stop them all.
        if limits.desired_replicas > limits.max_unavailable {
            limits.min_serving = 1;
        }
        if let Some(KeptReplicas::AsRolloutSurge(replicas)) = self.scale_down {
            let surge = replicas.saturating_sub(limits.desired_replicas);
            limits.max_surge = limits.max_surge.max(surge);
            limits.min_serving = 1;
        }
        limits
    }
}

fn may_serve(leader: &Pod) -> bool {
    GroupView::of_leader(leader).is_ready_in_deployment()
}

/// Returns whether no unready group is scheduled, and the groups of `revision` wait for capacity
/// that a serving group occupies.
fn is_blocked(
    lws: &Lws,
    revision: &str,
    leaders: &[&Arc<Pod>],
    shortages: &Shortages,
    cache: &Cache,
) -> bool {
    let is_current = |group: &Group| group.leader.meta.label(label::REVISION) == revision;
    let may_be_queued = lws.spec.scheduling.is_some()
        || cache
            .blocked_pods(lws)
            .iter()
            .any(|it| it.has_foreign_gate());
    if *shortages == Shortages::default() && !may_be_queued {
        return false;
    }
    let groups = leaders.iter().map(|leader| cache.group(leader));
    let (ready, unready): (Vec<_>, Vec<_>) = groups.partition(|it| it.is_ready);
    if unready
        .iter()
        .any(|it| it.placement(lws).is_scheduled() && is_current(it))
    {
        return false;
    }
    let waiting = Vec::from_iter(shortages.groups.iter().filter(|it| is_current(&it.members)));
    let demand = CapacityDemand::new(&waiting, &lws.spec, lws, cache);
    let mut serving = ready
        .iter()
        .chain(&unready)
        .filter(|it| may_serve(&it.leader));
    demand.is_unknown
        || serving.any(|group| demand.could_use(group))
        || unready
            .iter()
            .any(|it| is_current(it) && it.placement(lws) == Placement::Queued)
}

/// Returns `None` unless a scale-down would remove every ready group of an Ordinal set.
fn kept_replicas(lws: &Lws, leaders: &[&Arc<Pod>], cache: &Cache) -> Option<KeptReplicas> {
    let (desired, running) = (lws.spec.replicas(), cache.stateful_set(lws.key())?.replicas);
    if lws.spec.group_identity() == GroupIdentity::Hash
        || !(1..running).contains(&desired)
        || !is_needed_to_serve(lws, cache)
    {
        return None;
    }
    let ready = leaders
        .iter()
        .filter(|it| may_serve(it) && cache.is_group_ready(it));
    let lowest = ready.filter_map(|it| it.meta.group_index()).min()?;
    if !(unsigned(desired)..unsigned(running)).contains(&lowest) {
        None
    } else if eviction_surge_of(lws, cache) > 0 {
        Some(KeptReplicas::BesideReplacements(lowest + 1))
    } else {
        Some(KeptReplicas::AsRolloutSurge(lowest + 1))
    }
}

/// Returns whether the model needs the groups of `lws`. During the rollout of a DisaggregatedSet, it
/// needs them only if their revision alone serves.
// Test: `scale_down_during_a_rollout_of_roles`.
fn is_needed_to_serve(lws: &Lws, cache: &Cache) -> bool {
    if lws.meta.ds_key().is_none() || !cache.rollout(lws).has_begun() {
        return true;
    }
    let revision = lws.meta.label(ds_label::REVISION);
    let serving = serving_copies(lws, cache);
    serving.contains(&copy_of(lws)) && serving.iter().all(|(_, it)| *it == revision)
}
