//! Group and subgroup [indexes and keys](lws_model::identity). Pods are built from their name
//! and group size; see [`Pod`].

use lws_api::names::annotation::POD_DELETION_COST;
use lws_model::Capabilities;
use lws_model::identity::{group_key, subgroup_key};
use serde_json::json;

use super::{Pod, mutate};
use crate::pod::{Denial, PodRequest};

#[test]
fn leader_restored_from_a_backup_keeps_its_group_key() {
    let key = "0123456789abcdef";
    let hash = || Pod::hash_leader(2).label("group-index", key);
    for (pod, is_restored) in [
        (hash().with("/spec/hostname", json!("demo-01234567")), true),
        (hash(), false),
        (Pod::leader("demo-1", 2).label("group-index", "1"), true),
        (Pod::leader("demo-1", 2).label("group-index", "0"), false),
    ] {
        let admitted = pod.label("group-key", key).admit();
        assert_eq!(admitted.label("group-key") == key, is_restored);
    }
}

#[test]
fn unrelated_pod_is_unchanged() {
    let pod = json!({"metadata": {"name": "x"}, "spec": {"containers": [{"name": "c"}]}});
    let request = PodRequest {
        pod: &pod,
        namespace: "default",
        random: 0,
        needs_readiness_gate: false,
        avoided_nodes: &Default::default(),
    };
    assert_eq!(mutate(&request, &Capabilities::default()), Ok(None));
}

#[test]
fn ordinal_leader_gets_index_and_key() {
    let pod = Pod::leader("my-lws-0", 2)
        .label("group-index", "7")
        .label("group-key", "old")
        .admit();
    assert_eq!(pod.label("group-index"), "0");
    assert_eq!(
        pod.label("group-key"),
        "85c75a5bcf357a993c958ca839ff3faf70ec6b0b"
    );
    assert_eq!(pod.label("subgroup-index"), "<unset>");
    assert_eq!(pod.gates(), [lws_api::names::REPLACEMENT_GATE]);
    assert_eq!(pod.annotation(POD_DELETION_COST), "<unset>");
}

#[test]
fn leader_pinned_to_a_node_is_not_gated() {
    for leader in [Pod::leader("my-lws-0", 2), Pod::hash_leader(2)] {
        let pod = leader.with("/spec/nodeName", "n".into()).admit();
        assert!(pod.gates().is_empty());
    }
}

#[test]
fn unique_subdomain_is_the_leader_hostname() {
    let ordinal = Pod::leader("test-sample-1", 2)
        .annotation("subdomainPolicy", "UniquePerReplica")
        .admit();
    assert_eq!(ordinal.str_at("/spec/subdomain"), "test-sample-1");
    let hash = Pod::hash_leader(2)
        .annotation("subdomainPolicy", "UniquePerReplica")
        .admit();
    assert_eq!(
        hash.str_at("/spec/subdomain"),
        hash.str_at("/spec/hostname")
    );
    let shared = Pod::leader("test-sample-1", 2).admit();
    assert_eq!(shared.str_at("/spec/subdomain"), "demo");
}

#[test]
fn hash_leader_gets_key_hostname_and_gate() {
    let gate = "leaderworkerset.sigs.k8s.io/group-replacement";
    let pod = Pod::hash_leader(1)
        .with("/spec/schedulingGates", json!([{"name": "custom"}]))
        .admit();
    let key = pod.label("group-key").to_owned();
    assert_eq!(key.len(), 40);
    assert_eq!(pod.label("group-index"), key);
    assert_eq!(pod.str_at("/spec/hostname"), format!("demo-{}", &key[..8]));
    assert_eq!(pod.gates(), ["custom", gate]);
    assert_eq!(
        pod.annotation("controller.kubernetes.io/pod-deletion-cost"),
        "-100"
    );

    let own = Pod::hash_leader(2)
        .with("/spec/hostname", "mine".into())
        .with("/spec/schedulingGates", json!([{"name": gate}]))
        .annotation("controller.kubernetes.io/pod-deletion-cost", "7")
        .admit();
    assert_eq!(own.str_at("/spec/hostname"), "mine");
    assert_eq!(own.gates(), [gate]);
    assert_eq!(own.annotation(POD_DELETION_COST), "7");
}

#[test]
fn worker_gets_its_index() {
    let before = Pod::worker("test-1-1", 2).label("worker-index", "9");
    let mut expected = before.value["metadata"]["labels"].clone();
    expected["leaderworkerset.sigs.k8s.io/worker-index"] = "1".into();
    assert_eq!(before.admit().labels(), expected);

    let denied = Pod::worker("invalidname", 2).denial();
    assert!(
        matches!(denied, Denial::NoOrdinal { role: "worker", .. }),
        "{denied}"
    );
}

#[test]
fn assigns_subgroup_indexes_and_keys() {
    let (included, excluded) = ("LeaderWorker", "LeaderExcluded");
    // `leader` and `workers` are the expected subgroup indexes.
    for (size, subgroup_size, kind, leader, workers) in [
        (4, "2", included, "0", vec!["0", "1", "1"]),
        (5, "2", included, "0", vec!["0", "0", "1", "1"]),
        (4, "3", included, "0", vec!["0", "0", "0"]),
        (3, "3", included, "0", vec!["0", "0"]),
        (3, "1", included, "0", vec!["1", "2"]),
        (5, "2", excluded, "<unset>", vec!["0", "0", "1", "1"]),
        (5, "4", excluded, "<unset>", vec!["0", "0", "0", "0"]),
    ] {
        for (index, expected) in [leader].into_iter().chain(workers).enumerate() {
            let pod = match index {
                0 => Pod::leader("demo-0", size),
                _ => Pod::worker(&format!("demo-0-{index}"), size),
            };
            let pod = pod
                .annotation("subgroup-size", subgroup_size)
                .annotation("subgroup-policy-type", kind)
                .admit();
            let key = match expected {
                "<unset>" => "<unset>".to_owned(),
                _ => subgroup_key("demo-0", expected),
            };
            let case = format!("{size}/{subgroup_size}/{kind} pod {index}");
            assert_eq!(pod.label("subgroup-index"), expected, "{case}");
            assert_eq!(pod.label("subgroup-key"), key, "{case}");
        }
    }
}

#[test]
fn existing_subgroup_index_is_kept() {
    let leader = Pod::leader("demo-0", 4)
        .label("subgroup-index", "3")
        .annotation("subgroup-size", "2")
        .admit();
    assert_eq!(
        (leader.label("subgroup-index"), leader.label("subgroup-key")),
        ("3", "<unset>")
    );
    let worker = Pod::worker("demo-0-1", 4)
        .label("subgroup-index", "")
        .annotation("subgroup-size", "2")
        .admit();
    assert_eq!(worker.label("subgroup-index"), "0");
}

#[test]
fn denies_an_invalid_subgroup_size() {
    for size in ["two", "0", ""] {
        let denied = Pod::worker("demo-0-1", 4)
            .annotation("subgroup-size", size)
            .denial();
        assert!(
            matches!(denied, Denial::NotANumber { .. }),
            "{size}: {denied}"
        );
    }
}

#[test]
fn hash_subgroup_key_derives_from_the_group_key() {
    let leader = Pod::hash_leader(4).annotation("subgroup-size", "2").admit();
    assert_eq!(
        leader.label("subgroup-key"),
        subgroup_key(leader.label("group-key"), "0")
    );
    let worker = Pod::worker("demo-c6da7bcc-2", 4)
        .label("group-key", "c6da7bccdf722954dd7b0470ffb1e81e301267bc")
        .annotation("group-identity", "Hash")
        .annotation("leader-address", "demo-c6da7bcc.demo.default")
        .annotation("subgroup-size", "2")
        .admit();
    assert_eq!(
        worker.label("subgroup-key"),
        "bd596f06c409f076c7d86eeea719086a483cc506"
    );
}

#[test]
fn leader_name_defaults_to_the_worker_name_prefix() {
    let worker = Pod::worker("my-lws-0-1", 4)
        .without_annotation("leader-name")
        .annotation("subgroup-size", "2");
    assert_eq!(
        worker.admit().label("subgroup-key"),
        "5deee8c4a097c2901d4bc8feeb358a6e7ef32eac"
    );
}

/// Kueue and inference request routers rely on a numeric `group-index`, and on leaders having no
/// `leader-name`.
#[test]
fn metadata_matches_what_integrations_select() {
    let name = |key: &str| format!("leaderworkerset.sigs.k8s.io/{key}");
    let key = group_key("default", "demo-1");
    let leader = Pod::leader("demo-1", 2).label("name", "demo").admit();
    let labels = json!({name("name"): "demo", name("worker-index"): "0", name("group-index"): "1", name("group-key"): key});
    assert_eq!(leader.labels(), labels);
    assert_eq!(leader.annotation("leader-name"), "<unset>");
    for index in ["1", "2"] {
        let worker = Pod::worker(&format!("demo-1-{index}"), 3)
            .label("group-key", &key)
            .admit();
        let labels = json!({name("name"): "demo", name("worker-index"): index, name("group-index"): "1", name("group-key"): key});
        assert_eq!(worker.labels(), labels);
        assert_eq!(worker.annotation("leader-name"), "demo-1");
    }
}

#[test]
fn disruption_policy_adds_the_readiness_gate_once_to_a_leader_with_workers() {
    let gates = serde_json::json!([{"conditionType": lws_api::names::GROUP_READY}]);
    for (pod, is_gated) in [
        (Pod::leader("demo-0", 2), true),
        (Pod::leader("demo-0", 1), false),
        (Pod::worker("demo-0-1", 2), false),
    ] {
        let mut pod = pod.value;
        for _ in 0..2 {
            let request = PodRequest {
                pod: &pod,
                namespace: "default",
                random: 1,
                needs_readiness_gate: crate::pod::led_lws(&pod, "default").is_some(),
                avoided_nodes: &Default::default(),
            };
            if let Some(patch) = mutate(&request, &Capabilities::default()).unwrap() {
                json_patch::patch(&mut pod, &patch).unwrap();
            }
        }
        assert_eq!(pod["spec"]["readinessGates"] == gates, is_gated, "{pod}");
    }
}
