//! Finds the pods that are [stuck](Cache::stuck_at) terminating, and reports them in `PodsStuck`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::{Lws, ObjectKey, Pod, Timers};
use lws_plan::events::{Action, Event};
use lws_status::conditions::{ConditionDetail, PODS_STUCK, REPLACEMENT_BLOCKED};

use crate::steps::report_problem;

/// The terminating pods of a LeaderWorkerSet, each with the time from which it counts as stuck.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StuckPods(Vec<TerminatingPod>);

#[derive(Clone, Debug, PartialEq)]
struct TerminatingPod {
    pod: Arc<Pod>,
    stuck_at: Timestamp,
    /// The time from which `PodsStuck` reports the pod, or `None` if it never does.
    reported_at: Option<Timestamp>,
}

impl StuckPods {
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let pods = cache.terminating_pods(lws);
        let mut group_ends: BTreeMap<&str, Option<Timestamp>> = BTreeMap::new();
        for pod in &pods {
            let end = group_ends
                .entry(pod.meta.label(label::GROUP_INDEX))
                .or_default();
            *end = (*end).max(originally_overdue_at(pod));
        }
        let mut entries = Vec::new();
        for pod in &pods {
            let Some(stuck_at) = cache.stuck_at(pod) else {
                continue;
            };
            let reported_at = if cache.lost_node_of(pod).is_some() || pod.awaits_only_dependents() {
                // Do not report a pod on a lost node, which `NodeLost` covers, or a leader that
                // only waits for its workers to terminate.
                None
            } else if pod.is_held_by_finalizer() {
                // A queueing system may hold each pod with a finalizer until the whole group has
                // exited. So report the pod only once every pod of its group should have exited.
                group_ends
                    .get(pod.meta.label(label::GROUP_INDEX))
                    .copied()
                    .flatten()
            } else {
                Some(stuck_at)
            };
            entries.push(TerminatingPod {
                pod: pod.clone(),
                stuck_at,
                reported_at,
            });
        }
        Self(entries)
    }

    /// Returns the pods that are stuck terminating at `now`.
    pub fn at(&self, timers: &Timers) -> BTreeSet<&ObjectKey> {
        let stuck = self.0.iter().filter(|it| timers.has_passed(it.stuck_at));
        stuck.map(|it| it.pod.key()).collect()
    }

    /// Sets or removes the `PodsStuck` condition. Returns an event if it is new or changed.
    pub(crate) fn report(
        &self,
        lws: &Lws,
        conditions: &mut Vec<Condition>,
        timers: &Timers,
    ) -> Option<Event> {
        let detail = self.detail(lws, timers);
        report_problem(
            lws,
            PODS_STUCK,
            Action::Update,
            detail,
            conditions,
            timers.now,
        )
    }

    /// Describes one stuck pod for the condition. Prefers a pod whose replacement needs the same
    /// name.
    fn detail(&self, lws: &Lws, timers: &Timers) -> Option<ConditionDetail> {
        let pod = self
            .0
            .iter()
            .filter(|it| timers.has_passed(it.reported_at))
            .map(|it| &it.pod)
            .min_by_key(|pod| !is_name_needed(lws, pod))?;
        if is_name_needed(lws, pod) {
            let message = describe(pod, ", and its replacement needs its name");
            return Some(ConditionDetail::new(REPLACEMENT_BLOCKED, message));
        }
        Some(ConditionDetail::new(PODS_STUCK, describe(pod, "")))
    }
}

/// Returns the time at which a terminating pod is overdue: one minute after its original grace
/// period ends. Once the containers have exited, the API server subtracts the grace period from
/// `deletionTimestamp`, so this adds it back.
fn originally_overdue_at(pod: &Pod) -> Option<Timestamp> {
    if pod.awaits_only_finalizers {
        return pod.overdue_at()?.checked_add(pod.grace_period()).ok();
    }
    pod.overdue_at()
}

fn is_name_needed(lws: &Lws, pod: &Pod) -> bool {
    match pod.meta.group_index() {
        Some(index) if !pod.is_hash() => i64::from(index) < i64::from(lws.spec.replicas()),
        Some(_) | None => false,
    }
}

fn describe(pod: &Pod, cost: &str) -> String {
    let mut problem = format!("Pod {} is stuck terminating", pod.key().name);
    if pod.is_bound() {
        problem = format!("{problem} on node {}", pod.node);
    }
    problem.push_str(cost);
    match pod.foreign_finalizer() {
        Some(finalizer) if pod.has_exited() => {
            format!("{problem}. Check the program that owns its finalizer {finalizer}")
        }
        Some(_) | None => format!(
            "{problem}. Check the pod's events, and reboot the node if a process cannot be killed. \
             Do not force-delete the pod, because it may still hold its GPUs"
        ),
    }
}
