//! The scheduler's preemption, on nodes whose capacity is a number of pods.
//!
//! It deletes its victims without the Eviction API, so no webhook takes part. Only pods that spell
//! out `preemptionPolicy: PreemptLowerPriority` preempt others.

use serde_json::{Value, json};

use super::eviction::{budgets_of, disrupt, disruptions_allowed};
use super::placement;
use super::scheduler::{self, is_live, node_name, nominated_node, priority};
use crate::apiserver::{Key, Kind, Store, is_terminating};

/// The client that deletes a victim which no PodDisruptionBudget protects.
pub const PREEMPTION: &str = "preemption";
/// The client that deletes a victim despite its budget, because there is no other.
const LAST_RESORT: &str = "last-resort-preemption";

/// The deletion of one pod for another.
#[derive(Clone, Debug)]
pub struct Preemption {
    preemptor: Key,
    victim: Key,
    node: String,
    violates_budget: bool,
}

/// Returns the possible preemptions. The scheduler prefers victims whose PodDisruptionBudgets allow
/// a disruption, and among those the lowest priority. Any of the equally good victims may be
/// chosen.
pub fn next(store: &Store) -> Vec<Preemption> {
    let mut preemptions = Vec::new();
    for (key, pod) in store.list(Kind::Pod) {
        if !needs_victim(store, key, pod) {
            continue;
        }
        let mut candidates = Vec::new();
        for (victim_key, victim) in store.list(Kind::Pod) {
            let Some(node) = node_name(victim) else {
                continue;
            };
            if priority(victim) >= priority(pod)
                || !is_live(victim)
                || is_terminating(victim)
                || !placement::fits(store, key, node)
            {
                continue;
            }
            // Unlike the Eviction API, the scheduler also charges a budget for an unready pod.
            let violates_budget = budgets_of(store, victim)
                .iter()
                .any(|budget| disruptions_allowed(store, budget) == 0);
            let preemption = Preemption {
                preemptor: key.clone(),
                victim: victim_key.clone(),
                node: node.to_owned(),
                violates_budget,
            };
            candidates.push(((violates_budget, priority(victim)), preemption));
        }
        let lowest = candidates.iter().map(|(cost, _)| *cost).min();
        candidates.retain(|(cost, _)| Some(*cost) == lowest);
        preemptions.extend(candidates.into_iter().map(|(_, preemption)| preemption));
    }
    preemptions
}

/// Returns whether a pod may preempt, fits nowhere and is not waiting for an earlier victim.
fn needs_victim(store: &Store, key: &Key, pod: &Value) -> bool {
    pod["spec"]["preemptionPolicy"] == "PreemptLowerPriority"
        && scheduler::is_unschedulable(pod)
        && nominated_node(pod).is_none()
        && !scheduler::has_capacity_for(store, key, pod)
}

impl Preemption {
    /// Deletes the victim, and nominates the preemptor to its node.
    pub fn perform(&self, store: &mut Store) {
        let by = if self.violates_budget {
            LAST_RESORT
        } else {
            PREEMPTION
        };
        disrupt(store, by, &self.victim, "PreemptionByScheduler");
        let nomination = json!({"status": {"nominatedNodeName": self.node}});
        store
            .patch_status("scheduler", &self.preemptor, &nomination)
            .expect("the preemptor exists");
    }
}
