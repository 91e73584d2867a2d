//! `kubectl lws rollout restart` of a set whose manifest is written again afterwards.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Result, ensure};
use lws_api::names::annotation::RESTARTED_AT;
use lws_e2e::fixtures::overrides::{KINDS, NAME, group_spec};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Object, TestContext, on_shared_cluster};
use serde_json::{Value, json};

use super::overrides::Writer;

const BAD_IMAGE: &str = "bad:1";

/// Builds the good manifest, and a bad one that has no leader template and never becomes ready.
fn manifests(kind: Kind) -> [Value; 2] {
    let lws = LwsBuilder::new(NAME, 1, 2).surge_one_at_a_time();
    let good = lws.clone().default_leader_template().json();
    let bad = lws.image(BAD_IMAGE).manual_readiness().json();
    [good, bad].map(|lws| {
        let mut set = as_set(kind, lws);
        set["spec"]["revisionHistoryLimit"] = json!(5);
        set
    })
}

/// Returns the LeaderWorkerSet, or a DisaggregatedSet whose only role has its spec.
fn as_set(kind: Kind, lws: Value) -> Value {
    if kind == Kind::Lws {
        return lws;
    }
    let role = json!({"spec": lws["spec"]});
    Value::from(DsBuilder::new(NAME, &[("a", 1)]).each_role(role))
}

fn templates(set: &Object) -> Value {
    group_spec(set)["leaderWorkerTemplate"].clone()
}

/// Waits until the set has rolled out its `generation`, and returns the UIDs of its pods.
async fn rolled_out(ctx: &TestContext, kind: Kind, generation: i64) -> Result<Vec<String>> {
    ctx.wait_for("the rollout is complete", |state| {
        let is_current = state
            .find(kind, NAME)
            .is_some_and(|set| set.int_at("/metadata/generation") >= generation);
        let is_available = match kind {
            Kind::Lws => state.is_available(NAME),
            _ => state.is_ds_available(NAME),
        };
        is_current && is_available && state.all(Kind::Pod).count() == 2
    })
    .await?;
    ctx.sync_watches().await?;
    let state = ctx.state();
    Ok(state.all(Kind::Pod).map(|pod| pod.uid().into()).collect())
}

/// Runs a subcommand of `kubectl lws rollout`, and returns the set as it is stored.
async fn rollout(ctx: &TestContext, kind: Kind, arguments: &[&str]) -> Result<Object> {
    let output = ctx.plugin(&[&["rollout"], arguments].concat()).await?;
    ensure!(output.success, "{output:?}");
    Ok(serde_json::to_value(ctx.api(kind).get(NAME).await?)?.into())
}

#[tokio::test]
async fn restart_outlasts_the_manifest_until_it_is_undone() -> Result<()> {
    let clients = [
        Writer::ClientSideApply,
        Writer::ServerSideApply,
        Writer::Replace,
    ];
    let cases = KINDS.map(|kind| clients.map(|client| (kind, client)));
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, cases.into_iter().flatten(), restart_happens_once)
            .await
    })
    .await
}

async fn restart_happens_once(ctx: &TestContext, (kind, client): (Kind, Writer)) -> Result<()> {
    let [good, bad] = manifests(kind);
    let generation = |set: &Object| set.int_at("/metadata/generation");
    let original = client.write(ctx, kind, good.clone()).await?;
    let original_pods = rolled_out(ctx, kind, generation(&original)).await?;

    let restarted = rollout(ctx, kind, &["restart", NAME]).await?;
    rolled_out(ctx, kind, generation(&restarted)).await?;
    ctx.wait_for_steady_state().await?;
    let pods = rolled_out(ctx, kind, generation(&restarted)).await?;
    ensure!(pods.iter().all(|uid| !original_pods.contains(uid)));

    let unchanged = client.write(ctx, kind, good.clone()).await?;
    ensure!(
        unchanged.at("/spec") == restarted.at("/spec"),
        "{unchanged:?}"
    );

    let changed = client.write(ctx, kind, bad).await?;
    ensure!(
        templates(&changed)["leaderTemplate"].is_null(),
        "{changed:?}"
    );
    ctx.wait_for("a pod has the bad image", |state| {
        state.all(Kind::Pod).any(|pod| pod.image() == BAD_IMAGE)
    })
    .await?;
    let reverted = client.write(ctx, kind, good.clone()).await?;
    ensure!(
        templates(&reverted) == templates(&restarted),
        "{reverted:?}"
    );
    ensure!(rolled_out(ctx, kind, generation(&reverted)).await? == pods);

    let undo = ["undo", NAME, "--to-revision=1", "--field-manager=mine"];
    let undone = rollout(ctx, kind, &undo).await?;
    ensure!(templates(&undone) == templates(&original), "{undone:?}");

    // The annotation of the undo is still on the set, and must not exempt a later update.
    let restarted = rollout(ctx, kind, &["restart", NAME]).await?;
    let unchanged = client.write(ctx, kind, good).await?;
    ensure!(
        templates(&unchanged) == templates(&restarted),
        "{unchanged:?}"
    );
    Ok(())
}

#[tokio::test]
async fn rollback_of_a_checksum_with_its_own_restart_time_keeps_the_old_groups() -> Result<()> {
    let cases = [
        (Kind::Lws, "Ordinal"),
        (Kind::Lws, "Hash"),
        (Kind::DisaggregatedSet, "Ordinal"),
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(3, cases, roll_back_a_checksum).await).await
}

async fn roll_back_a_checksum(ctx: &TestContext, (kind, identity): (Kind, &str)) -> Result<()> {
    const CHECKSUM: &str = "checksum/config";
    let release = |checksum: &str, time: &str| {
        let annotations = json!({CHECKSUM: checksum, RESTARTED_AT: time});
        LwsBuilder::new(NAME, 1, 2)
            .identity(identity)
            .surge_one_at_a_time()
            .pod(json!({"metadata": {"annotations": annotations}}))
    };
    let write = async |lws: LwsBuilder| {
        let set = Writer::ClientSideApply
            .write(ctx, kind, as_set(kind, lws.json()))
            .await?;
        anyhow::Ok(set.int_at("/metadata/generation"))
    };
    let good = release("good", "2026-01-01T11:00:00Z");
    let pods = rolled_out(ctx, kind, write(good.clone()).await?).await?;

    // The pods of this release differ only in annotations, and never become ready.
    write(release("bad", "2026-01-01T12:00:00Z").manual_readiness()).await?;
    ctx.wait_for("a pod has the bad checksum", |state| {
        state
            .all(Kind::Pod)
            .any(|pod| pod.annotation(CHECKSUM) == Some("bad"))
    })
    .await?;
    let generation = write(good).await?;
    rolled_out(ctx, kind, generation).await?;
    ctx.wait_for_steady_state().await?;
    ensure!(rolled_out(ctx, kind, generation).await? == pods);
    Ok(())
}
