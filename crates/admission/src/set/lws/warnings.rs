//! Warns of settings that have no effect or a surprising one. They are not denied, because upstream
//! accepts them.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, RECREATE_AFTER_START};
use lws_api::names::label;
use lws_api::template::PodTemplate;
use lws_model::ErrorList;
use lws_resources::affinity::{has_own_affinity, has_subgroup_affinity};

use super::view::LwsView;

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let annotations = Some(&lws.metadata.annotations);
    let spec = lws.spec.clone().with_effective_placement(annotations);
    check_placement(&spec, errors);
    check_subgroups(lws, errors);
    check_recreate_after_start(lws, errors);
    check_dns(lws, errors);
}

fn check_dns(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let uses_node_dns = |pod: &PodTemplate| {
        let policy = pod.spec_field("dnsPolicy").unwrap_or_default();
        match policy.as_str() {
            Some("ClusterFirstWithHostNet" | "None") => false,
            Some("Default") => true,
            _ => pod.spec_field("hostNetwork") == Some(true.into()),
        }
    };
    if lws.spec.size() > 1 && lws.pod_templates().into_iter().any(uses_node_dns) {
        errors.warn(
            "a pod with hostNetwork or dnsPolicy Default uses the DNS of its node, and cannot \
             resolve LWS_LEADER_ADDRESS; set dnsPolicy to ClusterFirstWithHostNet"
                .to_owned(),
        );
    }
}

/// Warns of settings that conflict with exclusive placement. `spec` must already include the
/// placement that annotations request.
fn check_placement(spec: &LeaderWorkerSetSpec, errors: &mut ErrorList) {
    let leader = spec.leader_worker_template.leader_template();
    let worker = &spec.leader_worker_template.worker_template;
    let group = spec.group_topology();
    // Ignore the leader's own affinity if groups are placed exclusively. The leader then gets no
    // affinity term for its subgroup, so nothing conflicts.
    let has_other_terms = has_own_affinity(&worker.to_value())
        || (group.is_none() && has_own_affinity(&leader.to_value()));
    if has_subgroup_affinity(spec) && has_other_terms {
        errors.warn(
            "with exclusive placement of subgroups, only pods of the same subgroup can satisfy the \
             required podAffinity of a pod template; use nodeAffinity instead"
                .to_owned(),
        );
    }
    let Some(key) = group else {
        let is_annotated = |pod: &PodTemplate| {
            pod.annotations()
                .get(EXCLUSIVE_TOPOLOGY)
                .is_some_and(|key| !key.is_empty())
        };
        if is_annotated(leader) || is_annotated(worker) {
            errors.warn(format!(
                "annotation {EXCLUSIVE_TOPOLOGY} of a pod template does not place workers with \
                 their leader; move it to the metadata of the LeaderWorkerSet or role"
            ));
        }
        return;
    };
    let policy = spec.leader_worker_template.sub_group_policy.as_ref();
    let subgroup_size = policy.and_then(|policy| policy.sub_group_size);
    let has_several = subgroup_size.is_some_and(|size| size.saturating_mul(2) <= spec.size());
    if spec.subgroup_topology() == Some(key) && has_several {
        errors.warn(format!(
            "a group and each of its subgroups cannot all have one domain of {key} to themselves"
        ));
    }
    let [of_leader, of_worker] =
        [leader, worker].map(|pod| pod.spec_field("nodeSelector")?.get(key).cloned());
    if of_worker.is_some() && of_worker != of_leader {
        errors.warn(format!(
            "nodeSelector {key} of workerTemplate is ignored, because workers follow their leader; \
             set it in leaderTemplate too"
        ));
    }
}

fn check_subgroups(lws: &LwsView<'_>, errors: &mut ErrorList) {
    if lws.template().sub_group_policy.is_none() {
        return;
    }
    let key = label::SUBGROUP_INDEX;
    if lws
        .pod_templates()
        .iter()
        .any(|pod| pod.labels().get(key).is_some_and(|index| !index.is_empty()))
    {
        errors.warn(format!(
            "label {key} of a pod template disables subGroupPolicy for its pods"
        ));
    }
}

fn check_recreate_after_start(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let Some(value) = lws.metadata.annotation(RECREATE_AFTER_START) else {
        return;
    };
    if !lws.template().recreates_groups() {
        errors.warn(format!(
            "annotation {RECREATE_AFTER_START} is ignored with restartPolicy None"
        ));
    } else if value.eq_ignore_ascii_case("false") {
        errors.warn(format!(
            "annotation {RECREATE_AFTER_START} applies with any value; remove it to disable it"
        ));
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY;
    use serde_json::{Value, json};

    use super::*;
    use crate::object::SubmittedMetadata;

    /// Asserts the only warning, if any, for a set with these annotations and group template.
    #[track_caller]
    fn assert_warning(annotations: &Value, group: &Value, expected: Option<&str>) {
        let metadata = SubmittedMetadata {
            annotations: serde_json::from_value(annotations.clone()).unwrap(),
            ..Default::default()
        };
        let raw_spec = json!({"leaderWorkerTemplate": group});
        let lws = LwsView {
            metadata: &metadata,
            spec: serde_json::from_value(raw_spec.clone()).unwrap(),
            raw_spec: &raw_spec,
        };
        let mut errors = ErrorList::default();
        check(&lws, &mut errors);
        match (errors.warnings(), expected) {
            ([], None) => {}
            ([warning], Some(text)) if warning.contains(text) => {}
            (warnings, _) => panic!("{annotations} {group}: {warnings:?}"),
        }
    }

    #[test]
    fn warns_of_placement_that_cannot_hold() {
        let terms = json!({"requiredDuringSchedulingIgnoredDuringExecution": [{}]});
        let attracted = json!({"spec": {"affinity": {"podAffinity": terms}}});
        let selected = json!({"spec": {"nodeSelector": {"rack": "1"}}});
        let groups = json!({EXCLUSIVE_TOPOLOGY: "rack"});
        let subgroups = json!({SUBGROUP_EXCLUSIVE_TOPOLOGY: "host"});
        let both = |key| json!({EXCLUSIVE_TOPOLOGY: "rack", SUBGROUP_EXCLUSIVE_TOPOLOGY: key});
        let annotated = json!({"metadata": {"annotations": groups}});
        let labeled = json!({"metadata": {"labels": {label::SUBGROUP_INDEX: "0"}}});
        let none = json!({});
        for (annotations, leader, worker, expected) in [
            (&groups, &attracted, &attracted, None),
            (&both("host"), &attracted, &none, None),
            (&both("host"), &none, &attracted, Some("same subgroup")),
            (&subgroups, &attracted, &none, Some("same subgroup")),
            (&both("rack"), &none, &none, Some("cannot all have")),
            (&none, &annotated, &none, Some("does not place workers")),
            (&groups, &selected, &selected, None),
            (&groups, &none, &selected, Some("nodeSelector rack")),
            (&none, &none, &labeled, Some("disables subGroupPolicy")),
        ] {
            let group = json!({
                "size": 4, "subGroupPolicy": {"subGroupSize": 2},
                "leaderTemplate": leader, "workerTemplate": worker,
            });
            assert_warning(annotations, &group, expected);
        }
    }

    #[test]
    fn warns_of_a_pod_that_cannot_resolve_its_leader() {
        let warning = Some("cannot resolve");
        for (size, host_network, policy, expected) in [
            (2, true, None, warning),
            (2, true, Some("ClusterFirst"), warning),
            (2, false, Some("Default"), warning),
            (2, true, Some("ClusterFirstWithHostNet"), None),
            (2, true, Some("None"), None),
            (2, false, None, None),
            (1, true, None, None),
        ] {
            let pod = json!({"spec": {"hostNetwork": host_network, "dnsPolicy": policy}});
            for (leader, worker) in [(&pod, &json!({})), (&json!({}), &pod)] {
                let group =
                    json!({"size": size, "leaderTemplate": leader, "workerTemplate": worker});
                assert_warning(&json!({}), &group, expected);
            }
        }
    }

    #[test]
    fn warns_of_a_misleading_recreate_after_start_annotation() {
        for (value, policy, expected) in [
            ("true", "RecreateGroupOnPodRestart", None),
            ("false", "RecreateGroupOnPodRestart", Some("any value")),
            ("true", "None", Some("is ignored")),
        ] {
            let group = json!({"restartPolicy": policy, "workerTemplate": {}});
            assert_warning(&json!({RECREATE_AFTER_START: value}), &group, expected);
        }
    }
}
