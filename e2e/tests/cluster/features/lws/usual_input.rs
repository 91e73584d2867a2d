//! Manifests and clusters that upstream accepts work under lws too.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::api::{Api, DeleteParams, PostParams};
use lws_api::names::label;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Shape, TestContext, on_shared_cluster};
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

/// A Hash leader always waits for its workers, so only Ordinal sets and roles can serve this way.
#[tokio::test]
async fn leader_of_unready_workers_becomes_ready_under_a_later_policy() -> Result<()> {
    let scenario = async |ctx: &TestContext, is_role: bool| {
        let set = |policies: Value| {
            let lws = LwsBuilder::new("llm", 1, 2)
                .manual_readiness()
                .spec(policies);
            if is_role {
                let role = json!({"spec": lws.json()["spec"]});
                DsBuilder::new("llm", &[]).role("decode", role).into()
            } else {
                lws.json()
            }
        };
        ctx.apply(set(json!({}))).await?;
        ctx.wait_for("the pods exist", |state| state.all(Kind::Pod).count() == 2)
            .await?;
        let lws = ctx
            .state()
            .all(Kind::Pod)
            .find_map(|pod| pod.label(label::NAME).map(str::to_owned));
        let lws = lws.context("no pod has the name of its set")?;
        let (leader, worker) = (format!("{lws}-0"), format!("{lws}-0-1"));
        // A pod with manual readiness runs only once it has been made ready.
        ctx.make_ready(&worker).await?;
        ctx.make_unready(&worker).await?;
        ctx.make_ready(&leader).await?;
        ctx.wait_for("the status records the unready workers", |state| {
            let set = state.find(Kind::Lws, &lws);
            set.is_some_and(|it| it.at("/status/servesWithUnreadyWorkers") == true)
        })
        .await?;
        ctx.apply(set(json!({"disruptionPolicy": {}}))).await?;
        ctx.wait_for("the policy applies", |state| {
            state.lws(&lws).at("/spec/disruptionPolicy").is_object()
        })
        .await?;
        let old = ctx.state().group_uids(&lws, 0);
        ctx.delete(Kind::Pod, &leader).await?;
        ctx.wait_for_replacement(&lws, 0, &old).await?;
        let gates = ctx.state().pod(&leader).at("/spec/readinessGates").clone();
        ensure!(gates.is_null(), "the leader has the gates {gates}");
        Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(2, [false, true], scenario).await).await
}
