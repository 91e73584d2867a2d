//! Chooses the sub-role of each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::counts::{SubRoleCounts, assign_sticky};
use super::state::{LabeledGroup, SubRoleState};

/// Assigns the groups that remain at `counts`, changing as few labels as `ready_floor` allows.
///
/// Groups that are [ready and remain](LabeledGroup::is_ready_and_remains) are assigned first, so
/// that one of the others changes its sub-role or is left without one.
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
    // Each round distributes the remaining ready groups up to a limit per sub-role. In order of
    // priority: keep each sub-role serving, meet its floor, keep the labels of ready groups, keep
    // those of the others, and fill the rest.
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
