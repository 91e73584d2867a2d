//! Deletes the claims that a set with `whenDeleted: Delete` had not adopted when it was deleted.
//!
//! The garbage collector deletes only the adopted claims together with the set. The StatefulSets
//! can still create others: a worker StatefulSet stays until its leader has stopped, and meanwhile
//! creates the claims of its pending pods again.
// Tests: `deletion_of_a_set_with_pending_workers_leaves_no_claim`,
// `deletion_of_a_set_that_is_being_created_leaves_no_claim`.

use std::sync::Arc;

use lws_cache::Cache;
use lws_model::{Kind, ObjectKey, Target, VolumeClaim};
use lws_plan::events::Reference;
use lws_plan::{Intent, OnError, Plan, Reason, Requirement, Step};

/// The claims that no set has adopted, and that no StatefulSet can create again.
#[derive(Clone, Debug, PartialEq)]
pub struct LeftoverClaims {
    set: ObjectKey,
    claims: Vec<Arc<VolumeClaim>>,
}

impl LeftoverClaims {
    /// Returns `None` unless the LeaderWorkerSet `set` is gone, and has left such claims.
    pub fn observe(set: &ObjectKey, cache: &Cache) -> Option<Self> {
        if cache.lws(set).is_some()
            || cache.stateful_sets_of(set).next().is_some()
            || cache.capabilities().disabled.claim_deletion
        {
            return None;
        }
        let claims = cache
            .claims_of(set)
            .filter(|claim| cache.is_new_claim(claim));
        let claims = Vec::from_iter(claims.cloned());
        let set = set.clone();
        (!claims.is_empty()).then_some(Self { set, claims })
    }

    /// Plans the deletion of the claims.
    pub fn plan(&self) -> Plan {
        // The cache may lack a new set of the same name, which would adopt the claims.
        let set = Target::new(Kind::LeaderWorkerSet, self.set.clone());
        let check = Step::new(Reason::OwnerCheck, Intent::verify(set, Requirement::Absent));
        let deletions = self.claims.iter().map(|claim| {
            let kind = Kind::PersistentVolumeClaim;
            let cause = "its set was deleted and whenDeleted is Delete";
            Step::new(
                Reason::ClaimLeftOver,
                Intent::delete_unchanged(kind, &claim.meta),
            )
            .report_deletion(Reference::of(kind, &claim.meta), "ClaimDeleted", cause)
            .on_error(OnError::Continue)
        });
        Plan {
            steps: std::iter::once(check).chain(deletions).collect(),
            ..Plan::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{CacheExt, leader_claim, leader_sts, lws};
    use lws_model::Lws;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_new_ownerless_claim_of_a_set_that_is_gone_is_deleted() {
        let creator = json!({"managedFields": [{"manager": "kube-controller-manager"}]});
        let claim = || leader_claim("demo").metadata(creator.clone());
        let owned = claim().controlled_by("StatefulSet", "db", "db-uid");
        let policy = json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}});
        let set = lws("demo").spec(json!({"leaderWorkerTemplate": policy}));
        let set = set.build();
        for (case, claim, is_deleted) in [
            ("left over", claim(), true),
            ("restored", leader_claim("demo"), false),
            ("has an owner", owned, false),
            ("set exists", claim(), false),
            ("StatefulSet exists", claim(), false),
        ] {
            let mut cache = Cache::default();
            cache.put(set.clone());
            cache.put(claim);
            if case != "set exists" {
                cache.relist::<Lws>([]);
            }
            if case == "StatefulSet exists" {
                cache.put(leader_sts("demo"));
            }
            let steps = LeftoverClaims::observe(set.key(), &cache).map(|it| it.plan().steps);
            let reasons = Vec::from_iter(steps.iter().flatten().map(|step| step.reason));
            let deletion = [Reason::OwnerCheck, Reason::ClaimLeftOver];
            assert_eq!(
                reasons,
                if is_deleted { &deletion[..] } else { &[] },
                "{case}"
            );
        }
    }
}
