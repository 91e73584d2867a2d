//! Which old revisions count as rolled back.

use super::slice_model::{SliceModel, ready};
use crate::slice::planner_input;

/// Revisions 1, 2 and 3 each have an unready group with a Ready leader, and the user rolls back to
/// revision 2. The LeaderWorkerSet controller has a test of the same name.
#[test]
fn only_a_revision_that_is_newer_than_the_target_is_rolled_back() {
    let mut roles = SliceModel::desired([3])
        .old(ready([1]))
        .old(ready([1]))
        .target(ready([1]))
        .with_children();
    roles.revision = roles.child("2-a").revision.clone();
    for child in &mut roles.children {
        child.counts.as_mut().unwrap().leader_only_ready.count = 1;
    }
    let newest_first = planner_input(&roles).1.unwrap().old;
    assert_eq!(
        [1, 0].map(|index| newest_first[index][0].leader_only_ready.count),
        [1, 0]
    );
}
