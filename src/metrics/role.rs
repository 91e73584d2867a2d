//! The labels of the metrics that describe both kinds of set.

use lws_api::names::ds_label;
use lws_model::{Kind, Lws, ObjectKey};

/// The subject of a metric series: a role of a DisaggregatedSet, or a standalone LeaderWorkerSet.
///
/// A role gets a new LeaderWorkerSet in every rollout. If series were labeled by LeaderWorkerSet,
/// they would restart each time, and the removal of the old one would look like an outage.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Role {
    pub kind: Kind,
    pub set: ObjectKey,
    /// The role's name. Empty for a LeaderWorkerSet, and for a DisaggregatedSet as a whole.
    pub name: String,
}

impl Role {
    /// The names of the [labels](Self::labels).
    pub(super) const LABELS: [&'static str; 4] = ["kind", "namespace", "name", "role"];

    /// Returns the role that `lws` runs.
    pub(super) fn of(lws: &Lws) -> Self {
        match lws.meta.controller_of_kind(Kind::DisaggregatedSet) {
            Some(owner) => Self::of_ds(
                &lws.key().sibling(&owner.name),
                lws.meta.label(ds_label::ROLE),
            ),
            None => Self {
                kind: Kind::LeaderWorkerSet,
                set: lws.key().clone(),
                name: String::new(),
            },
        }
    }

    /// Returns the role `name` of the DisaggregatedSet `set`.
    pub(super) fn of_ds(set: &ObjectKey, name: &str) -> Self {
        Self {
            kind: Kind::DisaggregatedSet,
            set: set.clone(),
            name: name.to_owned(),
        }
    }

    /// Returns the values of the labels.
    pub(super) fn labels(&self) -> [&str; 4] {
        [
            self.kind.name(),
            &*self.set.namespace,
            &*self.set.name,
            self.name.as_str(),
        ]
    }
}
