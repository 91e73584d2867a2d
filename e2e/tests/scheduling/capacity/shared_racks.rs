//! The recipe for shared racks in `docs/tasks/gangs.md`, with the real scheduler.
//!
//! `group_with_a_pod_affinity_restarts_in_a_rack_that_fits` checks the same affinity in a rack that
//! is too small. Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use lws_e2e::fixtures::capacity::reclaims::wait_for_serving;
use lws_e2e::fixtures::examples::{SHARED_RACK, manifest};
use lws_e2e::{TestContext, on_shared_cluster};
use serde_json::{Value, json};

const GUIDE: &str = include_str!("../../../../docs/tasks/gangs.md");

#[test]
fn guide_shows_the_affinity_of_the_example() -> Result<()> {
    let mut blocks = GUIDE
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml"));
    let block = blocks.find(|block| block.contains("podAffinity"));
    let documented: Value = serde_saphyr::from_str(block.context("no pod affinity in the guide")?)?;
    let example = manifest(SHARED_RACK);
    let pod = &example["spec"]["leaderWorkerTemplate"]["workerTemplate"];
    let affinity = &documented["workerTemplate"]["spec"]["affinity"];
    assert_eq!(*affinity, pod["spec"]["affinity"]);
    Ok(())
}

#[tokio::test]
async fn example_keeps_each_group_in_one_rack_and_lets_groups_share_racks() -> Result<()> {
    let cases = ["Ordinal", "Hash"];
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(2, cases, three_groups_use_two_racks)
            .await
    })
    .await
}

/// Three groups can serve in two racks only if two groups share a rack. Each rack fits all groups,
/// so the result does not depend on the racks that the scheduler picks.
async fn three_groups_use_two_racks(ctx: &TestContext, identity: &str) -> Result<()> {
    let mut rack_of_node = BTreeMap::new();
    for rack in ["a", "b"] {
        let nodes = ctx.add_gpu_nodes(rack, 5, 2).await?;
        let names = nodes.join(" ");
        ctx.kubectl_line(&format!("label nodes {names} example.com/rack={rack}"))
            .await?;
        rack_of_node.extend(nodes.into_iter().map(|node| (node, rack)));
    }
    let mut set = manifest(SHARED_RACK);
    set["spec"]["groupIdentity"] = json!(identity);
    // A group needs 3 GPUs, so it spans several nodes.
    let pod = &mut set["spec"]["leaderWorkerTemplate"]["workerTemplate"];
    json_patch::merge(pod, &ctx.gpu_pod(1));
    ctx.create(set).await?;
    wait_for_serving(ctx, 3).await?;

    let state = ctx.state();
    for pods in state.serving_groups() {
        let nodes = pods.iter().map(|pod| pod.str_at("/spec/nodeName"));
        let racks = BTreeSet::from_iter(nodes.map(|node| rack_of_node[node]));
        ensure!(racks.len() == 1, "{} spans {racks:?}", pods[0].name());
    }
    Ok(())
}
