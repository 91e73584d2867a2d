//! Checks the syntax of shell blocks and the `cargo xtask` arguments in the documentation.
//!
//! The plugin's tests check `kubectl lws` commands, and
//! `e2e/tests/cluster/smoke/getting_started.rs` runs the tutorial.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::is_valid_command;

const SHELL: &str = "```sh";

/// Returns an error message for each invalid command in a page.
pub fn check(page: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(page)?;
    let mut errors = Vec::new();
    for block in blocks(&text) {
        if let Some(error) = syntax_error(&block)? {
            errors.push(format!("{}: {error}", page.display()));
        }
        let unknown = xtask_lines(&block).filter(|line| !is_valid_command(line));
        errors.extend(unknown.map(|line| format!("{}: no such command: {line}", page.display())));
    }
    Ok(errors)
}

/// Extracts the shell blocks of a page.
fn blocks(text: &str) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut lines = text.lines().map(str::trim_start);
    while let Some(line) = lines.next() {
        if line.starts_with(SHELL) {
            let body: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            blocks.push(body.join("\n"));
        }
    }
    blocks
}

fn syntax_error(script: &str) -> Result<Option<String>> {
    let output = Command::new("bash")
        .args(["-n", "-c", script])
        .output()
        .context("cannot start bash")?;
    let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Ok((!output.status.success()).then_some(message))
}

/// Returns the arguments of each `cargo xtask` command in a block.
fn xtask_lines(block: &str) -> impl Iterator<Item = &str> {
    let lines = block.lines().filter_map(|line| {
        let (_, rest) = line.split_once("cargo xtask ")?;
        rest.split([')', '#', '|']).next()
    });
    lines.map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_shell_blocks_and_checks_their_syntax() {
        let page =
            "text\n```sh title\ncargo xtask demo --exit   # shown\n```\n```yaml\na: b\n```\n";
        let found = blocks(page);
        assert_eq!(found, ["cargo xtask demo --exit   # shown"]);
        assert_eq!(syntax_error(&found[0]).unwrap(), None);
        assert!(syntax_error("if then").unwrap().is_some());
    }

    #[test]
    fn rejects_unknown_commands_and_flags() {
        for (line, exists) in [
            ("demo --exit", true),
            ("demo --context c --webhook-host ADDRESS", true),
            ("cluster env --name demo", true),
            ("demos", false),
            ("demo --wrong", false),
        ] {
            assert_eq!(is_valid_command(line), exists, "{line}");
        }
        let lines: Vec<&str> =
            xtask_lines("eval \"$(cargo xtask cluster env)\"\ncargo xtask test # all").collect();
        assert_eq!(lines, ["cluster env", "test"]);
    }
}
