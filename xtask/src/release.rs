//! `cargo xtask release`: sets the version and builds the artifacts, without publishing them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use lws_testenv::{Progress, ReleaseBuild, Tool, Tools};

use crate::{manifests, repository};
use version::Version;

mod artifacts;
mod krew;
mod notes;
mod version;

const EXAMPLES: &str = "Examples:
  cargo xtask release 1.2.3
  cargo xtask release 1.2.3 --output dist --download-url https://example.com/lws/v1.2.3

Linux binaries are statically linked. Only x86_64-unknown-linux-gnu has been built and tested.
Another target than the host's needs `rustup target add`, a C compiler (CC_<target>) and a linker
(CARGO_TARGET_<TARGET>_LINKER). The command updates the files that contain the version; commit and
tag them afterwards.";

/// Arguments of `cargo xtask release`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The new version, without a leading v.
    version: Version,
    /// Build binaries for these target triples [default: the host's].
    #[arg(long, value_delimiter = ',', value_name = "TRIPLE")]
    target: Vec<String>,
    /// Package the binaries in target/TRIPLE/release, which other machines have built.
    #[arg(long, requires = "target")]
    prebuilt: bool,
    /// A new or empty directory for the artifacts [default: target/release-VERSION, replaced].
    #[arg(long, value_name = "DIRECTORY")]
    output: Option<PathBuf>,
    /// The URL under which the artifacts will be published, for the krew manifest.
    #[arg(long, value_name = "URL")]
    download_url: Option<String>,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    let Arguments {
        version,
        target,
        prebuilt,
        output,
        download_url,
    } = arguments;
    let root = repository::root();
    let default = root.join(format!("target/release-{version}"));
    let directory = prepare_output(output.as_deref(), &default)?;
    let builds = if target.is_empty() {
        vec![ReleaseBuild::host()?]
    } else {
        target
            .iter()
            .map(|target| ReleaseBuild::for_target(target))
            .collect::<Result<_, _>>()?
    };
    let notes = notes::render(&repository::read("CHANGELOG.md")?, version)?;
    // A missing scanner fails the command before the long build.
    Tools::ensure_one(Tool::Syft, Progress::Lines)?;
    version::set_everywhere(&root, version)?;
    manifests::write()?;
    // Build first, so that a compiler error leaves the directory empty for the next attempt.
    if !prebuilt {
        for build in &builds {
            artifacts::build(build)?;
        }
    }
    artifacts::package_chart(&directory, version)?;
    for build in &builds {
        artifacts::copy_binaries(build, &directory)?;
    }
    artifacts::write_notices(&builds, &directory)?;
    krew::write(&directory, &builds, version, download_url.as_deref())?;
    fs::write(directory.join("notes.md"), notes).context("failed to write the notes")?;
    fs::copy(root.join(manifests::FILE), directory.join(manifests::FILE))
        .context("failed to copy the manifests")?;
    artifacts::write_checksums(&directory)?;
    println!("{}", directory.display());
    Ok(())
}

/// Returns the absolute path of an empty output directory. Only the default is ever cleared.
fn prepare_output(requested: Option<&Path>, default: &Path) -> Result<PathBuf> {
    let directory = requested.unwrap_or(default);
    let name = directory.display();
    if requested.is_none() && default.exists() {
        fs::remove_dir_all(default).with_context(|| format!("failed to remove {name}"))?;
    }
    fs::create_dir_all(directory).with_context(|| format!("failed to create {name}"))?;
    let mut entries = fs::read_dir(directory).with_context(|| format!("failed to list {name}"))?;
    ensure!(
        entries.next().is_none(),
        "{name} is not empty; pass a new or empty directory to --output"
    );
    Ok(directory.canonicalize()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_output_directory_is_cleared() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("new/output");
        let unused = temporary.path().join("default");
        let file = prepare_output(Some(&directory), &unused)
            .unwrap()
            .join(".hidden");
        fs::write(&file, "data").unwrap();

        for requested in [&directory, &file] {
            assert!(prepare_output(Some(requested), &unused).is_err());
            assert!(file.exists());
        }
        prepare_output(None, &directory).unwrap();
        assert!(!file.exists());
    }
}
