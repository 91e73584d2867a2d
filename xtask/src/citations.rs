//! Checks that the tests which comments name as their evidence exist.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::repository;

/// Checks that each cited name is that of a function or of a simulator scenario.
pub fn check() -> Result<()> {
    let sources = repository::rust_sources()?;
    let mut known = BTreeSet::new();
    for (path, text) in &sources {
        let functions = text.split("fn ").filter_map(|rest| rest.split_once('('));
        known.extend(functions.map(|(name, _)| name));
        if path.starts_with("testing/sim") {
            known.extend(text.split('"'));
        }
    }

    let mut missing = Vec::new();
    for (path, text) in &sources {
        let file = path.display();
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
