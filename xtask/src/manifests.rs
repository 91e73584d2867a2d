//! `cargo xtask manifests`: renders `config/default` into `manifests.yaml`, or checks that the
//! committed file is up to date.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use lws_testenv::{Progress, Tool, Tools};
use serde_json::Value;

use crate::repository;

/// The rendered file, relative to the repository root.
pub const FILE: &str = "manifests.yaml";
const SOURCE: &str = "config/default";
/// Client-side apply stores the whole object in an annotation, which is limited to 256 KiB.
const MAX_CRD_BYTES: usize = 200_000;

/// Arguments of `cargo xtask manifests`.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  cargo xtask manifests --check")]
pub struct Arguments {
    /// Writes nothing and fails when the committed file differs.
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

/// Regenerates the file.
pub fn write() -> Result<()> {
    let rendered = render(&repository::root().join(SOURCE))?;
    fs::write(path(), rendered).with_context(|| format!("failed to write {FILE}"))
}

/// Fails if the file is out of date or has a CRD that is too large for client-side apply.
pub fn check_committed() -> Result<()> {
    let committed = fs::read_to_string(path()).unwrap_or_default();
    if committed != render(&repository::root().join(SOURCE))? {
        bail!("{FILE} is not up to date; run `cargo xtask manifests` and commit the result");
    }
    check_sizes(&committed)
}

fn render(dir: &Path) -> Result<String> {
    let kubectl = Tools::ensure_one(Tool::Kubectl, Progress::stderr())?;
    let mut command = Command::new(kubectl);
    command.arg("kustomize").arg(dir);
    repository::output(&mut command)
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

fn path() -> PathBuf {
    repository::root().join(FILE)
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
        let committed = fs::read_to_string(path()).unwrap();
        assert_eq!(definitions(&committed).count(), 3);
        check_sizes(&committed).unwrap();
    }
}
