//! Formats a forecast as human-readable text.

use lws_api::names::annotation::OVERRIDES;
use lws_core::forecast::{
    Capacity, CapacityCondition, Change, Forecast, Outcome, Remedy, RunningRequests, SLEEP_SECONDS,
    Shortfall, UnknownReason, WAIT_SECONDS,
};
use serde_json::Value;

use crate::output::{Colors, Style, age, one_line, wrap};

/// The set that the printed commands change.
#[derive(Clone, Copy)]
pub struct Commands<'a> {
    /// The arguments of kubectl that select it.
    pub target: &'a str,
    /// It is stored as the forecast has seen it.
    pub is_applied: bool,
}

pub fn render(forecast: &Forecast, commands: Commands<'_>, width: usize, colors: Colors) -> String {
    let paragraph = |style: Style, prefix: &str, text: &str| -> String {
        let indent = " ".repeat(prefix.len().max(2));
        let lines = wrap(text, prefix, &indent, width).into_iter();
        lines
            .map(|line| colors.paint(style, &line) + "\n")
            .collect()
    };
    let row =
        |style: Style, title: &str, text: &str| paragraph(style, &format!("  {title:<13}"), text);
    let line = |text: &str| paragraph(Style::Plain, "", text);

    let mut text = line(if commands.is_applied {
        "If this happened now:"
    } else {
        "If this happened once the manifest is applied:"
    });
    let outcomes = &forecast.outcomes;
    for (title, outcome) in [
        ("Node drain", &outcomes.drain),
        ("Rollout", &outcomes.rollout),
        ("Crash", &outcomes.crash),
        ("Lost node", &outcomes.lost_node),
    ] {
        text += &row(style(outcome), title, &describe(outcome));
    }
    let hook_style = if forecast.requests.has_pre_stop_hook {
        Style::Success
    } else {
        Style::Warning
    };
    text += &row(hook_style, "Requests", &requests(forecast.requests));

    text += &line(&format!(
        "Room for one more group of each role: {}",
        capacity(&forecast.capacity)
    ));
    if let Some(at_once) = &forecast.capacity_in_updating_slices
        && *at_once != forecast.capacity
    {
        text += &line(&format!(
            "The same in all slices that roll at once: {}",
            capacity(at_once)
        ));
    }
    text += &line(&match forecast.load_seconds {
        Some(seconds) => format!(
            "Time to load the model: about {}, as the current groups needed.",
            age(seconds)
        ),
        None => "Time to load the model: unknown.".to_owned(),
    });

    if !forecast.remedies.is_empty() {
        text += &line(if forecast.has_overrides {
            "To improve this (the annotation overrides wins over the same field in the spec):"
        } else {
            "To improve this:"
        });
    }
    for remedy in &forecast.remedies {
        text += &paragraph(Style::Plain, "  - ", &advice(remedy, forecast));
        // A command is not wrapped, so that it can be pasted.
        for part in command(remedy, commands.target, forecast.has_overrides) {
            text += &format!("      {}\n", one_line(&part));
        }
    }
    text
}

fn style(outcome: &Outcome) -> Style {
    match outcome {
        Outcome::Serves | Outcome::Degraded => Style::Success,
        Outcome::LoadsTooLong { .. }
        | Outcome::Down { .. }
        | Outcome::DownUntilCapacity
        | Outcome::DownUntilNodeReturns => Style::Error,
        _ => Style::Warning,
    }
}

fn describe(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Serves => "Keeps serving: a new group is ready before an old one stops.".into(),
        Outcome::ServesIfLoadedInTime { wait_seconds } => format!(
            "Keeps serving if the model loads within waitForReplacementSeconds ({}).",
            age(*wait_seconds)
        ),
        Outcome::Degraded => "Keeps serving, with fewer groups.".into(),
        Outcome::Paused => "Held by the partition.".into(),
        Outcome::WaitsForCapacity => "Waits for room; the old groups keep serving.".into(),
        Outcome::MayStall => {
            "May never end, because the slices can split the room; the old groups keep serving."
                .into()
        }
        Outcome::Blocked => "Never ends, because no group may stop.".into(),
        Outcome::Unprotected => {
            "Keeps serving, with fewer groups. Further drains can stop all of them.".into()
        }
        Outcome::Unprobed => {
            "Can be down: without a readiness probe, a group that loads counts as serving.".into()
        }
        Outcome::LoadsTooLong {
            seconds,
            wait_seconds,
        } => format!(
            "Down for about {}. Loading takes longer than waitForReplacementSeconds ({}).",
            age(*seconds),
            age(*wait_seconds)
        ),
        Outcome::Down {
            seconds: Some(seconds),
        } => format!("Down for about {}.", age(*seconds)),
        Outcome::Down { seconds: None } => "Down until a new group has loaded the model.".into(),
        Outcome::DownUntilCapacity => "Down until the node returns or another is added.".into(),
        Outcome::DownUntilNodeReturns => "Down until the node returns or is deleted.".into(),
        Outcome::DependsOnCapacity {
            with_capacity,
            without_capacity,
        } => format!(
            "With room: {} Without room: {}",
            describe(with_capacity),
            describe(without_capacity)
        ),
    }
}

fn requests(requests: RunningRequests) -> String {
    let seconds = requests.grace_period_seconds;
    if requests.has_pre_stop_hook {
        format!("A preStop hook delays a stop. Running requests have at most {seconds}s.")
    } else {
        format!(
            "No preStop hook: a stop can cut off running requests, at the latest after {seconds}s."
        )
    }
}

fn capacity(capacity: &Capacity) -> String {
    match capacity {
        Capacity::Yes => "yes (estimated).".to_owned(),
        Capacity::Unknown { reason } => format!("unknown. {}", unknown_reason(*reason)),
        Capacity::No { lack: missing } => format!("no (estimated). {}", lack(missing)),
    }
}

fn unknown_reason(reason: UnknownReason) -> &'static str {
    match reason {
        UnknownReason::Cluster => {
            "The nodes and pods of the cluster were not read. That needs permission to list them, \
             and an answer within 3s."
        }
        UnknownReason::Quota => "A quota could not be read, or may be in the way.",
        UnknownReason::Scheduler => "A queue, a gate or another scheduler decides.",
        UnknownReason::Devices => "The nodes do not show whether its devices are free.",
        UnknownReason::Affinity => "The estimate does not cover its pod affinity or spread.",
        UnknownReason::Volumes => "A volume may be tied to a node or a zone.",
        UnknownReason::HostPorts => "The estimate does not cover its host ports.",
        UnknownReason::Tolerations => "It depends on a toleration that admission may add.",
    }
}

fn lack(lack: &Shortfall) -> String {
    let group = |role: &str| match role {
        "" => "A group".to_owned(),
        role => format!("A group of {role}"),
    };
    match lack {
        Shortfall::Nodes {
            role,
            pods,
            fitting,
            devices,
        } => {
            let amounts = Vec::from_iter(
                devices
                    .iter()
                    .map(|(name, amount)| format!("{amount} {name}")),
            );
            let size = if amounts.is_empty() {
                String::new()
            } else {
                format!(" with up to {} each", amounts.join(" and "))
            };
            format!(
                "{} has {pods} pod(s){size}, and {fitting} would fit.",
                group(role)
            )
        }
        Shortfall::Domain { role, topology } => {
            format!(
                "{} needs a whole domain of {topology}, and none is free.",
                group(role)
            )
        }
        Shortfall::Quota { name, resource } => {
            format!("It would exceed {resource} of the ResourceQuota {name}.")
        }
    }
}

fn advice(remedy: &Remedy, forecast: &Forecast) -> String {
    match remedy {
        Remedy::AddReadinessProbe => {
            String::from("Add a readinessProbe that passes once the model is loaded.")
        }
        Remedy::Annotate { when, changes, .. } => annotation_advice(*when, changes),
        Remedy::Edit(change) => format!("{}, so that {}.", edit(*change), purpose(*change)),
        Remedy::AddCapacity if forecast.capacity == Capacity::Yes => String::from(
            "The free room is on a node of this set, and would be lost with it. Add another \
             node, and look again.",
        ),
        Remedy::AddCapacity => {
            String::from("Add nodes or quota for one more group of each role, and look again.")
        }
        Remedy::RollInPlace { overrides } => format!(
            "To roll without an added group, set maxSurge: 0 and maxUnavailable: 1. A role \
             of one group is then down while it loads{}",
            if overrides.is_some() { ":" } else { "." }
        ),
        Remedy::LeaveLostNodes => String::from(
            "To leave a lost node, create the set with groupIdentity: Hash, or set \
             failurePolicy.nodeLost.forceDeleteAfterSeconds.",
        ),
        Remedy::SpreadGroups => String::from(
            "All groups of a role share a node. Spread them, as with \
             topologySpreadConstraints.",
        ),
        Remedy::AddGroup => {
            String::from("To keep serving after a crash, run a second group of each role.")
        }
        Remedy::AddPreStopHook { .. } => format!(
            "Give requests {SLEEP_SECONDS}s to end before a pod stops, or raise both times for \
             longer ones. Put this into your manifest too, or an apply can remove it. {}",
            if forecast.rolls_safely_once_annotated() {
                "This starts a rollout, whose old pods still lack the hook:"
            } else {
                "Choose the time, because this starts a rollout that can stop the model or wait \
                 for room:"
            }
        ),
    }
}

fn annotation_advice(when: CapacityCondition, changes: &[Change]) -> String {
    let is_first = changes.contains(&Change::AddPolicies);
    let mut text = String::from(match (when, is_first) {
        (CapacityCondition::Now, true) => "Add the policies that fit this room",
        (CapacityCondition::WithCapacity, true) => "If there is room, add these policies",
        (CapacityCondition::WithoutCapacity, true) => "If there is no room, add these policies",
        (CapacityCondition::Now, false) => "Change the policies",
        (CapacityCondition::WithCapacity, false) => "If there is room, change the policies",
        (CapacityCondition::WithoutCapacity, false) => "If there is no room, change the policies",
    });
    if !is_first {
        let purposes = Vec::from_iter(changes.iter().copied().map(purpose));
        text += &format!(", so that {}", purposes.join(", and "));
    }
    for change in changes {
        match *change {
            Change::WaitForReplacement { seconds } if !is_first || seconds > WAIT_SECONDS => {
                text += &format!(". Your drains must be allowed to take {}", age(seconds));
            }
            Change::RollInPlace => text += ". A rollout then stops each old group first",
            _ => {}
        }
    }
    text + ". No pod restarts:"
}

fn purpose(change: Change) -> &'static str {
    match change {
        Change::AddPolicies => "groups recover from hangs and lost nodes",
        Change::LimitEvictions => "drains stop one group at a time",
        Change::AllowEviction => "a drain can end",
        Change::WaitForReplacement { .. } => "a drain waits until a new group serves",
        Change::Surge => "a rollout starts a new group first",
        Change::RollInPlace => "a rollout can end under Kueue",
        Change::UpdateOneSlice => "the slices roll one after the other",
    }
}

/// Says how to make a change without the annotation.
fn edit(change: Change) -> String {
    match change {
        Change::AddPolicies => "Set failurePolicy, disruptionPolicy and capacityPolicy".into(),
        Change::LimitEvictions | Change::AllowEviction => {
            "In the disruptionPolicy, replace minAvailable with maxUnavailable: 1".into()
        }
        Change::WaitForReplacement { seconds } => format!(
            "In each role without sub-roles, Kueue or restartPolicy None, set \
             disruptionPolicy.waitForReplacementSeconds to {seconds} and allow drains that time"
        ),
        Change::Surge => "Set maxSurge: 1 and maxUnavailable: 0 in each role and sub-role".into(),
        Change::RollInPlace => "Set maxSurge: 0 and maxUnavailable: 1".into(),
        Change::UpdateOneSlice => "Set maxConcurrentSliceUpdates: 1".into(),
    }
}

/// Returns the lines of the shell command that applies a remedy, if it has one.
fn command(remedy: &Remedy, target: &str, has_overrides: bool) -> Vec<String> {
    match remedy {
        Remedy::Annotate { overrides, .. }
        | Remedy::RollInPlace {
            overrides: Some(overrides),
        } => {
            let keys = Vec::from_iter(overrides.lines().map(str::to_owned));
            let flag = if has_overrides { " --overwrite" } else { "" };
            with_items(
                format!("kubectl annotate{flag} {target} {OVERRIDES}='{{"),
                &keys,
                "}'",
            )
        }
        Remedy::AddPreStopHook { patch } => {
            let operations = Vec::from_iter(patch.iter().map(Value::to_string));
            with_items(
                format!("kubectl patch {target} --type=json -p '["),
                &operations,
                "]'",
            )
        }
        _ => Vec::new(),
    }
}

/// Returns `start`, and a line for each item. A comma follows each but the last, which gets `end`.
fn with_items(start: String, items: &[String], end: &str) -> Vec<String> {
    let mut lines = vec![start];
    for (index, item) in items.iter().enumerate() {
        let suffix = if index + 1 == items.len() { end } else { "," };
        lines.push(format!("  {item}{suffix}"));
    }
    lines
}
