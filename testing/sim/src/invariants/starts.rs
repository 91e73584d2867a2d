//! The properties that say which groups get the capacity of a full cluster during a rollout.
//!
//! The checks read the pods and the user's spec, and tell revisions apart by their image. They need
//! a run with one rollout of an available set, whose limits are numbers that do not change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lws_api::names::{ds_label, label as labels};
use lws_plan::Reason;
use serde_json::Value;

use super::capacity::allows_reclaims;
use super::objects::{
    controller_uid, elements, eviction_surge, group_size, has_replacement_gate, is_by_manager,
    is_serving, lws_of, starts_deletion,
};
use super::updated::IMAGE;
use super::{Invariant, Violation, WriteContext};
use crate::actors::eviction::EVICTION;
use crate::actors::scheduler::{is_live, node_name};
use crate::actors::{ds_user, is_leader, label, number, restarts, uid, user};
use crate::apiserver::{Commit, Key, Kind, Store, is_terminating, str_at};

/// After this long without faults and changes to pods, the manager has seen everything, so a leader
/// that still waits does so by its decision. A run's `restartBackoff` must be shorter.
pub const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// The history of the groups in a run, keyed by the UID of each leader.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The controller of each StatefulSet.
    controllers: BTreeMap<String, String>,
    /// The groups that have served throughout a quiet period.
    served: BTreeSet<String>,
    /// The groups in which a pod has crashed or was evicted, each with its LeaderWorkerSet.
    failed: BTreeMap<String, String>,
    /// The [`slot`] of each group that served and failed, until a replacement passes its gate.
    /// The value is the number of placed groups that its revision had, including that group.
    recovering: BTreeMap<String, usize>,
    /// The highest number of old groups that each role has had.
    initial_groups: BTreeMap<String, usize>,
}

impl History {
    /// Records a write and checks it. `may_be_unaware` means that a crash or a lost response may
    /// have hidden some of the manager's own writes from it.
    pub fn check_commit(
        &mut self,
        store: &Store,
        commit: &Commit,
        context: &WriteContext,
        may_be_unaware: bool,
    ) -> Result<(), Violation> {
        let object = &*commit.object;
        if commit.key.kind == Kind::StatefulSet
            && let Some(controller) = controller_uid(object)
        {
            self.controllers
                .insert(uid(object).into(), controller.into());
        }
        if commit.by == "user" {
            for leader in leaders(store) {
                let role = label(leader, ds_label::ROLE);
                let initial = self.initial_groups.entry(role.into()).or_default();
                *initial = old_groups(store, leader).max(*initial);
            }
        }
        let (Kind::Pod, Some(before)) = (commit.key.kind, &commit.before) else {
            return Ok(());
        };
        let group = self.group(object).to_owned();
        if restarts(object) > 0 || !is_live(object) || commit.by == EVICTION {
            self.failed
                .insert(group.clone(), label(object, labels::NAME).into());
        }
        if is_by_manager(commit) && starts_deletion(commit) && is_live(object) {
            if !self.failed.contains_key(&group) {
                return self.check_deletion(store, commit, context);
            }
            if self.served.contains(uid(object)) {
                let placed = self.placed_groups(store, object) + 1;
                self.recovering
                    .insert(slot(store, &commit.key, object), placed);
            }
        }
        if has_replacement_gate(before) && !has_replacement_gate(object) {
            self.recovering.remove(&slot(store, &commit.key, object));
            self.check_start(store, commit, context, may_be_unaware)?;
        }
        Ok(())
    }

    /// Checks that lws deletes a scheduled pod of a group that has not failed only for a reclaim, a
    /// scale-down or the group's own update.
    fn check_deletion(
        &self,
        store: &Store,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        let pod = &*commit.object;
        let follows_leader =
            !is_leader(pod) && !leaders(store).any(|leader| uid(leader) == self.group(pod));
        let is_justified = match context.reason {
            Some(Reason::GroupReclaimed) => {
                lws_of(store, commit).is_some_and(|lws| allows_reclaims(store, lws))
            }
            Some(Reason::GroupBlocksRollout) => !is_updated(store, pod),
            Some(Reason::Removal("group_scaled_down")) => true,
            _ => node_name(pod).is_none() || follows_leader,
        };
        if is_justified {
            return Ok(());
        }
        Invariant::JustifiedPodDeletion.fail(format!(
            "{} has a node and has not failed, but was deleted: {:?}",
            commit.key, context.reason
        ))
    }

    /// Checks that a rollout with surge has at most `maxUnavailable` new groups that are ungated
    /// but not yet scheduled. More are allowed if the rollout has freed the capacity for all of
    /// them.
    fn check_start(
        &self,
        store: &Store,
        commit: &Commit,
        context: &WriteContext,
        may_be_unaware: bool,
    ) -> Result<(), Violation> {
        let started = &*commit.object;
        let spec = spec(store, started);
        let limits = &spec["rolloutStrategy"]["rollingUpdateConfiguration"];
        let (surge, limit) = (
            number(limits, "/maxSurge"),
            number(limits, "/maxUnavailable"),
        );
        let old = old_groups(store, started);
        if surge == 0 || limit == 0 || !is_updated(store, started) || old == 0 {
            return Ok(());
        }
        let set = label(started, labels::NAME);
        let cached = store.list_at(Kind::Pod, context.pod_watch_version);
        let mut unplaced = Vec::new();
        for leader in leaders(store) {
            if label(leader, labels::NAME) != set
                || !is_updated(store, leader)
                || has_replacement_gate(leader)
                || self.all_pods_meet(store, leader, |pod| node_name(pod).is_some())
            {
                continue;
            }
            let cached_members = || cached.values().filter(|pod| self.group(pod) == uid(leader));
            let is_loading = spec["startupPolicy"] == "LeaderReady"
                && node_name(leader).is_some()
                && cached_members().all(|pod| is_leader(pod));
            let is_unseen = may_be_unaware
                && uid(leader) != uid(started)
                && cached_members().all(|pod| has_replacement_gate(pod));
            if !is_loading && !is_unseen {
                unplaced.extend(str_at(leader, "/metadata/name"));
            }
        }
        // A recovery is exempt, and Hash leaders do not show which of them is one.
        let recoveries = self.failed.values().filter(|name| *name == set).count();
        // After a scale-down or a failure, more than `maxUnavailable` old groups can be gone.
        let initial = self.initial_groups.get(label(started, ds_label::ROLE));
        let total = old + self.placed_groups(store, started) + unplaced.len();
        let has_capacity = initial.is_some_and(|initial| total <= *initial);
        if !has_capacity && unplaced.len().saturating_sub(recoveries) as i64 > limit {
            return Invariant::StartLimit.fail(format!(
                "{unplaced:?} are ungated but not scheduled, and the limit is {limit}"
            ));
        }
        Ok(())
    }

    /// Checks, after a [`QUIET_PERIOD`], that no recovery is gated or denied. `denied` holds the
    /// leaders that a workload would create if the pod webhook admitted them.
    pub fn check_quiet(&mut self, store: &Store, denied: &[(Key, Value)]) -> Result<(), Violation> {
        for leader in leaders(store) {
            if self.all_pods_meet(store, leader, is_serving) {
                self.served.insert(uid(leader).into());
            }
        }
        let is_recovery = |key: &Key, leader: &Value| {
            // New groups are interchangeable, so any of them may take the capacity of a new group
            // that failed.
            let placed_before = self.recovering.get(&slot(store, key, leader));
            let is_missed =
                placed_before.is_some_and(|before| self.placed_groups(store, leader) < *before);
            let is_old = !is_updated(store, leader) && !awaits_surge_eviction(store);
            (is_old || is_missed) && !is_hash_surge_group(store, leader)
        };
        if let Some((key, _)) = denied.iter().find(|(key, leader)| is_recovery(key, leader)) {
            return Invariant::RecoveryFirst.fail(format!("the pod webhook denies {key}"));
        }
        for (key, pod) in store.list(Kind::Pod) {
            if has_replacement_gate(pod) && is_recovery(key, pod) && !may_wait(store, pod) {
                return Invariant::RecoveryFirst.fail(format!("{key} is kept at its gate"));
            }
        }
        Ok(())
    }

    fn group<'a>(&'a self, pod: &'a Value) -> &'a str {
        if is_leader(pod) {
            return uid(pod);
        }
        let leader = controller_uid(pod).and_then(|workers| self.controllers.get(workers));
        leader.map_or("", String::as_str)
    }

    /// Counts the groups of a pod's set and revision whose pods are all scheduled.
    fn placed_groups(&self, store: &Store, pod: &Value) -> usize {
        leaders(store)
            .filter(|leader| label(leader, labels::NAME) == label(pod, labels::NAME))
            .filter(|leader| label(leader, labels::REVISION) == label(pod, labels::REVISION))
            .filter(|leader| self.all_pods_meet(store, leader, |pod| node_name(pod).is_some()))
            .count()
    }

    /// Returns whether all pods of a group exist and meet a condition.
    fn all_pods_meet(&self, store: &Store, leader: &Value, condition: fn(&Value) -> bool) -> bool {
        let members = pods(store).filter(|pod| self.group(pod) == uid(leader) && condition(pod));
        members.count() as i64 == group_size(leader)
    }
}

/// Returns whether the rollout waits for a surge eviction. A new leader of the old revision can
/// then be the surge group of that eviction, rather than a recovery.
fn awaits_surge_eviction(store: &Store) -> bool {
    let set = store.get(&ds_user::key()).or(store.get(&user::demo()));
    set.is_some_and(|set| {
        elements(&set["status"]["conditions"]).any(|it| it["reason"] == "WaitingForSurgeEviction")
    })
}

/// Returns what a leader shares with a replacement of the same revision.
fn slot(store: &Store, key: &Key, leader: &Value) -> String {
    let name = if spec(store, leader)["groupIdentity"] == "Hash" {
        label(leader, labels::NAME)
    } else {
        &key.name
    };
    format!("{name}/{}", label(leader, labels::REVISION))
}

/// Returns whether a waiting Hash leader is only the surge group of an eviction, because all
/// desired groups have started.
fn is_hash_surge_group(store: &Store, leader: &Value) -> bool {
    let set = label(leader, labels::NAME);
    let Some(deployment) = store.get(&user::key(Kind::Deployment, set)) else {
        return false;
    };
    let started =
        leaders(store).filter(|it| label(it, labels::NAME) == set && !has_replacement_gate(it));
    let surge = eviction_surge(deployment);
    surge > 0 && started.count() as i64 + surge >= number(deployment, "/spec/replicas")
}

/// Returns whether a leader may be waiting for the pods of its predecessor, or for a reclaim to
/// end.
fn may_wait(store: &Store, leader: &Value) -> bool {
    let set = label(leader, labels::NAME);
    let mut sets = store.list(Kind::LeaderWorkerSet);
    pods(store).any(|pod| label(pod, labels::NAME) == set && is_terminating(pod))
        || sets.any(|(_, lws)| lws["status"]["reclaims"]["groups"].is_array())
}

/// Counts the old groups in the role of a pod whose owners have not been scaled to zero.
fn old_groups(store: &Store, pod: &Value) -> usize {
    let is_drained = |leader: &Value| {
        store.all().any(|(key, owner)| {
            let is_set =
                key.kind == Kind::LeaderWorkerSet && *key.name == *label(leader, labels::NAME);
            (is_set || controller_uid(leader) == Some(uid(owner))) && owner["spec"]["replicas"] == 0
        })
    };
    leaders(store)
        .filter(|leader| label(leader, ds_label::ROLE) == label(pod, ds_label::ROLE))
        .filter(|leader| !is_updated(store, leader) && !is_drained(leader))
        .count()
}

/// Returns the spec that the user wrote for a pod: that of its role or its LeaderWorkerSet.
fn spec<'a>(store: &'a Store, pod: &Value) -> &'a Value {
    let owner = match store.get(&ds_user::key()) {
        Some(ds) => {
            elements(&ds["spec"]["roles"]).find(|role| role["name"] == label(pod, ds_label::ROLE))
        }
        None => store.get(&user::demo()).map(|lws| &**lws),
    };
    owner.map_or(&Value::Null, |owner| &owner["spec"])
}

fn is_updated(store: &Store, pod: &Value) -> bool {
    let template = &spec(store, pod)["leaderWorkerTemplate"]["workerTemplate"];
    str_at(pod, IMAGE) == str_at(template, IMAGE)
}

fn pods(store: &Store) -> impl Iterator<Item = &Value> {
    store.list(Kind::Pod).map(|(_, pod)| &**pod)
}

fn leaders(store: &Store) -> impl Iterator<Item = &Value> {
    pods(store).filter(|pod| is_leader(pod) && is_live(pod) && !is_terminating(pod))
}
