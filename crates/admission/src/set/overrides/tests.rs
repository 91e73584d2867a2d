use lws_api::names::annotation::{GROUP_IDENTITY, LAST_APPLIED, POD_TERMINATION_POLICY};
use lws_model::Capabilities;
use lws_resources::templates::without_nulls;
use serde_json::json;

use super::*;
use crate::set::{self, MutatedSet};

const KINDS: [Kind; 2] = [Kind::LeaderWorkerSet, Kind::DisaggregatedSet];
const EVERY_FIELD: &str = "
failurePolicy: {startupDeadlineSeconds: 3600, rules: [{action: Ignore, containerNames: [c]}]}
disruptionPolicy: {waitForReplacementSeconds: 3600}
capacityPolicy: {}
minReadySeconds: 5
progressDeadlineSeconds: 4200
revisionHistoryLimit: 5
leaderWorkerTemplate: {maxGroupRestarts: 3, restartBackoff: {baseSeconds: 5}}
rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}
";
/// The fields that count only at creation, with their default, their other value and their record.
const AT_CREATION: [[&str; 4]; 2] = [
    ["groupIdentity", "Ordinal", "Hash", GROUP_IDENTITY],
    [
        "podTerminationPolicy",
        "Sequential",
        "Parallel",
        POD_TERMINATION_POLICY,
    ],
];
const LIMITS: &str = "/rolloutStrategy/rollingUpdateConfiguration";

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

/// Builds a manifest with the annotation. `fields` go into the spec of the set or of its two roles.
fn manifest(kind: Kind, overrides: Option<&str>, fields: &str) -> Value {
    let mut spec =
        yaml("leaderWorkerTemplate: {workerTemplate: {spec: {containers: [{name: c, image: i}]}}}");
    json_patch::merge(&mut spec, &yaml(&format!("{{{fields}}}")));
    if kind == Kind::DisaggregatedSet {
        spec = json!({"roles": [{"name": "a", "spec": spec}, {"name": "b", "spec": spec}]});
    }
    let annotations = json!({OVERRIDES: overrides});
    let metadata = json!({"name": "llm", "namespace": "default", "annotations": annotations});
    without_nulls(&json!({"metadata": metadata, "spec": spec}))
}

/// Mutates and validates a request, and checks that a reinvocation changes nothing.
fn admit(kind: Kind, new: &Value, old: Option<&Value>) -> Result<MutatedSet, String> {
    let mutate = |new| set::mutate(kind, new, old, "client").map_err(|errors| errors.to_string());
    let mut mutated = mutate(new)?;
    assert_eq!(mutate(&mutated.object)?.object, mutated.object);
    let errors = set::validate(
        kind,
        &mutated.object,
        old,
        "client",
        &Capabilities::default(),
    );
    if !errors.is_empty() {
        return Err(errors.to_string());
    }
    mutated.warnings.extend_from_slice(errors.warnings());
    mutated.object["metadata"]["uid"] = json!("uid");
    Ok(mutated)
}

fn create(kind: Kind, overrides: Option<&str>, fields: &str) -> Value {
    let admitted = admit(kind, &manifest(kind, overrides, fields), None);
    admitted.unwrap().object
}

/// Changes only the annotation of the stored set, as a patch or a write-back does.
fn annotated(stored: &Value, overrides: Option<&str>) -> Value {
    let mut set = stored.clone();
    let annotations = json!({OVERRIDES: overrides});
    json_patch::merge(&mut set, &json!({"metadata": {"annotations": annotations}}));
    set
}

/// Returns the spec of the LeaderWorkerSet, or of the last role.
fn group_spec(set: &mut Value) -> &mut Value {
    let has_roles = set["spec"].get("roles").is_some();
    let pointer = if has_roles {
        "/spec/roles/1/spec"
    } else {
        "/spec"
    };
    set.pointer_mut(pointer).unwrap()
}

#[test]
fn overrides_win_over_fields_and_keep_the_others() {
    let overrides = "failurePolicy: {startupDeadlineSeconds: 900}";
    let fields = "failurePolicy: {startupDeadlineSeconds: 1, unreadyDeadlineSeconds: 60}";
    for kind in KINDS {
        assert_eq!(
            group_spec(&mut create(kind, Some(overrides), fields))["failurePolicy"],
            json!({"startupDeadlineSeconds": 900, "unreadyDeadlineSeconds": 60})
        );
    }
}

#[test]
fn override_without_an_effect_gets_a_warning_and_the_others_apply() {
    let text = "{failurePolicy: {startupDeadlineSeconds: 3600}, disruptionPolicy: {}}";
    for kind in KINDS {
        let mut sent = manifest(kind, Some(text), "");
        group_spec(&mut sent)["leaderWorkerTemplate"]["restartPolicy"] = json!("None");
        let mut admitted = admit(kind, &sent, None).unwrap();
        let warnings = admitted.warnings.concat();
        assert!(warnings.contains("Seconds has no effect"), "{warnings}");
        assert!(group_spec(&mut admitted.object)["disruptionPolicy"].is_object());
    }
}

#[test]
fn restart_settings_that_upstream_denies_are_denied_as_overrides_too() {
    for field in ["maxGroupRestarts: 3", "restartBackoff: {baseSeconds: 5}"] {
        let text = format!("leaderWorkerTemplate: {{{field}}}");
        for kind in KINDS {
            let mut sent = manifest(kind, Some(&text), "");
            group_spec(&mut sent)["leaderWorkerTemplate"]["restartPolicy"] = json!("None");
            let denial = admit(kind, &sent, None).unwrap_err();
            assert!(denial.contains("recreates the group"), "{denial}");
            assert!(denial.contains("set by annotation"), "{denial}");
        }
    }
}

#[test]
fn client_side_apply_of_a_manifest_gets_no_warning() {
    for kind in KINDS {
        let stored = create(kind, Some("minReadySeconds: 5\ncapacityPolicy: {}"), "");
        let mut applied = stored.clone();
        applied["spec"] = manifest(kind, None, "")["spec"].take();
        for (client, warnings) in [("kubectl-client-side-apply", 0), ("kubectl-edit", 1)] {
            let mutated = set::mutate(kind, &applied, Some(&stored), client).unwrap();
            assert_eq!(mutated.warnings.len(), warnings, "{client}");
        }
    }
}

#[test]
fn edit_of_an_overridden_field_gets_a_warning() {
    for kind in KINDS {
        let stored = create(kind, Some("failurePolicy: {}"), "");
        for (field, is_undone) in [("failurePolicy", true), ("capacityPolicy", false)] {
            let mut edited = stored.clone();
            let patch = json!({"failurePolicy": {}, "capacityPolicy": {}});
            json_patch::merge(group_spec(&mut edited), &patch);
            json_patch::merge(group_spec(&mut edited), &json!({field: null}));
            let warnings = admit(kind, &edited, Some(&stored)).unwrap().warnings;
            assert_eq!(warnings.iter().any(|it| it.contains("wins")), is_undone);
        }
    }
}

#[test]
fn disaggregated_set_gets_its_own_fields_and_its_roles_the_others() {
    let own = "{minReadySeconds: 5, maxConcurrentSliceUpdates: 1, \
               scalingPolicy: {scaleUpDuringRollout: Immediate}";
    let text = format!("{own}, capacityPolicy: {{}}, groupIdentity: Hash}}");
    let kind = Kind::DisaggregatedSet;
    let mut expected =
        manifest(kind, None, "capacityPolicy: {}, groupIdentity: Hash")["spec"].take();
    json_patch::merge(&mut expected, &yaml(&format!("{own}}}")));
    assert_eq!(create(kind, Some(&text), "")["spec"], expected);
}

#[test]
fn removed_overrides_lose_their_effect_whichever_way_the_client_writes() {
    let fewer = "failurePolicy: {}\nleaderWorkerTemplate: {maxGroupRestarts: 1}";
    for kind in KINDS {
        let stored = create(kind, Some(EVERY_FIELD), "");
        for remaining in [None, Some(""), Some(fewer)] {
            let expected = create(kind, remaining, "");
            for sent in [manifest(kind, remaining, ""), annotated(&stored, remaining)] {
                let admitted = admit(kind, &sent, Some(&stored)).unwrap();
                assert_eq!(admitted.object["spec"], expected["spec"], "{sent}");
                let is_blamed = |warning: &String| warning.contains("upstream");
                assert!(!admitted.warnings.iter().any(is_blamed), "{admitted:?}");
            }
        }
    }
}

#[test]
fn rewrite_of_the_manifest_changes_nothing() {
    let text = format!("{EVERY_FIELD}groupIdentity: Hash\npodTerminationPolicy: Parallel");
    for kind in KINDS {
        let stored = create(kind, Some(&text), "");
        let admitted = admit(kind, &manifest(kind, Some(&text), ""), Some(&stored)).unwrap();
        assert_eq!(admitted.object, stored);
    }
}

#[test]
fn field_can_take_over_from_its_override() {
    let field = "failurePolicy: {startupDeadlineSeconds: 900}";
    for kind in KINDS {
        let stored = create(kind, Some(field), "");
        let own = manifest(kind, None, field);
        let mut client_side = annotated(&stored, None);
        client_side["metadata"]["annotations"][LAST_APPLIED] = own.to_string().into();
        let server_side = |manager: &str| {
            let owned = json!({"f:spec": {"f:failurePolicy": {"f:startupDeadlineSeconds": {}}}});
            let mut fields = owned.clone();
            fields["f:spec"]["f:roles"] = json!({r#"k:{"name":"b"}"#: owned});
            let mut set = annotated(&stored, None);
            set["metadata"]["managedFields"] =
                json!([{"manager": manager, "operation": "Apply", "fieldsV1": fields}]);
            set
        };
        let mut edited = annotated(&stored, None);
        group_spec(&mut edited)["failurePolicy"]["startupDeadlineSeconds"] = json!(800);
        for (sent, expected) in [
            (own, json!(900)),
            (client_side, json!(900)),
            (server_side("client"), json!(900)),
            (server_side("another"), Value::Null),
            (edited, json!(800)),
        ] {
            let mut admitted = admit(kind, &sent, Some(&stored)).unwrap();
            let policy = &group_spec(&mut admitted.object)["failurePolicy"];
            assert_eq!(policy["startupDeadlineSeconds"], expected, "{sent}");
        }
    }
}

#[test]
fn reset_fields_are_named_in_a_warning() {
    for kind in KINDS {
        let stored = create(kind, Some("capacityPolicy: {}"), "");
        let admitted = admit(kind, &annotated(&stored, None), Some(&stored)).unwrap();
        assert_eq!(admitted.warnings.len(), 1);
        assert!(admitted.warnings[0].starts_with("this update resets capacityPolicy,"));
    }
}

#[test]
fn removal_never_leaves_both_rollout_limits_at_zero() {
    let limits =
        |limits: &str| format!("rolloutStrategy: {{rollingUpdateConfiguration: {limits}}}");
    for kind in KINDS {
        let own = limits("{maxSurge: 1, maxUnavailable: 0}");
        let stored = create(kind, Some(&limits("{maxSurge: 1}")), &own);
        let mut admitted = admit(kind, &annotated(&stored, None), Some(&stored)).unwrap();
        assert_eq!(raw(group_spec(&mut admitted.object), LIMITS)["maxSurge"], 1);
    }
}

/// Builds a manifest that has a value for `field` in its overrides, its spec, both or neither.
fn with_field(kind: Kind, field: &str, chosen: Option<&str>, own: Option<&str>) -> Value {
    let [chosen, own] = [chosen, own].map(|value| value.map(|it| format!("{field}: {it}")));
    manifest(kind, chosen.as_deref(), &own.unwrap_or_default())
}

/// Admits an update, and returns the set as it is stored.
fn update(kind: Kind, sent: &Value, stored: &Value) -> Value {
    admit(kind, sent, Some(stored)).unwrap().object
}

#[test]
fn identity_and_termination_policy_count_only_at_creation() {
    for [field, default, other, _] in AT_CREATION {
        let values = [None, Some(default), Some(other)];
        let histories = values
            .map(|first| values.map(|second| (first, second)))
            .concat();
        for (kind, own) in KINDS.map(|kind| values.map(|own| (kind, own))).concat() {
            let sent = |chosen| with_field(kind, field, chosen, own);
            for &(first, second) in &histories {
                let case = format!("{kind:?} with {own:?}, overridden by {first:?}, {second:?}");
                let expected = first.or(own).unwrap_or(default);
                let mut stored = admit(kind, &sent(first), None).unwrap().object;
                for chosen in [second, second, None, None] {
                    let admitted = admit(kind, &sent(chosen), Some(&stored)).expect(&case);
                    let warns = admitted.warnings.concat().contains("stays");
                    let wanted = chosen.or(own).unwrap_or(default);
                    assert_eq!(warns, wanted != expected, "{case}");
                    assert_eq!(admitted.object["spec"], stored["spec"], "{case}");
                    stored = admitted.object;
                }
                let value = group_spec(&mut stored)[field].as_str();
                assert_eq!(value.unwrap_or(default), expected, "{case}");
            }
        }
    }
}

#[test]
fn value_stays_when_a_patch_removes_its_override_before_the_manifest_returns() {
    for [field, default, other, record] in AT_CREATION {
        for kind in KINDS {
            for (chosen, own) in [(other, default), (default, other)] {
                let sent = with_field(kind, field, Some(chosen), Some(own));
                let created = admit(kind, &sent, None).unwrap().object;
                let patched = update(kind, &annotated(&created, None), &created);
                let stored = update(kind, &annotated(&sent, None), &patched);
                assert_eq!(stored["spec"], created["spec"]);
                assert_eq!(stored.get_annotation(record), Some(chosen));
            }
        }
    }
}

#[test]
fn value_that_no_override_chose_is_still_immutable() {
    let kind = Kind::LeaderWorkerSet;
    for [field, _, other, _] in AT_CREATION {
        let stored = create(
            kind,
            Some("capacityPolicy: {}"),
            &format!("{field}: {other}"),
        );
        let denial = admit(kind, &manifest(kind, None, ""), Some(&stored)).unwrap_err();
        assert!(denial.starts_with(&format!("spec.{field}: ")), "{denial}");
    }
}

#[test]
fn existing_role_can_follow_a_late_override_in_its_own_spec() {
    let kind = Kind::DisaggregatedSet;
    for [field, _, other, record] in AT_CREATION {
        let late = with_field(kind, field, Some(other), None);
        let stored = update(kind, &late, &create(kind, None, ""));
        for chosen in [Some(other), None] {
            let mut updated = update(kind, &with_field(kind, field, chosen, Some(other)), &stored);
            assert_eq!(group_spec(&mut updated)[field], other);
            assert_eq!(updated.get_annotation(record), Some("spec:a,spec:b"));
        }
    }
}

#[test]
fn role_can_take_back_a_value_that_its_own_spec_chose() {
    let kind = Kind::DisaggregatedSet;
    for [field, default, other, record] in AT_CREATION {
        let followed = with_field(kind, field, Some(other), Some(other));
        let changed = update(kind, &followed, &create(kind, None, ""));
        let stored = update(kind, &followed, &changed);
        // A revert of the manifest removes the override, and `rollout undo` keeps it.
        for (chosen, own) in [(None, None), (Some(other), Some(default))] {
            let mut reverted = update(kind, &with_field(kind, field, chosen, own), &stored);
            let value = group_spec(&mut reverted)[field].as_str();
            assert_eq!(value.unwrap_or(default), default, "{chosen:?}");
            assert_eq!(reverted.get_annotation(record), None, "{chosen:?}");
        }
    }
}

#[test]
fn each_role_keeps_the_override_under_which_it_was_added() {
    let kind = Kind::DisaggregatedSet;
    for [field, default, other, _] in AT_CREATION {
        for (own, first, second) in [
            (default, None, other),
            (default, Some(default), other),
            (default, Some(other), default),
            (other, Some(other), default),
        ] {
            let sent = |chosen| with_field(kind, field, chosen, Some(own));
            let mut stored = admit(kind, &sent(first), None).unwrap().object;
            stored["spec"]["roles"].as_array_mut().unwrap().pop();
            for chosen in [Some(second), None, None] {
                stored = update(kind, &sent(chosen), &stored);
                let roles = &stored["spec"]["roles"];
                assert_eq!(roles[0]["spec"][field], first.unwrap_or(own));
                assert_eq!(roles[1]["spec"][field], second);
            }
        }
    }
}

#[test]
fn bad_input_is_denied_with_its_key() {
    let oversized = format!("# {}", "x".repeat(16 << 10));
    let deep = "[".repeat(5000);
    let forbidden = "Forbidden: is unknown or cannot be overridden";
    for (text, key, detail) in [
        (
            "failurPolicy: {}",
            ".failurPolicy",
            "failurePolicy, groupIdentity",
        ),
        (
            "failurePolicy: {deadline: 1}",
            ".failurePolicy.deadline",
            "nodeLost, rules",
        ),
        (
            "failurePolicy: {rules: [{action: Ignore, a: 1}]}",
            ".failurePolicy.rules[0].a",
            "onExitCodes",
        ),
        (
            "failurePolicy: {rules: [{}]}",
            ".failurePolicy.rules[0].action",
            "Required",
        ),
        (
            "failurePolicy: [1]",
            ".failurePolicy",
            "must be of type object",
        ),
        (
            "capacityPolicy: true",
            ".capacityPolicy",
            "must be of type object",
        ),
        (
            "minReadySeconds: '5'",
            ".minReadySeconds",
            "must be of type integer",
        ),
        (
            "minReadySeconds: -1",
            ".minReadySeconds",
            "greater than or equal to 0",
        ),
        (
            "minReadySeconds: 99999999999",
            ".minReadySeconds",
            "less than or equal to 2147483647",
        ),
        ("groupIdentity: hash", ".groupIdentity", "Unsupported value"),
        (
            "podTerminationPolicy: parallel",
            ".podTerminationPolicy",
            "Unsupported value",
        ),
        ("replicas: 9", ".replicas", forbidden),
        ("slices: 9", ".slices", forbidden),
        ("roles: []", ".roles", forbidden),
        ("metadata: {name: other}", ".metadata", forbidden),
        ("status: {}", ".status", forbidden),
        ("placementPolicy: {}", ".placementPolicy", forbidden),
        (
            "leaderWorkerTemplate: {size: 9}",
            ".leaderWorkerTemplate.size",
            forbidden,
        ),
        (
            "leaderWorkerTemplate: {workerTemplate: {}}",
            ".leaderWorkerTemplate.workerTemplate",
            forbidden,
        ),
        (
            "leaderWorkerTemplate: []",
            ".leaderWorkerTemplate",
            "must be of type object",
        ),
        (
            "rolloutStrategy: {rollingUpdateConfiguration: {partition: 1}}",
            ".rolloutStrategy.rollingUpdateConfiguration.partition",
            forbidden,
        ),
        (
            "minReadySeconds: 1\nminReadySeconds: 2",
            "",
            "minReadySeconds",
        ),
        ("a: &a [1]\nb: *a", "", "aliases"),
        ("minReadySeconds: 1\n---\nreplicas: 9", "", "YAML"),
        ("true", "", "must be a YAML mapping"),
        (&deep, "", "YAML"),
        (&oversized, "", "at most 16384"),
    ] {
        for kind in KINDS {
            let denial = admit(kind, &manifest(kind, Some(text), ""), None).unwrap_err();
            assert!(
                denial.starts_with(&format!("{}{key}: ", path())),
                "{denial}"
            );
            assert!(denial.contains(detail), "{denial}");
        }
    }
    let kind = Kind::LeaderWorkerSet;
    let sent = manifest(kind, Some("maxConcurrentSliceUpdates: 1"), "");
    assert!(admit(kind, &sent, None).unwrap_err().contains(forbidden));
}

#[test]
fn error_in_the_merged_spec_names_the_annotation() {
    let text = "disruptionPolicy: {maxUnavailable: many}";
    for kind in KINDS {
        let denial = admit(kind, &manifest(kind, Some(text), ""), None).unwrap_err();
        assert!(
            denial.contains("spec.disruptionPolicy.maxUnavailable: "),
            "{denial}"
        );
        assert!(denial.contains(OVERRIDES), "{denial}");
    }
}

#[test]
fn annotation_from_upstream_or_a_policy_blocks_no_write() {
    for kind in KINDS {
        for text in ["typo: 1", "capacityPolicy: {}"] {
            let plain = create(kind, None, "");
            let stored = annotated(&plain, Some(text));
            for old in [Some(&plain), Some(&stored)] {
                let by_controller = set::mutate(kind, &stored, old, "lws").unwrap();
                assert_eq!(by_controller.object, stored);
                let errors = set::validate(kind, &stored, old, "lws", &Capabilities::default());
                assert!(errors.is_empty(), "{errors}");
            }

            let mut by_user = admit(kind, &stored, Some(&stored)).unwrap();
            let is_merged = group_spec(&mut by_user.object)
                .get("capacityPolicy")
                .is_some();
            assert_eq!(is_merged, by_user.warnings.is_empty(), "{by_user:?}");
        }
    }
}

#[test]
fn overrides_that_the_mutating_webhook_missed_are_denied() {
    for kind in KINDS {
        for text in [
            "capacityPolicy: {}",
            "groupIdentity: Hash",
            "podTerminationPolicy: Parallel",
            "typo: 1",
        ] {
            let sent = manifest(kind, Some(text), "");
            let denial =
                set::validate(kind, &sent, None, "client", &Capabilities::default()).to_string();
            assert!(denial.starts_with(&path()), "{text}: {denial}");
        }
    }
}

#[test]
fn child_and_role_cannot_have_overrides_of_their_own() {
    let kind = Kind::LeaderWorkerSet;
    let mut child = manifest(kind, Some("capacityPolicy: {}"), "");
    child["metadata"]["ownerReferences"] =
        json!([{"kind": "DisaggregatedSet", "name": "pd", "controller": true}]);
    let denial = admit(kind, &child, None).unwrap_err();
    assert!(
        denial.ends_with("set it on DisaggregatedSet pd"),
        "{denial}"
    );

    let kind = Kind::DisaggregatedSet;
    let mut ds = manifest(kind, None, "");
    ds["spec"]["roles"][0]["metadata"] = json!({"annotations": {OVERRIDES: "{}"}});
    let denial = admit(kind, &ds, None).unwrap_err();
    assert!(
        denial.starts_with("spec.roles[0].metadata.annotations["),
        "{denial}"
    );
}

#[test]
fn null_is_an_absent_field_and_a_whole_number_an_integer() {
    let typed = "capacityPolicy:\nfailurePolicy: {nodeLost: null}\nminReadySeconds: 3.0e1";
    for kind in KINDS {
        let [typed, plain] = [typed, "failurePolicy: {}\nminReadySeconds: 30"]
            .map(|it| Overrides::parse(kind, it).unwrap());
        assert_eq!(typed, plain);
    }
}

#[test]
fn rollout_strategy_is_divided_between_a_disaggregated_set_and_its_roles() {
    let overrides =
        "rolloutStrategy: {maxConcurrentSlices: 1, rollingUpdateConfiguration: {maxSurge: 2}}";
    let mut set = create(Kind::DisaggregatedSet, Some(overrides), "");
    assert_eq!(
        set["spec"]["rolloutStrategy"],
        yaml("maxConcurrentSlices: 1")
    );
    let strategy = &group_spec(&mut set)["rolloutStrategy"];
    assert_eq!(strategy["rollingUpdateConfiguration"]["maxSurge"], 2);
    assert!(strategy.get("maxConcurrentSlices").is_none(), "{strategy}");
}
