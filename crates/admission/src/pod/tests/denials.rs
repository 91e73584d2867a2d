//! Denial messages. Pods are built from their name and group size; see [`Pod`].

use lws_model::SchedulerProvider;
use serde_json::json;

use super::Pod;

fn with_tpus(pod: Pod) -> Pod {
    pod.containers(json!([{"name": "c", "resources": {"limits": {"google.com/tpu": "4"}}}]))
        .annotation("leader-requests-tpus", "true")
        .annotation("subgroup-size", "2")
}

#[test]
fn denial_names_the_pod_and_the_invalid_value() {
    let leader = || Pod::leader("demo-0", 4);
    let worker = || Pod::worker("demo-0-1", 4);
    for (pod, expected) in [
        (
            leader().without_annotation("size"),
            "leaderworkerset.sigs.k8s.io/size is missing",
        ),
        (
            worker().annotation("size", "4.0"),
            "leaderworkerset.sigs.k8s.io/size",
        ),
        (leader().with("/metadata/name", "demo".into()), "ordinal"),
        (leader().with("/metadata/name", "".into()), "ordinal"),
        (
            worker().with("/metadata/name", "demo-0-b".into()),
            "ordinal",
        ),
        (
            worker().annotation("subgroup-size", "two"),
            "leaderworkerset.sigs.k8s.io/subgroup-size",
        ),
        (
            with_tpus(leader()).annotation("subgroup-size", "two"),
            "leaderworkerset.sigs.k8s.io/subgroup-size",
        ),
        (
            with_tpus(worker()).label("subgroup-index", "x"),
            "leaderworkerset.sigs.k8s.io/subgroup-index",
        ),
        (
            with_tpus(worker()).with("/metadata/name", "worker".into()),
            "ordinal",
        ),
        (
            worker().without_label("group-index"),
            "leaderworkerset.sigs.k8s.io/group-index is missing",
        ),
        (
            worker().annotation("group-identity", "Hash"),
            "leaderworkerset.sigs.k8s.io/leader-address is missing",
        ),
        (
            worker()
                .annotation("group-identity", "Hash")
                .annotation("leader-address", ""),
            "leaderworkerset.sigs.k8s.io/leader-address is missing",
        ),
        (
            leader().annotation("workload-aware-scheduling", "lws"),
            "no scheduler provider is configured",
        ),
    ] {
        let name = pod.value["metadata"]["name"].to_string();
        let denied = pod.denial().to_string();
        assert!(
            denied.contains(expected) && denied.contains(&name),
            "{expected}: {denied}"
        );
    }

    let denied = leader()
        .annotation("workload-aware-scheduling", "all")
        .try_admit(Some(SchedulerProvider::Kubernetes))
        .unwrap_err();
    assert!(denied.to_string().contains("\"all\""), "{denied}");
}
