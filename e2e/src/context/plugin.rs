//! Runs `kubectl lws` in the namespace of a test.

use std::os::unix::fs::symlink;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::task::spawn_blocking;

use super::TestContext;
use crate::cluster::{build_plugin, plugin_command};

/// The result of running the plugin.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// Whether the exit code was 0.
    pub success: bool,
    /// The exit code, or `None` if a signal ended the plugin.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

impl CommandOutput {
    /// Returns whether the standard output contains `text`, wherever its lines are wrapped.
    pub fn mentions(&self, text: &str) -> bool {
        let words = self.stdout.split_whitespace().filter(|word| *word != "│");
        words.collect::<Vec<_>>().join(" ").contains(text)
    }
}

impl TestContext {
    /// Runs the plugin.
    pub async fn plugin(&self, arguments: &[&str]) -> Result<CommandOutput> {
        self.plugin_with(arguments, "").await
    }

    /// Runs the plugin with `input` on stdin.
    pub async fn plugin_with(&self, arguments: &[&str], input: &str) -> Result<CommandOutput> {
        let mut child = Command::from(plugin_command(self.env().target())?)
            .args(["-n", self.namespace()])
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("failed to start the plugin")?;
        if let Some(mut stdin) = child.stdin.take() {
            // The plugin may exit without reading its input.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
        let output = child.wait_with_output().await?;
        Ok(CommandOutput {
            success: output.status.success(),
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Waits until `kubectl lws status SET` prints the command that raises `maxUnavailable`, and
    /// runs that command. A rollout gives the advice once its pods have lacked nodes for a minute.
    pub async fn raise_max_unavailable_as_printed(&self, set: &str) -> Result<()> {
        let mut output = String::new();
        for _ in 0..60 {
            output = self.plugin(&["status", set]).await?.stdout;
            let mut lines = output.lines();
            let command = lines.find_map(|line| line.trim().strip_prefix("kubectl patch "));
            if let Some(arguments) = command {
                // A shell runs the command, because users paste it into one.
                let result = Command::new("sh")
                    .args(["-c", &format!("\"$0\" patch {arguments}")])
                    .arg(self.env().target().kubectl_path())
                    .output()
                    .await?;
                let error = String::from_utf8_lossy(&result.stderr);
                ensure!(result.status.success(), "the command failed: {error}");
                return Ok(());
            }
            tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        }
        anyhow::bail!("the plugin prints no command:\n{output}")
    }

    /// Returns kubectl's shell completions for the last of the `words` after `kubectl lws`.
    pub async fn completions(&self, words: &[&str]) -> Result<String> {
        let (dir, plugin) = (tempfile::tempdir()?, spawn_blocking(build_plugin).await??);
        for name in ["kubectl-lws", "kubectl_complete-lws"] {
            symlink(&plugin, dir.path().join(name))?;
        }
        let target = self.env().target();
        let mut kubectl = Command::new(target.kubectl_path());
        kubectl.args(["__complete", "lws", "-n", self.namespace()]);
        kubectl.args(words).env("PATH", dir.path());
        kubectl.env("KUBECONFIG", target.kubeconfig());
        Ok(String::from_utf8(kubectl.output().await?.stdout)?)
    }

    /// Runs the plugin with a manifest on its stdin, and parses the JSON that it prints.
    pub async fn plugin_json(&self, arguments: &[&str], manifest: &Value) -> Result<Value> {
        let output = self.plugin_with(arguments, &manifest.to_string()).await?;
        ensure!(output.success, "{}{}", output.stdout, output.stderr);
        Ok(serde_json::from_str(&output.stdout)?)
    }
}
