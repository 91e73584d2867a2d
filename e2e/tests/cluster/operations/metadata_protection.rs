//! The writes that metadata protection allows and denies for a user with the role `edit`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::{annotation, ds_annotation, ds_label, label};
use lws_e2e::{DsBuilder, LwsBuilder, TestContext, on_shared_cluster, standalone_pod, wait_for};
use serde_json::{Value, json};

const AS_EDITOR: &str = "--as=editor";

async fn add_editor(ctx: &TestContext) -> Result<()> {
    ctx.kubectl_line("create rolebinding editor --clusterrole=edit --user=editor")
        .await?;
    let question = format!("auth can-i create leaderworkersets {AS_EDITOR}");
    wait_for("the role takes effect", async || {
        Ok(ctx.kubectl_line(&question).await.is_ok())
    })
    .await
}

fn submit(ctx: &TestContext, verb: &str, object: impl Into<Value>) -> Result<String> {
    let arguments = [verb, "-n", ctx.namespace(), AS_EDITOR, "-f", "-"];
    ctx.env()
        .target()
        .kubectl_with(&arguments, &object.into().to_string())
}

#[track_caller]
fn assert_denied(result: Result<String>, text: &str) {
    let error = format!("{:#}", result.unwrap_err());
    assert!(
        error.contains("lws-metadata-protection") && error.contains(text),
        "{error}"
    );
}

#[tokio::test]
async fn editor_can_use_the_annotations_and_the_plugin() -> Result<()> {
    on_shared_cluster(async |ctx| {
        add_editor(ctx).await?;
        let overrides = "{groupIdentity: Hash, podTerminationPolicy: Parallel, revisionHistoryLimit: 2}";
        let metadata = json!({"annotations": {annotation::OVERRIDES: overrides, annotation::SKIP_DRY_RUN: "true"}});
        let lws = LwsBuilder::new("llm", 1, 2).metadata(metadata.clone());
        let ds = DsBuilder::new("pd", &[("prefill", 1), ("decode", 1)]).metadata(metadata);
        let available = async || {
            ctx.wait_for_available("llm").await?;
            ctx.wait_for_ds_available("pd").await
        };
        // `replace` omits the annotations that the controller has added.
        for (verb, image) in [("apply", "nginx:1.27"), ("replace", "nginx:1.28")] {
            submit(ctx, verb, lws.clone().image(image))?;
            submit(ctx, verb, ds.clone().image(image))?;
            available().await?;
        }
        for command in ["pause", "resume", "restart", "undo"] {
            for set in ["lws/llm", "dset/pd"] {
                let output = ctx.plugin(&["rollout", command, set, AS_EDITOR]).await?;
                assert!(output.success, "{command} {set}: {output:?}");
            }
            if command != "pause" {
                available().await?;
            }
        }
        let manifest = lws.image("nginx:1.29").json().to_string();
        let preview = ctx.plugin_with(&["preview", "-f", "-", AS_EDITOR], &manifest).await?;
        assert!(preview.success, "{preview:?}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn editor_cannot_write_the_metadata_of_a_controller() -> Result<()> {
    on_shared_cluster(async |ctx| {
        add_editor(ctx).await?;
        ctx.create_and_wait(LwsBuilder::new("llm", 1, 2)).await?;
        for (command, text) in [
            (format!("label pod/llm-0 {}=", ds_label::ROLE), "labels"),
            (format!("label pod/llm-0-1 {}-", label::GROUP_KEY), "labels"),
            (
                format!("label service/llm --overwrite {}=other", label::NAME),
                "labels",
            ),
            (
                format!("annotate pod/llm-0 {}-", annotation::SIZE),
                "annotations",
            ),
            (
                format!("annotate pod/llm-0 {}=Hash", annotation::GROUP_IDENTITY),
                "annotations",
            ),
            (
                format!("annotate lws/llm {}={{}}", annotation::GROUP_RESTART_COUNTS),
                "annotations",
            ),
        ] {
            assert_denied(
                ctx.kubectl_line(&format!("{command} {AS_EDITOR}")).await,
                text,
            );
        }
        let labels = json!({"metadata": {"labels": {"leaderworkerset.sigs.k8s.io/forged": "a"}}});
        let annotations =
            json!({"metadata": {"annotations": {ds_annotation::CANARY_STABLE: "true"}}});
        let ds = || DsBuilder::new("pd", &[("prefill", 1), ("decode", 1)]);
        for (object, text) in [
            (
                standalone_pod(json!({"name": "a", "labels": {ds_label::NAME: "pd"}})),
                "labels",
            ),
            (
                LwsBuilder::new("other", 1, 2).pod(labels.clone()).into(),
                "labels",
            ),
            (ds().pods(labels).into(), "labels"),
            (ds().role("decode", annotations).into(), "annotations"),
        ] {
            assert_denied(submit(ctx, "create", object), text);
        }
        let removal = format!("annotate pod/llm-0 {}- {AS_EDITOR}", annotation::SIZE);
        assert_denied(
            ctx.kubectl_line(&removal).await,
            &format!(": {}", annotation::SIZE),
        );
        let addition = format!("label pod/llm-0 {}=a {AS_EDITOR}", ds_label::ROLE);
        assert_denied(
            ctx.kubectl_line(&addition).await,
            &format!(": {}", ds_label::ROLE),
        );
        ctx.kubectl_line(&format!("label pod/llm-0 team=a {AS_EDITOR}"))
            .await?;

        // Not even an administrator may store a revision in which the rules would miss a label.
        let revision = json!({
            "apiVersion": "apps/v1",
            "kind": "ControllerRevision",
            "metadata": {"name": "forged"},
            "revision": 1,
            "data": {"spec": {"template": {"metadata": {"Labels": {label::NAME: "llm"}}}}},
        });
        let denial = ctx.expect_create_denied(revision).await?;
        denial.assert_mentions("data.spec.template.metadata", "lower case");
        Ok(())
    })
    .await
}
