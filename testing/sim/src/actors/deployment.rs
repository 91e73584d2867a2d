//! The Deployment controller of Kubernetes 1.37.

use std::cmp::Reverse;
use std::sync::Arc;

use lws_api::names::annotation::CREATE_RETRY;
use serde_json::{Value, json};

use super::workload::{adopt, controller_ref, hash, selects, update_status};
use super::{Write, annotation, controller, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The label that identifies the template of a ReplicaSet and its pods.
pub const TEMPLATE_HASH: &str = "pod-template-hash";
const REVISION: &str = "deployment.kubernetes.io/revision";
const DESIRED_REPLICAS: &str = "deployment.kubernetes.io/desired-replicas";
const MAX_REPLICAS: &str = "deployment.kubernetes.io/max-replicas";

/// The input of one reconcile: a Deployment with its ReplicaSets, oldest first.
struct Sync<'a> {
    key: &'a Key,
    deployment: &'a Value,
    replica_sets: Vec<(&'a Key, &'a Arc<Value>)>,
    /// The oldest ReplicaSet with the current template.
    new: Option<(&'a Key, &'a Arc<Value>)>,
}

/// Returns the next write for a Deployment.
pub fn next(store: &Store, key: &Key) -> Option<Write> {
    let deployment = store.get(key)?;
    let is_owned = |rs: &Value| match controller(rs) {
        Some(owner) => owner["uid"] == uid(deployment),
        None => selects(deployment, rs) && !is_terminating(rs),
    };
    let mut replica_sets: Vec<_> = store
        .list(Kind::ReplicaSet)
        .filter(|(rs, object)| rs.namespace == key.namespace && is_owned(object))
        .collect();
    replica_sets.sort_by_key(|(key, rs)| (str_at(rs, "/metadata/creationTimestamp"), *key));
    let sync = Sync {
        key,
        deployment,
        new: replica_sets
            .iter()
            .copied()
            .find(|(_, rs)| has_template(rs, &deployment["spec"]["template"])),
        replica_sets,
    };
    let write = if is_terminating(deployment) {
        None
    } else {
        sync.adopt().or_else(|| {
            if sync.is_paused() {
                // No ReplicaSet is created, but an existing new one is still kept up to date.
                let update = sync.new.and_then(|(key, new)| sync.update_new(key, new));
                update.or_else(|| sync.scale())
            } else if sync.is_scaling_event() {
                sync.scale()
            } else {
                sync.rolling_update(store)
            }
        })
    };
    write.or_else(|| sync.clean_up()).or_else(|| sync.status())
}

/// Returns whether a ReplicaSet has a template, apart from the hash label.
fn has_template(rs: &Value, template: &Value) -> bool {
    let own = &rs["spec"]["template"];
    let mut metadata = own["metadata"].clone();
    if let Some(labels) = metadata["labels"].as_object_mut() {
        labels.remove(TEMPLATE_HASH);
    }
    metadata == template["metadata"] && own["spec"] == template["spec"]
}

fn replicas(rs: &Value) -> i64 {
    number(rs, "/spec/replicas")
}

fn available(rs: &Value) -> i64 {
    number(rs, "/status/availableReplicas")
}

fn revision(rs: &Value) -> i64 {
    annotation(rs, REVISION).parse().unwrap_or(0)
}

/// Resolves an integer or a percentage of `total`, rounding up or down.
pub fn resolve(value: &Value, total: i64, round_up: bool) -> i64 {
    let percent = value.as_str().and_then(|text| text.strip_suffix('%'));
    let part = percent.and_then(|number| number.parse::<i64>().ok());
    let part = part.map(|percent| (total * percent + if round_up { 99 } else { 0 }) / 100);
    part.or(value.as_i64()).unwrap_or(0)
}

impl Sync<'_> {
    fn desired_replicas(&self) -> i64 {
        replicas(self.deployment)
    }

    /// Returns `maxUnavailable` and `maxSurge`. If both resolve to 0, `maxUnavailable` is 1.
    fn rollout_limits(&self) -> (i64, i64) {
        let rolling = &self.deployment["spec"]["strategy"]["rollingUpdate"];
        let all = self.desired_replicas();
        let surge = resolve(&rolling["maxSurge"], all, true);
        match resolve(&rolling["maxUnavailable"], all, false) {
            0 if surge == 0 => (1.min(all), 0),
            unavailable => (unavailable.min(all), surge),
        }
    }

    fn max_replicas(&self) -> i64 {
        self.desired_replicas() + self.rollout_limits().1
    }

    fn is_paused(&self) -> bool {
        self.deployment["spec"]["paused"] == true
    }

    fn old(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        let new = self.new.map(|(key, _)| key);
        let replica_sets = self.replica_sets.iter().copied();
        replica_sets.filter(move |(key, _)| Some(*key) != new)
    }

    fn active(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        let replica_sets = self.replica_sets.iter().copied();
        replica_sets.filter(|(_, rs)| replicas(rs) > 0)
    }

    fn adopt(&self) -> Option<Write> {
        let mut replica_sets = self.replica_sets.iter();
        let (key, rs) = replica_sets.find(|(_, rs)| controller(rs).is_none())?;
        Some(adopt(key, rs, controller_ref(self.key, self.deployment)))
    }

    /// Returns whether `spec.replicas` changed since an active ReplicaSet was last sized.
    fn is_scaling_event(&self) -> bool {
        let expected = self.desired_replicas().to_string();
        self.active()
            .map(|(_, rs)| annotation(rs, DESIRED_REPLICAS))
            .any(|desired| !desired.is_empty() && desired != expected)
    }

    fn resize(&self, key: &Key, rs: &Value, size: i64) -> Option<Write> {
        let annotations = json!({DESIRED_REPLICAS: self.desired_replicas().to_string(), MAX_REPLICAS: self.max_replicas().to_string()});
        let is_annotated = annotation(rs, DESIRED_REPLICAS) == annotations[DESIRED_REPLICAS]
            && annotation(rs, MAX_REPLICAS) == annotations[MAX_REPLICAS];
        let patch = json!({"metadata": {"uid": uid(rs), "annotations": annotations}, "spec": {"replicas": size.max(0)}});
        (replicas(rs) != size.max(0) || !is_annotated).then(|| Write::Patch(key.clone(), patch))
    }

    /// Scales the ReplicaSets proportionally, unless only one has replicas or the new one already
    /// has all desired replicas available.
    fn scale(&self) -> Option<Write> {
        let mut active: Vec<_> = self.active().collect();
        if active.len() <= 1 {
            let latest = self.new.or_else(|| self.replica_sets.last().copied());
            let (key, rs) = active.first().copied().or(latest)?;
            return self.resize(key, rs, self.desired_replicas());
        }
        let is_saturated = |rs: &Value| {
            let desired = self.desired_replicas();
            replicas(rs) == desired
                && annotation(rs, DESIRED_REPLICAS) == desired.to_string()
                && available(rs) == desired
        };
        if self.new.is_some_and(|(_, rs)| is_saturated(rs)) {
            let mut old = self.old().filter(|(_, rs)| replicas(rs) > 0);
            return old.find_map(|(key, rs)| self.resize(key, rs, 0));
        }
        let allowed = if self.desired_replicas() > 0 {
            self.max_replicas()
        } else {
            0
        };
        let add = allowed - active.iter().map(|(_, rs)| replicas(rs)).sum::<i64>();
        // The largest comes first. Ties favor the newer ReplicaSet in a scale-up.
        if add > 0 {
            active.reverse();
        }
        active.sort_by_key(|(_, rs)| Reverse(replicas(rs)));
        let mut added = 0;
        let mut sizes = Vec::new();
        for (_, rs) in &active {
            let share = self.share(rs, add, added);
            added += share;
            sizes.push(replicas(rs) + share);
        }
        if let Some(first) = sizes.first_mut() {
            *first += add - added;
        }
        let mut all = active.into_iter().zip(sizes);
        all.find_map(|((key, rs), size)| self.resize(key, rs, size))
    }

    /// Returns a ReplicaSet's share of `add` pods, of which `added` are already distributed.
    fn share(&self, rs: &Value, add: i64, added: i64) -> i64 {
        if add == 0 || add == added {
            return 0;
        }
        let before = annotation(rs, MAX_REPLICAS).parse();
        let before: i64 = before.unwrap_or(number(self.deployment, "/status/replicas"));
        let share = if self.desired_replicas() == 0 {
            -replicas(rs)
        } else if before == 0 {
            0
        } else {
            // Round to the nearest integer.
            let size = (2 * replicas(rs) * self.max_replicas() + before) / (2 * before);
            size - replicas(rs)
        };
        if add > 0 {
            share.min(add - added)
        } else {
            share.max(add - added)
        }
    }

    fn rolling_update(&self, store: &Store) -> Option<Write> {
        let Some((key, new)) = self.new else {
            return Some(self.create(store));
        };
        self.update_new(key, new)
            .or_else(|| self.scale_new(key, new))
            .or_else(|| self.scale_down_old(new))
    }

    /// Updates the fields of the new ReplicaSet that do not depend on the strategy.
    fn update_new(&self, key: &Key, new: &Value) -> Option<Write> {
        self.sync_revision(key, new)
            .or_else(|| self.copy_min_ready(key, new))
            .or_else(|| self.copy_create_retry(key, new))
    }

    /// Copies `minReadySeconds` to the new ReplicaSet. Old ones keep their value.
    fn copy_min_ready(&self, key: &Key, new: &Value) -> Option<Write> {
        let desired = &self.deployment["spec"]["minReadySeconds"];
        (new["spec"]["minReadySeconds"] != *desired).then(|| {
            let patch =
                json!({"metadata": {"uid": uid(new)}, "spec": {"minReadySeconds": desired}});
            Write::Patch(key.clone(), patch)
        })
    }

    /// Kubernetes copies all annotations to the new ReplicaSet. Only this one has an effect there.
    fn copy_create_retry(&self, key: &Key, new: &Value) -> Option<Write> {
        let desired = annotation(self.deployment, CREATE_RETRY);
        (!desired.is_empty() && annotation(new, CREATE_RETRY) != desired).then(|| {
            let patch =
                json!({"metadata": {"uid": uid(new), "annotations": {CREATE_RETRY: desired}}});
            Write::Patch(key.clone(), patch)
        })
    }

    /// Gives the new ReplicaSet the highest revision number and copies it to the Deployment.
    fn sync_revision(&self, key: &Key, new: &Value) -> Option<Write> {
        let newest = self.old().map(|(_, rs)| revision(rs)).max().unwrap_or(0);
        let annotate = |key: &Key, object: &Value, number: i64| {
            let patch = json!({"metadata": {"uid": uid(object), "annotations": {REVISION: number.to_string()}}});
            Write::Patch(key.clone(), patch)
        };
        if revision(new) <= newest {
            return Some(annotate(key, new, newest + 1));
        }
        let is_annotated = revision(self.deployment) == revision(new);
        (!is_annotated).then(|| annotate(self.key, self.deployment, revision(new)))
    }

    /// Returns the size to which `maxSurge` lets the new ReplicaSet grow.
    fn new_size(&self, current: i64) -> i64 {
        let all: i64 = self.replica_sets.iter().map(|(_, rs)| replicas(rs)).sum();
        let more = (self.max_replicas() - all).min(self.desired_replicas() - current);
        if all >= self.max_replicas() {
            current
        } else {
            current + more
        }
    }

    fn create(&self, store: &Store) -> Write {
        let template = &self.deployment["spec"]["template"];
        let collisions = number(self.deployment, "/status/collisionCount");
        let hash = hash((template, collisions));
        let name = format!("{}-{hash}", self.key.name);
        let key = Key::new(Kind::ReplicaSet, &self.key.namespace, &name);
        if store.get(&key).is_some() {
            return Write::Status(self.key.clone(), json!({"status": self.compute_status(1)}));
        }
        let newest = self.old().map(|(_, rs)| revision(rs)).max().unwrap_or(0);
        let mut template = template.clone();
        template["metadata"]["labels"][TEMPLATE_HASH] = json!(hash);
        let mut selector = self.deployment["spec"]["selector"].clone();
        selector["matchLabels"][TEMPLATE_HASH] = json!(hash);
        let metadata = json!({"labels": template["metadata"]["labels"],
            "annotations": {DESIRED_REPLICAS: self.desired_replicas().to_string(), MAX_REPLICAS: self.max_replicas().to_string(), REVISION: (newest + 1).to_string()},
            "ownerReferences": [controller_ref(self.key, self.deployment)]});
        let mut spec =
            json!({"replicas": self.new_size(0), "selector": selector, "template": template});
        if let Some(seconds) = self.deployment["spec"].get("minReadySeconds") {
            spec["minReadySeconds"] = seconds.clone();
        }
        Write::Create(key, json!({"metadata": metadata, "spec": spec}))
    }

    fn scale_new(&self, key: &Key, new: &Value) -> Option<Write> {
        let (current, desired) = (replicas(new), self.desired_replicas());
        let size = if current > desired {
            desired
        } else {
            self.new_size(current)
        };
        (size != current)
            .then(|| self.resize(key, new, size))
            .flatten()
    }

    /// Scales old ReplicaSets down within `maxUnavailable`, unavailable pods first.
    fn scale_down_old(&self, new: &Value) -> Option<Write> {
        let all = || self.replica_sets.iter();
        let sum = |count: fn(&Value) -> i64| all().map(|(_, rs)| count(rs)).sum::<i64>();
        let min = self.desired_replicas() - self.rollout_limits().0;
        let removable = sum(replicas) - min - (replicas(new) - available(new));
        if removable <= 0 {
            return None;
        }
        let unavailable = |rs: &Value| (replicas(rs) - available(rs)).clamp(0, replicas(rs));
        let mut old = self.old();
        if let Some((key, rs)) = old.find(|(_, rs)| unavailable(rs) > 0) {
            return self.resize(key, rs, replicas(rs) - unavailable(rs).min(removable));
        }
        let removable = removable.min(sum(available) - min);
        let mut old = self.old();
        let (key, rs) = old.find(|(_, rs)| replicas(rs) > 0)?;
        (removable > 0)
            .then(|| self.resize(key, rs, replicas(rs) - removable.min(replicas(rs))))
            .flatten()
    }

    fn is_complete(&self) -> bool {
        let status = &self.deployment["status"];
        let count = |name: &str| status[name].as_i64().unwrap_or(0);
        let counts = ["updatedReplicas", "replicas", "availableReplicas"];
        counts
            .into_iter()
            .all(|name| count(name) == self.desired_replicas())
            && count("observedGeneration") >= number(self.deployment, "/metadata/generation")
    }

    /// Deletes empty ReplicaSets beyond `revisionHistoryLimit`.
    fn clean_up(&self) -> Option<Write> {
        if is_terminating(self.deployment) || !(self.is_complete() || self.is_paused()) {
            return None;
        }
        let mut old: Vec<_> = self.old().filter(|(_, rs)| !is_terminating(rs)).collect();
        let limit = number(self.deployment, "/spec/revisionHistoryLimit");
        let excess = old
            .len()
            .saturating_sub(usize::try_from(limit).unwrap_or(0));
        old.sort_by_key(|(_, rs)| revision(rs));
        let is_empty = |rs: &Value| {
            let observed = number(rs, "/status/observedGeneration");
            replicas(rs) == 0
                && number(rs, "/status/replicas") == 0
                && observed >= number(rs, "/metadata/generation")
        };
        let (key, rs) = old.into_iter().take(excess).find(|(_, rs)| is_empty(rs))?;
        Some(Write::delete(key, rs))
    }

    /// Computes the status, adding `collisions` to `collisionCount`.
    fn compute_status(&self, collisions: i64) -> Value {
        let sum = |name: &str| {
            let count = |rs: &Value| rs["status"][name].as_i64().unwrap_or(0);
            let all = self.replica_sets.iter();
            all.map(|(_, rs)| count(rs)).sum::<i64>()
        };
        let updated = self.new.map_or(0, |(_, rs)| number(rs, "/status/replicas"));
        let collisions = number(self.deployment, "/status/collisionCount") + collisions;
        let mut status = json!({
            "observedGeneration": number(self.deployment, "/metadata/generation"),
            "replicas": sum("replicas"), "updatedReplicas": updated, "readyReplicas": sum("readyReplicas"),
            "availableReplicas": sum("availableReplicas"),
            "unavailableReplicas": (sum("replicas") - sum("availableReplicas")).max(0),
        });
        if collisions > 0 {
            status["collisionCount"] = json!(collisions);
        }
        status
    }

    fn status(&self) -> Option<Write> {
        update_status(self.key, self.deployment, self.compute_status(0))
    }
}
