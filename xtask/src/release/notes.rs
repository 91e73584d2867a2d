//! Generates release notes from the commits since the previous release.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::version::Version;
use crate::repository;

/// The section that is appended to the notes of every release.
const UPGRADE_NOTES: &str = "\
## Upgrade and downgrade

Apply the CRDs first, then the manager: `kubectl apply --server-side -f manifests.yaml` does both in this order. Running groups are kept.
A downgrade to upstream v1.0.0 keeps the groups of every LeaderWorkerSet; a DisaggregatedSet whose current revision was created by this
controller is rolled out once, within its rollout limits. See docs/getting-started/install.md.
";

/// Returns the release notes as Markdown.
pub fn write(root: &Path, version: &Version) -> Result<String> {
    let git = |arguments: &[&str]| {
        repository::output(Command::new("git").args(arguments).current_dir(root))
    };
    // This release may already be tagged. Before the first release there is no other tag.
    let exclude = format!("--exclude=v{version}");
    let last = git(&["describe", "--tags", "--abbrev=0", "--match=v*", &exclude]).ok();
    let range = last
        .as_deref()
        .map_or("HEAD".to_owned(), |tag| format!("{}..HEAD", tag.trim()));
    let log = git(&["log", "--no-merges", "--reverse", "--format=%s", &range])?;
    Ok(text(version, &log))
}

fn text(version: &Version, log: &str) -> String {
    let changes: String = log
        .lines()
        .map(|subject| format!("- {subject}\n"))
        .collect();
    format!("# v{version}\n\n## Changes\n\n{changes}\n{UPGRADE_NOTES}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_list_changes_and_downgrade_effects() {
        let notes = text(&"1.2.3".parse().unwrap(), "Make a thing\nFix another\n");
        assert!(
            notes.starts_with(
                "# v1.2.3\n\n## Changes\n\n- Make a thing\n- Fix another\n\n## Upgrade"
            ),
            "{notes}"
        );
        assert!(notes.contains("rolled out once"));
    }

    #[test]
    fn changes_start_after_the_previous_tag() {
        let dir = tempfile::tempdir().unwrap();
        let git = |arguments: &[&str]| {
            let mut command = Command::new("git");
            command
                .args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
                .args(arguments)
                // Ignore the user's configuration, and the repository of a surrounding Git hook.
                .env_clear()
                .env("PATH", std::env::var_os("PATH").unwrap());
            repository::output(command.current_dir(dir.path())).unwrap();
        };
        git(&["init"]);
        for (version, subject) in [("1.0.0", "first"), ("1.1.0", "second")] {
            let notes = || write(dir.path(), &version.parse().unwrap()).unwrap();
            git(&["commit", "--allow-empty", "--message", subject]);
            let untagged = notes();
            assert!(untagged.contains(&format!("Changes\n\n- {subject}\n\n")));
            git(&["tag", &format!("v{version}")]);
            assert_eq!(notes(), untagged);
        }
    }
}
