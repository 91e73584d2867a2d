//! What fake nodes must not do: it would look like a fault of the controller.

use anyhow::Result;
use lws_e2e::on_shared_cluster;
use serde_json::json;

#[tokio::test]
async fn kwok_cannot_delete_a_pod_that_nobody_deleted() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "new"},
            "spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]},
        });
        ctx.create(pod).await?;
        let late = [
            "delete",
            "pod",
            "new",
            "--as=kwok",
            "--as-group=system:masters",
        ];
        let refusal = format!("{:#}", ctx.kubectl(&late).await.expect_err("refused"));
        assert!(refusal.contains("the pod is not terminating"), "{refusal}");
        ctx.kubectl(&["delete", "pod", "new"]).await?;
        Ok(())
    })
    .await
}
