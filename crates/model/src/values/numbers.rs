//! Conversions to `u32`, the type in which groups and pods are counted.

/// Counts `items`, saturating at `u32::MAX`.
pub fn count(items: impl Iterator) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

/// Converts a number from the API. A negative one, which has bypassed validation, becomes 0.
pub fn unsigned(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}
