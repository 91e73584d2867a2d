//! The StatefulSet controller of Kubernetes 1.38.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::claims::Claims;
use super::deployment::resolve;
use super::scheduler::is_live;
use super::workload::{
    adopt, controller_ref, disown, hash, ordinal, selects, update_status, with_finalizers,
};
use super::{Write, controller, is_ready, label, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The pod label that holds the StatefulSet revision.
pub const REVISION: &str = "controller-revision-hash";

const HASH: &str = "controller.kubernetes.io/hash";

/// A StatefulSet with its pods and revisions.
struct Sync<'a> {
    key: &'a Key,
    sts: &'a Value,
    pods: BTreeMap<i64, &'a Arc<Value>>,
    revisions: BTreeMap<&'a Key, &'a Arc<Value>>,
    /// The name in `status.updateRevision`.
    update: String,
    /// The name in `status.currentRevision`.
    current: String,
}

/// Returns the next write for a StatefulSet. `feature_gate` enables `MaxUnavailableStatefulSet`.
pub fn next(store: &Store, key: &Key, feature_gate: bool) -> Option<Write> {
    let sts = store.get(key)?;
    let sync = Sync::new(store, key, sts);
    let write = if is_terminating(sts) {
        None
    } else {
        sync.adopt_revision()
            .or_else(|| sync.adopt_or_disown(store))
            .or_else(|| sync.sync_revision(store))
            .or_else(|| sync.update_claim_owners(store))
            .or_else(|| sync.sync_pods(store, feature_gate))
    };
    match write {
        // A name conflict does not block the status update.
        Some(Write::Create(key, _)) if store.get(&key).is_some() => sync
            .status()
            .or_else(|| sync.sync_pods(store, feature_gate)),
        // Kubernetes updates `observedGeneration` even if a quota denies the creation of pods.
        Some(Write::Create(pod, _)) if pod.kind == Kind::Pod && is_update_unobserved(sts) => {
            sync.status()
        }
        write => write.or_else(|| sync.status()),
    }
}

/// Returns the possible next writes on a cluster that can deny pods. A denied pod does not block
/// the status update. Before Kubernetes 1.38, it does block the deletion of the pods above
/// `replicas`. That is simulated, because it is the harder case for the manager.
pub fn next_if_creates_fail(store: &Store, key: &Key, feature_gate: bool) -> Vec<Write> {
    let (Some(sts), Some(write)) = (store.get(key), next(store, key, feature_gate)) else {
        return Vec::new();
    };
    let sync = Sync::new(store, key, sts);
    let missing = sync.ordinals().find(|n| !sync.pods.contains_key(n));
    let is_surplus = |pod: &Key| ordinal(key, pod).is_some_and(|n| !sync.ordinals().contains(&n));
    let create = match (write, missing) {
        (Write::Delete(pod, _), Some(missing)) if is_surplus(&pod) => sync.create(store, missing),
        (Write::Create(pod, body), _) if pod.kind == Kind::Pod => Write::Create(pod, body),
        (write, _) => return vec![write],
    };
    [create].into_iter().chain(sync.status()).collect()
}

fn is_update_unobserved(sts: &Value) -> bool {
    number(sts, "/status/observedGeneration").max(1) < number(sts, "/metadata/generation")
}

fn pods<'a>(store: &'a Store, key: &Key, sts: &Value) -> BTreeMap<i64, &'a Arc<Value>> {
    store
        .list(Kind::Pod)
        .filter(|(pod, _)| pod.namespace == key.namespace)
        .filter_map(|(pod, object)| Some((ordinal(key, pod)?, object)))
        .filter(|(_, pod)| controller(pod).is_some_and(|owner| owner["uid"] == uid(sts)))
        .collect()
}

/// Returns the matching revisions that are owned by the StatefulSet or orphaned.
fn revisions<'a>(store: &'a Store, key: &Key, sts: &Value) -> BTreeMap<&'a Key, &'a Arc<Value>> {
    let sts_uid = uid(sts);
    store
        .list(Kind::ControllerRevision)
        .filter(|(revision, object)| {
            revision.namespace == key.namespace
                && controller(object).is_none_or(|owner| owner["uid"] == sts_uid)
                && selects(sts, object)
        })
        .collect()
}

fn is_available(pod: &Value) -> bool {
    is_ready(pod) && !is_terminating(pod)
}

impl<'a> Sync<'a> {
    fn new(store: &'a Store, key: &'a Key, sts: &'a Value) -> Self {
        let update = format!("{}-{}", key.name, hash(&sts["spec"]["template"]));
        let revisions = revisions(store, key, sts);
        let stored = str_at(sts, "/status/currentRevision").unwrap_or_default();
        // A terminating StatefulSet keeps `currentRevision` even after that revision is deleted.
        let is_known = revisions.keys().any(|revision| *revision.name == *stored)
            || (is_terminating(sts) && !stored.is_empty());
        Self {
            key,
            sts,
            pods: pods(store, key, sts),
            current: if is_known { stored } else { &update }.to_owned(),
            revisions,
            update,
        }
    }
}

impl Sync<'_> {
    fn replicas(&self) -> i64 {
        number(self.sts, "/spec/replicas")
    }

    fn start(&self) -> i64 {
        number(self.sts, "/spec/ordinals/start")
    }

    fn partition(&self) -> i64 {
        number(self.sts, "/spec/updateStrategy/rollingUpdate/partition")
    }

    fn is_ordered(&self) -> bool {
        self.sts["spec"]["podManagementPolicy"] != "Parallel"
    }

    fn ordinals(&self) -> std::ops::Range<i64> {
        self.start()..self.start() + self.replicas()
    }

    fn adopt_revision(&self) -> Option<Write> {
        let mut all = self.revisions.iter();
        let (key, revision) = all.find(|(_, revision)| controller(revision).is_none())?;
        Some(adopt(key, revision, controller_ref(self.key, self.sts)))
    }

    fn adopt_or_disown(&self, store: &Store) -> Option<Write> {
        let sts_uid = uid(self.sts);
        let in_namespace = |key: &Key| key.namespace == self.key.namespace;
        let is_member = |key: &Key| ordinal(self.key, key).is_some();
        let mut pods = store.list(Kind::Pod).filter(|(key, _)| in_namespace(key));
        let (key, pod) = pods.find(|(key, pod)| match controller(pod) {
            None => is_member(key) && !is_terminating(pod) && selects(self.sts, pod),
            Some(owner) => owner["uid"] == sts_uid && !selects(self.sts, pod),
        })?;
        if controller(pod).is_none() {
            return Some(adopt(key, pod, controller_ref(self.key, self.sts)));
        }
        Some(disown(key, pod, self.sts))
    }

    /// Ensures that the template's revision exists and has the highest number.
    fn sync_revision(&self, store: &Store) -> Option<Write> {
        let namespace = &self.key.namespace;
        let key = Key::new(Kind::ControllerRevision, namespace, &self.update);
        let number_of = |revision: &Value| number(revision, "/revision");
        let newest = self
            .revisions
            .values()
            .map(|r| number_of(r))
            .max()
            .unwrap_or(0);
        if let Some(known) = self.revisions.get(&key) {
            let is_newest = number_of(known) == newest;
            return (!is_newest).then(|| Write::Patch(key, json!({"revision": newest + 1})));
        }
        if store.get(&key).is_some() {
            return None;
        }
        let mut labels = self.sts["spec"]["template"]["metadata"]["labels"].clone();
        labels[HASH] = json!(hash(&self.sts["spec"]["template"]));
        let metadata = json!({"labels": labels, "annotations": self.sts["metadata"]["annotations"],
            "ownerReferences": [controller_ref(self.key, self.sts)]});
        let body = json!({"metadata": metadata, "data": {"spec": {"template": self.sts["spec"]["template"]}}, "revision": newest + 1});
        Some(Write::Create(key, body))
    }

    fn sync_pods(&self, store: &Store, feature_gate: bool) -> Option<Write> {
        if self.is_ordered() {
            return self.sync_pods_in_order(store, feature_gate);
        }
        let condemned = self.pods.iter().rev().find(|(n, pod)| {
            !is_terminating(pod) && (!self.ordinals().contains(n) || !is_live(pod))
        });
        if let Some((_, pod)) = condemned {
            return Some(self.delete(pod));
        }
        match self.ordinals().find(|n| !self.pods.contains_key(n)) {
            Some(missing) => Some(self.create(store, missing)),
            None => self.update(feature_gate),
        }
    }

    /// Implements `OrderedReady`: each pod waits for its predecessors, and scale-down waits for
    /// all.
    fn sync_pods_in_order(&self, store: &Store, feature_gate: bool) -> Option<Write> {
        for n in self.ordinals() {
            match self.pods.get(&n) {
                None => return Some(self.create(store, n)),
                Some(pod) if !is_live(pod) && !is_terminating(pod) => {
                    return Some(self.delete(pod));
                }
                Some(pod) if !is_available(pod) => return None,
                Some(_) => {}
            }
        }
        let condemned = || {
            self.pods
                .iter()
                .filter(|(n, _)| !self.ordinals().contains(n))
        };
        let first_unavailable = condemned()
            .find(|(_, pod)| !is_available(pod))
            .map(|(n, _)| n);
        match condemned().next_back() {
            Some((_, pod)) if is_terminating(pod) => None,
            Some((n, pod)) if !is_ready(pod) && first_unavailable != Some(n) => None,
            Some((_, pod)) => Some(self.delete(pod)),
            None => self.update(feature_gate),
        }
    }

    fn claims<'a>(&'a self, pod: &'a str, ordinal: i64) -> Claims<'a> {
        Claims {
            key: self.key,
            sts: self.sts,
            pod,
            is_desired: self.ordinals().contains(&ordinal),
        }
    }

    /// Updates the owners of claims, which must happen before their pods are deleted.
    fn update_claim_owners(&self, store: &Store) -> Option<Write> {
        self.pods.iter().find_map(|(ordinal, pod)| {
            let name = str_at(pod, "/metadata/name").unwrap_or_default();
            self.claims(name, *ordinal).update_owners(store, pod)
        })
    }

    /// Creates a missing claim, or otherwise the pod.
    fn create(&self, store: &Store, ordinal: i64) -> Write {
        let name = format!("{}-{ordinal}", self.key.name);
        let claims = self.claims(&name, ordinal);
        claims
            .missing(store)
            .unwrap_or_else(|| self.create_pod(store, ordinal, &name))
    }

    fn create_pod(&self, store: &Store, ordinal: i64, name: &str) -> Write {
        let is_old = ordinal < self.start() + self.partition();
        let revision = if is_old { &self.current } else { &self.update };
        let template = self.template(store, revision);
        let mut labels = template["metadata"]["labels"].clone();
        labels["apps.kubernetes.io/pod-index"] = json!(ordinal.to_string());
        labels["statefulset.kubernetes.io/pod-name"] = json!(name);
        labels[REVISION] = json!(revision);
        let mut spec = template["spec"].clone();
        spec["hostname"] = json!(name);
        spec["subdomain"] = self.sts["spec"]["serviceName"].clone();
        let metadata = json!({"namespace": &*self.key.namespace, "name": name, "generateName": format!("{}-", self.key.name),
            "labels": labels, "annotations": template["metadata"]["annotations"], "ownerReferences": [controller_ref(self.key, self.sts)]});
        let body = json!({"metadata": with_finalizers(metadata, template), "spec": spec});
        Write::Create(Key::new(Kind::Pod, &self.key.namespace, name), body)
    }

    fn template<'a>(&'a self, store: &'a Store, revision: &str) -> &'a Value {
        let key = Key::new(Kind::ControllerRevision, &self.key.namespace, revision);
        let source = store
            .get(&key)
            .map_or(self.sts, |revision| &revision["data"]);
        &source["spec"]["template"]
    }

    fn update(&self, feature_gate: bool) -> Option<Write> {
        if self.sts["spec"]["updateStrategy"]["type"] == "OnDelete" {
            None
        } else if feature_gate {
            self.update_many()
        } else {
            self.update_one()
        }
    }

    fn is_old(&self, pod: &Value) -> bool {
        label(pod, REVISION) != self.update
    }

    /// Deletes the outdated pod with the highest ordinal, once all pods above it are available.
    fn update_one(&self) -> Option<Write> {
        let from = self.start() + self.partition();
        for n in self.ordinals().rev().filter(|n| *n >= from) {
            let pod = self.pods.get(&n)?;
            if self.is_old(pod) && !is_terminating(pod) {
                return Some(self.delete(pod));
            }
            if !is_available(pod) {
                return None;
            }
        }
        None
    }

    /// Deletes outdated pods within `maxUnavailable`. With `Parallel`, unavailable ones are deleted
    /// first and regardless of that limit. Pods below the partition do not count against it.
    fn update_many(&self) -> Option<Write> {
        let from = self.start() + self.partition();
        let exposed = || {
            let ordinals = self.ordinals().rev().filter(|n| *n >= from);
            ordinals.filter_map(|n| self.pods.get(&n))
        };
        let unavailable = exposed().filter(|pod| !is_available(pod)).count();
        let old = || exposed().filter(|pod| self.is_old(pod) && !is_terminating(pod));
        if !self.is_ordered()
            && let Some(pod) = old().find(|pod| !is_available(pod))
        {
            return Some(self.delete(pod));
        }
        let pod = old().next()?;
        (i64::try_from(unavailable).unwrap_or(i64::MAX) < self.max_unavailable())
            .then(|| self.delete(pod))
    }

    /// Returns `maxUnavailable`, which is at least 1. A percentage refers to the pods from the
    /// partition on, and is rounded down.
    fn max_unavailable(&self) -> i64 {
        let max_unavailable =
            &self.sts["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"];
        resolve(max_unavailable, self.replicas() - self.partition(), false).max(1)
    }

    fn delete(&self, pod: &Value) -> Write {
        let name = str_at(pod, "/metadata/name").unwrap_or_default();
        Write::delete(&Key::new(Kind::Pod, &self.key.namespace, name), pod)
    }

    fn status(&self) -> Option<Write> {
        let all = || self.pods.values();
        let count = |revision: &str| {
            let live = all().filter(|pod| !is_terminating(pod));
            live.filter(|pod| label(pod, REVISION) == revision).count()
        };
        let ready = all().filter(|pod| is_ready(pod)).count();
        let updated = count(&self.update);
        let desired = usize::try_from(self.replicas()).unwrap_or(0);
        let is_complete = [updated, ready, self.pods.len()] == [desired; 3];
        let (current, current_replicas) = if is_complete {
            (&self.update, updated)
        } else {
            (&self.current, count(&self.current))
        };
        let status = json!({
            "observedGeneration": number(self.sts, "/metadata/generation"),
            "replicas": self.pods.len(), "readyReplicas": ready, "availableReplicas": ready,
            "currentReplicas": current_replicas, "updatedReplicas": updated,
            "currentRevision": current, "updateRevision": self.update,
        });
        update_status(self.key, self.sts, status)
    }
}
