//! Installs this release as the README says. Also upgrades an installation of the previous release
//! twice, while another field manager owns the `namespaceSelector` of each webhook, as on AKS.
//!
//! The nodes are fake, so the test runs the manager itself, behind the upgraded webhooks.

use anyhow::{Context, Result};
use lws_api::names::label;
use lws_e2e::fixtures::documents::read;
use lws_e2e::fixtures::guides::Shell;
use lws_e2e::fixtures::readme::block;
use lws_e2e::fixtures::takeover::{NAMESPACE, OLDEST_RELEASE, preserved_state, restore};
use lws_e2e::fixtures::tutorial::blocks;
use lws_e2e::{Kind, LwsBuilder, TestContext, on_own_cluster_in};
use serde_json::{Value, json};

use super::migration::{PREPARE, WEBHOOKS};

/// Copies the packaging to `old`, with the webhook configurations of the previous release.
const PREPARE_OLD: &str = r#"
mkdir old
cp -R charts config crds old
cp "$ROOT/e2e/testdata/webhooks-VERSION/webhooks.yaml" old/charts/lws/templates
cp "$ROOT/e2e/testdata/webhooks-VERSION/configurations.yaml" old/config/webhook
"#;
const HELM_INSTALL: &str = "helm install lws old/charts/lws -n lws-system --skip-crds";
const APPLY_OLD: &str = "kubectl apply --server-side -k old/config/default";
const APPLY: &str = "kubectl apply --server-side -k config/default";

#[tokio::test]
async fn helm_commands_of_the_readme_install_the_version_of_the_plugin() -> Result<()> {
    on_own_cluster_in(NAMESPACE, "readme-helm", async |ctx| {
        let shell = Shell::new(ctx.env().target()).await?;
        // Remove the test environment's installation, because Helm does not take it over.
        ctx.env().terminate_manager()?;
        ctx.remove_webhooks().await?;
        // Fake nodes pull no image, so the shell function replaces Docker.
        let script = format!("{PREPARE}docker() {{ :; }}\n{}", block("TAG=")?);
        shell.run(&script).await?;

        let version = concat!("v", env!("CARGO_PKG_VERSION"));
        let output = ctx.plugin(&["version"]).await?;
        let expected = format!(
            "Client Version: {version}\nManager Version: {version}\n\
             Manager Image: REGISTRY/lws:{version}\n"
        );
        assert_eq!(output.stdout, expected);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn helm_upgrade_does_not_conflict_with_the_owner_of_the_selectors() -> Result<()> {
    upgrade_twice("upgrade-helm", HELM_INSTALL, &helm_upgrade()?).await
}

#[tokio::test]
async fn server_side_apply_does_not_conflict_with_the_owner_of_the_selectors() -> Result<()> {
    upgrade_twice("upgrade-apply", APPLY_OLD, APPLY).await
}

#[tokio::test]
async fn forced_helm_upgrade_adds_a_namespace() -> Result<()> {
    let install = format!("{HELM_INSTALL} --set 'webhook.namespaces={{default}}'");
    let add = format!("--set 'webhook.namespaces={{default,{NAMESPACE}}}'");
    let upgrade = format!("{} --force-conflicts {add}", helm_upgrade()?);
    upgrade_twice("forced-helm", &install, &upgrade).await
}

#[tokio::test]
async fn forced_server_side_apply_adds_a_namespace() -> Result<()> {
    let install = format!(
        "echo 'components: [../components/namespaces]' |
        tee -a old/config/default/kustomization.yaml config/default/kustomization.yaml
        {APPLY_OLD}"
    );
    let upgrade = format!(
        "sed -i 's/default]/default, {NAMESPACE}]/' config/components/namespaces/policy.yaml
        {APPLY} --force-conflicts"
    );
    upgrade_twice("forced-apply", &install, &upgrade).await
}

/// Returns the commands of the installation guide up to and including `helm upgrade`.
fn helm_upgrade() -> Result<String> {
    let block = blocks(&read("docs/getting-started/install.md"))
        .into_iter()
        .find(|block| block.text.contains("helm upgrade"))
        .context("the guide has no helm upgrade")?;
    let (commands, _) = block
        .text
        .split_once("\nkubectl lws doctor")
        .context("the upgrade does not end with doctor")?;
    Ok(commands.to_owned())
}

/// Checks that both upgrades pass and restart no pod, and that new pods are mutated afterwards.
async fn upgrade_twice(cluster: &'static str, install: &str, upgrade: &str) -> Result<()> {
    let recorded = read(&format!("e2e/golden/lws-{OLDEST_RELEASE}.jsonl"));
    let prepare_old = PREPARE_OLD.replace("VERSION", OLDEST_RELEASE);
    on_own_cluster_in(NAMESPACE, cluster, async |ctx| {
        let shell = Shell::new(ctx.env().target()).await?;
        let mut local = ctx.env().target().kubectl_json(&["get", WEBHOOKS])?;
        restore(ctx, &recorded).await?;
        let before = preserved_state(ctx).pods;
        assert!(!before.is_empty());

        shell
            .run(&format!("{PREPARE}{prepare_old}{install}"))
            .await?;
        for _ in 0..2 {
            edit_webhooks(ctx, exclude_control_plane)?;
            shell.run(upgrade).await?;
        }

        // Outside the cluster, the webhooks have another address and certificate.
        edit_webhooks(ctx, |hook| {
            let found = webhooks(&mut local).find(|found| found["name"] == hook["name"]);
            hook["clientConfig"] = found.expect("a known webhook")["clientConfig"].clone();
        })?;
        ctx.env().start_manager()?;
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 2)).await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        let leader = state.get(Kind::Pod, "demo-0");
        assert_eq!(leader.label(label::GROUP_INDEX), Some("0"));
        for (name, uid) in &before {
            let pod = state.get(Kind::Pod, name);
            assert!(pod.uid() == uid && !pod.is_terminating(), "{name}");
        }
        Ok(())
    })
    .await
}

/// Excludes the namespaces of the control plane, as AKS does. A selector is an atomic field, so the
/// field manager that edits it owns all its terms.
fn exclude_control_plane(hook: &mut Value) {
    let term = json!({"key": "control-plane", "operator": "NotIn", "values": ["true"]});
    let stored = &mut hook["namespaceSelector"]["matchExpressions"];
    let mut terms = stored.as_array().cloned().unwrap_or_default();
    if !terms.contains(&term) {
        terms.push(term);
    }
    *stored = json!(terms);
}

/// Updates every webhook as another field manager.
fn edit_webhooks(ctx: &TestContext, edit: impl FnMut(&mut Value)) -> Result<()> {
    let target = ctx.env().target();
    let mut list = target.kubectl_json(&["get", WEBHOOKS])?;
    webhooks(&mut list).for_each(edit);
    let replace = ["replace", "--field-manager=admissionsenforcer", "-f", "-"];
    target.kubectl_with(&replace, &list.to_string()).map(drop)
}

fn webhooks(list: &mut Value) -> impl Iterator<Item = &mut Value> {
    let configurations = list["items"].as_array_mut().expect("a list");
    configurations
        .iter_mut()
        .flat_map(|configuration| configuration["webhooks"].as_array_mut().expect("webhooks"))
}
