//! Groups leave a node on which they keep failing, with `avoidNodes`.
//!
//! A set starts while only the node [`BAD`] has free capacity. See the [notation](super#notation)
//! for the fixtures, their arguments and the script actions.

use super::prelude::*;
use super::{crashes, generators};
use crate::actors::scheduler::node_name;

const BAD: &str = "node-a";

pub fn scenarios() -> Vec<Scenario> {
    let mut all = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        let name = |title: &str| format!("{}_{title}", identity.to_lowercase());
        for (title, case) in scripts(identity) {
            all.push(case.named(&name(title)));
        }
        let recorded = json!({"failurePolicy": {"crashGracePeriodSeconds": 5}});
        for (title, spec) in [
            ("crashes", avoiding(identity).max_restarts(3)),
            (
                "crashes_with_a_failure_policy",
                avoiding(identity).with(recorded),
            ),
        ] {
            // The new capacity also keeps a stale LIST from missing that the revision works.
            let case = on_bad_node(spec).then([SetCapacity([3; 3]), crash(1)]);
            let case = case.check(stores(1, &[]));
            all.push(crashes::case_at_every_request(&name(title), case));
        }
        all.push(Scenario::random(&name("random"), [20, 1_000], move |rng| {
            let spec = generators::lws_spec(identity == "Hash", rng).with(policy(rng.i64(1..=300)));
            let case = Case::lws(spec).with(|setup| setup.node_capacity = Some([20; 3]));
            generators::add_faults(Faults::random_subset(rng), case, rng)
        }));
    }
    all
}

fn scripts(identity: &str) -> Vec<(&'static str, Case)> {
    let spec = || avoiding(identity);
    // With a `failurePolicy`, the cache has the failure before the leader is deleted. Otherwise a
    // ReplicaSet can be faster, and that one leader gets no preference.
    let recording = || spec().with(json!({"failurePolicy": {}}));
    let fails_twice =
        |spec| on_bad_node(spec).then([crash(1), Settle, SetCapacity([2; 3]), crash(0)]);
    let fault = |worker, event| DisruptPod(0, worker, PodFault::Event(event));
    let strict = || spec().with(json!({"capacityPolicy": {"avoidNodes": {"afterFailures": 1}}}));
    let without_restarts = || strict().template(json!({"restartPolicy": "None"}));
    // Only one pod of the new group fits, so the group has never been ready when the kubelet
    // rejects that pod.
    let rejected_at_start = |spec| {
        let reject = DisruptPodOn(BAD, PodFault::Event(Event::LoseDevice));
        on_bad_node(spec)
            .then([SetCapacity([1, 0, 0]), DisruptPod(0, 0, PodFault::Delete)])
            .then([Settle, SetCapacity([0; 3]), reject, Settle])
    };
    let rejection_counts = |spec| {
        rejected_at_start(spec)
            .then([SetCapacity([0, 2, 2]), Settle])
            .then([SetCapacity([2; 3]), image("v2")])
            .check(stores(1, &[BAD]))
            .check(serves_elsewhere(2))
    };
    // The group cannot return, so no good start would clear a failure.
    let rebooted = |spec, worker| {
        on_bad_node(spec)
            .then([SetCapacity([0, 2, 2]), fault(worker, Event::LoseDevice)])
            .check(stores(0, &[]))
    };
    vec![
        (
            "node_is_left",
            fails_twice(recording())
                .check(stores(2, &[BAD]))
                .check(serves_elsewhere(2)),
        ),
        (
            "node_is_left_after_a_backoff",
            fails_twice(spec().backoff(120, 120))
                .check(stores(2, &[BAD]))
                .check(serves_elsewhere(2)),
        ),
        (
            "node_is_used_if_no_other_fits",
            on_bad_node(spec())
                .repeat(3, &[crash(1), Settle])
                .check(stores(3, &[BAD]))
                .check(serving_pods(2)),
        ),
        ("rejections_count", rejection_counts(strict())),
        (
            "rejections_count_without_group_restarts",
            rejection_counts(without_restarts()),
        ),
        (
            "good_start_clears_a_rejection",
            rejected_at_start(strict())
                .then([SetCapacity([2, 0, 0])])
                .check(stores(0, &[])),
        ),
        ("rejected_serving_leader_is_ignored", rebooted(strict(), 0)),
        ("rejected_serving_worker_is_ignored", rebooted(strict(), 1)),
        (
            "rejected_serving_leader_is_ignored_without_group_restarts",
            rebooted(without_restarts(), 0),
        ),
        (
            "failures_expire",
            on_bad_node(recording().with(policy(600)))
                .then([crash(1), Wait(60), SetCapacity([2; 3]), crash(1)])
                .check(serves_elsewhere(2))
                .check(stores(0, &[])),
        ),
        (
            "policy_removal",
            fails_twice(spec())
                .then([Settle, Edit(json!({"capacityPolicy": null}))])
                .check(stores(0, &[])),
        ),
        (
            "bad_image_leaves_no_avoided_node_for_the_next_revision",
            on_bad_node(spec())
                .then([image(BROKEN), Settle])
                .repeat(2, &[crash(1), Settle])
                .then([SetCapacity([0, 2, 2]), image("v2")])
                .check(stores(0, &[])),
        ),
        (
            "evictions_and_deletions",
            on_bad_node(spec())
                .then([
                    fault(1, Event::Evict),
                    Settle,
                    fault(0, Event::Evict),
                    Settle,
                ])
                .then([DisruptPod(0, 1, PodFault::Delete)])
                .check(stores(0, &[])),
        ),
        ("ds_roles_and_revisions_share_the_failures", ds(identity)),
    ]
}

/// Crashes each of two roles once, and then updates both.
fn ds(identity: &str) -> Case {
    let mut manifest = DsSpec::uniform(&[1, 1], (0, 1)).manifest();
    let roles = manifest["spec"]["roles"].as_array_mut();
    for role in roles.into_iter().flatten() {
        let fields = json!({"groupIdentity": identity, "leaderWorkerTemplate": {"size": 2}});
        json_patch::merge(&mut role["spec"], &fields);
        json_patch::merge(&mut role["spec"], &policy(1_000_000));
    }
    Case::ds_with_real_children(manifest)
        .with(|setup| setup.node_capacity = Some([4, 0, 0]))
        .then([Settle, crash(0), Settle, crash(0), Settle])
        .then([SetCapacity([4; 3]), images("v2")])
        .check(stores(2, &[BAD]))
        .check(serves_elsewhere(4))
}

fn policy(seconds: i64) -> Value {
    let avoid = json!({"afterFailures": 2, "forSeconds": seconds});
    json!({"capacityPolicy": {"schedulingDeadlineSeconds": 0, "avoidNodes": avoid}})
}

/// Returns one group of two pods, whose failures outlast the run.
fn avoiding(identity: &str) -> LwsSpec {
    LwsSpec::new(1, 2)
        .with(policy(1_000_000))
        .with(json!({"groupIdentity": identity}))
}

fn on_bad_node(spec: LwsSpec) -> Case {
    Case::running(spec).with(|setup| setup.node_capacity = Some([2, 0, 0]))
}

fn crash(worker: usize) -> UserAction {
    DisruptPod(0, worker, PodFault::Event(Event::Restart))
}

/// Checks the number of failures and the avoided nodes in the status of the outermost set.
fn stores(failures: usize, avoided: &'static [&'static str]) -> impl Check {
    move |world: &World| {
        let mut sets =
            objects(world, Kind::DisaggregatedSet).chain(objects(world, Kind::LeaderWorkerSet));
        let status = &sets.next().ok_or("the set is gone")?["status"];
        let stored = status["nodeFailures"].as_object();
        equal("failures", stored.map_or(0, |all| all.len()), failures)?;
        let nodes = status["avoidedNodes"].as_array().into_iter().flatten();
        let nodes: Vec<&str> = nodes.filter_map(Value::as_str).collect();
        equal("avoided nodes", nodes, avoided)
    }
}

/// Checks that this many pods serve on other nodes than [`BAD`].
fn serves_elsewhere(pods: usize) -> impl Check {
    move |world: &World| {
        let elsewhere =
            objects(world, Kind::Pod).filter(|pod| is_serving(pod) && node_name(pod) != Some(BAD));
        equal("pods on other nodes", elsewhere.count(), pods)
    }
}
