//! Builders for DisaggregatedSets, children and scalers. All objects are in namespace `ns` and have
//! the UID `<name>-uid`.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *scaler* and related terms.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::ControllerRevision;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_annotation, ds_label};
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use serde_json::{Value, json};

use crate::controllers::disaggregatedset::Snapshot;
use crate::controllers::disaggregatedset::children::{Child, Children};
use crate::controllers::disaggregatedset::history::{self, Entry};
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::readiness::{Group, Observation};
use crate::controllers::disaggregatedset::revision::Target;
use crate::controllers::disaggregatedset::targets::{desired_roles, targets};
pub(crate) use crate::model::fixture::{ds, ds_with};
use crate::model::{CompactMap, Ds, Lws, Pod, Revision, RoleScaler, wire};
use crate::resources::child_lws::{ChildLws, child_lws};
use crate::resources::ds_revision::DsRevision;

/// Builds a DisaggregatedSet with 1 prefill and 2 decode groups, and a merge patch for each role's
/// spec. Without patches its revision is `907fa611`.
pub(crate) fn nginx(prefill: Value, decode: Value) -> Ds {
    let container = json!({"name": "nginx", "image": "nginx:1.27",
        "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}});
    let role = |name: &str, replicas: i32, patch: &Value| {
        let template = json!({"size": 1, "workerTemplate": {"spec": {"containers": [container]}}});
        let mut spec = json!({"replicas": replicas, "leaderWorkerTemplate": template});
        json_patch::merge(&mut spec, patch);
        json!({"name": name, "spec": spec})
    };
    let roles = [role("prefill", 1, &prefill), role("decode", 2, &decode)];
    ds("nginx-disagg", json!({"roles": roles}))
}

/// Builds [`nginx`] with a merge patch for the `leaderWorkerTemplate` of prefill.
pub(crate) fn with_template(patch: Value) -> Ds {
    nginx(json!({"leaderWorkerTemplate": patch}), json!({}))
}

/// Returns the merge patch that sets an annotation.
pub(crate) fn annotated(key: &str, value: &str) -> Value {
    json!({"metadata": {"annotations": {key: value}}})
}

/// Returns the merge patch that sets a deletion timestamp.
pub(crate) fn terminating() -> Value {
    json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}})
}

/// Wraps children that all have a slice.
pub(crate) fn owned(list: Vec<Child>) -> Children {
    Children {
        list,
        without_slice: Vec::new(),
    }
}

/// Builds a LeaderWorkerSet with a merge patch.
pub(crate) fn lws(name: &str, patch: Value) -> Arc<Lws> {
    let template = json!({"workerTemplate": {"spec": {"containers": []}}});
    let mut object = json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet",
        "metadata": {"namespace": "ns", "name": name, "uid": format!("{name}-uid"), "resourceVersion": "1", "generation": 1},
        "spec": {"leaderWorkerTemplate": template},
    });
    json_patch::merge(&mut object, &patch);
    Arc::new(
        serde_json::from_value::<LeaderWorkerSet>(object)
            .expect("a LeaderWorkerSet")
            .into(),
    )
}

/// Builds a minimal child with a merge patch.
pub(crate) fn child(ds: &str, slice: u32, revision: &str, role: &str, patch: Value) -> Child {
    let labels = json!({
        ds_label::NAME: ds, ds_label::SLICE: slice.to_string(), ds_label::REVISION: revision, ds_label::ROLE: role,
    });
    let mut object = json!({"metadata": {"labels": labels, "ownerReferences": [owner(ds)]}});
    json_patch::merge(&mut object, &patch);
    let lws = lws(&format!("{ds}-{slice}-{revision}-{role}"), object);
    Child { lws, slice }
}

/// Builds a child as the controller creates it.
pub(crate) fn built_child(ds: &Ds, slice: u32, revision: &str, role: &str) -> Child {
    let role = ds
        .spec
        .roles
        .iter()
        .find(|other| other.name == role)
        .expect("a role");
    let replicas = role.spec.as_ref().map_or(1, |spec| spec.replicas());
    let replicas = u32::try_from(replicas).expect("a number of groups");
    let object = child_lws(&ChildLws {
        ds,
        role,
        slice,
        revision,
        content_hash: revision,
        replicas,
        initial_replicas: replicas,
        budget: (0, 1),
    });
    let name = object["metadata"]["name"]
        .as_str()
        .expect("a name")
        .to_owned();
    Child {
        lws: lws(&name, object),
        slice,
    }
}

/// Builds a child as upstream (the Go controller) creates it, without the content hash.
pub(crate) fn upstream_child(ds: &Ds, slice: u32, revision: &str, role: &str) -> Child {
    let child = built_child(ds, slice, revision, role);
    patched(
        &child,
        json!({"metadata": {"annotations": {ds_annotation::CONTENT_HASH: null}}}),
    )
}

/// Applies a merge patch to a child.
pub(crate) fn patched(child: &Child, patch: Value) -> Child {
    let meta = &child.lws.meta;
    let pairs = |map: &CompactMap| Value::from_iter(map.iter());
    let owner = meta.controller_ref.as_ref().map(|owner| {
        json!([{"apiVersion": owner.api_version, "kind": owner.kind, "name": &*owner.name, "uid": owner.uid.as_str(), "controller": true}])
    });
    let mut object = json!({
        "metadata": {"labels": pairs(&meta.labels), "annotations": pairs(&meta.annotations), "ownerReferences": owner},
        "spec": child.lws.spec,
        "status": child.lws.status,
    });
    json_patch::merge(&mut object, &patch);
    Child {
        lws: lws(child.name(), object),
        slice: child.slice,
    }
}

/// Builds the scaler of a role, or of a sub-role if `sub_role` is not empty.
pub(crate) fn scaler(ds: &str, role: &str, sub_role: &str, replicas: i32) -> Arc<RoleScaler> {
    patched_scaler(ds, role, sub_role, json!({"spec": {"replicas": replicas}}))
}

/// Builds a [`scaler`] of 5 replicas with a merge patch.
pub(crate) fn patched_scaler(
    ds: &str,
    role: &str,
    sub_role: &str,
    patch: Value,
) -> Arc<RoleScaler> {
    let mut name = format!("{ds}-{role}");
    let mut labels = json!({ds_label::NAME: ds, ds_label::ROLE: role});
    if !sub_role.is_empty() {
        name = format!("{name}-{sub_role}");
        labels[ds_label::SUBROLE] = json!(sub_role);
    }
    let mut object = json!({
        "apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSetRoleScaler",
        "metadata": {
            "namespace": "ns", "name": name, "uid": format!("{name}-uid"), "resourceVersion": "1",
            "generation": 1, "labels": labels, "ownerReferences": [owner(ds)],
        },
        "spec": {"replicas": 5},
    });
    json_patch::merge(&mut object, &patch);
    let scaler: DisaggregatedSetRoleScaler = serde_json::from_value(object).expect("a scaler");
    Arc::new(scaler.into())
}

fn owner(ds: &str) -> Value {
    json!({"apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet", "name": ds,
        "uid": format!("{ds}-uid"), "controller": true})
}

/// Adds the annotation with each role's `maxUnavailable`, as the first reconcile would.
fn with_recorded_max_unavailable(mut ds: Ds, children: &Children) -> Ds {
    let roles = targets(&ds.spec, &desired_roles(&ds.spec, |_| Some(1))).unwrap_or_default();
    if let Some(value) = MaxUnavailable::update(&ds, &roles, children) {
        let mut annotations = json!({ds_annotation::REVISION_HASH_VERSION: null});
        for (key, value) in ds.meta.annotations.iter() {
            annotations[key] = json!(value);
        }
        annotations[ds_annotation::MAX_UNAVAILABLE] = json!(value);
        let patch = json!({"metadata": {"annotations": annotations}});
        ds.meta.annotations = ds_with("", json!({}), patch).meta.annotations;
    }
    ds
}

/// Builds the ControllerRevision of a history entry.
pub(crate) fn stored_revision(ds: &Ds, entry: &Entry) -> Arc<Revision> {
    let revision = DsRevision {
        revision: &entry.revision,
        hash: &entry.hash,
        number: entry.number,
        change_cause: None,
        data: &entry.data,
    };
    let object: ControllerRevision =
        serde_json::from_value(revision.build(ds)).expect("a revision");
    Arc::new(object.into())
}

/// Builds a snapshot with an up-to-date history, and without scalers or pods.
pub(crate) fn snapshot(ds: Ds, children: Vec<Child>) -> Snapshot {
    let children = owned(children);
    let target = Target::resolve(&ds, &children);
    let ds = with_recorded_max_unavailable(ds, &children);
    let entries = history::list(&ds, &children, &[]);
    Snapshot {
        revisions: entries
            .iter()
            .map(|entry| stored_revision(&ds, entry))
            .collect(),
        ds: Arc::new(ds),
        children,
        target,
        claims: Default::default(),
        name_conflicts: Default::default(),
        budgets: None,
        orphans: Vec::new(),
        scalers: Vec::new(),
        scalers_by_name: Default::default(),
        reported_children: Vec::new(),
        observations: Default::default(),
    }
}

/// Builds the groups of a child whose leader StatefulSet has observed `replicas`.
pub(crate) fn current_observation(replicas: u32, groups: Vec<Group>) -> Observation {
    Observation {
        groups,
        replicas,
        is_observed: true,
        ..Observation::default()
    }
}

/// Builds a ready group with one pod per sub-role label, leader first. `""` omits the label.
pub(crate) fn labeled_group(child: &str, ordinal: u32, labels: &[&str]) -> Group {
    let leader = format!("{child}-{ordinal}");
    let pods = labels.iter().enumerate().map(|(index, label)| {
        let name = if index == 0 {
            leader.clone()
        } else {
            format!("{leader}-{index}")
        };
        let mut object = json!({"metadata": {
            "namespace": "ns", "name": name, "uid": format!("{name}-uid"), "resourceVersion": "4", "labels": {},
        }});
        if !label.is_empty() {
            object["metadata"]["labels"][ds_label::SUBROLE] = json!(label);
        }
        let pod: wire::Pod = serde_json::from_value(object).expect("a pod");
        Arc::new(Pod::from(pod))
    });
    let mut pods = pods.collect::<Vec<_>>().into_iter();
    Group {
        leader: pods.next().expect("a leader"),
        workers: pods.collect(),
        ordinal: Some(ordinal),
        is_ready: true,
        will_remain: true,
    }
}

/// Builds a DisaggregatedSet of 10 roles, each with a sub-role of a million replicas.
pub(crate) fn huge(slices: i32, image: &str) -> Ds {
    let pod = json!({"spec": {"containers": [{"name": "main", "image": image}]}});
    let role = |index| {
        json!({
            "name": format!("r{index}"),
            "subRoles": [{"name": "x", "replicas": 1_000_000}],
            "spec": {"leaderWorkerTemplate": {"workerTemplate": pod}},
        })
    };
    let roles: Vec<Value> = (0..10).map(role).collect();
    ds("pd", json!({"slices": slices, "roles": roles}))
}
