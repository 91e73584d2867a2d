//! Checks that the tests which comments name as their evidence exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::repository;

/// Checks that each cited name is that of a function or of a simulator scenario.
pub fn check() -> Result<()> {
    let root = repository::root();
    let mut sources = Vec::new();
    read_sources(&root, &mut sources)?;

    let simulator = root.join("crates/sim");
    let mut known = BTreeSet::new();
    for (path, text) in &sources {
        let functions = text.split("fn ").filter_map(|rest| rest.split_once('('));
        known.extend(functions.map(|(name, _)| name));
        if path.starts_with(&simulator) {
            known.extend(text.split('"'));
        }
    }

    let mut missing = Vec::new();
    for (path, text) in &sources {
        let file = path.strip_prefix(&root)?.display();
        for name in cited_names(text) {
            if !known.contains(name.as_str()) {
                missing.push(format!("{file}: {name}"));
            }
        }
    }
    ensure!(
        missing.is_empty(),
        "comments cite tests that do not exist:\n{}",
        missing.join("\n")
    );
    Ok(())
}

/// Adds the path and the text of each Rust file below `dir`.
fn read_sources(dir: &Path, sources: &mut Vec<(PathBuf, String)>) -> Result<()> {
    let context = |path: &Path| format!("failed to read {}", path.display());
    for entry in fs::read_dir(dir).with_context(|| context(dir))? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name());
        if name == "target" || name.to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            read_sources(&path, sources)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).with_context(|| context(&path))?;
            sources.push((path, text));
        }
    }
    Ok(())
}

/// Returns the names that the comments of `source` cite. A citation can span several lines.
fn cited_names(source: &str) -> Vec<String> {
    let comments: Vec<&str> = source
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("//"))
        .map(|comment| comment.trim_start_matches(['/', '!']).trim())
        .collect();
    let text = comments.join(" ").replace("Tests: ", "Test: ");
    let mut names = Vec::new();
    for mut rest in text.split("Test: ").skip(1) {
        while let Some((name, after)) = rest.strip_prefix('`').and_then(|it| it.split_once('`')) {
            names.push(name.to_owned());
            rest = after.trim_start_matches([',', ' ']);
            rest = rest.strip_prefix("and ").unwrap_or(rest);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn citations_can_wrap_and_end_at_the_period() {
        let source = "/// Why. Test:\n/// `a`. `code`\nf();\n// Tests: `b`,\n//    `c` and `d`.";
        assert_eq!(cited_names(source), ["a", "b", "c", "d"]);
    }
}
