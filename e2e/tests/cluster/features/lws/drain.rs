//! `kubectl drain` with the PodDisruptionBudget that the documentation recommends.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result};
use lws_e2e::{LwsBuilder, RESERVED_TAINT, on_shared_cluster};
use serde_json::{Value, json};

const GUIDE: &str = include_str!("../../../../../docs/tasks/drains.md");
const GROUPS: i64 = 4;

fn documented_budget() -> Result<Value> {
    let mut blocks = GUIDE
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml"));
    let budget = blocks.find(|block| block.contains("kind: PodDisruptionBudget"));
    Ok(serde_saphyr::from_str(
        budget.context("no PodDisruptionBudget in the guide")?,
    )?)
}

#[tokio::test]
async fn draining_a_node_of_workers_disrupts_one_group_at_a_time() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let [drained, free_node] =
            ["drained", "free"].map(|name| format!("{name}-{}", ctx.namespace()));
        let pool = json!({"type": "kwok", "pool": ctx.namespace()});
        let tolerations = json!([{"key": RESERVED_TAINT, "operator": "Exists"}]);
        let set = LwsBuilder::new("llm", GROUPS, 2)
            .default_leader_template()
            .pod(json!({"spec": {"nodeSelector": pool, "tolerations": tolerations}}));
        ctx.add_node(&drained, pool.clone()).await?;
        ctx.create(set).await?;
        ctx.create(documented_budget()?).await?;
        ctx.wait_for_available("llm").await?;
        ctx.add_node(&free_node, pool).await?;
        ctx.wait_for_steady_state().await?;

        let since = ctx.history_position();
        // Pods of other tests may tolerate this node.
        let selector = "--pod-selector=leaderworkerset.sigs.k8s.io/name=llm";
        ctx.kubectl(&["drain", &drained, selector, "--timeout=90s"])
            .await?;
        ctx.wait_for("all workers run on the free node", |state| {
            let moved = state
                .pods_of("llm")
                .filter(|pod| pod.str_at("/spec/nodeName") == free_node);
            moved.filter(|pod| pod.is_ready()).count() == 4
        })
        .await?;
        assert_eq!(ctx.state().min_ready_groups("llm", since), 3);
        Ok(())
    })
    .await
}
