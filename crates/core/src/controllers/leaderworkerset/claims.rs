//! Enforces `persistentVolumeClaimRetentionPolicy` for the PersistentVolumeClaims (claims) of a
//! LeaderWorkerSet (LWS).
//!
//! With `whenDeleted: Delete` the LWS owns the claims, and the garbage collector deletes them. With
//! `whenScaled: Delete` the claims of desired groups are annotated with the LWS's UID, and only
//! annotated claims are deleted once their group is gone. A group index at or above `replicas` is
//! not enough, because the claim may have been retained by an earlier policy or LWS, or belong to a
//! surge group.
//!
//! A DisaggregatedSet scales down and deletes its child LWSs in every rollout. For a child, the
//! policy therefore refers to the DisaggregatedSet, which takes the LWS's place as the owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::ds_label;
use lws_api::template::ClaimTemplate;
use serde_json::{Value, json};

use super::snapshot::Snapshot;
use crate::cache::Cache;
use crate::model::{Ds, Kind, Lws, StatefulSet, Uid, VolumeClaim, state};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::{check_owner, controller_reference, group_name};
use crate::plan::{Intent, OnError, Reason, Step};
use crate::resources::claims::normalized;

/// The settings of a retention policy that are `Delete`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Policy {
    pub when_deleted: bool,
    pub when_scaled: bool,
}

impl Policy {
    fn new(spec: &LeaderWorkerSetSpec) -> Self {
        let policy = &spec
            .leader_worker_template
            .persistent_volume_claim_retention_policy;
        policy.as_ref().map_or_else(Self::default, |policy| Self {
            when_deleted: policy.when_deleted.as_deref() == Some("Delete"),
            when_scaled: policy.when_scaled.as_deref() == Some("Delete"),
        })
    }

    /// Returns the current policy of a role, or `None` if the role was removed.
    pub(crate) fn for_role(ds: &Ds, name: &str) -> Option<Self> {
        let role = ds.spec.roles.iter().find(|role| role.name == name)?;
        role.spec.as_ref().map(Self::new)
    }
}

/// The retention policy in effect for a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Retention {
    policy: Policy,
    /// The DisaggregatedSet that the policy refers to, if the LWS is a child.
    parent: Option<Arc<Ds>>,
}

impl Retention {
    /// Returns `None` for a child whose DisaggregatedSet is terminating or not cached.
    pub(super) fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        let policy = Policy::new(&lws.spec);
        let owner = lws.meta.controller_ref.as_ref();
        let Some(owner) = owner.filter(|owner| owner.kind == Kind::DisaggregatedSet.name()) else {
            return Some(Self {
                policy,
                parent: None,
            });
        };
        let ds = cache.disaggregated_set(&lws.key().sibling(&owner.name))?;
        if ds.meta.uid != owner.uid || ds.meta.is_terminating() {
            return None;
        }
        Some(Self {
            policy: Policy::for_role(ds, lws.meta.label(ds_label::ROLE)).unwrap_or(policy),
            parent: Some(ds.clone()),
        })
    }
}

/// Returns the writes that make the claims of an LWS match its retention policy.
pub(super) fn plan(snapshot: &Snapshot) -> Vec<Step> {
    let Some(retention) = &snapshot.retention else {
        return Vec::new();
    };
    let running: BTreeSet<u32> = snapshot
        .leaders
        .iter()
        .filter_map(|pod| pod.meta.group_index())
        .collect();
    let writes: Vec<Step> = snapshot
        .claims
        .iter()
        .filter_map(|claim| reconcile(snapshot, retention, &running, claim))
        .collect();
    let mut steps = Vec::new();
    if let Some(ds) = &retention.parent
        && !writes.is_empty()
    {
        steps.push(check_owner(Kind::DisaggregatedSet, &ds.meta));
    }
    steps.extend(writes);
    steps
}

/// Returns the write that one claim needs. `running` holds the indexes of the groups with a leader.
fn reconcile(
    snapshot: &Snapshot,
    retention: &Retention,
    running: &BTreeSet<u32>,
    claim: &VolumeClaim,
) -> Option<Step> {
    let (lws, meta) = (&*snapshot.lws, &claim.meta);
    let (policy_owner_kind, policy_owner) = match &retention.parent {
        Some(ds) => (Kind::DisaggregatedSet, &ds.meta),
        None => (Kind::LeaderWorkerSet, &lws.meta),
    };
    let group = group_of(lws, &policy_owner.uid, claim)?;
    let Policy {
        when_deleted,
        when_scaled,
    } = retention.policy;

    let is_annotated = state::is_deleted_when_scaled(meta, policy_owner);
    if when_scaled && is_annotated && is_scaled_down(snapshot, running, group) {
        let intent = Intent::delete_unchanged(Kind::PersistentVolumeClaim, meta);
        return Some(Step::new(Reason::ClaimScaledDown, intent).on_error(OnError::Continue));
    }

    // The StatefulSet controller would restore its owner reference until the retention policy of
    // the leader StatefulSet has been changed to `Retain`.
    let leader_sts = snapshot.leader_sts.as_ref();
    if leader_sts.is_some_and(|sts| sts.deletes_claims && meta.is_controlled_by(&sts.meta.uid)) {
        return None;
    }

    // The previous replica count covers a scale-down that is applied together with the policy, or
    // before the policy is first reconciled.
    let previous = leader_sts
        .and_then(|sts| state::applied_replicas(&sts.meta))
        .and_then(|replicas| i32::try_from(replicas).ok());
    let replicas = lws.spec.replicas().max(previous.unwrap_or(0));
    let should_annotate = when_scaled && (is_annotated || i64::from(group) < i64::from(replicas));
    let controller = meta.controller_ref.as_ref().map(|owner| &owner.uid);
    // An ownerless claim of a group that this LWS does not run may be left from an earlier LWS.
    let with_surge = replicas.max(leader_sts.map_or(0, |sts| sts.replicas));
    if controller.is_none() && !is_annotated && i64::from(group) >= i64::from(with_surge) {
        return None;
    }
    if controller == when_deleted.then_some(&policy_owner.uid) && is_annotated == should_annotate {
        return None;
    }

    let mut owners = claim.other_owners.clone();
    owners.extend(when_deleted.then(|| controller_reference(policy_owner_kind, policy_owner)));
    let labels: BTreeMap<&str, &str> = ds_label::INJECTED
        .into_iter()
        .filter_map(|key| Some((key, lws.meta.labels.get(key)?)))
        .collect();
    let (key, value) = state::encode_deleted_when_scaled(policy_owner);
    let body = json!({"metadata": {
        "ownerReferences": owners,
        "labels": labels,
        "annotations": {key: should_annotate.then_some(value)},
    }});
    // Replacing a group would delete a claim that its StatefulSet still owns, so the rollout must
    // wait until this patch succeeds.
    let on_error = if controller.is_some_and(|uid| *uid != lws.meta.uid && *uid != policy_owner.uid)
    {
        OnError::SkipToStatus
    } else {
        OnError::Continue
    };
    let intent = Intent::patch_unchanged(Kind::PersistentVolumeClaim, meta, body);
    Some(Step::new(Reason::ClaimDiffers, intent).on_error(on_error))
}

/// Returns whether the LWS or one of its StatefulSets controls the claim.
pub(crate) fn is_deleted_with(lws: &Lws, claim: &VolumeClaim) -> bool {
    claim.meta.controller_ref.is_some() && group_of(lws, &lws.meta.uid, claim).is_some()
}

/// Returns the group index of a claim that the LWS manages. `policy_owner` is the UID of the LWS or
/// DisaggregatedSet that the policy refers to.
fn group_of(lws: &Lws, policy_owner: &Uid, claim: &VolumeClaim) -> Option<u32> {
    let (template, group) = claim.origin()?;
    let is_owned = match &claim.meta.controller_ref {
        Some(owner) if owner.kind == Kind::StatefulSet.name() => {
            owner.name == lws.key().name || *owner.name == group_name(lws.key(), &group.to_string())
        }
        Some(owner) => owner.uid == lws.meta.uid || owner.uid == *policy_owner,
        None => {
            let templates = lws.spec.leader_worker_template.claim_templates();
            templates.iter().any(|known| known.name() == template)
        }
    };
    (is_owned && !claim.meta.is_terminating()).then_some(group)
}

/// Returns whether a group is neither desired nor running. Kubernetes keeps a deleted claim until
/// the last terminating worker has stopped using it.
fn is_scaled_down(snapshot: &Snapshot, running: &BTreeSet<u32>, group: u32) -> bool {
    let excludes = |replicas: i32| i64::from(group) >= i64::from(replicas);
    // A rollout lowers the `replicas` of a child. Only scaling its role lowers the
    // `initial-replicas` annotation.
    let meta = &snapshot.lws.meta;
    let role_excludes = meta.ds_key().is_none()
        || state::initial_replicas(meta).is_some_and(|replicas| group >= replicas);
    role_excludes
        && excludes(snapshot.lws.spec.replicas())
        && snapshot
            .leader_sts
            .as_ref()
            .is_some_and(|sts| excludes(sts.replicas))
        && !snapshot
            .stateful_sets
            .contains_key(&*group_name(snapshot.lws.key(), &group.to_string()))
        && !running.contains(&group)
}

/// Puts the stored claim templates into the desired leader StatefulSet, and returns a warning if
/// they differ from the LWS's. They are immutable, so a change would block scaling and rollouts.
pub(super) fn keep_templates(
    lws: &Lws,
    stored: &StatefulSet,
    desired: &mut Value,
) -> Option<Event> {
    let templates = lws.spec.leader_worker_template.claim_templates().iter();
    if normalized(templates.map(|template| template.as_value()))
        == normalized(&stored.claim_templates)
    {
        return None;
    }
    let templates = Some(&stored.claim_templates).filter(|templates| !templates.is_empty());
    json_patch::merge(
        desired,
        &json!({"spec": {"volumeClaimTemplates": templates}}),
    );
    let message = format!(
        "StatefulSet {} keeps its original volumeClaimTemplates, which are immutable. To use the \
         current ones for new leaders, delete it with --cascade=orphan while no rollout is in progress",
        lws.key().name
    );
    Some(Event::warning(
        lws,
        "ClaimTemplatesOutdated",
        Action::Update,
        message,
    ))
}

/// Returns the LWS with the claim templates that its leaders really get, so that a dry run rejects
/// a mount of a template that was added after the leader StatefulSet was created.
pub(super) fn with_stored_templates(snapshot: &Snapshot) -> Lws {
    let mut lws = Lws::clone(&snapshot.lws);
    if let Some(sts) = &snapshot.leader_sts
        && lws
            .spec
            .leader_worker_template
            .volume_claim_templates
            .is_some()
    {
        let stored = sts.claim_templates.iter().cloned().map(ClaimTemplate::new);
        lws.spec.leader_worker_template.volume_claim_templates = Some(stored.collect());
    }
    lws
}
