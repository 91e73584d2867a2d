//! Pod fixtures for the tests of `groupIdentity: Hash`.

mod reconcile;
mod replacement;
mod restart_counts;
mod rollback;
mod status;

use std::sync::Arc;

use lws_api::names::{annotation, label};
use lws_fixtures::{Builder, at, parse_leaders};
use lws_model::{CompactMap, Pod};
use lws_resources::string_map;

/// The current revision. `r0` is an outdated one.
const REVISION: &str = "r1";

/// Starts an admitted leader that is named after its group, and created at second 0.
fn hash_leader(group: &str) -> Builder<Pod> {
    member(lws_fixtures::leader("demo", group), group)
}

/// Starts the only worker of a group.
fn hash_worker(group: &str) -> Builder<Pod> {
    member(
        lws_fixtures::worker("demo", group, 1),
        &format!("{group}-1"),
    )
}

fn member(pod: Builder<Pod>, name: &str) -> Builder<Pod> {
    pod.name(name)
        .uid(name)
        .created_at(at(0))
        .revision(REVISION)
        .label(label::POD_TEMPLATE_HASH, "rs1")
        .hash_identity()
        .size(3)
        .controlled_by("ReplicaSet", "rs1", "rs1")
        .hostname(name)
        .subdomain("demo")
}

/// Returns an admitted leader created at second 0.
fn admitted(group: &str) -> Arc<Pod> {
    hash_leader(group).shared()
}

/// Returns a gated leader created at `second`.
fn gated(group: &str, second: i64) -> Arc<Pod> {
    hash_leader(group)
        .created_at(at(second))
        .gated()
        .annotation(annotation::POD_DELETION_COST, "-100")
        .shared()
}

fn terminating(group: &str) -> Arc<Pod> {
    hash_leader(group).terminating().shared()
}

/// Returns a terminating leader whose group has exceeded `maxGroupRestarts`.
fn exhausted(group: &str, second: i64) -> Arc<Pod> {
    hash_leader(group)
        .created_at(at(second))
        .terminating()
        .exhausted()
        .shared()
}

/// Sets one label of a pod.
fn labeled(mut pod: Arc<Pod>, key: &str, value: &str) -> Arc<Pod> {
    let mut labels = string_map(pod.meta.labels.iter());
    labels.insert(key.to_owned(), value.to_owned());
    Arc::make_mut(&mut pod).meta.labels = CompactMap::all(Some(&labels));
    pod
}

/// Returns an admitted, ready leader.
fn ready(group: &str) -> Arc<Pod> {
    hash_leader(group).ready().shared()
}

/// Builds the pods of a [`parse_leaders`] list, oldest first, in the groups `g0`, `g1` and so on.
/// All but `leaderless-worker` are leaders. The suffix `-outdated` selects revision `r0`.
fn pods_from(list: &str) -> Vec<Arc<Pod>> {
    let pod = |(state, age): (&str, i64)| {
        let group = format!("g{age}");
        let outdated = state.strip_suffix("-outdated");
        let pod = match outdated.unwrap_or(state) {
            "exhausted" => exhausted(&group, age),
            "leaderless-worker" => hash_worker(&group).terminating().shared(),
            "rejected" => hash_leader(&group)
                .status(serde_json::json!({"phase": "Failed", "reason": "OutOfcpu"}))
                .shared(),
            "gated" => gated(&group, age),
            "gated-in-other-replicaset" => {
                labeled(gated(&group, age), label::POD_TEMPLATE_HASH, "rs2")
            }
            state => hash_leader(&group).in_state(state).shared(),
        };
        match outdated {
            Some(_) => labeled(pod, label::REVISION, "r0"),
            None => pod,
        }
    };
    parse_leaders(list).zip(0..).map(pod).collect()
}
