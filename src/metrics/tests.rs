use lws_cache::{Cache, Change};
use lws_model::{Kind, Lws, ObjectKey};
use serde_json::json;

use super::*;

fn metrics() -> Arc<Metrics> {
    Arc::new(Metrics::new().unwrap())
}

#[track_caller]
fn assert_exports(metrics: &Metrics, sample: &str) {
    let scrape = metrics.encode().unwrap();
    assert!(scrape.lines().any(|line| line == sample), "{sample}");
}

#[test]
fn records_reconcile_results_and_durations() {
    let delay = Duration::from_secs(10);
    let requeue = |retry| ReconcileResult {
        requeue_after: Some(delay),
        retry,
    };
    for (result, label) in [
        (ReconcileResult::default(), "success"),
        (requeue(None), "requeue_after"),
        (requeue(Some(Retry::Conflict)), "requeue"),
        (requeue(ReconcileResult::backoff().retry), "error"),
        (requeue(Some(Retry::After(delay))), "error"),
    ] {
        let metrics = metrics();
        let expect = |name: &str, other_labels: &str, value: u8| {
            let sample = format!("{name}{{controller=\"pod\"{other_labels}}} {value}");
            assert_exports(&metrics, &sample);
        };
        let result_label = format!(",result=\"{label}\"");
        expect("controller_runtime_reconcile_total", &result_label, 0);
        metrics.reconcile_started(Controller::Group, Duration::from_secs(2));
        expect("controller_runtime_active_workers", "", 1);
        metrics.reconcile_finished(Controller::Group, &result, Duration::from_secs(3));
        expect("controller_runtime_reconcile_total", &result_label, 1);
        let errors = u8::from(label == "error");
        expect("controller_runtime_reconcile_errors_total", "", errors);
        expect("controller_runtime_active_workers", "", 0);
        expect("controller_runtime_reconcile_time_seconds_sum", "", 3);
        expect("workqueue_work_duration_seconds_sum", ",name=\"pod\"", 3);
        expect("workqueue_queue_duration_seconds_sum", ",name=\"pod\"", 2);
    }
}

#[test]
fn buckets_cover_the_expected_ranges() {
    let reconcile = buckets::reconcile();
    assert_eq!(reconcile.len(), 40);
    assert!(reconcile.is_sorted());
    assert_eq!(
        reconcile.first().zip(reconcile.last()),
        Some((&0.005, &60.0))
    );
    let powers = buckets::powers_of_ten();
    assert_eq!(
        (powers.len(), powers.first(), powers.last()),
        (12, Some(&1e-8), Some(&1e3))
    );
    assert_eq!(buckets::minutes().last(), Some(&7200.0));
}

#[test]
fn exports_feature_gates() {
    let metrics = metrics();
    let given = [("WorkloadAwareScheduling".to_owned(), true)].into();
    metrics
        .register_features(&FeatureGates::effective(&given))
        .unwrap();
    assert_exports(
        &metrics,
        "lws_feature_enabled{name=\"WorkloadAwareScheduling\",stage=\"ALPHA\"} 1",
    );
}

fn lws() -> Lws {
    let lws = json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": "demo", "namespace": "ns", "uid": "u"},
        "spec": {"replicas": 3, "leaderWorkerTemplate": {"size": 1, "workerTemplate": {"spec": {}}}},
        "status": {"readyReplicas": 1, "replicas": 2, "updatedReplicas": 1},
    });
    serde_json::from_value::<lws_api::leaderworkerset::LeaderWorkerSet>(lws)
        .unwrap()
        .into()
}

#[test]
fn object_series_are_deleted_with_the_object() {
    let (metrics, runtime) = (metrics(), Arc::new(SharedRuntime::new(4, 16, 4)));
    metrics.register_runtime(&runtime);
    let kind = Kind::LeaderWorkerSet.into();
    let emit = |change| runtime.apply(kind, change, Cache::apply_leader_worker_sets);
    emit(Change::Applied(lws()));
    for (name, value) in [("desired_", 3), ("", 2), ("ready_", 1), ("updated_", 1)] {
        let sample =
            format!("lws_leaderworkerset_{name}replicas{{name=\"demo\",namespace=\"ns\"}}");
        assert_exports(&metrics, &format!("{sample} {value}"));
    }
    for zero in [
        r#"lws_group_recreations_total{cause="node_lost",name="demo",namespace="ns",reason="NodeLost"} 0"#,
        r#"lws_group_recovery_duration_seconds_count{kind="LeaderWorkerSet",name="demo",namespace="ns",role=""} 0"#,
    ] {
        assert_exports(&metrics, zero);
    }
    let workers = "controller_runtime_max_concurrent_reconciles{controller=\"pod\"} 16";
    assert_exports(&metrics, workers);
    assert_exports(&metrics, "lws_cache_synced{kind=\"LeaderWorkerSet\"} 0");
    assert_exports(
        &metrics,
        "workqueue_depth{controller=\"pod\",name=\"pod\",priority=\"0\"} 0",
    );
    emit(Change::relisted(Vec::new()));
    assert_exports(&metrics, "lws_cache_synced{kind=\"LeaderWorkerSet\"} 1");
    assert!(!metrics.encode().unwrap().contains("name=\"demo\""));
}

#[test]
fn rollouts_are_timed_from_their_condition() {
    let metrics = metrics();
    let key = ObjectKey::new("ns", "demo");
    let progress = &metrics.progress;
    let at = |seconds| jiff::Timestamp::from_second(seconds).unwrap();
    let rolling = |status: &str| {
        let condition = json!({"type": "UpdateInProgress", "status": status, "reason": "x", "message": "", "lastTransitionTime": at(100).to_string()});
        serde_json::from_value(condition).unwrap()
    };
    progress.observe_rollout("lws", &key, None, at(90));
    progress.observe_rollout("lws", &key, Some(&rolling("True")), at(110));
    progress.observe_rollout("lws", &key, Some(&rolling("False")), at(160));
    progress.observe_rollout("lws", &key, Some(&rolling("False")), at(170));
    let sum = "lws_rollout_duration_seconds_sum{kind=\"lws\",outcome=\"completed\"} 60";
    assert_exports(&metrics, sum);
    progress.observe_rollout("lws", &key, Some(&rolling("True")), at(180));
    progress.forget_object("lws", &key, at(200));
    let sum = "lws_rollout_duration_seconds_sum{kind=\"lws\",outcome=\"deleted\"} 100";
    assert_exports(&metrics, sum);
}
