//! The objects of the LeaderWorkerSet `x`. Group 0 has the leader `x-0` with the UID `leader0`, the
//! worker `x-0-1` with the UID `worker0`, and a worker StatefulSet with the UID `sts0`.

mod failed_starts;
mod hash;
mod new_claims;
mod predicates;
mod properties;
mod reads;
mod scheduling;
mod tombstones;
mod triggers;
mod watch;

use std::fmt::Display;
use std::sync::Arc;

use lws_api::names::{annotation, ds_label, label};
use lws_fixtures::{Builder, IntoCached, key};
use lws_model::{Lws, ObjectKey, Pod, Revision, StatefulSet};
use serde_json::json;

use self::watch::{CacheExt, applied, deleted, relisted};
use super::{Cache, Change, Object, Triggers};

fn leader(group: impl Display) -> Builder<Pod> {
    lws_fixtures::leader("x", &group).uid(&format!("leader{group}"))
}

/// Starts worker 1 of a group.
fn worker(group: impl Display) -> Builder<Pod> {
    lws_fixtures::worker("x", &group, 1)
        .uid(&format!("worker{group}"))
        .controller_uid(&format!("sts{group}"))
}

/// Starts a pod of any name that has the labels of a worker of group 0, but no owner.
fn member(name: &str) -> Builder<Pod> {
    lws_fixtures::pod(name)
        .of_lws("x")
        .in_group(0)
        .worker_index(1)
}

fn worker_sts(group: u32) -> Builder<StatefulSet> {
    lws_fixtures::worker_sts("x", group)
        .uid(&format!("sts{group}"))
        .controller_uid(&format!("leader{group}"))
        .generation(1)
}

fn leader_sts() -> Builder<StatefulSet> {
    lws_fixtures::leader_sts("x").generation(1)
}

fn revision(name: &str) -> Builder<Revision> {
    lws_fixtures::controller_revision(name, 1).of_lws("x")
}

/// Builds a cache with the leader and one worker of group 0, and their StatefulSets.
fn one_group() -> Cache {
    let mut cache = Cache::default();
    cache.put(lws_fixtures::lws("x"));
    cache.relist([leader_sts(), worker_sts(0)]);
    cache.relist([leader(0), worker(0)]);
    cache
}

fn names<'a, T: Object + 'a>(objects: impl Iterator<Item = &'a Arc<T>>) -> Vec<&'a str> {
    objects.map(|object| &*object.meta().key.name).collect()
}
