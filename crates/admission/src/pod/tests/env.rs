//! Environment variables. Pods are built from their name and group size; see [`Pod`].

use serde_json::{Value, json};

use super::Pod;

/// User variables can reference only variables that precede them.
#[test]
fn group_variables_come_first() {
    let env = json!([
        {"name": "FOO", "value": "$(LWS_LEADER_ADDRESS):80"},
        {"name": "LWS_WORKER_INDEX", "value": "99"},
        {"name": "BAR", "value": "1"},
    ]);
    let containers = |name: &str| json!([{"name": name, "env": env}]);
    let admit = |pod: Pod| {
        let pod = pod
            .containers(containers("c"))
            .with("/spec/initContainers", containers("i"));
        pod.with("/metadata/namespace", "t1".into())
            .with("/spec/ephemeralContainers", json!([{"name": "e"}]))
            .admit()
    };
    for (pod, index) in [
        (admit(Pod::worker("demo-0-1", 2)), 1),
        (admit(Pod::leader("demo-0", 2)), 0),
    ] {
        let expected = [
            "LWS_LEADER_ADDRESS=demo-0.demo.t1".to_owned(),
            "LWS_GROUP_SIZE=2".to_owned(),
            format!("LWS_WORKER_INDEX={index}"),
            "FOO=$(LWS_LEADER_ADDRESS):80".to_owned(),
            "BAR=1".to_owned(),
        ];
        assert_eq!(pod.env("containers/0"), expected);
        assert_eq!(pod.env("initContainers/0"), expected);
        assert!(pod.env("ephemeralContainers/0").is_empty());
    }
}

#[test]
fn derives_the_leader_address() {
    let no_hostname = |pod: Pod| pod.with("/spec/hostname", Value::Null);
    let ns = |pod: Pod| pod.with("/metadata/namespace", "ns".into());
    let unique = |pod: Pod| pod.annotation("subdomainPolicy", "UniquePerReplica");
    for (pod, address) in [
        (
            Pod::leader("test-sample-0", 3).subdomain("test-sample"),
            "test-sample-0.test-sample.default",
        ),
        (
            Pod::worker("test-sample-0-1", 3).subdomain("test-sample"),
            "test-sample-0.test-sample.default",
        ),
        (
            ns(unique(Pod::leader("test-sample-1", 2))),
            "test-sample-1.test-sample-1.ns",
        ),
        (
            no_hostname(Pod::leader("test-lws-3", 2).subdomain("test-lws")),
            "test-lws-3.test-lws.default",
        ),
        (
            Pod::worker("demo-c6da7bcc-1", 2)
                .annotation("leader-address", "demo-c6da7bcc.demo.default"),
            "demo-c6da7bcc.demo.default",
        ),
    ] {
        assert_eq!(
            pod.admit().variable("containers/0", "LWS_LEADER_ADDRESS"),
            address
        );
    }
}

#[test]
fn first_duplicate_variable_is_kept() {
    let env = json!([{"name": "A", "value": "1"}, {"name": "LWS_GROUP_SIZE", "valueFrom": {}}, {"name": "A", "value": "2"}]);
    let pod = Pod::worker("demo-0-2", 4)
        .containers(json!([{"name": "c", "env": env}]))
        .admit();
    let expected = [
        "LWS_LEADER_ADDRESS=demo-0.demo.default",
        "LWS_GROUP_SIZE=4",
        "LWS_WORKER_INDEX=2",
        "A=1",
    ];
    assert_eq!(pod.env("containers/0"), expected);
}

#[test]
fn mutation_is_idempotent() {
    let once = Pod::worker("demo-0-2", 4).admit();
    let request = super::PodRequest {
        pod: &once.value,
        namespace: "default",
        random: 1,
        needs_readiness_gate: false,
        avoided_nodes: &Default::default(),
    };
    assert_eq!(
        super::mutate(&request, &super::Capabilities::default()),
        Ok(None)
    );
}

#[test]
fn hash_leader_address_uses_the_group_key() {
    let short_key = |pod: &super::Admitted| pod.label("group-key")[..8].to_owned();
    let shared = Pod::hash_leader(2)
        .subdomain("my-lws")
        .label("name", "my-lws")
        .admit();
    let address = shared.variable("containers/0", "LWS_LEADER_ADDRESS");
    assert_eq!(
        address,
        format!("my-lws-{}.my-lws.default", short_key(&shared))
    );
    let unique = Pod::hash_leader(2)
        .label("name", "my-lws")
        .annotation("subdomainPolicy", "UniquePerReplica")
        .admit();
    let host = format!("my-lws-{}", short_key(&unique));
    assert_eq!(
        unique.variable("containers/0", "LWS_LEADER_ADDRESS"),
        format!("{host}.{host}.default")
    );
}

#[test]
fn subgroups_and_placement_add_no_variables() {
    let worker = Pod::worker("demo-0-1", 4)
        .annotation("subgroup-size", "2")
        .annotation("exclusive-topology", "rack");
    assert_eq!(
        worker.admit().names_at("/spec/containers/0/env"),
        ["LWS_LEADER_ADDRESS", "LWS_GROUP_SIZE", "LWS_WORKER_INDEX"]
    );
}

#[test]
fn disaggregated_set_variables_come_from_the_labels() {
    let env = json!([{"name": "A", "value": "1"}, {"name": "DISAGGREGATEDSET_ROLE", "value": "x"}]);
    let containers = json!([{"name": "c", "env": env}]);
    let pod = Pod::worker("demo-0-1", 2)
        .label("disaggregatedset.x-k8s.io/name", "pd")
        .label("disaggregatedset.x-k8s.io/role", "decode")
        .label("disaggregatedset.x-k8s.io/revision", "r")
        .with("/spec/initContainers", containers.clone())
        .containers(containers)
        .admit();
    for container in ["containers/0", "initContainers/0"] {
        assert_eq!(
            pod.env(container),
            [
                "DISAGGREGATEDSET_NAME=pd",
                "DISAGGREGATEDSET_ROLE=decode",
                "DISAGGREGATEDSET_REVISION=r",
                "LWS_LEADER_ADDRESS=demo-0.demo.default",
                "LWS_GROUP_SIZE=2",
                "LWS_WORKER_INDEX=1",
                "A=1"
            ]
        );
    }
}
