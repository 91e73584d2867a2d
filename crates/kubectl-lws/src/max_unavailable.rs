//! Formats the command that unblocks a rollout whose new groups need the capacity of its old
//! groups.

use jiff::Timestamp;
use json_patch::Patch;
use lws_forecast::raise_max_unavailable;
use serde::Serialize;

use crate::cluster::Kind;
use crate::output::one_line;

/// Returns the patch that raises `maxUnavailable`, if the status of `set` advises that.
pub fn patch(kind: Kind, set: &impl Serialize, now: Timestamp) -> Option<Patch> {
    raise_max_unavailable(kind.into(), &serde_json::to_value(set).ok()?, now)
}

/// Formats the command that applies `patch` to the set that the kubectl arguments `target` select.
/// The command is not wrapped, so that it can be pasted.
pub fn command(patch: Option<&Patch>, target: &str) -> String {
    let Some(patch) = patch else {
        return String::new();
    };
    let command = one_line(&format!("kubectl patch {target} --type=json -p '{patch}'"));
    format!(
        "To stop old groups before new ones start, which can interrupt serving, run:\n  \
         {command}\n"
    )
}
