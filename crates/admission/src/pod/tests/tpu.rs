//! Variables that describe a TPU slice. 8476 is the default TPU port. Pods are built from their
//! name and group size; see [`Pod`].

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Admitted, Pod};
use crate::pod::Denial;

const VARIABLES: [&str; 5] = [
    "TPU_WORKER_HOSTNAMES",
    "TPU_WORKER_ID",
    "TPU_NAME",
    "TPU_PROCESS_ADDRESSES",
    "TPU_PROCESS_PORT",
];

fn tpu_container(env: Value) -> Value {
    json!({"name": "c", "resources": {"limits": {"google.com/tpu": "4"}}, "env": env})
}

fn tpu(pod: Pod) -> Pod {
    pod.containers(json!([tpu_container(json!([]))]))
}

/// Returns the DNS names of the pods with these worker indexes. `base` is the name of the leader.
fn hosts(base: &str, domain: &str, members: impl Iterator<Item = u32>) -> Vec<String> {
    let host = |index| {
        if index == 0 {
            format!("{base}.{domain}")
        } else {
            format!("{base}-{index}.{domain}")
        }
    };
    members.map(host).collect()
}

fn assert_no_variables(pod: &Admitted, container: &str) {
    for name in VARIABLES {
        assert_eq!(pod.variable(container, name), "<unset>", "{name}");
    }
}

/// Asserts the TPU variables of the first container. `id` is its `TPU_WORKER_ID`.
fn assert_slice(pod: &Admitted, hosts: &[String], id: &str, name: &str, port: &str) {
    let addresses: Vec<_> = hosts.iter().map(|host| format!("{host}:{port}")).collect();
    let expected = [
        hosts.join(","),
        id.to_owned(),
        name.to_owned(),
        addresses.join(","),
        port.to_owned(),
    ];
    assert_eq!(
        VARIABLES.map(|name| pod.variable("containers/0", name)),
        expected
    );
}

#[test]
fn tpu_slice_spans_the_group_without_subgroups() {
    let leader = |name, size| tpu(Pod::leader(name, size)).subdomain("default");
    let worker = |name, size| tpu(Pod::worker(name, size)).subdomain("default");
    let with_tpu_leader = |pod: Pod| pod.annotation("leader-requests-tpus", "true");
    let (zero, one) = ("test-sample-0", "test-sample-1");
    for (pod, base, members, id) in [
        (leader(zero, 2), zero, 0..=1, "0"),
        (with_tpu_leader(leader(zero, 2)), zero, 0..=1, "0"),
        (
            with_tpu_leader(worker("test-sample-0-1", 2)),
            zero,
            0..=1,
            "1",
        ),
        (worker("test-sample-0-1", 2), zero, 1..=1, "0"),
        (worker("test-sample-1-3", 5), one, 1..=4, "2"),
    ] {
        assert_slice(
            &pod.admit(),
            &hosts(base, "default", members),
            id,
            base,
            "8476",
        );
    }
    let unique = tpu(Pod::leader(one, 5))
        .annotation("subdomainPolicy", "UniquePerReplica")
        .admit();
    assert_slice(&unique, &hosts(one, one, 0..=4), "0", one, "8476");
}

#[test]
fn each_tpu_container_gets_its_own_id_and_port() {
    let port = |port: &str| json!([{"name": "TPU_PROCESS_PORT", "value": port}]);
    for (first, second, ports) in [
        (json!([]), json!([]), ["8476", "8477"]),
        (port("8478"), port("8479"), ["8478", "8479"]),
    ] {
        let user_ports = first != json!([]);
        let pod = Pod::leader("test-sample-0", 2)
            .subdomain("default")
            .annotation("leader-requests-tpus", "true");
        let pod = pod
            .containers(json!([tpu_container(first), tpu_container(second)]))
            .admit();
        let (a, b) = ("test-sample-0.default", "test-sample-0-1.default");
        for (container, id) in [("containers/0", "0"), ("containers/1", "1")] {
            assert_eq!(
                pod.variable(container, "TPU_WORKER_HOSTNAMES"),
                format!("{a},{a},{b},{b}")
            );
            assert_eq!(pod.variable(container, "TPU_WORKER_ID"), id);
            let [p, q] = ports;
            assert_eq!(
                pod.variable(container, "TPU_PROCESS_ADDRESSES"),
                format!("{a}:{p},{a}:{q},{b}:{p},{b}:{q}")
            );
            let own: Vec<_> = pod
                .env(container)
                .into_iter()
                .filter(|entry| entry.starts_with("TPU_PROCESS_PORT="))
                .collect();
            assert_eq!(own.len(), 1);
            assert_eq!(
                user_ports,
                pod.env(container)[3].starts_with("TPU_PROCESS_PORT"),
                "{container}"
            );
        }
        assert_eq!(pod.variable("containers/1", "TPU_PROCESS_PORT"), ports[1]);
    }
}

#[test]
fn init_containers_get_tpu_variables() {
    let pod = Pod::leader("sample-0", 1)
        .subdomain("default")
        .with("/spec/initContainers", json!([tpu_container(json!([]))]));
    let pod = pod.admit();
    let values = VARIABLES.map(|name| pod.variable("initContainers/0", name));
    assert_eq!(
        values,
        [
            "sample-0.default",
            "0",
            "sample-0",
            "sample-0.default:8476",
            "8476"
        ]
    );
    assert_no_variables(&pod, "containers/0");
}

#[test]
fn only_non_zero_requests_or_limits_count() {
    let tpu = |value: Value| json!({"google.com/tpu": value});
    for (resources, expected) in [
        (json!({"limits": tpu("4".into())}), true),
        (json!({"limits": tpu(4.into())}), true),
        (json!({"requests": tpu("1".into())}), true),
        (
            json!({"limits": tpu("0".into()), "requests": tpu("1e3".into())}),
            true,
        ),
        (json!({"limits": tpu("0".into())}), false),
        (json!({"limits": tpu("0e3".into())}), false),
        (json!({"limits": tpu(0.into())}), false),
        (json!({"limits": {"nvidia.com/gpu": "1"}}), false),
        (json!({}), false),
    ] {
        let containers = json!([{"name": "c", "resources": resources}]);
        let pod = Pod::leader("demo-0", 2).containers(containers).admit();
        let is_named = pod.variable("containers/0", "TPU_NAME") != "<unset>";
        assert_eq!(is_named, expected, "{resources}");
    }
}

#[test]
fn leader_is_a_tpu_host_only_if_leader_requests_tpus_is_true() {
    for (value, id) in [("true", "1"), ("True", "0"), ("false", "0"), ("", "0")] {
        let pod = tpu(Pod::worker("demo-0-1", 2)).annotation("leader-requests-tpus", value);
        let pod = pod.admit();
        assert_eq!(
            pod.variable("containers/0", "TPU_WORKER_ID"),
            id,
            "{value:?}"
        );
    }
}

#[test]
fn tpu_slice_spans_one_subgroup() {
    let (included, excluded) = ("LeaderWorker", "LeaderExcluded");
    for (index, size, subgroup_size, subgroup, policy, leader_has_tpus, members, id) in [
        (0, 2, "1", "0", included, false, 0..=0, "0"),
        (0, 2, "2", "0", included, false, 0..=1, "0"),
        (3, 5, "5", "0", included, true, 0..=4, "3"),
        (7, 8, "4", "1", included, true, 4..=7, "3"),
        (5, 9, "4", "1", included, false, 5..=8, "0"),
        (7, 11, "5", "1", included, false, 6..=10, "1"),
        (2, 5, "2", "0", excluded, false, 1..=2, "1"),
        (1, 3, "1", "1", included, false, 1..=1, "0"),
        (1, 3, "1", "1", included, true, 1..=1, "0"),
        (2, 3, "1", "2", included, false, 2..=2, "0"),
        (2, 3, "1", "2", included, true, 2..=2, "0"),
    ] {
        let pod = match index {
            0 => Pod::leader("demo-1", size),
            _ => Pod::worker(&format!("demo-1-{index}"), size),
        };
        let pod = tpu(pod)
            .label("subgroup-index", subgroup)
            .annotation("subgroup-size", subgroup_size)
            .annotation("subgroup-policy-type", policy)
            .annotation("leader-requests-tpus", &leader_has_tpus.to_string());
        let expected = hosts("demo-1", "demo", members);
        assert_slice(&pod.admit(), &expected, id, "demo-1", "8476");
    }
}

#[test]
fn subgroup_uses_only_the_first_tpu_container() {
    let port = json!([{"name": "TPU_PROCESS_PORT", "value": "8478"}]);
    let pod = Pod::worker("test-sample-1-5", 9)
        .subdomain("default")
        .annotation("subgroup-size", "4");
    let pod = pod
        .containers(json!([tpu_container(port), tpu_container(json!([]))]))
        .admit();
    assert_slice(
        &pod,
        &hosts("test-sample-1", "default", 5..=8),
        "0",
        "test-sample-1",
        "8478",
    );
    assert_no_variables(&pod, "containers/1");
}

#[test]
fn leader_excluded_policy_keeps_a_leader_with_tpus_out_of_the_tpu_slice() {
    let admit = |pod: Pod| {
        tpu(pod)
            .annotation("subgroup-size", "2")
            .annotation("subgroup-policy-type", "LeaderExcluded")
            .annotation("leader-requests-tpus", "true")
            .admit()
    };
    let leader = admit(Pod::leader("demo-0", 3));
    assert_no_variables(&leader, "containers/0");
    for (name, id) in [("demo-0-1", "0"), ("demo-0-2", "1")] {
        assert_slice(
            &admit(Pod::worker(name, 3)),
            &hosts("demo-0", "demo", 1..=2),
            id,
            "demo-0",
            "8476",
        );
    }
}

#[test]
fn tpu_slice_consists_of_the_tpu_hosts_of_one_subgroup() {
    for size in 1..=9 {
        for subgroup_size in 1..=size {
            let divides_workers = (size - 1) % subgroup_size == 0;
            for leader_has_tpus in [true, false] {
                if divides_workers || size % subgroup_size == 0 {
                    assert_subgroup_slices(size, subgroup_size, "LeaderWorker", leader_has_tpus);
                }
                if divides_workers {
                    assert_subgroup_slices(size, subgroup_size, "LeaderExcluded", leader_has_tpus);
                }
            }
        }
    }
}

/// Admits the TPU hosts of a group, and asserts that each lists exactly those with its subgroup
/// label, and has its position in that list as its id.
fn assert_subgroup_slices(size: u32, subgroup_size: u32, policy: &str, leader_has_tpus: bool) {
    let mut subgroups: BTreeMap<String, Vec<(u32, Admitted)>> = BTreeMap::new();
    let with_leader = leader_has_tpus && policy == "LeaderWorker";
    for index in u32::from(!with_leader)..size {
        let pod = match index {
            0 => Pod::leader("demo-0", size),
            _ => Pod::worker(&format!("demo-0-{index}"), size),
        };
        let pod = tpu(pod)
            .annotation("subgroup-size", &subgroup_size.to_string())
            .annotation("subgroup-policy-type", policy)
            .annotation("leader-requests-tpus", &leader_has_tpus.to_string())
            .admit();
        let subgroup = pod.label("subgroup-index").to_owned();
        subgroups.entry(subgroup).or_default().push((index, pod));
    }
    for members in subgroups.values() {
        let expected = hosts("demo-0", "demo", members.iter().map(|(index, _)| *index));
        for (id, (_, pod)) in members.iter().enumerate() {
            assert_slice(pod, &expected, &id.to_string(), "demo-0", "8476");
        }
    }
}

#[test]
fn user_variables_take_precedence() {
    for name in ["TPU_WORKER_HOSTNAMES", "TPU_WORKER_ID"] {
        let env = json!([{"name": name, "value": "7"}]);
        let pod = Pod::worker("demo-0-1", 3)
            .containers(json!([tpu_container(env)]))
            .admit();
        assert_eq!(pod.env("containers/0").len(), 4, "{name}");
    }
    let env = json!([{"name": "TPU_NAME", "value": "mine"}]);
    let pod = Pod::worker("demo-0-1", 3)
        .containers(json!([tpu_container(env)]))
        .admit();
    let names = pod.names_at("/spec/containers/0/env");
    let injected = [
        "LWS_LEADER_ADDRESS",
        "LWS_GROUP_SIZE",
        "LWS_WORKER_INDEX",
        "TPU_NAME",
    ];
    let appended = [
        "TPU_WORKER_HOSTNAMES",
        "TPU_WORKER_ID",
        "TPU_PROCESS_ADDRESSES",
        "TPU_PROCESS_PORT",
    ];
    assert_eq!(names, [injected, appended].concat());
    assert_eq!(pod.variable("containers/0", "TPU_NAME"), "mine");
}

#[test]
fn pods_of_one_tpu_slice_agree_on_hosts() {
    let alone = |pod: Pod| {
        tpu(pod)
            .annotation("subgroup-size", "1")
            .annotation("subgroup-policy-type", "LeaderWorker")
    };
    let with_tpu_leader = |pod: Pod| pod.annotation("leader-requests-tpus", "true");
    for (pod, index) in [
        (alone(Pod::leader("demo-0", 3)), 0),
        (with_tpu_leader(alone(Pod::worker("demo-0-1", 3))), 1),
        (with_tpu_leader(alone(Pod::worker("demo-0-2", 3))), 2),
    ] {
        let expected = hosts("demo-0", "demo", index..=index);
        assert_slice(&pod.admit(), &expected, "0", "demo-0", "8476");
    }
    let both = hosts("demo-0", "demo", 1..=2);
    let own_port = json!([{"name": "TPU_PROCESS_PORT", "value": "9000"}]);
    for (name, env, id, port) in [
        ("demo-0-1", json!([]), "0", "8476"),
        ("demo-0-2", json!([]), "1", "8476"),
        ("demo-0-1", own_port, "0", "9000"),
    ] {
        let pod = Pod::worker(name, 3).containers(json!([tpu_container(env)]));
        assert_slice(&pod.admit(), &both, id, "demo-0", port);
    }
    let pod = Pod::leader("demo-0", 3).admit();
    assert_no_variables(&pod, "containers/0");
}

#[test]
fn hash_hosts_derive_from_the_leader_hostname() {
    let pod = tpu(Pod::hash_leader(2)).admit();
    let host = pod.str_at("/spec/hostname").to_owned();
    assert_slice(&pod, &hosts(&host, "demo", 0..=1), "0", &host, "8476");
}

#[test]
fn denies_invalid_subgroup_numbers() {
    for (size, index) in [
        ("x", "0"),
        ("0", "0"),
        ("2", "x"),
        ("9223372036854775807", "9"),
    ] {
        let pod = tpu(Pod::worker("demo-0-1", 4)).annotation("leader-requests-tpus", "true");
        let pod = pod
            .annotation("subgroup-size", size)
            .label("subgroup-index", index);
        assert!(
            matches!(pod.denial(), Denial::NotANumber { .. }),
            "{size} {index}"
        );
    }
}
