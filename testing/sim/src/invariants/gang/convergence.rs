//! Gang scheduling invariants that are checked once faults have ended and no more writes occur.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label as labels;
use serde_json::Value;

use super::History;
use super::read::{
    Level, is_constrained, level, templates, total_min_count, worker_pod_group_name,
};
use crate::actors::scheduler::{
    is_live, members, min_count, node_name, pod_capacity, pod_group_name,
};
use crate::actors::{controller, is_leader, is_ready, label, number, owners, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};
use crate::invariants::objects::{
    controller_uid, elements, group_size, has_replacement_gate, is_exhausted,
};
use crate::invariants::{self, Invariant, Violation};

/// Checks a converged cluster. `active_managers` holds the indexes of the active managers.
pub fn check_converged(
    store: &Store,
    history: &History,
    lws_history: &invariants::History,
    active_managers: &BTreeSet<usize>,
) -> Result<(), Violation> {
    check_no_gang_is_partially_scheduled(store, history)?;
    let mut is_stuck = false;
    for (key, lws) in store.list(Kind::LeaderWorkerSet) {
        let gang_lws = GangLws {
            store,
            history,
            key,
            lws,
        };
        if level(lws).is_some() {
            is_stuck |= if is_terminating(lws) {
                gang_lws.has_orphans()
            } else {
                gang_lws.check()? || !gang_lws.has_capacity()
            };
        }
    }
    if is_stuck {
        invariants::check_deletions(store, lws_history, active_managers)
    } else {
        invariants::check_converged(store, lws_history, active_managers)
    }
}

/// Checks that no gang was scheduled partially.
fn check_no_gang_is_partially_scheduled(store: &Store, history: &History) -> Result<(), Violation> {
    for (key, group) in store.list(Kind::PodGroup) {
        let pods = members(store, &key.namespace, &key.name);
        let bound = pods.filter(|(_, pod)| node_name(pod).is_some()).count();
        let bound = i64::try_from(bound).unwrap_or(i64::MAX);
        let was_scheduled = history.scheduled.contains(uid(group));
        if (1..min_count(group).unwrap_or(1)).contains(&bound) && !was_scheduled {
            return Invariant::GangMembership.fail(format!("{key} is only partially bound"));
        }
    }
    Ok(())
}

/// A gang-scheduled LeaderWorkerSet.
struct GangLws<'a> {
    store: &'a Store,
    history: &'a History,
    key: &'a Key,
    lws: &'a Value,
}

impl GangLws<'_> {
    /// Checks the scheduling objects, and returns whether a group is blocked.
    fn check(&self) -> Result<bool, Violation> {
        let workload = self.workload()?;
        let mut is_blocked = false;
        for pod in self.pods() {
            is_blocked |= self.check_pod(pod, workload)?;
        }
        self.check_no_unused_pod_group()?;
        let has_terminating_pod_group = self.is_single_pod_group_terminating()
            || self
                .live_leaders()
                .any(|leader| self.has_terminating_pod_group(leader));
        self.check_condition(has_terminating_pod_group)?;
        is_blocked |= has_terminating_pod_group;
        if !is_blocked {
            for leader in self.live_leaders().filter(|pod| controller(pod).is_some()) {
                is_blocked |= self.check_group(leader)?;
            }
        }
        Ok(is_blocked)
    }

    /// Returns the pods of this LeaderWorkerSet, including orphans.
    fn all_pods(&self) -> impl Iterator<Item = &Arc<Value>> {
        let pods = self.store.list(Kind::Pod);
        pods.filter(|(key, pod)| {
            key.namespace == self.key.namespace && label(pod, labels::NAME) == &*self.key.name
        })
        .map(|(_, pod)| pod)
    }

    fn pods(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.all_pods().filter(|pod| controller(pod).is_some())
    }

    /// Returns whether an orphaned pod exists. Its PodGroup then keeps its finalizer, which blocks
    /// the deletion of the LeaderWorkerSet.
    fn has_orphans(&self) -> bool {
        self.all_pods().any(|pod| controller(pod).is_none())
    }

    /// Returns the `minCount` if the whole LeaderWorkerSet is one gang. Exhausted groups do not
    /// count.
    fn total_min_count(&self) -> i64 {
        let groups: Vec<i64> = self
            .live_leaders()
            .map(|leader| group_size(leader))
            .collect();
        let exhausted = self.all_pods().filter(|pod| is_exhausted(pod)).count() as i64;
        let mut lws = self.lws.clone();
        lws["spec"]["replicas"] = (number(self.lws, "/spec/replicas") - exhausted).into();
        total_min_count(&lws, &groups)
    }

    /// Returns the leaders of exhausted groups, whose PodGroups the controller does not repair. In
    /// a converged cluster, no other leader is terminating.
    fn exhausted_leaders(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.all_pods()
            .filter(|pod| is_leader(pod) && is_terminating(pod))
    }

    fn live_leaders(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.all_pods()
            .filter(|pod| is_leader(pod) && !is_terminating(pod))
    }

    fn has_single_pod_group(&self) -> bool {
        level(self.lws) == Some(Level::Lws) && number(self.lws, "/spec/replicas") > 0
    }

    fn is_owned(&self, object: &Value) -> bool {
        controller_uid(object) == Some(uid(self.lws))
    }

    /// Returns the name of the workers' PodGroup if they do not share their leader's.
    fn separate_pod_group(&self, leader: &Value) -> Option<String> {
        worker_pod_group_name(leader).filter(|_| level(self.lws) == Some(Level::Role))
    }

    fn pod_group(&self, name: &str) -> Option<&Arc<Value>> {
        self.store
            .get(&Key::new(Kind::PodGroup, &self.key.namespace, name))
    }

    /// Returns the only Workload after checking its `minCount` values.
    fn workload(&self) -> Result<&Value, Violation> {
        let all = self.store.list(Kind::Workload);
        let owned: Vec<_> = all.filter(|(_, object)| self.is_owned(object)).collect();
        let [(key, workload)] = owned[..] else {
            return Invariant::SchedulingObjects.fail(format!("{} Workloads", owned.len()));
        };
        let size = number(self.lws, "/spec/leaderWorkerTemplate/size");
        let desired = templates(self.lws, size, self.total_min_count());
        let stored: Vec<_> = elements(&workload["spec"]["podGroupTemplates"])
            .map(|template| {
                let name = str_at(template, "/name").unwrap_or_default();
                let count = &template["schedulingPolicy"]["gang"]["minCount"];
                (name, count.as_i64())
            })
            .collect();
        if stored != desired {
            return Invariant::SchedulingObjects
                .fail(format!("{key} has {stored:?} instead of {desired:?}"));
        }
        Ok(workload)
    }

    /// Checks a pod's PodGroup, and returns whether it is blocked by another client's deletion.
    fn check_pod(&self, pod: &Value, workload: &Value) -> Result<bool, Violation> {
        let name = pod_group_name(pod).unwrap_or_default();
        let Some(group) = self.pod_group(name) else {
            if is_live(pod) && !is_terminating(pod) {
                return Invariant::GangMembership.fail(format!("there is no PodGroup {name:?}"));
            }
            return Ok(false);
        };
        if is_terminating(group) {
            return if self.history.deleted_externally.contains_key(uid(group)) {
                Ok(true)
            } else {
                Invariant::PodGroupLifetime.fail(format!(
                    "PodGroup {name} is terminating but still referenced"
                ))
            };
        }
        let index = label(pod, labels::GROUP_INDEX);
        let is_of_group = |leader: &Value| label(leader, labels::GROUP_INDEX) == index;
        if self.exhausted_leaders().any(|leader| is_of_group(leader)) {
            return Ok(false);
        }
        // The controller stops reconciling a group at its first terminating PodGroup.
        let mut leaders = self.live_leaders();
        if leaders.any(|leader| is_of_group(leader) && self.has_terminating_pod_group(leader)) {
            return Ok(true);
        }
        if !self.is_owned(group) || owners(group).all(|owner| owner["uid"] != uid(workload)) {
            return Invariant::SchedulingObjects.fail(format!("PodGroup {name} lacks an owner"));
        }
        if is_leader(pod) && !is_terminating(pod) {
            self.check_min_counts(pod)?;
        }
        Ok(false)
    }

    /// Checks the `minCount` of a leader's PodGroups.
    fn check_min_counts(&self, leader: &Value) -> Result<(), Violation> {
        let size = group_size(leader);
        for (template, desired) in templates(self.lws, size, self.total_min_count()) {
            let name = match template {
                "worker" if size < 2 => continue,
                "worker" => worker_pod_group_name(leader),
                _ => pod_group_name(leader).map(str::to_owned),
            };
            let name = name.unwrap_or_default();
            let stored = self.pod_group(&name);
            let Some(group) = stored.filter(|group| !is_terminating(group)) else {
                continue;
            };
            if min_count(group) != desired {
                return Invariant::SchedulingObjects.fail(format!(
                    "PodGroup {name} has minCount {:?}, expected {desired:?}",
                    min_count(group)
                ));
            }
        }
        Ok(())
    }

    /// Checks that no unused PodGroup remains.
    fn check_no_unused_pod_group(&self) -> Result<(), Violation> {
        let leaders = self.all_pods().filter(|pod| is_leader(pod));
        let worker_pod_groups =
            BTreeSet::from_iter(leaders.filter_map(|pod| self.separate_pod_group(pod)));
        let unused = self.store.list(Kind::PodGroup).find(|(key, group)| {
            let is_member = |pod: &Arc<Value>| pod_group_name(pod) == Some(&*key.name);
            self.is_owned(group)
                && label(group, labels::NAME) == &*self.key.name
                && !self.all_pods().any(is_member)
                && !worker_pod_groups.contains(&*key.name)
                && !(self.has_single_pod_group() && key.name.ends_with("-lws"))
        });
        match unused {
            Some((key, _)) => Invariant::PodGroupLifetime.fail(format!("{key} is left behind")),
            None => Ok(()),
        }
    }

    /// Returns whether a PodGroup of the leader or its workers is terminating.
    fn has_terminating_pod_group(&self, leader: &Value) -> bool {
        let terminates = |name: &str| {
            let group = self.pod_group(name);
            group.is_some_and(|group| is_terminating(group))
        };
        pod_group_name(leader).is_some_and(terminates)
            || self
                .separate_pod_group(leader)
                .is_some_and(|name| terminates(&name))
    }

    /// Returns whether the single PodGroup of this LeaderWorkerSet is terminating. An orphaned pod
    /// can keep it in that state even if no leader exists.
    fn is_single_pod_group_terminating(&self) -> bool {
        let references_owned = |pod: &Value| {
            let group = pod_group_name(pod).and_then(|name| self.pod_group(name));
            group.is_some_and(|group| self.is_owned(group))
        };
        let mut pods = self.all_pods();
        self.has_single_pod_group()
            && pods.any(|pod| {
                is_live(pod) && references_owned(pod) && self.has_terminating_pod_group(pod)
            })
    }

    /// Checks the `WorkloadSchedulingCreated` condition.
    fn check_condition(&self, has_terminating_pod_group: bool) -> Result<(), Violation> {
        let found = elements(&self.lws["status"]["conditions"])
            .find(|condition| condition["type"] == "WorkloadSchedulingCreated");
        let (status, reason) = if has_terminating_pod_group {
            ("False", "PodGroupCleanupBlocked")
        } else {
            ("True", "SchedulingPrerequisitesCreated")
        };
        let is_expected = found.is_some_and(|condition| {
            condition["status"] == status
                && condition["reason"] == reason
                && condition["observedGeneration"] == self.lws["metadata"]["generation"]
        });
        if is_expected {
            Ok(())
        } else {
            Invariant::AccurateStatus.fail(format!("condition {found:?} instead of {reason}"))
        }
    }

    /// Returns whether `leader` may stay gated in a rollout with surge, because an earlier group of
    /// its revision has started and lacks capacity.
    fn follows_pending_group(&self, leader: &Value) -> bool {
        let limits = &self.lws["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"];
        let is_pending = |pod: &Arc<Value>| {
            label(pod, labels::REVISION) == label(leader, labels::REVISION)
                && !has_replacement_gate(pod)
                && node_name(pod).is_none()
        };
        limits["maxSurge"] != 0 && !self.has_capacity() && self.pods().any(is_pending)
    }

    /// Checks that a group has all its pods and its leader has no scheduling gate. Returns true if
    /// the gate stays because of an orphaned pod or an earlier group.
    fn check_group(&self, leader: &Value) -> Result<bool, Violation> {
        let name = str_at(leader, "/metadata/name").unwrap_or_default();
        let group = label(leader, labels::GROUP_INDEX);
        let is_orphan = |pod: &Arc<Value>| {
            controller(pod).is_none() && label(pod, labels::GROUP_INDEX) == group
        };
        if has_replacement_gate(leader) {
            return if self.all_pods().any(is_orphan) || self.follows_pending_group(leader) {
                Ok(true)
            } else {
                Invariant::Converges.fail(format!("leader {name} still has its scheduling gate"))
            };
        }
        let waits = self.lws["spec"]["startupPolicy"] == "LeaderReady" && !is_ready(leader);
        let is_exempt = is_exhausted(leader) || waits || !is_live(leader);
        let pods = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == group)
            .count();
        if !is_exempt && i64::try_from(pods) != Ok(group_size(leader)) {
            let message = format!("group of {name} has {pods} pods of {}", group_size(leader));
            return Invariant::Converges.fail(message);
        }
        Ok(false)
    }

    /// Returns whether the nodes can hold all groups, including surge groups.
    fn has_capacity(&self) -> bool {
        let bound_pods = |node: &str| {
            let pods = self.store.list(Kind::Pod);
            let bound = pods.filter(|(_, pod)| is_live(pod) && node_name(pod) == Some(node));
            i64::try_from(bound.count()).unwrap_or(i64::MAX)
        };
        let nodes = self.store.list(Kind::Node);
        let capacities = nodes.map(|(key, node)| pod_capacity(node).max(bound_pods(&key.name)));
        let capacity = if is_constrained(self.lws) {
            capacities.min().unwrap_or(0)
        } else {
            capacities.sum()
        };
        let rollout = &self.lws["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"];
        let groups = number(self.lws, "/spec/replicas") + rollout["maxSurge"].as_i64().unwrap_or(0);
        let size = number(self.lws, "/spec/leaderWorkerTemplate/size");
        let largest = self.live_leaders().map(|leader| group_size(leader)).max();
        capacity >= groups * size.max(largest.unwrap_or(0))
    }
}
