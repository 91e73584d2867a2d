//! `kubectl lws version`: prints the versions of the plugin and the manager.

use std::process::ExitCode;

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::Deployment;
use serde::Serialize;

use crate::cluster::Connection;
use crate::manager;
use crate::output::{self, Format};

/// The name of the manager's container in the manifests and the chart.
const CONTAINER: &str = "manager";

/// Arguments of `kubectl lws version`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws version             Print the versions of the plugin and the manager
  kubectl lws version --client    Print only the plugin's version

The manager's version is the image tag in its Deployment.")]
pub struct Arguments {
    /// Print only the plugin's version, without contacting a cluster.
    #[arg(long)]
    client: bool,
    /// Namespace that the manager runs in.
    #[arg(long, value_name = "NAMESPACE", default_value = "lws-system")]
    system_namespace: String,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The report. Its fields define the JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Versions<'a> {
    client_version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    manager_version: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    manager_image: Option<&'a str>,
}

/// Prints the versions. A manager that cannot be found is only a warning, because the plugin also
/// works without a cluster, and most users cannot read the manager's namespace.
pub async fn run(connection: &Connection, arguments: &Arguments) -> Result<ExitCode> {
    let mut manager = None;
    if !arguments.client {
        match fetch_manager(connection, &arguments.system_namespace).await {
            Ok(found) => manager = Some(found),
            Err(error) => output::warn(&error.context("cannot read the manager's version")),
        }
    }
    let image = manager.as_ref().and_then(manager_image);
    let versions = Versions {
        client_version: concat!("v", env!("CARGO_PKG_VERSION")),
        manager_version: image.and_then(tag),
        manager_image: image,
    };
    let text = output::format(&versions, arguments.output, || render(&versions))?;
    output::print(&text)?;
    Ok(ExitCode::SUCCESS)
}

async fn fetch_manager(connection: &Connection, namespace: &str) -> Result<Deployment> {
    let cluster = connection.connect().await?;
    let found = manager::manager(&cluster.client, namespace).await;
    found.map_err(anyhow::Error::msg)?.with_context(|| {
        format!("its Deployment is not in namespace {namespace}; set --system-namespace")
    })
}

fn manager_image(manager: &Deployment) -> Option<&str> {
    let containers = &manager.spec.template.spec.as_ref()?.containers;
    let named = containers.iter().find(|found| found.name == CONTAINER);
    named.or(containers.first())?.image.as_deref()
}

/// Returns the tag of an image of the form `[HOST[:PORT]/]NAME[:TAG][@DIGEST]`.
fn tag(image: &str) -> Option<&str> {
    let name = image.split('@').next()?.rsplit('/').next()?;
    let (_, tag) = name.split_once(':')?;
    Some(tag)
}

fn render(versions: &Versions<'_>) -> String {
    let mut text = format!("Client Version: {}\n", versions.client_version);
    if let Some(image) = versions.manager_image {
        let version = output::one_line(versions.manager_version.unwrap_or("unknown"));
        text.push_str(&format!("Manager Version: {version}\n"));
        text.push_str(&format!("Manager Image: {}\n", output::one_line(image)));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::from_json;

    #[test]
    fn version_is_the_tag_of_the_managers_image() {
        for (image, expected) in [
            ("lws:v1.2.3", Some("v1.2.3")),
            ("localhost:5000/lws:v1.2.3@sha256:0a", Some("v1.2.3")),
            ("localhost:5000/lws@sha256:0a", None),
            ("localhost:5000/lws", None),
        ] {
            let containers =
                json!([{"name": "proxy", "image": "proxy:9"}, {"name": "manager", "image": image}]);
            let spec = json!({"selector": {}, "template": {"spec": {"containers": containers}}});
            let manager: Deployment = from_json(json!({"metadata": {}, "spec": spec}));
            assert_eq!(manager_image(&manager).and_then(tag), expected, "{image}");
        }
    }
}
