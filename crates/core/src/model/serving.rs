//! When a revision of a DisaggregatedSet serves.

/// Checks whether a revision *serves*: each role that it requires has a serving group.
///
/// Each item says whether a role is required, and whether it has a serving group. The result is
/// true if no role is required.
pub fn revision_serves(roles: impl IntoIterator<Item = (bool, bool)>) -> bool {
    roles
        .into_iter()
        .all(|(is_required, has_serving_group)| !is_required || has_serving_group)
}
