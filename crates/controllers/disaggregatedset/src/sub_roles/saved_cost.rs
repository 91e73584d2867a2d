//! Reads and writes the `original-deletion-cost` annotation, which saves a leader's pod deletion
//! cost while a scale-down overrides it.

use lws_api::names::ds_annotation::ORIGINAL_DELETION_COST;
use lws_model::Pod;

/// The pod deletion cost that a leader had before a sub-role scale-down lowered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SavedCost<'a> {
    /// The leader had no deletion cost.
    Unset,
    /// The leader had the low cost that lws sets while a leader has its scheduling gate. That cost
    /// is restored only if the gate is still present.
    WhileGated,
    /// The leader had this `pod-deletion-cost` annotation, which need not be a valid number.
    Value(&'a str),
}

impl<'a> SavedCost<'a> {
    /// Reads the saved cost of `leader`. Returns `None` if it has no `original-deletion-cost`
    /// annotation.
    pub fn read(leader: &'a Pod) -> Option<Self> {
        match leader.meta.annotation(ORIGINAL_DELETION_COST) {
            "" => None,
            "none" => Some(Self::Unset),
            "gated" => Some(Self::WhileGated),
            value => Some(Self::Value(value)),
        }
    }

    /// Returns the value of the annotation.
    pub fn encode(self) -> &'a str {
        match self {
            Self::Unset => "none",
            Self::WhileGated => "gated",
            Self::Value(value) => value,
        }
    }
}
