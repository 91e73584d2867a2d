//! Chooses the sub-role of each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::counts::{SubRoleCounts, assign_sticky};
use super::state::{LabeledGroup, SubRoleState};

/// Chooses a sub-role for each group that remains after scaling to `counts`. Changes as few labels
/// as possible, while each sub-role keeps its `ready_floor` (minimum ready groups).
///
/// Ready groups are assigned first, so an unready group is the first to be relabeled or left
/// without a sub-role.
// Test: `unready_groups_do_not_block_a_change_of_counts`.
pub(super) fn assign(
    state: &SubRoleState,
    counts: &SubRoleCounts,
    ready_floor: &SubRoleCounts,
) -> BTreeMap<u64, Arc<str>> {
    let (ready, others): (Vec<_>, Vec<_>) = state
        .candidates(counts)
        .partition(|(_, group)| group.is_ready_and_remains());
    let labeled = |groups: &[(u64, &LabeledGroup)], name: &str| -> u64 {
        groups
            .iter()
            .map(|(_, group)| u64::from(group.sub_role.as_deref() == Some(name)))
            .sum()
    };
    // Decide how many ready groups each sub-role gets, in five passes of falling priority:
    // 1. One, if its `ready_floor` (minimum ready groups) is above 0.
    // 2. Its whole `ready_floor`.
    // 3. As many as already have its label.
    // 4. Its replicas, minus the unready groups that have its label.
    // 5. All its replicas.
    let rounds = [
        ready_floor.map(|_, floor| floor.min(1)),
        ready_floor.clone(),
        counts.map(|name, _| labeled(&ready, name)),
        counts.map(|name, count| count.saturating_sub(labeled(&others, name))),
        counts.clone(),
    ];
    let mut remaining = state.ready_candidates(counts);
    let mut shares = counts.map(|_, _| 0);
    for limits in rounds {
        for (name, share) in shares.iter_mut() {
            let limit = limits.get(name).min(counts.get(name));
            let added = limit.saturating_sub(*share).min(remaining);
            *share += added;
            remaining -= added;
        }
    }
    let rest = counts.map(|name, count| count - shares.get(name));
    let mut assigned = BTreeMap::new();
    for (groups, counts) in [(ready, shares), (others, rest)] {
        let names = assign_sticky(
            groups.iter().map(|(_, group)| group.sub_role.as_ref()),
            &counts,
        );
        assigned.extend(
            groups
                .iter()
                .zip(names)
                .filter_map(|((key, _), name)| Some((*key, name?))),
        );
    }
    assigned
}
