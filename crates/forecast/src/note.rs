//! Lists the facts that explain or qualify the outcomes of a forecast.

use lws_api::extensions::added_fields;
use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::rollout_state::RolloutState;
use lws_model::json::{list_at, raw};
use serde::Serialize;
use serde_json::Value;

use super::annotation::PolicyChange;
use super::capacity::Capacities;
use super::outcome::{PredictedOutcome, PredictedOutcomes};
use super::remedy::{Remedy, is_ordinal_under_karpenter};
use super::requests;
use super::set::{Set, Unit};

/// A fact that the user needs in order to interpret the outcomes or the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(
    tag = "note",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub enum Note {
    /// The set got its `overrides` annotation under upstream, and has not been updated under lws.
    /// The annotation takes effect only with that update.
    OverridesNotInEffect,
    /// The groups of the manifest do not all fit, although the outcomes assume that they serve.
    GroupsDoNotFit,
    /// A rollout is in progress. Unless it is stopped, a drain gets its surge group afterwards.
    RolloutInProgress,
    /// A pause, a `partition` or a canary holds a rollout.
    RolloutHeld,
    /// An eviction waits for its replacement, or an evicted group is starting again.
    SurgeEvictionInProgress,
    /// Only this many of the desired groups are ready. The other groups do not count as serving.
    UnreadyGroups {
        /// The number of ready groups.
        ready: u64,
    },
    /// A drain gets no surge group, because a role has `restartPolicy: None`.
    NoSurgeGroupWithoutRestarts,
    /// A drain gets no surge group, because Kueue admits the groups.
    NoSurgeGroupUnderKueue,
    /// A drain gets no surge group, because a role has sub-roles.
    NoSurgeGroupForSubRoles,
    /// A drain gets no surge group, because a Service selects a single group.
    NoSurgeGroupForSelectedGroup,
    /// `waitForReplacementSeconds` does not suit the set, because Karpenter would move its Ordinal
    /// groups again and again.
    OrdinalUnderKarpenter,
    /// On a full cluster, a start that hangs keeps its nodes from the other revision for far longer
    /// than the groups have needed to load.
    LongStartupDeadline {
        /// The measured load time.
        load_seconds: i64,
    },
    /// No second group can start, because the template names a pod of group 0.
    TemplateNamesGroup,
    /// The PodDisruptionBudgets could not be listed, so the forecast ignores those of the user.
    BudgetsUnknown,
    /// A `preStop` hook of unknown duration can lengthen each outage.
    UnknownHookDuration {
        /// The most seconds that the hook can take.
        grace_period_seconds: i64,
    },
    /// A volume may be tied to its node, in which case a group cannot leave that node.
    VolumeMayBeLocal,
    /// The groups do not run yet and the nodes are unknown, so all groups may land on one node.
    GroupsMayShareNode,
    /// The workers may take requests too, and keep running while the leader stops. With only the
    /// advised policies, more requests would then fail in a drain.
    WorkersMayServe,
}

/// Lists the notes on a set. `admitted` is the set as the webhook of lws would store it at the next
/// update.
pub(crate) fn list(
    set: &Set<'_>,
    admitted: &Value,
    capacities: &Capacities<'_>,
    outcomes: &PredictedOutcomes,
    remedies: &[Remedy],
) -> Vec<Note> {
    let mut notes = Vec::new();
    if set.controller.runs_lws()
        && set.subject.is_applied
        && added_fields(&admitted["spec"]) != added_fields(&set.subject.object["spec"])
    {
        notes.push(Note::OverridesNotInEffect);
    }
    if !set.subject.is_applied && !capacities.of_missing_groups.fits(true) {
        notes.push(Note::GroupsDoNotFit);
    }
    if set.rollout() == RolloutState::Held {
        notes.push(Note::RolloutHeld);
    } else if set.rollout() != RolloutState::Idle {
        notes.push(Note::RolloutInProgress);
    } else if set.is_replacing_group() {
        notes.push(Note::SurgeEvictionInProgress);
    }
    let unready: u64 = set.units.iter().map(|it| set.unready_groups(it)).sum();
    if unready > 0 {
        let ready = set.desired_groups() - unready;
        notes.push(Note::UnreadyGroups { ready });
    }
    if outcomes.drain.given(true).is_outage() {
        notes.extend(set.units.iter().find_map(why_no_surge_group));
    }
    if is_ordinal_under_karpenter(set, capacities) {
        notes.push(Note::OrdinalUnderKarpenter);
    }
    if *outcomes.rollout.given(true) == PredictedOutcome::WaitsForCapacity {
        let load = set
            .load_seconds()
            .filter(|load| has_long_deadline(set, *load));
        notes.extend(load.map(|load_seconds| Note::LongStartupDeadline { load_seconds }));
    }
    if set.names_its_first_group() {
        notes.push(Note::TemplateNamesGroup);
    }
    if set.subject.is_applied && capacities.snapshot.cluster.budgets.is_none() {
        notes.push(Note::BudgetsUnknown);
    }
    let is_timed =
        |it: &&PredictedOutcome| matches!(it, PredictedOutcome::Down { seconds: Some(_) });
    let all = [&outcomes.drain, &outcomes.rollout, &outcomes.crash];
    if all.map(|it| it.given(true)).iter().any(is_timed)
        && let Some(grace_period_seconds) = requests::unknown_hook_seconds(set)
    {
        notes.push(Note::UnknownHookDuration {
            grace_period_seconds,
        });
    }
    if outcomes.lost_node != PredictedOutcome::Degraded
        && capacities.needs.iter().any(|it| it.has_unknown_volume)
    {
        notes.push(Note::VolumeMayBeLocal);
    }
    if capacities
        .needs
        .iter()
        .any(|it| it.may_share_node.is_none())
    {
        notes.push(Note::GroupsMayShareNode);
    }
    let adds_policies = |remedy: &Remedy| matches!(remedy, Remedy::Annotate { changes, .. } if changes.contains(&PolicyChange::AddPolicies));
    if remedies.iter().any(adds_policies) && set.units.iter().any(may_have_serving_workers) {
        notes.push(Note::WorkersMayServe);
    }
    notes
}

/// Returns whether a role has no `startupDeadlineSeconds`, or one above four times the `load`.
fn has_long_deadline(set: &Set<'_>, load: i64) -> bool {
    set.units.iter().any(|unit| {
        let deadline = unit
            .spec
            .failure_policy
            .as_ref()
            .and_then(|it| it.startup_deadline_seconds);
        deadline.is_none_or(|it| i64::from(it) > load.saturating_mul(4))
    })
}

fn why_no_surge_group(unit: &Unit<'_>) -> Option<Note> {
    if !unit.spec.leader_worker_template.recreates_groups() {
        Some(Note::NoSurgeGroupWithoutRestarts)
    } else if unit.is_queued {
        Some(Note::NoSurgeGroupUnderKueue)
    } else if unit.is_sub_role {
        Some(Note::NoSurgeGroupForSubRoles)
    } else if unit.has_own_service {
        Some(Note::NoSurgeGroupForSelectedGroup)
    } else {
        None
    }
}

/// Returns whether the workers have a readiness probe on the same port as the leader, and keep
/// running while the leader stops.
fn may_have_serving_workers(unit: &Unit<'_>) -> bool {
    let of_leader = probed_ports(&unit.leader);
    unit.workers() > 0
        && unit.spec.pod_termination_policy() != PodTerminationPolicy::Parallel
        && probed_ports(&unit.worker)
            .iter()
            .any(|port| of_leader.contains(port))
}

/// Lists the ports that the readiness probes of a pod use. A port's name is resolved to its number.
fn probed_ports(pod: &Value) -> Vec<&Value> {
    let mut ports = Vec::new();
    for container in list_at(pod, "/spec/containers") {
        for action in ["httpGet", "tcpSocket", "grpc"] {
            let port = raw(container, &format!("/readinessProbe/{action}/port"));
            if !port.is_null() {
                let named = list_at(container, "/ports")
                    .iter()
                    .find(|it| it["name"] == *port);
                ports.push(named.map_or(port, |it| &it["containerPort"]));
            }
        }
    }
    ports
}
