//! Corrects the ownership of the children of a LeaderWorkerSet (LWS). This runs first in a
//! reconcile, so that replacing a group deletes no PersistentVolumeClaim (claim) by accident.

use serde_json::{Map, Value, json};

use super::PlanBuilder;
use crate::controllers::leaderworkerset::leader_workload::WorkloadOwnership;
use crate::controllers::leaderworkerset::{adoption, claims};
use crate::model::{CompactMap, Kind, Lws, StatefulSet};
use crate::plan::ownership::is_worker_sts;
use crate::plan::{Intent, OnError, Reason, Step};
use crate::resources::claims::retain_always;

impl PlanBuilder<'_> {
    /// Repairs worker StatefulSets, enforces claim retention, and adopts or deletes orphans.
    pub(in crate::controllers::leaderworkerset) fn reconcile_ownership(&mut self) {
        if matches!(self.workload, WorkloadOwnership::Foreign) {
            return;
        }
        let (snapshot, lws) = (self.snapshot, self.lws);
        // A leader workload that is created for an already deleted LWS is garbage collected. It
        // would take the leaders that it adopted with it, and leave new claims behind.
        let has_claims = !lws.spec.leader_worker_template.claim_templates().is_empty();
        let is_creation_risky = matches!(self.workload, WorkloadOwnership::Missing)
            && (has_claims || !snapshot.leaders.is_empty());
        if is_creation_risky {
            self.require_current_spec();
        }
        let corrections = snapshot
            .stateful_sets
            .values()
            .filter_map(|sts| repair_worker_sts(lws, sts))
            .chain(claims::plan(snapshot))
            .chain(adoption::plan(snapshot));
        for correction in corrections {
            self.require_current_spec();
            self.push(correction.warn_on_failure(lws));
        }
    }
}

/// Removes what the upstream controller (kubernetes-sigs/lws) copied from the LWS: the claim
/// retention policy, and the labels and annotations by which deployment tools such as Argo CD track
/// their objects. The pod template is unchanged, so no pod restarts.
fn repair_worker_sts(lws: &Lws, sts: &StatefulSet) -> Option<Step> {
    let removals = |lws_metadata: &CompactMap| -> Map<String, Value> {
        let copied = sts
            .tool_keys
            .iter()
            .filter(|key| lws_metadata.get(key).is_some());
        copied.map(|key| (key.to_string(), Value::Null)).collect()
    };
    let (labels, annotations) = (removals(&lws.meta.labels), removals(&lws.meta.annotations));
    if labels.is_empty() && annotations.is_empty() && !sts.deletes_claims {
        return None;
    }
    let is_owned = match &sts.meta.controller_ref {
        Some(owner) => owner.kind == Kind::Pod.name() && !sts.meta.is_terminating(),
        None => sts.meta.is_adoptable(),
    };
    if !is_owned || !is_worker_sts(sts, lws.key()) {
        return None;
    }
    let body = json!({
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {"persistentVolumeClaimRetentionPolicy": retain_always()},
    });
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &sts.meta, body);
    // Until this patch succeeds, replacing the group would delete its claims.
    let on_error = if sts.deletes_claims {
        OnError::SkipToStatus
    } else {
        OnError::Continue
    };
    Some(Step::new(Reason::WorkerStsDiffers, intent).on_error(on_error))
}
