//! Enforces `persistentVolumeClaimRetentionPolicy` for leaders and workers.
//!
//! With `whenDeleted: Delete` the set owns the claims, and the garbage collector deletes them.
//! With `whenScaled: Delete` the claims of desired groups are annotated with the set's UID, and
//! only annotated claims are deleted once their group is gone. Being beyond `replicas` is not
//! enough: a claim may have been retained by an earlier policy or set, or belong to a surge group.

use lws_api::names::annotation;
use lws_api::template::ClaimTemplate;
use serde_json::{Value, json};

use super::meaning::meaning;
use super::observe::Snapshot;
use crate::build::claims::claim_template;
use crate::intent::{IfFailed, Intent, Kind, Step, Why};
use crate::model::{Lws, StatefulSet, VolumeClaim};
use crate::notice::{Action, Notice};
use crate::ownership::{controller_reference, group_name};

/// Returns the writes that make the claims of a set match its retention policy.
pub(super) fn plan(snapshot: &Snapshot) -> impl Iterator<Item = Step> {
    snapshot
        .claims
        .iter()
        .filter_map(|claim| reconcile(snapshot, claim))
}

fn reconcile(snapshot: &Snapshot, claim: &VolumeClaim) -> Option<Step> {
    let (lws, meta) = (&*snapshot.lws, &claim.meta);
    let group = group_of(lws, claim)?;
    let policy = snapshot.retention.as_ref();
    let when_deleted =
        policy.is_some_and(|policy| policy.when_deleted.as_deref() == Some("Delete"));
    let when_scaled = policy.is_some_and(|policy| policy.when_scaled.as_deref() == Some("Delete"));

    let is_marked = meta.annotation(annotation::DELETE_WHEN_SCALED) == lws.meta.uid.as_str();
    if when_scaled && is_marked && is_scaled_down(snapshot, group) {
        let intent = Intent::delete_unchanged(Kind::PersistentVolumeClaim, meta);
        return Some(Step::new(Why::ClaimScaledDown, intent).if_failed(IfFailed::Continue));
    }

    // Kubernetes would restore its reference until the leader StatefulSet has been updated.
    let leader_set = snapshot.leader_set.as_ref();
    if leader_set.is_some_and(|set| set.deletes_claims && meta.is_controlled_by(&set.meta.uid)) {
        return None;
    }

    // The previous count covers a scale-down that comes with the policy, or before its first reconcile.
    let previous =
        leader_set.and_then(|set| set.meta.annotation(annotation::REPLICAS).parse().ok());
    let replicas = lws.spec.replicas().max(previous.unwrap_or(0));
    let should_mark = when_scaled && (is_marked || i64::from(group) < i64::from(replicas));
    let controller = meta.owner.as_ref().map(|owner| &owner.uid);
    // An ownerless claim of a group that this set does not run may be retained from an earlier set.
    let with_surge = replicas.max(leader_set.map_or(0, |set| set.replicas));
    if controller.is_none() && !is_marked && i64::from(group) >= i64::from(with_surge) {
        return None;
    }
    if controller == when_deleted.then_some(&lws.meta.uid) && is_marked == should_mark {
        return None;
    }

    let mut owners = claim.other_owners.clone();
    owners.extend(when_deleted.then(|| controller_reference(Kind::LeaderWorkerSet, &lws.meta)));
    let body = json!({"metadata": {
        "ownerReferences": owners,
        "annotations": {annotation::DELETE_WHEN_SCALED: should_mark.then_some(lws.meta.uid.as_str())},
    }});
    // No group may be replaced while its StatefulSet still owns a claim.
    let if_failed = if controller.is_some_and(|uid| *uid != lws.meta.uid) {
        IfFailed::Report
    } else {
        IfFailed::Continue
    };
    let intent = Intent::patch_unchanged(Kind::PersistentVolumeClaim, meta, body);
    Some(Step::new(Why::ClaimDiffers, intent).if_failed(if_failed))
}

/// Returns the group index of a claim that the set manages.
fn group_of(lws: &Lws, claim: &VolumeClaim) -> Option<u32> {
    let (template, group) = claim.origin()?;
    let is_ours = match &claim.meta.owner {
        Some(owner) if owner.kind == Kind::StatefulSet.name() => {
            owner.name == lws.key().name || *owner.name == group_name(lws.key(), &group.to_string())
        }
        Some(owner) => owner.uid == lws.meta.uid,
        None => {
            let templates = lws.spec.leader_worker_template.claim_templates();
            templates.iter().any(|known| known.name() == template)
        }
    };
    (is_ours && !claim.meta.is_terminating()).then_some(group)
}

/// Returns whether a group is neither desired nor running. Kubernetes keeps a deleted claim until
/// the last terminating worker has stopped using it.
fn is_scaled_down(snapshot: &Snapshot, group: u32) -> bool {
    let excludes = |replicas: i32| i64::from(group) >= i64::from(replicas);
    excludes(snapshot.lws.spec.replicas())
        && snapshot
            .leader_set
            .as_ref()
            .is_some_and(|set| excludes(set.replicas))
        && !snapshot
            .stateful_sets
            .contains_key(&*group_name(snapshot.lws.key(), &group.to_string()))
        && snapshot
            .leaders
            .iter()
            .all(|leader| leader.meta.group_index() != Some(group))
}

/// Puts the stored claim templates into the desired leader StatefulSet, and returns a warning if
/// they differ from the set's. They are immutable, so a change would block scaling and rollouts.
pub(super) fn keep_templates(
    lws: &Lws,
    stored: &StatefulSet,
    desired: &mut Value,
) -> Option<Notice> {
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
    Some(Notice::warning(
        lws,
        "ClaimTemplatesOutdated",
        Action::Update,
        message,
    ))
}

/// Returns the set with the claim templates that its leaders really get, so that a dry run rejects
/// a mount of a template that was added after the leader StatefulSet was created.
pub(super) fn with_stored_templates(snapshot: &Snapshot) -> Lws {
    let mut lws = Lws::clone(&snapshot.lws);
    if let Some(set) = &snapshot.leader_set
        && lws
            .spec
            .leader_worker_template
            .volume_claim_templates
            .is_some()
    {
        let stored = set.claim_templates.iter().cloned().map(ClaimTemplate::new);
        lws.spec.leader_worker_template.volume_claim_templates = Some(stored.collect());
    }
    lws
}

/// Returns a form of claim templates that ignores spelling and API server defaults.
pub(crate) fn normalized<'a>(templates: impl IntoIterator<Item = &'a Value>) -> Value {
    let defaulted = templates.into_iter().map(|template| {
        let mut claim = json!({"spec": {"volumeMode": "Filesystem"}});
        json_patch::merge(&mut claim, &claim_template(template, ""));
        claim
    });
    meaning(&json!({"volumeClaimTemplates": defaulted.collect::<Vec<_>>()}))
}
