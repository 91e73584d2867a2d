//! Checks the two rules for a group that is deleted to free its capacity:
//!
//! - The group is not loading its model.
//! - If its revision has served, the capacity is enough for a group of the new revision.
//!
//! The checks read the pods, the nodes and the user's spec. From the status, they take only which
//! revisions are failing, and whether the rollout has stalled.

use jiff::SignedDuration;
use lws_api::names::{ds_label, label as labels};
use lws_plan::Reason;
use serde_json::Value;

use super::objects::{group_of, group_size, is_serving, lws_of, starts_deletion};
use super::updated::IMAGE;
use super::{Invariant, Violation, WriteContext};
use crate::actors::capacity::Capacity;
use crate::actors::kubelet::{bound_at, is_condition_true};
use crate::actors::scheduler::pod_capacity;
use crate::actors::{is_leader, label, node_name, number, restarts};
use crate::apiserver::{Commit, Kind, Store, elements, is_terminating, str_at};

const MAX_UNAVAILABLE: &str = "/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable";
/// A deletion that lws has decided before a group was scheduled can take this long to arrive.
const IN_FLIGHT: SignedDuration = SignedDuration::from_secs(5);

/// Checks the deletion of a leader by a reclaim, a rollout or a scale-down.
pub fn check_commit(
    store: &Store,
    capacity: Capacity,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let is_reclaim = context.reason == Some(Reason::GroupReclaimed);
    let is_by_rollout = ["statefulset-controller", "replicaset-controller"].contains(&commit.by)
        || context.reason == Some(Reason::GroupBlocksRollout);
    if commit.key.kind != Kind::Pod
        || !starts_deletion(commit)
        || !is_leader(&commit.object)
        || !(is_reclaim || is_by_rollout)
    {
        return Ok(());
    }
    let Some(deletion) = Deletion::of(store, commit) else {
        return Ok(());
    };
    if (is_by_rollout && deletion.is_within_max_unavailable())
        || deletion.is_surplus()
        || deletion.was_given_up()
    {
        return Ok(());
    }
    if deletion.was_loading_before(commit.at - IN_FLIGHT) && !deletion.may_end_load() {
        return Invariant::LoadKept.fail(format!("{} was loading", commit.key));
    }
    let (size, room) = (deletion.new_size(), deletion.room(capacity));
    if is_by_rollout && deletion.is_old_and_scheduled() && size > room {
        return Invariant::CapacityCompletesGroup.fail(format!(
            "{} was deleted for a group of {size} pods, but at most {room} fit",
            commit.key
        ));
    }
    Ok(())
}

struct Deletion<'a> {
    store: &'a Store,
    /// The leader before its deletion.
    leader: &'a Value,
    lws: &'a Value,
    /// The LeaderWorkerSet or DisaggregatedSet that the user has created.
    set: &'a Value,
    /// The user's spec of the leader's role.
    spec: &'a Value,
}

impl<'a> Deletion<'a> {
    fn of(store: &'a Store, commit: &'a Commit) -> Option<Self> {
        let (leader, lws) = (commit.before.as_deref()?, lws_of(store, commit)?);
        let (set, spec) = match label(leader, ds_label::ROLE) {
            "" => (lws, &lws["spec"]),
            role => {
                let (_, ds) = store.list(Kind::DisaggregatedSet).next()?;
                let mut roles = elements(&ds["spec"]["roles"]);
                (&**ds, &roles.find(|it| it["name"] == role)?["spec"])
            }
        };
        Some(Self {
            store,
            leader,
            lws,
            set,
            spec,
        })
    }

    fn pods(&self) -> impl Iterator<Item = &'a Value> {
        let pods = self.store.list(Kind::Pod).map(|(_, pod)| &**pod);
        pods.filter(|pod| !is_terminating(pod))
    }

    fn is_in_slice(&self, pod: &Value) -> bool {
        let keys = match label(self.leader, ds_label::NAME) {
            "" => [labels::NAME; 2],
            _ => [ds_label::NAME, ds_label::SLICE],
        };
        self.shares(pod, &keys)
    }

    fn shares(&self, object: &Value, keys: &[&str]) -> bool {
        keys.iter()
            .all(|key| label(object, key) == label(self.leader, key))
    }

    /// Returns the other leaders of the slice.
    fn other_leaders(&self) -> impl Iterator<Item = &'a Value> {
        self.pods()
            .filter(|pod| is_leader(pod) && self.is_in_slice(pod))
    }

    fn members(&self, leader: &'a Value) -> Vec<&'a Value> {
        let workers = self
            .pods()
            .filter(|pod| !is_leader(pod) && group_of(pod) == group_of(leader));
        workers.chain([leader]).collect()
    }

    /// Returns whether all pods of the group of `leader` exist and satisfy `matches`.
    fn is_whole(&self, leader: &'a Value, matches: impl Fn(&Value) -> bool) -> bool {
        let members = self.members(leader);
        members.len() as i64 == group_size(leader) && members.into_iter().all(matches)
    }

    fn is_within_max_unavailable(&self) -> bool {
        let mut roles = elements(&self.set["spec"]["roles"]).map(|role| &role["spec"]);
        number(self.spec, MAX_UNAVAILABLE) > 0 || roles.any(|it| number(it, MAX_UNAVAILABLE) > 0)
    }

    /// Returns whether the role has enough other groups that serve or load, as after a scale-down.
    fn is_surplus(&self) -> bool {
        let is_slice_removed = label(self.leader, ds_label::SLICE)
            .parse()
            .is_ok_and(|slice: i64| slice >= number(self.set, "/spec/slices"));
        let others = self
            .other_leaders()
            .filter(|it| self.shares(it, &[ds_label::ROLE]) && self.is_whole(it, is_running));
        is_slice_removed || others.count() as i64 >= number(self.spec, "/replicas")
    }

    /// Returns whether the user has replaced the group's image before it served, or has returned to
    /// an earlier one. The first image counts only in a DisaggregatedSet, where upstream too
    /// retires a revision that has no ready group.
    fn was_given_up(&self) -> bool {
        let image = self.leader.pointer(IMAGE);
        let first_served = |image| {
            let mut log = self.store.log().iter();
            log.position(|it| is_serving(&it.object) && it.object.pointer(IMAGE) == image)
        };
        let target = self.new_image();
        let has_any_served = self.store.log().iter().any(|it| {
            it.key.kind == Kind::Pod && is_serving(&it.object) && self.is_in_slice(&it.object)
        });
        image != target
            && match (first_served(image), first_served(target)) {
                (None, _) => has_any_served || !label(self.leader, ds_label::ROLE).is_empty(),
                (Some(own), target) => target.is_some_and(|it| it < own),
            }
    }

    fn new_image(&self) -> Option<&'a Value> {
        self.spec["leaderWorkerTemplate"]["workerTemplate"].pointer(IMAGE)
    }

    fn new_size(&self) -> i64 {
        number(self.spec, "/leaderWorkerTemplate/size")
    }

    fn was_loading_before(&self, time: jiff::Timestamp) -> bool {
        self.is_whole(self.leader, |pod| {
            is_running(pod) && bound_at(pod).is_some_and(|it| it < time)
        }) && !self.is_whole(self.leader, is_serving)
    }

    /// Returns whether the load cannot help: the rollout has stalled, another role of the revision
    /// is unusable, or the revision is failing and another one serves in its role.
    fn may_end_load(&self) -> bool {
        let is_failing = |lws: &Value| lws["status"]["failingRevisions"].is_array();
        let has_group = |lws: &Value, matches: fn(&Value) -> bool| {
            self.other_leaders().any(|it| {
                lws["metadata"]["name"] == label(it, labels::NAME) && self.is_whole(it, matches)
            })
        };
        let is_unusable_role = |lws: &Value| {
            !self.shares(lws, &[ds_label::ROLE])
                && self.shares(lws, &[ds_label::NAME, ds_label::SLICE, ds_label::REVISION])
                && (!has_group(lws, is_running) || (is_failing(lws) && !has_group(lws, is_serving)))
        };
        let is_replaced = self
            .other_leaders()
            .any(|it| self.shares(it, &[ds_label::ROLE]) && self.is_whole(it, is_serving));
        let mut sets = self.store.list(Kind::LeaderWorkerSet);
        is_condition_true(self.set, "Stalled")
            || sets.any(|(_, lws)| is_unusable_role(lws))
            || (is_failing(self.lws) && is_replaced)
    }

    fn is_old_and_scheduled(&self) -> bool {
        self.leader.pointer(IMAGE) != self.new_image()
            && self.lws["status"]["everAvailableRevisions"].is_array()
            && self.is_whole(self.leader, |pod| node_name(pod).is_some())
    }

    /// Returns how many pods would fit if the slice had none.
    fn room(&self, capacity: Capacity) -> i64 {
        let limit = match capacity {
            Capacity::Quota(pods) | Capacity::Nodes(pods) => pods as i64,
            Capacity::Unlimited => {
                let nodes = self.store.list(Kind::Node);
                nodes.map(|(_, node)| pod_capacity(node)).sum()
            }
        };
        let others = self
            .pods()
            .filter(|pod| node_name(pod).is_some() && !self.is_in_slice(pod));
        limit - others.count() as i64
    }
}

/// Returns whether the containers of a pod run, and have not crashed.
fn is_running(pod: &Value) -> bool {
    str_at(pod, "/status/phase") == Some("Running") && restarts(pod) == 0
}
