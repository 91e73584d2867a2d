//! Runs the commands of the README, the tutorial and the guide to keeping a model serving, and
//! compares their output with the pages.
//!
//! [`lws_e2e::fixtures::tutorial`] describes which blocks are run.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use lws_e2e::fixtures::documents::read;
use lws_e2e::fixtures::tutorial::{Tutorial, blocks, output_matches};
use lws_e2e::run_exclusively;
use lws_testenv::{Cache, clear_package_env, workspace_root};

const TUTORIAL: &str = "docs/getting-started/first-steps.md";
const GUIDE: &str = "docs/tasks/keep-serving.md";
/// Runs the script in `$0` with a time limit, because a drain or a rollout can wait indefinitely.
const WITH_TIME_LIMIT: &str = r#"timeout 600 bash -euo pipefail -c "$0""#;

/// The running demo, which receives SIGINT on drop.
struct Demo {
    child: Child,
    /// Kept open so that the demo does not fail on a broken pipe.
    output: BufReader<ChildStdout>,
}

impl Demo {
    /// Starts the demo and waits until it prompts the user.
    fn start(commands: &str, cache: &Path) -> Result<Self> {
        let mut child = bash(commands, cache).process_group(0).spawn()?;
        let output = child.stdout.take().context("the demo has no stdout")?;
        let mut demo = Self {
            child,
            output: BufReader::new(output),
        };
        let mut observed = String::new();
        while demo.output.read_line(&mut observed)? > 0 {
            if observed.contains("Ctrl-C here") {
                check_last_step(&observed)?;
                return Ok(demo);
            }
        }
        bail!("the demo exited:\n{observed}")
    }

    fn stop(mut self) -> Result<()> {
        self.interrupt()?;
        let status = self.child.wait()?;
        ensure!(status.success(), "the demo exited with {status}");
        Ok(())
    }

    fn interrupt(&self) -> Result<()> {
        let group = format!("-{}", self.child.id());
        Command::new("kill").args(["-INT", "--", &group]).status()?;
        Ok(())
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|status| status.is_none()) && self.interrupt().is_ok() {
            // The test has already failed. Wait only so that the demo can stop its cluster.
            let _ = self.child.wait();
        }
    }
}

/// Checks that the forecast, its remedy and the drain appear in the demo's output, in this order.
/// The remedies must appear only once.
fn check_last_step(output: &str) -> Result<()> {
    for remedy in ["To improve this:", "overrides='{", "kubectl patch"] {
        let count = output.matches(remedy).count();
        ensure!(count == 1, "{remedy:?} appears {count} times:\n{output}");
    }
    let mut rest = output;
    for expected in [
        "== 6.",
        "$ kubectl lws forecast single",
        "Node drain   Down",
        "Free capacity for one more group: yes",
        "To improve this:",
        "$ kubectl annotate lws/single",
        "Node drain   Keeps serving",
        "$ kubectl drain",
        " drained",
    ] {
        let found = rest.split_once(expected);
        (_, rest) = found.with_context(|| format!("the demo lacks {expected:?}:\n{output}"))?;
    }
    Ok(())
}

/// Returns a shell that stores its clusters in `cache`, isolated from other demos on this machine.
fn bash(commands: &str, cache: &Path) -> Command {
    let mut command = Command::new("bash");
    command
        .args(["-euo", "pipefail", "-c", commands])
        .current_dir(workspace_root())
        .env("LWS_CACHE_DIR", cache)
        .env("TMPDIR", cache)
        .env_remove("KUBECONFIG")
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    clear_package_env(&mut command);
    command
}

/// Creates a cache directory for this test that shares the downloaded tools with the usual one.
fn own_cache() -> Result<PathBuf> {
    let dir = std::env::temp_dir().join(format!("lws-walk-{}", std::process::id()));
    fs::create_dir_all(&dir)?;
    let clusters = Cache::from_env()?.clusters();
    let cache = clusters.parent().context("no cache directory")?;
    symlink(cache.join("bin"), dir.join("bin"))?;
    Ok(dir)
}

/// Runs the commands of a page, and compares their output with it.
fn walk(page: &Tutorial, cache: &Path) -> Result<()> {
    let output = bash(WITH_TIME_LIMIT, cache)
        .arg(&page.script)
        .stderr(Stdio::inherit())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "a command failed with {}:\n{text}",
        output.status
    );
    page.check(&text)
}

fn run_tutorial() -> Result<()> {
    let readme = blocks(&read("README.md"));
    let demo = readme.iter().find(|block| block.info == "sh walk demo");
    let demo = demo.context("the README starts no demo")?;
    let tutorial = Tutorial::parse(&read(TUTORIAL))?;
    let mut guide = Tutorial::parse(&read(GUIDE))?;
    // The guide shows the refusals of a drain, and that its commands cause no warning.
    guide.script.insert_str(0, "exec 2>&1\n");

    let cache = own_cache()?;
    let demo = Demo::start(&demo.text, &cache)?;
    walk(&tutorial, &cache).context(TUTORIAL)?;
    walk(&guide, &cache).context(GUIDE)?;
    demo.stop()?;
    fs::remove_dir_all(&cache)?;
    Ok(())
}

#[tokio::test]
async fn tutorial_commands_print_the_documented_output() -> Result<()> {
    run_exclusively(run_tutorial).await
}

/// Returns the blocks of a page that have this info string.
fn texts(page: &str, info: &str) -> Vec<String> {
    let mut found = blocks(&read(page));
    found.retain(|block| block.info == info);
    found.into_iter().map(|block| block.text).collect()
}

fn is_excerpt_of_the_guide(excerpt: &str) -> bool {
    let outputs = texts(GUIDE, "");
    outputs.iter().any(|it| output_matches(it, excerpt))
}

#[test]
fn guide_pastes_the_commands_that_the_forecast_prints() {
    let steps = texts(GUIDE, "sh walk");
    for start in ["kubectl annotate", "kubectl patch"] {
        let step = steps.iter().find(|it| it.starts_with(start)).expect(start);
        let (command, _) = step.split_once("'\n").expect("a quoted argument");
        let excerpt = format!("…\n{command}'\n…\n");
        assert!(is_excerpt_of_the_guide(&excerpt), "{command}");
    }
}

#[test]
fn output_matching_supports_wildcards() {
    for (printed, page, is_match) in [
        ("a  b\n", "a b\n", true),
        ("a b\n", "a c\n", false),
        ("a 5d c\n", "a … c\n", true),
        ("a 5d\n", "a …\n", true),
        ("a\nb\nc\n", "a\n…\nc\n", true),
        ("about 11s.\n", "about 10m.\n", true),
        ("after 11s\n", "after 10s\n", false),
        ("a\nb\n", "a\n", false),
        ("a\n", "a\nb\n", false),
    ] {
        let actual = output_matches(printed, page);
        assert_eq!(actual, is_match, "{printed:?} {page:?}");
    }
}
