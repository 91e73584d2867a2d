//! Asks the gang scheduling provider what a LeaderWorkerSet needs.

use jiff::Timestamp;
use lws_gangs::{LwsGangPlan, LwsInput};

use super::context::LwsContext;

/// Plans the gang scheduling objects that must exist before the leaders are created. Returns `None`
/// without `spec.scheduling`.
pub(super) fn assess_gangs(context: &LwsContext<'_>, now: Timestamp) -> Option<LwsGangPlan> {
    let (snapshot, lws) = (context.snapshot, context.lws);
    let scheduling = lws.spec.scheduling.as_ref()?;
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
        now,
    };
    Some(snapshot.gangs.provider().plan_lws(&input, scheduling))
}

#[cfg(test)]
mod tests;
