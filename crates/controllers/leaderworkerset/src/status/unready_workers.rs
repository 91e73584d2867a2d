//! Derives `status.servesWithUnreadyWorkers`.
//!
//! Leader and workers often share a template whose readiness probe only the leader passes. Such a
//! set serves, although none of its groups is ever ready. The fact is stored, because it must
//! outlast the leader that shows it.

use lws_api::names::label;
use lws_cache::Cache;
use lws_model::{Health, Lws, Phase};

/// Returns the next `status.servesWithUnreadyWorkers`.
// Test: `policies_leave_a_set_alone_whose_workers_never_pass_their_probe`.
pub(crate) fn observe(lws: &Lws, cache: &Cache) -> bool {
    let leaders = || cache.leaders_of(lws.key());
    if leaders().any(|leader| cache.is_group_ready(leader)) {
        return false;
    }
    // A set that has a startup deadline from the start must still recover from a hung worker. With
    // a `disruptionPolicy`, only a leader from before that policy can be Ready without its workers.
    let policy = lws.spec.failure_policy.as_ref();
    let has_deadline = policy.is_some_and(|it| it.startup_deadline_seconds.is_some());
    if lws.status.serves_with_unready_workers || (has_deadline && !cache.has_disruption_policy(lws))
    {
        return lws.status.serves_with_unready_workers;
    }
    leaders().any(|leader| {
        let group = cache.group(leader);
        group.health() == Health::LeaderOnlyReady
            && !leader.has_group_gate
            && !lws.was_ever_available(leader.meta.label(label::REVISION))
            && group.placed_at().is_some()
            && group
                .pods()
                .all(|pod| pod.phase == Phase::Running && !pod.cannot_start())
    })
}
