//! Formats a forecast as human-readable text.

use lws_api::names::annotation::OVERRIDES;
use lws_core::forecast::{
    Capacity, CapacityCondition, Forecast, MissingCapacity, PolicyChange, PredictedOutcome, Remedy,
    RunningRequests, SLEEP_SECONDS, UnknownReason, WAIT_SECONDS,
};
use serde_json::Value;

use crate::output::{Colors, Style, age, one_line, wrap};

/// The set that the printed commands change.
#[derive(Clone, Copy)]
pub struct Commands<'a> {
    /// The kubectl arguments that select the set.
    pub target: &'a str,
    /// Whether the forecast describes a stored set, as opposed to a manifest.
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
        "Free capacity for one more group of each role: {}",
        capacity(&forecast.capacity)
    ));
    if let Some(at_once) = &forecast.capacity_in_updating_slices
        && *at_once != forecast.capacity
    {
        text += &line(&format!(
            "Free capacity for all slices that update at once: {}",
            capacity(at_once)
        ));
    }
    text += &line(&match forecast.load_seconds {
        Some(seconds) => format!(
            "Time to load the model: about {} (measured on the running groups).",
            age(seconds)
        ),
        None => "Time to load the model: unknown.".to_owned(),
    });

    if !forecast.remedies.is_empty() {
        text += &line(if forecast.has_overrides {
            "To improve this (fields in the overrides annotation take precedence over the spec):"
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

fn style(outcome: &PredictedOutcome) -> Style {
    match outcome {
        PredictedOutcome::Serves | PredictedOutcome::Degraded => Style::Success,
        PredictedOutcome::LoadsTooLong { .. }
        | PredictedOutcome::Down { .. }
        | PredictedOutcome::DownUntilCapacity
        | PredictedOutcome::DownUntilNodeReturns => Style::Error,
        _ => Style::Warning,
    }
}

fn describe(outcome: &PredictedOutcome) -> String {
    match outcome {
        PredictedOutcome::Serves => {
            "Keeps serving: a new group is ready before an old one stops.".into()
        }
        PredictedOutcome::ServesIfLoadedInTime { wait_seconds } => format!(
            "Keeps serving if the model loads within waitForReplacementSeconds ({}).",
            age(*wait_seconds)
        ),
        PredictedOutcome::Degraded => "Keeps serving, with fewer groups.".into(),
        PredictedOutcome::Paused => "Does not update groups below the partition.".into(),
        PredictedOutcome::WaitsForCapacity => {
            "Waits for capacity; the old groups keep serving.".into()
        }
        PredictedOutcome::MayStall => {
            "May stall, because slices compete for capacity; the old groups keep serving.".into()
        }
        PredictedOutcome::Blocked => "Never finishes, because no group may stop.".into(),
        PredictedOutcome::Unprotected => {
            "Keeps serving, with fewer groups. Further drains can stop all of them.".into()
        }
        PredictedOutcome::Unprobed => {
            "Can be down: without a readiness probe, a loading group counts as ready.".into()
        }
        PredictedOutcome::LoadsTooLong {
            seconds,
            wait_seconds,
        } => format!(
            "Down for about {}. Loading takes longer than waitForReplacementSeconds ({}).",
            age(*seconds),
            age(*wait_seconds)
        ),
        PredictedOutcome::Down {
            seconds: Some(seconds),
        } => format!("Down for about {}.", age(*seconds)),
        PredictedOutcome::Down { seconds: None } => {
            "Down until a new group has loaded the model.".into()
        }
        PredictedOutcome::DownUntilCapacity => {
            "Down until the node returns or a node is added.".into()
        }
        PredictedOutcome::DownUntilNodeReturns => {
            "Down until the node returns or its Node object is deleted.".into()
        }
        PredictedOutcome::DependsOnCapacity {
            with_capacity,
            without_capacity,
        } => format!(
            "With free capacity: {} Without it: {}",
            describe(with_capacity),
            describe(without_capacity)
        ),
    }
}

fn requests(requests: RunningRequests) -> String {
    let seconds = requests.grace_period_seconds;
    if requests.has_pre_stop_hook {
        format!("A preStop hook lets running requests finish, for at most {seconds}s.")
    } else {
        format!(
            "No preStop hook: stopping a pod can cut off its requests. The grace period is \
             {seconds}s."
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
            "The cluster's nodes and pods were not listed. The estimate needs permission to list \
             them, and a response within 3s."
        }
        UnknownReason::Quota => "A ResourceQuota could not be read, or may block the group.",
        UnknownReason::Scheduler => {
            "The estimate does not cover Kueue, scheduling gates, gangs or custom schedulers."
        }
        UnknownReason::Devices => "The nodes do not report whether the pods' devices are free.",
        UnknownReason::Affinity => "The estimate does not cover pod affinity or topology spread.",
        UnknownReason::Volumes => "A volume may be tied to a node or a zone.",
        UnknownReason::HostPorts => "The estimate does not cover host ports.",
        UnknownReason::Tolerations => "The pods fit only if admission adds a toleration to them.",
    }
}

fn lack(lack: &MissingCapacity) -> String {
    let group = |role: &str| match role {
        "" => "A group".to_owned(),
        role => format!("A group of {role}"),
    };
    match lack {
        MissingCapacity::Nodes {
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
                format!(" (up to {} per pod)", amounts.join(" and "))
            };
            format!(
                "{} needs {pods} pod(s){size}, but the nodes have capacity for {fitting}.",
                group(role)
            )
        }
        MissingCapacity::Domain { role, topology } => {
            format!(
                "{} needs its own {topology} domain, and no free domain is large enough.",
                group(role)
            )
        }
        MissingCapacity::Quota { name, resource } => {
            format!("The ResourceQuota {name} has too little {resource} left.")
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
            "The free capacity is on a node that this set uses, so it would be lost with that \
             node. Add another node, and check again.",
        ),
        Remedy::AddCapacity => {
            String::from("Add nodes or quota for one more group of each role, and check again.")
        }
        Remedy::RollInPlace { overrides } => format!(
            "To roll out without extra capacity, set maxSurge: 0 and maxUnavailable: 1. A role \
             with only one group is then down while the new group loads the model{}",
            if overrides.is_some() { ":" } else { "." }
        ),
        Remedy::LeaveLostNodes => String::from(
            "To let lws replace the pods on a lost node, create the set with \
             groupIdentity: Hash, or set failurePolicy.nodeLost.forceDeleteAfterSeconds.",
        ),
        Remedy::SpreadGroups => String::from(
            "All groups of a role share a node. Spread them across nodes, for example with \
             topologySpreadConstraints.",
        ),
        Remedy::AddGroup => {
            String::from("To keep serving after a crash, run a second group of each role.")
        }
        Remedy::AddPreStopHook { .. } => format!(
            "Add a preStop hook that gives requests {SLEEP_SECONDS}s to finish; for longer \
             requests, raise both the sleep and the grace period. Add it to your manifest too, or \
             the next apply can remove it. {}",
            if forecast.rolls_safely_once_annotated() {
                "This starts a rollout, in which the old pods still stop without the hook:"
            } else {
                "Run this in a maintenance window, because it starts a rollout that can stop the \
                 model or wait for capacity:"
            }
        ),
    }
}

fn annotation_advice(when: CapacityCondition, changes: &[PolicyChange]) -> String {
    let is_first = changes.contains(&PolicyChange::AddPolicies);
    let mut text = String::from(match (when, is_first) {
        (CapacityCondition::Now, true) => "Add the recommended policies for this cluster",
        (CapacityCondition::WithCapacity, true) => "With free capacity, add these policies",
        (CapacityCondition::WithoutCapacity, true) => "On a full cluster, add these policies",
        (CapacityCondition::Now, false) => "Change the policies",
        (CapacityCondition::WithCapacity, false) => "With free capacity, change the policies",
        (CapacityCondition::WithoutCapacity, false) => "On a full cluster, change the policies",
    });
    if !is_first {
        let purposes = Vec::from_iter(changes.iter().copied().map(purpose));
        text += &format!(", so that {}", purposes.join(", and "));
    }
    for change in changes {
        match *change {
            PolicyChange::WaitForReplacement { seconds } if !is_first || seconds > WAIT_SECONDS => {
                text += &format!(
                    ". Set the timeout of your drains to at least {}",
                    age(seconds)
                );
            }
            PolicyChange::RollInPlace => text += ". A rollout then stops each old group first",
            _ => {}
        }
    }
    text + ". This restarts no pod:"
}

fn purpose(change: PolicyChange) -> &'static str {
    match change {
        PolicyChange::AddPolicies => "groups recover from hangs and lost nodes",
        PolicyChange::LimitEvictions => "drains stop one group at a time",
        PolicyChange::AllowEviction => "a drain can finish",
        PolicyChange::WaitForReplacement { .. } => "a drain waits until a new group serves",
        PolicyChange::Surge => "a rollout starts a new group first",
        PolicyChange::RollInPlace => "a rollout can finish under Kueue",
        PolicyChange::UpdateOneSlice => "slices are updated one at a time",
    }
}

/// Returns the instruction for making a change directly in the spec.
fn edit(change: PolicyChange) -> String {
    match change {
        PolicyChange::AddPolicies => {
            "Set failurePolicy, disruptionPolicy and capacityPolicy".into()
        }
        PolicyChange::LimitEvictions | PolicyChange::AllowEviction => {
            "In the disruptionPolicy, replace minAvailable with maxUnavailable: 1".into()
        }
        PolicyChange::WaitForReplacement { seconds } => format!(
            "In each role that does not use sub-roles, Kueue or restartPolicy: None, set \
             disruptionPolicy.waitForReplacementSeconds to {seconds}, and let drains take that long"
        ),
        PolicyChange::Surge => {
            "Set maxSurge: 1 and maxUnavailable: 0 in each role and sub-role".into()
        }
        PolicyChange::RollInPlace => "Set maxSurge: 0 and maxUnavailable: 1".into(),
        PolicyChange::UpdateOneSlice => "Set maxConcurrentSliceUpdates: 1".into(),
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

/// Returns `start` followed by one line per item. The last item ends with `end`, and every other
/// item with a comma.
fn with_items(start: String, items: &[String], end: &str) -> Vec<String> {
    let mut lines = vec![start];
    for (index, item) in items.iter().enumerate() {
        let suffix = if index + 1 == items.len() { end } else { "," };
        lines.push(format!("  {item}{suffix}"));
    }
    lines
}
