//! Gang scheduling invariants that are checked on convergence.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::{REPLACEMENT_GATE, annotation as names, label as labels};
use serde_json::Value;

use super::History;
use super::read::{
    Level, group_of_workers, is_constrained, level, size_of, templates, total_min_count,
};
use crate::actors::scheduler::{
    is_live, members, min_count, node_name, pod_capacity, pod_group_name,
};
use crate::actors::{annotation, controller, is_leader, is_ready, label, number, owners, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};
use crate::invariants::{self, Invariant, Violation, violated};

/// Checks a converged cluster. `leading` holds the indexes of the active managers.
pub fn check_converged(
    store: &Store,
    history: &History,
    known: &invariants::History,
    leading: &BTreeSet<usize>,
) -> Result<(), Violation> {
    check_no_partial_gang(store, history)?;
    let mut is_stuck = false;
    for (key, lws) in store.list(Kind::LeaderWorkerSet) {
        let set = GangLws {
            store,
            history,
            key,
            lws,
        };
        if level(lws).is_some() {
            is_stuck |= if is_terminating(lws) {
                set.has_orphans()
            } else {
                set.check()? || !set.has_room()
            };
        }
    }
    if is_stuck {
        invariants::check_deletions(store, known, leading)
    } else {
        invariants::check_converged(store, known, leading)
    }
}

/// Checks that no gang was scheduled partially.
fn check_no_partial_gang(store: &Store, history: &History) -> Result<(), Violation> {
    for (key, group) in store.list(Kind::PodGroup) {
        let pods = members(store, &key.namespace, &key.name);
        let bound = pods.filter(|(_, pod)| node_name(pod).is_some()).count();
        let bound = i64::try_from(bound).unwrap_or(i64::MAX);
        let was_whole = history.placed.contains(uid(group));
        if (1..min_count(group).unwrap_or(1)).contains(&bound) && !was_whole {
            return Err(violated(
                Invariant::GangMembership,
                format!("{key} is bound in part"),
            ));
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
    /// Checks the scheduling objects, and returns whether another actor blocks a group.
    fn check(&self) -> Result<bool, Violation> {
        let workload = self.workload()?;
        let mut is_blocked = false;
        for pod in self.pods() {
            is_blocked |= self.pod(pod, workload)?;
        }
        self.no_others()?;
        let has_terminating_pod_group = self.is_single_pod_group_terminating()
            || self
                .live_leaders()
                .any(|one| self.has_terminating_pod_group(one));
        self.condition(has_terminating_pod_group)?;
        is_blocked |= has_terminating_pod_group;
        if !is_blocked {
            for leader in self.live_leaders().filter(|pod| controller(pod).is_some()) {
                is_blocked |= self.group(leader)?;
            }
        }
        Ok(is_blocked)
    }

    fn labeled(&self) -> impl Iterator<Item = &Arc<Value>> {
        let pods = self.store.list(Kind::Pod);
        pods.filter(|(key, pod)| {
            key.namespace == self.key.namespace && label(pod, labels::NAME) == &*self.key.name
        })
        .map(|(_, pod)| pod)
    }

    fn pods(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.labeled().filter(|pod| controller(pod).is_some())
    }

    /// Returns whether an orphaned pod exists. It protects its PodGroup, which blocks deletion.
    fn has_orphans(&self) -> bool {
        self.labeled().any(|pod| controller(pod).is_none())
    }

    /// Returns the size of a gang of the whole set, which excludes exhausted groups.
    fn total_min_count(&self) -> i64 {
        let groups: Vec<i64> = self.live_leaders().map(|leader| size_of(leader)).collect();
        let exhausted: i64 = self
            .labeled()
            .map(|pod| i64::from(self.is_exhausted(pod)))
            .sum();
        let mut lws = self.lws.clone();
        lws["spec"]["replicas"] = (number(self.lws, "/spec/replicas") - exhausted).into();
        total_min_count(&lws, &groups)
    }

    /// Returns the leaders of exhausted groups, whose PodGroups the controller does not repair.
    fn retained_leaders(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.labeled()
            .filter(|pod| is_leader(pod) && is_terminating(pod))
    }

    fn live_leaders(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.labeled()
            .filter(|pod| is_leader(pod) && !is_terminating(pod))
    }

    fn is_owned(&self, object: &Value) -> bool {
        controller(object).is_some_and(|owner| owner["uid"] == uid(self.lws))
    }

    fn group_named(&self, name: &str) -> Option<&Arc<Value>> {
        self.store
            .get(&Key::new(Kind::PodGroup, &self.key.namespace, name))
    }

    /// Returns the only Workload after checking its `minCount` values.
    fn workload(&self) -> Result<&Value, Violation> {
        let all = self.store.list(Kind::Workload);
        let owned: Vec<_> = all.filter(|(_, object)| self.is_owned(object)).collect();
        let [(key, workload)] = owned[..] else {
            return Err(violated(
                Invariant::SchedulingObjects,
                format!("{} Workloads", owned.len()),
            ));
        };
        let size = number(self.lws, "/spec/leaderWorkerTemplate/size");
        let desired = templates(self.lws, size, self.total_min_count());
        let stored = workload["spec"]["podGroupTemplates"].as_array();
        let stored: Vec<_> = stored
            .into_iter()
            .flatten()
            .map(|template| {
                let count = &template["schedulingPolicy"]["gang"]["minCount"];
                (
                    str_at(template, "/name").unwrap_or_default(),
                    count.as_i64(),
                )
            })
            .collect();
        if stored != desired {
            return Err(violated(
                Invariant::SchedulingObjects,
                format!("{key} has {stored:?} instead of {desired:?}"),
            ));
        }
        Ok(workload)
    }

    /// Checks a pod's PodGroup, and returns whether it is blocked by another actor's deletion.
    fn pod(&self, pod: &Value, workload: &Value) -> Result<bool, Violation> {
        let name = pod_group_name(pod).unwrap_or_default();
        let Some(group) = self.group_named(name) else {
            if is_live(pod) && !is_terminating(pod) {
                return Err(violated(
                    Invariant::GangMembership,
                    format!("there is no PodGroup {name:?}"),
                ));
            }
            return Ok(false);
        };
        if is_terminating(group) {
            return if self.history.deleted_externally.contains_key(uid(group)) {
                Ok(true)
            } else {
                Err(violated(
                    Invariant::PodGroupLifetime,
                    format!("PodGroup {name} is terminating but still referenced"),
                ))
            };
        }
        let index = label(pod, labels::GROUP_INDEX);
        let is_of_group = |one: &Value| label(one, labels::GROUP_INDEX) == index;
        if self.retained_leaders().any(|one| is_of_group(one)) {
            return Ok(false);
        }
        // The controller stops reconciling a group at its first terminating PodGroup.
        let mut leaders = self.live_leaders();
        if leaders.any(|one| is_of_group(one) && self.has_terminating_pod_group(one)) {
            return Ok(true);
        }
        if !self.is_owned(group) || owners(group).all(|owner| owner["uid"] != uid(workload)) {
            return Err(violated(
                Invariant::SchedulingObjects,
                format!("PodGroup {name} lacks an owner"),
            ));
        }
        if is_leader(pod) && !is_terminating(pod) {
            self.counts(pod)?;
        }
        Ok(false)
    }

    /// Checks the `minCount` of a leader's PodGroups.
    fn counts(&self, leader: &Value) -> Result<(), Violation> {
        let size = size_of(leader);
        for (template, desired) in templates(self.lws, size, self.total_min_count()) {
            let name = match template {
                "worker" if size < 2 => continue,
                "worker" => group_of_workers(leader),
                _ => pod_group_name(leader).map(str::to_owned),
            };
            let name = name.unwrap_or_default();
            let stored = self.group_named(&name);
            let Some(group) = stored.filter(|group| !is_terminating(group)) else {
                continue;
            };
            if min_count(group) != desired {
                return Err(violated(
                    Invariant::SchedulingObjects,
                    format!("PodGroup {name}: {:?} of {desired:?}", min_count(group)),
                ));
            }
        }
        Ok(())
    }

    /// Checks that no unused PodGroup remains.
    fn no_others(&self) -> Result<(), Violation> {
        let of_workers: BTreeSet<String> = match level(self.lws) {
            Some(Level::Role) => {
                let leaders = self.labeled().filter(|pod| is_leader(pod));
                leaders
                    .filter_map(|leader| group_of_workers(leader))
                    .collect()
            }
            Some(Level::Lws | Level::Group) | None => BTreeSet::new(),
        };
        let of_set = level(self.lws) == Some(Level::Lws) && number(self.lws, "/spec/replicas") > 0;
        let stray = self.store.list(Kind::PodGroup).find(|(key, group)| {
            let is_member = |pod: &Arc<Value>| pod_group_name(pod) == Some(&*key.name);
            self.is_owned(group)
                && label(group, labels::NAME) == &*self.key.name
                && !self.labeled().any(is_member)
                && !of_workers.contains(&*key.name)
                && !(of_set && key.name.ends_with("-lws"))
        });
        match stray {
            Some((key, _)) => Err(violated(
                Invariant::PodGroupLifetime,
                format!("{key} is left behind"),
            )),
            None => Ok(()),
        }
    }

    /// Returns whether a PodGroup of the leader or its workers is terminating.
    fn has_terminating_pod_group(&self, leader: &Value) -> bool {
        let terminates = |name: &str| {
            let group = self.group_named(name);
            group.is_some_and(|group| is_terminating(group))
        };
        let of_workers = match level(self.lws) {
            Some(Level::Role) => group_of_workers(leader),
            Some(Level::Lws | Level::Group) | None => None,
        };
        pod_group_name(leader).is_some_and(terminates)
            || of_workers.is_some_and(|name| terminates(&name))
    }

    /// Returns whether the single PodGroup of this LeaderWorkerSet is terminating. An orphaned pod
    /// can keep it in that state even if no leader exists.
    fn is_single_pod_group_terminating(&self) -> bool {
        let of_set = level(self.lws) == Some(Level::Lws) && number(self.lws, "/spec/replicas") > 0;
        let references_owned = |pod: &Value| {
            let group = pod_group_name(pod).and_then(|name| self.group_named(name));
            group.is_some_and(|group| self.is_owned(group))
        };
        let mut pods = self.labeled();
        of_set
            && pods.any(|pod| {
                is_live(pod) && references_owned(pod) && self.has_terminating_pod_group(pod)
            })
    }

    /// Checks the `WorkloadSchedulingCreated` condition.
    fn condition(&self, has_terminating_pod_group: bool) -> Result<(), Violation> {
        let conditions = self.lws["status"]["conditions"].as_array();
        let found = conditions
            .into_iter()
            .flatten()
            .find(|condition| condition["type"] == "WorkloadSchedulingCreated");
        let desired = if has_terminating_pod_group {
            ("False", "PodGroupCleanupBlocked")
        } else {
            ("True", "SchedulingPrerequisitesCreated")
        };
        let is_expected = found.is_some_and(|condition| {
            condition["status"] == desired.0
                && condition["reason"] == desired.1
                && condition["observedGeneration"] == self.lws["metadata"]["generation"]
        });
        if is_expected {
            Ok(())
        } else {
            Err(violated(
                Invariant::AccurateStatus,
                format!("condition {found:?} instead of {desired:?}"),
            ))
        }
    }

    /// Checks that a group is ungated and complete. Returns true if an orphan keeps it gated.
    fn group(&self, leader: &Value) -> Result<bool, Violation> {
        let name = str_at(leader, "/metadata/name").unwrap_or_default();
        let gates = leader["spec"]["schedulingGates"].as_array();
        let is_gated = |gate: &Value| gate["name"] == REPLACEMENT_GATE;
        let group = label(leader, labels::GROUP_INDEX);
        let is_orphan = |pod: &Arc<Value>| {
            controller(pod).is_none() && label(pod, labels::GROUP_INDEX) == group
        };
        if gates.is_some_and(|gates| gates.iter().any(is_gated)) {
            return if self.labeled().any(is_orphan) {
                Ok(true)
            } else {
                Err(violated(
                    Invariant::Converges,
                    format!("leader {name} is still gated"),
                ))
            };
        }
        let waits = self.lws["spec"]["startupPolicy"] == "LeaderReady" && !is_ready(leader);
        let is_exempt = self.is_exhausted(leader) || waits || !is_live(leader);
        let pods = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == group)
            .count();
        if !is_exempt && i64::try_from(pods) != Ok(size_of(leader)) {
            let message = format!("group of {name} has {pods} pods of {}", size_of(leader));
            return Err(violated(Invariant::Converges, message));
        }
        Ok(false)
    }

    fn is_exhausted(&self, leader: &Value) -> bool {
        annotation(leader, names::RESTART_BUDGET_EXHAUSTED) == "true"
    }

    /// Returns whether the nodes can hold all groups, including surge groups.
    fn has_room(&self) -> bool {
        let taken = |node: &str| {
            let pods = self.store.list(Kind::Pod);
            let here = pods.filter(|(_, pod)| is_live(pod) && node_name(pod) == Some(node));
            i64::try_from(here.count()).unwrap_or(i64::MAX)
        };
        let nodes = self.store.list(Kind::Node);
        let rooms = nodes.map(|(key, node)| pod_capacity(node).max(taken(&key.name)));
        let room = if is_constrained(self.lws) {
            rooms.min().unwrap_or(0)
        } else {
            rooms.sum()
        };
        let rollout = &self.lws["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"];
        let groups = number(self.lws, "/spec/replicas") + rollout["maxSurge"].as_i64().unwrap_or(0);
        let size = number(self.lws, "/spec/leaderWorkerTemplate/size");
        let largest = self.live_leaders().map(|leader| size_of(leader)).max();
        room >= groups * size.max(largest.unwrap_or(0))
    }
}
