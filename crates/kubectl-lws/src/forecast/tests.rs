use lws_api::names::annotation::OVERRIDES;
use lws_api::names::label;
use lws_forecast::{Cluster, OVERRIDES_WITHOUT_CAPACITY};
use serde_json::{Value, json};

use super::{
    DRAIN_WAITS, MODEL_STOPS, Manager, NoForecast, Prediction, Report, UNKNOWN, drain_exit_code,
    exit_code_of, patch, render, subject, table,
};
use crate::admission::mutated;
use crate::fixtures::{ds_manifest, lws_manifest, merged};
use crate::manifest::Manifest;
use crate::output::{Colors, DEFAULT_WIDTH};
use crate::prediction::fetch::{Reading, has_policies};
use crate::prediction::{Section, WithForecast};

const PROBED: &str = "leaderWorkerTemplate: {workerTemplate: {spec: {containers: \
    [{name: server, image: v1, readinessProbe: {tcpSocket: {port: 80}}}]}}}";

fn admitted(manifest: &Manifest) -> Manifest {
    let object = merged(
        mutated(manifest, None),
        json!({"metadata": {"namespace": "demo"}}),
    );
    Manifest {
        kind: manifest.kind,
        object,
    }
}

fn offline(manifest: &Manifest) -> WithForecast<Value> {
    WithForecast {
        report: json!({"name": "llm"}),
        forecast: Section::offline(&admitted(manifest), None),
    }
}

/// Returns the report on a set of `groups` groups of one pod, which loaded in 11 minutes. Group `N`
/// runs on `node-N`, and the cluster has `free` further nodes, if they could be listed.
fn running(
    groups: u32,
    free: Option<u32>,
    manager: Manager,
    drained: &[String],
) -> (Report, Manifest) {
    let mut set = admitted(&lws_manifest("v1", PROBED));
    let spec = json!({"replicas": groups, "leaderWorkerTemplate": {"size": 1}});
    json_patch::merge(&mut set.object["spec"], &spec);
    let condition = |kind: &str, minute: u32| json!({"type": kind, "status": "True", "lastTransitionTime": format!("2026-01-01T00:{minute}:00Z")});
    let pod = |index: u32| {
        let labels = json!({
            label::NAME: set.name(),
            label::GROUP_INDEX: index.to_string(),
            label::WORKER_INDEX: "0",
        });
        let template = &set.object["spec"]["leaderWorkerTemplate"]["workerTemplate"];
        let pod = json!({
            "metadata": {"namespace": "demo", "labels": labels},
            "spec": {"nodeName": format!("node-{index}")},
            "status": {"phase": "Running", "conditions": [condition("PodScheduled", 10), condition("Ready", 21)]},
        });
        merged(template.clone(), pod)
    };
    let node = |index: u32| json!({"metadata": {"name": format!("node-{index}")}, "status": {"allocatable": {"pods": "1"}}});
    let cluster = Cluster {
        controller: manager,
        nodes: free.map(|free| (0..groups + free).map(node).collect()),
        pods: (0..groups).map(pod).collect(),
        quotas: Some(Vec::new()),
        budgets: Some(Vec::new()),
        ..Cluster::default()
    };
    let (reading, sets) = (Reading { manager, cluster }, [set.clone()]);
    let report = Report::new(&sets, &[subject(&set, true, None)], &reading, drained);
    (report, set)
}

fn details(report: &Report) -> String {
    render::details(
        &report.sets[0],
        report.manager,
        "",
        DEFAULT_WIDTH,
        Colors::default(),
    )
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
fn usual_forecast_fits_on_a_screen_and_explains_each_field() {
    let text = details(&running(1, Some(1), Manager::Running, &[]).0);
    let expected = "\
LeaderWorkerSet llm loads in about 11m. If this happened now:
  Node drain   Down for about 11m.
  Rollout      Down for about 11m.
  Crash        Down for about 11m.
  Lost node    Down until the node returns or its Node object is deleted.
Free capacity for one more group: yes (estimated).
To improve this:
  - Add these policies. This restarts no pod.
      kubectl annotate lws/llm -n demo leaderworkerset.sigs.k8s.io/overrides='{
        failurePolicy: {startupDeadlineSeconds: 3600},       # recreates hung groups (unready 120s)
        disruptionPolicy: {waitForReplacementSeconds: 720},  # a drain waits for a new group
        capacityPolicy: {},                                  # frees GPUs that stuck groups hold
        rolloutStrategy: {rollingUpdateConfiguration:        # a rollout starts a new group first
          {maxSurge: 1, maxUnavailable: 0}},
        progressDeadlineSeconds: 4200,                       # stops a rollout that is stuck
      }'
  - To keep serving after a crash, run a second group.
";
    assert!(text.starts_with(expected), "{text}");
    let screen_lines: usize = text
        .lines()
        .map(|it| it.len().div_ceil(DEFAULT_WIDTH))
        .sum();
    assert!(screen_lines <= 24, "{text}");
}

#[test]
fn list_under_upstream_shows_the_result_with_lws() {
    let (report, _) = running(1, Some(1), Manager::Upstream, &[]);
    let expected = "\
The upstream controller manages this cluster. An arrow shows the result with lws and its policies.
NAME   GROUPS   LOAD   NODE DRAIN           ROLLOUT              CRASH      LOST NODE
llm    1        11m    Down 11m -> Serves   Down 11m -> Serves   Down 11m   Stays down -> Down 12m
";
    let text = table::list(&report, false, DEFAULT_WIDTH, Colors::default());
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn first_line_says_if_the_manager_is_not_known_to_run() {
    for (manager, expected) in [
        (Manager::Stopped, "no policy acts"),
        (Manager::AssumedRunning, "assumes that lws is running"),
    ] {
        let text = details(&running(1, Some(1), manager, &[]).0);
        assert!(text.lines().next().unwrap().contains(expected), "{text}");
    }
}

#[test]
fn exit_code_says_whether_a_drain_stops_a_model() {
    let drained = ["node-0".to_owned()];
    for (groups, is_complete, expected) in
        [(1, false, MODEL_STOPS), (2, true, 0), (2, false, UNKNOWN)]
    {
        let (report, _) = running(groups, None, Manager::Running, &drained);
        assert_eq!(drain_exit_code(&report.sets, is_complete), expected);
    }
}

#[test]
fn exit_code_is_not_0_if_the_drain_may_not_end() {
    use lws_forecast::PredictedOutcome::{
        Blocked, Degraded, DependsOnCapacity, WaitsForBudget, WaitsForCapacity, WaitsForGroups,
    };
    let may_wait = DependsOnCapacity {
        with_capacity: Box::new(Degraded),
        without_capacity: Box::new(WaitsForCapacity),
    };
    for outcome in [
        Blocked,
        WaitsForBudget,
        WaitsForCapacity,
        WaitsForGroups,
        may_wait,
    ] {
        assert_eq!(exit_code_of(&outcome), DRAIN_WAITS, "{outcome:?}");
    }
}

#[test]
fn exit_code_is_unknown_while_a_set_does_not_serve() {
    let (mut report, _) = running(1, Some(1), Manager::Running, &["node-0".to_owned()]);
    report.sets[0].prediction = Prediction::NoForecast(NoForecast::NotServing);
    assert_eq!(drain_exit_code(&report.sets, true), UNKNOWN);
}

#[test]
fn only_the_patch_of_the_hook_changes_the_templates() {
    let (report, set) = running(1, Some(1), Manager::Running, &[]);
    for is_for_hook in [false, true] {
        let text = patch(&report, std::slice::from_ref(&set), None, is_for_hook).unwrap();
        assert_eq!(text.contains("leaderWorkerTemplate"), is_for_hook, "{text}");
        assert_eq!(text.contains("disruptionPolicy"), !is_for_hook, "{text}");
    }
}

#[test]
fn patch_for_unknown_capacity_has_the_alternative_as_a_comment() {
    let (report, mut set) = running(1, None, Manager::Running, &[]);
    let text = patch(&report, &[set.clone()], None, false).unwrap();
    assert!(
        text.contains("# Alternatively, if the cluster is full"),
        "{text}"
    );
    json_patch::merge(&mut set.object, &serde_saphyr::from_str(&text).unwrap());
    assert_eq!(
        set.object["spec"]["disruptionPolicy"],
        json!({"waitForReplacementSeconds": 720})
    );
}

#[test]
fn crds_of_lws_are_recognized_by_their_policies() {
    let mut crd = lws_api::crd::all().unwrap().remove(0).definition;
    let mut schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take();
    assert!(has_policies(
        &json!({"components": {"schemas": {"lws": schema}}})
    ));
    for field in lws_api::extensions::EXTENSIONS {
        let fields = schema["properties"]["spec"]["properties"].as_object_mut();
        fields.unwrap().remove(*field);
    }
    assert!(!has_policies(
        &json!({"components": {"schemas": {"lws": schema}}})
    ));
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
    assert!(
        text.contains("kubectl annotate --overwrite lws/llm -n demo"),
        "{text}"
    );
    let value: Value = serde_saphyr::from_str(arguments(&text, "kubectl annotate")[0]).unwrap();
    assert_eq!(value["minReadySeconds"], 90);
    assert_eq!(value["disruptionPolicy"]["waitForReplacementSeconds"], 720);
}

#[test]
fn hook_comes_with_a_warning_unless_its_rollout_keeps_serving() {
    for (groups, free, is_warned) in [(1, 0, true), (1, 1, false), (2, 0, false)] {
        let text = details(&running(groups, Some(free), Manager::Running, &[]).0);
        assert_eq!(text.contains("stop the model"), is_warned, "{text}");
    }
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
