//! Builds the binaries under test and configures the [`TestEnv`] of a test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, LazyLock};

use anyhow::{Result, anyhow, ensure};
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use lws_testenv::{
    Certificates, Kubernetes, MINIMAL_VARIABLE, ManagerOptions, Options, Target, TestEnv, Tools,
    name_in_checkout,
};
use serde_json::{Value, json};

/// Returns the environment that all tests of this checkout share.
///
/// `cargo xtask test` starts and stops its cluster. Otherwise the first test starts it, and it
/// keeps running until `cargo xtask cluster down --all`.
pub(crate) fn shared() -> Result<Arc<TestEnv>> {
    static ENV: LazyLock<Result<Arc<TestEnv>>> = LazyLock::new(|| {
        let options = cluster_options(&name_in_checkout("e2e"));
        TestEnv::shared(&options, manager_options(options.kubernetes)?).map(Arc::new)
    });
    ENV.as_ref()
        .cloned()
        .map_err(|error| anyhow!("failed to start the shared cluster: {error:#}"))
}

/// Starts an environment for one test. With [`Certificates::Secret`], the test starts the manager.
pub(crate) fn dedicated(
    name: &str,
    certificates: Certificates,
    configure: impl FnOnce(&mut Options),
) -> Result<TestEnv> {
    // The name is the same in every run, so that a run replaces the logs of the previous one.
    let mut options = cluster_options(&name_in_checkout(&format!("e2e-{name}")));
    configure(&mut options);
    let env = TestEnv::temporary(&options, certificates, manager_options(options.kubernetes)?)?;
    if certificates == Certificates::Files {
        env.start_manager()?;
    }
    Ok(env)
}

/// Loads a client configuration from a kubeconfig file.
pub async fn client_config(kubeconfig: &Path) -> Result<Config> {
    let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
    Ok(Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?)
}

/// Returns the version under test: `$LWS_KUBERNETES`, or the one that needs no compiling.
fn kubernetes() -> Kubernetes {
    static VERSION: LazyLock<Kubernetes> =
        LazyLock::new(|| Tools::version_under_test().expect("a usable version of Kubernetes"));
    *VERSION
}

/// Returns the `maxUnavailable` that a StatefulSet stores if `applied` is written. Kubernetes
/// versions without the MaxUnavailableStatefulSet feature gate drop the field, which gives null.
pub fn stored_max_unavailable(applied: i64) -> Value {
    json!(kubernetes().has_max_unavailable().then_some(applied))
}

fn cluster_options(name: &str) -> Options {
    Options {
        kubernetes: kubernetes(),
        ..Options::new(name)
    }
}

fn manager_options(version: Kubernetes) -> Result<ManagerOptions> {
    let mut options = ManagerOptions::new(&build_manager()?);
    if std::env::var_os(MINIMAL_VARIABLE).is_some() {
        let gates = "--feature-gates=ClaimDeletion=false,DisruptionPolicy=false";
        options.arguments.push(gates.to_owned());
        return Ok(options);
    }
    // Native gang scheduling affects only objects that set `spec.scheduling`.
    if version.has_gang_scheduling() {
        options.config = json!({
            "featureGates": {"WorkloadAwareScheduling": true},
            "gangSchedulingManagement": {"schedulerProvider": "kubernetes"},
        });
    }
    Ok(options)
}

/// Builds the manager once per process and returns its path.
pub fn build_manager() -> Result<PathBuf> {
    build("lws-manager")
}

/// Builds the kubectl plugin once per process and returns its path.
pub fn build_plugin() -> Result<PathBuf> {
    build("kubectl-lws")
}

/// Returns a command that runs the kubectl plugin as a cluster's administrator.
pub fn plugin_command(target: &Target) -> Result<Command> {
    let mut command = Command::new(build_plugin()?);
    command.arg("--kubeconfig").arg(target.kubeconfig());
    Ok(command)
}

fn build(binary: &str) -> Result<PathBuf> {
    static DIR: LazyLock<Result<PathBuf>> = LazyLock::new(|| {
        let output = lws_testenv::build_binaries().arg("--quiet").output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{stderr}");
        Ok(lws_testenv::target_directory()?.join("debug"))
    });
    DIR.as_ref()
        .map(|dir| dir.join(binary))
        .map_err(|error| anyhow!("failed to build {binary}: {error:#}"))
}
