//! Finds the workloads of a LeaderWorkerSet that have yet to create a pod.

use std::sync::Arc;

use lws_api::rollout_state::RolloutState;
use lws_cache::Cache;
use lws_model::{Lws, Pod, StatefulSet};

/// The pods that a LeaderWorkerSet (LWS) lacks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shortfall {
    /// Whether the LWS or its DisaggregatedSet is in a rollout that is not held, or has Ordinal
    /// surge groups.
    pub(crate) is_rolling: bool,
    /// Whether the leader StatefulSet or Deployment has yet to create a leader.
    pub(crate) lacks_leaders: bool,
    /// The leaders that lack a worker, each with its StatefulSet. Finding them visits every pod, so
    /// this is empty unless the status reports a failure.
    pub(crate) incomplete_groups: Vec<(Arc<Pod>, Arc<StatefulSet>)>,
}

impl Shortfall {
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let mut incomplete_groups = Vec::new();
        if lws.has_failed_write() {
            for leader in cache.leaders_of(lws.key()) {
                let group = cache.group_view(leader);
                if let Some(sts) = cache.worker_sts_of(leader)
                    && !group.is_terminating()
                    && !group.has_all_workers(&cache.workers_of(group))
                {
                    incomplete_groups.push((leader.clone(), sts.clone()));
                }
            }
        }
        Self {
            is_rolling: matches!(
                cache.rollout(lws),
                RolloutState::Running | RolloutState::Stopped
            ) || cache.peers_of(lws).any(|peer| has_surge(peer, cache)),
            lacks_leaders: cache.lacks_leaders(lws),
            incomplete_groups,
        }
    }
}

fn has_surge(lws: &Lws, cache: &Cache) -> bool {
    let leader_sts = cache.stateful_set(lws.key());
    leader_sts.is_some_and(|sts| sts.replicas > lws.spec.replicas())
}
