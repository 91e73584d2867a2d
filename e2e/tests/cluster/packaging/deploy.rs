//! Runs `cargo xtask deploy` with stubs for the image tools, and a real kubectl and API server.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use lws_e2e::build_xtask;
use lws_e2e::fixtures::documents::default_chart;
use lws_testenv::{Cluster, Options, Tools, name_in_checkout};
use tempfile::TempDir;

static XTASK: LazyLock<PathBuf> = LazyLock::new(|| build_xtask().unwrap());

/// A script that replaces a tool. It logs its command line, fails if that starts with `$FAILING`,
/// and derives the ID of a built image from the tool's name. As with buildx, the ID differs for
/// every build unless attestations are off.
const STUB: &str = r#"#!/bin/sh
tool="${0##*/}"
echo "$tool $*" >>"$PATH/calls"
if [ "$tool $1" = "$FAILING" ]; then exit 1; fi
if [ "$2" = --iidfile ]; then echo "$tool-${BUILDX_NO_DEFAULT_ATTESTATIONS:-$$}" >"$3"; fi
"#;
/// The arguments for deploying to a kind cluster and to a remote cluster.
const KIND: &[&str] = &["--context=kind-dev"];
const REMOTE: &[&str] = &["--context=remote", "--image=registry.example/lws:dev"];

/// A directory of stub tools, which is the only entry in the PATH of `cargo xtask deploy`.
struct ToolDir(TempDir);

impl ToolDir {
    fn with(tools: &[&str]) -> Self {
        let this = Self(tempfile::tempdir().unwrap());
        for tool in tools {
            fs::write(this.path(tool), STUB).unwrap();
            fs::set_permissions(this.path(tool), fs::Permissions::from_mode(0o755)).unwrap();
        }
        this
    }

    /// Adds the real kubectl, and the cluster as a context that is not the current one.
    fn connect(self, cluster: &Cluster, context: &str) -> Self {
        symlink(cluster.kubectl_path(), self.path("kubectl")).unwrap();
        let mut config = cluster
            .kubectl_json(&["config", "view", "--flatten"])
            .unwrap();
        config["contexts"][0]["name"] = context.into();
        config["current-context"] = "".into();
        fs::write(self.path("kubeconfig"), config.to_string()).unwrap();
        self
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn calls(&self) -> String {
        fs::read_to_string(self.path("calls")).unwrap_or_default()
    }

    /// Deploys while the stub command `failing` fails. Returns stderr as the error.
    fn deploy(&self, arguments: &[&str], failing: &str) -> Result<(), String> {
        let output = Command::new(&*XTASK)
            .arg("deploy")
            .args(arguments)
            .env("PATH", self.0.path())
            .env("KUBECONFIG", self.path("kubeconfig"))
            .env("KUBECACHEDIR", self.path("cache"))
            .env("FAILING", failing)
            .output()
            .unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        output.status.success().then_some(()).ok_or(stderr)
    }
}

#[test]
fn reports_a_missing_prerequisite_in_one_line_before_building() {
    // Installed tools, arguments, the command that fails, and the expected error.
    let cases: [(&[&str], &[&str], &str, &str); 6] = [
        (&["docker"], REMOTE, "", "kubectl is not on PATH"),
        (&["kubectl", "docker"], KIND, "", "kind is not on PATH"),
        (&["kubectl"], REMOTE, "", "docker, podman and buildah"),
        (&["kubectl", "docker"], REMOTE, "docker info", "not usable"),
        (&["kubectl", "docker"], &REMOTE[..1], "", "pass --image"),
        (
            &["kubectl", "docker"],
            REMOTE,
            "kubectl --context",
            "cannot use context remote",
        ),
    ];
    for (tools, arguments, failing, expected) in cases {
        let tool_dir = ToolDir::with(tools);
        let error = tool_dir.deploy(arguments, failing).unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert_eq!(error.lines().count(), 1, "{error}");
        assert!(!tool_dir.calls().contains(" build "));
    }
}

#[test]
fn installs_nothing_without_an_image() {
    for (arguments, failing) in [
        (REMOTE, "docker build"),
        (REMOTE, "docker push"),
        (KIND, "docker save"),
        (KIND, "kind load"),
    ] {
        let tool_dir = ToolDir::with(&["kubectl", "docker", "kind"]);
        let error = tool_dir.deploy(arguments, failing).unwrap_err();
        assert!(error.contains(failing), "{error}");
        assert!(!tool_dir.calls().contains(" apply "));
    }
}

#[test]
fn installs_the_built_image_and_waits_for_the_rollout() {
    let options = Options {
        kubernetes: Tools::version_under_test().unwrap(),
        ..Options::new(&name_in_checkout("deploy"))
    };
    let cluster = Cluster::temporary(&options).unwrap();
    let available_container = || {
        let list = cluster
            .kubectl_json(&["get", "deployments", "--namespace=lws-system"])
            .unwrap();
        let deployment = &list["items"][0];
        assert_eq!(deployment["status"]["availableReplicas"], 2);
        deployment["spec"]["template"]["spec"]["containers"][0].clone()
    };

    let kind = ToolDir::with(&["docker", "podman", "kind"]).connect(&cluster, "kind-dev");
    kind.deploy(KIND, "docker info").unwrap();
    assert!(kind.calls().contains("podman save"));
    assert!(kind.calls().contains("kind load image-archive --name dev"));
    assert!(!kind.calls().contains(" push "));
    assert_eq!(
        available_container()["image"],
        default_chart().container()["image"]
    );

    let remote = ToolDir::with(&["docker", "buildah"]).connect(&cluster, "remote");
    remote.deploy(REMOTE, "").unwrap();
    assert!(
        remote
            .calls()
            .contains("docker push registry.example/lws:dev")
    );
    let container = available_container();
    assert_eq!(container["image"], "registry.example/lws:dev");
    assert_eq!(container["imagePullPolicy"], "Always");

    // No new pod can be scheduled now. The same image needs none, but another under its tag does.
    cluster
        .kubectl(&["cordon", "--selector=type=kwok"])
        .unwrap();
    remote
        .deploy(&[REMOTE, &["--timeout=30s"]].concat(), "")
        .unwrap();
    let error = remote
        .deploy(&[REMOTE, &["--timeout=1s"]].concat(), "docker info")
        .unwrap_err();
    assert!(error.contains("the manager is not available"), "{error}");
}
