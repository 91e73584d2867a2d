//! Holds the objects that were read for one LeaderWorkerSet, with helpers to look them up.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{ControllerRevision, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{Event, Node, Pod, PodCondition, PodStatus, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::ResourceExt;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;

use crate::objects::{is_controlled_by, label_value, last_observed};

/// The objects that a report is built from.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub lws: LeaderWorkerSet,
    /// The member pods of the LeaderWorkerSet.
    pub pods: Vec<Pod>,
    /// All StatefulSets of the namespace.
    pub stateful_sets: Vec<StatefulSet>,
    /// The Deployment with the LeaderWorkerSet's name, regardless of its owner.
    pub deployment: Option<Deployment>,
    /// The ControllerRevisions of the LeaderWorkerSet. Empty if the user cannot list them.
    pub revisions: Vec<ControllerRevision>,
    /// All Services of the namespace.
    pub services: Vec<Service>,
    /// All events of the namespace.
    pub events: Vec<Event>,
    /// All nodes. Empty if the user cannot list nodes.
    pub nodes: Vec<Node>,
    pub now: Timestamp,
    /// The connection flags that printed commands repeat.
    pub cluster_flags: String,
}

impl Snapshot {
    /// Returns the conditions of the LeaderWorkerSet.
    pub fn conditions(&self) -> &[Condition] {
        match &self.lws.status {
            Some(status) => &status.conditions,
            None => &[],
        }
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name_any() == name)
    }

    /// Returns the leader StatefulSet, if the LeaderWorkerSet controls it.
    pub fn leader_sts(&self) -> Option<&StatefulSet> {
        self.stateful_set(&self.lws.name_any())
            .filter(|object| is_controlled_by(&object.metadata, &self.lws.metadata))
    }

    /// Returns the StatefulSet with this name, regardless of its owner.
    pub fn stateful_set(&self, name: &str) -> Option<&StatefulSet> {
        self.stateful_sets
            .iter()
            .find(|object| object.metadata.name.as_deref() == Some(name))
    }
}

pub fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

pub fn is_leader(pod: &Pod) -> bool {
    label_value(&pod.metadata, label::WORKER_INDEX) == "0"
}

/// Returns whether the pod is ready and not terminating.
pub fn is_ready(pod: &Pod) -> bool {
    let ready = pod.status.as_ref().and_then(|it| condition(it, "Ready"));
    pod.metadata.deletion_timestamp.is_none() && ready.is_some_and(|it| it.status == "True")
}

pub fn condition<'a>(status: &'a PodStatus, kind: &str) -> Option<&'a PodCondition> {
    let mut conditions = status.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == kind)
}

/// Returns the latest warning message for each event reason of an object.
pub fn warnings<'a>(events: &'a [Event], about: &ObjectMeta) -> BTreeMap<&'a str, &'a str> {
    events_for(events, about)
        .into_iter()
        .filter(|event| event.type_.as_deref() == Some("Warning"))
        .filter_map(|event| Some((event.reason.as_deref()?, event.message.as_deref()?)))
        .collect()
}

/// Returns the events of an object, oldest first.
pub fn events_for<'a>(events: &'a [Event], about: &ObjectMeta) -> Vec<&'a Event> {
    let is_match = |event: &&Event| event.involved_object.uid == about.uid;
    let mut found: Vec<&Event> = events.iter().filter(is_match).collect();
    found.sort_by_key(|event| last_observed(event));
    found
}
