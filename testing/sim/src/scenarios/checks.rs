//! Checks that several suites use.
//!
//! A [`Commit`] is a stored write, and a pod serves while it is ready and not terminating.

use std::collections::BTreeSet;
use std::fmt::Debug;

use serde_json::Value;

use super::case::Check;
pub use crate::actors::is_leader;
use crate::actors::{number, uid};
use crate::apiserver::{Change, Commit, Kind, str_at};
use crate::invariants::objects::is_serving;
use crate::invariants::updated::IMAGE;
use crate::world::World;

pub fn ensure(condition: bool, message: impl Into<String>) -> Result<(), String> {
    if condition {
        Ok(())
    } else {
        Err(message.into())
    }
}

pub fn equal<T: PartialEq<U> + Debug, U: Debug>(
    what: &str,
    actual: T,
    expected: U,
) -> Result<(), String> {
    ensure(
        actual == expected,
        format!("{what}: got {actual:?}, expected {expected:?}"),
    )
}

pub fn at_most<T: PartialOrd + Debug>(what: &str, actual: T, max: T) -> Result<(), String> {
    ensure(
        actual <= max,
        format!("{what}: got {actual:?}, expected at most {max:?}"),
    )
}

pub fn objects(world: &World, kind: Kind) -> impl Iterator<Item = &Value> {
    world.store.list(kind).map(|(_, object)| &**object)
}

pub fn commits(world: &World, kind: Kind) -> impl Iterator<Item = &Commit> {
    world
        .store
        .log()
        .iter()
        .filter(move |commit| commit.key.kind == kind)
}

/// Returns how often the leader of an Ordinal group was deleted.
pub fn deletions(world: &World, group: usize) -> u32 {
    let deletions = world.history.pod_deletions.get(&format!("demo-{group}"));
    deletions.copied().unwrap_or(0)
}

/// Checks how often each Ordinal group was deleted.
pub fn deletions_per_group<const N: usize>(expected: [u32; N]) -> impl Check {
    move |world: &World| {
        let actual: [u32; N] = std::array::from_fn(|group| deletions(world, group));
        equal("deletions per group", actual, expected)
    }
}

pub fn no_pod_deleted(world: &World) -> Result<(), String> {
    equal("deleted pods", world.pod_deletions(), 0)
}

pub fn count(kind: Kind, expected: usize) -> impl Check {
    move |world: &World| equal(kind.name(), objects(world, kind).count(), expected)
}

pub fn serving_pods(expected: usize) -> impl Check {
    move |world: &World| {
        let serving = objects(world, Kind::Pod).filter(|pod| is_serving(pod));
        equal("serving pods", serving.count(), expected)
    }
}

/// Checks that every pod has the image `v2`.
pub fn all_updated(world: &World) -> Result<(), String> {
    objects(world, Kind::Pod).try_for_each(|pod| equal(uid(pod), str_at(pod, IMAGE), Some("v2")))
}

pub fn only_nodes_remain(world: &World) -> Result<(), String> {
    world
        .store
        .all()
        .try_for_each(|(key, _)| ensure(key.kind == Kind::Node, format!("{key} remains")))
}

/// Checks the sequence of values of `spec.replicas`.
pub fn scaled_through(expected: &'static [i64]) -> impl Check {
    move |world: &World| {
        let mut replicas: Vec<_> = commits(world, Kind::LeaderWorkerSet)
            .map(|commit| number(&commit.object, "/spec/replicas"))
            .collect();
        replicas.dedup();
        equal("replicas", replicas, expected)
    }
}

/// Checks that at least `min` leaders keep serving once all `replicas` have served.
pub fn keeps_serving(replicas: usize, min: usize) -> impl Check {
    move |world: &World| {
        let (mut serving, mut was_available) = (BTreeSet::new(), false);
        for commit in commits(world, Kind::Pod).filter(|commit| is_leader(&commit.object)) {
            if commit.change != Change::Deleted && is_serving(&commit.object) {
                serving.insert(uid(&commit.object));
            } else {
                serving.remove(uid(&commit.object));
            }
            was_available |= serving.len() >= replicas;
            if was_available && serving.len() < min {
                return Err(format!(
                    "only {serving:?} serve at version {}",
                    commit.version
                ));
            }
        }
        Ok(())
    }
}
