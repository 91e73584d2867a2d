//! Decides whether a revision of a DisaggregatedSet can serve requests.
//!
//! A request needs all roles, such as prefill and decode, of one slice and revision. The target
//! (new) revision *requires* each role whose desired replicas are above 0. An old revision requires
//! each role that had replicas before the rollout.

/// Returns the lowest value among the roles that a revision requires to serve requests, or `None`
/// if it requires none. `roles` has one pair per role, such as
/// `(is required, number of serving groups)`.
pub fn scarcest_role<T: Ord>(roles: impl IntoIterator<Item = (bool, T)>) -> Option<T> {
    let required = roles.into_iter().filter(|(is_required, _)| *is_required);
    required.map(|(_, groups)| groups).min()
}

/// Returns whether a revision of a DisaggregatedSet can serve requests: each required role has a
/// serving group. `roles` has one pair per role: `(is required, has a serving group)`.
pub fn revision_serves(roles: impl IntoIterator<Item = (bool, bool)>) -> bool {
    scarcest_role(roles).unwrap_or(true)
}
