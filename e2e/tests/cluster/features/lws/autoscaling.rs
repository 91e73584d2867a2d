//! Scaling by a real HorizontalPodAutoscaler. A `PodMetrics` CRD replaces the metrics server.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use kube::runtime::wait::await_condition;
use kube::runtime::wait::conditions::is_crd_established;
use lws_e2e::{Kind, LwsBuilder, TestContext, on_shared_cluster};
use serde_json::json;

const CRD: &str = "pods.metrics.k8s.io";

/// Serves `PodMetrics` from the API server's own store.
pub(crate) async fn serve_metrics(ctx: &TestContext) -> Result<()> {
    let crds: Api<CustomResourceDefinition> = Api::all(ctx.client());
    let version = json!({
        "name": "v1beta1",
        "served": true,
        "storage": true,
        "schema": {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
        },
    });
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": CRD,
            "annotations": {"api-approved.kubernetes.io": "unapproved, test only"},
        },
        "spec": {
            "group": "metrics.k8s.io",
            "scope": "Namespaced",
            "names": {
                "kind": "PodMetrics", "listKind": "PodMetricsList", "plural": "pods",
                "singular": "pod",
            },
            "versions": [version],
        },
    });
    let force = PatchParams::apply("e2e").force();
    crds.patch(CRD, &force, &Patch::Apply(crd)).await?;
    await_condition(crds, CRD, is_crd_established()).await?;
    Ok(())
}

/// Builds a HorizontalPodAutoscaler for 1 to 5 replicas at 50% CPU utilization.
pub(crate) fn cpu_autoscaler(api_version: &str, kind: &str, name: &str) -> serde_json::Value {
    let target = json!({"type": "Utilization", "averageUtilization": 50});
    json!({
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": name},
        "spec": {
            "scaleTargetRef": {"apiVersion": api_version, "kind": kind, "name": name},
            "minReplicas": 1,
            "maxReplicas": 5,
            "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        },
    })
}

/// Reports CPU usage for the pods of an LWS. Workers report 100 times the leader's usage, so
/// counting them by mistake changes the autoscaler's decision.
pub(crate) async fn report_usage(
    ctx: &TestContext,
    set: &str,
    leader_milli_cpu: i64,
) -> Result<()> {
    let kind = GroupVersionKind::gvk("metrics.k8s.io", "v1beta1", "PodMetrics");
    let resource = ApiResource::from_gvk_with_plural(&kind, "pods");
    let metrics: Api<DynamicObject> =
        Api::namespaced_with(ctx.client(), ctx.namespace(), &resource);
    let pods: Vec<_> = ctx.state().pods_of(set).cloned().collect();
    for pod in pods {
        let factor = if pod.is_leader() { 1 } else { 100 };
        let cpu = format!("{}m", factor * leader_milli_cpu);
        let object = json!({
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": {"name": pod.name(), "labels": pod.at("/metadata/labels")},
            "timestamp": Timestamp::now().to_string(),
            "window": "5s",
            "containers": [{"name": "c", "usage": {"cpu": cpu, "memory": "64Mi"}}],
        });
        let force = PatchParams::apply("e2e").force();
        metrics
            .patch(pod.name(), &force, &Patch::Apply(object))
            .await?;
    }
    Ok(())
}

async fn wait_for_replicas(ctx: &TestContext, replicas: i64) -> Result<()> {
    ctx.wait_for(&format!("demo is scaled to {replicas}"), |state| {
        state.lws("demo").int_at("/spec/replicas") == replicas
    })
    .await?;
    ctx.wait_for_available("demo").await
}

/// Checks that the autoscaler changes the number of groups based on leader metrics only.
async fn check_scaling_by_leader_cpu(ctx: &TestContext, set: LwsBuilder) -> Result<()> {
    serve_metrics(ctx).await?;
    let containers = json!([
        {"name": "c", "image": "nginx:1.27", "resources": {"requests": {"cpu": "100m"}}},
    ]);
    ctx.create_and_wait(set.pod(json!({"spec": {"containers": containers}})))
        .await?;
    let revision = ctx.state().revisions_of("demo")[0].name().to_owned();
    let autoscaler = cpu_autoscaler("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "demo");
    report_usage(ctx, "demo", 150).await?;
    ctx.create(autoscaler).await?;
    wait_for_replicas(ctx, 3).await?;

    // The autoscaler can read the metrics before the first leader's 150m is replaced. The average
    // must then stay within its 10% tolerance of the target, or it would add a fourth group.
    report_usage(ctx, "demo", 2).await?;
    wait_for_replicas(ctx, 1).await?;
    let state = ctx.state();
    let versions = state.versions(Kind::Lws);
    let max_replicas = versions.map(|lws| lws.int_at("/spec/replicas")).max();
    assert_eq!(max_replicas, Some(3), "workers do not count");
    let revisions = state.revisions_of("demo");
    let names: Vec<_> = revisions.iter().map(|revision| revision.name()).collect();
    assert_eq!(names, [revision], "scaling must not create a revision");
    assert!(!state.has_event("Warning", "SelectorRequired", ""));
    Ok(())
}

#[tokio::test]
async fn scales_ordinal_groups_by_leader_cpu() -> Result<()> {
    on_shared_cluster(async |ctx| {
        check_scaling_by_leader_cpu(ctx, LwsBuilder::new("demo", 1, 2)).await
    })
    .await
}

#[tokio::test]
async fn scales_hash_groups_by_leader_cpu() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 1, 2).identity("Hash");
        check_scaling_by_leader_cpu(ctx, set).await
    })
    .await
}
