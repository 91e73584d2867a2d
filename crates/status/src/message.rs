//! Keeps the message of a condition to three sentences: what is wrong, what it costs, and what to
//! do.

use lws_model::{Kind, SCHEDULER_REPORT};

/// The maximum number of sentences in the message of a condition.
pub const MAX_SENTENCES: usize = 3;

/// Counts the sentences of a message, except for the sentence that quotes the scheduler.
pub fn sentences(message: &str) -> usize {
    let answers = [SCHEDULER_REPORT, "The scheduler gives no reason"];
    let is_own = |text: &&str| !answers.iter().any(|start| text.starts_with(start));
    message.split(". ").filter(is_own).count()
}

/// The remedy for a rollout whose slices each hold a part of the capacity that one of them needs.
pub const SPLIT_CAPACITY_REMEDY: &str = "If the slices wait for each other because they \
    have split the free capacity, add capacity, or undo the rollout and repeat it with \
    rolloutStrategy.maxConcurrentSlices: 1";
/// The remedy for a rollout whose last serving slice waits for slices that lack capacity.
pub const LAST_SLICE_REMEDY: &str = "If the new groups need the capacity of the last serving \
    slice, set rolloutStrategy.maxConcurrentSlices: 100%, which interrupts serving";
/// The cause and the remedy for a rollout that a canary stops.
pub const CANARY_STOP: &str = "The rollout stays where it is, because lws does not advance a \
    canary; remove spec.rolloutStrategy.canary to finish it, or restore the previous templates";
/// The remedy for a rollout whose new template selects no node.
pub const NO_NODE_REMEDY: &str = "No node matches the new template; add such nodes, correct \
    its nodeSelector, affinity or tolerations, or undo the rollout";
/// The remedy for a rollout whose groups do not fit where the old ones run.
pub const LARGER_GROUP_REMEDY: &str = "Add capacity or undo the rollout, because a new group \
    requests more than an old one frees, and a higher maxUnavailable may only stop the model";
/// The start of the remedy for a rollout that `maxUnavailable` blocks. The fields to raise follow.
pub const RAISE_LIMITS_REMEDY: &str =
    "If the new groups need the capacity or the volumes of the old ones, raise";

/// Returns the remedy for a blocked rollout, if the `message` of a DisaggregatedSet ends with one.
pub fn rollout_remedy(message: &str) -> Option<&str> {
    let (_, last) = message.rsplit_once(". ")?;
    let remedies = [
        SPLIT_CAPACITY_REMEDY,
        LAST_SLICE_REMEDY,
        NO_NODE_REMEDY,
        LARGER_GROUP_REMEDY,
    ];
    (remedies.contains(&last) || last.starts_with(RAISE_LIMITS_REMEDY)).then_some(last)
}

/// Formats the end of the advice "raise maxUnavailable of `unit` to `value`". `unit` names a role
/// or sub-role.
pub fn max_unavailable_advice(unit: &str, value: u64) -> String {
    format!("maxUnavailable of {unit} to {value}")
}

/// Returns the `maxUnavailable` that `message` recommends for the role or sub-role `unit`, if any.
pub fn advised_max_unavailable(message: &str, unit: &str) -> Option<u64> {
    let (_, rest) = message.split_once(&format!("maxUnavailable of {unit} to "))?;
    rest.split([' ', ',', '.']).next()?.parse().ok()
}

/// Returns whether the condition `message` of a LeaderWorkerSet recommends a `maxUnavailable` above
/// 0.
// Test: `remedies_for_a_surge_are_recognized_as_advice`.
pub fn advises_rollout_in_place(message: &str) -> bool {
    message.contains("maxUnavailable to at least 1")
        || message.contains("maxUnavailable of at least 1")
}

/// Appends `detail` to `message`, unless the result would exceed [`MAX_SENTENCES`]. Because
/// `detail` may be dropped, the caller must also report it elsewhere.
pub fn with_detail(message: &str, detail: &str) -> String {
    if sentences(message) + sentences(detail) > MAX_SENTENCES {
        return message.to_owned();
    }
    format!("{message}. {detail}")
}

/// Joins a short `effect` and its `cause` into one message. If `cause` already has
/// [`MAX_SENTENCES`] sentences, `effect` is merged into the first one.
pub fn with_effect(effect: &str, cause: &str) -> String {
    if sentences(cause) < MAX_SENTENCES {
        return format!("{effect}. {cause}");
    }
    let mut cause = cause.to_owned();
    if !cause.starts_with(Kind::LeaderWorkerSet.name())
        && let Some(initial) = cause.get_mut(..1)
    {
        initial.make_ascii_lowercase();
    }
    format!("{effect}; {cause}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detail_is_left_out_of_a_long_message() {
        assert_eq!(with_detail("A. B", "C"), "A. B. C");
        assert_eq!(with_detail("A. B", "C. D"), "A. B");
        let report = format!("{SCHEDULER_REPORT}llm-0: Insufficient cpu");
        assert!(with_detail("A. B. C", &report).ends_with(&report));
    }

    #[test]
    fn effect_is_never_left_out() {
        assert_eq!(with_effect("Down", "A. B"), "Down. A. B");
        assert_eq!(with_effect("Down", "A. B. C"), "Down; a. B. C");
        assert_eq!(
            with_effect("Down", "LeaderWorkerSet llm: A. B. C"),
            "Down; LeaderWorkerSet llm: A. B. C"
        );
    }
}
