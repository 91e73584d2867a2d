//! Installs KServe's API and presets, and runs its reconciler as a local process.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use lws_testenv::{Component, Progress, Request, Target, Tool, Tools};
use serde_json::{Value, json};

use crate::background::BackgroundCommand;
use crate::context::{TestContext, wait_for};

/// The namespace in which KServe looks for its configuration and its presets.
const NAMESPACE: &str = "kserve";
const CRDS: [&str; 2] = ["llminferenceservices", "llminferenceserviceconfigs"];

/// A running controller for LLMInferenceServices. It has no webhooks, and runs as the
/// administrator.
pub struct KServe {
    _process: BackgroundCommand,
}

impl KServe {
    /// Builds, installs and starts KServe.
    pub async fn start(ctx: &TestContext) -> Result<Self> {
        let binary = Tools::ensure_one(Tool::KServe, Progress::Quiet)?;
        let config = Tools::source_dir(Tool::KServe)?.join("config");
        let target = ctx.env().target();
        for name in CRDS {
            target.create(&[crd(target, &config, name)?])?;
        }
        target.kubectl(&["create", "namespace", NAMESPACE])?;
        for dir in ["configmap", "llmisvcconfig"] {
            let dir = config.join(dir).display().to_string();
            wait_for(&format!("{dir} is applied"), async || {
                let apply = ["apply", "--server-side", "--kustomize", &dir];
                Ok(target.kubectl(&apply).is_ok())
            })
            .await?;
        }

        let mut command = Command::new(binary);
        command
            .env("KUBECONFIG", target.kubeconfig())
            .env("POD_NAMESPACE", NAMESPACE)
            .arg("--logtostderr=false")
            .arg("--stderrthreshold=FATAL")
            .arg("--one_output")
            .arg("--log_file")
            .arg(log_file(ctx));
        let mut process = BackgroundCommand::start(&mut command)?;
        wait_for("KServe has started its controller", async || {
            ensure!(!process.has_exited()?, "KServe has exited");
            let log = fs::read_to_string(log_file(ctx)).unwrap_or_default();
            Ok(log.contains("Starting workers"))
        })
        .await?;
        Ok(Self { _process: process })
    }

    /// Returns whether KServe sent a request. Go clients name their binary in the user agent.
    pub fn has_sent(request: &Request) -> bool {
        request.agent.starts_with(Tool::KServe.name())
    }
}

/// Returns a CRD with only its stored version, because the others need a conversion webhook.
fn crd(target: &Target, config: &Path, name: &str) -> Result<Value> {
    let file = config.join(format!("crd/minimal/llmisvc/serving.kserve.io_{name}.yaml"));
    let mut crd = target.render(&file)?.pop().context("the file has no CRD")?;
    let versions = crd["spec"]["versions"].as_array_mut();
    versions
        .context("the CRD has no versions")?
        .retain(|version| version["storage"] == json!(true));
    Ok(crd)
}

/// Returns the path of KServe's log, beside those of the cluster's components.
fn log_file(ctx: &TestContext) -> PathBuf {
    let sibling = ctx.env().cluster().log(Component::Kwok);
    sibling.with_file_name("kserve.log")
}
