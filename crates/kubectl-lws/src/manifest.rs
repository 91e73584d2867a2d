//! Reads multi-document YAML or JSON manifests from files and directories.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result, bail};
use lws_api::names::{DS_GROUP, GROUP};
use lws_core::admission::set::spelling::simplify;
use lws_core::model::json::str_at;
use serde_json::Value;

use crate::cluster::Kind;

/// A LeaderWorkerSet or DisaggregatedSet from a manifest.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    pub kind: Kind,
    /// The object before defaulting.
    pub object: Value,
}

impl Manifest {
    pub fn name(&self) -> &str {
        str_at(&self.object, "/metadata/name")
    }

    pub fn namespace(&self) -> Option<&str> {
        Some(str_at(&self.object, "/metadata/namespace")).filter(|name| !name.is_empty())
    }
}

/// Reads files, directories or stdin (`-`), skipping other kinds. Fails if no object remains.
pub fn read(paths: &[PathBuf]) -> Result<Vec<Manifest>> {
    let mut manifests = Vec::new();
    for path in paths {
        let failed = || format!("cannot read {}", path.display());
        for file in files(path).with_context(failed)? {
            let failed = || format!("cannot read {}", file.display());
            let text = text(&file).with_context(failed)?;
            manifests.extend(parse(&text).with_context(failed)?);
        }
    }
    if manifests.is_empty() {
        let paths: Vec<_> = paths
            .iter()
            .map(|path| path.display().to_string())
            .collect();
        bail!(
            "no LeaderWorkerSet or DisaggregatedSet found in {}",
            paths.join(", ")
        );
    }
    Ok(manifests)
}

/// Expands a directory to its manifest files, like kubectl without `--recursive`.
fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_path_buf()]);
    }
    let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| {
        let extension = file.extension().and_then(OsStr::to_str);
        matches!(extension, Some("json" | "yaml" | "yml"))
    });
    files.sort();
    Ok(files)
}

fn text(file: &Path) -> io::Result<String> {
    if file == Path::new("-") {
        io::read_to_string(io::stdin())
    } else {
        fs::read_to_string(file)
    }
}

/// Parses the content of one file, and flattens `List` objects.
pub fn parse(text: &str) -> Result<Vec<Manifest>> {
    let mut options = serde_saphyr::Options::default();
    // Parse like kubectl: `0755` is octal as in YAML 1.1, and the last of two equal keys wins.
    options.legacy_octal_numbers = true;
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::LastWins;
    let json: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(text)
        .into_iter()
        .collect();
    let documents: Vec<Value> = match json {
        Ok(documents) => documents,
        Err(_) => serde_saphyr::from_multiple_with_options(text, options)?,
    };
    let mut manifests = Vec::new();
    for mut document in documents {
        simplify(&mut document);
        let objects = match document.get_mut("items") {
            Some(Value::Array(items)) => std::mem::take(items),
            _ => vec![document],
        };
        for object in objects {
            manifests.extend(to_manifest(object)?);
        }
    }
    Ok(manifests)
}

/// Converts an object to a [`Manifest`]. Returns `None` for other kinds, and fails on an
/// unsupported `apiVersion`.
fn to_manifest(object: Value) -> Result<Option<Manifest>> {
    let text = |pointer: &str| str_at(&object, pointer);
    let (group, version) = text("/apiVersion").split_once('/').unwrap_or_default();
    let kind = match (group, text("/kind")) {
        (GROUP, "LeaderWorkerSet") => Kind::LeaderWorkerSet,
        (DS_GROUP, "DisaggregatedSet") => Kind::DisaggregatedSet,
        _ => return Ok(None),
    };
    if version != "v1" {
        bail!(
            "{kind} has unsupported apiVersion {}; use v1",
            text("/apiVersion")
        );
    }
    Ok(Some(Manifest { kind, object }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_other_kinds() {
        let text = "
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata: {name: a}
---
apiVersion: v1
kind: Service
metadata: {name: b}
---
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata: {name: c, namespace: prod}
";
        let found = parse(text).unwrap();
        let names: Vec<_> = found
            .iter()
            .map(|m| (m.kind, m.name(), m.namespace()))
            .collect();
        assert_eq!(
            names,
            [
                (Kind::LeaderWorkerSet, "a", None),
                (Kind::DisaggregatedSet, "c", Some("prod"))
            ]
        );
    }

    #[test]
    fn reads_directories_without_recursion() {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples");
        let found = read(&[examples.join("vllm"), examples.join("nginx/lws.yaml")]).unwrap();
        let names: Vec<_> = found.iter().map(Manifest::name).collect();
        assert_eq!(
            names,
            [
                "vllm-ep",
                "vllm",
                "vllm-local",
                "vllm-pd",
                "vllm",
                "vllm-ray",
                "vllm-tpu",
                "leaderworkerset-sample"
            ]
        );
        let error = read(&[examples]).unwrap_err().to_string();
        assert!(error.starts_with("no LeaderWorkerSet"), "{error}");
    }

    #[test]
    fn scalars_are_read_as_kubectl_reads_them() {
        let text = "{apiVersion: leaderworkerset.x-k8s.io/v1, kind: LeaderWorkerSet,
            spec: [0755, 0o644, '0755', 2.0, 0.5, yes, {a: 1, a: 2}]}";
        let expected = serde_json::json!([493, 420, "0755", 2, 0.5, true, {"a": 2}]);
        assert_eq!(parse(text).unwrap()[0].object["spec"], expected);
    }

    #[test]
    fn rejects_other_api_versions() {
        let text = "{apiVersion: leaderworkerset.x-k8s.io/v2, kind: LeaderWorkerSet}";
        assert!(parse(text).is_err());
    }
}
