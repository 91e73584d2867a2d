//! Chooses the sub-role of each group.
//!
//! See `docs/design/disaggregatedset.md#terms` for *ready floor*, *sub-role* and related terms.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Counts, LabeledGroup, SubRoleState, assign_sticky};

/// Assigns the groups that remain at `counts`, changing as few labels as `ready_floor` allows.
///
/// Healthy groups (ready and not about to be removed) are assigned first, so that an unhealthy
/// group is the one that changes its sub-role or is left without one.
pub(super) fn assign(
    state: &SubRoleState,
    counts: &Counts,
    ready_floor: &Counts,
) -> BTreeMap<u64, Arc<str>> {
    let (healthy, unhealthy): (Vec<_>, Vec<_>) = state
        .candidates(counts)
        .partition(|(_, group)| group.is_healthy());
    let labeled = |groups: &[(u64, &LabeledGroup)], name: &str| -> u64 {
        groups
            .iter()
            .map(|(_, group)| u64::from(group.sub_role.as_deref() == Some(name)))
            .sum()
    };
    // Each round distributes the remaining healthy groups up to a limit per sub-role. In order of
    // priority: keep each sub-role serving, meet its floor, keep the labels of healthy groups, keep
    // those of unhealthy groups, and fill the rest.
    let rounds = [
        ready_floor.map(|_, floor| floor.min(1)),
        ready_floor.clone(),
        counts.map(|name, _| labeled(&healthy, name)),
        counts.map(|name, count| count.saturating_sub(labeled(&unhealthy, name))),
        counts.clone(),
    ];
    let mut remaining = state.healthy_candidates(counts);
    let mut shares = Counts::default();
    for limits in rounds {
        shares = counts.map(|name, count| {
            let share = shares.get(name);
            let added = limits
                .get(name)
                .min(count)
                .saturating_sub(share)
                .min(remaining);
            remaining -= added;
            share + added
        });
    }
    let rest = counts.map(|name, count| count - shares.get(name));
    let mut assigned = BTreeMap::new();
    for (groups, counts) in [(healthy, shares), (unhealthy, rest)] {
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
