//! Guards against KWOK behavior that other tests would mistake for a controller bug.

use anyhow::Result;
use lws_e2e::on_shared_cluster;
use serde_json::json;

#[tokio::test]
async fn kwok_can_delete_only_terminating_pods() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "new"},
            "spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]},
        });
        ctx.create(pod).await?;
        let as_kwok = "delete pod new --as=kwok --as-group=system:masters";
        let denial = format!("{:#}", ctx.kubectl_line(as_kwok).await.unwrap_err());
        assert!(denial.contains("the pod is not terminating"), "{denial}");
        ctx.kubectl(&["delete", "pod", "new"]).await?;
        Ok(())
    })
    .await
}
