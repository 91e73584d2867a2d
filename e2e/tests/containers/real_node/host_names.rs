//! Runs the release plugin on a host whose name service modules it cannot load.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use lws_e2e::run_exclusively;
use lws_testenv::ReleaseBuild;

const KUBECONFIG: &str = "{current-context: a, contexts: [{name: a, context: {cluster: a}}], \
    clusters: [{name: a, cluster: {server: 'http://localhost:1'}}]}";

#[tokio::test]
async fn release_plugin_resolves_names_whatever_the_host_configures() -> Result<()> {
    run_exclusively(|| {
        let manager = ReleaseBuild::host()?.build_manager()?;
        let directory = tempfile::tempdir()?;
        fs::write(directory.path().join("kubeconfig"), KUBECONFIG)?;
        let modules = "hosts: missing [UNAVAIL=return] files\n";
        fs::write(directory.path().join("nsswitch.conf"), modules)?;
        let script = r#"mount --bind nsswitch.conf /etc/nsswitch.conf &&
            exec "$0" status --kubeconfig=kubeconfig"#;
        let output = Command::new("unshare")
            .args(["--mount", "--net", "sh", "-c", script])
            .arg(manager.with_file_name("kubectl-lws"))
            .current_dir(&directory)
            .output()?;
        // The namespace has no network, so the plugin can get no further than to connect.
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(error.contains("tcp connect error"), "{error}");
        Ok(())
    })
    .await
}
