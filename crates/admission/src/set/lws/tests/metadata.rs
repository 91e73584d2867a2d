use lws_api::names::annotation::PAUSED;
use lws_model::Capabilities;
use serde_json::json;

use super::{create, lws, template, update, validate};

#[test]
fn validates_name_and_namespace() {
    let long = "n".repeat(64);
    let name = "metadata.name: Invalid value";
    let generate = "metadata.generateName: Invalid value";
    for (metadata, expected) in [
        (json!({"name": "2cube"}), vec![name]),
        (json!({"name": "de.mo"}), vec![name]),
        (json!({"name": long}), vec![name]),
        (json!({"name": null, "generateName": "demo-"}), vec![]),
        (
            json!({"name": null, "generateName": "1demo-"}),
            vec![generate],
        ),
        (json!({"name": null, "generateName": "-"}), vec![generate]),
        (json!({"name": null}), vec!["metadata.name: Required value"]),
        (
            json!({"namespace": null}),
            vec!["metadata.namespace: Required value"],
        ),
    ] {
        let object = lws(json!({"metadata": metadata}));
        assert_eq!(create(&object), expected, "{metadata}");
    }
}

#[test]
fn validates_labels_annotations_finalizers_and_owners() {
    let owner = |controller: bool| json!({"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "u", "controller": controller});
    for (metadata, expected) in [
        (
            json!({"labels": {"a b": "x", "c": "y z"}}),
            vec!["metadata.labels: Invalid value"; 2],
        ),
        (
            json!({"annotations": {"a b": "any text", "Upper.io/c": "d"}}),
            vec!["metadata.annotations: Invalid value"],
        ),
        (
            json!({"annotations": {"a": "x".repeat(262_144)}}),
            vec!["metadata.annotations: Invalid value"],
        ),
        (
            json!({"finalizers": ["a/b", "a b"]}),
            vec!["metadata.finalizers[1]: Invalid value"],
        ),
        (
            json!({"ownerReferences": [owner(true), owner(false)]}),
            vec![],
        ),
        (
            json!({"ownerReferences": [owner(true), owner(true)]}),
            vec!["metadata.ownerReferences: Invalid value"],
        ),
        (
            json!({"ownerReferences": [{"kind": "Pod", "apiVersion": "v1", "name": "x"}]}),
            vec!["metadata.ownerReferences[0].uid: Required value"],
        ),
    ] {
        assert_eq!(create(&lws(json!({"metadata": metadata}))), expected);
    }
}

/// The last column is the maximum length that the warning states.
#[test]
fn warns_of_a_name_too_long_for_the_highest_index() {
    for (length, replicas, size, surge, permitted) in [
        (50, 1, 2, json!(0), None),
        (51, 1, 2, json!(0), Some("50")),
        (51, 3, 2, json!(0), Some("50")),
        (52, 1, 2, json!(0), Some("50")),
        (50, 10, 2, json!(0), None),
        (50, 10, 2, json!(1), Some("49")),
        (50, 6, 2, json!("100%"), Some("49")),
        (50, 5, 2, json!(100), None),
        (50, 11, 2, json!(0), Some("49")),
        (50, 0, 2, json!(0), None),
        (52, 1000, 1, json!(0), None),
        (53, 1, 1, json!(0), Some("52")),
    ] {
        let object = lws(json!({
            "metadata": {"name": "n".repeat(length)},
            "spec": {
                "replicas": replicas,
                "leaderWorkerTemplate": {"size": size},
                "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": 1, "maxSurge": surge}},
            },
        }));
        let errors = validate(&object, None, &Capabilities::default());
        assert!(errors.is_empty());
        let case = format!(
            "{length} {replicas} {size} {surge}: {:?}",
            errors.warnings()
        );
        match (errors.warnings(), permitted) {
            ([], None) => {}
            ([warning], Some(permitted)) => assert!(warning.ends_with(permitted), "{case}"),
            _ => panic!("{case}"),
        }
    }
}

#[test]
fn denies_a_name_too_long_for_any_group() {
    let mut object = template(json!({"size": 2}));
    object["metadata"]["name"] = "n".repeat(53).into();
    assert_eq!(create(&object), ["metadata.name: Invalid value"]);
}

#[test]
fn paused_annotation_must_be_true_or_false() {
    let paused = |value: &str| lws(json!({"metadata": {"annotations": {PAUSED: value}}}));
    let invalid = [format!("metadata.annotations[{PAUSED}]: Invalid value")];
    assert!(create(&paused("true")).is_empty() && create(&paused("false")).is_empty());
    assert_eq!(create(&paused("True")), invalid);
    assert_eq!(update(&paused("true"), &paused("")), invalid);
    assert!(update(&paused("yes"), &paused("yes")).is_empty());
}

#[test]
fn warns_of_the_deprecated_placement_annotations() {
    let key = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    for (annotations, count) in [
        (json!({}), 0),
        (json!({key: ""}), 1),
        (json!({key: "rack"}), 1),
    ] {
        let set = json!({"metadata": {"annotations": annotations}});
        let mut errors = lws_model::ErrorList::default();
        super::super::warn_of_deprecated_annotations(&set, &mut errors);
        assert_eq!(errors.warnings().len(), count, "{annotations}");
    }
}
