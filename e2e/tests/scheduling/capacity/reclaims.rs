//! lws reclaims the capacity of partially scheduled groups that block each other, with the real
//! scheduler.
//!
//! Each scenario is a function of the [`Shape`]. The main ones also run in `cluster/features`.
//!
//! Every pod needs one GPU, and every node has one. Fixtures and terms are defined in [`lws_e2e`].

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use kube::api::{Api, DynamicObject, ListParams};
use lws_e2e::fixtures::capacity::reclaims::{
    DEADLINE, deleted_leaders, exclusive, group_leaves_a_small_rack, groups_that_fit_serve,
    one_of_two_sets_serves, other_groups_serve_once_nodes_are_added, set, wait_for_serving,
};
use lws_e2e::fixtures::capacity::{wait_for_unschedulable, with_rack_affinity};
use lws_e2e::{Kind, NamespaceState, Shape, TestContext, Verb, on_own_cluster, on_shared_cluster};
use serde_json::json;

async fn nothing_is_reclaimed_with_enough_capacity(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.create(shape.build(set(ctx, "llm", 2, 2))).await?;
    wait_for_serving(ctx, 2).await?;
    ctx.wait_for_idle(DEADLINE * 2).await?;
    let state = ctx.state();
    assert_eq!(deleted_leaders(&state), 0);
    let mut sets = state.versions(Kind::Lws);
    assert!(sets.all(|lws| lws.at("/status/reclaims/groups").is_null()));
    Ok(())
}

async fn retries_back_off_if_no_rack_fits(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 1, 1).await?;
    ctx.add_gpu_nodes("b", 1, 1).await?;
    ctx.create(shape.build(exclusive(set(ctx, "llm", 1, 2))))
        .await?;
    // Returns the stored time at which a round of reclaims ended, and the time of the next reclaim.
    let pause = |state: &NamespaceState, rounds: u32| {
        state.versions(Kind::Lws).find_map(|lws| {
            let reclaims = lws.at("/status/reclaims");
            if reclaims["unsuccessfulRounds"] != rounds {
                return None;
            }
            let time = |value: &serde_json::Value| value.as_str()?.parse::<jiff::Timestamp>().ok();
            Some((
                time(&reclaims["roundEndTime"])?,
                time(&reclaims["groups"][0]["time"])?,
            ))
        })
    };
    for rounds in [1, 2] {
        let description = format!("a reclaim follows {rounds} unsuccessful round(s)");
        ctx.wait_for(&description, |state| pause(state, rounds).is_some())
            .await?;
        let (ungated, reclaimed) = pause(&ctx.state(), rounds).expect("it was observed");
        assert!(reclaimed >= ungated + DEADLINE * 2_u32.pow(rounds));
    }
    Ok(())
}

#[tokio::test]
async fn every_shape_reclaims_only_when_it_helps() -> Result<()> {
    on_shared_cluster(async |ctx| {
        tokio::try_join!(
            ctx.for_every_shape(1, other_groups_serve_once_nodes_are_added),
            ctx.for_every_shape(1, one_of_two_sets_serves),
            ctx.for_every_shape(1, nothing_is_reclaimed_with_enough_capacity),
            ctx.for_every_shape(1, async |ctx, shape| group_leaves_a_small_rack(
                ctx, shape, exclusive
            )
            .await),
            ctx.for_every_shape(1, retries_back_off_if_no_rack_fits),
        )
        .map(drop)
    })
    .await
}

#[tokio::test]
async fn group_with_a_pod_affinity_restarts_in_a_rack_that_fits() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape| {
        group_leaves_a_small_rack(ctx, shape, with_rack_affinity).await
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

/// A scale-down removes the highest indexes, so they should not be the ones that serve.
#[tokio::test]
async fn highest_index_is_reclaimed_first() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // The workers wait for a node label, so that each of the 6 groups gets one node.
        let nodes = ctx.add_gpu_nodes("a", 6, 1).await?.join(" ");
        let lws = set(ctx, "llm", 6, 3)
            .group(json!({"leaderTemplate": ctx.gpu_pod(1)}))
            .pod(json!({"spec": {"nodeSelector": {"workers": "true"}}}));
        ctx.apply(lws.clone().spec(json!({"capacityPolicy": null})))
            .await?;
        wait_for_unschedulable(ctx, 12).await?;
        ctx.wait_for_steady_state().await?;
        // Group 0 becomes the youngest, so that age and index disagree.
        let old = ctx.state().group_uids("llm", 0);
        ctx.delete(Kind::Pod, "llm-0").await?;
        ctx.wait_for_replacement("llm", 0, &old).await?;
        ctx.wait_for_idle(DEADLINE).await?;
        ctx.kubectl_line(&format!("label nodes {nodes} workers=true"))
            .await?;

        let first = ctx.state().group_uids("llm", 0);
        let since = ctx.history_position();
        ctx.apply(lws).await?;
        wait_for_serving(ctx, 2).await?;
        // The scheduler may complete any group with the freed nodes, and that one is skipped.
        let reclaimed: Vec<String> = ctx.state().history()[since..]
            .iter()
            .filter(|it| it.kind == Kind::Pod && it.verb == Verb::Deleted && it.object.is_leader())
            .map(|it| it.object.name().to_owned())
            .collect();
        ensure!(
            reclaimed.iter().rev().is_sorted(),
            "reclaimed: {reclaimed:?}"
        );

        ctx.scale("llm", 2).await?;
        ctx.wait_for_available("llm").await?;
        assert_eq!(ctx.state().group_uids("llm", 0), first);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn as_many_groups_serve_as_fit_in_every_run() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(10, groups_that_fit_serve).await).await
}

#[tokio::test]
async fn as_many_groups_serve_as_fit_although_the_manager_is_killed() -> Result<()> {
    on_own_cluster("reclaims", async |ctx| {
        // Without leader election, a new manager need not wait for the Lease to expire.
        let restart = || {
            ctx.env().kill_manager()?;
            let config = json!({"leaderElection": {"leaderElect": false}});
            ctx.env().start_manager_configured(config)
        };
        let kills = Cell::new(0);
        let kill_during_reclaims = async {
            let sets: Api<DynamicObject> = Api::all_with(ctx.client(), &Kind::Lws.resource());
            while kills.get() < 3 {
                let list = sets.list(&ListParams::default()).await?;
                let mut statuses = list.iter().map(|lws| &lws.data["status"]);
                if statuses.any(|status| status["reclaims"]["groups"].is_array()) {
                    restart()?;
                    kills.set(kills.get() + 1);
                }
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
            // The runs end the test, also if they need fewer reclaims than there are kills.
            std::future::pending::<Result<()>>().await
        };
        tokio::select! {
            result = ctx.for_every_shape(10, groups_that_fit_serve) => result?,
            result = kill_during_reclaims => result?,
        }
        assert!(kills.get() > 0, "no group was reclaimed");
        Ok(())
    })
    .await
}
