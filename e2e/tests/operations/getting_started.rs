//! A newcomer's way, word by word: the commands of the README and of docs/getting-started/first-steps.md are run, and print what the pages say.
//!
//! A fenced block whose first line says `walk` belongs to the way. `sh walk` must succeed, `sh walk fails` must not, `sh walk may fail` may do either,
//! `sh walk demo` runs in a terminal of its own, and `yaml walk FILE` is a file that is written. A block without any word after it is what the last
//! command prints, where `…` stands for anything: within a line, or for lines if it stands alone.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use lws_e2e::run_exclusively;
use lws_testenv::{Cache, clear_package_env, workspace_root};

const MARK: &str = "== walk ";

/// A fenced block of a page.
struct Block {
    /// What stands behind the fence.
    info: String,
    text: String,
}

fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(info) = line.strip_prefix("```") {
            let body: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            blocks.push(Block {
                info: info.to_owned(),
                text: body.join("\n") + "\n",
            });
        }
    }
    blocks
}

/// What is done in the second terminal, and what it prints.
#[derive(Default)]
struct Walk {
    script: String,
    /// By step; `None` where the page shows nothing.
    printed: Vec<Option<String>>,
}

impl Walk {
    fn of(page: &str) -> Result<Self> {
        let mut walk = Self::default();
        let mut follows_walk = false;
        for Block { info, text } in blocks(page) {
            let words: Vec<&str> = info.split_whitespace().collect();
            match words.as_slice() {
                ["sh", "walk", "demo"] => {}
                ["sh", "walk"] => walk.step(&text),
                ["sh", "walk", "fails"] => walk.step(&format!(
                    "if {{\n{text}}}; then echo 'this did not fail'; exit 1; fi\n"
                )),
                ["sh", "walk", "may", "fail"] => walk.step(&format!("{{\n{text}}} || true\n")),
                ["yaml", "walk", file] => {
                    walk.step(&format!(
                        "cat > {file} <<'END OF FILE'\n{text}END OF FILE\n"
                    ));
                }
                [] if follows_walk => {
                    let last = walk.printed.last_mut().context("a command")?;
                    *last = Some(text);
                }
                [_, "walk", ..] => bail!("a block of kind {info:?}"),
                _ => {}
            }
            follows_walk = words.contains(&"walk");
        }
        Ok(walk)
    }

    fn step(&mut self, commands: &str) {
        let number = self.printed.len();
        self.script
            .push_str(&format!("echo '{MARK}{number}'\n{commands}"));
        self.printed.push(None);
    }

    /// Compares with what the script printed.
    fn check(&self, output: &str) -> Result<()> {
        let parts: Vec<&str> = output.split(MARK).skip(1).collect();
        ensure!(
            parts.len() == self.printed.len(),
            "{} of {} steps were taken:\n{output}",
            parts.len(),
            self.printed.len()
        );
        for (part, wanted) in parts.iter().zip(&self.printed) {
            let (_, part) = part.split_once('\n').unwrap_or_default();
            let Some(wanted) = wanted else { continue };
            ensure!(
                is_as_shown(part, wanted),
                "the page shows\n{wanted}\nbut this is printed:\n{part}"
            );
        }
        Ok(())
    }
}

/// Whether the lines are those of the page. Spaces at ends of lines and how many there are between columns do not matter.
fn is_as_shown(printed: &str, page: &str) -> bool {
    let lines: Vec<&str> = page.lines().collect();
    let printed: Vec<&str> = printed.lines().collect();
    fit(&printed, &lines)
}

fn fit(printed: &[&str], page: &[&str]) -> bool {
    match (page, printed) {
        ([], rest) => rest.is_empty(),
        (["…", page @ ..], _) => {
            (0..=printed.len()).any(|skipped| fit(&printed[skipped..], page))
        }
        ([line, page @ ..], [first, rest @ ..]) => is_line(first, line) && fit(rest, page),
        ([_, ..], []) => false,
    }
}

fn is_line(printed: &str, page: &str) -> bool {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let printed = words(printed);
    let mut rest = printed.as_str();
    let pieces: Vec<String> = page.split('…').map(words).collect();
    for (at, piece) in pieces.iter().enumerate() {
        let found = if at == 0 {
            rest.starts_with(piece.as_str()).then_some(0)
        } else if at + 1 == pieces.len() && !piece.is_empty() {
            rest.ends_with(piece.as_str())
                .then(|| rest.len() - piece.len())
        } else {
            rest.find(piece.as_str())
        };
        let Some(found) = found else { return false };
        rest = &rest[found + piece.len()..];
    }
    rest.is_empty() || page.ends_with('…')
}

/// The first terminal. Ends with the value, as Ctrl-C would end it.
struct Demo {
    child: Child,
    /// Who prints to nobody, fails.
    output: BufReader<ChildStdout>,
}

impl Demo {
    /// Starts what the README says, and waits until it is the user's turn.
    fn start(commands: &str, cache: &Path) -> Result<Self> {
        let mut child = bash(commands, cache).process_group(0).spawn()?;
        let output = child.stdout.take().context("the demo prints")?;
        let mut demo = Self {
            child,
            output: BufReader::new(output),
        };
        let mut seen = String::new();
        while demo.output.read_line(&mut seen)? > 0 {
            if seen.contains("Ctrl-C here") {
                return Ok(demo);
            }
        }
        bail!("the demo ended:\n{seen}")
    }

    fn end(mut self) -> Result<()> {
        self.interrupt()?;
        let status = self.child.wait()?;
        ensure!(status.success(), "the demo ended with {status}");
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
        if self.child.try_wait().is_ok_and(|ended| ended.is_none()) && self.interrupt().is_ok() {
            // A test that failed has told why; nothing is left of the cluster either way.
            let _ = self.child.wait();
        }
    }
}

/// Clusters are kept below `cache`, so that no other demo of this machine is met.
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

fn own_cache() -> Result<PathBuf> {
    let folder = std::env::temp_dir().join(format!("lws-walk-{}", std::process::id()));
    fs::create_dir_all(&folder)?;
    let clusters = Cache::from_env()?.clusters();
    let cache = clusters.parent().context("a cache folder")?;
    symlink(cache.join("bin"), folder.join("bin"))?;
    Ok(folder)
}

fn walk() -> Result<()> {
    let page = |name: &str| fs::read_to_string(workspace_root().join(name));
    let readme = blocks(&page("README.md")?);
    let demo = readme.iter().find(|block| block.info == "sh walk demo");
    let demo = demo.context("the README starts no demo")?;
    let walk = Walk::of(&page("docs/getting-started/first-steps.md")?)?;
    let cache = own_cache()?;
    let demo = Demo::start(&demo.text, &cache)?;
    let output = bash(&walk.script, &cache)
        .stderr(Stdio::inherit())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "the walk ends early:\n{text}");
    walk.check(&text)?;
    demo.end()?;
    fs::remove_dir_all(&cache)?;
    Ok(())
}

#[tokio::test]
async fn kc_newcomer_gets_from_the_readme_to_a_repaired_set() -> Result<()> {
    run_exclusively(walk).await
}

#[test]
fn kc_pages_are_compared_with_what_is_printed() {
    for (printed, page, fits) in [
        ("a  b\n", "a b\n", true),
        ("a b\n", "a c\n", false),
        ("a 5d c\n", "a … c\n", true),
        ("a 5d\n", "a …\n", true),
        ("a\nb\nc\n", "a\n…\nc\n", true),
        ("a\nb\n", "a\n", false),
        ("a\n", "a\nb\n", false),
    ] {
        assert_eq!(is_as_shown(printed, page), fits, "{printed:?} {page:?}");
    }
}
