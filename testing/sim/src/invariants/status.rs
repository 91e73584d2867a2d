//! The rules that the status of both LeaderWorkerSets and DisaggregatedSets follows.

use lws_status::message::{MAX_SENTENCES, sentences};
use serde_json::Value;

use super::objects::elements;
use super::{Invariant, Violation};
use crate::actors::kubelet::is_condition_true;
use crate::actors::number;

/// Checks `observedGeneration`, mutually exclusive conditions, the reason of `Available`, the
/// length of the messages and the transition times of an update.
pub fn check_status_update(before: &Value, after: &Value) -> Result<(), Violation> {
    let [from, to] = [before, after].map(|object| number(object, "/status/observedGeneration"));
    if to > number(after, "/metadata/generation") || to < from {
        return Invariant::AccurateStatus.fail(format!("observedGeneration went {from} → {to}"));
    }
    let is_true = |condition: &str| is_condition_true(after, condition);
    if is_true("Available") && (is_true("Progressing") || is_true("UpdateInProgress")) {
        return Invariant::AccurateStatus.fail("mutually exclusive conditions are True");
    }
    for new in elements(&after["status"]["conditions"]) {
        if sentences(new["message"].as_str().unwrap_or_default()) > MAX_SENTENCES {
            return Invariant::AccurateStatus.fail(format!("the message of {new} is too long"));
        }
        let state = &after["status"]["state"];
        // The simulator's stand-in for the children of a DisaggregatedSet reports no state.
        if new["type"] == "Available"
            && new["status"] != "True"
            && state.is_string()
            // Upstream prescribes this reason, so it takes precedence over the state.
            && new["reason"] != "InvalidTemplate"
            && (new["reason"] != *state || state == "Available" || new["message"] == "")
        {
            return Invariant::AccurateStatus.fail(format!("the state is {state}, but {new}"));
        }
    }
    for old in elements(&before["status"]["conditions"]) {
        for new in elements(&after["status"]["conditions"]) {
            let same = |field: &str| old[field] == new[field];
            // Rollouts measure a delay from this time, so it follows a clock that is set back.
            let is_corrected = new["type"] == "QuotaExceeded"
                && new["lastTransitionTime"].as_str() < old["lastTransitionTime"].as_str();
            if same("type") && same("status") && !same("lastTransitionTime") && !is_corrected {
                return Invariant::AccurateStatus.fail(format!(
                    "lastTransitionTime changed without a transition: {old} → {new}"
                ));
            }
        }
    }
    Ok(())
}
