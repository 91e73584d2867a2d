//! Denies subgroups whose TPU hosts would not number `subGroupSize`. The hosts of a TPU slice are
//! wired together, so their number must match the hardware.

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, SubGroupPolicyType};
use lws_api::names::TPU_RESOURCE;
use lws_api::template::PodTemplate;
use lws_model::ErrorList;
use lws_model::json::list_at;

use crate::pod::{has_own_hosts, requests_tpus};

const PATH: &str = "spec.leaderWorkerTemplate.subGroupPolicy";

/// The use of TPUs by the pods of one template.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TpuUse {
    None,
    /// The template sets the TPU variables itself.
    OwnVariables,
    /// The pod webhook adds the TPU variables.
    Injected,
}

impl TpuUse {
    fn of(pod: &PodTemplate) -> Self {
        let mut containers = pod.containers().into_iter().chain(pod.init_containers());
        match containers.find(requests_tpus) {
            None => Self::None,
            Some(container) if has_own_hosts(list_at(&container, "/env")) => Self::OwnVariables,
            Some(_) => Self::Injected,
        }
    }
}

/// Validates the layout of `new`, unless `old` is already invalid, so that a stored set stays
/// editable.
pub(crate) fn check(new: &LeaderWorkerSetSpec, old: Option<&LeaderWorkerSetSpec>) -> ErrorList {
    if old.is_some_and(|old| !check_layout(old).is_empty()) {
        return ErrorList::default();
    }
    check_layout(new)
}

fn check_layout(spec: &LeaderWorkerSetSpec) -> ErrorList {
    let mut errors = ErrorList::default();
    let group = &spec.leader_worker_template;
    let Some(policy) = &group.sub_group_policy else {
        return errors;
    };
    let [leader, worker] = [group.leader_template(), &group.worker_template].map(TpuUse::of);
    if leader != TpuUse::Injected && worker != TpuUse::Injected {
        return errors;
    }
    let has_tpu_leader = leader != TpuUse::None;
    if policy.policy_type() == SubGroupPolicyType::LeaderExcluded {
        if has_tpu_leader {
            let detail = format!("cannot be used if the leader requests {TPU_RESOURCE}");
            errors.invalid(
                format!("{PATH}.subGroupPolicyType"),
                policy.policy_type(),
                detail,
            );
        }
        return errors;
    }
    let size = policy.sub_group_size.unwrap_or_default();
    if worker == TpuUse::None || !(2..=spec.size()).contains(&size) {
        return errors;
    }
    let detail = if has_tpu_leader && (spec.size() - 1) % size == 0 {
        format!("must divide size if the leader and the workers request {TPU_RESOURCE}")
    } else if !has_tpu_leader && spec.size() % size == 0 {
        format!("must divide size - 1 if only the workers request {TPU_RESOURCE}")
    } else {
        return errors;
    };
    errors.invalid(format!("{PATH}.subGroupSize"), size, detail);
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::TpuUse::{Injected, None as NoTpu, OwnVariables};
    use super::*;

    fn spec(size: i32, type_: &str, leader: TpuUse, worker: TpuUse) -> LeaderWorkerSetSpec {
        let pod = |tpus: TpuUse| {
            let variable = if tpus == OwnVariables {
                "TPU_WORKER_ID"
            } else {
                "OTHER"
            };
            let limits = json!({TPU_RESOURCE: i32::from(tpus != NoTpu)});
            json!({"spec": {"containers": [{"env": [{"name": variable}], "resources": {"limits": limits}}]}})
        };
        let group = json!({
            "size": size, "subGroupPolicy": {"subGroupSize": 2, "subGroupPolicyType": type_},
            "leaderTemplate": pod(leader), "workerTemplate": pod(worker),
        });
        serde_json::from_value(json!({"leaderWorkerTemplate": group})).unwrap()
    }

    #[test]
    fn every_subgroup_must_have_the_same_number_of_tpu_hosts() {
        for (size, type_, leader, worker, field) in [
            (3, "LeaderExcluded", Injected, NoTpu, "subGroupPolicyType"),
            (
                3,
                "LeaderExcluded",
                OwnVariables,
                Injected,
                "subGroupPolicyType",
            ),
            (3, "LeaderExcluded", OwnVariables, OwnVariables, ""),
            (3, "LeaderExcluded", NoTpu, Injected, ""),
            (3, "LeaderWorker", Injected, Injected, "subGroupSize"),
            (3, "LeaderWorker", Injected, NoTpu, ""),
            (3, "LeaderWorker", NoTpu, Injected, ""),
            (4, "LeaderWorker", Injected, Injected, ""),
            (4, "LeaderWorker", NoTpu, Injected, "subGroupSize"),
            (4, "LeaderWorker", NoTpu, OwnVariables, ""),
        ] {
            let errors = check(&spec(size, type_, leader, worker), None).to_string();
            let path = errors.split_once(':').unwrap_or_default().0;
            let denied = path.rsplit('.').next();
            assert_eq!(denied, Some(field), "{size} {type_}: {errors}");
        }
    }

    #[test]
    fn update_is_denied_only_if_it_makes_the_layout_invalid() {
        let with_size = |size| spec(size, "LeaderWorker", Injected, Injected);
        assert!(check(&with_size(5), Some(&with_size(3))).is_empty());
        assert!(!check(&with_size(5), Some(&with_size(4))).is_empty());
    }
}
