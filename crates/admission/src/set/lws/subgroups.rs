//! Validates `subGroupPolicy`, which divides the pods of each group into parts of a fixed size.

use lws_api::leaderworkerset::{LeaderWorkerTemplate, SubGroupPolicy, SubGroupPolicyType};
use lws_api::messages;
use lws_api::names::annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY;
use lws_model::ErrorList;

use super::view::LwsView;

const PATH: &str = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize";

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    if let Some(policy) = &lws.template().sub_group_policy {
        check_size(policy, lws.spec.size().into(), errors);
    } else if let Some(topology) = lws.metadata.annotation(SUBGROUP_EXCLUSIVE_TOPOLOGY) {
        errors.invalid(
            format!("metadata.annotations.{SUBGROUP_EXCLUSIVE_TOPOLOGY}"),
            topology,
            "requires spec.leaderWorkerTemplate.subGroupPolicy",
        );
    }
}

/// Requires subgroups of equal size. `subGroupSize` must divide either the group size or the number
/// of workers.
fn check_size(policy: &SubGroupPolicy, group_size: i64, errors: &mut ErrorList) {
    let Some(size) = policy.sub_group_size.map(i64::from) else {
        return errors.required(PATH, messages::SUBGROUP_SIZE_REQUIRED);
    };
    if size < 1 {
        return errors.invalid(PATH, size, messages::SUBGROUP_SIZE_POSITIVE);
    }
    let divides_workers = (group_size - 1) % size == 0;
    if group_size % size != 0 && !divides_workers {
        errors.invalid(PATH, size, messages::SUBGROUP_SIZE_DIVIDES);
    }
    if size > group_size {
        errors.invalid(PATH, size, messages::SUBGROUP_SIZE_FITS);
    }
    if policy.policy_type() == SubGroupPolicyType::LeaderExcluded && !divides_workers {
        errors.invalid(PATH, size, messages::SUBGROUP_SIZE_EXCLUDED);
    }
}

/// Denies adding, removing or resizing subgroups. If the stored policy has no `subGroupSize`, an
/// update may set it.
pub(super) fn check_update(
    new: &LeaderWorkerTemplate,
    old: &LeaderWorkerTemplate,
    errors: &mut ErrorList,
) {
    match (&new.sub_group_policy, &old.sub_group_policy) {
        (Some(new), Some(old)) => {
            if let (Some(new), Some(old)) = (new.sub_group_size, old.sub_group_size)
                && new != old
            {
                errors.invalid(PATH, new, messages::IMMUTABLE);
            }
        }
        (Some(new), None) => {
            errors.invalid(PATH, new.sub_group_size, messages::SUBGROUP_POLICY_ADDED)
        }
        (None, Some(old)) => {
            errors.invalid(PATH, old.sub_group_size, messages::SUBGROUP_POLICY_REMOVED)
        }
        (None, None) => {}
    }
}
