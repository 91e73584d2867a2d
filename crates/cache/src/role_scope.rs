//! Finds the LeaderWorkerSets whose groups are interchangeable because they run the same role.

use lws_api::names::ds_label;
use lws_model::{Ds, Kind, Lws};

use super::Cache;

/// A standalone LeaderWorkerSet, or all LeaderWorkerSets that run one role of a DisaggregatedSet,
/// across all slices and revisions. Terminating sets are included.
pub struct RoleScope<'a> {
    /// The DisaggregatedSet and the name of the role.
    pub role: Option<(&'a Ds, &'a str)>,
    /// The LeaderWorkerSets in the scope.
    pub sets: Vec<&'a Lws>,
}

impl<'a> RoleScope<'a> {
    /// Returns `lws` together with the other LeaderWorkerSets that run the same role.
    pub fn of(lws: &'a Lws, cache: &'a Cache) -> Self {
        let owner = lws.meta.controller_of_kind(Kind::DisaggregatedSet);
        let mut sets = vec![lws];
        let Some(ds) = owner.and(cache.controlling_ds(lws)) else {
            return Self { role: None, sets };
        };
        let role = lws.meta.label(ds_label::ROLE);
        for child in cache.children_of(ds.key()) {
            if child.meta.uid != lws.meta.uid
                && child.meta.is_controlled_by(&ds.meta.uid)
                && child.meta.label(ds_label::ROLE) == role
            {
                sets.push(child);
            }
        }
        Self {
            role: Some((&**ds, role)),
            sets,
        }
    }
}
