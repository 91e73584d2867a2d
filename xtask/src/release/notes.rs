//! Generates release notes from the changelog.

use anyhow::{Context, Result};

use super::version::Version;

/// The section that is appended to the notes of every release.
const UPGRADE_NOTES: &str = "\
## Upgrade and downgrade

Upgrade in the way that you installed, with the CRDs first: see
docs/getting-started/install.md#upgrade. Running groups are kept, unless a breaking change above
says otherwise.

Before you switch back to upstream, run `kubectl lws doctor --switch-back RELEASE`, which lists the
sets whose pods would restart. See docs/getting-started/switch-back.md.
";

/// Returns the release notes as Markdown: the changelog's section for `version`, or else its
/// `Unreleased` section.
pub fn render(changelog: &str, version: &Version) -> Result<String> {
    let section = |title: &str| {
        let mut sections = changelog
            .split("\n## ")
            .filter_map(|text| text.split_once('\n'));
        sections.find(|(heading, _)| heading.split(' ').next() == Some(title))
    };
    let (_, changes) = section(&version.to_string())
        .or_else(|| section("Unreleased"))
        .with_context(|| format!("CHANGELOG.md has no section `{version}` or `Unreleased`"))?;
    let changes = changes.trim();
    Ok(format!(
        "# v{version}\n\n## Changes\n\n{changes}\n\n{UPGRADE_NOTES}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_have_one_changelog_section_and_the_downgrade_effects() {
        let changelog = "# Changelog\n\n## Unreleased\n\n- new\n\n## 1.0.0 - 2030-01-01\n\n- old\n";
        for (version, change) in [("1.0.0", "old"), ("1.1.0", "new")] {
            let version: Version = version.parse().unwrap();
            let notes = render(changelog, &version).unwrap();
            let start = format!("# v{version}\n\n## Changes\n\n- {change}\n\n## Upgrade");
            assert!(notes.starts_with(&start), "{notes}");
            assert!(notes.contains("doctor --switch-back"), "{notes}");
            assert!(render("# Changelog\n", &version).is_err());
        }
    }
}
