//! `cargo xtask crds`: generates or checks the CRDs in `crds/` and in the chart, and the Kustomize
//! component for users' overlays. It also regenerates the Kubernetes schemas that the CRDs embed.

use std::path::PathBuf;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::generated::{self, Files};

mod fragments;
mod kustomize;

/// Arguments of `cargo xtask crds`.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  cargo xtask crds --check")]
pub struct Arguments {
    /// Writes nothing and fails when a committed file differs.
    #[arg(long, conflicts_with = "fragments")]
    check: bool,
    /// Derives crates/api/schema/ from this OpenAPI v3 document of core/v1 (in Kubernetes' sources
    /// api/openapi-spec/v3/api__v1_openapi.json) instead of writing CRDs.
    #[arg(long, value_name = "FILE")]
    fragments: Option<PathBuf>,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    match &arguments.fragments {
        Some(source) => generated::write(fragments::derive(source)?),
        None if arguments.check => check_committed(),
        None => generated::write(crds()?),
    }
}

/// Fails if a committed CRD is out of date.
pub fn check_committed() -> Result<()> {
    generated::check(crds()?, "crds")
}

/// Generates the CRD files, their kustomization, their copies in the chart and the component.
fn crds() -> Result<Files> {
    let crds = lws_api::crd::all().context("a file in crates/api/schema is not JSON")?;
    let mut files = kustomize::files(&crds)?;
    let mut kustomization = String::from(
        "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nresources:\n",
    );
    for crd in crds {
        kustomization.push_str(&format!("- {}\n", crd.file));
        for dir in ["crds", "charts/lws/crds"] {
            files.push((format!("{dir}/{}", crd.file), yaml(&crd.definition)?));
        }
    }
    files.push(("crds/kustomization.yaml".to_owned(), kustomization));
    Ok(files)
}

fn yaml(value: &Value) -> Result<String> {
    let text = serde_saphyr::to_string(value).context("failed to write YAML")?;
    Ok(format!("---\n{}\n", text.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_files_are_up_to_date() {
        check_committed().unwrap();
    }

    #[test]
    fn yaml_round_trips() {
        for crd in lws_api::crd::all().unwrap() {
            let read: Value = serde_saphyr::from_str(&yaml(&crd.definition).unwrap()).unwrap();
            assert!(read == crd.definition, "{} differs", crd.file);
        }
    }
}
