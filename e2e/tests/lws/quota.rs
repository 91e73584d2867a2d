//! Reporting of children that a ResourceQuota rejects.
//!
//! The manager learns of rejected pods from the StatefulSet controller's events. On the shared
//! cluster, those queue behind the events of other tests.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use futures::future::try_join_all;
use lws_e2e::{LwsBuilder, on_own_cluster};
use serde_json::json;

#[tokio::test]
async fn exceeded_quota_is_a_replica_failure() -> Result<()> {
    let cases = [
        ("Ordinal", "Shared", "--hard=pods=3"),
        ("Hash", "Shared", "--hard=pods=1"),
        ("Ordinal", "UniquePerReplica", "--hard=services=1"),
        ("Ordinal", "Shared", "--hard=count/statefulsets.apps=2"),
    ];
    on_own_cluster("quota", async |cluster| {
        let runs = cases.map(|(identity, subdomain, limit)| {
            cluster.in_new_namespace(async move |ctx| {
                ctx.kubectl(&["create", "quota", "small", limit]).await?;
                let is_counted = "--for=jsonpath={.status.used}";
                ctx.kubectl(&["wait", "quota/small", is_counted, "--timeout=90s"])
                    .await?;
                let network = json!({"subdomainPolicy": subdomain});
                let spec = json!({"groupIdentity": identity, "networkConfig": network});
                ctx.create(LwsBuilder::new("demo", 2, 2).spec(spec)).await?;
                ctx.wait_for("the quota is reported", |state| {
                    let failure = state.lws("demo").condition_entry("ReplicaFailure");
                    failure.is_some_and(|failure| failure.to_string().contains("exceeded quota"))
                        && state.lws("demo").is("Reconciling")
                })
                .await?;
                ctx.scale("demo", 0).await?;
                ctx.wait_for("the condition is removed", |state| {
                    state.lws("demo").true_conditions() == ["Available"]
                })
                .await
            })
        });
        try_join_all(runs).await.map(drop)
    })
    .await
}
