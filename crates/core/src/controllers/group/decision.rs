//! Stores the action that `failurePolicy` selected for a failure, and builds the failure's entry in
//! `status.recentFailures`.
//!
//! The action can take many writes, and they delete the pods whose status shows the failure. The
//! decision is therefore first stored in an annotation on the leader. The next reconcile carries it
//! out, even if another manager has taken over.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::annotation;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::failure::{FailureKind, PodFailure};
use super::{Group, steps};
use crate::model::recent_failures::truncate;
use crate::model::{Kind, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Cause, CauseEvent, Intent, Plan, Reason, Step, Subresource};

/// The content of the leader's `group-failure` annotation.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Decision {
    /// The UID of the leader. A copy of the annotation on another pod has no effect.
    leader: String,
    time: Time,
    pub action: FailureAction,
    pub cause: Cause,
}

impl Decision {
    /// Reads the leader's decision, unless it is malformed or belongs to another pod.
    pub(super) fn read(leader: &Pod) -> Option<Self> {
        let text = leader.meta.annotations.get(annotation::GROUP_FAILURE)?;
        let decision: Self = serde_json::from_str(text).ok()?;
        (decision.leader == leader.meta.uid.as_str()).then_some(decision)
    }
}

/// Plans to store the decision for a failure on the leader.
pub(super) fn store(group: &Group<'_>, failed: &PodFailure<'_>, now: Timestamp, plan: &mut Plan) {
    // Unlike a restart, unreadiness can be temporary, so verify that the cached worker is current.
    // The patch of the leader has its own precondition.
    if matches!(
        failed.kind,
        FailureKind::StartupDeadline | FailureKind::UnreadyDeadline
    ) && !failed.pod.is_leader()
    {
        let check = Intent::assert_unchanged(Kind::Pod, &failed.pod.meta, Subresource::None);
        plan.steps.push(Step::new(Reason::WorkersUnready, check));
    }
    let decision = json!(Decision {
        leader: group.leader.meta.uid.as_str().to_owned(),
        time: Time(now),
        action: failed.action,
        cause: Cause::from_failure(failed),
    });
    let body =
        MetadataPatch::annotation(annotation::GROUP_FAILURE, Some(decision.to_string())).body();
    plan.steps.push(steps::patch_pod(
        group.leader,
        body,
        Reason::FailureRecorded,
    ));
}

/// Returns the status entry for the failure that causes the group to be recreated or stopped, if
/// there is one. A failure that several reconciles report has the same time in each.
pub(super) fn recent_failure(
    group: &Group<'_>,
    plan: &Plan,
    now: Timestamp,
) -> Option<RecentFailure> {
    let leader = group.leader;
    if let Some(decision) = Decision::read(leader) {
        return Some(entry(group, &decision.cause, decision.time.0));
    }
    // Kubernetes replaces a disrupted leader without any write by this controller.
    if (leader.meta.is_terminating() || leader.is_terminal())
        && let Some(time) = leader.conditions.disrupted_at()
    {
        let cause = Cause::from_failure(&PodFailure::new(leader, FailureKind::Deleted));
        return Some(entry(group, &cause, time));
    }
    if leader.meta.is_terminating() || leader.is_recreate_pending() {
        return None;
    }
    let target = steps::pod(leader);
    let on_leader = |step: &&Step| *step.intent.target() == target;
    let cause = plan
        .steps
        .iter()
        .filter(on_leader)
        .find_map(|step| step.cause.as_ref())?;
    Some(entry(group, cause, now))
}

fn entry(group: &Group<'_>, cause: &Cause, observed: Timestamp) -> RecentFailure {
    let text = |text: &str| Some(truncate(text).to_owned()).filter(|text| !text.is_empty());
    let restart = cause.container.as_ref();
    // A time before the leader's creation or after `observed` comes from a node with a wrong clock.
    let lifetime = group.leader.meta.creation_timestamp.unwrap_or_default()..=observed;
    let time = restart
        .and_then(|restart| restart.finished)
        .filter(|time| cause.event == CauseEvent::Restarted && lifetime.contains(time))
        .unwrap_or(observed);
    RecentFailure {
        group: group.index().to_owned(),
        pod: truncate(&cause.pod).to_owned(),
        container: restart.and_then(|restart| text(&restart.container)),
        node: text(&cause.node),
        reason: text(cause.reason()).unwrap_or_else(|| "Restarted".to_owned()),
        exit_code: restart.and_then(|restart| restart.exit_code),
        message: restart
            .and_then(|restart| text(&restart.message))
            .or_else(|| text(&cause.to_string())),
        // The API stores whole seconds.
        time: Timestamp::from_second(time.as_second()).ok().map(Time),
    }
}
