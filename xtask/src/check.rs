//! `cargo xtask check`: the checks that need no cluster.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Result, ensure};
use clap::Args;
use lws_testenv::{Progress, Tool, Tools, clear_package_env};

use crate::repository::{self, cargo};
use crate::{citations, crds, docs, manifests};

/// Arguments of `cargo xtask check`.
#[derive(Args)]
#[command(after_help = "Example:\n  cargo xtask check")]
pub struct Arguments {}

/// A check: its name and its function.
pub type Check = (&'static str, fn() -> Result<()>);

/// The checks of the `lint` suite, quickest first.
pub const CHECKS: [Check; 10] = [
    ("format", format),
    ("cited tests", citations::check),
    ("dependency features", dependency_features),
    ("documentation", docs::check),
    ("links", links),
    ("crds", crds::check_committed),
    ("manifests", manifests::check_committed),
    ("generated documentation", docs::check_committed),
    ("clippy", clippy),
    ("rustdoc", rustdoc),
];

/// The checks of the `repository` suite, which need larger tools.
pub const REPOSITORY_CHECKS: [Check; 3] = [
    ("book", book),
    ("workflows", || run_tool(Tool::Actionlint, &[])),
    // Advisories are excluded because their result changes without a commit.
    ("dependencies", || {
        let command = ["--locked", "--workspace", "check"];
        let checks = ["bans", "licenses", "sources"];
        run_tool(Tool::CargoDeny, &[command, checks].concat())
    }),
];

/// Runs the command.
pub fn run(_: &Arguments) -> Result<()> {
    for (heading, check) in CHECKS {
        println!("== {heading}");
        check()?;
    }
    Ok(())
}

fn format() -> Result<()> {
    repository::run(lws_testenv::cargo().args(["fmt", "--all", "--check"]))
}

/// Checks that tests enable no additional feature of a crate that the binaries use. Cargo would
/// compile that crate and its dependents twice, which adds minutes to the first test run.
fn dependency_features() -> Result<()> {
    let crates = |edges: &str| -> Result<BTreeSet<String>> {
        let mut tree = cargo(&["tree", "--workspace", "--prefix=none", "--format={p} {f}"]);
        let tree = repository::output(tree.args(["--edges", edges]))?;
        // Cargo marks a crate that it has already listed.
        let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
        Ok(lines.map(str::to_owned).collect())
    };
    let (for_binaries, for_tests) = (crates("normal,build")?, crates("normal,build,dev")?);
    let rebuilt: Vec<_> = for_binaries.difference(&for_tests).collect();
    ensure!(
        rebuilt.is_empty(),
        "tests enable more features of {rebuilt:?}; enable them in e2e/Cargo.toml too"
    );
    Ok(())
}

fn links() -> Result<()> {
    check_links(&[
        "*.md",
        "docs/**/*.md",
        "charts/**/*.md",
        "e2e/**/*.md",
        "examples/**/*.md",
    ])
}

/// Builds the book, and checks the links of its HTML pages.
fn book() -> Result<()> {
    run_tool(Tool::Mdbook, &["build", "docs"])?;
    // The page for the status 404 links to `/`.
    let root = format!("--root-dir={}/target/book", repository::root().display());
    check_links(&[&root, "target/book/**/*.html"])
}

/// Checks that relative links and their anchors resolve. External links are excluded because their
/// result changes without a commit.
fn check_links(arguments: &[&str]) -> Result<()> {
    let options = ["--offline", "--include-fragments", "--no-progress"];
    run_tool(Tool::Lychee, &[&options[..], arguments].concat())
}

fn clippy() -> Result<()> {
    let arguments = [
        "clippy",
        "--workspace",
        "--all-targets",
        "--features=lws-e2e/e2e",
        repository::LOAD_TESTS,
        "--",
        "--deny",
        "warnings",
    ];
    repository::run(&mut cargo(&arguments))
}

fn rustdoc() -> Result<()> {
    let mut command = cargo(&["doc", "--workspace", "--no-deps", "--keep-going"]);
    command.arg(repository::LOAD_TESTS);
    repository::run(command.env("RUSTDOCFLAGS", "--deny warnings"))
}

fn run_tool(tool: Tool, arguments: &[&str]) -> Result<()> {
    let mut command = Command::new(Tools::ensure_one(tool, Progress::Lines)?);
    // mdBook runs `cargo xtask`.
    clear_package_env(&mut command);
    repository::run(command.args(arguments).current_dir(repository::root()))
}
