//! A set is written with one word per group of 3 pods, from index 0 up.
//!
//! | Word | Group |
//! |---|---|
//! | `O` | Old, and scheduled |
//! | `o` | Old, and gated |
//! | `T` | Old, and its leader is terminating |
//! | `_` | Old, and its leader has yet to be recreated |
//! | `-` | New, and its leader has yet to be created |
//! | `g` | New, and gated |
//! | `G` | New, and gated by a queue too |
//! | `bbu` | New, with one letter for each existing pod, leader first |
//!
//! A pod is bound (`b`), unschedulable (`u`), preempting (`p`), lacks a volume (`v`), is kept from
//! free nodes by pod affinity (`a`), anti-affinity (`x`) or topology spread (`t`), waits for a
//! queue (`q`), or has not been seen by the scheduler (`s`).

mod order;
mod reasons;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::REPLACEMENT_GATE;
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, NOW, at, deployment, key, leader, leader_sts, lws, replica_set, worker,
    worker_sts,
};
use lws_model::{Lws, Pod};
use lws_plan::{Plan, Reason};
use serde_json::{Value, json};

use crate::{observe, plan};

/// Starts a set of 4 groups with these values of `maxSurge` and `maxUnavailable`.
fn set(name: &str, surge: u32, unavailable: u32) -> Builder<Lws> {
    let set = lws(name).replicas(4).size(3);
    set.max_surge(surge).max_unavailable(unavailable)
}

fn with_condition(set: Builder<Lws>, kind: &str) -> Builder<Lws> {
    let condition = json!({"type": kind, "status": "True", "reason": kind, "message": "",
        "lastTransitionTime": NOW});
    set.status(json!({"conditions": [condition]}))
}

fn cluster(set: Builder<Lws>, groups: &str) -> Cache {
    let mut cache = Cache::default();
    add(&mut cache, set, groups);
    cache
}

fn add(cache: &mut Cache, set: Builder<Lws>, groups: &str) {
    let set = set.build();
    let name = &*set.key().name.clone();
    let is_hash = set.spec.group_identity() == GroupIdentity::Hash;
    let words: Vec<&str> = groups.split_whitespace().collect();
    let is_old = |word: &str| ["O", "o", "_", "T"].contains(&word);
    let replicas: Vec<&str> = words.iter().copied().filter(|word| *word != "T").collect();
    let all = i64::try_from(replicas.len()).unwrap();
    let old = i64::try_from(replicas.iter().filter(|word| is_old(word)).count()).unwrap();
    if is_hash {
        cache.put(
            deployment(name)
                .revision("new")
                .replicas(set.spec.replicas()),
        );
        for (revision, replicas) in [("old", old), ("new", all - old)] {
            let workload = replica_set(name, &format!("{name}-{revision}"));
            cache.put(workload.revision(revision).replicas(replicas));
        }
    } else {
        let strategy = json!({"updateStrategy": {"rollingUpdate": {"partition": old}}});
        let workload = leader_sts(name).revision("new").replicas(all);
        cache.put(
            workload
                .spec(strategy)
                .status(json!({"currentRevision": "old"})),
        );
    }
    cache.put(set);
    for (group, word) in words.into_iter().enumerate() {
        let revision = if is_old(word) { "old" } else { "new" };
        let mut first = owned_leader(name, group).revision(revision);
        if is_hash {
            let owner = format!("{name}-{revision}");
            first = first
                .name(&format!("{owner}-{group}"))
                .hostname(&format!("{name}-{group}"))
                .hash_identity()
                .controlled_by("ReplicaSet", &owner, &format!("{owner}-uid"));
        }
        let letters = match word {
            "O" => "bbb",
            "o" => "g",
            "_" | "-" => "",
            letters => letters,
        };
        for (index, letter) in (0..).zip(letters.chars()) {
            if index == 0 {
                cache.put(in_state(first.clone(), letter));
            } else {
                cache.put(worker_sts(name, group).replicas(2));
                cache.put(in_state(worker(name, group, index).size(3), letter));
            }
        }
    }
}

/// Starts an Ordinal leader of the new revision.
fn owned_leader(set: &str, group: usize) -> Builder<Pod> {
    leader(set, group)
        .size(3)
        .revision("new")
        .created_at(NOW)
        .controlled_by("StatefulSet", set, &format!("{set}-sts"))
}

fn in_state(pod: Builder<Pod>, letter: char) -> Builder<Pod> {
    let unschedulable = |message: &str| -> Value {
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": message, "lastTransitionTime": NOW})
    };
    match letter {
        'g' => pod.gated(),
        'G' => pod.scheduling_gates(&[REPLACEMENT_GATE, "example.com/queue"]),
        'T' => pod.terminating(),
        'b' => pod.on_node("node"),
        'u' => pod.condition(unschedulable("12 Insufficient nvidia.com/gpu")),
        'v' => pod.condition(unschedulable(
            "3 didn't match PersistentVolume's node affinity",
        )),
        'a' => pod.condition(unschedulable("3 node(s) didn't match pod affinity rules")),
        'x' => pod.condition(unschedulable(
            "3 node(s) didn't match pod anti-affinity rules",
        )),
        't' => pod.condition(unschedulable(
            "3 node(s) didn't match pod topology spread constraints",
        )),
        'p' => in_state(pod, 'u').status(json!({"nominatedNodeName": "node"})),
        'q' => pod.scheduling_gates(&["example.com/queue"]),
        _ => pod,
    }
}

/// Plans the set `a`, `seconds` after its leaders were created.
fn planned(cache: &Cache, seconds: i64) -> Plan {
    plan(&observe(&key("a"), cache).unwrap(), at(seconds)).plan
}

/// Returns the indexes of the leaders that are written for `reason`.
fn written(plan: &Plan, reason: Reason) -> String {
    let steps = plan.steps.iter().filter(|step| step.reason == reason);
    let mut indexes: Vec<_> = steps
        .filter_map(|it| it.intent.target().key.name.rsplit('-').next())
        .collect();
    indexes.sort_unstable();
    indexes.join(" ")
}

fn started(cache: &Cache) -> String {
    written(&planned(cache, 0), Reason::GateRemoved)
}
