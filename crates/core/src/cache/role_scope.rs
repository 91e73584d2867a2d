//! The LeaderWorkerSets whose groups stand in for each other.

use lws_api::names::ds_label;

use super::Cache;
use crate::model::{Ds, Kind, Lws};

/// A LeaderWorkerSet by itself, or all children that run one role of a DisaggregatedSet, in every
/// slice and revision. That includes children that are terminating.
pub(crate) struct RoleScope<'a> {
    /// The DisaggregatedSet and the name of the role.
    pub role: Option<(&'a Ds, &'a str)>,
    pub sets: Vec<&'a Lws>,
}

impl<'a> RoleScope<'a> {
    /// Returns the scope that contains `lws`.
    pub(crate) fn of(lws: &'a Lws, cache: &'a Cache) -> Self {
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
