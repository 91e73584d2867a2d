//! LeaderWorkerSet invariants that are checked on convergence.
//!
//! A cluster has converged when faults have ended and no more writes occur. The glossary in
//! `docs/reference/glossary.md` defines Hash identity and exhausted groups.

mod hash;

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label as labels;
use serde_json::Value;

use super::objects::{controller_uid, group_size, is_exhausted};
use super::{History, Invariant, Violation};
use crate::actors::kubelet::{BROKEN, is_condition_true};
use crate::actors::scheduler::members;
use crate::actors::{controller, is_leader, is_ready, label, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

pub(super) const USER_PARTITION: &str =
    "/spec/rolloutStrategy/rollingUpdateConfiguration/partition";

/// Checks a converged cluster. `active_managers` holds the indexes of the active managers.
pub fn check_converged(
    store: &Store,
    history: &History,
    active_managers: &BTreeSet<usize>,
) -> Result<(), Violation> {
    check_no_objects_remain(store)?;
    for (key, lws) in store.list(Kind::LeaderWorkerSet) {
        Converged { store, key, lws }.check()?;
        super::updated::check_updated(store, lws)?;
    }
    check_recreated(store, history, active_managers)
}

/// Checks only cleanup and recreation, for clusters in which groups cannot become ready.
pub fn check_deletions(
    store: &Store,
    history: &History,
    active_managers: &BTreeSet<usize>,
) -> Result<(), Violation> {
    check_no_objects_remain(store)?;
    check_recreated(store, history, active_managers)
}

fn check_no_objects_remain(store: &Store) -> Result<(), Violation> {
    let all_lws = store.list(Kind::LeaderWorkerSet);
    let lws_names: BTreeSet<&str> = all_lws.map(|(key, _)| &*key.name).collect();
    let left = store.all().find(|(key, object)| {
        let lws_name = label(object, labels::NAME);
        key.kind != Kind::LeaderWorkerSet
            && !lws_name.is_empty()
            && !lws_names.contains(lws_name)
            && !descends_from_orphan(store, object)
            && !is_referenced_pod_group(store, key)
    });
    match left {
        Some((key, _)) => Invariant::DeletionCompletes.fail(format!("{key} is left behind")),
        None => Ok(()),
    }
}

/// Returns whether an object or one of its controllers is orphaned, and so is never collected.
fn descends_from_orphan(store: &Store, object: &Value) -> bool {
    let Some(owner) = controller(object) else {
        return true;
    };
    let owner = store.all().find(|(_, other)| owner["uid"] == uid(other));
    owner.is_some_and(|(_, owner)| descends_from_orphan(store, owner))
}

/// Returns whether an object is a PodGroup whose finalizer stays because a pod references it.
fn is_referenced_pod_group(store: &Store, key: &Key) -> bool {
    key.kind == Kind::PodGroup && members(store, &key.namespace, &key.name).next().is_some()
}

/// Checks that every group whose failure an active manager could observe was recreated.
fn check_recreated(
    store: &Store,
    history: &History,
    active_managers: &BTreeSet<usize>,
) -> Result<(), Violation> {
    let must_recreate = |pod: &Value| {
        let observers = history.required_recreations.get(uid(pod));
        observers.is_some_and(|observers| !observers.is_disjoint(active_managers))
    };
    // Orphans are exempt: a ReplicaSet adopts neither terminal pods nor those of another template.
    let kept = store
        .list(Kind::Pod)
        .find(|(_, pod)| must_recreate(pod) && !is_terminating(pod) && controller(pod).is_some());
    match kept {
        Some((key, pod)) => Invariant::FailedGroupRecreated.fail(format!(
            "group of {key} ({}) was not recreated after a failure",
            uid(pod)
        )),
        None => Ok(()),
    }
}

/// A LeaderWorkerSet in a converged cluster.
struct Converged<'a> {
    store: &'a Store,
    key: &'a Key,
    lws: &'a Value,
}

impl Converged<'_> {
    fn check(&self) -> Result<(), Violation> {
        if is_terminating(self.lws) {
            return Invariant::DeletionCompletes.fail("the resource is still terminating");
        }
        if self.lws["spec"]["groupIdentity"] == "Hash" {
            return self.check_hash();
        }
        let replicas = number(self.lws, "/spec/replicas");
        let Some(leader_sts) = self.store.get(&self.child_key(Kind::StatefulSet, "")) else {
            return Invariant::Converges.fail("the leader StatefulSet is missing");
        };
        let current_replicas = number(leader_sts, "/spec/replicas");
        let partition = number(leader_sts, "/spec/updateStrategy/rollingUpdate/partition");
        let is_stuck = self.is_broken() || self.has_exhausted();
        if is_stuck {
            self.check_children(current_replicas)?;
            if is_terminating(leader_sts) {
                return Invariant::DeletionCompletes
                    .fail("the leader StatefulSet is still terminating");
            }
            return self.check_services();
        }
        let user_partition = number(self.lws, USER_PARTITION);
        if current_replicas != replicas && user_partition == 0 {
            return Invariant::Converges
                .fail(format!("{current_replicas} groups, expected {replicas}"));
        }
        if partition != user_partition {
            return Invariant::RolloutCompletes
                .fail(format!("the partition is stuck at {partition}"));
        }
        let revision = label(leader_sts, labels::REVISION);
        for index in 0..replicas {
            self.check_group(index, revision, index >= partition)?;
        }
        self.check_children(current_replicas)?;
        self.check_services()?;
        self.check_revisions(user_partition)?;
        self.check_status(replicas)
    }

    fn child_key(&self, kind: Kind, suffix: &str) -> Key {
        let name = format!("{}{suffix}", self.key.name);
        Key::new(kind, &self.key.namespace, &name)
    }

    fn pods(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.labeled(Kind::Pod)
            .filter(|pod| controller(pod).is_some())
    }

    /// Returns the objects that are labeled with this LeaderWorkerSet's name, including orphans.
    fn labeled(&self, kind: Kind) -> impl Iterator<Item = &Arc<Value>> {
        let objects = self.store.list(kind).map(|(_, object)| object);
        objects.filter(|object| label(object, labels::NAME) == &*self.key.name)
    }

    /// Returns whether a group is exhausted. Orphans count, because a terminating leader is never
    /// adopted but still occupies its name.
    fn has_exhausted(&self) -> bool {
        self.labeled(Kind::Pod).any(|pod| is_exhausted(pod))
    }

    /// Returns whether a pod has the image that never becomes ready.
    fn is_broken(&self) -> bool {
        let is_broken = |pod: &Value| str_at(pod, "/spec/containers/0/image") == Some(BROKEN);
        self.pods().any(|pod| is_broken(pod))
    }

    fn check_group(&self, index: i64, revision: &str, is_updated: bool) -> Result<(), Violation> {
        let name = format!("-{index}");
        let Some(leader) = self.store.get(&self.child_key(Kind::Pod, &name)) else {
            return Invariant::Converges.fail(format!("group {index} has no leader"));
        };
        let size = group_size(leader);
        let pods: Vec<_> = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == index.to_string())
            .collect();
        if i64::try_from(pods.len()) != Ok(size) || !pods.iter().all(|pod| is_ready(pod)) {
            return Invariant::Converges.fail(format!(
                "group {index} has {} pods of {size}, or not all are ready",
                pods.len()
            ));
        }
        if is_updated
            && (pods
                .iter()
                .any(|pod| label(pod, labels::REVISION) != revision)
                || size != number(self.lws, "/spec/leaderWorkerTemplate/size"))
        {
            return Invariant::RolloutCompletes
                .fail(format!("group {index} does not have revision {revision}"));
        }
        let workers = self.store.get(&self.child_key(Kind::StatefulSet, &name));
        let is_owned = workers.is_some_and(|s| controller_uid(s) == Some(uid(leader)));
        if is_owned == (size == 1) {
            return Invariant::Converges
                .fail(format!("missing or surplus StatefulSet in group {index}"));
        }
        Ok(())
    }

    /// Checks that there are no surplus leaders or worker StatefulSets.
    fn check_children(&self, current_replicas: i64) -> Result<(), Violation> {
        let stateful_sets = self.labeled(Kind::StatefulSet).count();
        let leaders = self.pods().filter(|pod| is_leader(pod)).count();
        // An orphaned, terminating leader still owns its worker StatefulSet.
        let owners = self.labeled(Kind::Pod).filter(|pod| is_leader(pod)).count();
        if stateful_sets > owners + 1 || i64::try_from(leaders).unwrap_or(0) > current_replicas {
            return Invariant::NoExtraObjects.fail(format!(
                "{stateful_sets} StatefulSets, {leaders} leaders, {current_replicas} replicas"
            ));
        }
        Ok(())
    }

    fn check_services(&self) -> Result<(), Violation> {
        let unique =
            str_at(self.lws, "/spec/networkConfig/subdomainPolicy") == Some("UniquePerReplica");
        let services = self.store.list(Kind::Service).count();
        let leaders = self.pods().filter(|pod| is_leader(pod));
        // The garbage collector may already have deleted the Service of an exhausted group.
        let (terminating, live): (Vec<_>, Vec<_>) = leaders.partition(|pod| is_terminating(pod));
        let (min, max) = if unique {
            (live.len(), live.len() + terminating.len() + 1)
        } else {
            (1, 1)
        };
        if services < min || services > max {
            return Invariant::Converges.fail(format!("{services} Services instead of {min}"));
        }
        Ok(())
    }

    fn check_revisions(&self, partition: i64) -> Result<(), Violation> {
        let owned: Vec<_> = self
            .store
            .list(Kind::ControllerRevision)
            .filter(|(_, r)| controller_uid(r) == Some(uid(self.lws)))
            .map(|(_, r)| label(r, labels::REVISION))
            .collect();
        // The current revision and the history remain. A stale cache may have caused one duplicate.
        let kept = 1 + usize::try_from(number(self.lws, "/spec/revisionHistoryLimit")).unwrap_or(0);
        let (all, hashes) = (owned.len(), owned.iter().collect::<BTreeSet<_>>().len());
        if hashes == 0 || (partition == 0 && (hashes > kept || all > kept + 1)) {
            return Invariant::NoExtraObjects
                .fail(format!("{all} revisions with {hashes} hashes remain"));
        }
        Ok(())
    }

    fn check_status(&self, replicas: i64) -> Result<(), Violation> {
        let is_true = |condition: &str| is_condition_true(self.lws, condition);
        let current = number(self.lws, "/status/observedGeneration")
            == number(self.lws, "/metadata/generation");
        let ready = number(self.lws, "/status/readyReplicas") >= replicas;
        if !current || !ready || !is_true("Available") || is_true("Degraded") {
            return Invariant::Converges.fail(format!("status {}", self.lws["status"]));
        }
        Ok(())
    }
}
