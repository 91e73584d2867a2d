//! The strings that stand for groups, leaders and conditions in tables of cases.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::capacity::NodeFailure;
use serde_json::json;

use super::{Builder, NOW, demo};
use crate::model::Pod;
use crate::model::state::failure_log::FailureLog;

/// One letter of the group notation.
///
/// A string such as `"OoN-n"` has one letter per group, index 0 first. Upper case means ready.
///
/// | | Ready | Unready |
/// |---|---|---|
/// | Old revision | `O` | `o` |
/// | New revision | `N` | `n` |
///
/// `-` is a missing group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupLetter {
    pub is_updated: bool,
    pub is_ready: bool,
}

/// Returns the index and state of each existing group of a [`GroupLetter`] string.
pub(crate) fn parse_groups(letters: &str) -> impl Iterator<Item = (u32, GroupLetter)> {
    (0..).zip(letters.chars()).filter_map(|(index, letter)| {
        let is_updated = match letter {
            'N' | 'n' => true,
            'O' | 'o' => false,
            '-' => return None,
            _ => panic!("unknown group {letter}"),
        };
        let is_ready = letter.is_uppercase();
        Some((
            index,
            GroupLetter {
                is_updated,
                is_ready,
            },
        ))
    })
}

/// One word of the sub-role notation, which stands for a group or a pod.
///
/// In `"a a? -"`, the first is ready in sub-role `a`, the second is unready in it, and the third
/// has no label.
pub(crate) struct SubRoleWord<'a> {
    pub label: Option<&'a str>,
    pub is_ready: bool,
}

/// Parses a string of [`SubRoleWord`]s.
pub(crate) fn parse_sub_roles(words: &str) -> impl Iterator<Item = SubRoleWord<'_>> {
    words.split_whitespace().map(|word| SubRoleWord {
        label: match word {
            "-" => None,
            name => Some(name.trim_end_matches('?')),
        },
        is_ready: !word.ends_with('?'),
    })
}

/// Formats groups as a [`GroupLetter`] string. `None` is a missing group.
pub(crate) fn format_groups(groups: impl IntoIterator<Item = Option<GroupLetter>>) -> String {
    let letter = |group: Option<GroupLetter>| {
        let Some(group) = group else { return '-' };
        let letter = if group.is_updated { 'N' } else { 'O' };
        if group.is_ready {
            letter
        } else {
            letter.to_ascii_lowercase()
        }
    };
    groups.into_iter().map(letter).collect()
}

/// Expands a list such as `2 ready, 1 gated` to one state per leader, for [`Builder::in_state`].
/// Tests use it where a leader has more states than a [`GroupLetter`] can express.
pub(crate) fn parse_leaders(list: &str) -> impl Iterator<Item = &str> {
    list.split_terminator(", ").flat_map(|item| {
        let (count, state) = item.split_once(' ').unwrap();
        std::iter::repeat_n(state, count.parse().unwrap())
    })
}

impl Builder<Pod> {
    /// Puts a leader into a state of [`parse_leaders`].
    pub fn in_state(self, state: &str) -> Self {
        match state {
            "ready" => self.ready(),
            "unready" => self.unready(),
            "failed" => self.unready().phase("Failed"),
            "gated" => self.gated(),
            "terminating" => self.terminating(),
            "terminating-ready" => self.terminating().ready(),
            "exhausted" => self.terminating().exhausted(),
            _ => panic!("unknown leader state {state}"),
        }
    }
}

/// Formats conditions as `Available=True Degraded=False`, sorted by type.
pub(crate) fn format_conditions(conditions: &[Condition]) -> String {
    let mut list: Vec<_> = conditions
        .iter()
        .map(|c| format!("{}={}", c.type_, c.status))
        .collect();
    list.sort();
    list.join(" ")
}

/// Parses the result of [`format_conditions`] into conditions that an earlier reconcile stored for
/// generation 1, with the reason `Old<type>`.
pub(crate) fn parse_conditions(conditions: &str) -> Vec<Condition> {
    let parse = |text: &str| {
        let (type_, status) = text.split_once('=').unwrap();
        Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: format!("Old{type_}"),
            message: format!("old {type_}"),
            observed_generation: Some(1),
            last_transition_time: Time("2026-01-01T00:00:00Z".parse().unwrap()),
        }
    };
    conditions.split_whitespace().map(parse).collect()
}

/// Formats each condition as `Type Status Reason: message`.
pub(crate) fn describe_conditions(conditions: &[Condition]) -> Vec<String> {
    let describe = |c: &Condition| format!("{} {} {}: {}", c.type_, c.status, c.reason, c.message);
    conditions.iter().map(describe).collect()
}

/// Builds the log of a set with the default policy, from failures such as `ab aBc! C!`.
///
/// Each letter is a node. A capital marks the node of the worker that exited first, and a lone
/// capital a node that Kubernetes has named. `!` marks a failed start. The keys count from `000`.
pub(crate) fn failure_log(failures: &str) -> FailureLog {
    let lws = demo().spec(json!({"capacityPolicy": {}}));
    let mut log = FailureLog::of_lws(&lws.build());
    for (index, text) in failures.split_whitespace().enumerate() {
        let letters = text.trim_end_matches('!');
        let node = letters.replace(char::is_lowercase, "").to_lowercase();
        let nodes = if letters.len() > node.len() {
            letters.to_lowercase().chars().map(String::from).collect()
        } else {
            Vec::new()
        };
        let failure = NodeFailure {
            nodes,
            node,
            pod: format!("p{index}"),
            reason: "Error".to_owned(),
            failed_start: text.ends_with('!'),
            time: Some(Time(NOW)),
            ..NodeFailure::default()
        };
        log.failures.insert(format!("{index:03}"), failure);
    }
    log
}
