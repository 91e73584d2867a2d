//! Validation of `spec.scheduling` at each [level](lws_model::Level).

use lws_fixtures::{merged, native, volcano};
use lws_model::{Capabilities, ServedKinds};
use serde_json::{Value, json};

use super::{create_in, spec, summaries, validate};

const SCHEDULING: &str = "spec.scheduling";
const TEMPLATE_NAME: &str = "metadata.annotations[scheduling.k8s.io/group-template-name]";
const PARENT: &str = "metadata.annotations[scheduling.k8s.io/parent-compositepodgroup]";

/// Builds a LeaderWorkerSet of size 3 with gang scheduling.
fn gang(scheduling: Value) -> Value {
    gang_with(scheduling, json!({}))
}

/// Builds the same object as [`gang`] and applies the merge patch `rest`.
fn gang_with(scheduling: Value, rest: Value) -> Value {
    let object = spec(json!({"leaderWorkerTemplate": {"size": 3}, "scheduling": scheduling}));
    merged(object, rest)
}

fn create(object: &Value) -> Vec<String> {
    create_in(object, &native())
}

fn update(old: &Value, new: &Value) -> Vec<String> {
    summaries(&validate(new, Some(old), &native()))
}

fn error_at(path: &str, kind: &str) -> String {
    format!("{SCHEDULING}{path}: {kind}")
}

fn forbidden(path: &str) -> String {
    error_at(path, "Forbidden")
}

fn invalid(path: &str) -> String {
    error_at(path, "Invalid value")
}

#[test]
fn requires_feature_gate_provider_and_served_kinds() {
    let none = Capabilities::default();
    let object = gang(json!({}));
    let (mut disabled, mut no_provider) = (native(), native());
    disabled.workload_aware_scheduling = false;
    no_provider.scheduler_provider = None;
    let serving = |mut capabilities: Capabilities, workload| {
        capabilities.served = ServedKinds {
            workload,
            pod_group: false,
        };
        capabilities
    };
    for (capabilities, expected) in [
        (native(), vec![]),
        (volcano(), vec![]),
        (none, vec!["Forbidden"]),
        (disabled, vec!["Forbidden"]),
        (no_provider, vec!["Required value"]),
        (serving(native(), false), vec!["Forbidden", "Forbidden"]),
        (serving(native(), true), vec!["Forbidden"]),
        (serving(volcano(), false), vec![]),
    ] {
        let expected: Vec<_> = expected
            .into_iter()
            .map(|kind| error_at("", kind))
            .collect();
        assert_eq!(
            create_in(&object, &capabilities),
            expected,
            "{capabilities:?}"
        );
    }
    let ambiguous = gang(json!({"schedulingPolicy": {}, "replica": {}}));
    assert_eq!(
        create_in(&ambiguous, &none),
        [forbidden("")],
        "the feature gate is checked first"
    );
}

#[test]
fn validates_group_template_name_and_parent_annotations() {
    let owner =
        json!([{"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "u", "controller": true}]);
    let template = "scheduling.k8s.io/group-template-name";
    let parent = "scheduling.k8s.io/parent-compositepodgroup";
    let (group, role) = (json!({}), json!({"replica": {"leader": {}}}));
    let denied = |path: &str| vec![format!("{path}: Forbidden")];
    let empty = |path: &str| vec![format!("{path}: Required value")];
    for (scheduling, template_name, parent_name, is_owned, expected) in [
        (&group, Some("t"), None, true, vec![]),
        (&group, Some("t"), Some("p"), true, vec![]),
        (&group, None, Some("p"), true, denied(PARENT)),
        (&group, Some(""), None, true, empty(TEMPLATE_NAME)),
        (&group, Some("t"), None, false, denied(TEMPLATE_NAME)),
        (&group, Some("t"), Some(""), true, empty(PARENT)),
        (&role, Some("t"), None, true, denied(TEMPLATE_NAME)),
    ] {
        let annotations = json!({template: template_name, parent: parent_name});
        let owners = if is_owned { owner.clone() } else { json!([]) };
        let metadata = json!({"metadata": {"annotations": annotations, "ownerReferences": owners}});
        let object = gang_with(scheduling.clone(), metadata);
        assert_eq!(create(&object), expected, "{annotations}");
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
            error_at(path, "Too many"),
            error_at(&format!("{path}[1].key"), "Required value"),
            error_at(&format!("{path}[2].key"), "Invalid value"),
        ]
    };
    for (scheduling, expected) in [
        (
            json!({"schedulingPolicy": {"basic": {}}, "replica": {}}),
            vec![invalid("")],
        ),
        (
            json!({"replica": {"disruptionMode": {"all": {}}, "worker": {}}}),
            vec![invalid("")],
        ),
        (
            json!({"schedulingPolicy": {}}),
            vec![invalid(".schedulingPolicy")],
        ),
        (
            json!({"replica": {"schedulingPolicy": {"basic": {}, "gang": {}}}}),
            vec![invalid(".replica.schedulingPolicy")],
        ),
        (
            json!({"replica": {"disruptionMode": {}}}),
            vec![invalid(".replica.disruptionMode")],
        ),
        (
            json!({"replica": {"worker": {"schedulingPolicy": {"gang": {"minCount": 0}}}}}),
            vec![invalid(".replica.worker.schedulingPolicy.gang.minCount"); 2],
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
            vec![invalid(".disruptionMode")],
        ),
        (json!({"replica": {"disruptionMode": {"all": {}}}}), vec![]),
        (
            json!({"replica": {"leader": {"disruptionMode": {"all": {}}}}}),
            vec![invalid(".replica.leader.disruptionMode")],
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}, "disruptionMode": {"all": {}}}),
            vec![],
        ),
    ] {
        assert_eq!(create(&gang(scheduling.clone())), expected, "{scheduling}");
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
    let claim =
        |rest: &str, kind: &str| error_at(&format!(".replica.worker.resourceClaims{rest}"), kind);
    let expected = [
        claim("[3]", "Invalid value"),
        claim("[1].name", "Required value"),
        claim("[2].name", "Invalid value"),
        claim("[2].resourceClaimTemplateName", "Invalid value"),
        claim("[1]", "Invalid value"),
        claim("[2]", "Invalid value"),
        claim("[3]", "Invalid value"),
    ];
    assert_eq!(create(&gang_with(scheduling, pods)), expected);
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
            "minGroupCount for all groups",
            json!({"schedulingPolicy": {"gang": {"minGroupCount": 2}}}),
            &nothing,
            vec![forbidden(".schedulingPolicy.gang.minGroupCount")],
        ),
        (
            "minGroupCount for each group",
            json!({"replica": {"schedulingPolicy": {"gang": {"minGroupCount": 2}}}}),
            &nothing,
            vec![forbidden(".replica.schedulingPolicy.gang.minGroupCount")],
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
            vec![invalid(".replica.worker.schedulingPolicy.gang.minCount")],
        ),
        (
            "minCount equals the workers",
            gang_count(2),
            &nothing,
            vec![],
        ),
        (
            "minCount leader",
            json!({"replica": {"leader": {"schedulingPolicy": {"gang": {"minCount": 2}}}}}),
            &nothing,
            vec![invalid(".replica.leader.schedulingPolicy.gang.minCount")],
        ),
        ("LeaderReady", json!({}), &ready, vec![forbidden("")]),
        (
            "LeaderReady with one gang for all groups",
            json!({"schedulingPolicy": {"gang": {}}}),
            &ready,
            vec![forbidden("")],
        ),
        ("LeaderReady basic", basic.clone(), &ready, vec![]),
        ("LeaderReady role", gang_count(2), &ready, vec![]),
        ("exclusive gang", json!({}), &exclusive, vec![forbidden("")]),
        (
            "exclusive topology",
            json!({"schedulingConstraints": topology}),
            &exclusive,
            vec![forbidden("")],
        ),
        ("exclusive basic", basic, &exclusive, vec![]),
        (
            "priority class",
            json!({}),
            &leader_priority,
            vec![invalid("")],
        ),
        ("schedulingGroup", json!({}), &group, vec![forbidden(""); 2]),
    ] {
        assert_eq!(
            create(&gang_with(scheduling, rest.clone())),
            expected,
            "{case}"
        );
    }
}

#[test]
fn reports_identical_errors_once() {
    let group = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"schedulingGroup": {}}}}}});
    let old = gang(json!({}));
    let message = validate(&gang_with(json!({}), group), Some(&old), &native()).to_string();
    assert!(
        message.starts_with("spec.scheduling: Forbidden: "),
        "one error, no brackets: {message}"
    );
}

#[test]
fn volcano_supports_only_one_gang_per_group() {
    let field = |name: &str| error_at(&format!(".replica.{name}"), "Forbidden");
    for (scheduling, expected) in [
        (json!({}), vec![]),
        (
            json!({"replica": {"schedulingPolicy": {"gang": {}}}}),
            vec![],
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}}),
            vec![forbidden("")],
        ),
        (json!({"replica": {"leader": {}}}), vec![forbidden("")]),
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
        gang_with(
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
            vec![forbidden("")],
        ),
        ("added", plain, gang(json!({})), vec![forbidden("")]),
        (
            "level",
            gang(json!({})),
            gang(json!({"schedulingPolicy": {"gang": {}}})),
            vec![forbidden("")],
        ),
        (
            "priority class",
            gang_with(json!({}), priority("a")),
            gang_with(json!({}), priority("b")),
            vec!["spec.leaderWorkerTemplate: Forbidden".to_owned()],
        ),
        ("policy", gang(json!({})), gang(basic), vec![invalid("")]),
        (
            "equivalent policy",
            gang(json!({})),
            gang(json!({"replica": {}})),
            vec![invalid("")],
        ),
        ("policy count", count(3, 2), count(4, 3), vec![]),
        (
            "delegation",
            gang(json!({})),
            gang_with(json!({}), delegated),
            vec![format!("{TEMPLATE_NAME}: Forbidden")],
        ),
    ] {
        assert_eq!(update(&old, &new), expected, "{case}");
    }
}
