//! Enforces `persistentVolumeClaimRetentionPolicy` for the PersistentVolumeClaims (claims) of a
//! LeaderWorkerSet (LWS), and gives them the labels of their templates.
//!
//! With `whenDeleted: Delete`, the LWS owns the claims, and the garbage collector deletes them.
//!
//! With `whenScaled: Delete`, the claims of the running groups, surge groups included, are
//! annotated with the LWS's UID. Only annotated claims are deleted once their group is gone. Other
//! claims may have been retained by an earlier policy or LWS.
//!
//! A DisaggregatedSet scales down and deletes its LWSs in every rollout. So their claims follow the
//! scaling and deletion of the DisaggregatedSet instead, which also becomes the owner.
// Tests: `adopts_and_deletes_only_claims_that_this_lws_used`,
// `claims_of_a_child_follow_the_policy_of_its_role`.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{annotation, ds_label, label};
use lws_api::template::ClaimTemplate;
use lws_model::{Kind, Lws, RetentionPolicy, StatefulSet, VolumeClaim, state};
use lws_plan::events::{Action, Event};
use lws_plan::ownership::{check_owner, controller_reference, group_name};
use lws_plan::{Intent, OnError, Reason, Step};
use lws_policies::claim_retention::{self, group_of};
use lws_resources::claims::normalized;
use serde_json::{Value, json};

use crate::snapshot::LwsSnapshot;
use crate::snapshot::retention::Retention;

/// The labels of the StatefulSets' selectors, which identify a claim. A template cannot set them.
const SELECTOR_LABELS: [&str; 4] = [
    label::NAME,
    label::WORKER_INDEX,
    label::GROUP_INDEX,
    label::GROUP_KEY,
];

/// The change that makes one claim match its template and the retention policy.
#[derive(Clone, Copy, Debug)]
enum ClaimChange {
    /// Delete the claim, whose group was scaled down.
    Delete,
    /// Set the owner reference for `whenDeleted`, set or remove the annotation for `whenScaled`,
    /// and add the labels of the claim template.
    Update { should_annotate: bool },
}

/// Returns the writes that make the claims of an LWS match its retention policy.
pub(crate) fn plan(snapshot: &LwsSnapshot) -> Vec<Step> {
    let Some(retention) = &snapshot.retention else {
        return Vec::new();
    };
    let running: BTreeSet<u32> = snapshot
        .leaders
        .iter()
        .filter_map(|pod| pod.meta.group_index())
        .collect();
    let changes: Vec<_> = snapshot
        .claims
        .iter()
        .filter_map(|claim| Some((claim, assess(snapshot, retention, &running, claim)?)))
        .collect();
    if changes.is_empty() {
        return Vec::new();
    }

    let mut steps = Vec::new();
    // If the policy comes from a parent DisaggregatedSet, first check that its cached copy is not
    // stale.
    // Test: `claims_of_a_child_follow_the_policy_of_its_role`.
    if let Some(ds) = &retention.parent {
        steps.push(check_owner(Kind::DisaggregatedSet, &ds.meta));
    }
    for (claim, change) in changes {
        steps.push(match change {
            ClaimChange::Delete => delete(&snapshot.lws, claim),
            ClaimChange::Update { should_annotate } => {
                update(&snapshot.lws, retention, claim, should_annotate)
            }
        });
    }
    steps
}

/// Returns the writes that lead to the removal of the finalizer that protects retained claims.
pub(crate) fn finalize(snapshot: &LwsSnapshot) -> Vec<Step> {
    let lws = &snapshot.lws;
    let claims = match RetentionPolicy::new(&lws.spec).when_deleted {
        true => &[],
        false => snapshot.claims.as_slice(),
    };
    claim_retention::finalize(
        Kind::LeaderWorkerSet,
        &lws.meta,
        claims.iter().map(|it| &**it),
    )
}

/// Returns the change that a claim needs, if any. `running` holds the indexes of the groups with a
/// leader.
fn assess(
    snapshot: &LwsSnapshot,
    retention: &Retention,
    running: &BTreeSet<u32>,
    claim: &VolumeClaim,
) -> Option<ClaimChange> {
    let (lws, meta, policy) = (&*snapshot.lws, &claim.meta, retention.policy);
    let (_, policy_owner) = retention.policy_owner(lws);
    let group = group_of(lws, &policy_owner.uid, claim)?;

    let is_annotated = state::is_deleted_when_scaled(meta, policy_owner);
    if policy.when_scaled && is_annotated && is_scaled_down(snapshot, running, group) {
        return Some(ClaimChange::Delete);
    }

    // Leave the claim alone until the leader StatefulSet's retention policy is `Retain`. Before
    // that, the StatefulSet controller would restore its own owner reference.
    // Test: `claim_is_not_taken_from_a_leader_stateful_set_that_would_take_it_back`.
    let leader_sts = snapshot.leader_sts.as_ref();
    if leader_sts.is_some_and(|sts| sts.deletes_claims && meta.is_controlled_by(&sts.meta.uid)) {
        return None;
    }

    // Use the previous replica count if it is higher, so that the policy also covers a scale-down
    // in the same edit that set the policy.
    let previous = leader_sts
        .and_then(|sts| state::applied_replicas(&sts.meta))
        .and_then(|replicas| i32::try_from(replicas).ok());
    let replicas = lws.spec.replicas().max(previous.unwrap_or(0));
    let with_surge = replicas.max(leader_sts.map_or(0, |sts| sts.replicas));
    let should_annotate =
        policy.when_scaled && (is_annotated || i64::from(group) < i64::from(with_surge));
    let controller = meta.controller_ref.as_ref().map(|owner| &owner.uid);
    // Do not adopt an ownerless claim whose group index is beyond the replicas. It may be left from
    // an earlier LWS. The exception is a claim that a StatefulSet has just created.
    // Test: `adopts_and_deletes_only_claims_that_this_lws_used`.
    let is_new = snapshot.new_claims.contains(&meta.uid);
    if controller.is_none() && !is_annotated && !is_new && i64::from(group) >= i64::from(with_surge)
    {
        return None;
    }
    let has_desired_owner = match controller {
        Some(uid) => policy.when_deleted && *uid == policy_owner.uid,
        None => !policy.when_deleted,
    };
    if has_desired_owner && is_annotated == should_annotate && pending_labels(lws, claim).is_empty()
    {
        return None;
    }
    Some(ClaimChange::Update { should_annotate })
}

/// Returns the labels of a claim's template, unless the claim has already received them.
fn pending_labels(lws: &Lws, claim: &VolumeClaim) -> BTreeMap<String, String> {
    if state::is_template_labeled(&claim.meta) {
        return BTreeMap::new();
    }
    let origin = claim.origin().map(|(template, _)| template);
    lws.spec
        .leader_worker_template
        .claim_templates()
        .iter()
        .filter(|template| Some(template.name()) == origin)
        .flat_map(ClaimTemplate::labels)
        .filter(|(key, _)| !SELECTOR_LABELS.contains(&key.as_str()))
        .collect()
}

fn delete(lws: &Lws, claim: &VolumeClaim) -> Step {
    let intent = Intent::delete_unchanged(Kind::PersistentVolumeClaim, &claim.meta);
    let cause = "its group was scaled down and whenScaled is Delete";
    Step::new(Reason::ClaimScaledDown, intent)
        .report_deletion(lws, "ClaimDeleted", cause)
        .on_error(OnError::Continue)
}

fn update(lws: &Lws, retention: &Retention, claim: &VolumeClaim, should_annotate: bool) -> Step {
    let (owner_kind, policy_owner) = retention.policy_owner(lws);
    let mut owners = claim.other_owners.unpack();
    if retention.policy.when_deleted {
        owners.push(controller_reference(owner_kind, policy_owner));
    }
    let (key, value) = state::encode_deleted_when_scaled(policy_owner);
    // In a merge patch, null removes the annotation.
    let annotation = if should_annotate { Some(value) } else { None };
    let mut annotations = BTreeMap::from([(key, annotation)]);
    // A user removes the annotation to keep a claim. So do not annotate a claim again that lacks
    // it, but already has the labels of an earlier update.
    // Test: `kept_claim_outlasts_an_adoption`.
    let is_kept = claim.meta.labels.get(ds_label::NAME).is_some()
        && claim
            .meta
            .annotation(annotation::DELETE_WHEN_REPLACED)
            .is_empty();
    if retention.policy.when_deleted && retention.parent.is_some() && !is_kept {
        let (key, value) = state::encode_deleted_when_replaced(policy_owner);
        annotations.insert(key, Some(value));
    }
    let mut labels = pending_labels(lws, claim);
    if !labels.is_empty() {
        let (key, value) = state::encode_template_labeled();
        annotations.insert(key, Some(value));
    }
    labels.extend(
        ds_label::INJECTED
            .into_iter()
            .filter_map(|key| Some((key.to_owned(), lws.meta.labels.get(key)?.to_owned()))),
    );
    let body = json!({"metadata": {
        "ownerReferences": owners,
        "labels": labels,
        "annotations": annotations,
    }});
    let on_error = match &claim.meta.controller_ref {
        // Replacing a group would delete a claim that its StatefulSet still owns, so the rollout
        // must wait until this patch succeeds.
        // Test: `takes_a_claim_from_its_stateful_set_and_keeps_other_owners`.
        Some(owner) if owner.uid != lws.meta.uid && owner.uid != policy_owner.uid => {
            OnError::SkipToStatus
        }
        _ => OnError::Continue,
    };
    let intent = Intent::patch_unchanged(Kind::PersistentVolumeClaim, &claim.meta, body);
    Step::new(Reason::ClaimDiffers, intent).on_error(on_error)
}

/// Returns whether a group has been scaled down and has no leader or worker StatefulSet.
/// Terminating workers need no check, because Kubernetes keeps a deleted claim while a pod uses it.
// Test: `claim_is_deleted_only_once_nothing_wants_or_runs_its_group`.
fn is_scaled_down(snapshot: &LwsSnapshot, running: &BTreeSet<u32>, group: u32) -> bool {
    let excludes = |replicas: i32| i64::from(group) >= i64::from(replicas);
    // If the LWS belongs to a DisaggregatedSet, the group must also be beyond the
    // `initial-replicas` annotation. A rollout lowers `replicas` too, but only a real scale-down
    // lowers the annotation.
    // Test: `claim_is_deleted_only_once_nothing_wants_or_runs_its_group`.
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

/// Copies the stored `volumeClaimTemplates` into the desired leader StatefulSet, and returns a
/// warning if they differ from those of the LWS. The field is immutable, so changing it would make
/// every write fail.
// Test: `leaders_keep_their_claim_templates_with_a_warning`.
pub(crate) fn keep_templates(
    lws: &Lws,
    stored: &StatefulSet,
    desired: &mut Value,
) -> Option<Event> {
    let templates = lws.spec.leader_worker_template.claim_templates();
    let stored_templates = stored.unpack_claim_templates();
    // Also keep the stored claim templates if they have labels, for example from a webhook.
    // `is_current` ignores labels, but the API server would reject a write that drops them.
    // Test: `claim_labels_stay_only_in_a_leader_stateful_set_that_has_them`.
    let has_labels = stored_templates
        .iter()
        .any(|template| template.pointer("/metadata/labels").is_some());
    let is_current =
        normalized(templates.iter().map(ClaimTemplate::to_value)) == normalized(stored_templates);
    if !is_current || has_labels {
        // In a merge patch, null removes the field.
        json_patch::merge(
            desired,
            &json!({"spec": {"volumeClaimTemplates": stored.claim_templates}}),
        );
    }
    if is_current {
        return None;
    }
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

/// Returns a copy of the LWS with the `volumeClaimTemplates` of its existing leader StatefulSet,
/// which are immutable. A dry run of the copy thus fails if a leader mounts a claim template that
/// the StatefulSet lacks.
// Test: `dry_run_has_no_volume_for_a_claim_template_that_leaders_lack`.
pub(crate) fn with_stored_templates(snapshot: &LwsSnapshot) -> Lws {
    let mut lws = Lws::clone(&snapshot.lws);
    if let Some(sts) = &snapshot.leader_sts
        && lws
            .spec
            .leader_worker_template
            .volume_claim_templates
            .is_some()
    {
        let stored = sts
            .unpack_claim_templates()
            .into_iter()
            .map(ClaimTemplate::new);
        lws.spec.leader_worker_template.volume_claim_templates = Some(stored.collect());
    }
    lws
}
