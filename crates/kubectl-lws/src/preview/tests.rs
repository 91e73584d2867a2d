use lws_api::names::annotation::{AUTO_COMPUTE_DOMAIN, EXCLUSIVE_TOPOLOGY, PAUSED};
use lws_model::state;
use serde_json::{Value, json};

use super::report::{PAUSE_WARNING, Report, changes};
use super::{offline, render};
use crate::admission::AssumedConfig;
use crate::fixtures::{ds_manifest, lws_manifest, merged};
use crate::manifest::Manifest;
use crate::output::Colors;
use crate::prediction::WithForecast;

const IDENTITIES: [&str; 2] = ["groupIdentity: Ordinal", "groupIdentity: Hash"];
const SURGE: &str =
    "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}";

fn preview(new: &Manifest, old: Option<&Manifest>) -> WithForecast<Report> {
    offline(new, old, AssumedConfig::default(), None).unwrap()
}

fn restarts_pods(old: &Manifest, new: &Manifest) -> bool {
    let report = preview(new, Some(old)).report;
    assert_eq!(report.denial, None);
    report.restarts_pods.unwrap()
}

fn annotated(mut manifest: Manifest, key: &str, value: &str) -> Manifest {
    manifest.object["metadata"]["annotations"] = json!({key: value});
    manifest
}

/// Under which condition the forecast expects an outage during a rollout.
#[derive(Debug, PartialEq)]
enum Outage {
    Never,
    WithoutCapacity,
    Always,
}

fn outage(old: &Manifest, new: &Manifest) -> Outage {
    let rollout = &json!(preview(new, Some(old)))["forecast"]["rollout"];
    assert!(rollout.is_object());
    if rollout["outcome"] == "down" {
        Outage::Always
    } else if rollout["withoutCapacity"]["outcome"] == "down" {
        Outage::WithoutCapacity
    } else {
        Outage::Never
    }
}

/// Returns a DisaggregatedSet whose `roles` are names with replicas, and all have these `limits`.
fn with_roles(image: &str, roles: &[(&str, u32)], limits: &str) -> Manifest {
    let mut manifest = ds_manifest(image, "", limits, "");
    let template = manifest.object["spec"]["roles"][0].clone();
    let roles = roles.iter().map(|(name, replicas)| {
        merged(
            template.clone(),
            json!({"name": name, "spec": {"replicas": replicas}}),
        )
    });
    manifest.object["spec"]["roles"] = roles.collect();
    manifest
}

#[test]
fn renders_update_no_op_and_creation() {
    let [old, new] = ["old", "new"].map(|image| lws_manifest(image, "replicas: 2"));
    let text = |new, old| render::render(&preview(new, old).report, Colors::default());
    let expected = "LeaderWorkerSet llm, against the other file: valid
Changes: spec.leaderWorkerTemplate.workerTemplate
Pods restart: a rollout replaces the groups.
";
    assert_eq!(text(&new, Some(&old)), expected);
    assert!(
        text(&old, Some(&old))
            .ends_with("valid\nNo pod restarts: no group runs other templates.\n")
    );
    assert_eq!(
        text(&new, None),
        "LeaderWorkerSet llm, as a new object: valid\n"
    );
}

#[test]
fn rejected_manifest_has_no_prediction() {
    let negative = preview(&lws_manifest("v1", "replicas: -1"), None);
    assert!(negative.report.denial.is_some() && negative.forecast.is_none());
    let hash = lws_manifest("v1", "groupIdentity: Hash");
    let immutable = preview(&hash, Some(&lws_manifest("v1", "replicas: 1"))).report;
    assert!(immutable.denial.unwrap().contains("groupIdentity"));
    assert_eq!(immutable.restarts_pods, None);
}

#[test]
fn only_fields_of_the_revision_restart_pods() {
    for (fields, expected) in [
        ("replicas: 500000", false),
        ("startupPolicy: LeaderReady", false),
        ("disruptionPolicy: {maxUnavailable: 1}", false),
        ("leaderWorkerTemplate: {maxGroupRestarts: 7}", false),
        ("leaderWorkerTemplate: {size: 7}", true),
    ] {
        let (old, new) = (lws_manifest("v1", ""), lws_manifest("v1", fields));
        assert_eq!(restarts_pods(&old, &new), expected, "{fields}");
        assert_eq!(restarts_pods(&new, &old), expected, "{fields}");
    }
}

#[test]
fn only_fields_of_the_revision_restart_the_pods_of_roles() {
    let old = ds_manifest("v1", "", "", "");
    for (of_set, of_role, expected) in [
        ("", "", false),
        ("slices: 2", "", false),
        ("", "replicas: 3", false),
        ("", "leaderWorkerTemplate: {maxGroupRestarts: 3}", false),
        ("", "leaderWorkerTemplate: {size: 7}", true),
    ] {
        let new = ds_manifest("v1", of_set, "", of_role);
        assert_eq!(restarts_pods(&old, &new), expected, "{of_set}{of_role}");
    }
    let gpus = "leaderWorkerTemplate: {workerTemplate: {spec: {containers: \
        [{name: c, image: v1, resources: {limits: {nvidia.com/gpu: 4}}}]}}}";
    let plain = || ds_manifest("v1", "", gpus, gpus);
    let key = lws_api::names::ds_annotation::AUTO_COMPUTE_DOMAIN;
    assert!(restarts_pods(&plain(), &annotated(plain(), key, "enabled")));
}

#[test]
fn switching_a_role_from_the_placement_annotation_to_the_field_restarts_no_pod() {
    let mut old = ds_manifest("v1", "", "", "");
    old.object["spec"]["roles"][0]["metadata"] =
        json!({"annotations": {EXCLUSIVE_TOPOLOGY: "rack"}});
    let new = ds_manifest(
        "v1",
        "",
        "placementPolicy: {type: ExclusiveTopology, topology: rack}",
        "",
    );
    assert!(!restarts_pods(&old, &new));
    assert!(restarts_pods(&ds_manifest("v1", "", "", ""), &new));
}

#[test]
fn annotations_that_change_the_pods_restart_them() {
    for identity in IDENTITIES {
        let plain = || lws_manifest("v1", identity);
        let domains = |value| annotated(plain(), AUTO_COMPUTE_DOMAIN, value);
        for (old, new, expected) in [
            (
                plain(),
                annotated(plain(), EXCLUSIVE_TOPOLOGY, "rack"),
                true,
            ),
            (plain(), domains("enabled"), true),
            (domains("enabled"), domains("disabled"), true),
            (plain(), domains("disabled"), false),
        ] {
            assert_eq!(restarts_pods(&old, &new), expected, "{}", new.object);
        }
    }
}

#[test]
fn another_form_of_the_same_template_is_no_change() {
    let limit = |gpus: Value| json!({"resources": {"limits": {"nvidia.com/gpu": gpus}}});
    for (stored, written, is_change) in [
        (json!({"resources": {}}), json!({}), false),
        (limit(json!("4")), limit(json!(4)), false),
        (limit(json!("4")), limit(json!(8)), true),
    ] {
        let specs = [&stored, &written].map(|container| {
            let pod = json!({"spec": {"containers": [container]}});
            json!({"leaderWorkerTemplate": {"workerTemplate": pod}})
        });
        let as_lws = specs.clone().map(|spec| json!({"spec": spec}));
        let as_ds = specs.map(|spec| json!({"spec": {"roles": [{"spec": spec}]}}));
        for [old, new] in [as_lws, as_ds] {
            assert_eq!(changes(&old, &new).is_empty(), !is_change, "{new}");
        }
    }
}

#[test]
fn forecast_warns_if_no_group_serves() {
    for identity in IDENTITIES {
        for (from, to, limits, expected) in [
            (1, 1, "minReadySeconds: 0", Outage::Always),
            (1, 2, "minReadySeconds: 0", Outage::WithoutCapacity),
            (4, 1, "minReadySeconds: 0", Outage::Always),
            (4, 8, "minReadySeconds: 0", Outage::Never),
            (1, 2, SURGE, Outage::Never),
        ] {
            let spec = |replicas| format!("{limits}, replicas: {replicas}, {identity}");
            let (old, new) = (
                lws_manifest("v1", &spec(from)),
                lws_manifest("v2", &spec(to)),
            );
            assert_eq!(outage(&old, &new), expected, "{from} to {}", spec(to));
        }
    }
}

#[test]
fn forecast_of_a_scale_up_without_a_rollout_starts_from_the_new_size() {
    let [old, new] = ["replicas: 1", "replicas: 2"].map(|spec| lws_manifest("v1", spec));
    assert_eq!(outage(&old, &new), Outage::Never);
}

#[test]
fn forecast_warns_if_no_revision_has_every_role() {
    let both = "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 1}}";
    let pair = |a, b| vec![("a", a), ("b", b)];
    for (before, after, limits, expected) in [
        (pair(1, 1), pair(1, 1), "", Outage::Always),
        (pair(1, 2), pair(1, 2), "", Outage::WithoutCapacity),
        (pair(1, 2), pair(1, 2), both, Outage::WithoutCapacity),
        (pair(4, 1), pair(4, 1), "", Outage::WithoutCapacity),
        (pair(2, 4), pair(2, 4), "", Outage::Never),
        // A role grows from one group.
        (pair(2, 1), pair(2, 2), "", Outage::WithoutCapacity),
        (pair(2, 1), pair(2, 2), SURGE, Outage::Never),
        // The limits of an added role protect no old group.
        (
            pair(1, 1),
            vec![("a", 1), ("b", 1), ("c", 2)],
            "",
            Outage::Always,
        ),
        // Roles are renamed.
        (pair(1, 1), vec![("a", 1), ("c", 1)], "", Outage::Always),
        (pair(1, 6), vec![("a", 1), ("c", 6)], SURGE, Outage::Never),
        (pair(2, 4), vec![("c", 2), ("d", 4)], "", Outage::Never),
    ] {
        let (old, new) = (
            with_roles("v1", &before, limits),
            with_roles("v2", &after, limits),
        );
        assert_eq!(
            outage(&old, &new),
            expected,
            "{before:?} to {after:?} {limits}"
        );
    }
}

#[test]
fn forecast_warns_if_all_slices_can_be_down_at_once() {
    for (before, after, expected) in [
        ("slices: 3", "slices: 3", Outage::Never),
        (
            "slices: 3",
            "slices: 3, rolloutStrategy: {maxConcurrentSlices: 3}",
            Outage::Always,
        ),
        (
            "slices: 3",
            "slices: 3, rolloutStrategy: {maxConcurrentSlices: 1}",
            Outage::Never,
        ),
        // The added slices do not serve yet.
        (
            "slices: 1",
            "slices: 3, rolloutStrategy: {maxConcurrentSlices: 1}",
            Outage::Always,
        ),
    ] {
        let (old, new) = (
            ds_manifest("v1", before, "", ""),
            ds_manifest("v2", after, "", ""),
        );
        assert_eq!(outage(&old, &new), expected, "{before} to {after}");
    }
}

#[test]
fn paused_set_has_a_warning_and_the_forecast_of_the_resumed_rollout() {
    let sets: [fn(&str) -> Manifest; 2] = [
        |image| annotated(lws_manifest(image, ""), PAUSED, "true"),
        |image| {
            let (key, value) = state::encode_ds_paused();
            let mut manifest = ds_manifest(image, "", "", "");
            manifest.object["metadata"]["annotations"] = json!({key: value});
            manifest
        },
    ];
    for paused in sets {
        for (image, warns) in [("v1", false), ("v2", true)] {
            let warnings = preview(&paused(image), Some(&paused("v1"))).report.warnings;
            assert_eq!(warnings.contains(&PAUSE_WARNING.to_owned()), warns);
        }
        assert_eq!(outage(&paused("v1"), &paused("v2")), Outage::Always);
    }
}
