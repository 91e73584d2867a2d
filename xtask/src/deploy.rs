//! `cargo xtask deploy`: builds the image and installs the manager in a cluster.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;

use crate::{manifests, repository};

const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));
const NAMESPACE: &str = "lws-system";
const DEPLOYMENT: &str = "lws-controller-manager";
const ENGINES: [&str; 3] = ["docker", "podman", "buildah"];
const EXAMPLES: &str = "Examples:
  cargo xtask deploy --context kind-kind
  cargo xtask deploy --context staging --image registry.example/lws:dev

Needs kubectl, and docker with buildx, podman or buildah. For a context named kind-NAME the image
is loaded into that kind cluster. For any other context it is pushed.";

/// Arguments of `cargo xtask deploy`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The kubeconfig context to install into.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    context: String,
    /// The image name and tag. Required unless the context is a kind cluster.
    #[arg(long, value_name = "REF", value_parser = qualify)]
    image: Option<String>,
    /// Time to wait for the manager to become available, such as 90s or 1h30m. Unlimited if 0.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    timeout: String,
}

/// Runs the command. Checks the tools and the cluster before the build, which takes minutes.
pub fn run(arguments: &Arguments) -> Result<()> {
    let Arguments {
        context,
        image,
        timeout,
    } = arguments;
    let kind_cluster = context.strip_prefix("kind-");
    ensure!(
        image.is_some() || kind_cluster.is_some(),
        "context {context} is not a kind cluster, so pass --image with a registry it can pull from"
    );
    let reference = image
        .clone()
        .unwrap_or_else(|| format!("localhost/lws:{VERSION}"));
    require("kubectl")?;
    if kind_cluster.is_some() {
        require("kind")?;
    }
    let engine = find_engine()?;
    let nodes = node_architectures(context)?;
    let architecture = choose_architecture(&nodes, std::env::consts::ARCH);

    let scratch = tempfile::tempdir().context("failed to create a temporary directory")?;
    println!(
        "Building the image. The first build takes 25 to 40 CPU minutes, and the compiler prints \
         nothing while it optimizes the binary."
    );
    let image = Image::build(engine, reference, architecture, scratch.path())?;
    let pull_policy = if let Some(cluster) = kind_cluster {
        image.load_into_kind(cluster, scratch.path())?;
        "IfNotPresent"
    } else {
        repository::run(Command::new(engine).args(["push", &image.reference]))?;
        // Nodes may have cached an earlier image with this tag.
        "Always"
    };
    write_overlay(&image, pull_policy, scratch.path())?;
    repository::run(
        kubectl(context)
            .args(["apply", "--server-side", "--kustomize"])
            .arg(scratch.path()),
    )?;
    repository::run(
        kubectl(context)
            .args(["rollout", "status", "deployment", DEPLOYMENT])
            .args(["--namespace", NAMESPACE, "--timeout", timeout]),
    )
    .with_context(|| format!("the manager is not available; check the pods in {NAMESPACE}"))?;
    println!("The manager is available in context {context}.");
    Ok(())
}

/// Accepts a duration for kubectl, which would reject an invalid one only after the installation.
///
/// `kube::core::Duration` accepts `1m0` and an empty string, and panics on `1h-5m`.
fn duration(text: &str) -> Result<String> {
    /// Keeps a number of hours within the range of a Go duration.
    const MAX_NUMBER: f64 = 1e6;
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut numbers = text
        .split(|c: char| !is_numeric(c))
        .filter(|part| !part.is_empty());
    let mut units = text.split(is_numeric).filter(|part| !part.is_empty());
    let is_valid = text.starts_with(is_numeric)
        && !text.ends_with(is_numeric)
        && numbers.all(|number| number.parse::<f64>().is_ok_and(|value| value <= MAX_NUMBER))
        && units.all(|unit| matches!(unit, "ms" | "s" | "m" | "h"));
    ensure!(
        is_valid || text == "0",
        "expected a duration such as 90s or 1h30m"
    );
    Ok(text.to_owned())
}

/// Expands a short image name as a node does. Podman and Buildah would prefix `localhost/` instead.
fn qualify(image: &str) -> Result<String> {
    ensure!(
        !image.is_empty() && !image.contains(['@', ' ']),
        "expected NAME or NAME:TAG"
    );
    Ok(match image.split_once('/') {
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => image.to_owned(),
        Some(_) => format!("docker.io/{image}"),
        None => format!("docker.io/library/{image}"),
    })
}

fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

fn require(program: &str) -> Result<()> {
    ensure!(
        is_installed(program),
        "{program} is not on PATH; install it and try again"
    );
    Ok(())
}

/// Returns the first usable container engine. This skips a Docker client without a daemon.
fn find_engine() -> Result<&'static str> {
    let installed = || ENGINES.into_iter().filter(|engine| is_installed(engine));
    let Some(first) = installed().next() else {
        bail!("none of docker, podman and buildah is on PATH; install one to build the image");
    };
    installed()
        .find(|engine| repository::output(Command::new(engine).arg("info")).is_ok())
        .with_context(|| format!("{first} is installed but not usable; `{first} info` shows why"))
}

fn kubectl(context: &str) -> Command {
    let mut command = Command::new("kubectl");
    command.args(["--context", context]);
    command
}

/// Returns the architecture of each node, separated by spaces.
fn node_architectures(context: &str) -> Result<String> {
    repository::output(kubectl(context).args([
        "get",
        "nodes",
        "--request-timeout=30s",
        "--output=jsonpath={.items[*].status.nodeInfo.architecture}",
    ]))
    .with_context(|| format!("cannot use context {context}"))
}

/// Chooses one of the architectures in `nodes`. It prefers the host's, which needs no emulation.
fn choose_architecture<'a>(nodes: &'a str, host: &'a str) -> &'a str {
    let host = match host {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    if nodes.split_whitespace().any(|node| node == host) {
        return host;
    }
    nodes.split_whitespace().min().unwrap_or(host)
}

/// An image in a container engine's local storage.
struct Image {
    engine: &'static str,
    reference: String,
    architecture: String,
    id: String,
}

impl Image {
    fn build(
        engine: &'static str,
        reference: String,
        architecture: &str,
        scratch: &Path,
    ) -> Result<Self> {
        let id_file = scratch.join("image-id");
        repository::run(
            Command::new(engine)
                .args(["build", "--iidfile"])
                .arg(&id_file)
                .args(["--tag", &reference])
                .arg(format!("--platform=linux/{architecture}"))
                .arg(".")
                // The Dockerfile's cache mounts need BuildKit, which is opt-in before Docker 23.
                .env("DOCKER_BUILDKIT", "1")
                // Attestations give every build a new ID, which would restart unchanged managers.
                // Test: `installs_the_built_image_and_waits_for_the_rollout`.
                .env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1")
                .current_dir(repository::root()),
        )?;
        let id =
            fs::read_to_string(id_file).with_context(|| format!("{engine} wrote no image ID"))?;
        Ok(Self {
            engine,
            reference,
            architecture: architecture.to_owned(),
            id,
        })
    }

    fn load_into_kind(&self, cluster: &str, scratch: &Path) -> Result<()> {
        let archive = scratch.join("image.tar").display().to_string();
        let reference = &self.reference;
        let mut save = Command::new(self.engine);
        if self.engine == "buildah" {
            save.args([
                "push",
                reference,
                &format!("docker-archive:{archive}:{reference}"),
            ]);
        } else {
            save.args(["save", "--output", &archive, reference]);
        }
        repository::run(&mut save)?;
        repository::run(Command::new("kind").args([
            "load",
            "image-archive",
            "--name",
            cluster,
            &archive,
        ]))
    }
}

/// Writes a kustomization that installs `manifests.yaml` with the given image, on nodes that can
/// run it.
fn write_overlay(image: &Image, pull_policy: &str, directory: &Path) -> Result<()> {
    let has_image =
        json!({"key": "kubernetes.io/arch", "operator": "In", "values": [image.architecture]});
    let patch = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": DEPLOYMENT, "namespace": NAMESPACE},
        "spec": {"template": {
            // Replaces the pods when the image changes and its tag does not.
            "metadata": {"annotations": {"lws-image-id": image.id.trim()}},
            "spec": {
                "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                    "nodeSelectorTerms": [{"matchExpressions": [has_image]}],
                }}},
                "containers": [
                    {"name": "manager", "image": image.reference, "imagePullPolicy": pull_policy},
                ],
            },
        }},
    });
    let overlay =
        json!({"resources": [manifests::FILE], "patches": [{"patch": patch.to_string()}]});
    fs::copy(
        repository::root().join(manifests::FILE),
        directory.join(manifests::FILE),
    )
    .context("failed to copy the manifests")?;
    fs::write(directory.join("kustomization.yaml"), overlay.to_string())
        .context("failed to write the kustomization")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_validated_with_the_command_line() {
        let parses =
            |text: &str| crate::is_valid_command(&format!("deploy --context c --timeout={text}"));
        for text in ["0", "90s", "1.5m", "1h30m", "500ms"] {
            assert!(parses(text), "{text}");
        }
        for text in [
            "", "5", "m", "soon", "5min", "1d", "-1s", "1m5", "1.2.3s", "9999999h",
        ] {
            assert!(!parses(text), "{text}");
        }
    }

    #[test]
    fn image_is_built_for_a_node_and_preferably_for_the_host() {
        assert_eq!(choose_architecture("amd64 arm64", "aarch64"), "arm64");
        assert_eq!(choose_architecture("amd64 amd64", "aarch64"), "amd64");
        assert_eq!(choose_architecture("arm64", "x86_64"), "arm64");
        assert_eq!(choose_architecture("", "x86_64"), "amd64");
    }

    #[test]
    fn short_image_names_are_expanded() {
        assert_eq!(qualify("lws:1").unwrap(), "docker.io/library/lws:1");
        assert_eq!(qualify("team/lws").unwrap(), "docker.io/team/lws");
        for image in ["localhost/lws", "host:5000/lws", "registry.example/a/b:1"] {
            assert_eq!(qualify(image).unwrap(), image);
        }
        assert!(qualify("").is_err());
        assert!(qualify("lws@sha256:00").is_err());
    }
}
