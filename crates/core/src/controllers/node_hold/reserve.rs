//! Starts a hold: records the nodes of a group, and creates their placeholders.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;
use lws_api::node_hold::{HeldNode, NodeHold};
use serde_json::{Value, json};

use super::steps;
use crate::model::membership::worker_ordinal_of;
use crate::model::node_hold::{HoldExclusion, hold_period};
use crate::model::{Kind, Lws, Pod, Target};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::controller;
use crate::plan::{Intent, OnAlreadyExists, OnError, Reason, Step};
use crate::resources::group_size;
use crate::resources::placeholder::{placeholder, placeholder_name};

/// The number of pods for which one LeaderWorkerSet holds nodes at a time. It bounds the status.
const MAX_HELD_PODS: usize = 1024;

/// A group that is about to leave its nodes. Its [`NewHold`] may outlive `spec`.
pub(crate) struct Departure<'a, 'spec> {
    /// The LeaderWorkerSet of the group.
    pub lws: &'a Lws,
    /// The spec at the group's revision. A placeholder has the size of the pod that it stands in
    /// for, whatever the size of the successor.
    pub spec: &'spec LeaderWorkerSetSpec,
    pub leader: &'a Pod,
    /// The leader and its workers.
    pub members: Vec<&'a Pod>,
    /// The nodes that belong to ranks without a scheduled pod, such as a deleted worker's.
    pub vacant_nodes: Vec<(u32, &'a str)>,
    /// See [`NodeHolds::unusable_nodes`](super::NodeHolds::unusable_nodes).
    pub unusable_nodes: BTreeSet<Box<str>>,
    /// The start of the hold.
    pub since: Timestamp,
}

/// The writes that start a hold, or complete one that was interrupted.
pub(crate) struct NewHold<'a> {
    /// The LeaderWorkerSet that will create the successor.
    holder: &'a Lws,
    leader: &'a Pod,
    record: NodeHold,
    placeholders: Vec<NewPlaceholder>,
}

/// The placeholder of one rank, before it is created.
pub(crate) struct NewPlaceholder {
    name: String,
    manifest: Value,
    /// A placeholder of that name whose creation was interrupted before it got its node. Only a pod
    /// that the manager has just built is nominated, so it is replaced.
    incomplete: Option<Arc<Pod>>,
}

impl<'a> NewHold<'a> {
    /// Decides whether `holder` holds the nodes of a group. `existing` includes the placeholders
    /// that an earlier attempt has created.
    pub fn decide(
        holder: &'a Lws,
        existing: &[Arc<Pod>],
        group: &Departure<'a, '_>,
    ) -> Option<Self> {
        hold_period(holder)?;
        if HoldExclusion::find(group.spec, false).is_some() {
            return None;
        }
        // A partial group keeps nothing: its nodes are of more use to a group that fits.
        if group.members.iter().any(|pod| pod.is_unschedulable()) {
            return None;
        }
        let id = group.leader.meta.uid.as_str();
        let nodes = nodes_by_rank(holder, group)?;
        let is_usable = |node: &HeldNode| {
            !node.name.is_empty() && !group.unusable_nodes.contains(node.name.as_str())
        };
        // The other nodes would pin the successor to a domain that may now be too small.
        let is_exclusive = holder.spec.placement_policy.is_some();
        let lacks_node = |node: &HeldNode| group.unusable_nodes.contains(node.name.as_str());
        if !nodes.iter().any(is_usable) || (is_exclusive && nodes.iter().any(lacks_node)) {
            return None;
        }

        let mut placeholders = Vec::new();
        for (rank, node) in (0..).zip(&nodes) {
            let name = placeholder_name(holder, id, rank);
            let found = existing.iter().find(|pod| *pod.key().name == *name);
            if !is_usable(node) || found.is_some_and(|pod| !pod.nominated_node.is_empty()) {
                continue;
            }
            placeholders.push(NewPlaceholder {
                incomplete: found.cloned(),
                ..NewPlaceholder::new(holder, id, rank, node, group.spec)
            });
        }
        let record = NodeHold {
            group: group.leader.meta.label(label::GROUP_INDEX).to_owned(),
            source: if holder.meta.uid == group.lws.meta.uid {
                None
            } else {
                Some(group.lws.key().name.to_string())
            },
            since: Some(Time(group.since)),
            nodes,
            successor: None,
        };
        Some(Self {
            holder,
            leader: group.leader,
            record,
            placeholders,
        })
    }

    /// Returns the number of pods that the hold adds to the status.
    pub fn size(&self) -> usize {
        self.record.nodes.len()
    }

    /// Returns how many more pods `holder` can hold nodes for.
    pub fn room(holder: &Lws) -> usize {
        let holds = holder.status.node_holds.values();
        MAX_HELD_PODS.saturating_sub(holds.map(|hold| hold.nodes.len()).sum())
    }

    /// Builds the writes as the batch `batch`. The first failure skips the rest of it, so that a
    /// full quota or a slow webhook delays the replacement by at most one request.
    ///
    /// The record comes first, because the successor is nominated even without placeholders.
    pub fn steps(self, batch: u32) -> Vec<Step> {
        let (holder, id) = (self.holder, self.leader.meta.uid.as_str());
        let note = format!("Failed to reserve the nodes of group {}", self.record.group);
        let failed = Event::warning(holder, "FailedHoldNodes", Action::Create, note);
        let optional = |step: Step| {
            step.event_on_failure(failed.clone())
                .in_batch(batch)
                .on_error(OnError::TolerateAndSkipBatch)
        };
        let mut all = Vec::new();
        if !holder.status.node_holds.contains_key(id) {
            let record = steps::patch_holds(holder, json!({id: self.record}), Reason::NodesHeld);
            all.push(optional(record.event_on_success(self.event())));
        }
        for new in self.placeholders {
            // If it has changed, it may have got its node, which the creation then finds out.
            if let Some(incomplete) = &new.incomplete {
                let delete = Intent::delete_unchanged(Kind::Pod, &incomplete.meta);
                let step = Step::new(Reason::NodesHeld, delete).in_batch(batch);
                all.push(step.on_error(OnError::Tolerate));
            }
            all.push(optional(new.create(holder)));
        }
        all
    }

    fn event(&self) -> Event {
        let nodes: BTreeSet<_> = self.record.nodes.iter().map(|node| &node.name).collect();
        let note = format!(
            "Holding {} node(s) of group {} for its replacement",
            nodes.iter().filter(|node| !node.is_empty()).count(),
            self.record.group
        );
        Event::normal(self.holder, "NodesHeld", Action::Create, note).related(self.leader)
    }
}

impl NewPlaceholder {
    /// Builds the placeholder for one rank of the hold `id`. `spec` is that of the replaced pod.
    pub fn new(
        holder: &Lws,
        id: &str,
        rank: u32,
        node: &HeldNode,
        spec: &LeaderWorkerSetSpec,
    ) -> Self {
        let templates = &spec.leader_worker_template;
        let template = match rank {
            0 => templates.leader_template(),
            _ => &templates.worker_template,
        };
        let name = placeholder_name(holder, id, rank);
        let mut manifest = placeholder(holder, &name, template, &node.pod_uid);
        json_patch::merge(&mut manifest, &steps::nomination(Some(&node.name)));
        Self {
            name,
            manifest,
            incomplete: None,
        }
    }

    /// Builds the write that creates and nominates the pod.
    pub fn create(self, holder: &Lws) -> Step {
        let on_already_exists = OnAlreadyExists::AcceptIfControlled {
            controller: controller(holder),
            foreign: format!("pod {} already exists", self.name),
        };
        let target = Target::new(Kind::Pod, holder.key().sibling(&self.name));
        let intent = Intent::create(target, self.manifest, on_already_exists);
        Step::new(Reason::NodesHeld, intent)
    }
}

/// Returns the node of each rank, or `None` if the status has no room for them.
fn nodes_by_rank(holder: &Lws, group: &Departure<'_, '_>) -> Option<Vec<HeldNode>> {
    let size = usize::try_from(group_size(group.spec)).ok()?;
    let id = group.leader.meta.uid.as_str();
    if size > NewHold::room(holder) && !holder.status.node_holds.contains_key(id) {
        return None;
    }
    let mut nodes = vec![HeldNode::default(); size];
    let mut set = |rank: u32, name: &str, pod_uid: &str| {
        let slot = usize::try_from(rank).ok().and_then(|at| nodes.get_mut(at));
        if let Some(slot) = slot {
            *slot = HeldNode {
                name: name.to_owned(),
                pod_uid: pod_uid.to_owned(),
            };
        }
    };
    for (rank, node) in &group.vacant_nodes {
        set(*rank, node, "");
    }
    for pod in group.members.iter().filter(|pod| pod.is_bound()) {
        if pod.meta.uid == group.leader.meta.uid {
            set(0, &pod.node, id);
        } else if let Some(rank) = worker_ordinal_of(group.leader, pod) {
            set(rank, &pod.node, pod.meta.uid.as_str());
        }
    }
    Some(nodes)
}
