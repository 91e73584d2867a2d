//! Predicts the rollout that a spec change causes, using the controllers' own planners.

pub mod disaggregatedset;
pub mod hash;
pub mod ordinal;
pub mod slice;
