use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::ResourceExt;
use kube::core::{DeserializeGuard, ObjectList, PartialObjectMeta, WatchEvent};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;

use super::*;
use crate::{Pod, wire};

/// A time that Kubernetes stores, but that is beyond the range of `Timestamp`.
const OUT_OF_RANGE: &str = "9999-12-31T00:00:00Z";

fn nested(depth: usize) -> String {
    format!("{}1{}", r#"{"f:a":"#.repeat(depth), "}".repeat(depth))
}

fn decode<K: DeserializeOwned>(object: &Value) -> K {
    serde_json::from_str(&object.to_string()).unwrap()
}

fn assert_decodes<K: Resource + Clone + DeserializeOwned>(object: &str) {
    let list = format!(r#"{{"metadata": {{}}, "items": [{object}, {object}]}}"#);
    let list: ObjectList<K> = serde_json::from_str(&list).unwrap();
    assert_eq!(list.items[1].name_any(), "bad");
    let event = format!(r#"{{"type": "ADDED", "object": {object}}}"#);
    let event: WatchEvent<K> = serde_json::from_str(&event).unwrap();
    assert!(matches!(event, WatchEvent::Added(added) if added.labels()["a"] == "b"));
}

#[test]
fn invalid_field_value_never_fails_a_list_a_watch_or_a_response() {
    let out_of_range = format!("{OUT_OF_RANGE:?}");
    for value in [
        &out_of_range,
        &nested(300),
        "99999999999",
        "1e999",
        r#""\ud800""#,
        "[]",
        "null",
    ] {
        // `@` marks where the value is inserted.
        for rest in [
            r#""managedFields": [{"time": @, "fieldsV1": @}]}, "spec": {}"#,
            r#""deletionTimestamp": @}, "data": @"#,
            r#""uid": "u"}, "spec": @, "status": @"#,
            r#""uid": "u"}, "spec": {"replicas": @, "roles": [{"name": @}], "ports": [{"port": @}]}"#,
            r#""uid": "u"}, "spec": {"containers": [{"resources": {"limits": {"cpu": @}}}]}"#,
            r#""uid": "u"}, "spec": {}, "status": {"conditions": [{"lastTransitionTime": @}]}"#,
        ] {
            let rest = rest.replace('@', value);
            let object =
                format!(r#"{{"metadata": {{"name": "bad", "labels": {{"a": "b"}}, {rest}}}"#);
            assert_decodes::<Lenient<wire::WirePod>>(&object);
            assert_decodes::<Lenient<wire::WireStatefulSet>>(&object);
            assert_decodes::<Lenient<Service>>(&object);
            assert_decodes::<Lenient<ControllerRevision>>(&object);
            assert_decodes::<Lenient<PartialObjectMeta<Node>>>(&object);
            assert_decodes::<Lenient<LeaderWorkerSet>>(&object);
            assert_decodes::<Lenient<LeaderWorkerSet, Unsupported>>(&object);
            assert_decodes::<Lenient<DisaggregatedSet, Unsupported>>(&object);
            assert_decodes::<Lenient<DisaggregatedSetRoleScaler, Unsupported>>(&object);
            assert_eq!(parse(&object).unwrap()["metadata"]["name"], "bad");
        }
    }
}

#[test]
fn kube_deserialize_guard_does_not_isolate_bad_metadata() {
    let object = json!({"metadata": {"managedFields": [{"time": OUT_OF_RANGE}]}}).to_string();
    assert!(serde_json::from_str::<DeserializeGuard<PartialObjectMeta<Node>>>(&object).is_err());
}

#[test]
fn extreme_timestamps_keep_a_pod_ready_and_terminating() {
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": OUT_OF_RANGE});
    let pod: Lenient<wire::WirePod> = decode(&json!({
        "metadata": {"deletionTimestamp": "12026-01-01T00:00:00Z", "annotations": {"time": "x"}},
        "status": {"conditions": vec![ready; 200]},
    }));
    assert_eq!(pod.annotations()["time"], "x");
    assert!(pod.errors.to_string().contains("lastTransitionTime"));
    let pod = Pod::from(pod.object);
    assert!(pod.ready && pod.meta.is_terminating());
}

#[test]
fn only_an_error_in_the_spec_makes_a_custom_resource_undecodable() {
    let conditions = vec![json!({"observedGeneration": 1e30}); 500];
    for (replicas, is_paused) in [(3, false), (99_999_999_999_i64, true)] {
        let lws: Lenient<LeaderWorkerSet, Unsupported> = decode(&json!({
            "metadata": {"managedFields": [{"time": OUT_OF_RANGE}]},
            "spec": {"replicas": replicas},
            "status": {"replicas": 2, "conditions": conditions},
        }));
        assert_eq!(lws.unsupported.is_undecodable(), is_paused);
        assert_eq!(lws.errors.to_string().contains("spec.replicas"), is_paused);
        assert_eq!(lws.object.status.unwrap().replicas, 2);
    }
}

#[test]
fn strings_under_private_serde_json_keys_are_not_parsed() {
    for dollar in ["$", r"\u0024"] {
        let object = format!(r#"{{"data": {{"{dollar}serde_json::private::RawValue": "[1]"}}}}"#);
        let revision: Lenient<ControllerRevision> = serde_json::from_str(&object).unwrap();
        assert_eq!(revision.object.data.0, json!({}));
    }
}

#[test]
fn metadata_watches_still_request_only_metadata() {
    assert!(Lenient::<PartialObjectMeta<Node>>::metadata_api());
}

#[test]
fn oversized_object_loses_only_its_largest_field() {
    let tolerations = vec![json!({"key": "a"}); 30_000];
    let object = json!({
        "kind": "Deployment",
        "metadata": {"name": "large", "labels": {"a": "b"}},
        "spec": {"replicas": 3, "leaderWorkerTemplate": {"workerTemplate": tolerations}},
        "status": {},
    });
    let lws: Lenient<LeaderWorkerSet, Unsupported> = decode(&object);
    assert_eq!(
        lws.errors.to_string(),
        "spec.leaderWorkerTemplate: too large"
    );
    assert!(lws.unsupported.is_undecodable());

    let mut expected = object.clone();
    expected["spec"] = json!({"replicas": 3});
    assert_eq!(
        parse_within(&object.to_string(), 1 << 20).unwrap(),
        expected
    );
}

#[test]
fn large_managed_fields_are_no_error_and_still_show_a_pending_upgrade() {
    let fields: Value = (0..30_000)
        .map(|index| (format!("f:{index}"), json!({".": {}})))
        .collect();
    let entry = json!({"manager": "lws", "operation": "Update", "fieldsV1": fields});
    let sts: Lenient<wire::WireStatefulSet> =
        decode(&json!({"metadata": {"managedFields": [entry]}}));
    assert!(sts.errors.is_empty(), "{}", sts.errors);
    assert!(sts.object.metadata.needs_managed_fields_upgrade);
}
