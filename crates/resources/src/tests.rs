//! Golden objects, and properties that hold across builders.
//!
//! Kueue follows the controller references in the golden objects from a pod to its LeaderWorkerSet.

use lws_api::names::{annotation, label};
use lws_fixtures::{default_lws, demo_with, pod, service};
use lws_model::{Lws, Pod, Service};
use serde_json::{Value, json};

use super::leader_sts::{LeaderSts, leader_sts};
use super::leader_template::LeaderTemplate;
use super::revision::{canonical, revision, revision_data, revision_hash};
use super::service::{repair, replica_selector, replica_service, shared_selector, shared_service};
use super::worker_sts::{WorkerSts, worker_sts, worker_sts_name};

/// Sorts all keys for a stable snapshot.
fn sorted(mut object: Value) -> Value {
    object.sort_all_objects();
    object
}

fn leader() -> Pod {
    pod("demo-1")
        .uid("leader-uid")
        .of_lws("demo")
        .in_group(1)
        .label(label::GROUP_KEY, "0123")
        .revision("old")
        .hostname("demo-1")
        .subdomain("demo")
        .build()
}

fn build_leader_sts(lws: &Lws, parallel_termination: bool) -> Value {
    leader_sts(&LeaderSts {
        leaders: LeaderTemplate {
            parallel_termination,
            ..LeaderTemplate::new(lws, "key")
        },
        desired_replicas: 2,
        replicas: 3,
        partition: 1,
        max_unavailable: 2,
    })
}

fn build_worker_sts(lws: &Lws, leader: &Pod, topology: Option<(&str, &str)>) -> Value {
    worker_sts(&WorkerSts {
        lws,
        spec: &lws.spec,
        leader,
        topology,
        pod_group: None,
    })
}

/// Builds the leader StatefulSet and a worker StatefulSet.
fn build_both(lws: &Lws) -> [Value; 2] {
    [
        build_leader_sts(lws, false),
        build_worker_sts(lws, &leader(), None),
    ]
}

#[test]
fn builds_leader_sts() {
    insta::assert_yaml_snapshot!(sorted(build_leader_sts(&default_lws(), false)));
}

#[test]
fn empty_port_protocol_is_left_to_the_default() {
    let ports = json!([
        {"containerPort": 80, "protocol": ""},
        {"containerPort": 53, "protocol": "UDP"},
    ]);
    let template = json!({"spec": {"containers": [{"name": "c", "ports": ports}]}});
    let lws = demo_with(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}}));
    let sts = build_worker_sts(&lws, &leader(), None);
    assert_eq!(
        sts["spec"]["template"]["spec"]["containers"][0]["ports"],
        json!([{"containerPort": 80}, {"containerPort": 53, "protocol": "UDP"}])
    );
}

#[test]
fn builds_worker_sts() {
    insta::assert_yaml_snapshot!(sorted(build_worker_sts(&default_lws(), &leader(), None)));
}

#[test]
fn builds_shared_service() {
    insta::assert_yaml_snapshot!(sorted(shared_service(&default_lws())));
}

#[test]
fn builds_replica_service() {
    let leader = Pod {
        subdomain: "demo-1".into(),
        ..leader()
    };
    insta::assert_yaml_snapshot!(sorted(replica_service(&default_lws(), &leader)));
}

#[test]
fn builds_controller_revision() {
    let object = default_lws();
    let data = revision_data(&object.spec);
    let key = revision_hash(&canonical(&data));
    insta::assert_yaml_snapshot!(sorted(revision(
        &object,
        &format!("demo-{key}-1"),
        &key,
        1,
        &data
    )));
}

#[test]
fn annotates_leader_pods() {
    let object = demo_with(json!({
        "metadata": {"annotations": {
            "leaderworkerset.sigs.k8s.io/exclusive-topology": "rack",
            "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology": "block",
            "leaderworkerset.sigs.k8s.io/replicas": "99",
        }},
        "spec": {
            "networkConfig": {"subdomainPolicy": "UniquePerReplica"},
            "leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 1}, "leaderTemplate": null},
        },
    }));
    let built = build_leader_sts(&object, true);
    insta::assert_yaml_snapshot!(sorted(built["spec"]["template"]["metadata"].clone()));
    assert_eq!(built["metadata"]["annotations"][annotation::REPLICAS], "2");
    assert_eq!(
        built["spec"]["template"]["spec"]["containers"][0]["name"],
        "worker"
    );
}

#[test]
fn annotates_and_places_worker_pods() {
    let object = demo_with(json!({
        "metadata": {"annotations": {
            "leaderworkerset.sigs.k8s.io/exclusive-topology": "rack",
            "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology": "block",
        }},
        "spec": {"leaderWorkerTemplate": {
            "subGroupPolicy": {"subGroupSize": 2, "subGroupPolicyType": "LeaderExcluded"},
            "workerTemplate": {"spec": {"nodeSelector": {"pool": "p"}}},
        }},
    }));
    let leader = Pod {
        requests_tpus: true,
        ..leader()
    };
    let built = build_worker_sts(&object, &leader, Some(("rack", "r7")));
    insta::assert_yaml_snapshot!(sorted(built["spec"]["template"].clone()));
}

/// A label copied from a leader must not turn workers into leaders.
#[test]
fn removes_the_worker_index_from_the_template() {
    let labels = json!({"app": "w", "leaderworkerset.sigs.k8s.io/worker-index": "0"});
    let template = json!({"metadata": {"labels": labels}});
    let object = demo_with(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}}));
    let built = build_worker_sts(&object, &leader(), None);
    assert_eq!(built, build_worker_sts(&default_lws(), &leader(), None));
}

#[test]
fn subgroup_topology_requires_a_subgroup_policy() {
    let object = demo_with(
        json!({"metadata": {"annotations": {"leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology": "block"}}}),
    );
    for built in build_both(&object) {
        let annotations = &built["spec"]["template"]["metadata"]["annotations"];
        assert!(annotations[annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY].is_null());
    }
}

#[test]
fn overrides_reserved_labels() {
    let object = demo_with(json!({"metadata": {"labels": {
        "leaderworkerset.sigs.k8s.io/name": "forged",
        "leaderworkerset.sigs.k8s.io/role": "forged",
        "leaderworkerset.sigs.k8s.io/template-revision-hash": "forged",
        "leaderworkerset.sigs.k8s.io/group-index": "forged",
    }}}));
    for built in build_both(&object) {
        let metadata = &built["metadata"];
        assert_eq!(metadata["labels"][label::NAME], "demo");
        assert_ne!(metadata["labels"][label::ROLE], "forged");
        assert_ne!(metadata["labels"][label::REVISION], "forged");
    }
    assert_eq!(
        build_worker_sts(&object, &leader(), None)["metadata"]["labels"][label::GROUP_INDEX],
        "1"
    );
}

#[test]
fn workers_use_the_revision_of_their_leader() {
    let live = default_lws();
    let old = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 5}}}));
    let built = worker_sts(&WorkerSts {
        lws: &live,
        spec: &old.spec,
        leader: &leader(),
        topology: None,
        pod_group: None,
    });
    assert_eq!(built["spec"]["replicas"], 4);
    assert_eq!(
        built["spec"]["template"]["metadata"]["annotations"][annotation::SIZE],
        "5"
    );
}

#[test]
fn worker_sts_name_is_the_hostname_or_pod_name() {
    let mut leader = leader();
    for (hostname, expected) in [("demo-c6da7bcc", "demo-c6da7bcc"), ("", "demo-1")] {
        leader.hostname = hostname.into();
        assert_eq!(worker_sts_name(&leader), expected);
    }
}

#[test]
fn adds_claim_templates_to_both_statefulsets() {
    let object = demo_with(
        json!({"spec": {"leaderWorkerTemplate": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}}),
    );
    for built in build_both(&object) {
        assert_eq!(
            built["spec"]["volumeClaimTemplates"][0]["metadata"],
            json!({"name": "data", "namespace": "ns"})
        );
    }
}

#[test]
fn service_repair_patches_only_selector_and_publish_not_ready_addresses() {
    let object = default_lws();
    let expected = shared_selector(&object);
    let service = |selector: Value, publishes: bool| -> Service {
        service("demo")
            .spec(json!({"selector": selector, "publishNotReadyAddresses": publishes}))
            .build()
    };
    let patch =
        |selector: Value| json!({"spec": {"selector": selector, "publishNotReadyAddresses": true}});
    assert_eq!(repair(&service(json!(expected), true), &expected), None);
    assert_eq!(
        repair(&service(json!(expected), false), &expected),
        Some(patch(json!(expected)))
    );
    let mut with_removal = json!(expected);
    with_removal["app"] = Value::Null;
    assert_eq!(
        repair(&service(json!({"app": "x"}), true), &expected),
        Some(patch(with_removal))
    );
    assert_eq!(replica_selector(&object, &leader()).len(), 2);
}

#[test]
fn malformed_templates_do_not_panic() {
    let malformed = [
        json!("text"),
        json!([1]),
        json!({"metadata": 3, "spec": null}),
        json!({"spec": {"nodeSelector": "x", "containers": {}}}),
    ];
    for template in malformed {
        for size in [i32::MIN, 0, 1, i32::MAX] {
            let object = demo_with(json!({"spec": {"leaderWorkerTemplate": null}}));
            let template = serde_json::from_value(template.clone()).unwrap();
            let mut spec = object.spec.clone();
            spec.leader_worker_template.worker_template = template;
            spec.leader_worker_template.size = Some(size);
            let object = Lws { spec, ..object };
            assert_eq!(build_leader_sts(&object, true)["metadata"]["name"], "demo");
            let workers = build_worker_sts(&object, &leader(), Some(("rack", "r")));
            assert!(workers["spec"]["replicas"].as_u64().unwrap() <= 2_147_483_646);
            assert_eq!(
                workers["spec"]["template"]["spec"]["nodeSelector"]["rack"],
                "r"
            );
        }
    }
}

#[test]
fn removes_nulls_from_templates() {
    let mut object = default_lws();
    let spec = &mut object.spec;
    let template = json!({"metadata": {"creationTimestamp": null}, "spec": {"volumes": [{"name": "v", "emptyDir": {}, "secret": null}]}});
    spec.leader_worker_template.leader_template = serde_json::from_value(template).unwrap();
    let built = build_leader_sts(&object, false);
    assert_eq!(
        built["spec"]["template"]["spec"]["volumes"],
        json!([{"name": "v", "emptyDir": {}}])
    );
    let metadata = &built["spec"]["template"]["metadata"];
    assert_eq!(metadata.get("creationTimestamp"), None);
}

/// Kueue mutates the pod templates and reads the result from the StatefulSets.
#[test]
fn preserves_third_party_template_fields() {
    let metadata = json!({
        "labels": {"kueue.x-k8s.io/queue-name": "q", "example.com/role": "decode"},
        "annotations": {"kueue.x-k8s.io/pod-suspending-parent": "leaderworkerset.x-k8s.io/leaderworkerset", "example.com/x": "y"},
    });
    let pod = json!({
        "containers": [{"name": "c", "image": "i"}],
        "schedulingGates": [{"name": "kueue.x-k8s.io/admission"}],
        "tolerations": [{"key": "gpu", "operator": "Exists"}],
        "unknownField": {"x": [1]},
    });
    let template = json!({"metadata": metadata, "spec": pod});
    let mut object = default_lws();
    let spec = &mut object.spec;
    spec.leader_worker_template.leader_template = serde_json::from_value(template.clone()).unwrap();
    spec.leader_worker_template.worker_template = serde_json::from_value(template).unwrap();
    for built in build_both(&object) {
        let template = &built["spec"]["template"];
        for kind in ["labels", "annotations"] {
            for (key, value) in metadata[kind].as_object().unwrap() {
                assert_eq!(template["metadata"][kind][key], *value);
            }
        }
        assert_eq!(template["spec"], pod);
        assert_eq!(built["metadata"]["labels"][label::NAME], "demo");
    }
}

#[test]
fn subgroups_change_only_annotations() {
    let with = demo_with(
        json!({"spec": {"leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 3}}}}),
    );
    let without = default_lws();
    for (mut one, mut other) in build_both(&with).into_iter().zip(build_both(&without)) {
        assert_ne!(one, other);
        for built in [&mut one, &mut other] {
            built["spec"]["template"]["metadata"]["annotations"].take();
        }
        assert_eq!(one, other);
    }
}

/// The pods of a group resolve each other during startup.
#[test]
fn addresses_resolve_before_pods_are_ready() {
    let object = default_lws();
    let unique = Pod {
        subdomain: "demo-1".into(),
        ..leader()
    };
    for (service, pods) in [
        (shared_service(&object), build_leader_sts(&object, false)),
        (
            shared_service(&object),
            build_worker_sts(&object, &leader(), None),
        ),
        (
            replica_service(&object, &unique),
            build_worker_sts(&object, &unique, None),
        ),
    ] {
        assert_eq!(service["metadata"]["name"], pods["spec"]["serviceName"]);
        assert_eq!(service["spec"]["clusterIP"], "None");
        assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
        for (label, value) in service["spec"]["selector"].as_object().unwrap() {
            assert_eq!(
                pods["spec"]["template"]["metadata"]["labels"][label],
                *value
            );
        }
    }
}

#[test]
fn only_the_leaders_ask_reloader_for_restarts() {
    let key = "secret.reloader.stakater.com/reload";
    let built = build_both(&demo_with(
        json!({"metadata": {"annotations": {key: "token"}}}),
    ));
    let has_annotation = built.map(|sts| sts["metadata"]["annotations"].get(key).is_some());
    assert_eq!(has_annotation, [true, false]);
}
