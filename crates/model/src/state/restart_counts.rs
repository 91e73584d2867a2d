//! The `group-restart-counts` annotation of a LeaderWorkerSet.
//!
//! It counts how often each group was recreated. The counts are stored on the LeaderWorkerSet
//! because they must outlive both the group's pods and the controller process.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::annotation;
use serde_json::{Value, json};

use super::UidBinding;
use crate::{Meta, Uid};

/// An invalid annotation value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestartCountsError {
    /// The value is not a JSON object of 32-bit integers.
    #[error("invalid group restart counts: expected a JSON object")]
    NotAnObject,
    /// A count below zero.
    #[error("invalid group restart count for group {key:?}: must be non-negative")]
    Negative {
        /// The key of the negative count, as `<revision key>/<group index>`.
        key: String,
    },
}

/// How often each group was recreated, by `<revision key>/<group index>`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RestartCounts {
    counts: BTreeMap<String, i32>,
    /// For each group, a digest of the UID of the last leader whose restart was counted. It keeps a
    /// retried reconcile from counting the same restart twice.
    counted_leaders: BTreeMap<String, String>,
}

/// One restart of a group, which can be added to a later version of the counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restart {
    key: String,
    /// The group's count, including this restart.
    count: i32,
    /// The digest of the UID of the leader that failed.
    leader: String,
}

impl RestartCounts {
    /// The annotations that store the counts.
    pub const ANNOTATIONS: [&str; 2] = [
        annotation::GROUP_RESTART_COUNTS,
        annotation::GROUP_RESTART_CHARGED_LEADERS,
    ];

    /// Reads the counts from a LeaderWorkerSet.
    ///
    /// # Errors
    /// If the annotation is malformed or has a negative count.
    pub fn read(lws: &Meta) -> Result<Self, RestartCountsError> {
        let counted_leaders = lws.annotation(annotation::GROUP_RESTART_CHARGED_LEADERS);
        Ok(Self {
            // Ignore a malformed value. At worst, one restart is then counted twice.
            counted_leaders: serde_json::from_str(counted_leaders).unwrap_or_default(),
            ..Self::parse(lws.annotation(annotation::GROUP_RESTART_COUNTS))?
        })
    }

    /// Parses the `group-restart-counts` annotation. An empty string means no counts.
    pub fn parse(text: &str) -> Result<Self, RestartCountsError> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        let counts: BTreeMap<String, i32> =
            serde_json::from_str(text).map_err(|_| RestartCountsError::NotAnObject)?;
        match counts.iter().find(|(_, count)| **count < 0) {
            Some((key, _)) => Err(RestartCountsError::Negative { key: key.clone() }),
            None => Ok(Self {
                counts,
                ..Self::default()
            }),
        }
    }

    /// Returns how often a group was recreated at this revision.
    pub fn get(&self, revision_key: &str, group_index: &str) -> i32 {
        self.counts
            .get(&Self::key(revision_key, group_index))
            .copied()
            .unwrap_or(0)
    }

    /// Returns the key of a group's count.
    pub fn key(revision_key: &str, group_index: &str) -> String {
        format!("{revision_key}/{group_index}")
    }

    /// If the group has no restart count, moves the highest count of a deleted group of the same
    /// revision to it. `in_use` has the keys of the existing groups. Returns whether anything
    /// changed.
    ///
    /// With `groupIdentity: Hash`, a replacement group has a new index. It would otherwise start
    /// counting at 0, and never reach `maxGroupRestarts`.
    pub fn inherit(
        &mut self,
        revision_key: &str,
        group_index: &str,
        in_use: &BTreeSet<String>,
    ) -> bool {
        let own = Self::key(revision_key, group_index);
        if self.counts.contains_key(&own) {
            return false;
        }
        let Some(highest) = self.highest(revision_key, in_use).into_iter().next() else {
            return false;
        };
        let Some(count) = self.counts.remove(&highest) else {
            return false;
        };
        self.counts.insert(own, count);
        true
    }

    /// Removes the restart counts of this revision's deleted groups, except for the highest
    /// `number` of them. `in_use` has the keys of the existing groups. Returns whether anything
    /// changed.
    pub fn keep_highest(
        &mut self,
        revision_key: &str,
        in_use: &BTreeSet<String>,
        number: usize,
    ) -> bool {
        let obsolete: BTreeSet<_> = self
            .highest(revision_key, in_use)
            .into_iter()
            .skip(number)
            .collect();
        self.retain(|key| !obsolete.contains(key))
    }

    /// Returns the keys of this revision's deleted groups (those not in `in_use`), highest restart
    /// count first. Ties are ordered by key.
    fn highest(&self, revision_key: &str, in_use: &BTreeSet<String>) -> Vec<String> {
        let is_of_revision = |key: &str| {
            key.rsplit_once('/')
                .is_some_and(|(revision, _)| revision == revision_key)
        };
        let mut unused: Vec<_> = self
            .counts
            .iter()
            .filter(|(key, _)| is_of_revision(key) && !in_use.contains(*key))
            .collect();
        unused.sort_by_key(|(key, count)| (std::cmp::Reverse(**count), *key));
        unused.into_iter().map(|(key, _)| key.clone()).collect()
    }

    /// Adds one restart to a group's count for `maxGroupRestarts`, and records that `leader` has
    /// been counted.
    pub fn charge(&mut self, revision_key: &str, group_index: &str, leader: &Uid) {
        let key = Self::key(revision_key, group_index);
        let count = self.counts.entry(key.clone()).or_default();
        *count = count.saturating_add(1);
        self.counted_leaders
            .insert(key, UidBinding::new(leader).encode_digest());
    }

    /// Returns whether the recreation of the group that `leader` leads is already counted.
    pub fn is_charged(&self, revision_key: &str, group_index: &str, leader: &Uid) -> bool {
        let key = Self::key(revision_key, group_index);
        self.counted_leaders
            .get(&key)
            .is_some_and(|stored| UidBinding::new(leader).matches_digest(stored))
    }

    /// Returns the last restart that was counted for a group.
    pub fn last_restart(&self, revision_key: &str, group_index: &str) -> Option<Restart> {
        let key = Self::key(revision_key, group_index);
        Some(Restart {
            count: *self.counts.get(&key)?,
            leader: self.counted_leaders.get(&key)?.clone(),
            key,
        })
    }

    /// Counts `restart`, unless the group's count has changed since the restart was decided.
    // Test: `count_that_has_changed_since_the_conflict_is_kept`.
    pub fn add(&mut self, restart: &Restart) {
        let Restart { key, count, leader } = restart;
        if self.counts.get(key).copied().unwrap_or(0) == count - 1 {
            self.counts.insert(key.clone(), *count);
            self.counted_leaders.insert(key.clone(), leader.clone());
        }
    }

    /// Removes the count of a group. Returns whether it existed.
    pub fn clear(&mut self, revision_key: &str, group_index: &str) -> bool {
        self.counts
            .remove(&Self::key(revision_key, group_index))
            .is_some()
    }

    /// Removes the counts of groups with an index of at least `active`. Returns whether any
    /// existed.
    pub fn keep_groups_below(&mut self, active: u32) -> bool {
        self.retain(|key| index(key).is_none_or(|index| index < i64::from(active)))
    }

    /// Removes the counts of all other revisions. Returns whether any existed.
    pub fn keep_revision(&mut self, revision_key: &str) -> bool {
        self.retain(|key| {
            key.rsplit_once('/')
                .is_none_or(|(revision, _)| revision == revision_key)
        })
    }

    /// Iterates over the keys that have no numeric group index.
    pub fn invalid_keys(&self) -> impl Iterator<Item = &str> {
        self.counts
            .keys()
            .map(String::as_str)
            .filter(|key| index(key).is_none())
    }

    /// Iterates over the keys that have no revision.
    pub fn keys_without_revision(&self) -> impl Iterator<Item = &str> {
        self.counts
            .keys()
            .map(String::as_str)
            .filter(|key| !key.contains('/'))
    }

    /// Builds the merge patch that stores the counts, or removes the annotations if there are none.
    pub fn patch(&self) -> Value {
        let text = if self.counts.is_empty() {
            None
        } else {
            Some(json!(self.counts).to_string())
        };
        let mut counted_leaders = self.counted_leaders.clone();
        counted_leaders.retain(|key, _| self.counts.contains_key(key));
        let counted_leaders = if counted_leaders.is_empty() {
            None
        } else {
            Some(json!(counted_leaders).to_string())
        };
        json!({"metadata": {"annotations": {
            annotation::GROUP_RESTART_COUNTS: text,
            annotation::GROUP_RESTART_CHARGED_LEADERS: counted_leaders,
        }}})
    }

    fn retain(&mut self, keep: impl Fn(&str) -> bool) -> bool {
        let before = self.counts.len();
        self.counts.retain(|key, _| keep(key));
        self.counts.len() != before
    }
}

fn index(key: &str) -> Option<i64> {
    key.rsplit_once('/')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn annotation_of(counts: &RestartCounts) -> Value {
        counts.patch()["metadata"]["annotations"][annotation::GROUP_RESTART_COUNTS].clone()
    }

    #[test]
    fn parses_valid_counts() {
        for text in ["", "{}"] {
            assert_eq!(
                RestartCounts::parse(text),
                Ok(RestartCounts::default()),
                "{text}"
            );
        }
        let counts = RestartCounts::parse(r#"{"r/0":2,"r/3":1}"#).unwrap();
        assert_eq!(
            (
                counts.get("r", "0"),
                counts.get("r", "3"),
                counts.get("r", "1"),
                counts.get("q", "0")
            ),
            (2, 1, 0, 0)
        );
    }

    #[test]
    fn rejects_malformed_or_negative_counts() {
        for text in [
            "null",
            "[]",
            "7",
            "x",
            r#"{"r/0":"1"}"#,
            r#"{"r/0":1.5}"#,
            r#"{"r/0":null}"#,
            r#"{"r/0":2147483648}"#,
        ] {
            let error = RestartCounts::parse(text).unwrap_err();
            assert_eq!(
                error.to_string(),
                "invalid group restart counts: expected a JSON object",
                "{text}"
            );
        }
        let error = RestartCounts::parse(r#"{"r/0":-1}"#).unwrap_err();
        assert_eq!(
            error.to_string(),
            r#"invalid group restart count for group "r/0": must be non-negative"#
        );
    }

    #[test]
    fn charge_increments_the_count_and_records_the_leader() {
        let mut counts = RestartCounts::parse(r#"{"r/3":1}"#).unwrap();
        counts.charge("r", "0", &"first".into());
        counts.charge("r", "0", &"abc".into());
        assert_eq!(
            counts.patch()["metadata"]["annotations"][annotation::GROUP_RESTART_CHARGED_LEADERS],
            r#"{"r/0":"ba7816bf8f01cfea"}"#
        );
        assert_eq!(annotation_of(&counts), json!(r#"{"r/0":2,"r/3":1}"#));
    }

    #[test]
    fn annotation_is_removed_with_the_last_count() {
        let mut counts = RestartCounts::parse(r#"{"r/3":1}"#).unwrap();
        assert!(!counts.clear("r", "0"));
        assert!(counts.clear("r", "3"));
        assert_eq!(annotation_of(&counts), Value::Null);
    }

    #[test]
    fn pruning_removes_scaled_down_groups_and_keeps_invalid_keys() {
        let mut counts = RestartCounts::parse(
            r#"{"a/b/2":1,"r":1,"r/-1":1,"r/1":1,"r/2":1,"r/99999999999":1,"r/x":1}"#,
        )
        .unwrap();
        assert!(counts.keep_groups_below(2));
        assert_eq!(
            annotation_of(&counts),
            json!(r#"{"r":1,"r/-1":1,"r/1":1,"r/x":1}"#)
        );
        assert_eq!(counts.invalid_keys().collect::<Vec<_>>(), ["r", "r/x"]);
        assert!(!counts.keep_groups_below(2));
    }

    #[test]
    fn pruning_keeps_only_the_current_revision() {
        let mut counts = RestartCounts::parse(r#"{"old/0":1,"r/0":2,"r/x/0":3}"#).unwrap();
        assert!(counts.keep_revision("r"));
        assert_eq!(annotation_of(&counts), json!(r#"{"r/0":2}"#));
        assert!(!counts.keep_revision("r"));
    }

    proptest! {
        #[test]
        fn arbitrary_annotations_do_not_panic(text in ".*", object in r#"\{"[a-z/0-9]{0,4}":-?[0-9]{1,12}\}"#, active: u32) {
            for text in [text, object] {
                if let Ok(mut counts) = RestartCounts::parse(&text) {
                    counts.keep_groups_below(active);
                    counts.keep_revision("r");
                    prop_assert!(counts.patch().is_object());
                }
            }
        }
    }
}
