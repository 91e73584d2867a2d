//! Parses a version and writes it to the files that contain it.

use std::path::Path;
use std::str::FromStr;
use std::{fmt, fs};

use anyhow::{Context, Result, bail};

use crate::repository;

/// `MAJOR.MINOR.PATCH`, optionally with `-PRERELEASE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(String);

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (numbers, prerelease) = text
            .split_once('-')
            .map_or((text, None), |(numbers, suffix)| (numbers, Some(suffix)));
        let parts: Vec<_> = numbers.split('.').collect();
        let is_number = |part: &&str| {
            let leads_with_zero = part.len() > 1 && part.starts_with('0');
            !part.is_empty() && !leads_with_zero && part.chars().all(|digit| digit.is_ascii_digit())
        };
        let is_label = |label: &str| {
            !label.is_empty()
                && label
                    .chars()
                    .all(|letter| letter.is_ascii_alphanumeric() || letter == '.')
        };
        if parts.len() == 3 && parts.iter().all(is_number) && prerelease.is_none_or(is_label) {
            return Ok(Self(text.to_owned()));
        }
        Err("expected MAJOR.MINOR.PATCH or MAJOR.MINOR.PATCH-PRERELEASE".to_owned())
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// A line with the version: the file, the line's prefix, and the text before and after the version.
type VersionLine = (&'static str, &'static str, &'static str, &'static str);

const VERSION_LINES: [VersionLine; 6] = [
    ("Cargo.toml", "version = ", "\"", "\""),
    ("README.md", "TAG=", "v", ""),
    ("config/manager/kustomization.yaml", "  newTag: ", "v", ""),
    (
        "config/default/kustomization.yaml",
        "    app.kubernetes.io/version: ",
        "v",
        "",
    ),
    ("charts/lws/Chart.yaml", "version: ", "", ""),
    ("charts/lws/Chart.yaml", "appVersion: ", "v", ""),
];

/// Writes the version into every file that carries it.
pub fn set_everywhere(root: &Path, version: &Version) -> Result<()> {
    set_in_files(root, version)?;
    repository::run(lws_testenv::cargo().args(["update", "--quiet", "--workspace", "--offline"]))
}

fn set_in_files(root: &Path, version: &Version) -> Result<()> {
    for (file, start, before, after) in VERSION_LINES {
        let path = root.join(file);
        let text = fs::read_to_string(&path).with_context(|| format!("failed to read {file}"))?;
        let changed = replace(&text, start, &format!("{start}{before}{version}{after}"))
            .with_context(|| format!("failed to set the version in {file}"))?;
        fs::write(&path, changed).with_context(|| format!("failed to write {file}"))?;
    }
    Ok(())
}

/// Replaces the line with the prefix `start`. Fails unless there is exactly one.
fn replace(text: &str, start: &str, line: &str) -> Result<String> {
    let found = text.lines().filter(|line| line.starts_with(start)).count();
    if found != 1 {
        bail!("expected one line that starts with {start:?}, found {found}");
    }
    let lines = text
        .lines()
        .map(|old| if old.starts_with(start) { line } else { old });
    Ok(lines.map(|line| format!("{line}\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_semantic_versions() {
        for text in ["0.1.0", "1.20.300", "1.0.0-lws.1", "1.0.0-alpha"] {
            assert_eq!(text.parse::<Version>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "1",
            "1.0",
            "v1.0.0",
            "1.0.0.0",
            "1.0.x",
            "01.0.0",
            "1.0.0-",
            "1.0.0-a b",
            "1..0",
        ] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }

    #[test]
    fn sets_the_version_in_every_file() {
        let copy = tempfile::tempdir().unwrap();
        for (file, ..) in VERSION_LINES {
            let target = copy.path().join(file);
            fs::create_dir_all(target.parent().unwrap()).unwrap();
            fs::copy(repository::root().join(file), target).unwrap();
        }
        set_in_files(copy.path(), &"7.8.9-rc.1".parse().unwrap()).unwrap();
        let read = |file: &str| fs::read_to_string(copy.path().join(file)).unwrap();
        assert!(read("Cargo.toml").contains("\nversion = \"7.8.9-rc.1\"\n"));
        assert!(read("config/manager/kustomization.yaml").contains("\n  newTag: v7.8.9-rc.1\n"));
        let label = "app.kubernetes.io/version: v7.8.9-rc.1\n";
        assert!(read("config/default/kustomization.yaml").contains(label));
        let chart = read("charts/lws/Chart.yaml");
        assert!(
            chart.contains("\nversion: 7.8.9-rc.1\nappVersion: v7.8.9-rc.1\n"),
            "{chart}"
        );
    }

    #[test]
    fn rejects_missing_or_ambiguous_lines() {
        assert!(replace("a: 1\na: 2\n", "a: ", "a: 3").is_err());
        assert!(replace("b: 1\n", "a: ", "a: 3").is_err());
        assert_eq!(
            replace("a: 1\nb: 2\n", "a: ", "a: 3").unwrap(),
            "a: 3\nb: 2\n"
        );
    }
}
