//! Updates that remove some roles and add others.

use crate::planner::{RolloutDecision, SharedChild, SharedSubRole, SubRoleGroups, decide};
use crate::tests::slice_model::{SliceModel, ordinary, replicas};

#[test]
fn renaming_all_roles_takes_the_steps_of_a_template_change() {
    for (sizes, [first, second], surge) in [
        ([2, 8], [1, 1], 0),
        ([8, 2], [0, 0], 1),
        ([1, 4], [1, 1], 0),
        // Only `maxUnavailable` tells these roles apart.
        ([4, 4], [0, 2], 1),
    ] {
        let mut plain = SliceModel::template_change(sizes)
            .max_surge(surge)
            .max_unavailables([first, second]);
        // The old names come last, in reverse order.
        let mut renamed = SliceModel::template_change([0, 0, sizes[1], sizes[0]])
            .scaled_to([sizes[0], sizes[1], 0, 0])
            .max_surges([surge, surge, 0, 0])
            .max_unavailables([first, second, second, first]);
        while let RolloutDecision::Step(expected) = plain.decision() {
            let RolloutDecision::Step(step) = renamed.decision() else {
                panic!("{renamed:?} stops");
            };
            assert_eq!(step.target[..2], expected.target, "{renamed:?}");
            assert!(
                step.old.iter().skip(2).rev().eq(&expected.old),
                "{renamed:?}"
            );
            for (slice, step) in [(&mut plain, expected), (&mut renamed, step)] {
                slice.apply(&step);
                slice.mark_target_ready();
            }
        }
        assert_eq!(renamed.decision(), RolloutDecision::Complete);
    }
}

#[test]
fn renamed_sub_role_loses_no_ready_group_to_the_retirement_of_another() {
    // The first sub-role has the broken ordinals 0 and 1. The third is renamed to the second.
    let old = replicas([2, 0, 2]).ready([0, 0, 2]).baseline([2, 0, 2]);
    let slice = SliceModel::desired([2, 2, 0]).surge_only(1).old(old);
    let sub_role = |role, replicas, remaining_ready| SharedSubRole {
        role,
        groups: SubRoleGroups {
            replicas,
            remaining_ready,
            unready_tail: 0,
        },
    };
    let mut rollout = slice.rollout();
    rollout.shared_children.push(SharedChild {
        revision: 0,
        sub_roles: vec![sub_role(0, 2, 0), sub_role(1, 0, 0), sub_role(2, 2, 2)],
        remaining_ready_positions: vec![2, 3],
    });
    let expected = ordinary().old([2, 0, 2]).target([1, 1, 0]);
    assert_eq!(decide(&rollout), Ok(RolloutDecision::Step(expected)));
}

#[test]
fn role_that_is_split_keeps_the_floor_of_the_largest_new_role() {
    let slice = SliceModel::template_change([0, 0, 8])
        .scaled_to([2, 6, 0])
        .surge_only(1);
    let step = slice.next_step();
    assert_eq!(step, ordinary().old([0, 0, 6]).target(&step.target));
}
