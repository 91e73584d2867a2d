//! A restarted manager keeps healthy groups and handles failures that happened while it was down.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result};
use kube::api::{DynamicObject, PostParams};
use lws_e2e::{Kind, LwsBuilder, on_own_cluster, unrelated_workload};
use lws_testenv::MANAGER_USER;
use serde_json::{Value, json};

#[tokio::test]
async fn restart_and_reencoded_revision_trigger_no_rollout() -> Result<()> {
    on_own_cluster("restart", async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 2, 2)).await?;
        ctx.wait_for_steady_state().await?;
        let before = ctx.state().pod_uids("demo");
        let template = ctx
            .state()
            .stateful_set("demo")
            .at("/spec/template")
            .clone();

        ctx.restart_manager()?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(
            ctx.state().pod_uids("demo"),
            before,
            "the restart replaced pods"
        );

        ctx.env().terminate_manager()?;
        // No pod could be recreated now, so edits of templates and replicas are refused, and only
        // those. The webhook for the scale subresource of these kinds fails open.
        for name in ["demo", "demo-0"] {
            for edit in [
                format!("set env statefulset/{name} RELOADED=1"),
                format!(r#"patch statefulset/{name} -p={{"spec":{{"replicas":0}}}}"#),
            ] {
                let error = ctx.kubectl_line(&edit).await.expect_err(&edit);
                assert!(format!("{error:#}").contains("vworkload.kb.io"), "{error}");
            }
            ctx.annotate(Kind::StatefulSet, name, json!({"a": "b"}))
                .await?;
        }
        ctx.create(unrelated_workload("StatefulSet", "other"))
            .await?;
        ctx.create(unrelated_workload("Deployment", "other"))
            .await?;
        for edit in [
            "scale lws/demo statefulset/other deployment/other --replicas=7",
            "scale statefulset/demo statefulset/demo-0 --replicas=0",
            "set env statefulset/other deployment/other RELOADED=1",
            &format!(r#"patch sts/demo -p={{"spec":{{"replicas":7}}}} --as={MANAGER_USER}"#),
        ] {
            ctx.kubectl_line(&format!("{edit} --dry-run=server"))
                .await?;
        }
        let revision = ctx.state().revisions_of("demo")[0].clone();
        let reencoded = reencoded(revision.json())?;
        ctx.delete(Kind::Revision, revision.name()).await?;
        ctx.wait_for_removal(Kind::Revision, revision.name())
            .await?;
        ctx.api(Kind::Revision)
            .create(&PostParams::default(), &reencoded)
            .await?;
        ctx.env().start_manager()?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(
            state.pod_uids("demo"),
            before,
            "the reencoded revision replaced pods"
        );
        assert_eq!(state.stateful_set("demo").at("/spec/template"), &template);
        assert_eq!(state.revisions_of("demo").len(), 1);
        assert_eq!(state.events("CreatingRevision").len(), 1);
        assert!(state.is_available("demo"));
        Ok(())
    })
    .await
}

/// Returns the revision as another serializer would have written it.
fn reencoded(revision: &Value) -> Result<DynamicObject> {
    let mut data = revision["data"].clone();
    let template = data
        .pointer_mut("/spec/leaderWorkerTemplate/workerTemplate")
        .context("the revision has no worker template")?;
    template["metadata"]["creationTimestamp"] = Value::Null;
    template["spec"]["containers"][0]["resources"] = json!({});
    Ok(serde_json::from_value(json!({
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": {
            "name": revision["metadata"]["name"],
            "labels": revision["metadata"]["labels"],
            "ownerReferences": revision["metadata"]["ownerReferences"],
        },
        "revision": revision["revision"],
        "data": data,
    }))?)
}

#[tokio::test]
async fn worker_deleted_while_no_manager_runs_recreates_only_its_group_once() -> Result<()> {
    on_own_cluster("lost-worker", async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 2, 2)).await?;
        ctx.wait_for_steady_state().await?;
        let before = [0, 1].map(|group| ctx.state().group_uids("demo", group));
        ctx.env().terminate_manager()?;
        ctx.force_delete(Kind::Pod, "demo-0-1").await?;
        ctx.env().start_manager()?;
        ctx.wait_for("group 0 is recreated", |state| {
            state.is_replaced("demo", 0, &before[0]) && !state.events("RecreateGroup").is_empty()
        })
        .await?;
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(state.observed_uids(Kind::Pod, "demo-0").len(), 2);
        assert_eq!(state.events("RecreateGroup").len(), 1);
        assert_eq!(state.group_uids("demo", 1), before[1]);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn container_restart_while_no_manager_runs_recreates_the_group() -> Result<()> {
    on_own_cluster("takeover", async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 2, 2)).await?;
        ctx.env().kill_manager()?;
        ctx.restart_container("demo-0-1", "c").await?;
        let before = ctx.state().group_uids("demo", 0);
        ctx.env().start_manager()?;
        ctx.wait_for_replacement("demo", 0, &before).await?;
        ctx.wait_for_available("demo").await
    })
    .await
}
