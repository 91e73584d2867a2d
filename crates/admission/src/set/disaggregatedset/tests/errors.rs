//! Objects that are malformed, too large or invalid in several ways.

use lws_fixtures::native;
use serde_json::json;

use super::{CONFIGURATION, create, ds_with, role, sub_roles, validate, with_roles};

#[test]
fn reports_all_errors_together() {
    let object = ds_with(
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice"}}}),
        json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 1, "maxUnavailable": 1}}}}),
    );
    let partition = format!("{CONFIGURATION}.partition: Forbidden");
    assert_eq!(
        create(&object),
        [
            partition.as_str(),
            "spec.placementPolicy.topology: Required value"
        ]
    );
}

#[test]
fn malformed_objects_do_not_panic() {
    for object in [
        json!(null),
        json!({}),
        json!({"spec": 7}),
        json!({"spec": {"roles": {}}}),
        json!({"spec": {"roles": [null, 3, {}, {"name": 5, "spec": []}]}}),
        json!({"spec": {"roles": [{"spec": {"replicas": "x", "leaderWorkerTemplate": 3}, "subRoles": [1, null]}]}}),
        json!({"spec": {"slices": "a", "placementPolicy": [], "roles": [{"name": "a", "spec": {"rolloutStrategy": 1}}]}}),
    ] {
        let _ = validate(&object, None, &native());
        let _ = validate(&object, Some(&json!({"spec": {"roles": 1}})), &native());
    }
}

#[test]
fn stops_early_at_too_many_roles() {
    let roles = vec![json!({}); 11];
    assert_eq!(create(&with_roles(&roles)), ["spec.roles: Too many"]);
    assert_eq!(
        create(&role(sub_roles(json!(vec![json!({}); 33])))),
        ["spec.roles[0].subRoles: Too many"]
    );
}
