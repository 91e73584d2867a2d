//! Alerts, the dashboard and the kube-state-metrics configuration use existing metrics and fields.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use lws_e2e::documented_metrics;
use lws_testenv::Tool;
use serde_json::{Value, json};

use crate::documents::{read, read_yaml, run, tool};

/// Labels that Prometheus gives every target.
const TARGET_LABELS: [&str; 2] = ["job", "pod"];
/// PromQL functions and Grafana variables that look like metric names.
const FUNCTIONS: [&str; 4] = [
    "avg_over_time",
    "histogram_quantile",
    "min_over_time",
    "__rate_interval",
];

/// Returns the unquoted tokens of a PromQL expression.
fn tokenize(expression: &str) -> BTreeSet<String> {
    let unquoted: String = expression
        .split('"')
        .step_by(2)
        .collect::<Vec<_>>()
        .join(" ");
    let words = unquoted.split(|symbol: char| !symbol.is_alphanumeric() && symbol != '_');
    words
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Returns the tokens between each `open` and the next `close`.
fn tokens_between(expression: &str, open: &str, close: char) -> BTreeSet<String> {
    let parts = expression.split(open).skip(1);
    let parts = parts.filter_map(|part| part.split_once(close));
    parts.flat_map(|(part, _)| tokenize(part)).collect()
}

/// Asserts that a PromQL expression has balanced brackets and only documented metrics and labels.
fn check(expression: &str) {
    let known = documented_metrics();
    let words = tokenize(expression);
    let metrics: Vec<_> = words
        .iter()
        .filter(|word| word.contains('_') && !FUNCTIONS.contains(&word.as_str()))
        .collect();
    assert!(!metrics.is_empty(), "{expression} uses no metric");
    let mut labels = BTreeSet::from(TARGET_LABELS.map(str::to_owned));
    for metric in metrics {
        let metric_labels = known
            .get(metric.as_str())
            .unwrap_or_else(|| panic!("{metric} of {expression} does not exist"));
        labels.extend(metric_labels.iter().copied().map(str::to_owned));
    }
    let mut used = tokens_between(expression, "{", '}');
    used.extend(tokens_between(expression, "by (", ')'));
    assert!(
        used.is_subset(&labels),
        "{used:?} of {expression} are not all among {labels:?}"
    );
    for (open, close) in [('(', ')'), ('{', '}'), ('[', ']')] {
        let count = |bracket| expression.matches(bracket).count();
        assert_eq!(count(open), count(close), "{expression}");
    }
}

fn dashboard() -> Value {
    serde_json::from_str(&read("config/components/prometheus/dashboard.json")).expect("JSON")
}

/// Returns the PromQL expressions of all panels.
fn queries(dashboard: &Value) -> Vec<&str> {
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels
        .iter()
        .filter_map(|panel| panel["targets"].as_array());
    targets
        .flatten()
        .map(|target| target["expr"].as_str().expect("an expression"))
        .collect()
}

#[test]
fn alerts_use_existing_metrics() {
    let rules = read_yaml("config/components/prometheus/rules.yaml");
    let groups = rules["spec"]["groups"].as_array().expect("groups");
    let rules: Vec<_> = groups
        .iter()
        .flat_map(|group| group["rules"].as_array().expect("rules"))
        .collect();
    assert!(rules.len() > 10);
    let names: BTreeSet<_> = rules
        .iter()
        .map(|rule| rule["alert"].as_str().expect("a name"))
        .collect();
    assert_eq!(names.len(), rules.len(), "names are unique");
    for rule in rules {
        check(rule["expr"].as_str().expect("an expression"));
        let severity = rule["labels"]["severity"].as_str();
        assert!(
            severity.is_some_and(|severity| ["critical", "warning", "info"].contains(&severity)),
            "{rule}"
        );
        for text in ["summary", "description"] {
            assert!(rule["annotations"][text].is_string(), "{rule}");
        }
    }
}

#[test]
fn dashboard_uses_existing_metrics() {
    let dashboard = dashboard();
    assert!(queries(&dashboard).len() > 15);
    queries(&dashboard).into_iter().for_each(check);
    let panels = dashboard["panels"].as_array().expect("panels");
    let ids: BTreeSet<_> = panels.iter().map(|panel| panel["id"].as_i64()).collect();
    assert_eq!(ids.len(), panels.len());
    for variable in dashboard["templating"]["list"]
        .as_array()
        .expect("variables")
        .iter()
        .skip(1)
    {
        let query = variable["query"].as_str().expect("a query");
        let words = tokenize(query);
        let metrics = documented_metrics();
        assert!(
            metrics.keys().any(|metric| words.contains(metric)),
            "{query}"
        );
    }
}

#[test]
fn kube_state_metrics_reads_existing_fields() {
    let file = read_yaml("config/kube-state-metrics/custom-resource-state.yaml");
    let resources = file["spec"]["resources"].as_array().expect("resources");
    assert_eq!(resources.len(), 2);
    for resource in resources {
        let group = resource["groupVersionKind"]["group"]
            .as_str()
            .expect("a group");
        let kind = resource["groupVersionKind"]["kind"]
            .as_str()
            .expect("a kind")
            .to_lowercase();
        let crd = read_yaml(&format!("crds/{group}_{kind}s.yaml"));
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        for metric in resource["metrics"].as_array().expect("metrics") {
            let each = &metric["each"];
            let path = each["gauge"]["path"]
                .as_array()
                .or(each["stateSet"]["path"].as_array())
                .expect("a path");
            let found = path.iter().try_fold(schema, |schema, field| {
                schema.pointer(&format!("/properties/{}", field.as_str()?))
            });
            assert!(found.is_some(), "{path:?} is not in the schema of {kind}");
        }
    }
}

/// Wraps the dashboard's queries in recording rules, so that promtool can check them.
fn recording_rules(dashboard: &Value) -> Vec<Value> {
    let expressions = queries(dashboard).into_iter();
    let expressions = expressions.map(|text| text.replace("$__rate_interval", "5m"));
    expressions
        .enumerate()
        .map(|(number, expr)| json!({"record": format!("dashboard:{number}"), "expr": expr}))
        .collect()
}

/// Checks the syntax of all queries and runs the alert tests in `alerts.yaml`.
#[test]
#[ignore = "suite monitoring: promtool takes minutes to build"]
fn alerts_and_dashboard_pass_promtool() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut rules = read_yaml("config/components/prometheus/rules.yaml")["spec"].clone();
    let groups = rules["groups"].as_array_mut().expect("groups");
    groups.push(json!({"name": "dashboard", "rules": recording_rules(&dashboard())}));
    // promtool reads YAML, of which JSON is a subset.
    fs::write(dir.path().join("rules.json"), rules.to_string()).expect("a file");
    let tests = read("e2e/tests/packaging/alerts.yaml");
    fs::write(dir.path().join("alerts.yaml"), tests).expect("a file");
    let promtool = tool(Tool::Promtool);
    for arguments in [
        ["check", "rules", "rules.json"],
        ["test", "rules", "alerts.yaml"],
    ] {
        let mut command = Command::new(&promtool);
        let printed = run(command.args(arguments).current_dir(dir.path()));
        assert!(printed.contains("SUCCESS"), "{printed}");
    }
}
