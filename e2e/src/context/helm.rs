//! Deploys a test object with Helm.

use std::fs;
use std::process::Output;

use anyhow::Result;
use lws_testenv::{Progress, Tool, Tools};
use serde_json::Value;
use tokio::process::Command;

use super::TestContext;

impl TestContext {
    /// Installs or upgrades a release whose chart contains `object`.
    pub async fn helm_upgrade(&self, object: impl Into<Value>, flags: &[&str]) -> Result<Output> {
        let chart = std::env::temp_dir().join(format!("{}-chart", self.namespace()));
        fs::create_dir_all(chart.join("templates"))?;
        fs::write(
            chart.join("Chart.yaml"),
            "apiVersion: v2\nname: demo\nversion: 0.1.0\n",
        )?;
        fs::write(chart.join("templates/set.yaml"), object.into().to_string())?;
        let output = Command::new(Tools::ensure_one(Tool::Helm, Progress::Lines)?)
            .args(["upgrade", "--install", "demo", "-n", self.namespace()])
            .arg(&chart)
            .args(flags)
            .env("KUBECONFIG", self.env().target().kubeconfig())
            .env("KUBECACHEDIR", chart.join(".cache"))
            .envs(["CACHE", "CONFIG", "DATA"].map(|kind| (format!("HELM_{kind}_HOME"), &chart)))
            .env("HELM_NO_PLUGINS", "1")
            .output()
            .await?;
        fs::remove_dir_all(&chart)?;
        Ok(output)
    }
}
