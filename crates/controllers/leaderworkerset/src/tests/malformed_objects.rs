//! Reconciles of objects with arbitrary numbers, labels and annotations.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_fixtures::{cached_map, demo_with, pod};
use proptest::prelude::*;
use serde_json::json;

use super::fixture::{Replicas, reconcile, running};

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        ".{0,20}",
        "-?[0-9]{1,22}",
        Just(String::new()),
        Just(r#"{"a/9":1,"b":-1}"#.to_owned())
    ]
}

fn number() -> impl Strategy<Value = i32> {
    prop_oneof![any::<i32>(), -2..6_i32, Just(i32::MAX), Just(i32::MIN)]
}

proptest! {
    #[test]
    fn malformed_objects_produce_a_valid_plan(
        texts in [text(), text(), text(), text(), text()],
        desired in [number(), number(), number(), number(), number()],
        current in [number(), number(), number(), number()],
        groups in "[OoNn-]{0,6}",
    ) {
        let [counts, topology, replicas_annotation, index, size] = texts;
        let [replicas, group_size, partition, unavailable, surge] = desired;
        let object = demo_with(json!({
            "metadata": {"annotations": {
                "leaderworkerset.sigs.k8s.io/group-restart-counts": counts,
                "leaderworkerset.sigs.k8s.io/exclusive-topology": topology,
            }},
            "spec": {
                "leaderWorkerTemplate": {"size": group_size, "subGroupPolicy": {"subGroupSize": replicas}},
                "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition, "maxUnavailable": unavailable, "maxSurge": surge}},
            },
        }));
        let mut snapshot = running(object, Replicas(2).partition(0), &groups);
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(replicas);
        let [replicas, partition, pods, available] = current;
        let leader_sts = Arc::make_mut(snapshot.leader_sts.as_mut().unwrap());
        (leader_sts.replicas, leader_sts.partition, leader_sts.status.replicas) = (replicas, partition, pods);
        leader_sts.meta.annotations = cached_map(json!({"leaderworkerset.sigs.k8s.io/replicas": replicas_annotation}));
        let labels = json!({"leaderworkerset.sigs.k8s.io/group-index": index, "leaderworkerset.sigs.k8s.io/worker-index": "0"});
        let mut stray = pod("stray").labels(labels).size(3).ready().build();
        stray.meta.annotations = cached_map(json!({"leaderworkerset.sigs.k8s.io/size": size}));
        snapshot.leaders.push(Arc::new(stray));
        for object in snapshot.stateful_sets.values_mut() {
            (Arc::make_mut(object).replicas, Arc::make_mut(object).status.available) = (available, available);
        }
        let result = reconcile(&snapshot);
        let (replicas, partition) = result.written_sts();
        prop_assert!(i32::try_from(partition).is_ok() && i32::try_from(replicas).is_ok());
    }
}
