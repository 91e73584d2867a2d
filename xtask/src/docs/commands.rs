//! Commands in the pages: every shell block is a script that bash can read, and every `cargo xtask` line is one that exists. Those of `kubectl lws`
//! are checked by the tests of the plugin, and some blocks are run by e2e/tests/operations/getting_started.rs.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::can_be_typed;

const SHELL: &str = "```sh";

/// What is wrong with the commands of a page.
pub fn faults(page: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(page)?;
    let mut faults = Vec::new();
    for block in blocks(&text) {
        if let Some(fault) = unreadable(&block)? {
            faults.push(format!("{}: {fault}", page.display()));
        }
        let unknown = xtask_lines(&block).filter(|line| !can_be_typed(line));
        faults.extend(unknown.map(|line| format!("{}: no such command: {line}", page.display())));
    }
    Ok(faults)
}

/// The shell blocks of a page.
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

fn unreadable(script: &str) -> Result<Option<String>> {
    let output = Command::new("bash")
        .args(["-n", "-c", script])
        .output()
        .context("cannot start bash")?;
    let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Ok((!output.status.success()).then_some(message))
}

/// What stands after `cargo xtask` in the lines of a block.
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
    fn doc_shell_blocks_are_found_and_read() {
        let page = "text\n```sh walk\ncargo xtask demo --exit   # shown\n```\n```yaml\na: b\n```\n";
        let found = blocks(page);
        assert_eq!(found, ["cargo xtask demo --exit   # shown"]);
        assert_eq!(unreadable(&found[0]).unwrap(), None);
        assert!(unreadable("if then").unwrap().is_some());
    }

    #[test]
    fn doc_commands_of_this_repository_exist() {
        for (line, exists) in [
            ("demo --exit", true),
            ("demo --context c --webhook-host ADDRESS", true),
            ("cluster env --name demo", true),
            ("demos", false),
            ("demo --wrong", false),
        ] {
            assert_eq!(can_be_typed(line), exists, "{line}");
        }
        let lines: Vec<&str> =
            xtask_lines("eval \"$(cargo xtask cluster env)\"\ncargo xtask test # all").collect();
        assert_eq!(lines, ["cluster env", "test"]);
    }
}
