//! `cargo xtask docs`: generates the API reference and the diagrams, and checks the commands and
//! names in the handwritten pages.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::generated::{self, Files};
use crate::repository::{self, read};

mod api;
mod commands;
mod incidents;
mod objects;
mod rollouts;
mod svg;

/// Arguments of `cargo xtask docs`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  cargo xtask docs            writes docs/reference/api.md and the diagrams
  cargo xtask docs --check    fails when a committed file differs")]
pub struct Arguments {
    /// Writes nothing and fails when a committed file differs.
    #[arg(long)]
    check: bool,
    /// Writes only the chart of incidents, which takes minutes of simulation.
    #[arg(long, conflicts_with = "check")]
    incidents: bool,
}

/// Directories with documentation, relative to the repository root.
const DOC_DIRS: [&str; 2] = ["docs", "examples"];
/// Prefixes that docs/reference/names.md abbreviates.
const ABBREVIATIONS: [(&str, &str); 2] = [
    ("leaderworkerset.sigs.k8s.io/", "lws/"),
    ("disaggregatedset.x-k8s.io/", "ds/"),
];

/// Variables that configure the tests and are not injected into pods.
const TEST_VARIABLES: [&str; 6] = [
    "LWS_CACHE_DIR",
    "LWS_KUBERNETES",
    "LWS_SEEDS",
    "LWS_TEST_LEVEL",
    "LWS_TRACE",
    "LWS_UPSTREAM",
];

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    if arguments.check {
        return check_committed();
    }
    if arguments.incidents {
        let path = "docs/images/incidents.svg".to_owned();
        return generated::write(vec![(path, incidents::chart()?)]);
    }
    generated::write(generate()?)
}

/// Fails if a generated file is out of date.
pub fn check_committed() -> Result<()> {
    generated::check(generate()?, "docs")
}

fn generate() -> Result<Files> {
    let image = |name: &str| format!("docs/images/{name}.svg");
    Ok(vec![
        ("docs/reference/api.md".to_owned(), api::page()?),
        (image("objects"), objects::diagram()?),
        (image("rollout"), rollouts::rollout()?),
        (image("disaggregatedset-rollout"), rollouts::roles()?),
    ])
}

/// Checks the handwritten pages.
pub fn check() -> Result<()> {
    let root = repository::root();
    let names = read("docs/reference/names.md")?;
    let pages = pages(&root)?;
    let mut errors = Vec::new();
    for file in &pages {
        errors.extend(commands::check(file)?);
        // Upgrade instructions use names that have been removed.
        if file.ends_with("CHANGELOG.md") {
            continue;
        }
        for name in unknown_names(&fs::read_to_string(file)?, &names) {
            errors.push(format!("{}: unknown name {name}", file.display()));
        }
    }
    let source = read("crates/api/src/names.rs")?;
    let events = read("docs/reference/events.md")?;
    let index = read("docs/SUMMARY.md")?;
    for (list, missing) in [
        ("docs/reference/names.md", missing_names(&source, &names)),
        (
            "docs/reference/events.md",
            missing_events(&product_sources(&root)?, &events),
        ),
        ("docs/SUMMARY.md", missing_pages(&root, &pages, &index)),
    ] {
        errors.extend(
            missing
                .iter()
                .map(|description| format!("{list} lacks {description}")),
        );
    }
    if errors.is_empty() {
        return Ok(());
    }
    bail!("{}", errors.join("\n"))
}

/// Concatenates the sources in `crates`, without the plugin and inline test modules.
fn product_sources(root: &Path) -> Result<String> {
    let mut files = Vec::new();
    collect(&root.join("crates"), "rs", &mut files)?;
    files.retain(|file| !file.starts_with(root.join("crates/kubectl-lws")));
    let mut text = String::new();
    for file in files {
        let source = fs::read_to_string(file)?;
        text.push_str(source.split("#[cfg(test)]").next().unwrap_or_default());
    }
    Ok(text)
}

/// Returns the pages in `docs/` that `index`, the text of `SUMMARY.md`, does not link to.
fn missing_pages(root: &Path, pages: &[PathBuf], index: &str) -> BTreeSet<String> {
    let docs = root.join("docs");
    pages
        .iter()
        .filter_map(|page| page.strip_prefix(&docs).ok())
        .map(|name| name.display().to_string())
        .filter(|name| name != "SUMMARY.md" && !index.contains(&format!("]({name})")))
        .collect()
}

fn pages(root: &Path) -> Result<Vec<PathBuf>> {
    let mut pages = [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
    ]
    .map(|page| root.join(page))
    .to_vec();
    for dir in DOC_DIRS {
        collect(&root.join(dir), "md", &mut pages)?;
    }
    pages.sort();
    Ok(pages)
}

/// Recursively collects the files with the given extension.
fn collect(dir: &Path, suffix: &str, files: &mut Vec<PathBuf>) -> Result<()> {
    let entries = fs::read_dir(dir).with_context(|| format!("failed to read {}", dir.display()))?;
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, suffix, files)?;
        } else if path
            .extension()
            .is_some_and(|extension| extension == suffix)
        {
            files.push(path);
        }
    }
    Ok(())
}

/// Returns the labels, annotations, variables, scheduling and readiness gates, and finalizers that
/// are defined in the Rust code `source` but not documented in `page`.
fn missing_names(source: &str, page: &str) -> BTreeSet<String> {
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    let values = source.split('"').skip(1).step_by(2);
    let is_name = |value: &&str| {
        value.contains(".io/")
            || value.starts_with("LWS_")
            || value.starts_with("TPU_")
            || value.starts_with("DISAGGREGATEDSET_")
    };
    let names: BTreeSet<String> = values.filter(is_name).map(shortened).collect();
    names
        .into_iter()
        .filter(|name| !page.contains(&format!("`{name}`")))
        .collect()
}

/// Returns the event reasons in the Rust code `source` that `page` omits. Finds only literals
/// passed to a constructor.
fn missing_events(source: &str, page: &str) -> BTreeSet<String> {
    let calls = ["::normal(", "::warning("];
    let call_sites = calls.iter().flat_map(|call| source.split(call).skip(1));
    let reasons = call_sites.filter_map(|arguments| {
        let reason = arguments.split(',').nth(1)?.trim();
        reason.strip_prefix('"')?.strip_suffix('"')
    });
    reasons
        .filter(|reason| !page.contains(&format!("`{reason}`")))
        .map(str::to_owned)
        .collect()
}

/// Returns the labels, annotations and variables in `text` that the reference `page` omits.
fn unknown_names(text: &str, page: &str) -> BTreeSet<String> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "._-/".contains(c);
    let words = text.split(|c| !is_part(c));
    let words = words.map(|word| word.trim_end_matches(['.', '/']));
    let is_name = |word: &&str| {
        word.strip_prefix("LWS_")
            .is_some_and(|rest| !rest.is_empty())
            || ABBREVIATIONS
                .iter()
                .any(|(long, _)| word.starts_with(long) && !word.ends_with("/v1"))
    };
    words
        .filter(is_name)
        .filter(|word| {
            !TEST_VARIABLES.contains(word) && !page.contains(&format!("`{}`", shortened(word)))
        })
        .map(str::to_owned)
        .collect()
}

fn shortened(name: &str) -> String {
    let mut short = name.to_owned();
    for (long, abbreviation) in ABBREVIATIONS {
        short = short.replace(long, abbreviation);
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_undocumented_names() {
        let source = "pub const A: &str = \"leaderworkerset.sigs.k8s.io/name\";\npub const B: &str =\n    \"LWS_GROUP_SIZE\";\npub const C: &str = \"Pod\";\n#[cfg(test)]\n\"LWS_X\"";
        let found = missing_names(source, "`lws/name`");
        assert_eq!(found.iter().collect::<Vec<_>>(), ["LWS_GROUP_SIZE"]);
        assert!(missing_names(source, "`lws/name` `LWS_GROUP_SIZE`").is_empty());
    }

    #[test]
    fn reports_pages_missing_from_the_index() {
        let root = Path::new("/x");
        let pages = ["README.md", "docs/SUMMARY.md", "docs/a.md", "docs/b.md"];
        let pages = pages.map(|page| root.join(page));
        let found = missing_pages(root, &pages, "[a](a.md), b.md");
        assert_eq!(found.iter().collect::<Vec<_>>(), ["b.md"]);
    }

    #[test]
    fn reports_undocumented_events() {
        let source = "Event::normal(lws, \"ScalerCreated\", a)\nEvent::warning(\n  x(),\n  \"FailedCreate\",\n)\nEvent::normal(lws, reason, a)";
        let found = missing_events(source, "`ScalerCreated`");
        assert_eq!(found.iter().collect::<Vec<_>>(), ["FailedCreate"]);
    }

    #[test]
    fn reports_unknown_names() {
        let text = "`LWS_GROUP_SIZE`, LWS_GROUP_INDEX; leaderworkerset.sigs.k8s.io/name: disaggregatedset.x-k8s.io/v1, disaggregatedset.x-k8s.io/part, LWS_*";
        let found = unknown_names(text, "`lws/name` `LWS_GROUP_SIZE`");
        assert_eq!(
            found.iter().collect::<Vec<_>>(),
            ["LWS_GROUP_INDEX", "disaggregatedset.x-k8s.io/part"]
        );
    }

    #[test]
    fn committed_documentation_passes_the_checks() {
        check().unwrap();
    }
}
