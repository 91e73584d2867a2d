//! The `group-ready` readiness gate, and groups that lose a node.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use lws_api::names::GROUP_READY;

use super::prelude::*;
use super::{crashes, generators};
use crate::actors::kubelet::is_condition_true;
use crate::invariants::objects::starts_deletion;
use crate::world::Setup;

/// The duration of a node outage that is long enough for the pods to be evicted, in seconds.
const LONG_OUTAGE: u64 = 1200;

fn with_readiness_gate(spec: LwsSpec) -> LwsSpec {
    let gates = json!([{"conditionType": GROUP_READY}]);
    spec.template(json!({"workerTemplate": {"spec": {"readinessGates": gates}}}))
}

fn with_policy(spec: LwsSpec) -> LwsSpec {
    let policy = json!({"afterSeconds": 30, "forceDeleteAfterSeconds": 30});
    with_readiness_gate(spec).with(json!({"failurePolicy": {"nodeLost": policy}}))
}

fn one_pod_per_node(setup: &mut Setup) {
    setup.node_capacity = Some([1; 3]);
}

fn outage(pod_index: usize, seconds: u64) -> UserAction {
    DisruptPod(0, pod_index, PodFault::NodeOutage(seconds))
}

pub fn scenarios() -> Vec<Scenario> {
    let mut all = Vec::new();
    for (identity, spec) in [
        ("ordinal", LwsSpec::new(1, 2)),
        ("hash", LwsSpec::new(1, 2).hash()),
    ] {
        let is_hash = identity == "hash";
        let protected = with_policy(spec.clone()).max_restarts(0);
        let after_10_seconds = with_readiness_gate(spec.clone())
            .with(json!({"failurePolicy": {"nodeLost": {"afterSeconds": 10}}}));
        let one_node = json!({"workerTemplate": {"spec": {"nodeSelector": {"rack": "node-a"}}}});
        all.push(
            Case::running(protected.clone().template(one_node))
                .with(|setup| setup.racks = true)
                .then([outage(1, 200)])
                .check(no_pod_deleted)
                .named(&format!("{identity}_stays_with_nowhere_to_go")),
        );
        let by_default = spec.clone().with(json!({"failurePolicy": {}}));
        all.push(if is_hash {
            let long_grace = json!({"spec": {"terminationGracePeriodSeconds": 600}});
            Case::running(by_default.template(json!({"workerTemplate": long_grace})))
                .termination_seconds(10)
                .then([outage(0, LONG_OUTAGE), DisruptPod(0, 0, PodFault::Delete)])
                .check(serving_after(90, 2))
                .named("hash_terminating_leader_is_replaced_before_its_grace_period_ends")
        } else {
            Case::running(by_default)
                .then([outage(1, 200)])
                .check(no_pod_deleted)
                .named("ordinal_stays_by_default")
        });
        for (pod_index, role) in ["leader", "worker"].into_iter().enumerate() {
            let name = |name: &str| format!("{identity}_{role}_{name}");
            all.extend([
                Case::running(protected.clone())
                    .then([
                        outage(pod_index, LONG_OUTAGE),
                        Wait(20),
                        CrashManager,
                        Wait(50),
                        CrashManager,
                    ])
                    .check(serving_after(5, 0))
                    .check(serving_after(120, 2))
                    .check(|world| equal("deletions", world.group_deletions(), 1))
                    .named(&name("is_replaced")),
                Case::running(protected.clone())
                    .with(one_pod_per_node)
                    .then([outage(pod_index, LONG_OUTAGE)])
                    .check(only_the_lost_pod_keeps_its_grace_period)
                    .named(&name("keeps_its_grace_period")),
                Case::running(after_10_seconds.clone())
                    .then([DisruptPod(
                        0,
                        pod_index,
                        PodFault::NodeDeletion(LONG_OUTAGE),
                    )])
                    .check(serving_after(5, 0))
                    .check(serving_after(35, 2))
                    .check(|world| equal("deletions", world.group_deletions(), 1))
                    .named(&name("is_replaced_after_node_deletion")),
                Case::running(spec.clone().max_restarts(0))
                    .then([
                        DisruptPod(0, pod_index, PodFault::NodeShutdown(60)),
                        Wait(2),
                        DisruptPod(0, 1 - pod_index, PodFault::Event(Event::Restart)),
                    ])
                    .check(serving_pods(2))
                    .check(|world| equal("deletions", world.group_deletions(), 1))
                    .named(&name("shutdown_uses_no_restart_limit")),
                Case::running(protected.clone())
                    .then([outage(pod_index, 20), Wait(10), StallWatch(Kind::Node, 300)])
                    .check(no_pod_deleted)
                    .named(&name("recovers_while_node_watch_stalls")),
                Case::running(with_readiness_gate(spec.clone()))
                    .then([outage(pod_index, LONG_OUTAGE)])
                    .check(serving_after(5, 0))
                    // Only a Hash group can be replaced while its old pods exist.
                    .check(serving_after(400, if is_hash { 2 } else { 0 }))
                    .check(|world| {
                        let live = pods_after(world, 400).filter(|pod| !is_terminating(pod));
                        equal("unready pods", live.filter(|pod| !is_ready(pod)).count(), 0)
                    })
                    .check(|world| {
                        let mut versions = commits(world, Kind::LeaderWorkerSet);
                        let is_reported = |lws: &Value| is_condition_true(lws, "NodeLost");
                        ensure(
                            versions.any(|commit| is_reported(&commit.object)),
                            "NodeLost was never True",
                        )?;
                        ensure(
                            !objects(world, Kind::LeaderWorkerSet).any(is_reported),
                            "NodeLost is still True",
                        )
                    })
                    .named(&name("without_policy")),
            ]);
        }
        all.extend([
            // The worker is deleted before its leader, which must not count as a restart.
            crashes::case_at_every_request(
                &format!("{identity}_crashes_and_node_returns"),
                Case::running(protected.clone())
                    .with(one_pod_per_node)
                    .then([outage(0, 31)])
                    .check(serving_pods(2)),
            ),
            crashes::at_every_request(
                &format!("{identity}_crashes"),
                protected,
                [outage(1, LONG_OUTAGE)],
            ),
            Scenario::random(&format!("{identity}_random"), [40, 2_000], move |rng| {
                let case = Case::lws(with_policy(generators::lws_spec(is_hash, rng)));
                let faults = Faults {
                    node_outage: 0.003,
                    ..Faults::random_subset(rng)
                };
                generators::add_faults(faults, case, rng)
            }),
            Scenario::random(
                &format!("{identity}_rollout_with_the_group_ready_gate"),
                [20, 1_000],
                move |rng| {
                    let spec = with_readiness_gate(generators::lws_spec(is_hash, rng));
                    generators::rollout(spec.with(json!({"startupPolicy": "LeaderReady"})), 30, rng)
                },
            ),
        ]);
    }
    all.push(role_loses_a_node());
    all
}

fn role_loses_a_node() -> Scenario {
    let mut manifest = DsSpec::uniform(&[1], (1, 0)).manifest();
    manifest["spec"]["roles"][0]["spec"] = with_policy(LwsSpec::new(1, 2)).0;
    Case::ds_with_real_children(manifest)
        .with(one_pod_per_node)
        .then([Settle, outage(1, LONG_OUTAGE)])
        .check(only_the_lost_pod_keeps_its_grace_period)
        .named("ds_worker_keeps_its_grace_period")
}

/// Checks the first deletion of each bound pod. The failure policy allows 2 seconds instead of 30.
fn only_the_lost_pod_keeps_its_grace_period(world: &World) -> Result<(), String> {
    let loss = commits(world, Kind::Node)
        .find(|commit| commit.object["status"]["conditions"][0]["status"] == "Unknown");
    let lost_node = &*loss.ok_or("no node was lost")?.key.name;
    let deletions = commits(world, Kind::Pod)
        .filter(|commit| starts_deletion(commit) && commit.object["spec"]["nodeName"].is_string());
    let mut shortened = 0;
    for commit in deletions {
        let is_lost = commit.object["spec"]["nodeName"] == lost_node;
        let seconds = number(&commit.object, "/metadata/deletionGracePeriodSeconds");
        equal(&commit.key.name, seconds, if is_lost { 30 } else { 2 })?;
        shortened += usize::from(!is_lost);
    }
    ensure(shortened > 0, "no pod on another node was deleted")
}

/// Returns the pods as they were `seconds` after the first node was lost.
fn pods_after(world: &World, seconds: i64) -> impl Iterator<Item = &Value> {
    let loss = commits(world, Kind::Node).find(|commit| commit.change != Change::Added);
    let start = loss.expect("a node was lost").at;
    let mut pods = std::collections::BTreeMap::new();
    for commit in commits(world, Kind::Pod) {
        if commit.at.duration_since(start).as_secs() < seconds {
            pods.insert(
                &commit.key,
                (commit.change != Change::Deleted).then_some(&*commit.object),
            );
        }
    }
    pods.into_values().flatten()
}

fn serving_after(seconds: i64, expected: usize) -> impl Check {
    move |world: &World| {
        let serving = pods_after(world, seconds).filter(|pod| is_serving(pod));
        equal(
            &format!("serving pods after {seconds} s"),
            serving.count(),
            expected,
        )
    }
}
