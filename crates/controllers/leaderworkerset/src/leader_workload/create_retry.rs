//! Makes the controllers of Kubernetes retry the creation of rejected pods and ResourceClaims.
//!
//! After a rejection, those controllers back off for up to 1000 seconds, even if quota becomes
//! free. Any change to their StatefulSet, ReplicaSet or pod ends the backoff, so lws updates an
//! annotation on it.
//!
//! Kubernetes can charge a pod to a quota twice, until it recounts the usage within 5 minutes. If
//! the quota fits exactly, the last group waits for that recount.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::record::WriteFailure;
use lws_model::state::{self, Annotation};
use lws_model::{Kind, Meta, Pod, StatefulSet, Target};
use lws_plan::batch::BATCH_SIZE;
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::{Intent, OnError, Plan, Precondition, Reason, Step};
use serde_json::Value;

use crate::snapshot::LwsSnapshot;

/// Seconds between retries during a rollout or while a quota is exceeded. The interval is short,
/// because any pod that exits can free quota.
// Test: `surge_group_leaves_the_quota_to_a_crashed_group`.
const SHORT_INTERVAL: u32 = 10;
/// Seconds between retries of a rejection that only the user can resolve.
const INTERVAL: u32 = 60;
/// The retry interval grows with the number of waiting StatefulSets and pods, so that on average at
/// most this many are patched per base interval.
const OBJECTS_PER_INTERVAL: usize = 10;

/// The objects of a LeaderWorkerSet to annotate, so that Kubernetes retries creating their rejected
/// pods or ResourceClaims.
pub(crate) struct CreateRetry<'a> {
    /// The annotation that triggers a retry. Its value is the start of the current interval, so
    /// each object is patched only once per interval.
    stamp: Annotation,
    until_next: Duration,
    lacks_leaders: bool,
    /// The worker StatefulSets that lack a pod, and the pods that lack a ResourceClaim.
    waiting: Vec<(Kind, &'a Meta)>,
    /// The leader StatefulSet and its leaders beyond `replicas`, which lws must delete itself. The
    /// StatefulSet controller does not scale down while it fails to create a leader, although the
    /// missing leader may need their quota.
    // Test: `scaled_down_group_is_deleted_only_while_its_stateful_set_cannot_create_a_leader`.
    pub surplus: Option<(&'a StatefulSet, Vec<&'a Pod>)>,
}

impl<'a> CreateRetry<'a> {
    /// Decides which objects must retry a rejected creation. Returns `None` unless a pod or
    /// ResourceClaim is missing and the status records a rejection.
    pub fn decide(snapshot: &'a LwsSnapshot, now: Timestamp) -> Option<Self> {
        let (lws, shortfall) = (&*snapshot.lws, &snapshot.shortfall);
        if matches!(
            lws.status.record.write_failure,
            None | Some(WriteFailure::Other)
        ) {
            return None;
        }
        let groups = shortfall.incomplete_groups.iter();
        let worker_sets = groups
            .filter(|(leader, _)| snapshot.owns_leader(leader))
            .map(|(_, sts)| (Kind::StatefulSet, &sts.meta));
        let pods = snapshot.blocked_pods.iter().filter(|pod| pod.lacks_claim());
        let waiting = Vec::from_iter(worker_sets.chain(pods.map(|pod| (Kind::Pod, &pod.meta))));
        if waiting.is_empty() && !shortfall.lacks_leaders {
            return None;
        }
        let base = if shortfall.is_rolling || lws.exceeds_quota() {
            SHORT_INTERVAL
        } else {
            INTERVAL
        };
        let factor = waiting.len().div_ceil(OBJECTS_PER_INTERVAL).max(1);
        let interval = i64::from(base.saturating_mul(u32::try_from(factor).ok()?));
        let elapsed = now.as_second().rem_euclid(interval);
        let start = Timestamp::from_second(now.as_second() - elapsed).ok()?;
        Some(Self {
            stamp: state::encode_create_retry(start),
            until_next: Duration::from_secs((interval - elapsed).unsigned_abs()),
            lacks_leaders: shortfall.lacks_leaders,
            waiting,
            surplus: surplus_leaders(snapshot),
        })
    }

    /// If a leader is missing, adds the retry annotation to the desired StatefulSet or Deployment.
    /// A Deployment copies the annotation to its new ReplicaSet.
    pub fn annotate_leader_workload(&self, desired: &mut Value) {
        if self.lacks_leaders {
            json_patch::merge(desired, &self.patch());
        }
    }

    /// Adds the retry annotation to the waiting worker StatefulSets and pods, and schedules the
    /// next retry.
    // Test: `pod_that_lacks_its_claim_is_annotated_once_per_interval`.
    pub fn annotate_dependents(&self, plan: &mut Plan) {
        plan.requeue(self.until_next);
        let waiting = self.waiting.iter();
        let due = waiting.filter(|(_, meta)| !state::is_stored(meta, &self.stamp));
        for (kind, meta) in due.take(BATCH_SIZE) {
            let target = Target::of(*kind, meta);
            let intent = Intent::patch(target, Precondition::same_object(meta), self.patch());
            plan.steps
                .push(Step::new(Reason::CreateRetried, intent).on_error(OnError::Continue));
        }
    }

    fn patch(&self) -> Value {
        MetadataPatch::annotations([self.stamp.clone()]).body()
    }
}

fn surplus_leaders(snapshot: &LwsSnapshot) -> Option<(&StatefulSet, Vec<&Pod>)> {
    let sts = snapshot.leader_sts.as_deref()?;
    if !snapshot.shortfall.lacks_leaders || !sts.meta.is_controlled_by(&snapshot.lws.meta.uid) {
        return None;
    }
    let replicas = u32::try_from(sts.replicas).ok()?;
    let leaders: Vec<&Pod> = snapshot
        .leaders
        .iter()
        .map(|leader| &**leader)
        .filter(|leader| leader.meta.is_controlled_by(&sts.meta.uid))
        .filter(|leader| !leader.meta.is_terminating())
        .filter(|leader| leader.meta.group_index() >= Some(replicas))
        .take(BATCH_SIZE)
        .collect();
    if leaders.is_empty() {
        return None;
    }
    Some((sts, leaders))
}
