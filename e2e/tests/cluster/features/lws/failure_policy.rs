//! `spec.failurePolicy` and `status.recentFailures`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, EvictParams};
use lws_api::names::annotation;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, NamespaceState, TestContext, on_shared_cluster};
use serde_json::{Value, json};

fn with_policy(name: &str, policy: Value) -> LwsBuilder {
    LwsBuilder::new(name, 1, 3).spec(json!({"failurePolicy": policy}))
}

fn worker(ctx: &TestContext, lws: &str) -> String {
    let state = ctx.state();
    let worker = state.pods_of(lws).find(|pod| !pod.is_leader());
    worker.expect("a worker").name().to_owned()
}

/// Returns the reasons in `status.recentFailures`, newest first.
fn reasons<'a>(state: &'a NamespaceState, lws: &str) -> Vec<&'a str> {
    let failures = state.lws(lws).at("/status/recentFailures");
    let entries = failures.as_array().into_iter().flatten();
    entries
        .filter_map(|entry| entry["reason"].as_str())
        .collect()
}

/// Fails a worker of the only group. Returns the grace period of each pod's first deletion.
async fn recreate(
    ctx: &TestContext,
    lws: &str,
    fail: impl AsyncFnOnce(&str) -> Result<()>,
) -> Result<Vec<i64>> {
    let old: Vec<_> = ctx.state().pod_uids(lws).into_values().collect();
    fail(&worker(ctx, lws)).await?;
    ctx.wait_for("the group is replaced and its failure is listed", |state| {
        let new = state
            .pods_of(lws)
            .filter(|pod| old.iter().all(|uid| uid != pod.uid()));
        new.filter(|pod| pod.is_ready()).count() == old.len() && !reasons(state, lws).is_empty()
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    let state = ctx.state();
    let first_deletions = old.iter().filter_map(|uid| {
        let mut versions = state.history().iter().map(|change| &change.object);
        versions.find(|pod| pod.uid() == uid && pod.is_terminating())
    });
    Ok(first_deletions
        .map(|pod| pod.int_at("/metadata/deletionGracePeriodSeconds"))
        .collect())
}

#[tokio::test]
async fn crash_shortens_the_grace_period_and_eviction_is_not_counted_as_a_restart() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for (name, identity) in [("ordinal", "Ordinal"), ("hash", "Hash")] {
            let policy = json!({"crashGracePeriodSeconds": 2, "rules": [{
                "action": "RecreateGroupAndIgnoreMaxRestarts",
                "onPodConditions": [{"type": "DisruptionTarget"}],
            }]});
            let lws = with_policy(name, policy)
                .identity(identity)
                .group(json!({"maxGroupRestarts": 1}));
            ctx.create_and_wait(lws).await?;
            let crash = async |pod: &str| ctx.restart_container(pod, "c").await;
            assert_eq!(recreate(ctx, name, crash).await?, [2; 3]);
            let evict = async |pod: &str| {
                let pods = Api::<Pod>::namespaced(ctx.client(), ctx.namespace());
                pods.evict(pod, &EvictParams::default()).await?;
                Ok(())
            };
            // All three pods get the default grace period of Kubernetes.
            assert_eq!(recreate(ctx, name, evict).await?, [30; 3]);
            assert_eq!(
                reasons(&ctx.state(), name),
                ["EvictionByEvictionAPI", "OOMKilled"]
            );
            let status = ctx.plugin(&["status", name]).await?;
            assert!(status.mentions("exited with code 137"), "{status:?}");
        }
        let state = ctx.state();
        let mut versions = state.history().iter().map(|change| &change.object);
        assert!(
            versions
                .any(|sts| sts.int_at("/spec/template/spec/terminationGracePeriodSeconds") == 2)
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn missed_deadline_shortens_the_grace_period() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for (name, identity) in [("ordinal", "Ordinal"), ("hash", "Hash")] {
            let lws = with_policy(name, json!({"unreadyDeadlineSeconds": 1}));
            ctx.create_and_wait(lws.identity(identity)).await?;
            ctx.wait_for_steady_state().await?;
            let hang = async |pod: &str| ctx.hang(pod).await;
            assert_eq!(recreate(ctx, name, hang).await?, [2; 3]);
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn ignored_sidecar_replaces_no_pod_even_after_its_rule_is_removed() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let policy = json!({"rules": [{"action": "Ignore", "containerNames": ["log"]}]});
        let containers = ["c", "log"].map(|name| json!({"name": name, "image": "nginx:1.27"}));
        let lws = with_policy("demo", policy).pod(json!({"spec": {"containers": containers}}));
        ctx.create_and_wait(lws).await?;
        let before = ctx.state().pod_uids("demo");
        for count in 1..=5 {
            ctx.restart_container("demo-0-1", "log").await?;
            ctx.wait_for("the restart is ignored", |state| {
                let record = state
                    .pod("demo-0-1")
                    .annotation(annotation::IGNORED_RESTARTS);
                record.is_some_and(|record| record.ends_with(&format!("log={count}")))
            })
            .await?;
        }
        let rule =
            json!({"action": "FailGroup", "onExitCodes": {"operator": "In", "values": [137]}});
        ctx.patch_spec("demo", json!({"failurePolicy": {"rules": [rule]}}))
            .await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(ctx.state().pod_uids("demo"), before);
        assert!(ctx.state().is_available("demo"));

        ctx.restart_container("demo-0-1", "log").await?;
        ctx.wait_for_condition("demo", "Degraded").await
    })
    .await
}

#[tokio::test]
async fn startup_deadline_recreates_an_unready_group_but_not_an_unschedulable_one() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // The pods of `hung` are scheduled but never become ready. The workers of `pending` match
        // no node.
        let lws = |name| with_policy(name, json!({"startupDeadlineSeconds": 2})).manual_readiness();
        let leader = lws("pending").json()["spec"]["leaderWorkerTemplate"]["workerTemplate"].take();
        let pending = lws("pending")
            .group(json!({"leaderTemplate": leader}))
            .pod(json!({"spec": {"nodeSelector": {"pool": "none"}}}));
        ctx.create(pending).await?;
        ctx.create(lws("hung").group(json!({"maxGroupRestarts": 1})))
            .await?;
        ctx.wait_for("a second timeout exceeds maxGroupRestarts", |state| {
            state.has(Kind::Lws, "hung")
                && state.lws("hung").is("Degraded")
                && reasons(state, "hung") == ["StartupDeadlineExceeded"; 2]
        })
        .await?;
        let leaders =
            ["hung-0", "pending-0"].map(|pod| ctx.state().observed_uids(Kind::Pod, pod).len());
        assert_eq!(leaders, [2, 1]);

        let table = ctx
            .kubectl(&["get", "lws", "hung", "-owide", "--no-headers"])
            .await?;
        let row: Vec<_> = table.split_whitespace().collect();
        assert_eq!(row[..3], ["hung", "0", "1"]);
        assert_eq!(
            row[6..],
            ["0", "3", "Ordinal", "nginx:1.27", "StartupDeadlineExceeded"]
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn policy_of_a_role_is_changed_without_a_rollout() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let ds = |policy: &Value| {
            let spec = json!({"failurePolicy": policy, "leaderWorkerTemplate": {"size": 2}});
            DsBuilder::new("llm", &[("prefill", 2), ("decode", 1)])
                .role("decode", json!({"spec": spec}))
        };
        ctx.create_ds_and_wait(ds(&json!({"crashGracePeriodSeconds": 2})))
            .await?;
        let table = ctx.kubectl(&["get", "dset", "--no-headers"]).await?;
        let row: Vec<_> = table.split_whitespace().take(6).collect();
        assert_eq!(
            row,
            ["llm", "1", "1", "0", "True", "prefill=2/2,decode=1/1"]
        );

        let before = ctx.state().ds_pod_uids("llm");
        let child = ctx.state().children_of_role("llm", "decode")[0]
            .name()
            .to_owned();
        let policy = json!({"unreadyDeadlineSeconds": 2});
        ctx.replace_ds_spec(ds(&policy)).await?;
        ctx.wait_for("the running group has the new policy", |state| {
            let mut pods = state.pods_of(&child);
            state.lws(&child)["spec"]["failurePolicy"] == policy
                && pods.any(|pod| pod.annotation(annotation::GROUP_WAS_READY).is_some())
        })
        .await?;
        assert_eq!(ctx.state().ds_pod_uids("llm"), before);

        recreate(ctx, &child, async |pod| {
            ctx.annotate(Kind::Pod, pod, json!({lws_testenv::MANUAL_STATUS: "true"}))
                .await?;
            ctx.make_unready(pod).await
        })
        .await?;
        assert_eq!(reasons(&ctx.state(), &child), ["UnreadyDeadlineExceeded"]);
        Ok(())
    })
    .await
}
