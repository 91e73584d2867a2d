//! LeaderWorkerSet invariants that are checked on convergence.

mod hash;

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::{annotation as names, label as labels};
use serde_json::Value;

use super::{History, Invariant, Violation, violated};
use crate::actors::kubelet::BROKEN;
use crate::actors::scheduler::members;
use crate::actors::{annotation, controller, is_leader, is_ready, label, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// Checks a converged cluster. `leading` holds the indexes of the active managers.
pub fn check_converged(
    store: &Store,
    history: &History,
    leading: &BTreeSet<usize>,
) -> Result<(), Violation> {
    let sets: Vec<_> = store.list(Kind::LeaderWorkerSet).collect();
    nothing_left_behind(store, &sets)?;
    for (key, lws) in sets {
        Converged { store, key, lws }.check()?;
        super::updated::check_updated(store, lws)?;
    }
    recreated(store, history, leading)
}

/// Checks only cleanup and recreation, for clusters in which groups cannot become ready.
pub fn check_deletions(
    store: &Store,
    history: &History,
    leading: &BTreeSet<usize>,
) -> Result<(), Violation> {
    let sets: Vec<_> = store.list(Kind::LeaderWorkerSet).collect();
    nothing_left_behind(store, &sets)?;
    recreated(store, history, leading)
}

fn nothing_left_behind(store: &Store, sets: &[(&Key, &Arc<Value>)]) -> Result<(), Violation> {
    let alive: BTreeSet<&str> = sets.iter().map(|(key, _)| &*key.name).collect();
    let left = store.all().find(|(key, object)| {
        let set = label(object, labels::NAME);
        key.kind != Kind::LeaderWorkerSet
            && !set.is_empty()
            && !alive.contains(set)
            && !descends_from_orphan(store, object)
            && !is_referenced_pod_group(store, key)
    });
    match left {
        Some((key, _)) => Err(violated(
            Invariant::DeletionCompletes,
            format!("{key} is left behind"),
        )),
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

/// Returns whether an object is a PodGroup that a pod's reference still protects.
fn is_referenced_pod_group(store: &Store, key: &Key) -> bool {
    key.kind == Kind::PodGroup && members(store, &key.namespace, &key.name).next().is_some()
}

/// Checks that every group whose failure an active manager could observe was recreated.
fn recreated(store: &Store, history: &History, leading: &BTreeSet<usize>) -> Result<(), Violation> {
    let must_recreate = |pod: &Value| {
        let observers = history.required_recreations.get(uid(pod));
        observers.is_some_and(|observers| !observers.is_disjoint(leading))
    };
    // Orphans are exempt: a ReplicaSet adopts neither terminal pods nor those of another template.
    let kept = store
        .list(Kind::Pod)
        .find(|(_, pod)| must_recreate(pod) && !is_terminating(pod) && controller(pod).is_some());
    match kept {
        Some((key, pod)) => Err(violated(
            Invariant::FailedGroupRecreated,
            format!(
                "group of {key} ({}) was not recreated after a failure",
                uid(pod)
            ),
        )),
        None => Ok(()),
    }
}

struct Converged<'a> {
    store: &'a Store,
    key: &'a Key,
    lws: &'a Value,
}

impl Converged<'_> {
    fn int_at(&self, pointer: &str) -> i64 {
        number(self.lws, pointer)
    }

    fn rollout(&self, name: &str) -> i64 {
        self.int_at(&format!(
            "/spec/rolloutStrategy/rollingUpdateConfiguration/{name}"
        ))
    }

    fn check(&self) -> Result<(), Violation> {
        if is_terminating(self.lws) {
            return Err(violated(
                Invariant::DeletionCompletes,
                "the resource is still terminating",
            ));
        }
        if self.lws["spec"]["groupIdentity"] == "Hash" {
            return self.check_hash();
        }
        let replicas = self.int_at("/spec/replicas");
        let Some(leader_sts) = self.store.get(&self.named(Kind::StatefulSet, "")) else {
            return Err(violated(
                Invariant::Converges,
                "the leader StatefulSet is missing",
            ));
        };
        let current_replicas = number(leader_sts, "/spec/replicas");
        let partition = number(leader_sts, "/spec/updateStrategy/rollingUpdate/partition");
        let is_stuck = self.is_broken() || self.has_exhausted();
        if is_stuck {
            self.children(current_replicas)?;
            if is_terminating(leader_sts) {
                return Err(violated(
                    Invariant::DeletionCompletes,
                    "the leader StatefulSet is still terminating",
                ));
            }
            return self.services();
        }
        let user_partition = self.rollout("partition");
        if current_replicas != replicas && user_partition == 0 {
            return Err(violated(
                Invariant::Converges,
                format!("{current_replicas} groups of {replicas}"),
            ));
        }
        if partition != user_partition {
            return Err(violated(
                Invariant::RolloutCompletes,
                format!("the partition is stuck at {partition}"),
            ));
        }
        for index in 0..replicas {
            self.group(
                index,
                label(leader_sts, labels::REVISION),
                index >= partition,
            )?;
        }
        self.children(current_replicas)?;
        self.services()?;
        self.revisions(user_partition)?;
        self.status(replicas)
    }

    fn named(&self, kind: Kind, suffix: &str) -> Key {
        Key::new(
            kind,
            &self.key.namespace,
            &format!("{}{suffix}", self.key.name),
        )
    }

    fn pods(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.labeled().filter(|pod| controller(pod).is_some())
    }

    fn labeled(&self) -> impl Iterator<Item = &Arc<Value>> {
        let pods = self.store.list(Kind::Pod).map(|(_, pod)| pod);
        pods.filter(|pod| label(pod, labels::NAME) == &*self.key.name)
    }

    /// Includes orphans, because a terminating leader is never adopted but still holds its name.
    fn has_exhausted(&self) -> bool {
        self.labeled()
            .any(|pod| annotation(pod, names::RESTART_BUDGET_EXHAUSTED) == "true")
    }

    fn is_broken(&self) -> bool {
        let is_broken = |pod: &Value| str_at(pod, "/spec/containers/0/image") == Some(BROKEN);
        self.pods().any(|pod| is_broken(pod))
    }

    fn group(&self, index: i64, key: &str, rolls: bool) -> Result<(), Violation> {
        let name = format!("-{index}");
        let Some(leader) = self.store.get(&self.named(Kind::Pod, &name)) else {
            return Err(violated(
                Invariant::Converges,
                format!("group {index} has no leader"),
            ));
        };
        let size: i64 = annotation(leader, names::SIZE).parse().unwrap_or(1);
        let pods: Vec<_> = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == index.to_string())
            .collect();
        if i64::try_from(pods.len()) != Ok(size) || !pods.iter().all(|pod| is_ready(pod)) {
            return Err(violated(
                Invariant::Converges,
                format!(
                    "group {index} has {} pods of {size}, or not all are ready",
                    pods.len()
                ),
            ));
        }
        if rolls
            && (pods.iter().any(|pod| label(pod, labels::REVISION) != key)
                || size != self.int_at("/spec/leaderWorkerTemplate/size"))
        {
            return Err(violated(
                Invariant::RolloutCompletes,
                format!("group {index} is not of revision {key}"),
            ));
        }
        let set = self.store.get(&self.named(Kind::StatefulSet, &name));
        let is_owned = set.is_some_and(|s| controller(s).is_some_and(|c| c["uid"] == uid(leader)));
        if is_owned == (size == 1) {
            return Err(violated(
                Invariant::Converges,
                format!("missing or surplus StatefulSet in group {index}"),
            ));
        }
        Ok(())
    }

    /// Checks that there are no surplus leaders or worker StatefulSets.
    fn children(&self, current_replicas: i64) -> Result<(), Violation> {
        let sets = self
            .store
            .list(Kind::StatefulSet)
            .filter(|(_, set)| label(set, labels::NAME) == &*self.key.name)
            .count();
        let leaders = self.pods().filter(|pod| is_leader(pod)).count();
        // An orphaned, terminating leader still owns its worker StatefulSet.
        let owners = self.labeled().filter(|pod| is_leader(pod)).count();
        if sets > owners + 1 || i64::try_from(leaders).unwrap_or(0) > current_replicas {
            return Err(violated(
                Invariant::NoExtraObjects,
                format!("{sets} StatefulSets, {leaders} leaders of {current_replicas}"),
            ));
        }
        Ok(())
    }

    fn services(&self) -> Result<(), Violation> {
        let unique =
            str_at(self.lws, "/spec/networkConfig/subdomainPolicy") == Some("UniquePerReplica");
        let services = self.store.list(Kind::Service).count();
        let leaders = self.pods().filter(|pod| is_leader(pod));
        // The Service of a retained leader may already have been collected.
        let (terminating, live): (Vec<_>, Vec<_>) = leaders.partition(|pod| is_terminating(pod));
        let (min, max) = if unique {
            (live.len(), live.len() + terminating.len() + 1)
        } else {
            (1, 1)
        };
        if services < min || services > max {
            return Err(violated(
                Invariant::Converges,
                format!("{services} Services instead of {min}"),
            ));
        }
        Ok(())
    }

    fn revisions(&self, partition: i64) -> Result<(), Violation> {
        let owned: Vec<_> = self
            .store
            .list(Kind::ControllerRevision)
            .filter(|(_, r)| controller(r).is_some_and(|c| c["uid"] == uid(self.lws)))
            .map(|(_, r)| label(r, labels::REVISION))
            .collect();
        // The current revision and the history remain. A stale cache may have caused one duplicate.
        let kept = 1 + usize::try_from(self.int_at("/spec/revisionHistoryLimit")).unwrap_or(0);
        let (all, keys) = (owned.len(), owned.iter().collect::<BTreeSet<_>>().len());
        if keys == 0 || (partition == 0 && (keys > kept || all > kept + 1)) {
            return Err(violated(
                Invariant::NoExtraObjects,
                format!("{all} revisions with {keys} hashes remain"),
            ));
        }
        Ok(())
    }

    fn status(&self, replicas: i64) -> Result<(), Violation> {
        let holds = |kind: &str| {
            self.lws["status"]["conditions"]
                .as_array()
                .is_some_and(|all| {
                    all.iter()
                        .any(|c| c["type"] == kind && c["status"] == "True")
                })
        };
        let current =
            self.int_at("/status/observedGeneration") == self.int_at("/metadata/generation");
        let ready = self.int_at("/status/readyReplicas") >= replicas;
        if !current || !ready || !holds("Available") || holds("Degraded") {
            return Err(violated(
                Invariant::Converges,
                format!("status {}", self.lws["status"]),
            ));
        }
        Ok(())
    }
}
