//! Nodes, of which only the labels are read.

use super::{CompactMap, Meta};

/// The cached fields of a Node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Metadata with all labels; no annotations.
    pub meta: Meta,
}

impl Node {
    /// Extracts the cached fields.
    pub fn new(metadata: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) -> Self {
        Self {
            meta: Meta {
                annotations: CompactMap::default(),
                ..Meta::all(metadata)
            },
        }
    }
}
