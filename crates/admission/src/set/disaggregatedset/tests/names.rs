//! The names of generated objects.

use serde_json::json;

use super::{create, ds_with, error_list, external_sub_role, message, role_with, with_roles};

#[test]
fn denies_long_or_colliding_scaler_names() {
    let external = json!({"scaling": {"mode": "External"}});
    let collision = with_roles(&[
        role_with("a-b", external.clone()),
        role_with("a", external_sub_role("b")),
    ]);
    assert_eq!(
        message(&collision),
        "spec.roles[1].subRoles[0].name: Invalid value: \"b\": scaler name demo-a-b is already used by another role"
    );
    let reversed = with_roles(&[
        role_with("a", external_sub_role("b")),
        role_with("a-b", external.clone()),
    ]);
    assert_eq!(
        message(&reversed),
        "spec.roles[1].name: Invalid value: \"a-b\": scaler name demo-a-b is already used by another role"
    );
    let long = "x".repeat(250);
    let too_long = ds_with(json!({"metadata": {"name": long}}), external);
    assert_eq!(
        create(&too_long),
        [
            "metadata.name: Invalid value",
            "spec.roles[0].name: Invalid value",
            "spec.roles[0].name: Invalid value"
        ]
    );
    let actual = error_list(&too_long).to_string();
    assert!(
        actual.contains("scaler name would have 257 characters, the maximum is 253"),
        "{actual}"
    );
    let with_sub_role = ds_with(
        json!({"metadata": {"name": "x".repeat(250)}}),
        external_sub_role("a"),
    );
    assert_eq!(
        create(&with_sub_role)[1],
        "spec.roles[0].subRoles[0].name: Invalid value"
    );
}

/// `length` is that of the longest generated name. `allowed` is the limit that a denial states.
#[test]
fn limits_the_length_of_generated_names() {
    let hash = |size: i64| json!({"groupIdentity": "Hash", "leaderWorkerTemplate": {"size": size}});
    for (ds_length, role_length, slices, spec, length, allowed) in [
        (31, 7, 1, json!({"replicas": 1}), 63, None),
        (31, 8, 1, json!({"replicas": 1}), 64, Some(38)),
        (31, 7, 11, json!({"replicas": 1}), 64, Some(37)),
        (31, 7, 10, json!({"replicas": 1}), 63, None),
        (30, 7, 1, json!({"replicas": 11}), 63, None),
        (31, 7, 1, json!({"replicas": 11}), 64, Some(37)),
        (12, 7, 1, json!({"replicas": 1}), 44, None),
        (31, 7, 1, json!({"replicas": 0}), 63, None),
        (20, 19, 1, json!({"replicas": 1}), 64, Some(38)),
        (20, 18, 11, json!({"replicas": 1}), 64, Some(37)),
        (20, 17, 11, json!({"replicas": 1}), 63, None),
        (24, 7, 1, hash(2), 63, None),
        (25, 7, 1, hash(2), 64, Some(31)),
        (35, 7, 1, hash(1), 63, None),
        (36, 7, 1, hash(1), 64, Some(42)),
    ] {
        let role = role_with(&"r".repeat(role_length), json!({"spec": spec}));
        let mut object = with_roles(&[role]);
        object["metadata"]["name"] = "s".repeat(ds_length).into();
        object["spec"]["slices"] = json!(slices);
        if let Some(allowed) = allowed {
            let expected = format!(
                "spec.roles[0].name: Invalid value: {}: generated names would have {length} \
                 characters, the maximum is 63: the names of the DisaggregatedSet and of the role \
                 may have {allowed} characters together",
                object["spec"]["roles"][0]["name"]
            );
            assert_eq!(message(&object), expected);
        } else {
            assert!(create(&object).is_empty(), "{object}");
        }
    }
}

#[test]
fn warns_if_the_names_of_an_external_role_leave_few_digits_for_its_groups() {
    // The role `decode` has 6 characters.
    for (length, mode, warns) in [
        (25, "External", false),
        (26, "External", true),
        (26, "Static", false),
    ] {
        let metadata = json!({"metadata": {"name": "a".repeat(length)}});
        let spec = json!({"replicas": 1, "leaderWorkerTemplate": {"size": 2}});
        let errors = error_list(&ds_with(
            metadata,
            json!({"scaling": {"mode": mode}, "spec": spec}),
        ));
        assert!(errors.is_empty(), "{errors}");
        let mut warnings = errors.warnings().iter();
        assert_eq!(
            warnings.any(|it| it.contains("its names allow at most")),
            warns,
            "{length} {mode}"
        );
    }
}
