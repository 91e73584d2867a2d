//! The `original-deletion-cost` annotation.

use lws_api::names::ds_annotation::ORIGINAL_DELETION_COST;

use crate::model::Pod;

/// The deletion cost that a leader had before it was marked for removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SavedCost<'a> {
    /// The leader had no deletion cost.
    Unset,
    /// The cost applies only while the leader has its scheduling gate.
    WhileGated,
    /// The text of the leader's annotation, which need not be a valid number.
    Value(&'a str),
}

impl<'a> SavedCost<'a> {
    /// Returns `None` if `leader` is not marked.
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
