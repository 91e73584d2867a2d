//! Validates the names that are generated from the names of a DisaggregatedSet and its roles: those
//! of LeaderWorkerSets, pods and scalers (DisaggregatedSetRoleScalers).

use std::collections::BTreeSet;

use lws_api::leaderworkerset::GroupIdentity;
use lws_model::ErrorList;
use lws_resources::role_scaler;

use super::role::{RoleView, static_replicas};
use crate::formats::is_dns1035_label;
use crate::set::lws::{DNS_LABEL, MAX_LABEL_LENGTH, REVISION_SUFFIX_LENGTH, hash_suffix_length};

const MAX_NAME_LENGTH: usize = 253;
/// The number of dashes in the LeaderWorkerSet name
/// `<DisaggregatedSet>-<slice index>-<revision>-<role>`.
const SEPARATORS: usize = 3;
const REVISION_LENGTH: usize = 8;
/// The digits that upstream reserves for the group index of a role that has a scaler.
const EXTERNAL_INDEX_DIGITS: usize = 8;

/// Denies a name that cannot be the prefix of a LeaderWorkerSet name.
pub(super) fn check_ds_name(name: &str, errors: &mut ErrorList) {
    if !name.is_empty() && !is_dns1035_label(name) {
        errors.invalid("metadata.name", name, DNS_LABEL);
    }
}

/// The DisaggregatedSetRoleScaler names that the roles validated so far use.
pub(super) struct ScalerNames<'a> {
    ds: &'a str,
    used: BTreeSet<String>,
}

impl<'a> ScalerNames<'a> {
    pub fn new(ds: &'a str) -> Self {
        Self {
            ds,
            used: BTreeSet::new(),
        }
    }

    /// Denies scaler names that are too long or collide. For example, role `a-b` collides with
    /// sub-role `b` of role `a`.
    pub fn check(&mut self, view: &RoleView<'_>, errors: &mut ErrorList) {
        if view.is_external() {
            self.reserve(&view.path, &view.role.name, None, errors);
        }
        for (path, sub_role) in view.sub_roles() {
            if static_replicas(sub_role).is_none() {
                self.reserve(&path, &view.role.name, Some(&sub_role.name), errors);
            }
        }
    }

    fn reserve(&mut self, path: &str, role: &str, sub_role: Option<&str>, errors: &mut ErrorList) {
        let name = role_scaler::name(self.ds, role, sub_role);
        let length = name.len();
        let detail = if length > MAX_NAME_LENGTH {
            format!("scaler name would have {length} characters, the maximum is {MAX_NAME_LENGTH}")
        } else if let Some(name) = self.used.replace(name) {
            format!("scaler name {name} is already used by another role")
        } else {
            return;
        };
        errors.invalid(format!("{path}.name"), sub_role.unwrap_or(role), detail);
    }
}

/// Requires the longest generated hostname or label value of a role to fit in 63 characters.
pub(super) fn check_length(ds: &str, slices: i32, view: &RoleView<'_>, errors: &mut ErrorList) {
    let suffix = match view.spec.group_identity() {
        GroupIdentity::Hash => hash_suffix_length(view.spec.size()),
        GroupIdentity::Ordinal => 1 + index_digits(view.replicas()) + REVISION_SUFFIX_LENGTH,
    };
    let generated = SEPARATORS + index_digits(slices) + REVISION_LENGTH + suffix;
    let length = ds.len() + view.role.name.len() + generated;
    if length > MAX_LABEL_LENGTH {
        let allowed = MAX_LABEL_LENGTH.saturating_sub(generated);
        let detail = format!(
            "generated names would have {length} characters, the maximum is {MAX_LABEL_LENGTH}: \
             the names of the DisaggregatedSet and of the role may have {allowed} characters \
             together"
        );
        return errors.invalid(view.field_path("name"), &view.role.name, detail);
    }
    // A scaler can raise the replicas beyond the digits that the names leave for the group index.
    // Only warn, because platforms such as KServe generate long names and run few groups.
    let digits = index_digits(view.replicas()) + MAX_LABEL_LENGTH - length;
    if view.spec.group_identity() == GroupIdentity::Ordinal
        && view.has_scaler()
        && digits < EXTERNAL_INDEX_DIGITS
    {
        errors.warn(format!(
            "role {}: its names allow at most 1{} groups, and further groups get no workers; \
             shorten the name of the DisaggregatedSet or of the role",
            view.role.name,
            "0".repeat(digits)
        ));
    }
}

/// Returns the number of digits in the highest index of `count` items.
fn index_digits(count: i32) -> usize {
    (count.max(1) - 1).to_string().len()
}
