//! Asks the gang scheduling provider what a LeaderWorkerSet needs.

use jiff::Timestamp;
use lws_api::names::label;

use super::context::LwsContext;
use super::ordinal::rollout::RolloutStep;
use crate::controllers::stored_revisions::{by_key, eligible, restore};
use crate::gang_scheduling::{LwsGangPlan, LwsInput, Ordinals, SchedulingError, SchedulingReason};

/// Plans the gang scheduling objects that must exist before the leaders are created. Returns `None`
/// without `spec.scheduling`.
///
/// `rollout` is the desired state of the leader StatefulSet, or `None` with `groupIdentity: Hash`.
pub(super) fn assess_gangs(
    context: &LwsContext<'_>,
    rollout: Option<RolloutStep>,
    now: Timestamp,
) -> Option<LwsGangPlan> {
    let (snapshot, lws) = (context.snapshot, context.lws);
    let scheduling = lws.spec.scheduling.as_ref()?;
    let current = context.revision.key.as_str();
    let spec_at = |key: &str| {
        if key == current {
            return Ok(None);
        }
        by_key(&snapshot.revisions, &lws.meta.uid, key)
            .map(|revision| restore(lws, revision))
            .transpose()
            .map_err(|error| SchedulingError::new(SchedulingReason::Invalid, error.to_string()))
    };
    let workload = context.workload.owned();
    let input = LwsInput {
        lws,
        gangs: &snapshot.gangs,
        leaders: &snapshot.leaders,
        leader_sts: snapshot.leader_sts.as_deref(),
        stateful_sets: &snapshot.stateful_sets,
        leader_annotations: workload
            .map(|workload| workload.template_annotations)
            .or_else(|| snapshot.orphans.leader_annotations()),
        ordinals: rollout.map(|rollout| Ordinals {
            replicas: rollout.replicas,
            partition: rollout.partition,
            revision: current,
            previous_revision: previous_revision(context).unwrap_or(current),
            spec_at: &spec_at,
        }),
        now,
    };
    Some(snapshot.gangs.provider().plan_lws(&input, scheduling))
}

/// Returns the key of the revision from which a leader below the partition is created, or `None`
/// after a complete rollout.
///
/// The key is read from a leader that has the StatefulSet's `currentRevision`. Without such a
/// leader, the newest other revision is assumed.
fn previous_revision<'a>(context: &LwsContext<'a>) -> Option<&'a str> {
    let (snapshot, current) = (context.snapshot, context.revision.key.as_str());
    // After a complete rollout the other revisions are kept only for rollbacks, and no new leader
    // uses them.
    let is_rolled_out = !context.revision.template_changed
        && snapshot
            .leader_sts
            .as_ref()
            .is_some_and(|sts| sts.is_rollout_complete())
        && snapshot
            .leaders
            .iter()
            .all(|leader| leader.meta.label(label::REVISION) == current);
    if is_rolled_out {
        return None;
    }
    if let Some(sts) = &snapshot.leader_sts
        && let Some(leader) = snapshot.leaders.iter().find(|leader| {
            let hash = leader.meta.labels.get(label::CONTROLLER_REVISION_HASH);
            hash == Some(&*sts.status.current_revision)
        })
    {
        return Some(leader.meta.label(label::REVISION));
    }
    eligible(&snapshot.revisions, &context.lws.meta.uid)
        .filter(|revision| revision.key() != current)
        .max_by_key(|revision| revision.number)
        .map(|revision| revision.key())
}

#[cfg(test)]
mod tests;
