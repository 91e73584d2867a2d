//! Describes one outcome of a forecast, in a sentence or in a few words.

use lws_forecast::PredictedOutcome;

use crate::output::{Style, age};
use lws_forecast::Manager;

pub fn style(outcome: &PredictedOutcome) -> Style {
    match outcome {
        PredictedOutcome::Serves | PredictedOutcome::Degraded => Style::Success,
        _ if outcome.is_outage() => Style::Error,
        _ => Style::Warning,
    }
}

/// Under upstream, appends the outcome with lws to `text` if it differs from the outcome `now`.
pub fn with_arrow(
    text: String,
    now: &PredictedOutcome,
    with_policies: &PredictedOutcome,
    manager: Manager,
) -> String {
    if manager != Manager::Upstream || brief(now) == brief(with_policies) {
        text
    } else if *with_policies.given(true) == PredictedOutcome::Unprobed {
        format!("{text} -> Needs a probe")
    } else {
        format!("{text} -> {}", brief(with_policies))
    }
}

/// Describes an outcome in a few words.
pub fn brief(outcome: &PredictedOutcome) -> String {
    let text = match outcome {
        PredictedOutcome::Serves => "Serves",
        PredictedOutcome::ServesIfLoadedInTime { wait_seconds } => {
            return format!("Serves if loaded in {}", age(*wait_seconds));
        }
        PredictedOutcome::Degraded | PredictedOutcome::Unprotected => "Degraded",
        PredictedOutcome::Paused => "Paused",
        PredictedOutcome::WaitsForCapacity
        | PredictedOutcome::WaitsForGroups
        | PredictedOutcome::WaitsForBudget
        | PredictedOutcome::WaitsForManager => "Waits",
        PredictedOutcome::MayStall => "May stall",
        PredictedOutcome::Blocked => "Blocked",
        PredictedOutcome::Unprobed
        | PredictedOutcome::MayShareNode
        | PredictedOutcome::MayBeDown
        | PredictedOutcome::MayLoseCapacity => "Can be down",
        PredictedOutcome::LoadsTooLong { seconds, .. }
        | PredictedOutcome::Down {
            seconds: Some(seconds),
        } => return format!("Down {}", age(*seconds)),
        PredictedOutcome::Down { seconds: None } => "Down",
        PredictedOutcome::MayStayDown => "Can stay down",
        PredictedOutcome::DownUntilCapacity
        | PredictedOutcome::DownUntilNodeReturns
        | PredictedOutcome::DownUntilVolumeReturns
        | PredictedOutcome::DownUntilClaimExists
        | PredictedOutcome::DownUntilManagerRuns => "Stays down",
        PredictedOutcome::DependsOnCapacity {
            with_capacity,
            without_capacity,
        } => return format!("{} / {}", brief(with_capacity), brief(without_capacity)),
    };
    text.to_owned()
}

/// Describes an outcome in a sentence or two.
pub fn describe(outcome: &PredictedOutcome) -> String {
    match outcome {
        PredictedOutcome::Serves => {
            "Keeps serving: a new group is ready before an old one stops.".into()
        }
        PredictedOutcome::ServesIfLoadedInTime { wait_seconds } => format!(
            "Keeps serving if the model loads within waitForReplacementSeconds ({}).",
            age(*wait_seconds)
        ),
        PredictedOutcome::Degraded => "Keeps serving, with fewer groups.".into(),
        PredictedOutcome::Paused => "Stops at the partition or canary.".into(),
        PredictedOutcome::WaitsForCapacity => {
            "Waits for capacity; the old groups keep serving.".into()
        }
        PredictedOutcome::WaitsForGroups => {
            "Waits until the unready groups serve again; the others keep serving.".into()
        }
        PredictedOutcome::WaitsForBudget => {
            "Waits until a PodDisruptionBudget allows it; run kubectl get pdb.".into()
        }
        PredictedOutcome::DownUntilClaimExists => {
            "Down until a PersistentVolumeClaim that is being deleted exists again.".into()
        }
        PredictedOutcome::WaitsForManager => "Cannot start until the manager runs.".into(),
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
        PredictedOutcome::MayShareNode => "Can be down: the groups may share a node.".into(),
        PredictedOutcome::MayBeDown => "Can be down until a new group has loaded the model.".into(),
        PredictedOutcome::MayLoseCapacity => {
            "Can be down: evicted or pending pods need the same free capacity.".into()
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
        PredictedOutcome::MayStayDown => {
            "Can be down until the node returns: the new leader may stay in its old domain.".into()
        }
        PredictedOutcome::DownUntilVolumeReturns => {
            "Down until the node returns, because a volume is tied to it.".into()
        }
        PredictedOutcome::DownUntilManagerRuns => "Down until the manager runs.".into(),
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
