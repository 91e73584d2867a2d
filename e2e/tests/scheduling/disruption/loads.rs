//! Tests that lws ends no load to free capacity, and frees none that would not complete a group.
//!
//! Fixtures and terms are defined in [`lws_e2e::fixtures::model`].

use std::time::Duration;

use anyhow::{Context, Result};
use lws_e2e::fixtures::capacity::{NEW, bound_pods, is_new};
use lws_e2e::fixtures::model::{BOTH, Fault, Model, play};
use lws_e2e::fixtures::starts::Start;
use lws_e2e::{Kind, NamespaceState, Object};
use serde_json::json;
use tokio::time::sleep;

/// The seconds that a drain waits for a replacement, and that a pod loads.
const SHORT_WAIT: u64 = 15;
const LONG_LOAD: u64 = 40;
/// A group size that no pool of these tests can hold.
const OVERSIZED: i64 = 5;

fn load_slowly(model: &mut Model<'_>, has_policies: bool) {
    model.load = LONG_LOAD;
    model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(SHORT_WAIT);
    if !has_policies {
        model.remove_policies();
    }
}

/// The variant says whether the set has policies, and has the size of the new groups.
#[tokio::test]
async fn load_outlasts_an_update() -> Result<()> {
    let variants = [(true, OVERSIZED), (false, OVERSIZED), (true, 2)];
    play(BOTH, &variants, async |mut model, (has_policies, size)| {
        load_slowly(&mut model, has_policies);
        let leader = model.start(0).await?;
        model.inject(Fault::Crash, &leader).await?;
        let loading = model.wait_for_reload(&leader).await?;
        model.size = size;
        model.apply(NEW).await?;
        model.ensure_load_ends(&loading).await?;
        let advice = match size {
            OVERSIZED => "requests more than an old one frees",
            _ => "maxUnavailable",
        };
        let advises = |state: &NamespaceState| {
            let conditions = state.get(model.kind(), "llm").at("/status/conditions");
            conditions.to_string().contains(advice)
        };
        model.wait_for("the status names the remedy", advises).await
    })
    .await
}

/// The variant is the outage of the registry, in seconds.
#[tokio::test]
async fn missing_image_frees_nothing_for_an_update_that_does_not_fit() -> Result<()> {
    play(BOTH, &[30, 80], async |mut model, outage| {
        model.remove_policies();
        let leader = model.start(0).await?;
        model.old.set(Start::LacksImage);
        model.inject(Fault::Crash, &leader).await?;
        model.wait_for_failing_revision().await?;
        model.size = OVERSIZED;
        model.apply(NEW).await?;
        sleep(Duration::from_secs(outage)).await;
        model.old.set(Start::Loads);
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn third_start_outlasts_an_update_that_hangs() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.remove_policies();
        let leader = model.start(0).await?;
        model.fail_starts_after(Fault::Crash, &leader, 2).await?;
        model.old.set(Start::Hangs);
        let loading = model.wait_for_reload(&leader).await?;
        model.roll_out(Start::Hangs, Object::is_leader).await?;
        // The load outlasts the minute after which a failing revision can lose its capacity.
        sleep(Duration::from_secs(45)).await;
        let pods = bound_pods(&model.ctx.state());
        for pod in pods.iter().filter(|it| !is_new(it) && !it.is_ready()) {
            model.ctx.make_ready(pod.name()).await?;
        }
        model.ensure_load_ends(&loading).await
    })
    .await
}

/// The drained node stays away, so only the surge group can serve.
#[tokio::test]
async fn surge_group_loads_for_more_than_two_waits() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        load_slowly(&mut model, true);
        let leader = model.start(1).await?;
        let since = model.ctx.history_position();
        model.inject(Fault::Drain, &leader).await?;
        let surge = {
            let state = model.ctx.state();
            let changes = state.history().iter().skip(since);
            let mut pods = changes
                .filter(|it| it.kind == Kind::Pod)
                .map(|it| &it.object);
            let is_surge = |pod: &&Object| pod.is_leader() && !pod.is_ready();
            pods.find(is_surge).cloned()
        };
        model
            .ensure_load_ends(&surge.context("no surge group")?)
            .await
    })
    .await
}
