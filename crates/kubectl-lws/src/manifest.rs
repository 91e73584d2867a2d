//! Reads multi-document YAML or JSON manifests from files and directories.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use encoding_rs_io::DecodeReaderBytesBuilder;
use kube::Resource;
use lws_admission::set::spelling::simplify;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_model::json::str_at;
use serde_json::Value;
use serde_saphyr::granit_parser::ErrorKind;
use serde_saphyr::{Error, ExternalMessageSource};

use crate::cluster::Kind;

/// The largest file, in MiB.
const MAX_MEBIBYTES: u64 = 32;
/// The deepest nesting of maps and lists in a file.
const MAX_DEPTH: usize = 64;
/// The most keys, values, maps and lists in a file, after its aliases are expanded.
const MAX_VALUES: usize = 1_000_000;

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

fn text(file: &Path) -> Result<String> {
    let source: Box<dyn Read> = if file == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(file)?)
    };
    // Like kubectl, follow a byte order mark. Windows PowerShell saves redirected output as UTF-16.
    let decoded = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(source);
    let (limit, mut bytes) = (MAX_MEBIBYTES << 20, Vec::new());
    decoded.take(limit + 1).read_to_end(&mut bytes)?;
    ensure!(
        u64::try_from(bytes.len())? <= limit,
        "it is larger than {MAX_MEBIBYTES} MiB; split it"
    );
    String::from_utf8(bytes).context("it is not UTF-8; save it with that encoding")
}

/// Replaces the parser's message for an exceeded limit with one that states the limits.
fn explain(error: Error) -> anyhow::Error {
    let mut cause = &error;
    while let Error::WithSnippet { error, .. } | Error::AliasError { error, .. } = cause {
        cause = error;
    }
    let exceeds_limit = match cause {
        Error::Budget { .. }
        | Error::AliasReplayLimitExceeded { .. }
        | Error::AliasReplayStackDepthExceeded { .. } => true,
        // The scanner reads ahead in brackets, and so reaches its own limit first.
        Error::ExternalMessage { source, .. } => matches!(
            &**source,
            ExternalMessageSource::Parser(it) if *it.kind() == ErrorKind::RecursionLimitExceeded
        ),
        _ => false,
    };
    if !exceeds_limit {
        return error.into();
    }
    anyhow!(
        "it has more than {MAX_DEPTH} levels of nesting, or more than {MAX_VALUES} keys and values \
         after its aliases are expanded"
    )
}

/// Parses the content of one file, and flattens `List` objects.
pub fn parse(text: &str) -> Result<Vec<Manifest>> {
    let mut options = serde_saphyr::Options::default();
    // Parse like kubectl: `0755` is octal as in YAML 1.1, and the last of two equal keys wins.
    options.legacy_octal_numbers = true;
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::LastWins;
    // The parser's defaults refuse the output of a large kustomization. Only the depth and the
    // number of values are limited, which also bound the documents and the aliases.
    if let Some(budget) = &mut options.budget {
        budget.max_depth = MAX_DEPTH;
        budget.max_nodes = MAX_VALUES;
        budget.max_events = 4 * MAX_VALUES;
        budget.max_documents = MAX_VALUES;
        budget.max_aliases = MAX_VALUES;
        budget.max_anchors = MAX_VALUES;
        budget.max_merge_keys = MAX_VALUES;
        budget.enforce_alias_anchor_ratio = false;
    }
    // Files that were joined keep their byte order marks, which kubectl accepts after `---`.
    let text = &text.replace("\n\u{feff}", "\n");
    let json: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(text)
        .into_iter()
        .collect();
    let documents: Vec<Value> = match json {
        Ok(documents) => documents,
        Err(_) => serde_saphyr::from_multiple_with_options(text, options).map_err(explain)?,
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

/// Converts an object to a [`Manifest`]. Returns `None` for other kinds. Fails if either the kind
/// or the `apiVersion` shows that a set is meant, and the other is wrong.
fn to_manifest(object: Value) -> Result<Option<Manifest>> {
    let (version, name) = (str_at(&object, "/apiVersion"), str_at(&object, "/kind"));
    let by_name = |kind: &Kind| kind.to_string().eq_ignore_ascii_case(name);
    let is_scaler = name == DisaggregatedSetRoleScaler::kind(&());
    let by_version = |kind: &Kind| kind.resource().api_version == version && !is_scaler;
    let kinds = || Kind::ALL.into_iter();
    let Some(kind) = kinds().find(by_name).or(kinds().find(by_version)) else {
        return Ok(None);
    };
    let expected = kind.resource();
    ensure!(name == expected.kind, "unknown kind {name:?}; use {kind}");
    ensure!(
        version == expected.api_version,
        "{kind} has unsupported apiVersion {version:?}; use {}",
        expected.api_version
    );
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
    fn unknown_kind_of_our_api_groups_is_an_error() {
        let typed = "{apiVersion: leaderworkerset.x-k8s.io/v1, kind: LeaderWokerSet}";
        let error = parse(typed).unwrap_err().to_string();
        assert_eq!(
            error,
            r#"unknown kind "LeaderWokerSet"; use LeaderWorkerSet"#
        );
        let scaler = "{apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSetRoleScaler}";
        assert_eq!(parse(scaler).unwrap(), []);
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
    fn byte_order_marks_are_read_as_kubectl_reads_them() {
        let set = "apiVersion: leaderworkerset.x-k8s.io/v1\r\nkind: LeaderWorkerSet\r\nspec: é\r\n";
        let marked = format!("\u{feff}{set}");
        let utf16 =
            |bytes: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(bytes));
        for bytes in [
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
            marked.clone().into_bytes(),
            format!("\u{feff}kind: Service\n---\n{marked}").into_bytes(),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, bytes).unwrap();
            assert_eq!(read(&[file.path().into()]).unwrap(), parse(set).unwrap());
        }
    }

    #[test]
    fn scalars_are_read_as_kubectl_reads_them() {
        let text = "{apiVersion: leaderworkerset.x-k8s.io/v1, kind: LeaderWorkerSet,
            spec: [0755, 0o644, '0755', 2.0, 0.5, yes, {a: 1, a: 2}]}";
        let expected = serde_json::json!([493, 420, "0755", 2, 0.5, true, {"a": 2}]);
        assert_eq!(parse(text).unwrap()[0].object["spec"], expected);
    }

    #[test]
    fn names_a_wrong_kind_or_api_version() {
        for (version, kind, expected) in [
            (
                "leaderworkerset.x-k8s.io/v2",
                "LeaderWorkerSet",
                "/v2\"; use",
            ),
            (
                "apps/v1",
                "DisaggregatedSet",
                "use disaggregatedset.x-k8s.io/v1",
            ),
            (
                "leaderworkerset.x-k8s.io/v1",
                "LeaderworkerSet",
                "\"LeaderworkerSet\"; use",
            ),
        ] {
            let error = parse(&format!("{{apiVersion: {version}, kind: {kind}}}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn accepts_many_documents_and_aliases() {
        parse(&"kind: Service\n---\n".repeat(1100)).unwrap();
        parse(&format!("a: &a {{b: c}}\nd: [{}]", "*a, ".repeat(120))).unwrap();
    }

    #[test]
    fn states_the_limits_that_a_file_exceeds() {
        let level = |n: u32| format!("a{}: &a{0} [{}]\n", n + 1, format!("*a{n}, ").repeat(10));
        let aliases = format!("a0: &a0 x\n{}", String::from_iter((0..9).map(level)));
        let nested = |depth| format!("a: {}{}", "[".repeat(depth), "]".repeat(depth));
        for text in [aliases, nested(100), nested(1000)] {
            let error = parse(&text).unwrap_err().to_string();
            assert!(error.contains("64 levels of nesting"), "{error}");
        }
    }
}
