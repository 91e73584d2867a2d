//! The revision history of a DisaggregatedSet, and `kubectl lws rollout undo`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Result, ensure};
use lws_e2e::{DsBuilder, Kind, NamespaceState, Object, TestContext, on_shared_cluster};
use serde_json::json;

fn with_image(image: &str) -> DsBuilder {
    // The API server's JSON encoder escapes `&` and `>`. That must not count as a change of a
    // revision's immutable data.
    let container = json!({"name": "c", "image": image, "args": ["load && serve > log"]});
    DsBuilder::new("llm", &[("prefill", 2), ("decode", 2)])
        .pods(json!({"spec": {"containers": [container]}}))
}

fn revisions(state: &NamespaceState) -> impl Iterator<Item = &Object> {
    let owner = state.find(Kind::DisaggregatedSet, "llm");
    state
        .all(Kind::Revision)
        .filter(move |revision| owner.is_some_and(|ds| revision.is_controlled_by(ds)))
}

/// Waits until the rollout is complete and the ControllerRevisions have these numbers and images.
async fn wait_for_history(ctx: &TestContext, expected: &[(i64, &str)]) -> Result<()> {
    let image =
        "/data/spec/roles/0/spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";
    ctx.wait_for(&format!("the history is {expected:?}"), |state| {
        let mut actual: Vec<_> = revisions(state)
            .map(|revision| (revision.int_at("/revision"), revision.str_at(image)))
            .collect();
        actual.sort_unstable();
        actual == expected && state.is_ds_available("llm")
    })
    .await
}

async fn undo(ctx: &TestContext, revision: &str) -> Result<()> {
    let arguments = ["rollout", "undo", "dset/llm", "--to-revision", revision];
    let output = ctx.plugin(&arguments).await?;
    ensure!(output.success, "{output:?}");
    Ok(())
}

#[tokio::test]
async fn history_is_pruned_and_survives_an_orphaning_deletion() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let limited = |image| with_image(image).spec(json!({"revisionHistoryLimit": 1}));
        ctx.create(limited("v1")).await?;
        wait_for_history(ctx, &[(1, "v1")]).await?;
        ctx.replace_ds_spec(limited("v2")).await?;
        wait_for_history(ctx, &[(1, "v1"), (2, "v2")]).await?;

        ctx.wait_for_garbage_collector().await?;
        ctx.kubectl(&["delete", "disaggregatedset", "llm", "--cascade=orphan"])
            .await?;
        ctx.create(limited("v3")).await?;
        wait_for_history(ctx, &[(2, "v2"), (3, "v3")]).await?;
        // The status, which says which rollouts have finished, was deleted with the set.
        undo(ctx, "2").await?;
        wait_for_history(ctx, &[(3, "v3"), (4, "v2")]).await
    })
    .await
}

#[tokio::test]
async fn undo_keeps_the_groups_of_a_revision_rebuilt_from_its_children() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let surging = |image| with_image(image).surge_one_at_a_time();
        ctx.create(surging("v1")).await?;
        wait_for_history(ctx, &[(1, "v1")]).await?;
        let pods = ctx.state().ds_pod_uids("llm");
        let first = revisions(&ctx.state())
            .next()
            .expect("a revision")
            .name()
            .to_owned();

        let deadline = json!({"spec": {"progressDeadlineSeconds": 2}});
        ctx.replace_ds_spec(surging("v2").manual_readiness().role("decode", deadline))
            .await?;
        ctx.wait_for("the role exceeds its progress deadline", |state| {
            state.get(Kind::DisaggregatedSet, "llm").is("Stalled")
        })
        .await?;
        // Without the ControllerRevision, the old spec must be rebuilt from the old children.
        ctx.delete(Kind::Revision, &first).await?;
        undo(ctx, "0").await?;
        ctx.wait_for("only the original pods remain", |state| {
            state.is_ds_available("llm")
                && state.ds_pod_uids("llm") == pods
                && revisions(state).count() == 1
        })
        .await
    })
    .await
}
