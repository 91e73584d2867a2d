//! Validation on update, including renamed roles.

use lws_fixtures::{merged, native};
use serde_json::{Value, json};

use super::{assert_warns, create, role, role_with, rollout, update, validate, with_roles};

#[test]
fn invalid_stored_object_stays_editable() {
    let broken = role(
        json!({"spec": {"leaderWorkerTemplate": {"size": 0}, "rolloutStrategy": {"type": "OnDelete"}}}),
    );
    let labeled = merged(
        broken.clone(),
        json!({"metadata": {"labels": {"a": "b"}, "finalizers": ["x/y"]}}),
    );
    assert!(update(&broken, &labeled).is_empty());
    let terminating =
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"slices": 3}});
    assert!(update(&broken, &merged(broken.clone(), terminating)).is_empty());
    let scaled = merged(broken.clone(), json!({"spec": {"slices": 3}}));
    assert_eq!(
        update(&broken, &scaled),
        ["spec.roles[0].spec.rolloutStrategy.type: Unsupported value"],
        "an unchanged role is checked only against the rules of the upstream Go controller"
    );
    let metadata = role(json!({
        "spec": {"leaderWorkerTemplate": {"size": 0}, "rolloutStrategy": {"type": "OnDelete"}},
        "metadata": {"labels": {"a": "b"}},
    }));
    assert_eq!(
        update(&broken, &metadata).len(),
        1,
        "only the role's metadata changed"
    );
    let mut with_scaler = broken.clone();
    with_scaler["spec"]["roles"][0]["scaling"] = json!({"mode": "External"});
    assert_eq!(
        update(&broken, &with_scaler).len(),
        2,
        "the role's scaling changed"
    );
    let mut external = rollout(0, json!(0), json!("abc"));
    external["scaling"] = json!({"mode": "External"});
    let stored = role(external);
    assert_eq!(create(&stored).len(), 1);
    let edited = merged(stored.clone(), json!({"spec": {"scalingPolicy": {}}}));
    assert!(update(&stored, &edited).is_empty());
}

/// Builds an `External` role whose container has this image.
fn external(name: &str, image: &str) -> Value {
    let pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
    let spec = json!({"replicas": 1, "leaderWorkerTemplate": {"workerTemplate": pod}});
    role_with(name, json!({"scaling": {"mode": "External"}, "spec": spec}))
}

#[test]
fn denies_a_rename_that_could_inherit_from_several_scalers() {
    let old = with_roles(&[external("a", "1"), external("b", "2")]);
    let renamed = |x, y| with_roles(&[external("x", x), external("y", y)]);
    assert!(update(&old, &renamed("2", "1")).is_empty());
    assert!(update(&old, &renamed("3", "2")).is_empty());
    assert_eq!(
        update(&old, &renamed("3", "4")),
        [
            "spec.roles[0].name: Forbidden",
            "spec.roles[1].name: Forbidden"
        ]
    );
    let with_static = with_roles(&[external("a", "1"), role_with("b", json!({}))]);
    assert!(update(&with_static, &renamed("3", "4")).is_empty());

    let sub_roles = |names: &[&str]| {
        let sub_role = |name| json!({"name": name, "scaling": {"mode": "External"}});
        role(json!({"subRoles": names.iter().map(sub_role).collect::<Vec<_>>()}))
    };
    let old = sub_roles(&["a", "b"]);
    assert!(update(&old, &sub_roles(&["x", "b"])).is_empty());
    assert_eq!(
        update(&old, &sub_roles(&["x"])),
        ["spec.roles[0].subRoles[0].name: Forbidden"]
    );
}

#[test]
fn warns_if_an_update_drops_an_autoscaled_count() {
    let old = with_roles(&[external("a", "1"), external("b", "2")]);
    let shifted = with_roles(&[external("b", "1"), external("c", "2")]);
    assert_warns(&shifted, Some(&old), "takes over the containers of role a");
    let fixed = with_roles(&[external("a", "1"), role_with("b", json!({}))]);
    assert_warns(&fixed, Some(&old), "changes to 2 replicas");
}

#[test]
fn warns_if_a_rollout_splits_or_merges_roles() {
    let roles = |names: &str| {
        with_roles(&Vec::from_iter(
            names.split(' ').map(|name| role_with(name, json!({}))),
        ))
    };
    let divided = |names: &str, size: i32| {
        let list = Vec::from_iter(names.split(' ').map(|name| json!({"name": name})));
        role(json!({"subRoles": list, "spec": {"leaderWorkerTemplate": {"size": size}}}))
    };
    for (old, new, expected) in [
        (roles("a"), roles("x y"), true),
        (roles("a b"), roles("x"), true),
        (roles("a b"), roles("x y"), false),
        (roles("a"), roles("a b"), false),
        (roles("a b"), roles("a"), false),
        (divided("a", 1), divided("x y", 2), true),
        (divided("a", 1), divided("x y", 1), false),
    ] {
        let errors = validate(&new, Some(&old), &native());
        let warns = errors
            .warnings()
            .iter()
            .any(|it| it.contains("can reduce availability"));
        assert_eq!(warns, expected, "{old} {new}");
    }
}
