//! Validates exclusive placement, from `spec.placementPolicy` or from annotations.

use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};

use super::subject::{Field, PodRole, Subject};
use crate::admission::findings::Findings;
use crate::admission::formats::is_qualified_name;
use crate::admission::json::Json;

pub(super) fn check(subject: &Subject<'_>, findings: &mut Findings) {
    let policy = subject.field("placementPolicy");
    let sub_policy = policy.member("subGroup");
    let group = check_level(subject, &policy, EXCLUSIVE_TOPOLOGY, findings);
    let subgroup = check_level(subject, &sub_policy, SUBGROUP_EXCLUSIVE_TOPOLOGY, findings);
    let has_subgroups = subject
        .field("leaderWorkerTemplate.subGroupPolicy")
        .json
        .is_present();
    if exclusive_key(sub_policy.json).is_some() && !has_subgroups {
        findings.push(
            sub_policy
                .member("type")
                .invalid("requires spec.leaderWorkerTemplate.subGroupPolicy"),
        );
    }
    if policy.json.is_present() && group.is_some() && group == subgroup {
        let detail = "must differ from the topology key of the group";
        findings.push(
            sub_policy
                .member("topology")
                .invalid_value(subgroup, detail),
        );
    }
    if group.or(subgroup).is_some()
        && let Some(key) = kueue_topology(subject)
    {
        findings.warn(format!(
            "exclusive placement can conflict with the pod template annotation {key} and leave pods unschedulable"
        ));
    }
}

/// Checks one level and returns its effective topology key.
fn check_level<'a>(
    subject: &Subject<'a>,
    level: &Field<'a>,
    key: &str,
    findings: &mut Findings,
) -> Option<&'a str> {
    let annotation = Field {
        json: subject.annotation(key),
        path: format!("metadata.annotations[{key}]"),
    };
    let annotated = annotation.json.string().filter(|value| !value.is_empty());
    if annotated.is_some() {
        findings.warn(format!(
            "annotation {key} is deprecated; use {} (newer than v1.0.0)",
            level.path
        ));
    }
    check_topology_key(annotation, findings);
    let Some(topology) = exclusive_key(level.json) else {
        return annotated;
    };
    check_topology_key(level.member("topology"), findings);
    if annotated.is_some_and(|value| value != topology) {
        findings.push(
            level
                .member("topology")
                .invalid(format!("must match the annotation {key}")),
        );
    }
    Some(topology)
}

/// Returns the topology key of a placement level if that level is exclusive.
pub(in crate::admission) fn exclusive_key(level: Json<'_>) -> Option<&str> {
    (level.at("type").text() == "ExclusiveTopology").then(|| level.at("topology").text())
}

/// Denies a topology key that Kubernetes would reject in the affinity of every pod.
pub(in crate::admission) fn check_topology_key(field: Field<'_>, findings: &mut Findings) {
    let key = field.json.text();
    if !key.is_empty() && !is_qualified_name(key) {
        findings.push(field.invalid("must be a label key, such as topology.kubernetes.io/zone"));
    }
}

fn kueue_topology<'a>(subject: &Subject<'a>) -> Option<&'a str> {
    [PodRole::Leader, PodRole::Worker]
        .into_iter()
        .flat_map(|role| {
            subject
                .template(role)
                .at("metadata")
                .at("annotations")
                .members()
        })
        .map(|(key, _)| key)
        .find(|key| key.starts_with("kueue.x-k8s.io/podset-") && key.contains("-topology"))
}
