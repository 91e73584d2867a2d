//! Compares a LeaderWorkerSet with a role by content, ignoring its revision label, so that a
//! matching one can be kept without a rollout.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::disaggregatedset::{EmbeddedMetadata, Role};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{annotation, ds_label};
use lws_api::packed::Packed;
use lws_model::compute_domain::set_slice_domain;
use lws_model::json::{CONTAINER_LISTS, list_at_mut};
use lws_model::state::compute_domain::{ENABLED, is_disabled};
use lws_model::{CompactMap, Ds, state};
use lws_resources::child_lws::APP_LABEL;
use lws_resources::compute_domain::{needs_domain, remove_claim};
use lws_resources::templates::ds_hash::{canonical_json, canonical_spec, templates};
use lws_resources::templates::normalize;
use lws_resources::{affinity, int32, string_map, to_json};
use serde_json::Value;

use crate::children::DsChild;

/// The prefix of the labels and annotations that the DisaggregatedSet controller writes.
const MANAGED_PREFIX: &str = "disaggregatedset.x-k8s.io/";

/// Counts the harmless differences between `child` and `role`. Returns `None` if a difference needs
/// a rollout, such as another image.
///
/// A child from upstream (the Go controller) may have labels or annotations that the role lacks. A
/// webhook probably added them, so each counts as 1. But if the spec `is_edited`, the user may have
/// removed them, so those that affect pods need a rollout.
pub(super) fn distance(ds: &Ds, role: &Role, child: &DsChild, is_edited: bool) -> Option<usize> {
    let metadata = &role.unpack_metadata();
    let annotations = metadata.annotations.as_ref();
    let spec = &role.spec.clone()?.with_effective_placement(annotations);
    let claims_channel = ds.shares_slice_domain(role) && needs_domain(&spec.leader_worker_template);
    if claims_channel != child.lws.slice_domain().is_some() {
        return None;
    }
    let app = child.default_app(&ds.key().name);
    // Ignore the `app` label on a child of the upstream Go controller, which overwrites the user's
    // value.
    let drops_app = child.content_hash().is_none() && child.lws.meta.label(APP_LABEL) == app;
    let strip = |spec| {
        canonical_json(without_injected(
            canonical_spec(spec),
            ds,
            child.slice,
            &app,
            drops_app,
        ))
    };
    let (mut desired, mut current) = (strip(spec), strip(&child.lws.spec));
    // Require an exact match if this controller has created or adopted the child.
    if child.content_hash().is_some() {
        if normalize(&desired) == normalize(&current) && has_same_metadata(metadata, child, &app) {
            return Some(0);
        }
        return None;
    }

    if is_legacy(ds) && !is_edited {
        // Compare only `leaderWorkerTemplate`, because upstream 0.10 and earlier did not roll out
        // changes to other fields.
        (desired, current) = (template_only(desired), template_only(current));
    } else if !has_metadata(metadata, child, drops_app) {
        return None;
    }
    // The child's pod templates may have additional labels and annotations, but must otherwise
    // equal the role's.
    let (role_metadata, child_metadata) = (
        take_template_metadata(&mut desired),
        take_template_metadata(&mut current),
    );
    if normalize(&desired) != normalize(&current) || !role_metadata.is_subset(&child_metadata) {
        return None;
    }

    let on_pods: Vec<&str> = child_metadata
        .difference(&role_metadata)
        .map(|(_, key, _)| key.as_str())
        .collect();
    let on_child = extra_metadata(metadata, child);
    let changes_pods = on_pods.iter().any(|key| !is_added_by_kueue(key))
        || on_child
            .iter()
            .any(|key| key.ends_with("exclusive-topology"));
    if is_edited && changes_pods {
        return None;
    }
    // Count different restart settings as one difference. Upstream (the Go controller) creates a
    // new revision when they change, so prefer the revision that matches.
    let (desired, current) = (
        &spec.leader_worker_template,
        &child.lws.spec.leader_worker_template,
    );
    let restarts_differ = desired.max_group_restarts != current.max_group_restarts
        || desired.restart_backoff != current.restart_backoff;
    Some(on_pods.len() + on_child.len() + usize::from(restarts_differ))
}

/// Checks for a *legacy* DisaggregatedSet: one from upstream 0.10 or earlier, whose revisions
/// covered only role names and `leaderWorkerTemplate`.
pub(super) fn is_legacy(ds: &Ds) -> bool {
    !state::has_hash_version(&ds.meta)
}

/// Reconstructs the role that `child` was created from, by removing what the controller added.
pub(crate) fn original_role(ds: &Ds, child: &DsChild) -> Option<Role> {
    let app = child.default_app(&ds.key().name);
    let user_defined = |map: &CompactMap| {
        let map = string_map(
            map.iter()
                .filter(|(key, value)| !is_managed(key, value, &app)),
        );
        if map.is_empty() { None } else { Some(map) }
    };
    let metadata = EmbeddedMetadata {
        labels: user_defined(&child.lws.meta.labels),
        annotations: user_defined(&child.lws.meta.annotations),
        ..EmbeddedMetadata::default()
    };
    let spec = without_injected(to_json(&child.lws.spec), ds, child.slice, &app, false);
    let mut spec: LeaderWorkerSetSpec = serde_json::from_value(spec).ok()?;
    spec.replicas = Some(int32(child.full_size()));
    // The cache fills in `placementPolicy` from the exclusive-topology annotations. Drop the field
    // if those annotations alone give the same policy.
    let placement = spec.placement_policy.take();
    let annotated = spec
        .clone()
        .with_effective_placement(metadata.annotations.as_ref());
    if annotated.placement_policy != placement {
        spec.placement_policy = placement;
    }
    let mut role = Role {
        name: child.role().to_owned(),
        metadata: if metadata == EmbeddedMetadata::default() {
            None
        } else {
            Some(Packed::new(&metadata))
        },
        spec: Some(spec),
        ..Role::default()
    };
    if child.lws.slice_domain().is_some() {
        set_slice_domain(&mut role, Some(ENABLED));
    }
    Some(role)
}

/// Returns whether a controller wrote this label or annotation of a child.
fn is_managed(key: &str, value: &str, app: &str) -> bool {
    (key, value) == (APP_LABEL, app)
        || key.starts_with(MANAGED_PREFIX)
        || key == annotation::GROUP_RESTART_COUNTS
        || key == annotation::GROUP_RESTART_CHARGED_LEADERS
}

/// Returns whether Kueue's webhook writes this label or annotation key. Users write the `podset`
/// keys themselves.
fn is_added_by_kueue(key: &str) -> bool {
    key.strip_prefix("kueue.x-k8s.io/")
        .is_some_and(|name| !name.starts_with("podset"))
}

/// Lists the label and annotation keys of a child that come from neither its role nor a controller.
fn extra_metadata<'a>(role: &EmbeddedMetadata, child: &'a DsChild) -> Vec<&'a str> {
    let role_metadata: BTreeSet<_> = labels(role).into_iter().chain(annotations(role)).collect();
    let meta = &child.lws.meta;
    meta.labels
        .iter()
        .chain(meta.annotations.iter())
        .filter(|pair| !role_metadata.contains(pair))
        .map(|(key, _)| key)
        .filter(|key| {
            !key.starts_with(MANAGED_PREFIX)
                && !key.starts_with("leaderworkerset.sigs.k8s.io/group-restart-")
        })
        .collect()
}

/// Removes the labels, affinity and claim that the controller injects, and empty `env` lists.
fn without_injected(mut spec: Value, ds: &Ds, slice: u32, app: &str, drops_app: bool) -> Value {
    for template in templates(&mut spec) {
        affinity::remove_from(template, &ds.key().name, slice);
        remove_claim(template);
        if let Some(labels) = template
            .pointer_mut("/metadata/labels")
            .and_then(Value::as_object_mut)
        {
            labels.retain(|key, value| {
                let is_generated = key == APP_LABEL && (drops_app || *value == app);
                !ds_label::INJECTED.contains(&key.as_str()) && !is_generated
            });
        }
        for list in CONTAINER_LISTS {
            for container in list_at_mut(template, list) {
                remove_empty_env(container);
            }
        }
    }
    spec
}

fn remove_empty_env(container: &mut Value) {
    if let Some(container) = container.as_object_mut()
        && matches!(container.get("env"), Some(Value::Array(env)) if env.is_empty())
    {
        container.remove("env");
    }
}

fn template_only(mut spec: Value) -> Value {
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|name, _| name == "leaderWorkerTemplate");
    }
    spec
}

/// Removes the pod templates' labels and annotations and returns each path, key and value.
fn take_template_metadata(spec: &mut Value) -> BTreeSet<(String, String, String)> {
    let mut taken = BTreeSet::new();
    for template in ["leaderTemplate", "workerTemplate"] {
        for kind in ["labels", "annotations"] {
            let path = format!("/leaderWorkerTemplate/{template}/metadata/{kind}");
            if let Some(Value::Object(pairs)) = spec.pointer_mut(&path).map(Value::take) {
                taken.extend(
                    pairs
                        .into_iter()
                        .map(|(key, value)| (path.clone(), key, value.to_string())),
                );
            }
        }
    }
    taken
}

/// Checks that the role and the child have equal labels and annotations, ignoring those that a
/// controller writes.
fn has_same_metadata(role: &EmbeddedMetadata, child: &DsChild, app: &str) -> bool {
    let is_user_defined = |&(key, value): &(&str, &str)| {
        !is_managed(key, value, app)
            && !is_disabled(key, value)
            // Skip the exclusive-topology annotations, because they are compared as part of
            // `placementPolicy`.
            && key != annotation::EXCLUSIVE_TOPOLOGY
            && key != annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY
    };
    let same = |desired: Vec<(&str, &str)>, current: &CompactMap| {
        let current = current.iter().filter(is_user_defined);
        current.eq(desired.into_iter().filter(is_user_defined))
    };
    same(labels(role), &child.lws.meta.labels)
        && same(annotations(role), &child.lws.meta.annotations)
        // The child must still have the role's exclusive-topology annotations, even if its
        // `placementPolicy` is equivalent. After a switch back to upstream v1.0.0 (the Go
        // controller), which lacks that field, only the annotations would apply.
        && has_metadata(role, child, true)
}

/// Checks that the child has all of the role's labels and annotations, ignoring those that a
/// controller writes.
fn has_metadata(role: &EmbeddedMetadata, child: &DsChild, drops_app: bool) -> bool {
    let has = |desired: Vec<(&str, &str)>, current: &CompactMap| {
        desired.into_iter().all(|(key, value)| {
            key.starts_with(MANAGED_PREFIX)
                || is_disabled(key, value)
                || (drops_app && key == APP_LABEL)
                || current.get(key) == Some(value)
        })
    };
    has(labels(role), &child.lws.meta.labels) && has(annotations(role), &child.lws.meta.annotations)
}

fn labels(role: &EmbeddedMetadata) -> Vec<(&str, &str)> {
    entries(role.labels.as_ref())
}

fn annotations(role: &EmbeddedMetadata) -> Vec<(&str, &str)> {
    entries(role.annotations.as_ref())
}

fn entries(map: Option<&BTreeMap<String, String>>) -> Vec<(&str, &str)> {
    map.into_iter()
        .flatten()
        .map(|(key, value)| (&**key, &**value))
        .collect()
}
