//! Repository paths and helpers that run commands.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

/// The Cargo argument that optimizes the controllers and the simulator, for long simulations and
/// fuzzing.
pub const OPTIMIZED: &str = "--config=.cargo/optimized.toml";

/// The Cargo argument that optimizes only the simulator.
pub const OPTIMIZED_SIMULATOR: &str = "--config=profile.dev.package.lws-sim.opt-level=1";

/// The Cargo argument that enables the binaries of the benchmark and the soak test.
pub const LOAD_TESTS: &str = "--features=lws-e2e/load-tests";

/// Returns the repository root.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Reads a file, given its path relative to the repository root.
pub fn read(file: &str) -> Result<String> {
    std::fs::read_to_string(root().join(file)).with_context(|| format!("failed to read {file}"))
}

/// Returns the text of each Rust file, by its path relative to the repository root.
pub fn rust_sources() -> Result<BTreeMap<PathBuf, String>> {
    let mut sources = BTreeMap::new();
    read_sources(&root(), &mut sources)?;
    Ok(sources)
}

/// Adds the path and the text of each Rust file below `dir`.
fn read_sources(dir: &Path, sources: &mut BTreeMap<PathBuf, String>) -> Result<()> {
    let context = |path: &Path| format!("failed to read {}", path.display());
    for entry in std::fs::read_dir(dir).with_context(|| context(dir))? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name());
        if name == "target" || name.to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            read_sources(&path, sources)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).with_context(|| context(&path))?;
            sources.insert(path.strip_prefix(root())?.to_owned(), text);
        }
    }
    Ok(())
}

/// Returns a cargo command that fails instead of changing `Cargo.lock`. The first argument is the
/// subcommand.
pub fn cargo<S: AsRef<OsStr>>(arguments: &[S]) -> Command {
    let mut command = lws_testenv::cargo();
    if let Some((subcommand, rest)) = arguments.split_first() {
        command.arg(subcommand).arg("--locked");
        // `.ci/run` sets this variable. Cargo has none for the profile of a single package.
        if std::env::var_os("LWS_OPTIMIZE_SIMULATOR").is_some() {
            command.arg(OPTIMIZED_SIMULATOR);
        }
        command.args(rest);
    }
    command
}

/// Runs a command with its output on the terminal.
pub fn run(command: &mut Command) -> Result<()> {
    let text = command_line(command);
    let status = command
        .status()
        .with_context(|| format!("cannot start {text}"))?;
    if !status.success() {
        bail!("{text} failed");
    }
    Ok(())
}

/// Runs a command and returns its stdout.
pub fn output(command: &mut Command) -> Result<String> {
    let text = command_line(command);
    let output = command
        .output()
        .with_context(|| format!("cannot start {text}"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        bail!("{text} failed: {}", message.trim());
    }
    String::from_utf8(output.stdout).with_context(|| format!("{text} printed invalid UTF-8"))
}

/// Formats a command line for messages.
pub fn command_line(command: &Command) -> String {
    let program = Path::new(command.get_program())
        .file_name()
        .unwrap_or_default();
    let words = std::iter::once(program).chain(command.get_args());
    words
        .map(OsStr::to_string_lossy)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Builds the manager and returns the path of its binary.
pub fn build_manager() -> Result<PathBuf> {
    run(&mut lws_testenv::build_binaries())?;
    manager_path()
}

/// Builds the kubectl plugin and returns the path of its binary.
pub fn build_plugin() -> Result<PathBuf> {
    run(&mut lws_testenv::build_binaries())?;
    plugin_path()
}

/// Returns the path to which [`lws_testenv::build_binaries`] writes the plugin.
pub fn plugin_path() -> Result<PathBuf> {
    binary_path("kubectl-lws")
}

/// Returns the path to which [`lws_testenv::build_binaries`] writes the manager.
pub fn manager_path() -> Result<PathBuf> {
    binary_path("lws-manager")
}

fn binary_path(name: &str) -> Result<PathBuf> {
    Ok(target_dir()?.join("debug").join(name))
}

/// Returns Cargo's target directory, assuming that this binary is in `<target>/<profile>`.
pub fn target_dir() -> Result<PathBuf> {
    let this = std::env::current_exe().context("failed to locate the xtask binary")?;
    let dir = this
        .parent()
        .and_then(Path::parent)
        .context("the xtask binary is not in a target directory")?;
    Ok(dir.to_path_buf())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_omits_the_directory() {
        let mut command = Command::new("/usr/bin/cargo");
        command.args(["fmt", "--check"]);
        assert_eq!(command_line(&command), "cargo fmt --check");
    }
}
