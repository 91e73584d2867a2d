//! Namespace deletion. On the shared cluster it would queue behind the cleanup of other tests.

use anyhow::Result;
use lws_e2e::{Kind, Manifest, on_own_cluster};

#[tokio::test]
async fn exhausted_group_does_not_block_namespace_deletion() -> Result<()> {
    on_own_cluster("namespace", async |bench| {
        let budget = serde_json::json!({"maxGroupRestarts": 0});
        bench
            .create(Manifest::new("demo", 2, 2).group(budget))
            .await?;
        bench.until_available("demo").await?;
        bench.delete(Kind::Pod, "demo-0-1").await?;
        bench
            .until("the group is retained", |world| {
                world.set("demo").is("Degraded")
            })
            .await?;
        bench
            .kubectl(&["delete", "namespace", bench.namespace(), "--timeout=60s"])
            .await?;
        Ok(())
    })
    .await
}
