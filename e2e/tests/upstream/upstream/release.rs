//! The release of upstream under test.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

const VARIABLE: &str = "LWS_UPSTREAM";
const HELP: &str = "set LWS_UPSTREAM to a directory with upstream's binary `manager`, its chart in \
    `lws`, and its `manifests.yaml`; see docs/reference/test-suites.md";

/// A directory with upstream's manager, chart and manifests.
#[derive(Clone)]
pub struct Release {
    pub dir: PathBuf,
    /// The chart's `appVersion`, such as `v1.1.0`.
    pub version: String,
}

impl Release {
    pub fn from_env() -> Result<Self> {
        let dir = std::path::absolute(std::env::var_os(VARIABLE).context(HELP)?)?;
        for file in ["manager", "lws/Chart.yaml", "manifests.yaml"] {
            let path = dir.join(file);
            ensure!(path.is_file(), "{} is missing: {HELP}", path.display());
        }
        let chart = read_yaml(&dir.join("lws/Chart.yaml"))?;
        let version = chart["appVersion"].as_str().context("no appVersion")?;
        Ok(Self {
            version: version.to_owned(),
            dir,
        })
    }

    /// Returns whether the release precedes canaries, `maxConcurrentSlices` and the
    /// `placementPolicy` of a LeaderWorkerSet.
    pub fn is_v1_0(&self) -> bool {
        self.version.starts_with("v1.0.")
    }
}

pub fn read_yaml(path: &Path) -> Result<Value> {
    let parse = || anyhow::Ok(serde_saphyr::from_str(&fs::read_to_string(path)?)?);
    parse().with_context(|| format!("failed to read {}", path.display()))
}
