//! The three controllers.
//!
//! In each, `snapshot` reads the cache, `plan` decides the writes, and `status` derives the status.

pub mod disaggregatedset;
pub mod disruption;
pub mod group;
pub mod leaderworkerset;
#[cfg(test)]
mod tests;
