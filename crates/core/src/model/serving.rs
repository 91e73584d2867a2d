//! When a revision of a DisaggregatedSet serves.
//!
//! A request needs every role of one slice and revision. The target *requires* the roles that have
//! desired replicas, and an old revision those that it had at its full size.

/// Returns the least that a required role has, such as its number of serving groups, or `None` if
/// no role is required. Each item says whether a role is required, and what it has.
pub fn scarcest_role<T: Ord>(roles: impl IntoIterator<Item = (bool, T)>) -> Option<T> {
    let required = roles.into_iter().filter(|(is_required, _)| *is_required);
    required.map(|(_, groups)| groups).min()
}

/// Returns whether a revision *serves*: each role that it requires has a serving group.
pub fn revision_serves(roles: impl IntoIterator<Item = (bool, bool)>) -> bool {
    scarcest_role(roles).unwrap_or(true)
}
