//! Matches DisaggregatedSetRoleScalers to externally scaled roles and sub-roles.
//!
//! A scaler is identified by its owner and labels. Its name is ambiguous: `ds-a-b` could belong to
//! role `a-b` or to sub-role `b` of role `a`.

mod initial_size;

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_model::{Ds, RoleScaler};
use lws_resources::role_scaler::name;

pub use self::initial_size::initial_replicas;
use super::targets::{ScalingUnit, external_units};

/// The scalers that a DisaggregatedSet controls, excluding terminating ones.
///
/// A *scaler* is a DisaggregatedSetRoleScaler. An autoscaler sets the replicas of one role or
/// sub-role through its `/scale` subresource.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scalers {
    usable: BTreeMap<ScalingUnit, Arc<RoleScaler>>,
    obsolete: Vec<Arc<RoleScaler>>,
}

impl Scalers {
    /// Sorts the scalers in `found` into usable and obsolete ones. If several belong to the same
    /// role or sub-role, the first is used. The others are not deleted, because an autoscaler may
    /// target one.
    // Test: `second_scaler_of_a_role_is_neither_used_nor_obsolete`.
    pub fn new(ds: &Ds, found: &[Arc<RoleScaler>]) -> Self {
        let mut scalers = Self::default();
        // Consider only scalers that this set controls, because anyone can set the labels. Skip
        // those that are already terminating.
        // Test: `foreign_and_terminating_scalers_count_as_missing`.
        let owned = found.iter().filter(|scaler| {
            scaler.meta.is_controlled_by(&ds.meta.uid) && !scaler.meta.is_terminating()
        });
        let units = external_units(&ds.spec);
        for scaler in owned {
            let key = scaling_unit(scaler);
            if units.contains(&key) {
                scalers.usable.entry(key).or_insert_with(|| scaler.clone());
            } else {
                scalers.obsolete.push(scaler.clone());
            }
        }
        scalers
    }

    /// Lists the scalers whose role or sub-role is externally scaled.
    pub fn usable(&self) -> impl Iterator<Item = (&ScalingUnit, &Arc<RoleScaler>)> {
        self.usable.iter()
    }

    /// Returns `spec.replicas` of the scaler for `unit`, if there is one.
    pub fn replicas(&self, unit: &ScalingUnit) -> Option<i32> {
        self.usable.get(unit).map(|scaler| scaler.replicas)
    }

    /// Returns `spec.replicas` of the scaler for `unit`, even if that scaler is [about to be
    /// deleted](Self::obsolete). After a role is renamed, its new scaler starts with this value.
    // Test: `new_scaler_inherits_from_the_removed_scaler_among_several_renames`.
    pub fn last_replicas(&self, unit: &ScalingUnit) -> Option<i32> {
        let mut obsolete = self.obsolete.iter();
        match obsolete.find(|scaler| scaling_unit(scaler) == *unit) {
            Some(scaler) => Some(scaler.replicas),
            None => self.replicas(unit),
        }
    }

    /// Returns the scalers whose role or sub-role was removed or is now `Static`.
    // Test: `scalers_of_static_or_removed_roles_are_obsolete`.
    pub fn obsolete(&self) -> &[Arc<RoleScaler>] {
        &self.obsolete
    }

    /// Lists the scalers to create and their names, in spec order.
    pub fn missing(&self, ds: &Ds) -> Vec<(ScalingUnit, String)> {
        external_units(&ds.spec)
            .into_iter()
            .filter(|unit| !self.usable.contains_key(unit))
            .map(|unit| {
                let name = name(&ds.key().name, &unit.role, unit.sub_role.as_deref());
                (unit, name)
            })
            .collect()
    }
}

/// Returns the role and sub-role in a scaler's labels.
pub fn scaling_unit(scaler: &RoleScaler) -> ScalingUnit {
    match scaler.target() {
        (role, "") => ScalingUnit::new(role, None),
        (role, sub_role) => ScalingUnit::new(role, Some(sub_role)),
    }
}

#[cfg(test)]
mod tests;
