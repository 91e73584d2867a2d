//! Runs the `walk` blocks of the guides for switching from upstream and back, starting from a
//! configuration with Volcano.
//!
//! `e2e/testdata/upstream-chart` stands in for upstream's installation. The nodes are fake, so the
//! test runs the manager itself, with the configuration and the permissions that the guide leaves.

use anyhow::Result;
use lws_api::names::{REPLACEMENT_GATE, annotation};
use lws_e2e::{Kind, LwsBuilder, TestContext, on_own_cluster_in};
use serde_json::{Value, json};

use lws_e2e::fixtures::guides::{Shell, guide};
use lws_e2e::fixtures::takeover::{
    NAMESPACE, RECORDED_LWS, preserved_state, restore, wait_for_takeover,
};

const CONFIG_MAP: &str = "configmap/lws-manager-config";
const CONFIG_FILE: &str = "controller_manager_config.yaml";
pub(super) const WEBHOOKS: &str = "mutatingwebhookconfigurations,validatingwebhookconfigurations";
/// Provides the stand-in for upstream, and removes the permissions of the test environment.
pub(super) const PREPARE: &str = r#"
mkdir upstream
cp -R "$ROOT/e2e/testdata/upstream-chart" upstream/lws
cp -R charts/lws/crds upstream/lws
kubectl apply -f "$ROOT/e2e/testdata/volcano-podgroup.yaml"
kubectl delete validatingadmissionpolicies,validatingadmissionpolicybindings -l lws-testenv
kubectl delete clusterroles,clusterrolebindings,roles,rolebindings,serviceaccounts -A -l lws-testenv
"#;

/// Leaves what a running lws would: a certificate, and a leader that still has its gate.
const LEAVE_BEHIND: &str = r#"
kubectl patch secret lws-webhook-server-cert -n lws-system -p '{"stringData": {"tls.crt": "lws"}}'
kubectl run gated -n golden --image=nginx:1.27 -l leaderworkerset.sigs.k8s.io/worker-index=0 \
  --overrides '{"spec": {"schedulingGates": [{"name": "GATE"}]}}'
"#;

/// A way in which upstream was installed.
#[derive(Clone, Copy)]
struct Upstream {
    install: &'static str,
    /// The heading of the guides' section for it.
    method: &'static str,
}

const MANIFESTS: Upstream = Upstream {
    install: "helm template lws upstream/lws > upstream/manifests.yaml
        kubectl apply --server-side -f upstream/manifests.yaml",
    method: "With manifests",
};
/// The Deployment of v0.7.0 selects its pods by one label.
const OLD_MANIFESTS: Upstream = Upstream {
    install: "helm template lws upstream/lws | grep -v app.kubernetes.io > upstream/manifests.yaml
        kubectl apply --server-side -f upstream/manifests.yaml",
    ..MANIFESTS
};
const CHART: Upstream = Upstream {
    install: "helm install lws upstream/lws -n lws-system --skip-crds \
        --set gangSchedulingManagement.schedulerProvider=volcano,image.manager.tag=v1",
    method: "With Helm",
};
/// The chart v0.7.0 has no directory `crds`, and its release owns the CRD.
const OLD_CHART: Upstream = Upstream {
    install: "mv upstream/lws/crds/leaderworkerset* upstream/lws/templates
        rm -r upstream/lws/crds
        crd=crd/leaderworkersets.leaderworkerset.x-k8s.io
        kubectl label --overwrite $crd app.kubernetes.io/managed-by=Helm
        kubectl annotate $crd meta.helm.sh/release-{name=lws,namespace=lws-system}
        helm install lws upstream/lws -n lws-system --server-side=false \
        --set gangSchedulingManagement.schedulerProvider=volcano,image.manager.tag=v1",
    ..CHART
};

#[derive(Clone, Copy)]
enum Lws {
    Runs,
    NeverStarts,
}

#[tokio::test]
async fn switch_with_manifests_keeps_the_configuration_and_the_pods() -> Result<()> {
    switch_and_switch_back("switch", MANIFESTS, Lws::Runs).await
}

#[tokio::test]
async fn switch_with_helm_keeps_the_configuration_and_the_pods() -> Result<()> {
    switch_and_switch_back("switch-helm", CHART, Lws::Runs).await
}

#[tokio::test]
async fn failed_switch_from_old_manifests_has_a_way_out() -> Result<()> {
    switch_and_switch_back("switch-old", OLD_MANIFESTS, Lws::NeverStarts).await
}

#[tokio::test]
async fn failed_switch_from_an_old_chart_has_a_way_out() -> Result<()> {
    switch_and_switch_back("switch-old-helm", OLD_CHART, Lws::NeverStarts).await
}

async fn switch_and_switch_back(cluster: &'static str, upstream: Upstream, lws: Lws) -> Result<()> {
    on_own_cluster_in(NAMESPACE, cluster, async |ctx| {
        let target = ctx.env().target();
        let shell = &Shell::new(target).await?;
        restore(ctx, RECORDED_LWS).await?;
        shell.run(&format!("{PREPARE}{}", upstream.install)).await?;
        let edit = json!({"data": {CONFIG_FILE: serde_saphyr::to_string(&configuration())?}});
        target.kubectl(&["patch", CONFIG_MAP, "-nlws-system", "-p", &edit.to_string()])?;
        let before = preserved_state(ctx).pods;
        assert!(!before.is_empty());

        switch(ctx, shell, upstream.method, lws).await?;
        switch_back(ctx, shell, upstream.method).await?;
        ctx.sync_watches().await?;
        let state = ctx.state();
        for (name, uid) in &before {
            let pod = state.get(Kind::Pod, name);
            assert!(pod.uid() == uid && !pod.is_terminating(), "{name}");
        }
        Ok(())
    })
    .await
}

async fn switch(ctx: &TestContext, shell: &Shell, method: &str, lws: Lws) -> Result<()> {
    let [steps, verify] = guide("migration.md", method)?;
    match lws {
        Lws::Runs => {
            shell.follow(&steps).await?;
            shell.follow(&verify).await?;
            check_installation(ctx, "REGISTRY/lws:TAG")?;
            run_manager(ctx).await
        }
        // Fake nodes pull any image, so a cordon keeps the pods of lws from starting instead.
        Lws::NeverStarts => {
            shell
                .run("kubectl get nodes -o name | xargs -L1 kubectl cordon")
                .await?;
            shell.follow(&steps).await?;
            let status = "kubectl rollout status deploy/lws-controller-manager -n lws-system";
            assert!(shell.run(&format!("{status} --timeout=5s")).await.is_err());
            check_installation(ctx, "REGISTRY/lws:TAG")
        }
    }
}

async fn switch_back(ctx: &TestContext, shell: &Shell, method: &str) -> Result<()> {
    let target = ctx.env().target();
    let [steps, verify] = guide("switch-back.md", method)?;
    shell
        .run(&LEAVE_BEHIND.replace("GATE", REPLACEMENT_GATE))
        .await?;
    shell.follow(&steps).await?;
    check_installation(ctx, "example.com/upstream:v1")?;
    let secret = target.kubectl_json(&["get", "secret/lws-webhook-server-cert", "-nlws-system"])?;
    assert_eq!(secret["data"], Value::Null);
    let rules = target.kubectl_json(&["get", "clusterrole/lws-manager-role"])?["rules"].to_string();
    assert!(
        !rules.contains("statefulsets"),
        "not the stand-in's rules: {rules}"
    );
    let hooks = ctx
        .kubectl(&["get", WEBHOOKS, "-ojsonpath={.items[*].webhooks[*].name}"])
        .await?;
    assert_eq!(hooks.trim(), "mpod.kb.io vpod.kb.io");

    // The last check needs a controller, so the manager also stands in for that of upstream.
    let prepare = "kubectl get nodes -o name | xargs -L1 kubectl uncordon
        kubectl create clusterrolebinding stand-in --clusterrole=cluster-admin \
        --serviceaccount=lws-system:lws-controller-manager";
    shell.run(prepare).await?;
    start_manager(ctx).await?;
    shell.follow(&verify).await?;
    ctx.wait_for_removal(Kind::Pod, "gated").await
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

async fn start_manager(ctx: &TestContext) -> Result<()> {
    // Outside the cluster, the webhooks have another address and certificate.
    ctx.kubectl(&["delete", WEBHOOKS, "--all"]).await?;
    ctx.env().installation().add_webhooks()?;
    let mut config = configuration();
    config["internalCertManagement"]["enable"] = json!(false);
    ctx.env().start_manager_configured(config)
}

/// Runs the manager until it has taken over the recorded sets and started a group with Volcano.
async fn run_manager(ctx: &TestContext) -> Result<()> {
    start_manager(ctx).await?;
    wait_for_takeover(ctx).await?;
    ctx.create(LwsBuilder::new("demo", 1, 2)).await?;
    ctx.wait_for_available("demo").await?;
    let worker = ctx.state().get(Kind::Pod, "demo-0-1").clone();
    assert!(worker.annotation(annotation::VOLCANO_GROUP_NAME).is_some());
    ctx.wait_for_steady_state().await?;
    ctx.env().terminate_manager()?;
    ctx.remove_webhooks().await
}
