//! DisaggregatedSet rollouts stay within `maxSurge` and `maxUnavailable`, with the real scheduler.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::{ds_annotation, ds_label};
use lws_e2e::fixtures::ds_rollout::wait_for_rollout;
use lws_e2e::{DsBuilder, Kind, NamespaceState, RESERVED_TAINT, TestContext, on_shared_cluster};
use lws_testenv::START_AFTER;
use serde_json::json;

const ROLES: [&str; 2] = ["prefill", "decode"];
const IMAGE: &str = "nginx:1.28";

/// Rolls out a new image with the default limits, on a node without capacity for another pod.
///
/// `sizes` has the replicas of each of [`ROLES`], and `min_serving` the expected minimum of its
/// serving groups. A minimum of 0 is downtime, which `kubectl lws preview` must warn about.
async fn roll_on_full_node(
    ctx: &TestContext,
    sizes: [i64; 2],
    min_serving: [i64; 2],
) -> Result<()> {
    let gpu = format!("e2e.lws/gpu-{}-{}", sizes[0], sizes[1]);
    let capacity = json!({&gpu: (sizes[0] + sizes[1]).to_string()});
    let node = format!("{}-node", ctx.namespace());
    ctx.add_node_with(&node, json!({"type": "kwok"}), capacity)
        .await?;
    let set = |image: &str| {
        DsBuilder::new("llm", &[(ROLES[0], sizes[0]), (ROLES[1], sizes[1])]).pods(json!({
            // Without a load, a new group could be ready between two deletions of the same step.
            "metadata": {"annotations": {START_AFTER: "3s"}},
            "spec": {
                "containers": [{"name": "c", "image": image, "resources": {"limits": {&gpu: "1"}}}],
                "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
            },
        }))
    };
    ctx.create_ds_and_wait(set("nginx:1.27")).await?;

    let arguments = ["preview", "-f", "-", "-o", "json"];
    let report = ctx.plugin_json(&arguments, &set(IMAGE).into()).await?;
    let warns = report[0]["forecast"]["rollout"]
        .to_string()
        .contains("\"down\"");

    let since = ctx.history_position();
    ctx.replace_ds_spec(set(IMAGE)).await?;
    // The only group of a role stops after its replacement has lacked capacity for a minute.
    wait_for_rollout(ctx, "llm", 150).await?;

    let state = ctx.state();
    let serving = state.min_serving("llm", since);
    assert_eq!(ROLES.map(|role| serving[role]), min_serving);
    assert_eq!(warns, min_serving == [0, 0], "{report}");
    Ok(())
}

#[tokio::test]
async fn single_prefill_group_on_a_full_node_has_predicted_downtime() -> Result<()> {
    on_shared_cluster(async |ctx| roll_on_full_node(ctx, [1, 2], [0, 0]).await).await
}

#[tokio::test]
async fn single_decode_group_on_a_full_node_has_predicted_downtime() -> Result<()> {
    on_shared_cluster(async |ctx| roll_on_full_node(ctx, [4, 1], [0, 0]).await).await
}

#[tokio::test]
async fn roles_with_several_groups_keep_serving_on_a_full_node() -> Result<()> {
    on_shared_cluster(async |ctx| roll_on_full_node(ctx, [2, 4], [1, 3]).await).await
}

fn surging(roles: [(&str, i64); 2]) -> DsBuilder {
    DsBuilder::new("llm", &roles).surge_one_at_a_time()
}

fn replicas(state: &NamespaceState, role: &str) -> i64 {
    let children = state.children_of_role("llm", role).into_iter();
    children.map(|child| child.int_at("/spec/replicas")).sum()
}

#[tokio::test]
async fn renamed_role_keeps_its_groups_until_a_new_one_is_ready() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(surging([("prefill", 1), ("decode", 6)]))
            .await?;
        ctx.replace_ds_spec(surging([("prefill", 1), ("generate", 6)]).manual_readiness())
            .await?;
        ctx.wait_for("the new role has a pod", |state| {
            state
                .all(Kind::Pod)
                .any(|pod| pod.label(ds_label::ROLE) == Some("generate"))
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(
            ["decode", "generate"].map(|role| replicas(&state, role)),
            [6, 1]
        );
        let annotations = state
            .get(Kind::DisaggregatedSet, "llm")
            .at("/metadata/annotations");
        assert_eq!(
            annotations[ds_annotation::MAX_UNAVAILABLE],
            r#"{"decode":0,"generate":0,"prefill":0}"#
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn second_update_replaces_starting_groups_within_max_surge() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = || surging(ROLES.map(|role| (role, 4)));
        let unready_pods = |state: &NamespaceState, image: &str| -> Vec<String> {
            let pods = state
                .all(Kind::Pod)
                .filter(|pod| pod.image() == image && !pod.is_ready());
            pods.map(|pod| pod.name().to_owned()).collect()
        };
        ctx.create_ds_and_wait(set()).await?;
        let since = ctx.history_position();
        ctx.replace_ds_spec(set().image(IMAGE).manual_readiness())
            .await?;
        // Advance the rollout until two new groups of each role are ready and the third is
        // starting.
        for ordinal in ["-0", "-1", "-2"] {
            let starting = unready_pods(&ctx.state(), IMAGE);
            for pod in starting.iter().filter(|name| !name.ends_with(ordinal)) {
                ctx.make_ready(pod).await?;
            }
            ctx.wait_for("both roles start the next group", |state| {
                unready_pods(state, IMAGE)
                    .iter()
                    .filter(|name| name.ends_with(ordinal))
                    .count()
                    == 2
            })
            .await?;
        }
        ctx.replace_ds_spec(set().image("nginx:1.29").manual_readiness())
            .await?;
        ctx.wait_for("the third revision starts", |state| {
            unready_pods(state, "nginx:1.29").len() == 2
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        for counts in ctx.state().role_counts("llm", since) {
            assert!(
                counts.values().all(|(old, new)| old + new <= 5),
                "{counts:?}"
            );
        }
        Ok(())
    })
    .await
}
