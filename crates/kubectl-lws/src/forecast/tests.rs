use lws_api::names::annotation::OVERRIDES;
use lws_core::forecast::{Capacity, OVERRIDES_WITHOUT_CAPACITY};
use serde_json::{Value, json};

use super::{Section, WithForecast};
use crate::fixtures::{ds_manifest, lws_manifest};
use crate::manifest::Manifest;
use crate::output::Colors;
use crate::validate::mutated;

const PROBED: &str = "leaderWorkerTemplate: {workerTemplate: {spec: {containers: \
    [{name: server, image: v1, readinessProbe: {tcpSocket: {port: 80}}}]}}}";

fn offline(manifest: &Manifest) -> WithForecast<Value> {
    WithForecast {
        report: json!({"name": "llm"}),
        forecast: Section::offline(manifest.kind, &mutated(manifest, None), None, Some("demo")),
    }
}

fn text(manifest: &Manifest) -> String {
    offline(manifest).render("Report\n".to_owned(), 250, Colors::default())
}

/// Returns the quoted argument of each command that starts with `start`, as a shell would pass it.
fn arguments<'a>(text: &'a str, start: &str) -> Vec<&'a str> {
    let commands = text.split(start).skip(1);
    commands.map(|it| it.split('\'').nth(1).unwrap()).collect()
}

#[test]
fn forecast_follows_the_report() {
    let text = text(&lws_manifest("v1", PROBED));
    let expected = "\
Report

If this happened once the manifest is applied:
  Node drain   With free capacity: Down until a new group has loaded the model. Without it: Down until the node returns or a node is added.
  Rollout      Down until a new group has loaded the model.
  Crash        Down until a new group has loaded the model.
  Lost node    Down until the node returns or its Node object is deleted.
  Requests     No preStop hook: stopping a pod can cut off its requests. The grace period is 30s.
Free capacity for one more group of each role: unknown. The cluster's nodes and pods were not listed. The estimate needs permission to list them, and a response within 3s.
Time to load the model: unknown.
To improve this:
  - With free capacity, add these policies. This restarts no pod:
      kubectl annotate lws/llm -n demo leaderworkerset.sigs.k8s.io/overrides='{
        failurePolicy: {startupDeadlineSeconds: 3600},
";
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn printed_commands_have_their_effect() {
    let roles = ds_manifest("v1", "slices: 2", PROBED, PROBED);
    for mut manifest in [lws_manifest("v1", PROBED), roles] {
        let before = text(&manifest);
        let patch: json_patch::Patch =
            serde_json::from_str(arguments(&before, "kubectl patch")[0]).unwrap();
        json_patch::patch(&mut manifest.object, &patch).unwrap();
        let annotations = arguments(&before, "kubectl annotate");
        assert_eq!(annotations.len(), 2, "{before}");
        for annotation in annotations {
            manifest.object["metadata"]["annotations"] = json!({OVERRIDES: annotation});
            let spec = mutated(&manifest, None)["spec"].to_string();
            assert!(spec.contains("capacityPolicy"), "{annotation}");
            let after = text(&manifest);
            assert!(
                after.contains("at most 70s") && !after.contains("add these policies"),
                "{after}"
            );
        }
    }
}

#[test]
fn set_with_the_annotation_gets_a_command_that_keeps_its_keys() {
    let mut manifest = lws_manifest("v1", PROBED);
    let overrides = format!("{OVERRIDES_WITHOUT_CAPACITY}minReadySeconds: 90");
    manifest.object["metadata"]["annotations"] = json!({OVERRIDES: overrides});
    let text = text(&manifest);
    let expected = "\
To improve this (fields in the overrides annotation take precedence over the spec):
  - With free capacity, change the policies, so that a drain waits until a new group serves, and a rollout starts a new group first. Set the timeout of your drains to at least 12m. This restarts no pod:
      kubectl annotate --overwrite lws/llm -n demo leaderworkerset.sigs.k8s.io/overrides='{
        failurePolicy: {startupDeadlineSeconds: 3600},
        disruptionPolicy: {waitForReplacementSeconds: 720},
        capacityPolicy: {},
        rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}},
        progressDeadlineSeconds: 4200,
        minReadySeconds: 90}'
";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn hook_comes_with_a_warning_unless_its_rollout_keeps_serving() {
    for (replicas, is_warned) in [(1, true), (2, false)] {
        let mut manifest = lws_manifest("v1", PROBED);
        manifest.object["spec"]["replicas"] = json!(replicas);
        let text = text(&manifest);
        assert_eq!(text.contains("maintenance window"), is_warned, "{text}");
    }
}

#[test]
fn advice_to_add_nodes_says_why_the_free_capacity_does_not_count() {
    let mut report = offline(&lws_manifest("v1", PROBED));
    let reason = "The free capacity is on a node that this set uses";
    let text = report.render(String::new(), 200, Colors::default());
    assert!(
        text.contains("Add nodes") && !text.contains(reason),
        "{text}"
    );

    report.forecast.as_mut().unwrap().forecast.capacity = Capacity::Yes;
    let text = report.render(String::new(), 200, Colors::default());
    assert!(text.contains(reason), "{text}");
}

#[test]
fn json_has_the_forecast_beside_the_report() {
    let json = json!(offline(&lws_manifest("v1", PROBED)));
    assert_eq!(json["name"], "llm");
    let forecast = &json["forecast"];
    assert_eq!(
        forecast["crash"],
        json!({"outcome": "down", "seconds": null})
    );
    assert_eq!(
        forecast["drain"]["withoutCapacity"]["outcome"],
        "downUntilCapacity"
    );
    assert_eq!(
        forecast["capacity"],
        json!({"answer": "unknown", "reason": "cluster"})
    );
    assert_eq!(forecast["remedies"][0]["remedy"], "annotate");
}
