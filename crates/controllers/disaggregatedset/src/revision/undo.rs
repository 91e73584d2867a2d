//! Restores the roles of an earlier revision.

use std::collections::BTreeMap;

use lws_api::disaggregatedset::{Role, ScalingMode, SubRole};
use lws_api::leaderworkerset::{LeaderWorkerSetSpec, LeaderWorkerTemplate};
use lws_api::names::annotation::{CHANGE_CAUSE, UNDONE_VERSION};
use lws_api::names::ds_annotation::{AUTO_COMPUTE_DOMAIN, PAUSED};
use lws_model::compute_domain::{role_annotations, set_slice_domain};
use lws_model::state::compute_domain::{DISABLED, ENABLED, is_per_slice};
use lws_model::{Ds, state};
use lws_resources::templates::ds_hash::canonical_spec;
use lws_resources::{ds_revision, int32};
use serde_json::{Value, json};

use super::history::DsHistoryEntry;
use crate::children::{DsChild, DsChildren};
use crate::sub_roles;

/// A ControllerRevision whose data cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("revision {number} does not contain valid roles")]
pub struct UndoError {
    number: i64,
    source: serde_json::Error,
}

impl DsHistoryEntry {
    /// Returns the fields that define the revision, as `{<role>: {metadata, spec}}`.
    ///
    /// # Errors
    /// Fails if the stored roles cannot be decoded.
    pub fn templates(&self) -> Result<Value, UndoError> {
        let roles = self.roles()?.into_iter().map(|role| {
            let metadata = role.unpack_metadata();
            let spec = role.spec.as_ref().map(canonical_spec);
            (role.name, json!({"metadata": metadata, "spec": spec}))
        });
        Ok(roles.collect())
    }

    fn roles(&self) -> Result<Vec<Role>, UndoError> {
        ds_revision::roles(&self.data.unpack()).map_err(|source| UndoError {
            number: self.number,
            source,
        })
    }
}

/// Builds the merge patch that rolls `ds` back to `entry`. Any children that still run that
/// revision are reused.
///
/// As with a Deployment, fields that change without a rollout keep their current values. The patch
/// replaces the list of roles, so it conflicts if `ds` has changed since it was read.
///
/// # Errors
/// Fails if the stored roles cannot be decoded.
pub fn undo_patch(
    ds: &Ds,
    children: &DsChildren,
    entry: &DsHistoryEntry,
) -> Result<Value, UndoError> {
    let mut roles = entry.roles()?;
    for role in &mut roles {
        let is_child = |child: &&DsChild| entry.describes(child) && child.role() == role.name;
        if let Some(live) = ds.spec.roles.iter().find(|live| live.name == role.name) {
            role.scaling.clone_from(&live.scaling);
            role.sub_roles.clone_from(&live.sub_roles);
            if let (Some(spec), Some(live)) = (&mut role.spec, &live.spec) {
                *spec = with_live_fields(spec.clone(), live.clone());
            }
        } else if let Some(child) = children.list.iter().find(is_child) {
            restore_size(role, child);
        }
    }
    // Keep the order of the current spec. Roles that it no longer has come last.
    roles.sort_by_key(|role| {
        ds.spec
            .roles
            .iter()
            .take_while(|live| live.name != role.name)
            .count()
    });
    let cause = entry
        .object
        .as_ref()
        .and_then(|object| object.change_cause());
    let version: &str = &ds.meta.resource_version;
    let mut annotations = BTreeMap::from([(CHANGE_CAUSE, cause), (UNDONE_VERSION, Some(version))]);
    // Also resume a paused set. Otherwise the rollback would not replace the failed groups.
    if state::is_ds_paused(&ds.meta) {
        annotations.insert(PAUSED, None);
    }
    if unmark_roles(&mut roles) {
        annotations.insert(AUTO_COMPUTE_DOMAIN, Some(ENABLED));
    } else if is_per_slice(&ds.meta) {
        annotations.insert(AUTO_COMPUTE_DOMAIN, None);
    }
    Ok(json!({
        "metadata": {
            "uid": ds.meta.uid.as_str(),
            "resourceVersion": version,
            "annotations": annotations,
        },
        "spec": {"roles": roles},
    }))
}

/// Converts the ComputeDomain annotations of stored `roles` to the form that users write, and
/// returns whether any role uses a domain.
///
/// A stored revision annotates the roles that use the slice's domain. A user instead annotates the
/// set, and opts the other roles out.
fn unmark_roles(roles: &mut [Role]) -> bool {
    let is_marked = |role: &Role| is_per_slice(&role_annotations(role));
    if !roles.iter().any(is_marked) {
        return false;
    }
    for role in roles {
        let value = if is_marked(role) {
            None
        } else {
            Some(DISABLED)
        };
        set_slice_domain(role, value);
    }
    true
}

/// Copies the fields that change without a rollout from the `live` spec into the `stored` one.
fn with_live_fields(stored: LeaderWorkerSetSpec, live: LeaderWorkerSetSpec) -> LeaderWorkerSetSpec {
    let mut spec = stored;
    // Keep the live `groupReplacementPolicy` only if the undo does not change `groupIdentity`. Keep
    // the live restart settings only if it does not change whether `restartPolicy` recreates
    // groups. Otherwise they could be invalid.
    if spec.group_identity() == live.group_identity() {
        spec.group_replacement_policy = live.group_replacement_policy;
    }
    if spec.leader_worker_template.recreates_groups()
        == live.leader_worker_template.recreates_groups()
    {
        spec.failure_policy = live.failure_policy;
        spec.leader_worker_template = LeaderWorkerTemplate {
            max_group_restarts: live.leader_worker_template.max_group_restarts,
            restart_backoff: live.leader_worker_template.restart_backoff,
            ..spec.leader_worker_template
        };
    }
    LeaderWorkerSetSpec {
        replicas: live.replicas,
        rollout_strategy: live.rollout_strategy,
        capacity_policy: live.capacity_policy,
        disruption_policy: live.disruption_policy,
        min_ready_seconds: live.min_ready_seconds,
        progress_deadline_seconds: live.progress_deadline_seconds,
        revision_history_limit: live.revision_history_limit,
        ..spec
    }
}

/// Sets the replicas of a restored role to the size that its `child` has outside a rollout. The
/// size in the ControllerRevision may be outdated, because scaling creates no revision.
fn restore_size(role: &mut Role, child: &DsChild) {
    let recorded = role.sub_roles.take().unwrap_or_default();
    if let Some(baseline) = sub_roles::recorded_baseline(child) {
        let sub_roles = baseline.iter().map(|(name, count)| {
            let known = recorded
                .iter()
                .find(|sub_role| *sub_role.name == **name)
                .cloned()
                .unwrap_or_default();
            let replicas = match known.scaling_mode() {
                ScalingMode::Static => i32::try_from(count).ok(),
                ScalingMode::External => None,
            };
            SubRole {
                name: name.to_string(),
                replicas,
                ..known
            }
        });
        role.sub_roles = Some(sub_roles.collect());
    } else if role.scaling_mode() == ScalingMode::Static
        && let Some(spec) = &mut role.spec
    {
        spec.replicas = Some(int32(child.full_size()));
    }
}
