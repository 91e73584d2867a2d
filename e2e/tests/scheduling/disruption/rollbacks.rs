//! A rollback restores the stored template, whatever the API server has derived from the other one.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use lws_e2e::{Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster};
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

/// Returns the pod specs of a good and of a failing revision.
fn pod_specs(change: &str) -> [Value; 2] {
    let image = |image: &str| {
        let container = |name| json!([{"name": name, "image": image}]);
        json!({"containers": container("c"), "initContainers": container("init")})
    };
    match change {
        "to latest" => [image("x:1"), image("x:latest")],
        "from latest" => [image("x"), image("x:1")],
        "account" => [json!({}), json!({"serviceAccountName": "default"})],
        "deprecated account" => [json!({}), json!({"serviceAccount": "default"})],
        "volume without a source" => [
            json!({"volumes": [{"name": "v", "hostPath": {"path": "/models"}}]}),
            json!({"volumes": [{"name": "v"}]}),
        ],
        _ => {
            let probe =
                |probe: Value| json!([{"name": "c", "image": "x:1", "livenessProbe": probe}]);
            let http = json!({"httpGet": {"port": 80}});
            let name = json!({"fieldRef": {"fieldPath": "metadata.name"}});
            let mut containers = probe(http.clone());
            containers[0]["imagePullPolicy"] = json!("Never");
            containers[0]["readinessProbe"] = json!({"grpc": {"port": 81}});
            containers[0]["lifecycle"] = json!({"preStop": http});
            containers[0]["ports"] = json!([{"containerPort": 80}]);
            containers[0]["env"] = json!([{"name": "POD", "valueFrom": name}]);
            [
                json!({
                    "containers": probe(json!({"tcpSocket": {"port": 80}})),
                    "volumes": [{"name": "v", "hostPath": {"path": "/models"}}],
                }),
                json!({
                    "containers": containers,
                    "volumes": [{"name": "v", "configMap": {"name": "models"}}],
                    "dnsPolicy": "Default",
                    "securityContext": {"runAsUser": 1},
                }),
            ]
        }
    }
}

fn is_failing(pod: &Object) -> bool {
    pod.annotation(MANUAL_STATUS).is_some()
}

fn serving_pods(state: &NamespaceState) -> BTreeSet<String> {
    let pods = state.serving_groups().into_iter().flatten();
    pods.map(|pod| pod.uid().to_owned()).collect()
}

/// Returns the pod templates of the leader workloads.
fn templates(state: &NamespaceState) -> Vec<Value> {
    let workloads = state.all(Kind::Lws).filter_map(|lws| {
        let sts = state.find(Kind::StatefulSet, lws.name());
        sts.or(state.find(Kind::Deployment, lws.name()))
    });
    workloads
        .map(|it| it.at("/spec/template").clone())
        .collect()
}

async fn wait_for_good_revision(ctx: &TestContext) -> Result<()> {
    ctx.wait_for("only the good revision runs", |state| {
        let mut sets = state.all(Kind::Lws);
        state.all(Kind::Pod).count() == 3
            && serving_pods(state).len() == 3
            && sets.all(|lws| lws.int_at("/spec/replicas") > 0 && state.is_available(lws.name()))
    })
    .await
}

async fn rolls_back(ctx: &TestContext, (shape, change): (Shape, &str)) -> Result<()> {
    let [good, failing] =
        pod_specs(change).map(|spec| LwsBuilder::new("llm", 3, 1).pod(json!({"spec": spec})));
    let (good, failing) = (shape.build(good), shape.build(failing.manual_readiness()));
    ctx.apply(good.clone()).await?;
    wait_for_good_revision(ctx).await?;
    let stored = templates(&ctx.state());

    // The first write after the creation changes which fields the controller owns.
    for uses_plugin in [false, true] {
        ctx.apply(failing.clone()).await?;
        ctx.wait_for("a group of the failing revision exists", |state| {
            state.all(Kind::Pod).any(is_failing)
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let untouched = serving_pods(&ctx.state());
        if uses_plugin {
            let set = match shape {
                Shape::Ordinal | Shape::Hash => "llm",
                Shape::Disaggregated => "dset/llm",
            };
            let undo = ctx.plugin(&["rollout", "undo", set]).await?;
            ensure!(undo.success, "{undo:?}");
        } else {
            ctx.apply(good.clone()).await?;
        }
        wait_for_good_revision(ctx).await?;
        let state = ctx.state();
        let restored = templates(&state);
        ensure!(
            restored == stored,
            "{} is not {}",
            json!(restored),
            json!(stored)
        );
        ensure!(
            untouched.is_subset(&serving_pods(&state)),
            "a group was restarted"
        );
    }
    Ok(())
}

#[tokio::test]
async fn rollback_restarts_no_group_of_the_restored_revision() -> Result<()> {
    let mut cases = vec![(Shape::Disaggregated, "to latest")];
    for change in [
        "to latest",
        "from latest",
        "account",
        "deprecated account",
        "volume without a source",
        "nested defaults",
    ] {
        cases.extend([(Shape::Ordinal, change), (Shape::Hash, change)]);
    }
    on_shared_cluster(async |ctx| ctx.for_every_case(cases.len(), cases, rolls_back).await).await
}
