//! Content and authorization of the metrics endpoint.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, Scraper, TestContext, on_own_cluster, scrape, wait_for,
};
use serde_json::json;

/// A metric name and its label names.
type Family = (&'static str, &'static [&'static str]);

const CONTROLLER: &[&str] = &["controller"];
const QUEUE: &[&str] = &["controller", "name"];
const OBJECT: &[&str] = &["name", "namespace"];
const WEBHOOK: &[&str] = &["webhook"];
const FAMILIES: [Family; 59] = [
    (
        "controller_runtime_reconcile_total",
        &["controller", "result"],
    ),
    ("controller_runtime_reconcile_errors_total", CONTROLLER),
    (
        "controller_runtime_terminal_reconcile_errors_total",
        CONTROLLER,
    ),
    ("controller_runtime_reconcile_panics_total", CONTROLLER),
    ("controller_runtime_reconcile_timeouts_total", CONTROLLER),
    (
        "controller_runtime_reconcile_time_seconds_count",
        CONTROLLER,
    ),
    ("controller_runtime_max_concurrent_reconciles", CONTROLLER),
    ("controller_runtime_active_workers", CONTROLLER),
    ("workqueue_depth", &["controller", "name", "priority"]),
    ("workqueue_adds_total", QUEUE),
    ("workqueue_retries_total", QUEUE),
    ("workqueue_queue_duration_seconds_count", QUEUE),
    ("workqueue_work_duration_seconds_count", QUEUE),
    ("workqueue_unfinished_work_seconds", QUEUE),
    ("workqueue_longest_running_processor_seconds", QUEUE),
    ("rest_client_requests_total", &["code", "host", "method"]),
    ("leader_election_master_status", &["name"]),
    ("leader_election_slowpath_total", &["name"]),
    (
        "controller_runtime_webhook_requests_total",
        &["code", "webhook"],
    ),
    ("controller_runtime_webhook_requests_in_flight", WEBHOOK),
    ("controller_runtime_webhook_latency_seconds_count", WEBHOOK),
    ("controller_runtime_webhook_panics_total", &[]),
    ("controller_runtime_conversion_webhook_panics_total", &[]),
    ("certwatcher_read_certificate_total", &[]),
    ("certwatcher_read_certificate_errors_total", &[]),
    ("process_cpu_seconds_total", &[]),
    ("process_resident_memory_bytes", &[]),
    ("process_virtual_memory_bytes", &[]),
    ("process_open_fds", &[]),
    ("process_max_fds", &[]),
    ("process_start_time_seconds", &[]),
    (
        "lws_build_info",
        &["build_date", "git_commit", "platform", "version"],
    ),
    ("lws_leaderworkerset_replicas", OBJECT),
    ("lws_leaderworkerset_ready_replicas", OBJECT),
    ("lws_leaderworkerset_available_replicas", OBJECT),
    (
        "lws_progress_deadline_exceeded",
        &["kind", "name", "namespace"],
    ),
    ("lws_leaderworkerset_updated_replicas", OBJECT),
    ("lws_leaderworkerset_desired_replicas", OBJECT),
    (
        "lws_group_recreations_total",
        &["cause", "name", "namespace", "reason"],
    ),
    ("lws_group_restart_backoffs_total", OBJECT),
    ("lws_group_restart_budget_exhausted_total", OBJECT),
    ("lws_group_restart_budget_exhausted", OBJECT),
    ("lws_rollout_duration_seconds_count", &["kind", "outcome"]),
    ("lws_group_ready_duration_seconds_count", &[]),
    ("lws_admission_denied_total", &["field", "kind"]),
    ("lws_evictions_total", &["result"]),
    ("lws_certificate_expiry_timestamp_seconds", &["kind"]),
    (
        "disaggregatedset_role_replicas",
        &["name", "namespace", "role", "state"],
    ),
    (
        "disaggregatedset_rollout_blocked",
        &["name", "namespace", "slice"],
    ),
    ("lws_watch_errors_total", &["kind"]),
    ("lws_watch_failing", &["kind"]),
    ("lws_undecodable_objects", &["kind"]),
    ("lws_cache_synced", &["kind"]),
    ("lws_events_dropped_total", CONTROLLER),
    ("lws_feature_enabled", &["name", "stage"]),
    ("controller_runtime_reconcile_time_seconds_sum", CONTROLLER),
    ("controller_runtime_webhook_latency_seconds_sum", WEBHOOK),
    ("workqueue_queue_duration_seconds_sum", QUEUE),
    ("workqueue_work_duration_seconds_sum", QUEUE),
];

type Samples = BTreeMap<String, f64>;

/// Returns the label names of a metric, or `None` if it has no samples.
fn labels(samples: &Samples, name: &str) -> Option<Vec<String>> {
    let mut found = samples.keys().filter_map(|sample| {
        let rest = sample.strip_prefix(name)?;
        match rest.strip_prefix('{') {
            Some(labels) => Some(labels.trim_end_matches('}')),
            None => rest.is_empty().then_some(""),
        }
    });
    let labels = found.next()?.split("\",").filter(|label| !label.is_empty());
    let mut labels: Vec<String> = labels
        .filter_map(|label| label.split_once('='))
        .map(|(name, _)| name.to_owned())
        .collect();
    labels.sort();
    Some(labels)
}

/// Returns the families that are missing or have unexpected labels.
fn mismatched_families(samples: &Samples) -> Vec<(&'static str, Option<Vec<String>>)> {
    let found = FAMILIES
        .iter()
        .filter(|(name, _)| cfg!(target_os = "linux") || !name.starts_with("process_"))
        .map(|(name, expected)| (*name, *expected, labels(samples, name)));
    found
        .filter(|(_, expected, labels)| labels.as_ref().is_none_or(|labels| labels != expected))
        .map(|(name, _, labels)| (name, labels))
        .collect()
}

/// Exercises the manager so that every family has a sample.
async fn generate_activity(ctx: &TestContext) -> Result<()> {
    ctx.create_and_wait(LwsBuilder::new("demo", 2, 2)).await?;
    let before = ctx.state().uids("demo", 0);
    ctx.restart("demo-0-1", "c").await?;
    ctx.wait_for("the group is recreated", |state| {
        state.is_replaced("demo", 0, &before)
    })
    .await?;
    ctx.update_image("demo", "nginx:1.28").await?;
    ctx.wait_for_available("demo").await?;
    let nothing = json!({"maxUnavailable": 0, "maxSurge": 0});
    let strategy = json!({"type": "RollingUpdate", "rollingUpdateConfiguration": nothing});
    let strategy = json!({"rolloutStrategy": strategy});
    let stuck = LwsBuilder::new("stuck", 1, 2).spec(strategy);
    ctx.expect_create_denied(stuck).await?;
    ctx.create(DsBuilder::new("split", &[("prefill", 1), ("decode", 1)]))
        .await?;
    ctx.wait_for("the child LeaderWorkerSets exist", |state| {
        state.names(Kind::Lws).len() >= 3
    })
    .await
}

#[tokio::test]
async fn authorized_scrape_returns_every_metric_family() -> Result<()> {
    on_own_cluster("metrics", async |ctx| {
        let (target, port) = (ctx.env().target(), ctx.env().metrics_port()?);
        let (bound, unbound) = (Scraper::bound(target)?, Scraper::unbound(target, "nobody")?);
        assert_eq!(scrape(port, None).await?.0, 401);
        assert_eq!(scrape(port, Some(&unbound)).await?.0, 403);
        assert_eq!(scrape(port, Some(&bound)).await?.0, 200);

        generate_activity(ctx).await?;
        let mut missing = Vec::new();
        wait_for("every family is exported", async || {
            missing = mismatched_families(&bound.samples(port).await?);
            Ok(missing.is_empty())
        })
        .await
        .with_context(|| format!("missing or mislabeled: {missing:?}"))?;
        let samples = bound.samples(port).await?;
        let demo_labels = format!("{{name=\"demo\",namespace=\"{}\"}}", ctx.namespace());
        assert_eq!(
            samples[&format!("lws_leaderworkerset_ready_replicas{demo_labels}")],
            2.0
        );
        for controller in ["leaderworkerset", "pod", "disaggregatedset", "cert-rotator"] {
            for result in ["success", "error", "requeue", "requeue_after"] {
                let sample = format!("controller_runtime_reconcile_total{{controller=\"{controller}\",result=\"{result}\"}}");
                assert!(samples.contains_key(&sample), "{sample}");
            }
        }
        assert_eq!(
            samples["leader_election_master_status{name=\"b8b2488c.x-k8s.io\"}"],
            1.0
        );

        ctx.delete(Kind::Lws, "demo").await?;
        ctx.wait_for_deletion("demo").await?;
        wait_for("the deleted object has no series", async || {
            let samples = bound.samples(port).await?;
            Ok(!samples.keys().any(|sample| sample.contains("name=\"demo\"")))
        })
        .await
    })
    .await
}

/// Returns the name and labels in each row of `docs/reference/metrics.md`.
fn documented() -> BTreeSet<(String, Vec<String>)> {
    let page = include_str!("../../../docs/reference/metrics.md");
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    rows.map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let quoted = |cell: &str| -> Vec<String> {
            let words = cell.split('`').skip(1).step_by(2);
            words.map(str::to_owned).collect()
        };
        (quoted(cells[1]).remove(0), quoted(cells[3]))
    })
    .collect()
}

#[test]
fn reference_lists_every_family_with_its_labels() {
    let names = FAMILIES
        .iter()
        .filter(|(name, _)| !name.ends_with("_seconds_sum"));
    let families: BTreeSet<(String, Vec<String>)> = names
        .map(|(name, labels)| {
            let name = name.strip_suffix("_count").unwrap_or(name);
            let labels = labels.iter().map(|label| (*label).to_owned());
            (name.to_owned(), labels.collect())
        })
        .collect();
    assert_eq!(documented(), families);
}
