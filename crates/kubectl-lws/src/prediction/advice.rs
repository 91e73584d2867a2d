//! Formats the remedies of a forecast: as advice with commands, or as a patch for kustomize.

use anyhow::Result;
use lws_api::failure::FailurePolicy;
use lws_api::names::annotation::OVERRIDES;
use lws_forecast::{
    CapacityCondition, Forecast, PatchTarget, PolicyChange, PredictedOutcome, Remedy,
    SLEEP_SECONDS, WAIT_SECONDS, hook_patch, policy_patch,
};
use serde_json::Value;

use super::outcome::brief;
use crate::output::{self, DEFAULT_WIDTH, age, wrap};
use lws_forecast::Manager;

/// The width of a field in a printed annotation, after which its comment starts.
const FIELD_WIDTH: usize = 52;

fn comment(text: &str) -> String {
    wrap(text, "# ", "# ", DEFAULT_WIDTH).join("\n") + "\n"
}

/// Formats the patch that adds the `preStop` hook to `source`, the manifest or the stored set.
pub fn hook(forecast: &Forecast, source: &Value, manager: Manager) -> Result<String> {
    for remedy in &forecast.remedies {
        if let Remedy::AddPreStopHook { patch } = remedy {
            let advice = comment(&describe(remedy, forecast, manager));
            return Ok(advice + &output::yaml(&hook_patch(source, patch))?);
        }
    }
    Ok(comment("No preStop hook is advised.") + &output::yaml(&hook_patch(source, &[]))?)
}

/// Formats the patch that adds the policies to `source`, the manifest or the stored set. It
/// restarts no pod. Comments give the advice, including the remedies that are not in the patch.
pub fn patch(
    forecast: &Forecast,
    source: &Value,
    target: PatchTarget,
    manager: Manager,
) -> Result<String> {
    let (mut text, mut included, mut alternatives) = (String::new(), None, String::new());
    for remedy in &forecast.remedies {
        let advice = describe(remedy, forecast, manager);
        match remedy {
            Remedy::Annotate { .. } if is_alternative(remedy, forecast) => {
                alternatives += &comment(&advice);
                for line in output::yaml(&policy_patch(source, Some(remedy), target))?.lines() {
                    alternatives += &format!("# {line}\n");
                }
            }
            Remedy::Annotate { .. } => {
                text += &comment(&advice);
                included = Some(remedy);
            }
            Remedy::AddPreStopHook { .. } => {
                text += &comment(&format!(
                    "Not in this patch, but in that of --hook: {advice}"
                ));
            }
            _ => text += &comment(&format!("Not in this patch: {advice}")),
        }
    }
    if target == PatchTarget::Spec && forecast.has_overrides {
        text += &comment("The fields in the set's overrides annotation win over the spec.");
    }
    if target == PatchTarget::Spec && manager == Manager::Upstream {
        text += &comment("Upstream's CRDs lack the policies, so apply this only after you switch.");
    }
    Ok(text + &output::yaml(&policy_patch(source, included, target))? + &alternatives)
}

/// Returns whether a remedy replaces an earlier remedy of the forecast, instead of adding to it.
fn is_alternative(remedy: &Remedy, forecast: &Forecast) -> bool {
    let first = forecast.remedies.iter().find_map(Remedy::overrides);
    match remedy {
        Remedy::Annotate { overrides, .. } => first != Some(overrides),
        Remedy::RollInPlace { .. } => true,
        _ => false,
    }
}

/// Says what a remedy does, and warns of the outcomes that it makes worse.
pub fn describe(remedy: &Remedy, forecast: &Forecast, manager: Manager) -> String {
    let of_each_role = if forecast.roles > 1 {
        " of each role"
    } else {
        ""
    };
    match remedy {
        Remedy::AddReadinessProbe => String::from(
            "First add a readinessProbe that passes once the model is loaded, and look again.",
        ),
        Remedy::Annotate { when, changes, .. } => {
            let is_alternative = is_alternative(remedy, forecast);
            let mut text = annotation(*when, changes, is_alternative, manager);
            if *when == CapacityCondition::WithCapacity {
                let outcomes = &forecast.with_policies;
                let (drain, rollout) = (brief(&outcomes.drain), brief(&outcomes.rollout));
                text += &format!(
                    " The result with / without free capacity is {drain} for a drain, and \
                     {rollout} for a rollout."
                );
            }
            if forecast.load_seconds.is_none()
                && changes.contains(&PolicyChange::AddPolicies)
                && !is_alternative
            {
                text += " If the model needs over an hour to load, first raise the deadlines.";
            }
            text
        }
        Remedy::Edit(change) => format!("{}, so that {}.", edit(*change), purpose(*change)),
        Remedy::AddCapacity if forecast.capacity.fits(true) => String::from(
            "The free capacity is on a node that this set uses, so it would be lost with that \
             node. Add another node, and look again.",
        ),
        Remedy::AddCapacity => {
            format!("Add nodes or quota for one more group{of_each_role}, and look again.")
        }
        Remedy::RollInPlace { .. } => String::from(
            "Alternatively, roll out without extra capacity: set maxSurge: 0 and maxUnavailable: \
             1. A single group is then down while its replacement loads the model.",
        ),
        Remedy::AllowOtherNodes => String::from(
            "A template selects one node by name. Let it select a pool of nodes, and look again.",
        ),
        Remedy::LeaveLostNodes { hash_helps: false } => String::from(
            "To let lws replace the pods on a lost node, set \
             failurePolicy.nodeLost.forceDeleteAfterSeconds.",
        ),
        Remedy::LeaveLostNodes { hash_helps: true } => String::from(
            "To let lws replace the pods on a lost node, create the set with \
             groupIdentity: Hash, or set failurePolicy.nodeLost.forceDeleteAfterSeconds.",
        ),
        Remedy::SpreadGroups => String::from(
            "Keep the groups on different nodes, for example with topologySpreadConstraints.",
        ),
        Remedy::AddGroup => {
            format!("To keep serving after a crash, run a second group{of_each_role}.")
        }
        Remedy::AddPreStopHook { .. } => {
            // Adding the hook starts a rollout. Upstream ignores the advised policies, so under
            // upstream that rollout has the current outcome.
            let outcomes = match manager {
                Manager::Upstream => &forecast.outcomes,
                _ => &forecast.with_policies,
            };
            let risk = match &outcomes.rollout {
                PredictedOutcome::Serves | PredictedOutcome::Degraded => "",
                waiting if waiting.keeps_serving() => ", which may not finish",
                _ => ", which can stop the model",
            };
            format!(
                "Add a preStop hook, also to your manifest, so that requests get {SLEEP_SECONDS}s \
                 to finish. Replacing a pod then takes that much longer. This starts a \
                 rollout{risk}."
            )
        }
    }
}

fn annotation(
    when: CapacityCondition,
    changes: &[PolicyChange],
    is_alternative: bool,
    manager: Manager,
) -> String {
    let is_first = changes.contains(&PolicyChange::AddPolicies);
    let action = if is_first {
        "add these policies".to_owned()
    } else {
        let purposes = Vec::from_iter(changes.iter().copied().map(purpose));
        format!("change the policies, so that {}", purposes.join(", and "))
    };
    let mut text = match when {
        CapacityCondition::Now => {
            let mut letters = action.chars();
            let first = letters.next().map(|it| it.to_ascii_uppercase());
            String::from_iter(first.into_iter().chain(letters))
        }
        CapacityCondition::WithCapacity => {
            format!("Unless you know that the cluster is full, {action}")
        }
        CapacityCondition::WithoutCapacity if is_alternative => {
            format!("Alternatively, if the cluster is full, {action}")
        }
        CapacityCondition::WithoutCapacity => format!("If the cluster is full, {action}"),
    };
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
    text += ". This restarts no pod.";
    if manager == Manager::Upstream && !is_alternative {
        text += " Upstream ignores the annotation, which takes effect when you next apply the set \
                 under lws.";
    }
    text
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
            "In each role and sub-role, set maxUnavailable: 0, and maxSurge to at least 1".into()
        }
        PolicyChange::RollInPlace => "Set maxSurge: 0 and maxUnavailable: 1".into(),
        PolicyChange::UpdateOneSlice => "Set rolloutStrategy.maxConcurrentSlices: 1".into(),
    }
}

/// Returns the lines of the shell command that applies a remedy, if it has one. `target` has the
/// arguments of kubectl that select the set.
pub fn command(remedy: &Remedy, forecast: &Forecast, target: &str) -> Vec<String> {
    match remedy {
        Remedy::Annotate { overrides, .. }
        | Remedy::RollInPlace {
            overrides: Some(overrides),
        } => {
            let may_exist = forecast.has_overrides || is_alternative(remedy, forecast);
            let flag = if may_exist { " --overwrite" } else { "" };
            let mut lines = vec![format!("kubectl annotate{flag} {target} {OVERRIDES}='{{")];
            lines.extend(overrides.lines().flat_map(commented));
            lines.push("}'".to_owned());
            lines
        }
        Remedy::AddPreStopHook { patch } => {
            let mut lines = vec![format!("kubectl patch {target} --type=json -p '[")];
            for (index, operation) in patch.iter().enumerate() {
                let end = if index + 1 == patch.len() { "]'" } else { "," };
                lines.push(format!("  {operation}{end}"));
            }
            lines
        }
        _ => Vec::new(),
    }
}

/// Formats one field of the annotation, followed by a YAML comment that says what the field does.
fn commented(field: &str) -> Vec<String> {
    let has = |text: &str| field.contains(text);
    let effect = match field.split_once(':').map_or(field, |(name, _)| name) {
        "failurePolicy" if has("unreadyDeadlineSeconds") => {
            "recreates a group that hangs".to_owned()
        }
        "failurePolicy" => format!(
            "recreates hung groups (unready {}s)",
            FailurePolicy::DEFAULT_UNREADY_DEADLINE_SECONDS
        ),
        "disruptionPolicy" if has("waitFor") => "a drain waits for a new group".to_owned(),
        "disruptionPolicy" => "a drain stops one group at a time".to_owned(),
        "capacityPolicy" => "frees GPUs that stuck groups hold".to_owned(),
        "rolloutStrategy" if has("maxUnavailable: 0") => {
            "a rollout starts a new group first".to_owned()
        }
        "rolloutStrategy" if !has("maxUnavailable") => "limits the slices in a rollout".to_owned(),
        "rolloutStrategy" => "a rollout stops an old group first".to_owned(),
        "progressDeadlineSeconds" => "stops a rollout that is stuck".to_owned(),
        _ => return vec![format!("  {field},")],
    };
    let with_comment = |text: &str| format!("  {text:<FIELD_WIDTH$} # {effect}");
    match field.split_once("Configuration: ") {
        Some((start, limits)) => {
            vec![
                with_comment(&format!("{start}Configuration:")),
                format!("    {limits},"),
            ]
        }
        None => vec![with_comment(&format!("{field},"))],
    }
}
