//! The verdicts about a hold of `demo`, which has 2 groups of 2 pods and holds nodes for 600 s.
//!
//! At second 0, group 1 has left the nodes `a` and `b`. Each has a placeholder.

use std::collections::BTreeSet;

use lws_api::names::{annotation, label};
use serde_json::{Value, json};

use super::review::{HoldEnd, HoldVerdict, review};
use crate::cache::Cache;
use crate::controllers::node_hold::{Departure, NewHold};
use crate::controllers::{group, leaderworkerset};
use crate::model::{Kind, Lws, Pod};
use crate::plan::{Intent, OnError, Reason, Step};
use crate::resources::placeholder::{placeholder, placeholder_name};
use crate::testing::*;

const ID: &str = "old-leader";

fn holder() -> Builder<Lws> {
    let nodes = json!([{"name": "a", "podUID": ID}, {"name": "b", "podUID": "old-worker"}]);
    demo()
        .size(2)
        .spec(json!({"capacityPolicy": {"holdNodesSeconds": 600}}))
        .status(
            json!({"nodeHolds": {ID: {"group": "1", "since": NOW.to_string(), "nodes": nodes}}}),
        )
}

fn with_hold(lws: Builder<Lws>, patch: Value) -> Builder<Lws> {
    lws.status(json!({"nodeHolds": {ID: patch}}))
}

fn claimed() -> Builder<Lws> {
    with_hold(
        holder(),
        json!({"successor": {"name": "demo-1", "uid": "demo-1-pod"}}),
    )
}

fn successor() -> Builder<Pod> {
    leader("demo", 1).size(2).hostname("demo-1")
}

fn predecessor() -> Builder<Pod> {
    successor().uid(ID).on_node("a")
}

fn stand_in(rank: u32) -> Builder<Pod> {
    let lws = default_lws();
    let (node, replaced) = [("a", ID), ("b", "old-worker")][usize::try_from(rank).unwrap()];
    let template = &lws.spec.leader_worker_template.worker_template;
    let name = placeholder_name(&lws, ID, rank);
    Builder::from_json(placeholder(&lws, &name, template, replaced))
        .uid(&name)
        .created_at(NOW)
        .status(json!({"nominatedNodeName": node}))
}

fn nominated(pod: Builder<Pod>, node: &str) -> Builder<Pod> {
    pod.status(json!({"nominatedNodeName": node}))
}

/// Returns the placeholder of the set `other` for the pod `x`, on the node of `rank`.
fn neighbor(rank: u32) -> Builder<Pod> {
    stand_in(rank)
        .name("other")
        .uid("other")
        .label(label::PLACEHOLDER_FOR, "other")
        .annotation(annotation::REPLACED_POD, "x-pod")
}

/// Leaves a deleted pod to the finalizer of another program.
fn lingering(pod: Builder<Pod>) -> Builder<Pod> {
    pod.terminating()
        .metadata(json!({"deletionGracePeriodSeconds": 0, "finalizers": ["example.com/job"]}))
}

fn cluster(lws: Builder<Lws>, pods: impl IntoIterator<Item = Builder<Pod>>) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws);
    cache.relist([node("a"), node("b")]);
    cache.relist([stand_in(0), stand_in(1)].into_iter().chain(pods));
    cache
}

fn verdict(cache: &Cache, second: i64) -> String {
    let snapshot = leaderworkerset::observe(&key("demo"), cache).unwrap();
    match review(&snapshot, at(second))[0].1 {
        HoldVerdict::Claim(leader) => format!("Claim({})", leader.key().name),
        HoldVerdict::Displace { leader, .. } => format!("Displace({})", leader.key().name),
        HoldVerdict::End(end) => format!("{end:?}"),
        other => format!("{other:?}"),
    }
}

fn lws_steps(cache: &Cache, second: i64) -> Vec<Step> {
    let snapshot = leaderworkerset::observe(&key("demo"), cache).unwrap();
    leaderworkerset::plan(&snapshot, at(second)).plan.steps
}

fn group_steps(cache: &Cache, name: &str, second: i64) -> Vec<Step> {
    let snapshot = group::observe(&key(name), cache).unwrap();
    group::plan(&snapshot, at(second)).plan.steps
}

/// Describes the writes to pods, without the dry runs of a new template. A placeholder is named by
/// its rank, as in `hold-0`.
fn pod_writes(steps: &[Step]) -> Vec<String> {
    let to_pods = steps
        .iter()
        .filter(|step| step.intent.target().kind == Kind::Pod)
        .filter(|step| step.reason != Reason::TemplateChanged);
    to_pods
        .map(|step| {
            let name = &step.intent.target().key.name;
            let name = name
                .get(5..11)
                .filter(|part| part.starts_with("hold"))
                .unwrap_or(name);
            let body = step.body();
            match (&body["status"], &body["spec"]["schedulingGates"]) {
                _ if body.is_null() => format!("delete {name}"),
                (Value::Object(status), _) => {
                    format!("nominate {name} {}", status["nominatedNodeName"])
                }
                (_, Value::Array(_)) => format!("ungate {name}"),
                _ => format!("check {name}"),
            }
        })
        .collect()
}

fn is_delayed(cache: &Cache, leader: &Pod, second: i64) -> bool {
    let snapshot = leaderworkerset::observe(&key("demo"), cache).unwrap();
    snapshot.holds.state.delays(leader, at(second))
}

fn unschedulable(pod: Builder<Pod>) -> Builder<Pod> {
    pod.condition(json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}))
}

#[test]
#[rustfmt::skip]
fn hold_is_claimed_or_ends() {
    let spec = |patch| holder().spec(patch);
    let hash = || holder().hash_identity();
    let pending = |name: &str| leader("demo", name).hash_identity().size(1).on_node("");
    let running = |name: &str| pending(name).on_node("c");
    let drained = |planned: u32| {
        let lws = hash().replicas(1).annotation("disaggregatedset.x-k8s.io/initial-replicas", planned);
        with_hold(lws, json!({"source": "old"}))
    };
    let queued = successor().scheduling_gates(&["kueue.x-k8s.io/admission"]);
    for (name, lws, pods, second, expected) in [
        ("no leader yet", holder(), vec![], 599, "AwaitSuccessor"),
        ("time is up", holder(), vec![], 600, "Expired"),
        ("start in the future", holder(), vec![], -61, "Expired"),
        ("policy removed", spec(json!({"capacityPolicy": null})), vec![], 0, "Disabled"),
        ("set deleted", holder().terminating(), vec![], 0, "Disabled"),
        ("Kueue", holder().label("kueue.x-k8s.io/queue-name", "q"), vec![], 0, "Disabled"),
        ("scaled down", holder().replicas(1), vec![], 0, "NoSuccessor"),
        ("gated leader", holder(), vec![successor().gated()], 0, "Claim(demo-1)"),
        ("other index", holder(), vec![leader("demo", 0).gated()], 0, "AwaitSuccessor"),
        ("admitted leader", holder(), vec![successor()], 0, "NoSuccessor"),
        ("foreign gate", holder(), vec![queued], 0, "NoSuccessor"),
        ("about to be replaced", holder(), vec![predecessor()], 30, "AwaitSuccessor"),
        ("not replaced", holder(), vec![predecessor()], 31, "NotReplaced"),
        ("terminating", holder(), vec![predecessor().terminating()], 31, "AwaitSuccessor"),
        ("no worker yet", claimed(), vec![successor().on_node("a")], 0, "HandOver"),
        ("smaller successor", claimed(), vec![successor().size(1).on_node("a")], 0, "Scheduled"),
        ("unschedulable before its turn", claimed(), vec![unschedulable(successor())], 0, "HandOver"),
        ("successor replaced", claimed(), vec![successor().uid("next").gated()], 0, "Claim(demo-1)"),
        ("any Hash leader", hash(), vec![running("x"), pending("y").gated()], 0, "Claim(demo-y)"),
        ("Hash leader missing", hash(), vec![running("x")], 0, "AwaitSuccessor"),
        ("Hash scale-down", hash().replicas(1), vec![running("x")], 0, "NoSuccessor"),
        ("role will grow", drained(2), vec![running("x")], 0, "AwaitRollout"),
        ("role is complete", drained(1), vec![running("x")], 0, "NoSuccessor"),
        ("role needs the nodes", drained(2), vec![running("x"), unschedulable(worker("demo", 7, 1))], 0, "NoSuccessor"),
        ("pending surge group", hash(), vec![running("x"), pending("y")], 0, "Claim(demo-y)"),
        ("partial surge group", hash(), vec![running("x"), running("y").size(2)], 0, "Claim(demo-y)"),
        ("gated before pending", hash(), vec![pending("x"), pending("y").gated()], 0, "Claim(demo-y)"),
        ("missing before pending", hash(), vec![pending("x")], 0, "AwaitSuccessor"),
    ] {
        assert_eq!(verdict(&cluster(lws, pods), second), expected, "{name}");
    }
}

#[test]
#[rustfmt::skip]
fn unschedulable_surge_group_is_replaced_by_a_gated_one_once_the_nodes_are_free() {
    let named = |name: &str| {
        let pod = leader("demo", format!("rs-{name}")).hash_identity().size(1).on_node("");
        pod.controlled_by("ReplicaSet", "demo-rs", "demo-rs-uid")
    };
    let surge = || unschedulable(named("y").phase("Pending")).created_at(NOW);
    let old_worker = pod("old").uid("old-worker").on_node("b").terminating();
    let with = |mut pods: Vec<Builder<Pod>>| {
        pods.push(named("x").on_node("c"));
        let mut cache = cluster(holder().hash_identity(), pods);
        cache.put(deployment("demo"));
        cache.put(replica_set("demo", "demo-rs"));
        cache
    };
    for (name, pods, expected) in [
        ("nodes are free", vec![surge()], "Displace(demo-rs-y)"),
        ("old worker", vec![surge(), old_worker], "AwaitSuccessor"),
        ("gated leader", vec![surge(), named("z").gated()], "Claim(demo-rs-z)"),
        ("deleted", vec![surge().terminating()], "AwaitSuccessor"),
        ("newer than the hold", vec![surge().created_at(at(6))], "Claim(demo-rs-y)"),
        ("preempting", vec![nominated(surge(), "d")], "Claim(demo-rs-y)"),
        ("in backoff", vec![surge().annotation(annotation::GROUP_RECREATE_PENDING, "now")], "Claim(demo-rs-y)"),
        ("orphaned", vec![surge().orphaned()], "Claim(demo-rs-y)"),
        ("foreign", vec![surge().controller_uid("other")], "Claim(demo-rs-y)"),
        ("exhausted", vec![surge().exhausted()], "NoSuccessor"),
        ("queued", vec![surge().scheduling_gates(&["kueue.x-k8s.io/admission"])], "NoSuccessor"),
    ] {
        assert_eq!(verdict(&with(pods), 10), expected, "{name}");
    }

    let mut with_claims = with(vec![surge()]);
    with_claims.put(worker_sts("demo", "rs-y").spec(json!({
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    })));
    assert_eq!(verdict(&with_claims, 10), "Claim(demo-rs-y)");

    let steps = lws_steps(&with(vec![surge()]), 10);
    assert_eq!(steps[0].reason, Reason::OwnerCheck);
    assert!(matches!(steps[1].intent, Intent::Verify { .. }));
    assert_eq!(steps[2].reason, Reason::GroupDisplaced);
    assert!(deletes_only_if_unchanged(&steps[2]));
    for step in &steps[..3] {
        assert_eq!((step.batch, step.on_error), (steps[0].batch, OnError::TolerateAndSkipBatch));
    }
    assert!(steps.iter().all(|step| step.reason != Reason::NodeHandedOver));
}

#[test]
fn hold_ends_once_the_scheduler_rejects_a_nomination() {
    let rejected = || unschedulable(successor());
    for (pod, expected) in [
        (nominated(rejected(), "a"), "HandOver"),
        (rejected(), "DoesNotFit"),
    ] {
        let mut cache = cluster(claimed(), [pod]);
        cache.delete(stand_in(0));
        assert_eq!(verdict(&cache, 0), expected);
    }
}

#[test]
fn lingering_predecessor_delays_nobody_and_its_node_stays_reserved() {
    let old = || lingering(pod("old").uid(ID).on_node("a"));
    let mut cache = cluster(claimed(), [old(), successor().gated()]);
    assert!(!is_delayed(&cache, &successor().gated().build(), 0));
    cache.put(unschedulable(successor()));
    assert_eq!(verdict(&cache, 100), "HandOver");
    assert!(pod_writes(&lws_steps(&cache, 100)).is_empty());
    cache.delete(old());
    assert_eq!(
        pod_writes(&lws_steps(&cache, 100)),
        [r#"nominate demo-1 "a""#, "delete hold-0"]
    );
}

#[test]
fn placeholder_with_a_finalizer_loses_its_nomination_in_the_handover() {
    let mut cache = cluster(holder(), [successor().gated()]);
    cache.put(stand_in(0).metadata(json!({"finalizers": ["example.com/audit"]})));
    assert_eq!(
        pod_writes(&lws_steps(&cache, 0)),
        [
            r#"nominate demo-1 "a""#,
            "nominate hold-0 null",
            "delete hold-0"
        ]
    );
}

#[test]
#[rustfmt::skip]
fn placeholders_give_way_to_a_pod_that_the_quota_rejects() {
    let over_quota = |lws: Builder<Lws>| lws.status(json!({"conditions": [{"type": "QuotaExceeded",
        "status": "True", "reason": "QuotaExceeded", "message": "", "lastTransitionTime": NOW.to_string()}]}));
    let exiting = || vec![predecessor().terminating()];
    for (name, lws, pods, second, expected) in [
        ("quota has room", holder(), vec![], 60, vec![]),
        ("leader missing", over_quota(holder()), vec![], 9, vec!["delete hold-0"]),
        ("leader not due", over_quota(holder()), exiting(), 9, vec![]),
        ("Hash leader due", over_quota(holder().hash_identity()), exiting(), 9, vec!["delete hold-0"]),
        ("still rejected", over_quota(holder()), vec![], 10, vec!["delete hold-0", "delete hold-1"]),
    ] {
        assert_eq!(pod_writes(&lws_steps(&cluster(lws, pods), second)), expected, "{name}");
    }
    let mut cache = cluster(over_quota(claimed()), [successor().on_node("a")]);
    cache.delete(stand_in(0));
    assert!(pod_writes(&lws_steps(&cache, 0)).is_empty(), "no worker is due");
    cache.put(worker_sts("demo", 1));
    assert_eq!(pod_writes(&lws_steps(&cache, 0)), ["delete hold-1"]);
}

#[test]
fn unusable_node_is_released_and_ends_an_exclusive_hold() {
    let exclusive = json!({"placementPolicy": {"type": "ExclusiveTopology", "topology": "rack"}});
    for unusable in [
        node("b").spec(json!({"unschedulable": true})),
        node("b")
            .spec(json!({"taints": [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]})),
        node("b").ready_status("Unknown", NOW),
    ] {
        let mut cache = cluster(claimed(), [successor().on_node("a")]);
        cache.delete(stand_in(0));
        cache.put(unusable);
        assert_eq!(pod_writes(&lws_steps(&cache, 0)), ["delete hold-1"]);
        cache.put(claimed().spec(exclusive.clone()));
        assert_eq!(verdict(&cache, 0), format!("{:?}", HoldEnd::NodesUnusable));
    }
}

#[test]
fn leader_is_nominated_before_its_placeholder_is_deleted_and_its_claim_is_stored() {
    let steps = lws_steps(&cluster(holder(), [successor().gated()]), 0);
    assert_eq!(
        pod_writes(&steps[..2]),
        [r#"nominate demo-1 "a""#, "delete hold-0"]
    );
    assert_eq!(steps[0].body()["metadata"]["labels"][label::NAME], "demo");
    assert_eq!(
        steps[2].body()["status"]["nodeHolds"][ID]["successor"]["uid"],
        "demo-1-pod"
    );
}

#[test]
fn node_that_rejected_a_pod_is_not_held_until_it_starts_a_newer_one() {
    let on_a = |name: &str, second| pod(name).of_lws("demo").on_node("a").created_at(at(second));
    let rejected = || on_a("x", 0).status(json!({"phase": "Failed", "reason": "OutOfcpu"}));
    let mut cache = cluster(holder(), [successor().gated(), rejected()]);
    cache.delete(rejected());
    assert_eq!(pod_writes(&lws_steps(&cache, 0)), ["delete hold-0"]);
    cache.put(on_a("older", 0).phase("Running"));
    assert_eq!(cache.rejecting_nodes(&holder().build()).count(), 1);
    cache.put(on_a("newer", 1).phase("Running"));
    assert_eq!(cache.rejecting_nodes(&holder().build()).count(), 0);
}

#[test]
fn leader_is_nominated_without_a_placeholder() {
    let mut cache = cluster(holder(), []);
    cache.relist([successor().gated()]);
    assert_eq!(
        pod_writes(&lws_steps(&cache, 0)),
        [r#"nominate demo-1 "a""#]
    );
}

#[test]
#[rustfmt::skip]
fn leader_waits_only_for_its_claim_and_its_nodes() {
    let old_worker = || pod("old").uid("old-worker").on_node("b").terminating();
    let unrecorded = || holder().status(json!({"nodeHolds": null}));
    let immediate = claimed().spec(json!({"groupReplacementPolicy": "Immediate"}));
    for (name, lws, others, second, expected) in [
        ("unclaimed", holder(), vec![], 0, true),
        ("unclaimed, time is up", holder(), vec![], 600, false),
        ("record not cached yet", unrecorded(), vec![], 0, true),
        ("placeholder cannot be deleted", unrecorded(), vec![], 600, false),
        ("handed over", claimed(), vec![], 0, false),
        ("old worker", claimed(), vec![old_worker()], 30, true),
        ("stuck old worker", claimed(), vec![old_worker()], 31, false),
        ("lingering old worker", claimed(), vec![lingering(old_worker())], 0, false),
        ("exited old worker", claimed(), vec![old_worker().phase("Succeeded")], 0, false),
        ("Immediate", immediate, vec![old_worker()], 0, false),
        ("policy removed", claimed().spec(json!({"capacityPolicy": null})), vec![old_worker()], 0, false),
        ("neighbor counts twice", claimed(), vec![neighbor(1), pod("x").on_node("b")], 0, true),
        ("neighbor has left", claimed(), vec![neighbor(1)], 0, false),
        ("other namespace", claimed(), vec![neighbor(1).namespace("o"), pod("x").on_node("b")], 0, false),
    ] {
        let mut cache = cluster(lws, others);
        cache.put(successor().gated());
        cache.delete(stand_in(0));
        assert_eq!(is_delayed(&cache, &successor().gated().build(), second), expected, "{name}");
    }
}

#[test]
fn leader_waits_for_the_handover_to_another_leader_on_its_node() {
    let new = || successor().gated().created_at(NOW);
    let claim = json!({"successor": {"name": "y", "uid": "y-pod"}});
    for (hold, second, expected) in [
        (json!({}), 4, true),
        (json!({}), 5, false),
        (claim, 5, true),
    ] {
        let mut cache = cluster(claimed(), [new(), neighbor(0), pod("y")]);
        cache.delete(stand_in(0));
        cache.put(lws("other").status(json!({"nodeHolds": {"x-pod": hold}})));
        assert_eq!(is_delayed(&cache, &new().build(), second), expected);
    }
}

#[test]
#[rustfmt::skip]
fn neighbor_loses_a_shared_node_unless_it_leaves_at_about_the_same_time() {
    let x = || pod("x").on_node("b").spec(json!({"terminationGracePeriodSeconds": 30}));
    for (name, occupant, created, second, expected) in [
        ("together", x(), 10, 100, vec![]),
        ("later", x(), 11, 20, vec!["delete other"]),
        ("overdue", x(), 10, 101, vec!["delete other"]),
        ("lingering", lingering(x()), 0, 0, vec!["delete other"]),
    ] {
        let leader = nominated(successor().gated(), "a");
        let mut cache = cluster(claimed(), [leader, neighbor(1).created_at(at(created)), occupant]);
        cache.delete(stand_in(0));
        assert_eq!(pod_writes(&lws_steps(&cache, second)), expected, "{name}");
    }
}

#[test]
#[rustfmt::skip]
fn neighbor_gives_way_only_while_the_scheduler_cannot_clear_the_nomination() {
    let new = || worker("demo", 1, 1).size(2);
    for (name, worker, expected) in [
        ("about to be tried", nominated(new(), "b"), vec![]),
        ("rejected", unschedulable(new()), vec![r#"nominate demo-1-1 "b""#, "delete other"]),
    ] {
        let later = neighbor(1).created_at(at(11));
        let mut cache = cluster(claimed(), [successor().on_node("a"), worker, later, pod("x").on_node("b")]);
        cache.put(worker_sts("demo", 1));
        cache.delete(stand_in(0));
        cache.delete(stand_in(1));
        assert_eq!(pod_writes(&lws_steps(&cache, 20)), expected, "{name}");
    }
}

#[test]
#[rustfmt::skip]
fn workers_take_turns_with_the_pods_that_share_their_nodes() {
    let new = || worker("demo", 1, 1).size(2).gated().created_at(NOW);
    let pending = || nominated(leader("other", 0), "b");
    let handover = || vec![r#"nominate demo-1-1 "b""#, "delete hold-1"];
    let ungate = || vec!["ungate demo-1-1"];
    for (name, is_handed_over, others, second, expected) in [
        ("handovers come first", false, vec![], 0, handover()),
        ("then the gates", true, vec![], 0, ungate()),
        ("leader is being placed", false, vec![pending()], 4, vec![]),
        ("leader takes too long", false, vec![pending()], 5, [handover(), ungate()].concat()),
        ("leader of a gang", false, vec![pending().in_pod_group("g")], 0, handover()),
        ("another handover is due", true, vec![neighbor(1)], 4, vec![]),
        ("it takes too long", true, vec![neighbor(1)], 5, ungate()),
        ("other namespace", true, vec![neighbor(1).namespace("o")], 0, ungate()),
    ] {
        let mut cache = cluster(claimed(), others.into_iter().chain([successor().on_node("a"), new()]));
        cache.put(worker_sts("demo", 1));
        cache.delete(stand_in(0));
        if is_handed_over {
            cache.put(nominated(new(), "b"));
            cache.delete(stand_in(1));
        }
        assert_eq!(pod_writes(&group_steps(&cache, "demo-1", second)), expected, "{name}");
    }
}

#[test]
fn stale_cache_releases_no_worker_without_its_node() {
    let pods = || {
        let gated = worker("demo", 1, 1).size(2).gated();
        [successor().on_node("a"), gated]
    };
    let without_sts = cluster(claimed(), pods());
    assert!(pod_writes(&group_steps(&without_sts, "demo-1", 0)).is_empty());

    let without_claim = cluster(holder(), pods());
    let snapshot = group::observe(&key("demo-1"), &without_claim).unwrap();
    assert!(snapshot.holds.gates_workers(&successor().build(), NOW));
    let steps = group_steps(&without_claim, "demo-1", 0);
    assert_requires_current(Kind::LeaderWorkerSet, &steps, Reason::GateRemoved);
}

#[test]
fn gated_worker_is_always_released() {
    let handover = vec![
        r#"nominate demo-1-1 "b""#,
        "delete hold-1",
        "ungate demo-1-1",
    ];
    let gated = || worker("demo", 1, 1).size(2).gated();
    let with_other_gate = gated().scheduling_gates(&[lws_api::names::REPLACEMENT_GATE, "other"]);
    let without_policy = claimed().spec(json!({"capacityPolicy": null}));
    for (name, lws, worker, second, expected) in [
        ("handover", claimed(), gated(), 0, handover),
        (
            "time is up",
            claimed(),
            gated(),
            600,
            vec!["ungate demo-1-1"],
        ),
        (
            "policy removed",
            without_policy,
            gated(),
            0,
            vec!["ungate demo-1-1"],
        ),
        (
            "set orphaned",
            lws("other"),
            gated(),
            0,
            vec!["ungate demo-1-1"],
        ),
        (
            "foreign gate",
            claimed(),
            with_other_gate,
            0,
            vec!["ungate demo-1-1"],
        ),
    ] {
        let mut cache = cluster(lws, [successor().on_node("a"), worker]);
        cache.put(worker_sts("demo", 1));
        let steps = group_steps(&cache, "demo-1", second);
        assert_eq!(pod_writes(&steps), expected, "{name}");
        let tolerant = steps.iter().filter(|step| step.on_error.is_tolerant());
        assert_eq!(
            tolerant.count(),
            expected.len() - 1,
            "{name}: a refusal stops nothing"
        );
    }
}

#[test]
fn ended_hold_leaves_no_placeholder_or_nomination() {
    let leader = || nominated(successor().gated(), "a");
    let steps = lws_steps(&cluster(claimed(), [leader()]), 600);
    assert_eq!(
        pod_writes(&steps),
        ["delete hold-0", "nominate demo-1 null", "delete hold-1"]
    );
    assert_eq!(
        steps[3].body(),
        json!({"status": {"nodeHolds": {ID: null}}})
    );
    let unrecorded = cluster(holder().status(json!({"nodeHolds": null})), [leader()]);
    assert_eq!(
        pod_writes(&lws_steps(&unrecorded, 0)),
        ["delete hold-0", "delete hold-1", "nominate demo-1 null"]
    );
}

#[test]
fn ended_hold_leaves_the_placeholder_of_another_owner() {
    let mut cache = cluster(holder(), []);
    cache.put(stand_in(0).controller_uid("other"));
    assert_eq!(pod_writes(&lws_steps(&cache, 600)), ["delete hold-1"]);
}

#[test]
fn neighbor_keeps_its_placeholder_until_the_successor_can_start() {
    let waiting = nominated(successor().gated(), "a");
    let old_worker = pod("old").uid("old-worker").on_node("b").terminating();
    for (lws, mut pods) in [(holder(), vec![]), (claimed(), vec![waiting, old_worker])] {
        pods.extend([neighbor(1).created_at(at(11)), pod("x").on_node("b")]);
        let writes = pod_writes(&lws_steps(&cluster(lws, pods), 20));
        assert!(!writes.contains(&"delete other".to_owned()), "{writes:?}");
    }
}

#[test]
fn stale_cache_deletes_no_placeholder() {
    let unrecorded = cluster(holder().status(json!({"nodeHolds": null})), []);
    let unclaimed = cluster(holder(), [successor()]);
    for cache in [unrecorded, unclaimed] {
        let steps = lws_steps(&cache, 0);
        assert_requires_current(Kind::LeaderWorkerSet, &steps, Reason::NodeReleased);
    }
    let steps = lws_steps(&cluster(holder(), [predecessor()]), 31);
    assert_eq!(
        pod_writes(&steps),
        ["check demo-1", "delete hold-0", "delete hold-1"]
    );
    assert!(!executed(&steps, &[Kind::Pod]).contains(&Reason::StatusDiffers));
}

#[test]
fn placeholder_without_a_node_is_replaced_unless_it_has_changed() {
    let (lws, old) = (holder().build(), predecessor().build());
    let departure = Departure {
        lws: &lws,
        spec: &lws.spec,
        leader: &old,
        members: vec![&old],
        vacant_nodes: Vec::new(),
        unusable_nodes: BTreeSet::new(),
        since: NOW,
    };
    let incomplete = stand_in(0).status(json!({"nominatedNodeName": null}));
    let hold = NewHold::decide(&lws, &[incomplete.shared()], &departure).unwrap();
    let steps = hold.steps(1);
    assert!(deletes_only_if_unchanged(&steps[0]));
    assert_eq!(steps[0].on_error, OnError::Tolerate);
    assert_eq!(steps[1].body()["status"]["nominatedNodeName"], "a");
}

#[test]
fn pod_that_will_never_run_reserves_nothing() {
    let name = placeholder_name(&default_lws(), ID, 0);
    let leader = || nominated(successor(), "a");
    for (pod, key, expected) in [
        (stand_in(0).orphaned(), name.as_str(), "delete hold-0"),
        (
            stand_in(0).terminating(),
            name.as_str(),
            "nominate hold-0 null",
        ),
        (leader().terminating(), "demo-1", "nominate demo-1 null"),
        (leader().gated(), "demo-1", "nominate demo-1 null"),
    ] {
        let mut cache = Cache::default();
        let triggers = cache.put(pod);
        assert_eq!(triggers.groups, cache.all_keys().groups);
        assert_eq!(pod_writes(&group_steps(&cache, key, 0)), [expected]);
    }
}

#[test]
fn placeholder_is_in_no_group_whatever_its_earlier_labels() {
    let mut cache = Cache::default();
    let empty = cache.all_keys();
    cache.put(stand_in(0).of_lws("demo"));
    assert_ne!(cache.all_keys(), empty);
    cache.put(stand_in(0));
    assert_eq!(cache.all_keys(), empty);
    assert_eq!(cache.nominated_to("a").count(), 1);
    cache.delete(stand_in(0));
    assert_eq!(cache.nominated_to("a").count(), 0);
}

#[test]
fn placeholder_has_the_size_and_priority_of_the_pod_and_none_of_its_access() {
    let resources = json!({"requests": {"cpu": "1"}, "limits": {"nvidia.com/gpu": "8"}});
    let container = json!({"name": "c", "image": "i", "resources": resources, "env": [{"name": "A"}],
        "securityContext": {"privileged": true}});
    let sidecar = merged(container.clone(), json!({"restartPolicy": "Always"}));
    let template = json!({"metadata": {"labels": {"app": "a"}}, "spec": {
        "containers": [container], "initContainers": [sidecar], "priorityClassName": "high",
        "hostNetwork": true, "volumes": [{"name": "v"}],
    }});
    let pod = placeholder(
        &default_lws(),
        "p",
        &lws_api::template::PodTemplate::new(template),
        "u",
    );
    assert_eq!(
        pod["metadata"]["labels"],
        json!({label::NAME: "", label::PLACEHOLDER_FOR: "demo"})
    );
    let spec = &pod["spec"];
    assert_eq!(spec["containers"][0]["resources"], resources);
    assert_eq!(spec["initContainers"][0]["restartPolicy"], "Always");
    assert_eq!(spec["priorityClassName"], "high");
    for field in ["hostNetwork", "volumes", "env", "privileged"] {
        assert!(!spec.to_string().contains(field), "{field}");
    }
}
