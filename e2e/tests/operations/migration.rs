//! Runs the `walk` blocks of the guides for switching from upstream and back, starting from a
//! configuration with Volcano.
//!
//! `e2e/testdata/upstream-chart` stands in for upstream's installation. The nodes are fake, so the
//! test runs the manager itself, with the configuration and the permissions that the guide leaves.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use lws_api::names::annotation;
use lws_e2e::{Kind, LwsBuilder, TestContext, on_own_cluster_in};
use lws_testenv::{Progress, Tool, Tools, workspace_root};
use serde_json::{Value, json};
use tokio::process::Command;

use super::getting_started::Tutorial;
use super::upstream_takeover::{
    NAMESPACE, RECORDED_LWS, preserved_state, restore, wait_for_takeover,
};

const CONFIG_MAP: &str = "configmap/lws-manager-config";
const CONFIG_FILE: &str = "controller_manager_config.yaml";
/// Provides the files that the guides use, and removes the permissions of the test environment.
const PREPARE: &str = r#"
mkdir bin upstream
ln -s "$KUBECTL" bin/kubectl
ln -s "$HELM" bin/helm
cp -R "$ROOT"/{charts,config,crds} .
cp -R "$ROOT/e2e/testdata/upstream-chart" upstream/lws
cp -R charts/lws/crds upstream/lws
kubectl apply -f "$ROOT/e2e/testdata/volcano-podgroup.yaml"
kubectl delete clusterroles,clusterrolebindings,roles,rolebindings,serviceaccounts -A -l lws-testenv
"#;

#[tokio::test]
async fn switch_with_manifests_keeps_the_configuration_and_the_pods() -> Result<()> {
    let install = "helm template lws upstream/lws > upstream/manifests.yaml
        kubectl apply --server-side -f upstream/manifests.yaml";
    on_own_cluster_in(NAMESPACE, "switch", async |ctx| {
        switch_and_switch_back(ctx, install, "With manifests").await
    })
    .await
}

#[tokio::test]
async fn switch_with_helm_keeps_the_configuration_and_the_pods() -> Result<()> {
    let install = "helm install lws upstream/lws -n lws-system --skip-crds \
        --set gangSchedulingManagement.schedulerProvider=volcano,image.manager.tag=v1";
    on_own_cluster_in(NAMESPACE, "switch-helm", async |ctx| {
        switch_and_switch_back(ctx, install, "With Helm").await
    })
    .await
}

async fn switch_and_switch_back(ctx: &TestContext, install: &str, method: &str) -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let (dir, target) = (scratch.path(), ctx.env().target());
    restore(ctx, RECORDED_LWS).await?;
    bash(ctx, dir, &format!("{PREPARE}{install}")).await?;
    let edit = json!({"data": {CONFIG_FILE: serde_saphyr::to_string(&configuration())?}});
    target.kubectl(&["patch", CONFIG_MAP, "-nlws-system", "-p", &edit.to_string()])?;
    let before = preserved_state(ctx).pods;
    assert!(!before.is_empty());

    follow(ctx, dir, "migration.md", method).await?;
    check_installation(ctx, "REGISTRY/lws:TAG")?;
    run_manager(ctx).await?;

    follow(ctx, dir, "switch-back.md", method).await?;
    check_installation(ctx, "example.com/upstream:v1")?;
    ctx.sync_watches().await?;
    let state = ctx.state();
    for (name, uid) in &before {
        let pod = state.get(Kind::Pod, name);
        assert!(pod.uid() == uid && !pod.is_terminating(), "{name}");
    }
    Ok(())
}

/// Returns the user's configuration. No value of upstream's chart sets `clientConnection`.
fn configuration() -> Value {
    json!({
        "apiVersion": "config.lws.x-k8s.io/v1alpha1",
        "kind": "Configuration",
        "leaderElection": {"leaderElect": true},
        "internalCertManagement": {"enable": true},
        "gangSchedulingManagement": {"schedulerProvider": "volcano"},
        "clientConnection": {"burst": 700},
    })
}

/// Runs a guide. Of its sections "With …", only the one with the heading `method` applies.
async fn follow(ctx: &TestContext, dir: &Path, page: &str, method: &str) -> Result<()> {
    let page = fs::read_to_string(workspace_root().join("docs/getting-started").join(page))?;
    let applicable: String = page
        .split("\n## ")
        .filter(|section| section.starts_with(method) || !section.starts_with("With "))
        .collect();
    let guide = Tutorial::parse(&applicable)?;
    guide.check(&bash(ctx, dir, &guide.script).await?)
}

fn check_installation(ctx: &TestContext, image: &str) -> Result<()> {
    let target = ctx.env().target();
    let get = |object: &str| target.kubectl_json(&["get", object, "-nlws-system"]);
    let map = get(CONFIG_MAP)?;
    let file = map["data"][CONFIG_FILE].as_str().unwrap_or_default();
    assert_eq!(serde_saphyr::from_str::<Value>(file)?, configuration());
    let manager = get("deployment/lws-controller-manager")?;
    assert_ne!(manager["spec"]["replicas"], 0);
    let pod = &manager["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["image"], image);
    assert!(pod["volumes"].to_string().contains("lws-manager-config"));
    let rules = get("clusterrole/lws-manager-role")?["rules"].to_string();
    assert!(rules.contains("scheduling.volcano.sh"), "{rules}");
    Ok(())
}

/// Runs the manager until it has taken over the recorded sets and started a group with Volcano.
async fn run_manager(ctx: &TestContext) -> Result<()> {
    // Outside the cluster, the webhooks have another address and certificate.
    let webhooks = "mutatingwebhookconfigurations,validatingwebhookconfigurations";
    ctx.kubectl(&["delete", webhooks, "--all"]).await?;
    ctx.env().installation().add_webhooks()?;
    let mut config = configuration();
    config["internalCertManagement"]["enable"] = json!(false);
    ctx.env().start_manager_configured(config)?;

    wait_for_takeover(ctx).await?;
    ctx.create(LwsBuilder::new("demo", 1, 2)).await?;
    ctx.wait_for_available("demo").await?;
    let worker = ctx.state().get(Kind::Pod, "demo-0-1").clone();
    assert!(worker.annotation(annotation::VOLCANO_GROUP_NAME).is_some());
    ctx.wait_for_steady_state().await?;
    ctx.env().terminate_manager()?;
    ctx.remove_webhooks().await
}

/// Runs a script in `dir` as the cluster's administrator, and returns its output.
async fn bash(ctx: &TestContext, dir: &Path, script: &str) -> Result<String> {
    let target = ctx.env().target();
    let path = format!("{}/bin:{}", dir.display(), std::env::var("PATH")?);
    let output = Command::new("bash")
        .args(["-euxo", "pipefail", "-c", script])
        .current_dir(dir)
        .env("PATH", path)
        .env("ROOT", workspace_root())
        .env("KUBECTL", target.kubectl_path())
        .env("KUBECONFIG", target.kubeconfig())
        .env("KUBECACHEDIR", dir.join("cache"))
        .env("HELM", Tools::ensure_one(Tool::Helm, Progress::Lines)?)
        .envs(["CACHE", "CONFIG", "DATA"].map(|kind| (format!("HELM_{kind}_HOME"), dir)))
        .output()
        .await?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{stderr}");
    Ok(String::from_utf8(output.stdout)?)
}
