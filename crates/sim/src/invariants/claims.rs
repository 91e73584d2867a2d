//! Checks that a PersistentVolumeClaim is deleted only as its retention policy specifies.
//!
//! The check reads the policy from the history of the resource that the user created. For the
//! claims of a DisaggregatedSet role, that is the DisaggregatedSet. A deletion after a rollout also
//! needs the policy of the old child.

use lws_api::names::{annotation as annotations, ds_label, label as labels};
use serde_json::Value;

use super::objects::{elements, is_by_manager, is_serving, starts_deletion};
use super::updated::IMAGE;
use super::{Invariant, Violation};
use crate::actors::{annotation, is_leader, label, number, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating};

pub(super) fn check_deletion(store: &Store, commit: &Commit) -> Result<(), Violation> {
    let is_automatic = is_by_manager(commit) || commit.by == "garbage-collector";
    if !is_automatic || !starts_deletion(commit) {
        return Ok(());
    }
    let claim = &commit.object;
    let group = match label(claim, labels::GROUP_INDEX) {
        "" => commit.key.name.rsplit('-').next().unwrap_or_default(),
        index => index,
    };
    let group: i64 = group.parse().unwrap_or_default();
    let lws_name = label(claim, labels::NAME);
    let child = store
        .log()
        .iter()
        .find(|entry| entry.key.kind == Kind::LeaderWorkerSet && &*entry.key.name == lws_name)
        .map(|entry| &entry.object)
        .filter(|lws| !label(lws, ds_label::NAME).is_empty());
    let is_annotated = !annotation(claim, annotations::DELETE_WHEN_REPLACED).is_empty();
    let (mut exists, mut is_allowed, mut desired_by) = (false, false, None);
    for entry in store.log().iter() {
        exists |= uid(&entry.object) == uid(claim);
        let resource = &entry.object;
        let spec = match (entry.key.kind, child) {
            (Kind::LeaderWorkerSet, None) if &*entry.key.name == lws_name => &resource["spec"],
            (Kind::DisaggregatedSet, Some(child)) => {
                role_spec(resource, label(child, ds_label::ROLE))
            }
            _ => continue,
        };
        let policy = &spec["leaderWorkerTemplate"]["persistentVolumeClaimRetentionPolicy"];
        let has_slice = child.is_none_or(|child| {
            label(child, ds_label::SLICE).parse().unwrap_or(0) < number(resource, "/spec/slices")
        });
        let is_desired = has_slice && group < number(spec, "/replicas");
        // The claim of a surge group goes with its index too.
        if is_desired || !exists {
            desired_by = Some(uid(resource));
        }
        let is_deleted = entry.change == Change::Deleted || is_terminating(resource);
        let is_scaled_down = !is_desired && desired_by == Some(uid(resource));
        // If the policy allowed the deletion at any time since the claim was created, the request
        // may still have been in flight.
        is_allowed = (is_allowed && exists)
            || (is_deleted && policy["whenDeleted"] == "Delete")
            || (is_scaled_down && policy["whenScaled"] == "Delete")
            || child.is_some_and(|child| {
                is_replaced(store, child, spec)
                    || (policy["whenDeleted"] == "Delete"
                        && is_annotated
                        && is_abandoned(store, child))
            });
    }
    if is_allowed {
        return Ok(());
    }
    Invariant::ClaimRetention.fail(format!(
        "{} was deleted in violation of its retention policy",
        commit.key
    ))
}

/// Returns whether another revision in the child's slice has all the ready groups that `spec` asks
/// for, with its image. Also, both rules must be `Delete` in `child` and in `spec`, or `whenDeleted`
/// is and an earlier rollout has removed the child.
fn is_replaced(store: &Store, child: &Value, spec: &Value) -> bool {
    let always_deletes = |spec: &Value| {
        let policy = &spec["leaderWorkerTemplate"]["persistentVolumeClaimRetentionPolicy"];
        policy["whenDeleted"] == "Delete" && policy["whenScaled"] == "Delete"
    };
    let ready_leaders = store.list(Kind::Pod).filter(|(_, pod)| {
        let is_same = |key| label(pod, key) == label(child, key);
        is_leader(pod)
            && is_serving(pod)
            && pod.pointer(IMAGE) == spec["leaderWorkerTemplate"]["workerTemplate"].pointer(IMAGE)
            && is_same(ds_label::ROLE)
            && is_same(ds_label::SLICE)
            && !is_same(ds_label::REVISION)
    });
    let policy = &spec["leaderWorkerTemplate"]["persistentVolumeClaimRetentionPolicy"];
    let mut children = store.list(Kind::LeaderWorkerSet);
    let is_removed = children.all(|(_, it)| it["metadata"]["name"] != child["metadata"]["name"]);
    ((always_deletes(&child["spec"]) && always_deletes(spec))
        || (is_removed && policy["whenDeleted"] == "Delete"))
        && ready_leaders.count() as i64 >= number(spec, "/replicas")
}

/// Returns whether `child` has no replicas, and a role of its revision has never had a serving
/// leader, while another revision has had one.
fn is_abandoned(store: &Store, child: &Value) -> bool {
    let children = || store.list(Kind::LeaderWorkerSet).map(|(_, it)| &**it);
    let revision = label(child, ds_label::REVISION);
    let has_served = |role: &Value| {
        let mut log = store
            .log()
            .iter()
            .skip_while(|it| uid(&it.object) != uid(role));
        log.any(|it| {
            it.key.kind == Kind::Pod
                && is_leader(&it.object)
                && is_serving(&it.object)
                && role["metadata"]["name"] == label(&it.object, labels::NAME)
        })
    };
    children().any(|it| {
        it["metadata"]["name"] == child["metadata"]["name"] && number(it, "/spec/replicas") == 0
    }) && children().any(|it| label(it, ds_label::REVISION) == revision && !has_served(it))
        && children().any(|it| label(it, ds_label::REVISION) != revision && has_served(it))
}

fn role_spec<'a>(ds: &'a Value, name: &str) -> &'a Value {
    elements(&ds["spec"]["roles"])
        .find(|role| role["name"] == name)
        .map_or(&Value::Null, |role| &role["spec"])
}
