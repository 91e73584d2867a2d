//! `cargo xtask manifests`: renders `config/` into `manifests.yaml` and the chart's RBAC rules,
//! admission policy, alerts and dashboard, or checks that the committed files are up to date.

mod chart_rules;

use std::process::Command;

use anyhow::{Context, Result, bail};
use lws_testenv::{Progress, Tool, Tools};
use serde_json::Value;

use crate::generated::{self, Files};
use crate::repository;

/// The rendered file, relative to the repository root.
pub const FILE: &str = "manifests.yaml";
const SOURCE: &str = "config/default";
/// The files of `config/components` that the chart has a copy of, and the names of the copies. Helm
/// reads no file outside of a chart.
const CHART_FILES: [(&str, &str); 3] = [
    (
        "metadata-protection/policy.yaml",
        "metadata-protection.yaml",
    ),
    ("prometheus/dashboard.json", "dashboard.json"),
    ("prometheus/rules.yaml", "rules.yaml"),
];
/// Client-side apply stores the whole object in an annotation, which is limited to 256 KiB.
const MAX_CRD_BYTES: usize = 200_000;

/// Arguments of `cargo xtask manifests`.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  cargo xtask manifests --check")]
pub struct Arguments {
    /// Writes nothing and fails when a committed file differs.
    #[arg(long)]
    check: bool,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    if arguments.check {
        return check_committed();
    }
    write()
}

/// Regenerates the files.
pub fn write() -> Result<()> {
    generated::write(render()?)
}

/// Fails if a file is out of date, or if a CRD is too large for client-side apply.
pub fn check_committed() -> Result<()> {
    generated::check(render()?, "manifests")?;
    check_sizes(&repository::read(FILE)?)
}

fn render() -> Result<Files> {
    let kubectl = Tools::ensure_one(Tool::Kubectl, Progress::Lines)?;
    let mut command = Command::new(kubectl);
    command
        .arg("kustomize")
        .arg(repository::root().join(SOURCE));
    let mut files = vec![
        (FILE.to_owned(), repository::output(&mut command)?),
        (chart_rules::FILE.to_owned(), chart_rules::render()?),
    ];
    for (source, name) in CHART_FILES {
        let content = repository::read(&format!("config/components/{source}"))?;
        files.push((format!("charts/lws/files/{name}"), content));
    }
    Ok(files)
}

fn check_sizes(manifests: &str) -> Result<()> {
    for document in definitions(manifests) {
        let definition: Value = serde_saphyr::from_str(document)
            .with_context(|| format!("a CRD in {FILE} is not valid YAML"))?;
        let size = definition.to_string().len();
        let name = definition.pointer("/metadata/name").and_then(Value::as_str);
        if size >= MAX_CRD_BYTES {
            bail!(
                "CRD {} has {size} bytes, but must have fewer than {MAX_CRD_BYTES}",
                name.unwrap_or_default()
            );
        }
    }
    Ok(())
}

fn definitions(manifests: &str) -> impl Iterator<Item = &str> {
    let documents = manifests.split("\n---\n");
    documents.filter(|document| document.contains("\nkind: CustomResourceDefinition\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_an_oversized_crd() {
        let of_size = |size: usize| {
            let filler = "x".repeat(size);
            format!(
                "apiVersion: v1\nkind: Namespace\n---\napiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata:\n  name: a.b\nspec: {filler}\n"
            )
        };
        check_sizes(&of_size(MAX_CRD_BYTES - 200)).unwrap();
        let error = check_sizes(&of_size(MAX_CRD_BYTES))
            .unwrap_err()
            .to_string();
        assert!(error.contains("a.b"), "{error}");
    }

    #[test]
    fn committed_crds_fit_client_side_apply() {
        let committed = repository::read(FILE).unwrap();
        assert_eq!(definitions(&committed).count(), 3);
        check_sizes(&committed).unwrap();
    }
}
