//! Decides whether lws may remove a group.
//!
//! Code that chooses a group asks here first, so that nothing waits for a removal that will not
//! happen. [`Removal::deletions`](super::Removal::deletions) asks again for each leader.

use lws_model::{Group, Lws, Pod, state};

/// What a removal is for.
#[derive(Clone, Copy, Debug)]
pub enum Purpose<'a> {
    /// A rollout, a scale-down or a deletion has requested it. Their limits keep the set serving.
    Requested,
    /// lws acts on its own, for example because a pod has failed or missed a deadline.
    Automatic,
    /// lws acts on its own, and is choosing a group whose capacity other groups can use.
    Capacity {
        /// The set of the group.
        lws: &'a Lws,
        /// The pods of the group.
        group: &'a Group,
        /// Whether the model depends on the group: it could serve, and no other group does.
        is_needed: bool,
    },
}

/// Why a group must stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// The user has frozen the group, to inspect it.
    Frozen,
    /// Something else decides on the group: it is stopping, waits for its restart backoff, or is in
    /// a queue such as Kueue's. Recreating it would bypass that, or `maxGroupRestarts`.
    Busy,
    /// Nothing would recreate the leader, because it has no controller.
    Unowned,
    /// The group may be the last serving copy of the model. Without a `capacityPolicy`, that
    /// includes every group that [may answer](Group::may_answer) requests.
    LastServing,
    /// The group is loading, and the model waits for it.
    Loading,
}

/// Checks whether lws may remove the group of `leader`.
///
/// # Errors
/// Fails with the first protection that applies.
// Tests: `check_protects_a_group_according_to_the_purpose`,
// `ready_leader_of_a_revision_that_has_served_is_reclaimed_only_under_a_policy`.
pub fn check(purpose: Purpose<'_>, leader: &Pod) -> Result<(), Protection> {
    if state::is_frozen(&leader.meta) && !matches!(purpose, Purpose::Requested) {
        return Err(Protection::Frozen);
    }
    let Purpose::Capacity {
        lws,
        group,
        is_needed,
    } = purpose
    else {
        return Ok(());
    };
    let is_busy =
        |pod: &Pod| pod.meta.is_terminating() || pod.is_terminal() || pod.has_foreign_gate();
    if leader.is_recreate_pending() || group.pods().any(is_busy) {
        Err(Protection::Busy)
    } else if leader.meta.controller_ref.is_none() {
        Err(Protection::Unowned)
    } else if (is_needed && group.is_ready)
        || (group.may_answer(lws) && lws.spec.capacity_policy.is_none())
    {
        Err(Protection::LastServing)
    } else if is_needed && group.is_loading(lws) {
        Err(Protection::Loading)
    } else {
        Ok(())
    }
}

/// Returns whether [`check`] allows deleting `group` for its capacity.
pub fn may_take_capacity(lws: &Lws, group: &Group, is_needed: bool) -> bool {
    let purpose = Purpose::Capacity {
        lws,
        group,
        is_needed,
    };
    check(purpose, &group.leader).is_ok()
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation;
    use lws_fixtures::{leader, lws};
    use serde_json::json;

    use super::*;

    #[test]
    fn check_protects_a_group_according_to_the_purpose() {
        use Protection::{Busy, Frozen, LastServing, Loading, Unowned};

        let lws = lws("a").spec(json!({"capacityPolicy": {}})).build();
        let pending = || {
            leader("a", 0)
                .size(1)
                .controlled_by("StatefulSet", "a", "sts")
                .unready()
        };
        let serving = || pending().on_node("n").ready();
        let frozen = pending().annotation(annotation::FREEZE, "true");
        let exhausted = frozen
            .clone()
            .annotation(annotation::RESTART_BUDGET_EXHAUSTED, "true");
        let in_backoff = pending().annotation(annotation::GROUP_RECREATE_PENDING, "now");
        // The columns are: automatic, for capacity if not needed, and for capacity if needed.
        for (case, pod, expected) in [
            ("pending", pending(), [None; 3]),
            (
                "loading",
                pending().on_node("n"),
                [None, None, Some(Loading)],
            ),
            ("serving", serving(), [None, None, Some(LastServing)]),
            ("backoff", in_backoff, [None, Some(Busy), Some(Busy)]),
            (
                "leaving",
                pending().terminating(),
                [None, Some(Busy), Some(Busy)],
            ),
            (
                "orphan",
                pending().orphaned(),
                [None, Some(Unowned), Some(Unowned)],
            ),
            ("frozen", frozen, [Some(Frozen); 3]),
            ("exhausted", exhausted, [None; 3]),
            (
                "other value",
                pending().annotation(annotation::FREEZE, "True"),
                [None; 3],
            ),
        ] {
            let group = Group::of_pods(&lws, pod.shared(), Vec::new());
            let capacity = |is_needed| Purpose::Capacity {
                lws: &lws,
                group: &group,
                is_needed,
            };
            let purposes = [Purpose::Automatic, capacity(false), capacity(true)];
            assert_eq!(
                purposes.map(|it| check(it, &group.leader).err()),
                expected,
                "{case}"
            );
            assert_eq!(check(Purpose::Requested, &group.leader), Ok(()), "{case}");
        }
    }
}
