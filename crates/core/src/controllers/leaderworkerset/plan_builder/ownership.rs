//! The first steps of a reconcile: making sure that children are deleted only by their owner.

use serde_json::{Map, Value, json};

use super::Pass;
use crate::controllers::leaderworkerset::leader_workload::Found;
use crate::controllers::leaderworkerset::{adoption, claims};
use crate::model::{Kind, Lws, Pairs, StatefulSet};
use crate::plan::events::{Action, Notice};
use crate::plan::ownership::{check_owner, is_worker_set};
use crate::plan::{IfFailed, Intent, Step, Why};
use crate::resources::claims::retain_always;

impl Pass<'_> {
    /// Repairs worker StatefulSets, enforces claim retention, and adopts or deletes orphans.
    pub(in crate::controllers::leaderworkerset) fn reconcile_ownership(&mut self) {
        if matches!(self.workload, Found::Foreign) {
            return;
        }
        let (snapshot, lws) = (self.snapshot, self.lws);
        let steps: Vec<Step> = snapshot
            .stateful_sets
            .values()
            .filter_map(|set| repair_worker_set(lws, set))
            .chain(claims::plan(snapshot))
            .chain(adoption::plan(snapshot))
            .collect();
        // A StatefulSet that is created for an already deleted LWS would leave new claims behind.
        let creates_claims = matches!(self.workload, Found::Nothing)
            && !lws.spec.leader_worker_template.claim_templates().is_empty();
        if creates_claims || !steps.is_empty() {
            self.push(check_owner(Kind::LeaderWorkerSet, &lws.meta));
        }
        for step in steps {
            let target = step.intent.target();
            let message = format!(
                "Failed to reconcile {} {}",
                target.kind.name(),
                target.key.name
            );
            self.push(step.or_else(Notice::warning(
                lws,
                "FailedUpdate",
                Action::Update,
                message,
            )));
        }
    }
}

/// Removes the retention policy and tool metadata that an earlier controller copied from the LWS.
/// The pod template is unchanged, so no pod restarts.
fn repair_worker_set(lws: &Lws, set: &StatefulSet) -> Option<Step> {
    let removals = |of_set: &Pairs| -> Map<String, Value> {
        let copied = set.tool_keys.iter().filter(|key| of_set.get(key).is_some());
        copied.map(|key| (key.to_string(), Value::Null)).collect()
    };
    let (labels, annotations) = (removals(&lws.meta.labels), removals(&lws.meta.annotations));
    if labels.is_empty() && annotations.is_empty() && !set.deletes_claims {
        return None;
    }
    let is_ours = match &set.meta.owner {
        Some(owner) => owner.kind == Kind::Pod.name() && !set.meta.is_terminating(),
        None => set.meta.is_adoptable(),
    };
    if !is_ours || !is_worker_set(set, lws.key()) {
        return None;
    }
    let body = json!({
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {"persistentVolumeClaimRetentionPolicy": retain_always()},
    });
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &set.meta, body);
    // No group may be replaced while that would delete its claims.
    let if_failed = if set.deletes_claims {
        IfFailed::Report
    } else {
        IfFailed::Continue
    };
    Some(Step::new(Why::WorkerSetDiffers, intent).if_failed(if_failed))
}
