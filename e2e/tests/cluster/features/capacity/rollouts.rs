//! Rollouts finish with exactly the capacity that the set already uses, without `capacityPolicy`.
//!
//! `scheduling/capacity` has the slower cases. Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_e2e::fixtures::capacity::rollouts::{BROKEN, Full, Rollout, all_finish, pods};
use lws_e2e::fixtures::capacity::{NEW, wait_for_only};
use lws_e2e::{Kind, TestContext, on_shared_cluster};

#[tokio::test]
async fn rollout_finishes_without_free_capacity() -> Result<()> {
    all_finish(vec![
        Rollout::new(Full::PodQuota, "Ordinal", &[(2, 3, 1)], (1, 1)),
        Rollout::new(Full::PodQuota, "Hash", &[(2, 3, 1)], (1, 1)),
        Rollout::new(Full::Nodes, "Hash", &[(3, 2, 1), (2, 3, 1)], (1, 1)),
        Rollout::new(Full::PodQuota, "Ordinal", &[(1, 2, 1)], (0, 1)).resized(&[(2, 1, 1)]),
    ])
    .await
}

async fn fix_rolls_out(ctx: &TestContext, rollout: Rollout) -> Result<()> {
    let (roles, count) = (rollout.from, pods(rollout.from, 0));
    ctx.add_gpu_nodes("a", 1, u32::try_from(count)?).await?;
    ctx.apply(rollout.manifest(ctx, roles, BROKEN)).await?;
    ctx.wait_for("the broken groups fill the node", |state| {
        state
            .all(Kind::Pod)
            .filter(|pod| pod.is("PodScheduled"))
            .count()
            == count
    })
    .await?;

    ctx.apply(rollout.manifest(ctx, roles, NEW)).await?;
    // The groups of a LeaderWorkerSet might still be loading, so it waits for the user. A
    // DisaggregatedSet retires a revision that was replaced before it served, as upstream does.
    if roles.len() == 1 {
        ctx.wait_for("the status names the remedy", |state| {
            state
                .all(Kind::Lws)
                .filter_map(|lws| lws.condition_entry("Progressing"))
                .any(|it| it["message"].to_string().contains("maxUnavailable"))
        })
        .await?;
        let remedy = Rollout {
            surge: 0,
            unavailable: 1,
            ..rollout
        };
        ctx.apply(remedy.manifest(ctx, roles, NEW)).await?;
    }
    wait_for_only(ctx, NEW, count).await
}

#[tokio::test]
async fn fix_rolls_out_on_full_nodes_or_the_status_names_the_remedy() -> Result<()> {
    let rollouts = vec![
        Rollout::new(Full::Nodes, "Ordinal", &[(2, 2, 1)], (1, 0)),
        Rollout::new(Full::Nodes, "Hash", &[(2, 2, 1)], (1, 0)),
        Rollout::new(Full::Nodes, "Ordinal", &[(2, 2, 1); 2], (1, 0)),
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(3, rollouts, fix_rolls_out).await).await
}
