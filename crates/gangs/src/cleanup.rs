//! Deletes unused PodGroups.
//!
//! A PodGroup can reach the cache before the pods that reference it, so it is deleted only after it
//! has been continuously unused for a grace period. If the provider knows that no pod will join a
//! PodGroup, the PodGroup is *superseded* and is deleted at once.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;
use lws_model::{Kind, Meta};
use lws_plan::{Intent, OnError, Reason, Step};

use super::interface::{LwsGangPlan, LwsInput};

const GRACE_PERIOD: Duration = Duration::from_secs(30);

impl LwsGangPlan {
    /// Plans the deletion of owned PodGroups that are neither in `desired` nor referenced by a pod.
    pub(super) fn clean_up<'m>(
        &mut self,
        input: &LwsInput<'_>,
        kind: Kind,
        stored: impl Iterator<Item = &'m Meta>,
        desired: &BTreeSet<String>,
        is_superseded: impl Fn(&Meta) -> bool,
    ) {
        let (gangs, lws) = (input.gangs, input.lws);
        let unused = stored.filter(|group| {
            group.is_controlled_by(&lws.meta.uid)
                && !group.is_terminating()
                && !desired.contains(&*group.key.name)
                && !gangs.referenced.contains(&group.key.name)
        });
        let has_uncached_leader = uncached_leader_check(input);
        for group in unused {
            self.status.unused.push(group.uid.clone());
            let since = gangs.unused_since.get(&group.key.name);
            let remaining = remaining_grace(since.copied(), input.now);
            if let Some(remaining) = remaining
                && !is_superseded(group)
            {
                self.requeue(remaining);
                continue;
            }
            if has_uncached_leader(group) {
                continue;
            }
            // If the deletion skips the grace period, first confirm that the cached LeaderWorkerSet
            // is current. With a stale spec, a PodGroup that is still needed could be deleted.
            if remaining.is_some() {
                self.needs_current_spec = true;
            }
            let intent = Intent::delete_unchanged(kind, group);
            let step = Step::new(Reason::PodGroupObsolete, intent);
            self.plan.steps.push(step.on_error(OnError::Continue));
        }
    }
}

/// Returns a predicate for whether a PodGroup may be used by a leader that is missing from the
/// cache. A leader is missing if the leader StatefulSet reports more pods than are cached, or if
/// the owner of a worker StatefulSet is not cached.
///
/// Without this check, a new manager with a stalled pod watch would delete PodGroups that are in
/// use. No requeue is needed, because the delayed watch event triggers a reconcile.
fn uncached_leader_check(input: &LwsInput<'_>) -> impl Fn(&Meta) -> bool {
    let leaders: BTreeSet<_> = input.leaders.iter().map(|pod| &pod.meta.uid).collect();
    let reported = input.leader_sts.map_or(0, |sts| sts.status.replicas);
    let is_behind = usize::try_from(reported).is_ok_and(|count| count > input.leaders.len());
    let leaderless: BTreeSet<&str> = input
        .stateful_sets
        .values()
        .filter(|sts| {
            let owner = sts.meta.controller_ref.as_ref();
            owner.is_some_and(|owner| owner.kind == "Pod" && !leaders.contains(&owner.uid))
        })
        .map(|sts| sts.meta.label(label::GROUP_INDEX))
        .collect();
    move |group| is_behind || leaderless.contains(group.label(label::GROUP_INDEX))
}

/// Returns the rest of the grace period, or `None` if it has expired.
fn remaining_grace(since: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
    let waited = since.map_or(Duration::ZERO, |since| {
        Duration::try_from(now.duration_since(since)).unwrap_or_default()
    });
    GRACE_PERIOD
        .checked_sub(waited)
        .filter(|remaining| !remaining.is_zero())
}
