//! Voluntary disruptions: `kubectl drain`, the node autoscaler and preemption, with or without a
//! running manager.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::NodeSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Preconditions};
use lws_model::{Meta, ObjectKey};
use lws_policies::disruption::eviction::{
    EvictionDecision, EvictionRequest, decide, is_draining, is_new,
};
use serde::Deserialize;
use serde_json::json;

use super::{Action, Actor, World};
use crate::actors::eviction::{self, Eviction, Reply};
use crate::actors::node_autoscaler::{self, Operation};
use crate::actors::scheduler::{node_name, pods_on};
use crate::actors::{Write, preemption, uid};
use crate::apiserver::{Key, Kind};
use crate::invariants::{Violation, WriteContext};
use crate::mutants::Mutant;

/// The time after which a client repeats a refused eviction.
const RETRY_PERIOD: Duration = Duration::from_secs(5);

/// The state of the clients that drain nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Drains {
    /// The nodes on which `kubectl drain` was started.
    pub nodes: BTreeSet<&'static str>,
    /// Those of them whose drain has neither ended nor been cancelled.
    unfinished: BTreeSet<&'static str>,
    /// The pods that `kubectl drain` has yet to evict, with their nodes. It lists them once, and
    /// evicts them by name.
    pending: BTreeSet<(Key, &'static str)>,
    /// The time from the end of its drain until a node is uncordoned, if it ever is.
    return_delays: BTreeMap<&'static str, Duration>,
    /// The times at which drained nodes are uncordoned.
    returns: BTreeMap<&'static str, Duration>,
    /// The nodes that an upgrade has yet to drain, the next one last.
    queue: Vec<&'static str>,
    /// The number of nodes that the upgrade drains or replaces at once.
    at_once: usize,
    /// The time at which each drain began.
    starts: BTreeMap<&'static str, Duration>,
    /// The time that each finished drain took.
    durations: Vec<Duration>,
    /// The UIDs of the pods whose eviction the autoscaler does not repeat. Karpenter stops after a
    /// 404 or a 409, even if the pod remains.
    finished: BTreeSet<String>,
    /// The time of the next attempt for each pod whose eviction was refused.
    pub retries: BTreeMap<Key, Duration>,
}

impl Drains {
    /// Makes a node schedulable again `delay` after its drain has ended.
    pub fn plan_return(&mut self, node: &'static str, delay: Duration) {
        self.return_delays.insert(node, delay);
    }

    /// Drains the `nodes` in turn. Each returns `boot` after its drain has ended, as a new node
    /// would, unless its return is planned already. Only then does the next drain begin.
    pub fn plan_upgrade(&mut self, nodes: &[&'static str], at_once: usize, boot: Duration) {
        for node in nodes {
            self.return_delays.entry(node).or_insert(boot);
        }
        self.queue = nodes.iter().rev().copied().collect();
        self.at_once = at_once;
    }

    /// Returns the times of the next retries and uncordons.
    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.retries.values().chain(self.returns.values()).copied()
    }
}

impl World {
    /// Returns the nodes for which `kubectl drain` is still running.
    pub fn unfinished_drains(&self) -> &BTreeSet<&'static str> {
        &self.drains.unfinished
    }

    /// Returns the time that the longest drain took, or `None` unless all have ended.
    pub fn longest_drain(&self) -> Option<Duration> {
        let drains = &self.drains;
        let longest = drains.durations.iter().max().copied().unwrap_or_default();
        (drains.queue.is_empty() && drains.unfinished.is_empty()).then_some(longest)
    }

    /// Returns the time that each finished drain took.
    pub fn drain_durations(&self) -> &[Duration] {
        &self.drains.durations
    }

    /// Cordons a node and starts to evict its pods, as `kubectl drain` without a timeout does.
    pub(super) fn start_drain(&mut self, node: &'static str) {
        let cordon = json!({"spec": {"unschedulable": true}});
        self.write("user", Write::Patch(Key::new(Kind::Node, "", node), cordon));
        self.drains.nodes.insert(node);
        self.drains.unfinished.insert(node);
        self.drains.starts.insert(node, self.now);
        let pods = pods_on(&self.store, node).map(|(key, _)| (key.clone(), node));
        self.drains.pending.extend(pods);
        // Invalidate the cached actions, because a node that was cordoned already is not written.
        self.cached_actions.0 = 0;
    }

    /// Interrupts `kubectl drain`, and uncordons the node.
    pub(super) fn cancel_drain(&mut self, node: &'static str) {
        self.drains.unfinished.remove(node);
        self.drains.pending.retain(|(_, other)| *other != node);
        self.uncordon(node);
        self.cached_actions.0 = 0;
    }

    /// Uncordons the nodes that are due, continues an upgrade, and ends the drains of empty nodes.
    pub(super) fn sync_drains(&mut self) -> Result<(), Violation> {
        self.end_drains();
        for (node, due) in self.drains.returns.clone() {
            if due <= self.now {
                self.drains.returns.remove(node);
                self.uncordon(node);
                self.check_commits(&WriteContext::default())?;
            }
        }
        while self.drains.nodes.len() < self.drains.at_once
            && let Some(node) = self.drains.queue.pop()
        {
            self.start_drain(node);
            self.check_commits(&WriteContext::default())?;
            self.end_drains();
        }
        Ok(())
    }

    pub(super) fn end_drains(&mut self) {
        for node in self.drains.unfinished.clone() {
            let is_evicting = self.drains.pending.iter().any(|(_, other)| *other == node);
            if is_evicting || pods_on(&self.store, node).next().is_some() {
                continue;
            }
            self.drains.unfinished.remove(node);
            let duration = self.now - self.drains.starts[node];
            self.drains.durations.push(duration);
            if let Some(delay) = self.drains.return_delays.remove(node) {
                self.drains.returns.insert(node, self.now + delay);
            }
        }
    }

    fn uncordon(&mut self, node: &'static str) {
        self.drains.nodes.remove(node);
        let patch = json!({"spec": {"unschedulable": null}});
        self.write("user", Write::Patch(Key::new(Kind::Node, "", node), patch));
    }

    /// Stops all managers for a while. The pod webhook fails closed, so no pod of a set is created.
    pub(super) fn stop_managers_until(&mut self, until: Duration) {
        for index in 0..self.processes.len() {
            self.stop_process(index);
        }
        self.active_faults.managers_down = until;
        self.active_faults.pods_rejected = self.active_faults.pods_rejected.max(until);
    }

    /// Returns the possible evictions, preemptions and writes of the node autoscaler.
    pub(super) fn disruption_actions(&self) -> Vec<(Action, Actor)> {
        let by_kubectl = self.drains.pending.iter().map(|(pod, _)| {
            Action::RequestEviction(Eviction {
                pod: pod.clone(),
                uid: None,
            })
        });
        let by_autoscaler = node_autoscaler::next(&self.store)
            .into_iter()
            .filter(|operation| match operation {
                Operation::Evict(Eviction { uid: Some(uid), .. }) => {
                    !self.drains.finished.contains(uid)
                }
                Operation::Evict(_) | Operation::Write(_) => true,
            })
            .map(|operation| match operation {
                Operation::Write(write) => Action::Write("node-autoscaler", write),
                Operation::Evict(eviction) => Action::RequestEviction(eviction),
            });
        by_kubectl
            .chain(by_autoscaler)
            .chain(
                preemption::next(&self.store)
                    .into_iter()
                    .map(Action::Preempt),
            )
            .map(|action| (action, Actor::Kubelet))
            .collect()
    }

    /// Sends a client's eviction, and records whether and when the client repeats it.
    pub(super) fn request_eviction(&mut self, request: &Eviction) {
        if self.serve_eviction(request) == Reply::Retry {
            let due = self.now + RETRY_PERIOD;
            self.drains.retries.insert(request.pod.clone(), due);
            return;
        }
        match &request.uid {
            Some(uid) => {
                self.drains.finished.insert(uid.clone());
            }
            None => self.drains.pending.retain(|(pod, _)| *pod != request.pod),
        }
        // Invalidate the cached actions, which may have changed without a write.
        self.cached_actions.0 = 0;
    }

    /// Executes the decision of the eviction webhook, as `lws-webhook` does.
    pub(super) fn serve_eviction(&mut self, request: &Eviction) -> Reply {
        let stored = self.store.get(&request.pod);
        let is_requested = stored.is_some_and(|pod| request.uid.as_deref() == Some(uid(pod)));
        let is_scheduled = stored.is_some_and(|pod| node_name(pod).is_some());
        match self.ask_webhook(request) {
            EvictionDecision::Refuse(_)
                if self
                    .setup
                    .mutation
                    .is(Mutant::EvictsBeforeTheSurgeGroupServes) =>
            {
                eviction::evict(&mut self.store, request)
            }
            EvictionDecision::Wait | EvictionDecision::Refuse(_) => Reply::Retry,
            EvictionDecision::MarkLeader { leader, patch, .. } => {
                // The simulated client also retries after a renewal.
                let key = Key::new(Kind::Pod, &leader.namespace, &leader.name);
                self.write("eviction-webhook", Write::Patch(key, patch));
                Reply::Retry
            }
            // A simulated request has its reads and its delay behind it, and no grace period.
            EvictionDecision::ReadLabels
            | EvictionDecision::ReadNode { .. }
            | EvictionDecision::Delay
            | EvictionDecision::DeleteWorker(_) => unreachable!(),
            EvictionDecision::Conflict if is_requested => Reply::Retry,
            EvictionDecision::Replaced { is_bound: false } if is_scheduled => Reply::Retry,
            EvictionDecision::Uncached if self.is_new_pod(&request.pod) => Reply::Retry,
            EvictionDecision::Allow | EvictionDecision::Uncached => {
                eviction::evict(&mut self.store, request)
            }
            EvictionDecision::Conflict
            | EvictionDecision::Replaced { .. }
            | EvictionDecision::Exited => Reply::Done,
            EvictionDecision::EvictLeader { leader, uid, .. } => {
                if !self.setup.mutation.is(Mutant::NeverEvictsLeaders) {
                    self.serve_eviction(&Eviction {
                        pod: Key::new(Kind::Pod, &leader.namespace, &leader.name),
                        uid: Some(uid.as_str().to_owned()),
                    });
                }
                Reply::Retry
            }
        }
    }

    fn is_new_pod(&self, key: &Key) -> bool {
        self.store
            .get(key)
            .and_then(|pod| ObjectMeta::deserialize(&pod["metadata"]).ok())
            .is_some_and(|meta| is_new(&Meta::filtered(&meta), self.manager_clock()))
    }

    /// Asks a manager, whose cache may be stale. The webhook fails open if none is ready.
    fn ask_webhook(&self, eviction: &Eviction) -> EvictionDecision {
        let mut managers = self.processes.iter().flatten();
        let Some(manager) = managers.find(|manager| manager.is_synced()) else {
            return EvictionDecision::Allow;
        };
        let (cache, now) = (manager.runtime.cache(), self.manager_clock());
        let stored = self.store.get(&eviction.pod);
        let labels = stored.and_then(|pod| BTreeMap::deserialize(&pod["metadata"]["labels"]).ok());
        let mut request = EvictionRequest {
            pod: ObjectKey::new(&eviction.pod.namespace, &eviction.pod.name),
            preconditions: Preconditions {
                uid: eviction.uid.clone(),
                resource_version: None,
            },
            labels: Some(labels.unwrap_or_default()),
            is_delayed: true,
            ..EvictionRequest::default()
        };
        if let EvictionDecision::ReadNode { node, created } = decide(&request, cache, now) {
            let node = self.store.get(&Key::new(Kind::Node, "", &node));
            let spec = node.and_then(|node| NodeSpec::deserialize(&node["spec"]).ok());
            request.is_node_draining = Some(spec.is_some_and(|spec| is_draining(&spec, created)));
        }
        decide(&request, cache, now)
    }
}
