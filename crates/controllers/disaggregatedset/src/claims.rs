//! Enforces the retention policy for PersistentVolumeClaims that outlive their LeaderWorkerSet.
//!
//! In a role's policy, `whenDeleted` refers to the deletion of the DisaggregatedSet, and
//! `whenScaled` includes the removal of a slice. The LeaderWorkerSet controller therefore makes the
//! DisaggregatedSet the owner of a child's claims. It also labels them, so that this module finds
//! them after the child is deleted.
//!
//! Under `whenDeleted: Delete`, two revisions keep their claims: the target, and for a rollback the
//! latest other revision that has served. If both rules are `Delete`, the claims of the second go
//! when the rollout ends.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::{annotation, ds_label, label};
use lws_cache::Cache;
use lws_model::{Ds, Kind, RetentionPolicy, VolumeClaim, state};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::{Intent, OnError, Purpose, Reason, Step};
use lws_policies::claim_retention::{self, is_deleted_with};

use super::children::{DsChild, DsChildren};

/// The PersistentVolumeClaims of a DisaggregatedSet, as seen in the cache.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsClaims {
    /// Claims whose LeaderWorkerSet no longer exists.
    retained: Vec<Arc<VolumeClaim>>,
    /// Children that still own a claim, directly or through a StatefulSet.
    owners: BTreeSet<Arc<str>>,
    /// The claims that the set owns although their role's `whenDeleted` is `Retain`.
    wrongly_owned: Vec<Arc<VolumeClaim>>,
    /// The claims that the set owns under `whenDeleted: Delete`, which an update can delete.
    replaceable: Vec<Arc<VolumeClaim>>,
    /// Whether any claim is labeled with the set's name.
    has_claims: bool,
}

impl DsClaims {
    pub(super) fn observe(ds: &Ds, children: &DsChildren, cache: &Cache) -> Self {
        // Select only claims whose LeaderWorkerSet is gone, because the LeaderWorkerSet controller
        // handles the others. Anyone can set a label, so the claim's name must also match a claim
        // template.
        // Tests: `claim_is_left_to_its_child_while_the_child_exists`,
        // `retained_claim_is_deleted_or_orphaned_according_to_the_policy_of_its_role`.
        let retained = cache.disaggregated_claims(ds.key()).filter(|claim| {
            let child = claim.meta.lws_key();
            !claim.meta.is_terminating()
                && claim.origin().is_some()
                && child.is_some_and(|key| cache.lws(&key).is_none())
        });
        let owners = children.list.iter().filter(|child| {
            cache
                .claims_of(child.lws.key())
                .any(|claim| is_deleted_with(&child.lws, claim))
        });
        let retained: Vec<_> = retained.cloned().collect();
        let is_owned = |claim: &&Arc<VolumeClaim>| claim.meta.is_controlled_by(&ds.meta.uid);
        let wrongly_owned = cache
            .disaggregated_claims(ds.key())
            .filter(is_owned)
            .filter(|claim| {
                RetentionPolicy::for_role(ds, claim.meta.label(ds_label::ROLE))
                    .is_some_and(|it| !it.when_deleted)
            });
        let replaceable = cache
            .disaggregated_claims(ds.key())
            .filter(is_owned)
            .filter(|claim| {
                let policy = RetentionPolicy::for_role(ds, claim.meta.label(ds_label::ROLE));
                policy.is_some_and(|it| it.when_deleted)
                    && !cache.capabilities().disabled.claim_deletion
                    && claim.origin().is_some()
                    && !claim.meta.is_terminating()
            });
        Self {
            wrongly_owned: wrongly_owned.cloned().collect(),
            owners: owners.map(|child| child.name().clone()).collect(),
            replaceable: replaceable.cloned().collect(),
            has_claims: cache.disaggregated_claims(ds.key()).next().is_some(),
            retained,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_claims
    }

    /// Returns the claims to delete with an old `child` when its rollout ends. There are none
    /// unless both rules are `Delete`, in the child and in the spec.
    // Test: `finished_rollout_deletes_only_claims_that_every_rule_gives_up`.
    pub(super) fn after_rollout(&self, ds: &Ds, child: &DsChild) -> Vec<&VolumeClaim> {
        let deletes = |policy: RetentionPolicy| policy.when_deleted && policy.when_scaled;
        if !RetentionPolicy::for_role(ds, child.role()).is_some_and(deletes)
            || !deletes(RetentionPolicy::new(&child.lws.spec))
        {
            return Vec::new();
        }
        let claims = self.replaceable.iter().map(Arc::as_ref);
        Vec::from_iter(
            claims
                .filter(|it| it.meta.label(label::NAME) == &**child.name() && is_annotated(ds, it)),
        )
    }

    /// Returns the claims of the revisions that have no groups, other than the `target` and the
    /// latest other revision that has served. Returns none while that revision is unknown.
    // Test: `only_the_target_and_the_latest_other_revision_that_served_keep_their_claims`.
    fn obsolete(&self, ds: &Ds, children: &DsChildren, target: &str) -> Vec<&VolumeClaim> {
        let mut served = ds.status.record.served_revisions.iter();
        let Some(previous) = served.find(|it| *it != target) else {
            return Vec::new();
        };
        let with_groups = children
            .list
            .iter()
            .filter(|it| it.replicas() > 0 || it.lws.status.replicas > 0);
        let mut kept = BTreeSet::from_iter(with_groups.map(DsChild::revision));
        kept.extend([target, previous, ""]);
        let claims = self.replaceable.iter().map(Arc::as_ref);
        Vec::from_iter(claims.filter(|it| !kept.contains(it.meta.label(ds_label::REVISION))))
    }

    /// Counts the obsolete claims in the role and slice of `child` that stay, because they lack the
    /// annotation `delete-when-replaced`.
    pub(super) fn count_left(
        &self,
        ds: &Ds,
        children: &DsChildren,
        target: &str,
        child: &DsChild,
    ) -> usize {
        let obsolete = self.obsolete(ds, children, target);
        let left = obsolete.into_iter().filter(|it| {
            !is_annotated(ds, it)
                && it.meta.label(ds_label::ROLE) == child.role()
                && it.meta.label(ds_label::SLICE).parse() == Ok(child.slice)
        });
        left.count()
    }

    /// Returns the writes that lead to the removal of the finalizer that protects retained claims.
    pub(super) fn finalize(&self, ds: &Ds) -> Vec<Step> {
        let claims = self.wrongly_owned.iter().map(Arc::as_ref);
        claim_retention::finalize(Kind::DisaggregatedSet, &ds.meta, claims)
    }

    /// Returns whether deleting `child` would make the garbage collector delete a claim. That can
    /// happen after an upgrade or an adoption, until the LeaderWorkerSet controller has changed the
    /// claim's owner.
    // Test: `child_is_not_deleted_while_it_owns_a_claim`.
    pub(super) fn block_deletion(&self, child: &DsChild) -> bool {
        self.owners.contains(child.name())
    }

    /// Returns the deletions of obsolete claims, and the changes that make the other retained
    /// claims match the policy of their role.
    pub(super) fn writes(
        &self,
        ds: &Ds,
        children: &DsChildren,
        target: &str,
    ) -> Vec<RetainedClaimWrite<'_>> {
        let mut obsolete = self.obsolete(ds, children, target);
        obsolete.retain(|claim| is_annotated(ds, claim));
        if obsolete.is_empty() {
            return Vec::from_iter(self.retained.iter().filter_map(|claim| assess(ds, claim)));
        }
        Vec::from_iter(obsolete.into_iter().map(RetainedClaimWrite::DeleteObsolete))
    }
}

/// Returns false if the user has removed the annotation `delete-when-replaced` to keep `claim`.
fn is_annotated(ds: &Ds, claim: &VolumeClaim) -> bool {
    state::is_deleted_when_replaced(&claim.meta, &ds.meta)
}

/// A change to a PersistentVolumeClaim that no group uses.
pub(super) enum RetainedClaimWrite<'a> {
    /// Deletes the claim, because its revision is not one of the two that keep their claims.
    DeleteObsolete(&'a VolumeClaim),
    /// Deletes the claim, because its slice was removed and the policy is `whenScaled: Delete`.
    Delete(&'a VolumeClaim),
    /// Removes the claim's owner reference, because the policy is now `whenDeleted: Retain`.
    RemoveOwner(&'a VolumeClaim),
    /// Removes the claim's `delete-when-scaled` annotation, because the policy is now
    /// `whenScaled: Retain`.
    KeepWhenScaled(&'a VolumeClaim),
}

fn assess<'a>(ds: &Ds, claim: &'a VolumeClaim) -> Option<RetainedClaimWrite<'a>> {
    let meta = &claim.meta;
    let policy = RetentionPolicy::for_role(ds, meta.label(ds_label::ROLE))?;
    let slice: i32 = meta.label(ds_label::SLICE).parse().ok()?;
    let is_owned = meta.is_controlled_by(&ds.meta.uid);
    // Skip a claim that another object controls, because that owner decides when to delete it.
    // Test: `retained_claim_is_deleted_or_orphaned_according_to_the_policy_of_its_role`.
    if meta.controller_ref.is_some() && !is_owned {
        return None;
    }
    let deletes_when_scaled = state::is_deleted_when_scaled(meta, &ds.meta);
    if deletes_when_scaled && policy.when_scaled && slice >= ds.spec.slices() {
        Some(RetainedClaimWrite::Delete(claim))
    } else if is_owned && !policy.when_deleted {
        Some(RetainedClaimWrite::RemoveOwner(claim))
    } else if deletes_when_scaled && !policy.when_scaled {
        Some(RetainedClaimWrite::KeepWhenScaled(claim))
    } else {
        None
    }
}

impl RetainedClaimWrite<'_> {
    /// Builds the API write for this change. If the write fails, the reconcile continues.
    pub fn step(self, ds: &Ds) -> Step {
        let kind = Kind::PersistentVolumeClaim;
        let patch = |claim: &VolumeClaim, patch: MetadataPatch| {
            let intent = Intent::patch_unchanged(kind, &claim.meta, patch.body());
            Step::new(Reason::ClaimDiffers, intent).purpose(Purpose::DsUpdate)
        };
        let step = match self {
            Self::DeleteObsolete(claim) => {
                let cause = "neither the rollout nor a rollback needs its revision, and whenDeleted is Delete";
                delete(ds, claim, Reason::ClaimReplaced, cause)
            }
            Self::Delete(claim) => {
                let cause = "its slice was removed and whenScaled is Delete";
                delete(ds, claim, Reason::ClaimScaledDown, cause)
            }
            Self::RemoveOwner(claim) => {
                claim_retention::remove_owner(claim).purpose(Purpose::DsUpdate)
            }
            Self::KeepWhenScaled(claim) => patch(
                claim,
                MetadataPatch::annotation(annotation::DELETE_WHEN_SCALED, None),
            ),
        };
        step.on_error(OnError::Continue)
    }
}

/// Builds the deletion of a claim. The event gives the `cause`.
pub(super) fn delete(ds: &Ds, claim: &VolumeClaim, reason: Reason, cause: &str) -> Step {
    let intent = Intent::delete_unchanged(Kind::PersistentVolumeClaim, &claim.meta);
    Step::new(reason, intent).report_deletion(ds, "ClaimDeleted", cause)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use lws_fixtures::{CacheExt, leader_claim, owner};
    use serde_json::json;

    use super::*;
    use crate::tests::fixture::{built_child, nginx};
    use crate::{observe, plan};

    #[test]
    fn child_is_not_deleted_while_it_owns_a_claim() {
        let ds = nginx(json!({}), json!({}));
        let child = built_child(&ds, 1, "old", "decode");
        let name = &**child.name();
        for (kind, uid, is_deleted) in [
            ("LeaderWorkerSet", child.lws.meta.uid.as_str(), false),
            ("StatefulSet", "leaders", false),
            ("DisaggregatedSet", ds.meta.uid.as_str(), true),
        ] {
            let claim = leader_claim(name).controlled_by(kind, name, uid);
            let mut cache = Cache::default();
            cache.put(ds.clone());
            cache.put(&child.lws);
            let triggers = cache.put(claim);
            assert!(triggers.ds.contains(ds.key()));
            let plan = plan(&observe(ds.key(), &cache).unwrap(), Timestamp::UNIX_EPOCH).plan;
            let deletes = plan
                .steps
                .iter()
                .any(|step| step.reason == Reason::SliceRemoved);
            assert_eq!(deletes, is_deleted, "{kind}");
        }
    }

    #[test]
    fn claim_is_left_to_its_child_while_the_child_exists() {
        let ds = nginx(json!({}), json!({}));
        let child = built_child(&ds, 0, "old", "decode");
        let (name, ds_name) = (&**child.name(), &*ds.key().name);
        let claim = leader_claim(name)
            .label(ds_label::NAME, ds_name)
            .label(ds_label::ROLE, "decode")
            .label(ds_label::SLICE, 0)
            .controlled_by("DisaggregatedSet", ds_name, ds.meta.uid.as_str());
        let mut cache = Cache::default();
        cache.put(ds.clone());
        cache.put(claim);
        let reasons = |cache: &Cache| {
            let plan = plan(&observe(ds.key(), cache).unwrap(), Timestamp::UNIX_EPOCH).plan;
            Vec::from_iter(plan.steps.iter().map(|step| step.reason))
        };
        assert_eq!(
            reasons(&cache)[..2],
            [Reason::OwnerCheck, Reason::ClaimDiffers]
        );
        cache.put(&child.lws);
        assert!(
            observe(ds.key(), &cache)
                .unwrap()
                .claims
                .writes(&ds, &DsChildren::default(), "")
                .is_empty()
        );
    }

    #[test]
    fn retained_claim_is_deleted_or_orphaned_according_to_the_policy_of_its_role() {
        let (deleted, orphaned) = (Some(Reason::ClaimScaledDown), Some(Reason::ClaimDiffers));
        let uid = "nginx-disagg-uid";
        let owner = |uid| owner("DisaggregatedSet", "nginx-disagg", uid);
        // Without a patch, the DisaggregatedSet owns and has annotated the claim. Slice 1 is
        // removed.
        for (when_deleted, when_scaled, slice, patch, expected) in [
            ("Delete", "Delete", "1", json!({}), deleted),
            (
                "Delete",
                "Delete",
                "1",
                json!({"ownerReferences": null}),
                deleted,
            ),
            ("Delete", "Delete", "0", json!({}), None),
            ("Delete", "Delete", "1", json!({"annotations": null}), None),
            (
                "Delete",
                "Delete",
                "1",
                json!({"ownerReferences": owner("other")}),
                None,
            ),
            ("Delete", "Delete", "1", json!({"name": "unrelated"}), None),
            (
                "Delete",
                "Delete",
                "1",
                json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}),
                None,
            ),
            ("Delete", "Retain", "1", json!({}), orphaned),
            ("Delete", "Retain", "1", json!({"annotations": null}), None),
            ("Retain", "Delete", "0", json!({}), orphaned),
            (
                "Retain",
                "Delete",
                "0",
                json!({"ownerReferences": null}),
                None,
            ),
        ] {
            let policy = json!({"whenDeleted": when_deleted, "whenScaled": when_scaled});
            let template = json!({"persistentVolumeClaimRetentionPolicy": policy});
            let ds = nginx(json!({}), json!({"leaderWorkerTemplate": template}));
            let claim = leader_claim("child")
                .owners(owner(uid))
                .label(ds_label::NAME, "nginx-disagg")
                .label(ds_label::ROLE, "decode")
                .label(ds_label::SLICE, slice)
                .annotation(annotation::DELETE_WHEN_SCALED, uid);
            let mut cache = Cache::default();
            cache.put(claim.metadata(patch.clone()));
            let claims = DsClaims::observe(&ds, &DsChildren::default(), &cache);
            assert_eq!(
                claims
                    .writes(&ds, &DsChildren::default(), "")
                    .pop()
                    .map(|write| write.step(&ds).reason),
                expected,
                "{policy} {slice} {patch}"
            );
        }
    }
}
