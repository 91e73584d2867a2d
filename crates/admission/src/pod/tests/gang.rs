//! PodGroup references at each [level](lws_model::Level), with `scheduling.k8s.io` and with
//! Volcano. Pods are built from their name and group size; see [`Pod`].

use lws_model::SchedulerProvider::{Kubernetes, Volcano};
use serde_json::Value;

use super::Pod;

const GATE: &str = "leaderworkerset.sigs.k8s.io/group-replacement";
/// A Workload name: `<LeaderWorkerSet>-<hash of its UID>`. In the tests, `x7k2p` is the random
/// suffix of one leader and `7c9d4f5b8` is a revision.
const WORKLOAD: &str = "vllm-68d7549f75";

fn native(pod: Pod, mode: &str, workload: &str) -> Pod {
    let pod = pod.label("template-revision-hash", "7c9d4f5b8");
    pod.annotation("workload-aware-scheduling", mode)
        .annotation("workload-name", workload)
}

#[test]
fn pod_group_name_depends_on_the_scheduling_level_and_on_leader_or_worker() {
    let suffixed = "vllm-68d7549f75.x7k2p";
    let hash = || Pod::hash_leader(2);
    let (leader, worker) = (|| Pod::leader("vllm-0", 2), || Pod::worker("vllm-0-1", 2));
    for (pod, mode, workload, suffix) in [
        (leader(), "replica", suffixed, "0-7c9d4f5b8"),
        (leader(), "true", suffixed, "0-7c9d4f5b8"),
        (worker(), "replica", suffixed, "0-7c9d4f5b8"),
        (leader(), "role", suffixed, "0-leader-7c9d4f5b8"),
        (worker(), "role", suffixed, "0-worker-7c9d4f5b8"),
        (leader(), "lws", WORKLOAD, "lws"),
        (worker(), "lws", WORKLOAD, "lws"),
        (hash(), "replica", WORKLOAD, "<key>-7c9d4f5b8"),
    ] {
        let pod = native(pod, mode, workload).admit_with(Kubernetes);
        let name = format!("{workload}-{suffix}").replace("<key>", pod.label("group-key"));
        assert_eq!(
            pod.str_at("/spec/schedulingGroup/podGroupName"),
            name,
            "{mode}"
        );
    }
}

#[test]
fn ordinal_leader_gets_a_random_workload_suffix() {
    let admit =
        |pod: Pod, mode: &str, workload: &str| native(pod, mode, workload).admit_with(Kubernetes);
    for mode in ["replica", "role", "true"] {
        let leader = admit(Pod::leader("vllm-0", 2), mode, WORKLOAD);
        let (base, part) = leader.annotation("workload-name").split_once('.').unwrap();
        assert_eq!((base, part.len()), (WORKLOAD, 5), "{mode}");
        assert_eq!(leader.gates(), [GATE], "{mode}");
        assert!(
            leader
                .str_at("/spec/schedulingGroup/podGroupName")
                .starts_with(&format!("{base}.{part}-0-"))
        );
    }
    let kept = "vllm-68d7549f75.x7k2p";
    let leader = admit(Pod::leader("vllm-0", 2), "replica", kept);
    assert_eq!(leader.annotation("workload-name"), kept);
    for malformed in [
        "vllm-68d7549f75.aaaaa",
        "vllm-68d7549f75.x7k2p.x7k2p",
        "vllm-68d7549f75.",
    ] {
        let name = admit(Pod::leader("vllm-0", 2), "replica", malformed)
            .annotation("workload-name")
            .to_owned();
        assert_ne!(name, malformed);
        assert!(
            name.starts_with("vllm-68d7549f75.") && name.len() == WORKLOAD.len() + 6,
            "{name}"
        );
    }
}

#[test]
fn other_pods_get_no_workload_suffix() {
    for (pod, mode) in [
        (Pod::leader("vllm-0", 2), "lws"),
        (Pod::worker("vllm-0-1", 2), "replica"),
    ] {
        let pod = native(pod, mode, WORKLOAD).admit_with(Kubernetes);
        assert_eq!(pod.annotation("workload-name"), WORKLOAD);
        assert_eq!(pod.gates() == [GATE], pod.label("worker-index") == "0");
    }
    let hash = native(Pod::hash_leader(2), "replica", WORKLOAD);
    assert_eq!(
        hash.admit_with(Kubernetes).annotation("workload-name"),
        WORKLOAD
    );
}

#[test]
fn workload_name_defaults_to_the_lws_name() {
    let pod = native(Pod::worker("vllm-0-1", 2), "lws", "").admit_with(Kubernetes);
    assert_eq!(pod.str_at("/spec/schedulingGroup/podGroupName"), "vllm-lws");
}

#[test]
fn long_names_are_truncated_before_the_suffix() {
    let pod = native(Pod::worker("vllm-0-1", 2), "lws", &"w".repeat(300));
    let pod = pod.admit_with(Kubernetes);
    assert_eq!(
        pod.str_at("/spec/schedulingGroup/podGroupName"),
        format!("{}-lws", "w".repeat(249))
    );
}

#[test]
fn volcano_annotation_is_set_only_with_volcano() {
    let revision = |pod: Pod| pod.label("template-revision-hash", "dd6699c7c");
    for pod in [
        Pod::leader("lws-1", 3),
        Pod::worker("lws-1-2", 3),
        native(Pod::worker("lws-1-1", 3), "replica", WORKLOAD),
    ] {
        let pod = revision(pod).admit_with(Volcano);
        assert_eq!(
            pod.annotation("scheduling.k8s.io/group-name"),
            "lws-1-dd6699c7c"
        );
        assert_eq!(pod.value.pointer("/spec/schedulingGroup"), None::<&Value>);
    }
    let user = Pod::leader("lws-1", 3)
        .annotation("scheduling.k8s.io/group-name", "mine")
        .admit();
    assert_eq!(user.annotation("scheduling.k8s.io/group-name"), "mine");
}
