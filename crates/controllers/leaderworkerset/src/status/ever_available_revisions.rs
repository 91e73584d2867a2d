//! Derives `status.everAvailableRevisions`: the revisions that [have had an available
//! group](lws_model::Lws::was_ever_available).
//!
//! The list is stored, because the current pods do not show whether a revision once served.
//! For example, the only group of a healthy revision may be down because of a bad node.

use std::collections::BTreeSet;

use lws_api::capacity::MAX_EVER_AVAILABLE_REVISIONS;
use lws_api::names::label;
use lws_model::{Pod, Timers};

use crate::snapshot::LwsSnapshot;

/// Returns the next `status.everAvailableRevisions`: first the revisions with an available group,
/// then those that had one earlier. `current`, the revision of the spec, is dropped if
/// [`must_become_available_again`] says so.
pub(super) fn list(snapshot: &LwsSnapshot, current: &str, timers: &Timers) -> Vec<String> {
    let lws = &snapshot.lws;
    let available: BTreeSet<&str> = snapshot
        .leaders
        .iter()
        .filter(|leader| is_available_group(snapshot, leader, timers))
        .map(|leader| leader.meta.label(label::REVISION))
        .collect();
    let earlier = lws
        .status
        .ever_available_revisions
        .iter()
        .map(String::as_str)
        .filter(|key| !available.contains(*key))
        .filter(|key| *key != current || !must_become_available_again(snapshot, key, &available));
    available
        .iter()
        .copied()
        .chain(earlier)
        .take(MAX_EVER_AVAILABLE_REVISIONS)
        .map(str::to_owned)
        .collect()
}

/// Returns whether to drop the spec's revision from `status.everAvailableRevisions`, given that it
/// has no available group now.
///
/// A revision that once worked may no longer start, for example if its image was deleted. So drop
/// the revision if it is failing, or if a rollback to it would replace groups that all serve.
// Test: `earlier_revision_counts_as_new_if_it_fails_or_replaces_one_that_serves`.
fn must_become_available_again(
    snapshot: &LwsSnapshot,
    current: &str,
    available: &BTreeSet<&str>,
) -> bool {
    let lws = &snapshot.lws;
    // Keep the revision if it is the most recently available one, because no other revision is a
    // better fallback.
    if lws
        .status
        .ever_available_revisions
        .first()
        .is_some_and(|last| last == current)
    {
        return false;
    }
    let replaces_healthy_revision = snapshot.rollback(current).is_rollback
        && lws.status.ready_replicas >= lws.spec.replicas()
        && available.iter().any(|other| !lws.is_failing(other));
    lws.is_failing(current) || replaces_healthy_revision
}

fn is_available_group(snapshot: &LwsSnapshot, leader: &Pod, timers: &Timers) -> bool {
    let group = snapshot.group(leader);
    group.health(group.is_ready()).is_serving() && !snapshot.availability.is_waiting(leader, timers)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lws_fixtures::{NOW, at, default_lws, demo};
    use serde_json::json;

    use super::*;
    use crate::tests::fixture::{
        add_group, converged, reconcile, revision, two_ready_groups, without_children,
    };

    fn avoiding(stored: &[&str]) -> LwsSnapshot {
        let lws = demo()
            .spec(json!({"capacityPolicy": {"avoidNodes": {}}}))
            .status(json!({"everAvailableRevisions": stored}));
        without_children(lws.build())
    }

    #[test]
    fn revision_is_listed_from_its_first_available_group_on() {
        let mut snapshot = avoiding(&["a"]);
        add_group(&mut snapshot, 0, "b", true);
        add_group(&mut snapshot, 1, "c", false);
        assert_eq!(list(&snapshot, "b", &Timers::new(NOW)), ["b", "a"]);
    }

    #[test]
    fn new_revision_displaces_the_last_of_a_full_list() {
        let mut snapshot = avoiding(&["9", "8", "7", "6", "5", "4", "3", "2", "1", "0"]);
        add_group(&mut snapshot, 0, "b", true);
        assert_eq!(
            list(&snapshot, "b", &Timers::new(NOW)).concat(),
            "b987654321"
        );
    }

    #[test]
    fn group_must_stay_ready_for_min_ready_seconds() {
        let mut snapshot = avoiding(&[]);
        add_group(&mut snapshot, 0, "c", true);
        let uid = snapshot.leaders[0].meta.uid.clone();
        snapshot.availability.0.insert(uid, Some(at(30)));
        assert!(list(&snapshot, "c", &Timers::new(at(29))).is_empty());
        assert_eq!(list(&snapshot, "c", &Timers::new(at(30))), ["c"]);
    }

    /// The spec has the revision `a`, which has no available group. Of two groups, `ready` are.
    #[test]
    fn earlier_revision_counts_as_new_if_it_fails_or_replaces_one_that_serves() {
        for (case, stored, failing, is_rollback, ready, expected) in [
            ("rollback", ["b", "a"], "", true, 2, "b"),
            ("b is failing", ["b", "a"], "b", true, 2, "ba"),
            ("a group of b is down", ["b", "a"], "", true, 1, "ba"),
            ("rollback in an outage", ["b", "a"], "", true, 0, "ba"),
            ("failing rollback", ["b", "a"], "a", true, 0, "b"),
            ("new group restarts", ["b", "a"], "", false, 2, "ba"),
            ("new group keeps failing", ["b", "a"], "a", false, 2, "b"),
            ("last to be available", ["a", "b"], "a", false, 0, "ab"),
        ] {
            let mut snapshot = avoiding(&stored);
            let failing = serde_json::from_value(json!([{"revision": failing}])).unwrap();
            let lws = Arc::make_mut(&mut snapshot.lws);
            lws.status.failing_revisions = failing;
            lws.status.ready_replicas = ready;
            lws.spec.replicas = Some(2);
            for (key, created) in [("a", if is_rollback { 0 } else { 2 }), ("b", 1)] {
                let mut stored = revision(&snapshot.lws, key, created);
                Arc::make_mut(&mut stored).meta.creation_timestamp = Some(at(created));
                snapshot.revisions.push(stored);
            }
            add_group(&mut snapshot, 0, "b", ready > 0);
            assert_eq!(
                list(&snapshot, "a", &Timers::new(NOW)).concat(),
                expected,
                "{case}"
            );
        }
    }

    #[test]
    fn list_is_stored_once() {
        let snapshot = converged(two_ready_groups(default_lws()));
        assert_eq!(snapshot.lws.status.ever_available_revisions.len(), 1);
        assert_eq!(reconcile(&snapshot).status_plan.steps, []);
    }
}
