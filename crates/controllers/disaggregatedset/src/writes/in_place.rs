//! Copies the fields that take effect without a rollout from a role to its children.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::{
    GroupIdentity, LeaderWorkerSetSpec, LeaderWorkerTemplate, RestartBackoff,
};
use lws_resources::child_lws::limits_patch;
use lws_resources::{int32, to_json};
use serde_json::{Map, Value, json};

use crate::canary;
use crate::children::DsChild;
use crate::snapshot::DsSnapshot;
use crate::targets::RoleTarget;
use crate::verdict::{resolve_limits, role_and_replicas};

/// Returns the merge patches that update the fields of `child` that need no rollout. Old revisions
/// get them too, because their groups serve until the rollout ends.
pub(super) fn patches(
    snapshot: &DsSnapshot,
    targets: &[RoleTarget],
    child: &DsChild,
) -> Vec<Value> {
    let Some(role) = snapshot.role(child.role()) else {
        return Vec::new();
    };
    let current = &child.lws.spec;
    let mut patches = Vec::from_iter(canary::unmark(snapshot, child));
    if let Some(spec) = &role.spec {
        patches.extend(policies_patch(spec, current));
    }
    let min_ready = |min_ready_seconds| LeaderWorkerSetSpec {
        min_ready_seconds,
        ..Default::default()
    };
    patches.extend(spec_diff(
        &min_ready(current.min_ready_seconds),
        &min_ready(snapshot.ds.spec.min_ready_seconds_for(role)),
    ));
    if snapshot.is_target(child)
        && let Some((role, desired)) = role_and_replicas(snapshot, targets, child.role())
    {
        patches.extend(limits_patch_if_changed(role, desired, current));
    }
    patches
}

/// Returns the patch that gives a child its role's `maxSurge` and `maxUnavailable`, if they differ.
/// It writes integers, because percentages could round to two zeros, which is invalid.
fn limits_patch_if_changed(
    role: &Role,
    desired: u64,
    child: &LeaderWorkerSetSpec,
) -> Option<Value> {
    let limits = |spec: &LeaderWorkerSetSpec| [spec.max_surge(), spec.max_unavailable()];
    let resolved = resolve_limits(Some((role, desired)));
    let integers =
        [resolved.max_surge, resolved.max_unavailable].map(|limit| IntOrString::Int(int32(limit)));
    let is_current = [limits(role.spec.as_ref()?), integers].contains(&limits(child));
    if is_current {
        return None;
    }
    Some(limits_patch(resolved))
}

/// Returns the patch for the restart, failure, disruption, capacity and replacement policies, if
/// they differ.
fn policies_patch(role: &LeaderWorkerSetSpec, child: &LeaderWorkerSetSpec) -> Option<Value> {
    // Skip the restart settings if the child's `restartPolicy` never recreates groups, because
    // admission would reject them.
    // Test: `restart_and_replacement_settings_are_patched_in_place`.
    let syncs_restarts = child.leader_worker_template.recreates_groups();
    let syncs_failure = syncs_restarts || !role.leader_worker_template.recreates_groups();
    let syncs_replacement = child.group_identity() == GroupIdentity::Hash
        && role.group_replacement_policy() != child.group_replacement_policy();
    let with_defaults = |backoff: &RestartBackoff| RestartBackoff {
        base_seconds: Some(backoff.base_seconds()),
        cap_seconds: Some(backoff.cap_seconds()),
    };
    let [mut current, desired] = [child, role].map(|spec| {
        let template = &spec.leader_worker_template;
        let mut synced = LeaderWorkerSetSpec {
            capacity_policy: spec.capacity_policy.clone(),
            disruption_policy: spec.disruption_policy.clone(),
            ..Default::default()
        };
        if syncs_restarts {
            synced.leader_worker_template = LeaderWorkerTemplate {
                max_group_restarts: template.max_group_restarts,
                restart_backoff: template.restart_backoff.as_ref().map(with_defaults),
                ..Default::default()
            };
        }
        if syncs_failure {
            synced.failure_policy.clone_from(&spec.failure_policy);
        }
        if syncs_replacement {
            synced.group_replacement_policy = spec.group_replacement_policy;
        }
        synced
    });
    // If `restartBackoff` changed, patch both `baseSeconds` and `capSeconds`. The comparison filled
    // in their defaults, which the stored child may lack.
    let backoff = &desired.leader_worker_template.restart_backoff;
    if backoff.is_some() && *backoff != current.leader_worker_template.restart_backoff {
        current.leader_worker_template.restart_backoff = None;
    }
    spec_diff(&current, &desired)
}

/// Returns the merge patch that turns the spec `current` into `desired`, if they differ.
fn spec_diff(current: &LeaderWorkerSetSpec, desired: &LeaderWorkerSetSpec) -> Option<Value> {
    if current == desired {
        return None;
    }
    Some(json!({"spec": merge_diff(&to_json(current), &to_json(desired))}))
}

/// Returns the merge patch that turns the object `current` into the object `desired`.
fn merge_diff(current: &Value, desired: &Value) -> Map<String, Value> {
    let objects = [current, desired].into_iter().filter_map(Value::as_object);
    let mut patch = Map::new();
    for name in objects.flat_map(Map::keys) {
        let value = match (current.get(name), desired.get(name)) {
            (old, new) if old == new => continue,
            (Some(old), Some(new)) if old.is_object() && new.is_object() => {
                Value::Object(merge_diff(old, new))
            }
            (_, new) => new.cloned().unwrap_or_default(),
        };
        patch.insert(name.clone(), value);
    }
    patch
}
