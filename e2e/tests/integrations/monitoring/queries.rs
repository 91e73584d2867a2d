//! The alerts and the dashboard queries, evaluated by promtool.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use anyhow::Result;
use lws_e2e::fixtures::documents::{read, read_yaml, run, tool};
use lws_e2e::fixtures::monitoring::{ALERT_TESTS, RULES, dashboard, queries};
use lws_e2e::{Kind, LwsBuilder, Scraper, Shape, TestContext, on_own_cluster, wait_for};
use lws_testenv::Tool;
use serde_json::{Value, json};

#[test]
fn alerts_fire_and_stay_quiet_as_their_cases_expect() {
    test_with_promtool(&read(ALERT_TESTS));
}

/// Runs promtool's unit tests, which find the rules in `rules.json`.
fn test_with_promtool(tests: &str) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // promtool reads YAML, of which JSON is a subset.
    let rules = read_yaml(RULES)["spec"].to_string();
    fs::write(dir.path().join("rules.json"), rules).expect("a file");
    fs::write(dir.path().join("tests.yaml"), tests).expect("a file");
    let promtool = tool(Tool::Promtool);
    for arguments in [
        ["check", "rules", "rules.json"],
        ["test", "rules", "tests.yaml"],
    ] {
        let mut command = Command::new(&promtool);
        let printed = run(command.args(arguments).current_dir(dir.path()));
        assert!(printed.contains("SUCCESS"), "{printed}");
    }
}

type Samples = BTreeMap<String, f64>;

#[tokio::test]
async fn every_dashboard_query_returns_data_from_a_real_scrape() -> Result<()> {
    on_own_cluster("dashboard", async |ctx| {
        let scraper = Scraper::authorized(ctx.env().target())?;
        let port = ctx.env().metrics_port()?;
        create_sets(ctx).await?;
        let before = scraper.samples(port).await?;
        disturb_sets(ctx).await?;

        let labels = |kind: &str, name: &str, role: &str| {
            let namespace = ctx.namespace();
            format!(r#"{{kind="{kind}",name="{name}",namespace="{namespace}",role="{role}"}}"#)
        };
        let mut changes = Vec::new();
        // Neither the creation of a set nor a recovery is a rollout.
        for kind in ["lws", "ds"] {
            let labels = format!(r#"{{kind="{kind}",outcome="completed"}}"#);
            changes.push((format!("lws_rollout_duration_seconds_count{labels}"), 1.0));
        }
        for role in [
            labels("LeaderWorkerSet", "ordinal", ""),
            labels("LeaderWorkerSet", "hash", ""),
            labels("DisaggregatedSet", "split", "decode"),
        ] {
            let recoveries = format!("lws_group_recovery_duration_seconds_count{role}");
            changes.push((recoveries, 1.0));
        }
        let partial = labels("LeaderWorkerSet", "partial", "");
        changes.push((format!("lws_role_partially_scheduled_groups{partial}"), 1.0));
        changes.push((format!("lws_role_idle_accelerators{partial}"), 8.0));
        let namespace = ctx.namespace();
        let evicted =
            format!(r#"{{kind="LeaderWorkerSet",name="evicted",namespace="{namespace}"}}"#);
        changes.push((format!("lws_set_surge_eviction{evicted}"), 1.0));
        for (sample, expected) in changes {
            assert_eq!(before.get(&sample), Some(&0.0), "{sample}");
            wait_for(&format!("{sample} is {expected}"), async || {
                Ok(scraper.samples(port).await?.get(&sample) == Some(&expected))
            })
            .await?;
        }
        let after = scraper.samples(port).await?;
        let node_failures: f64 = after
            .iter()
            .filter(|(sample, _)| sample.starts_with("lws_node_failures_total"))
            .map(|(_, count)| count)
            .sum();
        assert_eq!(node_failures, 3.0);

        test_with_promtool(&dashboard_tests(&before, &after).to_string());
        Ok(())
    })
    .await
}

/// Creates a set of each shape with one group of two pods, the set `partial` without groups, and
/// the set `evicted` of one pod.
async fn create_sets(ctx: &TestContext) -> Result<()> {
    let names = ["ordinal", "hash", "split"];
    for (shape, name) in Shape::ALL.into_iter().zip(names) {
        ctx.create(shape.build(LwsBuilder::new(name, 1, 2))).await?;
    }
    ctx.add_gpu_nodes("only", 1, 8).await?;
    ctx.create(LwsBuilder::new("partial", 0, 2).pod(ctx.gpu_pod(8)))
        .await?;
    let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 720}});
    ctx.create(LwsBuilder::new("evicted", 1, 1).spec(policy))
        .await?;
    ctx.wait_for_available("evicted").await?;
    ctx.wait_for_available("ordinal").await?;
    ctx.wait_for_available("hash").await?;
    ctx.wait_for_ds_available("split").await?;
    ctx.wait_for_steady_state().await
}

/// Crashes every worker, and then causes two rollouts, a denial, a surge eviction and a partially
/// scheduled group.
async fn disturb_sets(ctx: &TestContext) -> Result<()> {
    let workers: Vec<String> = ctx
        .state()
        .all(Kind::Pod)
        .filter(|pod| !pod.is_leader())
        .map(|pod| pod.name().to_owned())
        .collect();
    let before = ctx.state().group_uids("ordinal", 0);
    for worker in workers {
        ctx.restart_container(&worker, "c").await?;
    }
    ctx.wait_for_replacement("ordinal", 0, &before).await?;
    ctx.wait_for_steady_state().await?;
    ctx.update_image("ordinal", "nginx:1.28").await?;
    let larger = Shape::Disaggregated.build(LwsBuilder::new("split", 1, 3));
    ctx.patch(Kind::DisaggregatedSet, "split", larger).await?;
    let invalid = LwsBuilder::new("invalid", 1, 2)
        .max_surge(0)
        .max_unavailable(0);
    ctx.expect_create_denied(invalid).await?;
    assert_eq!(ctx.evict("evicted-0", json!({})).await?, 429);
    ctx.scale("partial", 1).await
}

/// Builds a promtool test in which every query of the dashboard must return a number.
fn dashboard_tests(before: &Samples, after: &Samples) -> Value {
    let mut series = Vec::new();
    for (sample, value) in after {
        let target = r#"job="lws-controller-manager-metrics-service",pod="manager""#;
        let name = match sample.split_once('{') {
            Some((metric, labels)) => format!("{metric}{{{target},{labels}"),
            None => format!("{sample}{{{target}}}"),
        };
        let first = before.get(sample).map_or("_".to_owned(), f64::to_string);
        series.push(json!({"series": name, "values": format!("{first} {value} {value}")}));
    }
    let mut cases = Vec::new();
    for query in queries(&dashboard()) {
        // The comparison drops NaN, which is the quantile of a histogram without events.
        cases.push(expect_result(query, ">= 0", "2m", true));
    }
    json!({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": cases}]})
}

/// Builds a promtool case for whether a sample of a dashboard query meets `comparison` at `time`.
fn expect_result(query: &str, comparison: &str, time: &str, is_met: bool) -> Value {
    let query = query
        .replace("$__rate_interval", "5m")
        .replace("$namespace", ".*")
        .replace("$name", ".*");
    json!({
        "expr": format!("group(({query}) {comparison}) or vector(0)"),
        "eval_time": time,
        "exp_samples": [{"labels": "{}", "value": u8::from(is_met)}],
    })
}

#[test]
fn dashboard_shows_events_that_precede_the_first_scrape_once() {
    let (dashboard, buckets) = (dashboard(), [r#"le="1""#, r#"le="+Inf""#]);
    // The scrapes at minutes 10 and 40 fail, which must not make a series look new at minute 70.
    let values = "_ 1x8 stale 1x28 stale 1x29";
    let (mut series, mut cases) = (Vec::new(), Vec::new());
    for (metric, label_sets) in [
        ("lws_group_schedule_duration_seconds_bucket", &buckets[..]),
        ("lws_group_load_duration_seconds_bucket", &buckets[..]),
        ("lws_group_recovery_duration_seconds_bucket", &buckets[..]),
        ("lws_node_failures_total", &[r#"node="a""#][..]),
    ] {
        for labels in label_sets {
            series.push(json!({"series": format!("{metric}{{{labels}}}"), "values": values}));
        }
        let mut queries = queries(&dashboard).into_iter();
        let query = queries.find(|query| query.contains(metric)).expect(metric);
        cases.push(expect_result(query, "> 0", "2m", true));
        cases.push(expect_result(query, "> 0", "70m", false));
    }
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": cases});
    test_with_promtool(&json!({"tests": [test]}).to_string());
}

#[test]
fn dashboard_shows_the_mean_time_to_load_of_roles_that_wait_for_a_replacement() {
    let (load, wait) = (
        "lws_group_load_duration_seconds",
        "lws_role_wait_for_replacement_seconds",
    );
    let mut series = Vec::new();
    // Each set loads twice, which takes 610 seconds for one and 900 for the other.
    for (name, seconds, wait_seconds) in [("waits", 610, 720), ("plain", 900, 0)] {
        for (metric, values) in [
            (format!("{load}_sum"), format!("0+{seconds}x2")),
            (format!("{load}_count"), "0+1x2".to_owned()),
            (wait.to_owned(), format!("{wait_seconds}+0x2")),
        ] {
            let labeled = format!(r#"{metric}{{name="{name}"}}"#);
            series.push(json!({"series": labeled, "values": values}));
        }
    }
    let dashboard = dashboard();
    let mut lines = queries(&dashboard);
    lines.retain(|query| query.contains(wait));
    assert_eq!(lines.len(), 2);
    let mut cases = Vec::new();
    for (query, seconds) in lines.into_iter().zip([610, 720]) {
        cases.push(expect_result(query, &format!("== {seconds}"), "2m", true));
        cases.push(expect_result(query, &format!("!= {seconds}"), "2m", false));
    }
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": cases});
    test_with_promtool(&json!({"tests": [test]}).to_string());
}
