//! LeaderWorkerSets.

use lws_api::leaderworkerset::{LeaderWorkerSet, LeaderWorkerSetSpec, LeaderWorkerSetStatus};

use super::{Meta, ObjectKey};
use crate::model::unsupported::Unsupported;

/// A cached LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Lws {
    /// Metadata with all labels and annotations, because workloads inherit them.
    pub meta: Meta,
    /// The spec. It may have bypassed defaulting and validation, so use its accessors. Its
    /// placement policy includes the effect of the exclusive-topology annotations.
    pub spec: LeaderWorkerSetSpec,
    /// Status as last written.
    pub status: LeaderWorkerSetStatus,
    /// The parts of the stored spec that decoding dropped.
    pub unsupported: Unsupported,
}

impl Lws {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}

impl From<LeaderWorkerSet> for Lws {
    fn from(lws: LeaderWorkerSet) -> Self {
        Self {
            meta: Meta::all(&lws.metadata),
            spec: lws
                .spec
                .with_effective_placement(lws.metadata.annotations.as_ref()),
            status: lws.status.unwrap_or_default(),
            unsupported: Unsupported::default(),
        }
    }
}
