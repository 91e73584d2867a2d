//! Checks that a PersistentVolumeClaim is deleted only as its retention policy specifies.
//!
//! The check reads the policy from the history of the resource that the user created. For the
//! claims of a DisaggregatedSet role, that is the DisaggregatedSet. A deletion after a rollout also
//! needs the policy of the old child.

use std::collections::BTreeMap;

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
                        && is_obsolete(store, child, spec))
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
/// for, with its image. Also, both rules must be `Delete` in `child` and in `spec`.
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
    always_deletes(&child["spec"])
        && always_deletes(spec)
        && ready_leaders.count() as i64 >= number(spec, "/replicas")
}

/// Returns whether the revision of `child` has no groups, and is neither that of `spec` nor the
/// latest other one that has served. A revision has served if all its roles have.
fn is_obsolete(store: &Store, child: &Value, spec: &Value) -> bool {
    let revision = label(child, ds_label::REVISION);
    let container = |spec: &Value| {
        let container = &spec["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"][0];
        [container["name"].clone(), container["image"].clone()]
    };
    let has_groups = store.list(Kind::LeaderWorkerSet).any(|(_, it)| {
        label(it, ds_label::REVISION) == revision && number(it, "/spec/replicas") > 0
    });
    // Maps each role of each revision to when one of its leaders last became ready.
    let mut served: BTreeMap<&str, BTreeMap<&str, Option<u64>>> = BTreeMap::new();
    for entry in store.log().iter() {
        let (object, role) = (&*entry.object, label(&entry.object, ds_label::ROLE));
        if entry.key.kind == Kind::LeaderWorkerSet && container(&object["spec"]) != container(spec)
        {
            let roles = served.entry(label(object, ds_label::REVISION)).or_default();
            roles.entry(role).or_default();
        } else if entry.key.kind == Kind::Pod
            && is_leader(object)
            && is_serving(object)
            && !entry.before.as_deref().is_some_and(is_serving)
            && let Some(roles) = served.get_mut(label(object, ds_label::REVISION))
        {
            roles.insert(role, Some(entry.version));
        }
    }
    let since = |roles: &BTreeMap<&str, Option<u64>>| roles.values().copied().min().flatten();
    let latest = served
        .iter()
        .filter_map(|(key, roles)| Some((since(roles)?, *key)))
        .max();
    !has_groups
        && container(&child["spec"]) != container(spec)
        && latest.is_none_or(|it| it.1 != revision)
}

fn role_spec<'a>(ds: &'a Value, name: &str) -> &'a Value {
    elements(&ds["spec"]["roles"])
        .find(|role| role["name"] == name)
        .map_or(&Value::Null, |role| &role["spec"])
}
