//! The Deployment controller of Kubernetes 1.37.

use std::cmp::Reverse;
use std::sync::Arc;

use serde_json::{Value, json};

use super::workload::{adopt, controller_ref, hash, selects, update_status};
use super::{Write, annotation, controller, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The label that identifies the template of a ReplicaSet and its pods.
pub const HASH: &str = "pod-template-hash";
const REVISION: &str = "deployment.kubernetes.io/revision";
const DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
const MAX_REPLICAS: &str = "deployment.kubernetes.io/max-replicas";

/// One Deployment with its ReplicaSets, oldest first.
struct Sync<'a> {
    key: &'a Key,
    deployment: &'a Value,
    sets: Vec<(&'a Key, &'a Arc<Value>)>,
    /// The oldest ReplicaSet with the current template.
    new: Option<(&'a Key, &'a Arc<Value>)>,
}

/// Returns the next write for a Deployment.
pub fn next(store: &Store, key: &Key) -> Option<Write> {
    let deployment = store.get(key)?;
    let is_owned = |set: &Value| match controller(set) {
        Some(owner) => owner["uid"] == uid(deployment),
        None => selects(deployment, set) && !is_terminating(set),
    };
    let mut sets: Vec<_> = store
        .list(Kind::ReplicaSet)
        .filter(|(set, object)| set.namespace == key.namespace && is_owned(object))
        .collect();
    sets.sort_by_key(|(key, set)| (str_at(set, "/metadata/creationTimestamp"), *key));
    let sync = Sync {
        key,
        deployment,
        new: sets
            .iter()
            .copied()
            .find(|(_, set)| has_template(set, &deployment["spec"]["template"])),
        sets,
    };
    let work = if is_terminating(deployment) {
        None
    } else {
        sync.adopt().or_else(|| {
            if sync.is_paused() || sync.is_scaled() {
                sync.scale()
            } else {
                sync.roll(store)
            }
        })
    };
    work.or_else(|| sync.clean_up()).or_else(|| sync.status())
}

/// Returns whether a ReplicaSet has a template, apart from the hash label.
fn has_template(set: &Value, template: &Value) -> bool {
    let own = &set["spec"]["template"];
    let mut metadata = own["metadata"].clone();
    if let Some(labels) = metadata["labels"].as_object_mut() {
        labels.remove(HASH);
    }
    metadata == template["metadata"] && own["spec"] == template["spec"]
}

fn replicas(set: &Value) -> i64 {
    number(set, "/spec/replicas")
}

fn available(set: &Value) -> i64 {
    number(set, "/status/availableReplicas")
}

fn revision(set: &Value) -> i64 {
    annotation(set, REVISION).parse().unwrap_or(0)
}

/// Resolves an integer or a percentage of `all`, rounding up or down.
pub fn resolve(value: &Value, all: i64, up: bool) -> i64 {
    let percent = value.as_str().and_then(|text| text.strip_suffix('%'));
    let part = percent.and_then(|number| number.parse::<i64>().ok());
    let part = part.map(|percent| (all * percent + if up { 99 } else { 0 }) / 100);
    part.or(value.as_i64()).unwrap_or(0)
}

impl Sync<'_> {
    fn desired_replicas(&self) -> i64 {
        replicas(self.deployment)
    }

    /// Returns `maxUnavailable` and `maxSurge`. If both resolve to 0, `maxUnavailable` is 1.
    fn budget(&self) -> (i64, i64) {
        let rolling = &self.deployment["spec"]["strategy"]["rollingUpdate"];
        let all = self.desired_replicas();
        let surge = resolve(&rolling["maxSurge"], all, true);
        match resolve(&rolling["maxUnavailable"], all, false) {
            0 if surge == 0 => (1.min(all), 0),
            unavailable => (unavailable.min(all), surge),
        }
    }

    fn max_replicas(&self) -> i64 {
        self.desired_replicas() + self.budget().1
    }

    fn is_paused(&self) -> bool {
        self.deployment["spec"]["paused"] == true
    }

    fn old(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        let new = self.new.map(|(key, _)| key);
        let sets = self.sets.iter().copied();
        sets.filter(move |(key, _)| Some(*key) != new)
    }

    fn active(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        let sets = self.sets.iter().copied();
        sets.filter(|(_, set)| replicas(set) > 0)
    }

    fn adopt(&self) -> Option<Write> {
        let mut sets = self.sets.iter();
        let (key, set) = sets.find(|(_, set)| controller(set).is_none())?;
        Some(adopt(key, set, controller_ref(self.key, self.deployment)))
    }

    /// Returns whether `spec.replicas` changed since an active ReplicaSet was last sized.
    fn is_scaled(&self) -> bool {
        let expected = self.desired_replicas().to_string();
        self.active()
            .map(|(_, set)| annotation(set, DESIRED))
            .any(|desired| !desired.is_empty() && desired != expected)
    }

    fn resize(&self, key: &Key, set: &Value, size: i64) -> Option<Write> {
        let annotations = json!({DESIRED: self.desired_replicas().to_string(), MAX_REPLICAS: self.max_replicas().to_string()});
        let is_annotated = annotation(set, DESIRED) == annotations[DESIRED]
            && annotation(set, MAX_REPLICAS) == annotations[MAX_REPLICAS];
        let patch = json!({"metadata": {"uid": uid(set), "annotations": annotations}, "spec": {"replicas": size.max(0)}});
        (replicas(set) != size.max(0) || !is_annotated).then(|| Write::Patch(key.clone(), patch))
    }

    /// Scales the ReplicaSets proportionally, unless only one is active or the new one is
    /// saturated.
    fn scale(&self) -> Option<Write> {
        let mut active: Vec<_> = self.active().collect();
        if active.len() <= 1 {
            let latest = self.new.or_else(|| self.sets.last().copied());
            let (key, set) = active.first().copied().or(latest)?;
            return self.resize(key, set, self.desired_replicas());
        }
        let is_saturated = |set: &Value| {
            let desired = self.desired_replicas();
            replicas(set) == desired
                && annotation(set, DESIRED) == desired.to_string()
                && available(set) == desired
        };
        if self.new.is_some_and(|(_, set)| is_saturated(set)) {
            let mut old = self.old().filter(|(_, set)| replicas(set) > 0);
            return old.find_map(|(key, set)| self.resize(key, set, 0));
        }
        let allowed = if self.desired_replicas() > 0 {
            self.max_replicas()
        } else {
            0
        };
        let add = allowed - active.iter().map(|(_, set)| replicas(set)).sum::<i64>();
        // The largest comes first. Ties favor the newer ReplicaSet in a scale-up.
        if add > 0 {
            active.reverse();
        }
        active.sort_by_key(|(_, set)| Reverse(replicas(set)));
        let mut added = 0;
        let mut sizes = Vec::new();
        for (_, set) in &active {
            let share = self.share(set, add, added);
            added += share;
            sizes.push(replicas(set) + share);
        }
        if let Some(first) = sizes.first_mut() {
            *first += add - added;
        }
        let mut all = active.into_iter().zip(sizes);
        all.find_map(|((key, set), size)| self.resize(key, set, size))
    }

    /// Returns a ReplicaSet's share of `add` pods, of which `added` are already distributed.
    fn share(&self, set: &Value, add: i64, added: i64) -> i64 {
        if add == 0 || add == added {
            return 0;
        }
        let before = annotation(set, MAX_REPLICAS).parse();
        let before: i64 = before.unwrap_or(number(self.deployment, "/status/replicas"));
        let share = if self.desired_replicas() == 0 {
            -replicas(set)
        } else if before == 0 {
            0
        } else {
            // Round to the nearest integer.
            let size = (2 * replicas(set) * self.max_replicas() + before) / (2 * before);
            size - replicas(set)
        };
        if add > 0 {
            share.min(add - added)
        } else {
            share.max(add - added)
        }
    }

    fn roll(&self, store: &Store) -> Option<Write> {
        let Some((key, new)) = self.new else {
            return Some(self.create(store));
        };
        self.sync_revision(key, new)
            .or_else(|| self.copy_min_ready(key, new))
            .or_else(|| self.scale_new(key, new))
            .or_else(|| self.scale_down_old(new))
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

    /// Gives the new ReplicaSet the highest revision number and copies it to the Deployment.
    fn sync_revision(&self, key: &Key, new: &Value) -> Option<Write> {
        let newest = self.old().map(|(_, set)| revision(set)).max().unwrap_or(0);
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
        let all: i64 = self.sets.iter().map(|(_, set)| replicas(set)).sum();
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
        let newest = self.old().map(|(_, set)| revision(set)).max().unwrap_or(0);
        let mut template = template.clone();
        template["metadata"]["labels"][HASH] = json!(hash);
        let mut selector = self.deployment["spec"]["selector"].clone();
        selector["matchLabels"][HASH] = json!(hash);
        let metadata = json!({"labels": template["metadata"]["labels"],
            "annotations": {DESIRED: self.desired_replicas().to_string(), MAX_REPLICAS: self.max_replicas().to_string(), REVISION: (newest + 1).to_string()},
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
        let sum =
            |count: fn(&Value) -> i64| self.sets.iter().map(|(_, set)| count(set)).sum::<i64>();
        let min = self.desired_replicas() - self.budget().0;
        let spare = sum(replicas) - min - (replicas(new) - available(new));
        if spare <= 0 {
            return None;
        }
        let unavailable = |set: &Value| (replicas(set) - available(set)).clamp(0, replicas(set));
        let mut old = self.old();
        if let Some((key, set)) = old.find(|(_, set)| unavailable(set) > 0) {
            return self.resize(key, set, replicas(set) - unavailable(set).min(spare));
        }
        let spare = spare.min(sum(available) - min);
        let mut old = self.old();
        let (key, set) = old.find(|(_, set)| replicas(set) > 0)?;
        (spare > 0)
            .then(|| self.resize(key, set, replicas(set) - spare.min(replicas(set))))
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
        let mut old: Vec<_> = self.old().filter(|(_, set)| !is_terminating(set)).collect();
        let limit = number(self.deployment, "/spec/revisionHistoryLimit");
        let excess = old
            .len()
            .saturating_sub(usize::try_from(limit).unwrap_or(0));
        old.sort_by_key(|(_, set)| revision(set));
        let is_empty = |set: &Value| {
            let observed = number(set, "/status/observedGeneration");
            replicas(set) == 0
                && number(set, "/status/replicas") == 0
                && observed >= number(set, "/metadata/generation")
        };
        let (key, set) = old
            .into_iter()
            .take(excess)
            .find(|(_, set)| is_empty(set))?;
        Some(Write::delete(key, set))
    }

    /// Computes the status, adding `collisions` to `collisionCount`.
    fn compute_status(&self, collisions: i64) -> Value {
        let sum = |name: &str| {
            let count = |set: &Value| set["status"][name].as_i64().unwrap_or(0);
            self.sets.iter().map(|(_, set)| count(set)).sum::<i64>()
        };
        let updated = self
            .new
            .map_or(0, |(_, set)| number(set, "/status/replicas"));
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
