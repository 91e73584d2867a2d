//! Builds and formats the status report of a DisaggregatedSet.

use jiff::Timestamp;
use json_patch::Patch;
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::disaggregatedset::{DisaggregatedSet, ReplicaStatus};
use lws_plan::events::GROUP_FAILED;
use lws_policies::faulty_nodes::explain_avoided_nodes;
use lws_status::conditions::{
    NODE_LOST, PODS_FAILING, PODS_STUCK, PROGRESSING, REPLICA_FAILURE, STALLED, UNSCHEDULABLE,
    find_true,
};
use lws_status::message::rollout_remedy;
use lws_status::template_check::TEMPLATE_REJECTED;
use serde::Serialize;

use super::reasons::{ignored_disruption_policy, refused_eviction, without_scheduler_report};
use super::render::{self, View};
use super::report::{Report, ds_summary};
use super::snapshot::events_for;
use crate::cluster::Kind;
use crate::max_unavailable;
use crate::output::Style;
use crate::pause::describe_wait;

/// The reason of the event for an old revision that cannot be scaled down yet. It is the only
/// Normal event that explains why a rollout is not progressing.
const DRAIN_BLOCKED: &str = "RevisionDrainBlocked";
/// The reasons of events that are not shown, because a condition or a child's report already shows
/// the same problem.
const REPEATED: [&str; 7] = [
    GROUP_FAILED,
    NODE_LOST,
    PODS_STUCK,
    PODS_FAILING,
    REPLICA_FAILURE,
    TEMPLATE_REJECTED,
    UNSCHEDULABLE,
];

/// A DisaggregatedSet with its LeaderWorkerSets.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DsReport {
    pub namespace: String,
    pub name: String,
    /// The value of `status.state`, or `Unknown` if it is not set.
    pub state: String,
    /// Types of the conditions that are true.
    pub conditions: Vec<String>,
    /// Group counts of each role and sub-role.
    pub roles: Vec<ReplicaStatus>,
    /// Why the DisaggregatedSet is failing or waiting. `None` if a child's report already explains
    /// it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Why a rollout waits, if it is paused or limited by `maxConcurrentSlices`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
    /// The JSON patch that raises `maxUnavailable`, if the rollout waits for capacity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unavailable_patch: Option<Patch>,
    /// Messages that name the nodes that new pods of every role avoid, because groups failed there.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub avoided_nodes: Vec<String>,
    /// The child LeaderWorkerSets.
    pub sets: Vec<Report>,
}

impl DsReport {
    /// Builds the report from the `events` of the namespace and the reports of the child `sets`.
    pub fn new(
        object: &DisaggregatedSet,
        events: &[Event],
        sets: Vec<Report>,
        now: Timestamp,
    ) -> Self {
        let status = object.status.clone().unwrap_or_default();
        let summary = ds_summary(object);
        Self {
            namespace: summary.namespace,
            name: summary.name,
            state: summary.state,
            conditions: summary.conditions,
            roles: status.entries(),
            reason: reason(object, &status.conditions, events, &sets)
                .or_else(|| refused_eviction(events, &object.metadata, now)),
            wait: describe_wait(object),
            max_unavailable_patch: max_unavailable::patch(Kind::DisaggregatedSet, object, now),
            avoided_nodes: explain_avoided_nodes(&status.avoided_nodes, &status.node_failures),
            sets,
        }
    }

    /// Formats the report as human-readable text.
    pub fn render(&self, view: View) -> String {
        let roles: Vec<String> = self
            .roles
            .iter()
            .map(|role| {
                format!(
                    "{} {} of {} ready",
                    role.name,
                    role.ready_replicas,
                    role.desired_replicas
                        .map_or_else(|| "?".to_owned(), |count| count.to_string())
                )
            })
            .collect();
        let mut heading = format!(
            "DisaggregatedSet {}/{}: {} ({})",
            self.namespace,
            self.name,
            roles.join(", "),
            self.state
        );
        if let Some(wait) = &self.wait {
            heading.push_str(&format!("; {wait}"));
        }
        let mut text = view.paragraph(Style::Plain, "", &heading);
        for reason in self.reason.iter().chain(&self.avoided_nodes) {
            text.push_str(&view.paragraph(Style::Error, "! ", reason));
        }
        if !self.sets.is_empty() {
            text.push('\n');
            text.push_str(&render::trees(&self.sets, view));
        }
        text
    }
}

/// Returns the most serious reason why a DisaggregatedSet is failing or waiting. Skips a condition
/// that the report of one of the child `sets` already explains.
fn reason(
    object: &DisaggregatedSet,
    conditions: &[Condition],
    events: &[Event],
    sets: &[Report],
) -> Option<String> {
    let of_groups = sets
        .iter()
        .flat_map(|set| &set.groups)
        .flat_map(|group| &group.reasons);
    let of_children = sets.iter().flat_map(|set| &set.reasons).chain(of_groups);
    for kind in [STALLED, REPLICA_FAILURE] {
        if let Some(failure) = find_true(conditions, kind)
            && !of_children.clone().any(|reason| reason.explains(failure))
        {
            return Some(without_scheduler_report(&failure.message));
        }
    }
    // Show only the advice from the `Progressing` message. The LeaderWorkerSets already report why
    // the rollout waits, but only the DisaggregatedSet knows whether to raise `maxSurge` or
    // `maxUnavailable`.
    if let Some(progressing) = find_true(conditions, PROGRESSING)
        && let Some(remedy) = rollout_remedy(&progressing.message)
    {
        return Some(remedy.to_owned());
    }
    let mut events = events_for(events, &object.metadata);
    events.retain(|event| !REPEATED.contains(&event.reason.as_deref().unwrap_or_default()));
    // An event can outlive its cause, so use only the latest one, and only while the set is not
    // available. A held rollout waits for nothing.
    let is_held = object.status.as_ref().is_some_and(|it| it.record.held);
    if find_true(conditions, "Available").is_none()
        && let Some(event) = events.pop()
        && (event.type_.as_deref() == Some("Warning")
            || (event.reason.as_deref() == Some(DRAIN_BLOCKED) && !is_held))
        && let Some(message) = &event.message
    {
        return Some(message.clone());
    }
    ignored_disruption_policy(conditions)
}
