//! Collects what leaders may have to wait for before their scheduling gate is removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label;
use lws_cache::Cache;
use lws_model::membership::is_worker;
use lws_model::state::compute_domain;
use lws_model::{Kind, Lws, Pod, StatefulSet, Uid, state};
use lws_plan::ownership::{
    ExpectedController, Ownership, classify, is_final_service, is_worker_sts,
};
use lws_resources::worker_sts::worker_sts_name;

use crate::start::order::{StartOrder, quota};

/// The state that determines whether a leader's scheduling gate can be removed. Each `BTreeSet`
/// holds leader UIDs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GateSnapshot {
    /// The leaders whose per-group Service exists.
    pub(crate) with_service: BTreeSet<Uid>,
    /// The leaders whose group index still has workers of an earlier leader, or an old StatefulSet
    /// that can create such workers.
    pub(crate) with_old_workers: BTreeSet<Uid>,
    /// The leaders whose worker StatefulSet has yet to be adopted or deleted.
    pub(crate) with_orphaned_workers: BTreeSet<Uid>,
    /// The leaders that replace a failed leader. They wait until the group controller has applied
    /// `failurePolicy`, `maxGroupRestarts` and `restartBackoff`.
    pub(crate) after_failure: BTreeSet<Uid>,
    /// The state that limits how many new groups of a rollout start at once, if such a limit
    /// applies.
    pub order: Option<StartOrder>,
    /// Whether a ResourceQuota rejects a pod of a group whose turn to start has come in the
    /// rollout.
    pub(crate) is_quota_needed: bool,
    /// Whether lws deleted a group of this set to free its capacity for other groups, and a
    /// ResourceQuota in the namespace is still exceeded.
    pub(crate) has_reclaimed_quota: bool,
}

impl GateSnapshot {
    pub(super) fn observe(lws: &Lws, gated: &[&Arc<Pod>], cache: &Cache) -> Self {
        if gated.is_empty() {
            return Self::default();
        }
        let select = |matches: &dyn Fn(&Pod) -> bool| {
            let leaders = gated.iter().filter(|leader| matches(leader));
            leaders.map(|leader| leader.meta.uid.clone()).collect()
        };
        let template = &lws.spec.leader_worker_template;
        let limits_restarts = template.restart_backoff.is_some()
            || template.max_group_restarts.is_some()
            || lws.spec.failure_policy.is_some();
        let order = StartOrder::observe(lws, cache);
        Self {
            with_service: select(&|leader| has_own_service(lws, leader, cache)),
            with_old_workers: select(&|leader| has_old_workers(lws, leader, cache)),
            with_orphaned_workers: select(&|leader| {
                worker_sts(leader, cache)
                    .is_some_and(|sts| sts.meta.is_adoptable() && is_worker_sts(sts, lws.key()))
            }),
            after_failure: select(&|leader| limits_restarts && follows_failure(leader, cache)),
            is_quota_needed: order.is_some() && quota::is_quota_needed(lws, cache),
            has_reclaimed_quota: quota::has_reclaimed_quota(lws, cache),
            order,
        }
    }
}

fn has_own_service(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let service = cache.service(&leader.key().sibling(&leader.subdomain));
    service.is_some_and(|service| is_final_service(service, leader, lws.key()))
}

/// Returns whether the previous leader of this name has failed. The cache remembers a deleted
/// leader (as a tombstone) only if it had failed.
fn follows_failure(leader: &Pod, cache: &Cache) -> bool {
    let group = cache.cached_group(leader.key());
    group.is_some_and(|group| group.tombstones().any(|deleted| deleted.pod.is_leader()))
}

fn worker_sts<'a>(leader: &Pod, cache: &'a Cache) -> Option<&'a Arc<StatefulSet>> {
    cache.stateful_set(&leader.key().sibling(worker_sts_name(leader)))
}

fn has_old_workers(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    worker_sts(leader, cache).is_some_and(|sts| is_leftover(sts, leader))
        || cache
            .pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX))
            .any(|pod| is_worker(lws, &pod.meta) && will_be_removed(pod, leader, cache))
}

/// Returns whether `worker`, which has the group index of `leader`, is about to be removed.
///
/// An ownerless worker, for example from a backup, is normally adopted and stays. It is removed
/// only if it belongs to the gang or ComputeDomain of another leader.
fn will_be_removed(worker: &Pod, leader: &Pod, cache: &Cache) -> bool {
    if worker.meta.is_terminating() {
        return true;
    }
    match &worker.meta.controller_ref {
        // The garbage collector deletes the pod if its StatefulSet is gone or about to be.
        Some(owner) => {
            let sts = cache.stateful_set_by_uid(&owner.uid);
            owner.kind == "StatefulSet" && sts.is_none_or(|sts| is_leftover(sts, leader))
        }
        // lws deletes an ownerless worker whose gang or ComputeDomain differs from the leader's.
        None => {
            state::workload_name(&worker.meta) != state::workload_name(&leader.meta)
                || compute_domain::name(&worker.meta) != compute_domain::name(&leader.meta)
        }
    }
}

fn is_leftover(sts: &StatefulSet, leader: &Pod) -> bool {
    classify(&sts.meta, &ExpectedController::of(Kind::Pod, &leader.meta)) == Ownership::Leftover
}
