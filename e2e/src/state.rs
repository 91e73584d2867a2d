//! The observed objects of a namespace and their history.
//!
//! A `since` argument is an index into the history, as returned by `TestContext::history_position`.

mod ds;
mod rollout;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Instant;

use anyhow::Result;
use kube::Client;
use kube::api::ListParams;
use lws_api::names::label::{GROUP_INDEX, NAME, REVISION};

pub use self::ds::RoleCounts;
use crate::object::{Kind, Object};

/// The type of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// The object was created.
    Added,
    /// The object was updated.
    Modified,
    /// The object was removed.
    Deleted,
}

/// One observed change.
#[derive(Clone, Debug)]
pub struct Change {
    /// The time at which the change was observed.
    pub at: Instant,
    /// The kind of the object.
    pub kind: Kind,
    /// The type of the change.
    pub verb: Verb,
    /// The object after the change, or its last version if it was removed.
    pub object: Object,
}

/// The objects of a namespace and all changes so far.
#[derive(Default)]
pub struct NamespaceState {
    objects: BTreeMap<(Kind, String), Object>,
    history: Vec<Change>,
}

impl NamespaceState {
    /// Takes a snapshot of some kinds without watching them.
    pub async fn list(client: &Client, namespace: &str, kinds: &[Kind]) -> Result<Self> {
        let mut state = Self::default();
        for &kind in kinds {
            let api = kind.api(client.clone(), namespace);
            for object in api.list(&ListParams::default()).await? {
                state.apply(kind, Object::from_dynamic(kind, object));
            }
        }
        Ok(state)
    }

    /// Records a version of an object. A different UID is recorded as a deletion and an addition.
    pub fn apply(&mut self, kind: Kind, object: Object) {
        let key = (kind, object.name().to_owned());
        let verb = match self.objects.get(&key) {
            None => Verb::Added,
            Some(known) if known.version() == object.version() => return,
            Some(known) if known.uid() == object.uid() => Verb::Modified,
            Some(known) => {
                let replaced = known.clone();
                self.record(kind, Verb::Deleted, replaced);
                Verb::Added
            }
        };
        self.objects.insert(key, object.clone());
        self.record(kind, verb, object);
    }

    pub(crate) fn delete(&mut self, kind: Kind, name: &str) {
        if let Some(object) = self.objects.remove(&(kind, name.to_owned())) {
            self.record(kind, Verb::Deleted, object);
        }
    }

    fn record(&mut self, kind: Kind, verb: Verb, object: Object) {
        let at = Instant::now();
        self.history.push(Change {
            at,
            kind,
            verb,
            object,
        });
    }

    /// Returns the time of the last change to an object other than an Event.
    pub(crate) fn last_change(&self) -> Option<Instant> {
        let mut changes = self.history.iter();
        Some(changes.rfind(|change| change.kind != Kind::Event)?.at)
    }

    /// Returns all changes, oldest first.
    pub fn history(&self) -> &[Change] {
        &self.history
    }

    /// Returns every observed version of the objects of a kind, oldest first.
    pub fn versions(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        let changes = self
            .history
            .iter()
            .filter(move |change| change.kind == kind);
        changes.map(|change| &change.object)
    }

    /// Returns the objects of a kind, sorted by name.
    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.objects
            .range((kind, String::new())..)
            .take_while(move |((other, _), _)| *other == kind)
            .map(|(_, object)| object)
    }

    /// Returns the sorted names of the objects of a kind.
    pub fn names(&self, kind: Kind) -> Vec<&str> {
        self.all(kind).map(Object::name).collect()
    }

    /// Returns an object if it exists.
    pub fn find(&self, kind: Kind, name: &str) -> Option<&Object> {
        self.objects.get(&(kind, name.to_owned()))
    }

    /// Returns whether an object exists.
    pub fn has(&self, kind: Kind, name: &str) -> bool {
        self.find(kind, name).is_some()
    }

    /// Returns whether an object exists with a UID other than `old`.
    pub fn has_new_uid(&self, kind: Kind, name: &str, old: &str) -> bool {
        self.find(kind, name)
            .is_some_and(|object| object.uid() != old)
    }

    /// Returns an object. Panics if it does not exist.
    pub fn get(&self, kind: Kind, name: &str) -> &Object {
        self.find(kind, name)
            .unwrap_or_else(|| panic!("{kind:?} {name} does not exist"))
    }

    /// Returns a pod. Panics if it does not exist.
    pub fn pod(&self, name: &str) -> &Object {
        self.get(Kind::Pod, name)
    }

    /// Returns a StatefulSet. Panics if it does not exist.
    pub fn stateful_set(&self, name: &str) -> &Object {
        self.get(Kind::StatefulSet, name)
    }

    /// Returns a LeaderWorkerSet. Panics if it does not exist.
    pub fn lws(&self, name: &str) -> &Object {
        self.get(Kind::Lws, name)
    }

    /// Returns the pods of a LeaderWorkerSet, sorted by name.
    pub fn pods_of(&self, lws: &str) -> impl Iterator<Item = &Object> {
        self.all(Kind::Pod)
            .filter(move |pod| pod.label(NAME) == Some(lws))
    }

    /// Returns the pods of a group, leader first.
    pub fn group(&self, lws: &str, index: i64) -> Vec<&Object> {
        let index = index.to_string();
        self.pods_of(lws)
            .filter(|pod| pod.label(GROUP_INDEX) == Some(index.as_str()))
            .collect()
    }

    /// Returns the indexes of the groups that have a pod.
    pub fn groups(&self, lws: &str) -> BTreeSet<i64> {
        self.pods_of(lws).filter_map(group_index).collect()
    }

    /// Returns the ControllerRevisions of a LeaderWorkerSet.
    pub fn revisions_of(&self, lws: &str) -> Vec<&Object> {
        let owner = self.lws(lws);
        self.all(Kind::Revision)
            .filter(|revision| revision.is_controlled_by(owner))
            .collect()
    }

    /// Returns the UIDs of a group's pods, by name.
    pub fn group_uids(&self, lws: &str, group: i64) -> BTreeMap<String, String> {
        uids(self.group(lws, group).into_iter())
    }

    /// Returns the UIDs of a LeaderWorkerSet's pods, by name.
    pub fn pod_uids(&self, lws: &str) -> BTreeMap<String, String> {
        uids(self.pods_of(lws))
    }

    /// Returns every UID that was observed under a name.
    pub fn observed_uids(&self, kind: Kind, name: &str) -> BTreeSet<String> {
        self.history
            .iter()
            .filter(|change| change.kind == kind && change.object.name() == name)
            .map(|change| change.object.uid().to_owned())
            .collect()
    }

    /// Returns whether the status is current and reports all groups as ready and updated.
    pub fn is_available(&self, lws: &str) -> bool {
        self.find(Kind::Lws, lws).is_some_and(|lws| {
            let desired = lws.int_at("/spec/replicas");
            is_observed(lws)
                && lws.is("Available")
                && lws.int_at("/status/readyReplicas") == desired
                && lws.int_at("/status/updatedReplicas") == desired
                && lws.int_at("/status/replicas") == desired
        })
    }

    /// Returns whether the group has the same pod names as `old`, each with a different UID.
    pub fn is_replaced(&self, lws: &str, group: i64, old: &BTreeMap<String, String>) -> bool {
        let new = self.group_uids(lws, group);
        new.len() == old.len()
            && new
                .iter()
                .all(|(name, uid)| old.get(name).is_some_and(|old| old != uid))
    }

    /// Returns the messages of the events with this reason, once per occurrence.
    pub fn events(&self, reason: &str) -> Vec<&str> {
        self.all(Kind::Event)
            .filter(|event| event["reason"] == reason)
            .flat_map(|event| {
                let times = event.int_at("/series/count").max(1);
                (0..times).map(|_| event.str_at("/note"))
            })
            .collect()
    }

    /// Returns whether an event has this type and reason, and a message containing `substring`.
    pub fn has_event(&self, event_type: &str, reason: &str, substring: &str) -> bool {
        self.all(Kind::Event).any(|event| {
            event["type"] == event_type
                && event["reason"] == reason
                && event.str_at("/note").contains(substring)
        })
    }

    /// Formats the objects, events and latest changes for the output of a failed test.
    pub fn describe(&self) -> String {
        let mut output = String::from("objects:\n");
        for ((kind, _), object) in &self.objects {
            if *kind != Kind::Event {
                let _ = writeln!(output, "  {}", summary(*kind, object));
            }
            let conditions = object.at("/status/conditions").as_array();
            for condition in conditions.into_iter().flatten() {
                let [name, status, reason, message] = ["type", "status", "reason", "message"]
                    .map(|field| condition[field].as_str().unwrap_or_default());
                if !message.is_empty() {
                    let _ = writeln!(output, "    {name}={status} {reason}: {message}");
                }
            }
        }
        output.push_str("events:\n");
        for event in self.all(Kind::Event) {
            let _ = writeln!(
                output,
                "  {} {} {}/{}: {}",
                event.str_at("/type"),
                event.str_at("/reason"),
                event.str_at("/regarding/kind"),
                event.str_at("/regarding/name"),
                event.str_at("/note")
            );
        }
        output.push_str("history:\n");
        let skipped = self.history.len().saturating_sub(MAX_PRINTED_CHANGES);
        for change in self.history.iter().skip(skipped) {
            if change.kind != Kind::Event {
                let _ = writeln!(
                    output,
                    "  {:>7.2} {:?} {}",
                    change.at.duration_since(self.history[0].at).as_secs_f64(),
                    change.verb,
                    summary(change.kind, &change.object)
                );
            }
        }
        output
    }
}

const MAX_PRINTED_CHANGES: usize = 150;

/// Returns whether the status describes the current generation.
pub(crate) fn is_observed(lws: &Object) -> bool {
    lws.int_at("/status/observedGeneration") == lws.int_at("/metadata/generation")
}

pub(crate) fn group_index(pod: &Object) -> Option<i64> {
    pod.label(GROUP_INDEX)?.parse().ok()
}

fn uids<'a>(pods: impl Iterator<Item = &'a Object>) -> BTreeMap<String, String> {
    pods.map(|pod| (pod.name().to_owned(), pod.uid().to_owned()))
        .collect()
}

fn summary(kind: Kind, object: &Object) -> String {
    let uid = object.uid().get(..8).unwrap_or_default();
    let mut output = format!("{kind:?} {} ({uid})", object.name());
    if object.is_terminating() {
        let _ = write!(output, " terminating {}", object.at("/metadata/finalizers"));
    }
    // Each kind has only some of these fields.
    for pointer in [
        "/metadata/generation",
        "/spec/replicas",
        "/spec/updateStrategy/rollingUpdate/partition",
        "/spec/schedulingGates",
        "/spec/nodeName",
        "/status/nominatedNodeName",
        "/status/reclaims",
        "/spec/containers/0/image",
        "/spec/schedulingPolicy/gang/minCount",
    ] {
        if let (Some(value), Some((_, field))) =
            (object.json().pointer(pointer), pointer.rsplit_once('/'))
        {
            let _ = write!(output, " {field}={value}");
        }
    }
    if let Some(revision) = object.label(REVISION) {
        let _ = write!(output, " revision={revision}");
    }
    let _ = write!(output, " status: {:?}", object.true_conditions());
    for (field, value) in object["status"].as_object().into_iter().flatten() {
        if value.is_number() || field == "phase" || field == "roleStatuses" {
            let _ = write!(output, " {field}={value}");
        }
    }
    output
}
