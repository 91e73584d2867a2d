//! Predicts the rollout that a spec change causes, using the controllers' own planners.

pub mod disaggregatedset;
pub mod hash;
pub mod ordinal;
pub mod slice;

use serde_json::Value;

/// Returns the spec of either kind of set in a form in which equivalent templates are equal. The
/// controllers compare templates in this form before they start a rollout.
pub fn comparable_spec(spec: &Value) -> Value {
    crate::revision::normalize(spec)
}
