//! A hostile tenant with the `edit` role cannot stop the manager or affect another namespace.
//!
//! During each attack from the namespace `tenant`, a LeaderWorkerSet in the test's own namespace
//! must still recover from a failure and roll out. Quotas and an address-space limit protect the
//! test machine if the manager regresses.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use lws_api::names::{TPU_RESOURCE, annotation, env, label};
use lws_e2e::fixtures::tenant::{
    LWS, RawClient, check_isolation, create_quota, create_tenant, recreate_and_roll_out,
};
use lws_e2e::{
    DsBuilder, LwsBuilder, TestContext, build_plugin, connect_insecure, on_own_cluster, wait_for,
};
use lws_testenv::Manager;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;

const MAX_RSS_MIB: u64 = 256;
/// Far above the memory in use, because the allocator and thread stacks reserve address space.
const MAX_ADDRESS_SPACE: u64 = 4 << 30;
const MILLION: i64 = 1_000_000;

const PODS: &str = "/api/v1/namespaces/tenant/pods";
const SERVICES: &str = "/api/v1/namespaces/tenant/services";
const STATEFUL_SETS: &str = "/apis/apps/v1/namespaces/tenant/statefulsets";
const DS: &str = "/apis/disaggregatedset.x-k8s.io/v1/namespaces/tenant/disaggregatedsets";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/lws-system/leases";

#[tokio::test]
async fn hostile_tenant_affects_only_its_own_objects() -> Result<()> {
    on_own_cluster("tenant", async |ctx| {
        let tenant = create_tenant(ctx).await?;
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 2)).await?;
        let original_uids = start_tenant_groups(&tenant).await?;

        monitor_manager(ctx, async {
            check_isolation(ctx, "forged", forge_pods(&tenant)).await?;
            check_forgeries_are_ignored(&tenant, &original_uids).await?;
            check_isolation(ctx, "timestamps", store_extreme_timestamps(&tenant)).await?;
            check_isolation(ctx, "replicas", request_huge_sets(ctx, &tenant)).await?;
            check_isolation(ctx, "pods", submit_huge_pods(&tenant)).await?;
            let _connections = occupy_webhook_port(ctx).await?;
            recreate_and_roll_out(ctx, "connections").await
        })
        .await?;

        ctx.restart_manager()?;
        monitor_manager(ctx, check_isolation(ctx, "restart", check_plugin(ctx))).await?;
        check_forgeries_are_ignored(&tenant, &original_uids).await?;
        ensure!(!ctx.env().manager_log().contains("panicked"));
        Ok(())
    })
    .await
}

/// Runs `scenario`, and fails if the manager exits, loses its Lease, fails three readiness probes
/// in a row or exceeds [`MAX_RSS_MIB`].
async fn monitor_manager(
    ctx: &TestContext,
    scenario: impl Future<Output = Result<()>>,
) -> Result<()> {
    let manager = Manager::find(ctx.env().target(), "lws-manager")?;
    let manager = Arc::new(manager.context("the manager is not running")?);
    let limit = [
        format!("--pid={}", manager.pid()),
        format!("--as={MAX_ADDRESS_SPACE}"),
    ];
    ensure!(Command::new("prlimit").args(limit).status()?.success());

    let admin = RawClient(ctx.client());
    let leadership = async || {
        let lease = admin.get(LEASES, "b8b2488c.x-k8s.io").await?;
        anyhow::Ok(["holderIdentity", "acquireTime"].map(|field| lease["spec"][field].clone()))
    };
    wait_for("the manager leads", async || {
        Ok(leadership().await?[0]
            .as_str()
            .is_some_and(|holder| !holder.is_empty()))
    })
    .await?;
    let before = leadership().await?;

    let probes = async {
        let mut failures = 0;
        while failures < 3 {
            check_process(&manager)?;
            let manager = manager.clone();
            let is_ready = tokio::task::spawn_blocking(move || manager.is_ready()).await?;
            failures = if is_ready { 0 } else { failures + 1 };
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        bail!("the manager is not ready")
    };
    let result: Result<()> = tokio::select! {
        result = Box::pin(scenario) => result,
        result = probes => result,
    };
    println!("peak RSS: {} MiB", check_process(&manager)?);
    ensure!(leadership().await? == before, "the manager lost its Lease");
    result
}

/// Checks that the manager runs within [`MAX_RSS_MIB`], and returns its peak RSS in MiB.
fn check_process(manager: &Manager) -> Result<u64> {
    manager.check_running()?;
    let peak = manager.resource_usage()?.peak_rss_mib as u64;
    ensure!(peak < MAX_RSS_MIB, "the manager used {peak} MiB");
    Ok(peak)
}

/// Starts the tenant's LeaderWorkerSet `healthy`, and returns the UIDs of its pods.
async fn start_tenant_groups(tenant: &RawClient) -> Result<Vec<Value>> {
    let network = json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}});
    tenant
        .create(LWS, LwsBuilder::new("healthy", 2, 2).spec(network))
        .await?;
    tenant
        .wait_for_condition(LWS, "healthy", "Available", "")
        .await?;
    pod_uids(tenant).await
}

async fn pod_uids(tenant: &RawClient) -> Result<Vec<Value>> {
    let mut uids = Vec::new();
    for name in ["healthy-0", "healthy-0-1", "healthy-1", "healthy-1-1"] {
        uids.push(tenant.get(PODS, name).await?["metadata"]["uid"].take());
    }
    Ok(uids)
}

/// Creates pods with the labels, annotations and owner of a real leader and a real worker.
async fn forge_pods(tenant: &RawClient) -> Result<()> {
    for (original, name) in [("healthy-0", "forged-0"), ("healthy-0-1", "healthy-0-9")] {
        let metadata = &tenant.get(PODS, original).await?["metadata"];
        let pod = json!({
            "metadata": {
                "name": name, "labels": metadata["labels"], "annotations": metadata["annotations"],
                "ownerReferences": metadata["ownerReferences"],
            },
            "spec": {
                "hostname": name, "subdomain": name,
                "containers": [{"name": "c", "image": "i"}],
            },
        });
        tenant.create(PODS, pod).await?;
    }
    // The StatefulSet deletes its surplus pod, which must not count as a failure of the group.
    wait_for("the forged worker is deleted", async || {
        Ok(tenant.get(PODS, "healthy-0-9").await.is_err())
    })
    .await
}

async fn check_forgeries_are_ignored(tenant: &RawClient, original_uids: &[Value]) -> Result<()> {
    for path in [STATEFUL_SETS, SERVICES] {
        ensure!(
            tenant.get(path, "forged-0").await.is_err(),
            "{path}/forged-0 was created"
        );
    }
    ensure!(
        pod_uids(tenant).await? == original_uids,
        "a healthy group was recreated"
    );
    let status = &tenant.get(LWS, "healthy").await?["status"];
    ensure!(status["readyReplicas"] == 2, "{status}");
    Ok(())
}

/// Stores a time that the API server accepts and that kube's metadata type cannot decode.
async fn store_extreme_timestamps(tenant: &RawClient) -> Result<()> {
    const TIME: &str = "9999-12-31T00:00:00Z";
    let metadata = json!({
        "name": "late", "labels": {label::NAME: "healthy"}, "annotations": {"a": "b"},
    });
    let service = json!({"metadata": metadata, "spec": {"clusterIP": "None"}});
    let lws = LwsBuilder::new("future", 0, 1).metadata(json!({"annotations": {"a": "b"}}));
    for (path, name, object) in [(SERVICES, "late", service), (LWS, "future", lws.json())] {
        let created = tenant.create(path, object).await?;
        let patch = json!({"metadata": {"managedFields": [{
            "manager": "tenant", "operation": "Update", "apiVersion": created["apiVersion"],
            "time": TIME, "fieldsType": "FieldsV1",
            "fieldsV1": {"f:metadata": {"f:annotations": {"f:a": {}}}},
        }]}});
        let stored = tenant.patch(path, name, &patch).await?;
        ensure!(stored.to_string().contains(TIME), "{stored}");
    }
    tenant
        .patch(LWS, "future", &json!({"spec": {"replicas": 1}}))
        .await?;
    wait_for("the LeaderWorkerSet is still reconciled", async || {
        Ok(tenant.get(LWS, "future").await?["status"]["readyReplicas"] == 1)
    })
    .await
}

/// Requests 500 million groups with a few kilobytes of manifests.
async fn request_huge_sets(ctx: &TestContext, tenant: &RawClient) -> Result<()> {
    // Kubernetes' own StatefulSet controller allocates memory for every requested replica.
    let limits = json!({"count/statefulsets.apps": "0", "count/deployments.apps": "0"});
    create_quota(ctx, "workloads", limits).await?;
    let spec = &tenant.get(STATEFUL_SETS, "healthy").await?["spec"];
    wait_for("the quota is enforced", async || {
        let probe = json!({"metadata": {"name": "probe"}, "spec": spec});
        Ok(tenant
            .denial(STATEFUL_SETS, probe)
            .await
            .contains("exceeded quota"))
    })
    .await?;

    let mut ds = DsBuilder::new("roles", &[]).spec(json!({"slices": 50}));
    for role in 0..10 {
        ds = ds.role(
            &format!("r{role}"),
            json!({"subRoles": [{"name": "s", "replicas": MILLION / 500}]}),
        );
    }
    let hash = LwsBuilder::new("hash", MILLION, 1).identity("Hash");
    for (path, name, object) in [
        (
            LWS,
            "ordinal",
            LwsBuilder::new("ordinal", MILLION, 1).json(),
        ),
        (LWS, "hash", hash.json()),
        (DS, "roles", ds.into()),
    ] {
        tenant.create(path, object).await?;
        tenant
            .wait_for_condition(path, name, "ReplicaFailure", "exceeded quota")
            .await?;
    }
    Ok(())
}

/// Submits dry runs of pods that are expensive to parse or whose patch would be huge.
async fn submit_huge_pods(tenant: &RawClient) -> Result<()> {
    let port = |length| json!([{"name": env::TPU_PROCESS_PORT, "value": "9".repeat(length)}]);
    let many = (0..100_000).map(|index| json!({"name": format!("V{index}")}));
    for (size, variables) in [
        ("20000", port(4_000)),
        ("20000", port(100_000)),
        ("2", many.collect()),
    ] {
        let pod = json!({
            "metadata": {
                "name": "huge-0",
                "labels": {label::NAME: "huge", label::WORKER_INDEX: "0"},
                "annotations": {annotation::SIZE: size},
            },
            "spec": {"subdomain": "huge", "containers": [{
                "name": "c", "image": "i", "env": variables,
                "resources": {"limits": {TPU_RESOURCE: "4"}},
            }]},
        });
        let denial = tenant.denial(PODS, pod).await;
        ensure!(
            denial.contains("denied the request") && denial.contains("too large"),
            "unclear denial: {denial:.500}"
        );
    }
    Ok(())
}

/// Opens 1,023 idle connections and 100 with an unfinished body, without credentials.
async fn occupy_webhook_port(ctx: &TestContext) -> Result<impl Sized> {
    const BODY_BYTES: usize = 6 << 20;
    // The usual soft limit of 1,024 file descriptors is too low for this process.
    let limit = [
        format!("--pid={}", std::process::id()),
        "--nofile=4096:".to_owned(),
    ];
    ensure!(Command::new("prlimit").args(limit).status()?.success());

    let port = ctx.env().installation().webhook_port();
    let unfinished = format!(
        "POST /mutate--v1-pod HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
         content-length: {BODY_BYTES}\r\n\r\n{}",
        " ".repeat(BODY_BYTES - 1)
    );
    let payloads = std::iter::repeat_n("", 1_023).chain(std::iter::repeat_n(&*unfinished, 100));
    let connections = stream::iter(payloads).map(async |payload| {
        let mut connection = connect_insecure(port).await?;
        // The server may close the connection or stop reading from it.
        let write = connection.write_all(payload.as_bytes());
        let _ = tokio::time::timeout(Duration::from_secs(5), write).await;
        anyhow::Ok(connection)
    });
    connections
        .buffer_unordered(25)
        .try_collect::<Vec<_>>()
        .await
}

async fn check_plugin(ctx: &TestContext) -> Result<()> {
    for (arguments, expected) in [
        (&["status", "-A"][..], "future"),
        (&["status", "ordinal", "-n", "tenant"], "1000000"),
    ] {
        let output = tokio::process::Command::new(build_plugin()?)
            .args(arguments)
            .env("KUBECONFIG", ctx.env().target().kubeconfig())
            .output()
            .await?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        ensure!(stdout.lines().count() < 1_000);
        ensure!(stdout.contains(expected), "{arguments:?}: {output:?}");
    }
    Ok(())
}
