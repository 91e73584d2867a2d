//! Identifies the PersistentVolumeClaims (claims) of a LeaderWorkerSet (LWS) to which
//! `persistentVolumeClaimRetentionPolicy` applies, and releases those that are to be retained.

use lws_api::names::CLAIMS_FINALIZER;
use lws_model::{Kind, Lws, Meta, Uid, VolumeClaim};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::ownership::group_name;
use lws_plan::{Intent, OnError, Reason, Step};
use serde_json::json;

/// Returns whether deleting the LeaderWorkerSet also deletes `claim`, because the set or one of its
/// StatefulSets controls the claim.
// Test: `claim_without_an_owner_is_not_deleted_with_the_lws`.
pub fn is_deleted_with(lws: &Lws, claim: &VolumeClaim) -> bool {
    claim.meta.controller_ref.is_some() && group_of(lws, &lws.meta.uid, claim).is_some()
}

/// Returns the index of the group that `claim` belongs to, or `None` if `lws` does not manage the
/// claim. `policy_owner` is the UID of the LeaderWorkerSet or DisaggregatedSet whose deletion
/// triggers `whenDeleted`.
// Test: `adopts_and_deletes_only_claims_that_this_lws_used`.
pub fn group_of(lws: &Lws, policy_owner: &Uid, claim: &VolumeClaim) -> Option<u32> {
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
    if !is_owned || claim.meta.is_terminating() {
        return None;
    }
    Some(group)
}

/// Returns the step that removes the controller reference of `claim`.
pub fn remove_owner(claim: &VolumeClaim) -> Step {
    let patch = MetadataPatch::OwnerReferences(claim.other_owners.unpack());
    let intent = Intent::patch_unchanged(Kind::PersistentVolumeClaim, &claim.meta, patch.body());
    Step::new(Reason::ClaimDiffers, intent)
}

/// Returns the writes that end the wait of a `set` with the [`CLAIMS_FINALIZER`]. `retained` are
/// the claims whose `whenDeleted` is `Retain`.
///
/// The finalizer is removed once the set owns none of them. Until the set is deleted, the usual
/// reconcile of its claims removes the owner references.
// Test: `deletion_right_after_a_change_to_retain`.
pub fn finalize<'a>(
    kind: Kind,
    set: &Meta,
    retained: impl Iterator<Item = &'a VolumeClaim>,
) -> Vec<Step> {
    if !set.has_finalizer(CLAIMS_FINALIZER) {
        return Vec::new();
    }
    let owned = Vec::from_iter(
        retained.filter(|it| it.meta.is_controlled_by(&set.uid) && !it.meta.is_terminating()),
    );
    if !owned.is_empty() {
        let released = owned.into_iter().filter(|_| set.is_terminating());
        return released
            .map(|it| remove_owner(it).on_error(OnError::Continue))
            .collect();
    }
    let others = Vec::from_iter(set.finalizers.iter().filter(|it| *it != CLAIMS_FINALIZER));
    let intent = Intent::patch_unchanged(kind, set, json!({"metadata": {"finalizers": others}}));
    vec![Step::new(Reason::ClaimDiffers, intent)]
}
