//! Manifests and clusters that upstream accepts work under lws too.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Result, ensure};
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::api::{Api, DeleteParams, PostParams};
use lws_e2e::{Kind, LwsBuilder, Shape, TestContext, on_shared_cluster};
use serde_json::{Value, from_value, json};

async fn wait_for_image(ctx: &TestContext, image: &str, pods: usize) -> Result<()> {
    ctx.wait_for(&format!("{pods} pods of {image} are ready"), |state| {
        let all = || state.all(Kind::Pod);
        all().count() == pods && all().all(|pod| pod.image() == image && pod.is_ready())
    })
    .await
}

#[tokio::test]
async fn values_that_go_decodes_are_accepted_and_restart_nothing() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let manifest = |cpu: Value, memory: &str, argument: Value| {
            let container = json!({
                "name": "c", "image": "a", "args": [argument], "env": null,
                "resources": {"requests": {"cpu": cpu, "memory": memory}},
            });
            shape.build(
                LwsBuilder::new("llm", 1, 1).pod(json!({"spec": {"containers": [container]}})),
            )
        };
        let typed = manifest(json!(0.01), "4Mi ", Value::Null);
        let validated = ctx
            .plugin_with(&["validate", "-f", "-"], &typed.to_string())
            .await?;
        ensure!(validated.success, "{validated:?}");
        ctx.apply(typed.clone()).await?;
        wait_for_image(ctx, "a", 1).await?;
        for again in [typed, manifest(json!("10m"), "4Mi", json!(""))] {
            let stored = ctx.apply(again).await?;
            ensure!(
                stored.at("/metadata/generation") == 1,
                "the spec has changed"
            );
        }
        Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn rollout_proceeds_if_a_policy_lets_only_kubernetes_create_pods() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let metadata = json!({"name": ctx.namespace()});
        let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
        let selector = json!({"matchLabels": {"kubernetes.io/metadata.name": ctx.namespace()}});
        // Only the manager's requests are dry runs.
        let policy = json!({"metadata": metadata, "spec": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": selector},
            "validations": [{"expression": "!request.dryRun", "message": "not allowed"}],
        }});
        let binding = json!({"metadata": metadata, "spec": {"policyName": ctx.namespace(), "validationActions": ["Deny"]}});
        let policies = Api::<ValidatingAdmissionPolicy>::all(ctx.client());
        let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(ctx.client());
        policies
            .create(&PostParams::default(), &from_value(policy)?)
            .await?;
        bindings
            .create(&PostParams::default(), &from_value(binding)?)
            .await?;
        let rollout = async {
            let set = |image| shape.build(LwsBuilder::new("llm", 2, 2).image(image));
            ctx.apply(set("a")).await?;
            wait_for_image(ctx, "a", 4).await?;
            // The API server loads new policies once a second.
            tokio::time::sleep(std::time::Duration::from_secs(2)).await;
            ctx.apply(set("b")).await?;
            wait_for_image(ctx, "b", 4).await?;
            ctx.wait_for_event("Warning", "DryRunForbidden", "not allowed")
                .await
        };
        let result = rollout.await;
        bindings
            .delete(ctx.namespace(), &DeleteParams::default())
            .await?;
        policies
            .delete(ctx.namespace(), &DeleteParams::default())
            .await?;
        result
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn leader_of_unready_workers_becomes_ready_under_a_later_policy() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(LwsBuilder::new("llm", 1, 2).manual_readiness())
            .await?;
        ctx.wait_for_pods("llm", 2).await?;
        // A pod with manual readiness runs only once it has been made ready.
        ctx.make_ready("llm-0-1").await?;
        ctx.make_unready("llm-0-1").await?;
        ctx.make_ready("llm-0").await?;
        ctx.wait_for("the status records the unready workers", |state| {
            state.lws("llm").at("/status/servesWithUnreadyWorkers") == true
        })
        .await?;
        ctx.patch_spec("llm", json!({"disruptionPolicy": {}}))
            .await?;
        let old = ctx.state().group_uids("llm", 0);
        ctx.delete(Kind::Pod, "llm-0").await?;
        ctx.wait_for_replacement("llm", 0, &old).await?;
        let gates = ctx.state().pod("llm-0").at("/spec/readinessGates").clone();
        ensure!(gates.is_null(), "the leader has the gates {gates}");
        Ok(())
    })
    .await
}
