//! Derives `status.workingRevisions`: the revisions that
//! [have worked](crate::model::Lws::has_worked).
//!
//! The list is stored, because the only group of a set may be the one that a bad node keeps down.

use std::collections::BTreeSet;

use jiff::Timestamp;
use lws_api::capacity::MAX_WORKING_REVISIONS;
use lws_api::names::label;

use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::model::Pod;

/// Returns the keys of the revisions that have an available group, and then of those that had one.
pub(super) fn list(snapshot: &LwsSnapshot, now: Timestamp) -> Vec<String> {
    let lws = &snapshot.lws;
    let available: BTreeSet<&str> = snapshot
        .leaders
        .iter()
        .filter(|leader| is_working(snapshot, leader, now))
        .map(|leader| leader.meta.label(label::REVISION))
        .collect();
    let earlier = lws
        .status
        .working_revisions
        .iter()
        .map(String::as_str)
        .filter(|key| !available.contains(*key));
    available
        .iter()
        .copied()
        .chain(earlier)
        .take(MAX_WORKING_REVISIONS)
        .map(str::to_owned)
        .collect()
}

fn is_working(snapshot: &LwsSnapshot, leader: &Pod, now: Timestamp) -> bool {
    let group = snapshot.group(leader);
    group.health(group.is_ready()).is_serving() && !snapshot.availability.is_waiting(leader, now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controllers::leaderworkerset::tests::fixture::{
        add_group, converged, reconcile, two_ready_groups, without_children,
    };
    use crate::testing::{NOW, at, default_lws, demo};

    fn avoiding(stored: &[&str]) -> LwsSnapshot {
        let lws = demo()
            .spec(json!({"capacityPolicy": {"avoidNodes": {}}}))
            .status(json!({"workingRevisions": stored}));
        without_children(lws.build())
    }

    #[test]
    fn revision_works_from_its_first_available_group_on() {
        let mut snapshot = avoiding(&["a"]);
        add_group(&mut snapshot, 0, "b", true);
        add_group(&mut snapshot, 1, "c", false);
        assert_eq!(list(&snapshot, NOW), ["b", "a"]);
    }

    #[test]
    fn new_revision_displaces_the_last_of_a_full_list() {
        let mut snapshot = avoiding(&["9", "8", "7", "6", "5", "4", "3", "2", "1", "0"]);
        add_group(&mut snapshot, 0, "b", true);
        assert_eq!(list(&snapshot, NOW).concat(), "b987654321");
    }

    #[test]
    fn group_must_stay_ready_for_min_ready_seconds() {
        let mut snapshot = avoiding(&[]);
        add_group(&mut snapshot, 0, "c", true);
        let uid = snapshot.leaders[0].meta.uid.clone();
        snapshot.availability.0.insert(uid, Some(at(30)));
        assert!(list(&snapshot, at(29)).is_empty());
        assert_eq!(list(&snapshot, at(30)), ["c"]);
    }

    #[test]
    fn list_is_stored_once() {
        let snapshot = converged(two_ready_groups(default_lws()));
        assert_eq!(snapshot.lws.status.working_revisions.len(), 1);
        assert_eq!(reconcile(&snapshot).status_plan.steps, []);
    }
}
