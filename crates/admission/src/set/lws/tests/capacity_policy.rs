use super::*;

#[test]
fn values_out_of_range_are_reported_at_their_field() {
    for (policy, field) in [
        (
            json!({"schedulingDeadlineSeconds": -1}),
            "schedulingDeadlineSeconds",
        ),
        (
            json!({"avoidNodes": {"afterFailures": -1}}),
            "avoidNodes.afterFailures",
        ),
        (
            json!({"avoidNodes": {"afterFailures": 11}}),
            "avoidNodes.afterFailures",
        ),
        (
            json!({"avoidNodes": {"forSeconds": 0}}),
            "avoidNodes.forSeconds",
        ),
    ] {
        assert_eq!(
            create(&spec(json!({"capacityPolicy": policy}))),
            [format!("spec.capacityPolicy.{field}: Invalid value")]
        );
    }
}

#[test]
fn no_default_is_stored() {
    let policy = json!({"avoidNodes": {}});
    let object = spec(json!({"capacityPolicy": policy}));
    assert_eq!(object["spec"]["capacityPolicy"], policy);
    assert!(create(&object).is_empty());
}

#[test]
fn scheduling_deadline_warns_if_no_group_can_be_reclaimed() {
    for (size, scheduling, expected) in [(2, None, 0), (1, None, 1), (2, Some(json!({})), 1)] {
        let object = spec(json!({
            "capacityPolicy": {"schedulingDeadlineSeconds": 300},
            "scheduling": scheduling,
            "leaderWorkerTemplate": {"size": size},
        }));
        let result = validate(&object, None, &Capabilities::default());
        let warnings = result.warnings().iter();
        let count = warnings.filter(|warning| warning.starts_with("spec.capacityPolicy"));
        assert_eq!(count.count(), expected, "{size} {scheduling:?}");
    }
}
