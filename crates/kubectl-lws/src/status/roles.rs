//! Builds and formats the status report of a DisaggregatedSet.

use k8s_openapi::api::core::v1::Event;
use kube::ResourceExt;
use lws_api::disaggregatedset::{DisaggregatedSet, ReplicaStatus};
use lws_core::status::conditions::{REPLICA_FAILURE, STALLED, find_true};
use serde::Serialize;

use super::render;
use super::report::{Report, Snapshot, events_for, report};
use crate::output::{Colors, Style};

/// The reason of the event for an old revision that cannot be scaled down yet. It is the only
/// Normal event that explains why a rollout is not progressing.
const DRAIN_BLOCKED: &str = "RevisionDrainBlocked";

/// A DisaggregatedSet with its LeaderWorkerSets.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DsReport {
    pub namespace: String,
    pub name: String,
    /// Types of the conditions that are true.
    pub conditions: Vec<String>,
    /// Group counts of each role and sub-role (a labeled pool of groups within a role).
    pub roles: Vec<ReplicaStatus>,
    /// The reason why the DisaggregatedSet is failing or waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The child LeaderWorkerSets.
    pub sets: Vec<Report>,
}

impl DsReport {
    pub fn new(object: &DisaggregatedSet, events: &[Event], sets: &[Snapshot]) -> Self {
        let status = object.status.clone().unwrap_or_default();
        let true_conditions = status
            .conditions
            .iter()
            .filter(|found| found.status == "True");
        let conditions: Vec<String> = true_conditions
            .map(|condition| condition.type_.clone())
            .collect();
        let is_available = conditions.iter().any(|kind| kind == "Available");
        let last_event = events_for(events, &object.metadata).pop();
        let last_event = last_event.filter(|event| {
            event.type_.as_deref() == Some("Warning")
                || event.reason.as_deref() == Some(DRAIN_BLOCKED)
        });
        let failure = [STALLED, REPLICA_FAILURE]
            .into_iter()
            .find_map(|kind| find_true(&status.conditions, kind));
        Self {
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
            conditions,
            roles: status.entries(),
            reason: failure
                .map(|condition| condition.message.clone())
                .or_else(|| last_event.filter(|_| !is_available)?.message.clone())
                .or_else(|| super::reasons::ignored_disruption_policy(&status.conditions)),
            sets: sets.iter().map(report).collect(),
        }
    }

    /// Formats the report as human-readable text.
    pub fn render(&self, wide: bool, colors: Colors) -> String {
        let roles = self.roles.iter().map(|role| {
            format!(
                "{} {} of {} ready",
                role.name,
                role.ready_replicas,
                role.desired_replicas
                    .map_or_else(|| "?".to_owned(), |count| count.to_string())
            )
        });
        let roles: Vec<String> = roles.collect();
        let mut text = format!(
            "DisaggregatedSet {}/{}: {}",
            self.namespace,
            self.name,
            roles.join(", ")
        );
        if !self.conditions.is_empty() {
            text.push_str(&format!(" ({})", self.conditions.join(", ")));
        }
        text.push('\n');
        if let Some(reason) = &self.reason {
            text.push_str(&colors.paint(Style::Error, &format!("! {reason}")));
            text.push('\n');
        }
        for object in &self.sets {
            text.push('\n');
            text.push_str(&render::tree(object, wide, colors));
        }
        text
    }
}
