//! Builders for DisaggregatedSets, children and scalers. All objects are in namespace `ns` and have
//! the UID `<name>-uid`.

use std::sync::Arc;

use lws_api::names::{ds_annotation, ds_label};
use lws_fixtures::{decode, disaggregated_set, pod, role_scaler};
use lws_model::{CompactMap, Ds, Lws, Revision, RoleScaler};
use lws_resources::child_lws::{ChildLimits, ChildLws, child_lws};
use lws_resources::ds_revision::DsRevision;
use serde_json::{Value, json};

use crate::DsSnapshot;
use crate::children::{DsChild, DsChildren};
use crate::max_unavailable::MaxUnavailable;
use crate::readiness::{ChildGroup, Observation};
use crate::revision::TargetRevision;
use crate::revision::history::{self, DsHistoryEntry};
use crate::targets::{desired_roles, targets};

pub(crate) fn ds(name: &str, spec: Value) -> Ds {
    ds_with(name, spec, json!({}))
}

/// Builds [`ds`] with a merge patch.
pub(crate) fn ds_with(name: &str, spec: Value, patch: Value) -> Ds {
    disaggregated_set(name).spec(spec).patch(patch).build()
}

/// Builds a DisaggregatedSet with 1 prefill and 2 decode groups, and a merge patch for each role's
/// spec. Without patches its revision has the name `69150551` and the content hash `907fa611`.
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

/// Wraps children that all have a slice.
pub(crate) fn owned(list: Vec<DsChild>) -> DsChildren {
    DsChildren {
        list,
        without_slice: Vec::new(),
    }
}

/// Builds a LeaderWorkerSet with a merge patch.
pub(crate) fn lws(name: &str, patch: Value) -> Arc<Lws> {
    lws_fixtures::lws(name).patch(patch).shared()
}

/// Builds a minimal child with a merge patch.
pub(crate) fn child(ds: &str, slice: u32, revision: &str, role: &str, patch: Value) -> DsChild {
    let lws = lws_fixtures::lws(&format!("{ds}-{slice}-{revision}-{role}"))
        .label(ds_label::NAME, ds)
        .label(ds_label::SLICE, slice)
        .label(ds_label::REVISION, revision)
        .label(ds_label::ROLE, role)
        .controlled_by("DisaggregatedSet", ds, &format!("{ds}-uid"))
        .patch(patch)
        .shared();
    DsChild { lws, slice }
}

/// Builds a child as the controller creates it. A `revision` other than the name of a new revision
/// of `ds` is also used as the content hash.
pub(crate) fn built_child(ds: &Ds, slice: u32, revision: &str, role: &str) -> DsChild {
    let role = ds
        .spec
        .roles
        .iter()
        .find(|other| other.name == role)
        .expect("a role");
    let replicas = role.spec.as_ref().map_or(1, |spec| spec.replicas());
    let replicas = u32::try_from(replicas).expect("a number of groups");
    let new = TargetRevision::resolve(ds, &DsChildren::default());
    let content_hash = if revision == new.revision {
        new.hash.as_str()
    } else {
        revision
    };
    let object = child_lws(&ChildLws {
        ds,
        role,
        slice,
        revision,
        content_hash: Some(content_hash),
        replicas,
        initial_replicas: replicas,
        limits: ChildLimits::DEFAULT,
    });
    let name = object["metadata"]["name"]
        .as_str()
        .expect("a name")
        .to_owned();
    DsChild {
        lws: lws(&name, object),
        slice,
    }
}

/// Builds a child as upstream (the Go controller) creates it, without the content hash.
pub(crate) fn upstream_child(ds: &Ds, slice: u32, revision: &str, role: &str) -> DsChild {
    let child = built_child(ds, slice, revision, role);
    patched(
        &child,
        json!({"metadata": {"annotations": {ds_annotation::CONTENT_HASH: null}}}),
    )
}

/// Applies a merge patch to a child.
pub(crate) fn patched(child: &DsChild, patch: Value) -> DsChild {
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
    DsChild {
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
    let mut scaler = role_scaler(ds, role).replicas(5);
    if !sub_role.is_empty() {
        let name = format!("{ds}-{role}-{sub_role}");
        scaler = scaler
            .name(&name)
            .uid(&format!("{name}-uid"))
            .label(ds_label::SUBROLE, sub_role);
    }
    scaler.patch(patch).shared()
}

/// Adds the annotation with each role's `maxUnavailable`, as the first reconcile would.
fn with_recorded_max_unavailable(mut ds: Ds, children: &DsChildren) -> Ds {
    let roles = targets(&ds.spec, &desired_roles(&ds.spec, |_| Some(1))).unwrap_or_default();
    if let Some((_, value)) = MaxUnavailable::update(&ds, &roles, children) {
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
pub(crate) fn stored_revision(ds: &Ds, entry: &DsHistoryEntry) -> Arc<Revision> {
    let revision = DsRevision {
        revision: &entry.revision,
        hash: &entry.hash,
        number: entry.number,
        change_cause: None,
        data: &entry.data.unpack(),
    };
    Arc::new(decode(revision.build(ds)))
}

/// Builds a snapshot with an up-to-date history, and without scalers or pods.
pub(crate) fn snapshot(ds: Ds, children: Vec<DsChild>) -> DsSnapshot {
    let children = owned(children);
    let target = TargetRevision::resolve(&ds, &children);
    let ds = with_recorded_max_unavailable(ds, &children);
    let entries = history::list(&ds, &children, &[]);
    DsSnapshot {
        revisions: entries
            .iter()
            .map(|entry| stored_revision(&ds, entry))
            .collect(),
        ds: Arc::new(ds),
        children,
        target,
        claims: Default::default(),
        services: Default::default(),
        domain_support: Default::default(),
        name_conflicts: Default::default(),
        pdbs: None,
        surge_evictions: Vec::new(),
        orphans: Vec::new(),
        scalers: Vec::new(),
        scalers_by_name: Default::default(),
        scale_delays: Default::default(),
        reported_children: Vec::new(),
        observations: Default::default(),
    }
}

/// Builds the groups of a child whose leader StatefulSet has observed `replicas`.
pub(crate) fn current_observation(replicas: u32, groups: Vec<ChildGroup>) -> Observation {
    Observation {
        groups,
        replicas,
        is_observed: true,
        ..Observation::default()
    }
}

/// Builds a ready group with one pod per sub-role label, leader first. `""` omits the label.
pub(crate) fn labeled_group(child: &str, ordinal: u32, labels: &[&str]) -> ChildGroup {
    let leader = format!("{child}-{ordinal}");
    let pods = labels.iter().enumerate().map(|(index, label)| {
        let name = if index == 0 {
            leader.clone()
        } else {
            format!("{leader}-{index}")
        };
        let mut pod = pod(&name).uid(&format!("{name}-uid")).version(4);
        if !label.is_empty() {
            pod = pod.label(ds_label::SUBROLE, label);
        }
        pod.shared()
    });
    let mut pods = pods.collect::<Vec<_>>().into_iter();
    ChildGroup {
        placement: lws_model::Placement::Placed,
        group: lws_model::Group {
            leader: pods.next().expect("a leader"),
            workers: pods.collect(),
            is_ready: true,
        },
        ordinal: Some(ordinal),
        is_partially_scheduled: false,
        is_loading: true,
        will_remain: true,
    }
}

/// Returns `group` with the given readiness.
pub(crate) fn with_readiness(is_ready: bool, mut group: ChildGroup) -> ChildGroup {
    group.group.is_ready = is_ready;
    group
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
