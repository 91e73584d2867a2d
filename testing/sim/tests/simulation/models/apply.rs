//! Server-side apply.

use lws_sim::apiserver::apply::{apply, record_create};
use serde_json::json;

#[test]
fn omitted_field_is_removed_only_after_managed_fields_upgrade() {
    let created_body =
        json!({"metadata": {"labels": {"team": "x", "name": "demo"}}, "spec": {"replicas": 1}});
    let new = json!({"metadata": {"labels": {"name": "demo"}}, "spec": {"replicas": 2}});
    for upgraded in [false, true] {
        let mut object = created_body.clone();
        record_create("lws", &created_body, &mut object);
        if upgraded {
            object["metadata"]["managedFields"][0]["operation"] = json!("Apply");
        }
        apply("lws", &new, &mut object);
        assert_eq!(
            object["metadata"]["labels"].get("team").is_none(),
            upgraded,
            "upgraded: {upgraded}"
        );
        assert_eq!(object["spec"]["replicas"], 2);
    }
}

#[test]
fn lists_merge_by_name() {
    let first = json!({"spec": {"containers": [{"name": "a", "image": "1", "env": [{"name": "X", "value": "1"}]}, {"name": "b", "image": "1"}]}});
    let second = json!({"spec": {"containers": [{"name": "a", "image": "2"}]}});
    let mut object = json!({"spec": {"containers": [{"name": "sidecar", "image": "s"}]}});
    apply("lws", &first, &mut object);
    apply("lws", &second, &mut object);
    let names: Vec<&str> = object["spec"]["containers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|c| c["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["a", "sidecar"]);
    assert_eq!(
        object["spec"]["containers"][0],
        json!({"name": "a", "image": "2"})
    );
}
