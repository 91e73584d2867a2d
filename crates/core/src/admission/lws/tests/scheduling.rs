use serde_json::{Value, json};

use super::{create_in, native, spec, summaries, validate};
use crate::model::fixture::volcano;
use crate::model::{Capabilities, ServedKinds};

const SCHEDULING: &str = "spec.scheduling";
const TEMPLATE_NAME: &str = "metadata.annotations[scheduling.k8s.io/group-template-name]";
const PARENT: &str = "metadata.annotations[scheduling.k8s.io/parent-compositepodgroup]";

/// Builds a LeaderWorkerSet of size 3 with gang scheduling.
fn gang(scheduling: Value) -> Value {
    with(scheduling, json!({}))
}

fn with(scheduling: Value, rest: Value) -> Value {
    let mut object = spec(json!({"leaderWorkerTemplate": {"size": 3}, "scheduling": scheduling}));
    json_patch::merge(&mut object, &rest);
    object
}

fn created(object: &Value) -> Vec<String> {
    create_in(object, &native())
}

fn updated(old: &Value, new: &Value) -> Vec<String> {
    summaries(&validate(new, Some(old), &native()))
}

fn at(path: &str, kind: &str) -> String {
    format!("{SCHEDULING}{path}: {kind}")
}

#[test]
fn requires_feature_gate_provider_and_served_kinds() {
    let none = Capabilities::default();
    let object = gang(json!({}));
    let unserved = ServedKinds::default();
    for (capabilities, expected) in [
        (native(), vec![]),
        (volcano(), vec![]),
        (none, vec!["Forbidden"]),
        (
            Capabilities {
                workload_aware_scheduling: false,
                ..native()
            },
            vec!["Forbidden"],
        ),
        (
            Capabilities {
                scheduler_provider: None,
                ..native()
            },
            vec!["Required value"],
        ),
        (
            Capabilities {
                served: unserved,
                ..native()
            },
            vec!["Forbidden", "Forbidden"],
        ),
        (
            Capabilities {
                served: ServedKinds {
                    workload: true,
                    pod_group: false,
                },
                ..native()
            },
            vec!["Forbidden"],
        ),
        (
            Capabilities {
                served: unserved,
                ..volcano()
            },
            vec![],
        ),
    ] {
        let expected: Vec<_> = expected.into_iter().map(|kind| at("", kind)).collect();
        assert_eq!(
            create_in(&object, &capabilities),
            expected,
            "{capabilities:?}"
        );
    }
    let ambiguous = gang(json!({"schedulingPolicy": {}, "replica": {}}));
    assert_eq!(
        create_in(&ambiguous, &none),
        [at("", "Forbidden")],
        "the feature gate is checked first"
    );
}

#[test]
fn validates_delegation_annotations() {
    let owner =
        json!([{"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "u", "controller": true}]);
    let template = "scheduling.k8s.io/group-template-name";
    let parent = "scheduling.k8s.io/parent-compositepodgroup";
    let role = json!({"replica": {"leader": {}}});
    for (scheduling, annotations, owners, expected) in [
        (json!({}), json!({template: "t"}), owner.clone(), vec![]),
        (
            json!({}),
            json!({template: "t", parent: "p"}),
            owner.clone(),
            vec![],
        ),
        (
            json!({}),
            json!({parent: "p"}),
            owner.clone(),
            vec![format!("{PARENT}: Forbidden")],
        ),
        (
            json!({}),
            json!({template: ""}),
            owner.clone(),
            vec![format!("{TEMPLATE_NAME}: Required value")],
        ),
        (
            json!({}),
            json!({template: "t"}),
            json!([]),
            vec![format!("{TEMPLATE_NAME}: Forbidden")],
        ),
        (
            json!({}),
            json!({template: "t", parent: ""}),
            owner.clone(),
            vec![format!("{PARENT}: Required value")],
        ),
        (
            role,
            json!({template: "t"}),
            owner,
            vec![format!("{TEMPLATE_NAME}: Forbidden")],
        ),
    ] {
        let metadata = json!({"metadata": {"annotations": annotations, "ownerReferences": owners}});
        let object = with(scheduling, metadata);
        assert_eq!(created(&object), expected, "{annotations}");
        assert!(
            create_in(&object, &volcano())
                .iter()
                .all(|error| !error.contains("annotations"))
        );
    }
}

#[test]
fn validates_the_fields_of_each_level() {
    let many = json!({"topology": [{"key": "rack"}, {"key": ""}, {"key": "a b"}]});
    let keys = |path: &str| {
        vec![
            at(path, "Too many"),
            at(&format!("{path}[1].key"), "Required value"),
            at(&format!("{path}[2].key"), "Invalid value"),
        ]
    };
    for (scheduling, expected) in [
        (
            json!({"schedulingPolicy": {"basic": {}}, "replica": {}}),
            vec![at("", "Invalid value")],
        ),
        (
            json!({"replica": {"disruptionMode": {"all": {}}, "worker": {}}}),
            vec![at("", "Invalid value")],
        ),
        (
            json!({"schedulingPolicy": {}}),
            vec![at(".schedulingPolicy", "Invalid value")],
        ),
        (
            json!({"replica": {"schedulingPolicy": {"basic": {}, "gang": {}}}}),
            vec![at(".replica.schedulingPolicy", "Invalid value")],
        ),
        (
            json!({"replica": {"disruptionMode": {}}}),
            vec![at(".replica.disruptionMode", "Invalid value")],
        ),
        (
            json!({"replica": {"worker": {"schedulingPolicy": {"gang": {"minCount": 0}}}}}),
            vec![
                at(
                    ".replica.worker.schedulingPolicy.gang.minCount",
                    "Invalid value"
                );
                2
            ],
        ),
        (
            json!({"schedulingConstraints": many}),
            keys(".schedulingConstraints.topology"),
        ),
        (
            json!({"replica": {"leader": {"schedulingConstraints": many}}}),
            keys(".replica.leader.schedulingConstraints.topology"),
        ),
        (
            json!({"disruptionMode": {"all": {}}}),
            vec![at(".disruptionMode", "Invalid value")],
        ),
        (json!({"replica": {"disruptionMode": {"all": {}}}}), vec![]),
        (
            json!({"replica": {"leader": {"disruptionMode": {"all": {}}}}}),
            vec![at(".replica.leader.disruptionMode", "Invalid value")],
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}, "disruptionMode": {"all": {}}}),
            vec![],
        ),
    ] {
        assert_eq!(created(&gang(scheduling.clone())), expected, "{scheduling}");
    }
}

#[test]
fn validates_resource_claims() {
    let claims = json!([
        {"name": "a", "resourceClaimName": "x"},
        {"name": "", "resourceClaimName": "x"},
        {"name": "A b", "resourceClaimTemplateName": "y z"},
        {"name": "d"},
    ]);
    let scheduling = json!({"replica": {"worker": {"resourceClaims": claims}}});
    let pods = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"resourceClaims": [
        {"name": "a", "resourceClaimName": "x"},
        {"name": "d", "resourceClaimName": "x"},
    ]}}}}});
    let claim = |rest: &str, kind: &str| at(&format!(".replica.worker.resourceClaims{rest}"), kind);
    let expected = [
        claim("[3]", "Invalid value"),
        claim("[1].name", "Required value"),
        claim("[2].name", "Invalid value"),
        claim("[2].resourceClaimTemplateName", "Invalid value"),
        claim("[1]", "Invalid value"),
        claim("[2]", "Invalid value"),
        claim("[3]", "Invalid value"),
    ];
    assert_eq!(created(&with(scheduling, pods)), expected);
}

#[test]
fn denies_conflicting_settings() {
    let topology = json!({"topology": [{"key": "rack"}]});
    let exclusive = json!({"metadata": {"annotations": {"leaderworkerset.sigs.k8s.io/exclusive-topology": "rack"}}});
    let ready = json!({"spec": {"startupPolicy": "LeaderReady"}});
    let single = json!({"spec": {"leaderWorkerTemplate": {"size": 1}}});
    let leader_priority = json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": {"spec": {"priorityClassName": "high"}}}}});
    let group = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"schedulingGroup": {"podGroupName": "x"}}}}}});
    let gang_count = |count: i64| json!({"replica": {"worker": {"schedulingPolicy": {"gang": {"minCount": count}}}}});
    let basic = json!({"replica": {"schedulingPolicy": {"basic": {}}}});
    let nothing = json!({});
    for (case, scheduling, rest, expected) in [
        (
            "minGroupCount set",
            json!({"schedulingPolicy": {"gang": {"minGroupCount": 2}}}),
            &nothing,
            vec![at(".schedulingPolicy.gang.minGroupCount", "Forbidden")],
        ),
        (
            "minGroupCount replica",
            json!({"replica": {"schedulingPolicy": {"gang": {"minGroupCount": 2}}}}),
            &nothing,
            vec![at(
                ".replica.schedulingPolicy.gang.minGroupCount",
                "Forbidden",
            )],
        ),
        (
            "no workers",
            json!({"replica": {"leader": {}}}),
            &single,
            vec!["spec.leaderWorkerTemplate.size: Invalid value".to_owned()],
        ),
        (
            "minCount",
            gang_count(1),
            &nothing,
            vec![at(
                ".replica.worker.schedulingPolicy.gang.minCount",
                "Invalid value",
            )],
        ),
        ("minCount full", gang_count(2), &nothing, vec![]),
        (
            "minCount leader",
            json!({"replica": {"leader": {"schedulingPolicy": {"gang": {"minCount": 2}}}}}),
            &nothing,
            vec![at(
                ".replica.leader.schedulingPolicy.gang.minCount",
                "Invalid value",
            )],
        ),
        ("LeaderReady", json!({}), &ready, vec![at("", "Forbidden")]),
        (
            "LeaderReady set",
            json!({"schedulingPolicy": {"gang": {}}}),
            &ready,
            vec![at("", "Forbidden")],
        ),
        ("LeaderReady basic", basic.clone(), &ready, vec![]),
        ("LeaderReady role", gang_count(2), &ready, vec![]),
        (
            "exclusive gang",
            json!({}),
            &exclusive,
            vec![at("", "Forbidden")],
        ),
        (
            "exclusive topology",
            json!({"schedulingConstraints": topology}),
            &exclusive,
            vec![at("", "Forbidden")],
        ),
        ("exclusive basic", basic, &exclusive, vec![]),
        (
            "priority class",
            json!({}),
            &leader_priority,
            vec![at("", "Invalid value")],
        ),
        (
            "schedulingGroup",
            json!({}),
            &group,
            vec![at("", "Forbidden"); 2],
        ),
    ] {
        assert_eq!(created(&with(scheduling, rest.clone())), expected, "{case}");
    }
}

#[test]
fn reports_identical_errors_once() {
    let group = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"schedulingGroup": {}}}}}});
    let old = gang(json!({}));
    let message = validate(&with(json!({}), group), Some(&old), &native()).to_string();
    assert!(
        message.starts_with("spec.scheduling: Forbidden: "),
        "one error, no brackets: {message}"
    );
}

#[test]
fn volcano_supports_only_one_gang_per_group() {
    let field = |name: &str| at(&format!(".replica.{name}"), "Forbidden");
    for (scheduling, expected) in [
        (json!({}), vec![]),
        (
            json!({"replica": {"schedulingPolicy": {"gang": {}}}}),
            vec![],
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}}),
            vec![at("", "Forbidden")],
        ),
        (
            json!({"replica": {"leader": {}}}),
            vec![at("", "Forbidden")],
        ),
        (
            json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
            vec![field("schedulingPolicy")],
        ),
        (
            json!({"replica": {"schedulingConstraints": {"topology": []}, "disruptionMode": {"single": {}}}}),
            vec![field("schedulingConstraints"), field("disruptionMode")],
        ),
    ] {
        assert_eq!(
            create_in(&gang(scheduling.clone()), &volcano()),
            expected,
            "{scheduling}"
        );
    }
}

#[test]
fn scheduling_is_immutable_except_for_min_count() {
    let priority = |name: &str| json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"priorityClassName": name}}}}});
    let count = |size: i64, count: i64| {
        let size = json!({"spec": {"leaderWorkerTemplate": {"size": size}}});
        with(
            json!({"replica": {"worker": {"schedulingPolicy": {"gang": {"minCount": count}}}}}),
            size,
        )
    };
    let owner =
        json!([{"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "u", "controller": true}]);
    let delegated = json!({"metadata": {"annotations": {"scheduling.k8s.io/group-template-name": "t"}, "ownerReferences": owner}});
    let basic = json!({"replica": {"schedulingPolicy": {"basic": {}}}});
    let plain = spec(json!({"leaderWorkerTemplate": {"size": 3}}));
    for (case, old, new, expected) in [
        (
            "removed",
            gang(json!({})),
            plain.clone(),
            vec![at("", "Forbidden")],
        ),
        ("added", plain, gang(json!({})), vec![at("", "Forbidden")]),
        (
            "level",
            gang(json!({})),
            gang(json!({"schedulingPolicy": {"gang": {}}})),
            vec![at("", "Forbidden")],
        ),
        (
            "priority class",
            with(json!({}), priority("a")),
            with(json!({}), priority("b")),
            vec!["spec.leaderWorkerTemplate: Forbidden".to_owned()],
        ),
        (
            "policy",
            gang(json!({})),
            gang(basic),
            vec![at("", "Invalid value")],
        ),
        (
            "policy spelling",
            gang(json!({})),
            gang(json!({"replica": {}})),
            vec![at("", "Invalid value")],
        ),
        ("policy count", count(3, 2), count(4, 3), vec![]),
        (
            "delegation",
            gang(json!({})),
            with(json!({}), delegated),
            vec![format!("{TEMPLATE_NAME}: Forbidden")],
        ),
    ] {
        assert_eq!(updated(&old, &new), expected, "{case}");
    }
}
