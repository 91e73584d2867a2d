//! Edits of a random LeaderWorkerSet that may have one permanently broken group.
//!
//! The checks read only the spec and the pods, and share no code with the controller.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeMap;

use lws_api::names::annotation::RESTARTED_AT;

use super::generators::unreliable_manager;
use super::prelude::*;
use crate::apiserver::Store;
use crate::invariants::updated::{IMAGE, awaits_restart, count_complete_groups, matches_spec};

const SEEDS: [u64; 2] = [19, 375];

pub fn scenarios() -> Vec<Scenario> {
    vec![
        scenario("image", |case, _, _| case.then([image("v2")])),
        scenario("image_and_scale", |case, spec, _| {
            let replicas = number(&spec.0, "/replicas") + 2;
            case.then([Edit(spec.image("v2").with(json!({"replicas": replicas})).0)])
        }),
        scenario("smaller_groups_on_a_full_cluster", |mut case, spec, rng| {
            let pods = 2 * number(&spec.0, "/replicas");
            // `maxUnavailable: 0` needs free capacity for one new group.
            let limit = pods as usize + usize::from(max_unavailable(&spec) == 0);
            case.setup.capacity = rng.choose(&[Capacity::Quota(limit), Capacity::Nodes(limit)]);
            case.then([Edit(
                json!({"replicas": pods, "leaderWorkerTemplate": {"size": 1}}),
            )])
        }),
        scenario("two_images", |case, _, rng| {
            case.then([image("v2"), Wait(rng.u64(..7)), image("v3")])
        }),
        scenario("broken_image", |case, _, _| {
            case.then([image(BROKEN), Wait(600), image("v2")])
        }),
        Scenario::random("fix_on_a_full_cluster", SEEDS, |rng| {
            let replicas = rng.i64(1..=4);
            let spec = LwsSpec::new(replicas, 2).limits(rng.i64(1..=2), 0);
            let pods = 2 * replicas as usize;
            let mut case = start(spec.image(MISTYPED), rng);
            case.setup.capacity = rng.choose(&[Capacity::Quota(pods), Capacity::Nodes(pods)]);
            case.then([image("v2")])
        }),
        scenario("invalid_template", |case, _, _| {
            case.then([image(""), Wait(600), image("v2")])
        }),
        scenario("restart", |case, _, _| restart(case, AdmittedPatch)),
        // Without the webhook, Kubernetes deletes the first leaders before the controller can act,
        // so this scenario uses the default `maxUnavailable` and has no broken group.
        Scenario::random("restart_without_webhook", SEEDS, |rng| {
            restart(start(random_spec(rng), rng), Patch)
        }),
        reverted_checksum("ordinal", LwsSpec::new(2, 2), false),
        reverted_checksum("hash", LwsSpec::new(2, 2).hash(), false),
        reverted_checksum("ds", LwsSpec::new(2, 2), true),
    ]
}

/// Rolls back a release that has changed only a checksum and the time of the restart. Its groups
/// never become ready, because the cluster has no capacity for them.
fn reverted_checksum(name: &str, spec: LwsSpec, is_role: bool) -> Scenario {
    let release = |checksum: &str, time: &str| {
        let annotations = json!({"checksum/config": checksum, RESTARTED_AT: time});
        let template = json!({"workerTemplate": {"metadata": {"annotations": annotations}}});
        spec.clone().limits(1, 0).template(template)
    };
    let good = release("good", "2026-01-01T11:00:00Z");
    let bad = release("bad", "2026-01-01T12:00:00Z");
    // The simulator runs the whole mutating webhook only for a set with the annotation `overrides`.
    let metadata = json!({"annotations": {annotations::OVERRIDES: r#"{"failurePolicy": {}}"#}});
    let patch = |release: &LwsSpec| {
        let mut spec = release.0.clone();
        if is_role {
            spec = json!({"roles": [{"name": "a", "spec": spec}]});
        }
        json!({"metadata": metadata, "spec": spec})
    };
    let (case, set) = if is_role {
        let mut manifest = DsSpec::uniform(&[2], (1, 0)).manifest();
        json_patch::merge(&mut manifest, &patch(&good));
        (Case::ds_with_real_children(manifest), ds_user::key())
    } else {
        (Case::lws(good.clone()), demo())
    };
    let apply = |release| AdmittedPatch(set.clone(), patch(release));
    case.then([Settle, apply(&bad), Wait(30), apply(&good)])
        .with(|setup| setup.capacity = Capacity::Nodes(4))
        .check(|world| {
            let is_bad = |pod: &Value| annotation(pod, "checksum/config") == "bad";
            let (bad, good): (Vec<_>, Vec<_>) = commits(world, Kind::Pod)
                .filter(|commit| commit.change == Change::Added)
                .partition(|commit| is_bad(&commit.object));
            ensure(!bad.is_empty(), "the bad release has not started")?;
            equal("created pods with the good checksum", good.len(), 4)
        })
        .check(count(Kind::Pod, 4))
        .named(&format!(
            "{name}_checksum_is_reverted_with_its_restart_time"
        ))
}

pub(super) fn random_spec(rng: &mut Rng) -> LwsSpec {
    let spec = LwsSpec::new(rng.i64(1..=4), 2);
    let is_hash = rng.random_bool(0.3);
    if is_hash { spec.hash() } else { spec }
}

fn max_unavailable(spec: &LwsSpec) -> i64 {
    number(
        &spec.0,
        "/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable",
    )
}

/// Creates the set, and checks that it stays within `maxUnavailable` and ends up updated.
pub(super) fn start(spec: LwsSpec, rng: &mut Rng) -> Case {
    let min_available = number(&spec.0, "/replicas") - max_unavailable(&spec);
    Case::lws(spec)
        .with(|setup| setup.max_unavailable_gate = rng.random_bool(0.5))
        .termination_seconds(2)
        .then([Wait(600)])
        .check(move |world| check_max_unavailable(&world.store, min_available))
        .check(check_finished)
}

/// Creates a scenario with a random `maxSurge`, `maxUnavailable` and broken group. In half of the
/// runs, requests fail and the manager crashes.
fn scenario(name: &str, edit: fn(Case, LwsSpec, &mut Rng) -> Case) -> Scenario {
    Scenario::random(name, SEEDS, move |rng| {
        let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2), (2, 0), (2, 1)]);
        let mut spec = random_spec(rng).limits(surge, unavailable);
        let group = rng.i64(0..=number(&spec.0, "/replicas") - 1) as usize;
        let broken = match rng.choose(&[0, 1, 2, 3]) {
            pod @ (0 | 1) => Some(DisruptPod(group, pod, PodFault::StayUnready)),
            2 => {
                spec = spec.max_restarts(0);
                Some(DisruptPod(group, 1, PodFault::Delete))
            }
            _ => None,
        };
        let case = start(spec.clone(), rng)
            .faults(unreliable_manager(), rng.choose(&[0, 3000]))
            .then(broken)
            .then([Wait(600)]);
        edit(case, spec, rng)
    })
}

/// Runs `kubectl rollout restart` on the leader workload.
fn restart(case: Case, patch: fn(Key, Value) -> UserAction) -> Case {
    let kind = if case.setup.hash_identity {
        Kind::Deployment
    } else {
        Kind::StatefulSet
    };
    let body = json!({"spec": {"template": {"metadata": {"annotations": {RESTARTED_AT: "1"}}}}});
    case.then([patch(key(kind, "demo"), body)])
}

/// Checks that every group was replaced, and that the annotation with the number of groups before
/// the rollout was removed.
fn check_finished(world: &World) -> Result<(), String> {
    let store = &world.store;
    let lws = store.get(&demo()).ok_or("the LeaderWorkerSet is missing")?;
    let updated = count_complete_groups(objects(world, Kind::Pod), |pod| {
        is_serving(pod) && matches_spec(pod, lws) && !awaits_restart(store, pod)
    });
    equal("updated groups", updated, number(lws, "/spec/replicas"))?;
    store
        .all()
        .filter(|(_, object)| label(object, labels::ROLE) == "leader")
        .map(|(_, object)| annotation(object, annotations::ROLLOUT_BASELINE))
        .try_for_each(|baseline| equal("rollout baseline", baseline, ""))
}

/// Checks that from the first edit on, at least `min_available` groups are serving, or as many as
/// were at that edit.
fn check_max_unavailable(store: &Store, min_available: i64) -> Result<(), String> {
    let mut pods = BTreeMap::new();
    let mut min_serving = None;
    let mut is_invalid = false;
    for commit in store.log() {
        match (commit.key.kind, commit.change) {
            (Kind::Pod, Change::Deleted) => pods.remove(&commit.key),
            (Kind::Pod, _) => pods.insert(&commit.key, &*commit.object),
            _ => None,
        };
        if commit.key.kind == Kind::LeaderWorkerSet {
            let template = &commit.object["spec"]["leaderWorkerTemplate"]["workerTemplate"];
            is_invalid = str_at(template, IMAGE) == Some("");
        }
        if is_invalid && commit.key.kind == Kind::Pod && is_terminating(&commit.object) {
            return Err(format!(
                "{} was deleted for an invalid template",
                commit.key
            ));
        }
        let serving = count_complete_groups(pods.values().copied(), is_serving);
        if commit.by == "user" && commit.key.kind != Kind::Pod && commit.before.is_some() {
            min_serving.get_or_insert(serving.min(min_available));
        }
        if let Some(min_serving) = min_serving.filter(|min_serving| serving < *min_serving) {
            let (by, key, version) = (commit.by, &commit.key, commit.version);
            return Err(format!(
                "{serving} groups serve instead of {min_serving} after {by} wrote {key} at {version}"
            ));
        }
    }
    min_serving.map(drop).ok_or("no edit was made".into())
}
