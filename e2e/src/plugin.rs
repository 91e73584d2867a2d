//! Running `kubectl lws` in the namespace of a test.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::TestContext;
use crate::cluster::build_plugin;

/// What the plugin said, and how it ended.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// It ended with 0.
    pub success: bool,
    /// Its stdout.
    pub stdout: String,
    /// Its stderr.
    pub stderr: String,
}

impl TestContext {
    /// Runs the plugin.
    pub async fn plugin(&self, arguments: &[&str]) -> Result<CommandOutput> {
        self.plugin_with(arguments, "").await
    }

    /// Runs the plugin with something on its stdin.
    pub async fn plugin_with(&self, arguments: &[&str], input: &str) -> Result<CommandOutput> {
        let words: Vec<String> = ["-n", self.namespace(), "--kubeconfig"]
            .into_iter()
            .map(str::to_owned)
            .chain([self.env().target().kubeconfig().display().to_string()])
            .chain(arguments.iter().map(|word| (*word).to_owned()))
            .collect();
        let input = input.to_owned();
        tokio::task::spawn_blocking(move || run(&words, &input)).await?
    }

    /// What kubectl offers for the last word after `kubectl lws`, when the plugin is installed as its page says.
    pub async fn completions(&self, words: &[&str]) -> Result<String> {
        let folder = std::env::temp_dir().join(format!("{}-path", self.namespace()));
        let target = self.env().target();
        let mut kubectl = Command::new(target.kubectl_path());
        kubectl.args(["__complete", "lws", "-n", self.namespace()]);
        kubectl.args(words).env("PATH", &folder);
        kubectl.env("KUBECONFIG", target.kubeconfig());
        let output = tokio::task::spawn_blocking(move || {
            let plugin = build_plugin()?;
            fs::create_dir_all(&folder)?;
            for name in ["kubectl-lws", "kubectl_complete-lws"] {
                symlink(&plugin, folder.join(name))?;
            }
            let output = kubectl.output()?;
            fs::remove_dir_all(&folder)?;
            anyhow::Ok(output)
        });
        Ok(String::from_utf8(output.await??.stdout)?)
    }

    /// Runs the plugin with a manifest on its stdin, and reads the JSON that it prints.
    pub async fn plugin_json(&self, arguments: &[&str], manifest: &Value) -> Result<Value> {
        let said = self.plugin_with(arguments, &manifest.to_string()).await?;
        ensure!(said.success, "{}{}", said.stdout, said.stderr);
        Ok(serde_json::from_str(&said.stdout)?)
    }
}

fn run(words: &[String], input: &str) -> Result<CommandOutput> {
    let mut child = Command::new(build_plugin()?)
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot start the plugin")?;
    if let Some(mut stdin) = child.stdin.take() {
        // The plugin may end without reading.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output()?;
    Ok(CommandOutput {
        success: output.status.success(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}
