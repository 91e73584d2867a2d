//! Validation on update.

use lws_fixtures::{merged, native};
use serde_json::{Value, json};

use super::{Capabilities, lws, mutate, rollout, spec, template, update, validate};

const SUBGROUP: &str = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize: Invalid value";

fn subgroups(size: i64, subgroup_size: i64) -> Value {
    template(json!({"size": size, "subGroupPolicy": {"subGroupSize": subgroup_size}}))
}

fn with_image(mut object: Value, image: &str) -> Value {
    object["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"][0]["image"] =
        image.into();
    object
}

/// Builds a LeaderWorkerSet with a spec field that bypasses defaulting.
fn stored_with(field: &str, value: &str) -> Value {
    merged(spec(json!({})), json!({"spec": {field: value}}))
}

fn update_message(old: &Value, new: &Value) -> String {
    validate(new, Some(old), &Capabilities::default()).to_string()
}

#[test]
fn accepts_changes_of_mutable_fields() {
    let policy = |value: &str| spec(json!({"podTerminationPolicy": value}));
    let identity = |value: &str| stored_with("groupIdentity", value);
    let network = |value: &str| spec(json!({"networkConfig": {"subdomainPolicy": value}}));
    let no_termination_policy = stored_with("podTerminationPolicy", "");
    for (case, old, new) in [
        (
            "size",
            template(json!({"size": 2})),
            template(json!({"size": 3})),
        ),
        (
            "templates",
            spec(json!({})),
            with_image(
                template(json!({"leaderTemplate": {"spec": {"containers": []}}})),
                "other",
            ),
        ),
        (
            "partition",
            rollout(json!({"partition": 0})),
            rollout(json!({"partition": 10})),
        ),
        ("subdomain", network("Shared"), network("UniquePerReplica")),
        (
            "subdomain back",
            network("UniquePerReplica"),
            network("Shared"),
        ),
        ("identity empty", identity(""), identity("Ordinal")),
        (
            "termination empty",
            no_termination_policy,
            with_image(policy("Sequential"), "other"),
        ),
    ] {
        assert_eq!(update(&old, &new), [""; 0], "{case}");
    }
}

#[test]
fn subgroup_size_is_immutable() {
    let none = template(json!({"size": 4}));
    let mut without_size = none.clone();
    without_size["spec"]["leaderWorkerTemplate"]["subGroupPolicy"] = json!({});
    for (case, old, new, expected) in [
        ("changed", subgroups(4, 1), subgroups(4, 2), vec![SUBGROUP]),
        (
            "changed and too large",
            subgroups(4, 1),
            subgroups(4, 6),
            vec![SUBGROUP, SUBGROUP, SUBGROUP],
        ),
        ("added", none.clone(), subgroups(4, 2), vec![SUBGROUP]),
        ("removed", subgroups(4, 2), none, vec![SUBGROUP]),
        ("size set", without_size.clone(), subgroups(4, 2), vec![]),
        (
            "size removed",
            subgroups(4, 2),
            without_size,
            vec!["spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize: Required value"],
        ),
        ("resize", subgroups(4, 2), subgroups(6, 2), vec![]),
    ] {
        assert_eq!(update(&old, &new), expected, "{case}");
    }
    let message = update_message(&subgroups(4, 1), &subgroups(4, 2));
    assert!(message.ends_with("2: field is immutable"), "{message}");
    let message = update_message(&subgroups(4, 2), &template(json!({"size": 4})));
    assert!(
        message.contains("Invalid value: 2: "),
        "the old size: {message}"
    );
}

#[test]
fn denies_removing_the_subdomain_policy() {
    let old = lws(json!({}));
    let mut new = old.clone();
    new["spec"]["networkConfig"] = json!({});
    new["spec"]["replicas"] = 5.into();
    let old = merged(old, json!({"spec": {"networkConfig": null}}));
    assert_eq!(
        update(&old, &new),
        ["spec.networkConfig.subdomainPolicy: Invalid value"]
    );
}

#[test]
fn identity_is_immutable() {
    let (hash, ordinal) = (spec(json!({"groupIdentity": "Hash"})), spec(json!({})));
    for (old, new) in [(&hash, &ordinal), (&ordinal, &hash)] {
        let message = update_message(old, new);
        let value = &new["spec"]["groupIdentity"];
        assert_eq!(
            message,
            format!("spec.groupIdentity: Invalid value: {value}: field is immutable")
        );
    }
}

#[test]
fn invalid_stored_object_stays_editable() {
    let broken = subgroups(4, 3_000);
    let mut relabeled = broken.clone();
    relabeled["metadata"]["annotations"] = json!({"note": "mine"});
    relabeled["metadata"]["finalizers"] = json!(["example.com/hold"]);
    assert!(update(&broken, &relabeled).is_empty(), "spec unchanged");

    let older = merged(broken.clone(), json!({"spec": {"groupIdentity": null}}));
    assert!(
        update(&older, &relabeled).is_empty(),
        "spec unchanged after defaulting"
    );

    let mut badly_labeled = relabeled.clone();
    badly_labeled["metadata"]["labels"] = json!({"a b": "c"});
    assert_eq!(
        update(&broken, &badly_labeled),
        ["metadata.labels: Invalid value"],
        "metadata is always validated"
    );

    for key in ["exclusive-topology", "subgroup-exclusive-topology"] {
        let mut annotated = relabeled.clone();
        annotated["metadata"]["annotations"][format!("leaderworkerset.sigs.k8s.io/{key}")] =
            "rack".into();
        assert!(
            !update(&broken, &annotated).is_empty(),
            "changing {key} validates the spec again"
        );
    }

    let mut deleting = with_image(subgroups(4, 0), "other");
    deleting["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    deleting["metadata"]["name"] = "2cube".into();
    assert!(update(&broken, &deleting).is_empty(), "being deleted");
}

#[test]
fn limits_that_round_down_to_zero_do_not_block_later_updates() {
    let percent = |replicas: i64| {
        let mut object = rollout(json!({"maxUnavailable": "25%", "maxSurge": 0}));
        object["spec"]["replicas"] = replicas.into();
        object
    };
    assert!(update(&percent(2), &with_image(percent(2), "other")).is_empty());
    assert!(update(&percent(4), &percent(2)).is_empty());
}

#[test]
fn stays_editable_after_the_feature_gate_is_disabled() {
    let old = spec(json!({"replicas": 2, "leaderWorkerTemplate": {"size": 3}, "scheduling": {}}));
    assert!(update(&old, &with_image(old.clone(), "other")).is_empty());
    assert!(validate(&with_image(old.clone(), "other"), Some(&old), &native()).is_empty());
}

/// GitOps tools reapply the manifest, with or without its defaults.
#[test]
fn reapplying_the_stored_spec_changes_nothing() {
    let limits = json!({"maxUnavailable": 1, "maxSurge": 1});
    let stored = rollout(limits);
    assert_eq!(mutate(&stored), None);
    assert!(update(&stored, &stored).is_empty());
    let mut without_defaults = stored.clone();
    for field in [
        "groupIdentity",
        "groupReplacementPolicy",
        "podTerminationPolicy",
        "networkConfig",
    ] {
        without_defaults["spec"]
            .as_object_mut()
            .unwrap()
            .remove(field);
    }
    let patch = mutate(&without_defaults).expect("defaults");
    json_patch::patch(&mut without_defaults, &patch).unwrap();
    assert_eq!(without_defaults, stored);
}

/// KServe, a model serving platform, sets the subgroup size to the group size.
#[test]
fn subgroup_may_span_the_whole_group() {
    assert!(update(&subgroups(4, 4), &with_image(subgroups(4, 4), "other")).is_empty());
    assert!(validate(&subgroups(4, 4), None, &Capabilities::default()).is_empty());
}

#[test]
fn termination_policy_is_immutable() {
    let stored = |policy: &str| stored_with("podTerminationPolicy", policy);
    for (old, new, is_denied) in [
        ("Sequential", "Parallel", true),
        ("Parallel", "Sequential", true),
        ("", "Parallel", true),
        ("Future", "Future", false),
        ("Future", "Sequential", false),
    ] {
        let expected = is_denied.then_some("spec.podTerminationPolicy: Invalid value");
        assert_eq!(
            update(&stored(old), &with_image(stored(new), "other")),
            expected.as_slice(),
            "{old} to {new}"
        );
    }
}

#[test]
fn owner_of_an_lws_with_a_group_template_name_can_be_removed_but_not_replaced() {
    let owned_by = |uid: Option<&str>| {
        let owners = uid.map(|uid| json!([{"apiVersion": "v1", "kind": "K", "name": "n", "uid": uid, "controller": true}]));
        let annotations = json!({"scheduling.k8s.io/group-template-name": "t"});
        lws(
            json!({"metadata": {"ownerReferences": owners, "annotations": annotations}, "spec": {"scheduling": {}}}),
        )
    };
    let old = owned_by(Some("a"));
    assert_eq!(
        update(&old, &owned_by(Some("b"))),
        ["metadata.ownerReferences: Forbidden"]
    );
    assert!(update(&old, &owned_by(None)).is_empty());
}

#[test]
fn undecodable_stored_object_can_be_labeled_and_corrected() {
    let stored = rollout(json!({"maxSurge": 3_000_000_000_u64}));
    let mut labeled = stored.clone();
    labeled["metadata"]["labels"] = json!({"a": "b"});
    assert_eq!(update(&stored, &labeled), [""; 0]);

    let mut corrected = rollout(json!({"maxSurge": 1}));
    corrected["status"] = json!({"replicas": "undecodable"});
    assert_eq!(update(&stored, &corrected), [""; 0]);

    corrected["spec"]["groupIdentity"] = "Hash".into();
    assert_eq!(
        update(&stored, &corrected),
        ["spec.groupIdentity: Invalid value"]
    );
}
