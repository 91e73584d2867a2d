//! Keeps gated leaders from using the quota that other groups need.
//!
//! A gated leader counts against a ResourceQuota, and so does its ResourceClaim. So lws deletes
//! that leader, and the pod webhook [denies](LeaderDenial) its recreation.

use jiff::Timestamp;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::state::reclaims;
use lws_model::{Lws, Placement};
use lws_plan::denial::LEADER_DENIAL;
use serde_json::Value;

use super::StartOrder;
use super::observe::NewTemplate;

/// Returns whether a ResourceQuota blocks a group whose turn it is to start. Checks `lws` and the
/// other LeaderWorkerSets of its DisaggregatedSet.
// Test: `waiting_leaders_give_up_the_quota_that_a_group_ahead_needs`.
pub(crate) fn is_quota_needed(lws: &Lws, cache: &Cache) -> bool {
    let mut rejected = cache.peers_of(lws).filter(|set| set.exceeds_quota());
    rejected.any(|set| {
        let mut groups = cache.leaders_of(set.key()).map(|it| cache.group(it));
        groups.any(|group| group.placement(set) == Placement::OverQuota)
            || lacks_startable_leader(set, cache)
    })
}

fn lacks_startable_leader(lws: &Lws, cache: &Cache) -> bool {
    if !cache.lacks_leaders(lws) {
        return false;
    }
    StartOrder::observe(lws, cache).is_none_or(|order| {
        order.check_next().is_ok() || order.template.lacks_old_leader(lws, cache)
    })
}

/// Returns whether quota is still short after lws deleted a group of `lws` to free capacity. That
/// is the case while any set in the namespace with `schedulingDeadlineSeconds` exceeds a
/// ResourceQuota.
// Test: `replacement_of_a_reclaimed_group_is_denied_while_a_quota_is_exceeded`.
pub(crate) fn has_reclaimed_quota(lws: &Lws, cache: &Cache) -> bool {
    reclaims::read(lws).is_some_and(|status| !status.groups.is_empty())
        && cache
            .leader_worker_sets_in(&lws.key().namespace)
            .any(|set| set.exceeds_quota() && cache.reclaims_capacity(set))
}

/// The new leaders that the pod webhook must deny, because they would stay gated and use quota that
/// other groups need.
#[derive(Clone, Debug, Default)]
pub struct LeaderDenial {
    /// The template whose leaders are denied, because they would wait for earlier groups of the
    /// rollout to be scheduled.
    in_order: Option<NewTemplate>,
    /// The revisions whose leaders are denied, because lws deleted one of their groups to free its
    /// quota.
    reclaimed: Vec<String>,
}

impl LeaderDenial {
    /// Determines which new leaders of `lws` the pod webhook must deny at `now`.
    pub fn of(lws: &Lws, cache: &Cache, now: Timestamp) -> Self {
        let mut denial = Self::default();
        if has_reclaimed_quota(lws, cache) {
            let groups = reclaims::in_round(lws, now);
            denial.reclaimed = groups.map(|group| group.revision.clone()).collect();
        }
        // Deny a new leader only if it would have to wait at its scheduling gate. It may not have
        // to wait if an earlier group is unschedulable because of a volume.
        // Test: `only_a_new_leader_that_would_wait_and_is_retried_is_denied`.
        if is_quota_needed(lws, cache)
            && let Some(order) = StartOrder::observe(lws, cache)
            && order.check_next().is_err()
            && order.started.lacking_volumes == 0
        {
            denial.in_order = Some(order.template);
        }
        denial
    }

    /// Returns the message with which the submitted `leader` is denied, or `None` if it is allowed.
    ///
    /// A leader without a controller is always allowed, because nothing would create it again. It
    /// comes from a dry run or from a backup.
    // Test: `only_a_new_leader_that_would_wait_and_is_retried_is_denied`.
    pub fn message_for(&self, leader: &Value) -> Option<&'static str> {
        let owners = leader.pointer("/metadata/ownerReferences")?.as_array()?;
        let labels = leader.pointer("/metadata/labels")?;
        let is_controller = |owner: &Value| owner.get("controller") == Some(&Value::Bool(true));
        let label = |key: &str| labels.get(key).and_then(Value::as_str).unwrap_or_default();
        let would_wait = self.in_order.as_ref().is_some_and(|it| it.matches(label))
            || self.reclaimed.iter().any(|it| it == label(label::REVISION));
        (would_wait && owners.iter().any(is_controller)).then_some(LEADER_DENIAL)
    }
}
