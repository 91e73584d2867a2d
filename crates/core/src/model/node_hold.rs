//! Decides whether `capacityPolicy.holdNodesSeconds` can apply to a LeaderWorkerSet.

use std::time::Duration;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::template::PodTemplate;
use serde_json::Value;

use super::Lws;

/// The label with which Kueue's users, or its defaulting, select a queue.
pub const KUEUE_QUEUE_LABEL: &str = "kueue.x-k8s.io/queue-name";

/// The reason why no node is held for a set: something other than kube-scheduler decides when or
/// where its pods run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HoldExclusion {
    /// Kueue accounts for the capacity, and may admit another workload first.
    #[error("Kueue manages the pods")]
    Kueue,
    /// A nomination is a feature of kube-scheduler.
    #[error("a pod template sets another schedulerName")]
    OtherScheduler,
    /// A nominated pod would reserve its node for as long as the owner of the gate likes.
    #[error("a pod template has schedulingGates")]
    SchedulingGates,
    /// The pods are not scheduled at all.
    #[error("a pod template sets nodeName")]
    FixedNode,
}

impl HoldExclusion {
    /// Finds the exclusion of a set. `is_queued` says whether the set itself has the
    /// [`KUEUE_QUEUE_LABEL`].
    pub fn find(spec: &LeaderWorkerSetSpec, is_queued: bool) -> Option<Self> {
        if is_queued {
            return Some(Self::Kueue);
        }
        let group = &spec.leader_worker_template;
        let leader = Self::of_template(group.leader_template());
        if spec.size() <= 1 {
            return leader;
        }
        leader.or(Self::of_template(&group.worker_template))
    }

    fn of_template(template: &PodTemplate) -> Option<Self> {
        let [scheduler, node] = ["schedulerName", "nodeName"].map(|name| template.spec_field(name));
        let [scheduler, node] = [&scheduler, &node].map(|it| it.as_ref().and_then(Value::as_str));
        let gates = template.spec_field("schedulingGates");
        if template.labels().contains_key(KUEUE_QUEUE_LABEL) {
            Some(Self::Kueue)
        } else if !matches!(scheduler, None | Some("" | "default-scheduler")) {
            Some(Self::OtherScheduler)
        } else if gates.is_some_and(|gates| gates.get(0).is_some()) {
            Some(Self::SchedulingGates)
        } else if node.is_some_and(|node| !node.is_empty()) {
            Some(Self::FixedNode)
        } else {
            None
        }
    }
}

/// Returns `holdNodesSeconds`, unless it is unset or excluded, or the set is being deleted.
pub fn hold_period(lws: &Lws) -> Option<Duration> {
    let period = lws.spec.hold_nodes()?;
    let is_queued = lws.meta.labels.get(KUEUE_QUEUE_LABEL).is_some();
    if lws.meta.is_terminating() || HoldExclusion::find(&lws.spec, is_queued).is_some() {
        return None;
    }
    Some(period)
}
