//! Rollouts of a DisaggregatedSet that update slice by slice, are paused, miss their deadline or
//! remove pods that are slow to stop.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use lws_api::names::{ds_annotation, ds_label, label};
use lws_e2e::{
    DsBuilder, Kind, NamespaceState, Object, TestContext, on_own_cluster, on_shared_cluster,
};
use serde_json::json;

const OLD: &str = "nginx:1.27";
const NEW: &str = "nginx:1.28";

/// Lists the pods of a role that are not terminating.
fn pods<'a>(state: &'a NamespaceState, role: &'a str) -> impl Iterator<Item = &'a Object> {
    state
        .all(Kind::Pod)
        .filter(move |pod| pod.label(ds_label::ROLE) == Some(role) && !pod.is_terminating())
}

/// Counts the ready pods of a role that have `image`.
fn ready(state: &NamespaceState, role: &str, image: &str) -> usize {
    pods(state, role)
        .filter(|pod| pod.is_ready() && pod.image() == image)
        .count()
}

/// Returns the UIDs of the pods outside slice 0.
fn waiting_pods(state: &NamespaceState) -> BTreeSet<String> {
    state
        .all(Kind::Pod)
        .filter(|pod| pod.label(ds_label::SLICE) != Some("0") && !pod.is_terminating())
        .map(|pod| pod.uid().to_owned())
        .collect()
}

/// Returns the replicas of each child, by name.
fn replicas(state: &NamespaceState) -> BTreeMap<String, i64> {
    state
        .children("llm")
        .into_iter()
        .map(|child| (child.name().to_owned(), child.int_at("/spec/replicas")))
        .collect()
}

/// Gives prefill a new image whose pods become ready only when the test says so.
fn with_bad_prefill(set: DsBuilder) -> DsBuilder {
    let manual = serde_json::Value::from(set.clone().manual_readiness().image(NEW));
    let template = &manual["spec"]["roles"][0]["spec"]["leaderWorkerTemplate"];
    set.role(
        "prefill",
        json!({"spec": {"leaderWorkerTemplate": template}}),
    )
}

async fn plugin(ctx: &TestContext, arguments: &[&str]) -> Result<String> {
    let output = ctx.plugin(arguments).await?;
    ensure!(output.success, "{output:?}");
    Ok(output.stdout)
}

/// Makes each new prefill pod ready, until `is_done`.
async fn make_new_pods_ready(
    ctx: &TestContext,
    is_done: impl Fn(&NamespaceState) -> bool,
) -> Result<()> {
    let starting = |state: &NamespaceState| {
        pods(state, "prefill")
            .find(|pod| pod.image() == NEW && !pod.is_ready())
            .map(|pod| pod.name().to_owned())
    };
    loop {
        ctx.wait_for("a new pod starts", |state| {
            is_done(state) || starting(state).is_some()
        })
        .await?;
        if is_done(&ctx.state()) {
            return Ok(());
        }
        let Some(name) = starting(&ctx.state()) else {
            continue;
        };
        ctx.make_ready(&name).await?;
        ctx.wait_for("the pod is ready", |state| state.pod(&name).is_ready())
            .await?;
    }
}

#[tokio::test]
async fn bad_image_takes_one_of_three_slices_and_undo_restarts_no_other() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = |decode| {
            DsBuilder::new("llm", &[("prefill", 1), ("decode", decode)])
                .spec(json!({"slices": 3, "rolloutStrategy": {"maxConcurrentSlices": 1}, "scalingPolicy": {"scaleUpDuringRollout": "Immediate"}}))
        };
        ctx.create_ds_and_wait(set(1)).await?;
        let original = waiting_pods(&ctx.state());
        ctx.replace_ds_spec(with_bad_prefill(set(1))).await?;
        ctx.wait_for("slice 0 runs the bad image", |state| {
            let status = state.get(Kind::DisaggregatedSet, "llm").at("/status");
            pods(state, "prefill").any(|pod| pod.image() == NEW)
                && status["waitingSlices"] == json!([1, 2])
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(waiting_pods(&ctx.state()), original);
        for command in [
            &["status", "llm"][..],
            &["rollout", "status", "llm", "--watch=false"],
        ] {
            let output = ctx.plugin(command).await?;
            let wait = "slices 1, 2 wait for other slices to update";
            assert!(output.mentions(wait), "{output:?}");
        }

        // A waiting slice recovers and scales with the revision that it runs.
        let lost = pods(&ctx.state(), "prefill")
            .find(|pod| pod.label(ds_label::SLICE) == Some("1"))
            .cloned()
            .expect("a pod of slice 1");
        ctx.delete(Kind::Pod, lost.name()).await?;
        ctx.replace_ds_spec(with_bad_prefill(set(2))).await?;
        ctx.wait_for("the waiting slices serve at their new size", |state| {
            state.has_new_uid(Kind::Pod, lost.name(), lost.uid())
                && ready(state, "prefill", OLD) == 2
                && waiting_pods(state).len() == 6
        })
        .await?;

        let before = waiting_pods(&ctx.state());
        plugin(ctx, &["rollout", "undo", "llm"]).await?;
        ctx.wait_for("all slices run the old image", |state| {
            state.is_ds_available("llm") && ready(state, "prefill", OLD) == 3
        })
        .await?;
        assert_eq!(waiting_pods(&ctx.state()), before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn paused_rollout_survives_a_restart_scales_up_and_finishes_on_resume() -> Result<()> {
    on_own_cluster("paused-ds", async |ctx| {
        let set = |decode| DsBuilder::new("llm", &[("prefill", 4), ("decode", decode)]);
        ctx.create_ds_and_wait(set(8)).await?;
        ctx.replace_ds_spec(with_bad_prefill(set(8))).await?;
        let new_pods = |state: &NamespaceState| {
            pods(state, "prefill")
                .filter(|pod| pod.image() == NEW)
                .count()
        };
        make_new_pods_ready(ctx, |state| new_pods(state) == 2).await?;

        plugin(ctx, &["rollout", "pause", "llm"]).await?;
        ctx.wait_for("the pause is reported", |state| {
            state.get(Kind::DisaggregatedSet, "llm").is("Paused")
        })
        .await?;
        let health = ctx.argo_cd_health(Kind::DisaggregatedSet, "llm").await?;
        assert_eq!(health, "Suspended");
        make_new_pods_ready(ctx, |state| {
            ready(state, "prefill", NEW) == 2 && state.role_status("llm", "decode")[2] == 8
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let halfway = replicas(&ctx.state());
        assert_eq!(ready(&ctx.state(), "prefill", OLD), 2, "{halfway:?}");
        ctx.restart_manager()?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(replicas(&ctx.state()), halfway);

        let updated = ctx.state().role_status("llm", "decode")[3];
        ctx.replace_ds_spec(with_bad_prefill(set(10))).await?;
        ctx.wait_for("the old revision gets the added groups", |state| {
            state.role_status("llm", "decode") == [10, 10, 10, updated]
        })
        .await?;
        assert_eq!(new_pods(&ctx.state()), 2);

        plugin(ctx, &["rollout", "resume", "llm"]).await?;
        make_new_pods_ready(ctx, |state| ready(state, "prefill", NEW) == 4).await?;
        ctx.wait_for_ds_available("llm").await?;
        let state = ctx.state();
        assert!(state.is_role_ready("llm", "decode", 10));
        let set = state.get(Kind::DisaggregatedSet, "llm");
        assert_eq!(set.annotation(ds_annotation::PAUSED), None);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn stalled_rollout_loses_nothing_to_an_autoscaler_and_continues_on_recovery() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)])
            .role("prefill", json!({"scaling": {"mode": "External"}}))
            .rolling_update("decode", &json!({"maxSurge": 1, "maxUnavailable": 0}))
            .spec(json!({"progressDeadlineSeconds": 4}));
        let scale = async |groups: i64| {
            let patch = json!({"spec": {"replicas": groups}});
            ctx.patch(Kind::Scaler, "llm-prefill", patch).await
        };
        let is_stalled =
            |state: &NamespaceState| state.get(Kind::DisaggregatedSet, "llm").is("Stalled");
        ctx.create_ds_and_wait(set.clone()).await?;
        scale(4).await?;
        ctx.wait_for_role("llm", "prefill", 4).await?;
        ctx.replace_ds_spec(with_bad_prefill(set)).await?;
        ctx.wait_for("the rollout stalls", |state| {
            is_stalled(state) && state.role_status("llm", "decode")[2] == 2
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        ctx.wait_for("it is stalled with all groups that can start", is_stalled)
            .await?;

        let since = ctx.history_position();
        for (groups, serving) in [(2, 2), (4, 3), (5, 4)] {
            scale(groups).await?;
            ctx.wait_for("the old revision follows the scaler", |state| {
                ready(state, "prefill", OLD) == serving
            })
            .await?;
        }
        {
            let state = ctx.state();
            let is_prefill = |pod: &Object| pod.label(ds_label::ROLE) == Some("prefill");
            assert_eq!(state.min_ready_pods(since, is_prefill), 2);
            assert!(is_stalled(&state), "scaling counted as progress");
        }

        make_new_pods_ready(ctx, |state| ready(state, "prefill", NEW) == 5).await?;
        ctx.wait_for_ds_available("llm").await
    })
    .await
}

#[tokio::test]
async fn services_of_a_retired_revision_and_a_removed_slice_outlive_their_pods() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = |slices: i64| {
            DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)])
                .spec(json!({"slices": slices}))
                .surge_one_at_a_time()
                .role(
                    "decode",
                    json!({"spec": {"podTerminationPolicy": "Parallel"}}),
                )
        };
        ctx.create_ds_and_wait(set(2)).await?;
        let old: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
        let names: Vec<&str> = old.iter().map(Object::name).collect();
        ctx.block_termination(&names).await?;

        ctx.replace_ds_spec(set(1).image(NEW)).await?;
        ctx.wait_for("the rollout ends without the old pods", |state| {
            let children = state.children("llm").into_iter();
            children.filter(|child| !child.is_terminating()).count() == 2
                && ready(state, "prefill", NEW) == 1
                && ready(state, "decode", NEW) == 1
                && names.iter().all(|name| state.pod(name).is_terminating())
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        for pod in &old {
            let name = pod.label(label::NAME).unwrap_or_default();
            ensure!(ctx.state().has(Kind::Service, name), "{name} is gone");
        }

        ctx.finish_termination(&names).await?;
        ctx.wait_for("only the new Services are left", |state| {
            state.all(Kind::Service).count() == 2
        })
        .await
    })
    .await
}
