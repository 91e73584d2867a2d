//! Lists what to do before the upstream controller (kubernetes-sigs/lws v1.0.0) takes over again.

use std::collections::BTreeSet;

use anyhow::Result;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject, ListParams};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::extensions::{PLACEMENT_POLICY, added_fields, specs};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{GROUP_READY, annotation, ds_annotation, ds_label, label, role};
use lws_core::controllers::disaggregatedset::revision::upstream_hash;
use lws_core::model::state::Annotated as _;
use lws_core::model::state::compute_domain::{is_per_group, is_per_slice};
use lws_core::model::{Ds, Meta, state};
use lws_core::status::conditions::{
    MOVING, NODE_LOST, PODS_FAILING, QUOTA_EXCEEDED, RECONCILING, RECREATION_DELAYED,
    REPLICA_FAILURE, STALLED,
};
use serde_json::{Value, json};

use super::outcome::Check;
use super::stored::list;
use crate::cluster::Cluster;

const AREA: &str = "switch back";
/// The conditions that upstream never removes, and that tools such as Helm would wait for.
const TRANSIENT_CONDITIONS: [&str; 8] = [
    RECONCILING,
    STALLED,
    REPLICA_FAILURE,
    QUOTA_EXCEEDED,
    NODE_LOST,
    PODS_FAILING,
    RECREATION_DELAYED,
    MOVING,
];
/// The parts of a claim template that upstream copies to a StatefulSet.
const UPSTREAM_CLAIM_FIELDS: [(&str, &[&str]); 2] = [
    ("metadata", &["name", "namespace", "creationTimestamp"]),
    (
        "spec",
        &["accessModes", "storageClassName", "volumeMode", "resources"],
    ),
];

/// A problem with one object, and what to do about it.
type Obstacle = (String, &'static str);

/// Returns one warning for each obstacle, or a single passing check if there is none.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    // The fields of a child are those of its role, so they are reported there.
    let standalone = format!("!{}", ds_label::NAME);
    let leaders = format!("{},{}={}", label::NAME, label::ROLE, role::LEADER);
    type FindObstacles = fn(&Value) -> Vec<Obstacle>;
    let kinds: [(_, _, FindObstacles); 3] = [
        (
            ApiResource::erase::<LeaderWorkerSet>(&()),
            ListParams::default().labels(&standalone),
            in_set,
        ),
        (
            ApiResource::erase::<DisaggregatedSet>(&()),
            ListParams::default(),
            in_set,
        ),
        (
            ApiResource::erase::<StatefulSet>(&()),
            ListParams::default().labels(&leaders),
            in_leader_stateful_set,
        ),
    ];
    let mut checks = Vec::new();
    for (resource, params, find) in kinds {
        match list(cluster, &resource, &params).await {
            Ok(objects) => {
                for decoded in objects {
                    let obstacles = find(&json!(decoded.object));
                    checks.extend(report(&resource.kind, &decoded.object, obstacles));
                }
            }
            Err(error) => checks.push(Check::unreadable(AREA, &error.to_string())),
        }
    }
    match revision_checks(cluster).await {
        Ok(found) => checks.extend(found),
        Err(error) => checks.push(Check::unreadable(AREA, &error.to_string())),
    }
    if checks.is_empty() {
        checks.push(Check::good(AREA, "upstream can take over every set"));
    }
    checks
}

/// Warns of each DisaggregatedSet that upstream would roll out, because of its revision's name.
async fn revision_checks(cluster: &Cluster) -> Result<Vec<Check>> {
    let resource = ApiResource::erase::<DisaggregatedSet>(&());
    let sets = list(cluster, &resource, &ListParams::default()).await?;
    let labeled = ListParams::default().labels(ds_label::NAME);
    let children: Vec<Meta> = list(
        cluster,
        &ApiResource::erase::<LeaderWorkerSet>(&()),
        &labeled,
    )
    .await?
    .iter()
    .map(|child| Meta::filtered(&child.object.metadata))
    .collect();
    let mut checks = Vec::new();
    for set in sets {
        // The check of the stored objects reports a set that cannot be decoded.
        if let Ok(ds) = serde_json::from_value::<DisaggregatedSet>(json!(set.object)) {
            let obstacles = in_revision(&Ds::from(ds), &children);
            checks.extend(report(&resource.kind, &set.object, obstacles));
        }
    }
    Ok(checks)
}

/// Compares the revision of the `children` that belong to `ds` with the one that upstream expects.
fn in_revision(ds: &Ds, children: &[Meta]) -> Vec<Obstacle> {
    // Such a set still runs the revision that an early version of upstream created, and upstream
    // keeps that version's hash for it.
    if !state::has_hash_version(&ds.meta) {
        return Vec::new();
    }
    let revisions: BTreeSet<&str> = children
        .iter()
        .filter(|child| child.is_controlled_by(&ds.meta.uid))
        .map(|child| child.label(ds_label::REVISION))
        .collect();
    let problem = match upstream_hash(ds) {
        Some(name) if revisions.is_empty() || revisions.contains(name.as_str()) => {
            return Vec::new();
        }
        Some(name) => format!("upstream would name its revision {name}, which no child has"),
        None => "its roles have fields that upstream cannot read".to_owned(),
    };
    vec![(problem, "expect one rollout under upstream")]
}

fn report(kind: &str, object: &DynamicObject, obstacles: Vec<Obstacle>) -> Vec<Check> {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    obstacles
        .into_iter()
        .map(|(problem, advice)| {
            Check::warning(AREA, format!("{kind} {namespace}/{name}: {problem}")).advise(advice)
        })
        .collect()
}

/// Finds the obstacles in a LeaderWorkerSet or DisaggregatedSet.
fn in_set(set: &Value) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for condition in items(set, "/status/conditions") {
        if let Some(name) = condition.get("type").and_then(Value::as_str)
            && TRANSIENT_CONDITIONS.contains(&name)
            && condition.get("status").and_then(Value::as_str) == Some("True")
        {
            obstacles.push((
                format!("{name} is True"),
                "wait until the set is available and up to date; upstream would keep the condition",
            ));
        }
    }
    let annotations = set.pointer("/metadata/annotations");
    let is_true = |key: &str| annotations.and_then(|all| all.get(key)?.as_str()) == Some("true");
    if is_true(annotation::PAUSED) || is_true(ds_annotation::PAUSED) {
        obstacles.push((
            "it is paused".to_owned(),
            "resume or undo the rollout; upstream would continue it",
        ));
    }
    if set.get_annotation(annotation::OVERRIDES).is_some() {
        obstacles.push((
            format!("it has the annotation {}", annotation::OVERRIDES),
            "remove it from your manifest or service, which restarts no pod; upstream ignores it, \
             and starts a rollout if a platform copies it into the pod templates",
        ));
    }
    if has_identity_from_overrides(set) {
        obstacles.push((
            "its Hash identity depends on the webhook of lws".to_owned(),
            "set groupIdentity: Hash in the spec of your manifest, or else create the set again; \
             upstream denies or rolls out an update that omits the field",
        ));
    }
    if is_per_group(set) || is_per_slice(set) || items(set, "/spec/roles").any(is_per_group) {
        obstacles.push((
            "it asks for ComputeDomains".to_owned(),
            "opt out, which starts a rollout; upstream v1.0.0 neither creates nor deletes them",
        ));
    }
    let spec = set.get("spec").unwrap_or(&Value::Null);
    for field in added_fields(spec) {
        let advice = if field.name == PLACEMENT_POLICY {
            "replace it with the exclusive-topology annotations; in a role, this starts a rollout"
        } else {
            "remove it, which restarts no pod"
        };
        obstacles.push((format!("upstream lacks {field}"), advice));
    }
    if specs(spec).any(|(_, spec)| needs_group_ready(spec)) {
        obstacles.push((
            "a pod template lists the group-ready readiness gate".to_owned(),
            "remove it, which starts a rollout; under upstream, new pods would never be ready",
        ));
    }
    obstacles
}

/// Returns whether the overrides choose or once chose the Hash identity of a set or its roles.
fn has_identity_from_overrides(set: &Value) -> bool {
    let overrides = set
        .get_annotation(annotation::OVERRIDES)
        .unwrap_or_default();
    let mut specs = specs(set.get("spec").unwrap_or(&Value::Null));
    (overrides.contains("groupIdentity") || state::has_hash_identity(set))
        && specs.any(|(_, spec)| is_hash(spec))
}

fn is_hash(spec: &Value) -> bool {
    spec.get("groupIdentity").and_then(Value::as_str) == Some("Hash")
}

/// Returns whether a spec has the `group-ready` gate on a pod for which upstream does not open it.
/// Upstream opens it only for Hash leaders.
fn needs_group_ready(spec: &Value) -> bool {
    let has_gate = |pointer| spec.pointer(pointer).is_some_and(has_group_ready);
    has_gate("/leaderWorkerTemplate/workerTemplate")
        || (!is_hash(spec) && has_gate("/leaderWorkerTemplate/leaderTemplate"))
}

fn in_leader_stateful_set(sts: &Value) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    if sts.pointer("/spec/template").is_some_and(has_group_ready) {
        obstacles.push((
            "its pod template has the group-ready readiness gate".to_owned(),
            "if the set's template does not list it, run `kubectl lws rollout restart`; otherwise \
             upstream replaces the leaders without waiting for their groups",
        ));
    }
    if items(sts, "/spec/volumeClaimTemplates").any(has_fields_that_upstream_omits) {
        obstacles.push((
            "its volumeClaimTemplates have fields that upstream omits".to_owned(),
            "after the switch, delete it with --cascade=orphan; until then upstream cannot scale \
             or update it",
        ));
    }
    obstacles
}

fn has_group_ready(template: &Value) -> bool {
    items(template, "/spec/readinessGates")
        .any(|gate| gate.get("conditionType").and_then(Value::as_str) == Some(GROUP_READY))
}

fn has_fields_that_upstream_omits(claim: &Value) -> bool {
    UPSTREAM_CLAIM_FIELDS.iter().any(|(part, copied)| {
        claim
            .get(part)
            .and_then(Value::as_object)
            .is_some_and(|fields| fields.keys().any(|name| !copied.contains(&name.as_str())))
    })
}

fn items<'a>(object: &'a Value, pointer: &str) -> std::slice::Iter<'a, Value> {
    let list = object.pointer(pointer).and_then(Value::as_array);
    list.map(Vec::as_slice).unwrap_or_default().iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(obstacles: Vec<Obstacle>) -> Vec<String> {
        obstacles.into_iter().map(|(problem, _)| problem).collect()
    }

    fn gated() -> Value {
        json!({"spec": {"readinessGates": [{"conditionType": GROUP_READY}]}})
    }

    #[test]
    fn lists_annotations_that_upstream_ignores() {
        for (key, value, count) in [
            (annotation::PAUSED, "true", 1),
            (ds_annotation::PAUSED, "false", 0),
            (ds_annotation::AUTO_COMPUTE_DOMAIN, "enabled", 1),
            (annotation::AUTO_COMPUTE_DOMAIN, "disabled", 0),
            (annotation::OVERRIDES, "capacityPolicy: {}", 1),
            (annotation::OVERRIDES, "groupIdentity: Hash", 2),
            (annotation::GROUP_IDENTITY, "Hash", 1),
        ] {
            let spec = json!({"groupIdentity": "Hash"});
            let set = json!({"metadata": {"annotations": {key: value}}, "spec": spec});
            assert_eq!(in_set(&set).len(), count, "{key}: {value}");
        }
    }

    #[test]
    fn lists_a_role_that_asks_for_compute_domains() {
        for (value, count) in [("enabled", 1), ("disabled", 0)] {
            let metadata = json!({"annotations": {annotation::AUTO_COMPUTE_DOMAIN: value}});
            let roles = json!([{"name": "a"}, {"name": "b", "metadata": metadata}]);
            let set = json!({"spec": {"roles": roles}});
            assert_eq!(in_set(&set).len(), count, "{value}");
        }
    }

    #[test]
    fn lists_unfinished_rollouts_and_what_upstream_lacks() {
        let condition =
            |name: &str| json!({"status": {"conditions": [{"type": name, "status": "True"}]}});
        let gated_leaders = |identity: &str| {
            let group = json!({"leaderTemplate": gated()});
            json!({"spec": {"groupIdentity": identity, "leaderWorkerTemplate": group}})
        };
        let role = json!({"name": "a", "spec": {"minReadySeconds": 1}});
        for (set, expected) in [
            (condition("Available"), vec![]),
            (condition(RECONCILING), vec!["Reconciling is True"]),
            (condition(MOVING), vec!["Moving is True"]),
            (
                json!({"spec": {"placementPolicy": {}}}),
                vec!["upstream lacks spec.placementPolicy"],
            ),
            (gated_leaders("Hash"), vec![]),
            (
                gated_leaders("Ordinal"),
                vec!["a pod template lists the group-ready readiness gate"],
            ),
            (
                json!({"spec": {"roles": [role], "placementPolicy": {}}}),
                vec!["upstream lacks spec.roles[a].spec.minReadySeconds"],
            ),
        ] {
            assert_eq!(problems(in_set(&set)), expected, "{set}");
        }
    }

    #[test]
    fn lists_disaggregated_sets_whose_revision_upstream_would_rename() {
        let set = |annotations: &Value, pod: Value| {
            let group = json!({"workerTemplate": {"spec": pod}});
            let object = json!({
                "metadata": {"name": "pd", "uid": "pd-uid", "annotations": annotations},
                "spec": {"roles": [{"name": "a", "spec": {"leaderWorkerTemplate": group}}]},
            });
            Ds::from(serde_json::from_value::<DisaggregatedSet>(object).unwrap())
        };
        let child = |owner: &str, revision: &str| {
            let owner = json!({"apiVersion": "disaggregatedset.x-k8s.io/v1",
                "kind": "DisaggregatedSet", "name": "pd", "uid": owner, "controller": true});
            let meta =
                json!({"labels": {ds_label::REVISION: revision}, "ownerReferences": [owner]});
            Meta::filtered(&serde_json::from_value(meta).unwrap())
        };
        let version = json!({ds_annotation::REVISION_HASH_VERSION: "v2"});
        let (current, legacy) = (set(&version, json!({})), set(&json!({}), json!({})));
        let unreadable = set(&version, json!({"future": true}));
        let name = upstream_hash(&current).unwrap();
        for (ds, children, expected) in [
            (&current, vec![child("pd-uid", &name)], 0),
            (&current, vec![child("other-uid", "a")], 0),
            (
                &current,
                vec![child("pd-uid", "a"), child("other-uid", &name)],
                1,
            ),
            (&legacy, vec![child("pd-uid", "a")], 0),
            (&unreadable, vec![child("pd-uid", "a")], 1),
        ] {
            assert_eq!(in_revision(ds, &children).len(), expected, "{children:?}");
        }
    }

    #[test]
    fn lists_leader_stateful_sets_that_upstream_would_build_differently() {
        let claims = |claim: Value| json!({"volumeClaimTemplates": [claim]});
        let plain =
            json!({"metadata": {"name": "d"}, "spec": {"volumeMode": "Block"}, "status": {}});
        for (spec, expected) in [
            (claims(plain), 0),
            (claims(json!({"metadata": {"labels": {"a": "b"}}})), 1),
            (claims(json!({"spec": {"dataSource": {"name": "s"}}})), 1),
            (json!({"template": gated()}), 1),
        ] {
            let obstacles = in_leader_stateful_set(&json!({"spec": spec}));
            assert_eq!(obstacles.len(), expected, "{spec}");
        }
    }
}
