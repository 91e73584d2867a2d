//! Writes generated files, or checks that the committed ones are up to date.

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::repository;

/// The path, relative to the repository root, and the content of each file.
pub type Files = Vec<(String, String)>;

/// Writes the files.
pub fn write(files: Files) -> Result<()> {
    for (file, content) in files {
        let path = repository::root().join(&file);
        let failed = || format!("failed to write {file}");
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir).with_context(failed)?;
        }
        fs::write(path, content).with_context(failed)?;
    }
    Ok(())
}

/// Fails if a committed file differs, and names the xtask `command` that regenerates it.
pub fn check(mut files: Files, command: &str) -> Result<()> {
    files.retain(|(file, content)| repository::read(file).ok().as_ref() != Some(content));
    let stale: Vec<String> = files.into_iter().map(|(file, _)| file).collect();
    ensure!(
        stale.is_empty(),
        "not up to date: {}; run `cargo xtask {command}` and commit the result",
        stale.join(", ")
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_stale_file() {
        let files = vec![("crds/a.yaml".to_owned(), String::new())];
        let error = check(files, "crds").unwrap_err().to_string();
        assert!(error.contains("crds/a.yaml; run `cargo xtask crds`"));
    }
}
